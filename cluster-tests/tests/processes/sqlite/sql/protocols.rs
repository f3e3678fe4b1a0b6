//! Clients of the differential test. Each runs statements in a new session, until one fails.

use anyhow::{Context, Result, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster_tests::quire_on;
use cluster_tests::raw::{Raw, add_rows, query_sql};
use quire::node::Node;
use quire_client::wire::{Response, RowsDecoder, RowsEnd};
use quire_client::{Options, Rows, Value};
use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::{Value as Json, json};

use crate::protocols::{Http, execute};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Query,
    QueryLines,
    Pipeline,
    Cursor,
    Dqlite,
    EmbeddedSession,
    EmbeddedPool,
    Shell,
}

#[derive(Debug, Default, PartialEq)]
pub struct Table {
    pub columns: Vec<String>,
    pub rows: Vec<Vec<Value>>,
}

/// Result of the last statement, or the message of the first error.
pub type Answer = Result<Table, String>;

impl From<Rows> for Table {
    fn from(Rows { columns, rows }: Rows) -> Table {
        Table { columns, rows: rows.iter().map(|row| stored(row)).collect() }
    }
}

fn stored(row: &[Value]) -> Vec<Value> {
    row.iter().map(|value| value.as_ref().stored().to_value()).collect()
}

impl Protocol {
    pub const ALL: &[Protocol] = &[
        Protocol::Query,
        Protocol::QueryLines,
        Protocol::Pipeline,
        Protocol::Cursor,
        Protocol::Dqlite,
        Protocol::EmbeddedSession,
        Protocol::EmbeddedPool,
        Protocol::Shell,
    ];

    /// True when each row is an object, which has the names of the columns as its keys.
    pub fn has_objects(self) -> bool {
        matches!(self, Protocol::QueryLines | Protocol::Shell)
    }

    /// Returns the form in which the protocol sends a value of SQLite: see docs/differences.md.
    pub fn form_of(self, value: &Value) -> Value {
        let is_json =
            !matches!(self, Protocol::Dqlite | Protocol::EmbeddedSession | Protocol::EmbeddedPool);
        match value {
            Value::Text(text)
                if is_json && text.as_str().is_none()
                    || self == Protocol::Dqlite && text.as_bytes().contains(&0) =>
            {
                text.as_bytes().to_vec().into()
            }
            Value::Blob(blob) if self == Protocol::Shell => blob
                .iter()
                .flat_map(|byte| [byte >> 4, byte & 15])
                .filter_map(|it| char::from_digit(it.into(), 16))
                .collect::<String>()
                .into(),
            value => value.clone(),
        }
    }

    pub async fn run(self, node: &Node, database: &str, statements: &[String]) -> Result<Answer> {
        let (address, script) = (node.address().to_owned(), statements.join(";\n"));
        let mut http = Http::plain(&address);
        match self {
            Protocol::Query | Protocol::QueryLines => query(self, http, database, &script).await,
            Protocol::Pipeline => pipeline(&mut http, database, statements).await,
            Protocol::Cursor => cursor(&mut http, database, statements).await,
            Protocol::Dqlite => dqlite(Raw::open(&address, database).await?, statements).await,
            Protocol::EmbeddedSession | Protocol::EmbeddedPool => {
                let pool = node.client(Options::default()).database(database);
                let (mut session, mut last) = (pool.session(), Table::default());
                for sql in statements {
                    let rows = match self {
                        Protocol::EmbeddedSession => session.query(sql, ()).await,
                        _ => {
                            // Another caller takes the connection of the previous statement.
                            let mut other = pool.session();
                            other.execute("BEGIN", ()).await?;
                            pool.query(sql, ()).await
                        }
                    };
                    match rows {
                        Ok(rows) => last = rows.into(),
                        Err(error) => return Ok(Err(error.to_string())),
                    }
                }
                Ok(Ok(last))
            }
            Protocol::Shell => {
                let database = database.to_owned();
                let run =
                    move || quire_on(&address, &["sql", "--mode", "jsonl", &database, &script]);
                let output = tokio::task::spawn_blocking(run).await??;
                match output.status.success() {
                    true => objects(str::from_utf8(&output.stdout)?).map(Ok),
                    false => Ok(Err(String::from_utf8(output.stderr)?)),
                }
            }
        }
    }
}

fn list(json: &Json) -> Result<&Vec<Json>> {
    json.as_array().with_context(|| format!("not a list: {json}"))
}

fn text(json: &Json) -> Result<String> {
    Ok(json.as_str().with_context(|| format!("not a text: {json}"))?.to_owned())
}

fn plain_value(json: &Json) -> Result<Value> {
    Ok(match json {
        Json::Null => Value::Null,
        Json::Bool(flag) => Value::Integer((*flag).into()),
        Json::Number(number) => match number.as_i64() {
            Some(integer) => Value::Integer(integer),
            None => Value::Float(number.as_f64().context("a number")?),
        },
        Json::String(text) => text.as_str().into(),
        _ => STANDARD.decode(text(&json["base64"])?)?.into(),
    })
}

