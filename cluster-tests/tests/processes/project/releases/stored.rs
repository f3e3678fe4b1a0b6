//! Starts the three killed members that a release stored, and repeats the calls that the release
//! answered on them. The calls read rows, users, changes, events, a request id, settings, backups
//! and archives.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Child;

use anyhow::{Context, Result, ensure};
use cluster_tests::{PATIENCE, wait_for};
use serde::Deserialize;
use serde_json::Value;
use tempfile::TempDir;

use super::{data, files, manual, quire, unpack};

/// A command or an HTTP request, with the answer of the release.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Call {
    run: Vec<String>,
    /// Method and path.
    http: String,
    headers: Vec<String>,
    body: String,
    /// The answer is an endless stream. Reading ends after the event with this text.
    until: Option<String>,
    status: i32,
    text: Option<String>,
    contains: String,
    /// JSON keys of the answer, such as `.members[].id`.
    keys: BTreeSet<String>,
}

pub struct Members {
    pub dir: TempDir,
    processes: Vec<Child>,
}

impl Drop for Members {
    fn drop(&mut self) {
        for (process, node) in self.processes.iter_mut().zip(1..) {
            let _ = process.kill();
            let _ = process.wait();
            // The test runner shows this only after a failure.
            let log = std::fs::read_to_string(self.dir.path().join(format!("{node}.log")));
            println!("--- node {node}\n{}", log.unwrap_or_default());
        }
    }
}

impl Members {
    pub fn unpack(archive: &Path) -> Result<Members> {
        Ok(Members { dir: unpack(archive)?, processes: Vec::new() })
    }

