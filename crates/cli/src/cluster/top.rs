//! `quire top`: members, rates, lags and slow statements, live in the terminal.
//!
//! It shows what each member's `/cluster`, `/metrics` and `/slow` say. A rate is the difference
//! between two samples.
//!
//! *Invariant*: it only reads. A member that does not answer delays a sample by one timeout at
//! most.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _, Read, Write as _};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use bytesize::ByteSize;
use clap::Args;
use futures::future::join_all;
use hyper::Method;
use rustix::termios::{self, LocalModes, OptionalActions, Termios};

use crate::output::table::{Output, OutputMode};
use quire_client::{Client, Options, Value};
use quire_events::db::Cluster;
use quire_events::projections::admin;

use crate::api::Api;
use crate::api::answers::{
    ClusterState, DatabaseNames, MemberSummary, SlowStatement, SlowStatements,
};
use crate::args::{ServerArgs, parse_timeout};
use crate::process::{next_interruption, say};

const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Most databases that are asked for projections, and most projections or slow statements shown.
const DATABASES_MAX: usize = 20;
const ROWS_MAX: usize = 10;

/// In a narrower terminal, the members' table is split into two, with the columns listed below.
const ONE_TABLE_WIDTH_MIN: u16 = 120;
const STATE_COLUMNS: &[usize] = &[0, 1, 2, 3, 10];
const LOAD_COLUMNS: &[usize] = &[0, 4, 5, 6, 7, 8, 9];

/// Moves the cursor home, and clears the screen.
const CLEAR: &str = "\x1b[H\x1b[2J";

#[derive(Clone, Debug, Args)]
pub struct TopArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// Time between two samples
    #[arg(long, value_name = "TIME", value_parser = parse_timeout, default_value = "1s")]
    every: Duration,
    /// Print one picture and end; this is the default without a terminal
    #[arg(long)]
    once: bool,
}

/// What one member has said.
struct MemberSample {
    at: Instant,
    /// The address at which the member has answered.
    address: String,
    cluster: ClusterState,
    /// Values by series, as in `quire_is_leader`.
    metrics: BTreeMap<String, f64>,
    slow: SlowStatements,
}

pub(crate) async fn run(args: &TopArgs) -> Result<()> {
    if args.once || !io::stdout().is_terminal() {
        return show(args, false).await;
    }
    // Signals are caught, so that the terminal gets its settings back.
    let interruption = next_interruption()?;
    let keyboard = Keyboard::take();
    tokio::select! {
        shown = show(args, true) => shown,
        true = wait_for_q(io::stdin()), if keyboard.is_some() => Ok(()),
        _ = interruption => Ok(()),
    }
}

/// Guard that makes the terminal pass on each key at once, without showing it.
///
/// This is less than raw mode: Ctrl-C and Ctrl-Z still send their signals, and each line of output
/// still begins at the left.
struct Keyboard(Termios);

