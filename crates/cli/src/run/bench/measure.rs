//! Rate and latencies measured in one round of `quire bench`, and their medians over all rounds.
//!
//! *Invariant*: a median is one of the measured values, never the mean of two values.

use std::time::Duration;

use hdrhistogram::Histogram;

/// Longest latency that the histogram can store, in nanoseconds: one minute.
const LATENCY_NS_MAX: u64 = 60_000_000_000;

pub(crate) struct LatencySample {
    latencies_ns: Histogram<u64>,
    /// Number of transaction retries.
    pub retries: u64,
}

impl LatencySample {
    pub(crate) fn new() -> anyhow::Result<LatencySample> {
        Ok(LatencySample {
            latencies_ns: Histogram::new_with_bounds(1, LATENCY_NS_MAX, 3)?,
            retries: 0,
        })
    }

    pub(crate) fn record(&mut self, latency: Duration) {
        let ns = u64::try_from(latency.as_nanos()).unwrap_or(LATENCY_NS_MAX);
        self.latencies_ns.saturating_record(ns);
    }

    pub(crate) fn add(&mut self, other: &LatencySample) {
        // `add` cannot fail, because both histograms have the same bounds.
        let _ = self.latencies_ns.add(&other.latencies_ns);
        self.retries += other.retries;
    }

    pub(crate) fn figures(&self, elapsed: Duration) -> Figures {
        let us = |quantile| self.latencies_ns.value_at_quantile(quantile) as f64 / 1000.0;
        Figures {
            rate_per_s: self.latencies_ns.len() as f64 / elapsed.as_secs_f64(),
            p50_us: us(0.5),
            p99_us: us(0.99),
            retries_per_operation: self.retries as f64 / self.latencies_ns.len().max(1) as f64,
        }
    }
}

/// Figures of one round, or medians of several rounds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Figures {
    pub rate_per_s: f64,
    pub p50_us: f64,
    /// Latency in microseconds that 99 % of the operations do not exceed.
    pub p99_us: f64,
    pub retries_per_operation: f64,
}

impl Figures {
    /// Returns the median of each figure, or `None` if `rounds` is empty.
    pub(crate) fn medians(rounds: &[Figures]) -> Option<Figures> {
        let of = |figure: fn(&Figures) -> f64| median(rounds.iter().map(figure).collect());
        Some(Figures {
            rate_per_s: of(|f| f.rate_per_s)?,
            p50_us: of(|f| f.p50_us)?,
            p99_us: of(|f| f.p99_us)?,
            retries_per_operation: of(|f| f.retries_per_operation)?,
        })
    }
}

/// Returns the middle value, or the lower of two middle values.
fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(values.len().saturating_sub(1) / 2).copied()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Figures, LatencySample, median};

    #[test]
    fn medians_are_measured_values() {
        assert_eq!(median(vec![]), None);
        assert_eq!(median(vec![3.0]), Some(3.0));
        assert_eq!(median(vec![9.0, 1.0, 5.0]), Some(5.0));
        assert_eq!(median(vec![9.0, 1.0, 5.0, 7.0]), Some(5.0));
    }

    #[test]
    fn a_round_in_figures() {
        let mut all = LatencySample::new().unwrap();
        for _ in 0..2 {
            let mut one = LatencySample::new().unwrap();
            for ms in 1..=100 {
                one.record(Duration::from_millis(ms));
            }
            all.add(&one);
        }
        let figures = all.figures(Duration::from_secs(2));
        assert_eq!(figures.rate_per_s, 100.0);
        assert!((figures.p50_us - 50_000.0).abs() < 100.0, "{figures:?}");
        assert!((figures.p99_us - 99_000.0).abs() < 100.0, "{figures:?}");
        assert_eq!(Figures::medians(&[figures, figures]), Some(figures));
    }
}
