//! Traffic between nodes. `network` sends requests through `append` and `calls`, and `peers`
//! answers them. Both sides run on a `connection`. `terms` confirms leadership for reads.

pub(crate) mod append;
pub(crate) mod calls;
pub(crate) mod clusters;
pub mod connection;
mod dialing;
pub(crate) mod listening;
pub mod names;
pub(crate) mod network;
pub(crate) mod pause;
pub(crate) mod peers;
pub(crate) mod terms;
