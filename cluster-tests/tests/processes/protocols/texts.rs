//! Files and bodies as editors save them, and a client's text in logs and on terminals.

use std::fs;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::prelude::*;
use cluster_tests::{Cluster, Options, PATIENCE, program};
use quire_client::{ServerStore as _, TlsDial, YamlStore};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::query::OPEN;
use super::{Http, Secure, control, execute, follower, logged, quire};

/// Returns `text` with other encodings, marks and line ends.
fn encodings(text: &str) -> Vec<Vec<u8>> {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    vec![
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        text.replace('\n', "\r").into(),
        windows.into(),
    ]
}

/// Returns the [`encodings`], and `text` with blanks at the ends of its lines.
pub(super) fn forms(text: &str) -> Vec<Vec<u8>> {
    [encodings(text), vec![text.replace('\n', " \t\n").into()]].concat()
}

fn refusal(words: &str) -> Result<String> {
    Ok(quire(words).err().context("it succeeded")?.to_string())
}

#[tokio::test]
async fn settings_and_lists_of_servers_may_have_any_form() -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    let name = file.path().display();
    for form in forms("# A node\nid = 7\ndata_dir = 'café'\n") {
        fs::write(&file, form)?;
        ensure!(quire(&format!("config print --config {name}"))?.contains("data_dir = \"café\""));
    }
    for (text, why) in [
        (&b"id = 7\n# caf\xe9"[..], "line 2 is not UTF-8: save"),
        ("data_dir = “d”".as_bytes(), "U+201C"),
        (b"secret_file = '~/s'", "secret_file: only a shell expands ~"),
    ] {
        fs::write(&file, text)?;
        let said = refusal(&format!("config check {name}"))?;
        ensure!(said.contains(why) && said.contains(&format!("quire: {name}")), "{said}");
    }
    for form in forms("- ID: 1\n  Address: a:1\n") {
        fs::write(&file, form)?;
        assert_eq!(YamlStore::new(file.path()).get().await?[0].address, "a:1");
    }
    Ok(())
}

