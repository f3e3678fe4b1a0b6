//! libSQL's oldest route: a POST of `{"statements":[..]}` to the database's URL. DBeaver's JDBC
//! driver uses it.
//!
//! *Invariant*: each failure has a text in its field `error`. That driver ignores the status, and
//! takes any other JSON for a success.

use std::sync::Arc;

use axum::response::{IntoResponse as _, Response};
use hyper::http::header::CONTENT_LENGTH;
use serde::Deserialize;
use serde_json::{Map, Value as Json};

use crate::access::AccessNeed;
use crate::server::hrana::BASE64;
use crate::server::http::once::RequestKey;
use crate::server::http::output::PIECE_BYTES;
use crate::server::http::problem::{HttpResult, Problem, typed};
use crate::server::http::request::HttpRequest;
use crate::server::http::routes::state::VERSION;
use crate::sqlite::Value;

use super::body::StatementCollector;
use super::layout::JsonLayout;
use super::{ExpectedChanges, QueryRequest, answer};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LibsqlBody {
    statements: Vec<LibsqlStatement>,
    /// The version that a replica of libSQL must have reached. The leader has all versions.
    #[serde(rename = "replication_index")]
    _replication_index: Option<u64>,
}

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "a statement is a string, or an object with q and params")]
enum LibsqlStatement {
    Plain(String),
    WithValues {
        q: String,
        #[serde(default)]
        params: Json,
    },
}

pub(in crate::server::http) async fn batch(call: Result<HttpRequest, Problem>) -> Response {
    let run = async {
        let call = call?;
        let name = call.admit().await?;
        let query = Arc::new(read(&call).await?);
        answer(&call, &name, query).await
    };
    let response = run.await.into_response();
    if response.status().is_success() { response } else { add_error_field(response).await }
}

async fn read(call: &HttpRequest) -> Result<QueryRequest, Problem> {
    let key = RequestKey::of(call)?;
    let batch: LibsqlBody = call.read_json().await?;

    let mut statements = StatementCollector::new(call, &BASE64);
    for item in batch.statements {
        let (sql, args) = match item {
            LibsqlStatement::Plain(sql) => (sql, Json::Null),
            LibsqlStatement::WithValues { q, params } => (q, params),
        };
        statements.add_one(&sql, args, ExpectedChanges::default())?;
    }
    let statements = statements.finish()?;
    if statements.iter().flat_map(|statement| &statement.values).any(is_java_address) {
        let why = "the JDBC driver has sent the address of an object instead of its content: pass \
                   a string, or for a blob write unhex(?) and pass hexadecimal digits";
        return Err(Problem::bad("ARGS_INVALID", why));
    }

    Ok(QueryRequest { statements, key, layout: JsonLayout::Libsql, is_dry_run: false })
}

/// For an array, a blob, a clob or a stream, the driver sends the object's `toString()`, such as
/// `[B@1b6d3586`.
fn is_java_address(value: &Value) -> bool {
    const CLASS_PREFIXES: [&str; 3] = ["[L", "java.io.", "javax.sql.rowset.serial."];
    let Value::Text(text) = value else { return false };
    let parts = str::from_utf8(text.as_bytes()).ok().and_then(|text| text.split_once('@'));
    let Some((class, hash)) = parts else { return false };

    let is_array = matches!(class.as_bytes(), [b'[', element] if b"BCDFIJSZ".contains(element));
    let is_class = CLASS_PREFIXES.iter().any(|it| class.starts_with(it)) && !class.contains(' ');
    let is_hash = (1..=8).contains(&hash.len()) && hash.bytes().all(|it| it.is_ascii_hexdigit());
    (is_array || is_class) && is_hash
}

/// Repeats a failure's code and message as `error`. The failure may come from the leader, and so
/// from a release without this route.
async fn add_error_field(response: Response) -> Response {
    let (mut head, body) = response.into_parts();
    let body = axum::body::to_bytes(body, PIECE_BYTES).await.unwrap_or_default();
    let mut fields: Map<String, Json> = serde_json::from_slice(&body).unwrap_or_default();

    let text = |name: &str| fields.get(name).and_then(Json::as_str);
    let error = match text("code").zip(text("message")) {
        Some((code, message)) => format!("{code}: {message}"),
        None => head.status.to_string(),
    };
    fields.insert("error".to_owned(), error.into());

    head.headers.remove(CONTENT_LENGTH);
    Response::from_parts(head, format!("{}\n", Json::Object(fields)).into())
}

/// Names the product. The driver asks without its token, and fails if it is refused. So an
/// anonymous caller gets an answer too, but without the version.
pub(in crate::server::http) async fn version(call: HttpRequest) -> HttpResult {
    if !call.client.has(AccessNeed::AnyRole) {
        return Ok(typed("text/plain", "Quire\n"));
    }
    Ok(typed("text/plain", format!("Quire {VERSION} (SQLite {})\n", rusqlite::version())))
}
