//! The way of a request from a follower to the leader.
//!
//! | file | content |
//! |---|---|
//! | `forward` | a follower passes a request on to the leader |
//! | `repeat`, `attempt` | which requests a follower may send again, and how they run only once |

pub(crate) mod attempt;
pub(crate) mod forward;
pub(crate) mod repeat;
