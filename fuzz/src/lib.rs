//! Bodies of the fuzz targets: functions of bytes that panic if something is wrong.
//!
//! Each runs under libFuzzer (`fuzz_targets/`). On a stable toolchain, proptest runs it on a few
//! inputs. `tests/allocations` includes this file. The bytes are the test data, or choose the steps
//! of the test ([`Input`]).
//!
//! *Invariant*: a body depends only on its bytes. It uses no files except its own.

pub mod config;
pub mod delta;
pub mod input;
pub mod peers;
pub mod record;
pub mod recovery;
pub mod schema;
pub mod snapshot;
pub mod sql;
pub mod wire;

pub use input::Input;
