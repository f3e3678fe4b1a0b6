//! Cryptography and certificates for the connections to PostgreSQL and MySQL.

use rustls::RootCertStore;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::db::error::DbError;

#[allow(deprecated, reason = "the other provider takes minutes to build")]
pub(super) fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Reads the PEM file that the URL's option `option` names.
pub(super) fn read_pem(option: &str, path: &str) -> Result<Vec<u8>, DbError> {
    let bytes = std::fs::read(path).map_err(|why| bad_file(option, path, why))?;
    Ok(quire_base::text::decode_pem(&bytes).into_bytes())
}

pub(super) fn read_certificates(
    option: &str,
    path: &str,
) -> Result<Vec<CertificateDer<'static>>, DbError> {
    match CertificateDer::pem_slice_iter(&read_pem(option, path)?).collect::<Result<Vec<_>, _>>() {
        Ok(all) if all.is_empty() => Err(bad_file(option, path, "it has no certificate in PEM")),
        read => read.map_err(|why| bad_file(option, path, why)),
    }
}

pub(super) fn bad_file(option: &str, path: &str, why: impl std::fmt::Display) -> DbError {
    DbError::Refused(format!("cannot use the file {path:?} of {option}: {why}"))
}

/// Returns the system's root certificates that rustls can use. `SSL_CERT_FILE` replaces them.
pub(super) fn system_roots() -> Vec<CertificateDer<'static>> {
    let mut roots = rustls_native_certs::load_native_certs().certs;
    roots.retain(|root| RootCertStore::empty().add(root.clone()).is_ok());
    roots
}
