//! TLS of a node, for clients and for peers on the one port.
//!
//! A node gets its certificates from files, or issues them to itself from the cluster's [`Secret`].
//! The ALPN name in a ClientHello says whether the other side is a client, a peer or an invited
//! node, and so which certificate it must show.
//!
//! | file | content |
//! |---|---|
//! | `secret` | the cluster's CA, derived from one secret, and the certificates that it issues |
//! | `browser` | a second CA from that secret, which browsers can check |
//! | `marks` | the choice of the CA for a secret with invisible characters |
//! | `configs` | the configurations of rustls, made from the files |
//! | `flaws` | reasons why the other side would refuse a certificate of the files |
//! | `names` | names and dates of a certificate |
//! | `join` | the call with which an invited node gets the secret |
//!
//! This module does not know users or members. It only reports the names in a certificate.
//!
//! *Invariant*: invalid files never replace working ones. A user's certificate is never a peer's.

pub(crate) mod browser;
mod configs;
mod flaws;
pub(crate) mod join;
pub(crate) mod marks;
mod names;
mod secret;

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use rustls::pki_types::ServerName;
use rustls::server::Acceptor;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{LazyConfigAcceptor, TlsConnector};

use quire_base::address;
use quire_client::{Dial, Stream};

pub use configs::TlsFiles;
use configs::{ALPN_JOIN, ALPN_PEER, Configs, TlsContents};
pub(crate) use secret::random_text;
pub use secret::{IssuedCert, Secret};

/// Age at which a node issues a new certificate to itself.
const RENEW_AFTER: Duration = Duration::from_secs(10 * 24 * 3600);

const IN_USE: &str = "this node uses it, so TLS connections may fail: replace the file";

pub struct Tls {
    files: TlsFiles,
    /// Host names and addresses for a certificate that the node issues to itself.
    names: Vec<String>,
    /// False while peers may also use plain text, during a rolling change to TLS.
    requires_peer_tls: bool,
    pub(crate) is_cert_only_for_browsers: bool,
    configs: RwLock<Arc<Configs>>,
    /// Locked while `configs` is replaced, and while [`marks::FILE`] is written.
    marks: Arc<Mutex<marks::MarkedCas>>,
    /// Last error of [`Tls::reload`], so that it is reported once.
    last_error: RwLock<String>,
    /// Worst flaw of the certificates in use at the last [`Tls::reload`].
    last_flaw: RwLock<Option<String>>,
}

/// The other side of a connection, as its handshake shows it.
pub(crate) enum Visitor {
    /// A node. `name` is the first DNS name of its certificate, unless that is from the secret.
    Peer { name: Option<String> },
    /// A node with an invitation.
    Joiner,
    /// A client. `user` is the user that its certificate names, if it has shown one.
    Client { user: Option<String> },
}

impl Tls {
    /// Reads the files. The error names the file that is wrong. An expired certificate is no error
    /// here: the node has no better one, and the clock may be wrong.
    pub fn load(
        files: TlsFiles,
        names: Vec<String>,
        requires_peer_tls: bool,
    ) -> Result<Tls, String> {
        let configs = RwLock::new(Arc::new(Configs::new(TlsContents::read(&files)?, &names, &[])?));
        let (last_error, last_flaw) = (RwLock::default(), RwLock::default());
        Ok(Tls {
            files,
            names,
            requires_peer_tls,
            is_cert_only_for_browsers: false,
            configs,
            marks: Arc::default(),
            last_error,
            last_flaw,
        })
    }

    /// Reads the files again, and renews the node's own certificate in time. Returns true if new
    /// connections get other certificates now. Returns each error only once. Blocks.
    pub(crate) fn reload(&self) -> Result<bool, String> {
        let contents = TlsContents::read(&self.files);
        let marks = self.marks.lock();
        let (present, now) = (self.configs(), SystemTime::now());
        let is_old = now.duration_since(present.made).map_or(true, |age| age > RENEW_AFTER);
        let loaded = contents.and_then(|contents| {
            let is_due = is_old || contents != present.contents;
            let new =
                is_due.then(|| Configs::new(contents, &self.names, &marks.kept)).transpose()?;
            new.iter().try_for_each(|new| flaws::check(&new.contents, &present.contents, now))?;
            Ok(new)
        });
        // Files that stay wrong must not let the node's own certificate expire.
        let renewed = || Configs::new(present.contents.clone(), &self.names, &marks.kept).ok();
        let (configs, error) = match loaded {
            Ok(configs) => (configs, String::new()),
            Err(error) => (is_old.then(renewed).flatten(), error),
        };
        let is_replaced = configs.map(|new| *self.configs.write() = Arc::new(new)).is_some();
        let flaw = flaws::worst(&self.configs().contents, now);
        if std::mem::replace(&mut *self.last_flaw.write(), flaw.clone()) != flaw {
            flaw.inspect(|flaw| tracing::warn!("{flaw}; {IN_USE}"));
        }
        let before = std::mem::replace(&mut *self.last_error.write(), error.clone());
        if error.is_empty() || error == before { Ok(is_replaced) } else { Err(error) }
    }

