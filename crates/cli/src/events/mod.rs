//! Commands for the event logs of an application, and for what is built on them.

mod checkpoints;
pub mod erasures;
pub(crate) mod leases;
pub(crate) mod logs;
pub(crate) mod projections;
pub(crate) mod restored;
