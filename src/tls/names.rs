//! Reads names and dates from a certificate. It does not verify the certificate.

use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;
use yasna::parse_der;

/// Start of the URI with which a certificate names a user.
pub(super) const USER_URI: &str = "quire:user/";

/// First byte of the field with the version. A certificate of version 1 lacks that field.
const VERSION_TAG: u8 = 0xA0;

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
    Terms::of(certificate).map(|terms| terms.until)
}

/// Issuer, subject and validity of a certificate. The names are in DER form, the times Unix times.
pub(super) struct Terms {
    pub issuer: Vec<u8>,
    pub subject: Vec<u8>,
    pub from: i64,
    pub until: i64,
}

impl Terms {
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Option<Terms> {
        let signed = fields(fields(certificate)?.first()?)?;
        let mut signed = signed.into_iter().skip_while(|it| it.first() == Some(&VERSION_TAG));
        // The serial number and the algorithm come first.
        let (issuer, validity, subject) = (signed.nth(2)?, signed.next()?, signed.next()?);
        let [from, until] = <[_; 2]>::try_from(fields(&validity)?).ok()?;
        Some(Terms { issuer, subject, from: unix_time(&from)?, until: unix_time(&until)? })
    }
}

fn fields(sequence: &[u8]) -> Option<Vec<Vec<u8>>> {
    parse_der(sequence, |it| it.collect_sequence_of(|field| field.read_der())).ok()
}

fn unix_time(time: &[u8]) -> Option<i64> {
    let short = parse_der(time, |it| Ok(it.read_utctime()?.datetime().unix_timestamp()));
    let long = || parse_der(time, |it| Ok(it.read_generalized_time()?.datetime().unix_timestamp()));
    short.or_else(|_| long()).ok()
}
