//! Real servers of PostgreSQL, PgBouncer, MariaDB and MySQL, on loopback and in a temporary
//! directory. If the tests run as root, each server runs as the system user of its package.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::{free_ports, wait_for};
use quire_events::db::{self, PoolOptions, Statement};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use tempfile::TempDir;

pub struct Server {
    /// URL of the server's first database.
    pub url: String,
    command: Command,
    child: Option<Child>,
    /// Signal that ends the server and its own children. Only MariaDB makes a checkpoint first.
    crash: Signal,
    dir: TempDir,
}

/// A server's directory, and the ids of its user and group if the tests run as root.
struct Home(TempDir, Option<(u32, u32)>);

impl Home {
    fn of(user: &str) -> Result<Home> {
        let dir = tempfile::tempdir()?;
        if !geteuid().is_root() {
            return Ok(Home(dir, None));
        }
        let users = fs::read_to_string("/etc/passwd")?;
        let line = users.lines().find(|line| line.split(':').next() == Some(user));
        let fields: Vec<_> = line.with_context(|| format!("no user {user}"))?.split(':').collect();
        let (uid, gid) = (fields[2].parse()?, fields[3].parse()?);
        std::os::unix::fs::chown(dir.path(), Some(uid), Some(gid))?;
        Ok(Home(dir, Some((uid, gid))))
    }

    /// Makes a command that runs in the directory. `DIR` in the arguments is that directory.
    fn command(&self, program: &Path, arguments: &str) -> Result<Command> {
        let (mut command, dir) = (Command::new(program), self.0.path());
        let log = File::options().create(true).append(true).open(dir.join("log"))?;
        let placed = |argument: &str| argument.replace("DIR", &dir.display().to_string());
        command.args(arguments.split_whitespace().map(placed)).current_dir(dir).env("TMPDIR", dir);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        if let Some((uid, gid)) = self.1 {
            command.uid(uid).gid(gid);
        }
        Ok(command)
    }

    /// Writes files that only the server's user can read.
    fn write(&self, files: &[(&str, &str)]) -> Result<()> {
        for (name, content) in files {
            let path = self.0.path().join(name);
            fs::write(&path, content)?;
            fs::set_permissions(&path, fs::Permissions::from_mode(0o600))?;
            std::os::unix::fs::chown(&path, self.1.map(|it| it.0), self.1.map(|it| it.1))?;
        }
        Ok(())
    }

    fn run(&self, program: &Path, arguments: &str) -> Result<()> {
        let status = self.command(program, arguments)?.status()?;
        ensure!(
            status.success(),
            "{program:?}: {}",
            fs::read_to_string(self.0.path().join("log"))?
        );
        Ok(())
    }
}

/// Looks for a program in the PATH, and where Debian installs servers.
fn find(program: &str) -> Result<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let debian = versions.map(|version| version.path().join("bin")).chain(["/usr/sbin".into()]);
    let found = std::env::split_paths(&path).chain(debian).map(|dir| dir.join(program));
    found
        .into_iter()
        .find(|path| path.is_file())
        .with_context(|| format!("{program} is missing: run `.ci/tools full`"))
}

impl Server {
    pub async fn postgres() -> Result<Server> {
        Server::postgres_with(&[], "").await
    }

    /// Starts PostgreSQL with more arguments, and with `files` in the directory `DIR`.
    pub async fn postgres_with(files: &[(&str, &str)], more: &str) -> Result<Server> {
        let initdb = find("initdb")?;
        let (home, port) = (Home::of("postgres")?, free_ports(1)?[0]);
        home.run(&initdb, "-D DIR/data -U test -A trust -E UTF8 --no-locale --no-sync")?;
        home.write(files)?;
        // Without fsync, a commit still survives a crash of the server's processes.
        let arguments = format!("-D DIR/data -h 127.0.0.1 -p {port} -k DIR -N 300 -F {more}");
        let command = home.command(&initdb.with_file_name("postgres"), &arguments)?;
        let url = format!("postgres://test@127.0.0.1:{port}/postgres");
        Server { url, command, child: None, crash: Signal::QUIT, dir: home.0 }.started().await
    }

