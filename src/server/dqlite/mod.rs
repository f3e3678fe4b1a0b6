//! dqlite's protocol, with Quire's extensions. `gateway` reads frames and sends answers. `request`
//! answers each request, with rows from `sink`, pages from `dump`, or an error from `refusal`.

mod cores;
mod dump;
pub(super) mod gateway;
mod members;
mod peek;
mod refusal;
mod request;
mod sink;
mod statements;
