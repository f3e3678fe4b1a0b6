//! Tests of whole nodes with power cuts, damaged bytes and failing disk calls. Their code is in
//! `cluster_tests::storage`.

use anyhow::{Result, ensure};
use cluster_tests::storage::{Counts, cuts, damage, fails};
use cluster_tests::tier::size;

fn tell(what: &str, counts: Result<Counts>) -> Result<Counts> {
    let counts = counts?;
    println!("{what}: {counts:?}");
    Ok(counts)
}

fn count(counts: &Counts, what: &str) -> u64 {
    counts.get(what).copied().unwrap_or(0)
}

#[test]
fn cuts_of_one_node() -> Result<()> {
    let counts = tell("R3 one node", cuts::alone(3, size(380, 380, 15_000)))?;
    ensure!(count(&counts, "acknowledged") > 300, "{counts:?}");
    Ok(())
}

#[test]
fn cuts_of_three_nodes_at_one_moment() -> Result<()> {
    tell("R3 three nodes", cuts::together(3, size(17, 70, 3_000))).map(drop)
}

#[test]
fn cuts_of_a_follower_that_receives_a_snapshot() -> Result<()> {
    tell("R3 a reception", cuts::receiving(3, size(12, 50, 2_000))).map(drop)
}

#[test]
fn damage_of_one_node() -> Result<()> {
    let counts = tell("R4 one node", damage::alone(4, size(475, 1_900, 97_000)))?;
    for found in ["found by a read", "refused: log", "refused: node.toml", "repaired by proof"] {
        ensure!(count(&counts, found) > 0, "{found}: none of {counts:?}");
    }
    Ok(())
}

#[test]
fn damage_of_one_of_three_nodes() -> Result<()> {
    let counts = tell("R4 one of three", damage::one_of_three(4, size(25, 100, 3_000)))?;
    ensure!(count(&counts, "found by a read, repaired") > 0, "{counts:?}");
    Ok(())
}

#[test]
#[ignore = "long"]
fn damage_of_all_three_nodes() -> Result<()> {
    let counts = tell("R4 all three", damage::all_three(7, size(60, 60, 2_000)))?;
    for found in ["all refuse", "what is damaged is not served", "nodes wait for each other"] {
        ensure!(count(&counts, found) > 0, "{found}: none of {counts:?}");
    }
    Ok(())
}

#[test]
fn damage_of_what_a_follower_receives() -> Result<()> {
    let counts = tell("R4 a reception", damage::receiving(4, size(10, 40, 2_000)))?;
    ensure!(count(&counts, "refused: install record") > 0, "{counts:?}");
    Ok(())
}

#[test]
fn calls_that_fail() -> Result<()> {
    let counts = tell("R5", fails::calls(5, size(10, 200, 2_000)))?;
    for end in ["nodes that stopped", "nodes that continued"] {
        ensure!(count(&counts, end) > 0, "{end}: none of {counts:?}");
    }
    Ok(())
}
