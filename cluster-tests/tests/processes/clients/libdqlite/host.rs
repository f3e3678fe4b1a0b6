//! Processes of the Go program in `clients/app`.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, Result, bail, ensure};
use cluster_tests::tools::{go_app, libdqlite};
use cluster_tests::{PATIENCE, free_address, wait_for};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

#[derive(Clone, Copy, PartialEq)]
pub enum Library {
    Debian,
    Quire,
}

pub struct Host {
    pub dir: PathBuf,
    pub address: String,
    flags: Vec<String>,
    variables: Vec<(String, String)>,
    process: Option<Child>,
}

/// A member as `ID,ADDRESS,ROLE`. The role 0 votes.
pub type Member = String;

impl Host {
    /// Prepares hosts in `dir`. The others join the first.
    pub fn all(count: usize, dir: &Path, flags: &[String]) -> Result<Vec<Host>> {
        let mut all: Vec<Host> = Vec::new();
        for number in 0..count {
            let (dir, address) = (dir.join(number.to_string()), free_address()?);
            std::fs::create_dir(&dir)?;
            let join = all.first().map(|first| format!("-join={}", first.address));
            let flags = flags.iter().cloned().chain(join).collect();
            all.push(Host { dir, address, flags, variables: Vec::new(), process: None });
        }
        Ok(all)
    }

    /// Sets an environment variable for the next processes.
    pub fn set(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    /// Starts the process, but not its node.
    pub fn spawn(&mut self, library: Library) -> Result<&mut Host> {
        let mut command = Command::new(go_app()?);
        command.args(&self.flags).args(["-address", &self.address, "-dir"]).arg(&self.dir);
        // Cargo has set this variable.
        command.env_remove("LD_LIBRARY_PATH");
        // With TLS, go-dqlite names an abstract socket after this and the node's id. The first nodes
        // of all tests have the same id.
        command.env("SNAP_INSTANCE_NAME", &self.address);
        command.envs(self.variables.iter().cloned());
        if library == Library::Quire {
            command.env("LD_LIBRARY_PATH", libdqlite()?.join("lib"));
        }
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        self.process = Some(command.spawn()?);
        Ok(self)
    }

    pub async fn kill(&mut self) -> Result<()> {
        Ok(self.process.take().context("it does not run")?.kill().await?)
    }

    pub async fn ask(&mut self, command: &str) -> Result<String> {
        let Child { stdin: Some(input), stdout: Some(output), .. } =
            self.process.as_mut().context("it does not run")?
        else {
            bail!("it has no pipes");
        };
        input.write_all(format!("{command}\n").as_bytes()).await?;
        let (mut line, mut output) = (String::new(), BufReader::new(output));
        timeout(PATIENCE, output.read_line(&mut line))
            .await
            .with_context(|| command.to_owned())??;
        Ok(line
            .strip_prefix("ok ")
            .with_context(|| format!("{command}: {line}"))?
            .trim()
            .to_owned())
    }

    /// Repeats a command until it succeeds.
    pub async fn insist(&mut self, command: &str) -> Result<String> {
        wait_for(command, async || match self.ask(command).await {
            Err(error) if error.to_string().contains(": error ") => Ok(None),
            answer => answer.map(Some),
        })
        .await
    }

    /// Waits until the members have these roles, in rising order. Returns the leader's address, too.
    pub async fn wait_for_roles(&mut self, roles: &str) -> Result<(String, Vec<Member>)> {
        let have_roles = |members: &[Member]| {
            let mut found: Vec<char> = members.iter().filter_map(|it| it.chars().last()).collect();
            found.sort_unstable();
            found.into_iter().eq(roles.chars())
        };
        self.wait_for_members(roles, have_roles).await
    }

    pub async fn wait_for_members(
        &mut self,
        what: &str,
        holds: impl Fn(&[Member]) -> bool,
    ) -> Result<(String, Vec<Member>)> {
        let mut line = String::new();
        let look = async || {
            line = self.insist("members").await?;
            let (leader, members) = line.split_once(' ').unwrap_or_default();
            let members: Vec<Member> = members.split(' ').map(str::to_owned).collect();
            Ok(holds(&members).then(|| (leader.to_owned(), members)))
        };
        let waited = wait_for(what, look).await;
        waited.with_context(|| format!("the leader and the members are {line}"))
    }
}

/// Starts the nodes, and then waits until each has opened the database.
pub async fn start(hosts: &mut [Host], library: Library) -> Result<()> {
    for host in &mut *hosts {
        host.spawn(library)?.ask("start").await?;
        ensure!(host.dir.join("quire").exists() == (library == Library::Quire));
    }
    for host in hosts {
        host.insist("open shop").await?;
    }
    Ok(())
}

pub async fn kill(hosts: &mut [Host]) -> Result<()> {
    for host in hosts {
        host.kill().await?;
    }
    Ok(())
}

/// Makes a certificate in `dir`, and returns the flag with which all hosts use it.
pub fn tls_flag(dir: &Path) -> Result<String> {
    let pem = dir.join("pem");
    let own = rcgen::generate_simple_self_signed(["app".into()])?;
    std::fs::write(&pem, own.cert.pem() + &own.signing_key.serialize_pem())?;
    Ok(format!("-tls={}", pem.display()))
}
