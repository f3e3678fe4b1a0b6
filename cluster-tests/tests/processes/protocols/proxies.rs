//! The files of `config/proxies`, run by the real programs. This file starts them, with the edits
//! that docs/proxies.md asks of an operator.

mod failover;
mod repeats;
mod uses;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cluster_tests::{free_address, wait_for};
use quire_client::{Dial, PlainDial, TlsDial};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::{Http, Secure};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Program {
    Nginx,
    HaProxy,
    Caddy,
}

impl Program {
    const ALL: [Program; 3] = [Program::Nginx, Program::HaProxy, Program::Caddy];

    /// Returns the shipped configuration, with the addresses of `members`.
    fn shipped(self, members: &[String]) -> Result<String> {
        let name = match self {
            Program::Nginx => "nginx.conf",
            Program::HaProxy => "haproxy.cfg",
            Program::Caddy => "Caddyfile",
        };
        let dir = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../config/proxies"));
        let mut text = fs::read_to_string(dir.join(name))?;
        for (number, address) in (1..).zip(members) {
            text = text.replace(&format!("10.0.0.{number}:9001"), address);
        }
        ensure!(!text.contains("10.0.0."), "{name} has an address that is not this test's");
        Ok(text)
    }

    /// Returns a command that runs `text` in one process, only at `address`, with all files in `dir`.
    fn command(self, text: &str, address: &str, dir: &Path) -> Result<Command> {
        let mut command;
        let whole = match self {
            Program::Nginx => {
                command = Command::new("nginx");
                command.args(["-e", "stderr", "-c", "config", "-p"]).arg(dir);
                let text = text.replace("listen 443", &format!("listen {address}"));
                let kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
                let paths = kinds.map(|kind| format!("{kind}_temp_path {kind};")).concat();
                format!(
                    "daemon off; master_process off; pid pid; events {{}}\n\
                     http {{ access_log off; {paths}\n{text}\n}}"
                )
            }
            Program::HaProxy => {
                command = Command::new("haproxy");
                command.args(["-db", "-n", "400", "-f", "config"]);
                let text = text.replace("abns@quire", &format!("abns@quire-{address}"));
                text.replace("bind :443", &format!("bind {address}"))
            }
            Program::Caddy => {
                command = Command::new("caddy");
                command.args(["run", "--adapter", "caddyfile", "--config", "config"]);
                command.envs(["XDG_CONFIG_HOME", "XDG_DATA_HOME"].map(|name| (name, dir)));
                let (host, port) = address.split_once(':').context("a port")?;
                let text = text.replace("db.example.com {", &format!(":{port} {{\nbind {host}"));
                let log = "log {\nexclude http.handlers.reverse_proxy.health_checker\n}";
                format!("{{\nadmin off\nauto_https off\n{log}\n}}\n{text}")
            }
        };
        fs::write(dir.join("config"), whole.replace("db.example.com", "localhost"))?;
        command.current_dir(dir);
        Ok(command)
    }
}

/// Returns a configuration for members without TLS. Clients still use TLS.
fn for_plain_members(text: &str) -> String {
    let lines = text.split_inclusive('\n').filter(|line| !line.contains("# members' TLS"));
    lines.collect::<String>().replace("proxy_pass https:", "proxy_pass http:")
}

struct Proxy {
    process: Child,
    dir: TempDir,
    address: String,
    dial: Arc<dyn Dial>,
    /// An admin's token, or empty.
    token: String,
}

impl Proxy {
    async fn before_plain(program: Program, members: &[String]) -> Result<Proxy> {
        Proxy::start(program, &for_plain_members(&program.shipped(members)?)).await
    }

    /// The proxy also serves the members below `/quire`.
    async fn before_secure(program: Program, secure: &Secure) -> Result<Proxy> {
        let text = program.shipped(&secure.cluster.addresses())?.replace("#prefix ", "");
        let text = text.replace("/etc/ssl/quire/ca.pem", &secure.file("ca.pem"));
        let mut proxy = Proxy::start(program, &text).await?;
        proxy.token = secure.admin.trim().to_owned();
        Ok(proxy)
    }

    async fn start(program: Program, text: &str) -> Result<Proxy> {
        let dir = tempfile::tempdir()?;
        let site = rcgen::generate_simple_self_signed(["localhost".into(), "127.0.0.1".into()])?;
        let certificate = site.cert.pem();
        fs::write(dir.path().join("trusted.pem"), &certificate)?;
        fs::write(
            dir.path().join("site.pem"),
            certificate.clone() + &site.signing_key.serialize_pem(),
        )?;

        let address = free_address()?;
        let text = text.replace("/etc/ssl/quire", &dir.path().display().to_string());
        let mut command = program.command(&text, &address, dir.path())?;
        command.stderr(fs::File::create(dir.path().join("log"))?).kill_on_drop(true);
        let process = command.spawn().context("the proxy is missing: run `.ci/tools full`")?;
        let dial = Arc::new(TlsDial::new(certificate.as_bytes(), None)?);
        let mut proxy = Proxy { process, dir, address, dial, token: String::new() };

        wait_for("the proxy to listen", async || {
            ensure!(proxy.process.try_wait()?.is_none(), "{program:?} has ended");
            Ok(PlainDial.dial(&proxy.address).await.ok())
        })
        .await?;
        Ok(proxy)
    }

    fn http(&self) -> Http {
        let mut http = Http::plain(&self.address);
        http.dial = self.dial.clone();
        if !self.token.is_empty() {
            http.set("authorization", &format!("Bearer {}", self.token));
        }
        http
    }

    fn url(&self) -> String {
        self.address.replace("127.0.0.1", "https://localhost")
    }

    fn certificate(&self) -> PathBuf {
        self.dir.path().join("trusted.pem")
    }
}

impl Drop for Proxy {
    /// Prints the end of the log. Only a test that fails shows it.
    fn drop(&mut self) {
        let log = fs::read_to_string(self.dir.path().join("log")).unwrap_or_default();
        for line in log.lines().skip(log.lines().count().saturating_sub(10)) {
            println!("{line}");
        }
    }
}
