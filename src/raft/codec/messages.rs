//! Encoding of openraft's requests and answers in frames. The layout is in docs/format.md, "Peer
//! frames".
//!
//! Encoding does not copy a large command. Decoding returns a command as a slice of the frame's
//! body.
//!
//! *Invariant*: this module does no I/O, and arbitrary bytes never make it panic.

use bytes::{BufMut, Bytes};
use openraft::EntryPayload;

use super::fields::ReadFields as _;
use super::fields::{put_log_id, put_log_id_option, put_text, put_vote};
use super::frames::{FrameBuilder, PeerFrame, SHARE_BYTES_MIN, kind};
use crate::raft::types::{
    AppendAnswer, AppendRequest, RaftEntry, RaftVote, TransferAnswer, TransferRequest, VoteAnswer,
    VoteRequest, log_entry, log_id, log_vote, raft_entry, raft_log_id, raft_vote,
};
use quire_base::Fate;
use quire_base::codec::{Malformed, Reader};
use quire_store::log::{Entry, EntryKind, Vote};

/// Bytes of an entry without its payload: term, index, kind, length.
const ENTRY_FIELD_BYTES: usize = 21;

/// Decoding reserves memory for at most this many entries before it has read them.
const ENTRIES_RESERVED_MAX: usize = 4096;

/// Encodes an append request. `sequence` numbers the requests of one connection.
pub fn encode_append(sequence: u64, request: AppendRequest) -> PeerFrame {
    let copied = |entry: &RaftEntry| match &entry.payload {
        EntryPayload::Normal(command) if command.0.len() < SHARE_BYTES_MIN => command.0.len(),
        _ => 0,
    };
    let entries: usize = request.entries.iter().map(|it| ENTRY_FIELD_BYTES + copied(it)).sum();
    let mut frame = FrameBuilder::new(kind::APPEND, 8 + 17 + 17 + 17 + 4 + entries);
    let fields = frame.fields();
    fields.put_u64_le(sequence);
    put_vote(fields, log_vote(&request.vote));
    put_log_id_option(fields, request.prev_log_id.as_ref().map(log_id));
    put_log_id_option(fields, request.leader_commit.as_ref().map(log_id));
    fields.put_u32_le(request.entries.len() as u32);
    for entry in request.entries {
        let entry = log_entry(entry);
        put_entry_fields(frame.fields(), &entry);
        frame.payload(&entry.payload);
    }
    frame.finish()
}

fn put_entry_fields(out: &mut impl BufMut, entry: &Entry) {
    put_log_id(out, entry.id);
    out.put_u8(entry.kind as u8);
    out.put_u32_le(entry.payload.len() as u32);
}

fn read_entry(reader: &mut Reader<Bytes>) -> Result<Entry, Malformed> {
    let id = reader.log_id()?;
    let kind = match reader.u8()? {
        0 => EntryKind::Blank,
        1 => EntryKind::Command,
        2 => EntryKind::Membership,
        _ => return Err(Malformed::expected("a valid entry kind")),
    };
    Ok(Entry { id, kind, payload: reader.bytes_u32()? })
}

pub fn decode_append(body: Bytes) -> Result<(u64, AppendRequest), Malformed> {
    let mut reader = Reader::shared(body);
    let sequence = reader.u64()?;
    let vote = raft_vote(reader.vote()?);
    let prev_log_id = reader.log_id_option()?.map(raft_log_id);
    let leader_commit = reader.log_id_option()?.map(raft_log_id);
    let count = reader.count(ENTRY_FIELD_BYTES)?;
    let mut entries = Vec::with_capacity(count.min(ENTRIES_RESERVED_MAX));
    for _ in 0..count {
        let entry = read_entry(&mut reader)?;
        entries
            .push(raft_entry(entry).map_err(|_| Malformed::expected("a valid membership entry"))?);
    }
    reader.finish()?;
    Ok((sequence, AppendRequest { vote, prev_log_id, entries, leader_commit }))
}

/// Encodes the answer to append `sequence`. `room_bytes`: free disk space of the answering node.
pub fn encode_appended(sequence: u64, room_bytes: u64, answer: &AppendAnswer) -> PeerFrame {
    let mut frame = FrameBuilder::new(kind::APPENDED, 40);
    let fields = frame.fields();
    fields.put_u64_le(sequence);
    fields.put_u64_le(room_bytes);
    match answer {
        AppendAnswer::Success => fields.put_u8(0),
        AppendAnswer::PartialSuccess(last) => {
            fields.put_u8(1);
            put_log_id_option(fields, last.as_ref().map(log_id));
        }
        AppendAnswer::Conflict => fields.put_u8(2),
        AppendAnswer::HigherVote(vote) => {
            fields.put_u8(3);
            put_vote(fields, log_vote(vote));
        }
    }
    frame.finish()
}

