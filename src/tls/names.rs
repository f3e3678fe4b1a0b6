//! Reads names and dates from a certificate. It does not verify the certificate.

use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;
use x509_cert::der::Decode as _;
use x509_cert::{Certificate, TbsCertificate};

/// Start of the URI with which a certificate names a user.
pub(super) const USER_URI: &str = "quire:user/";

pub(super) fn user(certificate: &CertificateDer<'_>) -> Option<String> {
    let parsed = EndEntityCert::try_from(certificate).ok()?;
    parsed.valid_uri_names().find_map(|uri| uri.strip_prefix(USER_URI)).map(str::to_owned)
}

/// Returns the first DNS name.
pub(super) fn host(certificate: &CertificateDer<'_>) -> Option<String> {
    let parsed = EndEntityCert::try_from(certificate).ok()?;
    parsed.valid_dns_names().next().map(str::to_ascii_lowercase)
}

/// Returns the Unix time at which the certificate expires.
pub(super) fn expiry(certificate: &CertificateDer<'_>) -> Option<i64> {
    let end = fields(certificate)?.validity.not_after;
    Some(end.to_unix_duration().as_secs().cast_signed())
}

/// Returns the signed part of a certificate, which has its issuer, subject and validity.
pub(super) fn fields(certificate: &CertificateDer<'_>) -> Option<TbsCertificate> {
    Some(Certificate::from_der(certificate).ok()?.tbs_certificate)
}
