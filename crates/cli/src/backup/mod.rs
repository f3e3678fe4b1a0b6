//! Commands for backups, continuous archives and restores.

pub(crate) mod backups;
pub mod history;
mod identity;
pub mod keys;
pub(crate) mod restore;
pub(crate) mod statuses;
