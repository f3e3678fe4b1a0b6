//! Retries. A `call` sends its request (`op`) until it succeeds or `attempt` forbids a repeat.

pub(crate) mod attempt;
pub(crate) mod call;
pub(crate) mod op;
pub(crate) mod request_id;
mod tombstone;
