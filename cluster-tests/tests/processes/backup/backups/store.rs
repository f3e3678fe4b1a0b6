//! A small imitation of S3 on loopback. It has one bucket, `b`, and misbehaves on request.
//!
//! Like a strict store, it refuses every key outside the prefix `q/`, answers a look at a missing
//! file with 403, and lacks the request that deletes many files.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::Result;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

pub const DESTINATION: &str = "s3://b/q";

#[derive(Default)]
pub struct Bucket {
    pub files: BTreeMap<String, Vec<u8>>,
    /// Parts of the unfinished uploads, by key and number.
    parts: BTreeMap<String, BTreeMap<u32, Bytes>>,
    /// These three faults affect only backups, not the probe of a schedule.
    pub changes_a_byte: bool,
    pub refuses_deletes: bool,
    pub refuses_reads: bool,
    /// Number of further requests that get `503 SlowDown`, by method. A backup's GET is `read`.
    pub busy: BTreeMap<&'static str, usize>,
    /// Number of further requests that never get an answer, by method.
    pub hanging: BTreeMap<&'static str, usize>,
    /// Requests for keys outside the prefix.
    pub strayed: Vec<String>,
    /// Number of all requests so far.
    pub requests: usize,
    /// The prefix of each listing so far.
    pub listed: Vec<String>,
    /// Each request fails, as with a session token that has ended.
    pub is_expired: bool,
    /// A full bucket takes no file, but still reads and deletes.
    pub is_full: bool,
    written: BTreeMap<String, SystemTime>,
}

pub struct Store {
    address: String,
    bucket: Arc<Mutex<Bucket>>,
    _serving: JoinSet<()>,
}

/// Returns the variables with which a process reaches the store at `address`.
pub fn environment(address: &str) -> Vec<(String, String)> {
    let variables = [
        ("AWS_ENDPOINT_URL_S3", &*format!("http://{address}")),
        ("AWS_ACCESS_KEY_ID", "key"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("NO_PROXY", "127.0.0.1"),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()));
    variables.into()
}

impl Store {
    pub async fn start() -> Result<Store> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (address, bucket) =
            (listener.local_addr()?.to_string(), Arc::<Mutex<Bucket>>::default());
        let (mut serving, shared) = (JoinSet::new(), bucket.clone());
        serving.spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let bucket = shared.clone();
                let service = service_fn(move |request| serve(bucket.clone(), request));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service));
            }
        });
        Ok(Store { address, bucket, _serving: serving })
    }

    pub fn environment(&self) -> Vec<(String, String)> {
        environment(&self.address)
    }

    pub fn bucket(&self) -> MutexGuard<'_, Bucket> {
        self.bucket.lock()
    }

    pub fn keys(&self) -> Vec<String> {
        self.bucket().files.keys().cloned().collect()
    }
}

type Answer = Result<Response<Full<Bytes>>>;

