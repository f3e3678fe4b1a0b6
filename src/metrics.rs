//! The metrics of a node, for Prometheus. docs/metrics.md explains each.
//!
//! Counters and histograms are updated where their event happens. Gauges are set at each scrape.
//!
//! *Invariant*: no label holds a user, an address or SQL. The number of series is bounded.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::{counter, gauge, histogram};
use prometheus_client::registry::Registry;

pub(crate) type Counter = counter::Counter;
pub(crate) type Gauge = gauge::Gauge<f64, AtomicU64>;
pub(crate) type Histogram = histogram::Histogram;

/// Series of one metric, by the names and values of their labels.
pub(crate) type Series<M> = Family<Vec<(&'static str, String)>, M, fn() -> M>;

fn seconds() -> Histogram {
    Histogram::new([1e-4, 2.5e-4, 1e-3, 2.5e-3, 0.01, 0.025, 0.1, 0.25, 1.0, 2.5, 10.0, 60.0])
}

fn sizes() -> Histogram {
    Histogram::new(histogram::exponential_buckets(1.0, 2.0, 10))
}

fn durations() -> Series<Histogram> {
    Family::new_with_constructor(seconds)
}

/// Returns the series with these labels. A caller on a hot path should cache the result.
pub(crate) fn series<M: Clone>(of: &Series<M>, labels: &[(&'static str, &str)]) -> M {
    let labels = labels.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
    of.get_or_create(&labels).clone()
}

/// Defines [`Metrics`]. A field's name is the metric's name, without `quire_` and `_total`.
macro_rules! metrics {
    ($($name:ident: $type:ty = $new:expr, $help:literal;)*) => {
        pub struct Metrics {
            $(pub(crate) $name: $type,)*
            registry: Registry,
        }

        impl Metrics {
            pub const NAMES: &[&str] = &[$(stringify!($name)),*];
        }

        impl Default for Metrics {
            fn default() -> Metrics {
                let mut registry = Registry::with_prefix("quire");
                $(
                    let $name: $type = $new();
                    registry.register(stringify!($name), $help, $name.clone());
                )*
                Metrics { $($name,)* registry }
            }
        }
    };
}

metrics! {
    build_info: Series<Gauge> = Family::default, "Version of the program";
    ready: Gauge = Gauge::default, "1 if the node can serve clients";
    concerns: Series<Gauge> = Family::default, "1 while a lasting failure needs an operator";
    archive_lag_seconds: Series<Gauge> = Family::default, "Age up to which commits may be missing in an archive";
    archive_gaps: Series<Gauge> = Family::default, "Gaps in the time that an archive keeps";
    has_leader: Gauge = Gauge::default, "1 if the node knows a leader";
    is_leader: Gauge = Gauge::default, "1 if the node leads";
    writes_blocked: Gauge = Gauge::default, "1 if the node knows that writes fail or hang";
    leader_changes_seen: Counter = Counter::default, "New leaders that the node has seen";
    proposals_committed: Counter = Counter::default, "Log entries that are committed";
    proposals_applied: Counter = Counter::default, "Log entries that are applied";
    proposals_pending: Gauge = Gauge::default, "Log entries that are not committed yet";
    proposals_failed: Counter = Counter::default, "Proposed entries that failed";
    apply_lag_entries: Gauge = Gauge::default, "Committed entries that are not applied yet";
    member_lag_entries: Series<Gauge> = Family::default, "Entries that a member lacks";
    member_answered_seconds: Series<Gauge> = Family::default, "Time since a member answered the leader";
    log_fsync_duration_seconds: Histogram = seconds, "Time of one sync of the log";
    commit_duration_seconds: Histogram = seconds, "Time from a proposal until it is applied";
    group_commit_transactions: Histogram = sizes, "Transactions in one log entry";
    checkpoint_duration_seconds: Histogram = seconds, "Time of one checkpoint";
    pages_overlay_bytes: Gauge = Gauge::default, "Pages that wait for a checkpoint";
    disk_free_bytes: Gauge = Gauge::default, "Free space above the reserve of the node";
    disk_stalled: Gauge = Gauge::default, "1 while a write or a sync of the node hangs";
    memory_bytes: Series<Gauge> = Family::default, "Memory for clients";
    sessions: Gauge = Gauge::default, "Sessions of clients";
    transactions_open: Gauge = Gauge::default, "Open transactions of clients";
    busy: Counter = Counter::default, "Writers that waited in full for the write slot, and failed";
    lease_reads: Counter = Counter::default, "Reads that relied on the lease, and asked no quorum";
    replays: Counter = Counter::default, "Times that a transaction ran again at head";
    conflicts: Counter = Counter::default, "Transactions that could not write: error 517";
    slot_fallbacks: Series<Counter> = Family::default, "Concurrent transactions that held the write slot";
    write_slot_wait_seconds: Histogram = seconds, "Time that a writer waited for the write slot";
    statement_duration_seconds: Series<Histogram> = durations, "Time of one statement";
    slow_statements: Counter = Counter::default, "Statements above log.slow_statement";
    request_duration_seconds: Series<Histogram> = durations, "Time until an answer begins";
    connections: Series<Gauge> = Family::default, "Open connections";
    handshakes: Series<Counter> = Family::default, "Incoming TLS handshakes";
    refused: Series<Counter> = Family::default, "Connections and requests that were not served";
    access_denied: Series<Counter> = Family::default, "Requests without a valid token or role";
    tls_certificate_expiry_seconds: Series<Gauge> = Family::default, "Unix time at which a certificate ends";
    tls_reload_failures: Counter = Counter::default, "Changed certificate files that were wrong";
    streams: Gauge = Gauge::default, "Open Hrana streams";
    streams_ended: Series<Counter> = Family::default, "Hrana streams that ended";
    forwarded: Counter = Counter::default, "HTTP requests that went to another member";
    changes_consumers: Gauge = Gauge::default, "Open streams of changes";
    changes_forgotten: Counter = Counter::default, "Consumers of changes that came too late";
    events_checkpoint_lag: Series<Gauge> = Family::default, "Events of a log after a checkpoint";
    events_checkpoints_without_lag: Series<Gauge> = Family::default, "Checkpoints whose lag is not known";
    events_unmeasured_databases: Gauge = Gauge::default, "Databases whose lags are out of date";
    backup_last_success_timestamp_seconds: Series<Gauge> = Family::default, "Last scheduled backup";
    backup_due_timestamp_seconds: Series<Gauge> = Family::default, "Next scheduled backup";
    import_bytes: Counter = Counter::default, "Imported bytes";
}

impl Metrics {
    /// Returns all metrics in the OpenMetrics text format.
    pub(crate) fn text(&self) -> String {
        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = prometheus_client::encoding::text::encode(&mut text, &self.registry);
        text
    }
}
