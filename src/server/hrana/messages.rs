//! The requests of Hrana. Unknown fields are ignored, as the protocol demands.
//!
//! The types are flat structs with optional fields. serde would copy a tagged enum twice.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;

use crate::server::client::one_shot::unused::{Leftover, unused};
use crate::sqlite::Value;
use quire_base::sql::{self, Control};

/// Clients send blobs with and without padding.
pub(in crate::server) const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

#[derive(Deserialize)]
pub(super) struct PipelineBody {
    pub baton: Option<String>,
    pub requests: Vec<StreamRequest>,
}

impl PipelineBody {
    /// Returns the SQL of all statements, in order. A text that an earlier pipeline has stored is
    /// empty.
    pub(super) fn statements(&self) -> impl Iterator<Item = &str> {
        let stored: BTreeMap<_, _> = (self.requests.iter())
            .filter(|request| request.kind == RequestKind::StoreSql)
            .filter_map(|request| request.sql_id.zip(request.sql.as_deref()))
            .collect();
        let stored = std::sync::Arc::new(stored);
        self.requests.iter().flat_map(move |request| {
            let stored = stored.clone();
            request.statements(move |id| stored.get(&id).copied())
        })
    }
}

/// The body of a request of version 1. It has one of the two fields.
#[derive(Deserialize)]
pub(super) struct SingleBody {
    pub stmt: Option<Stmt>,
    pub batch: Option<Batch>,
}

#[derive(Deserialize)]
pub(super) struct CursorBody {
    pub baton: Option<String>,
    pub batch: Batch,
}

#[derive(Deserialize, Serialize)]
pub(super) struct StreamRequest {
    #[serde(rename = "type")]
    pub kind: RequestKind,
    pub stmt: Option<Stmt>,
    pub batch: Option<Batch>,
    pub sql: Option<String>,
    pub sql_id: Option<i32>,
    #[serde(skip_serializing)]
    pub stream_id: Option<i32>,
    #[serde(skip_serializing)]
    pub cursor_id: Option<i32>,
    #[serde(skip_serializing)]
    pub max_count: Option<u32>,
}

impl StreamRequest {
    pub(super) fn of_kind(kind: RequestKind) -> StreamRequest {
        let (stmt, batch, sql, sql_id, stream_id, cursor_id, max_count) = Default::default();
        StreamRequest { kind, stmt, batch, sql, sql_id, stream_id, cursor_id, max_count }
    }

    /// Returns the SQL of all statements, in order. A text that `stored` lacks is empty.
    pub(super) fn statements<'a>(
        &'a self,
        stored: impl Fn(i32) -> Option<&'a str>,
    ) -> impl Iterator<Item = &'a str> {
        let steps = self.batch.iter().flat_map(|batch| &batch.steps);
        let stmts = self.stmt.iter().chain(steps.map(|step| &step.stmt));
        let script = (self.kind == RequestKind::Sequence).then_some((&self.sql, self.sql_id, true));
        let texts = stmts.map(|stmt| (&stmt.sql, stmt.sql_id, false)).chain(script);
        texts.flat_map(move |(sql, id, is_script)| {
            let sql = sql.as_deref().or_else(|| stored(id?));
            let script = sql.filter(|_| is_script);
            let pieces = script.into_iter().flat_map(sql::pieces).map(|piece| piece.text);
            pieces.chain(script.is_none().then(|| sql.unwrap_or_default()))
        })
    }

    /// Returns the session state that this request sets up and does not use itself, such as a
    /// setting or a temporary table. Call it only for the first request of a stream.
    pub(super) fn leftovers(&self) -> Vec<Leftover> {
        if self.begins_own_transaction() {
            return Vec::new();
        }
        unused(self.statements(|_| None)).into_iter().map(Leftover::of).collect()
    }

    /// True for the start of a client library's `transaction()`, which keeps its stream on purpose,
    /// and may close it unused. A library sets `want_rows` for its user's BEGIN, but never for its
    /// own.
    fn begins_own_transaction(&self) -> bool {
        let steps = self.batch.iter().flat_map(|batch| &batch.steps);
        let Some(first) = self.stmt.iter().chain(steps.map(|step| &step.stmt)).next() else {
            return false;
        };
        let commits = |sql| sql::control(sql) == Some(Control::Commit);
        first.want_rows == Some(false)
            && first.sql.as_deref().and_then(sql::control) == Some(Control::Begin)
            && !self.statements(|_| None).any(commits)
    }

    /// Returns each field for an SQL text, with the id of a stored text that may replace it.
    pub(super) fn texts(
        &mut self,
    ) -> impl Iterator<Item = (&mut Option<String>, &mut Option<i32>)> {
        let steps = self.batch.iter_mut().flat_map(|batch| &mut batch.steps);
        let stmts = self.stmt.iter_mut().chain(steps.map(|step| &mut step.stmt));
        let texts = stmts.map(|stmt| (&mut stmt.sql, &mut stmt.sql_id));
        texts.chain([(&mut self.sql, &mut self.sql_id)])
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum RequestKind {
    Execute,
    Batch,
    Sequence,
    Describe,
    StoreSql,
    CloseSql,
    GetAutocommit,
    Close,
    // Only a WebSocket has these.
    OpenStream,
    CloseStream,
    OpenCursor,
    FetchCursor,
    CloseCursor,
}

#[derive(Deserialize, Serialize)]
pub(super) struct Stmt {
    pub sql: Option<String>,
    pub sql_id: Option<i32>,
    pub args: Option<Vec<Argument>>,
    pub named_args: Option<Vec<NamedArgument>>,
    pub want_rows: Option<bool>,
}

#[derive(Deserialize, Serialize)]
pub(super) struct NamedArgument {
    pub name: String,
    pub value: Argument,
}

#[derive(Deserialize)]
#[serde(try_from = "TypedValue")]
pub(super) struct Argument(pub Value);

impl Serialize for Argument {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let typed = match &self.0 {
            Value::Integer(integer) => json!({ "type": "integer", "value": integer.to_string() }),
            Value::Float(float) => json!({ "type": "float", "value": float }),
            Value::Text(text) => json!({ "type": "text", "value": text.to_string() }),
            Value::Blob(blob) => json!({ "type": "blob", "base64": BASE64.encode(blob) }),
            _ => json!({ "type": "null" }),
        };
        typed.serialize(serializer)
    }
}

