//! Forwarding of requests from a follower to the leader.
//!
//! | file | content |
//! |---|---|
//! | `forward` | a follower passes a request on to the leader |
//! | `repeat`, `attempt` | which requests a follower may send again, and how they run only once |
//! | `transactions` | the open transactions that run through a follower |

pub(crate) mod attempt;
pub(crate) mod forward;
pub(crate) mod repeat;
pub(crate) mod transactions;
