//! Writes values for terminals, files and SQL, for all commands of `quire`. It is no API for other
//! programs.

pub mod escape;
pub mod literal;
pub mod table;
