//! The call with which an invited node gets the cluster's secret: one line of JSON in each
//! direction.
//!
//! An invitation is `qi_ID_SECRET_CA`. `CA` is the fingerprint of the cluster's CA.
//!
//! *Invariant*: the invited node sends its invitation only to a member certified by that CA.

use std::io;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio_rustls::TlsConnector;

use quire_client::{Dial, Stream};

use super::configs::{ALPN_JOIN, provider};
use super::secret::{MEMBER_NAME, fingerprint};

/// Lengths of the parts of an invitation.
pub(crate) const INVITATION_PARTS: [usize; 4] = [2, 8, 64, 32];

const LINE_BYTES_MAX: u64 = 16 << 10;

#[derive(Serialize, Deserialize)]
pub(crate) struct JoinRequest {
    pub invitation: String,
    /// Random id of the requesting process. Only this process may use the invitation again.
    pub run: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum JoinReply {
    Secret(String),
    /// Ask the leader at this address. The address is empty while there is no leader.
    AskLeader(String),
    Refused(String),
}

/// Asks the member at `address` for the secret. The caller limits the time.
pub(crate) async fn request_secret(
    dialer: &dyn Dial,
    address: &str,
    request: &JoinRequest,
) -> io::Result<JoinReply> {
    let authority = request.invitation.rsplit('_').next().unwrap_or_default().to_owned();
    let config = ClientConfig::builder_with_provider(provider());
    let config = config.with_protocol_versions(&[&rustls::version::TLS13]);
    let config = config.map_err(io::Error::other)?.dangerous();
    let mut config = config
        .with_custom_certificate_verifier(Arc::new(PinnedCaVerifier(authority)))
        .with_no_client_auth();
    config.alpn_protocols = vec![ALPN_JOIN.to_vec()];
    let name = ServerName::try_from(MEMBER_NAME).map_err(io::Error::other)?;
    let plain = dialer.dial(address).await?;
    let mut stream = TlsConnector::from(Arc::new(config)).connect(name, plain).await?;
    write_line(&mut stream, request).await?;
    read_line(&mut stream).await
}

pub(crate) async fn write_line(stream: &mut dyn Stream, line: &impl Serialize) -> io::Result<()> {
    stream.write_all((serde_json::to_string(line)? + "\n").as_bytes()).await?;
    stream.flush().await
}

pub(crate) async fn read_line<T: DeserializeOwned>(stream: &mut dyn Stream) -> io::Result<T> {
    let mut line = String::new();
    BufReader::new(stream.take(LINE_BYTES_MAX)).read_line(&mut line).await?;
    Ok(serde_json::from_str(&line)?)
}

/// Accepts a member that sends the CA with this fingerprint, and a certificate of that CA.
#[derive(Debug)]
struct PinnedCaVerifier(String);

impl ServerCertVerifier for PinnedCaVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let mut roots = RootCertStore::empty();
        let pinned = others.iter().filter(|other| fingerprint(other) == self.0);
        roots.add_parsable_certificates(pinned.cloned());
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider());
        let other =
            |_| Error::General("the invitation is for another cluster or secret".to_owned());
        verifier.build().map_err(other)?.verify_server_cert(certificate, &[], name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("members speak only TLS 1.3".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = provider().signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signed, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}
