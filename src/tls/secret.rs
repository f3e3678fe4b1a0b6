//! The cluster's secret, and the CA that every member derives from it.
//!
//! The secret's file has one or more lines. Each line gives a CA. All of them are trusted, and the
//! first signs. So a secret is replaced in three steps, without a pause in service.
//!
//! A line with [marks](super::marks) (invisible characters) gives two CAs, with and without them.
//! Both are trusted.
//!
//! *Invariant*: equal lines give equal CA certificates, on every machine and in every version.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quire_base::text::{is_invisible, tidy};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose, SanType, date_time_ymd,
};
use ring::{digest, hkdf};
use rustls::pki_types::CertificateDer;

use super::names::USER_URI;

/// First DNS name in the certificate of every member. No real host can have this name.
pub(super) const MEMBER_NAME: &str = "member.quire.invalid";

/// Shortest line of a secret.
const LINE_BYTES_MIN: usize = 32;

const GENERATED_BYTES: usize = 32;

pub(super) const MEMBER_VALID_FOR: Duration = Duration::from_secs(30 * 24 * 3600);

/// A certificate is valid from this long before it was issued, because clocks differ.
const BACKDATED: Duration = Duration::from_secs(3600);

/// The bytes before the seed in an Ed25519 key in PKCS #8 form (RFC 8410).
const PKCS8_HEAD: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

type Authority = CertifiedIssuer<'static, KeyPair>;

#[derive(Clone)]
pub struct Secret {
    /// Never empty.
    lines: std::sync::Arc<[SecretLine]>,
}

struct SecretLine {
    number: usize,
    /// The text from which `authority` is derived.
    text: String,
    authority: Authority,
    /// For a line with marks: the CA of its other form, with or without them.
    twin: Option<Authority>,
    /// True if `authority` is the CA with the marks.
    keeps_marks: bool,
}

/// A certificate and its key, both in PEM form.
pub struct IssuedCert {
    pub certificate: String,
    pub key: String,
}

/// Returns `bytes` random bytes of the system, as hexadecimal digits.
pub(crate) fn random_text(bytes: usize) -> String {
    let mut random = vec![0; bytes];
    rand::Rng::fill_bytes(&mut rand::rng(), &mut random);
    hex::encode(&random)
}

/// Returns the first half of a certificate's SHA-256, as hexadecimal digits.
pub(super) fn fingerprint(certificate: &[u8]) -> String {
    hex::encode(&digest::digest(&digest::SHA256, certificate).as_ref()[..16])
}

impl Secret {
    /// Returns the content of a new secret's file.
    pub fn generate() -> String {
        random_text(GENERATED_BYTES) + "\n"
    }

    /// Parses the content of a secret's file.
    pub fn parse(text: &str) -> Result<Secret, String> {
        Secret::read(text.as_bytes(), &[])
    }

    /// Reads a secret's file. A line keeps its marks if `kept` has the fingerprint of their CA.
    pub(crate) fn read(bytes: &[u8], kept: &[String]) -> Result<Secret, String> {
        let marked = str::from_utf8(bytes).ok().and_then(|text| split(text).ok());
        let text = quire_base::text::decode(bytes).map_err(|error| error.to_string())?;
        let clean = split(&tidy(&text).replace(is_invisible, ""));
        // A cluster may run with a line that is valid only with its marks.
        let clean = clean.or_else(|why| marked.clone().ok_or(why))?;
        let mut marked = marked.into_iter().flatten().map(|(_, text)| text);
        let line = |(number, text)| SecretLine::new(number, text, marked.next(), kept);
        let lines: Result<_, _> = clean.into_iter().map(line).collect();
        Ok(Secret { lines: lines.map_err(|error| format!("cannot make a CA: {error}"))? })
    }

    /// Returns the secret's only line. `None` while the secret is being replaced.
    pub(crate) fn only_line(&self) -> Option<&str> {
        (self.lines.len() == 1).then(|| &*self.lines[0].text)
    }

    /// Returns the certificates that clients must trust, in PEM form. A CA with marks comes with
    /// the one without, which signs once the marks are removed.
    pub fn authorities_pem(&self) -> String {
        let next = self.lines.iter().filter(|line| line.keeps_marks).flat_map(|line| &line.twin);
        self.lines.iter().map(|line| &line.authority).chain(next).map(Authority::pem).collect()
    }

    /// Returns the CA that signs.
    pub(super) fn signer(&self) -> &Authority {
        &self.lines[0].authority
    }

