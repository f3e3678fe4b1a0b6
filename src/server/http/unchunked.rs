//! Long answers for HTTP/1.0, which nginx speaks by default. It has no chunked encoding. An answer
//! without a length ends with its connection, so a part would look complete.
//!
//! *Invariant*: pages for an embedded replica are sent only with a length, or on a connection that
//! a failure resets. JSON and backups are always sent, because their readers notice truncation.

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use hyper::body::Body as _;
use hyper::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use hyper::http::response::Parts;

use crate::server::net::sockets::SocketState;
use quire_base::memory::Reservation;

use super::output::break_off;
use super::problem::{BACKUP, EVENTS, Problem};

/// Longest answer that is held in order to learn its length.
const HELD_BYTES_MAX: usize = 64 << 20;

const TOO_LONG: &str = "the answer is too long for HTTP/1.0. Use HTTP/1.1: in nginx, set \
    `proxy_http_version 1.1`";

/// Makes sure that the client can tell a whole `response` from a part. `held` is charged for its
/// body. `plain` is the connection, if it is TCP without TLS: nginx ignores a reset under TLS.
pub(super) async fn make_truncation_detectable(
    response: Response,
    mut held: Reservation,
    plain: Option<&SocketState>,
) -> Response {
    let headers = response.headers();
    let has_length = response.size_hint().exact().is_some() || headers.contains_key(CONTENT_LENGTH);
    // A stream of events never ends, and each event shows its own end.
    if has_length || headers.get(CONTENT_TYPE).is_some_and(|it| it == EVENTS) {
        return response;
    }

    let (head, body) = response.into_parts();
    let mut rest = body.into_data_stream();
    let mut bytes = Vec::new();
    while let Some(piece) = rest.next().await {
        let Ok(piece) = piece else { return broken_off(head, bytes, held) };
        bytes.extend_from_slice(&piece);
        if bytes.len() <= HELD_BYTES_MAX && held.resize(bytes.capacity() as u64).is_ok() {
            continue;
        }

        if let Some(socket) = plain {
            socket.reset_unless_shut_down();
        } else if !is_json(&head) && head.headers.get(CONTENT_TYPE).is_none_or(|it| it != BACKUP) {
            return Problem::bad("REFUSED", TOO_LONG).into_response();
        }
        let all = stream::iter([Ok(charged(bytes, held))]).chain(rest);
        return Response::from_parts(head, Body::from_stream(delay_last_bytes(all)));
    }
    Response::from_parts(head, Body::from(charged(bytes, held)))
}

/// True for JSON and NDJSON. Only these can be the answer to a write.
fn is_json(head: &Parts) -> bool {
    head.headers.get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().ends_with(b"json"))
}

/// Holds back the last two bytes of each piece until the next one. After a failure between two
/// pieces, the last line of JSON then lacks its closing brace.
fn delay_last_bytes(
    pieces: impl Stream<Item = Result<Bytes, axum::Error>>,
) -> impl Stream<Item = Result<Bytes, axum::Error>> {
    let mut end = Bytes::new();
    pieces.chain(stream::iter([Ok(Bytes::new())])).flat_map(move |mut piece| {
        let earlier_end = match &mut piece {
            Ok(piece) => {
                let at = piece.len().saturating_sub("}\n".len());
                std::mem::replace(&mut end, piece.split_off(at))
            }
            Err(_) => Bytes::new(),
        };
        stream::iter([Ok(earlier_end), piece])
    })
}

/// Answers with the `bytes` that came before a failure.
fn broken_off(mut head: Parts, bytes: Vec<u8>, held: Reservation) -> Response {
    // Turso's SDK accepts any whole number of pages as complete, whatever the length says.
    if !is_json(&head) {
        let why = "the answer has broken off: try again";
        return Problem::unavailable("UNAVAILABLE", why).into_response();
    }

    // JSON ends with its error. It announces one more byte, so that the transfer fails too.
    head.headers.insert(CONTENT_LENGTH, (bytes.len() + 1).into());
    let all = stream::iter([Ok(charged(bytes, held))]).chain(stream::once(break_off()));
    Response::from_parts(head, Body::from_stream(all))
}

/// Keeps the charge until the bytes are sent.
fn charged(bytes: Vec<u8>, held: Reservation) -> Bytes {
    struct ChargedBytes {
        bytes: Vec<u8>,
        _held: Reservation,
    }
    impl AsRef<[u8]> for ChargedBytes {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    Bytes::from_owner(ChargedBytes { bytes, _held: held })
}
