//! Faults of this member and its peers.
//!
//! | module | content |
//! |---|---|
//! | `diagnosis` | why the member does not serve |
//! | `contacts` | what the other members answer to pings |
//! | `outage` | whether a rolling upgrade may continue without a leader |
//! | `commits` | why a leader commits nothing |
//! | `lag` | how far the copy is behind |
//! | `reach` | acts if the others cannot dial this member |
//! | `stalls` | acts on disks that hang |
//! | `repair` | restores a damaged copy |
//! | `builds` | tracks the members whose SQLite cannot capture changes |

pub(super) mod builds;
mod commits;
pub(super) mod contacts;
pub(crate) mod diagnosis;
mod lag;
pub(super) mod outage;
pub(super) mod reach;
pub(super) mod repair;
pub(super) mod stalls;
