//! Freshness of a read.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// Condition that must hold before a read takes its snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadLevel {
    /// Newest data, independent of clocks: a quorum confirms the leader after the read arrived.
    #[default]
    Linearizable,
    /// Newest data, provided that clock drift is bounded: the leader's lease must be valid.
    Lease,
    /// Data that this node has applied, with an optional limit on its age.
    Local,
}

impl ReadLevel {
    /// All levels, in the order of their numbers on the wire.
    pub const ALL: [ReadLevel; 3] = [ReadLevel::Linearizable, ReadLevel::Lease, ReadLevel::Local];

    /// Number on the wire.
    pub const fn code(self) -> u64 {
        self as u64
    }

    pub fn from_code(code: u64) -> Option<ReadLevel> {
        ReadLevel::ALL.get(usize::try_from(code).ok()?).copied()
    }

    /// Name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            ReadLevel::Linearizable => "linearizable",
            ReadLevel::Lease => "lease",
            ReadLevel::Local => "local",
        }
    }
}

impl fmt::Display for ReadLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for ReadLevel {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<ReadLevel, &'static str> {
        let named = ReadLevel::ALL.into_iter().find(|level| level.name() == name);
        named.ok_or("unknown read level: use linearizable, lease or local")
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Freshness {
    pub level: ReadLevel,
    /// Greatest age of the data that a local read may show.
    pub staleness_max: Option<Duration>,
}

impl From<ReadLevel> for Freshness {
    fn from(level: ReadLevel) -> Freshness {
        Freshness { level, staleness_max: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers() {
        for level in ReadLevel::ALL {
            assert_eq!(ReadLevel::from_code(level.code()), Some(level));
            assert_eq!(level.to_string().parse(), Ok(level));
        }
        assert_eq!((ReadLevel::from_code(3), ReadLevel::Local.code()), (None, 2));
        assert!("newest".parse::<ReadLevel>().is_err());
    }
}
