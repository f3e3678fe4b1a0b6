//! HTTP middleware for buckets: counts requests, and backs off while the store is throttling.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use object_store::ClientOptions;
use object_store::client::{HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse};
use object_store::client::{HttpService, ReqwestConnector};
use parking_lot::Mutex;
use reqwest::{Method, StatusCode};
use serde::{Deserialize, Serialize};

use super::hedge;

const HOUR_SECONDS: u64 = 3600;

/// Requests are counted for the present hour, and for this many before it.
const HOURS_KEPT: u64 = 24;

/// The backoff of all requests after a 429 or 503. It doubles while those continue.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Numbers of requests, by the kinds that a store charges for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RequestCounts {
    /// The period that the counts cover.
    pub seconds: u64,
    pub writes: u64,
    pub listings: u64,
    pub reads: u64,
    pub removals: u64,
}

#[derive(Debug)]
pub(super) struct Traffic {
    began: Instant,
    /// By the number of their hour since `began`, the oldest first.
    hours: Mutex<VecDeque<(u64, RequestCounts)>>,
    /// The end and the length of the last pause, unless the store has served a request since.
    pause: Mutex<Option<(Instant, Duration)>>,
}

impl Traffic {
    pub(super) fn new() -> Traffic {
        Traffic { began: Instant::now(), hours: Mutex::default(), pause: Mutex::default() }
    }

    pub(super) fn connector(self: &Arc<Traffic>) -> impl HttpConnector {
        TrafficConnector(self.clone())
    }

    pub(super) fn requests(&self) -> RequestCounts {
        self.requests_at(self.began.elapsed().as_secs())
    }

    fn requests_at(&self, second: u64) -> RequestCounts {
        let first_hour = (second / HOUR_SECONDS).saturating_sub(HOURS_KEPT);
        let mut sum =
            RequestCounts { seconds: second - first_hour * HOUR_SECONDS, ..Default::default() };
        for (_, counted) in self.hours.lock().iter().filter(|(hour, _)| *hour >= first_hour) {
            sum.writes += counted.writes;
            sum.listings += counted.listings;
            sum.reads += counted.reads;
            sum.removals += counted.removals;
        }
        sum
    }

    fn count(&self, method: &Method, query: &str, second: u64) {
        let hour = second / HOUR_SECONDS;
        let mut hours = self.hours.lock();
        if hours.back().is_none_or(|(last, _)| *last < hour) {
            hours.retain(|(earlier, _)| earlier + HOURS_KEPT >= hour);
            hours.push_back((hour, RequestCounts::default()));
        }

        let Some((_, counted)) = hours.back_mut() else { return };
        match *method {
            Method::PUT | Method::POST => counted.writes += 1,
            Method::DELETE => counted.removals += 1,
            _ if query.contains("list-type=") => counted.listings += 1,
            _ => counted.reads += 1,
        }
    }

    fn record_answer(&self, status: StatusCode, now: Instant) {
        let mut pause = self.pause.lock();
        // The answers that arrive during a pause are to requests from before it.
        if pause.is_some_and(|(end, _)| now < end) {
            return;
        }
        let is_busy =
            matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE);
        let length = pause.map_or(PAUSE_MIN, |(_, last)| PAUSE_MAX.min(2 * last));
        *pause = is_busy.then_some((now + length, length));
    }

    fn pause_left(&self, now: Instant) -> Duration {
        self.pause.lock().map_or(Duration::ZERO, |(end, _)| end.saturating_duration_since(now))
    }
}

#[derive(Debug)]
struct TrafficConnector(Arc<Traffic>);

impl HttpConnector for TrafficConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(TrafficService { client, traffic: self.0.clone() }))
    }
}

#[derive(Debug)]
struct TrafficService {
    client: HttpClient,
    traffic: Arc<Traffic>,
}

#[async_trait::async_trait]
impl HttpService for TrafficService {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        hedge::send(request, |request| self.send_once(request)).await
    }
}

impl TrafficService {
    async fn send_once(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let traffic = &self.traffic;
        let pause = traffic.pause_left(Instant::now());
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }

        let query = request.uri().query().unwrap_or_default();
        traffic.count(request.method(), query, traffic.began.elapsed().as_secs());
        let answer = self.client.execute(request).await?;
        traffic.record_answer(answer.status(), Instant::now());
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_requests_of_the_last_day_are_counted_by_kind() {
        let traffic = Traffic::new();
        for hour in 0..30 {
            traffic.count(&Method::PUT, "", hour * HOUR_SECONDS);
        }
        let now = 29 * HOUR_SECONDS + 60;
        traffic.count(&Method::GET, "delimiter=%2F&list-type=2", now);
        traffic.count(&Method::HEAD, "", now);

        let seconds = 24 * HOUR_SECONDS + 60;
        let expected = RequestCounts { seconds, writes: 25, listings: 1, reads: 1, removals: 0 };
        assert_eq!(traffic.requests_at(now), expected);
        assert_eq!(traffic.hours.lock().len(), 25);
    }

    #[test]
    fn a_busy_store_pauses_all_requests_for_a_time_that_doubles() {
        let traffic = Traffic::new();
        let mut now = Instant::now();
        for expected_ms in [50, 100, 200, 400, 800, 1600, 2000] {
            // Many requests are under way, and all get this answer.
            for _ in 0..16 {
                traffic.record_answer(StatusCode::SERVICE_UNAVAILABLE, now);
            }
            assert_eq!(traffic.pause_left(now).as_millis(), expected_ms);
            now += traffic.pause_left(now);
        }

        traffic.record_answer(StatusCode::OK, now);
        traffic.record_answer(StatusCode::TOO_MANY_REQUESTS, now);
        assert_eq!(traffic.pause_left(now), PAUSE_MIN);
    }
}
