//! An *erasure* in `quire-events` destroys the key of one subject's personal data. This finds the
//! erasures made after a backup or an archived version, so that a restore can repeat them.
//!
//! An erasure keeps its row of `ev_key`, with a key of zeros. So the last state of a database lists
//! all its erasures, whether it is live, at the end of an archive, or in a backup.
//!
//! *Invariant*: an erasure cannot be undone, so only the state's own history counts. A staging
//! cluster that writes to the same destination erases nothing in production.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, Result, bail};
use rusqlite::Connection;

use quire_base::{DatabaseId, DatabaseName, phrases};

use crate::encryption::Identities;
use crate::history::{self, ArchiveSurvey, DatabaseOrigin, Timeline};
use crate::listing;
use crate::{BackupReader, Header, StoragePath};

/// How the row of `ev_key` begins in `sqlite_schema`. This prefix is never in an overflow page.
const KEY_TABLE: &[u8] = b"tableev_keyev_key";

/// Phrases in the node's and SQLite's errors about a corrupt database.
const DAMAGED: [&str; 4] =
    [phrases::DAMAGED, "image is malformed", "malformed database schema", "is not a database"];

/// Attempts to read a timeline. A leader may merge its files meanwhile.
const LISTINGS_MAX: usize = 4;

/// True if these whole pages show that their database may have the table of the keys.
pub fn shows_key_table(pages: &[u8]) -> bool {
    memchr::memmem::find(pages, KEY_TABLE).is_some()
}

/// True for the text of an error after which no later attempt can read a database's erasures.
pub fn is_damage(error: &str) -> bool {
    DAMAGED.iter().any(|words| error.contains(words))
}

/// What is known of the content that a restore or an import brings.
#[derive(Clone)]
pub struct SavedState {
    /// The name of its database.
    pub name: String,
    /// `None` for a plain SQLite file, whose history can only be found by its name.
    source: Option<StateOrigin>,
}

#[derive(Clone)]
struct StateOrigin {
    cluster: String,
    id: DatabaseId,
    lineage: String,
    version: u64,
    /// The name of its timeline, if it is from an archive.
    timeline: Option<String>,
}

/// A database of a running cluster.
pub struct LiveDatabase<'a> {
    pub name: &'a str,
    pub id: DatabaseId,
    /// True if an import or a restore has made it.
    pub is_imported: bool,
    pub lineage: Option<&'a str>,
}

/// How many of the erasures after a saved state a live database has recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErasureCoverage {
    Nothing,
    /// It descends from the saved database, but not provably from its last version.
    Part,
    All,
}

impl SavedState {
    pub fn of_file(name: &str) -> SavedState {
        SavedState { name: name.to_owned(), source: None }
    }

    pub fn of_backup(header: &Header) -> SavedState {
        let source = header.cluster.clone().zip(header.database_id).map(|(cluster, id)| {
            let lineage = header.lineage.clone().unwrap_or_else(|| format!("{cluster}-{id}"));
            StateOrigin { cluster, id, lineage, version: header.version, timeline: None }
        });
        SavedState { name: header.database.clone(), source }
    }

    pub fn of_timeline(timeline: &Timeline, version: u64) -> SavedState {
        let source = StateOrigin {
            cluster: timeline.cluster().to_owned(),
            id: timeline.id(),
            lineage: timeline.lineage(),
            version,
            timeline: Some(timeline.name.clone()),
        };
        SavedState { name: timeline.database().to_owned(), source: Some(source) }
    }

    /// Returns the original database that it descends from by restores, as `CLUSTER-ID`.
    pub fn lineage(&self) -> Option<&str> {
        self.source.as_ref().map(|it| it.lineage.as_str())
    }

    /// Returns the id of its database, if `is_own` accepts its cluster.
    pub fn id_in(&self, is_own: impl Fn(&str) -> bool) -> Option<DatabaseId> {
        self.source.as_ref().filter(|it| is_own(&it.cluster)).map(|it| it.id)
    }

