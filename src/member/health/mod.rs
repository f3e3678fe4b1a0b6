//! Faults of this member and its peers. `diagnosis` says why the member does not serve, and `commits`
//! why a leader commits nothing. `repair` restores a damaged copy, `stalls` acts on disks that hang,
//! and `builds` tracks the members that cannot record changes.

pub(super) mod builds;
mod commits;
pub(crate) mod diagnosis;
pub(super) mod repair;
pub(super) mod stalls;
