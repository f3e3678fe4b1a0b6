//! Hedged requests: resends a small request that gets no answer, and uses the first answer.
//!
//! The timeout is minutes, to suit a part of a multipart upload on a slow link. A shorter one for
//! small requests would fail them all while such parts saturate the link.
//!
//! *Invariant*: no request is cancelled early, so hedging never fails what would have succeeded.

use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{Either, select};
use futures::stream::FuturesUnordered;
use object_store::client::{HttpError, HttpRequest, HttpResponse};
use reqwest::Method;
use reqwest::header::{CONTENT_LENGTH, IF_MATCH, IF_NONE_MATCH};

/// The wait for an answer before the first repeat. It doubles with each one.
const WAIT_MIN: Duration = Duration::from_secs(4);
const REPEATS_MAX: u32 = 5;

/// The wait also grows by the time that a request's body needs at this speed.
const SLOW_BYTES_PER_SECOND: u32 = 32 << 10;

/// A repeat of a larger request, or of a larger answer, would slow down the first.
const REQUEST_BYTES_MAX: u32 = 1 << 20;
const ANSWER_BYTES_MAX: u64 = 64 << 10;

type HedgedResult = Result<HttpResponse, HttpError>;

pub(super) async fn send<F: Future<Output = HedgedResult>>(
    request: HttpRequest,
    send_once: impl Fn(HttpRequest) -> F,
) -> HedgedResult {
    let Some(first_wait) = first_wait(&request) else { return send_once(request).await };
    let attempt = || async { read_if_small(send_once(request.clone()).await?).await };

    let repeat = |number: u32| async move {
        tokio::time::sleep(first_wait * (2_u32.pow(number) - 1)).await;
        attempt().await
    };
    let repeated = async {
        let mut repeats: FuturesUnordered<_> = (1..=REPEATS_MAX).map(repeat).collect();
        while let Some(outcome) = repeats.next().await {
            // If the first request has completed an upload, the store may refuse the second.
            let counts =
                |it: &HttpResponse| request.method() != Method::POST || it.status().is_success();
            if outcome.as_ref().is_ok_and(counts) {
                return outcome;
            }
        }
        std::future::pending().await
    };
    match select(Box::pin(attempt()), Box::pin(repeated)).await {
        Either::Left((outcome, _)) | Either::Right((outcome, _)) => outcome,
    }
}

/// Returns `None` for a request that is sent only once.
fn first_wait(request: &HttpRequest) -> Option<Duration> {
    let bytes = u32::try_from(request.body().content_length()).ok()?;
    // Of two equal conditional writes, one is refused because of the other.
    let is_conditional =
        [IF_MATCH, IF_NONE_MATCH].iter().any(|name| request.headers().contains_key(name));
    (bytes <= REQUEST_BYTES_MAX && !is_conditional)
        .then(|| WAIT_MIN + Duration::from_secs(bytes.into()) / SLOW_BYTES_PER_SECOND)
}

/// A response can also hang after its headers. One without a length is at most a listing's page.
async fn read_if_small(answer: HttpResponse) -> HedgedResult {
    let length = answer.headers().get(CONTENT_LENGTH);
    let bytes = length.and_then(|it| it.to_str().ok()?.parse::<u64>().ok());
    let is_range = answer.status() == reqwest::StatusCode::PARTIAL_CONTENT;
    if bytes.map_or(is_range, |bytes| bytes > ANSWER_BYTES_MAX) {
        return Ok(answer);
    }
    let (head, body) = answer.into_parts();
    Ok(HttpResponse::from_parts(head, body.bytes().await?.into()))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::Instant;

    use super::*;

    /// Each attempt gets the next of `answers`: the seconds that it takes, and its status. Returns
    /// the seconds and the status of the result, and the number of attempts.
    async fn run(request: HttpRequest, answers: &[(u64, u16)]) -> (u64, u16, usize) {
        let (began, sent) = (Instant::now(), Cell::new(0));
        let store = |_| {
            let (seconds, status) = answers[sent.replace(sent.get() + 1).min(answers.len() - 1)];
            async move {
                tokio::time::sleep(Duration::from_secs(seconds)).await;
                let mut answer = HttpResponse::new(Vec::new().into());
                *answer.status_mut() = status.try_into().unwrap();
                Ok(answer)
            }
        };
        let status = send(request, store).await.unwrap().status().as_u16();
        (began.elapsed().as_secs(), status, sent.get())
    }

    fn request(method: Method, bytes: usize) -> HttpRequest {
        let mut request = HttpRequest::new(vec![0; bytes].into());
        *request.method_mut() = method;
        request
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_request_that_hangs_is_repeated_within_seconds() {
        assert_eq!(run(request(Method::PUT, 666), &[(300, 200), (0, 200)]).await, (4, 200, 2));
        let twice = [(300, 200), (300, 200), (0, 404)];
        assert_eq!(run(request(Method::HEAD, 0), &twice).await, (12, 404, 3));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_link_gets_its_first_answer() {
        assert_eq!(run(request(Method::PUT, 666), &[(20, 200)]).await, (20, 200, 3));
        assert_eq!(run(request(Method::PUT, 1 << 20), &[(30, 200)]).await, (30, 200, 1));
        assert_eq!(run(request(Method::PUT, 8 << 20), &[(290, 200)]).await, (290, 200, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn no_write_is_refused_because_of_its_own_repeat() {
        assert_eq!(run(request(Method::POST, 99), &[(10, 200), (0, 404)]).await, (10, 200, 2));
        let mut conditional = request(Method::PUT, 99);
        conditional.headers_mut().insert(IF_NONE_MATCH, "*".try_into().unwrap());
        assert_eq!(run(conditional, &[(10, 200), (0, 412)]).await, (10, 200, 1));
    }
}
