//! Runs other tests of this program with a known bug (see `quire_base::planted`). They must fail.

use std::process::Command;

use quire_base::planted::VARIABLE;

#[test]
#[cfg_attr(not(feature = "planted"), ignore = "needs --workspace, or the feature planted")]
fn bugs_of_sessions_and_waivers_are_found() {
    for (bug, test, complaint) in [
        ("answer-not-compared", "commits_are_a_serial_order", "differs from SQLite"),
        ("rowid-taken", "commits_are_a_serial_order", "differs from SQLite"),
        ("rowid-taken", "a_rowid_that_another_writer_took", "COMMIT: Ok"),
        ("changed-read-skipped", "commits_are_a_serial_order", "differs from SQLite"),
        ("written-page-unlisted", "a_page_that_a_commit_left", "COMMIT: Ok"),
        ("stale-read", "a_replaced_leader_answers_no", "a stale read"),
        ("held-answer-sent", "a_held_answer_shows_no", "shows an uncommitted row"),
        ("level-outlived", "a_check_serves_one_transaction", "a stale answer"),
        ("lease-waived", "followers_wait_for_no_lease", "stale lease read"),
        ("short-lease-cut", "followers_wait_out_the_short_lease", "stale lease read"),
        ("short-lease-outlived", "followers_wait_out_the_short_lease", "stale lease read"),
    ] {
        let mut command = Command::new(std::env::current_exe().unwrap());
        let output =
            command.env(VARIABLE, bug).env("QUIRE_SEEDS", "100").arg(test).output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success() && said.contains(complaint), "{bug}: {said}");
    }
}
