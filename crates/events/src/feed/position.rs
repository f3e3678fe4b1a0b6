//! A position in a feed. After a restore, numbers are given out again, so a number is not enough.
//!
//! *Invariant*: the mark of an event never changes, because readers store it.

use std::fmt;
use std::str::FromStr;

use xxhash_rust::xxh3::Xxh3;

use crate::clock::to_micros;
use crate::log::{Error, Event};

/// The number of an event, and a *mark*: a fingerprint of that event. As text:
/// `42-9f3a61c07be2d415`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    number: u64,
    /// 32 bits of a hash of the event, then the low 32 bits of its time, which SQL can check.
    mark: Option<u64>,
}

impl Position {
    /// The position before the first event.
    pub const START: Position = Position::unmarked(0);

    /// Makes a position without a fingerprint. It matches any event with that number.
    pub const fn unmarked(number: u64) -> Position {
        Position { number, mark: None }
    }

    /// Returns the position of an event. Its mark depends on the time, id, type and source.
    pub fn of(event: &Event) -> Position {
        let (time, mut hash) = (to_micros(event.created_at), Xxh3::new());
        let (kind, id) = event.source.as_ref().map_or(("", ""), |it| (&it.kind, &it.id));
        hash.update(&time.to_le_bytes());
        for text in [event.id.as_deref().unwrap_or_default(), &event.kind, kind, id] {
            hash.update(text.as_bytes());
            hash.update(&[0]);
        }
        let mark = hash.digest() << 32 | u64::from(time as u32);
        Position { number: event.position, mark: Some(mark) }
    }

    /// Returns the number of the event, or 0.
    pub fn number(self) -> u64 {
        self.number
    }

    /// Returns true if this is the position of `event`.
    pub fn is_of(self, event: &Event) -> bool {
        self == Position::unmarked(event.position) || self == Position::of(event)
    }

    /// Returns the lowest 32 bits of the event's time in microseconds.
    pub(crate) fn time_bits(self) -> Option<u32> {
        self.mark.map(|mark| mark as u32)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.number)?;
        self.mark.map_or(Ok(()), |mark| write!(f, "-{mark:016x}"))
    }
}

impl FromStr for Position {
    type Err = Error;

    fn from_str(text: &str) -> Result<Position, Error> {
        let position = match text.split_once('-') {
            None => text.parse().ok().map(Position::unmarked),
            Some((number, mark)) => {
                let number = number.parse().ok().filter(|number| *number > 0 && mark.len() == 16);
                let both = number.zip(u64::from_str_radix(mark, 16).ok());
                both.map(|(number, mark)| Position { number, mark: Some(mark) })
            }
        };
        let why = "a position is the number of an event, or has the form 42-9f3a61c07be2d415";
        position.ok_or_else(|| Error::Invalid(why.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;
    use crate::log::NewEvent;

    fn event() -> NewEvent {
        let created_at = UNIX_EPOCH + Duration::from_micros(0x1_0000_002a);
        NewEvent { created_at, ..NewEvent::new("Placed", "{}").id("a").source("order", "7", 1) }
    }

    fn position(content: NewEvent) -> Position {
        Position::of(&Event { position: 42, content })
    }

    #[test]
    fn a_mark_tells_events_apart_and_never_changes() {
        assert_eq!(position(event()).to_string(), "42-1cbd2ee70000002a");
        for other in [
            NewEvent { created_at: UNIX_EPOCH + Duration::from_micros(0x2a), ..event() },
            NewEvent { kind: "Paid".to_owned(), ..event() },
            event().id("b"),
            event().source("order7", "", 1),
        ] {
            assert_ne!(position(other), position(event()));
        }
    }

    #[test]
    fn the_text_gives_the_position_back() {
        for position in [Position::START, Position::unmarked(7), position(event())] {
            assert_eq!(position.to_string().parse(), Ok(position));
        }
        for text in ["", "-1", "now", "42-", "42-9f3a", "0-9f3a61c07be2d415", "4.2"] {
            assert!(text.parse::<Position>().is_err(), "{text}");
        }
    }
}
