//! `libdqlite.so.0`: a node inside a *host program*, such as LXD, behind dqlite's C interface.
//! `include/dqlite.h` describes each function, and docs/libdqlite.md the whole.
//!
//! *Invariant*: no panic leaves a function. Loading the library starts no thread, and it sets no
//! signal handler. Only `ffi` and `signals` have unsafe code.

mod bind;
mod connect;
mod failure;
mod ffi;
mod handle;
mod parked;
mod running;
mod signals;
