//! TLS for a URL of PostgreSQL. The options mean what they mean in libpq.
//!
//! *Invariant*: in each mode, the server proves that it has the key of its certificate. Channel
//! binding relies on that.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use tokio_postgres_rustls::MakeRustlsConnect;
use x509_cert::Certificate;
use x509_cert::der::{Decode as _, Encode as _};

use super::tls::{bad_file, provider, read_certificates, read_pem, system_roots};
use crate::db::error::DbError;

/// Makes a connector from the values of `sslmode`, `sslrootcert`, `sslcert` and `sslkey`.
pub(super) fn connector(
    mode: &str,
    roots: Option<String>,
    certificate: Option<String>,
    key: Option<String>,
) -> Result<MakeRustlsConnect, DbError> {
    let refuse = |text: &str| Err(DbError::Refused(text.to_owned()));
    let checks_name = mode == "verify-full";
    let roots = match roots.as_deref() {
        None | Some("system") if checks_name => Some(system_roots()),
        // A public authority signs for any server, so its signature alone proves nothing.
        Some("system") => return refuse("sslrootcert=system needs sslmode=verify-full"),
        None if mode == "verify-ca" => return refuse("sslmode=verify-ca needs sslrootcert=FILE"),
        None => None,
        Some(path) => Some(read_certificates("sslrootcert", path)?),
    };
    let roots = roots.map(|roots| {
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(roots);
        store
    });
    let provider = Arc::new(provider());
    let algorithms = provider.signature_verification_algorithms;
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|why| DbError::Refused(why.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier { roots, checks_name, algorithms }));
    let mut config = match (certificate, key) {
        (None, None) => builder.with_no_client_auth(),
        (Some(certificate), Some(path)) => {
            let chain = read_certificates("sslcert", &certificate)?;
            let key = PrivateKeyDer::from_pem_slice(&read_pem("sslkey", &path)?)
                .map_err(|why| bad_file("sslkey", &path, why))?;
            builder
                .with_client_auth_cert(chain, key)
                .map_err(|why| bad_file("sslkey", &path, why))?
        }
        _ => return refuse("sslcert and sslkey need each other"),
    };
    // A server demands this with `sslnegotiation=direct`.
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    Ok(MakeRustlsConnect::new(config))
}

#[derive(Debug)]
struct Verifier {
    /// Trusted authorities. `None` accepts each certificate.
    roots: Option<RootCertStore>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(roots) = &self.roots {
            let (parsed, algorithms) = (ParsedCertificate::try_from(certificate)?, self.algorithms);
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, chain, now, algorithms.all)?;
            if self.checks_name {
                verify_server_name(&parsed, name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // rustls cannot parse a certificate of version 1, which `openssl x509 -req` makes.
        let key = Certificate::from_der(certificate)
            .and_then(|parsed| parsed.tbs_certificate.subject_public_key_info.to_der())
            .map_err(|_| CertificateError::BadEncoding)?;
        verify_tls13_signature_with_raw_key(message, &key.into(), signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
