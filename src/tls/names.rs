//! Reads names and dates from a certificate. It does not verify the certificate.

use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;
use x509_cert::Certificate;
use x509_cert::der::Decode as _;
use x509_cert::name::Name;
use x509_cert::time::Time;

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

/// Returns the Unix time at which the certificate ends.
pub(super) fn expiry(certificate: &CertificateDer<'_>) -> Option<i64> {
    CertificateFields::of(certificate).map(|terms| terms.until)
}

/// Issuer, subject and validity of a certificate. The times are Unix times.
pub(super) struct CertificateFields {
    pub issuer: Name,
    pub subject: Name,
    pub from: i64,
    pub until: i64,
}

impl CertificateFields {
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Option<CertificateFields> {
        let signed = Certificate::from_der(certificate).ok()?.tbs_certificate;
        let unix_time = |time: Time| time.to_unix_duration().as_secs().cast_signed();
        Some(CertificateFields {
            issuer: signed.issuer,
            subject: signed.subject,
            from: unix_time(signed.validity.not_before),
            until: unix_time(signed.validity.not_after),
        })
    }
}
