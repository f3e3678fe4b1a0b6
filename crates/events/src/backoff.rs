//! Pauses between attempts, which grow exponentially.
//!
//! *Invariant*: a pause is never shorter than the minimum or longer than the maximum.

use std::sync::LazyLock;
use std::time::Duration;

use quire_base::{Randomness as _, SplitMix};
use tokio::time::Instant;

/// Rule for the pause before each retry. The default grows from 100 ms to 2 s.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    factor: f64,
    jitter: f64,
}

/// Reason why [`Backoff::new`] refused its arguments.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidBackoff(String);

impl Default for Backoff {
    fn default() -> Backoff {
        Backoff { min: Duration::from_millis(100), max: Duration::from_secs(2), ..Backoff::SHORT }
    }
}

impl Backoff {
    /// Pauses from 2 ms to half a second: for conflicts, and for changes of leader.
    pub const SHORT: Backoff = Backoff {
        min: Duration::from_millis(2),
        max: Duration::from_millis(500),
        factor: 2.0,
        jitter: 0.1,
    };

    /// Makes a rule. Each pause is `factor` times the last, and varies by the ratio `jitter`.
    pub fn new(
        min: Duration,
        max: Duration,
        factor: f64,
        jitter: f64,
    ) -> Result<Backoff, InvalidBackoff> {
        let why = if min.is_zero() {
            format!("min({min:?}) must be >0")
        } else if min > max {
            format!("min({min:?}) > max({max:?})")
        } else if factor.is_nan() || factor <= 1.0 {
            format!("factor({factor}) must be >1.0")
        } else if !(0.0..=1.0).contains(&jitter) {
            format!("jitter({jitter}) must be >=0.0 && <=1.0")
        } else {
            return Ok(Backoff { min, max, factor, jitter });
        };
        Err(InvalidBackoff(why))
    }

    /// Returns the pause after `failures` failed attempts. It is zero before the first failure.
    pub fn pause(&self, failures: u32) -> Duration {
        static RANDOM: LazyLock<SplitMix> = LazyLock::new(SplitMix::from_system);
        let Some(steps) = failures.checked_sub(1) else { return Duration::ZERO };
        let grown = self.min.as_secs_f64() * self.factor.powf(f64::from(steps));
        let chance = RANDOM.next_u64() as f64 / u64::MAX as f64 * 2.0 - 1.0;
        let varied = grown.min(self.max.as_secs_f64()) * (1.0 + self.jitter * chance);
        Duration::try_from_secs_f64(varied).unwrap_or(self.max).clamp(self.min, self.max)
    }
}

/// A [`Backoff`] that counts the attempts itself.
#[derive(Clone, Debug)]
pub struct Pacer {
    backoff: Backoff,
    attempts: u32,
    /// Start of the last attempt.
    last: Instant,
}

impl Pacer {
    /// Makes a pacer that has seen no attempt.
    pub fn new(backoff: Backoff) -> Pacer {
        Pacer { backoff, attempts: 0, last: Instant::now() }
    }

    /// Counts an attempt, and returns the pause before it. Time since the last attempt began counts
    /// as a part of the pause.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.backoff.pause(self.attempts).saturating_sub(self.last.elapsed());
        self.attempts = self.attempts.saturating_add(1);
        self.last = Instant::now().checked_add(pause).unwrap_or(self.last);
        pause
    }

    /// Records a success. The next attempt has no pause.
    pub fn reset(&mut self) {
        self.attempts = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn pauses_grow_up_to_the_maximum() {
        let backoff = Backoff::new(SECOND, 5 * SECOND, 2.0, 0.0).unwrap();
        let pauses = [0, 1, 2, 3, 4, u32::MAX].map(|failures| backoff.pause(failures).as_secs());
        assert_eq!(pauses, [0, 1, 2, 4, 5, 5]);
    }

    #[test]
    fn jitter_varies_a_pause_within_the_limits() {
        let backoff = Backoff::new(SECOND, 4 * SECOND, 2.0, 0.25).unwrap();
        for (failures, low, high) in [(1, 1000, 1250), (2, 1500, 2500), (9, 3000, 4000)] {
            let pauses: Vec<_> = (0..200).map(|_| backoff.pause(failures).as_millis()).collect();
            assert!(pauses.iter().all(|pause| (low..=high).contains(pause)), "{pauses:?}");
            assert!(pauses.iter().any(|pause| *pause != pauses[0]));
        }
    }

    #[test]
    fn wrong_arguments_are_named() {
        for (min, factor, jitter, text) in [
            (0, 2.0, 0.0, "min(0ns) must be >0"),
            (3, 2.0, 0.0, "min(3s) > max(2s)"),
            (1, 1.0, 0.0, "factor(1) must be >1.0"),
            (1, f64::NAN, 0.0, "factor(NaN) must be >1.0"),
            (1, 2.0, -0.1, "jitter(-0.1) must be >=0.0 && <=1.0"),
            (1, 2.0, 1.1, "jitter(1.1) must be >=0.0 && <=1.0"),
        ] {
            let error = Backoff::new(min * SECOND, 2 * SECOND, factor, jitter).unwrap_err();
            assert_eq!(error.to_string(), text);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pacer_subtracts_the_time_since_the_last_attempt() {
        let mut pacer = Pacer::new(Backoff::new(4 * SECOND, 60 * SECOND, 2.0, 0.0).unwrap());
        assert_eq!(pacer.next_pause(), Duration::ZERO);
        tokio::time::advance(SECOND).await;
        assert_eq!(pacer.next_pause(), 3 * SECOND);
        tokio::time::advance(3 * SECOND).await;
        assert_eq!(pacer.next_pause(), 8 * SECOND);
        pacer.reset();
        assert_eq!(pacer.next_pause(), Duration::ZERO);
    }
}
