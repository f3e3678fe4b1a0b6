//! `quire cluster recover`: makes a new cluster from one remaining data directory, after the old
//! cluster has lost its quorum permanently.
//!
//! The command shows the content of each given directory. It chooses the directory with the newest
//! last log entry, comparing first the term and then the index. The node of that directory becomes
//! the only member. The other nodes must join again with new directories.
//!
//! The command refuses to run while any member of the old cluster answers. If a quorum answers, no
//! recovery is needed. If fewer members answer, they may have newer data than the directories.
//!
//! *Invariant*: nothing is changed before all checks have passed and the user has agreed.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::node::offline::OfflineNode;
use quire_base::address::for_members;
use quire_base::{Env, NodeId};

use crate::raft::connection::NodeDial;
use crate::raft::names::{HostNames, NamedDial};
use quire_backup::owner::cluster_name;
use quire_cli::cluster::members::RecoverArgs;
use quire_cli::output::table::with_header;
use quire_cli::process::{CommandError, block_on, say, say_json};
use quire_client::Dial;

#[derive(Serialize)]
struct RecoveredLine {
    dir: String,
    node: NodeId,
    address: String,
    cluster: String,
    last_term: Option<u64>,
    last_index: Option<u64>,
    committed: Option<u64>,
    databases: BTreeMap<String, u64>,
    newest: bool,
}

#[derive(Serialize)]
struct RecoveryLine<'a> {
    recovered: &'a str,
    node: NodeId,
    address: &'a str,
    kept: &'a str,
    /// The id under which archives and backups know the old cluster.
    old_cluster: &'a str,
}

pub(crate) fn run(args: &RecoverArgs) -> Result<(), CommandError> {
    let mut found = Vec::new();
    for dir in &args.dirs {
        let name = dir.display().to_string();
        if found.iter().any(|(other, _)| *other == name) {
            return Err(CommandError::Usage(format!("{name} is named twice")));
        }
        found.push((name, OfflineNode::open(dir)?));
    }
    let clusters: BTreeSet<u64> = found.iter().map(|(_, offline)| offline.cluster()).collect();
    // If several directories are equally new, the first one is chosen.
    let newest = (0..found.len()).rev().max_by_key(|i| found[*i].1.last()).unwrap_or(0);
    show(&found, newest, args.json)?;
    if clusters.len() > 1 {
        return Err(CommandError::Usage("the directories are of different clusters".to_owned()));
    }
    let (dir, chosen) = found.swap_remove(newest);
    let within = args.timeout;
    let alive = block_on(alive(&chosen, within))?;
    check_none_alive(&chosen, &alive)?;
    ask_to_confirm(args, &dir, &chosen)?;
    let (node, address) = (chosen.node(), chosen.address().to_owned());
    let old_cluster = cluster_name(chosen.cluster()).unwrap_or_default();
    let kept = chosen.take_over(&*Env::real().random)?;
    if args.json {
        let done = RecoveryLine {
            recovered: &dir,
            node,
            address: &address,
            kept: &kept,
            old_cluster: &old_cluster,
        };
        return Ok(say_json([done])?);
    }
    say(format_args!(
        "{dir}: node {node} is now the only member of a new cluster; the old versions of the \
         changed files are in {dir}/{kept}\n\
         Start it:               quire serve --dir {dir} --address {address}\n\
         Then each other member: quire serve --dir NEW-DIRECTORY --address ITS-ADDRESS --join \
         {address}\n\
         Move every other old directory away: its node must not be started again.\n\
         An archive may have writes that this directory lacks. To get them:\n\
         quire restore DATABASE DESTINATION --from-cluster {old_cluster} --as-of latest --into NEW-NAME"
    ));
    Ok(())
}

fn show(found: &[(String, OfflineNode)], newest: usize, json: bool) -> anyhow::Result<()> {
    let lines = found.iter().enumerate().map(|(i, (dir, offline))| RecoveredLine {
        dir: dir.clone(),
        node: offline.node(),
        address: offline.address().to_owned(),
        cluster: format!("{:016x}", offline.cluster()),
        last_term: offline.last().map(|last| last.term),
        last_index: offline.last().map(|last| last.index),
        committed: offline.committed().map(|committed| committed.index),
        databases: offline.databases.clone(),
        newest: i == newest,
    });
    if json {
        return say_json(lines);
    }
    let header =
        ["directory", "node", "address", "last term", "index", "committed", "databases", ""];
    let mut table = with_header(header);
    let number = |number: Option<u64>| number.map_or("-".to_owned(), |number| number.to_string());
    for line in lines {
        let databases: Vec<String> =
            line.databases.iter().map(|(name, version)| format!("{name} {version}")).collect();
        table.add_row([
            line.dir,
            line.node.to_string(),
            line.address,
            number(line.last_term),
            number(line.last_index),
            number(line.committed),
            databases.join("\n"),
            if line.newest { "newest".to_owned() } else { String::new() },
        ]);
    }
    say(table);
    Ok(())
}

/// Returns the members that accept a connection at their address.
async fn alive(chosen: &OfflineNode, within: Duration) -> BTreeSet<NodeId> {
    // A slow name server must not make a living member look lost.
    let names = HostNames::of_system();
    let listed: Vec<String> = chosen.members.addresses.values().cloned().collect();
    names.wait_for(&listed).await;

    let dialer = &NamedDial { names, plain: Arc::new(NodeDial), exempt: None };
    let asked = chosen.members.addresses.iter().map(|(id, address)| async move {
        let dialed = tokio::time::timeout(within, dialer.dial(for_members(address))).await;
        matches!(dialed, Ok(Ok(_))).then_some(*id)
    });
    futures::future::join_all(asked).await.into_iter().flatten().collect()
}

fn check_none_alive(chosen: &OfflineNode, alive: &BTreeSet<NodeId>) -> Result<(), CommandError> {
    if alive.is_empty() {
        return Ok(());
    }
    let named: Vec<String> = alive
        .iter()
        .filter_map(|id| Some(format!("{id} ({})", chosen.members.addresses.get(id)?)))
        .collect();
    let named = named.join(", ");
    Err(CommandError::Usage(if chosen.members.is_quorum(alive) {
        format!(
            "a quorum of the cluster is alive (members {named} answer), so nothing is lost and \
             nothing was changed: start the stopped members"
        )
    } else {
        format!(
            "members {named} still answer, and may have newer data than these directories; nothing \
             was changed: stop them first, and name their directories too"
        )
    }))
}

/// Asks the user to confirm the recovery, unless `--yes` is given. Fails instead of asking if stdin
/// is not a terminal, or if `--json` is given.
fn ask_to_confirm(args: &RecoverArgs, dir: &str, chosen: &OfflineNode) -> Result<(), CommandError> {
    if args.yes {
        return Ok(());
    }
    let changes = format!(
        "node {} of {dir} becomes the only member; data that only the lost members had is lost",
        chosen.node()
    );
    let unchanged = || CommandError::Usage(format!("nothing was changed; with --yes, {changes}"));
    if args.json || !io::stdin().is_terminal() {
        return Err(unchanged());
    }
    let mut err = io::stderr();
    let asked = write!(err, "{changes}. Continue? [yes/NO] ").and_then(|()| err.flush());
    let mut answer = String::new();
    let read = asked.and_then(|()| io::stdin().read_line(&mut answer));
    match read {
        Ok(_) if answer.trim() == "yes" => Ok(()),
        _ => Err(unchanged()),
    }
}
