//! Imports share the log with the writes of other databases.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::join_all;
use quire::internal::member::{ImportTarget, ReplacePolicy};
use quire::internal::sqlite::Cancel;
use quire_base::DatabaseName;
use tokio::time::sleep;

use super::insert;
use crate::trio::{Trio, address, until};

/// Returns an SQLite file of a little less than 4 MiB.
async fn file(trio: &Trio) -> Bytes {
    let (client, mut bytes) = (trio.client(), Vec::new());
    let create = "CREATE TABLE t AS SELECT zeroblob(4000000) AS x";
    client.database("source").execute(create, ()).await.unwrap();
    let mut dump = client.dump("source").await.unwrap();
    while let Some(piece) = dump.piece().await.unwrap() {
        bytes.extend_from_slice(&piece);
    }
    bytes.into()
}

/// Six imports hand over 4 MB each. Then the leader is cut off, so that nothing commits and its log
/// takes all that it may. A write to another database arrives at this worst moment.
#[tokio::test(start_paused = true)]
async fn at_most_eight_parts_of_one_mib_stand_before_another_write() {
    let trio = Trio::start().await;
    trio.client().database("shop").execute("CREATE TABLE t(id)", ()).await.unwrap();
    let (file, leader, cancel) = (file(&trio).await, trio.leader().await, Cancel::default());
    let (member, shop) = (trio.member(leader).clone(), trio.store(leader));
    let (name, pages) =
        (DatabaseName::new("new").unwrap(), (file.len() / 4096).try_into().unwrap());
    let target =
        ImportTarget { name, page_size: 4096, pages, replace: ReplacePolicy::None, check: true };
    let mut ids = Vec::new();
    for _ in 0..7 {
        ids.push(member.begin_import(&target).await.unwrap());
    }
    let send = |id| member.import_pages(id, 1, file.clone(), &cancel);

    // One import alone shows the size of the parts. The id of an import is the index of its entry.
    let alone = ids.pop().unwrap();
    assert_eq!(send(alone).await.unwrap(), pages);
    let entries = member.catalog().by_id(alone).unwrap().log_position().index - alone;
    assert!(file.len() as u64 <= entries << 20, "{} bytes in {entries} entries", file.len());

    let waiting = || -> u64 {
        member.catalog().hidden().iter().map(|it| it.head().version - it.applied().version).sum()
    };
    let mut sending = join_all(ids.into_iter().map(send));
    poll_fn(|context| {
        assert!(sending.poll_unpin(context).is_pending(), "the imports never had a backlog");
        if waiting() > 16 { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    for id in (1..=3).filter(|id| *id != leader) {
        trio.member(id).core().set_may_campaign(false);
    }
    trio.net.cut(&address(leader));
    // The clock moves only when no task has work, so this waits until the proposer rests.
    sleep(Duration::from_millis(1)).await;
    let (applied, version) = (member.core().applied_index().unwrap(), shop.applied().version);
    let writer = member.clone();
    let write = tokio::spawn(async move { insert(&writer, 1).await.map(drop) });
    let is_proposed = || shop.head().version > version && !shop.has_outgoing();
    until("the write to be proposed", || is_proposed().then_some(())).await;

    trio.net.heal();
    write.await.unwrap().unwrap();
    assert_eq!(shop.log_position().index - applied - 1, 8, "entries before the write");
    drop(sending);
    trio.stop_all().await;
}

/// Two changes of one database race, as the end of an import does with its cancellation. In the
/// log, an archive would take the loser for the end of a database that lives on.
#[tokio::test(start_paused = true)]
async fn a_change_that_has_lost_a_race_stays_out_of_the_log() {
    let trio = Trio::start().await;
    let member = trio.member(trio.leader().await).clone();
    let [old, name, new] = ["old", "name", "new"].map(|it| DatabaseName::new(it).unwrap());
    member.create_database(&old).await.unwrap();
    member.rename_database(&old, &name).await.unwrap();
    let before = member.catalog().last_change().unwrap().index;

    let (renamed, dropped) =
        tokio::join!(member.rename_database(&name, &new), member.drop_database(&name));
    assert_ne!(renamed.is_ok(), dropped.is_ok());
    assert_eq!(member.catalog().last_change().unwrap().index, before + 1);
}
