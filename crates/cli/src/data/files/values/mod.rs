//! Numbers, dates and booleans as people write them, in CSV and in the texts of JSON.
//!
//! | file | content |
//! |---|---|
//! | `spelling` | numbers and dates as people write them |
//! | `dates` | rewrites dates by the user's forms |
//! | `date_forms` | proposes the forms that fit the dates of a column |
//! | `booleans` | the user's words for true and false |
//! | `doubts` | finds values with a second reading, by their whole column |
//! | `cures` | the options that would read the values of a warning |

pub mod booleans;
pub(super) mod cures;
mod date_forms;
pub(super) mod dates;
pub(super) mod doubts;
pub(crate) mod spelling;
