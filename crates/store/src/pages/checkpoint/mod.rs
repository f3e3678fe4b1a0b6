//! Steps of a checkpoint: `fold` copies applied pages into a base file, `record` stores the
//! versions of all base files, and `moves` renames and removes files.

pub(super) mod fold;
pub(super) mod moves;
pub(super) mod record;
