//! Nodes inside an application, with their own threads and real disks and sockets. They must leave
//! nothing behind when the application stops, drops or cancels them.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quire::internal::node::StoredIdentity;
use quire::internal::sqlite::{Connection, ConnectionOptions, DatabaseView, TempSpace};
use quire::node::{Config, Node};
use quire_base::threads::consensus_blocked;
use quire_base::{DatabaseName, Randomness as _, SplitMix};
use quire_client::wire::Value;
use quire_client::{Client, DriverError, Options};
use quire_disk::RealDisk;
use quire_fake_disk::FakeDisk;
use tokio::time::{Instant, sleep, timeout};

/// Time limit of each wait, generous because the machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);

async fn until(what: &str, mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !done() {
        assert!(Instant::now() < deadline, "timed out while waiting for {what}");
        sleep(Duration::from_millis(10)).await;
    }
}

fn free_addresses<const N: usize>() -> [String; N] {
    let sockets = [(); N].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    sockets.map(|socket| socket.local_addr().unwrap().to_string())
}

fn founder(dir: &Path, address: &str) -> Config {
    let (data_dir, address) = (dir.join("1"), address.to_owned());
    Config { data_dir, address, bootstrap: true, ..Config::default() }
}

#[tokio::test]
async fn an_application_calls_its_node_without_a_socket() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("socket");
    let node = Node::start(founder(dir.path(), socket.to_str().unwrap())).await.unwrap();
    std::fs::remove_file(socket).unwrap();
    let notes = node.client(Options::default()).database("notes");
    notes.execute("CREATE TABLE t AS SELECT zeroblob(1000000) AS x", ()).await.unwrap();
    let row = notes.query_one("SELECT x FROM t", ()).await.unwrap();
    assert_eq!(row, [Value::from(vec![0_u8; 1_000_000])]);
    node.stop().await;
}

/// The application's runtime has only one thread, which the SELECT must not block.
#[tokio::test]
async fn a_long_select_does_not_stop_the_application() {
    const ENDLESS: &str =
        "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n) SELECT count(*) FROM n";
    let dir = tempfile::tempdir().unwrap();
    let [address] = free_addresses();
    let mut config = founder(dir.path(), &address);
    config.timeouts.statement = Some(Duration::from_secs(4));
    let node = Node::start(config).await.unwrap();
    let notes = Client::new([address], Options::default()).unwrap().database("notes");
    notes.execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    let select = tokio::spawn(async move { notes.query(ENDLESS, vec![]).await });
    let mut steps = 0;
    while !select.is_finished() {
        sleep(Duration::from_millis(10)).await;
        steps += 1;
    }
    let error = select.await.unwrap().unwrap_err().to_string();
    assert!(error.contains("timeouts.statement"), "{error}");
    // On an idle machine the loop runs about 400 times. On a blocked thread it would run once.
    assert!(steps > 20, "the application came to its turn {steps} times");
    node.stop().await;
}

#[test]
fn a_bug_ends_the_node_and_not_the_application() {
    let said = run_alone("in_memory::embedded::subprocess_a_node_finds_a_bug", &[]);
    assert!(said.contains("this node has ended") && said.contains("a test found a bug"), "{said}");
}

#[tokio::test]
#[ignore = "a_bug_ends_the_node_and_not_the_application runs it"]
async fn subprocess_a_node_finds_a_bug() {
    let dir = tempfile::tempdir().unwrap();
    let [address] = free_addresses();
    let config = founder(dir.path(), &address);
    let node = Node::start(config.clone()).await.unwrap();
    let options = Options { call_timeout: Duration::from_secs(2), ..Options::default() };
    let notes = Client::new([address], options).unwrap().database("notes");
    notes.execute("CREATE TABLE t(x)", vec![]).await.unwrap();

    let store = node.member().catalog().by_name(&DatabaseName::new("notes").unwrap()).unwrap();
    let options = ConnectionOptions {
        view: DatabaseView::Head,
        shared: false,
        transaction_bytes_max: 1 << 20,
        cache_kib: 100,
        space: TempSpace::new(Arc::new(FakeDisk::unrecorded()), 1 << 20),
        time_limit: None,
        requests: Arc::default(),
    };
    let connection = Connection::open(store, &options).unwrap();
    connection.link().stop_node("a test found a bug");
    let why = timeout(PATIENCE, node.wait_fatal()).await.unwrap();
    assert!(why.contains("a test found a bug"), "{why}");
    notes.execute("INSERT INTO t VALUES(1)", vec![]).await.unwrap_err();
    drop(connection);
    node.stop().await;

    // A node can start again on the same directory, and the table still exists.
    let node = Node::start(config).await.unwrap();
    let insert = async {
        while notes.execute("INSERT INTO t VALUES(2)", vec![]).await.is_err() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, insert).await.unwrap();
    node.stop().await;
}

