//! The life of a node: its start, its upgrades, its recovery, and what its operator is told.

pub mod alerts;
pub mod containers;
pub mod copies;
pub mod drills;
pub mod embedded;
pub mod image;
pub mod kubernetes;
pub mod moves;
pub mod operating;
pub mod outdated;
pub mod recover;
pub mod start;
pub mod strangers;
pub mod upgrade;
