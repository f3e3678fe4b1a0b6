//! What the rules for a client's SQL say about one action of a statement.

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ActionVerdict {
    Allow,
    /// The statement runs without effect.
    Ignore,
    /// The statement needs an unshared connection. If `pins` is true, the session keeps that
    /// connection even after the transaction ends.
    NeedsOwnConnection {
        pins: bool,
    },
    Deny(String),
}
