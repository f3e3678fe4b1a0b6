//! Who may use the members' protocol, and how certificates and secrets change while a cluster runs.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cluster_tests::{Cluster, Options, PATIENCE, wait_for};
use quire::internal::raft::connection::PeerConnection;
use quire::internal::raft::frames::{
    Channel, FrameBuilder, Hello, ListedRole, PREAMBLE, VERSION, kind,
};
use quire::internal::tls::{IssuedCert, Secret};
use quire_client::{Dial, PlainDial, TlsDial};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};

use super::{Http, Secure, control, follower, logged, quire};

/// Returns a dialer that says in its handshake that it is a peer.
fn as_peer(authority: &str, identity: Option<&IssuedCert>) -> Result<Arc<dyn Dial>> {
    announcing("quire-peer/1", authority, identity)
}

// The node uses the same provider: see docs/decisions/0039.
#[allow(deprecated)]
fn announcing(alpn: &str, authority: &str, identity: Option<&IssuedCert>) -> Result<Arc<dyn Dial>> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(authority.as_bytes()).flatten());
    let builder = rustls::ClientConfig::builder_with_provider(
        rustls::crypto::ring::default_provider().into(),
    )
    .with_safe_default_protocol_versions()?
    .with_root_certificates(roots);
    let mut config = match identity {
        None => builder.with_no_client_auth(),
        Some(IssuedCert { certificate, key }) => builder.with_client_auth_cert(
            vec![CertificateDer::from_pem_slice(certificate.as_bytes())?],
            PrivateKeyDer::from_pem_slice(key.as_bytes())?,
        )?,
    };
    config.alpn_protocols = vec![alpn.into()];
    Ok(Arc::new(TlsDial::from(Arc::new(config))))
}

/// Greets node 1 as the node `from`, with the cluster's true id. Then sends `frame` without
/// waiting. Returns true if node 1 admitted the connection.
async fn greet(
    cluster: &Cluster,
    dial: &dyn Dial,
    from: u64,
    (channel, kind, body): (Channel, u8, &[u8]),
) -> Result<bool> {
    let stored = std::fs::read_to_string(cluster.dir(1).join("node.toml"))?;
    let id = stored.lines().find_map(|line| line.strip_prefix("cluster = ")).context("an id")?;
    let (id, standing) = (u64::from_str_radix(id.trim_matches('"'), 16)?, ListedRole::Unknown);
    let hello = Hello {
        version: VERSION,
        cluster: id,
        from,
        to: 1,
        channel: channel as u8,
        listed_role: standing,
        mark: Default::default(),
    };
    let mut frame = FrameBuilder::new(kind, 0);
    frame.payload(&body.to_vec().into());
    let exchange = async {
        let mut stream = dial.dial(cluster.address(1)).await?;
        stream
            .write_all(
                &[&PREAMBLE[..], &hello.encode().to_bytes(), &frame.finish().to_bytes()].concat(),
            )
            .await?;
        stream.flush().await?;
        PeerConnection::new(stream).expect().await
    };
    Ok(tokio::time::timeout(PATIENCE, exchange)
        .await?
        .is_ok_and(|(kind, _)| kind == kind::ADMITTED))
}

/// A ping, which changes nothing.
const PING: (Channel, u8, &[u8]) = (Channel::Requests, kind::REQUEST, b"\0\0\0\0\0\0\0\0\x04\x18");

