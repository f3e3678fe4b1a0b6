//! What the node's own database stores about continuous archives and encryption.
//!
//! *Invariant*: the row of a dropped or replaced database stays until its archive has expired. The
//! next database with its name inherits the setting, also if the name was freed by a rename. Each
//! database that a rule covers gets a row of its own, because a leader of 0.15 knows no rules.

mod intervals;
mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::MutexGuard;

use crate::member::rows::{FromRow, params};
use crate::member::{ArchiveKey, Failure, Member};
use crate::sqlite::{BatchStatement, Value};
use quire_base::{DatabaseId, DatabaseName, limits};

use super::tables::{
    self, ARCHIVE_INTERVALS, ARCHIVE_RULES, ARCHIVE_STARTS, ARCHIVES, ARCHIVES_OFF, ENCRYPTION,
    statement,
};
pub(crate) use intervals::{INTERVAL_MIN, Intervals};
pub(crate) use rules::{ArchiveRules, ArchiveTarget};

/// The node's own database is archived to each destination, with the longest retention there.
const PUT: &str = "INSERT INTO archives VALUES(?1, ?2, ?3, ?4, ?5), (?6, ?2, '_quire', ?4, ?5) \
    ON CONFLICT DO UPDATE SET keep_ms = iif(id = ?6, max(keep_ms, ?4), ?4)";
const SHORTEN_SYSTEM: &str = "UPDATE archives SET keep_ms = (SELECT max(keep_ms) FROM ( \
        SELECT keep_ms FROM archives WHERE destination = ?1 AND id != ?2 \
        UNION ALL SELECT keep_ms FROM archive_rules WHERE destination = ?1)) \
    WHERE destination = ?1 AND id = ?2";

/// Deletes the oldest rules for single names, if there are too many.
const TRIM_NAME_RULES: &str = "DELETE FROM archive_rules WHERE rowid IN (SELECT rowid \
    FROM archive_rules WHERE destination IS NOT NULL AND pattern NOT GLOB '*[*]' \
    ORDER BY rowid DESC LIMIT -1 OFFSET ?)";

const FIND_START: &str =
    "SELECT 1 FROM archive_starts WHERE id = ? AND destination = ? AND since = ? AND cluster = ?";

/// Edits in one transaction.
const EDITS_MAX: usize = 1000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Archive {
    pub id: DatabaseId,
    pub destination: String,
    /// The last name of the database.
    pub database: String,
    pub keep_ms: u64,
    /// Index of the log after the last entry that was applied when the archive was turned on.
    pub since: u64,
}

impl FromRow for Archive {
    fn from_row(row: Vec<Value>) -> Option<Archive> {
        let (id, destination, database, keep_ms, since) = FromRow::from_row(row)?;
        Some(Archive { id, destination, database, keep_ms, since })
    }
}

impl Archive {
    /// True for the archive of the users and settings.
    pub(crate) fn is_system(&self) -> bool {
        self.database.starts_with('_')
    }

    fn key(&self) -> ArchiveKey {
        (self.id, self.destination.clone())
    }

    pub(crate) fn target(&self) -> ArchiveTarget {
        ArchiveTarget { destination: self.destination.clone(), keep_ms: self.keep_ms }
    }
}

pub(crate) enum ArchiveEdit {
    /// Adds an archive, or changes its retention.
    Put {
        id: DatabaseId,
        database: String,
        target: ArchiveTarget,
    },
    Remove(ArchiveKey),
    /// Removes an archive whose files stay, and remembers its retention.
    TurnOff(ArchiveKey),
    /// Forgets an archive that was turned off.
    Forget(ArchiveKey),
    Rename {
        id: DatabaseId,
        database: String,
    },
    /// Without a target, the rule is an exception.
    PutRule {
        pattern: String,
        target: Option<ArchiveTarget>,
    },
    RemoveRule {
        pattern: String,
    },
    PutInterval {
        pattern: String,
        every_ms: u64,
    },
    /// Each archive at the destination begins with a new backup.
    BeginAgain {
        destination: String,
    },
    /// Cuts the retention of `_quire` to the longest of the other archives at the destination.
    /// Otherwise a bucket's lifecycle rule for those would delete files that it still needs.
    ShortenSystem {
        destination: String,
    },
}

impl ArchiveEdit {
    pub(crate) fn remove(archive: &Archive) -> ArchiveEdit {
        ArchiveEdit::Remove(archive.key())
    }

    pub(crate) fn turn_off(archive: &Archive) -> ArchiveEdit {
        ArchiveEdit::TurnOff(archive.key())
    }

    pub(crate) fn forget(archive: &Archive) -> ArchiveEdit {
        ArchiveEdit::Forget(archive.key())
    }

