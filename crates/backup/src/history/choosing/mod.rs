//! Finds the versions that an operator means, among all that a destination has.
//!
//! Each file uses only those above it.
//!
//! | file | content |
//! |---|---|
//! | `as_of` | a version, a time or `latest` |
//! | `lineage` | which timeline followed which, and what tells timelines apart |
//! | `unclear` | the error if the operator must choose |
//! | `readings` | finds all versions that a time may mean |
//! | `choice` | picks the one that an operator means |
//! | `survey` | the timelines and the manifests of a whole destination |
//! | `copies` | tells apart the copies of a cluster, after a fork |
//! | `succession` | tells a restored cluster that has replaced a lost one from a second cluster |
//! | `scan` | reads a survey |
//! | `clusters` | picks the cluster that an operator means |
//! | `plan` | picks a version for each database of that cluster |

pub(super) mod as_of;
pub(super) mod choice;
pub(super) mod clusters;
pub(super) mod copies;
pub(super) mod lineage;
pub(super) mod plan;
pub(super) mod readings;
mod scan;
pub(super) mod succession;
pub(super) mod survey;
pub(super) mod unclear;
