//! A member fails between the probe and its answer, which a real process cannot be made to do at
//! will. A read must go on to the next member, and a change must never run twice.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hyper::Method;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::Api;

const PATH: &str = "/work";

/// What a member does with a request for [`PATH`].
#[derive(Clone, Copy, PartialEq)]
enum Act {
    Answer(u16),
    AnswerAsProxy(u16),
    Close,
    Freeze,
}

async fn serve(stream: TcpStream, act: Act, requests: Arc<AtomicUsize>) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await? > 0 {}

    let is_probe = !head.contains(PATH);
    requests.fetch_add(usize::from(!is_probe), Ordering::SeqCst);
    let status = match act {
        Act::Freeze if requests.load(Ordering::SeqCst) > 0 => std::future::pending().await,
        _ if is_probe => 200,
        Act::Answer(status) | Act::AnswerAsProxy(status) => status,
        Act::Close | Act::Freeze => return Ok(()),
    };
    let code = if matches!(act, Act::Answer(400..)) { "quire-error: X\r\n" } else { "" };
    let answer = format!("HTTP/1.1 {status} X\r\n{code}content-length: 2\r\n\r\n{{}}");
    stream.write_all(answer.as_bytes()).await
}

/// Starts a member. Returns its address, and the number of its requests for [`PATH`].
async fn member(act: Act) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let requests = Arc::new(AtomicUsize::new(0));
    let counted = requests.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, act, counted.clone()));
        }
    });
    (address, requests)
}

/// Sends a request to two members that act alike. Returns the error, and how often it arrived.
async fn send(method: Method, act: Act, seconds: u64) -> (String, usize) {
    let members = [member(act).await, member(act).await];
    let addresses = members.iter().map(|(address, _)| address.clone()).collect();
    let api = Api { addresses, timeout: Duration::from_secs(seconds) };

    let error = api.call(method, PATH, Value::Null).await.unwrap_err();
    let arrived = members.iter().map(|(_, requests)| requests.load(Ordering::SeqCst)).sum();
    (error.to_string(), arrived)
}

#[tokio::test]
async fn a_change_that_may_have_run_is_not_sent_again() {
    for act in [Act::Close, Act::Freeze, Act::AnswerAsProxy(502), Act::AnswerAsProxy(503)] {
        let (error, arrived) = send(Method::POST, act, 60).await;
        assert!(!error.contains("in time"), "it has waited for the whole limit: {error}");
        assert!(error.contains("unknown if the change was made"), "{error}");
        assert_eq!(arrived, 1);
    }
    assert_eq!(send(Method::POST, Act::Answer(504), 60).await.1, 1);
}

#[tokio::test]
async fn a_change_that_was_not_executed_goes_to_the_next_member() {
    let (error, arrived) = send(Method::POST, Act::Answer(503), 60).await;
    assert!(error.starts_with("no member can serve the request"), "{error}");
    assert_eq!(arrived, 2);
}

#[tokio::test]
async fn a_read_leaves_a_member_that_freezes_during_it() {
    let (frozen, _) = member(Act::Freeze).await;
    let (healthy, requests) = member(Act::Answer(200)).await;
    let api = Api { addresses: vec![frozen, healthy], timeout: Duration::from_secs(60) };

    assert_eq!(api.get(PATH).await.unwrap(), serde_json::json!({}));
    assert_eq!(requests.load(Ordering::SeqCst), 1);
}
