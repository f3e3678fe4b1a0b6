//! Makes a database handle from a URL: `quire://a:9001,b:9001,c:9001/shop?read=lease&timeout=5s`.
//!
//! *Invariant*: an unknown key is an error, so that a typo never changes a setting silently.

use std::time::Duration;

use percent_encoding::percent_decode_str;
use quire_base::ReadLevel;
use quire_base::address::AddressKind;
use quire_base::text::parse_switch;

use super::error::DriverError;
use super::{Client, Database, Options, ReadFrom};

const KEYS: &str = "read (linearizable, lease, local), from (leader, any), timeout and \
                    failover_timeout (5s, 500ms), connections (a number), request_ids, create \
                    and foreign_keys (true, false), ca_file, cert_file, key_file, \
                    token_file, host";

const DEFAULT_PORT: u16 = 9001;

impl Database {
    /// Makes a client and a handle on one of its databases. The client connects at its first call.
    ///
    /// ```
    /// # fn main() -> Result<(), quire_client::DriverError> {
    /// let text = "quire://a:9001,b:9001,c:9001/shop?read=lease&timeout=5s";
    /// let shop = quire_client::Database::connect(text)?;
    /// # assert_eq!(shop.name(), "shop"); Ok(()) }
    /// ```
    ///
    /// | key | setting |
    /// |---|---|
    /// | `read` | [`Database::read_level`]: `linearizable`, `lease` or `local` |
    /// | `from` | [`Options::read_from`]: `leader` or `any` |
    /// | `timeout`, `failover_timeout` | [`Options::call_timeout`], such as `5`, `1m30s` or `500ms`; of both, the longer one |
    /// | `connections` | [`Options::connections_max`] |
    /// | `request_ids` | [`Options::request_ids`]: `true` or `false` |
    /// | `create` | [`Options::create`]: `true` or `false` |
    /// | `foreign_keys` | sends `PRAGMA foreign_keys` with `true` or `false` on each connection |
    /// | `token_file` | the file with [`Options::token`] |
    /// | `ca_file` | turns TLS on, and trusts the certificates in this file; needs the feature `tls` |
    /// | `cert_file`, `key_file` | the client's own certificate and its key, with `ca_file` |
    /// | `host` | one more member |
    ///
    /// A member without a port has the port 9001. Values may be percent-encoded. The files are read
    /// once, by this call. `strict=true` and Python's `check_same_thread` change nothing.
    ///
    /// # Errors
    ///
    /// [`DriverError::Invalid`]: the text is malformed, has an unknown key, or names a file that
    /// cannot be read.
    pub fn connect(text: &str) -> Result<Database, DriverError> {
        Database::connect_with(text, Options::default())
    }

    /// Like [`Database::connect`]. Settings that the text does not name come from `options`.
    pub fn connect_with(text: &str, mut options: Options) -> Result<Database, DriverError> {
        // This comes first, because other errors show parts of the text.
        if text.contains("?token=") || text.contains("&token=") {
            return Err(invalid(
                "a URL must not contain a token: use token_file, or Options::token",
            ));
        }
        let form = || invalid("write quire://host:port,host:port/database?key=value");
        let rest = text.strip_prefix("quire://").ok_or_else(form)?;
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        // Split at the last slash, because an address may be the path of a socket.
        let (addresses, name) = rest.rsplit_once('/').ok_or_else(form)?;
        if name.is_empty() {
            return Err(form());
        }

        let mut settings = UrlSettings::default();
        for setting in query.split('&').filter(|setting| !setting.is_empty()) {
            settings.add(setting, &mut options)?;
        }
        options.call_timeout =
            settings.timeout.max(settings.failover_timeout).unwrap_or(options.call_timeout);
        settings.read_credentials(&mut options)?;

        let lists = [addresses].into_iter().chain(settings.hosts.iter().map(String::as_str));
        let members = lists.filter(|list| !list.is_empty()).flat_map(|list| list.split(','));
        let client = Client::new(members.map(with_port), options)?;
        if let Some(is_on) = settings.has_foreign_keys {
            client.inner.pool.settings.record(
                name,
                &format!("PRAGMA foreign_keys = {is_on}"),
                false,
            );
        }
        let database = client.database(name);
        Ok(match settings.level {
            Some(level) => database.read_level(level),
            None => database,
        })
    }
}

