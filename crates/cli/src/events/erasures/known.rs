//! Tells whether a replaced database has all erasures that apply to its replacement.
//!
//! An erasure keeps its row of `ev_key`. So a descendant of the restored state has all subjects of
//! that state. A database that was dropped and created again does not.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};

use anyhow::Result;
use rusqlite::Connection;

use quire_events::db::{Database, ReadLevel, Statement};
use quire_events::erasure;

/// The subjects of a database, erased or not. Only their hashes are kept.
pub(super) struct KnownSubjects {
    hasher: RandomState,
    hashes: HashSet<u64>,
}

impl KnownSubjects {
    pub(super) async fn read(db: &dyn Database) -> Result<KnownSubjects> {
        let hasher = RandomState::new();
        let mut hashes = HashSet::new();
        visit_subjects(db, |subject| _ = hashes.insert(hasher.hash_one(subject))).await?;
        Ok(KnownSubjects { hasher, hashes })
    }

    fn has(&self, subject: &str) -> bool {
        self.hashes.contains(&self.hasher.hash_one(subject))
    }

    /// True if each subject of an SQLite file is among these.
    pub(super) fn has_all_of(&self, file: &Connection) -> rusqlite::Result<bool> {
        let mut subjects = file.prepare("SELECT subject FROM main.ev_key")?;
        let mut known = subjects.query_map([], |row| Ok(self.has(&row.get::<_, String>(0)?)))?;
        known.try_fold(true, |all, is_known| Ok(all && is_known?))
    }

    /// Counts the subjects of `db` that are not among these.
    pub(super) async fn count_others(&self, db: &dyn Database) -> Result<usize> {
        let mut others = 0;
        visit_subjects(db, |subject| {
            others += usize::from(!self.has(subject));
        })
        .await?;
        Ok(others)
    }
}

async fn visit_subjects(db: &dyn Database, mut visit: impl FnMut(&str)) -> Result<()> {
    const PAGE: &str = "SELECT subject FROM ev_key WHERE subject > ?1 ORDER BY subject LIMIT 10000";
    if !erasure::has_table(db).await? {
        return Ok(());
    }

    let mut last = String::new();
    loop {
        let page = Statement::new(PAGE).bind(last.as_str());
        let rows = db.read(ReadLevel::Linearizable, page).await?;
        if rows.is_empty() {
            return Ok(());
        }
        for mut row in rows {
            last = row.take(0)?;
            visit(&last);
        }
    }
}
