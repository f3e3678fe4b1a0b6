//! Reads the settings that Flyway keeps beside a file, as in `V2__reset.sql.conf`.
//!
//! *Invariant*: a setting that could change whether or how the file runs is never ignored, even if
//! `--skip` matches the `.conf` file.

use crate::as_written;
use crate::error::Error;
use crate::location::SourcePath;

/// Settings that describe what we do anyway, in lower case and without blanks.
const HARMLESS: [&str; 5] = [
    "encoding=utf-8",
    "executeintransaction=false",
    "executeintransaction=true",
    "placeholderreplacement=true",
    "shouldexecute=true",
];

pub(super) fn is_settings(path: &str) -> bool {
    path.to_ascii_lowercase().ends_with(".sql.conf")
}

/// Returns the reason why the file `name` must not simply run, if its settings give one.
pub(super) fn objection(dir: &SourcePath, name: &str) -> Result<Option<String>, Error> {
    let path = dir.join(format!("{name}.conf"));
    if !path.is_file() {
        return Ok(None);
    }
    let text = path.read_lines()?;
    let matters = |line: &&str| {
        let setting: String = line.to_ascii_lowercase().split_whitespace().collect();
        !setting.is_empty() && !setting.starts_with('#') && !HARMLESS.contains(&setting.as_str())
    };
    let Some(line) = text.lines().find(matters) else { return Ok(None) };

    let shown = name.escape_debug();
    Ok(Some(format!(
        "would run whatever its setting {:?} in {shown}.conf says: if Flyway does not run it, pass \
         --skip {shown}; {}",
        line.trim(),
        as_written::advice(name)
    )))
}
