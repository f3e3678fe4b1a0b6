//! Chooses the timestamps (*stamps*): the log entries that give an archive the time of the entries
//! after them.
//!
//! *Invariant*: no entry is proposed after the time of its stamp. So a restore to a time never
//! includes a write that began later.

use std::time::Duration;

/// Under load, a stamp is this far ahead of the clock, so that it covers many entries. A stamp for
/// each entry would double the entries of the log.
const BUSY_AHEAD_MS: u64 = 10;

/// The most by which a stamp is ahead of the clock, with the rounding.
pub(crate) const TIMESTAMP_AHEAD_MAX_MS: u64 = BUSY_AHEAD_MS + 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LogTimestamp {
    pub term: u64,
    /// Unix time.
    pub ms: u64,
}

/// Returns the stamp that must precede an entry, unless `last` covers it. `now` is Unix time.
pub(super) fn next_timestamp(
    last: Option<LogTimestamp>,
    term: u64,
    now: Duration,
) -> Option<LogTimestamp> {
    let rounded_up = quire_base::millis(now) + 1;
    let exact = LogTimestamp { term, ms: rounded_up };
    let Some(last) = last.filter(|last| last.term == term) else { return Some(exact) };

    if last.ms >= rounded_up {
        let was_clock_set_back = last.ms - rounded_up > BUSY_AHEAD_MS;
        return was_clock_set_back.then_some(exact);
    }
    let is_busy = rounded_up - last.ms < BUSY_AHEAD_MS;
    Some(if is_busy { LogTimestamp { term, ms: rounded_up + BUSY_AHEAD_MS } } else { exact })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Proposes entries at these times. Returns the number of stamps, and the largest lead.
    fn propose(micros: impl Iterator<Item = u64>) -> (usize, Duration) {
        let mut last = None;
        let mut stamps = 0;
        let mut lead_max = Duration::ZERO;
        for now in micros.map(Duration::from_micros) {
            let next = next_timestamp(last, 1, now);
            stamps += usize::from(next.is_some());
            last = next.or(last);

            let time = Duration::from_millis(last.unwrap().ms);
            assert!(time > now, "an entry of {now:?} has the time {time:?}");
            lead_max = lead_max.max(time - now);
        }
        (stamps, lead_max)
    }

    /// An operator notes the time, and writes at once. A restore to that time would include the
    /// write if it shared the earlier stamp of another entry.
    #[test]
    fn no_entry_is_later_than_its_stamp() {
        for step in [7, 130, 999, 1000, 4321, 9000, 10_500] {
            let (stamps, lead) = propose((0..1_000_000).step_by(step));
            assert!(stamps <= 101, "{stamps} stamps in a second, for a step of {step}");
            assert!(lead <= Duration::from_millis(TIMESTAMP_AHEAD_MAX_MS), "{lead:?}");
        }
    }

    #[test]
    fn an_entry_after_a_pause_or_a_step_of_the_clock_has_its_exact_time() {
        let (stamps, lead) = propose([5_000_300, 5_020_000, 1_000_999].into_iter());
        assert_eq!((stamps, lead), (3, Duration::from_millis(1)));
    }

    #[test]
    fn a_new_term_needs_its_own_stamp() {
        let last = Some(LogTimestamp { term: 1, ms: 1005 });
        assert_eq!(
            next_timestamp(last, 2, Duration::from_secs(1)),
            Some(LogTimestamp { term: 2, ms: 1001 })
        );
    }
}
