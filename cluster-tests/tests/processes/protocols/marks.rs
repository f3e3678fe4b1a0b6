//! A secret that an editor has saved with a byte order mark.

use std::fs;
use std::sync::Arc;

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, Options};
use quire_client::TlsDial;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::json;

use super::certificates::restart;
use super::texts::forms;
use super::{Http, control, logged, quire};

const LINE: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

/// Fingerprints of the CAs that version 0.14 derives from `LINE`, without and with the mark.
const CLEAN: &str = "e072b644985804741e44bd316c7e8f01";
const MARKED: &str = "02b1482840b626249df33ebf103a7a54";

const MARKED_CA: &str = "\
-----BEGIN CERTIFICATE-----
MIIBazCCAR2gAwIBAgIUb9JKgO7+xBjMehxoWp1GDIbkMX4wBQYDK2VwMDExLzAt
BgNVBAMMJnF1aXJlIGVmZDI0YTgwZWVmZWM0MThjYzdhMWM2ODVhOWQ0NjBjMCAX
DTIwMDEwMTAwMDAwMFoYDzIyMDAwMTAxMDAwMDAwWjAxMS8wLQYDVQQDDCZxdWly
ZSBlZmQyNGE4MGVlZmVjNDE4Y2M3YTFjNjg1YTlkNDYwYzAqMAUGAytlcAMhAPH5
hh93kvUCxHq3gjFTdcU9cPyBe5KTPh/LcBggp31wo0UwQzAOBgNVHQ8BAf8EBAMC
AQYwHQYDVR0OBBYEFO7B+5JyeKtCVYFgJK28S7UFM5V8MBIGA1UdEwEB/wQIMAYB
Af8CAQAwBQYDK2VwA0EAQ9264AvoyhcUaAdlkJK6gvBWIpsF50/9D8HXfRs4Z8Nz
h24LJE9tymYia4r7u4omP5lV+b6WGUJC8P7Fg6BRDA==
-----END CERTIFICATE-----
";

/// Starts a founder with a marked secret.
async fn found() -> Result<(Cluster, tempfile::NamedTempFile)> {
    let file = tempfile::NamedTempFile::new()?;
    fs::write(&file, format!("\u{feff}{LINE}\r\n"))?;
    let options = Options::new(1).set("secret_file", &file.path().display().to_string());
    Ok((Cluster::start_with(options).await?, file))
}

/// Checks the CA that signs on node `id`, as a client that trusts only the marked CA.
async fn check_signer(cluster: &Cluster, id: usize, signer: &str) -> Result<()> {
    let bearer = format!("Bearer {}", cluster.admin_token().unwrap_or_default());
    let mut http = Http::plain(cluster.address(id)).with("authorization", &bearer);
    http.dial = Arc::new(TlsDial::new(MARKED_CA.as_bytes(), None)?);
    let ask = async || Ok(http.ok("GET /cluster", "").await.ok());
    let answer = cluster_tests::wait_for("a node to answer", ask).await?;
    assert_eq!(answer["authorities"], json!([signer]), "node {id}");
    ensure!(!cluster.log(id).contains("this is a bug"));
    logged(cluster, id, signer).await
}

#[test]
fn each_form_of_a_secret_gives_the_same_ca_and_an_odd_line_is_named() -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    let ca = |bytes: &[u8]| -> Result<_> {
        fs::write(&file, bytes)?;
        let mut command = std::process::Command::new(cluster_tests::program()?);
        let output = command.args(["cert", "ca", "--secret-file"]).arg(file.path()).output()?;
        Ok((output.stdout, String::from_utf8(output.stderr)?))
    };
    let (clean, said) = ca(LINE.as_bytes())?;
    ensure!(!clean.is_empty() && said.is_empty(), "{said}");
    for form in
        [format!("{LINE}\n"), LINE.replace('f', "f\u{200b}")].iter().flat_map(|it| forms(it))
    {
        assert_eq!(ca(&form)?.0, clean, "{form:?}");
    }
    let unmarked: Vec<u8> = LINE.encode_utf16().flat_map(u16::to_be_bytes).collect();
    ensure!(ca(&unmarked)?.1.contains("UTF-16 without a byte order mark"));
    let wrapped = format!("{0}\n{0}", &LINE[..32]);
    let short = format!("\u{feff}{}", &LINE[..30]);
    for odd in [format!("'{LINE}'"), format!("SECRET={LINE}"), LINE[..50].into(), wrapped, short] {
        let (pem, said) = ca(format!("\n{odd}").as_bytes())?;
        ensure!(!pem.is_empty() && said.contains("line 2 is not the 64 digits"), "{said}");
    }
    ensure!(ca(format!("{LINE}\r# old").as_bytes())?.1.contains("line 2: each line"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_ignores_the_mark() -> Result<()> {
    let (mut cluster, file) = found().await?;
    restart(&mut cluster, 1).await?;
    check_signer(&cluster, 1, CLEAN).await?;

    let marked = cluster.scratch("marked");
    fs::copy(&file, &marked)?;
    fs::write(&file, LINE)?;
    restart(&mut cluster, 1).await?;
    let id = cluster.prepare()?;
    cluster.flag(id, &["--secret-file", &marked]);
    cluster.restart(id)?;
    cluster.wait_for_roles("VS").await?;
    check_signer(&cluster, id, CLEAN).await
}

/// The cluster is upgraded and grows. Then the operator removes the mark on one node.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_of_0_14_keeps_its_marked_ca() -> Result<()> {
    let (mut cluster, _file) = found().await?;
    fs::remove_file(cluster.dir(1).join("marks"))?;
    restart(&mut cluster, 1).await?;
    cluster.grow()?;
    let (invited, invitation) = (cluster.prepare()?, cluster.scratch("invitation"));
    fs::write(&invitation, &forms(&control(cluster.dir(1), "cluster invite")?)[0])?;
    cluster.flag(invited, &["--set", "secret_file=", "--invite-file", &invitation]);
    cluster.restart(invited)?;
    cluster.wait_for_roles("VVV").await?;
    restart(&mut cluster, 2).await?;
    for id in 1..=3 {
        check_signer(&cluster, id, MARKED).await?;
        let stored = fs::read_to_string(cluster.dir(id).join("marks"))?;
        assert_eq!(stored, format!("quire marks 1\n{MARKED}"));
    }
    let both = quire(&format!("cert ca --dir {}", cluster.dir(invited).display()))?;
    ensure!(both.starts_with(MARKED_CA));
    assert_eq!(CertificateDer::pem_slice_iter(both.as_bytes()).count(), 2);

    fs::write(cluster.dir(invited).join("secret"), LINE)?;
    restart(&mut cluster, invited).await?;
    control(cluster.dir(invited), "sql --create shop SELECT(1)")?;
    check_signer(&cluster, 1, MARKED).await
}