fn hrana_value(json: &Json) -> Result<Value> {
    match json["type"].as_str() {
        Some("integer") => Ok(Value::Integer(text(&json["value"])?.parse()?)),
        Some("blob") => plain_value(json),
        _ => plain_value(&json["value"]),
    }
}

fn read_rows(rows: &[Json], value: fn(&Json) -> Result<Value>) -> Result<Vec<Vec<Value>>> {
    rows.iter().map(|row| list(row)?.iter().map(value).collect()).collect()
}

fn hrana_table(columns: &Json, rows: &[Json]) -> Result<Table> {
    let columns = list(columns)?.iter().map(|column| text(&column["name"]));
    Ok(Table { columns: columns.collect::<Result<_>>()?, rows: read_rows(rows, hrana_value)? })
}

/// Reads the fields of an object in their order, and keeps repeated keys.
struct Fields;

impl<'de> Visitor<'de> for Fields {
    type Value = Vec<(String, Json)>;

    fn expecting(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}

fn objects(lines: &str) -> Result<Table> {
    let mut table = Table::default();
    for line in lines.lines() {
        let fields = serde_json::Deserializer::from_str(line).deserialize_map(Fields)?;
        table.rows.push(fields.iter().map(|(_, it)| plain_value(it)).collect::<Result<_>>()?);
        table.columns = fields.into_iter().map(|(key, _)| key).collect();
    }
    Ok(table)
}

async fn query(protocol: Protocol, mut http: Http, database: &str, script: &str) -> Result<Answer> {
    if protocol == Protocol::QueryLines {
        http.set("accept", "application/x-ndjson");
    }
    let reply = http.send(&format!("POST /db/{database}/query"), script).await?;
    let json = reply.json();
    match (reply.status, protocol) {
        (200, Protocol::QueryLines) => objects(&reply.text()).map(Ok),
        (200, _) => Ok(Ok(Table {
            columns: list(&json["columns"])?.iter().map(text).collect::<Result<_>>()?,
            rows: read_rows(list(&json["rows"])?, plain_value)?,
        })),
        _ => text(&json["message"]).map(Err),
    }
}

async fn close(http: &mut Http, database: &str, baton: &Json) -> Result<()> {
    let body = json!({ "baton": baton, "requests": [{ "type": "close" }] });
    http.ok(&format!("POST /db/{database}/v3/pipeline"), body).await.map(drop)
}

async fn pipeline(http: &mut Http, database: &str, statements: &[String]) -> Result<Answer> {
    let (mut baton, mut last) = (Json::Null, Ok(Table::default()));
    for sql in statements {
        let body = json!({ "baton": baton, "requests": [execute(sql)] });
        let mut answer = http.ok(&format!("POST /db/{database}/v3/pipeline"), body).await?;
        baton = answer["baton"].take();
        let result = &answer["results"][0];
        if result["type"] == "error" {
            last = Err(text(&result["error"]["message"])?);
            break;
        }
        let result = &result["response"]["result"];
        last = Ok(hrana_table(&result["cols"], list(&result["rows"])?)?);
    }
    close(http, database, &baton).await.and(Ok(last))
}

async fn cursor(http: &mut Http, database: &str, statements: &[String]) -> Result<Answer> {
    let step = |(at, sql): (usize, &String)| {
        let condition = at.checked_sub(1).map(|before| json!({ "type": "ok", "step": before }));
        json!({ "condition": condition, "stmt": { "sql": sql } })
    };
    let steps: Vec<Json> = statements.iter().enumerate().map(step).collect();
    let body = json!({ "batch": { "steps": steps } });
    let reply = http.send(&format!("POST /db/{database}/v3/cursor"), body).await?.text();
    let entries: Vec<Json> = reply.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    close(http, database, &entries.first().context("a head")?["baton"]).await?;
    let (mut columns, mut rows) = (&Json::Null, Vec::new());
    for entry in &entries {
        match entry["type"].as_str() {
            Some("step_begin") => (columns, rows) = (&entry["cols"], Vec::new()),
            Some("row") => rows.push(entry["row"].clone()),
            Some("step_error" | "error") => return text(&entry["error"]["message"]).map(Err),
            _ => {}
        }
    }
    hrana_table(columns, &rows).context(reply.clone()).map(Ok)
}

async fn dqlite(mut raw: Raw, statements: &[String]) -> Result<Answer> {
    let mut last = Table::default();
    for sql in statements {
        raw.send(&[query_sql(sql)]).await?;
        let body = match raw.response().await? {
            Response::Rows(body) => body,
            Response::Failure { message, .. } => return Ok(Err(message.to_string())),
            other => bail!("{other:?}"),
        };
        let names = RowsDecoder::new(&body)?;
        let columns = names.names().iter().map(|it| String::from_utf8_lossy(it).into()).collect();
        let mut rows = Vec::new();
        assert_eq!(add_rows(&body, &mut rows)?, RowsEnd::Done, "a small result has one message");
        last = Table { columns, rows: rows.iter().map(|row| stored(row)).collect() };
    }
    Ok(Ok(last))
}
