//! Encoding of frames between nodes: the header, the hello that begins a connection, and the queue
//! of frames to write. The layout is in docs/format.md, "Peer frames".
//!
//! A frame is a header of 9 bytes and a body. The header holds the body's length, the kind, and the
//! CRC32C of kind and body. [`super::messages`] encodes bodies.
//! [`crate::raft::transport::connection`] reads and writes sockets.
//!
//! *Invariant*: this module does no I/O, and arbitrary bytes never make it panic. A body is used
//! only after its checksum was verified.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::fields::ReadFields as _;
use super::fields::put_text;
use crate::raft::high_water::HighWaterMark;
use quire_base::codec::{Malformed, Reader};
use quire_base::limits;

/// First bytes of a connection between nodes. The listener uses them to tell peers from clients.
pub const PREAMBLE: [u8; 8] = *b"QUIREPR1";

/// Version of the protocol after the preamble.
pub const VERSION: u32 = 1;

pub const HEADER_BYTES: usize = 9;

/// Longest hello and longest answer to it. The limit is small, so that an unidentified peer cannot
/// make this node reserve much memory.
pub const HELLO_BYTES_MAX: usize = 1024;

pub mod kind {
    /// Identifies the connecting node.
    pub const HELLO: u8 = 1;
    /// Accepts the connection.
    pub const ADMITTED: u8 = 2;
    /// Refuses the connection, with a reason.
    pub const REFUSED: u8 = 3;
    pub const APPEND: u8 = 16;
    pub(crate) const APPENDED: u8 = 17;
    /// Request on `Channel::Requests`. It has an id, which the answer repeats.
    pub const REQUEST: u8 = 32;
    pub(crate) const ANSWER: u8 = 33;
    /// Offer of a snapshot.
    pub(crate) const OFFER: u8 = 48;
    /// Hashes of some pages of the snapshot.
    pub(crate) const HASHES: u8 = 49;
    /// Answer to `HASHES`: the ranges of those pages that the receiver lacks.
    pub(crate) const MISSING: u8 = 50;
    pub(crate) const PAGES: u8 = 51;
    /// The receiver has stored a chunk of pages.
    pub const TAKEN: u8 = 52;
    /// All missing pages are sent.
    pub const END: u8 = 53;
    /// The receiver has installed the snapshot.
    pub const INSTALLED: u8 = 54;
    /// The transfer failed, with a reason.
    pub const FAILED: u8 = 55;
    /// One database of the offered snapshot.
    pub const DATABASE: u8 = 56;
    /// The receiver is still working.
    pub(crate) const ALIVE: u8 = 57;
}

/// Purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Channel {
    /// Appends and heartbeats: answered in order, many in flight.
    Append = 1,
    /// Votes, leader transfers and all other requests: answered in any order. Each answer names the
    /// id of its request.
    Requests = 2,
    /// Transfer of snapshots, one at a time.
    Snapshot = 3,
    /// The client protocol, for forwarded HTTP requests and for a member's schema gate, which keeps
    /// clients out until all members have the same schema. A node trusts this channel, and serves
    /// it even while its gate is closed.
    Client = 4,
    /// The client protocol, for the application that embeds a member. It is an ordinary client, but
    /// is trusted unless it presents a token.
    Application = 5,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    pub body_bytes: usize,
    pub kind: u8,
    crc: u32,
}

impl Header {
    /// Reads a header. Fails if the body is longer than `body_bytes_max`.
    pub fn parse(bytes: &[u8; HEADER_BYTES], body_bytes_max: usize) -> Result<Header, Malformed> {
        let mut fields = &bytes[..];
        let body_bytes = fields.get_u32_le() as usize;
        if body_bytes > body_bytes_max {
            return Err(Malformed::expected("a valid frame length"));
        }
        let kind = fields.get_u8();
        Ok(Header { body_bytes, kind, crc: fields.get_u32_le() })
    }

    /// Fails unless `body` has the length and the checksum of the header.
    pub fn check(&self, body: &[u8]) -> Result<(), Malformed> {
        let crc = crc32c::crc32c_append(crc32c::crc32c(&[self.kind]), body);
        if body.len() == self.body_bytes && crc == self.crc {
            Ok(())
        } else {
            Err(Malformed::expected("a valid frame checksum"))
        }
    }
}

/// Payloads of at least this many bytes are queued without a copy.
pub(super) const SHARE_BYTES_MIN: usize = 2048;

/// Unfinished frame. Fixed fields are written to [`FrameBuilder::fields`].
pub struct FrameBuilder {
    kind: u8,
    parts: Vec<BytesMut>,
    shared: Vec<Bytes>,
}

