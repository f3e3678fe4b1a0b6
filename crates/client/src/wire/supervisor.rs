//! Bodies of the request Supervise and of its response. With them, `quire run` (the *supervisor*)
//! holds the exclusive lease to write its databases, and replicates its program's changed pages.
//!
//! *Invariant*: each `read` returns what its `put` wrote.

use bytes::{BufMut, Bytes, BytesMut};

use super::databases::DatabaseVersion;
use super::error::WireError;
use super::field::{Fields, len_u64, put_blob, put_text};
use crate::types::value::Text;

/// Most databases of one supervisor.
pub const DATABASES_MAX: usize = 64;

/// In [`CommitPiece::pages`], each page follows its number, which has this many bytes.
pub const PAGE_NUMBER_BYTES: usize = 4;

/// Request of a supervisor. Each is safe to repeat, and is answered by SuperviseOk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SupervisorRequest {
    /// Random number that the supervisor chose at its start.
    pub supervisor: u64,
    /// Names of its databases, at least one. A commit is for the first.
    pub databases: Vec<Text>,
    /// What it asks for.
    pub action: SupervisorAction,
}

/// What a supervisor asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SupervisorAction {
    /// Makes it the *primary* of all its databases. Fails with BUSY while another one has a lease.
    Take {
        /// Name of its machine, for operators.
        machine: Text,
    },
    /// Extends its lease.
    Renew,
    /// Sends a piece of a commit.
    Commit(CommitPiece),
    /// Ends its lease.
    Release {
        /// An error to report to operators, or empty.
        alert: Text,
    },
}

/// A part of a commit. All pieces of a commit use one connection, and differ only in their number,
/// their pages and `is_last`. A connection must send a small request before a large one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommitPiece {
    /// The version on which the commit is made.
    pub base: DatabaseVersion,
    /// Size of the database after the commit.
    pub page_count: u32,
    /// Digest of the database after the commit.
    pub digest: u128,
    /// Counts from 0. With 0, the connection forgets its earlier pieces.
    pub number: u32,
    /// True if the leader is to commit the pieces.
    pub is_last: bool,
    /// Whole pages, each after its number. At most 4 MiB.
    pub pages: Bytes,
}

/// Answer to [`SupervisorRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SupervisorResponse {
    /// True if an operator has asked to move the supervised program to another machine.
    pub must_hand_over: bool,
    /// The databases of the request, as the cluster has committed them. Empty after Release.
    pub databases: Vec<CommittedVersion>,
}

/// The applied version of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommittedVersion {
    /// Id and version.
    pub at: DatabaseVersion,
    /// Page size in bytes.
    pub page_size: u64,
    /// XOR of the hashes of all pages.
    pub digest: u128,
}

fn read_list<T>(
    reader: &mut Fields<'_>,
    read: impl Fn(&mut Fields<'_>) -> Result<T, WireError>,
) -> Result<Vec<T>, WireError> {
    let count = reader.u64("a count of databases")?;
    if count > len_u64(DATABASES_MAX) {
        return Err(WireError::Malformed("count of databases"));
    }
    (0..count).map(|_| read(reader)).collect()
}

impl SupervisorRequest {
    pub(super) fn put(&self, out: &mut BytesMut) {
        out.put_u64_le(self.supervisor);
        out.put_u64_le(len_u64(self.databases.len()));
        self.databases.iter().for_each(|name| put_text(out, name.as_bytes()));
        match &self.action {
            SupervisorAction::Take { machine } => {
                out.put_u64_le(1);
                put_text(out, machine.as_bytes());
            }
            SupervisorAction::Renew => out.put_u64_le(2),
            SupervisorAction::Commit(piece) => {
                out.put_u64_le(3);
                piece.put(out);
            }
            SupervisorAction::Release { alert } => {
                out.put_u64_le(4);
                put_text(out, alert.as_bytes());
            }
        }
    }

    pub(super) fn read(
        body: &Bytes,
        reader: &mut Fields<'_>,
    ) -> Result<SupervisorRequest, WireError> {
        let supervisor = reader.u64("a supervisor")?;
        let databases = read_list(reader, |it| it.text("a database name").map(Text::from))?;
        // Access is checked per database, so a request without one would bypass the check.
        if databases.is_empty() {
            return Err(WireError::Malformed("count of databases"));
        }
        let action = match reader.u64("an action")? {
            1 => SupervisorAction::Take { machine: reader.text("a machine")?.into() },
            2 => SupervisorAction::Renew,
            3 => SupervisorAction::Commit(CommitPiece::read(body, reader)?),
            4 => SupervisorAction::Release { alert: reader.text("an alert")?.into() },
            _ => return Err(WireError::Malformed("action of a request")),
        };
        Ok(SupervisorRequest { supervisor, databases, action })
    }

    /// Returns an upper bound of the bytes that `put` appends.
    pub(super) fn encoded_bytes_max(&self) -> u64 {
        const FIXED: usize = 96;
        let names: usize = self.databases.iter().map(|name| name.as_bytes().len() + 8).sum();
        let rest = match &self.action {
            SupervisorAction::Take { machine: text }
            | SupervisorAction::Release { alert: text } => text.as_bytes().len(),
            SupervisorAction::Renew => 0,
            SupervisorAction::Commit(piece) => piece.pages.len(),
        };
        len_u64(FIXED + names + rest)
    }
}

impl CommitPiece {
    fn put(&self, out: &mut BytesMut) {
        self.base.put(out);
        out.put_u128_le(self.digest);
        out.put_u32_le(self.page_count);
        out.put_u32_le(self.number);
        out.put_u64_le(self.is_last.into());
        put_blob(out, &self.pages);
    }

    fn read(body: &Bytes, reader: &mut Fields<'_>) -> Result<CommitPiece, WireError> {
        Ok(CommitPiece {
            base: DatabaseVersion::read(reader)?,
            digest: u128::from_le_bytes(reader.array("a digest")?),
            page_count: reader.u32("a count of pages")?,
            number: reader.u32("the number of a piece")?,
            is_last: reader.u64("flags")? & 1 != 0,
            pages: body.slice_ref(reader.blob("pages")?),
        })
    }
}

impl SupervisorResponse {
    pub(super) fn put(&self, out: &mut BytesMut) {
        out.put_u64_le(self.must_hand_over.into());
        out.put_u64_le(len_u64(self.databases.len()));
        for CommittedVersion { at, page_size, digest } in &self.databases {
            at.put(out);
            out.put_u64_le(*page_size);
            out.put_u128_le(*digest);
        }
    }

    pub(super) fn read(reader: &mut Fields<'_>) -> Result<SupervisorResponse, WireError> {
        let must_hand_over = reader.u64("flags")? & 1 != 0;
        let databases = read_list(reader, |reader| {
            Ok(CommittedVersion {
                at: DatabaseVersion::read(reader)?,
                page_size: reader.u64("a page size")?,
                digest: u128::from_le_bytes(reader.array("a digest")?),
            })
        })?;
        Ok(SupervisorResponse { must_hand_over, databases })
    }
}
