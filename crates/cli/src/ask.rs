//! Asks one node for the leader that it knows, for the members, or for its own status.
//!
//! Each request goes to the given node only, even if that node is not the leader. So the functions
//! also work while a cluster has no leader, as in a health check or during the cluster's start.
//! They fail if the node does not answer in time, or does not use this protocol.
//!
//! *Invariant*: a call waits at most the given time for a node's answer. That time begins when
//! the node's name is resolved.

use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use futures::stream::{FuturesUnordered, StreamExt as _};

use quire_client::wire::response::Status;
use quire_client::{Client, DriverError, Leader, MemoryStore, NodeInfo, Options};

/// A member that does not answer a light request within this time counts as frozen.
pub(crate) const ANSWER_MAX: Duration = Duration::from_secs(3);

/// Time limit of a name's first DNS lookup. Each unresponsive name server costs 5 s, and there may
/// be two.
const LOOKUP_MAX: Duration = Duration::from_secs(12);

/// Time for which [`race`] waits for one address, before it also asks the next.
const HEDGE_DELAY: Duration = Duration::from_millis(250);

/// Waits for the first DNS lookup of `address`. Call it before a short time limit begins: a slow
/// name server must not make a healthy member look frozen.
pub(crate) async fn resolve_name(address: &str) {
    let dial = super::credentials::apply(Options::default()).dial;
    // The connection reports a failure.
    let _ = tokio::time::timeout(LOOKUP_MAX, dial.prefetch_dns(address)).await;
}

/// Like [`resolve_name`] for all addresses, but waits only for the quickest.
pub(crate) async fn resolve_any_name(addresses: &[String]) {
    let mut lookups: FuturesUnordered<_> = addresses.iter().map(|it| resolve_name(it)).collect();
    lookups.next().await;
}

/// Returns the leader that the node at `address` knows, if any.
pub async fn leader(address: &str, within: Duration) -> Result<Option<Leader>, DriverError> {
    resolve_name(address).await;
    let leader = client(address, within, within)?.leader().await?;
    Ok(Some(leader).filter(|leader| !leader.address.is_empty()))
}

/// Returns the status of the node at `address`, with its leader and members.
pub async fn status(address: &str, within: Duration) -> Result<Status, DriverError> {
    resolve_name(address).await;
    client(address, within, within)?.status().await
}

/// Returns the members that the node at `address` knows.
pub async fn members(address: &str, within: Duration) -> Result<Vec<NodeInfo>, DriverError> {
    resolve_name(address).await;
    client(address, within, within)?.cluster().await
}

/// Fails unless the member at `address` answers soon. A request to a frozen member would wait for
/// its whole time limit, and might take effect long after the command has failed.
pub(crate) async fn check_responsive(address: &str) -> anyhow::Result<()> {
    match leader(address, ANSWER_MAX).await {
        Ok(_) => Ok(()),
        Err(error) => Err(anyhow!("the member at {address} does not answer ({error})")),
    }
}

/// Returns the address at which a member of `client`'s cluster answers soon. From this machine, the
/// address in the member list may lead nowhere, or into another cluster.
pub(crate) async fn locate(client: &Client, id: u64, listed: &str) -> anyhow::Result<String> {
    resolve_name(listed).await;
    let located = client.locate(id, listed).await;
    located.map_err(|error| anyhow!("the member at {listed} does not answer ({error})"))
}

pub(crate) struct Race<'a, T, E> {
    /// The first address that has answered, with its answer.
    pub winner: Option<(&'a str, T)>,
    /// The addresses that had failed until then.
    pub failures: Vec<(&'a str, E)>,
}

/// Sends hedged requests: asks the addresses in order until one answers, without waiting for a slow
/// one. So `question` must be safe to repeat, and have a timeout.
pub(crate) async fn race<'a, T, E, F: Future<Output = Result<T, E>>>(
    addresses: &[&'a str],
    question: impl Fn(&'a str) -> F,
) -> Race<'a, T, E> {
    let mut waiting = addresses.iter().copied();
    let mut asked = FuturesUnordered::new();
    let mut failures = Vec::new();
    loop {
        if let Some(address) = waiting.next() {
            let answer = question(address);
            asked.push(async move { (address, answer.await) });
        }
        match tokio::time::timeout(HEDGE_DELAY, asked.next()).await {
            Ok(Some((address, Ok(answer)))) => {
                return Race { winner: Some((address, answer)), failures };
            }
            Ok(Some((address, Err(error)))) => failures.push((address, error)),
            Ok(None) => return Race { winner: None, failures },
            Err(_) => {}
        }
    }
}

/// Makes a client of one node, with time limits for connecting and for each call.
pub(super) fn client(address: &str, dial: Duration, call: Duration) -> Result<Client, DriverError> {
    let options = Options {
        call_timeout: call,
        dial_timeout: dial,
        connections_max: 1,
        ..Options::default()
    };
    // Unlike `new`, `at` accepts the addresses that a host program of libdqlite gives its members.
    let no_servers = Arc::new(MemoryStore::default());
    Client::with_store(no_servers, super::credentials::apply(options)).at(address)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::BytesMut;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use quire_client::wire::{FrameDecoder, NodeInfo, Request, Response, code};

    use super::{Leader, leader, members};

    const SOON: Duration = Duration::from_secs(5);

    /// Starts a server that names `known` as leader and only member. Empty `known` means no leader.
    async fn server(known: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, known));
            }
        });
        address
    }

    async fn serve(mut stream: TcpStream, known: &str) -> Option<()> {
        let mut decoder = FrameDecoder::new(1 << 20);
        stream.read_exact(&mut [0; 8]).await.ok()?;
        loop {
            let Some(frame) = decoder.next_frame().ok()? else {
                if stream.read_buf(decoder.space()).await.ok()? == 0 {
                    return None;
                }
                continue;
            };
            let node = NodeInfo { id: 2, address: known.into(), role: Some(0) };
            let response = match Request::decode(&frame).ok()? {
                Request::Leader => Response::Node { id: 2, address: known.into() },
                Request::Cluster { .. } => Response::Nodes { nodes: vec![node] },
                _ => Response::failure(code::PARSE, code::UNKNOWN_REQUEST),
            };
            let mut out = BytesMut::new();
            response.encode(&mut out).ok()?;
            stream.write_all(&out).await.ok()?;
        }
    }

    #[tokio::test]
    async fn answers_are_understood() {
        let at = server("127.0.0.1:9002").await;
        let known = Leader { id: 2, address: "127.0.0.1:9002".into() };
        assert_eq!(leader(&at, SOON).await.unwrap(), Some(known));
        let listed = NodeInfo { id: 2, address: "127.0.0.1:9002".into(), role: Some(0) };
        assert_eq!(members(&at, SOON).await.unwrap(), [listed]);
        assert_eq!(leader(&server("").await, SOON).await.unwrap(), None);
    }

    #[tokio::test]
    async fn silence_has_an_end() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = silent.local_addr().unwrap().to_string();
        assert!(leader(&at, Duration::from_millis(50)).await.is_err());
    }
}
