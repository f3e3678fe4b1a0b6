//! SQL that the node runs for itself. It uses a member and its sessions as a client does.
//! `tables` defines the tables of the node's own database, and reads and writes them.

pub(crate) mod archives;
pub(crate) mod builds;
pub(crate) mod cluster_info;
pub(crate) mod copies;
pub(crate) mod database_settings;
pub(crate) mod events;
pub(crate) mod foreign_keys_off;
pub(crate) mod gate_commits;
pub(crate) mod lease_reads;
pub(crate) mod losses;
pub(crate) mod origins;
mod recording;
pub(crate) mod replicas;
pub(crate) mod supervisors;
pub(crate) mod tables;
mod unwritten;
