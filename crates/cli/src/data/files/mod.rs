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
//! | `cures` | the options that would read the values of a warning |
//! | `records` | the records of a CSV file |
//! | `layout` | finds its separator, title and header |
//! | `header` | which field fills which column |
//! | `spelling` | numbers and dates as people write them |
//! | `dates` | rewrites dates by the user's forms |
//! | `date_forms` | proposes the forms that fit the dates of a column |
//! | `booleans` | the user's words for true and false |
//! | `dialects` | backslash escapes, and `NaN` in JSON |
//! | `field` | turns a CSV field into a value, and back |
//! | `types` | finds the type and the decimal mark of a CSV column |
//! | `doubts` | finds values with a second reading, by their whole column |
//! | `table` | the rows of data in a CSV file |
//! | `skipped` | the lines that `--skip-first` and `--skip-last` leave out |
//! | `totals` | notices a last row of totals |
//! | `objects` | the rows of a JSON file |
//! | `csv`, `json` | the two passes over a file of rows |
//!
//! The first pass checks the whole file and finds its columns. The second returns its rows.
//!
//! *Invariant*: whatever is guessed, skipped or converted is reported. Doubt is a warning or an
//! error that names the option that settles it. Memory has a bound for any number of rows.

pub mod booleans;
pub mod column;
pub mod csv;
mod cures;
mod date_forms;
mod dates;
pub mod dialects;
mod doubts;
pub mod field;
mod header;
pub mod input;
pub mod json;
mod layout;
mod objects;
pub mod plan;
mod records;
pub mod remarks;
mod skipped;
pub(crate) mod spelling;
pub mod stamp;
pub mod statements;
mod table;
mod totals;
mod types;
