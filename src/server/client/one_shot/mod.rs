//! The rules for a session that ends with its request, as most do over HTTP and Hrana. Its client
//! may not know that, and rely on a state that is gone. A statement is *one-shot* if its session
//! ends before another statement has used its effect, such as a `PRAGMA foreign_keys = OFF` that is
//! the whole request.
//!
//! | file | content |
//! |---|---|
//! | `unused` | refuses settings that would end with their request |
//! | `counters` | refuses writes that rely on an earlier request's `last_insert_rowid()` |
//! | `foreign_keys` | refuses writes that rely on an earlier request's `PRAGMA foreign_keys = OFF` |
//! | `late` | on a socket, fails the next write if an answered statement turns out one-shot |
//! | `order` | on a socket, lets writes wait for the one-shot statements before them |

pub(crate) mod counters;
pub(crate) mod foreign_keys;
pub(crate) mod late;
pub(crate) mod order;
pub(crate) mod unused;
