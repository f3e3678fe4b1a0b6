//! Answers a dump request: sends all pages of a database, at one applied version, in one `Files`
//! message of the client protocol. Every node answers from its own copy.
//!
//! As in dqlite, the answer has two files: the database and a write-ahead log, which is empty here.
//! The answer announces its length before the first page is read. So if reading a page fails, the
//! node cannot send an error. It can only close the connection.
//!
//! A dump is not a backup of the node: other databases and later transactions are missing.
//!
//! *Invariant*: all pages are of one version, and each matches its hash. The answer is sent in
//! pieces of [`limits::DUMP_PIECE_BYTES`], and only one piece is in memory at a time, even for a
//! large database and a slow client.

use std::io;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::access::AccessNeed;
use crate::member::{Failure, Member};
use crate::server::admin::AdminAction;
use quire_base::{DatabaseName, limits};
use quire_client::wire::code;
use quire_client::wire::files::{FILES_BYTES_MAX, put_file_head, put_files_head};
use quire_store::pages::{PageNo, Snapshot, Store};

use super::refusal::Refusal;

pub(super) struct DumpStream {
    pub snapshot: Arc<Snapshot>,
    /// Name in the answer. The database may be renamed while it is sent.
    name: DatabaseName,
    next: PageNo,
}

impl DumpStream {
    /// Begins a dump, and returns the start of the answer, up to the first page.
    pub(super) fn begin(store: &Arc<Store>) -> Result<(DumpStream, BytesMut), Refusal> {
        let snapshot = Arc::new(store.snapshot_applied().map_err(Failure::from)?);
        let name = store.name();
        let head = head(&name, snapshot.point().page_count, store.page_size())?;
        Ok((DumpStream { snapshot, name, next: 1 }, head))
    }

    /// Returns the role that the client needs until the dump has ended.
    pub(super) fn need(&self) -> AccessNeed<'_> {
        AdminAction::copy_database(self.name.as_str()).need
    }

    /// Returns the next piece of the answer, and true if that piece is the last.
    pub(super) async fn next(&mut self, member: &Member) -> io::Result<(BytesMut, bool)> {
        let store = self.snapshot.store();
        let pages = self.snapshot.point().page_count;
        if self.next > pages {
            let mut last = BytesMut::new();
            put_file_head(&mut last, format!("{}-wal", self.name).as_bytes(), 0);
            return Ok((last, true));
        }
        let pages_at_once = limits::DUMP_PIECE_BYTES / store.page_size();
        let pages_at_once = u32::try_from(pages_at_once).unwrap_or(1).max(1);
        let (first, count) = (self.next, pages_at_once.min(pages - self.next + 1));
        let of = self.snapshot.clone();
        let read = member.env().executor.blocking(move || of.read_pages(first, count)).await;
        self.next += count;
        let why = match read {
            Some(Ok(piece)) => return Ok((Bytes::from(piece).into(), false)),
            Some(Err(error)) => error.to_string(),
            None => "the node is stopping".to_owned(),
        };
        tracing::warn!(database = %self.name, why, "a dump failed; its connection is closed");
        Err(io::Error::other(why))
    }
}

/// Returns the start of the answer, up to the first page.
fn head(name: &DatabaseName, pages: u32, page_size: usize) -> Result<BytesMut, Refusal> {
    let bytes = u64::from(pages) * u64::try_from(page_size).unwrap_or(u64::MAX);
    let (name, log) = (name.as_str().as_bytes(), format!("{name}-wal"));
    let mut out = BytesMut::new();
    put_files_head(&mut out, &[(name, bytes), (log.as_bytes(), 0)]).map_err(|_| {
        let name = String::from_utf8_lossy(name);
        let gib = FILES_BYTES_MAX >> 30;
        let text = format!(
            "{name} has {bytes} bytes, but a dump has at most {gib} GiB: stop a member and copy \
             its file"
        );
        Refusal::new(code::TOOBIG, text)
    })?;
    put_file_head(&mut out, name, bytes);
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The length of a message is a 32-bit count of 8-byte words. A database that does not fit into
    /// one message is refused before the answer begins.
    #[test]
    fn a_database_that_no_message_carries_is_refused() {
        let name = DatabaseName::new("shop").unwrap();
        let largest = head(&name, 8_388_607, 4096).ok().unwrap();
        assert_eq!(largest[..8], [6, 0xFE, 0xFF, 0xFF, 9, 0, 0, 0], "words");
        let refused = head(&name, 8_388_608, 4096);
        let Err(Refusal { code, text }) = refused else { panic!("not refused") };
        assert_eq!(code, quire_client::wire::code::TOOBIG);
        assert!(text.starts_with("shop has 34359738368 bytes"), "{text}");
    }
}
