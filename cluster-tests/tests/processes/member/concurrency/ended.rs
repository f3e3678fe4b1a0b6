//! Tests each reason for which a node ends a transaction, with each kind of client. The clients
//! continue after errors, as programs do. Then the database must match the answers that each client
//! got.
//!
//! To add a reason, define a [`Way`] and pass it to [`Stage::play`]. Each client pauses after the
//! first statement of its transaction. The `event` argument of `play` runs during that pause, and
//! can make the node end the transactions.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use cluster_tests::tools::{go_clients, python};
use cluster_tests::{Cluster, Options, PATIENCE, program, wait_for};
use futures::stream::{self, TryStreamExt};
use quire_client::wire::Request;
use quire_client::{self, Client, DriverError, Session, Transaction};
use serde::Serialize;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::task::JoinSet;
use tokio::time::timeout;

const INSERTS: [&str; 4] = [
    "INSERT INTO t VALUES(1)",
    "INSERT INTO t VALUES(2)",
    "INSERT INTO t VALUES(3)",
    "INSERT INTO t VALUES(4)",
];

/// A write by a second client, which competes with the transaction under test.
const CONTENDER: &str = "INSERT INTO t VALUES(100)";

const TABLES: &str = "CREATE TABLE t(n INTEGER); CREATE TABLE p(id INTEGER PRIMARY KEY); \
    CREATE TABLE c(p REFERENCES p DEFERRABLE INITIALLY DEFERRED); \
    CREATE TABLE large(x); \
    INSERT INTO large SELECT randomblob(3000) FROM generate_series(1, 200)";

/// Makes the table `large` so big that the rollback journal of an UPDATE of all its rows does not
/// fit in memory.
const MORE: &str = "INSERT INTO large SELECT randomblob(3000) FROM generate_series(1, 1000)";

const TABLES_AT_ONCE: usize = 4;

/// Kinds of client that Quire itself provides. The first two use the Rust client in this process.
/// The last two run `quire sql`, with a file or with standard input.
const OURS: &[&str] = &["transaction", "session", "script", "piped"];
const GO: &[&str] = &["pool", "connection"];
const PYTHON: &[&str] = &["dbapi", "sqlalchemy"];

#[derive(Clone, Copy)]
struct Way {
    name: &'static str,
    first: &'static str,
    second: &'static str,
    repeats: bool,
}

impl Way {
    const fn new(name: &'static str) -> Way {
        Way { name, first: INSERTS[0], second: INSERTS[1], repeats: false }
    }
}

const IDLE: Way = Way::new("idle");
const TOTAL: Way =
    Way { second: "UPDATE t SET n = n WHERE n < 0", repeats: true, ..Way::new("total") };
const INTERRUPT: Way = Way {
    second: "INSERT INTO t SELECT 2 FROM generate_series(1, 1000000000000)",
    ..Way::new("interrupt")
};
/// [`CONTENDER`] changes what the transaction has read.
const SNAPSHOT: Way = Way { first: "SELECT n FROM t WHERE n = 100", ..Way::new("snapshot") };
const FAILED_COMMIT: Way = Way { second: "INSERT INTO c VALUES(7)", ..Way::new("failed-commit") };
const REWIND: Way = Way::new("rewind");
const MOVED: Way = Way::new("moved");
/// The disk is full, and the UPDATE needs a file for its rollback journal: see [`MORE`].
const FULL: Way = Way { second: "UPDATE large SET x = randomblob(3000)", ..Way::new("full") };
const NO_MEMORY: Way =
    Way { second: "INSERT INTO t VALUES(randomblob(66000000))", ..Way::new("no-memory") };
const OPERATOR: Way = Way::new("operator");
/// The disk is nearly full, so a checkpoint drops the old pages that the transaction still reads.
const GIVEN_UP: Way =
    Way { name: "given-up", second: "SELECT x FROM large WHERE length(x) < 0", ..SNAPSHOT };
const REPAIRED: Way = Way::new("repaired");

