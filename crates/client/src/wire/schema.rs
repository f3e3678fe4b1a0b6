//! Encoding of the response SchemaOk, which reports the state of a node's schema gate.
//!
//! *Invariant*: this module does no I/O; `read` returns what `put` wrote.

use bytes::{BufMut, BytesMut};

use super::error::WireError;
use super::field::{Fields, len_u64, put_text};
use crate::types::value::Text;

/// Row of the table `quire_nodes`, in the response SchemaOk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchemaNode {
    /// Id of the node.
    pub id: u64,
    /// Name of the node.
    pub name: Text,
    /// Address of the node.
    pub address: Text,
    /// Number of schema updates in the node's program.
    pub schema: u64,
    /// Number of API extensions in the node's program.
    pub api_extensions: u64,
    /// Status: Online, Offline, Blocked, Broken, Needs upgrade, Migrating, Failed or Pending.
    pub status: Text,
    /// Status as a phrase for operators.
    pub message: Text,
}

/// State of a node's schema gate: the body of the response SchemaOk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchemaStatus {
    /// Id of the node that answers.
    pub node: u64,
    /// Name of the database that holds the table `quire_nodes`.
    pub database: Text,
    /// Number of schema updates in the answering node's program.
    pub schema: u64,
    /// Number of API extensions in the answering node's program.
    pub api_extensions: u64,
    /// State of the gate, as a sentence.
    pub gate: Text,
    /// 1 when the gate is open, so that clients may use the node; else 0.
    pub open: u64,
    /// Rows of the table `quire_nodes`, as read from the leader.
    pub nodes: Vec<SchemaNode>,
    /// Reason why `quire_nodes` could not be read. Empty if the read succeeded.
    pub trouble: Text,
}

pub(super) fn put(out: &mut BytesMut, status: &SchemaStatus) {
    out.put_u64_le(status.node);
    put_text(out, status.database.as_bytes());
    out.put_u64_le(status.schema);
    out.put_u64_le(status.api_extensions);
    put_text(out, status.gate.as_bytes());
    out.put_u64_le(status.open);
    out.put_u64_le(len_u64(status.nodes.len()));
    for node in &status.nodes {
        out.put_u64_le(node.id);
        put_text(out, node.name.as_bytes());
        put_text(out, node.address.as_bytes());
        out.put_u64_le(node.schema);
        out.put_u64_le(node.api_extensions);
        put_text(out, node.status.as_bytes());
        put_text(out, node.message.as_bytes());
    }
    put_text(out, status.trouble.as_bytes());
}

pub(super) fn read(reader: &mut Fields<'_>) -> Result<SchemaStatus, WireError> {
    Ok(SchemaStatus {
        node: reader.u64("a node id")?,
        database: reader.text("a database name")?.into(),
        schema: reader.u64("a count of updates")?,
        api_extensions: reader.u64("a count of extensions")?,
        gate: reader.text("a text")?.into(),
        open: reader.u64("a flag")?,
        nodes: reader.list("a count of nodes", |reader| {
            Ok(SchemaNode {
                id: reader.u64("a node id")?,
                name: reader.text("a name")?.into(),
                address: reader.text("an address")?.into(),
                schema: reader.u64("a count of updates")?,
                api_extensions: reader.u64("a count of extensions")?,
                status: reader.text("a text")?.into(),
                message: reader.text("a text")?.into(),
            })
        })?,
        trouble: reader.text("a text")?.into(),
    })
}
