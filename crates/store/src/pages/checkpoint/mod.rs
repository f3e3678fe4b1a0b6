//! Steps of a checkpoint: `database` copies applied pages into one base file, `record` stores the
//! versions of all base files, and `moves` renames and removes files.

pub(super) mod database;
pub(super) mod moves;
pub(super) mod record;
