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
/// These connections have no TLS. For TLS, pass a configuration to the engine's own function.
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
            Ok(Arc::new(super::cluster::Cluster::new(database)))
        }
        #[cfg(feature = "sqlite")]
        "sqlite" => Ok(super::sqlite::sqlite(rest.strip_prefix("//").unwrap_or(rest), options)),
        #[cfg(feature = "postgres")]
        "postgres" | "postgresql" => {
            Ok(super::postgres::postgres(url.parse()?, tokio_postgres::NoTls, options))
        }
        #[cfg(feature = "mysql")]
        "mysql" => {
            let server = mysql_async::Opts::from_url(url).map_err(mysql_async::Error::from)?;
            Ok(super::mysql::mysql(server, options))
        }
        _ => Err(DbError::Refused(
            "the URL must begin with quire://, sqlite:, postgres:// or mysql://, and the crate \
             needs the feature of that engine"
                .to_owned(),
        )),
    }
}