    /// Derives the seed of another key from the line that signs.
    pub(super) fn seed(&self, purpose: &str) -> Result<[u8; 32], rcgen::Error> {
        derive_seed(&self.lines[0].text, purpose)
    }

    pub(super) fn authorities(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        self.lines.iter().map(|line| line.authority.der())
    }

    pub(super) fn trusted(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        self.authorities().chain(self.lines.iter().flat_map(|line| &line.twin).map(Authority::der))
    }

    /// Returns the fingerprints of the CAs with marks.
    pub(super) fn marked(&self) -> Vec<String> {
        let marked = self.lines.iter().filter_map(|line| match line.keeps_marks {
            true => Some(&line.authority),
            false => line.twin.as_ref(),
        });
        marked.map(|authority| fingerprint(authority.der())).collect()
    }

    /// Describes each line that `quire cert secret` would not write, without showing the line.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let warning =
            |line: &SecretLine| Some(format!("line {} {}", line.number, line.format_warning()?));
        self.lines.iter().filter_map(warning).collect()
    }

    /// Returns the fingerprint of each CA. The first CA signs.
    pub(crate) fn fingerprints(&self) -> Vec<String> {
        self.authorities().map(|certificate| fingerprint(certificate)).collect()
    }

    /// Issues a member's certificate, for its peers and its clients. `names` are its hosts.
    pub(super) fn issue_member(&self, names: &[String]) -> Result<IssuedCert, String> {
        let names = [&[MEMBER_NAME.to_owned()], names].concat();
        let mut params = CertificateParams::new(names).map_err(|error| error.to_string())?;
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        self.issue(params, "quire member", MEMBER_VALID_FOR)
    }

    /// Issues a client certificate for the user `name`.
    pub fn issue_user(&self, name: &str, valid_for: Duration) -> Result<IssuedCert, String> {
        let uri = format!("{USER_URI}{name}").try_into().map_err(|_| "the name is not ASCII")?;
        let mut params = CertificateParams::default();
        params.subject_alt_names.push(SanType::URI(uri));
        self.issue(params, name, valid_for)
    }

    fn issue(
        &self,
        mut params: CertificateParams,
        name: &str,
        valid_for: Duration,
    ) -> Result<IssuedCert, String> {
        complete_leaf(&mut params, name, valid_for);
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        let issued = KeyPair::generate().and_then(|key| {
            let SecretLine { authority, twin, .. } = &self.lines[0];
            let mut certificate = params.signed_by(&key, authority)?.pem();
            if let Some(twin) = twin {
                // The twin cross-signs the signing CA, for nodes that trust only the twin.
                let signer = authority.key();
                certificate += &authority_params(signer).signed_by(signer, twin)?.pem();
            }
            Ok(IssuedCert { certificate, key: key.serialize_pem() })
        });
        issued.map_err(|error| format!("cannot issue a certificate: {error}"))
    }
}

impl SecretLine {
    fn new(
        number: usize,
        text: String,
        marked: Option<String>,
        kept: &[String],
    ) -> Result<SecretLine, rcgen::Error> {
        let clean = derive(&text)?;
        let Some(marked) = marked.filter(|marked| *marked != text) else {
            return Ok(SecretLine {
                number,
                text,
                authority: clean,
                twin: None,
                keeps_marks: false,
            });
        };
        let with_marks = derive(&marked)?;
        let keeps_marks = kept.contains(&fingerprint(with_marks.der()));
        let (text, authority, twin) =
            if keeps_marks { (marked, with_marks, clean) } else { (text, clean, with_marks) };
        Ok(SecretLine { number, text, authority, twin: Some(twin), keeps_marks })
    }

    fn format_warning(&self) -> Option<&'static str> {
        let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        Some(if self.keeps_marks {
            "has an invisible character, which is part of this cluster's CA: see \
             docs/compatibility.md before you remove it"
        } else if self.text.len() != 2 * GENERATED_BYTES || !self.text.bytes().all(is_digit) {
            "is not the 64 digits (0-9, a-f) that `quire cert secret` writes: quotes, a prefix, a \
             cut or a line break give another CA"
        } else if self.twin.is_some() {
            "has an invisible character, which is ignored unless version 0.14 founded the cluster \
             with it: see docs/security.md"
        } else {
            return None;
        })
    }
}

