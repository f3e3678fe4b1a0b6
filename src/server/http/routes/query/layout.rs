//! The JSON around the rows of an answer.

use crate::server::http::output::Output;
use crate::server::http::problem::{JSON, Problem};
use crate::server::http::sink::{Excerpt, JsonSink, RowForm};
use crate::server::http::statement::changes;
use crate::sqlite::ExecSummary;
use quire_base::sql::{self, Verb};

pub(super) const NDJSON: &str = "application/x-ndjson";

/// Length of the statement's prefix that labels its result.
const LABEL_BYTES_MAX: usize = 200;

#[derive(Clone, Copy)]
pub(super) enum JsonLayout {
    /// The last statement's result: `{"columns":..,"rows":..}`
    Last,
    /// The last statement's rows, one object on each line.
    Lines,
    /// `{"results":[RESULT,RESULT]}`
    Each(Excerpt),
    /// `[{"results":RESULT},{"results":RESULT}]`
    Libsql,
}

impl JsonLayout {
    pub(super) fn content_type(self) -> &'static str {
        if matches!(self, JsonLayout::Lines) { NDJSON } else { JSON }
    }

    pub(super) fn row_form(self) -> RowForm {
        if matches!(self, JsonLayout::Lines) { RowForm::Objects } else { RowForm::Arrays }
    }

    pub(super) fn has_all_results(self) -> bool {
        matches!(self, JsonLayout::Each(_) | JsonLayout::Libsql)
    }

    pub(super) fn opening(self) -> &'static str {
        match self {
            JsonLayout::Last | JsonLayout::Lines => "",
            JsonLayout::Each(_) => "{\"results\":[",
            JsonLayout::Libsql => "[",
        }
    }

    pub(super) fn closing(self) -> &'static str {
        match self {
            JsonLayout::Last => "\n",
            JsonLayout::Lines => "",
            JsonLayout::Each(_) => "]}\n",
            JsonLayout::Libsql => "]\n",
        }
    }

    /// Writes a result up to its first row. For `Each`, the statement must have ended.
    pub(super) fn put_head(self, sql: &str, sink: &JsonSink, out: &mut Output) {
        match self {
            JsonLayout::Last => out.put("{"),
            JsonLayout::Lines => return,
            JsonLayout::Each(_) => {
                let label = sql.get(..sql.floor_char_boundary(LABEL_BYTES_MAX));
                out.put_json("{\"statement\":", &label, ",");
                out.put_json("\"rows_left_out\":", &sink.rows_left_out, ",");
            }
            JsonLayout::Libsql => out.put("{\"results\":{"),
        }
        out.put("\"columns\":[");
        out.bytes.extend_from_slice(&sink.columns);
        out.put("],\"rows\":[");
    }

    /// Writes the rest of a result, after its last row.
    pub(super) fn put_tail(self, sql: &str, ran: &ExecSummary, out: &mut Output) {
        match self {
            JsonLayout::Last => out.put_json("],\"changes\":", &changes(sql, ran), ","),
            JsonLayout::Lines => return,
            JsonLayout::Each(_) => {
                // A 0 would say that DROP TABLE has removed no rows.
                let is_counted = Verb::of(sql).counts_changes() && !sql::is_read_only(sql);
                out.put_json("],\"changes\":", &is_counted.then_some(ran.changes), ",");
                out.put_json("\"total_changes\":", &ran.total_changes, ",");
            }
            // The JDBC driver returns this number as the count of an update.
            JsonLayout::Libsql => {
                return out.put_json("],\"rows_written\":", &changes(sql, ran), "}}");
            }
        }
        out.put_json("\"last_insert_rowid\":", &ran.last_insert_rowid, "}");
    }

    /// Ends an answer of which some rows are sent.
    pub(super) fn put_late_error(self, problem: &Problem, out: &mut Output) {
        match self {
            JsonLayout::Last | JsonLayout::Each(_) => out.put_json("],\"error\":", problem, "}\n"),
            JsonLayout::Lines => out.put_json("{\"error\":", problem, "}\n"),
            JsonLayout::Libsql => out.put_json("]},\"error\":", &problem.message, "}]\n"),
        }
    }
}
