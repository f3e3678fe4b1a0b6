//! Finds the versions that an operator means, among all that a place has.
//!
//! | file | content |
//! |---|---|
//! | `as_of` | a version, a time or `latest` |
//! | `survey` | reads the lines and the facts of a whole place |
//! | `copies` | tells apart the copies of a cluster, after a fork |
//! | `succession` | tells a restored cluster that has replaced a lost one from a second cluster |
//! | `lineage` | which line followed which, and what tells lines apart |
//! | `readings` | finds all versions that a time may mean |
//! | `choice` | picks the one that an operator means |
//! | `clusters`, `plan` | do the same for a whole cluster, and for each of its databases |
//! | `unclear` | the error if the operator must choose |

pub(super) mod as_of;
pub(super) mod choice;
pub(super) mod clusters;
pub(super) mod copies;
pub(super) mod lineage;
pub(super) mod plan;
pub(super) mod readings;
pub(super) mod succession;
pub(super) mod survey;
pub(super) mod unclear;
