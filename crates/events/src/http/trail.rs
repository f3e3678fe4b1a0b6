//! Finds the position at which a reader continues after a restore.
//!
//! A *trail* has the positions of the last events of a log, from the moment before its database was
//! replaced. A reader whose position is on the trail has read the earlier events of that trail. It
//! continues after the last of them that the present log has too.
//!
//! *Invariant*: positions are compared only by their events' fingerprints. So the result is right
//! after any number of restores, from any backup.

use std::fmt;
use std::str::FromStr;

use crate::feed::{Position, SqlFeed};
use crate::log::Error;

/// Positions of one log at one moment, in order. It has [`Position::START`] only if it has the
/// log's first event, or if the log was empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trail(Vec<Position>);

impl Trail {
    /// Reads the positions of the last `count` events. `fork` is the number after which the restore
    /// will probably lose events. That event and the next are added, however old they are.
    pub async fn read(feed: &SqlFeed, count: usize, fork: Option<u64>) -> Result<Trail, Error> {
        let first = feed.head().await?.number().saturating_sub(count as u64);
        let mut all = positions_from(feed, first, count).await?;
        if let Some(fork) = fork.filter(|fork| *fork < first) {
            all.extend(positions_from(feed, fork, 1).await?);
            all.sort_by_key(|position| position.number());
            all.dedup();
        }
        Ok(Trail(all))
    }

    /// Returns the number of the log's last event.
    pub fn head(&self) -> u64 {
        self.0.last().map_or(0, |position| position.number())
    }

    /// Returns true if the trail has this position, with its mark.
    pub fn contains(&self, position: Position) -> bool {
        self.0.contains(&position)
    }

    /// Returns true if the trail has another event with the number of `position`.
    pub fn contradicts(&self, position: Position) -> bool {
        self.0.iter().any(|own| own.number() == position.number() && *own != position)
    }

    /// Returns the position up to which `feed` has the same events. Returns `None` if the first
    /// difference is among the events that the trail lacks.
    pub async fn last_shared(&self, feed: &SqlFeed) -> Result<Option<Position>, Error> {
        let are_neighbours = |one: &Position, next: &Position| {
            *one == Position::START || one.number().checked_add(1) == Some(next.number())
        };
        let runs: Vec<_> = self.0.chunk_by(are_neighbours).collect();
        for run in runs {
            let later = &run[1..];
            let present = match positions_after(feed, run[0], later.len()).await {
                Err(Error::BeyondHead { .. }) => return Ok(None),
                present => present?,
            };
            // No binary search: an identical event may have been appended after a differing one.
            let shared = later.iter().zip(&present).take_while(|(old, new)| old == new).count();
            if shared < later.len() {
                return Ok(Some(run[shared]));
            }
        }
        Ok(self.0.last().copied())
    }
}

/// Returns the position of the event `number`, and those of the next `count` events.
async fn positions_from(feed: &SqlFeed, number: u64, count: usize) -> Result<Vec<Position>, Error> {
    let first = match feed.position(number).await {
        // The log begins later, because an earlier one of its name was dropped.
        Err(Error::BeyondHead { .. }) => Position::START,
        first => first?,
    };
    Ok([vec![first], positions_after(feed, first, count).await?].concat())
}

async fn positions_after(
    feed: &SqlFeed,
    mut after: Position,
    count: usize,
) -> Result<Vec<Position>, Error> {
    let mut all = Vec::new();
    loop {
        let page = feed.read_without_payloads(after).await?;
        all.extend(page.events.iter().map(Position::of).take(count - all.len()));
        if all.len() == count || page.next.number() >= page.head {
            return Ok(all);
        }
        after = page.next;
    }
}

impl fmt::Display for Trail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let positions: Vec<String> = self.0.iter().map(Position::to_string).collect();
        f.write_str(&positions.join(" "))
    }
}

impl FromStr for Trail {
    type Err = Error;

    fn from_str(text: &str) -> Result<Trail, Error> {
        text.split(' ').map(str::parse).collect::<Result<_, _>>().map(Trail)
    }
}