    /// Returns how many of the erasures after this state `live` has. `is_own` is true for the
    /// running cluster, and for those that it was recovered from.
    pub fn coverage_in(
        &self,
        live: &LiveDatabase<'_>,
        is_own: impl Fn(&str) -> bool,
    ) -> ErasureCoverage {
        let has_name = live.name == self.name;
        let Some(source) = &self.source else {
            return match (has_name, live.is_imported) {
                (false, _) => ErasureCoverage::Nothing,
                // An application may have created it again after a drop.
                (true, false) => ErasureCoverage::Part,
                (true, true) => ErasureCoverage::All,
            };
        };

        let is_own = is_own(&source.cluster);
        let has_lineage = live.lineage == Some(&source.lineage);
        // An import or a swap by renames continues a database, and leaves no record of that.
        let has_taken_over = is_own && has_name && live.is_imported && live.lineage.is_none();
        if is_own && (live.id == source.id || has_lineage && live.id > source.id) {
            ErasureCoverage::All
        } else if has_lineage || has_taken_over {
            ErasureCoverage::Part
        } else {
            ErasureCoverage::Nothing
        }
    }

    /// Adds the erasures at the end of this state's archives in `survey`. `own` is the running
    /// cluster, and `read` are its databases whose erasures the caller has. Returns true if one of
    /// those archives was never turned off. Temporary files go to `directory`.
    pub async fn read_archived(
        &self,
        survey: &ArchiveSurvey,
        (own, read): (&str, &[DatabaseId]),
        (keys, directory): (&Identities, &Path),
        subjects: &mut Vec<String>,
    ) -> Result<bool> {
        if let Some(StateOrigin { cluster, id, .. }) = &self.source
            && let Some(error) = survey.unreadable_directories.get(&format!("{cluster}-{id}"))
        {
            bail!("{error:#}");
        }

        let ends = self.ends_in(survey, own, read);
        for timeline in &ends {
            let found = self.read_end((*timeline).clone(), keys, directory).await;
            subjects.extend(
                found.with_context(|| format!("the end of the timeline {}", timeline.name))?,
            );
        }
        Ok(ends.iter().any(|timeline| !timeline.is_off()))
    }

    /// Returns the last timeline of the database itself in each cluster, and the last timeline of
    /// the databases that have replaced it. A replacement inherits its predecessor's erasures.
    fn ends_in<'a>(
        &self,
        survey: &'a ArchiveSurvey,
        own: &str,
        read: &[DatabaseId],
    ) -> Vec<&'a Timeline> {
        let mut timelines = Vec::from_iter(&survey.timelines);
        timelines.retain(|it| it.cluster() != own || !read.contains(&it.id()));
        timelines.retain(|it| it.last_version() > 0);
        let Some(source) = &self.source else {
            timelines.retain(|it| it.cluster() == own && it.database() == self.name);
            return Vec::from_iter(timelines.pop());
        };

        let mut same = BTreeMap::new();
        let mut heirs = Vec::new();
        for timeline in timelines {
            let cluster = timeline.cluster();
            let is_other_copy = timeline.is_fork()
                && source.timeline.as_ref().is_some_and(|it| *it != timeline.name);
            let has_same_ids = cluster == source.cluster || timeline.descends_from(&source.cluster);
            let is_heir = if has_same_ids {
                let has_taken_over = timeline.database() == self.name
                    && timeline.origin() == Some(DatabaseOrigin::Imported)
                    && timeline.lineage() == format!("{cluster}-{}", timeline.id());
                timeline.id() > source.id
                    && (timeline.lineage() == source.lineage || has_taken_over)
            } else {
                let was_succeeded = |it: &Timeline| {
                    it.cluster() == source.cluster && it.succeeded_ms(cluster).is_some()
                };
                timeline.lineage() == source.lineage
                    && (cluster == own || survey.timelines.iter().any(was_succeeded))
            };
            if has_same_ids && timeline.id() == source.id && !is_other_copy {
                same.insert(cluster, timeline);
            } else if is_heir && !is_other_copy {
                heirs.push(timeline);
            }
        }
        same.into_values().chain(heirs.into_iter().max_by_key(|it| it.end_ms())).collect()
    }

    async fn read_end(
        &self,
        mut timeline: Timeline,
        keys: &Identities,
        directory: &Path,
    ) -> Result<Vec<String>> {
        let mut listings = 0;
        loop {
            // The survey may be from before the last commits.
            timeline.list_again().await?;
            listings += 1;
            let version = timeline.last_version();
            if self
                .source
                .as_ref()
                .is_some_and(|it| it.includes(timeline.cluster(), timeline.id(), version))
            {
                return Ok(Vec::new());
            }
            match history::rebuild(&timeline, version, keys, directory).await {
                Err(error) if history::is_outdated(&error) && listings < LISTINGS_MAX => {}
                rebuilt => return erased_in(rebuilt?.file.path()),
            }
        }
    }

    /// Adds the erasures of this database's last backup in `destination`, if that is a later one.
    pub async fn read_backed_up(
        &self,
        destination: &StoragePath,
        (keys, directory): (&Identities, &Path),
        subjects: &mut Vec<String>,
    ) -> Result<()> {
        let Some(source) = &self.source else { return Ok(()) };
        let is_later = |header: &Header| {
            SavedState::of_backup(header).source.is_some_and(|it| {
                (&it.cluster, &it.lineage) == (&source.cluster, &source.lineage)
                    && (it.id, it.version) > (source.id, source.version)
            })
        };
        let found = listing::survey(destination, &DatabaseName::new(&self.name)?).await?;
        let Some(last) = found.iter().rfind(|it| it.header.as_ref().is_ok_and(is_later)) else {
            return Ok(());
        };

        let mut reader = BackupReader::open(&last.backup.file, keys).await?;
        let mut file = tempfile::NamedTempFile::with_prefix_in(".quire-", directory)?;
        while let Some(pages) = reader.next().await? {
            file.write_all(&pages)?;
        }
        subjects.extend(erased_in(file.path())?);
        Ok(())
    }
}