/// A stranger sends a vote in the highest term, an append of an unknown command, and joins of 150
/// invented members. In consensus, these could end every node for good. The stranger even knows the
/// cluster's id.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn no_frame_of_a_stranger_reaches_consensus() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    let (cluster, authority) = (&secure.cluster, secure.secret.authorities_pem());
    secure.as_admin().await?.create("shop", "CREATE TABLE t(n)").await?;
    let client = cluster.client()?;
    let state = async || {
        anyhow::Ok((
            client.status().await?.term,
            client.cluster().await?,
            client.digest("shop", false).await?,
        ))
    };
    let before = state().await?;

    let user = secure.secret.issue_user("admin", PATIENCE).map_err(anyhow::Error::msg)?;
    let as_client = Some((user.certificate.as_bytes(), user.key.as_bytes()));
    let strangers: [(&str, Arc<dyn Dial>); 6] = [
        ("plain text", Arc::new(PlainDial)),
        ("a client's TLS", secure.tls()?),
        (
            "a client's TLS with an admin's certificate",
            Arc::new(TlsDial::new(authority.as_bytes(), as_client)?),
        ),
        ("no certificate", as_peer(&authority, None)?),
        ("an admin's certificate", as_peer(&authority, Some(&user))?),
        (
            "another CA",
            as_peer(&authority, Some(&Authority::new()?.issue("member.quire.invalid", 2100)?))?,
        ),
    ];
    let [zero, one, nine, most] = [0, 1, 9, u64::MAX].map(u64::to_le_bytes);
    let vote = [&zero[..], &[1], &most, &nine, &[0, 1], &nine, &nine, &[1]].concat();
    let entry = [&nine[..], &one, &[1, 1, 0, 0, 0, 0xEE]].concat();
    let append = [&zero[..], &nine, &nine, &[1, 0, 0, 1, 0, 0, 0], &entry].concat();
    for (who, dial) in &strangers {
        ensure!(
            !greet(cluster, &**dial, 9, (Channel::Requests, kind::REQUEST, &vote)).await?,
            "{who}"
        );
        ensure!(
            !greet(cluster, &**dial, 9, (Channel::Append, kind::APPEND, &append)).await?,
            "{who}"
        );
        ensure!(!greet(cluster, &**dial, 1, (Channel::Client, 0, &[])).await?, "{who}");
        for id in 100..250_u64 {
            let join = [&zero[..], &[4, 1], &id.to_le_bytes(), &[1], cluster.address(1).as_bytes()]
                .concat();
            ensure!(
                !greet(cluster, &**dial, id, (Channel::Requests, kind::REQUEST, &join)).await?,
                "{who}"
            );
        }
    }
    assert_eq!(state().await?, before);
    logged(cluster, 1, "a peer came without a certificate").await
}

/// A CA of the operator's own.
struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Result<Authority> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(rcgen::DnType::CommonName, "a CA");
        Ok(Authority(CertifiedIssuer::self_signed(params, KeyPair::generate()?)?))
    }

    /// Issues a certificate that ends in the year `until`. `name` is a host, or a user's URI.
    fn issue(&self, name: &str, until: i32) -> Result<IssuedCert> {
        let (mut params, key) =
            (CertificateParams::new(["127.0.0.1".to_owned()])?, KeyPair::generate()?);
        params.subject_alt_names.push(match name.contains(':') {
            true => rcgen::SanType::URI(name.try_into()?),
            false => rcgen::SanType::DnsName(name.try_into()?),
        });
        params.not_after = date_time_ymd(until, 1, 1);
        Ok(IssuedCert {
            certificate: params.signed_by(&key, &self.0)?.pem(),
            key: key.serialize_pem(),
        })
    }
}

fn write(dir: &Path, id: usize, issued: &IssuedCert) -> Result<()> {
    std::fs::write(dir.join(format!("{id}.pem")), &issued.certificate)?;
    Ok(std::fs::write(dir.join(format!("{id}.key")), &issued.key)?)
}

/// Restarts node `id`, and waits until it is ready.
pub(super) async fn restart(cluster: &mut Cluster, id: usize) -> Result<()> {
    cluster.stop(id)?;
    cluster.restart(id)?;
    let mut http = Http::plain(cluster.address(id));
    wait_for("a node to be ready", async || Ok(http.ok("GET /readyz", "").await.ok())).await?;
    cluster.wait_for_roles(&"V".repeat(cluster.all().count())).await
}

