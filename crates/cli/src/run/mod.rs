//! Commands that configure, run and measure nodes on this machine.

pub(crate) mod bench;
pub(super) mod config;
pub mod local;
pub mod ports;
pub mod signals;
pub mod up;
