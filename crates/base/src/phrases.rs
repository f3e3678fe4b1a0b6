//! The words in Quire's messages that a program reads. The binary protocol has only a code and a
//! text for an error, so clients, commands and other members recognize some errors by these words.
//! Texts specific to one code are next to that code, in `quire_client::wire::code`.
//!
//! *Invariant*: released programs search for these words, so they never change. Any other wording
//! may change. Code that writes or matches one of them must use the constant.

/// Begins the status of a member that hears no leader or, as the leader, no quorum.
pub const NO_LEADER: &str = "no leader";

/// The leader's answer if a handover was begun, and did not succeed.
pub const TRANSFER_FAILED: &str = "leadership transfer failed";

/// Begins the refusal of a node whose cluster has replaced the caller's. Its address follows.
pub const CLUSTER_ENDED: &str = "wrong cluster: yours has ended, and goes on at ";

/// Part of the error of a concurrent transaction that may succeed on a retry.
pub const CONFLICT: &str = "the transaction was rolled back because another transaction";

/// The refusal of a transaction whose request id a statement has used.
pub const ID_USED_BY_STATEMENT: &str = "this request id was used for a statement";

/// Part of the reason for the end of a transaction that has held the write slot for too long.
pub const WAITED_TOO_LONG: &str = "other sessions waited too long for it";

/// Part of the error of a statement that has reached `limits.memory`, and of its transaction's end.
pub const OUT_OF_MEMORY: &str = "out of memory: clients share limits.memory";

/// Ends the error of a statement that has run for too long.
pub const TOO_SLOW: &str = "(timeouts.statement)";

/// Ends the error of a statement whose transaction has changed too many pages.
pub const TOO_LARGE: &str = "the transaction changes more than limits.transaction_bytes";

/// Ends the error of a statement after its transaction has ended.
pub const ADVICE_ROLLBACK: &str = ": send ROLLBACK first";

/// Begins the error for a missing role, or for SQL that no client may run.
pub const NOT_AUTHORIZED: &str = "not authorized: ";

/// Part of a secure node's refusal of a client without TLS. The client then keeps its token.
pub const PLAIN_TEXT: &str = "refuses plain text";

/// Part of the error for a database that a member cannot read.
pub const DAMAGED: &str = "is damaged";

/// Part of the refusal of an import that would replace a database.
pub const NAME_TAKEN: &str = "exists: choose another name";

/// Part of the refusal of an import that no option overrides.
pub const NAMES_RESERVED: &str = "names that begin with _quire_ are reserved";

/// Advice in the refusal of an import of a damaged file.
pub const ADVICE_RECOVER: &str = ": repair it with `.recover` of sqlite3";

/// Ends the refusal of an import that has failed its check.
pub const ADVICE_NO_CHECK: &str = ", or use --no-check";

/// Begins the error of a backup schedule whose backups succeeded, but whose cleanup failed.
pub const NOT_REMOVED: &str = "old backups cannot be removed";

/// True for the error of a statement that has reached a limit of the node's settings. It would
/// reach that limit again.
pub fn is_limit_error(message: &str) -> bool {
    [OUT_OF_MEMORY, TOO_SLOW, TOO_LARGE].iter().any(|limit| message.contains(limit))
}

/// Returns the message for the failed statement of a batch. The first one has the number 1.
pub fn in_batch(number: u32, why: impl std::fmt::Display) -> String {
    format!("statement {number} of the batch: {why}")
}

/// Returns the number and the reason in a message of [`in_batch`].
pub fn split_batch(message: &str) -> Option<(usize, &str)> {
    let (number, why) = message.strip_prefix("statement ")?.split_once(" of the batch: ")?;
    Some((number.parse().ok()?, why))
}
