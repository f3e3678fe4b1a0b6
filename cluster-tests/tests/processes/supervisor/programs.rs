//! Programs of other projects run unchanged. Each has a script in `clients/supervised`, which prepares
//! the directory with `data.db`, serves, or posts a text.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::chaos::relay::{CLIENTS, Link, Relay};
use cluster_tests::commands::{printed, run};
use cluster_tests::{Cluster, Options, free_address, wait_for};
use rustix::process::Signal;
use tokio::net::TcpStream;
use tokio::process::Command;

use super::{Machine, directory, quire_run};
use crate::protocols::Http;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// On a quicker link, a slow program's rows would come first even without the barrier.
const FAR: Link = Link { latency: Duration::from_millis(200), ..Link::QUICK };

struct Program<'a> {
    cluster: Cluster,
    relay: Arc<Relay>,
    script: String,
    address: String,
    /// The table and the column in which it stores a text.
    column: (&'a str, &'a str),
}

impl Program<'_> {
    fn with_settings(&self, mut command: Command) -> Result<Command> {
        command.env("ADDRESS", &self.address).env("TOOLS", format!("{ROOT}/../target/tools"));
        command.current_dir(directory(&self.cluster, "a")?);
        Ok(command)
    }

    async fn call(&self, words: &[&str]) -> Result<()> {
        let mut command = self.with_settings(Command::new(&self.script))?;
        printed(&command.args(words).output().await?).map(drop)
    }

    /// Serves with all output in the log, which nobody has to read.
    fn serve(&self, command: Command) -> Result<Machine> {
        let mut command = self.with_settings(command)?;
        command.args(["sh", "-c", "exec \"$0\" serve >&2", &self.script]);
        Machine::spawn(command)
    }

    /// Returns how many answers came before the cluster had their rows.
    async fn early_answers(&self, server: &mut Machine, prefix: &str) -> Result<usize> {
        let listens = async || Ok(TcpStream::connect(&self.address).await.ok());
        wait_for("the program's port", listens).await.with_context(|| server.log())?;

        let leader = self.cluster.wait_for_leader().await?;
        let mut direct = Http::plain(self.cluster.direct(leader));
        self.relay.set(CLIENTS, leader, FAR);
        let (table, column) = self.column;
        let mut early = 0;
        for number in 10..30 {
            let text = format!("{prefix}{number}");
            self.call(&["post", &text]).await.with_context(|| server.log())?;
            let find = format!("SELECT 1 FROM {table} WHERE instr({column}, '{text}')");
            early += usize::from(direct.rows("app", &find).await? == serde_json::json!([]));
        }
        self.relay.heal();
        server.signal(Signal::TERM)?;
        wait_for("its end", async || Ok(server.supervisor.try_wait()?)).await?;
        ensure!(!server.log().contains("quire: stopped"), server.log());
        Ok(early)
    }
}

async fn answers_wait_for_the_cluster(name: &str, column: (&str, &str)) -> Result<()> {
    let relay = Arc::new(Relay::new(1));
    let cluster = Cluster::start_with(Options::new(3).relay(&relay)).await?;
    let script = format!("{ROOT}/clients/supervised/{name}");
    let program = Program { cluster, relay, script, address: free_address()?, column };
    let cluster = &program.cluster;
    program.call(&["prepare"]).await?;
    match directory(cluster, "a")?.join("data.db") {
        file if file.exists() => run(cluster, &["import", "app", &file.to_string_lossy()])?,
        _ => run(cluster, &["database", "create", "app"])?,
    };
    run(cluster, &["supervised", "on", "app"])?;

    let mut server = program.serve(quire_run(cluster, "a", &["app=data.db"], &[])?)?;
    assert_eq!(program.early_answers(&mut server, "held").await?, 0);

    // The same test fails for a program that has no barrier, although its commits are sent.
    let mut idle = Machine::start_with(cluster, "a", &["app=data.db"], &["sqlite3"])?;
    idle.ask("SELECT 1").await?;
    let mut server = program.serve(Command::new("env"))?;
    assert!(program.early_answers(&mut server, "free").await? > 0);
    idle.quit().await
}

macro_rules! programs {
    ($($name:ident: $table:literal, $column:literal;)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        #[ignore = "long"]
        async fn $name() -> Result<()> {
            answers_wait_for_the_cluster(stringify!($name), ($table, $column)).await
        }
    )*};
}

programs! {
    fossil: "chat", "xmsg";
    gitea: "user", "name";
    isso: "comments", "text";
    node: "note", "text";
    pocketbase: "note", "text";
    redmine: "projects", "name";
}
