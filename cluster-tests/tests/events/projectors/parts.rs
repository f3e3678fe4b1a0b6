//! The parts that need no database. Their time is paused, so it moves only when all tasks wait.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures::FutureExt as _;
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, SharedString, Unit};
use parking_lot::Mutex;
use quire_events::projections::{
    Error, Metrics as _, NopMetrics, NotificationQueue, NotificationQueuer as _, ProcessHandler,
    ProjectionNotification, ProjectionNotificationProcessor as Processor,
    ProjectionStateSerialization as _, RecorderMetrics,
};
use tokio::time::{Instant, sleep};

use super::bank::{Recording, note, refusal};

const DELAY: Duration = Duration::from_secs(7);
const STOPPED: &str = "goengine: unable to queue notification because the processor was stopped";

fn queue(buffer: usize, delay: Duration) -> Arc<NotificationQueue> {
    let queue = NotificationQueue::new(buffer, delay);
    queue.open();
    Arc::new(queue)
}

/// Rust additions: a delayed notification waits for its delay, 50 ms by default. It takes no room,
/// and ready ones pass it in their order.
#[tokio::test(start_paused = true)]
async fn a_delayed_notification_does_not_block_ready_ones() -> Result<()> {
    for (set, delay) in [(DELAY, DELAY), (Duration::ZERO, Duration::from_millis(50))] {
        let (queue, begun) = (queue(2, set), Instant::now());
        queue.requeue(note(3, 0)).await?;
        queue.requeue(note(1, 0)).await?;
        queue.queue(note(5, 1)).await?;
        queue.queue(note(4, 2)).await?;
        for wanted in [(5, Duration::ZERO), (4, Duration::ZERO), (3, delay)] {
            let next = queue.next().await?.unwrap();
            assert_eq!((next.notification.no, begun.elapsed()), wanted);
            assert!(!queue.is_empty().await?);
            queue.done(next).await?;
        }
        assert!(queue.is_empty().await? && queue.next().now_or_never().is_none());
    }
    Ok(())
}

/// Rust addition: producers wait for room. A close ends their wait and that of consumers, and
/// refuses later calls. The reopened queue is empty.
#[tokio::test(start_paused = true)]
async fn a_close_ends_all_waits() -> Result<()> {
    let queue = queue(1, DELAY);
    let producers = [1, 2, 3, 4].map(|no| {
        let queue = queue.clone();
        tokio::spawn(async move { queue.queue(note(no, 0)).await })
    });
    for finished in [1, 2] {
        sleep(DELAY).await;
        assert_eq!(producers.iter().filter(|it| it.is_finished()).count(), finished);
        if finished == 1 {
            queue.next().await?;
        }
    }
    queue.close();
    let ended = futures::future::try_join_all(producers).await?;
    assert_eq!(ended.iter().filter(|it| matches!(it, Err(Error::ProcessorStopped))).count(), 2);
    assert_eq!(refusal(queue.queue(note(1, 0)).await), STOPPED);
    assert_eq!(refusal(queue.requeue(note(1, 0)).await), STOPPED);
    queue.open();
    let (next, ()) = tokio::join!(queue.next(), sleep(DELAY).map(|()| queue.close()));
    assert_eq!(next?, None);
    Ok(())
}

/// TestStartProcessor: the trigger of a catch-up queues, and that of a new or retried notification
/// requeues. `execute` waits for all of it, and a handler's error does not end the only worker.
#[tokio::test(start_paused = true)]
async fn a_catch_up_queues_and_a_notification_requeues() -> Result<()> {
    let (metrics, begun) = (Arc::new(Recording::default()), Instant::now());
    let processor = Processor::new(1, queue(1, DELAY), metrics.clone())?;
    let handler: ProcessHandler = Arc::new(move |notification, trigger| {
        Box::pin(async move {
            let no = notification.map_or(0, |it| it.no);
            assert_eq!(begun.elapsed(), DELAY * no.saturating_sub(1) as u32);
            if no < 3 {
                trigger(Some(note(no + 1, 0))).await?;
            }
            if no == 1 { Err(Error::EmptyEventStream) } else { Ok(()) }
        })
    });
    processor.execute(handler, None).await?;
    assert_eq!(metrics.lines("queue"), ["queue 0", "queue 1", "queue 2", "queue 3"]);
    assert_eq!(metrics.lines("start"), ["start 0", "start 1", "start 2", "start 3"]);
    assert_eq!(metrics.lines("f"), ["finish 0", "fail 1", "finish 2", "finish 3"]);
    Ok(())
}

