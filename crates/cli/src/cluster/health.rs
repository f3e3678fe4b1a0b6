//! `quire health`: checks that nodes can serve clients. With `--live` it checks only that they
//! answer, and with `--rollout` that the next member may be restarted. The command is meant
//! for the health probes of containers.
//!
//! A node that serves may still have warnings, such as a failing backup. The command prints them.
//! It fails for them only with `--strict`, because all members may have the same warning at once.
//!
//! *Invariant*: the command succeeds only if *every* given node passes the check. Without `--live`,
//! all nodes must also name the same leader.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use futures::future::{join, join_all};

use crate::output::escape::one_line;

use crate::api::answers::ClusterState;
use crate::api::{self, Api};
use crate::args::{ServerArgs, parse_wait};
use crate::ask;
use crate::process::{note, say};

#[derive(Clone, Debug, Args)]
pub struct HealthArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// Check only that the process answers, even without a leader (for liveness probes)
    #[arg(long)]
    live: bool,
    /// Check that the next member may be restarted; passes also while the schema gate waits for
    /// others
    #[arg(long, conflicts_with = "live")]
    rollout: bool,
    /// Fail for warnings too, such as a failing backup (for monitoring, not for probes)
    #[arg(long, conflicts_with = "live")]
    strict: bool,
    /// Time limit for each node's answer
    #[arg(long, value_name = "TIME", value_parser = parse_wait, default_value = "3s")]
    timeout: Duration,
}

pub(crate) async fn run(args: &HealthArgs) -> anyhow::Result<()> {
    let addresses = args.server.addresses();
    let answers = addresses.iter().map(|it| join(check_one(it, args), state(it, args)));

    let (mut troubles, mut findings) = (Vec::new(), BTreeSet::new());
    let mut clusters = BTreeSet::new();
    for (address, (answer, state)) in addresses.iter().zip(join_all(answers).await) {
        let warnings = state.map(|(cluster, warnings)| {
            clusters.extend(cluster);
            warnings
        });
        match answer {
            Ok(finding) => {
                say(format_args!("{address}: {finding}"));
                findings.insert(finding);
                match &warnings {
                    _ if !args.strict => {}
                    Ok(warnings) if warnings.is_empty() => {}
                    Ok(_) => troubles.push(format!("{address}: it serves, but has warnings")),
                    Err(why) => {
                        troubles.push(format!("{address}: cannot read its warnings: {why}"))
                    }
                }
            }
            Err(trouble) => troubles.push(format!("{trouble:#}")),
        }
        for warning in warnings.unwrap_or_default() {
            say(format_args!("{address}: warning: {warning}"));
        }
    }

    // An error is printed as one line, and each node needs its own.
    if let Some(last) = troubles.pop() {
        for trouble in troubles {
            note(format_args!("quire: {trouble}"));
        }
        bail!(last);
    }
    ensure!(
        findings.len() <= 1,
        "these nodes name different leaders: if that lasts, they belong to different clusters"
    );
    ensure!(clusters.len() <= 1, "these nodes belong to different clusters");
    Ok(())
}

/// Checks one node, and returns the text to print if the node is healthy. Nodes that know the same
/// leader get the same text, so `run` finds different leaders by comparing the texts.
async fn check_one(address: &str, args: &HealthArgs) -> anyhow::Result<String> {
    let within = args.timeout;
    if args.live {
        ask::leader(address, within).await?;
        return Ok("it answers".to_owned());
    }
    if args.rollout {
        api::probe(address, "/readyz?rollout", within).await?;
    }

    let status = ask::status(address, within).await?;
    // `why` says why the node cannot serve, and `wrong` what is unhealthy, which may be the cause.
    let mut troubles = vec![status.why.to_string(), status.wrong.to_string()];
    troubles.retain(|trouble| !trouble.is_empty());
    ensure!(args.rollout || troubles.is_empty(), "{address}: {}", troubles.join("; "));
    if args.rollout && !status.why.to_string().is_empty() {
        return Ok("there is no leader until further members are restarted: go on".to_owned());
    }
    let leader = status.members.iter().find(|member| member.id == status.leader);
    let Some(leader) = leader else { bail!("{address}: it knows no leader") };
    Ok(format!("ok, the leader is {} (node {})", leader.address, leader.id))
}

/// Returns the cluster and the warnings of one node. Fails for a node without HTTP, as in
/// libdqlite.
async fn state(address: &str, args: &HealthArgs) -> anyhow::Result<(Option<String>, Vec<String>)> {
    if args.live {
        return Ok(Default::default());
    }
    let api = Api { addresses: vec![address.to_owned()], timeout: args.timeout };
    let cluster: ClusterState = api.get_as("/cluster").await?;
    let mut warnings: Vec<String> =
        cluster.warnings.iter().map(|warning| one_line(warning)).collect();

    // Only the leader knows who does not answer. A probe must not depend on a second node.
    let follows = cluster.leader.is_some() && !cluster.is_from_leader();
    if args.strict && follows {
        let of_leader: ClusterState =
            api.get_as("/cluster?leader").await.context("it got no answer from the leader")?;
        warnings.extend(of_leader.unreachable.as_deref().map(one_line));
    }
    Ok((cluster.cluster, warnings))
}
