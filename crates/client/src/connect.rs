//! Makes a database handle from a URL: `quire://a:9001,b:9001,c:9001/shop?read=lease&timeout=5s`.
//!
//! *Invariant*: an unknown key is an error, so that a typo never changes a setting silently.

use std::time::Duration;

use super::error::DriverError;
use super::{Client, Database, Options, ReadFrom};

const KEYS: &str = "read (linearizable, lease, local), from (leader, any), timeout (5s, 500ms), \
                    connections (a number), request_ids (true, false), create (true, false)";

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
    /// | `timeout` | [`Options::call_timeout`], such as `5s` or `500ms` |
    /// | `connections` | [`Options::connections_max`] |
    /// | `request_ids` | [`Options::request_ids`]: `true` or `false` |
    /// | `create` | [`Options::create`]: `true` or `false` |
    ///
    /// # Errors
    ///
    /// [`DriverError::Invalid`]: the text is malformed, or has an unknown key.
    pub fn connect(text: &str) -> Result<Database, DriverError> {
        Database::connect_with(text, Options::default())
    }

    /// Like [`Database::connect`]. Settings that the text does not name come from `options`.
    pub fn connect_with(text: &str, mut options: Options) -> Result<Database, DriverError> {
        let wrong = |why: String| DriverError::Invalid(why);
        let form = || wrong("write quire://host:port,host:port/database?key=value".to_owned());
        let rest = text.strip_prefix("quire://").ok_or_else(form)?;
        let (rest, settings) = rest.split_once('?').unwrap_or((rest, ""));
        // Split at the last slash, because an address may be the path of a socket.
        let (addresses, name) = rest.rsplit_once('/').ok_or_else(form)?;
        if name.is_empty() {
            return Err(form());
        }
        let mut level = None;
        for setting in settings.split('&').filter(|setting| !setting.is_empty()) {
            let (key, value) = setting.split_once('=').unwrap_or((setting, ""));
            let known = match key {
                "read" => value.parse().ok().map(|read| level = Some(read)),
                "from" => read_from(value).map(|from| options.read_from = from),
                "timeout" => duration(value).map(|limit| options.call_timeout = limit),
                "connections" => value.parse().ok().map(|max| options.connections_max = max),
                "request_ids" => value.parse().ok().map(|ids| options.request_ids = ids),
                "create" => value.parse().ok().map(|create| options.create = create),
                _ => return Err(wrong(format!("`{key}` is no setting; there are: {KEYS}"))),
            };
            known.ok_or_else(|| wrong(format!("`{setting}` has no valid value: {KEYS}")))?;
        }
        let database = Client::new(addresses.split(','), options)?.database(name);
        Ok(match level {
            Some(level) => database.read_level(level),
            None => database,
        })
    }
}

fn read_from(text: &str) -> Option<ReadFrom> {
    match text {
        "leader" => Some(ReadFrom::Leader),
        "any" => Some(ReadFrom::Any),
        _ => None,
    }
}

/// Reads a whole number of seconds or milliseconds, above 0.
fn duration(text: &str) -> Option<Duration> {
    let read = |number: &str| number.parse().ok().filter(|number| *number > 0);
    match text.strip_suffix("ms") {
        Some(number) => read(number).map(Duration::from_millis),
        None => read(text.strip_suffix('s')?).map(Duration::from_secs),
    }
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
    fn a_wrong_text_is_explained() {
        for (text, why) in [
            ("a:1/shop", "write quire://host:port"),
            ("quire://a:1", "write quire://host:port"),
            ("quire://a:1/", "write quire://host:port"),
            ("quire://a/shop", "\"a\" has no port"),
            ("quire://a:1/shop?timeuot=5s", "`timeuot` is no setting; there are: read"),
            ("quire://a:1/shop?timeout=5", "`timeout=5` has no valid value: read"),
            ("quire://a:1/shop?read=strong", "`read=strong` has no valid value"),
        ] {
            let error = Database::connect(text).err().unwrap().to_string();
            assert!(error.starts_with(why), "{text}: {error}");
        }
    }
}
