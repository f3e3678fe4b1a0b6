//! The name of a file of an archive. It says all that a plan needs, so planning reads no file.

use std::fmt;

use quire_base::DatabaseName;

use crate::encryption::SUFFIX;

/// Random bits of a run's id. The bits above them are the time at which it began.
pub(super) const RANDOM_BITS: u32 = 20;

/// Returns the time at which the run with this id began.
pub fn began_ms(run: u64) -> u64 {
    run >> RANDOM_BITS
}

pub(super) fn token_of(run: u64) -> u64 {
    run & ((1 << RANDOM_BITS) - 1)
}

/// How a run begins. It has the id of the previous run, or 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunLink {
    /// With the commits after a version of that run.
    Continues(u64),
    /// With a backup, because the archive was off.
    Follows(u64),
    /// With a backup, because commits are missing. 0 also if the archive has another history.
    Gap(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ArchiveFileKind {
    Backup,
    Segment,
    /// The segment that ends with the drop or the replacement of its database.
    Last,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ArchiveFileName {
    pub run: u64,
    pub link: RunLink,
    /// The version before the file's commits, and the one after them. Equal for a backup.
    pub from: u64,
    pub to: u64,
    /// The lowest and the highest time in the file.
    pub earliest_ms: u64,
    pub latest_ms: u64,
    pub database: String,
    pub kind: ArchiveFileKind,
    pub is_encrypted: bool,
}

const KINDS: [(ArchiveFileKind, &str); 3] = [
    (ArchiveFileKind::Backup, "db"),
    (ArchiveFileKind::Segment, "log"),
    (ArchiveFileKind::Last, "last"),
];

impl ArchiveFileName {
    pub(super) fn parse(text: &str) -> Option<ArchiveFileName> {
        let plain = text.strip_suffix(SUFFIX);
        let (fields, kind) = plain.unwrap_or(text).strip_suffix(".zst")?.rsplit_once('.')?;
        let fields: Vec<&str> = fields.splitn(7, '_').collect();
        let [run, link, from, to, earliest, latest, database] = fields[..] else { return None };
        DatabaseName::stored(database).ok()?;
        let before = u64::from_str_radix(link.get(1..)?, 16).ok()?;
        let link = match link.get(..1)? {
            "c" => RunLink::Continues(before),
            "f" => RunLink::Follows(before),
            "g" => RunLink::Gap(before),
            _ => return None,
        };
        Some(ArchiveFileName {
            run: u64::from_str_radix(run, 16).ok()?,
            link,
            from: from.parse().ok()?,
            to: to.parse().ok()?,
            earliest_ms: earliest.parse().ok()?,
            latest_ms: latest.parse().ok()?,
            database: database.to_owned(),
            kind: KINDS.iter().find(|(_, word)| *word == kind)?.0,
            is_encrypted: plain.is_some(),
        })
    }
}

impl fmt::Display for ArchiveFileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ArchiveFileName { run, from, to, earliest_ms, latest_ms, database, .. } = self;
        let (link, before) = match self.link {
            RunLink::Continues(before) => ('c', before),
            RunLink::Follows(before) => ('f', before),
            RunLink::Gap(before) => ('g', before),
        };
        let (_, kind) = KINDS[self.kind as usize];
        let suffix = if self.is_encrypted { SUFFIX } else { "" };
        write!(f, "{run:x}_{link}{before:x}_{from}_{to}_{earliest_ms}_{latest_ms}_")?;
        write!(f, "{database}.{kind}.zst{suffix}")
    }
}
