//! Reads the files that people bring. Nothing here talks to a cluster.
//!
//! | file | content |
//! |---|---|
//! | `input` | a file or a pipe: its compression and its format |
//! | `stamp` | notices that the file has changed meanwhile |
//! | `statements` | the statements of a dump, one at a time |
//! | `column` | the columns of a table, and how a file names them |
//! | `plan` | the user's options, and the result of the first pass over a file of rows |
//! | `remarks` | the notes and warnings, with the options that settle them |
//! | `values` | numbers, dates and booleans as people write them |
//! | `dialects` | backslash escapes, and `NaN` in JSON |
//! | `field` | turns a CSV field into a value, and back |
//! | `objects` | the rows of a JSON file |
//! | `csv`, `json` | the two passes over a file of rows |
//!
//! The first pass checks the whole file and finds its columns. The second returns its rows.
//!
//! *Invariant*: whatever is guessed, skipped or converted is reported. Doubt is a warning or an
//! error that names the option that settles it. Memory has a bound for any number of rows.

pub mod column;
pub mod csv;
pub mod dialects;
pub mod field;
pub mod input;
pub mod json;
mod objects;
pub mod plan;
pub mod remarks;
pub mod stamp;
pub mod statements;
pub mod values;
