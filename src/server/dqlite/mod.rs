//! dqlite's protocol, with Quire's extensions. `gateway` reads frames and sends answers. `request`
//! answers each request, with rows from `sink`, pages from `dump`, or an error from `refusal`.

mod cores;
mod dump;
pub(super) mod gateway;
mod members;
mod peek;
pub(super) mod refusal;
mod request;
pub(super) mod sink;
mod statements;
mod status;
