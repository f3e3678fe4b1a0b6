//! Merges the configuration file, the environment and the flags. Each source becomes a list of keys
//! and values, and the lists are applied in order. Each value keeps the name of its file, variable
//! or flag (`origin`), so an error can say where the value came from.
//!
//! *Invariant*: a key that [`Config::default`] does not have is an error in every source. Only
//! variables that resemble no setting are ignored.

use std::path::Path;
use std::sync::LazyLock;

use serde::Deserialize;
use strsim::levenshtein;
use toml::{Table, Value};

use super::checks::IDLE_WRITER_TOO_LONG;
use super::{Config, ConfigError};
use crate::variables::{DATA_DIR, IN_CONTAINER, VOLUME, key_of, parse_bool};

/// Value for one configuration key. Callers make it from a flag, and it then overrides the
/// environment and the file.
#[derive(Clone, Debug, PartialEq)]
pub struct Override {
    pub(crate) key: String,
    value: Value,
    origin: String,
}

impl Override {
    /// Sets `key` to `value`. `flag`, such as `--dir`, is shown in error messages about the value.
    pub fn new(flag: &str, key: &str, value: impl Into<Value>) -> Override {
        Override { key: key.to_owned(), value: value.into(), origin: flag.to_owned() }
    }

    /// Parses `key=value`, the argument of `--set`. The value has the same syntax as in an
    /// environment variable: no quotes, and commas between the items of a list.
    ///
    /// # Errors
    ///
    /// The `=` is missing, the key is unknown, or the value has the wrong type.
    pub fn parse(text: &str) -> Result<Override, ConfigError> {
        let Some((key, value)) = text.split_once('=') else {
            return Err(ConfigError(format!(
                "--set {text}: there is no value: write --set KEY=VALUE"
            )));
        };
        let (key, origin) = (key.trim().to_owned(), format!("--set {}", key.trim()));
        let known = default_of(&key, &origin)?;
        let value = parse_like(known, value.trim(), &origin)?;
        Ok(Override { key, value, origin })
    }
}

impl Config {
    /// Merges the sources and validates the result. Ignores environment variables that do not begin
    /// with `QUIRE_`, or that resemble no setting.
    ///
    /// # Errors
    ///
    /// The file cannot be read, a key is unknown, or a value is wrong. The message has one line.
    pub fn load(
        file: Option<&Path>,
        environment: impl IntoIterator<Item = (String, String)>,
        flags: &[Override],
    ) -> Result<Config, ConfigError> {
        let mut environment = Vec::from_iter(environment);
        let mut values = Vec::new();
        // The user has not set the container image's variable, so it is only a default.
        let value_of = |wanted| environment.iter().find(|(name, _)| name == wanted);
        let in_container = value_of(IN_CONTAINER).and_then(|(_, value)| parse_bool(value));
        if in_container == Some(true) && value_of(DATA_DIR).is_some_and(|(_, dir)| dir == VOLUME) {
            environment.retain(|(name, _)| name != DATA_DIR);
            values.push(Override::new(DATA_DIR, "data_dir", VOLUME));
        }
        if let Some(path) = file {
            values.extend(from_file(path)?);
        }
        values.extend(from_environment(environment)?);
        values.extend(flags.iter().cloned());
        let config = merge_into(defaults(), values)?;
        config.validate()?;
        Ok(config)
    }

    /// Reads one file on top of the defaults and validates the result, for `quire config check`.
    ///
    /// # Errors
    ///
    /// The file cannot be read, a key is unknown, or a value is wrong. The message has one line.
    pub fn from_file(path: &Path) -> Result<Config, ConfigError> {
        let config = merge_into(defaults(), from_file(path)?)?;
        config
            .validate()
            .map_err(|ConfigError(e)| ConfigError(format!("{}: {e}", path.display())))?;
        Ok(config)
    }
}

fn defaults() -> Table {
    Table::try_from(Config::default()).unwrap_or_default()
}

/// All keys, such as `timeouts.busy`, with their defaults.
pub(crate) static SETTINGS: LazyLock<Vec<(String, Value)>> =
    LazyLock::new(|| flatten("", &defaults()));

