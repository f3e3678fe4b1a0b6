//! All that a client can do around a fault. To try another statement, add a row to [`SCRIPTS`].

use std::fmt;
use std::ops::Range;

pub const SETUP: [&str; 5] = [
    "CREATE TABLE r(v, n)",
    "INSERT INTO r VALUES('old', 0)",
    "CREATE TABLE u(k INTEGER PRIMARY KEY)",
    "INSERT INTO u VALUES(1), (7)",
    "CREATE TABLE own(x)",
];

/// Stands in a statement for the point at which the node can learn of the fault. Its value is 1.
const MOMENT: &str = "{moment}";

// The changes of the other client.
const UPDATE: &str = "UPDATE r SET v = 'new'";
const INDEX: &str = "CREATE INDEX i ON r(v)";
const RENAME: &str = "ALTER TABLE r RENAME COLUMN n TO m";
const CREATE: &str = "CREATE TABLE added(x)";

// Statements whose answers show no change.
const READ: &str = "SELECT k FROM u WHERE {moment} AND k < 0";
const NO_TABLE: &str = "SELECT 1 WHERE 0";
const NOT_PREPARED: &str = "SELECT * FROM missing";
const WRITE: &str = "INSERT INTO own VALUES({moment})";
pub const DUPLICATE: &str = "INSERT INTO u VALUES(7 * {moment})";

const SELECT: &str = "SELECT v FROM r WHERE {moment} AND v = 'new'";

/// Marks a statement that is only prepared.
const PREPARE: &str = "PREPARE ";

/// Stands for a whole transaction before the one that is tried.
const EARLIER: &str = "EARLIER";

/// The other client's change, and the statements of a transaction.
const SCRIPTS: &[(&str, &[&str])] = &[
    // Rows.
    (UPDATE, &[SELECT, "COMMIT"]),
    (UPDATE, &[NOT_PREPARED, SELECT, "ROLLBACK"]),
    (UPDATE, &[NO_TABLE, SELECT, "COMMIT"]),
    (UPDATE, &["SAVEPOINT inner", SELECT, "ROLLBACK"]),
    (UPDATE, &[READ, SELECT, WRITE, "COMMIT"]),
    (UPDATE, &[EARLIER, SELECT, "COMMIT"]),
    (UPDATE, &[SELECT, DUPLICATE, "ROLLBACK"]),
    (UPDATE, &[SELECT, DUPLICATE]),
    // Counts, and writes that change nothing on top of the other client's.
    (UPDATE, &["UPDATE r SET n = 1 WHERE {moment} AND v = 'new'", "COMMIT"]),
    (UPDATE, &["UPDATE r SET v = 'new' WHERE {moment}", "COMMIT"]),
    (CREATE, &["CREATE TABLE IF NOT EXISTS added(x)", "COMMIT"]),
    // Errors of a running statement.
    (UPDATE, &["SELECT json_extract('{}', v) FROM r WHERE {moment}", DUPLICATE, "ROLLBACK"]),
    ("DELETE FROM u WHERE k = 1", &["INSERT INTO u VALUES({moment})", "ROLLBACK"]),
    ("INSERT INTO u VALUES(2)", &["INSERT INTO u VALUES(2 * {moment})", "COMMIT"]),
    // Answers from the schema.
    (INDEX, &[INDEX, "ROLLBACK"]),
    (RENAME, &["ALTER TABLE r ADD COLUMN n", "COMMIT"]),
    (CREATE, &["SELECT * FROM added", "COMMIT"]),
    (CREATE, &["PRAGMA user_version", "SELECT missing FROM added", "ROLLBACK"]),
    (INDEX, &["EXPLAIN QUERY PLAN SELECT * FROM r WHERE v = 1", "ROLLBACK"]),
    (RENAME, &["PRAGMA table_info(r)", "COMMIT"]),
    (RENAME, &["PREPARE SELECT * FROM r", "ROLLBACK"]),
    (RENAME, &["PREPARE UPDATE r SET n = 1", "COMMIT"]),
    (CREATE, &[READ, "PREPARE SELECT * FROM added", "COMMIT"]),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Dqlite,
    /// `POST /db/NAME/query`, where each request is a transaction.
    Query,
    Pipeline,
    Cursor,
    WebSocket,
}

/// How the steps after the fault are sent. Those before it are sent one by one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendMode {
    OneByOne,
    /// As one script or batch.
    Whole,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionStart {
    /// Each statement is a transaction of its own.
    None,
    Plain,
    Immediate,
    Concurrent,
    Savepoint,
    /// A plain BEGIN with a request id, as our clients send it.
    WithId,
}

/// The SQLite connection that the client's statements get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Connection {
    New,
    /// From a pool, with a cached schema.
    Used,
    /// Like `Used`, in a database with lease reads.
    Leased,
    /// The session keeps one, because it has a temporary table.
    Kept,
}

#[derive(Clone, Debug)]
pub struct Step {
    pub sql: String,
    pub is_only_prepared: bool,
    pub has_request_id: bool,
}

impl Step {
    pub fn of(text: &str) -> Step {
        Step {
            sql: text.strip_prefix(PREPARE).unwrap_or(text).to_owned(),
            is_only_prepared: text.starts_with(PREPARE),
            has_request_id: false,
        }
    }

    /// Returns the step with a call of `inside`, or with its value.
    pub fn with_moment(&self, expression: &str) -> Step {
        Step { sql: self.sql.replace(MOMENT, expression), ..self.clone() }
    }

    pub fn returns_rows(&self) -> bool {
        ["SELECT", "EXPLAIN", "PRAGMA"].iter().any(|word| self.sql.starts_with(word))
    }