impl Keyboard {
    /// Returns `None` unless this process runs in the foreground of a terminal.
    fn take() -> Option<Keyboard> {
        termios::tcgetpgrp(io::stdin())
            .ok()
            .filter(|group| *group == rustix::process::getpgrp())?;
        let before = termios::tcgetattr(io::stdin()).ok()?;
        let mut keys = before.clone();
        keys.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        termios::tcsetattr(io::stdin(), OptionalActions::Now, &keys).ok()?;
        Some(Keyboard(before))
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        // This fails only if the terminal is gone.
        let _ = termios::tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}

/// Returns true when the user types `q`, and false at the end of the input.
async fn wait_for_q(input: impl Read + Send + 'static) -> bool {
    let mut keys = io::BufReader::new(input).bytes().map_while(Result::ok);
    tokio::task::spawn_blocking(move || keys.any(|key| key == b'q')).await.unwrap_or(false)
}

async fn show(args: &TopArgs, is_live: bool) -> Result<()> {
    let mut api = Api { addresses: args.server.addresses(), timeout: ANSWER_MAX };
    let client = args.server.client(Options {
        call_timeout: ANSWER_MAX,
        create: false,
        ..Options::default()
    })?;
    let mut members = api.get_as::<ClusterState>("/cluster").await?.members;
    let mut before = sample_all(&client, &members).await;
    loop {
        tokio::time::sleep(args.every).await;
        // The addresses from `--server` may be down by now, so use those that answered last.
        if !before.is_empty() {
            api.addresses = before.values().map(|sample| sample.address.clone()).collect();
        }
        let (now, projections) =
            tokio::join!(sample_all(&client, &members), projections(&api, &client));

        let mut picture = Vec::new();
        let mut output = Output::new(&mut picture, OutputMode::Table);
        output.width = width();
        draw_members(&mut output, &members, &before, &now)?;
        draw_replays(&mut output, &before, &now)?;
        let columns = ["database", "projection", "lag", "failed"];
        if !projections.is_empty() {
            output.table(&columns, &projections)?;
        }
        draw_slow(&mut output, &now)?;
        drop(output);
        if is_live {
            io::stdout().write_all(CLEAR.as_bytes())?;
        }
        say(String::from_utf8_lossy(&picture).trim_end());
        if !is_live {
            return Ok(());
        }
        if let Some(sample) = newest(&now) {
            members.clone_from(&sample.cluster.members);
        }
        before = now;
    }
}

/// Returns the width of the terminal. The program `watch` puts it into `COLUMNS`. A serial line
/// reports a width of 0, and gets 80.
fn width() -> Option<u16> {
    let reported = termios::tcgetwinsize(io::stdout()).ok().map(|size| size.ws_col);
    let named = std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok());
    [reported, named, reported.and(Some(80))].into_iter().flatten().find(|width| *width > 0)
}

/// Returns the sample of the leader, or else of the member with the highest term.
fn newest(samples: &BTreeMap<u64, MemberSample>) -> Option<&MemberSample> {
    samples.values().max_by_key(|sample| (sample.cluster.term, sample.cluster.is_from_leader()))
}

async fn sample_all(client: &Client, members: &[MemberSummary]) -> BTreeMap<u64, MemberSample> {
    let sample = async |member: &MemberSummary| {
        let address = crate::ask::locate(client, member.id, &member.address).await.ok()?;
        let api = Api { addresses: vec![address.clone()], timeout: ANSWER_MAX };
        let metrics = api.send(Method::GET, "/metrics", String::new());
        let (cluster, metrics, slow) =
            tokio::join!(api.get_as("/cluster"), metrics, api.get_as("/slow"));
        let sample = |line: &str| {
            line.rsplit_once(' ').and_then(|(name, it)| Some((name.to_owned(), it.parse().ok()?)))
        };
        let metrics = String::from_utf8_lossy(&metrics.ok()?).lines().filter_map(sample).collect();
        // Only an admin sees the slow statements.
        let sample = MemberSample {
            at: Instant::now(),
            address,
            cluster: cluster.ok()?,
            metrics,
            slow: slow.unwrap_or_default(),
        };
        Some((member.id, sample))
    };
    join_all(members.iter().map(sample)).await.into_iter().flatten().collect()
}

impl MemberSample {
    /// Sums the series of a metric that have `label`.
    fn sum(&self, name: &str, label: &str) -> f64 {
        let is_wanted =
            |series: &str| series.split('{').next() == Some(name) && series.contains(label);
        self.metrics.iter().filter(|(series, _)| is_wanted(series)).map(|(_, value)| value).sum()
    }

    fn increase(&self, before: Option<&MemberSample>, name: &str, label: &str) -> f64 {
        before.map_or(0.0, |it| (self.sum(name, label) - it.sum(name, label)).max(0.0))
    }

    fn rate(&self, before: Option<&MemberSample>, name: &str, label: &str) -> f64 {
        let seconds = before.map_or(1.0, |before| (self.at - before.at).as_secs_f64());
        self.increase(before, name, label) / seconds
    }