#[derive(Deserialize)]
struct TypedValue {
    #[serde(rename = "type")]
    kind: ValueKind,
    value: Option<serde_json::Value>,
    base64: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum ValueKind {
    Null,
    Integer,
    Float,
    Text,
    Blob,
}

impl TryFrom<TypedValue> for Argument {
    type Error = &'static str;

    fn try_from(typed: TypedValue) -> Result<Argument, &'static str> {
        use serde_json::Value::{Number, String};
        let value = match (typed.kind, typed.value) {
            (ValueKind::Null, _) => Some(Value::Null),
            (ValueKind::Integer, Some(String(digits))) => digits.parse().ok().map(Value::Integer),
            (ValueKind::Integer, Some(Number(number))) => number.as_i64().map(Value::Integer),
            (ValueKind::Float, Some(Number(number))) => number.as_f64().map(Value::Float),
            (ValueKind::Float, None) => {
                return Err("a float has no value: JSON has no infinity or NaN");
            }
            (ValueKind::Text, Some(String(text))) => Some(text.into()),
            (ValueKind::Blob, _) => {
                typed.base64.and_then(|it| BASE64.decode(it).ok()).map(Value::from)
            }
            _ => None,
        };
        value.map(Argument).ok_or("a value does not fit its type")
    }
}

#[derive(Deserialize, Serialize)]
pub(super) struct Batch {
    pub steps: Vec<BatchStep>,
}

#[derive(Deserialize, Serialize)]
pub(super) struct BatchStep {
    pub condition: Option<BatchCond>,
    pub stmt: Stmt,
}

#[derive(Deserialize, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum BatchCond {
    Ok { step: usize },
    Error { step: usize },
    Not { cond: Box<BatchCond> },
    And { conds: Vec<BatchCond> },
    Or { conds: Vec<BatchCond> },
    IsAutocommit,
}

impl BatchCond {
    /// True when the condition names only steps before the step `at`.
    pub(super) fn looks_back_from(&self, at: usize) -> bool {
        match self {
            BatchCond::Ok { step } | BatchCond::Error { step } => *step < at,
            BatchCond::Not { cond } => cond.looks_back_from(at),
            BatchCond::And { conds } | BatchCond::Or { conds } => {
                conds.iter().all(|cond| cond.looks_back_from(at))
            }
            BatchCond::IsAutocommit => true,
        }
    }

    /// Evaluates the condition. `succeeded` has `None` for each step that was skipped.
    pub(super) fn holds(&self, succeeded: &[Option<bool>], is_autocommit: bool) -> bool {
        let holds = |cond: &BatchCond| cond.holds(succeeded, is_autocommit);
        match self {
            BatchCond::Ok { step } => succeeded.get(*step) == Some(&Some(true)),
            BatchCond::Error { step } => succeeded.get(*step) == Some(&Some(false)),
            BatchCond::Not { cond } => !holds(cond),
            BatchCond::And { conds } => conds.iter().all(holds),
            BatchCond::Or { conds } => conds.iter().any(holds),
            BatchCond::IsAutocommit => is_autocommit,
        }
    }
}
