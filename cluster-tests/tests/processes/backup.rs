//! Backups, continuous archives, restores and dumps.

pub mod backups;
pub mod dump;
pub mod history;
pub mod restores;
