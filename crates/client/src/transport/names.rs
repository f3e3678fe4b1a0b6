//! A DNS cache, so that a slow name server delays only the first connection to each name.
//!
//! Each connection asks the name server. If that has not answered within [`LOOKUP_WAIT_MAX`], the
//! connection uses the cached answer. The lookup continues, and serves later connections.
//!
//! *Invariant*: at most one lookup runs for a name, and at most [`NAMES_MAX`] names are kept.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

const LOOKUP_WAIT_MAX: Duration = Duration::from_millis(250);
const NAMES_MAX: usize = 1024;

/// All clients of a process share the answers, as they share the name server.
pub(super) static SYSTEM: NameCache =
    NameCache::new(|address| Ok(address.to_socket_addrs()?.collect()));

type Resolver = fn(&str) -> io::Result<Vec<SocketAddr>>;
type LookupResult = Result<Vec<SocketAddr>, Arc<io::Error>>;

pub(super) struct NameCache {
    resolver: Resolver,
    lookups: Mutex<BTreeMap<String, Lookup>>,
}

/// The newest lookup of a name.
#[derive(Clone)]
struct Lookup {
    began: Instant,
    /// `None` while the lookup runs.
    answer: watch::Receiver<Option<LookupResult>>,
    /// What the lookups before this one have found.
    earlier: Option<LookupResult>,
}

impl Lookup {
    fn is_running(&self) -> bool {
        self.answer.borrow().is_none()
    }

    /// A failure does not replace addresses: the name server may be down, and the member up.
    fn best_answer(&self) -> Option<LookupResult> {
        match self.answer.borrow().clone() {
            Some(Err(_)) if matches!(self.earlier, Some(Ok(_))) => self.earlier.clone(),
            answer => answer.or_else(|| self.earlier.clone()),
        }
    }

    async fn wait(&self) -> Option<LookupResult> {
        let mut receiver = self.answer.clone();
        let answer = receiver.wait_for(Option::is_some).await.ok()?;
        answer.clone()
    }
}

impl NameCache {
    const fn new(resolver: Resolver) -> NameCache {
        NameCache { resolver, lookups: Mutex::new(BTreeMap::new()) }
    }

    /// Resolves `host:port`. The caller limits the time.
    pub(super) async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(numeric) = address.parse() {
            return Ok(vec![numeric]);
        }

        let lookup = self.join_or_start(address)?;
        let answer = if lookup.earlier.is_some() {
            let time_left = LOOKUP_WAIT_MAX.saturating_sub(lookup.began.elapsed());
            timeout(time_left, lookup.wait()).await.unwrap_or_else(|_| lookup.best_answer())
        } else {
            lookup.wait().await
        };
        let answer = answer.ok_or_else(|| io::Error::other("the lookup has no result"))?;
        answer.map_err(|error| io::Error::new(error.kind(), error))
    }

    /// Waits for the first lookup of `address`. After that, [`NameCache::resolve`] is always quick.
    pub(super) async fn prefetch(&self, address: &str) {
        let known = self.lookups.lock().get(address).and_then(Lookup::best_answer);
        if known.is_none() {
            // The connection reports a failure.
            drop(self.resolve(address).await);
        }
    }

    fn join_or_start(&self, address: &str) -> io::Result<Lookup> {
        let mut lookups = self.lookups.lock();
        let earlier = match lookups.get(address) {
            Some(last) if last.is_running() => return Ok(last.clone()),
            Some(last) => last.best_answer(),
            None => None,
        };
        if earlier.is_none() && lookups.len() >= NAMES_MAX {
            lookups.retain(|_, lookup| lookup.is_running());
            if lookups.len() >= NAMES_MAX {
                return Err(io::Error::other("too many lookups of names are running"));
            }
        }

        // A runtime would wait for a blocking task at its end, and so delay the program's exit.
        let (sender, answer) = watch::channel(None);
        let resolver = self.resolver;
        let name = address.to_owned();
        std::thread::Builder::new().name("quire-lookup".to_owned()).spawn(move || {
            sender.send_replace(Some(resolver(&name).map_err(Arc::new)));
        })?;

        let lookup = Lookup { began: Instant::now(), answer, earlier };
        lookups.insert(address.to_owned(), lookup.clone());
        Ok(lookup)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures_util::FutureExt as _;

    use super::*;

    /// The name server answers late, then fails, then names another address. Only the first
    /// connection may wait for it, and a member that has moved must be found.
    #[tokio::test]
    async fn a_slow_name_server_delays_only_the_first_connection() {
        type Found = io::Result<Vec<SocketAddr>>;
        static ANSWERS: Mutex<Option<mpsc::Receiver<Found>>> = Mutex::new(None);
        let (server, answers) = mpsc::channel();
        *ANSWERS.lock() = Some(answers);
        let names = NameCache::new(|_| {
            ANSWERS.lock().as_ref().unwrap().recv().map_err(io::Error::other)?
        });
        let at = |host: u8| vec![SocketAddr::from(([127, 0, 0, host], 1))];

        assert!(names.resolve("a:1").now_or_never().is_none());
        for (answer, host) in [(Ok(at(1)), 1), (Err(io::Error::other("down")), 1), (Ok(at(2)), 2)] {
            let running = names.join_or_start("a:1").unwrap();
            server.send(answer).unwrap();
            assert!(running.wait().await.is_some());

            names.prefetch("a:1").await;
            assert_eq!(names.resolve("a:1").await.unwrap(), at(host));
        }
    }
}
