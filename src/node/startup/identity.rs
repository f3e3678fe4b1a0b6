//! Identity of a node: `node.toml` in its data directory. The id is fixed once the node belongs to
//! a cluster. After that, only a recovery from a lost quorum ([`crate::node::recovery::offline`])
//! changes the cluster's id. The stored address is the node's address at its last start.
//!
//! The file's last line is a checksum, because a damaged id would let the node vote in another
//! node's name. That line is a TOML comment, so that earlier builds can read the file. Files of
//! earlier builds have no checksum. So the first line says if the file has one, and a lost checksum
//! is detected.
//!
//! *Invariant*: a data directory serves only one node of one cluster.

use std::io;

use serde::{Deserialize, Serialize};

use quire_base::NodeId;
use quire_config::local::IDENTITY_FILE as PATH;
use quire_disk::{self, Disk};

use crate::node::error::{NodeError, failed};

/// Format number in `node.toml`, unless the node's state needs [`FORMAT_MORE`].
const FORMAT: u32 = 1;

/// Format number while `recovering`, `entries_needed`, `old_members` or `recovered_at` is set.
/// Earlier builds do not know these fields, and refuse this number.
const FORMAT_MORE: u32 = 2;

/// Value of `entries_needed` until a leader gives the number. This is TOML's largest integer.
pub(crate) const ENTRIES_NEEDED_UNKNOWN: u64 = i64::MAX as u64;

/// First line of a file with a checksum.
const HEAD: &str =
    "# Written by the node, with a checksum. It ties this directory to one node of one cluster.\n";

const CHECKSUM: &str = "# checksum = ";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredIdentity {
    pub format: u32,
    pub id: NodeId,
    /// Cluster's id as 16 hexadecimal digits. Missing until the node belongs to a cluster.
    pub cluster: Option<String>,
    /// Address at which the node last started.
    pub address: String,
    /// True when a leader has said that the node is a member.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub joined: bool,
    /// True while the node may have forgotten votes or acknowledged entries.
    #[serde(rename = "silent", default, skip_serializing_if = "std::ops::Not::not")]
    pub recovering: bool,
    /// Number of log entries that the node must apply before it may campaign. Set while the node is
    /// new or has lost entries. `ENTRIES_NEEDED_UNKNOWN` until a leader has given the number.
    #[serde(rename = "lacks", default, skip_serializing_if = "Option::is_none")]
    pub entries_needed: Option<u64>,
    /// Other members' addresses, saved here when a damaged log is replaced by an empty log. Cleared
    /// when the node has caught up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<String>,
    /// True when the node is a founder of its cluster and has not heard from a leader yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub founding: bool,
    /// After a recovery on this node: members of the old cluster that were not told yet that their
    /// cluster has ended (`crate::node::recovery::ended`). An entry without an address only names
    /// such a cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub old_members: Vec<String>,
    /// Address of the new cluster, if a recovery on another node has replaced this node's cluster.
    /// A node with this field set refuses to start.
    #[serde(rename = "goes_on_at", default, skip_serializing_if = "Option::is_none")]
    pub recovered_at: Option<String>,
}

impl StoredIdentity {
    pub(crate) fn new(id: NodeId, address: &str) -> StoredIdentity {
        let address = address.to_owned();
        StoredIdentity { format: FORMAT, id, address, ..StoredIdentity::default() }
    }