    /// Returns what an operator must fix, as of the last [`Tls::reload`].
    pub(crate) fn alarm(&self) -> Option<String> {
        let in_use = self.last_flaw.read().as_ref().map(|flaw| format!("{flaw}; {IN_USE}"));
        let error = self.last_error.read();
        let refused =
            (!error.is_empty()).then(|| format!("changed TLS files are refused: {error}"));
        in_use.into_iter().chain(refused).reduce(|first, second| format!("{first}; {second}"))
    }

    fn configs(&self) -> Arc<Configs> {
        self.configs.read().clone()
    }

    /// True when a peer without a certificate is refused.
    pub(crate) fn requires_peer_tls(&self) -> bool {
        self.requires_peer_tls && self.configs.read().peers.is_some()
    }

    pub(crate) fn secret(&self) -> Option<Secret> {
        self.configs.read().secret.clone()
    }

    /// Logs the fingerprints of the secret, so that an operator can compare nodes.
    pub(crate) fn log_secret(&self) {
        let configs = self.configs();
        let (Some(secret), [Some(file), ..]) = (&configs.secret, &configs.contents.0) else {
            return;
        };
        tracing::info!(fingerprints = secret.fingerprints().join(","), "the CAs of the secret");
        secret
            .warnings()
            .iter()
            .for_each(|warning| tracing::warn!("{}", file.error_message(warning)));
    }

    /// Returns the name that peers see in this node's certificate: see [`Visitor::Peer`].
    pub(crate) fn own_name(&self) -> Option<String> {
        self.configs.read().peers.as_ref()?.own_name.clone()
    }

    /// Returns the purpose and the expiry (Unix time) of each certificate that this node presents.
    pub(crate) fn expiries(&self) -> Vec<(&'static str, i64)> {
        self.configs.read().expiries.clone()
    }

    /// Performs the server's side of a handshake. The caller limits the time.
    pub(crate) async fn accept<S: Stream>(&self, stream: S) -> io::Result<(TlsStream<S>, Visitor)> {
        let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let (configs, hello) = (self.configs(), start.client_hello());
        let offers = |name: &[u8]| hello.alpn().into_iter().flatten().any(|it| it == name);
        let config = match (&configs.peers, &configs.joiners) {
            (Some(peers), _) if offers(ALPN_PEER) => &peers.server,
            (_, Some(joiners)) if offers(ALPN_JOIN) => joiners,
            _ => configs.for_client(&hello, self.is_cert_only_for_browsers),
        };
        let stream = start.into_stream(config.clone()).await?;
        let connection = stream.get_ref().1;
        let certificate = connection.peer_certificates().and_then(<[_]>::first);
        let user = certificate.and_then(names::user);
        let visitor = match connection.alpn_protocol() {
            Some(ALPN_PEER) => match (certificate.and_then(names::host), user) {
                (Some(name), None) => {
                    self.learn_marks(connection.peer_certificates()).await?;
                    Visitor::Peer { name: Some(name).filter(|it| it != secret::MEMBER_NAME) }
                }
                _ => {
                    let why = "a peer's certificate must have a DNS name, and must name no user";
                    return Err(io::Error::other(why));
                }
            },
            Some(ALPN_JOIN) => Visitor::Joiner,
            _ => Visitor::Client { user },
        };
        Ok((stream, visitor))
    }

    /// Returns a dialer for connections to peers. It adds TLS to the connections of `plain`.
    pub(crate) fn dialer(self: &Arc<Tls>, plain: Arc<dyn Dial>) -> Arc<dyn Dial> {
        Arc::new(PeerTlsDial { tls: self.clone(), plain })
    }
}

struct PeerTlsDial {
    tls: Arc<Tls>,
    plain: Arc<dyn Dial>,
}

impl Dial for PeerTlsDial {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let (stream, configs) = (self.plain.dial(address).await?, self.tls.configs());
            let Some(peers) = &configs.peers else { return Ok(stream) };
            // Only a holder of the secret has a certificate with the members' common name.
            let is_from_secret = peers.own_name.is_none();
            let name = if is_from_secret { secret::MEMBER_NAME } else { address::host(address) };
            let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
            match TlsConnector::from(peers.client.clone()).connect(name, stream).await {
                Ok(stream) => {
                    self.tls.learn_marks(stream.get_ref().1.peer_certificates()).await?;
                    Ok(Box::new(stream) as Box<dyn Stream>)
                }
                Err(_) if !self.tls.requires_peer_tls => self.plain.dial(address).await,
                Err(error) => Err(io::Error::other(format!(
                    "TLS failed ({error}): both nodes need the same secret, or valid certificates \
                     of one CA"
                ))),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without renewal, a cluster would stop on the day that its certificates end.
    #[test]
    fn an_old_certificate_is_renewed_even_if_the_files_are_wrong() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, Secret::generate()).unwrap();
        let files = TlsFiles { secret: Some(file.path().to_owned()), ..TlsFiles::default() };
        let tls = Tls::load(files, Vec::new(), true).unwrap();
        let grow_old = || Arc::get_mut(&mut tls.configs.write()).unwrap().made -= 2 * RENEW_AFTER;
        assert_eq!(tls.reload(), Ok(false));
        grow_old();
        assert_eq!((tls.reload(), tls.reload()), (Ok(true), Ok(false)));

        std::fs::write(&file, "short").unwrap();
        assert!(tls.reload().is_err());
        grow_old();
        assert_eq!((tls.reload(), tls.reload()), (Ok(true), Ok(false)));
    }
}
