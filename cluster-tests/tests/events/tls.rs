//! TLS by URL, against real servers.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use quire_events::db::{self, DbError, PoolOptions, Statement};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tempfile::TempDir;

use crate::engines::execute;
use crate::servers::Server;

const ENCRYPTED: Result<bool, &str> = Ok(true);
const PLAIN: Result<bool, &str> = Ok(false);

const POSTGRES_TLS: &str = "-c ssl=on -c ssl_cert_file=DIR/cert -c ssl_key_file=DIR/key";

/// A directory with the authorities `ca` and `other`. `ca` has signed `cert`, which has the key
/// `key`, the address 127.0.0.1 and the common name `holder`.
struct Files(TempDir);

impl Files {
    fn new() -> Result<Files> {
        let authority = |name: &str| {
            let mut params = CertificateParams::default();
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.distinguished_name.push(DnType::CommonName, name);
            CertifiedIssuer::self_signed(params, KeyPair::generate()?)
        };
        let (dir, ca, key) = (tempfile::tempdir()?, authority("ca")?, KeyPair::generate()?);
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()])?;
        params.distinguished_name.push(DnType::CommonName, "holder");
        fs::write(dir.path().join("cert"), params.signed_by(&key, &ca)?.pem())?;
        fs::write(dir.path().join("key"), key.serialize_pem())?;
        fs::write(dir.path().join("ca"), ca.pem())?;
        fs::write(dir.path().join("other"), authority("other")?.pem())?;
        Ok(Files(dir))
    }

    fn read(&self, name: &str) -> Result<String> {
        Ok(fs::read_to_string(self.0.path().join(name))?)
    }

    /// Connects with each URL, in which `PORT` and `DIR` are replaced. Expects an encrypted or a
    /// plain connection, or a refusal with that text.
    async fn check(&self, port: &str, cases: &[(String, Result<bool, &str>)]) -> Result<()> {
        let mut wrong = Vec::new();
        for (url, expected) in cases {
            let dir = self.0.path().display().to_string();
            let found = is_encrypted(&url.replace("PORT", port).replace("DIR", &dir)).await;
            match (&found, expected) {
                (Ok(found), Ok(expected)) if found == expected => {}
                (Err(DbError::Refused(why)), Err(text))
                    if why.contains(text) && !why.contains("secret") => {}
                _ => wrong.push(format!("{url}: {found:?}, but expected {expected:?}")),
            }
        }
        ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
        Ok(())
    }
}

async fn is_encrypted(url: &str) -> Result<bool, DbError> {
    let sql = if url.starts_with("mysql") {
        "SELECT 1 FROM performance_schema.session_status \
         WHERE variable_name = 'Ssl_cipher' AND variable_value <> ''"
    } else {
        "SELECT 1 FROM pg_stat_ssl WHERE pid = pg_backend_pid() AND ssl"
    };
    let db = db::connect(url, PoolOptions::default())?;
    Ok(db.read_one(Statement::new(sql)).await?.is_some())
}

/// Options of TLS are wrong. The URL is refused before any connection, with the option's name.
#[test]
fn wrong_options_are_named() -> Result<()> {
    let files = Files::new()?;
    let dir = files.0.path().display().to_string();
    for (scheme, options, text) in [
        ("postgres", "sslmode=yes", "sslmode must be"),
        ("postgres", "sslmode=verify-ca", "needs sslrootcert"),
        ("postgres", "sslmode=require&sslrootcert=system", "needs sslmode=verify-full"),
        ("postgres", "sslrootcert=DIR/missing", "of sslrootcert"),
        ("postgres", "sslrootcert=DIR/key", "no certificate"),
        ("postgres", "sslcert=DIR/cert", "need each other"),
        ("postgres", "sslcert=DIR/other&sslkey=DIR/key", "of sslkey"),
        ("mysql", "ssl-ca=DIR/missing", "of ssl-ca"),
        ("mysql", "require_ssl=yes", "require_ssl"),
    ] {
        let url = format!("{scheme}://app:secret@127.0.0.1/shop?{}", options.replace("DIR", &dir));
        let why = db::connect(&url, PoolOptions::default()).err().context(options)?.to_string();
        assert!(why.contains(text) && !why.contains("secret"), "{options}: {why}");
    }
    Ok(())
}