#[derive(Clone, Serialize)]
struct Row {
    #[serde(skip)]
    way: &'static str,
    client: &'static str,
    database: String,
    /// SQL statements. The first runs before the client pauses, the next two after the pause. The
    /// last runs after COMMIT or ROLLBACK.
    statements: [&'static str; 4],
    repeats: bool,
    commits: bool,
}

/// The error text of each step, empty on success. The steps are statements 1 to 3, then COMMIT or
/// ROLLBACK, then statement 4.
type Told = [String; 5];

/// One of the clients in [`OURS`], paused after its first statement.
enum Paused {
    Session(Session, String),
    Transaction(Transaction, String),
    Script(Child, std::fs::File),
}

fn said<T>(result: Result<T, DriverError>) -> String {
    result.err().map_or(String::new(), |error| error.to_string())
}

impl Paused {
    async fn begin(row: &Row, client: &Client, servers: &str, dir: &Path) -> Result<Paused> {
        let database = client.database(&row.database);
        let first = row.statements[0];
        Ok(match row.client {
            "transaction" => {
                let mut transaction = database.begin().await?;
                let told = said(transaction.execute(first, vec![]).await);
                Paused::Transaction(transaction, told)
            }
            "session" => {
                let mut session = database.session();
                session.execute("BEGIN", vec![]).await?;
                let told = said(session.execute(first, vec![]).await);
                Paused::Session(session, told)
            }
            _ => Paused::script(row, servers, dir).await?,
        })
    }

    /// Starts `quire sql` with a script. After its first statement, the script reads a named pipe.
    /// So the script pauses until this test closes the pipe.
    async fn script(row: &Row, servers: &str, dir: &Path) -> Result<Paused> {
        let (pipe, file) = (dir.join(format!("{}.pipe", row.database)), dir.join(&row.database));
        ensure!(std::process::Command::new("mkfifo").arg(&pipe).status()?.success());
        let [first, second, third, last] = row.statements;
        // A script cannot loop until it gets an error. So its line repeats the statement 10,000
        // times, which takes much longer than `timeouts.transaction`.
        let repeats = format!("; SELECT count(*) FROM generate_series(1, 100000); {second}");
        let second = second.to_owned() + &repeats.repeat(if row.repeats { 10_000 } else { 0 });
        let end = if row.commits { "COMMIT" } else { "ROLLBACK" };
        let text = format!(
            "BEGIN;\n{first};\n.read {}\n{second};\n{third};\n{end};\n{last};\n",
            pipe.display()
        );
        std::fs::write(&file, text)?;
        let mut command = Command::new(program()?);
        command.args(["sql", "--server", servers, &row.database]);
        if row.client == "script" {
            command.arg("--file").arg(&file).stdin(Stdio::null());
        } else {
            command.stdin(std::fs::File::open(&file)?);
        }
        command.stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        let child = command.spawn()?;
        // Blocks until `quire sql` opens the pipe.
        let open = move || std::fs::File::options().write(true).open(pipe);
        let pipe = timeout(PATIENCE, tokio::task::spawn_blocking(open)).await;
        Ok(Paused::Script(child, pipe.context("the script does not come so far")???))
    }

    async fn run(&mut self, sql: &str) -> String {
        match self {
            Paused::Session(session, _) => said(session.execute(sql, vec![]).await),
            Paused::Transaction(transaction, _) => said(transaction.execute(sql, vec![]).await),
            Paused::Script(..) => "a script runs by itself".to_owned(),
        }
    }