/// The settings of a URL that are no fields of [`Options`].
#[derive(Default)]
struct UrlSettings {
    level: Option<ReadLevel>,
    timeout: Option<Duration>,
    failover_timeout: Option<Duration>,
    has_foreign_keys: Option<bool>,
    hosts: Vec<String>,
    token_file: Option<String>,
    ca_file: Option<String>,
    cert_file: Option<String>,
    key_file: Option<String>,
}

impl UrlSettings {
    /// Applies one `key=value`.
    fn add(&mut self, setting: &str, options: &mut Options) -> Result<(), DriverError> {
        let wrong = || invalid(format!("`{setting}` has no valid value: {KEYS}"));
        let (key, value) = setting.split_once('=').unwrap_or((setting, ""));
        let value = &*percent_decode_str(value).decode_utf8().map_err(|_| wrong())?;
        let text = || (!value.is_empty()).then(|| value.to_owned()).ok_or_else(wrong);
        let flag = || parse_switch(value).ok_or_else(wrong);
        match key {
            "read" => self.level = Some(value.parse().map_err(|_| wrong())?),
            "from" => options.read_from = read_from(value).ok_or_else(wrong)?,
            "timeout" => self.timeout = Some(duration(value).ok_or_else(wrong)?),
            "failover_timeout" => self.failover_timeout = Some(duration(value).ok_or_else(wrong)?),
            "connections" => options.connections_max = value.parse().map_err(|_| wrong())?,
            "request_ids" => options.request_ids = flag()?,
            "create" => options.create = flag()?,
            "foreign_keys" => self.has_foreign_keys = Some(flag()?),
            "check_same_thread" => {}
            "strict" if flag()? => {}
            "host" => self.hosts.push(text()?),
            "token_file" => self.token_file = Some(text()?),
            "ca_file" => self.ca_file = Some(text()?),
            "cert_file" => self.cert_file = Some(text()?),
            "key_file" => self.key_file = Some(text()?),
            _ => return Err(invalid(format!("`{key}` is no setting; there are: {KEYS}"))),
        }
        Ok(())
    }

    fn read_credentials(&self, options: &mut Options) -> Result<(), DriverError> {
        if let Some(path) = &self.token_file {
            options.token = Some(read("token_file", path)?);
        }
        let identity = match (&self.cert_file, &self.key_file) {
            (Some(chain), Some(key)) => Some((read("cert_file", chain)?, read("key_file", key)?)),
            (None, None) => None,
            _ => return Err(invalid("cert_file and key_file belong together: set both")),
        };
        match &self.ca_file {
            Some(path) => use_tls(&read("ca_file", path)?, identity, options),
            None if identity.is_none() => Ok(()),
            None => {
                Err(invalid("cert_file needs ca_file: this client does not read the system's CAs"))
            }
        }
    }
}

#[cfg(feature = "tls")]
fn use_tls(
    authorities: &str,
    identity: Option<(String, String)>,
    options: &mut Options,
) -> Result<(), DriverError> {
    let identity = identity.as_ref().map(|(chain, key)| (chain.as_bytes(), key.as_bytes()));
    options.dial = std::sync::Arc::new(crate::TlsDial::new(authorities.as_bytes(), identity)?);
    Ok(())
}

#[cfg(not(feature = "tls"))]
fn use_tls(_: &str, _: Option<(String, String)>, _: &mut Options) -> Result<(), DriverError> {
    Err(invalid("ca_file needs the feature `tls` of quire-client"))
}

fn read(key: &str, path: &str) -> Result<String, DriverError> {
    quire_base::text::read_lines(path.as_ref()).map_err(|error| {
        // If the user gave a token instead of a file's path, it must not reach a log.
        let shown = if path.starts_with("qt_") { "a token, not a file" } else { path };
        invalid(format!("{key} ({shown}): {error}"))
    })
}