/// An operator brings certificates of a company's CA to a cluster that ran in plain text, one node
/// at a time. Then wrong, expired and swapped certificates are tried.
#[tokio::test(flavor = "multi_thread")]
async fn a_running_cluster_changes_to_certificates_that_tell_members_apart() -> Result<()> {
    let (mut cluster, dir, authority) =
        (Cluster::start(3).await?, tempfile::tempdir()?, Authority::new()?);
    let (ca, file) = (authority.0.pem(), |name: &str| dir.path().join(name).display().to_string());
    std::fs::write(file("ca.pem"), &ca)?;
    Http::plain(cluster.address(1)).create("shop", "CREATE TABLE t(n)").await?;
    for mode in ["peer_tls=accept", "peer_tls=demand"] {
        for id in 1..=3 {
            write(dir.path(), id, &authority.issue(&format!("db{id}"), 2100)?)?;
            let (cert, key, ca) =
                (file(&format!("{id}.pem")), file(&format!("{id}.key")), file("ca.pem"));
            cluster.clear_flags(id);
            cluster.flag(
                id,
                &[
                    "--peer-cert-file",
                    &cert,
                    "--peer-key-file",
                    &key,
                    "--peer-trusted-ca-file",
                    &ca,
                ],
            );
            cluster.flag(id, &["--trusted-ca-file", &ca, "--insecure", "--set", mode]);
            restart(&mut cluster, id).await?;
            Http::plain(cluster.address(id)).rows("shop", "INSERT INTO t VALUES(1)").await?;
        }
    }
    let admits = async |from, issued: IssuedCert| {
        greet(&cluster, &*as_peer(&ca, Some(&issued))?, from, PING).await
    };
    let swapped = async || Ok((!admits(2, authority.issue("db3", 2100)?).await?).then_some(()));
    wait_for("the certificate of node 3 to be refused for node 2", swapped).await?;
    ensure!(admits(2, authority.issue("db2", 2100)?).await?, "a renewed certificate");
    ensure!(!admits(2, authority.issue("db2", 2020)?).await?, "an expired certificate");
    ensure!(!admits(2, Authority::new()?.issue("db2", 2100)?).await?, "another CA");
    ensure!(
        !admits(9, authority.issue("quire:user/admin", 2100)?).await?,
        "a client's certificate"
    );
    ensure!(!greet(&cluster, &PlainDial, 2, PING).await?, "plain text");
    control(cluster.dir(3), "cluster rename-certificate 2 new2")?;
    wait_for("the new name", async || {
        Ok(admits(2, authority.issue("new2", 2100)?).await?.then_some(()))
    })
    .await?;
    control(cluster.dir(3), "cluster rename-certificate 2 db2")?;

    // The same CA signs for clients.
    control(cluster.dir(1), "access on")?;
    for (name, until, signer, is_good) in [
        ("quire:user/admin", 2100, &authority, true),
        ("quire:user/admin", 2020, &authority, false),
        ("quire:user/admin", 2100, &Authority::new()?, false),
        ("quire:user/unknown", 2100, &authority, false),
        ("db2", 2100, &authority, false),
    ] {
        let IssuedCert { certificate, key } = signer.issue(name, until)?;
        let mut http = Http::plain(cluster.address(cluster.wait_for_leader().await?));
        http.dial =
            Arc::new(TlsDial::new(ca.as_bytes(), Some((certificate.as_bytes(), key.as_bytes())))?);
        let rows = http.rows("shop", "SELECT count(*) FROM t").await.ok();
        assert_eq!(rows, is_good.then(|| json!([[6]])), "{name} until {until}");
    }
    Ok(())
}

