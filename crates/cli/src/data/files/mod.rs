//! Reads the files that people bring. Nothing here talks to a cluster.
//!
//! | file | content |
//! |---|---|
//! | `input` | a file or a pipe: its compression and its format |
//! | `stamp` | notices that the file has changed meanwhile |
//! | `statements` | the statements of a dump, one at a time |
//! | `column` | the columns of a table, and how a file names them |
//! | `plan` | the user's options, and the result of the first pass over a file of rows |
//! | `remarks` | the notes and the refusals, with the options that settle them |
//! | `field`, `values` | one field; numbers, dates and booleans as people write them |
//! | `survey`, `amounts` | the readings that fit a column; what its numbers show together |
//! | `choice`, `reading` | chooses one of them; turns the fields into values |
//! | `dialects` | backslash escapes, and `NaN` in JSON |
//! | `objects`, `wrapper` | the rows of a JSON file; the key that has them |
//! | `csv`, `json` | the two passes over a file of rows |
//!
//! The first pass checks the whole file and finds its columns. The second returns its rows. A
//! *reading* is one way to turn a column's texts into values, such as numbers with a decimal comma,
//! or dates of the form `%d/%m/%Y`. A *refusal* stops the import until an option settles it.
//!
//! *Invariant*: the first pass finds each refusal, and each is of a file that is broken or has two
//! readings. Whatever is skipped or converted is reported. Memory has a bound for any number of
//! rows.

mod amounts;
mod choice;
pub mod column;
pub mod csv;
pub mod dialects;
mod field;
pub mod input;
pub mod json;
mod objects;
pub mod plan;
mod reading;
pub mod remarks;
pub mod stamp;
pub mod statements;
mod survey;
pub mod values;
mod wrapper;
