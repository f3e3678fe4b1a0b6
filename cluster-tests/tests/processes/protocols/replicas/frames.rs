//! libSQL's protocol, frame by frame, with a model of its client.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use cluster_tests::{Cluster, wait_for};

use super::super::Http;
use super::{FILL, kill_leader};

const PAGE: usize = 4096;
const HEADER: usize = 24;

/// The page of each frame that any replica has got, by generation and frame number.
#[derive(Default)]
struct Seen(BTreeMap<(u64, usize), Vec<u8>>);

/// The files of a replica.
struct Files {
    /// The database as a reader sees it.
    database: Vec<u8>,
    /// The pages in the write-ahead log.
    log: Vec<Vec<u8>>,
}

/// What a client remembers. Several clients can share their files.
#[derive(Clone, Copy)]
struct Position {
    generation: u64,
    frames: usize,
}

async fn export(http: &mut Http) -> Result<(Files, Position)> {
    let generation = http.ok("GET /db/shop/info", "").await?["current_generation"].as_u64();
    let generation = generation.context("a generation")?;
    let database = http.send(&format!("GET /db/shop/export/{generation}"), "").await?.body.into();
    Ok((Files { database, log: Vec::new() }, Position { generation, frames: 0 }))
}

impl Files {
    /// Stores one answer as `sqlite3PagerWalInsert` does.
    fn store(&mut self, answer: &[u8], at: &mut Position, seen: &mut Seen) -> Result<()> {
        let mut named = BTreeSet::new();
        let last = at.frames + answer.len() / (HEADER + PAGE);
        for frame in answer.chunks(HEADER + PAGE) {
            at.frames += 1;
            let page = u32::from_be_bytes(frame[..4].try_into()?) as usize;
            let page_count = u32::from_be_bytes(frame[4..8].try_into()?) as usize;
            let content = &frame[HEADER..];

            let first = seen.0.entry((at.generation, at.frames)).or_insert_with(|| content.into());
            ensure!(first == content, "frame {} has changed", at.frames);
            ensure!(named.insert(page), "SQLite would store page {page} only once");
            ensure!((page_count > 0) == (at.frames == last), "an answer is one transaction");
            if let Some(stored) = self.log.get(at.frames - 1) {
                ensure!(stored == content, "WalConflict");
                continue;
            }

            self.log.push(content.into());
            self.database.resize(self.database.len().max(page * PAGE), 0);
            self.database[(page - 1) * PAGE..][..PAGE].copy_from_slice(content);
            if page_count > 0 {
                self.database.truncate(page_count * PAGE);
            }
        }
        Ok(())
    }

    /// Goes on to the next generation that has frames, and returns them without storing them.
    async fn fetch(&mut self, at: &mut Position, http: &mut Http) -> Result<Vec<u8>> {
        loop {
            let line = format!("GET /db/shop/sync/{}/{}/0", at.generation, at.frames + 1);
            let reply = http.send(&line, "").await?;
            if reply.status == 200 {
                return Ok(reply.body.into());
            }
            ensure!(reply.json()["generation"].as_u64() > Some(at.generation), "{}", reply.text());
            self.log.clear();
            *at = Position { generation: at.generation + 1, frames: 0 };
        }
    }

    /// Syncs as libSQL does, and compares each state of the files with the database. Returns the
    /// number of frames.
    async fn sync(&mut self, at: &mut Position, http: &mut Http, seen: &mut Seen) -> Result<usize> {
        let present = http.send("GET /db/shop/file", "").await?.body;
        let mut received = 0;
        loop {
            let line = format!("GET /db/shop/sync/{}/{}/0", at.generation, at.frames + 1);
            let reply = http.send(&line, "").await?;
            if reply.status == 200 {
                self.store(&reply.body, at, seen)?;
                ensure!(self.database[44..] == present[44..], "a reader would see a mix");
                received += reply.body.len() / (HEADER + PAGE);
            } else if reply.json()["generation"].as_u64().context(reply.text())? > at.generation {
                self.log.clear();
                *at = Position { generation: at.generation + 1, frames: 0 };
            } else {
                ensure!(self.database[44..] == present[44..], "the sync has ended early");
                return Ok(received);
            }
        }
    }
}

