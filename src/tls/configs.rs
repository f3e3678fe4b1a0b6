//! Makes rustls's configurations from a node's files: for clients, browsers, peers and new nodes.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ClientHello, NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig, SignatureScheme};

use super::browser::{BrowserAuthority, normal_name};
use super::names;
use super::secret::Secret;

pub(super) const ALPN_PEER: &[u8] = b"quire-peer/1";
pub(super) const ALPN_JOIN: &[u8] = b"quire-join/1";
const HTTP_ALPNS: [&[u8]; 2] = [b"h2", b"http/1.1"];
const ALPN_BINARY: &[u8] = b"quire/1";

/// Paths of a node's files. Each field is the setting of its name with `_file`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    pub secret: Option<PathBuf>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub trusted_ca: Option<PathBuf>,
    pub peer_cert: Option<PathBuf>,
    pub peer_key: Option<PathBuf>,
    pub peer_trusted_ca: Option<PathBuf>,
}

/// Contents of the [`TlsFiles`], in their order.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct TlsContents(pub [Option<TlsFile>; 7]);

#[derive(Clone, PartialEq, Eq)]
pub(super) struct TlsFile {
    /// Name of the file in errors.
    pub name: String,
    bytes: Vec<u8>,
}

impl TlsContents {
    pub(super) fn read(files: &TlsFiles) -> Result<TlsContents, String> {
        let read = |key: &str, path: &Option<PathBuf>| {
            let Some(path) = path else { return Ok(None) };
            let name = format!("{key}_file {}", path.display());
            let bytes = match key {
                // `Secret::read` needs to see invisible characters, such as a byte order mark.
                "secret" => std::fs::read(path).map_err(quire_base::owners::explain(path)),
                _ => quire_base::text::read_lines(path).map(String::into_bytes),
            };
            let bytes = bytes.map_err(|error| format!("{name}: {error}"))?;
            Ok::<_, String>(Some(TlsFile { name, bytes }))
        };
        Ok(TlsContents([
            read("secret", &files.secret)?,
            read("cert", &files.cert)?,
            read("key", &files.key)?,
            read("trusted_ca", &files.trusted_ca)?,
            read("peer_cert", &files.peer_cert)?,
            read("peer_key", &files.peer_key)?,
            read("peer_trusted_ca", &files.peer_trusted_ca)?,
        ]))
    }
}

impl TlsFile {
    pub(super) fn error_message(&self, why: impl std::fmt::Display) -> String {
        format!("{}: {why}", self.name)
    }

    pub(super) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, String> {
        let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.bytes).collect();
        let all = all.ok().filter(|all| !all.is_empty());
        all.ok_or_else(|| self.error_message("it has no certificate in PEM form"))
    }

    pub(super) fn add_to(&self, roots: &mut RootCertStore) -> Result<(), String> {
        let mut all = self.certificates()?.into_iter();
        all.try_for_each(|certificate| roots.add(certificate))
            .map_err(|error| self.error_message(error))
    }
}

