//! A command stays in the cluster that it was given, also where the members' own addresses lead
//! nowhere, or into another cluster. Here `--advertise` stands for a container's network: the
//! address at which a node listens is its published port.

use std::sync::Arc;

use anyhow::Result;
use cluster_tests::commands::{printed, refused_at_last, run};
use cluster_tests::{Cluster, Options, free_address, quire_on, wait_for};
use quire_client::{Client, MemoryStore, NodeInfo, Role, Server, ServerStore as _};

const OWNER: &str = "SELECT name FROM owner";

async fn start(options: Options, name: &str) -> Result<Cluster> {
    let cluster = Cluster::launch(options)?;
    let sql = format!("CREATE TABLE owner(name); INSERT INTO owner VALUES('{name}')");
    cluster.client()?.database("shop").execute(&sql, ()).await?;
    Ok(cluster)
}

fn ask(servers: &str, arguments: &[&str]) -> Result<String> {
    printed(&quire_on(servers, arguments)?)
}

/// Two containers call themselves by the same address, and only the first is published there.
#[tokio::test(flavor = "multi_thread")]
async fn no_command_follows_an_address_into_another_cluster() -> Result<()> {
    let first = start(Options::new(1), "first").await?;
    let second = start(Options::new(1).set("advertise", first.address(1)), "second").await?;
    assert!(run(&second, &["sql", "shop", OWNER])?.contains("second"));
    let health = quire_on(&format!("{},{}", first.servers(), second.servers()), &["health"])?;
    assert_eq!(health.status.code(), Some(1), "{health:?}");
    let file = second.scratch("shop.db");
    run(&second, &["dump", "shop", &file])?;
    assert!(std::fs::read(&file)?.windows(6).any(|bytes| bytes == b"second"));
    run(&second, &["cluster", "weight", "1", "7"])?;
    assert!(run(&second, &["cluster", "list", "--json"])?.contains(r#""weight":7"#));
    assert!(run(&first, &["cluster", "list", "--json"])?.contains(r#""weight":0"#));

    let client = second.client()?;
    let mut words = cluster_tests::commands::quire()?;
    printed(&words.args(["database", "copy", "shop", "copy", "-s", second.address(1)]).output()?)?;
    assert_eq!(client.databases().await?, ["shop", "copy"]);
    assert_eq!(first.client()?.databases().await?, ["shop"]);

    // A stored list must not lead the program's next run astray.
    let given = vec![Server::at(second.address(1))];
    let store = Arc::new(MemoryStore::new(given.clone()));
    let client = Client::with_store(store.clone(), quire_client::Options::default());
    client.ping().await?;
    // The refresh holds the store until it has decided.
    drop(client);
    wait_for("the refresh", async || Ok((Arc::strong_count(&store) == 1).then_some(()))).await?;
    assert_eq!(store.get().await?, given);
    Ok(())
}

/// A list has an address of another cluster. Commands with SQL and with HTTP take the majority.
#[tokio::test(flavor = "multi_thread")]
async fn the_majority_decides_and_a_tie_is_refused() -> Result<()> {
    let (stranger, own) = (start(Options::new(1), "stranger").await?, Cluster::start(2).await?);
    let majority = format!("{},{}", stranger.servers(), own.servers());
    ask(&majority, &["cluster", "name", "production"])?;
    assert!(run(&own, &["cluster", "name"])?.contains("production"));
    ask(&majority, &["sql", "main", "CREATE TABLE t(n)"])?;
    assert_eq!(ask(&majority, &["cluster", "list", "--json"])?.lines().count(), 2);
    assert_eq!(stranger.client()?.databases().await?, ["shop"]);

    let tie = format!("{},{}", stranger.servers(), own.address(1));
    for words in
        [&["sql", "shop", OWNER][..], &["cluster", "name"], &["cluster", "list"], &["sessions"]]
    {
        refused_at_last(&quire_on(&tie, words)?, "the addresses belong to different clusters")?;
    }
    Ok(())
}

/// All ports are published, and the members' own addresses cannot be dialled from the host.
#[tokio::test(flavor = "multi_thread")]
async fn commands_work_through_published_ports() -> Result<()> {
    // The advice needs a follower that knows its leader, also on a busy machine.
    let options =
        Options::new(0).set("timeouts.election_min", "2s").set("timeouts.election_max", "4s");
    let mut cluster = Cluster::launch(options)?;
    for _ in 0..3 {
        let id = cluster.prepare()?;
        cluster.flag(id, &["--advertise", &free_address()?]);
        cluster.restart(id)?;
    }
    let client = cluster.client()?;
    let votes = |member: &&NodeInfo| member.role == Some(Role::Voter.code());
    let has_voters =
        async || Ok((client.cluster().await?.iter().filter(votes).count() == 3).then_some(()));
    wait_for("three voters", has_voters).await?;
    run(&cluster, &["sql", "main", "CREATE TABLE t(n)"])?;
    run(&cluster, &["backup", "main", &cluster.scratch("main.backup")])?;
    run(&cluster, &["digest", "main"])?;
    for words in [&["cluster", "list", "--strict"][..], &["sessions"]] {
        let output = cluster.quire(words)?;
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    }

    // A follower's port alone does not reach the leader.
    let leader = usize::try_from(client.leader().await?.id)?;
    let follower = cluster.address(leader % 3 + 1);
    let output = quire_on(follower, &["sql", "main", "SELECT 1", "--timeout", "1s"])?;
    refused_at_last(&output, "--advertise")?;
    let output = quire_on(follower, &["cluster", "list"])?;
    assert!(!printed(&output)?.contains("No member leads"), "{output:?}");
    assert!(String::from_utf8(output.stderr)?.contains("--advertise"));
    Ok(())
}