/// Returns the lines that are not empty, with their numbers.
fn split(text: &str) -> Result<Vec<(usize, String)>, String> {
    let lines = (1..).zip(text.lines().map(|line| line.trim().to_owned()));
    let lines: Vec<_> = lines.filter(|(_, line)| !line.is_empty()).collect();
    // A comment would become a CA that everyone can guess.
    let is_prose = |line: &str| line.starts_with('#') || line.contains(char::is_whitespace);
    let number = match lines.iter().find(|(_, it)| it.len() < LINE_BYTES_MIN || is_prose(it)) {
        Some((number, _)) => *number,
        None if lines.is_empty() => 1,
        None => return Ok(lines),
    };
    Err(format!(
        "line {number}: each line of a secret needs {LINE_BYTES_MIN} or more random characters, \
         without blanks or comments: make one with `quire cert secret FILE`"
    ))
}

fn named(name: &str) -> DistinguishedName {
    let mut named = DistinguishedName::new();
    named.push(DnType::CommonName, name);
    named
}

/// Sets the fields that all leaf certificates share.
pub(super) fn complete_leaf(params: &mut CertificateParams, name: &str, valid_for: Duration) {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now = date_time_ymd(1970, 1, 1) + since_1970;
    (params.not_before, params.not_after) = (now - BACKDATED, now + valid_for);
    params.distinguished_name = named(name);
    params.key_usages.push(KeyUsagePurpose::DigitalSignature);
    params.use_authority_key_identifier_extension = true;
    params.is_ca = IsCa::ExplicitNoCa;
}

fn derive_seed(line: &str, purpose: &str) -> Result<[u8; 32], rcgen::Error> {
    let mut seed = [0; 32];
    let info = [purpose.as_bytes()];
    let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, b"quire").extract(line.as_bytes());
    let expanded = extracted.expand(&info, hkdf::HKDF_SHA256);
    expanded.and_then(|it| it.fill(&mut seed)).map_err(|_| rcgen::Error::RingUnspecified)?;
    Ok(seed)
}

fn derive(line: &str) -> Result<Authority, rcgen::Error> {
    let seed = derive_seed(line, "cluster ca 1")?;
    let key = [PKCS8_HEAD, &seed].concat().into();
    let key = KeyPair::from_pkcs8_der_and_sign_algo(&key, &rcgen::PKCS_ED25519)?;
    CertifiedIssuer::self_signed(authority_params(&key), key)
}

pub(super) fn authority_params(key: &KeyPair) -> CertificateParams {
    let mut params = CertificateParams::default();
    // Two CAs with one name would confuse clients during a change of the secret.
    params.distinguished_name = named(&format!("quire {}", fingerprint(key.public_key_raw())));
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2200, 1, 1));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::pem::PemObject as _;

    use super::super::names;
    use super::*;

    /// Clients keep the CA's certificate in files. A new version must derive the same one.
    #[test]
    fn a_secret_always_gives_the_same_ca() {
        let secret = Secret::parse(&format!(" {}\n\n{}", "a".repeat(32), "b".repeat(32))).unwrap();
        assert_eq!(
            secret.fingerprints(),
            ["144772ebdfdf13b158c20ca8390503ea", "d331da10a5a3507ec27f03d726c1d692"]
        );
        assert!(Secret::parse("# The secret of our cluster, in production").is_err());
        assert!(Secret::parse("short").is_err() && Secret::parse("\n").is_err());
    }

    #[test]
    fn certificates_carry_their_names_and_end() {
        let secret = Secret::parse(&Secret::generate()).unwrap();
        let der =
            |it: IssuedCert| CertificateDer::from_pem_slice(it.certificate.as_bytes()).unwrap();
        let member = der(secret.issue_member(&["db1".into(), "::1".into()]).unwrap());
        assert_eq!(
            (names::host(&member).unwrap(), names::user(&member)),
            (MEMBER_NAME.into(), None)
        );
        // From 2050 on, a certificate has another form of time.
        for years in [1, 40] {
            let valid_for = Duration::from_secs(years * 365 * 24 * 3600);
            let user = der(secret.issue_user("ada", valid_for).unwrap());
            assert_eq!((names::host(&user), names::user(&user).unwrap()), (None, "ada".into()));
            let end = UNIX_EPOCH + Duration::from_secs(names::expiry(&user).unwrap() as u64);
            assert!((SystemTime::now() + valid_for).duration_since(end).unwrap() < BACKDATED);
        }
    }
}
