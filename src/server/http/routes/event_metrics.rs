//! The metrics for the checkpoints of event logs: the positions that their consumers have saved.
//!
//! *Invariant*: the name of a checkpoint is content of its database. Only a caller that may read
//! the database sees it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::state::label_of;
use crate::access::AccessNeed;
use crate::member::events::lags::LagReport;
use crate::metrics::{Gauge, Series, series};
use crate::server::client::Client;
use quire_base::Permission;

/// Limit of the series of one metric. Those with the highest values are shown.
const SERIES_MAX: usize = 100;

struct GaugeSample<'a> {
    database: &'a str,
    /// Value of the second label.
    label: &'a str,
    value: u64,
}

pub(super) fn set(client: &Client, report: &LagReport) {
    let mut lags = Vec::new();
    let mut without_lag = Vec::new();
    for (database, summary) in &report.databases {
        let may_read = client.has(AccessNeed::On(database.as_str(), Permission::Read));
        let database = label_of(client, database.as_str());
        if may_read {
            for (name, lag) in &summary.lags {
                lags.push(GaugeSample { database, label: name, value: *lag });
            }
        } else if let Some((_, highest)) = summary.lags.first() {
            lags.push(GaugeSample { database, label: "", value: *highest });
        }
        for (reason, count) in &summary.without_lag {
            without_lag.push(GaugeSample { database, label: reason, value: *count });
        }
    }

    lags.sort_by_key(|sample| Reverse(sample.value));
    // An unknown log is usually harmless, and must not displace a consumer that has stopped.
    without_lag.sort_by_key(|sample| (sample.label == "unknown_log", Reverse(sample.value)));

    let metrics = client.member().metrics();
    set_first(&metrics.events_checkpoint_lag, "checkpoint", &lags);
    set_first(&metrics.events_checkpoints_without_lag, "reason", &without_lag);
    metrics.events_unmeasured_databases.set(report.unmeasured as f64);
}

fn set_first(gauges: &Series<Gauge>, label: &'static str, samples: &[GaugeSample<'_>]) {
    gauges.clear();
    // Databases that share a label show the value of the first.
    let mut seen = BTreeSet::new();
    let firsts = samples.iter().filter(|sample| seen.insert((sample.database, sample.label)));
    for sample in firsts.take(SERIES_MAX) {
        // The encoder does not escape labels.
        let text = sample.label.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
        series(gauges, &[("database", sample.database), (label, &text)]).set(sample.value as f64);
    }
}
