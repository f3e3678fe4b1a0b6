//! With the default settings, a healthy transaction is left alone, and a frozen one fails no writer.

use quire::node::Config;
use quire_schema::nodes::BACKGROUND_UPDATE;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

async fn pause(seconds: f64) {
    sleep(Duration::from_secs_f64(seconds)).await;
}

/// One node, and a transaction that holds its write slot.
struct Scene {
    trio: Trio,
    holder: quire_client::Session,
}

impl Scene {
    async fn new() -> Scene {
        Scene::with(|_| {}).await
    }

    async fn with(configure: fn(&mut Config)) -> Scene {
        let mut trio = Trio::on([(1, FakeDisk::new())].into());
        trio.configure = configure;
        trio.run(1).await;
        let mut holder = trio.client().database("shop").session();
        for sql in ["CREATE TABLE t(a)", "BEGIN IMMEDIATE", "INSERT INTO t VALUES(0)"] {
            holder.execute(sql, ()).await.unwrap();
        }
        Scene { trio, holder }
    }

    async fn session(&self, timeout_ms: u64) -> quire_client::Session {
        let mut session = self.trio.client().database("shop").timeout(HOUR).session();
        session.query(&format!("PRAGMA busy_timeout = {timeout_ms}"), ()).await.unwrap();
        session
    }

    /// Starts a transaction that keeps the slot for `holds` seconds. Its result is the time that it
    /// has waited.
    async fn writer(&self, timeout_ms: u64, holds: f64) -> JoinHandle<Result<f64, DriverError>> {
        let mut session = self.session(timeout_ms).await;
        tokio::spawn(async move {
            let began = Instant::now();
            session.execute("BEGIN IMMEDIATE", ()).await?;
            let waited = began.elapsed().as_secs_f64();
            pause(holds).await;
            session.execute("COMMIT", ()).await?;
            Ok(waited)
        })
    }

    /// Repeats `sql` until it gets the slot.
    async fn insist(&self, sql: String) {
        let mut session = self.session(5000).await;
        tokio::spawn(async move {
            while session.execute(&sql, ()).await.is_err_and(|error| error.is_busy()) {}
        });
    }

    async fn work(&mut self, seconds: u32) -> Result<(), String> {
        for _ in 0..seconds {
            pause(1.0).await;
            self.run("UPDATE t SET a = a + 1").await?;
        }
        Ok(())
    }

    async fn run(&mut self, sql: &str) -> Result<(), String> {
        self.holder.execute(sql, ()).await.map(drop).map_err(|error| error.to_string())
    }
}

#[tokio::test(start_paused = true)]
async fn a_pause_within_the_waiters_timeout_ends_nothing() {
    for (timeout_ms, seconds) in [(5000, 4.8), (30_000, 29.0), (60_000, 50.0)] {
        let mut scene = Scene::new().await;
        let writer = scene.writer(timeout_ms, 0.0).await;
        pause(seconds).await;
        scene.run("COMMIT").await.unwrap();
        writer.await.unwrap().unwrap();
    }
}

/// Each of these writers would succeed if the holder were ended after exactly three seconds.
#[tokio::test(start_paused = true)]
async fn a_frozen_holder_fails_no_writer() {
    // For each writer: the pause before it, its timeout, and the time that it keeps the slot.
    let cases: [&[(f64, u64, f64)]; 4] = [
        &[(0.0, 5000, 0.0)],
        &[(0.0, 5000, 0.9), (0.01, 5000, 0.9), (0.01, 5000, 0.9)],
        &[(0.0, 30_000, 2.0), (10.0, 0, 0.0)],
        &[(0.0, 30_000, 2.0), (30.5, 100, 0.0)],
    ];
    for case in cases {
        let mut scene = Scene::new().await;
        let mut writers = Vec::new();
        for (before, timeout_ms, holds) in case {
            pause(*before).await;
            writers.push(scene.writer(*timeout_ms, *holds).await);
        }
        for writer in writers {
            assert!(writer.await.unwrap().is_ok(), "{case:?}");
        }
        let why = scene.run("COMMIT").await.unwrap_err();
        assert!(why.contains("timeouts.idle_writer"), "{why}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_frozen_pool_fails_no_writer() {
    let scene = Scene::new().await;
    for _ in 0..5 {
        scene.writer(30_000, 1000.0).await;
    }
    pause(0.1).await;
    assert!(scene.writer(30_000, 0.0).await.await.unwrap().unwrap() < 50.0);
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_wakes_only_to_freeze_fails_no_writer() {
    let mut scene = Scene::new().await;
    let writer = scene.writer(5000, 0.0).await;
    pause(3.0).await;
    scene.work(1).await.unwrap();
    writer.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_hasty_writer_does_not_shorten_the_limit() {
    let mut scene = Scene::new().await;
    assert!(scene.writer(2000, 0.0).await.await.unwrap().unwrap_err().is_busy());
    scene.run("COMMIT").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_writer_that_hangs_up_ends_a_frozen_holder() {
    let mut scene = Scene::new().await;
    let writer = scene.writer(60_000, 0.0).await;
    pause(10.0).await;
    writer.abort();
    pause(3.0).await;
    scene.run("COMMIT").await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn a_working_holder_gets_ten_minutes() {
    let mut scene = Scene::new().await;
    scene.insist("DELETE FROM t".to_owned()).await;
    scene.work(590).await.unwrap();
    let why = scene.work(30).await.unwrap_err();
    assert!(why.contains("timeouts.transaction"), "{why}");
}

#[tokio::test(start_paused = true)]
async fn a_working_holder_fails_no_patient_writer() {
    let mut scene = Scene::new().await;
    let writers = [scene.writer(40_000, 2.0).await, scene.writer(40_000, 2.0).await];
    scene.work(38).await.unwrap();
    scene.work(3).await.unwrap_err();
    for writer in writers {
        writer.await.unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_chosen_limit_is_exact() {
    let scene = Scene::with(|config| config.timeouts.extend_idle_writer = false).await;
    let waited = scene.writer(60_000, 0.0).await.await.unwrap().unwrap();
    assert!((3.0..3.5).contains(&waited), "{waited}");

    let mut scene = Scene::with(|config| config.timeouts.transaction /= 2).await;
    scene.insist("DELETE FROM t".to_owned()).await;
    scene.work(14).await.unwrap();
    scene.work(3).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
#[ignore = "long"]
async fn a_background_write_ends_no_holder() {
    let settings: [fn(&mut Config); 2] = [|_| {}, |config| config.timeouts.idle_writer /= 2];
    for configure in settings {
        let mut scene = Scene::with(configure).await;
        scene.insist(format!("{BACKGROUND_UPDATE} t SET a = 1")).await;
        pause(700.0).await;
        scene.run("COMMIT").await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn the_heartbeats_of_a_gate_end_no_holder() {
    let mut scene = Scene::with(|config| {
        let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/tenants/migrations");
        config.schema.dir = Some(dir.into());
        config.schema.database = "shop".to_owned();
    })
    .await;
    let client = scene.trio.client();
    let heartbeat = || integers(&client, "SELECT unixepoch(heartbeat) FROM quire_nodes");
    pause(100.0).await;
    let before = heartbeat().await;
    scene.run("COMMIT").await.unwrap();
    pause(10.0).await;
    assert_ne!(heartbeat().await, before);

    // The heartbeats have waited out the limit, so even a hasty writer gets past a frozen holder.
    scene.run("BEGIN IMMEDIATE").await.unwrap();
    pause(20.0).await;
    scene.writer(0, 0.0).await.await.unwrap().unwrap();
}