pub fn decode_appended(body: Bytes) -> Result<(u64, u64, AppendAnswer), Malformed> {
    let mut reader = Reader::shared(body);
    let sequence = reader.u64()?;
    let room_bytes = reader.u64()?;
    let answer = match reader.u8()? {
        0 => AppendAnswer::Success,
        1 => AppendAnswer::PartialSuccess(reader.log_id_option()?.map(raft_log_id)),
        2 => AppendAnswer::Conflict,
        3 => AppendAnswer::HigherVote(raft_vote(reader.vote()?)),
        _ => return Err(Malformed::expected("a valid answer kind")),
    };
    reader.finish()?;
    Ok((sequence, room_bytes, answer))
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerRequest {
    Vote(VoteRequest),
    /// Asks if the receiver would grant a vote. Changes no state.
    PreVote(VoteRequest),
    Transfer(TransferRequest),
    /// Request that is not part of Raft: a [`PeerQuestion`] with its body.
    Call {
        /// Number of the [`PeerQuestion`].
        kind: u8,
        body: Bytes,
    },
}

impl PeerRequest {
    pub fn of(question: PeerQuestion, body: Bytes) -> PeerRequest {
        PeerRequest::Call { kind: question as u8, body }
    }
}

/// Requests between nodes besides consensus. The numbers must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum PeerQuestion {
    /// Asks the leader to admit the sender as a member, or to store its new address.
    Join = 1,
    /// Asks the leader for the log index that the sender must apply before a linearizable read. The
    /// answer has 8 bytes.
    ReadIndex = 2,
    /// Asks a member to describe itself.
    Describe = 3,
    /// Asks the leader to change the sender's membership. The body: an operation and a role.
    Change = 4,
    /// Asks a voter for its term. The answer has 8 bytes.
    Term = 5,
    /// Asks for log entries that the sender has lost.
    Entries = 8,
    /// Reports that the schema was upgraded. The answer is empty.
    Upgraded = 9,
    /// Asks for a *view* of one database, to repair the sender's copy. A view keeps the pages as
    /// they are applied now. The body: the database's id. The answer: number of the view (u64),
    /// index of its last entry (u64), page size (u32), page count (u32), and the database's name
    /// and position (docs/format.md, "The checkpoint record").
    View = 16,
    /// Asks for page hashes of a view. The body: number of the view, first page, count.
    Hashes = 17,
    /// Asks for compressed pages of a view. The body: number of the view, first page, count.
    Pages = 18,
    /// Asks for one page. The body: database id, page number, expected hash. The answer: the page,
    /// or nothing if the receiver does not have the page with that hash.
    Page = 19,
    /// Checks that a node answers. The answer: a random number that the node chose at its start.
    Ping = 24,
    /// Sent between the nodes that are configured to found a cluster together. Asks if the receiver
    /// belongs to a cluster, or reports that the sender has founded the cluster.
    Found = 25,
    /// Reports that an operator has recovered the cluster as a new cluster, without the receiver.
    /// The receiver stops.
    Ended = 26,
    /// Asks a member to make a scheduled backup, or to test a destination for backups. The body is
    /// JSON, and the answer is empty.
    Backup = 32,
    /// Asks a member for its term, its last entries and its membership.
    Progress = 48,
    /// Asks a member why it does not vote. The answer is a text, which is empty if it does vote.
    Abstention = 49,
    /// Reports that the receiver has committed entries which the cluster lacks. The receiver stops.
    Stop = 50,
    /// Reports whether the sender has SQLite's preupdate hook. The answer is the receiver's report.
    Build = 56,
    /// Grants or revokes a follower's permission to end its lease early, for a fast failover.
    Waiver = 57,
    /// Asks for the last log index that the receiver's checkpoint covers.
    Checkpoint = 58,
    /// Asks for the first log index that an archive may lack, and for the alarm about archives.
    Archive = 59,
    /// Reports the state of the sender's disk. The receiver tests its own disk, and reports it too.
    Disk = 62,
    /// Asks the receiver to open a new connection to a member. The body is that member's id. The
    /// answer is a text that says how it failed, and is empty after a success.
    Dial = 63,
    /// Asks the leader if the sender is about to get a vote. The answer is a byte: 1 if it is.
    Promotion = 64,
    /// Reports that an update of the schema has failed at the sender. The body is the error.
    UpdateFailed = 65,
}

