//! The state that concurrent transactions (`BEGIN CONCURRENT`) need to detect conflicts.
//!
//! | file | content |
//! |---|---|
//! | `footprint` | how a statement uses each table |
//! | `recent` | how the holders of the write slot have used tables and rows |
//! | `rowids` | gives out new rowids, so that no two transactions take the same |
//! | `reporter` | tells `rowids` what one connection writes and reads |
//! | `insert` | writes those rowids into the text of an INSERT |
//! | `loaded` | the pages that a query has read, so that a replay can skip it |

pub(super) mod footprint;
pub(super) mod insert;
pub(super) mod loaded;
pub(super) mod recent;
pub(super) mod reporter;
pub(super) mod rowids;
