//! `quire health`: checks that nodes serve, or only that they answer. Containers use it.
//!
//! *Invariant*: it succeeds only if *every* given address is healthy.

use std::time::Duration;

use anyhow::bail;
use clap::Args;

use super::args::{LogArgs, ServerArgs, parse_timeout};
use super::{Failure, ask, logging, runtime, say};

#[derive(Clone, Debug, Args)]
pub struct HealthArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// Check only that the process answers, even without a leader (for liveness probes)
    #[arg(long)]
    live: bool,
    /// Time limit for each node's answer
    #[arg(long, value_name = "TIME", value_parser = parse_timeout, default_value = "3s")]
    timeout: Duration,
}

pub fn run(args: &HealthArgs, log: &LogArgs) -> Result<(), Failure> {
    logging::start_client(log)?;
    Ok(runtime()?.block_on(check(&args.server.addresses(), args.live, args.timeout))?)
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
