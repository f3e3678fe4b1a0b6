//! Browsers trust a secure cluster after one import, and no other client notices.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::printed;
use cluster_tests::{Options, PATIENCE, wait_for};
use quire::internal::tls::Secret;
use quire_client::{Dial, TlsDial};
use rustls::SignatureScheme;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::certificates::restart;
use super::{Secure, quire};

/// What a client says about itself in its handshake.
#[derive(Clone, Copy, PartialEq)]
enum Client {
    Browser,
    Http,
    Driver,
}

impl Client {
    // The node uses the same provider: see docs/decisions/0039.
    #[allow(deprecated)]
    async fn trusts(self, authority: &str, address: &str) -> Result<bool> {
        let mut provider = rustls::crypto::ring::default_provider();
        if self == Client::Browser {
            let mut offered = provider.signature_verification_algorithms.mapping.to_vec();
            offered.retain(|(scheme, _)| *scheme != SignatureScheme::ED25519);
            provider.signature_verification_algorithms.mapping = offered.leak();
        }
        let mut roots = rustls::RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(authority.as_bytes())?)?;
        let mut config = rustls::ClientConfig::builder_with_provider(provider.into())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        if self != Client::Driver {
            config.alpn_protocols = vec![b"http/1.1".to_vec()];
        }

        match TlsDial::from(Arc::new(config)).dial(address).await {
            Ok(_) => Ok(true),
            Err(error) if error.to_string().contains("invalid peer certificate") => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

fn browser_ca(secret_file: &str, hosts: &str) -> Result<String> {
    quire(&format!("cert ca --browser --secret-file {secret_file} --host {hosts}"))
}

/// An operator imports the CA once. Later a member restarts, and another joins, with a name that
/// the CA does not cover. Only a new secret needs a new import.
#[tokio::test(flavor = "multi_thread")]
async fn one_import_serves_all_members_until_the_secret_changes() -> Result<()> {
    let mut secure = Secure::start(Options::new(1)).await?;
    let imported = browser_ca(&secure.file("secret"), "db1")?;
    restart(&mut secure.cluster, 1).await?;
    secure.cluster.set("extra_names", "balancer.test");
    secure.cluster.grow()?;
    secure.cluster.wait_for_roles("VS").await?;

    for address in secure.cluster.addresses() {
        for address in [address.replace("127.0.0.1", "localhost"), address] {
            ensure!(Client::Browser.trusts(&imported, &address).await?, "{address}");
            // A program may look like a browser, and trust the cluster's CA.
            for client in [Client::Browser, Client::Http, Client::Driver] {
                ensure!(client.trusts(&secure.secret.authorities_pem(), &address).await?);
            }
        }
    }

    let new = Secret::generate();
    std::fs::write(secure.file("new"), &new)?;
    let next = browser_ca(&secure.file("new"), "db1")?;
    std::fs::write(secure.file("secret"), new + &std::fs::read_to_string(secure.file("secret"))?)?;
    secure.cluster.reload(1)?;
    let address = secure.cluster.address(1);
    let signs = async || Ok(Client::Browser.trusts(&next, address).await?.then_some(()));
    wait_for("the new secret to sign", signs).await?;
    ensure!(!Client::Browser.trusts(&imported, address).await?);
    Ok(())
}

/// An operator sets `cert_file` for the console, and clients with `ca.pem` must still connect. In
/// other clusters, the clients trust only the CA of that file.
#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_for_browsers_breaks_no_other_client() -> Result<()> {
    let mut secure = Secure::start(Options::new(1)).await?;
    let address = secure.cluster.address(1).to_owned();
    let company = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    let certificate = company.cert.pem();
    let key = company.signing_key.serialize_pem();
    for (setting, content) in [("cert_file", &certificate), ("key_file", &key)] {
        let file = secure.file(setting);
        std::fs::write(&file, content)?;
        secure.cluster.set(setting, &file);
    }
    restart(&mut secure.cluster, 1).await?;
    for client in [Client::Browser, Client::Http, Client::Driver] {
        ensure!(client.trusts(&certificate, &address).await?);
    }

    secure.cluster.set("cert_only_for_browsers", "true");
    restart(&mut secure.cluster, 1).await?;
    ensure!(Client::Browser.trusts(&certificate, &address).await?);
    for client in [Client::Http, Client::Driver] {
        ensure!(client.trusts(&secure.secret.authorities_pem(), &address).await?);
    }
    Ok(())
}

/// The cluster's CA has a path length of 0. OpenSSL enforces that, and rustls does not.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn openssl_accepts_the_chain_for_browsers_with_the_ca_of_the_cluster() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    let mut openssl = Command::new("openssl");
    openssl.args(["s_client", "-connect", secure.cluster.address(1), "-alpn", "http/1.1"]);
    openssl.args(["-sigalgs", "ECDSA+SHA256:ECDSA+SHA384", "-CAfile", &secure.file("ca.pem")]);
    openssl.args(["-verify_return_error", "-x509_strict", "-verify_ip", "127.0.0.1"]);
    let output = openssl.stdin(Stdio::null()).output()?;
    cluster_tests::commands::warned(&output, "depth=2")
}

/// Returns the page as Chromium shows it, or its errors. Only names below `test` resolve.
async fn open_in_chromium(home: &Path, url: &str) -> Result<String> {
    let mut chromium = tokio::process::Command::new("chromium");
    chromium.args(["--headless", "--disable-gpu", "--disable-quic", "--no-first-run"]);
    chromium.args(["--disable-background-networking", "--disable-component-update"]);
    chromium
        .args(["--no-proxy-server", "--host-resolver-rules=MAP *.test 127.0.0.1,MAP * ~NOTFOUND"]);
    if rustix::process::geteuid().is_root() {
        chromium.arg("--no-sandbox");
    }
    chromium.arg(format!("--user-data-dir={}", home.join("profile").display()));
    chromium.args(["--dump-dom", url]).env("HOME", home).kill_on_drop(true);
    let output = tokio::time::timeout(3 * PATIENCE, chromium.output()).await??;
    Ok(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// An operator imports the CA for one domain, and later again for a second one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn chromium_trusts_the_ca_only_for_its_hosts() -> Result<()> {
    let secure = Secure::start(Options::new(1).set("extra_names", "a.db.test,other.test")).await?;
    let port = secure.cluster.address(1).rsplit(':').next().context("a port")?;
    let home = secure.files.path();
    std::fs::create_dir_all(home.join(".pki/nssdb"))?;
    let certutil = |words: &str| {
        let mut command = Command::new("certutil");
        command.current_dir(home).args(["-d", "sql:.pki/nssdb"]).args(words.split(' '));
        printed(&command.output().context("certutil is missing: run `.ci/tools`")?)
    };
    let import = |hosts: &str| {
        std::fs::write(home.join("browser-ca.pem"), browser_ca(&secure.file("secret"), hosts)?)?;
        certutil("-A -t C,, -n quire -i browser-ca.pem")
    };
    let shows = async |host: &str, words: &str| {
        let page = open_in_chromium(home, &format!("https://{host}:{port}/livez")).await?;
        ensure!(page.contains(words), "{host}: {page}");
        anyhow::Ok(())
    };

    certutil("-N --empty-password")?;
    import("db.test")?;
    shows("a.db.test", ">ok").await?;
    shows("other.test", "ERR_CERT_").await?;
    import("other.test")?;
    shows("other.test", ">ok").await?;
    shows("a.db.test", ">ok").await
}