impl FrameBuilder {
    /// Begins a frame. `capacity`: expected bytes of its fields.
    pub fn new(kind: u8, capacity: usize) -> FrameBuilder {
        let mut first = BytesMut::with_capacity(HEADER_BYTES + capacity);
        first.put_bytes(0, HEADER_BYTES);
        FrameBuilder { kind, parts: vec![first], shared: Vec::new() }
    }

    pub fn fields(&mut self) -> &mut BytesMut {
        // The first part holds the header and always exists.
        let last = self.parts.len() - 1;
        &mut self.parts[last]
    }

    /// Adds a payload. A large payload is shared, not copied.
    pub fn payload(&mut self, payload: &Bytes) {
        if payload.len() < SHARE_BYTES_MIN {
            self.fields().put_slice(payload);
        } else {
            self.shared.push(payload.clone());
            self.parts.push(BytesMut::with_capacity(SHARE_BYTES_MIN));
        }
    }

    pub fn body_bytes(&self) -> usize {
        let parts: usize = self.parts.iter().map(BytesMut::len).sum();
        let shared: usize = self.shared.iter().map(Bytes::len).sum();
        parts + shared - HEADER_BYTES
    }

    pub fn finish(mut self) -> PeerFrame {
        let body_bytes = self.body_bytes();
        debug_assert!(body_bytes <= limits::PEER_FRAME_BYTES_MAX);
        let mut crc = crc32c::crc32c(&[self.kind]);
        let mut shared = self.shared.iter();
        for (index, part) in self.parts.iter().enumerate() {
            let from = if index == 0 { HEADER_BYTES } else { 0 };
            crc = crc32c::crc32c_append(crc, &part[from..]);
            if let Some(payload) = shared.next() {
                crc = crc32c::crc32c_append(crc, payload);
            }
        }
        let mut header = &mut self.parts[0][..HEADER_BYTES];
        header.put_u32_le(body_bytes as u32);
        header.put_u8(self.kind);
        header.put_u32_le(crc);
        let mut slices = Vec::with_capacity(self.parts.len() + self.shared.len());
        let mut shared = self.shared.into_iter();
        for part in self.parts {
            slices.push(part.freeze());
            slices.extend(shared.next());
        }
        PeerFrame { slices }
    }
}

#[derive(Clone, Debug)]
pub struct PeerFrame {
    slices: Vec<Bytes>,
}

impl PeerFrame {
    /// Length, including the header.
    pub fn bytes(&self) -> usize {
        self.slices.iter().map(Bytes::len).sum()
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        self.slices.concat()
    }
}

/// Frames that wait to be written. `Buf::chunks_vectored` returns the slices of many frames, so
/// that one system call can write them.
#[derive(Debug, Default)]
pub struct FrameQueue {
    slices: VecDeque<Bytes>,
    bytes: usize,
}

impl FrameQueue {
    pub fn push(&mut self, frame: PeerFrame) {
        for slice in frame.slices {
            if !slice.is_empty() {
                self.bytes += slice.len();
                self.slices.push_back(slice);
            }
        }
    }
}

impl Buf for FrameQueue {
    fn remaining(&self) -> usize {
        self.bytes
    }

    fn chunk(&self) -> &[u8] {
        self.slices.front().map_or(&[], |slice| slice)
    }

    fn chunks_vectored<'a>(&'a self, dst: &mut [IoSlice<'a>]) -> usize {
        let mut filled = 0;
        for (slot, slice) in dst.iter_mut().zip(&self.slices) {
            *slot = IoSlice::new(slice);
            filled += 1;
        }
        filled
    }

    fn advance(&mut self, mut count: usize) {
        assert!(count <= self.bytes, "advanced beyond the queue");
        self.bytes -= count;
        while count > 0 {
            let Some(front) = self.slices.front_mut() else { return };
            if count < front.len() {
                front.advance(count);
                return;
            }
            count -= front.len();
            self.slices.pop_front();
        }
    }
}

/// Role of the receiver of a hello, in the sender's membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ListedRole {
    /// The sender does not know the receiver, or does not say.
    Unknown = 0,
    Votes = 1,
    DoesNotVote = 2,
}

/// First frame of a connection, from the connecting node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    pub version: u32,
    /// Cluster id of the sender; 0 until the sender joins a cluster.
    pub cluster: u64,
    pub from: u64,
    /// Expected id of the receiver; 0 if the sender knows only an address.
    pub to: u64,
    /// Purpose of the connection, as a [`Channel`].
    pub channel: u8,
    /// Role of the receiver, as the sender knows it.
    pub listed_role: ListedRole,
    /// Term and log length of the receiver, as the sender remembers them.
    pub mark: HighWaterMark,
}

