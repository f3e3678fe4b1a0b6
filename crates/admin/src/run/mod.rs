//! Commands that configure and run nodes on this machine.

pub(super) mod config;
pub mod local;
pub mod ports;
pub mod signals;
pub mod up;
