//! The released updates of the crate's schema, and data that they have stored.

use anyhow::Result;
use quire_events::db::{self, PoolOptions};
use quire_events::feed::{Feed as _, Kind, SqlFeed};
use quire_events::http::lags::{self, Cursor, LagStatus};
use quire_events::log::{Log, NewEvent};
use quire_events::poison::State;
use quire_events::projections::admin;

/// A change of the schema needs a new update. If a released update got a new table, a database that
/// already has its number would never get that table.
#[test]
fn a_released_update_never_changes() {
    let files = [
        include_str!("../../../crates/events/src/schema/sqlite.sql"),
        include_str!("../../../crates/events/src/schema/postgres.sql"),
        include_str!("../../../crates/events/src/schema/mysql.sql"),
        include_str!("../../../crates/events/src/schema/sqlite.2.sql"),
        include_str!("../../../crates/events/src/schema/postgres.2.sql"),
        include_str!("../../../crates/events/src/schema/mysql.2.sql"),
    ];
    let found = files.map(|sql| (sql.len(), crc32c::crc32c(sql.as_bytes())));
    assert_eq!(found[..3], [(3382, 0x1f8e_e1b6), (3285, 0x910d_35c4), (3335, 0x5599_73df)]);
    assert_eq!(found[3..], [(279, 0x0e72_f86d), (452, 0x6fb2_2d57), (337, 0xb0ac_04e0)]);
}

/// A team has tables of version 2 with a parked and a skipped event, and a reader has kept a
/// position. All three still mean the same.
#[tokio::test]
async fn tables_of_version_2_open() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("shop.db");
    rusqlite::Connection::open(&file)?.execute_batch(include_str!("../../data/events-2.sql"))?;
    let db = db::sqlite(file, PoolOptions::default());
    let poison = admin::poison(&*db, "order_summary").await?;
    let found = Vec::from_iter(poison.iter().map(|it| (it.position, it.state, &*it.kind)));
    assert_eq!(found, [(2, State::Parked, "ItemAdded"), (3, State::Skipped, "ItemAdded")]);
    let feed = SqlFeed::open(db, Kind::Log, "orders").await?;
    let page = feed.read("3-c06e9ad62843d1f0".parse()?, &[], 10).await?;
    assert_eq!((page.events.len(), page.next), (1, "4-132d65e62844ef18".parse()?));
    Ok(())
}

/// The same tables, after the drop of a log with five events and a checkpoint.
#[tokio::test]
async fn a_stored_drop_still_holds() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("shop.db");
    let sample =
        [include_str!("../../data/events-2.sql"), include_str!("../../data/events-drop-1.sql")];
    rusqlite::Connection::open(&file)?.execute_batch(&sample.concat())?;
    let db = db::sqlite(file, PoolOptions::default());
    let trial = Log::open(db.clone(), "trial").await?;
    assert_eq!(trial.append(vec![NewEvent::new("Placed", "{}")]).await?, 6);
    let audit = lags::list(db, Cursor::default(), 1).await?.checkpoints.remove(0);
    assert_eq!((audit.log.as_deref(), audit.status), (Some("trial"), LagStatus::Dropped));
    Ok(())
}
