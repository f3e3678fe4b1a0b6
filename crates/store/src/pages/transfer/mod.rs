//! Copies databases to another member. The sender reads a `view`. The receiver collects the pages
//! in `incoming`, and `install` replaces its databases with them.

pub(super) mod incoming;
pub(super) mod install;
pub(super) mod view;
