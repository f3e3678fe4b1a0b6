//! Commands that configure, run and measure nodes on this machine, or run a program there.

pub(crate) mod bench;
pub(super) mod config;
pub mod local;
pub mod ports;
pub mod signals;
pub mod supervisor;
pub mod up;