impl ListedRole {
    fn of(byte: u8) -> ListedRole {
        match byte {
            1 => ListedRole::Votes,
            2 => ListedRole::DoesNotVote,
            _ => ListedRole::Unknown,
        }
    }
}

impl Hello {
    pub fn encode(&self) -> PeerFrame {
        let mut frame = FrameBuilder::new(kind::HELLO, 64);
        let fields = frame.fields();
        fields.put_u32_le(self.version);
        fields.put_u64_le(self.cluster);
        fields.put_u64_le(self.from);
        fields.put_u64_le(self.to);
        fields.put_u8(self.channel);
        fields.put_u8(self.listed_role as u8);
        self.mark.put(fields);
        frame.finish()
    }

    /// Reads the body of a hello frame. Ignores extra bytes at the end: a later protocol version
    /// may add fields, and its sender should get a refusal that names the version.
    pub fn decode(body: Bytes) -> Result<Hello, Malformed> {
        let mut reader = Reader::shared(body);
        Ok(Hello {
            version: reader.u32()?,
            cluster: reader.u64()?,
            from: reader.u64()?,
            to: reader.u64()?,
            channel: reader.u8()?,
            listed_role: ListedRole::of(reader.u8()?),
            mark: HighWaterMark::read(&mut reader)?,
        })
    }

