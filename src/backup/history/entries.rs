//! Reads applied entries of the log for the archives, here or at another member.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};

use crate::member::Member;
use crate::raft::calls::CallError;
use crate::raft::messages::{PeerQuestion, decode_entries, encode_entries_wanted};
use quire_base::limits;
use quire_store::log::Entry;

/// Time limit of a member's answer with log entries.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// Returns the first index that this member's log has not purged.
pub(super) fn first_index(member: &Member) -> u64 {
    member.log().state().purged.map_or(0, |purged| purged.index + 1)
}

/// Reads applied entries from the start of `wanted`, here or at another member. Returns none only
/// if no member that answers has them.
pub(super) async fn read_entries(member: &Member, wanted: Range<u64>) -> Result<Vec<Entry>> {
    if wanted.start < first_index(member) {
        return fetch_entries(member, wanted).await;
    }

    let log = member.log().clone();
    let Range { start, end } = wanted;
    let read = move || log.read(start, end, limits::LOG_READ_BYTES_MAX);
    let entries = member.env().executor.blocking(read).await.context("the node is stopping")??;

    // A purge has raced with the read. That is no gap yet: a retry can ask another member.
    if entries.first().is_none_or(|first| first.id.index != start) {
        bail!("the log has lost its entry {start} meanwhile");
    }
    Ok(entries)
}

/// Asks the other members in turn for entries that this member has purged.
async fn fetch_entries(member: &Member, wanted: Range<u64>) -> Result<Vec<Entry>> {
    for other in member.core().view().members.into_iter().filter(|it| it.id != member.id()) {
        let body = encode_entries_wanted(&wanted);
        let network = member.network();
        match network.call(other.id, &other.address, PeerQuestion::Entries, body, ANSWER_MAX).await
        {
            Ok(answer) => {
                let entries = decode_entries(answer)?;
                if entries.first().is_some_and(|first| first.id.index == wanted.start) {
                    return Ok(entries);
                }
            }
            Err(CallError::Refused(_) | CallError::Unreachable(_)) => {}
            Err(error) => {
                tracing::warn!(node = other.id, %error, "cannot get entries for an archive");
            }
        }
    }
    Ok(Vec::new())
}

/// Reads the entries at a prefix of `indexes` from this member's log. Returns at least one.
pub(super) async fn read_selected(member: &Member, indexes: Vec<u64>) -> Result<Vec<Entry>> {
    let log = member.log().clone();
    let read = move || {
        let mut entries = Vec::new();
        let mut bytes = 0;
        for run in indexes.chunk_by(|index, next| index + 1 == *next) {
            let start = run[0];
            let read = log.read(start, start + run.len() as u64, limits::LOG_READ_BYTES_MAX)?;
            if read.first().is_none_or(|first| first.id.index != start) {
                bail!("the log has lost its entry {start} meanwhile");
            }

            // After a short read, reading further would leave out entries.
            let is_whole = read.len() == run.len();
            bytes += read.iter().map(|entry| entry.payload.len()).sum::<usize>();
            entries.extend(read);
            if !is_whole || bytes >= limits::LOG_READ_BYTES_MAX {
                break;
            }
        }
        Ok(entries)
    };
    member.env().executor.blocking(read).await.context("the node is stopping")?
}
