//! Chooses an engine by a URL.
//!
//! *Invariant*: no error repeats the URL, which may contain a password.

use std::sync::Arc;

use super::database::Database;
use super::error::DbError;
use super::options::PoolOptions;

/// Makes a handle on the database of a URL. The first call connects.
///
/// | URL | feature |
/// |---|---|
/// | `quire://a:9001,b:9001,c:9001/shop` | `cluster` |
/// | `sqlite:PATH` | `sqlite` |
/// | `postgres://user:password@host/shop` | `postgres` |
/// | `mysql://user:password@host/shop` | `mysql` |
///
/// A cluster's URL takes the client's options, such as `token_file`. `ca_file` needs the feature
/// `cluster-tls`.
///
/// With the feature `postgres-tls`, a URL takes libpq's `sslmode`, `sslrootcert`, `sslcert` and
/// `sslkey`. With `mysql-tls`, it takes `require_ssl=true` and `ssl-ca`. Without the feature, a URL
/// that demands TLS is refused.
pub fn connect(url: &str, options: PoolOptions) -> Result<Arc<dyn Database>, DbError> {
    #[allow(unused_variables, reason = "the crate may have no engine")]
    let (options, (scheme, rest)) = (options.or_default(), url.split_once(':').unwrap_or_default());
    match scheme {
        #[cfg(feature = "cluster")]
        "quire" => {
            let client = quire_client::Options {
                // The watches take one connection.
                connections_max: options.open_max.saturating_add(1),
                call_timeout: options.timeout,
                ..Default::default()
            };
            let database = quire_client::Database::connect_with(url, client)?;
            Ok(Arc::new(super::Cluster::new(database)))
        }
        #[cfg(feature = "sqlite")]
        "sqlite" => Ok(super::sqlite(rest.strip_prefix("//").unwrap_or(rest), options)),
        #[cfg(feature = "postgres")]
        "postgres" | "postgresql" => super::engines::postgres::connect(url, options),
        #[cfg(feature = "mysql")]
        "mysql" => super::engines::mysql::connect(url, options),
        _ => Err(DbError::Refused(
            "the URL must begin with quire://, sqlite:, postgres:// or mysql://, and the crate \
             needs the feature of that engine"
                .to_owned(),
        )),
    }
}

/// Removes the options `names` from a URL. Returns the rest, and the last value of each option.
#[cfg(any(feature = "mysql", feature = "postgres"))]
pub(super) fn take_options<const N: usize>(
    url: &str,
    names: [&str; N],
) -> (String, [Option<String>; N]) {
    let decode =
        |text: &str| percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned();
    let mut values = [const { None }; N];
    // PostgreSQL's driver allows a question mark in a password.
    let host = url.find('@').unwrap_or(0);
    let Some(at) = url[host..].find('?') else { return (url.to_owned(), values) };
    let (start, query) = url.split_at(host + at + 1);
    let mut others = Vec::new();
    for option in query.split('&') {
        let (name, value) = option.split_once('=').unwrap_or_default();
        match names.iter().position(|known| *known == decode(name)) {
            Some(index) => values[index] = Some(decode(value)),
            None => others.push(option),
        }
    }
    (format!("{start}{}", others.join("&")), values)
}
