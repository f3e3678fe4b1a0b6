//! Commands that configure and run nodes on this machine.

pub(super) mod config;
pub(super) mod local;
pub(super) mod ports;
pub mod signals;
pub(super) mod up;
