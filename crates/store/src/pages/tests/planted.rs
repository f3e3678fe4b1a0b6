//! Runs other tests of this program with a known bug (see `quire_base::planted`). They must fail.

use std::process::Command;

use quire_base::planted::VARIABLE;

#[test]
#[cfg_attr(not(feature = "planted"), ignore = "needs --workspace, or the feature planted")]
fn bugs_of_checkpoints_and_kept_databases_are_found() {
    for (bug, test, complaint) in [
        (
            "record-before-bases",
            "a_power_cut_among_overlapping_checkpoints",
            "lacks what the record",
        ),
        ("old-hash-kept", "a_lost_write_is_found", "the old page was served"),
        ("read-ahead-unchecked", "a_scan_finds_damage", "a damaged page was served"),
        ("read-ahead-unchecked", "a_scan_follows_a_checkpoint", "an old page was served"),
        ("snapshot-keeps-overlay", "versions_in_the_overlay_alone", "does not match its hash"),
    ] {
        let mut command = Command::new(std::env::current_exe().unwrap());
        let output = command.env(VARIABLE, bug).arg(test).output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success() && said.contains(complaint), "{bug}: {said}");
    }
}