impl PeerQuestion {
    /// Question with that number; `None` if this build does not know it.
    pub fn numbered(number: u8) -> Option<PeerQuestion> {
        use PeerQuestion::*;
        let all = [
            Join,
            ReadIndex,
            Describe,
            Change,
            Term,
            Entries,
            Upgraded,
            View,
            Hashes,
            Pages,
            Page,
            Ping,
            Found,
            Ended,
            Backup,
            Progress,
            Abstention,
            Stop,
            Build,
            Waiver,
            Checkpoint,
            Archive,
            Disk,
            Dial,
            Promotion,
            UpdateFailed,
        ];
        all.into_iter().find(|question| *question as u8 == number)
    }
}

/// Encodes the body of [`PeerQuestion::Entries`]: the first wanted index, and the index after the
/// last.
pub(crate) fn encode_entries_wanted(wanted: &std::ops::Range<u64>) -> Bytes {
    let mut out = Vec::new();
    out.put_u64_le(wanted.start);
    out.put_u64_le(wanted.end);
    out.into()
}

/// Encodes the answer to [`PeerQuestion::Entries`]: consecutive entries, at least one if possible.
pub(crate) fn encode_entries(entries: &[Entry]) -> Bytes {
    let mut out = Vec::new();
    for entry in entries {
        put_entry_fields(&mut out, entry);
        out.put_slice(&entry.payload);
    }
    out.into()
}

pub(crate) fn decode_entries(bytes: Bytes) -> Result<Vec<Entry>, Malformed> {
    let mut reader = Reader::shared(bytes);
    let mut entries = Vec::new();
    while !reader.is_empty() {
        entries.push(read_entry(&mut reader)?);
    }
    Ok(entries)
}

/// Refusal of a request. Nothing was done, unless `fate` says that the outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct PeerRefusal {
    pub reason: String,
    pub fate: Fate,
}

impl PeerRefusal {
    pub fn new(reason: impl ToString) -> PeerRefusal {
        PeerRefusal { reason: reason.to_string(), fate: Fate::Reject }
    }
}

/// Fates, in the order of their numbers in an answer.
const FATES: [Fate; 5] =
    [Fate::Reject, Fate::RetryHere, Fate::RetryElsewhere, Fate::OutcomeUnknown, Fate::Fatal];

pub fn encode_request(id: u64, request: &PeerRequest) -> PeerFrame {
    let mut frame = FrameBuilder::new(kind::REQUEST, 64);
    let fields = frame.fields();
    fields.put_u64_le(id);
    match request {
        PeerRequest::Vote(vote) | PeerRequest::PreVote(vote) => {
            fields.put_u8(if matches!(request, PeerRequest::Vote(_)) { 1 } else { 2 });
            put_vote(fields, log_vote(&vote.vote));
            put_log_id_option(fields, vote.last_log_id.as_ref().map(log_id));
            fields.put_u8(u8::from(vote.leadership_transfer_from.is_some()));
        }
        PeerRequest::Transfer(transfer) => {
            fields.put_u8(3);
            put_vote(fields, log_vote(transfer.from_leader()));
            fields.put_u64_le(*transfer.to_node_id());
            put_log_id_option(fields, transfer.last_log_id().map(log_id));
        }
        PeerRequest::Call { kind, body } => {
            fields.put_u8(4);
            fields.put_u8(*kind);
            frame.payload(body);
        }
    }
    frame.finish()
}

/// Returns the vote of the leader that hands over to `candidate`, which campaigns in the next term.
/// The frame does not name that leader, so the node id is 0.
fn leader_before(candidate: &RaftVote) -> RaftVote {
    raft_vote(Vote { term: log_vote(candidate).term.saturating_sub(1), node: 0, committed: true })
}

pub fn decode_request(body: Bytes) -> Result<(u64, PeerRequest), Malformed> {
    let mut reader = Reader::shared(body);
    let id = reader.u64()?;
    let request = match reader.u8()? {
        which @ (1 | 2) => {
            let vote = raft_vote(reader.vote()?);
            let last = reader.log_id_option()?.map(raft_log_id);
            let mut request = VoteRequest::new(vote, last);
            request.leadership_transfer_from = reader.flag()?.then(|| leader_before(&vote));
            if which == 1 { PeerRequest::Vote(request) } else { PeerRequest::PreVote(request) }
        }
        3 => {
            let from = raft_vote(reader.vote()?);
            let to = reader.u64()?;
            let last = reader.log_id_option()?.map(raft_log_id);
            PeerRequest::Transfer(TransferRequest::new(from, to, last))
        }
        4 => {
            let kind = reader.u8()?;
            return Ok((id, PeerRequest::Call { kind, body: reader.rest() }));
        }
        _ => return Err(Malformed::expected("a valid request kind")),
    };
    reader.finish()?;
    Ok((id, request))
}

