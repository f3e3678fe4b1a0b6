//! Reads the files of an import, and writes those of an export. Nothing here uses a cluster.
//!
//! | file | content |
//! |---|---|
//! | `input` | a file or a pipe: its compression and its format |
//! | `stamp` | notices that the file has changed meanwhile |
//! | `statements` | the statements of a dump, one at a time |
//! | `column` | the columns of a table, and how a file names them |
//! | `plan` | the user's options, and the result of the first pass over a file of rows |
//! | `remarks` | the notes and the refusals, with the options that resolve them |
//! | `field`, `values` | one field; numbers, dates and booleans as people write them |
//! | `survey`, `amounts` | infers a column's possible readings; statistics of its numbers |
//! | `choice`, `reading` | chooses one of them; turns the fields into values |
//! | `dialects` | backslash escapes, and `NaN` in JSON |
//! | `objects`, `wrapper` | the rows of a JSON file; the key that has them |
//! | `csv`, `json` | the two passes over a file of rows |
//!
//! The first pass checks the whole file and finds its columns. The second returns its rows. A
//! *reading* is one interpretation of a column's texts, such as numbers with a decimal comma, or
//! dates in the format `%d/%m/%Y`. A *refusal* stops the import until the user gives an option.
//!
//! *Invariant*: the first pass finds each refusal, and refuses only broken or ambiguous files.
//! Whatever is skipped or converted is reported. Memory has a bound for any number of rows.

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