/// A job replaces the certificate for clients. At first it writes a key that does not fit.
#[tokio::test(flavor = "multi_thread")]
async fn new_files_are_used_without_a_restart_and_wrong_ones_are_not() -> Result<()> {
    let (dir, old, new) = (tempfile::tempdir()?, Authority::new()?, Authority::new()?);
    let file = |name: &str| dir.path().join(name).display().to_string();
    write(dir.path(), 1, &old.issue("db1", 2100)?)?;
    let cluster = Cluster::start_with(
        Options::new(1).set("cert_file", &file("1.pem")).set("key_file", &file("1.key")),
    )
    .await?;
    let is_trusted = async |authority: &Authority| {
        anyhow::Ok(
            TlsDial::new(authority.0.pem().as_bytes(), None)?
                .dial(cluster.address(1))
                .await
                .is_ok(),
        )
    };
    ensure!(is_trusted(&old).await? && !is_trusted(&new).await?);
    let issued = new.issue("db1", 2100)?;
    std::fs::write(file("1.key"), &issued.key)?;
    cluster.reload(1)?;
    logged(&cluster, 1, "the old certificates stay in use").await?;
    ensure!(is_trusted(&old).await?);
    write(dir.path(), 1, &issued)?;
    wait_for("the new certificate", async || Ok(is_trusted(&new).await?.then_some(()))).await?;
    let metrics = Http::plain(cluster.address(1)).send("GET /metrics", "").await?.text();
    ensure!(
        metrics.contains("quire_tls_certificate_expiry_seconds{use=\"clients\"} 4102444800"),
        "{metrics}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_secret_is_replaced_in_three_steps() -> Result<()> {
    let mut secure = Secure::start(Options::new(3)).await?;
    let (old, new) = (std::fs::read_to_string(secure.file("secret"))?, Secret::generate());
    secure.as_admin().await?.create("shop", "CREATE TABLE t(n)").await?;
    let bearer = format!("Bearer {}", secure.admin);
    let invitation =
        secure.as_admin().await?.ok("POST /invitations", "").await?["invitation"].take();
    for lines in [format!("{old}{new}"), format!("{new}{old}"), new.clone()] {
        std::fs::write(secure.file("secret"), &lines)?;
        // A node that restarts has the new lines, and must reach those that have the old ones.
        let id = follower(&secure.cluster).await?;
        restart(&mut secure.cluster, id).await?;
        let mut http = Http::plain(secure.cluster.address(id)).with("authorization", &bearer);
        http.rows("shop", "INSERT INTO t VALUES(1)").await?;
        let wanted = http.ok("GET /cluster", "").await?["authorities"].take();
        for id in 1..=3 {
            secure.cluster.reload(id)?;
            let mut http = Http::plain(secure.cluster.address(id)).with("authorization", &bearer);
            let is_there = async || {
                Ok((http.ok("GET /cluster", "").await?["authorities"] == wanted).then_some(()))
            };
            wait_for("a node to have the new lines", is_there).await?;
        }
        // An invitation from before the change must not get the new secret.
        let authorities = Secret::parse(&lines).map_err(anyhow::Error::msg)?.authorities_pem();
        let joiner = announcing("quire-join/1", &authorities, None)?;
        let answer = wait_for("the leader's answer", async || {
            let leader = secure.cluster.wait_for_leader().await?;
            let (mut stream, mut answer) =
                (joiner.dial(secure.cluster.address(leader)).await?, String::new());
            let request = json!({ "invitation": invitation, "run": "1" });
            stream.write_all(format!("{request}\n").as_bytes()).await?;
            stream.flush().await?;
            tokio::io::BufReader::new(stream).read_line(&mut answer).await?;
            Ok((!answer.contains("ask_leader")).then_some(answer))
        })
        .await?;
        ensure!(answer.starts_with("{\"refused\""), "{answer}");
    }
    ensure!(secure.http(1, "")?.send("GET /livez", "").await.is_err(), "the old CA still signs");
    Ok(())
}

/// One node founds a cluster on a network, without any flag for security. A second node joins with
/// an invitation. A third node tries the same invitation.
#[tokio::test(flavor = "multi_thread")]
async fn a_founder_draws_a_secret_and_an_invitation_works_once() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    cluster.kill(1)?;
    std::fs::remove_dir_all(cluster.dir(1))?;
    // The node cannot know that this spelling means loopback.
    let listen = cluster.address(1).replace("127.0.0.1", "127.1");
    cluster.flag(1, &["--listen", &listen]);
    cluster.restart(1)?;
    logged(&cluster, 1, "admin.token").await?;
    Http::plain(cluster.address(1)).send("GET /version", "").await?.refuses(401, "UNAUTHORIZED")?;

    let invitation = cluster.scratch("invitation");
    std::fs::write(&invitation, control(cluster.dir(1), "cluster invite")?)?;
    for id in [cluster.prepare()?, cluster.prepare()?] {
        cluster.flag(id, &["--invite-file", &invitation]);
    }
    cluster.restart(2)?;
    cluster.wait_for_roles("VS").await?;
    cluster.restart(3)?;
    assert_eq!(cluster.wait_for_end(3).await?, Some(2));
    logged(&cluster, 3, "the invitation is wrong, used or expired").await?;
    ensure!(!cluster.dir(3).join("secret").exists());

    // The follower's control socket reaches the leader. A token and the CA do so from anywhere.
    control(cluster.dir(2), "sql --create shop SELECT(1)")?;
    let (ca, token) = (cluster.scratch("ca.pem"), cluster.dir(1).join("admin.token"));
    std::fs::write(&ca, quire(&format!("cert ca --dir {}", cluster.dir(2).display()))?)?;
    let remote = format!("database list --server {} --ca-file {ca}", cluster.address(2));
    ensure!(quire(&format!("{remote} --token-file {}", token.display()))?.contains("shop"));
    let refusal = quire(&remote).err().context("a stranger listed the databases")?;
    ensure!(refusal.to_string().contains("needs a token"), "{refusal}");
    Ok(())
}