    /// Returns the cells from "reads/s" to "memory".
    fn figures(&self, before: Option<&MemberSample>) -> [String; 6] {
        let increase = |name, label| self.increase(before, name, label);
        let rate = |kind| {
            format!("{:.0}", self.rate(before, "quire_statement_duration_seconds_count", kind))
        };
        let commits = increase("quire_commit_duration_seconds_count", "");
        let commit_ms = 1000.0 * increase("quire_commit_duration_seconds_sum", "") / commits;
        [
            rate("\"read\""),
            rate("\"write\""),
            if commits > 0.0 { format!("{commit_ms:.1}") } else { String::new() },
            self.sum("quire_sessions", "").to_string(),
            self.sum("quire_transactions_open", "").to_string(),
            ByteSize(self.sum("quire_memory_bytes", "used") as u64).to_string(),
        ]
    }
}

fn draw_members(
    output: &mut Output<'_>,
    members: &[MemberSummary],
    before: &BTreeMap<u64, MemberSample>,
    now: &BTreeMap<u64, MemberSample>,
) -> Result<()> {
    let unknown = ClusterState::default();
    let seen = newest(now).map_or(&unknown, |sample| &sample.cluster);
    output.line(&match seen.leader {
        Some(id) => format!("leader: node {id}, term {}", seen.term),
        None => "there is no leader".to_owned(),
    })?;

    let row = |member: &MemberSummary| -> Vec<Value> {
        let id = member.id;
        let role = if seen.leader == Some(id) { "leader" } else { member.role.as_str() };
        let lag = seen.members.iter().find(|it| it.id == id).and_then(|it| it.lag_entries);
        let sample = now.get(&id);
        let state = match sample {
            Some(sample) => sample.cluster.trouble.as_deref().unwrap_or("ok"),
            None => "does not answer",
        };
        let names = [
            id.to_string(),
            member.address.clone(),
            role.into(),
            lag.map(|it| it.to_string()).unwrap_or_default(),
        ];
        let figures = sample.map(|sample| sample.figures(before.get(&id))).unwrap_or_default();
        names.into_iter().chain(figures).chain([state.to_owned()]).map(Value::from).collect()
    };
    let columns = "node,address,role,lag,reads/s,writes/s,commit ms,sessions,in tx,memory,state";
    let columns: Vec<_> = columns.split(',').collect();
    let rows: Vec<_> = members.iter().map(row).collect();
    if output.width.is_none_or(|width| width >= ONE_TABLE_WIDTH_MIN) {
        return output.table(&columns, &rows);
    }
    for part in [STATE_COLUMNS, LOAD_COLUMNS] {
        let rows: Vec<_> = rows.iter().map(|row| pick(row, part)).collect();
        output.table(&pick(&columns, part), &rows)?;
    }
    Ok(())
}

/// Adds a line if concurrent transactions were replayed or had conflicts.
fn draw_replays(
    output: &mut Output<'_>,
    before: &BTreeMap<u64, MemberSample>,
    now: &BTreeMap<u64, MemberSample>,
) -> Result<()> {
    let rate = |name| now.iter().map(|(id, sample)| sample.rate(before.get(id), name, "")).sum();
    match [rate("quire_replays_total"), rate("quire_conflicts_total")] {
        [0.0_f64, 0.0] => Ok(()),
        [replays, conflicts] => output
            .line(&format!("transactions: {replays:.0} replays/s, {conflicts:.0} conflicts/s"))
            .map_err(Into::into),
    }
}

fn pick<T: Clone>(row: &[T], columns: &[usize]) -> Vec<T> {
    columns.iter().filter_map(|at| row.get(*at).cloned()).collect()
}

fn draw_slow(output: &mut Output<'_>, now: &BTreeMap<u64, MemberSample>) -> Result<()> {
    let mut all: Vec<_> = now.values().flat_map(|sample| &sample.slow.statements).collect();
    all.sort_by_key(|slow| std::cmp::Reverse(slow.at));

    let unix = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let row = |slow: &SlowStatement| -> [Value; 4] {
        let age = Duration::from_secs(unix.saturating_sub(slow.at));
        [
            humantime::format_duration(age).to_string().into(),
            slow.database.as_str().into(),
            // Unlike `{}`, this keeps the fraction of `2.0`.
            format!("{:?}", slow.seconds).into(),
            slow.statement.as_str().into(),
        ]
    };
    let rows: Vec<_> = all.into_iter().take(ROWS_MAX).map(row).collect();
    let columns = ["ago", "database", "seconds", "slow statement"];
    if rows.is_empty() { Ok(()) } else { output.table(&columns, &rows) }
}

