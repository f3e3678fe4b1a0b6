//! Hrana 1 to 3 in JSON: the protocol of libSQL's clients and of the ORMs on them. A *stream* is a
//! session that lives through several requests. Streams run on the leader.
//!
//! | file | content |
//! |---|---|
//! | `messages` | the requests |
//! | `streams` | batons, and the streams that wait for their next request |
//! | `carried` | the state in a baton, with which a new stream replaces one that is gone |
//! | `dialect` | libSQL's own SQL |
//! | `run` | executes the requests, and writes the answers |
//! | `repeat` | which requests a follower may send again |
//! | `keys` | the header `Idempotency-Key` |
//! | `relayed` | tracks the transactions that run through a follower |
//! | `requests` | the routes over HTTP |
//! | `socket` | the WebSocket |

mod carried;
mod dialect;
mod keys;
mod messages;
mod relayed;
mod repeat;
mod requests;
mod run;
mod socket;
mod streams;

pub(super) use messages::BASE64;
pub(super) use requests::{cursor, pipeline, single};
pub(super) use socket::upgrade;
pub(super) use streams::Streams;
