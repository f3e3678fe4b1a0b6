//! Bodies of the requests that manage whole databases: Catalog, Import and Schedule. Each body
//! begins with a word that selects the action. Also the body of the response SchedulesOk.
//!
//! *Invariant*: this module does no I/O; each `read` returns what its `put` wrote.

use bytes::{BufMut, Bytes, BytesMut};

use super::error::WireError;
use super::field::{Fields, len_u64, put_blob, put_text};
use crate::types::value::Text;

/// A committed state of a database. The default differs from every real state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DatabaseVersion {
    /// Id of the database in its cluster. An import or a restore gives a name another id.
    pub database: u64,
    /// Number of committed transactions.
    pub version: u64,
}

impl DatabaseVersion {
    pub(super) fn put(self, out: &mut BytesMut) {
        out.put_u64_le(self.database);
        out.put_u64_le(self.version);
    }

    pub(super) fn read(reader: &mut Fields<'_>) -> Result<DatabaseVersion, WireError> {
        Ok(DatabaseVersion { database: reader.u64("an id")?, version: reader.u64("a version")? })
    }
}

/// Flag of an import: the import may replace a database with its name.
const REPLACE: u64 = 1;
/// Flag of an import: the node does not check pages and schema.
const UNCHECKED: u64 = 2;

const UNKNOWN_ACTION: WireError = WireError::Malformed("action of a request");

/// Change of the list of databases. Each is answered by Empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CatalogAction {
    /// Creates an empty database with this name.
    Create(Text),
    /// Drops the database with this name.
    Drop(Text),
    /// Renames the first database to the second name.
    Rename(Text, Text),
}

/// Description of the database that an import makes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportTarget {
    /// Name of the database.
    pub name: Text,
    /// Page size in bytes.
    pub page_size: u32,
    /// Number of pages.
    pub pages: u32,
    /// True if the import may replace a database with this name.
    pub replace: bool,
    /// True if the node checks the pages, and that it supports all that the schema needs.
    pub check: bool,
}

/// Step of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImportAction {
    /// Creates the import. Answered by ImportOk.
    Begin(ImportTarget),
    /// Appends pages, if `first` is the import's next page. Answered by ImportOk. A connection must
    /// send a small Import request before it may send a large one.
    Pages {
        /// Id from ImportOk.
        id: u64,
        /// Number of the first page, from 1.
        first: u32,
        /// Whole pages, at most 4 MiB. Empty to ask for the import's progress.
        pages: Bytes,
    },
    /// Checks the import and gives it its name. Answered by Empty.
    Finish {
        /// Id from ImportOk.
        id: u64,
        /// The same value as in `Begin`.
        target: ImportTarget,
        /// Digest that the pages must have, if the client knows it.
        digest: Option<u128>,
    },
    /// Removes the unfinished import with this id. Answered by Empty.
    Cancel(u64),
}

/// A schedule of backups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schedule {
    /// Name of the database, or `*` for all.
    pub database: Text,
    /// Absolute path of a directory on the members' machines, or `s3://bucket/prefix`.
    pub destination: Text,
    /// Time between two backups.
    pub every_ms: u64,
    /// Number of backups to keep of each database.
    pub keep: u64,
}

/// A schedule with the result of its last run, in SchedulesOk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScheduleStatus {
    /// The schedule.
    pub schedule: Schedule,
    /// Unix time at which the last successful run began; 0 for none.
    pub succeeded_ms: u64,
    /// Member that made the last successful run; 0 for none.
    pub member: u64,
    /// Error of the last run; empty if it succeeded.
    pub error: Text,
}

/// Action on the schedules of backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScheduleAction {
    /// Lists the schedules. Answered by SchedulesOk.
    List,
    /// Adds a schedule, or changes the one with this database and destination. Answered by Empty.
    Add(Schedule),
    /// Removes the schedule with this database and destination. Answered by Empty.
    Remove(Text, Text),
}

fn put_action(out: &mut BytesMut, action: u64, texts: &[&Text]) {
    out.put_u64_le(action);
    texts.iter().for_each(|text| put_text(out, text.as_bytes()));
}

impl CatalogAction {
    pub(super) fn put(&self, out: &mut BytesMut) {
        match self {
            CatalogAction::Create(name) => put_action(out, 1, &[name]),
            CatalogAction::Drop(name) => put_action(out, 2, &[name]),
            CatalogAction::Rename(name, to) => put_action(out, 3, &[name, to]),
        }
    }

    pub(super) fn read(reader: &mut Fields<'_>) -> Result<CatalogAction, WireError> {
        let (action, name) = (reader.u64("an action")?, reader.text("a database name")?.into());
        match action {
            1 => Ok(CatalogAction::Create(name)),
            2 => Ok(CatalogAction::Drop(name)),
            3 => Ok(CatalogAction::Rename(name, reader.text("a database name")?.into())),
            _ => Err(UNKNOWN_ACTION),
        }
    }
}

