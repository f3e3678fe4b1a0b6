//! A second CA from the secret, for browsers, which cannot check the cluster's Ed25519 signatures.
//!
//! Members know only this CA's key. Its root certificate is made for whoever imports it, and is
//! limited to the hosts that they name. See docs/decisions/0082-a-ca-for-browsers.md.
//!
//! *Invariant*: nothing that this CA signs is accepted as a member or as a user.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use ipnet::IpNet;
use p256::elliptic_curve::sec1::ToSec1Point as _;
use rcgen::{
    CertificateParams, CidrSubnet, ExtendedKeyUsagePurpose, GeneralSubtree, Issuer, KeyPair,
    NameConstraints,
};
use rustls::pki_types::DnsName;

use super::secret::{
    IssuedCert, MEMBER_NAME, MEMBER_VALID_FOR, Secret, authority_params, complete_leaf,
};

/// The bytes before the private and the public part of a P-256 key in PKCS #8 form (RFC 5915).
const PKCS8_BEFORE_PRIVATE: &[u8] = b"\x30\x81\x87\x02\x01\x00\x30\x13\
    \x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\
    \x04\x6d\x30\x6b\x02\x01\x01\x04\x20";
const PKCS8_BEFORE_PUBLIC: &[u8] = b"\xa1\x44\x03\x42\x00";

/// Hosts for which a browser shall trust the CA.
#[derive(Clone, Debug)]
pub(crate) enum Hosts {
    /// This name, and all names below it.
    Domain(String),
    Network(IpNet),
}

impl FromStr for Hosts {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Hosts, &'static str> {
        if let Ok(address) = text.parse::<IpAddr>() {
            return Ok(Hosts::Network(address.into()));
        }
        if let Ok(network) = text.parse::<IpNet>() {
            return Ok(Hosts::Network(network.trunc()));
        }
        match DnsName::try_from(text) {
            Ok(_) => Ok(Hosts::Domain(normal_name(text))),
            Err(_) => Err("write a host or a domain without a port or `*`, an IP address, or a \
                           network such as 10.0.0.0/24"),
        }
    }
}

impl fmt::Display for Hosts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Hosts::Domain(name) => write!(formatter, "{name}, *.{name}"),
            Hosts::Network(network) => network.fmt(formatter),
        }
    }
}

impl Hosts {
    fn subtree(&self) -> GeneralSubtree {
        match self {
            Hosts::Domain(name) => GeneralSubtree::DnsName(name.clone()),
            Hosts::Network(network) => subnet(network.addr(), network.prefix_len()),
        }
    }
}

fn subnet(address: IpAddr, prefix: u8) -> GeneralSubtree {
    GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(address, prefix))
}

/// Returns a DNS name in lower case, and without a final dot.
pub(super) fn normal_name(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}

pub(crate) struct BrowserAuthority {
    params: CertificateParams,
    key: KeyPair,
    /// This CA's certificate, cross-signed by the cluster's CA, in PEM form. Some clients that
    /// trust the cluster's CA look like browsers in a handshake.
    cross_certificate: String,
}

impl BrowserAuthority {
    /// Derives the CA from the line of the secret that signs.
    pub(crate) fn of(secret: &Secret) -> Result<BrowserAuthority, String> {
        let key = derive_key(secret).map_err(failed)?;

        // The cluster's CA has a path length of 0, so it can certify only a CA of its own name.
        let mut params = authority_params(secret.signer().key());
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];

        let mut cross = params.clone();
        cross.use_authority_key_identifier_extension = true;
        cross.name_constraints = Some(NameConstraints {
            permitted_subtrees: Vec::new(),
            excluded_subtrees: vec![GeneralSubtree::DnsName(MEMBER_NAME.to_owned())],
        });
        let cross_certificate = cross.signed_by(&key, secret.signer()).map_err(failed)?.pem();
        Ok(BrowserAuthority { params, key, cross_certificate })
    }

    /// Makes a root certificate that is valid only for `hosts` and loopback, in PEM form.
    pub(crate) fn root_pem(&self, hosts: &[Hosts]) -> Result<String, String> {
        // A name type (DNS, IP) without an entry would be unrestricted, so each gets loopback.
        let mut permitted_subtrees = vec![
            GeneralSubtree::DnsName("localhost".to_owned()),
            subnet(Ipv4Addr::new(127, 0, 0, 0).into(), 8),
            subnet(Ipv6Addr::LOCALHOST.into(), 128),
        ];
        permitted_subtrees.extend(hosts.iter().map(Hosts::subtree));
        let mut params = self.params.clone();
        params.name_constraints =
            Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });

        // No two ECDSA signatures are equal, and NSS refuses a second certificate with the issuer
        // and the serial number of one that it knows.
        params.serial_number = Some(rand::random::<[u8; 16]>().to_vec().into());
        Ok(params.self_signed(&self.key).map_err(failed)?.pem())
    }

    /// Issues a server's certificate. Its serial number comes from its new key.
    pub(super) fn issue(&self, names: &[String]) -> Result<IssuedCert, String> {
        let mut params = CertificateParams::new(names).map_err(failed)?;
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        self.sign(params).map_err(failed)
    }

    fn sign(&self, mut params: CertificateParams) -> Result<IssuedCert, rcgen::Error> {
        complete_leaf(&mut params, "quire member", MEMBER_VALID_FOR);
        let key = KeyPair::generate()?;
        let leaf = params.signed_by(&key, &Issuer::from_params(&self.params, &self.key))?;
        Ok(IssuedCert {
            certificate: leaf.pem() + &self.cross_certificate,
            key: key.serialize_pem(),
        })
    }
}

