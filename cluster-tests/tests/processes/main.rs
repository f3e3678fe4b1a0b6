//! Tests with real processes, grouped as the source is. `cluster_tests` limits how many clusters
//! run at a time.

mod backup;
mod cli;
mod clients;
mod member;
mod node;
mod project;
mod protocols;
mod raft;
mod sqlite;
mod supervisor;
mod tenants;
