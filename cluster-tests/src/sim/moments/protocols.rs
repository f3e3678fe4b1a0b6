//! A client for each protocol. It never repeats a request, and gives the answers in one form.

use anyhow::{Context as _, Result, bail, ensure};
use futures::{SinkExt as _, StreamExt as _};
use quire_client::wire::{EXTENSION_VERSION, Request, Response, Value, code};
use serde_json::{Value as Json, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_websockets::{ClientBuilder, Message, WebSocketStream};
use turmoil::net::TcpStream;

use super::cases::{Case, Connection, DUPLICATE, Protocol, Step};
use crate::PATIENCE;
use crate::raw::{Raw, RawResponse, exec_sql, open, query_sql};

/// The codes by which a node says that it cannot answer. They tell nothing of the data.
const DQLITE_REFUSALS: [u64; 6] = [
    // The node closes the database after "not leader".
    code::NOTFOUND,
    code::NOT_LEADER,
    code::OUTCOME_UNKNOWN,
    code::TRANSACTION_ENDED,
    code::BUSY,
    code::BUSY_SNAPSHOT,
];
const HTTP_REFUSALS: [&str; 5] =
    ["NOT_LEADER", "OUTCOME_UNKNOWN", "TRANSACTION_LOST", "STREAM_EXPIRED", "SQLITE_BUSY"];

#[derive(Debug)]
pub enum StepAnswer {
    /// A part is `None` if the protocol does not tell it.
    Done {
        values: Option<Vec<String>>,
        changes: Option<u64>,
    },
    /// An error of SQLite.
    Failed(String),
    Refused(String),
}

/// The answer to one request.
#[derive(Debug)]
pub enum Reply {
    /// An answer for each step, up to the first refusal.
    Each(Vec<StepAnswer>),
    /// The error at which a script has stopped, if any.
    FirstError(Option<String>),
}

impl Reply {
    fn of_failed_script(answer: StepAnswer) -> Reply {
        match answer {
            StepAnswer::Failed(error) => Reply::FirstError(Some(error)),
            refused => Reply::Each(vec![refused]),
        }
    }
}

pub enum Client {
    Dqlite(Raw<TcpStream>),
    Query(Http),
    Hrana { http: Http, baton: Json, uses_cursor: bool },
    WebSocket(Box<WebSocketStream<TcpStream>>),
}

pub async fn open_dqlite(address: &str, database: &str) -> Result<Raw<TcpStream>> {
    let mut raw = Raw::greet(TcpStream::connect(address).await?).await?;
    raw.ask(&Request::Hello { version: EXTENSION_VERSION, flags: 0 }).await?;
    let opened = raw.ask(&open(database)).await?;
    ensure!(opened.failure().is_none(), "{database} does not open: {opened:?}");
    Ok(raw)
}

impl Client {
    /// Connects, and leaves the database's connections as the case wants them.
    pub async fn connect(address: &str, database: &str, case: &Case) -> Result<Client> {
        if case.connection != Connection::New {
            let mut earlier = open_dqlite(address, database).await?;
            for sql in ["SELECT * FROM r", "BEGIN", "SELECT * FROM r", "COMMIT"] {
                earlier.query(sql).await?;
            }
        }

        let http = Http { address: address.to_owned(), path: format!("/db/{database}") };
        if case.connection == Connection::Leased {
            let answer = http.send("PUT", "lease-reads", "").await?;
            ensure!(!answer.contains("message"), "no lease reads: {answer}");
        }

        let mut client = match case.protocol {
            Protocol::Dqlite => Client::Dqlite(open_dqlite(address, database).await?),
            Protocol::Query => Client::Query(http),
            Protocol::Pipeline => Client::Hrana { http, baton: Json::Null, uses_cursor: false },
            Protocol::Cursor => Client::Hrana { http, baton: Json::Null, uses_cursor: true },
            Protocol::WebSocket => Client::WebSocket(Box::new(open_socket(&http).await?)),
        };

        if case.connection == Connection::Kept {
            let reply = client.send(&[Step::of("CREATE TEMP TABLE kept(x)")]).await?;
            let is_done =
                matches!(&reply, Reply::Each(it) if matches!(it[..], [StepAnswer::Done { .. }]));
            ensure!(is_done, "no temporary table: {reply:?}");
        }
        Ok(client)
    }

    /// Sends `steps` as one request.
    pub async fn send(&mut self, steps: &[Step]) -> Result<Reply> {
        match self {
            Client::Dqlite(raw) => match steps {
                [step] => Ok(Reply::Each(vec![statement(raw, step).await?])),
                _ => script(raw, steps).await,
            },
            Client::Query(http) => query(http, steps).await,
            Client::Hrana { http, baton, uses_cursor: true } if !steps[0].is_only_prepared => {
                cursor(http, baton, steps).await
            }
            Client::Hrana { http, baton, .. } => {
                let body = json!({ "baton": baton, "requests": [hrana_request(steps)] });
                let mut answer: Json =
                    serde_json::from_str(&http.post("v3/pipeline", &body).await?)?;
                *baton = answer["baton"].take();
                hrana_reply(answer.pointer("/results/0").unwrap_or(&answer), steps)
            }
            Client::WebSocket(socket) => {
                hrana_reply(&ask_socket(socket, hrana_request(steps)).await?, steps)
            }
        }
    }
}

// ---- dqlite

async fn statement(raw: &mut Raw<TcpStream>, step: &Step) -> Result<StepAnswer> {
    if step.has_request_id {
        raw.ask(&Request::RequestId { database: 0, id: [7; 16], age_ms: 0 }).await?;
    }
    let request = if step.is_only_prepared {
        Request::Prepare { database: 0, sql: step.sql.as_str().into(), tail: false }
    } else if step.returns_rows() {
        query_sql(&step.sql)
    } else {
        exec_sql(&step.sql)
    };
    dqlite_answer(raw.ask(&request).await?)
}

async fn script(raw: &mut Raw<TcpStream>, steps: &[Step]) -> Result<Reply> {
    let texts: Vec<&str> = steps.iter().map(|step| step.sql.as_str()).collect();
    Ok(match dqlite_answer(raw.exec(&texts.join("; ")).await?)? {
        StepAnswer::Done { .. } => Reply::FirstError(None),
        failed => Reply::of_failed_script(failed),
    })
}

fn dqlite_answer(said: RawResponse) -> Result<StepAnswer> {
    let text = |value: &Value| match value {
        Value::Integer(integer) => integer.to_string(),
        Value::Text(text) => text.to_string(),
        _ => String::new(),
    };
    Ok(match said {
        RawResponse::Rows(rows, _) => StepAnswer::Done {
            values: Some(rows.iter().flatten().map(text).collect()),
            changes: None,
        },
        RawResponse::Message(Response::Result { rows_affected, .. }) => {
            StepAnswer::Done { values: None, changes: Some(rows_affected) }
        }
        RawResponse::Message(Response::Stmt { .. }) => {
            StepAnswer::Done { values: None, changes: None }
        }
        RawResponse::Message(Response::Failure { code, message })
            if DQLITE_REFUSALS.contains(&code) =>
        {
            StepAnswer::Refused(message.to_string())
        }
        RawResponse::Message(Response::Failure { message, .. }) => {
            StepAnswer::Failed(message.to_string())
        }
        other => bail!("an unexpected answer: {other:?}"),
    })
}

// ---- HTTP

pub struct Http {
    address: String,
    /// Of the database.
    path: String,
}

impl Http {
    async fn post(&self, route: &str, body: &Json) -> Result<String> {
        self.send("POST", route, &body.to_string()).await
    }

    /// Returns the body of the answer. That of an error has the fields `code` and `message`.
    async fn send(&self, method: &str, route: &str, body: &str) -> Result<String> {
        let request = format!(
            "{method} {}/{route} HTTP/1.0\r\nhost: localhost\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            self.path,
            body.len()
        );
        let mut stream = TcpStream::connect(self.address.as_str()).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        timeout(PATIENCE, stream.read_to_string(&mut answer)).await??;
        Ok(answer.split_once("\r\n\r\n").context("no HTTP answer")?.1.to_owned())
    }
}

fn items(list: &Json) -> impl Iterator<Item = &Json> {
    list.as_array().into_iter().flatten()
}

/// Takes a value of `/query`, or one of Hrana.
fn text_of(value: &Json) -> String {
    match value {
        Json::String(text) => text.clone(),
        Json::Number(number) => number.to_string(),
        Json::Object(_) => text_of(&value["value"]),
        _ => String::new(),
    }
}

fn failure_of(error: &Json) -> Result<StepAnswer> {
    let code = error["code"].as_str().with_context(|| format!("an unexpected answer: {error}"))?;
    let message = text_of(&error["message"]);
    let is_refusal = HTTP_REFUSALS.iter().any(|refusal| code.starts_with(refusal));
    Ok(if is_refusal { StepAnswer::Refused(message) } else { StepAnswer::Failed(message) })
}

fn result_of(result: &Json) -> StepAnswer {
    let values = items(&result["rows"]).flat_map(items).map(text_of).collect();
    let changes = result["affected_row_count"].as_u64().or(result["changes"].as_u64());
    StepAnswer::Done { values: Some(values), changes }
}

async fn query(http: &Http, steps: &[Step]) -> Result<Reply> {
    let statements: Vec<Json> = steps.iter().map(|step| json!({ "sql": step.sql })).collect();
    let body = json!({ "statements": statements, "each": true });
    let answer: Json = serde_json::from_str(&http.post("query", &body).await?)?;
    match answer.get("results") {
        Some(results) => Ok(Reply::Each(items(results).map(result_of).collect())),
        None => Ok(Reply::of_failed_script(failure_of(&answer)?)),
    }
}

// ---- Hrana

/// A batch of libSQL's clients has its COMMIT even if a statement fails, and then skips that step.
/// Returns its position, if `steps` end in this way.
fn skipped_commit(steps: &[Step]) -> Option<usize> {
    let [_, .., last] = steps else { return None };
    let at = steps.len() - usize::from(last.sql == "ROLLBACK");
    let (duplicate, _) = DUPLICATE.split_once('{')?;
    steps[at - 1].sql.starts_with(duplicate).then_some(at)
}

fn batch_of(steps: &[Step]) -> Json {
    let mut all: Vec<Json> = steps.iter().map(|it| json!({ "stmt": { "sql": it.sql } })).collect();
    if let Some(at) = skipped_commit(steps) {
        let condition = json!({ "type": "ok", "step": at - 1 });
        all.insert(at, json!({ "condition": condition, "stmt": { "sql": "COMMIT" } }));
    }
    json!({ "steps": all })
}

fn hrana_request(steps: &[Step]) -> Json {
    match steps {
        [step] if step.is_only_prepared => json!({ "type": "describe", "sql": step.sql }),
        [step] => json!({ "type": "execute", "stmt": { "sql": step.sql } }),
        _ => json!({ "type": "batch", "batch": batch_of(steps) }),
    }
}

/// Reads the answer to [`hrana_request`].
fn hrana_reply(answer: &Json, steps: &[Step]) -> Result<Reply> {
    let Some(result) = answer.pointer("/response/result").filter(|_| answer.get("error").is_none())
    else {
        return Ok(Reply::Each(vec![failure_of(answer.get("error").unwrap_or(answer))?]));
    };
    let answers = match steps {
        [step] if step.is_only_prepared => {
            let names = items(&result["cols"]).map(|column| text_of(&column["name"]));
            vec![StepAnswer::Done { values: Some(names.collect()), changes: None }]
        }
        [_] => vec![result_of(result)],
        _ => {
            let both = items(&result["step_results"]).zip(items(&result["step_errors"]));
            let ran = both.filter(|(result, error)| !result.is_null() || !error.is_null());
            let answer = |(result, error): (&Json, &Json)| match error {
                Json::Null => Ok(result_of(result)),
                error => failure_of(error),
            };
            ran.map(answer).collect::<Result<_>>()?
        }
    };
    Ok(Reply::Each(answers))
}

async fn cursor(http: &Http, baton: &mut Json, steps: &[Step]) -> Result<Reply> {
    let body = json!({ "baton": baton, "batch": batch_of(steps) });
    let mut answers = Vec::new();
    let mut values = Vec::new();
    for line in http.post("v3/cursor", &body).await?.lines() {
        let mut entry: Json = serde_json::from_str(line)?;
        match entry["type"].as_str() {
            Some("step_begin") => values.clear(),
            Some("row") => values.extend(items(&entry["row"]).map(text_of)),
            Some("step_end") => {
                let changes = entry["affected_row_count"].as_u64();
                answers.push(StepAnswer::Done { values: Some(values.clone()), changes });
            }
            Some(_) => answers.push(failure_of(&entry["error"])?),
            None if entry.get("code").is_some() => answers.push(failure_of(&entry)?),
            None => *baton = entry["baton"].take(),
        }
    }
    Ok(Reply::Each(answers))
}

async fn open_socket(http: &Http) -> Result<WebSocketStream<TcpStream>> {
    let builder = ClientBuilder::new().uri(&format!("ws://localhost{}/", http.path))?;
    let builder = builder.add_header("sec-websocket-protocol".parse()?, "hrana3".parse()?)?;
    let (mut socket, _) =
        builder.connect_on(TcpStream::connect(http.address.as_str()).await?).await?;
    exchange(&mut socket, &json!({ "type": "hello", "jwt": null })).await?;
    ask_socket(&mut socket, json!({ "type": "open_stream" })).await?;
    Ok(socket)
}

async fn ask_socket(socket: &mut WebSocketStream<TcpStream>, mut request: Json) -> Result<Json> {
    request["stream_id"] = 1.into();
    exchange(socket, &json!({ "type": "request", "request_id": 1, "request": request })).await
}

async fn exchange(socket: &mut WebSocketStream<TcpStream>, message: &Json) -> Result<Json> {
    socket.send(Message::text(message.to_string())).await?;
    let answer = timeout(PATIENCE, socket.next()).await?.context("the socket has ended")??;
    Ok(serde_json::from_slice(answer.as_payload())?)
}
