//! The code of the fuzz targets. Each target is a function that takes bytes, and panics if it finds
//! a bug.
//!
//! Each target runs under libFuzzer (`fuzz_targets/`). `tests/allocations` also includes this file,
//! and runs the targets on random inputs with a stable toolchain. A target uses the bytes as test
//! data, or to choose the steps of the test ([`Input`]).
//!
//! *Invariant*: the result of a target depends only on its bytes. A target uses only files that it
//! has created.

pub mod attempt;
pub mod config;
pub mod delta;
pub mod files;
pub mod input;
pub mod peers;
pub mod positions;
pub mod record;
pub mod recovery;
pub mod schema;
pub mod shell;
pub mod snapshot;
pub mod sql;
pub mod supervisor;
pub mod times;
pub mod wire;

pub use input::Input;
