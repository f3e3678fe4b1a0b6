//! Tests of several parts together: transfers over pipes, the storage test suite, and clusters in
//! this process.

mod adapted;
mod cluster;
mod forgotten;
mod parts;
mod suite;
mod toy;
mod wires;
