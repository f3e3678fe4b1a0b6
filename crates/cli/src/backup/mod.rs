//! Commands for backups, continuous archives and restores.

pub(crate) mod backups;
mod brief;
pub mod history;
pub mod keys;
pub(crate) mod restore;
mod room;
pub(crate) mod statuses;