    /// Returns the token of an admin.
    pub fn token(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.dir.path().join("token"))?.trim().to_owned())
    }

    pub async fn start(&mut self) -> Result<()> {
        for node in 1..=3 {
            let line =
                format!("serve --config member.toml --dir {node} --address unix:{node}.sock");
            let log = File::create(self.dir.path().join(format!("{node}.log")))?;
            let mut command = quire()?;
            command.current_dir(&self.dir).args(line.split(' ')).stderr(log);
            self.processes.push(command.spawn()?);
        }
        let health = Call { run: vec!["health".to_owned()], ..Call::default() };
        wait_for("healthy members", async || Ok((self.run(&health)?.0 == 0).then_some(()))).await
    }

    fn run(&self, call: &Call) -> Result<(i32, String)> {
        let mut command = quire()?;
        command.current_dir(&self.dir).args(&call.run).env("QUIRE_TOKEN_FILE", "token");
        let output = command.env("QUIRE_SERVER", "unix:1.sock,unix:2.sock,unix:3.sock").output()?;
        print!("{}", String::from_utf8_lossy(&output.stderr));
        Ok((output.status.code().context("no exit code")?, String::from_utf8(output.stdout)?))
    }

    fn send(&self, call: &Call, node: usize) -> Result<(i32, String)> {
        let mut head = vec![format!("{} HTTP/1.0", call.http), "Host: localhost".to_owned()];
        head.extend(call.headers.iter().cloned());
        head.push(format!("Content-Length: {}", call.body.len()));
        if !head.iter().any(|line| line.starts_with("Authorization")) {
            head.push(format!("Authorization: Bearer {}", self.token()?));
        }
        let mut stream = UnixStream::connect(self.dir.path().join(format!("{node}.sock")))?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.write_all(format!("{}\r\n\r\n{}", head.join("\r\n"), call.body).as_bytes())?;
        let (mut answer, mut buffer) = (Vec::new(), [0; 4096]);
        let started = std::time::Instant::now();
        loop {
            let count = stream.read(&mut buffer)?;
            answer.extend(&buffer[..count]);
            let text = String::from_utf8_lossy(&answer);
            let has_event = |end: &String| text.contains(end) && text.ends_with("\n\n");
            if count == 0 || call.until.as_ref().is_some_and(has_event) {
                let (head, body) = text.split_once("\r\n\r\n").context("no HTTP answer")?;
                return Ok((head.split(' ').nth(1).context("no status")?.parse()?, body.into()));
            }
            ensure!(started.elapsed() < PATIENCE, "{call:?} does not end: {text}");
        }
    }

    fn get(&self, path: &str, node: usize) -> Result<String> {
        let call = Call { http: format!("GET {path}"), ..Call::default() };
        let (status, text) = self.send(&call, node)?;
        ensure!(status == 200, "{path}: {status} {text}");
        Ok(text)
    }

    pub async fn repeat(&self, file: &Path) -> Result<()> {
        for line in std::fs::read_to_string(file)?.lines() {
            let call: Call = serde_json::from_str(line)?;
            // Only the leader knows some keys, and others need a timely answer of each member.
            let only_reads =
                call.http.starts_with("GET") || call.run.iter().any(|it| it == "--json");
            let (mut missing, mut node) = (call.keys.clone(), 0);
            let answered = wait_for("all keys", async || {
                node = node % 3 + 1;
                let (status, text) =
                    if call.run.is_empty() { self.send(&call, node)? } else { self.run(&call)? };
                let is_same = call.text.as_ref().is_none_or(|expected| *expected == text);
                let is_right = status == call.status && is_same && text.contains(&call.contains);
                ensure!(is_right, "the answer is {status} {text:?}");
                for value in text.lines().filter_map(|line| serde_json::from_str(line).ok()) {
                    remove_keys(&value, "", &mut missing);
                }
                ensure!(missing.is_empty() || only_reads, "the answer is {text}");
                Ok(missing.is_empty().then_some(()))
            });
            let answered = answered.await;
            answered.with_context(|| format!("{file:?}: {line}\nmissing keys: {missing:?}"))?;
        }
        Ok(())
    }

    fn check_routes(&self, file: &Path) -> Result<()> {
        // Other tests compare this document with the routes that a node serves.
        let document: Value = serde_json::from_str(&self.get("/openapi.json", 1)?)?;
        for line in std::fs::read_to_string(file)?.lines() {
            let (method, path) = line.split_once(' ').context("a route without a method")?;
            ensure!(document["paths"][path][method].is_object(), "{file:?}: {line} is gone");
        }
        Ok(())
    }

    fn check_metrics(&self, file: &Path) -> Result<()> {
        let page = (1..=3).map(|node| self.get("/metrics", node)).collect::<Result<String>>()?;
        for line in std::fs::read_to_string(file)?.lines() {
            let mut words = line.split(' ');
            let name = words.next().context("an empty line")?;
            ensure!(quire::internal::Metrics::NAMES.contains(&name), "{file:?}: {name} is gone");
            // A metric with labels shows only after its first event.
            let head = format!("# TYPE quire_{name} ");
            let shown = page.lines().find_map(|line| line.strip_prefix(&head));
            let (Some(shown), Some(kind)) = (shown, words.next()) else { continue };
            ensure!(shown == kind, "{file:?}: {name} is a {shown}");
            let series = page.lines().filter(|line| line.starts_with(&format!("quire_{name}")));
            let series = series.collect::<String>().replace('{', ",");
            for label in words {
                ensure!(series.contains(&format!(",{label}=")), "{name} has lost {label}");
            }
        }
        Ok(())
    }
}

fn remove_keys(value: &Value, path: &str, keys: &mut BTreeSet<String>) {
    keys.remove(path);
    for (key, inner) in value.as_object().into_iter().flatten() {
        remove_keys(inner, &format!("{path}.{key}"), keys);
    }
    for inner in value.as_array().into_iter().flatten() {
        remove_keys(inner, &format!("{path}[]"), keys);
    }
}

#[tokio::test]
async fn a_stored_cluster_opens_whole_and_answers_as_its_release_did() -> Result<()> {
    for archive in files("cluster.tar.gz")? {
        let release = archive.parent().context("no folder")?;
        // The calls of 0.1 run on each cluster. `start.rs` opens a directory of that release.
        let callers = [release, &data().join("0.1")];
        let mut members = Members::unpack(&archive)?;
        for caller in callers {
            members.repeat(&caller.join("stopped.jsonl")).await?;
        }
        members.start().await?;
        for caller in callers {
            members.repeat(&caller.join("running.jsonl")).await?;
        }
        if manual().starts_with(release) {
            members.check_routes(&manual().join("routes.txt"))?;
            members.check_metrics(&manual().join("metrics.txt"))?;
        }
    }
    Ok(())
}