fn used() -> (usize, usize) {
    let count = |dir: &str| std::fs::read_dir(dir).unwrap().count();
    (count("/proc/self/task"), count("/proc/self/fd"))
}

/// A stopped member can start again in the same process. So the connections from its peers must not
/// hold its log, its databases or the lock of its directory. A member also leaves no threads if it
/// is dropped, or cancelled while starting or stopping.
#[test]
fn a_member_that_comes_and_goes_leaves_nothing() {
    run_alone("in_memory::embedded::subprocess_a_member_comes_and_goes", &[]);
}

/// Like the previous test, but for a leader that is running an endless query and has an open
/// transaction.
#[test]
#[ignore = "long"]
fn a_leader_that_comes_and_goes_leaves_nothing() {
    run_alone("in_memory::embedded::subprocess_a_leader_comes_and_goes", &[]);
}

/// Runs the ignored test `test` in a new process, where no other test changes the number of threads
/// and file descriptors. Returns the standard error of that process.
fn run_alone(test: &str, environment: &[(&str, &str)]) -> String {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", test, "--ignored", "--nocapture", "--test-threads=1"]);
    let output = command.envs(environment.iter().copied()).output().unwrap();
    let has_run = String::from_utf8_lossy(&output.stdout).contains(" 1 passed");
    assert!(output.status.success() && has_run, "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// It must not abort the application's process.
#[test]
fn a_node_without_threads_returns_an_error() {
    // No system grants a stack of this size, so every attempt to start a thread fails.
    let stack = ("RUST_MIN_STACK", "1000000000000000000");
    run_alone("in_memory::embedded::subprocess_a_node_gets_no_thread", &[stack]);
}

#[tokio::test]
#[ignore = "a_node_without_threads_returns_an_error runs it"]
async fn subprocess_a_node_gets_no_thread() {
    let dir = tempfile::tempdir().unwrap();
    let [address] = free_addresses();
    let error = Node::start(founder(dir.path(), &address)).await.err().unwrap().to_string();
    assert!(error.contains("the threads of the node"), "{error}");
}

/// Counts the threads in the nodes' pools for files, and all other threads. A pool grows whenever
/// jobs overlap. It does not shrink, because the frequent check of free space uses each thread in
/// turn. So a test can only check that a pool stays within its limit.
fn file_threads_and_others() -> (usize, usize) {
    let threads = std::fs::read_dir("/proc/self/task").unwrap().flatten();
    let names = threads.filter_map(|task| std::fs::read_to_string(task.path().join("comm")).ok());
    let (pool, others): (Vec<_>, Vec<_>) = names.partition(|name| name.trim() == "quire-files");
    (pool.len(), others.len())
}

fn threads_outside_the_file_pool() -> usize {
    let (pool, others) = file_threads_and_others();
    assert!(pool <= quire_base::limits::FILES_THREADS_MAX);
    others
}

#[test]
#[ignore = "long"]
fn ten_thousand_databases_need_no_more_threads_than_one() {
    run_alone("in_memory::embedded::subprocess_a_node_gets_many_databases", &[]);
}

#[tokio::test]
#[ignore = "ten_thousand_databases_need_no_more_threads_than_one runs it"]
async fn subprocess_a_node_gets_many_databases() {
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let [address] = free_addresses();
    let mut config = founder(dir.path(), &address);
    config.limits.databases = 10_000;
    let node = Node::start(config).await.unwrap();
    let client = node.client(Options { connections_max: 101, ..Options::default() });
    client.database("db0").execute("CREATE TABLE first(x)", ()).await.unwrap();
    let threads = threads_outside_the_file_pool();
    for number in 1..10_000 {
        let name = DatabaseName::new(&format!("db{number}")).unwrap();
        node.member().open_database(&name).await.unwrap();
    }
    for number in (0..10_000).step_by(100) {
        let database = client.database(&format!("db{number}"));
        database.execute("CREATE TABLE t AS SELECT 1", ()).await.unwrap();
    }
    until("the threads of one database", || threads_outside_the_file_pool() <= threads).await;
    node.stop().await;
}

/// Waits until this process uses no more threads and descriptors than `before`.
async fn released(before: (usize, usize)) {
    let is_back = || {
        let (threads, files) = used();
        threads <= before.0 && files <= before.1
    };
    until(&format!("threads and files to be {before:?}"), is_back).await;
}

async fn write(client: Client, written: Arc<AtomicU64>) {
    let shop = client.database("shop");
    loop {
        if shop.execute("INSERT INTO t VALUES(1)", vec![]).await.is_ok() {
            written.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[tokio::test]
#[ignore = "a_member_that_comes_and_goes_leaves_nothing runs it"]
async fn subprocess_a_member_comes_and_goes() {
    let dir = tempfile::tempdir().unwrap();
    let addresses: [String; 3] = free_addresses();
    let config = |id: u64| Config {
        id: Some(id),
        data_dir: dir.path().join(id.to_string()),
        address: addresses[id as usize - 1].clone(),
        bootstrap: id == 1,
        join: if id == 1 { vec![] } else { addresses[..1].to_vec() },
        ..Config::default()
    };
    let one = Node::start(config(1)).await.unwrap();
    let two = Node::start(config(2)).await.unwrap();
    let three = Node::start(config(3)).await.unwrap();
    let client = Client::new(addresses.clone(), Options::default()).unwrap();
    client.database("shop").execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    let voters = || {
        let members = one.member().leadership().members;
        members.iter().filter(|member| member.votes()).count()
    };
    // Node 3 is stopped below. So the change of the voters must be finished first: until then, a
    // quorum may need node 3.
    until("all to vote", || voters() == 3 && !one.member().core().is_joint()).await;
    let written = Arc::new(AtomicU64::new(0));
    let writing = tokio::spawn(write(client.clone(), written.clone()));
    three.stop().await;
    let (_, threads) = file_threads_and_others();
    let (_, files) = used();

    let random = SplitMix::new(7);
    for round in 0..50 {
        let moment = Duration::from_millis(random.next_u64() % 300);
        match round % 4 {
            0 => Node::start(config(3)).await.unwrap().stop().await,
            1 => {
                let node = Node::start(config(3)).await.unwrap();
                sleep(moment).await;
                drop(node);
            }
            // The timeout cancels the start. If the start finishes first, the node is dropped.
            2 => drop(timeout(moment / 10, Node::start(config(3))).await),
            _ => {
                let node = Node::start(config(3)).await.unwrap();
                drop(timeout(moment, node.stop()).await);
            }
        }
        let so_far = written.load(Ordering::Relaxed);
        until("a write", || written.load(Ordering::Relaxed) > so_far).await;
        // Allows 3 more threads and descriptors, because nodes 1 and 2 start temporary threads.
        let is_released = || {
            let (pools, others) = file_threads_and_others();
            pools <= 2 * quire_base::limits::FILES_THREADS_MAX
                && others <= threads + 3
                && used().1 <= files + 3
        };
        until("node 3 to release its threads and files", is_released).await;
    }

    writing.abort();
    let three = Node::start(config(3)).await.unwrap();
    let count = async {
        let sql = "SELECT count(*) FROM t";
        loop {
            if let Ok(rows) = client.database("shop").query(sql, vec![]).await {
                return rows.rows[0][0].clone();
            }
        }
    };
    let Value::Integer(rows) = timeout(PATIENCE, count).await.unwrap() else { panic!("a count") };
    assert!(rows.unsigned_abs() >= written.load(Ordering::Relaxed));
    for node in [three, two, one] {
        node.stop().await;
    }
    assert_eq!(consensus_blocked(), 0, "consensus used SQLite, a file or a session's socket");
}

async fn disturb(client: Client) {
    let shop = client.database("shop");
    let endless =
        "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n) SELECT max(x) FROM n";
    let begun = async {
        let mut transaction = shop.begin().await?;
        transaction.execute("INSERT INTO t VALUES(-1)", vec![]).await?;
        std::future::pending::<Result<(), DriverError>>().await
    };
    // The query fails when the node stops. `begun` keeps its transaction open until the caller
    // aborts this task.
    let _ = tokio::join!(shop.query(endless, vec![]), begun);
}

#[tokio::test]
#[ignore = "a_leader_that_comes_and_goes_leaves_nothing runs it"]
async fn subprocess_a_leader_comes_and_goes() {
    let dir = tempfile::tempdir().unwrap();
    let [address] = free_addresses();
    let config = || founder(dir.path(), &address);
    let client = || Client::new([address.clone()], Options::default()).unwrap();
    let node = Node::start(config()).await.unwrap();
    client().database("shop").execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    node.stop().await;
    let before = used();

    let random = SplitMix::new(11);
    for round in 0..50 {
        let moment = Duration::from_millis(random.next_u64() % 60);
        if round % 4 == 3 {
            drop(timeout(moment, Node::start(config())).await);
        } else {
            let (node, client) = (Node::start(config()).await.unwrap(), client());
            let insert = format!("INSERT INTO t VALUES({round})");
            client.database("shop").execute(&insert, vec![]).await.unwrap();
            let disturbing = tokio::spawn(disturb(client));
            sleep(moment).await;
            match round % 4 {
                0 => {
                    node.stop().await;
                    drop(TcpListener::bind(&address).expect("the port is free at once"));
                }
                1 => drop(node),
                _ => drop(timeout(moment, node.stop()).await),
            }
            disturbing.abort();
            let _ = disturbing.await;
        }
        released(before).await;
        drop(TcpListener::bind(&address).unwrap());
    }

    let node = Node::start(config()).await.unwrap();
    let rows = client().database("shop").query("SELECT x FROM t", vec![]).await.unwrap().rows;
    let written = (0..50).filter(|round| round % 4 != 3).map(|round| vec![Value::Integer(round)]);
    assert_eq!(rows, written.collect::<Vec<_>>());
    node.stop().await;
    assert_eq!(consensus_blocked(), 0, "consensus used SQLite, a file or a session's socket");
}

/// A founder that loses its data and is admitted again replays an old membership, in which it is
/// the only voter. It must not lead on that ground, because the cluster has a leader.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lacks_entries_does_not_lead() {
    let dir = tempfile::tempdir().unwrap();
    let [address] = free_addresses();
    let config = founder(dir.path(), &address);
    std::fs::create_dir(&config.data_dir).unwrap();
    let leads = async |lacks: Option<u64>, within: Duration| {
        let disk = RealDisk::open(&config.data_dir).unwrap();
        if let Some(stored) = StoredIdentity::load(&*disk).unwrap() {
            StoredIdentity { entries_needed: lacks, ..stored }.store(&*disk).unwrap();
        }
        drop(disk);
        let node = Node::start(config.clone()).await.unwrap();
        let mut leadership = node.member().watch_leadership();
        let led = leadership.wait_for(|now| now.open_term.is_some());
        let led = timeout(within, led).await.is_ok();
        node.stop().await;
        led
    };
    assert!(leads(None, PATIENCE).await);
    assert!(!leads(Some(1_000), Duration::from_secs(2)).await);
    // The node must apply one entry before it may campaign, and its log already has that entry.
    assert!(leads(Some(1), PATIENCE).await);
}
