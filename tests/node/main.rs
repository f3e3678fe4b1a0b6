//! Nodes and their stores in one process, most of them on fake disks. Also checks the sources and
//! the documents.

mod checkpoint_cuts;
mod checkpoints;
#[path = "../common/mod.rs"]
mod common;
mod docs;
mod in_memory;
mod large_files;
mod layering;
mod once;
mod planted;
mod power_cuts;
mod random;
mod refusals;
mod replays;
mod rewind;
mod schema_gate;
mod scripts;
mod semantics;
mod statements;
#[path = "../common/tier.rs"]
mod tier;
#[path = "../common/trio.rs"]
mod trio;
