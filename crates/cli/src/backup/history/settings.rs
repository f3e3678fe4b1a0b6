//! Reads the users and settings of a cluster from a copy of its system database, `_quire`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Result;
use rusqlite::Connection;
use serde::Deserialize;

use quire_backup::history::Timeline;
use quire_base::{DatabaseId, DatabaseName, DatabaseSet};

use crate::access::users::accounts::AccountsBody;
use crate::access::users::saved::SavedSchedule;

/// A cluster creates these tables on first use, so the copy may lack some.
const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS settings(key, value);
    CREATE TABLE IF NOT EXISTS users(name, password);
    CREATE TABLE IF NOT EXISTS grants(user, database, role);
    CREATE TABLE IF NOT EXISTS tokens(id, hash, user, database, role, expires);
    CREATE TABLE IF NOT EXISTS backup_schedules(database, destination, every_ms, keep);
    CREATE TABLE IF NOT EXISTS archives(id, destination, database, keep_ms);
    CREATE TABLE IF NOT EXISTS archive_rules(pattern, destination, keep_ms);
    CREATE TABLE IF NOT EXISTS archive_intervals(pattern, every_ms);
    CREATE TABLE IF NOT EXISTS lease_reads(database);
    CREATE TABLE IF NOT EXISTS replica_readers(database);
    CREATE TABLE IF NOT EXISTS leaders(token);
    CREATE TABLE IF NOT EXISTS encryption(recipients)";

const READ: &str = "SELECT json_object(
    'readers', json((SELECT json_group_array(database) FROM replica_readers)),
    'lease_reads', json((SELECT json_group_array(database) FROM lease_reads)),
    'intervals', json((SELECT json_group_object(pattern, every_ms / 1000) FROM archive_intervals)),
    'leaders', json((SELECT json_group_array(token) FROM leaders)),
    'archives', json((SELECT json_group_array(json_object(
            'id', id, 'database', database, 'destination', destination,
            'keep_seconds', keep_ms / 1000))
        FROM (SELECT * FROM archives ORDER BY id))),
    'rules', json((SELECT json_group_array(json_object(
            'set', pattern, 'destination', destination, 'keep_seconds', keep_ms / 1000))
        FROM (SELECT * FROM archive_rules WHERE destination IS NOT NULL AND pattern LIKE '%*'
            ORDER BY length(pattern)))),
    'exceptions', json((SELECT json_group_array(pattern) FROM archive_rules
        WHERE destination IS NULL)),
    'schedules', json((SELECT json_group_array(json_object(
            'database', database, 'destination', destination, 'every_ms', every_ms, 'keep', keep))
        FROM backup_schedules)),
    'accounts', json_object(
        'access', coalesce((SELECT value FROM settings WHERE key = 'access'), 'open'),
        'users', json((SELECT json_group_array(json_object(
                'name', name,
                'password_hash', password,
                'roles', json((SELECT json_group_object(database, role) FROM grants WHERE user = name)),
                'tokens', json((SELECT json_group_array(json_object(
                        'id', id, 'hash', lower(hex(hash)), 'database', database, 'role', role,
                        'expires', expires))
                    FROM tokens WHERE user = name))))
            FROM users))))";

const READ_KEYS: &str = "SELECT coalesce((SELECT recipients FROM encryption), '')";

/// The last public keys of the archived cluster.
pub(crate) enum ArchivedKeys {
    Known(Vec<String>),
    /// With the reason.
    Unknown(String),
}

#[derive(Deserialize)]
pub(crate) struct ArchivedSettings {
    /// The public keys for encryption.
    #[serde(skip)]
    pub recipients: Vec<String>,
    /// The databases of which readers may keep replicas.
    pub readers: BTreeSet<String>,
    pub lease_reads: BTreeSet<DatabaseId>,
    /// The time between two segments, in seconds, by database name or set.
    intervals: BTreeMap<String, u64>,
    /// The random tokens that identify the cluster's leaders. Those of Quire 0.15 have none.
    leaders: Vec<u64>,
    /// Ordered by id.
    pub archives: Vec<SavedArchive>,
    /// Wider sets come before narrower ones.
    pub rules: Vec<SavedRule>,
    exceptions: BTreeSet<String>,
    pub schedules: Vec<SavedSchedule>,
    pub accounts: AccountsBody,
}

