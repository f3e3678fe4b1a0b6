//! Tests with real processes. `cluster_tests` limits how many clusters run at a time.

mod bad_input;
mod commands;
mod concurrency;
mod connections;
mod damage;
mod driver;
mod dump;
mod failover;
mod faults;
mod frames;
mod go;
mod harness;
mod large;
mod levels;
mod log_damage;
mod membership;
mod nemeses;
mod once;
mod python;
mod real_input;
mod recover;
mod requests;
mod snapshots;
mod start;
mod up;
mod voters;