    /// Channel of the connection; `None` if this version does not know it.
    pub fn channel(&self) -> Option<Channel> {
        match self.channel {
            1 => Some(Channel::Append),
            2 => Some(Channel::Requests),
            3 => Some(Channel::Snapshot),
            4 => Some(Channel::Client),
            5 => Some(Channel::Application),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HelloAnswer {
    Admitted {
        /// Cluster id of the answering node; 0 until that node joins a cluster.
        cluster: u64,
        node: u64,
        /// Term and log length of the connecting node, as the answering node remembers them.
        mark: HighWaterMark,
        /// Lease that the answering node grants a leader, in milliseconds; 0 if not known.
        lease_ms: u32,
        /// If a leader connects: a summary of the answering node's committed entries
        /// (`divergence.rs`). Otherwise empty.
        claim: Bytes,
    },
    Refused(HelloRejection),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HelloRejection {
    pub cause: RejectionCause,
    pub reason: String,
}

/// Code of a [`HelloRejection`]. The numbers must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum RejectionCause {
    Other = 0,
    WrongCluster = 1,
    /// The receiver is still joining or founding its cluster, or waits for the voters' answers.
    /// This state is temporary.
    NotListedYet = 2,
}

impl RejectionCause {
    pub(crate) fn with_reason(self, reason: impl ToString) -> HelloRejection {
        HelloRejection { cause: self, reason: reason.to_string() }
    }
}

impl From<String> for HelloRejection {
    fn from(reason: String) -> HelloRejection {
        HelloRejection { cause: RejectionCause::Other, reason }
    }
}

impl HelloAnswer {
    pub fn encode(&self) -> PeerFrame {
        match self {
            HelloAnswer::Admitted { cluster, node, mark, lease_ms, claim } => {
                let mut frame = FrameBuilder::new(kind::ADMITTED, 32);
                frame.fields().put_u64_le(*cluster);
                frame.fields().put_u64_le(*node);
                mark.put(frame.fields());
                frame.fields().put_u32_le(*lease_ms);
                frame.fields().put_slice(claim);
                frame.finish()
            }
            HelloAnswer::Refused(HelloRejection { cause, reason }) => {
                let mut frame = FrameBuilder::new(kind::REFUSED, reason.len() + 3);
                put_text(frame.fields(), reason);
                frame.fields().put_u8(*cause as u8);
                frame.finish()
            }
        }
    }

    pub fn decode(frame_kind: u8, body: Bytes) -> Result<HelloAnswer, Malformed> {
        let mut reader = Reader::shared(body);
        match frame_kind {
            kind::ADMITTED => Ok(HelloAnswer::Admitted {
                cluster: reader.u64()?,
                node: reader.u64()?,
                mark: HighWaterMark::read(&mut reader)?,
                lease_ms: reader.u32()?,
                claim: reader.rest(),
            }),
            kind::REFUSED => {
                let reason = reader.text()?;
                let cause = match reader.u8()? {
                    1 => RejectionCause::WrongCluster,
                    2 => RejectionCause::NotListedYet,
                    _ => RejectionCause::Other,
                };
                Ok(HelloAnswer::Refused(HelloRejection { cause, reason }))
            }
            _ => Err(Malformed::expected("a valid answer to a hello")),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parse(bytes: &[u8]) -> Result<(u8, Bytes), Malformed> {
        let header: &[u8; HEADER_BYTES] =
            bytes.first_chunk().ok_or(Malformed::expected("a whole header"))?;
        let header = Header::parse(header, limits::PEER_FRAME_BYTES_MAX)?;
        let body = bytes[HEADER_BYTES..].to_vec();
        header.check(&body)?;
        Ok((header.kind, body.into()))
    }

    #[test]
    fn a_hello_and_its_answers_go_over() {
        let mark = HighWaterMark { term: 5, entries: 6 };
        for listed_role in [ListedRole::Unknown, ListedRole::Votes, ListedRole::DoesNotVote] {
            let hello = Hello {
                version: VERSION,
                cluster: 7,
                from: 2,
                to: 3,
                channel: 1,
                listed_role,
                mark,
            };
            let (frame_kind, body) = parse(&hello.encode().to_bytes()).unwrap();
            assert_eq!(frame_kind, kind::HELLO);
            assert_eq!(Hello::decode(body).unwrap(), hello);
            assert_eq!(hello.channel(), Some(Channel::Append));
        }
        for answer in [
            HelloAnswer::Admitted { cluster: 9, node: 3, mark, lease_ms: 450, claim: "log".into() },
            HelloAnswer::Refused(HelloRejection {
                cause: RejectionCause::WrongCluster,
                reason: "no".to_owned(),
            }),
            HelloAnswer::Refused("wrong cluster".to_owned().into()),
        ] {
            let (frame_kind, body) = parse(&answer.encode().to_bytes()).unwrap();
            assert_eq!(HelloAnswer::decode(frame_kind, body).unwrap(), answer);
        }
    }

    /// The expected bytes are those of docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let hello = Hello {
            version: 1,
            cluster: 0x0807_0605_0403_0201,
            from: 2,
            to: 3,
            channel: 2,
            listed_role: ListedRole::Votes,
            mark: HighWaterMark { term: 4, entries: 5 },
        };
        let mut expected = vec![46, 0, 0, 0, kind::HELLO];
        let mut body = vec![1, 0, 0, 0];
        body.extend([1, 2, 3, 4, 5, 6, 7, 8]);
        body.extend([2, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 2, 1]);
        body.extend([4, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0]);
        let crc = crc32c::crc32c_append(crc32c::crc32c(&[kind::HELLO]), &body);
        expected.extend(crc.to_le_bytes());
        expected.extend(body);
        assert_eq!(hello.encode().to_bytes(), expected);
    }

    #[test]
    fn a_frame_that_is_too_long_is_refused_by_its_header() {
        let header = [0xff, 0xff, 0xff, 0xff, kind::APPEND, 0, 0, 0, 0];
        assert!(Header::parse(&header, limits::PEER_FRAME_BYTES_MAX).is_err());
    }

    proptest! {
        #[test]
        fn frames_go_over_whatever_the_sizes(
            pieces in proptest::collection::vec((any::<u8>(), 0usize..6000), 0..8),
            steps in proptest::collection::vec(1usize..5000, 1..200),
        ) {
            let mut frame = FrameBuilder::new(kind::APPEND, 16);
            let mut body = Vec::new();
            for (fill, len) in pieces {
                frame.fields().put_u8(fill);
                frame.payload(&Bytes::from(vec![fill; len]));
                body.push(fill);
                body.extend(std::iter::repeat_n(fill, len));
            }
            prop_assert_eq!(frame.body_bytes(), body.len());
            let mut queue = FrameQueue::default();
            queue.push(frame.finish());
            let mut written = Vec::new();
            let mut steps = steps.into_iter().cycle();
            while queue.has_remaining() {
                let mut slices = [IoSlice::new(&[]); 3];
                let filled = queue.chunks_vectored(&mut slices);
                let all: Vec<u8> =
                    slices[..filled].iter().flat_map(|slice| slice.to_vec()).collect();
                let step = steps.next().unwrap().min(all.len());
                written.extend(&all[..step]);
                queue.advance(step);
            }
            prop_assert_eq!(parse(&written).unwrap(), (kind::APPEND, Bytes::from(body)));
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>, frame_kind: u8) {
            let _ = parse(&bytes);
            let _ = Hello::decode(bytes.clone().into());
            let _ = HelloAnswer::decode(frame_kind, bytes.into());
        }

        #[test]
        fn a_flipped_bit_is_noticed(at in 0usize..55, bit in 0u8..8) {
            let (listed_role, mark) = (ListedRole::Votes, HighWaterMark::default());
            let hello =
                Hello { version: VERSION, cluster: 7, from: 2, to: 3, channel: 1, listed_role, mark };
            let mut bytes = hello.encode().to_bytes();
            bytes[at] ^= 1 << bit;
            prop_assert!(parse(&bytes).is_err());
        }
    }
}
