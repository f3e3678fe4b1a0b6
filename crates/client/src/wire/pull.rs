//! Messages of `POST /db/NAME/pull-updates`, the route of Turso's sync SDK and of
//! [`Replica`](crate::Replica). They are Protobuf. An answer is a [`PullHeader`] and then each
//! [`PulledPage`], each after its length.

use std::fmt;

use bytes::Bytes;

/// One version of one database. Turso's SDK treats its text as opaque.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revision {
    /// Changes when versions begin again: after a restore, an import or a recovery.
    pub history: u64,
    /// Number of committed transactions.
    pub version: u64,
    /// XOR of the hashes of all pages.
    pub digest: u128,
}

impl Revision {
    /// Reads the form that `Display` writes.
    pub fn parse(text: &str) -> Option<Revision> {
        let (history, rest) = text.split_once('-')?;
        let (version, digest) = rest.split_once('-')?;
        Some(Revision {
            history: u64::from_str_radix(history, 16).ok()?,
            version: version.parse().ok()?,
            digest: u128::from_str_radix(digest, 16).ok()?,
        })
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}-{:032x}", self.history, self.version, self.digest)
    }
}

/// Asks for the pages that a replica lacks.
#[derive(prost::Message)]
pub struct PullRequest {
    /// Asks for an old version. Quire refuses that.
    #[prost(string, tag = "2")]
    pub server_revision: String,
    /// Revision of the replica. Empty for a new one.
    #[prost(string, tag = "3")]
    pub client_revision: String,
    /// Longest wait for a newer version, if there is none.
    #[prost(uint32, tag = "4")]
    pub wait_ms: u32,
    /// Asks for some pages only. Quire refuses that.
    #[prost(bytes = "bytes", tag = "5")]
    pub page_selector: Bytes,
    /// Asks for the pages that a query reads. Quire refuses that.
    #[prost(string, tag = "7")]
    pub query_selector: String,
}

/// First message of an answer.
#[derive(prost::Message)]
pub struct PullHeader {
    /// Revision that the replica has with the pages that follow.
    #[prost(string, tag = "1")]
    pub revision: String,
    /// Size of the database.
    #[prost(uint64, tag = "2")]
    pub page_count: u64,
    /// Present if pages are not compressed.
    #[prost(message, optional, tag = "3")]
    pub raw: Option<()>,
    /// 1 if later pulls get pages too.
    #[prost(int32, tag = "8")]
    pub protocol: i32,
}

/// One page. Pages come in ascending order. The file header selects WAL mode.
#[derive(prost::Message)]
pub struct PulledPage {
    /// Number of the page, from 0.
    #[prost(uint64, tag = "1")]
    pub index: u64,
    /// Content of the page.
    #[prost(bytes = "bytes", tag = "2")]
    pub content: Bytes,
}
