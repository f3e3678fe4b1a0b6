//! A fault at every moment of a client's work (`cluster_tests::sim::moments`).

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Result, bail, ensure};
use cluster_tests::sim::moments::PARTS;
use cluster_tests::tier::size;

/// The planted bugs that concern answers, each with a part that has found it. After a change of the
/// cases, a later part may be the one.
const BUGS: [(&str, usize); 9] = [
    ("stale-read", 0),
    ("lease-outlived", 0),
    ("answer-before-debt", 0),
    ("head-served", 0),
    ("check-without-snapshot", 0),
    ("dependencies-dropped", 0),
    ("cached-schema-unread", 0),
    ("held-answer-sent", 0),
    ("level-outlived", 7),
];

/// Returns the wrong answers of a part. Each part needs a process of its own.
fn play(part: usize, bug: Option<&str>) -> Result<Option<String>> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_cluster-tests"));
    command.args(["moments", "--part", &part.to_string()]);
    command.args(bug.iter().flat_map(|bug| ["--bug", bug]));
    let output = command.env("RUST_BACKTRACE", "0").stdin(Stdio::null()).output()?;
    let said = String::from_utf8([output.stdout, output.stderr].concat())?;
    Ok((!output.status.success()).then_some(said))
}

#[test]
fn no_answer_shows_what_a_quorum_does_not_hold() -> Result<()> {
    let next = AtomicUsize::new(0);
    let work = || loop {
        let part = next.fetch_add(1, Ordering::Relaxed);
        if part >= size(2, PARTS, PARTS) {
            return Ok(());
        }
        if let Some(wrong) = play(part, None)? {
            bail!("{wrong}again: target/debug/cluster-tests moments --part {part} --print");
        }
    };
    std::thread::scope(|scope| {
        let other = scope.spawn(work);
        work().and(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

#[test]
#[ignore = "long"]
fn each_planted_bug_of_answers_is_found() -> Result<()> {
    for (bug, first) in BUGS {
        let mut parts = (first..PARTS).chain(0..first);
        let found = parts
            .find_map(|part| play(part, Some(bug)).map(|wrong| Some((part, wrong?))).transpose());
        let Some((part, wrong)) = found.transpose()? else { bail!("{bug} was not found") };

        // The oracle must have found it, and not a crash or a wait that has run out.
        let verdict = wrong.lines().find(|line| line.contains("and SQLite has"));
        ensure!(verdict.is_some(), "{bug}: {wrong}");
        println!("{bug}: found in part {part}: {}", verdict.unwrap_or_default());
    }
    Ok(())
}