impl StateOrigin {
    /// True if this state is of the same database, at `version` or later.
    fn includes(&self, cluster: &str, id: DatabaseId, version: u64) -> bool {
        self.cluster == cluster && self.id == id && self.version >= version
    }
}

/// True if an SQLite file has the table of the keys.
pub fn has_key_table(file: &Path) -> Result<bool> {
    Ok(Connection::open(file)?.table_exists(None, "ev_key")?)
}

fn erased_in(file: &Path) -> Result<Vec<String>> {
    if !has_key_table(file)? {
        return Ok(Vec::new());
    }
    let connection = Connection::open(file)?;
    let mut erased =
        connection.prepare("SELECT subject FROM ev_key WHERE secret = zeroblob(32)")?;
    Ok(erased.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?)
}

/// Erases subjects in an SQLite file that has the table of the keys.
pub fn erase_in(file: &Path, subjects: &[String]) -> Result<()> {
    const ERASE: &str = "INSERT INTO ev_key(subject, secret) VALUES(?, zeroblob(32)) \
        ON CONFLICT DO UPDATE SET secret = excluded.secret WHERE secret != excluded.secret";
    let mut connection = Connection::open(file)?;
    // A journal on the disk would be another copy of the keys.
    connection.execute_batch("PRAGMA secure_delete = ON; PRAGMA journal_mode = MEMORY")?;
    let transaction = connection.transaction()?;
    let mut erase = transaction.prepare(ERASE)?;
    for subject in subjects {
        erase.execute([subject])?;
    }
    drop(erase);
    Ok(transaction.commit()?)
}

/// Returns the directory of backups that has `file`, if it has the name of such a backup.
pub fn destination_of_backup(file: &StoragePath) -> Option<StoragePath> {
    listing::parse_name(file.to_string().rsplit('/').next()?)?;
    file.parent()?.parent()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With small pages, most of a long CREATE TABLE is in overflow pages.
    #[test]
    fn the_table_of_the_keys_shows_in_its_page() -> Result<()> {
        for length in (0..1100).step_by(37) {
            let file = tempfile::NamedTempFile::new()?;
            let connection = Connection::open(file.path())?;
            let has_table = || -> Result<bool> {
                Ok(std::fs::read(file.path())?.chunks(512).any(shows_key_table))
            };
            connection.execute_batch(
                "PRAGMA page_size = 512; PRAGMA synchronous = OFF; CREATE TABLE ev_keys(a)",
            )?;
            assert!(!has_table()?);
            let comment = "x".repeat(length);
            connection.execute_batch(&format!("CREATE TABLE ev_key(a /* {comment} */, b)"))?;
            assert!(has_table()?, "{length}");
        }
        Ok(())
    }
}
