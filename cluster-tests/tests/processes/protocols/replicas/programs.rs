//! Programs with the unmodified replicas of libSQL and Turso. Each scenario tells its own story.

use anyhow::Result;
use cluster_tests::tier::size;
use cluster_tests::tools::python;
use tokio::process::Command;

use super::super::clients::run_as_admin;

const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients");

async fn run_python(file: &str, scenario: &str) -> Result<()> {
    let mut command = Command::new(python()?);
    command.arg(format!("{CLIENTS}/python/{file}"));
    command.env("QUIRE_TEST_KILLS", size("3", "50", "500"));
    run_as_admin(&mut command, scenario).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn libsqls_replica_goes_on_after_kills_of_its_program() -> Result<()> {
    run_python("replica_files.py", "kills").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn two_clients_in_python_share_a_file() -> Result<()> {
    run_python("replica_files.py", "two_clients").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn two_clients_in_javascript_share_a_file() -> Result<()> {
    let mut command = Command::new("node");
    command.arg("replicas.mjs").current_dir(format!("{CLIENTS}/javascript"));
    run_as_admin(&mut command, "two-clients").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_replica_that_was_changed_locally_is_repaired() -> Result<()> {
    run_python("replica_files.py", "repair").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn tursos_pushes_fire_no_actions_of_foreign_keys() -> Result<()> {
    run_python("pushes.py", "foreign_keys").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn tursos_pushes_report_each_failed_step() -> Result<()> {
    run_python("pushes.py", "failed_steps").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn tursos_pushes_need_the_role_of_their_changes() -> Result<()> {
    run_python("pushes.py", "roles").await
}
