//! Reads names and the expiry from a certificate. It does not verify the certificate.

use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;
use yasna::parse_der;

/// Start of the URI with which a certificate names a user.
pub(super) const USER_URI: &str = "quire:user/";

/// Place of the validity among the signed fields of an X.509 certificate of version 3.
const VALIDITY_AT: usize = 4;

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
    let field = |sequence: &[u8], at: usize| {
        let fields = parse_der(sequence, |it| it.collect_sequence_of(|field| field.read_der()));
        fields.ok()?.into_iter().nth(at)
    };
    let end = field(&field(&field(certificate, 0)?, VALIDITY_AT)?, 1)?;
    let short = parse_der(&end, |it| Ok(it.read_utctime()?.datetime().unix_timestamp()));
    let long = || parse_der(&end, |it| Ok(it.read_generalized_time()?.datetime().unix_timestamp()));
    short.or_else(|_| long()).ok()
}