async fn serve(bucket: Arc<Mutex<Bucket>>, request: Request<Incoming>) -> Answer {
    let (head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    if bucket.lock().hangs(head.method.as_str()) {
        return std::future::pending().await;
    }
    bucket.lock().answer(&head, body)
}

fn reply(status: u16, body: impl Into<Bytes>) -> Answer {
    let head = Response::builder().status(status).header("etag", "\"1\"");
    let head = head.header("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT");
    Ok(head.body(Full::new(body.into()))?)
}

fn refuse(status: u16, code: &str) -> Answer {
    reply(status, format!("<Error><Code>{code}</Code><Message>refused</Message></Error>"))
}

impl Bucket {
    fn hangs(&mut self, method: &str) -> bool {
        self.hanging.get_mut(method).filter(|left| **left > 0).map(|left| *left -= 1).is_some()
    }

    fn answer(&mut self, head: &Parts, body: Bytes) -> Answer {
        let query = head.uri.query().unwrap_or_default().replace("%2F", "/");
        let options: BTreeMap<_, _> =
            query.split('&').map(|it| it.split_once('=').unwrap_or((it, ""))).collect();
        let path = head.uri.path().strip_prefix("/b/").unwrap_or_default();
        let (method, key) = (head.method.as_str(), options.get("prefix").copied().unwrap_or(path));
        let is_backup = key.ends_with(".zst");
        self.requests += 1;
        let kind = if method == "GET" && is_backup { "read" } else { method };
        if let Some(left) = self.busy.get_mut(kind).filter(|left| **left > 0) {
            *left -= 1;
            return refuse(503, "SlowDown");
        }
        if options.contains_key("list-type") {
            self.listed.push(key.to_owned());
        }
        if self.is_expired {
            return refuse(400, "ExpiredToken");
        }
        if options.contains_key("delete") {
            return refuse(501, "NotImplemented");
        }
        if !key.starts_with("q/") {
            self.strayed.push(format!("{method} {}", head.uri));
            return refuse(403, "AccessDenied");
        }
        match method {
            "GET" if options.contains_key("list-type") => reply(200, self.list(key)),
            "GET" if is_backup && self.refuses_reads => refuse(403, "AccessDenied"),
            "GET" | "HEAD" => self.read(head, key),
            "PUT" | "POST" if self.is_full => refuse(403, "QuotaExceeded"),
            "PUT" if !options.contains_key("partNumber") => {
                self.files.insert(key.to_owned(), body.to_vec());
                self.written.insert(key.to_owned(), SystemTime::now());
                reply(200, "")
            }
            "POST" if options.contains_key("uploads") => {
                self.parts.remove(key);
                reply(200, "<Result><UploadId>1</UploadId></Result>")
            }
            "PUT" => {
                let number = options.get("partNumber").unwrap_or(&"").parse()?;
                self.parts.entry(key.to_owned()).or_default().insert(number, body);
                reply(200, "")
            }
            "POST" => {
                let parts = self.parts.remove(key).unwrap_or_default();
                let mut file: Vec<u8> = parts.into_values().flatten().collect();
                if is_backup && self.changes_a_byte {
                    damage(&mut file);
                }
                self.files.insert(key.to_owned(), file);
                reply(200, "<Result><ETag>1</ETag></Result>")
            }
            "DELETE" if is_backup && self.refuses_deletes => refuse(403, "AccessDenied"),
            "DELETE" => {
                if !options.contains_key("uploadId") {
                    self.files.remove(key);
                }
                reply(204, "")
            }
            _ => refuse(400, "InvalidRequest"),
        }
    }

    fn read(&self, head: &Parts, key: &str) -> Answer {
        let Some(file) = self.files.get(key) else { return refuse(403, "AccessDenied") };
        let range = head.headers.get("range").and_then(|range| range.to_str().ok());
        let Some((first, last)) = range.and_then(|it| it.strip_prefix("bytes=")?.split_once('-'))
        else {
            return reply(200, file.clone());
        };
        let mut answer = reply(206, file[first.parse::<usize>()?..=last.parse()?].to_vec())?;
        let range = format!("bytes {first}-{last}/{}", file.len());
        answer.headers_mut().insert("content-range", range.parse()?);
        Ok(answer)
    }

    fn list(&self, prefix: &str) -> String {
        let entry = |(key, file): (&String, &Vec<u8>)| {
            Some(match key.strip_prefix(prefix)?.split_once('/') {
                Some((directory, _)) => {
                    format!(
                        "<CommonPrefixes><Prefix>{prefix}{directory}/</Prefix></CommonPrefixes>"
                    )
                }
                None => format!(
                    "<Contents><Key>{key}</Key><Size>{}</Size>\
                     <LastModified>{}</LastModified></Contents>",
                    file.len(),
                    self.written.get(key).map_or("2026-01-01T00:00:00Z".to_owned(), |time| {
                        humantime::format_rfc3339_millis(*time).to_string()
                    })
                ),
            })
        };
        let mut entries: Vec<String> = self.files.iter().filter_map(entry).collect();
        entries.sort();
        entries.dedup();
        format!("<ListBucketResult>{}</ListBucketResult>", entries.concat())
    }
}

/// Changes a byte in the pages of a small backup. Its header stays readable.
pub fn damage(backup: &mut [u8]) {
    backup[backup.len() - 40] ^= 1;
}
