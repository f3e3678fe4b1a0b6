//! The promises of releases, the manual, and the tools of these tests.

pub mod documented;
pub mod harness;
pub mod packages;
pub mod planted;
pub mod relay;
pub mod releases;
pub mod uses;
