//! One adapter for each protocol. A new protocol implements [`Adapter`], and joins [`PROTOCOLS`].

use anyhow::{Context, Result};
use cluster_tests::raw::{Raw, open, query_sql};
use futures::future::LocalBoxFuture;
use quire_client::wire::Request;
use quire_client::{Client, Session};
use serde_json::{Value, json};

use crate::protocols::sockets::Socket;
use crate::protocols::{Http, execute, jdbc};
use Feature::{Remote, RequestIds, Transactions};

pub const PROTOCOLS: &[Protocol] = &[
    Protocol {
        name: "dqlite",
        label: "binary",
        features: &[Remote, Transactions, RequestIds],
        connect: |to| Box::new(Dqlite { to: to.clone(), raw: None }),
    },
    Protocol {
        name: "http",
        label: "http",
        features: &[Remote, RequestIds],
        connect: |to| Box::new(Query(to.clone())),
    },
    Protocol {
        name: "hrana",
        label: "http",
        features: &[Remote, Transactions],
        connect: |to| Box::new(Hrana { to: to.clone(), baton: Value::Null }),
    },
    Protocol {
        name: "hrana1",
        label: "http",
        features: &[Remote],
        connect: |to| Box::new(Single(to.clone())),
    },
    Protocol {
        name: "jdbc",
        label: "http",
        features: &[Remote],
        connect: |to| Box::new(Jdbc(to.clone())),
    },
    Protocol {
        name: "websocket",
        label: "http",
        features: &[Remote, Transactions],
        connect: |to| Box::new(OverSocket { to: to.clone(), socket: None }),
    },
    Protocol {
        name: "embedded",
        label: "binary",
        features: &[Transactions],
        connect: |to| Box::new(to.trusted.database(&to.database).session()),
    },
];

pub struct Protocol {
    pub name: &'static str,
    /// Value of the metrics' label `door`.
    pub label: &'static str,
    pub features: &'static [Feature],
    pub connect: fn(&Target) -> Box<dyn Adapter>,
}

#[derive(PartialEq)]
pub enum Feature {
    /// The client comes through a socket, and proves its user.
    Remote,
    /// A transaction can span several requests.
    Transactions,
    /// The caller can choose the id that makes a request run once.
    RequestIds,
}

#[derive(Clone)]
pub struct Target {
    pub address: String,
    pub database: String,
    pub token: Option<String>,
    /// A client that needs no token: that of the application which embeds the node.
    pub trusted: Client,
}

impl Target {
    pub fn http(&self) -> Http {
        let http = Http::plain(&self.address);
        match &self.token {
            Some(token) => http.with("authorization", &format!("Bearer {token}")),
            None => http,
        }
    }
}

/// The node's message if it has refused a statement, and `None` after a success.
type Sent<'a> = LocalBoxFuture<'a, Result<Option<String>>>;

/// One client. It keeps its session for as long as its protocol can.
pub trait Adapter {
    /// Sends one statement. Only a protocol with [`RequestIds`] gets an `id`.
    fn send<'a>(&'a mut self, sql: &'a str, id: Option<u8>) -> Sent<'a>;
}

struct Dqlite {
    to: Target,
    raw: Option<Raw>,
}

impl Adapter for Dqlite {
    fn send<'a>(&'a mut self, sql: &'a str, id: Option<u8>) -> Sent<'a> {
        Box::pin(async move {
            let mut requests = Vec::new();
            if self.raw.is_none() {
                self.raw = Some(Raw::connect(&self.to.address).await?);
                requests
                    .extend(self.to.token.as_deref().map(|it| Request::Auth { token: it.into() }));
                requests.push(open(&self.to.database));
            }
            requests.extend(id.map(|id| Request::RequestId {
                database: 0,
                id: [id; 16],
                age_ms: 0,
            }));
            requests.push(query_sql(sql));
            let raw = self.raw.as_mut().context("a connection")?;
            for request in &requests {
                if let Some((_, message)) = raw.ask(request).await?.failure() {
                    return Ok(Some(message));
                }
            }
            Ok(None)
        })
    }
}

struct Query(Target);

impl Adapter for Query {
    fn send<'a>(&'a mut self, sql: &'a str, id: Option<u8>) -> Sent<'a> {
        Box::pin(async move {
            let mut http = self.0.http();
            if let Some(id) = id {
                http.set("idempotency-key", &id.to_string());
            }
            let reply = http.send(&format!("POST /db/{}/query", self.0.database), sql).await?;
            Ok((reply.status != 200).then(|| reply.text()))
        })
    }
}

struct Hrana {
    to: Target,
    baton: Value,
}

impl Adapter for Hrana {
    fn send<'a>(&'a mut self, sql: &'a str, _: Option<u8>) -> Sent<'a> {
        Box::pin(async move {
            let line = format!("POST /db/{}/v3/pipeline", self.to.database);
            let body = json!({ "baton": self.baton, "requests": [execute(sql)] });
            let reply = self.to.http().send(&line, body).await?;
            if reply.status == 200 {
                self.baton = reply.json()["baton"].take();
            }
            Ok((reply.json()["results"][0]["type"] != "ok").then(|| reply.text()))
        })
    }
}

struct Single(Target);

impl Adapter for Single {
    fn send<'a>(&'a mut self, sql: &'a str, _: Option<u8>) -> Sent<'a> {
        Box::pin(async move {
            let line = format!("POST /db/{}/v1/execute", self.0.database);
            let reply = self.0.http().send(&line, json!({ "stmt": { "sql": sql } })).await?;
            Ok((reply.status != 200).then(|| reply.text()))
        })
    }
}

struct Jdbc(Target);

impl Adapter for Jdbc {
    fn send<'a>(&'a mut self, sql: &'a str, _: Option<u8>) -> Sent<'a> {
        Box::pin(async move {
            let path = format!("/db/{}", self.0.database);
            let sent = jdbc::execute(&mut self.0.http(), &path, json!([sql])).await;
            Ok(sent.err().map(|error| error.to_string()))
        })
    }
}

struct OverSocket {
    to: Target,
    socket: Option<Socket>,
}

impl Adapter for OverSocket {
    fn send<'a>(&'a mut self, sql: &'a str, _: Option<u8>) -> Sent<'a> {
        Box::pin(async move {
            let run = async {
                let socket = match &mut self.socket {
                    Some(socket) => socket,
                    none => {
                        let Target { address, database, token, .. } = &self.to;
                        let http = Http::plain(address);
                        let socket = Socket::open(&http, database, token.as_deref()).await?;
                        let socket = none.insert(socket);
                        socket.open_stream(1).await?;
                        socket
                    }
                };
                socket.rows(1, sql).await
            };
            Ok(run.await.err().map(|error| format!("{error:#}")))
        })
    }
}

impl Adapter for Session {
    fn send<'a>(&'a mut self, sql: &'a str, _: Option<u8>) -> Sent<'a> {
        Box::pin(async move {
            let failed = match sql.contains("SELECT") {
                true => self.query(sql, ()).await.err(),
                false => self.execute(sql, ()).await.err(),
            };
            Ok(failed.map(|error| error.to_string()))
        })
    }
}
