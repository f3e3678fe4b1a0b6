//! Reads decoded events in both directions.

use super::codec::Message;
use super::error::Error;
use super::state::Conductor;
use super::tx::Reader as _;

/// A position in the log: the version of the event that comes next, in either direction.
pub struct EventIterator<'a> {
    conductor: &'a Conductor,
    at: u64,
}

impl Conductor {
    /// Makes an iterator: see [`EventIterator::reset`].
    pub async fn events(&self, start: i64) -> Result<EventIterator<'_>, Error> {
        let mut events = EventIterator { conductor: self, at: 1 };
        events.reset(start).await?;
        Ok(events)
    }
}

impl EventIterator<'_> {
    /// Moves to the version `start`. 0 is the first event, and a negative number the newest.
    pub async fn reset(&mut self, start: i64) -> Result<(), Error> {
        self.at = match u64::try_from(start) {
            Ok(version) => version.max(1),
            Err(_) => self.conductor.version().await?,
        };
        Ok(())
    }

    /// Returns up to `count` events, backward if it is negative, and moves one past the last.
    /// Fails with [`Error::NoMoreEvents`] if there is none.
    pub async fn next(&mut self, count: isize) -> Result<Vec<Message>, Error> {
        if count == 0 {
            return Ok(Vec::new());
        }
        let (Conductor { db, codec, .. }, reverse) = (self.conductor, count < 0);
        let events = (&db.0).read_events(self.at, reverse, count.unsigned_abs()).await?;
        let last = events.last().ok_or(Error::NoMoreEvents)?.version;
        let messages = events.into_iter().map(|it| codec.decode(it)).collect::<Result<_, _>>()?;
        self.at = if reverse { last - 1 } else { last + 1 };
        Ok(messages)
    }
}
