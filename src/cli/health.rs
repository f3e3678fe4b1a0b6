//! `quire health`: checks that nodes can serve clients. With `--live` it checks only that they
//! answer. The command is meant for the health probes of containers.
//!
//! *Invariant*: the command succeeds only if *every* given node passes the check. Without `--live`,
//! all nodes must also name the same leader.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{bail, ensure};
use clap::Args;
use futures::future::join_all;

use super::args::{LogArgs, ServerArgs, parse_wait};
use super::process::{CommandError, runtime, say};
use super::{ask, logging};

#[derive(Clone, Debug, Args)]
pub(crate) struct HealthArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// Check only that the process answers, even without a leader (for liveness probes)
    #[arg(long)]
    live: bool,
    /// Time limit for each node's answer
    #[arg(long, value_name = "TIME", value_parser = parse_wait, default_value = "3s")]
    timeout: Duration,
}

pub(crate) fn run(args: &HealthArgs, log: &LogArgs) -> Result<(), CommandError> {
    logging::start_client(log)?;
    Ok(runtime()?.block_on(check(&args.server.addresses(), args.live, args.timeout))?)
}

async fn check(addresses: &[String], live: bool, within: Duration) -> anyhow::Result<()> {
    let answers = join_all(addresses.iter().map(|address| check_one(address, live, within))).await;
    let (mut troubles, mut findings) = (Vec::new(), BTreeSet::new());
    for (address, answer) in addresses.iter().zip(answers) {
        match answer {
            Ok(finding) => {
                say(format_args!("{address}: {finding}"));
                findings.insert(finding);
            }
            Err(trouble) => troubles.push(format!("{trouble:#}")),
        }
    }
    ensure!(troubles.is_empty(), "{}", troubles.join("\n"));
    ensure!(
        findings.len() <= 1,
        "these nodes name different leaders: if that lasts, they belong to different clusters"
    );
    Ok(())
}

/// Checks one node, and returns the text to print if the node is healthy. Nodes that know the same
/// leader get the same text, so `check` finds different leaders by comparing the texts.
async fn check_one(address: &str, live: bool, within: Duration) -> anyhow::Result<String> {
    if live {
        ask::leader(address, within).await?;
        return Ok("it answers".to_owned());
    }
    let status = ask::status(address, within).await?;
    for trouble in [&status.why, &status.wrong] {
        ensure!(trouble.as_bytes().is_empty(), "{address}: {trouble}");
    }
    let leader = status.members.iter().find(|member| member.id == status.leader);
    let Some(leader) = leader else { bail!("{address}: it knows no leader") };
    Ok(format!("ok, the leader is {} (node {})", leader.address, leader.id))
}
