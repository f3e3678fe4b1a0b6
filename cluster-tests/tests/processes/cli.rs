//! The commands of `quire` that no other group covers.

pub mod commands;
pub mod import;
pub mod migrate;
pub mod real_input;
pub mod up;
