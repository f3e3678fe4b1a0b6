//! The dqlite wire protocol and Quire's own requests, as pure encoding and decoding.
//!
//! A connection starts with eight bytes from the client, the [`Handshake`] word. The server does
//! not answer the word. After that both sides send frames: a header of eight bytes and a body of
//! whole eight-byte words ([`frame`]). A client sends one [`Request`] and reads its [`Response`].
//! Only the response Rows may span several frames ([`rows`]). Integers are little-endian. The
//! section "The client protocol" of docs/format.md has the layout of the messages.
//!
//! | file | content |
//! |---|---|
//! | `code` | codes and texts of Failure answers that clients look for |
//! | `error` | errors in received bytes, and the server's answer to each |
//! | `field` | integers, texts and blobs in a body |
//! | `frame` | headers, and whole frames out of a stream of bytes |
//! | `value` | values and parameters; parameters stay encoded until a statement needs them |
//! | `request`, `response` | the messages |
//! | `schema`, `sessions` | the bodies of the responses SchemaOk and SessionsOk |
//! | `databases` | the bodies of the requests Catalog, Import and Schedule |
//! | `supervisor` | the bodies of the request Supervise and its response |
//! | `files` | the answer to Dump: the only message that may be too large to hold in memory |
//! | `rows` | result rows, encoded without an allocation per value |
//! | `columns` | the same rows column by column, for clients that ask for that |
//!
//! This module opens no socket, never waits, and knows nothing about SQLite or leadership. Decoding
//! never panics. Decoding allocates at most a small multiple of the bytes that arrived, even if a
//! length field claims more.
//!
//! *Invariant*: `wire` does no I/O and imports neither tokio nor rusqlite. `as` casts, indexing and
//! `unwrap` are forbidden here.

#![cfg_attr(not(test), deny(clippy::as_conversions, clippy::indexing_slicing))]
#![cfg_attr(not(test), deny(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod code;
mod columns;
pub mod databases;
pub mod error;
pub(crate) mod field;
pub mod files;
pub mod frame;
#[cfg(feature = "replica")]
pub mod pull;
pub mod request;
pub mod response;
pub mod rows;
pub mod schema;
pub mod sessions;
pub mod supervisor;
#[cfg(test)]
mod tests;
pub mod value;

pub use crate::types::value::{Text, Value, ValueRef};
pub use databases::{
    CatalogAction, DatabaseVersion, ImportAction, ImportTarget, Schedule, ScheduleAction,
    ScheduleStatus,
};
pub use error::{ErrorReaction, WireError};
pub use files::{FilesDecoder, FilesPiece};
pub use frame::{Frame, FrameDecoder, Header};
pub use request::{BatchItem, ReadLevel, Request};
pub use response::{DumpFile, NodeInfo, Response, ResponseDialect, Status, StatusMember};
pub use rows::{MessageFill, RowStep, RowsDecoder, RowsEncoder, RowsEnd};
pub use schema::{SchemaNode, SchemaStatus};
pub use sessions::{SessionInfo, Sessions};
pub use value::{BadParameter, DeclaredType, Params};

/// First eight bytes of a connection, as a little-endian integer that selects the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handshake {
    /// Current client protocol.
    Current,
    /// Old client protocol from before dqlite's protocol version 1. The only difference from the
    /// current protocol is that the answer to Leader has no node id.
    Legacy,
    /// Protocol between the nodes of a cluster, which this module does not decode.
    Peer,
}

impl Handshake {
    /// Length of the word in bytes.
    pub const BYTES: usize = 8;

    /// Returns the handshake that `word` selects. Returns `None` for an unknown word; the server
    /// then closes the connection.
    pub fn from_word(word: u64) -> Option<Handshake> {
        [Handshake::Current, Handshake::Legacy, Handshake::Peer]
            .into_iter()
            .find(|handshake| handshake.word() == word)
    }

    /// Returns the word of this handshake.
    pub const fn word(self) -> u64 {
        match self {
            Handshake::Current => 1,
            Handshake::Legacy => 0x8610_4dd7_6043_3fe5,
            Handshake::Peer => u64::from_le_bytes(*b"QUIREPR1"),
        }
    }

    /// Returns the word as the client sends it.
    pub const fn bytes(self) -> [u8; Handshake::BYTES] {
        self.word().to_le_bytes()
    }
}

/// HTTP header with the public id of a cluster, as in the responses to health probes. A node
/// refuses a request whose header names another cluster.
pub const CLUSTER_HEADER: &str = "quire-cluster";

/// Extension version of this build: the version of Quire's own requests (types from 128 on). The
/// client announces it in the request Hello.
pub const EXTENSION_VERSION: u64 = 5;

/// First extension version in which a server knows the requests RequestId and Outcome. With them, a
/// repeated write is executed only once.
pub const EXTENSION_VERSION_ONCE: u64 = 2;

/// First extension version in which a client accepts rows with a NUL in a text.
pub const EXTENSION_VERSION_NUL: u64 = 3;

/// First extension version in which a server knows the request Batch.
pub const EXTENSION_VERSION_BATCH: u64 = 4;

/// First extension version in which a server knows the request Watch, and a Batch may have queries.
pub const EXTENSION_VERSION_WATCH: u64 = 5;
