//! TLS, users and HTTP. This file has what the tests share: a cluster with a secret, and a small
//! HTTP client that never retries.

pub mod bad_input;
mod browsers;
mod certificates;
mod changes;
mod clients;
mod commits;
pub mod connections;
mod console;
mod cost;
pub mod frames;
mod hostile;
mod hrana;
mod jdbc;
mod keys;
mod kills;
mod marks;
mod monitoring;
mod origins;
mod proxies;
mod query;
mod replicas;
pub mod requests;
mod results;
mod roles;
mod rules;
mod settings;
mod slips;
pub mod sockets;
mod stops;
mod texts;
mod transactions;
mod vectors;

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use cluster_tests::{Cluster, Options, PATIENCE, program, wait_for};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::TokioIo;
use quire::internal::tls::Secret;
use quire_client::{Dial, PlainDial, TlsDial};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::timeout;

/// A cluster with a secret, and so with TLS and access control.
pub struct Secure {
    pub cluster: Cluster,
    /// Has `secret` and `ca.pem`, and the files that a test adds.
    pub files: TempDir,
    pub secret: Secret,
    pub admin: String,
}

impl Secure {
    pub async fn start(mut options: Options) -> Result<Secure> {
        let (files, text) = (tempfile::tempdir()?, Secret::generate());
        let secret = Secret::parse(&text).map_err(anyhow::Error::msg)?;
        std::fs::write(files.path().join("secret"), text)?;
        std::fs::write(files.path().join("ca.pem"), secret.authorities_pem())?;
        options.listed = true;
        let options =
            options.set("secret_file", &files.path().join("secret").display().to_string());
        let cluster = Cluster::start_with(options).await?;
        let admin = cluster.admin_token().context("no node has written admin.token")?;
        Ok(Secure { cluster, files, secret, admin })
    }

    pub fn file(&self, name: &str) -> String {
        self.files.path().join(name).display().to_string()
    }

    pub fn tls(&self) -> Result<Arc<dyn Dial>> {
        Ok(Arc::new(TlsDial::new(self.secret.authorities_pem().as_bytes(), None)?))
    }

    /// Returns a client of node `id`, with TLS. An empty token means none.
    pub fn http(&self, id: usize, token: &str) -> Result<Http> {
        let mut http = Http::plain(self.cluster.address(id));
        http.dial = self.tls()?;
        Ok(if token.is_empty() {
            http
        } else {
            http.with("authorization", &format!("Bearer {token}"))
        })
    }

    pub async fn as_admin(&self) -> Result<Http> {
        self.http(self.cluster.wait_for_leader().await?, &self.admin)
    }

    /// Adds a user. Returns its token, once every running node knows that token.
    pub async fn user(&self, name: &str, roles: Value) -> Result<String> {
        let mut admin = self.as_admin().await?;
        admin.ok(&format!("PUT /users/{name}"), json!({ "roles": roles })).await?;
        let token = admin.ok(&format!("POST /users/{name}/tokens"), "").await?;
        let token = token["token"].as_str().context("a token")?.to_owned();
        for id in self.cluster.running() {
            let mut http = self.http(id, &token)?;
            let is_known = async || {
                Ok(matches!(http.send("GET /version", "").await?.status, 200 | 403).then_some(()))
            };
            wait_for("a node to know the token", is_known).await?;
        }
        Ok(token)
    }
}

/// Returns a running node that does not lead.
pub async fn follower(cluster: &Cluster) -> Result<usize> {
    let leader = cluster.wait_for_leader().await?;
    cluster.running().into_iter().find(|id| *id != leader).context("a follower")
}