    /// `system` is the id of the node's own database, and `since` the next index of the log.
    fn statements(self, system: DatabaseId, since: u64) -> Vec<BatchStatement> {
        match self {
            ArchiveEdit::Put { id, database, target } => {
                let row = params![id, target.destination, database, target.keep_ms, since, system];
                vec![statement(PUT, row)]
            }
            ArchiveEdit::Remove((id, destination)) => {
                let key = params![id, destination];
                vec![
                    statement("DELETE FROM archives WHERE id = ? AND destination = ?", key.clone()),
                    statement("DELETE FROM archive_starts WHERE id = ? AND destination = ?", key),
                ]
            }
            ArchiveEdit::TurnOff((id, destination)) => {
                let copy = "REPLACE INTO archives_off SELECT id, destination, database, keep_ms, \
                    since FROM archives WHERE id = ? AND destination = ?";
                let create = statement(&ARCHIVES_OFF.create_sql(), Vec::new());
                let mut statements = vec![create, statement(copy, params![id, destination])];
                statements.extend(ArchiveEdit::Remove((id, destination)).statements(system, since));
                statements
            }
            ArchiveEdit::Forget((id, destination)) => {
                let delete = "DELETE FROM archives_off WHERE id = ? AND destination = ?";
                vec![statement(delete, params![id, destination])]
            }
            ArchiveEdit::Rename { id, database } => {
                let rename = "UPDATE archives SET database = ? WHERE id = ?";
                vec![intervals::rename(id, &database), statement(rename, params![database, id])]
            }
            ArchiveEdit::PutRule { pattern, target } => {
                let row = match target {
                    Some(it) => params![pattern, it.destination, it.keep_ms],
                    None => vec![pattern.into(), Value::Null, Value::Null],
                };
                vec![
                    statement("REPLACE INTO archive_rules VALUES(?, ?, ?)", row),
                    statement(TRIM_NAME_RULES, params![limits::ARCHIVES_MAX as u64]),
                ]
            }
            ArchiveEdit::RemoveRule { pattern } => {
                vec![statement("DELETE FROM archive_rules WHERE pattern = ?", params![pattern])]
            }
            ArchiveEdit::PutInterval { pattern, every_ms } => intervals::put(&pattern, every_ms),
            ArchiveEdit::BeginAgain { destination } => {
                let update = |table| format!("UPDATE {table} SET since = ? WHERE destination = ?");
                let updates = ["archives", "archive_starts"].map(update);
                updates.map(|sql| statement(&sql, params![since, destination])).into()
            }
            ArchiveEdit::ShortenSystem { destination } => {
                vec![statement(SHORTEN_SYSTEM, params![destination, system])]
            }
        }
    }
}

/// Reads this member's copy, ordered by id.
pub(crate) async fn list(member: &Member) -> Result<Vec<Archive>, Failure> {
    tables::read(member, "SELECT * FROM archives ORDER BY 1, 2", Vec::new()).await
}

/// Like [`list`], for the archives that were turned off, as they were then.
pub(crate) async fn list_off(member: &Member) -> Result<Vec<Archive>, Failure> {
    tables::read(member, "SELECT * FROM archives_off ORDER BY 1, 2", Vec::new()).await
}

/// Reads this member's copy.
pub(crate) async fn rules(member: &Member) -> Result<ArchiveRules, Failure> {
    Ok(rules_in(tables::read(member, "SELECT * FROM archive_rules", Vec::new()).await?))
}

fn rules_in(rows: Vec<(String, Option<String>, Option<u64>)>) -> ArchiveRules {
    let target = |destination: Option<String>, keep_ms: Option<u64>| {
        Some(ArchiveTarget { destination: destination?, keep_ms: keep_ms? })
    };
    ArchiveRules(
        rows.into_iter().map(|(pattern, to, keep_ms)| (pattern, target(to, keep_ms))).collect(),
    )
}

/// On the leader: the archives and the rules, locked against other changes. Without the lock, a
/// rule that is just being removed could still add archives.
pub(crate) struct ArchiveSettings<'a> {
    member: &'a Arc<Member>,
    pub archives: Vec<Archive>,
    pub rules: ArchiveRules,
    _lock: MutexGuard<'a, ()>,
}

