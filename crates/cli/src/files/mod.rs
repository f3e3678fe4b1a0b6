//! Reads the files that people bring. Nothing here talks to a cluster.
//!
//! | file | content |
//! |---|---|
//! | `input` | a file or a pipe: its compression and its format |
//! | `statements` | the statements of a dump, one at a time |
//! | `column` | the columns of a table, and how a file names them |
//! | `plan` | the user's options, and the result of the first pass over a file of rows |
//! | `remarks` | what the user is told about single values |
//! | `records` | the records of a CSV file |
//! | `layout` | finds its separator, title and header |
//! | `spelling` | numbers and dates as people write them |
//! | `field` | turns a CSV field into a value, and back |
//! | `types` | finds the type and the decimal mark of a CSV column |
//! | `csv`, `json` | the two passes over a file of rows |
//!
//! The first pass checks the whole file and finds its columns. The second returns its rows.
//!
//! *Invariant*: whatever is guessed, skipped or converted is reported. Doubt is an error that names
//! the option that settles it. Memory does not grow with the number of rows.

pub mod column;
pub mod csv;
pub mod field;
pub mod input;
pub mod json;
mod layout;
pub mod plan;
mod records;
pub mod remarks;
mod spelling;
pub mod statements;
mod types;