    /// True for a statement that takes a snapshot, if its transaction has none yet.
    pub fn reads_database(&self) -> bool {
        !self.is_control() && ![NO_TABLE, NOT_PREPARED].contains(&self.sql.as_str())
    }

    pub fn is_control(&self) -> bool {
        quire_base::sql::control(&self.sql).is_some()
    }
}

#[derive(Clone, Debug)]
pub struct Case {
    pub protocol: Protocol,
    pub sending: SendMode,
    pub begin: TransactionStart,
    pub connection: Connection,
    pub change: &'static str,
    pub steps: Vec<Step>,
    /// The step before which the fault begins.
    pub moment: usize,
    /// The step inside which the node rewinds. Otherwise it does so when it finds itself cut off.
    pub inside: Option<usize>,
}

impl Case {
    pub fn has_transaction(&self) -> bool {
        self.begin != TransactionStart::None || self.protocol == Protocol::Query
    }

    /// Returns steps as the case `number` sends them.
    pub fn steps_to_send(&self, range: Range<usize>, number: usize) -> Vec<Step> {
        let call = format!("{}({number})", super::inside::FUNCTION);
        let expression = |at| if self.inside == Some(at) { call.as_str() } else { "1" };
        range.map(|at| self.steps[at].with_moment(expression(at))).collect()
    }

    /// False if the protocol has no way to say this.
    fn is_possible(&self) -> bool {
        let whole = if self.sending == SendMode::Whole { &self.steps[self.moment..] } else { &[] };
        if whole.iter().any(|step| step.is_only_prepared || step.has_request_id) {
            return false;
        }
        match self.protocol {
            // A script has no place for rows, and these two always have some.
            Protocol::Dqlite => !whole
                .iter()
                .any(|it| it.sql.starts_with("EXPLAIN") || it.sql.starts_with("PRAGMA")),
            Protocol::Query => {
                (self.begin, self.moment) == (TransactionStart::None, 0)
                    && self.connection != Connection::Kept
                    && !self.steps.iter().any(Step::is_control)
            }
            _ => self.begin != TransactionStart::WithId,
        }
    }

    /// Returns this case with each moment.
    fn at_each_moment(&self) -> Vec<Case> {
        let mut cases = Vec::new();
        for moment in 0..self.steps.len() {
            cases.push(Case { moment, ..self.clone() });
            // A replay runs the statements before the fault again.
            let first = if self.begin == TransactionStart::Concurrent { 0 } else { moment };
            let running =
                (first..self.steps.len()).filter(|at| self.steps[*at].sql.contains(MOMENT));
            cases.extend(running.map(|at| Case { moment, inside: Some(at), ..self.clone() }));
        }
        cases
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Case { protocol, sending, begin, connection, change, .. } = self;
        write!(f, "{protocol:?}, {sending:?}, {begin:?}, {connection:?}:")?;
        for (at, step) in self.steps.iter().enumerate() {
            if at == self.moment {
                write!(f, " <another client: {change}>")?;
            }
            let prepare = if step.is_only_prepared { PREPARE } else { "" };
            let moment = if self.inside == Some(at) { "<rewind>" } else { "1" };
            write!(f, " {prepare}{};", step.with_moment(moment).sql)?;
        }
        Ok(())
    }
}

/// Returns the steps of `script` in a transaction that begins in this way.
fn steps_of(begin: TransactionStart, script: &[&str]) -> Vec<Step> {
    let (earlier, script) = match script {
        [EARLIER, later @ ..] => (&["BEGIN", READ, "COMMIT"][..], later),
        _ => (&[][..], script),
    };
    let mut steps: Vec<Step> = earlier.iter().copied().map(Step::of).collect();
    let opening = match begin {
        TransactionStart::None => {
            steps.extend(script.iter().copied().map(Step::of).filter(|step| !step.is_control()));
            return steps;
        }
        TransactionStart::Plain | TransactionStart::WithId => "BEGIN",
        TransactionStart::Immediate => "BEGIN IMMEDIATE",
        TransactionStart::Concurrent => "BEGIN CONCURRENT",
        TransactionStart::Savepoint => "SAVEPOINT outer_one",
    };
    steps.push(Step { has_request_id: begin == TransactionStart::WithId, ..Step::of(opening) });
    steps.extend(script.iter().map(|sql| match (begin, *sql) {
        (TransactionStart::Savepoint, "COMMIT") => Step::of("RELEASE outer_one"),
        _ => Step::of(sql),
    }));
    steps
}

pub fn cases() -> Vec<Case> {
    use {Connection::*, Protocol::*, SendMode::*, TransactionStart::*};
    let carriers = [
        (Dqlite, OneByOne),
        (Dqlite, Whole),
        (Query, Whole),
        (Pipeline, OneByOne),
        (Pipeline, Whole),
        (Cursor, Whole),
        (WebSocket, OneByOne),
        (WebSocket, Whole),
    ];

    let mut cases = Vec::new();
    for (protocol, sending) in carriers {
        for begin in [None, Plain, Immediate, Concurrent, Savepoint, WithId] {
            for connection in [New, Used, Leased, Kept] {
                for (change, script) in SCRIPTS {
                    let case = Case {
                        protocol,
                        sending,
                        begin,
                        connection,
                        change,
                        steps: steps_of(begin, script),
                        moment: 0,
                        inside: Option::None,
                    };
                    cases.extend(case.at_each_moment().into_iter().filter(Case::is_possible));
                }
            }
        }
    }
    cases
}
