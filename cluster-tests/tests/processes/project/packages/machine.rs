//! A machine to install on: an overlay of this machine's root, in a mount namespace of its own.
//!
//! *Invariant*: nothing that runs there changes a file or a service of this machine.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::printed;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// The empty /run hides this machine's systemd from the scripts of a package.
const MOUNT: &str = r#"
    mkdir upper work root
    mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
    mount -t tmpfs tmpfs root/run
    mount -t proc proc root/proc
    mount --rbind /dev root/dev
    mount --bind "$0" root/mnt
    exec chroot root sh -c 'cd /mnt && echo ready && exec cat'
"#;

pub struct Machine {
    /// Keeps the namespace until its standard input closes.
    holder: Child,
    node: Option<Child>,
    dir: TempDir,
}

impl Machine {
    /// Commands on the machine run in the directory `shared`.
    pub fn new(shared: &Path) -> Result<Machine> {
        // A copy of a real node would call its cluster.
        for path in ["/etc/quire", "/var/lib/quire", "/usr/local/bin/quire"] {
            ensure!(!Path::new(path).exists(), "this test needs a machine without {path}");
        }

        let dir = tempfile::tempdir()?;
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "sh", "-ec", MOUNT]).arg(shared).current_dir(&dir);
        let holder = unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut machine = Machine { holder, node: None, dir };
        let mut said = String::new();
        BufReader::new(machine.holder.stdout.take().context("a pipe")?).read_line(&mut said)?;
        ensure!(said == "ready\n", "cannot mount an overlay: this test needs root");
        Ok(machine)
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--mount", "--root", "--wd", "--target", &self.holder.id().to_string()]);
        command.args(["sh", "-ec", script]).stdin(Stdio::null());
        command.env_clear().env("PATH", "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
        // Without a control socket, a command must not fall back to the default port.
        command.env("QUIRE_CONTROL", "/var/lib/quire");
        command
    }

    /// Runs a script that must succeed, as root. Returns its output.
    pub fn run(&self, script: &str) -> Result<String> {
        printed(&self.shell(script).output()?).with_context(|| script.to_owned())
    }

    /// Starts the node with the user, the environment and the commands of the installed unit.
    pub fn start(&mut self) -> Result<()> {
        let unit = self.unit()?;
        let value =
            |key: &'static str| unit.lines().find_map(|line| line.strip_prefix(key)).context(key);
        let user = value("User=")?;
        let group = value("Group=")?;
        let environment = value("Environment=")?;
        let as_user =
            format!("setpriv --reuid {user} --regid {group} --init-groups env {environment}");
        self.run(&format!(
            "install -d -o {user} -g {group} /var/lib/{}",
            value("StateDirectory=")?
        ))?;
        // systemd would repeat such a command for ever, whatever its exit code.
        ensure!(value("ExecStartPre=").is_err(), "the unit has a command before the node");

        let log = std::fs::File::options().create(true).append(true).open(self.log_path())?;
        let mut node =
            self.shell(&format!("exec {as_user} {} --parent-pipe", value("ExecStart=")?));
        self.node = Some(node.stdin(Stdio::piped()).stderr(log).spawn()?);
        Ok(())
    }

    /// Runs the command of `systemctl reload`.
    pub fn reload(&self) -> Result<()> {
        let unit = self.unit()?;
        let command = unit.lines().find_map(|line| line.strip_prefix("ExecReload="));
        let pid = self.node.as_ref().context("no node runs")?.id().to_string();
        self.run(&command.context("ExecReload=")?.replace("${MAINPID}", &pid)).map(drop)
    }

    fn unit(&self) -> Result<String> {
        self.run("cat $(find /lib/systemd /usr/local/lib/systemd -name quire.service)")
    }

    pub fn stop(&mut self, signal: Signal) -> Result<()> {
        let mut node = self.node.take().context("no node runs")?;
        kill_process(Pid::from_child(&node), signal)?;
        // `wait` would close the pipe, which stops a node in another way.
        let _pipe = node.stdin.take();
        node.wait()?;
        Ok(())
    }

    /// Returns the node's exit code, once it has ended by itself.
    pub fn exit_code(&mut self) -> Result<Option<i32>> {
        let status = self.node.as_mut().context("no node runs")?.try_wait()?;
        Ok(status.and_then(|status| status.code()))
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    fn log_path(&self) -> PathBuf {
        self.dir.path().join("node.log")
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        for child in self.node.iter_mut().chain([&mut self.holder]) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
