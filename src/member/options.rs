//! Settings of a member. The node fills them in from its configuration.

use std::time::Duration;

#[derive(Clone, Debug)]
pub struct MemberOptions {
    /// Longest wait for the write slot.
    pub busy_timeout: Duration,
    /// Longest time that an idle transaction may keep other writers waiting. After this time the
    /// node rolls the transaction back.
    pub idle_writer_max: Duration,
    /// Longest total time that a transaction, idle or not, may keep other writers waiting. After
    /// this time the node rolls the transaction back.
    pub transaction_max: Duration,
    pub statement_max: Option<Duration>,
    /// Time without progress after which an unfinished import is removed.
    pub import_idle_max: Duration,
    pub databases_max: usize,
    /// Limit of the pending transactions of a database.
    pub run_ahead_transactions_max: usize,
    /// Limit of the bytes of a database's pending transactions.
    pub run_ahead_bytes_max: usize,
    pub transaction_bytes_max: u64,
    /// Length of the leader's lease after a quorum's last answer. The allowed clock drift is
    /// already subtracted.
    pub lease: Duration,
    /// Longest wait for a commit, or for a quorum to confirm the leadership. If a commit takes
    /// longer, its outcome is unknown.
    pub commit_timeout: Duration,
    pub roles: RoleOptions,
    /// Number of the failure domain. Nodes with the same number can fail together.
    pub failure_domain: u64,
    /// Weight for the choice of voters. Lower weights are preferred.
    pub weight: u64,
}

#[derive(Clone, Debug)]
pub struct RoleOptions {
    /// True if the leader changes the members' roles automatically.
    pub automatic: bool,
    pub targets: Targets,
    /// Time without an answer after which a member counts as offline.
    pub offline_after: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Targets {
    /// Number of voters, which is odd.
    pub voters: usize,
    pub standbys: usize,
}