    async fn go_on(mut self, row: &Row, client: &Client) -> Result<Told> {
        if let Paused::Script(child, pipe) = self {
            drop(pipe);
            let output = timeout(PATIENCE, child.wait_with_output()).await;
            return script_told(&output.context("the script does not end")??);
        }
        let [_, second, third, last] = row.statements;
        let mut told = self.run(second).await;
        while row.repeats && told.is_empty() {
            told = self.run(second).await;
        }
        let (second, third) = (told, self.run(third).await);
        let end = if row.commits { "COMMIT" } else { "ROLLBACK" };
        let (first, end) = match self {
            Paused::Transaction(transaction, first) if row.commits => {
                (first, said(transaction.commit().await))
            }
            Paused::Transaction(transaction, first) => (first, said(transaction.rollback().await)),
            Paused::Session(mut session, first) => {
                let end = said(session.execute(end, vec![]).await);
                let last = said(session.execute(last, vec![]).await);
                return Ok([first, second, third, end, last]);
            }
            Paused::Script(..) => anyhow::bail!("a script runs by itself"),
        };
        let last = said(client.database(&row.database).execute(last, vec![]).await);
        Ok([first, second, third, end, last])
    }
}

/// Derives the result of each step from the output of `quire sql`. That command stops at the first
/// error and prints the number of the failed line.
fn script_told(output: &std::process::Output) -> Result<Told> {
    let error = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        return Ok(Told::default());
    }
    let line = error.split("near line ").nth(1).and_then(|rest| rest.split(':').next());
    let line: usize = line.with_context(|| format!("it says {error}"))?.parse()?;
    Ok([2, 4, 5, 6, 7].map(|of| match line.cmp(&of) {
        std::cmp::Ordering::Greater => String::new(),
        std::cmp::Ordering::Equal => error.trim().to_owned(),
        std::cmp::Ordering::Less => "not run".to_owned(),
    }))
}

/// A client program in Go or Python. It reads test cases (`Row`) as one line of JSON, and prints
/// "waiting" when all its clients have paused. After the next input line, the clients continue, and
/// the program prints their errors.
struct Program {
    clients: &'static [&'static str],
    child: Child,
    stdin: ChildStdin,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Program {
    fn start(mut command: Command, clients: &'static [&'static str]) -> Result<Program> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
        let mut child = command.spawn()?;
        let stdin = child.stdin.take().context("its input")?;
        let lines = BufReader::new(child.stdout.take().context("its output")?).lines();
        Ok(Program { clients, child, stdin, lines })
    }

    fn all(addresses: &str, dir: &Path) -> Result<Vec<Program>> {
        let mut go = Command::new(go_clients()?);
        go.arg(addresses).arg(dir).arg("ended");
        let mut python = Command::new(python()?);
        python.args(["-B", "cluster-tests/clients/python/clients.py", addresses, "ended"]);
        Ok(vec![Program::start(go, GO)?, Program::start(python, PYTHON)?])
    }

    async fn ask(&mut self, line: &str) -> Result<String> {
        self.stdin.write_all(format!("{line}\n").as_bytes()).await?;
        let answer = timeout(2 * PATIENCE, self.lines.next_line()).await.context("silence")??;
        answer.with_context(|| format!("{:?} ended", self.clients))
    }

    async fn begin(&mut self, rows: &[Row]) -> Result<()> {
        let answer = self.ask(&serde_json::to_string(rows)?).await?;
        ensure!(answer == "waiting", "{answer}");
        Ok(())
    }

    async fn go_on(&mut self) -> Result<Vec<Told>> {
        let answer = self.ask("go").await?;
        serde_json::from_str(&answer).context(answer)
    }

    async fn finish(mut self) -> Result<()> {
        drop(self.stdin);
        let status = timeout(PATIENCE, self.child.wait()).await.context("it does not end")??;
        ensure!(status.success(), "{:?}: {status}", self.clients);
        Ok(())
    }
}

struct Stage {
    client: Client,
    servers: String,
    dir: tempfile::TempDir,
    programs: Vec<Program>,
}

impl Stage {
    /// Returns a test case for each combination of way, client, and COMMIT or ROLLBACK.
    fn rows(&self, ways: &[Way]) -> Vec<Row> {
        let theirs = self.programs.iter().flat_map(|program| program.clients);
        let clients: Vec<&'static str> = OURS.iter().chain(theirs).copied().collect();
        let mut rows = Vec::new();
        for way in ways {
            for client in &clients {
                for commits in [true, false] {
                    let end = if commits { "commit" } else { "rollback" };
                    let database = format!("{}-{client}-{end}", way.name);
                    let statements = [way.first, way.second, INSERTS[2], INSERTS[3]];
                    let (way, repeats) = (way.name, way.repeats);
                    rows.push(Row { way, client, database, statements, repeats, commits });
                }
            }
        }
        rows
    }

