//! The rules for clients of all protocols. A [`Client`] is admitted, counted and audited. Its
//! [`ClientSession`] runs its SQL within its role and its limits. `memory` charges requests and
//! results, `records` lists the sessions for operators, and `timing` measures statements.
//! `statistics` has the totals of each statement. `listing` leaves the tables of request ids out of
//! lists of tables. `one_shot` has the rules for a session that ends with its request.
//!
//! *Invariant*: a protocol runs SQL only through a [`ClientSession`].

mod admission;
mod listing;
pub(super) mod memory;
pub(super) mod one_shot;
pub(super) mod records;
mod session;
mod statistics;
mod timing;

pub(super) use admission::{Client, ClientError, Protocol};
pub(super) use session::{
    BY_OPERATOR, ClientRequestId, ClientSession, ReplicaChoice, SessionOptions,
};
