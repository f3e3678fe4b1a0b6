//! Many databases on one node, of which few are in use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quire::internal::member::Member;
use quire_base::DatabaseName;
use quire_client::wire::Value;
use quire_fake_disk::FakeDisk;

use crate::trio::{Trio, until};

const MANY: usize = 10_000;
const USED: usize = 100;

fn name(number: usize) -> String {
    format!("db{number}")
}

async fn create_many(member: &Arc<Member>) {
    for first in (0..MANY).step_by(500) {
        let opened = (first..first + 500).map(|number| {
            let member = member.clone();
            async move { member.open_database(&DatabaseName::new(&name(number)).unwrap()).await }
        });
        for database in join_all(opened).await {
            database.unwrap();
        }
    }
}

/// An insert must not make the node check all its databases for pending deltas. The background
/// tasks for free space, checkpoints and damage need to visit only the changed ones.
#[tokio::test(start_paused = true)]
async fn an_insert_costs_the_same_among_ten_thousand_databases() {
    let mut trio = Trio::on(BTreeMap::from([(1, FakeDisk::unrecorded())]));
    trio.configure = |config| config.limits.databases = MANY as u32;
    trio.run(1).await;
    trio.leader().await;
    let member = trio.member(1).clone();
    create_many(&member).await;
    let catalog = member.catalog();
    assert_eq!((catalog.all().len(), catalog.changed().len()), (MANY, 0));

    let client = trio.client();
    let refused = client.database("one_more").execute("SELECT 1", vec![]).await.unwrap_err();
    let why =
        "there are 10000 databases, as many as limits.databases allows: raise it on every node";
    assert!(refused.to_string().contains(why), "{refused}");

    let used: Vec<_> = (0..USED).map(|at| client.database(&name(at * (MANY / USED)))).collect();
    for database in &used {
        database.execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    }
    let polled = member.databases_polled();
    for _ in 0..5 {
        for database in &used {
            database.execute("INSERT INTO t VALUES(1)", vec![]).await.unwrap();
        }
    }
    assert_eq!(member.databases_polled() - polled, 5 * USED as u64, "one for each insert");
    assert_eq!(catalog.changed().len(), USED);
    member.checkpoint().await.unwrap();
    assert_eq!(catalog.changed().len(), 0, "all is in the base files");

    // All databases exist after a restart.
    trio.stop(1).await;
    trio.run(1).await;
    until("all databases", || {
        (trio.member(1).catalog().all().len() == MANY && trio.member(1).leading_term().is_ok())
            .then_some(())
    })
    .await;
    for database in &used {
        let rows = database.query("SELECT count(*) FROM t", vec![]).await.unwrap().rows;
        assert_eq!(rows, [[Value::Integer(5)]]);
    }
    trio.stop_all().await;
}

/// At the limit of open databases, the next one closes only one unused database.
#[tokio::test(start_paused = true)]
async fn the_least_recently_used_database_is_closed_first() {
    let mut trio = Trio::on(BTreeMap::from([(1, FakeDisk::unrecorded())]));
    trio.configure = |config| config.limits.open_databases = 4;
    trio.run(1).await;
    trio.leader().await;
    let member = trio.member(1).clone();
    let open = async |number| {
        member.open_database(&DatabaseName::new(&name(number)).unwrap()).await.unwrap()
    };

    let in_use = open(0).await;
    let mut opened = vec![Arc::downgrade(&in_use)];
    for number in 1..4 {
        opened.push(Arc::downgrade(&open(number).await));
    }
    open(1).await;
    let are_open = || opened.iter().map(|it| it.strong_count() > 0).collect::<Vec<_>>();
    open(4).await;
    assert_eq!(are_open(), [true, true, false, true]);
    open(5).await;
    assert_eq!(are_open(), [true, true, false, false]);
    assert!(Arc::ptr_eq(&open(0).await, &in_use), "a database has one write slot");
    trio.stop_all().await;
}

/// The record lists all databases. With many of them, not every pause or drop may write it.
#[tokio::test(start_paused = true)]
async fn a_large_record_is_written_less_often() {
    let mut trio = Trio::on(BTreeMap::from([(1, FakeDisk::unrecorded())]));
    trio.configure = |config| config.limits.databases = MANY as u32 + 10;
    trio.run(1).await;
    trio.leader().await;
    let member = trio.member(1).clone();
    let client = trio.client();
    let count_records = async || {
        let mut records = BTreeSet::new();
        for number in 0..6 {
            client.create_database(&format!("brief{number}")).await.unwrap();
            client.drop_database(&format!("brief{number}")).await.unwrap();
            tokio::time::sleep(Duration::from_millis(2500)).await;
            records.insert(member.catalog().checkpointed().last);
        }
        records.len()
    };
    assert_eq!(count_records().await, 6);

    create_many(&member).await;
    assert!((2..=3).contains(&count_records().await), "one in six seconds");
    until("the last files are removed", || (!member.catalog().has_files_to_remove()).then_some(()))
        .await;
    trio.stop_all().await;
}