pub(crate) fn merge_into(mut table: Table, values: Vec<Override>) -> Result<Config, ConfigError> {
    let is_given = |key: &str| values.iter().any(|value| value.key == key);
    let has_transaction = is_given("timeouts.transaction");
    // A limit that the operator has set is never extended, even if it equals the default.
    for limit in ["idle_writer", "transaction"] {
        if is_given(&format!("timeouts.{limit}")) {
            set(&mut table, &format!("timeouts.extend_{limit}"), Value::Boolean(false));
        }
    }

    for Override { key, value, origin } in values {
        let known = default_of(&key, &origin)?;
        let value = convert_like(known, value, &origin)?;
        let is_of_members = key == "cluster" || key == "join";
        set(&mut table, &key, if is_of_members { tidy_addresses(value) } else { value });
        // Deserializes the table after each key, so that an error can name the key that caused it.
        if let Err(error) = Config::deserialize(table.clone()) {
            let why = error.message().trim_end().replace('\n', " ");
            return Err(ConfigError(format!("{origin}: {why}")));
        }
    }
    let mut config =
        Config::deserialize(table).map_err(|error| ConfigError(error.message().to_owned()))?;
    let in_effect = config.timeouts.transaction_max();
    if has_transaction && in_effect != config.timeouts.transaction {
        return Err(ConfigError(IDLE_WRITER_TOO_LONG.to_owned()));
    }
    config.timeouts.transaction = in_effect;
    Ok(config)
}

/// Splits a list of addresses at commas and line ends, as after `$(cat FILE)`. Drops the blanks
/// around each, and the invisible characters that come with a file or a copied text.
#[doc(hidden)]
pub fn split_addresses(text: &str) -> Vec<String> {
    let text = text.replace(quire_base::text::is_invisible, "");
    let addresses = text.split([',', '\r', '\n']).map(str::trim);
    addresses.filter(|address| !address.is_empty()).map(str::to_owned).collect()
}

/// Applies [`split_addresses`] to a list of texts. Any other value stays, and gets its error later.
fn tidy_addresses(list: Value) -> Value {
    match list.clone().try_into::<Vec<String>>() {
        Ok(items) => items.iter().flat_map(|item| split_addresses(item)).collect::<Vec<_>>().into(),
        Err(_) => list,
    }
}

fn from_file(path: &Path) -> Result<Vec<Override>, ConfigError> {
    let name = path.display();
    let text = quire_base::text::read_lines(path).map_err(|error| {
        ConfigError(format!("{name}: cannot read the configuration file: {error}"))
    })?;
    let table: Table = text.parse().map_err(|error: toml::de::Error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = before.matches('\n').count() + 1;
        let why = error.message().trim_end().replace('\n', ", ");
        if text.lines().nth(line - 1).is_some_and(|line| line.starts_with("```")) {
            return ConfigError(format!("{name}, line {line}: remove the ``` of Markdown"));
        }
        // Names a character such as a no-break space or a curved quote, pasted from a web page.
        let odd = text
            .lines()
            .nth(line - 1)
            .and_then(|line| line.chars().find(|c| !c.is_ascii() && !c.is_alphanumeric()));
        let odd = odd.map(|c| format!(" (the line has the character U+{:04X})", u32::from(c)));
        ConfigError(format!("{name}, line {line}: {why}{}", odd.unwrap_or_default()))
    })?;
    let value = |(key, value)| Override { origin: format!("{name}: {key}"), key, value };
    Ok(flatten("", &table).into_iter().map(value).collect())
}

fn flatten(prefix: &str, table: &Table) -> Vec<(String, Value)> {
    let mut leaves = Vec::new();
    for (name, value) in table {
        let key = format!("{prefix}{name}");
        match value {
            Value::Table(inner) => leaves.extend(flatten(&format!("{key}."), inner)),
            _ => leaves.push((key, value.clone())),
        }
    }
    leaves
}

