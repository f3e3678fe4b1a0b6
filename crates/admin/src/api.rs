//! Calls the HTTP routes of a node, for the commands that manage users and for `quire top`.
//!
//! *Invariant*: a request goes to the next address only if no connection could be made.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::header::{AUTHORIZATION, HOST};
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use serde_json::Value;

use quire_client::Options;

use super::credentials;

pub struct Api {
    pub addresses: Vec<String>,
    pub timeout: Duration,
}

impl Api {
    /// Sends JSON, and returns the answer's JSON.
    pub async fn call(&self, method: Method, path: &str, body: Value) -> Result<Value> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        Ok(serde_json::from_slice(&self.send(method, path, body).await?)?)
    }

    pub async fn get(&self, path: &str) -> Result<Value> {
        self.call(Method::GET, path, Value::Null).await
    }

    /// Returns the body of a successful answer. The error of any other is the node's message.
    pub async fn send(&self, method: Method, path: &str, body: String) -> Result<Bytes> {
        let (options, mut failures) = (credentials::apply(Options::default()), Vec::new());
        let mut request = Request::builder().method(method).uri(path).header(HOST, "localhost");
        if let Some(token) = &options.token {
            request = request.header(AUTHORIZATION, format!("Bearer {}", token.trim()));
        }
        let request = request
            .body(Full::new(Bytes::from(body)))
            .context("a name or the token has wrong characters")?;
        for address in &self.addresses {
            let dialled =
                tokio::time::timeout(options.dial_timeout, options.dial.dial(address)).await;
            let stream = match dialled.unwrap_or_else(|late| Err(late.into())) {
                Ok(stream) => stream,
                Err(error) => {
                    failures.push(format!("{address}: {error}"));
                    continue;
                }
            };
            let exchange = async {
                let (mut sender, connection) =
                    hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
                quire_base::spawn(connection);
                let (head, body) = sender.send_request(request).await?.into_parts();
                Ok::<_, hyper::Error>((head.status, body.collect().await?.to_bytes()))
            };
            let answer = tokio::time::timeout(self.timeout, exchange).await;
            let lost = || format!("{address} did not answer (does it run an earlier version?)");
            let (status, body) = answer
                .map_err(|_| anyhow!("{address} did not answer in time"))?
                .with_context(lost)?;
            if status.is_success() {
                return Ok(body);
            }
            let problem: Value = serde_json::from_slice(&body).unwrap_or_default();
            let advice = if status == 401 {
                ": use --token-file, or --control on a member's machine"
            } else {
                ""
            };
            bail!("{}{advice}", problem["message"].as_str().unwrap_or(status.as_str()));
        }
        bail!("no member can be reached: {}", failures.join("; "))
    }
}

/// Returns a JSON string without its quotes. Any other value gives the empty text.
pub fn text(value: &serde_json::Value) -> &str {
    value.as_str().unwrap_or_default()
}