/// Runs `quire` with these words. Returns its output, or an error with its message.
pub fn quire(words: &str) -> Result<String> {
    let output = Command::new(program()?).args(words.split(' ')).stdin(Stdio::null()).output()?;
    ensure!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs `quire` through the control socket in `dir`.
pub fn control(dir: &Path, words: &str) -> Result<String> {
    quire(&format!("{words} --control {}", dir.display()))
}

/// Waits until the log of node `id` has `words`.
pub async fn logged(cluster: &Cluster, id: usize, words: &str) -> Result<()> {
    wait_for(words, async || Ok(cluster.log(id).contains(words).then_some(()))).await
}

/// A client of one node. It keeps its connection.
pub struct Http {
    pub address: String,
    pub dial: Arc<dyn Dial>,
    /// How long the head of an answer may take.
    pub patience: Duration,
    headers: Vec<(&'static str, String)>,
    sender: Option<SendRequest<Full<Bytes>>>,
}

#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Reply {
    /// Returns the body as JSON, or null.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Fails unless the reply is an error with this status and code.
    pub fn refuses(&self, status: u16, code: &str) -> Result<()> {
        ensure!(
            self.status == status && self.json()["code"] == code,
            "{} {}",
            self.status,
            self.text()
        );
        Ok(())
    }
}

impl Http {
    pub fn plain(address: &str) -> Http {
        let headers = vec![("host", "localhost".to_owned())];
        let (address, dial) = (address.to_owned(), Arc::new(PlainDial));
        Http { address, dial, patience: PATIENCE, headers, sender: None }
    }

    /// Sets a header for all later requests.
    pub fn with(mut self, name: &'static str, value: &str) -> Http {
        self.set(name, value);
        self
    }

    pub fn set(&mut self, name: &'static str, value: &str) {
        self.headers.retain(|(known, _)| *known != name);
        self.headers.push((name, value.to_owned()));
    }

    /// Sends a request such as `GET /version`, and returns the head of its answer.
    pub async fn begin(&mut self, line: &str, body: Bytes) -> Result<Response<Incoming>> {
        let (method, path) = line.split_once(' ').context("a method and a path")?;
        let request = Request::builder().method(method).uri(path);
        let request = self
            .headers
            .iter()
            .fold(request, |request, (name, value)| request.header(*name, value.as_bytes()));
        let exchange = async {
            let mut kept = self.sender.take();
            if let Some(sender) = &mut kept
                && sender.ready().await.is_err()
            {
                kept = None;
            }
            let mut sender = match kept {
                Some(sender) => sender,
                None => {
                    let (sender, connection) =
                        handshake(TokioIo::new(self.dial.dial(&self.address).await?)).await?;
                    tokio::spawn(connection);
                    sender
                }
            };
            let response = sender.send_request(request.body(Full::new(body))?).await?;
            // The node may close the connection after a refusal.
            self.sender = response.status().is_success().then_some(sender);
            Ok(response)
        };
        timeout(self.patience, exchange).await?
    }

    pub async fn send_bytes(&mut self, line: &str, body: impl Into<Bytes>) -> Result<Reply> {
        let (head, body) = self.begin(line, body.into()).await?.into_parts();
        let body = timeout(PATIENCE, body.collect()).await??.to_bytes();
        Ok(Reply { status: head.status.as_u16(), headers: head.headers, body })
    }

    pub async fn send(&mut self, line: &str, body: impl ToString) -> Result<Reply> {
        self.send_bytes(line, body.to_string()).await
    }

    /// Sends a request that must succeed, and returns its JSON.
    pub async fn ok(&mut self, line: &str, body: impl ToString) -> Result<Value> {
        let reply = self.send(line, body).await?;
        ensure!(reply.status < 300, "{line}: {} {}", reply.status, reply.text());
        Ok(reply.json())
    }

    /// Runs SQL that must succeed, and returns its rows.
    pub async fn rows(&mut self, database: &str, sql: &str) -> Result<Value> {
        let answer = self.ok(&format!("POST /db/{database}/query"), sql).await;
        Ok(answer.context(sql.to_owned())?["rows"].take())
    }

    /// Creates a database with a schema.
    pub async fn create(&mut self, database: &str, schema: &str) -> Result<()> {
        self.ok(&format!("PUT /db/{database}"), "").await?;
        self.rows(database, schema).await.map(drop)
    }
}

/// A stream of changes.
pub struct Events {
    body: Incoming,
    unread: Vec<u8>,
    /// Id of the last event.
    pub id: String,
}

impl Events {
    /// Connects, and reads the first event.
    pub async fn open(http: &mut Http, database: &str, after: &str) -> Result<Events> {
        let response =
            http.begin(&format!("GET /db/{database}/changes?after={after}"), Bytes::new()).await?;
        ensure!(response.status() == 200, "status {}", response.status());
        http.sender = None;
        let mut events =
            Events { body: response.into_body(), unread: Vec::new(), id: String::new() };
        ensure!(events.next().await? == Some(json!({})), "the first event is not `ready`");
        Ok(events)
    }

    /// Returns the data of the next event, or `None` at the end of the stream.
    pub async fn next(&mut self) -> Result<Option<Value>> {
        loop {
            while let Some(end) = self.unread.windows(2).position(|pair| pair == b"\n\n") {
                let event = String::from_utf8(self.unread.drain(..end + 2).collect())?;
                let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
                if let Some((id, data)) = field("id: ").zip(field("data: ")) {
                    self.id = id.to_owned();
                    return Ok(Some(serde_json::from_str(data)?));
                }
            }
            let Some(frame) = timeout(PATIENCE, self.body.frame()).await? else { return Ok(None) };
            self.unread.extend_from_slice(&frame?.into_data().unwrap_or_default());
        }
    }
}

/// Returns Hrana's request that executes `sql`.
pub fn execute(sql: &str) -> Value {
    json!({ "type": "execute", "stmt": { "sql": sql } })
}