/// Encodes the answer to request `id`. The request determines the meaning of the bytes.
pub fn encode_answer(id: u64, answer: &Result<Bytes, PeerRefusal>) -> PeerFrame {
    let mut frame = FrameBuilder::new(kind::ANSWER, 64);
    let fields = frame.fields();
    fields.put_u64_le(id);
    match answer {
        Ok(body) => {
            fields.put_u8(0);
            frame.payload(body);
        }
        Err(PeerRefusal { reason, fate }) => {
            fields.put_u8(1);
            put_text(fields, reason);
            let number = FATES.iter().position(|known| known == fate).unwrap_or_default();
            fields.put_u8(u8::try_from(number).unwrap_or_default());
        }
    }
    frame.finish()
}

pub fn decode_answer(body: Bytes) -> Result<(u64, Result<Bytes, PeerRefusal>), Malformed> {
    let mut reader = Reader::shared(body);
    let id = reader.u64()?;
    match reader.u8()? {
        0 => Ok((id, Ok(reader.rest()))),
        1 => {
            let reason = reader.text()?;
            // A later release may have more fates.
            let fate = FATES.get(usize::from(reader.u8()?)).copied().unwrap_or(Fate::Reject);
            Ok((id, Err(PeerRefusal { reason, fate })))
        }
        _ => Err(Malformed::expected("a valid answer status")),
    }
}

pub fn encode_vote_answer(answer: &VoteAnswer) -> Bytes {
    let mut out = Vec::with_capacity(40);
    put_vote(&mut out, log_vote(&answer.vote));
    out.put_u8(u8::from(answer.vote_granted));
    put_log_id_option(&mut out, answer.last_log_id.as_ref().map(log_id));
    out.into()
}

pub fn decode_vote_answer(body: Bytes) -> Result<VoteAnswer, Malformed> {
    let mut reader = Reader::shared(body);
    let vote = raft_vote(reader.vote()?);
    let granted = reader.flag()?;
    let last = reader.log_id_option()?.map(raft_log_id);
    reader.finish()?;
    Ok(VoteAnswer::new(vote, last, granted))
}

pub fn encode_transfer_answer(answer: &TransferAnswer) -> Bytes {
    use openraft::raft::TransferLeaderError as Error;
    let mut out = Vec::with_capacity(40);
    match answer {
        Ok(()) => out.put_u8(0),
        Err(Error::VoteChanged { expected, actual }) => {
            out.put_u8(1);
            put_vote(&mut out, log_vote(expected));
            put_vote(&mut out, log_vote(actual));
        }
        Err(Error::LogNotFlushed { expected, actual }) => {
            out.put_u8(2);
            put_log_id_option(&mut out, expected.as_ref().map(log_id));
            put_log_id_option(&mut out, actual.as_ref().map(log_id));
        }
    }
    out.into()
}

