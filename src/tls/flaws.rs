//! Finds the reasons why clients or peers would refuse the certificates of a node's files: dates,
//! and a member's certificate that the members' CA does not accept.
//!
//! *Invariant*: a changed file is refused only if it is worse than the file in use. So a flaw that
//! every renewal has cannot keep an old certificate in use until it expires.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use x509_cert::TbsCertificate;
use x509_cert::time::{Time, Validity};

use super::configs::{TlsContents, TlsFile, provider};
use super::names;

/// Kind of a flaw, from the least severe to the most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FlawSeverity {
    /// An issuer in the chain is not valid. The other side may know a valid one.
    Issuer,
    /// This node would refuse its own certificate. Its peers may trust other CAs.
    Untrusted,
    NotValid,
}

struct Flaw {
    severity: FlawSeverity,
    text: String,
}

/// Fails if a file of `new` has a worse flaw than the same file of `present`.
pub(super) fn check(
    new: &TlsContents,
    present: &TlsContents,
    now: SystemTime,
) -> Result<(), String> {
    let is_worse = |(new, present): (Option<Flaw>, Option<Flaw>)| {
        new.filter(|new| Some(new.severity) > present.map(|it| it.severity))
    };
    let worse = find(new, now).into_iter().zip(find(present, now)).find_map(is_worse);
    worse.map_or(Ok(()), |flaw| Err(flaw.text))
}

pub(super) fn worst(contents: &TlsContents, now: SystemTime) -> Option<String> {
    find(contents, now).into_iter().flatten().max_by_key(|flaw| flaw.severity).map(|flaw| flaw.text)
}

/// Returns the flaw of each file with certificates.
fn find(contents: &TlsContents, now: SystemTime) -> [Option<Flaw>; 4] {
    let [_, cert, _, trusted_ca, peer_cert, _, peer_trusted_ca] = &contents.0;
    let now = UnixTime::since_unix_epoch(now.duration_since(UNIX_EPOCH).unwrap_or_default());
    let untrusted = || {
        let (own, trusted) = peer_cert.as_ref().zip(peer_trusted_ca.as_ref())?;
        let error = refusal(own, trusted, now)?;
        let why = format!("members with {} would refuse it ({error})", trusted.name);
        Some(Flaw { severity: FlawSeverity::Untrusted, text: own.error_message(why) })
    };
    [
        cert.as_ref().and_then(|file| in_chain(file, now)),
        trusted_ca.as_ref().and_then(|file| in_authorities(file, now)),
        peer_cert.as_ref().and_then(|file| in_chain(file, now)).or_else(untrusted),
        peer_trusted_ca.as_ref().and_then(|file| in_authorities(file, now)),
    ]
}

fn fields_in(file: &TlsFile) -> Vec<TbsCertificate> {
    file.certificates().unwrap_or_default().iter().map_while(names::fields).collect()
}

/// Says why a certificate is not valid at `now`. The text does not change while time passes.
fn why_invalid(certificate: &TbsCertificate, now: UnixTime) -> Option<String> {
    let Validity { not_before, not_after } = certificate.validity;
    let seconds = |time: Time| time.to_unix_duration().as_secs();
    let date = |time: Time| humantime::format_rfc3339_seconds(time.to_system_time());
    if now.as_secs() > seconds(not_after) {
        return Some(format!("expired at {}", date(not_after)));
    }
    let is_early = now.as_secs() < seconds(not_before);
    is_early.then(|| format!("is not valid before {}", date(not_before)))
}

/// Checks the first certificate, and then its issuers as far as the file has them.
fn in_chain(file: &TlsFile, now: UnixTime) -> Option<Flaw> {
    let chain = fields_in(file);
    let (mut last, others) = chain.split_first()?;
    if let Some(why) = why_invalid(last, now) {
        let text = file.error_message(format!("its certificate {why}"));
        return Some(Flaw { severity: FlawSeverity::NotValid, text });
    }
    for _ in others {
        let issuers = others.iter().filter(|other| other.subject == last.issuer);
        last = issuers.min_by_key(|issuer| why_invalid(issuer, now).is_some())?;
        if let Some(why) = why_invalid(last, now) {
            let text = file.error_message(format!("a CA in its chain {why}"));
            return Some(Flaw { severity: FlawSeverity::Issuer, text });
        }
    }
    None
}

/// Checks that one CA of the file is valid. A bundle of CAs often has some old ones too.
fn in_authorities(file: &TlsFile, now: UnixTime) -> Option<Flaw> {
    let all: Option<Vec<String>> = fields_in(file).iter().map(|it| why_invalid(it, now)).collect();
    let text = file.error_message(format!("it has no valid CA: one {}", all?.first()?));
    Some(Flaw { severity: FlawSeverity::NotValid, text })
}

/// Returns the error of a peer that trusts `trusted`. A member is both a client and a server.
fn refusal(own: &TlsFile, trusted: &TlsFile, now: UnixTime) -> Option<rustls::Error> {
    let (chain, mut roots) = (own.certificates().ok()?, RootCertStore::empty());
    trusted.add_to(&mut roots).ok()?;
    let ((first, others), roots) = (chain.split_first()?, Arc::new(roots));
    let of_clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider());
    if let Err(error) = of_clients.build().ok()?.verify_client_cert(first, others, now) {
        return Some(error);
    }
    let name = ServerName::try_from(names::host(first)?).ok()?;
    let of_servers = WebPkiServerVerifier::builder_with_provider(roots, provider()).build().ok()?;
    of_servers.verify_server_cert(first, others, &name, &[], now).err()
}