pub(crate) fn from_environment(
    environment: impl IntoIterator<Item = (String, String)>,
) -> Result<Vec<Override>, ConfigError> {
    let mut values = Vec::new();
    for (name, text) in environment {
        let Some(key) = key_of(&name) else { continue };
        let known = default_of(&key, &name)?;
        let value = parse_like(known, &text, &name)?;
        values.push(Override { key, value, origin: name });
    }
    values.sort_by(|a, b| a.key.cmp(&b.key));
    Ok(values)
}

/// Gives `value` the type of `known`. Quotes do not matter: `"5"` is a number, and `1024` a size.
fn convert_like(known: &Value, value: Value, origin: &str) -> Result<Value, ConfigError> {
    match value {
        _ if value.same_type(known) => Ok(value),
        Value::String(text) => parse_like(known, &text, origin),
        Value::Integer(number) => parse_like(known, &number.to_string(), origin),
        _ => Err(ConfigError(format!("{origin}: it must be {}", kind(known)))),
    }
}

/// Parses `text` as a value of the same type as `known`.
fn parse_like(known: &Value, text: &str, origin: &str) -> Result<Value, ConfigError> {
    let parsed = match known {
        Value::String(_) => Some(Value::String(text.to_owned())),
        Value::Integer(_) => {
            let digits = text.trim();
            // Only an id may be too large for TOML.
            let large = digits.parse::<u64>().is_ok().then(|| Value::from(digits));
            digits.parse().map(Value::Integer).ok().or(large)
        }
        Value::Boolean(_) => parse_bool(text).map(Value::Boolean),
        Value::Array(_) => {
            let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
            Some(Value::Array(items.map(|item| Value::String(item.to_owned())).collect()))
        }
        _ => None,
    };
    parsed.ok_or_else(|| ConfigError(format!("{origin}: \"{text}\" is not {}", kind(known))))
}

fn kind(known: &Value) -> &'static str {
    match known {
        Value::Integer(_) => "a whole number",
        Value::Boolean(_) => "true or false",
        Value::Array(_) => "a list of texts",
        Value::Table(_) => "a section",
        _ => "a text in quotes",
    }
}

/// Returns the default of `key`. The error for an unknown key suggests the most similar known key.
fn default_of(key: &str, origin: &str) -> Result<&'static Value, ConfigError> {
    if let Some((_, value)) = SETTINGS.iter().find(|(known, _)| known == key) {
        return Ok(value);
    }

    // Suggests a key from the same section as `key`, if that section exists.
    let section = key.rsplit_once('.').map(|(section, _)| format!("{section}."));
    let within = |known: &&str| section.as_ref().is_some_and(|s| known.starts_with(s.as_str()));
    let keys = || SETTINGS.iter().map(|(known, _)| known.as_str());
    let nearest = keys()
        .filter(within)
        .min_by_key(|known| levenshtein(known, key))
        .or_else(|| {
            keys().min_by_key(|known| {
                levenshtein(known, key).min(1 + levenshtein(last(known), last(key)))
            })
        })
        .unwrap_or_default();
    // For a value from a file, `origin` ends with the key. The message below names the key itself,
    // so the key is removed from `origin`.
    let origin = origin.strip_suffix(&format!(": {key}")).unwrap_or(origin);
    Err(ConfigError(format!(
        "{origin}: unknown key \"{key}\": the nearest known one is \"{nearest}\""
    )))
}

fn last(key: &str) -> &str {
    key.rsplit('.').next().unwrap_or(key)
}