fn derive_key(secret: &Secret) -> Result<KeyPair, rcgen::Error> {
    // One seed in four billion exceeds the curve's order, so retry.
    for attempt in 1..=8 {
        let seed = secret.seed(&format!("browser ca {attempt}"))?;
        let Ok(private) = p256::SecretKey::from_slice(&seed) else { continue };

        // ring signs, but cannot compute the public key.
        let public = private.public_key().to_sec1_point(false);
        let key = [PKCS8_BEFORE_PRIVATE, &seed, PKCS8_BEFORE_PUBLIC, public.as_bytes()].concat();
        return KeyPair::from_pkcs8_der_and_sign_algo(&key.into(), &rcgen::PKCS_ECDSA_P256_SHA256);
    }
    Err(rcgen::Error::CouldNotParseKeyPair)
}

fn failed(error: rcgen::Error) -> String {
    format!("cannot make a certificate for browsers: {error}")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::RootCertStore;
    use rustls::client::WebPkiServerVerifier;
    use rustls::client::danger::ServerCertVerifier as _;
    use rustls::pki_types::pem::PemObject as _;
    use rustls::pki_types::{CertificateDer, UnixTime};
    use rustls::server::WebPkiClientVerifier;

    use super::super::configs::provider;
    use super::super::secret::fingerprint;
    use super::*;

    fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
        CertificateDer::pem_slice_iter(pem.as_bytes()).map(Result::unwrap).collect()
    }

    fn roots(pem: &str) -> Arc<RootCertStore> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(pem));
        Arc::new(roots)
    }

    fn can_serve(authority: &BrowserAuthority, root: &str, host: &str) -> bool {
        let chain = certificates(&authority.issue(&[host.to_owned()]).unwrap().certificate);
        let verifier = WebPkiServerVerifier::builder_with_provider(roots(root), provider());
        let verifier = verifier.build().unwrap();
        let host = host.try_into().unwrap();
        verifier.verify_server_cert(&chain[0], &chain[1..], &host, &[], UnixTime::now()).is_ok()
    }

    /// Browsers keep the CA for years. Invisible characters count as for the cluster's CA.
    #[test]
    fn a_secret_always_gives_the_same_key() {
        let key_of = |text: &str, kept: &[String]| {
            let secret = Secret::read(text.as_bytes(), kept).unwrap();
            fingerprint(derive_key(&secret).unwrap().public_key_raw())
        };
        let line = "a".repeat(32);
        let marked = format!("\u{feff}{line}");
        let expected = "9f62f402a668835c8dd358bfa8c55033";
        assert_eq!(key_of(&line, &[]), expected);
        assert_eq!(key_of(&format!("{line}\n{}", Secret::generate()), &[]), expected);
        assert_eq!(key_of(&marked, &[]), expected);
        assert_ne!(key_of(&marked, &Secret::parse(&marked).unwrap().marked()), expected);
    }

    /// Whoever has the secret must not be able to pose as any site to the team's browsers.
    #[test]
    fn a_root_is_valid_only_for_its_hosts() {
        let authority = BrowserAuthority::of(&Secret::parse(&Secret::generate()).unwrap()).unwrap();
        let hosts = ["db1", "DB.Example.org.", "10.1.2.3/24"].map(|text| text.parse().unwrap());
        let root = authority.root_pem(&hosts).unwrap();
        let only_loopback = authority.root_pem(&[]).unwrap();
        for host in ["db1", "new.db.example.org", "10.1.2.200"] {
            assert!(can_serve(&authority, &root, host), "{host}");
            assert!(!can_serve(&authority, &only_loopback, host), "{host}");
        }
        for host in ["db2", "example.org", "mydb.example.org", "10.1.3.1", "2001:db8::1"] {
            assert!(!can_serve(&authority, &root, host), "{host}");
        }
        for wrong in ["", ".", "*.example.org", "db1:9001", "https://db1", "10.0.0.0/33", "10.1"] {
            assert!(wrong.parse::<Hosts>().is_err(), "{wrong}");
        }
    }

    /// The cluster's CA certifies this CA, and members trust the cluster's CA.
    #[test]
    fn its_certificates_admit_no_member_and_no_user() {
        let secret = Secret::parse(&Secret::generate()).unwrap();
        let authority = BrowserAuthority::of(&secret).unwrap();
        let root = secret.authorities_pem();
        assert!(can_serve(&authority, &root, "db1"));
        assert!(!can_serve(&authority, &root, MEMBER_NAME));

        let verifier = WebPkiClientVerifier::builder_with_provider(roots(&root), provider());
        let verifier = verifier.build().unwrap();
        let admits = |issued: IssuedCert| {
            let chain = certificates(&issued.certificate);
            verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now()).is_ok()
        };
        let mut client = CertificateParams::new(["db1".to_owned()]).unwrap();
        client.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        assert!(!admits(authority.sign(client).unwrap()));
        assert!(admits(secret.issue_member(&[]).unwrap()));
    }
}