/// Replicas share the numbers of frames, and sync at different times, also across several leaders.
#[tokio::test(flavor = "multi_thread")]
async fn each_replica_of_libsql_gets_all_that_it_lacks() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", FILL).await?;
    let mut seen = Seen::default();
    let mut all = Vec::new();
    for turn in 1..=60_usize {
        if turn % 7 == 1 {
            all.push(export(&mut http).await?);
        }
        http.rows("shop", &format!("UPDATE t SET n = {turn} WHERE id % 900 = {}", turn * 13))
            .await?;
        if turn % 12 == 0 {
            cluster.checkpoint("shop").await?;
            cluster.transfer(None).await?;
        }
        for (index, (files, at)) in all.iter_mut().enumerate() {
            if turn % (index * index + 1) == 0 {
                let frames = files.sync(at, &mut http, &mut seen).await?;
                ensure!(index > 0 || frames < 100, "turn {turn}: {frames} frames");
            }
        }
    }
    for (files, at) in &mut all {
        files.sync(at, &mut http, &mut seen).await?;
    }

    let Position { generation, frames } = all[0].1;
    for foreign in
        [format!("{}/1/2", generation + 1), format!("{generation}/{}/0", frames + 99_999)]
    {
        http.send(&format!("GET /db/shop/sync/{foreign}"), "")
            .await?
            .refuses(410, "REPLICA_UNKNOWN")?;
    }
    http.send(&format!("POST /db/shop/sync/{generation}/1/2"), "").await?.refuses(409, "REFUSED")
}

/// Three clients share one file, so each asks for frames that the file has. With other pages, they
/// would fail for ever. A frame must keep its page: through each member, after later commits and
/// checkpoints, after a change of leader, and after a restore.
#[tokio::test(flavor = "multi_thread")]
async fn a_frame_keeps_its_page() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", FILL).await?;
    let backup = http.send("GET /db/shop/backup", "").await?.body;
    let mut seen = Seen::default();
    let (mut files, first) = export(&mut http).await?;
    let mut clients = [first; 3];

    for turn in 1..=36_usize {
        let sql = match turn % 9 {
            // Too many pages for a copy.
            2 => format!("UPDATE t SET n = {turn}"),
            5 => format!("DELETE FROM t WHERE id > {}", 2000 - 10 * turn),
            6 => "VACUUM".to_owned(),
            _ => format!("UPDATE t SET n = {turn} WHERE id IN (1, {})", turn * 31),
        };
        http.rows("shop", &sql).await?;
        match turn {
            3 | 12 | 21 => cluster.checkpoint("shop").await?,
            10 | 16 | 17 => cluster.transfer(None).await?,
            25 => {
                let restored = http.send_bytes("PUT /db/shop/backup?replace", backup.clone());
                ensure!(restored.await?.status == 200);
            }
            31 => kill_leader(&mut cluster).await?,
            _ => {}
        }

        let address = cluster.address(turn % 3 + 1);
        let is_ready = async || Ok(Http::plain(address).ok("GET /readyz", "").await.ok());
        wait_for("the member", is_ready).await?;
        http = Http::plain(address);
        for (at, every) in clients.iter_mut().zip([1, 4, 9]) {
            if turn % every == 0 {
                files.sync(at, &mut http, &mut seen).await.context(format!("turn {turn}"))?;
            }
        }
    }
    Ok(())
}

/// A program is killed after it has stored a bridge, and before it has noted that. It asks for the
/// bridge again, after further commits. The first time it is sent on a detour, and then no more.
#[tokio::test(flavor = "multi_thread")]
async fn a_bridge_keeps_its_pages() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", FILL).await?;
    let mut seen = Seen::default();
    for leaders in [1, 2] {
        let (mut files, mut at) = export(&mut http).await?;
        for _ in 0..leaders {
            http.rows("shop", "UPDATE t SET n = n + 1 WHERE id % 500 = 0").await?;
            cluster.transfer(None).await?;
            http.ok("GET /db/shop/info", "").await?;
        }

        for is_whole in [leaders == 2, true] {
            let bridge = files.fetch(&mut at, &mut http).await?;
            let mut unnoted = at;
            files.store(&bridge, &mut unnoted, &mut seen)?;
            ensure!((unnoted.frames > 500) == is_whole, "{} frames", unnoted.frames);
            http.rows("shop", "UPDATE t SET n = n + 1 WHERE id % 400 = 0").await?;
        }

        let current = http.ok("GET /db/shop/info", "").await?["current_generation"].as_u64();
        files.sync(&mut at, &mut http, &mut seen).await?;
        assert_eq!(Some(at.generation), current);
    }
    Ok(())
}

