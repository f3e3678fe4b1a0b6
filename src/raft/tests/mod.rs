//! Tests of several parts together: transfers over pipes, the storage test suite, and clusters in
//! this process.

mod adapted;
mod cluster;
mod forgotten;
mod parts;
mod suite;
mod toy;
mod wires;

/// No simulation finds these two planted bugs. Each breaks a rule that has a test of its own.
#[test]
#[cfg_attr(not(feature = "planted"), ignore = "needs --workspace, or the feature planted")]
fn the_bugs_of_a_restart_are_found() {
    for (bug, test) in [
        ("lease-forgotten", "a_restarted_node_waits_a_lease_and_the_drift"),
        ("leader-restored", "a_restarted_leader_does_not_go_on_in_its_term"),
    ] {
        let mut command = std::process::Command::new(std::env::current_exe().unwrap());
        let output = command.env(quire_base::planted::VARIABLE, bug).arg(test).output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(said.contains("0 passed; 1 failed"), "{bug}: {said}");
    }
}
