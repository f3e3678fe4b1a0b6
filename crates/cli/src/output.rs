//! Writes values for terminals, files and SQL, for all commands.

pub mod escape;
pub(crate) mod float;
pub mod literal;
pub mod table;
pub mod watched;