fn invalid(why: impl Into<String>) -> DriverError {
    DriverError::Invalid(why.into())
}

fn with_port(address: &str) -> String {
    let lacks_port = !address.contains(':') || address.ends_with(']');
    match AddressKind::of(address) {
        AddressKind::Tcp if lacks_port && !address.is_empty() => {
            format!("{address}:{DEFAULT_PORT}")
        }
        _ => address.to_owned(),
    }
}

fn read_from(text: &str) -> Option<ReadFrom> {
    match text {
        "leader" => Some(ReadFrom::Leader),
        "any" => Some(ReadFrom::Any),
        _ => None,
    }
}

/// Reads a duration above 0: with units as in Go, or in seconds as in Python.
fn duration(text: &str) -> Option<Duration> {
    let duration = match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok()?,
        // For humantime, M means months. Most people who write 5M mean minutes.
        Err(_) if text.contains('M') => return None,
        Err(_) => humantime::parse_duration(text).ok()?,
    };
    // A deadline is the present time plus this, which must not overflow.
    let century = Duration::from_secs(100 * 365 * 24 * 3600);
    (!duration.is_zero()).then_some(duration.min(century))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_has_all_settings() {
        let text = "quire://a:1,/run/q/b/shop?read=local&from=any&timeout=500ms&connections=2";
        let shop = Database::connect(text).unwrap();
        let options = &shop.client().inner.options;
        assert_eq!((shop.name(), shop.call_timeout()), ("shop", Duration::from_millis(500)));
        assert_eq!((options.read_from, options.connections_max), (ReadFrom::Any, 2));
        assert!(Database::connect("quire://[::1]:9001/shop").is_ok());
    }

    #[test]
    fn the_urls_of_go_and_python_are_understood() {
        let timeout = |query: &str| {
            Database::connect(&format!("quire://a,[::1]/shop?{query}")).unwrap().call_timeout()
        };
        assert_eq!(timeout("timeout=1m30s"), Duration::from_secs(90));
        assert_eq!(timeout("timeout=2.5&create=False"), Duration::from_millis(2500));
        assert_eq!(timeout("failover_timeout=30&timeout=5&host=b"), Duration::from_secs(30));
        assert_eq!(
            ["a", "[::1]", "a:1", "/run/q"].map(with_port),
            ["a:9001", "[::1]:9001", "a:1", "/run/q"]
        );

        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("my token"), "\u{feff}qt_secret\r\n").unwrap();
        let url = format!("quire:///shop?host=a&token_file={}/my%20token", dir.path().display());
        let shop = Database::connect(&url).unwrap();
        assert_eq!(shop.client().inner.options.token.as_deref().map(str::trim), Some("qt_secret"));
    }

    #[test]
    fn a_wrong_text_is_explained() {
        for (text, why) in [
            ("a:1/shop", "write quire://host:port"),
            ("quire://a:1", "write quire://host:port"),
            ("quire://a:1/", "write quire://host:port"),
            ("quire://a:b/shop", "\"a:b\" has no valid port"),
            ("quire:///shop", "no address given"),
            ("quire://a/shop?token=qt_secret", "a URL must not contain a token"),
            ("quire://a/shop?token_file=qt_secret", "token_file (a token, not a file): "),
            ("quire://a/shop?token_file=no%20file", "token_file (no file): "),
            ("quire://a/shop?cert_file=a.pem", "cert_file and key_file belong together"),
            ("quire://a:1/shop?timeuot=5s", "`timeuot` is no setting; there are: read"),
            ("quire://a:1/shop?timeout=5M", "`timeout=5M` has no valid value"),
            ("quire://a:1/shop?timeout=0", "`timeout=0` has no valid value: read"),
            ("quire://a:1/shop?read=strong", "`read=strong` has no valid value"),
        ] {
            let error = Database::connect(text).err().unwrap().to_string();
            assert!(error.starts_with(why), "{text}: {error}");
        }
    }
}