/// The broker's tests of start and execute: three workers handle three notifications at once, and
/// a stop waits for them. The processor can then be used again.
#[tokio::test(start_paused = true)]
async fn a_processor_starts_and_stops() -> Result<()> {
    let none = Processor::new(0, queue(1, DELAY), Arc::new(NopMetrics));
    assert_eq!(refusal(none), "goengine: workers must be greater than zero");
    let (metrics, begun) = (Arc::new(Recording::default()), Instant::now());
    let processor = Processor::new(3, queue(0, DELAY), metrics.clone())?;
    let handler: ProcessHandler = Arc::new(|_, _| Box::pin(sleep(DELAY).map(Ok)));
    let running = processor.start(handler.clone());
    let trigger = running.trigger();
    for no in 1..=4 {
        trigger(Some(note(no, 0))).await?;
    }
    running.stop().await;
    assert_eq!((metrics.lines("finish").len(), begun.elapsed()), (3, DELAY));
    assert_eq!(refusal(trigger(None).await), STOPPED);
    for finished in 4..=6 {
        processor.execute(handler.clone(), Some(note(1, 0))).await?;
        assert_eq!(metrics.lines("finish").len(), finished);
    }
    Ok(())
}

/// The JSON of a notification has two keys. Other keys and nulls are ignored.
#[test]
fn a_notification_is_json() -> Result<()> {
    let read = serde_json::from_str::<ProjectionNotification>;
    let full = read(r#"{"no":7,"event_name":"e","aggregate_id":"a","valid_after":"x"}"#)?;
    assert_eq!(serde_json::to_string(&full)?, r#"{"no":7,"aggregate_id":"a"}"#);
    for empty in ["{}", r#"{"no":null,"aggregate_id":null}"#] {
        assert_eq!(read(empty)?, ProjectionNotification::default());
    }
    assert!(["", "{", r#"{"no":"7"}"#, r#"{"no":-1}"#].into_iter().all(|it| read(it).is_err()));
    Ok(())
}

/// TestDefaultProjectionStateEncoder: a projection without state accepts only null.
#[test]
fn state_is_json() {
    assert_eq!(().encode_state().unwrap(), b"null");
    assert!(<()>::decode_state(b"null").is_ok() && <()>::decode_state(b"[5,216]").is_err());
    assert_eq!(<(u64, i64)>::init(), (0, 0));
    assert_eq!(<(u64, i64)>::decode_state(&(5, 216).encode_state().unwrap()).unwrap(), (5, 216));
}

/// A recorder with a line for each measurement. The text is the key of one metric.
#[derive(Default)]
struct Lines(Arc<Mutex<Vec<String>>>, String);

impl Lines {
    fn of(&self, key: &Key) -> Arc<Lines> {
        let labels = Vec::from_iter(key.labels().map(|it| format!("{}={}", it.key(), it.value())));
        Arc::new(Lines(self.0.clone(), format!("{} {}", key.name(), labels.join(" "))))
    }

    fn add(&self, how: &str, value: impl std::fmt::Display) {
        self.0.lock().push(format!("{} {how}{value}", self.1));
    }
}

impl metrics::CounterFn for Lines {
    fn increment(&self, value: u64) {
        self.add("+", value);
    }
    fn absolute(&self, _: u64) {}
}

impl metrics::GaugeFn for Lines {
    fn increment(&self, _: f64) {}
    fn decrement(&self, _: f64) {}
    fn set(&self, value: f64) {
        self.add("=", value);
    }
}

impl metrics::HistogramFn for Lines {
    fn record(&self, value: f64) {
        self.add("", value);
    }
}

impl metrics::Recorder for Lines {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(self.of(key))
    }
    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(self.of(key))
    }
    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::from_arc(self.of(key))
    }
}

/// The tests of the Prometheus extension: the metrics have its names. Only a finish observes the
/// two histograms.
#[test]
fn metrics_have_the_documented_names() {
    let lines = Lines::default();
    metrics::with_local_recorder(&lines, || {
        RecorderMetrics.received_notification(true);
        RecorderMetrics.received_notification(false);
        RecorderMetrics.queue_notification(None);
        RecorderMetrics.start_notification_processing(None);
        RecorderMetrics.finish_notification_processing(None, false, DELAY, DELAY / 2);
        RecorderMetrics.lag("report", 4);
    });
    let wanted = [
        "goengine_notification_count is_notification=true +1",
        "goengine_notification_count is_notification=false +1",
        "goengine_queue_duration_seconds success=false 7",
        "goengine_notification_processing_duration_seconds success=false 3.5",
        "quire_projection_lag_events projection=report =4",
    ];
    assert_eq!(*lines.0.lock(), wanted);
    assert_eq!(RecorderMetrics::BUCKETS, [0.1, 0.5, 0.9, 0.99]);
}
