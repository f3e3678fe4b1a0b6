//! Consensus keeps each acknowledged row through kills, pauses and damaged logs.

pub mod failover;
pub mod faults;
pub mod frozen;
pub mod log_damage;
pub mod nemeses;
pub mod snapshots;
