//! Reaches the servers: opens connections, keeps them in a pool, and finds the leader.

pub(crate) mod address;
pub(crate) mod background;
pub(crate) mod connection;
pub(crate) mod leader;
pub(crate) mod members;
mod names;
pub(crate) mod polling;
pub(crate) mod pool;
pub(crate) mod spread;
#[cfg(feature = "tls")]
pub(crate) mod tls;
pub(crate) mod vote;