#[derive(Deserialize)]
pub(crate) struct SavedArchive {
    pub id: DatabaseId,
    pub database: String,
    pub destination: String,
    pub keep_seconds: u64,
}

/// What `quire archive on` has set for a set, or with `--all`.
#[derive(Deserialize)]
pub(crate) struct SavedRule {
    pub set: String,
    pub destination: String,
    pub keep_seconds: u64,
}

impl ArchivedSettings {
    /// Reads the settings from `copy`. It adds missing tables to that file.
    pub(crate) fn read(copy: &Path) -> Result<ArchivedSettings> {
        let connection = Connection::open(copy)?;
        connection.execute_batch(TABLES)?;
        let read = |sql| connection.query_row(sql, [], |row| row.get::<_, String>(0));

        let mut archived: ArchivedSettings = serde_json::from_str(&read(READ)?)?;
        archived.recipients = read(READ_KEYS)?.split_whitespace().map(str::to_owned).collect();
        Ok(archived)
    }

    /// True when a leader that writes manifests has archived `system`, the timeline of these
    /// settings. If the destination then has no manifest, it was lost.
    pub(crate) fn implies_manifest(&self, system: &Timeline) -> bool {
        self.leaders.iter().any(|token| system.has_file_of(*token))
    }

    /// Returns the destinations of the archives and schedules.
    pub(crate) fn destinations(&self) -> BTreeSet<&str> {
        let archives = self.archives.iter().map(|it| it.destination.as_str());
        archives.chain(self.schedules.iter().map(|it| it.destination.as_str())).collect()
    }

    pub(crate) fn archive_destinations(&self) -> BTreeSet<&str> {
        self.archives.iter().map(|it| it.destination.as_str()).collect()
    }

    /// Returns the seconds between two files of a database or a set, if an operator has set them.
    pub(crate) fn interval_of(&self, name: &str) -> Option<u64> {
        DatabaseSet::patterns_of(name).find_map(|pattern| self.intervals.get(&pattern).copied())
    }

    /// True when the name's narrowest pattern is an exception, so that it gets no archive.
    pub(crate) fn is_left_out(&self, name: &str) -> bool {
        let is_rule = |pattern: &String| self.rules.iter().any(|it| it.set == *pattern);
        let mut patterns = DatabaseSet::patterns_of(name).take_while(|it| !is_rule(it));
        patterns.any(|pattern| self.exceptions.contains(&pattern))
    }

    pub(crate) fn archive_by_id(&self, id: DatabaseId) -> Option<&SavedArchive> {
        self.archives.get(self.archives.binary_search_by_key(&id, |it| it.id).ok()?)
    }

    /// Returns where a database with this name is archived.
    pub(crate) fn destination_for(&self, name: &str) -> Option<&str> {
        let own = self.archives.iter().rfind(|it| it.database == name).map(|it| &*it.destination);
        let rule = self.rule_for(name).filter(|_| !self.is_left_out(name));
        own.or(rule.map(|it| &*it.destination))
    }

    /// Returns the rule of the narrowest set that has the name, ignoring exceptions.
    pub(crate) fn rule_for(&self, name: &str) -> Option<&SavedRule> {
        DatabaseSet::patterns_of(name).find_map(|set| self.rules.iter().find(|it| it.set == set))
    }

    /// Returns what the rule of `set` must leave out when it is restored. It must not cover the
    /// databases that have a destination of their own, nor the narrower sets, whose rules follow.
    pub(crate) fn exceptions_of(&self, set: &DatabaseSet) -> BTreeSet<&str> {
        let has_own_destination = |archive: &&SavedArchive| {
            self.rule_for(&archive.database).is_some_and(|it| it.destination != archive.destination)
        };
        let names = self.archives.iter().filter(has_own_destination).map(|it| &it.database);
        let sets = self.rules.iter().map(|it| &it.set).filter(|it| **it != set.to_string());
        let all = self.exceptions.iter().chain(names).chain(sets);
        all.map(String::as_str).filter(|pattern| set.includes(pattern)).collect()
    }

    /// Returns the archive of a restored database. One that has just replaced another may still
    /// lack its own row.
    pub(crate) fn archive_of(&self, name: &DatabaseName, id: DatabaseId) -> Option<&SavedArchive> {
        let own = self.archive_by_id(id);
        own.or_else(|| self.archives.iter().rfind(|it| it.database == name.as_str()))
    }
}
