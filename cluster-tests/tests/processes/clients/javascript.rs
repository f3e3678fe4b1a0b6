//! Quire's package for JavaScript, against a cluster with TLS. The programs are in
//! `cluster-tests/clients/javascript/own`.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context as _, Result, bail, ensure};
use cluster_tests::tools::last_release;
use cluster_tests::{Cluster, Options, PATIENCE, tier, wait_for};
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::protocols::{Secure, follower, quire};

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/javascript");

struct Program {
    secure: Secure,
    child: Child,
    input: ChildStdin,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Program {
    fn start(secure: Secure, path: &str, argument: &str) -> Result<Program> {
        std::fs::write(secure.file("admin.token"), &secure.admin)?;
        let path = Path::new(PROGRAMS).join(path);
        let mut child = Command::new("node")
            .arg(&path)
            .arg(argument)
            .current_dir(path.parent().context("its folder")?)
            .env("QUIRE_TEST_SERVERS", secure.cluster.servers())
            .env("QUIRE_TEST_CREDENTIALS", secure.files.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let input = child.stdin.take().context("its input")?;
        let lines = BufReader::new(child.stdout.take().context("its output")?).lines();
        Ok(Program { secure, child, input, lines })
    }

    async fn say(&mut self, line: &str) -> Result<()> {
        Ok(self.input.write_all(format!("{line}\n").as_bytes()).await?)
    }

    async fn hear(&mut self) -> Result<String> {
        let line = timeout(4 * PATIENCE, self.lines.next_line()).await.context("silence")??;
        line.context("the program has failed")
    }

    /// Does what the program asks for, until it has passed.
    async fn finish(mut self) -> Result<()> {
        loop {
            let line = self.hear().await?;
            match line.split_once(' ') {
                None if line == "passed" => break,
                Some(("kill", address)) => {
                    let cluster = &mut self.secure.cluster;
                    let id = cluster.all().find(|id| cluster.address(*id) == address);
                    cluster.kill(id.context("a member")?)?;
                }
                Some(("transfer", _)) => self.secure.cluster.transfer(None).await?,
                Some(("replace", name)) => {
                    let mut admin = self.secure.as_admin().await?;
                    let file = admin.send(&format!("GET /db/{name}/file"), "").await?.body;
                    let put = format!("PUT /db/{name}/file?replace");
                    ensure!(admin.send_bytes(&put, file).await?.status == 200);
                }
                _ => bail!("the program printed: {line}"),
            }
            self.say("done").await?;
        }
        ensure!(timeout(PATIENCE, self.child.wait()).await??.success());
        Ok(())
    }

    async fn wait_progress(&mut self) -> Result<()> {
        self.say("progress").await?;
        self.hear().await.map(drop)
    }

    async fn wait_ready(&self, id: usize) -> Result<()> {
        let mut http = self.secure.http(id, "")?;
        wait_for("the member", async || Ok(http.ok("GET /readyz?rollout", "").await.ok())).await?;
        Ok(())
    }

    /// The program must go on while the member is away.
    async fn cause(&mut self, fault: Fault, id: usize) -> Result<()> {
        let cluster = &mut self.secure.cluster;
        match fault {
            Fault::Kill => cluster.kill(id)?,
            Fault::Freeze => cluster.pause(id)?,
            Fault::Restart => drop(tokio::task::block_in_place(|| cluster.stop(id))?),
        }
        self.wait_progress().await?;
        match fault {
            Fault::Freeze => self.secure.cluster.resume(id)?,
            Fault::Kill | Fault::Restart => self.secure.cluster.restart(id)?,
        }
        self.wait_ready(id).await
    }

    /// Every fourth fault hits a follower.
    async fn cause_faults(mut self, count: usize) -> Result<()> {
        self.wait_progress().await?;
        let faults = [Fault::Kill, Fault::Freeze, Fault::Restart].into_iter().cycle();
        for (number, fault) in (1..=count).zip(faults) {
            let cluster = &self.secure.cluster;
            let id = if number % 4 == 0 {
                follower(cluster).await?
            } else {
                cluster.wait_for_leader().await?
            };
            self.cause(fault, id).await.with_context(|| format!("fault {number}, {fault:?}"))?;
        }
        self.say("stop").await?;
        self.finish().await
    }
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Freeze,
    Restart,
}

async fn secure() -> Result<Secure> {
    Secure::start(Options::new(3)).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn ordinary_work_goes_through_and_mistakes_are_named() -> Result<()> {
    let secure = secure().await?;
    let other = Cluster::start(1).await?;
    secure.user("shop", json!({ "shop": "read" })).await?;
    let secret = secure.file("secret");
    quire(&format!("cert issue --user shop --secret-file {secret} --out {}", secure.file("")))?;
    Program::start(secure, "own/ordinary.mjs", other.address(1))?.finish().await
}

/// No call of drizzle or Prisma fails, and each write is stored as it was answered.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn no_call_fails_through_faults() -> Result<()> {
    Program::start(secure().await?, "own/faults.mjs", "direct")?.cause_faults(20).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn no_call_fails_through_faults_and_dropped_answers() -> Result<()> {
    let program = Program::start(secure().await?, "own/faults.mjs", "dropping")?;
    program.cause_faults(tier::size(3, 20, 200)).await
}

/// Members of the last release ignore keys. So a call may fail, but it must not store twice. Each
/// fault upgrades a member, and a follower and the leader are of either release in turn.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn nothing_is_stored_twice_beside_the_last_release() -> Result<()> {
    let older = Options { program: Some(last_release()?), ..Options::new(3) };
    let mut program = Program::start(Secure::start(older).await?, "own/faults.mjs", "mixed")?;
    program.wait_progress().await?;
    program.secure.cluster.upgrade();
    for upgraded in 1..=3 {
        program.secure.cluster.transfer(Some(upgraded)).await?;
        program.cause(Fault::Kill, upgraded).await?;
        for leader in 1..=3 {
            program.secure.cluster.transfer(Some(leader)).await?;
            program.cause(Fault::Freeze, leader).await?;
        }
    }
    program.say("stop").await?;
    program.finish().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_readme_runs_on_the_packed_package() -> Result<()> {
    Program::start(secure().await?, "own/installed.mjs", "")?.finish().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn drizzle_kit_1_kysely_and_better_auth_work() -> Result<()> {
    Program::start(secure().await?, "newest/tools.mjs", "")?.finish().await
}
