//! Commands for users, tokens and access control.

pub mod users;
