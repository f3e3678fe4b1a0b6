//! Downloads the pages that a replica lacks, over HTTP on a connection of its own.
//!
//! *Invariant*: a download that breaks off starts again, at most until the call's time has passed.

use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HOST};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use prost::Message;
use tokio::time::{Instant, timeout};

use crate::error::Outcome;
use crate::retry::attempt::{AttemptError, broke, unexpected};
use crate::transport::leader::Backoff;
use crate::transport::leader::frozen::{FROZEN, unless_frozen};
use crate::wire::pull::{PullHeader, PullRequest, Revision};
use crate::wire::{CLUSTER_HEADER, code};
use crate::{Database, DriverError, Options};

use super::file::Staging;
use super::{Synced, blocking};

/// Size limit of one message, and of the body of an error.
const MESSAGE_BYTES_MAX: usize = 128 << 10;

/// Received bytes that are written to the file together.
const GATHERED_BYTES: usize = 1 << 20;

pub(super) async fn pull(
    database: &Database,
    known: Option<Revision>,
    wait: Duration,
    staging: Staging,
) -> Result<(Staging, Synced), DriverError> {
    let inner = &database.client.inner;
    let (options, wait_ms) = (&inner.options, wait.as_millis().try_into().unwrap_or(u32::MAX));
    let client_revision = known.map(|known| known.to_string()).unwrap_or_default();
    let body = PullRequest { client_revision, wait_ms, ..PullRequest::default() }.encode_to_vec();
    let mut request = Request::post(format!("/db/{}/pull-updates", database.name()));
    if let Some(token) = &options.token {
        request = request.header(AUTHORIZATION, format!("Bearer {}", token.trim()));
    }
    let request = request.header(HOST, "localhost").body(Full::new(Bytes::from(body)));
    let request = request.map_err(|_| DriverError::Invalid("the name or token is wrong".into()))?;

    let time_limit = database.timeout + Duration::from_millis(wait_ms.into());
    let (deadline, mut backoff) = (Instant::now() + time_limit, Backoff::new(options));
    let mut download =
        PageDownload { staging: Some(staging), bytes: 0, time_limit: database.timeout };
    loop {
        let address = inner.target.address(deadline).await?;
        let mut request = request.clone();
        let cluster = inner.target.leaders().and_then(|leaders| leaders.cluster());
        if let Some(Ok(cluster)) = cluster.map(|id| format!("{id:016x}").try_into()) {
            request.headers_mut().insert(CLUSTER_HEADER, cluster);
        }
        let asked = Box::pin(timeout(time_limit, request_pages(options, &address, request)));
        let read =
            match unless_frozen(inner.target.leaders(), &address, Instant::now(), asked).await {
                Some(Ok(Ok(body))) => download.read(body).await,
                Some(Ok(Err(error))) => Err(error),
                Some(Err(_)) => Err(AttemptError::Again(Outcome::TimedOut(time_limit))),
                None => Err(broke(FROZEN)),
            };

        let outcome = match read {
            Ok(done) => return Ok(done),
            Err(AttemptError::Fail(error)) => return Err(error),
            Err(AttemptError::Again(outcome)) => outcome,
        };
        inner.target.wait_for_retry(&address, outcome, &mut backoff, deadline).await?;
    }
}

async fn send(
    options: &Options,
    address: &str,
    request: Request<Full<Bytes>>,
) -> Result<Response<Incoming>, AttemptError> {
    options.dial.prefetch_dns(address).await;
    let dialled = timeout(options.dial_timeout, options.dial.dial(address)).await;
    let stream = TokioIo::new(dialled.map_err(broke)?.map_err(broke)?);
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(stream).await.map_err(broke)?;
    tokio::spawn(connection);
    sender.send_request(request).await.map_err(broke)
}

/// Returns the body of a successful answer.
async fn request_pages(
    options: &Options,
    address: &str,
    request: Request<Full<Bytes>>,
) -> Result<Incoming, AttemptError> {
    // A node that refuses plain text must not get the token.
    let mut refusal = None;
    if options.token.is_some() && !options.dial.is_encrypted() {
        let question = Request::get("/version").header(HOST, "localhost").body(Full::default());
        let answer = send(options, address, question.map_err(broke)?).await?;
        refusal = (answer.status() == StatusCode::FORBIDDEN).then_some(answer);
    }
    let response = match refusal {
        Some(refusal) => refusal,
        None => send(options, address, request).await?,
    };
    let (status, body) = (response.status().as_u16(), response.into_body());
    if status == 200 {
        return Ok(body);
    }
    let body = Limited::new(body, MESSAGE_BYTES_MAX).collect().await.map_err(broke)?.to_bytes();
    let problem: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
    let message = problem["message"].as_str().unwrap_or("the node has no replicas").to_owned();
    let code = match status {
        502..=504 => return Err(broke(message)),
        401 | 403 => code::AUTH,
        404 => code::CANTOPEN,
        _ => code::ERROR,
    };
    Err(AttemptError::Fail(DriverError::Sqlite { code, message }))
}

struct PageDownload {
    /// `None` while another thread writes pages.
    staging: Option<Staging>,
    bytes: u64,
    /// Time limit for each piece of the body.
    time_limit: Duration,
}

impl PageDownload {
    async fn read(&mut self, mut body: Incoming) -> Result<(Staging, Synced), AttemptError> {
        let wrong = || AttemptError::Fail(unexpected("no pages"));
        self.staging.iter_mut().for_each(Staging::restart);
        let mut unread = BytesMut::new();
        loop {
            let frame = timeout(self.time_limit, body.frame()).await.map_err(broke)?;
            let piece = frame.transpose().map_err(broke)?.and_then(|it| it.into_data().ok());
            if let Some(piece) = &piece {
                self.bytes += piece.len() as u64;
                unread.extend_from_slice(piece);
                if unread.len() < GATHERED_BYTES {
                    continue;
                }
            }
            let (mut staging, mut pages) = (self.staging.take().ok_or_else(wrong)?, Vec::new());
            if staging.target.is_none() {
                let header: PullHeader = take_message(&mut unread)?.ok_or_else(wrong)?;
                let revision = Revision::parse(&header.revision).ok_or_else(wrong)?;
                staging.target = Some((revision, header.page_count));
            }
            while let Some(page) = take_message(&mut unread)? {
                pages.push(page);
            }
            let added = blocking(move || staging.add(pages).map(|()| staging));
            let staging = added.await.map_err(AttemptError::Fail)?;
            if let (None, Some((revision, _))) = (piece, staging.target) {
                return Ok((staging, Synced { version: revision.version, bytes: self.bytes }));
            }
            self.staging = Some(staging);
        }
    }
}

/// Takes the first message, if it is complete.
fn take_message<M: Message + Default>(unread: &mut BytesMut) -> Result<Option<M>, AttemptError> {
    let (wrong, mut rest) = (|| AttemptError::Fail(unexpected("no pages")), &unread[..]);
    let length = match prost::decode_length_delimiter(&mut rest) {
        Ok(length) if length <= MESSAGE_BYTES_MAX && length <= rest.len() => length,
        _ if unread.len() <= MESSAGE_BYTES_MAX => return Ok(None),
        _ => return Err(wrong()),
    };
    unread.advance(unread.len() - rest.len());
    M::decode(unread.split_to(length).freeze()).map(Some).map_err(|_| wrong())
}
