//! Commands for users, tokens and certificates.

pub(super) mod cert;
pub(super) mod users;