impl<'a> ArchiveSettings<'a> {
    /// Waits for other changes, and adapts the rows to the databases that were created, renamed or
    /// replaced.
    pub(crate) async fn lock(member: &'a Arc<Member>) -> Result<ArchiveSettings<'a>, Failure> {
        let _lock = member.archiving().settings.lock().await;
        let mut settings =
            ArchiveSettings { member, archives: vec![], rules: ArchiveRules::default(), _lock };
        settings.edit(Vec::new()).await?;
        Ok(settings)
    }

    /// Stores the edits in order, and then the corrections that they and the catalog require.
    pub(crate) async fn edit(&mut self, mut edits: Vec<ArchiveEdit>) -> Result<(), Failure> {
        loop {
            self.store(edits).await?;
            self.archives = list(self.member).await?;
            self.rules = rules(self.member).await?;
            edits = self.corrections();
            self.reconcile_turned_off(&list_off(self.member).await?, &mut edits);
            if edits.is_empty() {
                return Ok(());
            }
        }
    }

    async fn store(&self, edits: Vec<ArchiveEdit>) -> Result<(), Failure> {
        let member = self.member;
        let mut edits = edits.into_iter();
        while !edits.as_slice().is_empty() {
            // The statements need the id of the node's own database, so it must exist first.
            member.open_system_database().await?;
            let system = member.existing(&DatabaseName::system()).await?.id();
            let since = member.core().applied_index().unwrap_or(0) + 1;

            let needed = [ARCHIVES, ARCHIVE_RULES, ARCHIVE_STARTS, ARCHIVE_INTERVALS];
            let changes =
                edits.by_ref().take(EDITS_MAX).flat_map(|it| it.statements(system, since));
            let changes = changes.collect();
            tables::write(member, &needed, changes).await?;
        }
        Ok(())
    }

    /// Returns the edits that renames, replacements and new databases call for.
    fn corrections(&self) -> Vec<ArchiveEdit> {
        let catalog = self.member.catalog();
        let mut archived: BTreeSet<DatabaseId> = self.archives.iter().map(|it| it.id).collect();
        let mut edits = Vec::new();

        // Of several dropped databases with one name, the newest passes its setting on.
        for archive in self.archives.iter().rev() {
            if let Some(store) = catalog.by_id(archive.id) {
                let name = store.name();
                if name.as_str() != archive.database {
                    edits.extend(self.follow_rename(archive, name.as_str()));
                }
            } else if let Ok(name) = DatabaseName::stored(&archive.database)
                && let Some(next) = catalog.by_name(&name)
                && archived.insert(next.id())
            {
                let database = archive.database.clone();
                edits.push(ArchiveEdit::Put { id: next.id(), database, target: archive.target() });
            }
        }

        // A single-name rule ends when the database with its name has an archive.
        for name in self.rules.single_names() {
            let holder = DatabaseName::stored(name).ok().and_then(|it| catalog.by_name(&it));
            let is_held = |id| self.archives.iter().any(|it| it.id == id && it.database == name);
            if holder.is_some_and(|it| is_held(it.id())) {
                edits.push(ArchiveEdit::RemoveRule { pattern: name.to_owned() });
            }
        }

        if self.rules.0.values().any(Option::is_some) {
            for store in catalog.all().into_iter().filter(|it| !archived.contains(&it.id())) {
                let name = store.name();
                // An import has a hidden name until it is complete.
                if !name.is_hidden()
                    && let Some(target) = self.rules.target_of(name.as_str()).cloned()
                {
                    edits.push(ArchiveEdit::Put {
                        id: store.id(),
                        database: name.to_string(),
                        target,
                    });
                }
            }
        }

        edits.extend(self.system_corrections());
        edits
    }

    /// A renamed database keeps its archive. A rule keeps the setting for the next database with
    /// the old name. If the new name had a longer retention at this destination, the archive gets
    /// that retention.
    fn follow_rename(&self, archive: &Archive, name: &str) -> Vec<ArchiveEdit> {
        let Archive { id, destination, database: old, keep_ms, .. } = archive;
        let mut edits = Vec::new();
        let is_exception = self.rules.0.get(old).is_some_and(Option::is_none);
        if !is_exception && self.rules.target_of(old) != Some(&archive.target()) {
            edits.push(ArchiveEdit::PutRule {
                pattern: old.clone(),
                target: Some(archive.target()),
            });
        }
        edits.push(ArchiveEdit::Rename { id: *id, database: name.to_owned() });

        let earlier = self.archives.iter().filter(|it| it.database == name).map(Archive::target);
        let of_name = earlier.chain(self.rules.0.get(name).cloned().flatten());
        let longer = of_name.filter(|it| it.destination == *destination && it.keep_ms > *keep_ms);
        if let Some(target) = longer.max_by_key(|it| it.keep_ms) {
            edits.push(ArchiveEdit::Put { id: *id, database: name.to_owned(), target });
        }
        edits
    }

    /// After a rename, `edits` may turn on an archive in `off` again. It then gets at least its
    /// earlier retention. Also adds edits that delete the obsolete rows of `off`.
    fn reconcile_turned_off(&self, off: &[Archive], edits: &mut Vec<ArchiveEdit>) {
        let kept: BTreeMap<_, _> = off.iter().map(|it| (it.key(), it.keep_ms)).collect();
        for edit in edits.iter_mut() {
            if let ArchiveEdit::Put { id, target, .. } = edit
                && let Some(kept_ms) = kept.get(&(*id, target.destination.clone()))
            {
                target.keep_ms = target.keep_ms.max(*kept_ms);
            }
        }

        let on: BTreeSet<_> = self.archives.iter().map(|it| (it.id, &it.destination)).collect();
        let is_obsolete = |it: &&Archive| {
            on.contains(&(it.id, &it.destination)) || self.member.catalog().by_id(it.id).is_none()
        };
        edits.extend(off.iter().filter(is_obsolete).map(ArchiveEdit::forget));
    }

    /// The node's own database has an archive at each destination that is in use, and at no other.
    fn system_corrections(&self) -> Vec<ArchiveEdit> {
        let (system, others): (Vec<&Archive>, Vec<&Archive>) =
            self.archives.iter().partition(|it| it.is_system());
        let mut of_rules: BTreeMap<&str, &ArchiveTarget> =
            self.rules.targets().map(|it| (it.destination.as_str(), it)).collect();

        let mut edits = Vec::new();
        for archive in system {
            let has_rule = of_rules.remove(archive.destination.as_str()).is_some();
            if !has_rule && others.iter().all(|it| it.destination != archive.destination) {
                edits.push(ArchiveEdit::remove(archive));
            }
        }
        if let Some(store) = self.member.catalog().by_name(&DatabaseName::system()) {
            for target in of_rules.into_values().cloned() {
                edits.push(ArchiveEdit::Put {
                    id: store.id(),
                    database: store.name().to_string(),
                    target,
                });
            }
        }
        edits
    }
}

/// On the leader: adapts the archives to new, renamed and replaced databases. Returns them.
pub(crate) async fn reconcile_with_catalog(member: &Arc<Member>) -> Result<Vec<Archive>, Failure> {
    Ok(ArchiveSettings::lock(member).await?.archives)
}

/// True once `cluster` has made the first backup of this archive, or has failed to. If a leader
/// then finds no files, the archive has a gap.
pub(crate) async fn has_started(
    member: &Member,
    archive: &Archive,
    cluster: &str,
) -> Result<bool, Failure> {
    tables::exists(member, FIND_START, start_row(archive, cluster)).await
}

/// On the leader.
pub(crate) async fn record_start(
    member: &Arc<Member>,
    archive: &Archive,
    cluster: &str,
) -> Result<(), Failure> {
    // The archive may have been turned off meanwhile.
    let replace = "REPLACE INTO archive_starts SELECT id, destination, since, ?4 FROM archives \
        WHERE id = ?1 AND destination = ?2 AND since = ?3";
    ARCHIVE_STARTS.write(member, replace, start_row(archive, cluster)).await
}

fn start_row(archive: &Archive, cluster: &str) -> Vec<Value> {
    params![archive.id, archive.destination, archive.since, cluster]
}

/// Returns the public keys for which the members encrypt backups and archives.
pub(crate) async fn recipients(member: &Member) -> Result<Vec<String>, Failure> {
    let keys: Option<String> =
        tables::read_one(member, "SELECT recipients FROM encryption", Vec::new()).await?;
    Ok(keys.unwrap_or_default().split_whitespace().map(str::to_owned).collect())
}

/// On the leader.
pub(crate) async fn set_recipients(member: &Arc<Member>, keys: &[String]) -> Result<(), Failure> {
    let replace = "REPLACE INTO encryption(rowid, recipients) VALUES(1, ?)";
    ENCRYPTION.write(member, replace, params![keys.join(" ")]).await
}

#[cfg(test)]
mod tests {
    use super::tables::tests::{open_sample, query};
    use super::*;

    /// A leader finds the settings that a leader of 0.16 has stored.
    #[test]
    fn the_stored_sample_is_read() {
        let connection =
            open_sample("archive-rules-1.sql", &[ARCHIVE_RULES, ARCHIVE_STARTS, ARCHIVES_OFF]);

        let destination = "s3://bucket/quire".to_owned();
        let keep_ms = 2_592_000_000;
        let shop = Archive { id: 4, destination, database: "shop".to_owned(), keep_ms, since: 9 };
        let rules = rules_in(query(&connection, "SELECT * FROM archive_rules", Vec::new()));
        assert_eq!(rules.target_of("shop"), Some(&shop.target()));
        assert_eq!(rules.target_of("scratch"), None);
        let starts =
            |cluster| query::<i64>(&connection, FIND_START, start_row(&shop, cluster)).len();
        assert_eq!(["3af0bf3e3249e19a", "91c2aa0d5be7f310"].map(starts), [1, 0]);
        let scratch = Archive { id: 7, database: "scratch".to_owned(), ..shop };
        assert_eq!(
            query::<Archive>(&connection, "SELECT * FROM archives_off", Vec::new()),
            [scratch]
        );
    }
}
