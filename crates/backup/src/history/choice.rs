//! Finds the version that an operator means.
//!
//! *Invariant*: if a target fits several versions, or none for certain, nothing is chosen. The
//! error then lists what the archive has.

use std::fmt;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, bail, ensure};

use super::directory::{File, Line, Piece};
use super::rebuild::is_damage;
use super::segment::{self, Time};
use super::summary::{SpanEnd, show_time, spans};
use crate::encryption::Identities;

/// Spans or choices that an error lists.
const LISTED_MAX: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AsOf {
    /// The end of the archive.
    Latest,
    Version(u64),
    /// Milliseconds since 1970.
    Time(u64),
}

impl fmt::Display for AsOf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AsOf::Latest => f.write_str("a last version"),
            AsOf::Version(version) => write!(f, "version {version}"),
            AsOf::Time(ms) => write!(f, "the time {}", show_time(*ms)),
        }
    }
}

pub struct Choice<'a> {
    pub line: &'a Line,
    pub version: u64,
    /// Name that the database had then.
    pub database: &'a str,
    /// Two lines share the files before their fork.
    file: Option<&'a Arc<File>>,
}

impl<'a> Choice<'a> {
    fn new(line: &'a Line, piece: &'a Piece, version: u64) -> Choice<'a> {
        Choice { line, version, database: &piece.file.name.database, file: Some(&piece.file) }
    }

    /// `other` is of the same line, or of a later one.
    fn equals(&self, other: &Choice<'_>) -> bool {
        let shares_file = self.file.zip(other.file).is_some_and(|(a, b)| Arc::ptr_eq(a, b));
        let is_joint = self.version == self.line.last_version() && self.line.meets(other.line);
        self.version == other.version
            && (shares_file || is_joint || self.line.name == other.line.name)
    }
}

/// Returns each version of a segment that was the newest at `ms`. A wrong clock can make several.
async fn versions_at(piece: &Piece, ms: u64, keys: &Identities) -> Result<Vec<(u64, Time)>> {
    let (mut found, mut last) = (Vec::new(), None);
    let mut pass = |first, next: (u64, Time)| {
        let before: (u64, Time) = last.replace(next).unwrap_or(first);
        if (before.1.ms..next.1.ms).contains(&ms) && next.0 <= piece.to {
            found.push(before);
        }
    };
    let mut each = |head: &segment::Head, record: segment::Record<'_>| {
        pass((head.begin.version, head.begin.time), (record.header.base_version + 1, record.time));
        Ok(())
    };
    let head = segment::read(&piece.file.place, piece.file.bytes, keys, &mut each).await?;
    pass((head.begin.version, head.begin.time), (head.end.version, head.end.time));
    Ok(found)
}

async fn fitting<'a>(line: &'a Line, as_of: AsOf, keys: &Identities) -> Result<Vec<Choice<'a>>> {
    let mut found = Vec::new();
    match as_of {
        AsOf::Latest => {
            let (version, database) = (line.last_version(), line.database());
            return Ok(vec![Choice { line, version, database, file: None }]);
        }
        AsOf::Version(version) => {
            // A missing file has its versions too. The restore then names that file.
            let piece = line.pieces.iter().find(|it| version <= it.to);
            found.extend(piece.map(|piece| Choice::new(line, piece, version)));
        }
        AsOf::Time(ms) => {
            // The restore of a version that a missing file had names that file.
            let holes = spans(line).into_iter().filter(|it| it.end == SpanEnd::MissingFile);
            for span in holes.filter(|it| it.last_ms <= ms) {
                let next = line.segments().find(|it| it.file.name.from > span.last_version);
                let next = next.filter(|it| ms < it.file.name.earliest_ms);
                found.extend(next.map(|next| Choice::new(line, next, span.last_version + 1)));
            }
            let covers =
                |it: &&Piece| (it.file.name.earliest_ms..it.file.name.latest_ms).contains(&ms);
            for piece in line.segments().filter(covers) {
                let read =
                    versions_at(piece, ms, keys).await.map_err(|error| match is_damage(&error) {
                        true => anyhow!(
                            "{error}: the last version before it is {}",
                            piece.file.name.from
                        ),
                        false => error,
                    });
                for (version, time) in read? {
                    ensure!(
                        time.is_known,
                        "the commits up to version {version} have no time, because their leader ran \
                         an earlier version of quire: name a version"
                    );
                    found.push(Choice::new(line, piece, version));
                }
            }
        }
    }
    // Older files that have not expired yet lack their backup.
    let first = line.backups().next().map_or(0, |backup| backup.to);
    found.retain(|it| it.version >= first);
    Ok(found)
}

fn listed(all: impl DoubleEndedIterator<Item = String>) -> String {
    all.rev().take(LISTED_MAX).collect::<Vec<_>>().join("; ")
}

/// `lines` are ordered by their last time. A time means the database that had the name `database`
/// then. A version does not say when, so it must fit only the one that has the name last.
pub async fn choose<'a>(
    lines: &'a [Line],
    database: &str,
    as_of: AsOf,
    keys: &Identities,
) -> Result<Choice<'a>> {
    let mut found: Vec<Choice<'a>> = Vec::new();
    for line in lines {
        for choice in fitting(line, as_of, keys).await? {
            found.retain(|other| !other.equals(&choice));
            found.push(choice);
        }
    }
    let describe = |it: &Choice<'_>| {
        let (line, name, end) = (&it.line.name, it.line.database(), it.line.latest_ms());
        format!("--line {line} --as-of {} ({name}, until {})", it.version, show_time(end))
    };
    let has_name = |line: &Line| line.database() == database;
    if !matches!(as_of, AsOf::Version(_)) && found.iter().any(|it| it.database == database) {
        found.retain(|it| it.database == database);
    } else if let [only] = &found[..]
        && !has_name(only.line)
        && lines.iter().any(has_name)
    {
        bail!("{as_of} fits only a database that was renamed: to use it, give {}", describe(only));
    }
    let is_one_cluster = found.windows(2).all(|two| two[0].line.cluster() == two[1].line.cluster());
    if found.len() > 1 && !(as_of == AsOf::Latest && is_one_cluster) {
        bail!("{as_of} fits several histories: choose from {}", listed(found.iter().map(describe)));
    }
    found.pop().with_context(|| {
        let spans = listed(lines.iter().flat_map(spans).map(|span| span.to_string()));
        format!("the archive of {database} does not have {as_of}. It has {spans}")
    })
}
