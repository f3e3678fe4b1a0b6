//! Measurements of notifications and of lag. A notification of `None` is a full catch-up.

use std::time::Duration;

use super::message::ProjectionNotification;
use crate::poison::Poison;

/// Receives measurements. Each method does nothing by default, and must not block.
#[allow(unused_variables, reason = "the names document the methods")]
pub trait Metrics: Send + Sync {
    /// A listener has reported an event, or else has asked for a full catch-up.
    fn received_notification(&self, is_notification: bool) {}

    /// A notification enters the queue.
    fn queue_notification(&self, notification: Option<&ProjectionNotification>) {}

    /// A worker begins with a notification.
    fn start_notification_processing(&self, notification: Option<&ProjectionNotification>) {}

    /// A worker is done. The notification `waited` in the queue, and its processing `took` so long.
    fn finish_notification_processing(
        &self,
        notification: Option<&ProjectionNotification>,
        success: bool,
        waited: Duration,
        took: Duration,
    ) {
    }

    /// A projection has this many events left to look at.
    fn lag(&self, projection: &str, events: u64) {}

    /// An event could not be decoded or handled.
    fn poison(&self, projection: &str, event: &Poison) {}
}

/// Measures nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct NopMetrics;

impl Metrics for NopMetrics {}

/// Passes the measurements to the recorder of the crate `metrics`, such as a Prometheus exporter.
#[cfg(feature = "metrics")]
#[derive(Clone, Copy, Debug, Default)]
pub struct RecorderMetrics;

#[cfg(feature = "metrics")]
impl RecorderMetrics {
    /// Buckets of goengine's histograms, in seconds. The exporter decides if it uses them.
    pub const BUCKETS: [f64; 4] = [0.1, 0.5, 0.9, 0.99];
}

#[cfg(feature = "metrics")]
impl Metrics for RecorderMetrics {
    fn received_notification(&self, is_notification: bool) {
        let label = is_notification.to_string();
        metrics::counter!("goengine_notification_count", "is_notification" => label).increment(1);
    }

    fn finish_notification_processing(
        &self,
        _: Option<&ProjectionNotification>,
        success: bool,
        waited: Duration,
        took: Duration,
    ) {
        let labels = [("success", success.to_string())];
        metrics::histogram!("goengine_queue_duration_seconds", &labels).record(waited);
        let name = "goengine_notification_processing_duration_seconds";
        metrics::histogram!(name, &labels).record(took);
    }

    fn lag(&self, projection: &str, events: u64) {
        let labels = [("projection", projection.to_owned())];
        metrics::gauge!("quire_projection_lag_events", &labels).set(events as f64);
    }
}