/// Returns the projections that lag most. A database without projections answers with an error.
async fn projections(api: &Api, client: &Client) -> Vec<[Value; 4]> {
    let listed = tokio::time::timeout(ANSWER_MAX, api.get_as::<DatabaseNames>("/db")).await;
    let listed = listed.ok().and_then(Result::ok).unwrap_or_default();
    let of = async |name: &str| {
        let all = admin::list(&Cluster::new(client.database(name))).await.unwrap_or_default();
        all.into_iter().map(|status| (name.to_owned(), status)).collect::<Vec<_>>()
    };
    let names = listed.databases.iter().map(String::as_str).take(DATABASES_MAX);
    let mut all: Vec<_> = join_all(names.map(of)).await.into_iter().flatten().collect();
    all.sort_by_key(|(_, status)| std::cmp::Reverse(status.active.lag));
    let row = |(database, it): (String, admin::Status)| {
        [database.into(), it.name.into(), it.active.lag.into(), it.active.failed.into()]
    };
    all.into_iter().take(ROWS_MAX).map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn picture(width: Option<u16>) -> String {
        let member = |id| MemberSummary {
            id,
            address: "192.168.100.101:9001".to_owned(),
            role: "voter".to_owned(),
            ..MemberSummary::default()
        };
        let long = "a very long text ".repeat(9);
        let slow = SlowStatement {
            at: u64::MAX,
            database: "shop".into(),
            seconds: 0.0,
            statement: long.clone(),
        };
        let sample = MemberSample {
            at: Instant::now(),
            address: String::new(),
            cluster: ClusterState {
                leader: Some(1),
                term: 2,
                trouble: Some(long),
                ..Default::default()
            },
            metrics: [("quire_memory_bytes{used}".to_owned(), 123.0 * 1024.0)].into(),
            slow: SlowStatements { statements: vec![slow] },
        };
        let now = BTreeMap::from([(1, sample)]);
        let mut picture = Vec::new();
        let mut output = Output::new(&mut picture, OutputMode::Table);
        output.width = width;
        draw_members(&mut output, &[member(1), member(2)], &BTreeMap::new(), &now).unwrap();
        draw_slow(&mut output, &now).unwrap();
        drop(output);
        String::from_utf8(picture).unwrap()
    }

    #[test]
    fn the_picture_fits_80_columns() {
        let picture = picture(Some(80));
        assert!(picture.lines().all(|line| line.chars().count() <= 80), "{picture}");
        for whole in ["192.168.100.101:9001", "does not answer", "commit ms", "123.0 KiB"] {
            assert!(picture.contains(whole), "{whole}:\n{picture}");
        }
    }

    #[test]
    fn replays_and_conflicts_are_rates() {
        let start = Instant::now();
        let sample = |seconds, replays: f64, conflicts: f64| {
            let metrics = [("quire_replays_total", replays), ("quire_conflicts_total", conflicts)];
            let metrics = metrics.map(|(name, value)| (name.to_owned(), value)).into();
            let at = start + Duration::from_secs(seconds);
            let cluster = ClusterState::default();
            let slow = SlowStatements::default();
            BTreeMap::from([(
                1,
                MemberSample { at, address: String::new(), cluster, metrics, slow },
            )])
        };
        let mut picture = Vec::new();
        let mut output = Output::new(&mut picture, OutputMode::Table);
        draw_replays(&mut output, &sample(0, 5.0, 1.0), &sample(2, 5.0, 1.0)).unwrap();
        draw_replays(&mut output, &sample(0, 5.0, 1.0), &sample(2, 205.0, 7.0)).unwrap();
        drop(output);
        assert_eq!(picture, b"transactions: 100 replays/s, 3 conflicts/s\n");
    }

    #[test]
    fn a_script_gets_one_table_of_members() {
        let is_whole = |line: &str| line.contains("address") && line.contains("memory");
        assert!(picture(None).lines().any(is_whole));
    }

    #[tokio::test]
    async fn only_q_ends_the_picture() {
        assert!(wait_for_q("x q".as_bytes()).await);
        assert!(!wait_for_q("x\n".as_bytes()).await);
    }
}