impl ImportTarget {
    fn put(&self, out: &mut BytesMut) {
        put_text(out, self.name.as_bytes());
        out.put_u32_le(self.page_size);
        out.put_u32_le(self.pages);
        out.put_u64_le(u64::from(self.replace) * REPLACE + u64::from(!self.check) * UNCHECKED);
    }

    fn read(reader: &mut Fields<'_>) -> Result<ImportTarget, WireError> {
        let name = reader.text("a database name")?.into();
        let (page_size, pages) = (reader.u32("a page size")?, reader.u32("a count of pages")?);
        let flags = reader.u64("flags")?;
        let (replace, check) = (flags & REPLACE != 0, flags & UNCHECKED == 0);
        Ok(ImportTarget { name, page_size, pages, replace, check })
    }
}

impl ImportAction {
    pub(super) fn put(&self, out: &mut BytesMut) {
        match self {
            ImportAction::Begin(target) => {
                out.put_u64_le(1);
                target.put(out);
            }
            ImportAction::Pages { id, first, pages } => {
                [2, *id, u64::from(*first)].into_iter().for_each(|word| out.put_u64_le(word));
                put_blob(out, pages);
            }
            ImportAction::Finish { id, target, digest } => {
                [3, *id].into_iter().for_each(|word| out.put_u64_le(word));
                target.put(out);
                digest.iter().for_each(|digest| out.put_u128_le(*digest));
            }
            ImportAction::Cancel(id) => [4, *id].into_iter().for_each(|word| out.put_u64_le(word)),
        }
    }

    pub(super) fn read(body: &Bytes, reader: &mut Fields<'_>) -> Result<ImportAction, WireError> {
        let action = reader.u64("an action")?;
        if action == 1 {
            return ImportTarget::read(reader).map(ImportAction::Begin);
        }
        let id = reader.u64("an import id")?;
        match action {
            2 => {
                let first = u32::try_from(reader.u64("a page number")?);
                let first = first.map_err(|_| WireError::Malformed("page number"))?;
                Ok(ImportAction::Pages { id, first, pages: body.slice_ref(reader.blob("pages")?) })
            }
            3 => {
                let target = ImportTarget::read(reader)?;
                let digest = (!reader.is_empty()).then(|| reader.array("a digest")).transpose()?;
                Ok(ImportAction::Finish { id, target, digest: digest.map(u128::from_le_bytes) })
            }
            4 => Ok(ImportAction::Cancel(id)),
            _ => Err(UNKNOWN_ACTION),
        }
    }
}

impl Schedule {
    fn put(&self, out: &mut BytesMut) {
        put_text(out, self.database.as_bytes());
        put_text(out, self.destination.as_bytes());
        out.put_u64_le(self.every_ms);
        out.put_u64_le(self.keep);
    }

    fn read(reader: &mut Fields<'_>) -> Result<Schedule, WireError> {
        Ok(Schedule {
            database: reader.text("a database name")?.into(),
            destination: reader.text("a destination")?.into(),
            every_ms: reader.u64("a time")?,
            keep: reader.u64("a count of backups")?,
        })
    }
}

impl ScheduleAction {
    pub(super) fn put(&self, out: &mut BytesMut) {
        match self {
            ScheduleAction::List => out.put_u64_le(1),
            ScheduleAction::Add(schedule) => {
                out.put_u64_le(2);
                schedule.put(out);
            }
            ScheduleAction::Remove(name, destination) => put_action(out, 3, &[name, destination]),
        }
    }

    pub(super) fn read(reader: &mut Fields<'_>) -> Result<ScheduleAction, WireError> {
        match reader.u64("an action")? {
            1 => Ok(ScheduleAction::List),
            2 => Schedule::read(reader).map(ScheduleAction::Add),
            3 => {
                let database = reader.text("a database name")?.into();
                Ok(ScheduleAction::Remove(database, reader.text("a destination")?.into()))
            }
            _ => Err(UNKNOWN_ACTION),
        }
    }
}

pub(super) fn put_schedules(out: &mut BytesMut, schedules: &[ScheduleStatus]) {
    out.put_u64_le(len_u64(schedules.len()));
    for status in schedules {
        status.schedule.put(out);
        out.put_u64_le(status.succeeded_ms);
        out.put_u64_le(status.member);
        put_text(out, status.error.as_bytes());
    }
}

pub(super) fn read_schedules(reader: &mut Fields<'_>) -> Result<Vec<ScheduleStatus>, WireError> {
    reader.list("a count of schedules", |reader| {
        Ok(ScheduleStatus {
            schedule: Schedule::read(reader)?,
            succeeded_ms: reader.u64("a time")?,
            member: reader.u64("a node id")?,
            error: reader.text("a text")?.into(),
        })
    })
}