    /// Its restart ends all connections, but is no crash. MariaDB 10.11.19 damages its own pages in
    /// about one of 200 recoveries (`Not applying INSERT_REUSE_DYNAMIC due to corruption`). It also
    /// shows commits that a crash then loses. So MySQL stands in for it under SIGKILL.
    pub async fn mariadb() -> Result<Server> {
        const FILES: &str = "--no-defaults --datadir=DIR/data --innodb-log-file-size=16M \
                             --innodb-flush-method=nosync --debug-no-sync";
        let (install, server) = (find("mariadb-install-db")?, find("mariadbd")?);
        let (home, port) = (Home::of("mysql")?, free_ports(1)?[0]);
        home.run(&install, &format!("{FILES} --auth-root-authentication-method=normal"))?;
        let network = "--bind-address=127.0.0.1 --socket=DIR/socket --max-connections=300";
        let command = home.command(&server, &format!("{FILES} {network} --port={port}"))?;
        let url = format!("mysql://root@127.0.0.1:{port}/mysql");
        Server { url, command, child: None, crash: Signal::TERM, dir: home.0 }.started().await
    }

    /// Starts PgBouncer before `postgres`. Each transaction gets the next session of the server.
    /// The users are `test`, and `db0`, `db1` and so on.
    pub async fn pgbouncer(postgres: &Server) -> Result<Server> {
        let program = find("pgbouncer")?;
        let (home, port) = (Home::of("postgres")?, free_ports(1)?[0]);
        let settings = format!(
            "[databases]\npostgres = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
             listen_port = {port}\nunix_socket_dir =\nauth_type = trust\nauth_file = users\n\
             pool_mode = transaction\nserver_round_robin = 1\nmax_client_conn = 500\n\
             max_db_connections = 100\n",
            postgres.port()
        );
        let users = (0..10_000).map(|number| format!("db{number}")).chain(["test".to_owned()]);
        let users = Vec::from_iter(users.map(|user| format!("\"{user}\" \"\"\n"))).concat();
        home.write(&[("settings", &settings), ("users", &users)])?;
        let command = home.command(&program, "settings")?;
        let url = format!("postgres://test@127.0.0.1:{port}/postgres");
        Server { url, command, child: None, crash: Signal::KILL, dir: home.0 }.started().await
    }

    /// Starts MySQL with more arguments, and with `files` in the directory `DIR`.
    /// Its binary log is on, as by default.
    pub async fn mysql(files: &[(&str, &str)], more: &str) -> Result<Server> {
        const FILES: &str = "--no-defaults --datadir=DIR/data --innodb-redo-log-capacity=16M \
                             --innodb-flush-method=nosync --innodb-doublewrite=OFF \
                             --innodb-flush-log-at-trx-commit=2 --sync-binlog=0 \
                             --performance-schema=OFF --user=root";
        let program = cluster_tests::tools::mysql()?;
        // It runs as the user of the tests, because another user may not reach its files.
        let (home, port) = (Home(tempfile::tempdir()?, None), free_ports(1)?[0]);
        home.run(&program, &format!("{FILES} --initialize-insecure"))?;
        home.write(files)?;
        let network = "--bind-address=127.0.0.1 --socket=DIR/socket --max-connections=300";
        let arguments = format!("{FILES} {network} --mysqlx=OFF --port={port} {more}");
        let command = home.command(&program, &arguments)?;
        let url = format!("mysql://root@127.0.0.1:{port}/mysql");
        Server { url, command, child: None, crash: Signal::KILL, dir: home.0 }.started().await
    }

    pub fn port(&self) -> &str {
        self.url.rsplit([':', '/']).nth(1).unwrap_or_default()
    }

    async fn started(mut self) -> Result<Server> {
        self.restart().await?;
        Ok(self)
    }

    /// Crashes the server if it runs. Starts it, and waits until it answers.
    pub async fn restart(&mut self) -> Result<()> {
        self.kill();
        self.child = Some(self.command.spawn()?);
        let db = db::connect(&self.url, PoolOptions::default())?;
        let answers = async || Ok(db.read_one(Statement::new("SELECT 1")).await.ok().map(drop));
        let log = || fs::read_to_string(self.dir.path().join("log")).unwrap_or_default();
        wait_for("the server to answer", answers).await.with_context(log)
    }

    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Both calls fail only if the server has ended already.
            let _ = kill_process(Pid::from_child(&child), self.crash);
            let _ = child.wait();
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}