    /// Runs each client until it pauses, then runs `event`, then lets the clients finish. Compares
    /// each database with the answers that its client got.
    async fn play(
        &mut self,
        ways: &[Way],
        event: impl AsyncFnOnce(&[Row]) -> Result<()>,
    ) -> Result<()> {
        let (rows, began) = (self.rows(ways), Instant::now());
        let make = async |row: &Row| {
            let more = if row.way == FULL.name { MORE } else { "" };
            let database = self.client.database(&row.database);
            for sql in TABLES.split(';').chain([more]).filter(|sql| !sql.is_empty()) {
                // A stalled disk can exceed the short statement timeout. That changes nothing.
                wait_for("the tables", async || match database.execute(sql, ()).await {
                    Err(DriverError::Sqlite { code: 9, .. }) => Ok(None),
                    done => Ok(Some(done)),
                })
                .await??;
            }
            anyhow::Ok(())
        };
        // Creating all tables at once would exceed the statement timeout.
        stream::iter(rows.iter().map(Ok)).try_for_each_concurrent(TABLES_AT_ONCE, make).await?;
        let mut paused = Vec::new();
        for row in rows.iter().filter(|row| OURS.contains(&row.client)) {
            let begun = Paused::begin(row, &self.client, &self.servers, self.dir.path()).await;
            paused.push((row.clone(), begun.with_context(|| row.database.clone())?));
        }
        let of = |program: &Program| -> Vec<Row> {
            rows.iter().filter(|row| program.clients.contains(&row.client)).cloned().collect()
        };
        for program in &mut self.programs {
            program.begin(&of(program)).await?;
        }
        event(&rows).await?;
        let mut going = JoinSet::new();
        for (row, paused) in paused {
            let client = self.client.clone();
            going.spawn(async move {
                let told = paused.go_on(&row, &client).await;
                (row, told)
            });
        }
        let theirs = futures::future::join_all(self.programs.iter_mut().map(async |program| {
            let rows = of(program);
            anyhow::Ok(rows.into_iter().zip(program.go_on().await?).collect::<Vec<_>>())
        }));
        let mut told = theirs.await.into_iter().collect::<Result<Vec<_>>>()?.concat();
        while let Some(done) = going.join_next().await {
            let (row, answers) = done?;
            told.push((row.clone(), answers.with_context(|| row.database)?));
        }
        let mut wrong = Vec::new();
        for (row, told) in told {
            wrong.extend(compare(&self.client, &row, &told).await?);
        }
        println!("{} transactions in {:?}", rows.len(), began.elapsed());
        ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
        Ok(())
    }
}

async fn compare(client: &Client, row: &Row, told: &Told) -> Result<Option<String>> {
    let [first, second, third, end, last] = told.each_ref().map(|error| error.is_empty());
    let counts = |of: usize, ok: bool| ok && row.statements[of].starts_with("INSERT INTO t VALUES");
    let kept = row.commits && end;
    let inserted = [kept && counts(0, first), kept && counts(1, second), kept && third, last];
    let expected: Vec<(i64,)> = (1..).zip(inserted).filter(|it| it.1).map(|it| (it.0,)).collect();
    let sql = "SELECT n FROM t WHERE n < 100 ORDER BY n";
    let database = client.database(&row.database).timeout(PATIENCE);
    let there = database.query_as::<(i64,)>(sql, vec![]).await?;
    let has_ended = match row.way {
        "failed-commit" => !(row.commits && end),
        "snapshot" => !second && !third,
        _ => !second && !third && !kept,
    };
    // The statement after the transaction must succeed, with three exceptions. These clients need a
    // ROLLBACK after a failed COMMIT. A script stops at its first error. And after the four ways
    // listed here, the node may refuse that statement.
    let needs_rollback = row.commits && !end && ["dbapi", "session"].contains(&row.client);
    // dqlite's Python client cuts a long message before that advice.
    let is_held = told[4].contains("ROLLBACK") || told[4].contains("[truncated");
    let goes_on = last
        || needs_rollback && is_held
        || ["script", "piped"].contains(&row.client)
        || ["rewind", "moved", "full", "repaired"].contains(&row.way);
    let is_right = there == expected && first && has_ended && goes_on;
    Ok((!is_right).then(|| format!("{}: told {told:?}, there is {there:?}", row.database)))
}

