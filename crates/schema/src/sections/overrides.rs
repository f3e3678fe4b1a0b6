//! The file `down-sections` of a folder. A released file cannot be edited, because databases store
//! its digest. So this file says where its down section begins, or that it has none:
//!
//! ```text
//! 0002_stock.sql none
//! 0005_price.sql 12
//! ```
//!
//! *Invariant*: each line takes effect, or is an error.

use std::collections::BTreeMap;

use super::DownSection;
use crate::error::Error;
use crate::location::SourcePath;

pub(crate) const FILE: &str = "down-sections";

/// Returns the down section of each listed file. A folder without the file lists none.
pub(crate) fn read(dir: &SourcePath) -> Result<BTreeMap<String, DownSection>, Error> {
    let path = dir.join(FILE);
    let Some(lines) = path.read_items()? else { return check_name(dir) };

    let mut listed = BTreeMap::new();
    for (number, line) in lines {
        let refused =
            |cause: &str| Error::File(format!("{}: line {number} {cause}", path.path().display()));
        let Some((name, down)) = parse(&line) else {
            return Err(refused("must be a file's name, and then `none` or the number of a line"));
        };
        if !dir.join(name).is_file() {
            return Err(refused(&format!("names {name:?}, which is no file of the folder")));
        }
        if listed.insert(name.to_owned(), down).is_some() {
            return Err(refused(&format!("names {name:?} again")));
        }
    }
    Ok(listed)
}

/// Refuses a name such as `down_sections` or `Down-Sections.txt`, which would be ignored.
fn check_name(dir: &SourcePath) -> Result<BTreeMap<String, DownSection>, Error> {
    // The reader of the migrations reports a folder that cannot be listed.
    for entry in dir.list().unwrap_or_default() {
        let name = entry.to_string_lossy().to_ascii_lowercase();
        let letters = name.trim_end_matches(".txt").replace(['-', '_', '.', ' '], "");
        if matches!(letters.as_str(), "downsections" | "downsection") {
            return Err(Error::File(format!(
                "{}: rename it to {FILE}",
                dir.join(entry).path().display()
            )));
        }
    }
    Ok(BTreeMap::new())
}

fn parse(line: &str) -> Option<(&str, DownSection)> {
    let (name, value) = line.rsplit_once(char::is_whitespace)?;
    let down = if value.eq_ignore_ascii_case("none") {
        DownSection::Absent
    } else {
        DownSection::FromLine(value.parse().ok().filter(|line| *line > 0)?)
    };
    Some((name.trim_end().trim_start_matches("./"), down))
}
