//! Durations of statements: histograms for all, and a log line for each slow one.
//!
//! *Invariant*: a slow statement is kept and logged without its literals, which may be secret.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::member::Member;
use crate::metrics::{Counter, Histogram, series};
use crate::sqlite::SqlText;
use quire_base::Clock;
use quire_base::sql::Verb;
use quire_base::sql::redact::redact;
use quire_cli::api::answers::SlowStatement;

const SLOW_MAX: usize = 50;

/// Limit of the log lines per second. While a cluster has no leader, all statements are slow.
const LINES_MAX: usize = 10;

pub(crate) struct StatementTimer {
    /// By protocol (binary, HTTP), and by kind (read, write, schema).
    statements: [[Histogram; 3]; 2],
    requests: Histogram,
    slow_after: Option<Duration>,
    slow_count: Counter,
    /// The newest is first.
    slow: Mutex<VecDeque<SlowStatement>>,
    clock: Arc<dyn Clock>,
}

impl StatementTimer {
    pub(crate) fn new(member: &Member, slow_after: Option<Duration>) -> StatementTimer {
        let metrics = member.metrics();
        let of = |protocol, kind| {
            series(&metrics.statement_duration_seconds, &[("door", protocol), ("kind", kind)])
        };
        StatementTimer {
            statements: ["binary", "http"]
                .map(|protocol| ["read", "write", "schema"].map(|kind| of(protocol, kind))),
            requests: series(
                &metrics.request_duration_seconds,
                &[("door", "binary"), ("kind", "any")],
            ),
            slow_after,
            slow_count: metrics.slow_statements.clone(),
            slow: Mutex::default(),
            clock: member.env().clock.clone(),
        }
    }

    /// Records how long a request of the dqlite protocol took until its first answer.
    pub(crate) fn observe_request(&self, took: Duration) {
        self.requests.observe(took.as_secs_f64());
    }

    pub(crate) fn observe_statement(
        &self,
        is_http: bool,
        database: &str,
        text: &str,
        took: Duration,
    ) {
        let sql = SqlText::new(text);
        let kind = match sql.verb {
            // The node describes its own long requests in brackets, as in "(an import)".
            Verb::Other if text.starts_with('(') => return,
            Verb::Create | Verb::Alter | Verb::Vacuum | Verb::Analyze | Verb::Other => 2,
            Verb::Select | Verb::Explain | Verb::Pragma => 0,
            Verb::With if sql.is_read_only() => 0,
            _ => 1,
        };
        self.statements[usize::from(is_http)][kind].observe(took.as_secs_f64());
        if self.slow_after.is_some_and(|limit| took >= limit) {
            self.log_slow(database, text, took);
        }
    }

    fn log_slow(&self, database: &str, text: &str, took: Duration) {
        self.slow_count.inc();
        let statement = redact(text);
        let (at, seconds) = (self.clock.unix().as_secs(), took.as_millis() as f64 / 1000.0);
        let mut slow = self.slow.lock();
        let is_logged = slow.get(LINES_MAX - 1).is_none_or(|earlier| earlier.at != at);
        slow.truncate(SLOW_MAX - 1);
        slow.push_front(SlowStatement {
            at,
            database: database.to_owned(),
            seconds,
            statement: statement.clone(),
        });
        drop(slow);
        if is_logged {
            tracing::info!(target: "quire::slow", database, seconds, statement,
                "a statement was slow");
        }
    }

    pub(crate) fn slow(&self) -> Vec<SlowStatement> {
        self.slow.lock().iter().cloned().collect()
    }
}
