//! People type the same settings in many ways, and editors save them in many more. Each way gives
//! the settings of the clean file, or a refusal that names the cause.

use crate::{Config, ConfigError};

/// Keys and their values, as the manual writes them.
const CLEAN: [(&str, &str); 15] = [
    ("data_dir", r#""Café""#),
    ("id", "7"),
    ("insecure", "true"),
    ("join", r#"["a:1", "b:1"]"#),
    ("peer_tls", r#""accept""#),
    ("limits.connections", "500"),
    ("limits.disk_budget", r#""none""#),
    ("limits.frame_bytes", r#""2 MiB""#),
    ("limits.memory", r#""512 MiB""#),
    ("log.format", r#""json""#),
    ("log.slow_statement", r#""none""#),
    ("schema.when_behind", r#""wait""#),
    ("schema.when_gate_fails", r#""wait""#),
    ("timeouts.busy", r#""1min""#),
    ("timeouts.statement", r#""1h 30m""#),
];

/// Other ways to write a value of [`CLEAN`].
const SPELLINGS: [(&str, &[&str]); 13] = [
    ("id", &[r#""7""#, "+7"]),
    ("insecure", &[r#""true""#, r#""True""#, r#""YES""#, r#""on ""#, "1"]),
    ("join", &[r#""a:1,b:1""#, r#""a:1, b:1 ""#]),
    ("peer_tls", &[r#""Accept""#]),
    ("limits.connections", &[r#""500""#, r#"" 500 ""#]),
    ("limits.disk_budget", &[r#""None""#, r#""NONE ""#]),
    ("limits.frame_bytes", &["2097152", r#""2097152""#]),
    ("limits.memory", &["536870912", r#""512MiB""#, r#""512 mib ""#, r#""0.5 GiB""#]),
    ("log.format", &[r#""JSON""#, r#""Json ""#]),
    ("log.slow_statement", &[r#""None""#]),
    ("schema.when_behind", &[r#""WAIT""#]),
    ("schema.when_gate_fails", &[r#""Wait""#]),
    ("timeouts.busy", &[r#""1m""#, r#""60S""#, r#""1 Minute ""#, r#""1MIN""#]),
];

/// Returns the clean file, with another value for `changed_key`.
fn file_with(changed_key: &str, changed_value: &str) -> String {
    let line = |(key, value)| {
        let value = if key == changed_key { changed_value } else { value };
        format!("{key} = {value}\n")
    };
    CLEAN.map(line).concat()
}

fn clean_file() -> String {
    file_with("", "")
}

fn read(bytes: impl AsRef<[u8]>) -> Result<Config, ConfigError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    Config::from_file(file.path())
}

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}

/// Returns a text as editors save it.
fn saved(text: &str) -> Vec<Vec<u8>> {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    vec![
        text.into(),
        text.trim_end().into(),
        text.replace('\n', "\r").into(),
        text.replace('\n', " \t\n\n").into(),
        text.replace('\n', " # why\n  ").into(),
        text.replace('"', "'").into(),
        text.replace(" = ", "=").into(),
        utf16(&windows, u16::to_le_bytes),
        utf16(&windows, u16::to_be_bytes),
        windows.into(),
    ]
}

#[test]
fn each_variant_of_a_file_gives_the_same_settings() {
    let clean = read(clean_file()).unwrap();
    assert_eq!(clean.limits.memory, Some(512 << 20));
    for (key, values) in SPELLINGS {
        for value in values {
            for bytes in saved(&file_with(key, value)) {
                assert_eq!(read(bytes).as_ref(), Ok(&clean), "{key} = {value}");
            }
        }
    }
}

#[test]
fn each_variant_of_a_variable_gives_the_same_settings() {
    let clean = read(clean_file()).unwrap();
    let variable = |key: &str, value: &str| {
        let name = format!("QUIRE_{}", key.replace('.', "__").to_uppercase());
        (name, value.replace(['"', '[', ']'], ""))
    };
    for (key, values) in SPELLINGS {
        for value in values {
            let others = CLEAN.iter().filter(|(other, _)| *other != key);
            let mut environment: Vec<_> = others.map(|(key, value)| variable(key, value)).collect();
            environment.push(variable(key, value));
            assert_eq!(Config::load(None, environment, &[]).as_ref(), Ok(&clean), "{key}={value}");
        }
    }
}

#[test]
fn a_line_end_does_not_become_a_part_of_a_path() {
    let environment = [("QUIRE_DATA_DIR".to_owned(), "data\r".to_owned())];
    let ConfigError(error) = Config::load(None, environment, &[]).unwrap_err();
    assert!(error.starts_with("data_dir: the path ends with a CR"), "{error}");
}

#[test]
fn a_broken_or_ambiguous_variant_is_refused_with_its_cause() {
    let clean = clean_file();
    let latin1: Vec<u8> = clean.chars().map(|c| u8::try_from(c).unwrap()).collect();
    for (bytes, cause) in [
        (latin1, "line 1 is not UTF-8"),
        (utf16(&clean, u16::to_le_bytes), "UTF-16 without a byte order mark"),
        (clean.replace('"', "”").into(), "U+201D"),
        (clean.replace("id =", "ID =").into(), "unknown key \"ID\""),
        (format!("{clean}id = 8").into(), "line 16: duplicate key"),
        (file_with("insecure", "True").into(), "line 3"),
        (file_with("insecure", "2").into(), "insecure: \"2\" is not true or false"),
        (file_with("timeouts.busy", r#""1M""#).into(), "busy: the unit M is ambiguous"),
        (file_with("timeouts.busy", "60").into(), "busy: \"60\" is not a duration"),
        (file_with("limits.memory", r#""0,5 GiB""#).into(), "memory: \"0,5 GiB\" is not a size"),
        (file_with("limits.memory", "-1").into(), "memory: \"-1\" is not a size"),
        (file_with("limits.connections", r#""1,000""#).into(), "is not a whole number"),
        (file_with("limits.connections", "1.000").into(), "it must be a whole number"),
    ] {
        let ConfigError(error) = read(bytes).unwrap_err();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}
