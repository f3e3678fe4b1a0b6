//! Checks that the tests with real processes find bugs. Each test here switches on a known bug (see
//! `quire_base::planted`) in the nodes of another test, which must then fail.

use std::process::Command;

use quire_base::planted::VARIABLE;

fn fails_with(bug: &str, test: &str, complaint: &str) {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.env("QUIRE_BIN", cluster_tests::program().unwrap()).env(VARIABLE, bug);
    let output = command.args([test, "--include-ignored"]).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(!output.status.success() && said.contains(complaint), "{said}");
}

#[test]
fn lease_outlived() {
    fails_with("lease-outlived", "levels::a_lease_ends", "answered without a lease");
}

#[test]
#[ignore = "long"]
fn majority_unchecked() {
    fails_with("majority-unchecked", "voters::a_vote_is_not_taken", "1 failed");
}