/// Starts a competing writer in each database of `way`. The writer waits if the transaction under
/// test holds the write slot.
fn contend(client: &Client, rows: &[Row], way: &Way) -> JoinSet<Result<(), DriverError>> {
    let mut waiting = JoinSet::new();
    for row in rows.iter().filter(|row| row.way == way.name) {
        let database = client.database(&row.database).timeout(PATIENCE);
        waiting.spawn(async move { database.execute(CONTENDER, vec![]).await.map(drop) });
    }
    waiting
}

async fn all(mut waiting: JoinSet<Result<(), DriverError>>) -> Result<()> {
    while let Some(done) = waiting.join_next().await {
        done??;
    }
    Ok(())
}

/// Pauses both followers until the leader's lease has run out. Then the leader refuses the next
/// write, and drops its pending versions.
async fn rewind(cluster: &mut Cluster) -> Result<()> {
    let leader = cluster.wait_for_leader().await?;
    let mut probe = cluster.raw("probe").await?;
    let followers: Vec<usize> = cluster.running().into_iter().filter(|id| *id != leader).collect();
    for id in &followers {
        cluster.pause(*id)?;
    }
    // Twice the lease.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let refused = probe.exec(CONTENDER).await?.failure();
    ensure!(refused.is_some(), "a write was acknowledged without a quorum");
    for id in &followers {
        cluster.resume(*id)?;
    }
    cluster.wait_for_leader().await?;
    Ok(())
}

