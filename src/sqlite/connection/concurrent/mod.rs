//! A connection's part in a concurrent transaction: it records the statements, and runs them again
//! at the COMMIT.
//!
//! | file | content |
//! |---|---|
//! | `transcript` | records the statements, with their inputs and answers |
//! | `answer_hash` | hashes an answer |
//! | `numbering`, `targets` | give the rows of an INSERT their rowids |
//! | `order` | finds the transactions for which the order of rowids matters |
//! | `replay` | runs a transcript again at head |

pub(super) mod answer_hash;
pub(super) mod numbering;
pub(super) mod order;
pub(super) mod replay;
pub(super) mod targets;
pub(super) mod transcript;