/// One client of a file syncs until the leader has dropped its first frames. The other client still
/// needs them, so it must get a new generation.
#[tokio::test(flavor = "multi_thread")]
async fn frames_that_the_leader_has_dropped_end_the_generation() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", FILL).await?;
    let mut seen = Seen::default();
    let (mut files, mut busy) = export(&mut http).await?;
    let mut idle = busy;

    for _ in 0..10 {
        http.rows("shop", "UPDATE t SET n = n + 1 WHERE id < 1200").await?;
        files.sync(&mut busy, &mut http, &mut seen).await?;
    }
    assert_eq!(busy.generation, idle.generation);
    files.sync(&mut idle, &mut http, &mut seen).await?;
    ensure!(idle.generation > busy.generation);
    files.sync(&mut busy, &mut http, &mut seen).await?;
    assert_eq!(busy.generation, idle.generation);
    Ok(())
}

/// One client of a file loses the answer with a bridge. The other one crosses that bridge, and
/// fills the write-ahead log with later frames. The first client must still be able to store the
/// bridge.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_has_stopped_at_a_bridge_goes_on_behind_another() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", FILL).await?;
    let mut seen = Seen::default();
    let (mut files, mut stopped) = export(&mut http).await?;
    let mut other = stopped;
    http.rows("shop", "UPDATE t SET n = 1 WHERE id = 1").await?;
    cluster.transfer(None).await?;
    files.fetch(&mut stopped, &mut http).await?;

    for turn in 2..5 {
        for at in [&mut other, &mut stopped] {
            for _ in 0..2 {
                http.rows("shop", &format!("UPDATE t SET n = n + 1 WHERE id = {turn}00")).await?;
                files.sync(at, &mut http, &mut seen).await?;
            }
        }
    }
    Ok(())
}

/// A program is killed just before the last request of a sync, and restarts at once. Its first sync
/// looks like that request, but must not miss the commits in between.
#[tokio::test(flavor = "multi_thread")]
async fn a_sync_after_a_restart_has_all_commits() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut writer = Http::plain(cluster.address(1));
    writer.create("shop", FILL).await?;
    let mut seen = Seen::default();
    for (member, answers) in [(1, 1), (1, 2), (2, 2), (3, 2)] {
        let mut http = Http::plain(cluster.address(member));
        let (mut files, mut at) = export(&mut http).await?;
        for _ in 0..answers {
            writer.rows("shop", "UPDATE t SET n = n + 1 WHERE id = 1").await?;
            let answer = files.fetch(&mut at, &mut http).await?;
            files.store(&answer, &mut at, &mut seen)?;
        }

        writer.rows("shop", "UPDATE t SET n = n + 1 WHERE id = 2000").await?;
        let mut restarted = Http::plain(cluster.address(member));
        ensure!(files.sync(&mut at, &mut restarted, &mut seen).await? > 0);
    }
    Ok(())
}

/// There is a new commit before each request. A proxy may send each one on a new connection.
#[tokio::test(flavor = "multi_thread")]
async fn a_sync_ends_while_others_write() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut writer = Http::plain(cluster.address(1));
    writer.create("shop", FILL).await?;
    for (member, reconnects, expected) in [(1, false, 2), (2, false, 2), (2, true, 16)] {
        let mut http = Http::plain(cluster.address(member));
        let (_, mut at) = export(&mut http).await?;
        let mut answers = 0;
        while answers <= expected {
            writer.rows("shop", "UPDATE t SET n = n + 1 WHERE id = 1").await?;
            if reconnects {
                http = Http::plain(cluster.address(member));
            }
            let line = format!("GET /db/shop/sync/{}/{}/0", at.generation, at.frames + 1);
            let reply = http.send(&line, "").await?;
            if reply.status != 200 {
                break;
            }
            at.frames += reply.body.len() / (HEADER + PAGE);
            answers += 1;
        }
        ensure!(answers == expected, "{answers} answers through member {member}");
    }
    Ok(())
}
