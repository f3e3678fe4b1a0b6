//! Failover between distant members, on slow disks and with slow names, with the default timeouts
//! (`cluster_tests::sim::failover`). `--nocapture` shows the times, which are simulated.

use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use cluster_tests::sim::failover::{Case, Setting, Story};
use cluster_tests::tier::size;

/// Limit of real time for one case, in seconds.
const CASE_MAX: &str = "600";

/// The settings in which Quire promises a time.
const PROMISED: [Setting; 4] =
    [Setting::Near, Setting::Far, Setting::SlowSyncs, Setting::SlowNames];

const LOSSES: [Story; 3] = [Story::Killed, Story::Frozen, Story::CutOff];

/// The number of members, and whether clients read by lease.
const CLUSTERS: [(u64, bool); 4] = [(3, false), (5, true), (3, true), (5, false)];

/// Plays each story in each setting. The clusters take turns.
fn play(stories: &[Story], settings: &[Setting]) -> Result<()> {
    let mut failures = Vec::new();
    let mut seed = 0;
    for &setting in settings {
        for &story in stories {
            for _ in 0..size(1, 2, 25 * CLUSTERS.len()) {
                let (nodes, lease_reads) = CLUSTERS[seed % CLUSTERS.len()];
                seed += 1;
                if let Err(error) = play_one(Case { story, setting, nodes, lease_reads }, seed) {
                    failures.push(error.to_string());
                }
            }
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Each seed needs a process of its own.
fn play_one(case: Case, seed: usize) -> Result<()> {
    let arguments = format!("failover {case} --seed {seed}");
    let mut command = Command::new("timeout");
    command.args([CASE_MAX, env!("CARGO_BIN_EXE_cluster-tests")]).args(arguments.split(' '));
    let output = command.env("RUST_BACKTRACE", "0").stdin(Stdio::null()).output()?;

    let said = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    println!("{arguments}: {}", said.trim_end());
    ensure!(
        output.status.success(),
        "{}: {said}{errors}again: target/debug/cluster-tests {arguments} --print",
        output.status
    );
    Ok(())
}

/// A leader is cut off from its followers, but not from its clients. They must write again within
/// 4 s between near members, and within 10 s in each slow setting.
#[test]
fn writes_resume_after_a_leader_is_cut_off() -> Result<()> {
    play(&[Story::CutOff], size(&PROMISED[1..3], &PROMISED[..], &PROMISED[..]))
}

/// The same times hold if the leader's process dies or freezes.
#[test]
#[ignore = "long"]
fn writes_resume_after_a_leader_is_killed_or_frozen() -> Result<()> {
    play(&[Story::Killed, Story::Frozen], &PROMISED)
}

/// The same times hold if a cut has only one direction.
#[test]
#[ignore = "long"]
fn writes_resume_after_a_one_way_cut() -> Result<()> {
    play(&[Story::Deaf, Story::Mute], &[Setting::Near, Setting::Far])
}

/// A leader without a quorum lets the others elect, but does not stay silent. Writes resume within
/// 10 s whenever a majority can all talk to each other.
#[test]
fn writes_resume_after_a_partial_cut() -> Result<()> {
    let stories = [Story::ShorterLog, Story::Bridge, Story::Partial];
    play(size(&stories[..2], &stories, &stories), size(&PROMISED[..1], &PROMISED[..3], &PROMISED))
}

/// A leader that nobody can dial says so, and hands over for good.
#[test]
fn an_undialable_leader_hands_over() -> Result<()> {
    let stories = [Story::UndialableAndCut, Story::Undialable];
    play(&stories, size(&PROMISED[..1], &PROMISED[..3], &PROMISED))
}

/// All members lose power. They must elect a leader again, and keep each acknowledged write.
#[test]
#[ignore = "long"]
fn a_whole_cluster_restarts() -> Result<()> {
    play(&[Story::Restart], &PROMISED)
}

/// An operator moves leadership, and then stops the leader. No client may see an error.
#[test]
#[ignore = "long"]
fn a_planned_handover_fails_no_request() -> Result<()> {
    play(&[Story::Handover], &PROMISED)
}

/// A slow cluster is healthy. It has no election, fails no request, and always names its leader.
#[test]
#[ignore = "long"]
fn a_healthy_cluster_keeps_its_leader() -> Result<()> {
    play(&[Story::Idle, Story::Busy], &PROMISED)
}

/// A follower restarts, or a member joins and gets its vote. Neither disturbs the leader or a client.
#[test]
#[ignore = "long"]
fn a_starting_member_causes_no_election() -> Result<()> {
    play(&[Story::FollowerRestart, Story::Join], &PROMISED[1..])
}

/// A majority that can talk elects a leader, even at a round trip of 400 ms or with syncs of 2 s.
/// With longer election timeouts, it does so at a round trip of 1 s.
#[test]
#[ignore = "long"]
fn a_very_slow_cluster_elects_at_last() -> Result<()> {
    play(&LOSSES, &[Setting::Farther, Setting::VeryFar, Setting::VerySlowSyncs])
}

/// A leader without a quorum stops naming itself after about 2 s. If its links heal before an
/// election, writes resume.
#[test]
fn writes_resume_after_a_healed_cut() -> Result<()> {
    play(&[Story::Healed], size(&PROMISED[..1], &PROMISED[..], &PROMISED[..]))
}

/// A leader whose disk stalls hands over, also to a member whose disk is slow.
#[test]
#[ignore = "long"]
fn a_leader_with_a_stalled_disk_hands_over() -> Result<()> {
    play(&[Story::StalledDisk], &[Setting::Near, Setting::Far, Setting::SlowSyncs])
}
