//! Checkers, which verify that Quire kept its consistency guarantees in a test run. They read the
//! run's *history*: all operations of the clients, with their times and answers.
//!
//! A history comes from real processes or from the simulation. The checkers treat both in the same
//! way. Times are nanoseconds on one clock for the whole history. An operation comes before
//! another if it returned before the other was called. Equal times give no order.
//!
//! | checker | operations | verified property |
//! |---|---|---|
//! | [`adya`] | transactions that append to lists and read them | strict serializability |
//! | [`register`] | single reads, writes and swaps | linearizability of each key |
//! | [`bank`] | transfers and reads of all accounts | constant sum; balances match the transfers |
//! | [`set`] | adds and reads of the whole set | linearizability of the set |
//!
//! [`history`] keeps a history in a file, to check it again.
//!
//! *Invariant*: a checker reports no violation if some serial order of the operations *explains*
//! the history: it respects the times and gives the same answers. An operation with an unknown
//! outcome may take effect once at any time after its call, or never.

pub mod adya;
pub mod bank;
mod graph;
pub mod history;
pub mod register;
pub mod set;

use std::fmt;

/// Outcome of an operation, as far as the client knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Outcome {
    /// The operation was executed and has its answer.
    Done,
    /// The operation was not executed and never will be.
    Refused,
    /// The operation may take effect at any time after its call, or never.
    Unknown,
}

/// One operation of a client, with its answer.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Event<Op> {
    /// Number of the client. A client runs one operation at a time. After an operation with an
    /// unknown outcome, its number is not used again.
    pub client: u32,
    pub called: u64,
    /// Time of the answer. Meaningless if the outcome is unknown.
    pub returned: u64,
    pub outcome: Outcome,
    /// Request and answer.
    pub op: Op,
}

impl<Op> Event<Op> {
    /// Returns true when this operation returned before `other` was called, and so comes first.
    pub fn precedes(&self, other: &Event<Op>) -> bool {
        self.outcome == Outcome::Done && self.returned < other.called
    }

    fn heading(&self) -> String {
        let from = seconds(self.called);
        match self.outcome {
            Outcome::Done => {
                format!("client {} [{from} to {}]", self.client, seconds(self.returned))
            }
            Outcome::Refused => format!("client {} [{from}, refused]", self.client),
            Outcome::Unknown => format!("client {} [{from}, outcome unknown]", self.client),
        }
    }
}

impl<Op: fmt::Display> fmt::Display for Event<Op> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.heading(), self.op)
    }
}

/// Formats a time in seconds, to the microsecond.
fn seconds(nanos: u64) -> String {
    format!("{}.{:06} s", nanos / 1_000_000_000, nanos % 1_000_000_000 / 1_000)
}

/// Formats a list for a person. Shows only the end of a long list, and counts the rest.
fn brief(list: &[i64]) -> String {
    const SHOWN_MAX: usize = 12;
    let hidden = list.len().saturating_sub(SHOWN_MAX);
    let shown: Vec<String> = list.iter().skip(hidden).map(i64::to_string).collect();
    match hidden {
        0 => format!("[{}]", shown.join(" ")),
        hidden => format!("[{hidden} more.. {}]", shown.join(" ")),
    }
}

/// One operation on a register, which holds one integer. Each key names a register. All registers
/// start at 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[expect(missing_docs, reason = "the variants tell their fields")]
pub enum RegisterOp {
    /// Reads. `value` is valid only if the operation is done.
    Read {
        key: u32,
        value: i64,
    },
    Write {
        key: u32,
        value: i64,
    },
    /// Sets the register to `to` if it is `from`. Otherwise `swapped` is false.
    Swap {
        key: u32,
        from: i64,
        to: i64,
        swapped: bool,
    },
}

/// A part of a transaction on lists. A transaction is a `Vec` of parts, in order.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[expect(missing_docs, reason = "the variants tell their fields")]
pub enum ListOp {
    /// Appends a value that no other transaction appends to that key.
    Append { key: u32, value: i64 },
    /// Reads the whole list. `list` is valid only if the transaction is done.
    Read { key: u32, list: Vec<i64> },
}

#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[expect(missing_docs, reason = "the variants tell their fields")]
pub enum BankOp {
    /// Moves money in one transaction.
    Transfer { from: u32, to: u32, amount: i64 },
    /// Reads all balances, in the order of the accounts.
    Read { balances: Vec<i64> },
}

#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[expect(missing_docs, reason = "the variants tell their fields")]
pub enum SetOp {
    /// Adds an element. No other operation of the history adds the same element.
    Add {
        element: i64,
    },
    Read {
        elements: Vec<i64>,
    },
}

impl fmt::Display for RegisterOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RegisterOp::Read { key, value } => write!(f, "read register {key}: {value}"),
            RegisterOp::Write { key, value } => write!(f, "write {value} to register {key}"),
            RegisterOp::Swap { key, from, to, swapped } => {
                let did = if *swapped { "did" } else { "did not" };
                write!(f, "swap {from} for {to} in register {key}: {did}")
            }
        }
    }
}

impl fmt::Display for BankOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BankOp::Transfer { from, to, amount } => write!(f, "move {amount} from {from} to {to}"),
            BankOp::Read { balances } => write!(f, "read all balances: {balances:?}"),
        }
    }
}

impl fmt::Display for SetOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SetOp::Add { element } => write!(f, "add {element}"),
            SetOp::Read { elements } => write!(f, "read {}", brief(elements)),
        }
    }
}

/// Description of a violation for a person: the operations that no order explains, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation(pub String);

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Violation {}
