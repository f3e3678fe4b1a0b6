//! Faults of this member and its peers. `diagnosis` says why the member does not serve, `repair`
//! restores a damaged copy, and `builds` tracks the members that cannot record changes.

pub(super) mod builds;
pub(crate) mod diagnosis;
pub(super) mod repair;