fn set(table: &mut Table, key: &str, value: Value) {
    match key.split_once('.') {
        None => {
            table.insert(key.to_owned(), value);
        }
        Some((section, rest)) => {
            if let Some(inner) = table.get_mut(section).and_then(Value::as_table_mut) {
                set(inner, rest, value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::time::Duration;

    use super::{Config, ConfigError, Override};

    fn file(text: &str) -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.toml");
        std::fs::write(&path, text).unwrap();
        (dir, path)
    }

    fn env(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect()
    }

    fn file_error(text: &str) -> String {
        let (dir, path) = file(text);
        let ConfigError(line) = Config::from_file(&path).unwrap_err();
        line.replace(&format!("{}/", dir.path().display()), "")
    }

    fn env_error(name: &str, value: &str) -> String {
        Config::load(None, env(&[(name, value)]), &[]).unwrap_err().0
    }

    #[test]
    fn flags_win_over_the_environment_and_that_over_the_file() {
        let (_dir, path) = file(
            "address = \"127.0.0.1:1\"\nid = 1\n[timeouts]\nbusy = \"7s\"\nidle_writer = \"1s\"\n\
             [limits]\nconnections = 5\n",
        );
        let environment = env(&[
            ("PATH", "/bin"),
            ("QUIRE_ADDRESS", "127.0.0.1:2"),
            ("QUIRE_JOIN", "127.0.0.1:8, 127.0.0.1:9"),
            ("QUIRE_LIMITS__CONNECTIONS", "6"),
            ("QUIRE_LOG__FORMAT", "json"),
            ("QUIRE_PORT", "tcp://10.1.1.1:9001"),
        ]);
        let flags = [
            Override::new("--address", "address", "127.0.0.1:3"),
            Override::parse("limits.frame_bytes=1 MiB").unwrap(),
        ];
        let config = Config::load(Some(&path), environment, &flags).unwrap();
        assert_eq!(config.address, "127.0.0.1:3");
        assert_eq!(config.limits.connections, 6);
        assert_eq!(config.limits.frame_bytes, 1 << 20);
        assert_eq!(config.timeouts.busy, Duration::from_secs(7));
        assert_eq!(config.id, Some(1));
        assert_eq!(config.join, ["127.0.0.1:8", "127.0.0.1:9"]);
        assert_eq!(config.log.format, super::super::LogFormat::Json);
    }

    #[test]
    fn the_file_wins_over_the_directory_of_the_image_only() {
        let (_dir, path) = file("data_dir = \"/db\"\n");
        let chosen = |file, in_container, dir| {
            let given = env(&[("QUIRE_IN_CONTAINER", in_container), ("QUIRE_DATA_DIR", dir)]);
            Config::load(file, given, &[]).unwrap().data_dir.display().to_string()
        };
        assert_eq!(chosen(None, "true", "/data"), "/data");
        assert_eq!(chosen(Some(&*path), "True", "/data"), "/db");
        assert_eq!(chosen(Some(&*path), "true", "/data/quire"), "/data/quire");
        assert_eq!(chosen(Some(&*path), "false", "/data"), "/data");
    }

    #[test]
    fn a_given_limit_is_not_extended_even_if_it_equals_the_default() {
        for (line, extended) in
            [("idle_writer = '3s'", (false, true)), ("transaction = '30s'", (true, false))]
        {
            let config = Config::from_file(&file(&format!("[timeouts]\n{line}\n")).1).unwrap();
            let timeouts = config.timeouts;
            assert_eq!((timeouts.extend_idle_writer, timeouts.extend_transaction), extended);
        }
    }

    #[test]
    fn the_default_of_transaction_gives_way_to_idle_writer() {
        let text =
            "[timeouts]\nbusy = \"60s\"\nidle_writer = \"40s\"\nidle_transaction = \"60s\"\n";
        let config = Config::from_file(&file(text).1).unwrap();
        assert_eq!(config.timeouts.transaction, Duration::from_secs(40));
        for given in ["30s", "35s"] {
            let line = file_error(&format!("{text}transaction = \"{given}\"\n"));
            assert!(line.ends_with("must not be more than timeouts.transaction"), "{line}");
        }
        // A program sets the same fields, and leaves the default of `transaction`.
        let mut built = config;
        built.timeouts.transaction = Config::default().timeouts.transaction;
        built.validate().unwrap();
        assert_eq!(built.timeouts.transaction_max(), Duration::from_secs(40));
    }

    #[test]
    fn unknown_keys_are_errors_that_name_the_nearest() {
        assert_eq!(
            file_error("[timeouts]\nhartbeat = \"1s\"\n"),
            "node.toml: unknown key \"timeouts.hartbeat\": the nearest known one is \
             \"timeouts.heartbeat\""
        );
        assert_eq!(
            file_error("heartbeat = \"1s\"\n"),
            "node.toml: unknown key \"heartbeat\": the nearest known one is \
             \"timeouts.heartbeat\""
        );
        assert_eq!(
            env_error("QUIRE_DATADIR", "x"),
            "QUIRE_DATADIR: unknown key \"datadir\": the nearest known one is \"data_dir\""
        );
        assert_eq!(
            Override::parse("limits.conns=1").unwrap_err().0,
            "--set limits.conns: unknown key \"limits.conns\": the nearest known one is \
             \"limits.connections\""
        );
    }

    #[test]
    fn values_of_the_wrong_kind() {
        assert_eq!(
            file_error("[limits]\nconnections = \"many\"\n"),
            "node.toml: limits.connections: \"many\" is not a whole number"
        );
        assert_eq!(
            file_error("[limits]\nconnections = -1\n"),
            "node.toml: limits.connections: invalid value: integer `-1`, expected u32"
        );
        assert_eq!(
            file_error("[limits]\nframe_bytes = \"much\"\n"),
            "node.toml: limits.frame_bytes: \"much\" is not a size: write one such as 64 MiB or \
             1048576"
        );
        assert_eq!(
            env_error("QUIRE_TIMEOUTS__BUSY", "soon"),
            "QUIRE_TIMEOUTS__BUSY: \"soon\" is not a duration: write one such as 500ms or 5s"
        );
        assert_eq!(
            env_error("QUIRE_BOOTSTRAP", "perhaps"),
            "QUIRE_BOOTSTRAP: \"perhaps\" is not true or false"
        );
        assert_eq!(
            env_error("QUIRE_LOG__FORMAT", "xml"),
            "QUIRE_LOG__FORMAT: unknown variant `xml`, expected `text` or `json`"
        );
        assert_eq!(
            file_error("timeouts = 5\n"),
            "node.toml: unknown key \"timeouts\": the nearest known one is \"timeouts.busy\""
        );
    }

    #[test]
    fn a_file_that_is_not_there_or_not_toml() {
        let ConfigError(line) = Config::from_file("/nowhere/node.toml".as_ref()).unwrap_err();
        assert_eq!(
            line,
            "/nowhere/node.toml: cannot read the configuration file: No such file or directory \
             (os error 2)"
        );
        let line = file_error("id = 1\naddress = \n");
        assert!(line.starts_with("node.toml, line 2: "), "{line}");
        assert!(!line.contains('\n'), "{line}");
        let pasted = file_error("```toml\nid = 1\n```\n");
        assert_eq!(pasted, "node.toml, line 1: remove the ``` of Markdown");
    }

    /// A script takes the members from a file that was saved on Windows. If its byte order mark
    /// became a part of the first address, the cluster would wait for a node that cannot exist.
    #[test]
    fn a_list_of_members_may_come_from_a_file() {
        let listed = env(&[("QUIRE_CLUSTER", "\u{feff}127.0.0.1:8\r\n127.0.0.1:9 \r")]);
        let config = Config::load(None, listed, &[]).unwrap();
        assert_eq!(config.cluster, ["127.0.0.1:8", "127.0.0.1:9"]);
    }

    /// A user writes a path as in a shell. The node must not keep its data in a folder named
    /// `$HOME`.
    #[test]
    fn a_variable_in_a_path_is_refused_unless_a_folder_has_that_name() {
        for (path, part) in
            [("$HOME/q", "$HOME"), ("/srv/q-${ID}/data", "q-${ID}"), ("%APPDATA%/q", "%APPDATA%")]
        {
            assert_eq!(
                file_error(&format!("data_dir = \"{path}\"\n")),
                format!("node.toml: data_dir: only a shell expands {part}: write the whole path")
            );
        }

        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("$HOME")).unwrap();
        Config { data_dir: dir.path().join("$HOME/q"), ..Config::default() }.validate().unwrap();
    }
}