pub fn decode_transfer_answer(body: Bytes) -> Result<TransferAnswer, Malformed> {
    use openraft::raft::TransferLeaderError as Error;
    let mut reader = Reader::shared(body);
    let answer = match reader.u8()? {
        0 => Ok(()),
        1 => Err(Error::VoteChanged {
            expected: raft_vote(reader.vote()?),
            actual: raft_vote(reader.vote()?),
        }),
        2 => Err(Error::LogNotFlushed {
            expected: reader.log_id_option()?.map(raft_log_id),
            actual: reader.log_id_option()?.map(raft_log_id),
        }),
        _ => return Err(Malformed::expected("a valid transfer answer")),
    };
    reader.finish()?;
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::raft::codec::frames::{HEADER_BYTES, Header};
    use crate::raft::types::{Command, RaftLogId};
    use quire_store::log::LogId;

    fn body(frame: &PeerFrame) -> Bytes {
        let bytes = frame.to_bytes();
        let header = Header::parse(bytes.first_chunk().unwrap(), usize::MAX).unwrap();
        let body = Bytes::from(bytes).slice(HEADER_BYTES..);
        header.check(&body).unwrap();
        body
    }

    fn id() -> impl Strategy<Value = Option<RaftLogId>> {
        proptest::option::of(
            (any::<u64>(), any::<u64>())
                .prop_map(|(term, index)| raft_log_id(LogId { term, index })),
        )
    }

    fn vote() -> impl Strategy<Value = RaftVote> {
        (any::<u64>(), any::<u64>(), any::<bool>())
            .prop_map(|(term, node, committed)| raft_vote(Vote { term, node, committed }))
    }

    fn entry() -> impl Strategy<Value = RaftEntry> {
        let payload = prop_oneof![
            Just(EntryPayload::Blank),
            (any::<u8>(), 0usize..5000)
                .prop_map(|(fill, len)| EntryPayload::Normal(Command(vec![fill; len].into()))),
        ];
        (any::<u64>(), any::<u64>(), payload).prop_map(|(term, index, payload)| RaftEntry {
            log_id: raft_log_id(LogId { term, index }),
            payload,
        })
    }

    proptest! {
        #[test]
        fn appends_go_over(
            sequence: u64,
            vote in vote(),
            prev_log_id in id(),
            leader_commit in id(),
            entries in proptest::collection::vec(entry(), 0..6),
        ) {
            let request = AppendRequest { vote, prev_log_id, entries, leader_commit };
            let frame = encode_append(sequence, request.clone());
            let (number, got) = decode_append(body(&frame)).unwrap();
            prop_assert_eq!(number, sequence);
            prop_assert_eq!(got.vote, request.vote);
            prop_assert_eq!(got.prev_log_id, request.prev_log_id);
            prop_assert_eq!(got.leader_commit, request.leader_commit);
            prop_assert_eq!(got.entries, request.entries);
        }

        #[test]
        fn answers_to_appends_go_over(sequence: u64, room: u64, last in id(), vote in vote()) {
            for answer in [
                AppendAnswer::Success,
                AppendAnswer::PartialSuccess(last),
                AppendAnswer::Conflict,
                AppendAnswer::HigherVote(vote),
            ] {
                let frame = encode_appended(sequence, room, &answer);
                prop_assert_eq!(decode_appended(body(&frame)).unwrap(), (sequence, room, answer));
            }
        }

        #[test]
        fn requests_and_answers_go_over(
            number: u64, vote in vote(), other in vote(), last in id(), flag: bool,
            call_kind: u8, call: Vec<u8>,
        ) {
            let mut ask = VoteRequest::new(vote, last);
            ask.leadership_transfer_from = flag.then(|| leader_before(&vote));
            for request in [
                PeerRequest::Vote(ask.clone()),
                PeerRequest::PreVote(ask),
                PeerRequest::Transfer(TransferRequest::new(vote, number, last)),
                PeerRequest::Call { kind: call_kind, body: call.clone().into() },
            ] {
                let got = decode_request(body(&encode_request(number, &request))).unwrap();
                prop_assert_eq!(got, (number, request));
            }
            for answer in [Ok(Bytes::from(call)), Err(PeerRefusal { reason: "not now".to_owned(), fate: Fate::RetryHere })] {
                let got = decode_answer(body(&encode_answer(number, &answer))).unwrap();
                prop_assert_eq!(got, (number, answer));
            }
            let granted = VoteAnswer::new(vote, last, flag);
            prop_assert_eq!(decode_vote_answer(encode_vote_answer(&granted)).unwrap(), granted);
            use openraft::raft::TransferLeaderError as Error;
            for answer in [
                Ok(()),
                Err(Error::VoteChanged { expected: vote, actual: other }),
                Err(Error::LogNotFlushed { expected: last, actual: None }),
            ] {
                let bytes = encode_transfer_answer(&answer);
                prop_assert_eq!(decode_transfer_answer(bytes).unwrap(), answer);
            }
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let bytes = Bytes::from(bytes);
            let _ = decode_append(bytes.clone());
            let _ = decode_appended(bytes.clone());
            let _ = decode_request(bytes.clone());
            let _ = decode_answer(bytes.clone());
            let _ = decode_vote_answer(bytes.clone());
            let _ = decode_transfer_answer(bytes);
        }

        #[test]
        fn damaged_appends_never_panic(
            entries in proptest::collection::vec(entry(), 1..3), at: usize, bit in 0u8..8,
        ) {
            let request = AppendRequest {
                vote: raft_vote(Vote { term: 1, node: 1, committed: true }),
                prev_log_id: None, entries, leader_commit: None,
            };
            let mut bytes = body(&encode_append(1, request)).to_vec();
            let at = at % bytes.len();
            bytes[at] ^= 1 << bit;
            let _ = decode_append(bytes.into());
        }
    }
}