fn bytes_in(path: &Path) -> u64 {
    match path.read_dir() {
        Ok(entries) => entries.flatten().map(|entry| bytes_in(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

/// Returns true if the log tells of the end of a snapshot or a transaction in the database.
fn was_ended(log: &str, database: &str) -> bool {
    let mut lines = log.lines().filter(|line| line.contains(database));
    lines.any(|line| line.contains("closed old snapshots") || line.contains("was rolled back"))
}

async fn end_sessions(client: &Client) -> Result<()> {
    for session in client.sessions().await?.sessions {
        if session.database.to_string().starts_with(OPERATOR.name)
            && session.transaction_ms != u64::MAX
        {
            client.end_session(session.id).await?;
        }
    }
    Ok(())
}

async fn move_and_return(cluster: &Cluster, client: &Client) -> Result<()> {
    let leader = cluster.wait_for_leader().await?;
    let other = cluster.running().into_iter().find(|id| *id != leader).context("a follower")?;
    for to in [other, leader] {
        wait_for("the leadership to move", async || {
            let moved = client.transfer(Some(u64::try_from(to)?)).await;
            Ok((moved.is_ok() && cluster.wait_for_leader().await? == to).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Changes a byte in the leader's file of each database, and makes the leader find the damage. Then
/// waits for a new leader and for the repair.
async fn damage(cluster: &Cluster, rows: &[Row]) -> Result<()> {
    use std::os::unix::fs::FileExt;
    let leader = cluster.wait_for_leader().await?;
    let mut raw = cluster_tests::raw::Raw::connect(cluster.address(leader)).await?;
    for row in rows {
        let path = cluster.dir(leader).join(format!("databases/{}.db", row.database));
        let file = std::fs::File::options().read(true).write(true).open(path)?;
        let (mut byte, offset) = ([0], file.metadata()?.len() / 2);
        file.read_exact_at(&mut byte, offset)?;
        file.write_all_at(&[byte[0] ^ 0x40], offset)?;
    }
    for row in rows {
        let database = row.database.as_str().into();
        raw.ask(&Request::Digest { database, flags: quire_client::wire::request::DIGEST_DEEP })
            .await?;
    }
    wait_for("another member to lead", async || {
        Ok(cluster.leader().await.filter(|now| *now != leader))
    })
    .await?;
    wait_for("the repair", async || {
        Ok(cluster.log(leader).contains("repaired and serves again").then_some(()))
    })
    .await
}

/// After the node has ended a transaction, later statements must not be committed one by one. With
/// the Go client, a failed COMMIT must not leave the transaction open, or later acknowledged writes
/// would be lost. With the Python client, `commit()` must not succeed without asking the node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn what_is_there_is_what_the_client_was_told() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("quire.toml");
    let budget =
        |size: &str| std::fs::write(&file, format!("[limits]\ndisk_budget = \"{size}\"\n"));
    budget("none")?;
    let options = Options::new(3).config(&file).set("timeouts.busy", "20s");
    let options = options.set("timeouts.statement", "1s").set("timeouts.idle_writer", "300ms");
    // Prevents unplanned changes of leader, even on a busy machine.
    let options = options.set("timeouts.election_min", "1s").set("timeouts.election_max", "1500ms");
    let options = options.set("timeouts.transaction", "1500ms").set("limits.memory", "120MiB");
    let mut cluster = Cluster::start_with(options).await?;
    let mut addresses = cluster.addresses();
    addresses.swap(0, cluster.wait_for_leader().await? - 1);
    let limits = quire_client::Options { connections_max: 256, ..quire_client::Options::default() };
    let client = Client::new(addresses.clone(), limits)?;
    client.database("probe").execute("CREATE TABLE t(n)", vec![]).await?;
    let servers = addresses.join(",");
    let programs = Program::all(&servers, dir.path())?;
    let mut stage = Stage { client: client.clone(), servers, dir, programs };

    stage
        .play(&[IDLE, TOTAL, INTERRUPT, SNAPSHOT, FAILED_COMMIT], async |rows| {
            all(contend(&client, rows, &IDLE)).await?;
            all(contend(&client, rows, &SNAPSHOT)).await?;
            contend(&client, rows, &TOTAL).detach_all();
            Ok(())
        })
        .await?;
    stage.play(&[REWIND], async |_| rewind(&mut cluster).await).await?;
    stage.play(&[MOVED], async |_| move_and_return(&cluster, &client).await).await?;
    stage.play(&[NO_MEMORY, OPERATOR], async |_| end_sessions(&client).await).await?;
    let resize = async |size: &str| {
        let full = size != "none";
        budget(size)?;
        (1..=3).try_for_each(|id| cluster.reload(id))?;
        wait_for("the disks to have their new size", async || {
            Ok(match client.database("probe").execute(CONTENDER, ()).await {
                Ok(_) => (!full).then_some(()),
                Err(DriverError::Sqlite { code: 13, .. }) => full.then_some(()),
                Err(_) => None,
            })
        })
        .await
    };
    stage.play(&[FULL], async |_| resize("1 MiB").await).await?;
    resize("none").await?;
    stage
        .play(&[GIVEN_UP], async |rows| {
            client.checkpoint("probe").await?;
            let (leader, mut open) = (cluster.wait_for_leader().await?, rows.to_vec());
            // The node may make a checkpoint by itself while it still has space. That one keeps the
            // old pages, so their database needs another round.
            wait_for("the snapshots to be closed", async || {
                for row in &open {
                    client.database(&row.database).execute(CONTENDER, ()).await?;
                }
                // Leaves about 4 MiB free. The node then counts its disk as nearly full, but the
                // checkpoint still fits.
                resize(&format!("{} MiB", (bytes_in(cluster.dir(leader)) >> 20) + 4)).await?;
                client.checkpoint("probe").await?;
                resize("none").await?;
                let log = cluster.log(leader);
                open.retain(|row| !was_ended(&log, &row.database));
                Ok(open.is_empty().then_some(()))
            })
            .await
        })
        .await?;
    stage
        .play(&[REPAIRED], async |rows| {
            cluster.checkpoint(&rows[0].database).await?;
            damage(&cluster, rows).await
        })
        .await?;
    for program in stage.programs {
        program.finish().await?;
    }
    Ok(())
}