#[test]
fn a_tilde_is_refused_unless_a_folder_has_that_name() -> Result<()> {
    let (dir, mut print) = (tempfile::tempdir()?, Command::new(program()?));
    print.current_dir(&dir).args(["config", "print", "--dir=~/d"]);
    assert_eq!(print.output()?.status.code(), Some(2));
    fs::create_dir_all(dir.path().join("~/d"))?;
    ensure!(String::from_utf8(print.output()?.stdout)?.contains("data_dir = \"~/d\""));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_may_have_any_form() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    let (dir, address) = (secure.cluster.dir(1), secure.cluster.address(1));
    let [ca, token, users, cert, key] =
        ["ca", "token", "users", "cert", "key"].map(|it| secure.file(it));
    control(dir, &format!("user export {users}"))?;
    let issued = secure.secret.issue_user("ada", Duration::from_secs(600)).unwrap();
    let files = [
        (&ca, secure.secret.authorities_pem()),
        (&token, format!("{}\n", secure.admin)),
        (&users, fs::read_to_string(&users)?),
        (&cert, issued.certificate),
        (&key, issued.key),
    ];
    let import = format!("user import {users} -s {address} --ca-file {ca} --token-file {token}");
    for form in 0..forms("").len() {
        files.iter().try_for_each(|(path, text)| fs::write(path, &forms(text)[form]))?;
        ensure!(quire(&import)?.contains("imported users: 1"));

        let mut http = secure.http(1, &format!("\u{feff}{}", secure.admin))?;
        let identity = (&*fs::read(&cert)?, &*fs::read(&key)?);
        http.dial = Arc::new(TlsDial::new(&fs::read(&ca)?, Some(identity))?);
        http.ok("GET /users", "").await?;

        let [cert, key, trusted_ca] = [&cert, &key, &ca].map(|path| Some(path.into()));
        let of_node =
            quire::internal::tls::TlsFiles { cert, key, trusted_ca, ..Default::default() };
        quire::internal::tls::Tls::load(of_node, Vec::new(), true).map_err(anyhow::Error::msg)?;
    }
    fs::write(&token, format!("\nTOKEN={}\n\n", secure.admin))?;
    ensure!(refusal(&import)?.contains("token: line 2: write only the token"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_keeps_its_blanks_but_not_the_marks_of_its_file() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    let status = async |password: &str| {
        let basic = format!("Basic {}", BASE64_STANDARD.encode(format!("ada:{password}")));
        let mut http = secure.http(1, "")?.with("authorization", &basic);
        anyhow::Ok(http.send("GET /version", "").await?.status)
    };
    let (file, marked) = (secure.file("password"), "\u{feff} open sésame ");
    for form in encodings(" open sésame \n  \n") {
        fs::write(&file, form)?;
        control(
            secure.cluster.dir(1),
            &format!("user add ada --role read --password-file {file}"),
        )?;
        assert_eq!(status(" open sésame ").await?, 200);
    }
    assert_eq!(status("open sésame").await?, 401);
    // Over HTTP, each character belongs to the password.
    assert_eq!(status(marked).await?, 401);
    secure.as_admin().await?.ok("PUT /users/ada", json!({ "password": marked })).await?;
    assert_eq!(status(marked).await?, 200);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_may_have_any_encoding() -> Result<()> {
    let cluster = OPEN.get().await?;
    let mut http = Http::plain(cluster.address(follower(&cluster).await?));
    http.create("texts", "CREATE TABLE t(n)").await?;
    let sql = "SELECT 'caf' || 'é'";
    for (route, body) in [
        ("query", sql.to_owned()),
        ("query", json!({ "sql": sql }).to_string()),
        ("v2/pipeline", json!({ "requests": [execute(sql), { "type": "close" }] }).to_string()),
    ] {
        let (line, body) = (format!("POST /db/texts/{route}"), format!("\n{body}\n"));
        for form in encodings(&body) {
            let answer = http.send_bytes(&line, form).await?.text();
            ensure!(answer.contains("café"), "{answer}");
        }
        let latin: Vec<u8> = body.chars().map(|c| c as u8).collect();
        let answer = http.send_bytes(&line, latin).await?.text();
        ensure!(answer.contains("line 2 is not UTF-8"), "{answer}");

        // Without a mark, this is UTF-8 with NULs. It must not pass as an empty script.
        let ascii = body.replace('é', "e");
        for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            let unmarked: Vec<u8> = ascii.encode_utf16().flat_map(to_bytes).collect();
            let answer = http.send_bytes(&line, unmarked).await?;
            ensure!(answer.status == 400, "{}", answer.text());
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clients_text_is_escaped_in_logs_and_errors() -> Result<()> {
    let text = "a\nb\r\x1b[31m\u{9b}\u{2028}z";
    // A warning has the name of this file in its message.
    let secret = tempfile::NamedTempFile::with_prefix("x\ny\t")?;
    fs::write(&secret, "z".repeat(32))?;
    for format in ["text", "json"] {
        let options = Options::new(1).set("secret_file", &secret.path().display().to_string());
        let cluster = Cluster::start_with(options.set("log.format", format)).await?;
        let bearer = format!("Bearer {}", cluster.admin_token().context("a token")?);
        let mut http = Http::plain(cluster.address(1)).with("authorization", &bearer);
        http.ok("PUT /db/db", "").await?;
        http.send("POST /db/db/query", "ATTACH 'x?key=hidden' AS x").await?;
        http.send("POST /db/db/query", format!("PRAGMA [{text}]")).await?;
        logged(&cluster, 1, r"PRAGMA a\nb\r\u").await?;
        ensure!(!cluster.log(1).contains("hidden"));
        logged(&cluster, 1, r"x\ny\t").await?;
        for line in cluster.log(1).lines() {
            ensure!(!line.contains(char::is_control), "{line:?}");
            ensure!(format == "text" || serde_json::from_str::<Value>(line).is_ok(), "{line}");
        }
    }
    let said = refusal(&format!("cert ca --secret-file {text}"))?;
    ensure!(said.contains(r"secret a b\r\u001b[31m\u009b\u2028z"), "{said:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn top_fits_80_columns() -> Result<()> {
    let (cluster, mut top) = (OPEN.get().await?, Command::new(program()?));
    top.args(["top", "--every", "10ms", "--server", &cluster.servers()]).env("COLUMNS", "80");
    let picture = String::from_utf8(top.output()?.stdout)?;
    ensure!(picture.lines().all(|line| line.chars().count() <= 80), "{picture}");
    ensure!(picture.contains(cluster.address(3)) && picture.contains("commit ms"), "{picture}");
    Ok(())
}

#[cfg_attr(lacks = "script", ignore = "needs script")]
#[tokio::test(flavor = "multi_thread")]
async fn q_ends_top() -> Result<()> {
    let cluster = OPEN.get().await?;
    let (program, servers) = (program()?.display(), cluster.servers());
    let mut terminal = tokio::process::Command::new("script");
    terminal.args(["-qec", &format!("'{program}' top --server {servers}"), "/dev/null"]);
    let mut top =
        terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let (mut keys, mut screen) = top.stdin.take().zip(top.stdout.take()).context("pipes")?;
    // The first picture shows that `top` reads single keys.
    timeout(PATIENCE, screen.read_u8()).await??;
    keys.write_all(b"q").await?;
    timeout(PATIENCE, screen.read_to_end(&mut Vec::new())).await??;
    ensure!(top.wait().await?.success());
    Ok(())
}
