//! The clients of S3-compatible buckets. Their address and credentials come from this process's
//! environment (`AWS_*`).
//!
//! *Invariant*: all paths in one bucket share a client, and so its connections, its credentials,
//! and its pauses when the store asks for fewer requests.

mod hedge;
mod traffic;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::{BackoffConfig, ClientConfigKey, RetryConfig};
use parking_lot::Mutex;
use tokio::runtime::{Handle, Id};

use crate::threads::blocking;
pub use traffic::RequestCounts;
use traffic::Traffic;

/// Total time and longest backoff for retries while a store is throttling or unreachable.
const RETRY_FOR: Duration = Duration::from_secs(90);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Retries of the first request to a store.
const FIRST_RETRIES: usize = 5;

/// Limits of the cache: buckets, and Tokio runtimes with clients for each bucket.
const BUCKETS_MAX: usize = 64;
const RUNTIMES_MAX: usize = 16;

/// An LRU cache, the most recently used last.
static BUCKETS: Mutex<VecDeque<Arc<Bucket>>> = Mutex::new(VecDeque::new());

struct Bucket {
    name: String,
    traffic: Arc<Traffic>,
    /// A connection ends with the runtime that has opened it, so each runtime has its own clients.
    clients: Mutex<VecDeque<(Id, Clients)>>,
}

impl Bucket {
    fn named(name: &str) -> Arc<Bucket> {
        let mut all = BUCKETS.lock();
        let known = all.iter().position(|it| it.name == name).and_then(|at| all.remove(at));
        let bucket = known.unwrap_or_else(|| {
            let traffic = Arc::new(Traffic::new());
            Arc::new(Bucket { name: name.to_owned(), traffic, clients: Mutex::default() })
        });
        if all.len() >= BUCKETS_MAX {
            all.pop_front();
        }
        all.push_back(bucket.clone());
        bucket
    }
}

/// Returns the requests that this process has sent to each bucket within the last day.
pub fn requests() -> Vec<(String, RequestCounts)> {
    let all = BUCKETS.lock();
    all.iter().map(|bucket| (bucket.name.clone(), bucket.traffic.requests())).collect()
}

#[derive(Clone)]
pub(crate) struct Clients {
    /// Fails fast, for the first request. `retrying` retries for up to [`RETRY_FOR`].
    pub fail_fast: Arc<AmazonS3>,
    pub retrying: Arc<AmazonS3>,
}

impl Clients {
    pub(crate) async fn of(name: &str) -> Result<Clients> {
        let bucket = Bucket::named(name);
        let runtime = Handle::current().id();
        if let Some((_, clients)) = bucket.clients.lock().iter().find(|(id, _)| *id == runtime) {
            return Ok(clients.clone());
        }

        // Connecting reads the machine's certificates.
        let connecting = bucket.clone();
        let clients = blocking(move || Ok(connect(&connecting))).await??;
        let mut kept = bucket.clients.lock();
        if kept.len() >= RUNTIMES_MAX {
            kept.pop_front();
        }
        kept.push_back((runtime, clients.clone()));
        Ok(clients)
    }
}

fn connect(bucket: &Bucket) -> Result<Clients> {
    // rustls prefers aws-lc for its post-quantum key exchange: see docs/decisions/0034.
    #[allow(deprecated)]
    let provider = rustls::crypto::ring::default_provider();
    // An error means that a crypto provider is installed already.
    let _ = provider.install_default();

    let builder = read_settings(&bucket.name)?.with_http_connector(bucket.traffic.connector());
    let build = |retry| {
        let built = builder.clone().with_retry(retry).build();
        built.map(Arc::new).map_err(|error| anyhow!(explain(&error.into())))
    };
    let backoff = BackoffConfig { max_backoff: RETRY_PAUSE_MAX, ..BackoffConfig::default() };
    Ok(Clients {
        fail_fast: build(RetryConfig { max_retries: FIRST_RETRIES, ..RetryConfig::default() })?,
        retrying: build(RetryConfig {
            backoff,
            max_retries: usize::MAX,
            retry_timeout: RETRY_FOR,
        })?,
    })
}

fn read_settings(bucket: &str) -> Result<AmazonS3Builder> {
    // Some stores lack the request that deletes many files.
    let mut builder =
        AmazonS3Builder::from_env().with_bucket_name(bucket).with_disable_bulk_delete(true);
    let endpoints = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
    let endpoint = endpoints.iter().find_map(|key| Some((key, builder.get_config_value(key)?)));
    // object_store panics if it cannot build a request from its settings.
    if let Some((key, endpoint)) = endpoint {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:/[]".contains(&byte);
        let is_http = ["http://", "https://"].iter().any(|start| endpoint.starts_with(start));
        if !is_http || !endpoint.bytes().all(is_plain) || reqwest::Url::parse(&endpoint).is_err() {
            bail!("{} is {endpoint:?}: write it as https://host:port", key.as_ref().to_uppercase());
        }
        if endpoint.starts_with("http://") {
            builder = builder.with_allow_http(true);
        }
    }
    for key in [AmazonS3ConfigKey::AccessKeyId, AmazonS3ConfigKey::Token, AmazonS3ConfigKey::Region]
    {
        let value = builder.get_config_value(&key).unwrap_or_default();
        if !value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-./=@_".contains(&byte)) {
            bail!("{} has a quote, a space or a line end: remove it", key.as_ref().to_uppercase());
        }
    }
    if std::env::var_os("AWS_TIMEOUT").is_none() {
        // The default of 30 s is too short for a part of an upload on a slow link.
        builder = builder.with_config(AmazonS3ConfigKey::Client(ClientConfigKey::Timeout), "5m");
    }
    Ok(builder)
}

const NO_CREDENTIALS: &str = "there are no credentials: set AWS_ACCESS_KEY_ID and \
    AWS_SECRET_ACCESS_KEY. For a profile of the AWS tools, `aws configure export-credentials \
    --format env` prints them";

/// Shortens an error to its cause. The errors of a bucket have a whole request and XML in them.
pub(crate) fn explain(error: &anyhow::Error) -> String {
    let all = error.to_string();
    let tag = |name| Some(all.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    if let Some((code, message)) = tag("Code").zip(tag("Message")) {
        let advice = if message.to_lowercase().contains("content-md5") {
            " (a bucket with Object Lock needs AWS_CHECKSUM_ALGORITHM=sha256)"
        } else {
            ""
        };
        return format!("{code}: {message}{advice}");
    }
    if all.contains("/latest/api/token") {
        return NO_CREDENTIALS.to_owned();
    }

    let cause = error.root_cause().to_string();
    let mut causes = error.chain().filter_map(|it| it.downcast_ref::<reqwest::Error>());
    if causes.any(reqwest::Error::is_builder) {
        return format!("{cause}: install the package ca-certificates, or set SSL_CERT_FILE");
    }
    cause
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_its_cure() {
        let locked = "<Error><Code>InvalidRequest</Code><Message>Content-MD5 OR x-amz-checksum- \
                      HTTP header is required</Message></Error>";
        assert!(explain(&anyhow!(locked)).ends_with("AWS_CHECKSUM_ALGORITHM=sha256)"));
        assert!(explain(&anyhow!("PUT /latest/api/token failed")).contains("export-credentials"));
    }
}