    /// Reads `node.toml`; `None` in a new data directory.
    pub fn load(disk: &dyn Disk) -> Result<Option<StoredIdentity>, NodeError> {
        let read = quire_disk::if_found(quire_disk::read_all(disk, PATH));
        let Some(bytes) = read.map_err(failed("node.toml"))? else { return Ok(None) };
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }
        let wrong = |what: &str| {
            let advice = "restore node.toml from a backup, or remove this member and join the \
                          cluster again";
            NodeError::Configuration(format!("the data directory's node.toml {what}: {advice}"))
        };
        let text = String::from_utf8(bytes).map_err(|_| wrong("is not text"))?;
        let text = checked(&text).ok_or_else(|| wrong("does not match its checksum"))?;
        let Format { format } = toml::from_str(text).map_err(|_| wrong("has no format number"))?;
        if format > FORMAT_MORE {
            return Err(NodeError::Configuration(format!(
                "the data directory has format {format} and this build reads up to {FORMAT_MORE}: \
                 start a newer quire"
            )));
        }
        toml::from_str(text).map(Some).map_err(|error| wrong(error.message()))
    }

    /// Cluster's id; 0 for none.
    pub(crate) fn cluster_id(&self) -> u64 {
        let hex = self.cluster.as_deref().unwrap_or("0");
        u64::from_str_radix(hex, 16).unwrap_or(0)
    }

    /// Ids of the clusters from which this node was recovered.
    pub(crate) fn replaced_clusters(&self) -> Vec<u64> {
        let ids = self.old_members.iter().filter_map(|member| member.split(' ').next());
        ids.filter_map(|id| u64::from_str_radix(id, 16).ok()).collect()
    }

    pub(crate) fn in_cluster(mut self, cluster: u64) -> StoredIdentity {
        self.cluster = Some(format!("{cluster:016x}"));
        self
    }

    /// Records that a leader has let the node in. The leader had applied `entries` entries by then,
    /// so a larger `entries_needed` is lowered to that number.
    pub(crate) fn with_admission(self, entries: u64) -> StoredIdentity {
        let entries_needed = self.entries_needed.map(|known| known.min(entries));
        StoredIdentity { joined: true, founding: false, entries_needed, ..self }
    }

    /// Records that other members have entries that this node lacks.
    pub(crate) fn with_entries_needed(self) -> StoredIdentity {
        StoredIdentity { entries_needed: Some(ENTRIES_NEEDED_UNKNOWN), ..self }
    }

    /// Writes `node.toml` durably.
    pub fn store(&self, disk: &dyn Disk) -> io::Result<()> {
        let more = self.recovering
            || self.entries_needed.is_some()
            || self.recovered_at.is_some()
            || !self.old_members.is_empty();
        let format = if more { FORMAT_MORE } else { FORMAT };
        let text = toml::to_string(&StoredIdentity { format, ..self.clone() });
        let text = text.map_err(io::Error::other)?;
        let text = format!("{HEAD}{text}");
        let sum = crc32c::crc32c(text.as_bytes());
        quire_disk::replace(disk, PATH, format!("{text}{CHECKSUM}{sum:08x}\n").as_bytes())
    }
}

/// Verifies the checksum and returns the text before it. Returns `None` if the checksum is wrong,
/// or if the file begins with [`HEAD`] but has no checksum. A file of an earlier build has neither
/// `HEAD` nor a checksum, and is returned whole.
fn checked(text: &str) -> Option<&str> {
    let Some((before, sum)) = text.rsplit_once(CHECKSUM) else {
        return (!text.starts_with(HEAD)).then_some(text);
    };
    let matches = sum == format!("{:08x}\n", crc32c::crc32c(before.as_bytes()));
    matches.then_some(before)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_fake_disk::FakeDisk;

    /// A changed digit in `node.toml` could give a node the id of another. Two nodes would vote
    /// with one id.
    #[test]
    fn a_changed_bit_is_refused() {
        let disk = FakeDisk::new();
        let mut identity = StoredIdentity::new(1, "127.0.0.1:9001").in_cluster(0xa5a5);
        identity.joined = true;
        identity.store(&disk).unwrap();
        let bytes = disk.bytes(PATH).unwrap();
        for at in 0..bytes.len() as u64 * 8 {
            disk.flip(PATH, at / 8, &[1 << (at % 8)]).unwrap();
            match StoredIdentity::load(&disk) {
                Ok(loaded) => panic!("bit {at}: {loaded:?}"),
                Err(error) => assert!(error.to_string().contains("restore node.toml"), "{error}"),
            }
            disk.flip(PATH, at / 8, &[1 << (at % 8)]).unwrap();
        }
        for len in 1..bytes.len() as u64 {
            let disk = disk.cut(quire_fake_disk::PowerCut::Keep);
            disk.truncate(PATH, len).unwrap();
            assert!(StoredIdentity::load(&disk).is_err(), "{len} bytes");
        }
    }

    /// Checks the text of `node.toml` against docs/format.md. Also checks that a file without a
    /// checksum, from an earlier build, can be read.
    #[test]
    fn the_text_is_the_documented_one() {
        let disk = FakeDisk::new();
        let mut identity = StoredIdentity::new(7, "a:1").in_cluster(0x1f);
        identity.joined = true;
        identity.store(&disk).unwrap();
        let text = "# Written by the node, with a checksum. It ties this directory to one node of one \
                    cluster.\nformat = 1\nid = 7\ncluster = \"000000000000001f\"\naddress = \"a:1\"\n\
                    joined = true\n";
        let sum = crc32c::crc32c(text.as_bytes());
        let expected = format!("{text}# checksum = {sum:08x}\n");
        assert_eq!(String::from_utf8(disk.bytes(PATH).unwrap()).unwrap(), expected);
        let earlier = text.replace(", with a checksum", "");
        quire_disk::replace(&disk, PATH, earlier.as_bytes()).unwrap();
        assert_eq!(StoredIdentity::load(&disk).unwrap(), Some(identity));
    }
}