#[cfg(test)]
mod tests {
    use rcgen::{
        BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose,
        IsCa, KeyPair, date_time_ymd,
    };

    use super::super::{Tls, TlsFiles};

    type Authority = CertifiedIssuer<'static, KeyPair>;

    const VALID: (i32, i32) = (2000, 2200);
    const OLD: (i32, i32) = (2000, 2001);

    fn params(name: &str, (from, until): (i32, i32)) -> CertificateParams {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_before = date_time_ymd(from, 1, 1);
        params.not_after = date_time_ymd(until, 1, 1);
        params
    }

    fn authority(name: &str, years: (i32, i32)) -> Authority {
        let mut params = params(name, years);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
    }

    /// A node's files. All its certificates have one key.
    struct Machine {
        dir: tempfile::TempDir,
        key: KeyPair,
        root: Authority,
    }

    impl Machine {
        fn new() -> Machine {
            let (dir, key) = (tempfile::tempdir().unwrap(), KeyPair::generate().unwrap());
            let machine = Machine { dir, key, root: authority("root", VALID) };
            machine.write("key", &machine.key.serialize_pem());
            for name in ["cert", "peer_cert"] {
                machine.write(name, &machine.issue(&machine.root, VALID));
            }
            for name in ["trusted_ca", "peer_trusted_ca"] {
                machine.write(name, &machine.root.pem());
            }
            machine
        }

        fn issue(&self, by: &Authority, years: (i32, i32)) -> String {
            params("db1", years).signed_by(&self.key, by).unwrap().pem()
        }

        fn write(&self, name: &str, text: &str) {
            std::fs::write(self.dir.path().join(name), text).unwrap();
        }

        fn load(&self) -> Tls {
            let path = |name| Some(self.dir.path().join(name));
            let files = TlsFiles {
                secret: None,
                cert: path("cert"),
                key: path("key"),
                trusted_ca: path("trusted_ca"),
                peer_cert: path("peer_cert"),
                peer_key: path("key"),
                peer_trusted_ca: path("peer_trusted_ca"),
            };
            Tls::load(files, Vec::new(), true).unwrap()
        }
    }

    #[test]
    fn a_file_that_others_would_refuse_replaces_no_working_one() {
        let (machine, old) = (Machine::new(), authority("old", OLD));
        let (root, other) = (&machine.root, authority("other", VALID));
        let mut only_server = params("db1", VALID);
        only_server.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        let only_server = only_server.signed_by(&machine.key, root).unwrap().pem();
        let tls = machine.load();
        for (name, text, why) in [
            ("cert", machine.issue(root, OLD), "certificate expired at 2001-01-01T00:00:00Z"),
            ("cert", machine.issue(root, (2190, 2200)), "is not valid before 2190-01-01"),
            ("cert", machine.issue(&old, VALID) + &old.pem(), "a CA in its chain expired"),
            ("peer_cert", machine.issue(root, OLD), "its certificate expired"),
            ("peer_cert", machine.issue(&other, VALID), "would refuse it"),
            ("peer_cert", only_server, "would refuse it"),
            ("trusted_ca", old.pem(), "no valid CA"),
            ("peer_trusted_ca", other.pem(), "would refuse it"),
        ] {
            let before = std::fs::read_to_string(machine.dir.path().join(name)).unwrap();
            machine.write(name, &text);
            let error = tls.reload().unwrap_err();
            assert!(error.contains(why) && error.contains(&format!("{name}_file")), "{error}");
            assert_eq!(tls.reload(), Ok(false), "the error is reported once");
            assert!(tls.alarm().unwrap().contains(why));
            machine.write(name, &before);
            assert_eq!((tls.reload(), tls.alarm()), (Ok(false), None));
        }
    }

    #[test]
    fn an_old_ca_that_is_not_needed_is_no_flaw() {
        let (machine, old) = (Machine::new(), authority("old", OLD).pem());
        let (tls, root) = (machine.load(), machine.root.pem());
        let earlier_root = authority("root", OLD).pem();
        let chain = [machine.issue(&machine.root, VALID), old.clone(), earlier_root, root.clone()];
        machine.write("cert", &chain.concat());
        machine.write("trusted_ca", &(old + &root));
        assert_eq!((tls.reload(), tls.alarm()), (Ok(true), None));
    }

    #[test]
    fn a_flaw_in_use_is_an_alarm_and_blocks_no_better_file() {
        let (machine, old) = (Machine::new(), authority("old", OLD));
        machine.write("cert", &machine.issue(&machine.root, OLD));
        let tls = machine.load();
        assert_eq!(tls.reload(), Ok(false));
        assert!(tls.alarm().unwrap().contains("expired at 2001"));
        machine.write("peer_cert", &machine.issue(&machine.root, (2000, 2199)));
        assert_eq!(tls.reload(), Ok(true));
        machine.write("cert", &(machine.issue(&old, VALID) + &old.pem()));
        assert_eq!(tls.reload(), Ok(true));
        machine.write("cert", &machine.issue(&machine.root, VALID));
        assert_eq!((tls.reload(), tls.alarm()), (Ok(true), None));
    }
}
