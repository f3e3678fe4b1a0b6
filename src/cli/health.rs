//! `quire health`: checks that nodes serve, or only that they answer. Containers use it.
//!
//! *Invariant*: it succeeds only if *every* given address is healthy.

use std::time::Duration;

use anyhow::bail;
use clap::Args;

use super::args::{DEFAULT_SERVER, LogArgs};
use super::{Failure, ask, logging, runtime, say};

#[derive(Clone, Debug, Args)]
pub struct HealthArgs {
    /// Addresses of the nodes to ask [default: this machine's node: $QUIRE_ADDRESS, or its entry in
    /// $QUIRE_CLUSTER, or 127.0.0.1:9001]
    #[arg(long, value_name = "ADDRESSES", env = "QUIRE_SERVER", value_delimiter = ',')]
    server: Vec<String>,
    /// Check only that the process answers, even without a leader (for liveness probes)
    #[arg(long)]
    live: bool,
    /// Time limit for each node's answer, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 3)]
    timeout: u64,
}

pub fn run(args: &HealthArgs, log: &LogArgs) -> Result<(), Failure> {
    logging::start_client(log)?;
    let within = Duration::from_secs(args.timeout);
    let addresses = match args.server.is_empty() {
        true => vec![this_machines_node()],
        false => args.server.clone(),
    };
    Ok(runtime()?.block_on(check(&addresses, args.live, within))?)
}

fn this_machines_node() -> String {
    let listed = || {
        let cluster = std::env::var("QUIRE_CLUSTER").ok()?;
        let cluster: Vec<String> = cluster.split(',').map(|of| of.trim().to_owned()).collect();
        crate::node::on_this_machine(&cluster).into_iter().next()
    };
    let address = std::env::var("QUIRE_ADDRESS").ok().or_else(listed);
    address.unwrap_or_else(|| DEFAULT_SERVER.to_owned())
}

async fn check(addresses: &[String], live: bool, within: Duration) -> anyhow::Result<()> {
    for address in addresses {
        if live {
            ask::leader(address, within).await?;
            say(format_args!("{address}: it answers"));
            continue;
        }
        let status = ask::status(address, within).await?;
        for trouble in [&status.why, &status.wrong] {
            if !trouble.as_bytes().is_empty() {
                bail!("{address}: {trouble}");
            }
        }
        let leader = status.members.iter().find(|member| member.id == status.leader);
        let Some(leader) = leader else { bail!("{address}: it knows no leader") };
        say(format_args!("{address}: ok, the leader is {} (node {})", leader.address, leader.id));
    }
    Ok(())
}