/// Each `sslmode` means what it means in libpq. The server demands TLS from the user `app`, forbids
/// it for `plain`, and demands a certificate from `holder`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs PostgreSQL"]
async fn postgres_has_tls_by_url() -> Result<()> {
    let files = Files::new()?;
    let rules = "host all test 127.0.0.1/32 trust\nhostssl all app 127.0.0.1/32 scram-sha-256\n\
                 hostnossl all plain 127.0.0.1/32 trust\nhostssl all holder 127.0.0.1/32 cert\n";
    let (cert, key, ca) = (files.read("cert")?, files.read("key")?, files.read("ca")?);
    let given = [("cert", &*cert), ("key", &key), ("ca", &ca), ("rules", rules)];
    let more = format!("{POSTGRES_TLS} -c ssl_ca_file=DIR/ca -c hba_file=DIR/rules");
    let server = Server::postgres_with(&given, &more).await?;
    let db = db::connect(&server.url, PoolOptions::default())?;
    for user in ["app PASSWORD 'secret?'", "plain", "holder"] {
        execute(&*db, &format!("CREATE USER {user}")).await?;
    }
    let url = |user, options| format!("postgres://{user}@127.0.0.1:PORT/postgres?{options}");
    let app = |options| url("app:secret?", options);
    let misnamed = |mode| {
        let options = format!("hostaddr=127.0.0.1&sslrootcert=DIR/ca&sslmode={mode}");
        format!("postgres://test@localhost:PORT/postgres?{options}")
    };
    let cases = [
        (app(""), ENCRYPTED),
        (app("sslmode=allow"), ENCRYPTED),
        (app("sslmode=disable"), Err("no encryption")),
        (app("sslmode=require&channel_binding=require"), ENCRYPTED),
        (app("sslmode=require&sslrootcert=DIR/other"), Err("UnknownIssuer")),
        (app("sslmode=verify-full&connect_timeout=9&sslrootcert=DIR%2Fca"), ENCRYPTED),
        (app("sslmode=verify-full"), Err("UnknownIssuer")),
        (app("sslrootcert=system"), Err("UnknownIssuer")),
        (misnamed("verify-ca"), ENCRYPTED),
        (misnamed("verify-full"), Err("not valid for name")),
        (url("app:wrong", ""), Err("password authentication failed")),
        (url("test", "sslmode=disable"), PLAIN),
        (url("test", "sslmode=prefer&sslrootcert=DIR/other"), PLAIN),
        (url("plain", ""), PLAIN),
        (url("plain", "sslmode=require"), Err("pg_hba.conf")),
        (url("holder", "sslmode=require"), Err("client certificate")),
        (url("holder", "sslmode=require&sslcert=DIR/cert&sslkey=DIR/key"), ENCRYPTED),
    ];
    files.check(server.port(), &cases).await
}

/// `require` refuses a server without TLS. It accepts a certificate without extensions, as the
/// manual of PostgreSQL makes it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs PostgreSQL and openssl"]
async fn require_needs_tls_with_any_certificate() -> Result<()> {
    let files = Files::new()?;
    let url = || "postgres://test@127.0.0.1:PORT/postgres?sslmode=require".to_owned();
    let plain = Server::postgres().await?;
    files.check(plain.port(), &[(url(), Err("server does not support TLS"))]).await?;
    for arguments in [
        "req -new -nodes -newkey rsa:2048 -keyout key -subj /CN=db -out request",
        "x509 -req -in request -signkey key -out cert",
    ] {
        let made =
            Command::new("openssl").args(arguments.split(' ')).current_dir(&files.0).output()?;
        ensure!(made.status.success(), "{made:?}");
    }
    let (cert, key) = (files.read("cert")?, files.read("key")?);
    let server = Server::postgres_with(&[("cert", &cert), ("key", &key)], POSTGRES_TLS).await?;
    files.check(server.port(), &[(url(), ENCRYPTED)]).await
}

/// A URL asks MySQL for TLS. The certificate is checked unless the URL says otherwise.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs MySQL and MariaDB"]
async fn mysql_has_tls_by_url() -> Result<()> {
    let files = Files::new()?;
    let (cert, key) = (files.read("cert")?, files.read("key")?);
    let more = "--ssl-cert=DIR/cert --ssl-key=DIR/key";
    let server = Server::mysql(&[("cert", &cert), ("key", &key)], more).await?;
    let url = |options| format!("mysql://root@127.0.0.1:PORT/mysql?{options}");
    let cases = [
        (url(""), PLAIN),
        (url("ssl-ca=DIR/ca"), ENCRYPTED),
        (url("require_ssl=true&ssl-ca=DIR/ca"), ENCRYPTED),
        (url("require_ssl=true&verify_ca=false"), ENCRYPTED),
        (url("require_ssl=true"), Err("UnknownIssuer")),
        (url("ssl-ca=DIR/other"), Err("UnknownIssuer")),
        (url("ssl-ca=DIR/ca").replace("127.0.0.1", "localhost"), Err("not valid for name")),
    ];
    files.check(server.port(), &cases).await?;
    let plain = Server::mariadb().await?;
    files.check(plain.port(), &[(url("ssl-ca=DIR/ca"), Err("does not have this capability"))]).await
}