pub(super) struct Configs {
    pub contents: TlsContents,
    pub made: SystemTime,
    pub secret: Option<Secret>,
    /// Presents the certificate of `cert_file`, if the node has one.
    clients: ClientConfigs,
    /// Presents the node's other certificate. `None` unless it has both that and a `cert_file`.
    without_cert_file: Option<ClientConfigs>,
    /// Empty if the node has a `cert_file`, or no secret.
    browsers: BrowserConfigs,
    /// For invited nodes that fetch the secret.
    pub joiners: Option<Arc<ServerConfig>>,
    pub peers: Option<PeerConfigs>,
    pub expiries: Vec<(&'static str, i64)>,
}

struct ClientConfigs {
    /// Asks for no certificate, because a browser would show a dialogue.
    http: Arc<ServerConfig>,
    /// Asks for a certificate, but does not demand one.
    binary: Arc<ServerConfig>,
}

/// A configuration for each host name that a browser may send. For an IP address, it sends none.
type BrowserConfigs = BTreeMap<Option<String>, Arc<ServerConfig>>;

pub(super) struct PeerConfigs {
    pub server: Arc<ServerConfig>,
    pub client: Arc<ClientConfig>,
    /// First DNS name of this node's certificate. `None` if the certificate is from the secret.
    pub own_name: Option<String>,
}

// rustls prefers its other provider, which takes minutes to build.
#[allow(deprecated)]
pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

impl Configs {
    /// `kept` lists the CAs that include invisible characters: see [`Secret::read`].
    pub(super) fn new(
        contents: TlsContents,
        hosts: &[String],
        kept: &[String],
    ) -> Result<Configs, String> {
        let [secret, cert, key, trusted_ca, peer_cert, peer_key, peer_trusted_ca] = &contents.0;
        let parse =
            |file: &TlsFile| Secret::read(&file.bytes, kept).map_err(|why| file.error_message(why));
        let secret = secret.as_ref().map(parse).transpose()?;
        let issued = secret.as_ref().map(|secret| issue(secret, hosts)).transpose()?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(secret.iter().flat_map(Secret::trusted).cloned());

        // Peers see the certificate of `peer_cert_file`, or else the one issued from the secret.
        let given_peer = certified(peer_cert, peer_key)?;
        let peers = match (&given_peer, peer_cert.as_ref().zip(peer_trusted_ca.as_ref()), &issued) {
            (Some(own), Some((file, trusted)), _) => {
                let name = own.cert.first().and_then(names::host);
                let name = name.ok_or_else(|| file.error_message("it has no DNS name"))?;
                let mut roots = RootCertStore::empty();
                trusted.add_to(&mut roots)?;
                Some(PeerConfigs::new(own, roots, Some(name))?)
            }
            (_, _, Some(own)) => Some(PeerConfigs::new(own, roots.clone(), None)?),
            _ => None,
        };

        // Clients see the certificate of `cert_file`, or else the node's other one.
        let for_peers = given_peer.as_ref().or(issued.as_ref());
        let given = certified(cert, key)?;
        let for_clients = given.as_ref().or(issued.as_ref()).or(for_peers);
        let for_clients = for_clients.ok_or("there is neither a certificate nor a secret")?;
        trusted_ca.iter().try_for_each(|trusted| trusted.add_to(&mut roots))?;
        let none = WebPkiClientVerifier::no_client_auth;
        let optional_verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
        // Without any CA, no certificate of a client could be accepted.
        let optional_verifier =
            optional_verifier.allow_unauthenticated().build().unwrap_or_else(|_| none());

        let end = |(name, own): (_, Option<&Arc<CertifiedKey>>)| {
            Some((name, names::expiry(own?.cert.first()?)?))
        };
        let uses = [("clients", Some(for_clients)), ("peers", for_peers)];
        let replaced = issued.as_ref().or(for_peers).filter(|_| given.is_some());
        let browsers = match (&secret, &given) {
            (Some(secret), None) => for_browsers(secret, hosts)?,
            _ => BrowserConfigs::new(),
        };
        Ok(Configs {
            clients: ClientConfigs::new(for_clients, &optional_verifier)?,
            without_cert_file: replaced
                .map(|own| ClientConfigs::new(own, &optional_verifier))
                .transpose()?,
            browsers,
            joiners: issued.as_ref().map(|own| server(own, none(), &[ALPN_JOIN])).transpose()?,
            expiries: uses.into_iter().filter_map(end).collect(),
            made: SystemTime::now(),
            contents,
            secret,
            peers,
        })
    }

