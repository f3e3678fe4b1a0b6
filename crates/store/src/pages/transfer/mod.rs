//! Copies databases to another member. The sender reads a `view`. The receiver takes the `claim`,
//! collects the pages in `incoming`, and `install` replaces its databases with them. Databases that
//! it already has are `kept`.

pub(super) mod claim;
pub(super) mod incoming;
pub(super) mod install;
mod kept;
pub(super) mod view;