    /// Chooses the configuration for a connection that is not from a node.
    pub(super) fn for_client(
        &self,
        hello: &ClientHello<'_>,
        is_cert_only_for_browsers: bool,
    ) -> &Arc<ServerConfig> {
        let is_http = hello.alpn().into_iter().flatten().any(|name| HTTP_ALPNS.contains(&name));
        let is_browser = is_http && !hello.signature_schemes().contains(&SignatureScheme::ED25519);
        if is_browser {
            let host = hello.server_name().map(normal_name);
            return self.browsers.get(&host).unwrap_or(&self.clients.http);
        }

        let configs = match &self.without_cert_file {
            Some(configs) if is_cert_only_for_browsers => configs,
            _ => &self.clients,
        };
        if is_http { &configs.http } else { &configs.binary }
    }
}

impl ClientConfigs {
    fn new(
        own: &Arc<CertifiedKey>,
        optional_verifier: &Arc<dyn ClientCertVerifier>,
    ) -> Result<ClientConfigs, String> {
        Ok(ClientConfigs {
            http: http_server(own)?,
            binary: server(own, optional_verifier.clone(), &[ALPN_BINARY])?,
        })
    }
}

impl PeerConfigs {
    fn new(
        own: &Arc<CertifiedKey>,
        roots: RootCertStore,
        own_name: Option<String>,
    ) -> Result<PeerConfigs, String> {
        let roots = Arc::new(roots);
        let required_verifier =
            WebPkiClientVerifier::builder_with_provider(roots.clone(), provider());
        let server = server(own, required_verifier.build().map_err(failed)?, &[ALPN_PEER])?;
        let client = ClientConfig::builder_with_provider(provider());
        let client = client.with_protocol_versions(&[&rustls::version::TLS13]).map_err(failed)?;
        let own = Arc::new(SingleCertAndKey::from(own.clone()));
        let mut client = client.with_root_certificates(roots).with_client_cert_resolver(own);
        client.alpn_protocols = vec![ALPN_PEER.to_vec()];
        // Each connection between peers checks both certificates again.
        client.resumption = rustls::client::Resumption::disabled();
        Ok(PeerConfigs { server, client: Arc::new(client), own_name })
    }
}

fn failed(error: impl std::fmt::Display) -> String {
    format!("TLS: {error}")
}

/// Issues the node's own certificate. The CA comes second in its chain, for new nodes.
fn issue(secret: &Secret, hosts: &[String]) -> Result<Arc<CertifiedKey>, String> {
    let issued = secret.issue_member(hosts)?;
    let mut own = CertificateDer::pem_slice_iter(issued.certificate.as_bytes()).flatten();
    let signer = secret.authorities().take(1).cloned();
    let chain = own.next().into_iter().chain(signer).chain(own).collect();
    let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).map_err(failed)?;
    CertifiedKey::from_der(chain, key, &provider()).map(Arc::new).map_err(failed)
}

/// Issues a certificate for each DNS name, and one for all IP addresses. A browser refuses a
/// certificate if any of its names is outside the name constraints of the imported CA.
fn for_browsers(secret: &Secret, hosts: &[String]) -> Result<BrowserConfigs, String> {
    let mut groups: BTreeMap<Option<String>, Vec<String>> = BTreeMap::new();
    for host in hosts.iter().map(|host| normal_name(host)) {
        let sent = host.parse::<IpAddr>().is_err().then(|| host.clone());
        groups.entry(sent).or_default().push(host);
    }

    let authority = BrowserAuthority::of(secret)?;
    let mut configs = BrowserConfigs::new();
    for (sent, names) in groups {
        let issued = authority.issue(&names)?;
        let chain = CertificateDer::pem_slice_iter(issued.certificate.as_bytes()).flatten();
        let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).map_err(failed)?;
        let own = CertifiedKey::from_der(chain.collect(), key, &provider()).map_err(failed)?;
        configs.insert(sent, http_server(&Arc::new(own))?);
    }
    Ok(configs)
}

fn certified(
    certificate: &Option<TlsFile>,
    key: &Option<TlsFile>,
) -> Result<Option<Arc<CertifiedKey>>, String> {
    let (Some(certificate), Some(key)) = (certificate, key) else { return Ok(None) };
    let private = PrivateKeyDer::from_pem_slice(&key.bytes);
    let private = private.map_err(|_| key.error_message("it has no private key in PEM form"))?;
    match CertifiedKey::from_der(certificate.certificates()?, private, &provider()) {
        Ok(certified) => Ok(Some(Arc::new(certified))),
        Err(error) => {
            Err(key.error_message(format!("it does not fit {} ({error})", certificate.name)))
        }
    }
}

fn http_server(own: &Arc<CertifiedKey>) -> Result<Arc<ServerConfig>, String> {
    server(own, WebPkiClientVerifier::no_client_auth(), &HTTP_ALPNS)
}

fn server(
    own: &Arc<CertifiedKey>,
    verifier: Arc<dyn ClientCertVerifier>,
    alpns: &[&[u8]],
) -> Result<Arc<ServerConfig>, String> {
    let is_anonymous = !verifier.offer_client_auth();
    let builder = ServerConfig::builder_with_provider(provider());
    let builder = builder.with_safe_default_protocol_versions().map_err(failed)?;
    let own = Arc::new(SingleCertAndKey::from(own.clone()));
    let mut config = builder.with_client_cert_verifier(verifier).with_cert_resolver(own);
    config.alpn_protocols = alpns.iter().map(|name| name.to_vec()).collect();
    config.session_storage = Arc::new(NoServerSessionStorage {});
    // A session ticket saves the signature of the next handshake. It would also let an expired
    // certificate of a client live on, so only connections without one get a ticket.
    if is_anonymous {
        config.ticketer = ring::Ticketer::new().map_err(failed)?;
    }
    Ok(Arc::new(config))
}
