//! `quire cluster`: lists the members and changes the membership.
//!
//! Changes of the membership go to the leader. A request for a member's failure domain or weight
//! goes to that member.
//!
//! *Invariant*: a change of the membership succeeds only after the leader has committed it.
//! `recover` is the exception: it works without a leader.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use bytesize::ByteSize;
use clap::{Args, Subcommand, ValueEnum};
use futures::future::{FusedFuture as _, FutureExt as _, join_all, join3};
use hyper::Method;
use serde::{Deserialize as _, Serialize};

use crate::output::table::with_header;
use quire_base::phrases::{NO_LEADER, TRANSFER_FAILED};
use quire_client::wire::code;
use quire_client::wire::response::UNKNOWN;
use quire_client::{Client, DriverError, NodeInfo, Options, Role};

use crate::api::Api;
use crate::api::answers::{ClearedLoss, ClusterIdentity, ClusterState, ConfirmedCopy, Invitation};
use crate::args::{ServerArgs, parse_wait};
use crate::ask::{self, ANSWER_MAX, resolve_name};
use crate::credentials::THIS_NODE;
use crate::data::schema;
use crate::process::{note, plural, say, say_json};

/// Time after which `list` checks whether a leader can be elected at all.
const LEADER_PATIENCE: Duration = Duration::from_secs(1);

/// Pause between two attempts of a membership change, or two polls of the member list.
const PAUSE: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    /// List the members with their roles, failure domains and weights
    List {
        #[command(flatten)]
        asked: RequestArgs,
        /// Exit with 1 if a member does not answer or is not healthy
        #[arg(long)]
        strict: bool,
    },
    /// Show the leader
    Leader(RequestArgs),
    /// Show or set the cluster's name, by which a restore tells it from other clusters
    Name {
        #[command(flatten)]
        asked: RequestArgs,
        /// New name, such as production
        name: Option<String>,
    },
    /// Add a member as a spare: a node started with --wait (a node with --join adds itself)
    Add {
        #[command(flatten)]
        asked: RequestArgs,
        /// Id of the new member
        id: u64,
        /// Address of the new member
        address: String,
    },
    /// Remove a member; the leader hands leadership over first
    Remove(MemberArgs),
    /// Make another member a voter, then remove this member
    Replace {
        #[command(flatten)]
        named: MemberArgs,
        /// Id or address of the new voter [default: the best member without a vote]
        new: Option<String>,
    },
    /// Give a member a role; a new voter catches up first
    Assign {
        #[command(flatten)]
        named: MemberArgs,
        /// New role
        role: RoleName,
    },
    /// Hand leadership to a voter
    Transfer {
        #[command(flatten)]
        asked: RequestArgs,
        /// Id or address of the new leader [default: any voter]
        member: Option<String>,
    },
    /// Show the failure domain and weight of a member
    Describe(MemberArgs),
    /// Set the weight of a member until it stops; lower weights are preferred for voters
    Weight {
        #[command(flatten)]
        named: MemberArgs,
        /// New weight
        weight: u64,
    },
    /// Print an invitation, with which one new node gets the cluster's secret within a day
    Invite(RequestArgs),
    /// Set the DNS name that a member's certificate must have, if you use a CA of your own
    RenameCertificate {
        #[command(flatten)]
        named: MemberArgs,
        /// First DNS name of the member's new certificate
        name: String,
    },
    /// Clear the report of lost writes, after you have saved them with `quire salvage`
    ClearLoss(RequestArgs),
    /// Let a cluster that has started from copies delete old backups, once its original is gone
    ConfirmCopy(RequestArgs),
    /// Make a new cluster from a remaining data directory when the quorum is lost for good
    Recover(RecoverArgs),
}

#[derive(Clone, Debug, Args)]
pub struct RecoverArgs {
    /// Remaining data directories, of stopped nodes
    #[arg(value_name = "DIR", required = true)]
    pub dirs: Vec<PathBuf>,
    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,
    /// Print a JSON object for each directory, and one for what was done, one on a line
    #[arg(long)]
    pub json: bool,
    /// Time limit for connecting to a member; after it the member counts as lost
    #[arg(long, value_name = "TIME", value_parser = parse_wait, default_value = "2s")]
    pub timeout: Duration,
}

#[derive(Clone, Debug, Args)]
pub struct RequestArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// Print JSON, one object on a line
    #[arg(long)]
    json: bool,
    /// Time limit
    #[arg(long, value_name = "TIME", value_parser = parse_wait, default_value = "60s")]
    timeout: Duration,
}

#[derive(Clone, Debug, Args)]
pub struct MemberArgs {
    #[command(flatten)]
    asked: RequestArgs,
    /// Id or address of the member
    member: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RoleName {
    /// Replicates and votes
    Voter,
    /// Replicates, and is the first to become a voter
    #[value(alias = "standby")]
    StandBy,
    /// Replicates
    Spare,
}

impl From<RoleName> for Role {
    fn from(name: RoleName) -> Role {
        match name {
            RoleName::Voter => Role::Voter,
            RoleName::StandBy => Role::Standby,
            RoleName::Spare => Role::Spare,
        }
    }
}

pub(crate) async fn run(command: &ClusterCommand) -> Result<()> {
    match command {
        // The caller runs a recovery itself, outside of a runtime.
        ClusterCommand::Recover(_) => Ok(()),
        ClusterCommand::List { asked, strict } => {
            let lines = asked.list().await?;
            asked.show(&lines, table)?;
            report_faults(&lines, *strict)
        }
        ClusterCommand::Name { asked, name } => show_name(asked, name.as_deref()).await,
        ClusterCommand::Invite(asked) => {
            let answer: Invitation =
                asked.api().call_as(Method::POST, "/invitations", serde_json::Value::Null).await?;
            say(answer.invitation);
            Ok(())
        }
        ClusterCommand::ClearLoss(asked) => {
            let answer = asked.api().delete("/cluster/loss").await?;
            let was_none = ClearedLoss::deserialize(&answer)?.cleared.is_empty();
            let text = if was_none { "no loss was reported" } else { "the report is cleared" };
            asked.show(&[answer], |_| text.to_owned())
        }
        ClusterCommand::ConfirmCopy(asked) => {
            let answer = asked.api().delete("/cluster/copy").await?;
            let text = if ConfirmedCopy::deserialize(&answer)?.confirmed {
                "this cluster deletes old files at its destinations again"
            } else {
                "there was nothing to confirm"
            };
            asked.show(&[answer], |_| text.to_owned())
        }
        ClusterCommand::RenameCertificate { named, name } => {
            let path = format!("/members/{}/certificate", named.find().await?.id);
            let body = serde_json::json!({ "name": name });
            named.asked.api().call(Method::PUT, &path, body).await.map(drop)
        }
        ClusterCommand::Leader(asked) => {
            let client = asked.client()?;
            let leader = client.leader().await?;
            // A leader without a quorum still calls itself leader. dqlite has no status request.
            let trouble = client.status().await.map(|it| it.why.to_string()).unwrap_or_default();
            ensure!(
                !trouble.starts_with(NO_LEADER),
                "node {} led last, but has {trouble}",
                leader.id
            );
            let text = format!("{} (node {})", leader.address, leader.id);
            asked.show(&[LeaderLine { id: leader.id, address: leader.address }], |_| text)
        }
        ClusterCommand::Add { asked, id, address } => {
            asked.change(async |client| client.add(*id, address).await).await
        }
        ClusterCommand::Remove(named) => {
            let id = named.find().await?.id;
            named.asked.change(async |client| client.remove(id).await).await
        }
        ClusterCommand::Replace { named, new } => replace(named, new.as_deref()).await,
        ClusterCommand::Assign { named, role } => assign(named, (*role).into()).await,
        ClusterCommand::Transfer { asked, member } => {
            let client = asked.client()?;
            match member {
                Some(member) => transfer(&client, member).await,
                None => transfer_to_any(&client).await,
            }
        }
        ClusterCommand::Describe(named) => {
            let client = named.asked.client()?;
            let member = find(&client, &named.member).await?;
            let described = client.at(&locate(&client, &member).await?)?.describe().await?;
            let mut line = MemberLine::new(&member);
            line.describe(described);
            named.asked.show(&[line], table)
        }
        ClusterCommand::Weight { named, weight } => {
            let client = named.asked.client()?;
            let member = find(&client, &named.member).await?;
            Ok(client.at(&locate(&client, &member).await?)?.set_weight(*weight).await?)
        }
    }
}

/// Shows the cluster's name, after setting it if one is given.
async fn show_name(asked: &RequestArgs, name: Option<&str>) -> Result<()> {
    const PATH: &str = "/cluster/name";
    let api = asked.api();
    if let Some(name) = name {
        api.call(Method::PUT, PATH, serde_json::json!({ "name": name })).await?;
    }

    // `--json` prints the node's whole answer.
    let answer = api.get(PATH).await?;
    let ClusterIdentity { cluster, name, .. } = ClusterIdentity::deserialize(&answer)?;
    asked.show(&[answer], |_| match name {
        Some(name) => format!("{name} (cluster {cluster})"),
        None => format!("the cluster {cluster} has no name"),
    })
}

async fn locate(client: &Client, member: &NodeInfo) -> Result<String> {
    ask::locate(client, member.id, &member.address.to_string()).await
}

fn role_of(member: &NodeInfo) -> Option<Role> {
    member.role.and_then(Role::from_code)
}

fn is_voter(member: &NodeInfo) -> bool {
    role_of(member) == Some(Role::Voter)
}

// The leader refuses with dqlite's vague messages, such as "server ID is not valid". So the next
// four functions check first, and name the cause.

async fn replace(named: &MemberArgs, new: Option<&str>) -> Result<()> {
    let old = named.find().await?;
    let client = named.asked.client()?;
    ensure!(
        client.leader().await?.id != old.id,
        "member {} is the leader: hand leadership over first (quire cluster transfer)",
        old.id
    );

    let new = if let Some(new) = new {
        let new = find(&client, new).await?;
        ensure!(
            !is_voter(&old) || !is_voter(&new),
            "member {} is a voter already: name a member without a vote",
            new.id
        );
        Some(new.id)
    } else {
        named.asked.wait_for_spare(&client).await?;
        None
    };
    named.asked.change(async |client| client.replace(old.id, new).await).await
}

async fn assign(named: &MemberArgs, role: Role) -> Result<()> {
    let member = named.find().await?;
    ensure!(role_of(&member) != Some(role), "member {} is a {role} already", member.id);
    named.asked.change(async |client| client.assign(member.id, role).await).await?;

    // The change is made, so the command succeeds even if this check for a warning fails.
    let api = Api { timeout: ANSWER_MAX, ..named.asked.api() };
    if let Ok(cluster) = api.get_as::<ClusterState>("/cluster?leader").await
        && let Some(why) = super::roles::reassignment_warning(&cluster, role)
    {
        note(format_args!("warning: {why}"));
    }
    Ok(())
}

async fn transfer(client: &Client, name: &str) -> Result<()> {
    let member = find(client, name).await?;
    let id = member.id;
    ensure!(client.leader().await?.id != id, "member {id} is already the leader");
    ensure!(
        is_voter(&member),
        "member {id} has no vote, so it cannot lead: see `quire cluster assign`"
    );

    match client.transfer(Some(id)).await {
        Err(error) if error.to_string().contains(TRANSFER_FAILED) => {
            let cause = locate(client, &member).await.err();
            let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
            bail!("{error}{cause}. `quire cluster leader` shows who leads now")
        }
        done => Ok(done?),
    }
}

async fn transfer_to_any(client: &Client) -> Result<()> {
    let members = client.cluster().await?;
    let voters = members.iter().filter(|member| is_voter(member)).count();
    ensure!(voters > 1, "the leader is the only voter: see `quire cluster assign`");
    Ok(client.transfer(None).await?)
}

/// Warns of the members that do not answer. With `strict`, fails for them and for unhealthy ones.
fn report_faults(lines: &[MemberLine], strict: bool) -> Result<()> {
    let mut faults = Vec::new();
    for MemberLine { id, address, answers, trouble, .. } in lines {
        if !answers {
            faults.push(format!("member {id} ({address}) does not answer"));
        } else if strict && trouble.is_some() {
            faults.push(format!("member {id} ({address}) is not healthy"));
        }
    }
    if lines.iter().any(|line| line.is_forwarded) && lines.iter().any(|line| !line.answers) {
        let why = "the members' own addresses do not lead to them from this machine";
        faults.push(format!("{why}: give an address for each, or start them with --advertise"));
    }
    ensure!(!strict || faults.is_empty(), "{}", faults.join("; "));

    for fault in faults {
        note(format_args!("warning: {fault}"));
    }
    Ok(())
}

impl RequestArgs {
    fn api(&self) -> Api {
        Api { addresses: self.server.addresses(), timeout: self.timeout }
    }

    fn client(&self) -> Result<Client> {
        let options = Options { call_timeout: self.timeout, ..Options::default() };
        Ok(self.server.client(options)?)
    }

    /// Requests a membership change with `ask`. Retries until the timeout if the answer is "busy".
    async fn change(&self, ask: impl AsyncFn(&Client) -> Result<(), DriverError>) -> Result<()> {
        let (client, deadline) = (self.client()?, Instant::now() + self.timeout);
        loop {
            match ask(&client).await {
                Err(DriverError::Sqlite { code: code::BUSY, .. }) if Instant::now() < deadline => {
                    tokio::time::sleep(PAUSE).await;
                }
                done => return Ok(done?),
            }
        }
    }

    /// Waits until the cluster has a member without a vote, and tells the user how to start one.
    /// The non-voter may be the member to replace, since the leader itself demotes a dead voter.
    async fn wait_for_spare(&self, client: &Client) -> Result<()> {
        let (deadline, mut said) = (Instant::now() + self.timeout, false);
        loop {
            let members = client.cluster().await?;
            if !members.iter().all(is_voter) {
                return Ok(());
            }
            let known: Vec<String> =
                members.iter().map(|member| member.address.to_string()).collect();
            let how = format!("quire serve --dir DIR --address ADDRESS --join {}", known.join(","));
            if Instant::now() >= deadline {
                bail!("all other members are voters already: start one more: {how}");
            }
            if !std::mem::replace(&mut said, true) {
                eprintln!("all other members are voters already; waiting for one more: {how}");
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Lists all members. The failure domain and weight of a member are included only if that
    /// member answers within `ANSWER_MAX`.
    async fn list(&self) -> Result<Vec<MemberLine>> {
        let client = self.client()?;
        let without_quorum = async {
            tokio::time::sleep(LEADER_PATIENCE.min(self.timeout / 2)).await;
            self.list_without_quorum(&client).await
        };
        let mut without_quorum = Box::pin(without_quorum.fuse());
        let leader = tokio::select! {
            leader = client.leader() => leader,
            Some(lines) = &mut without_quorum => return Ok(lines),
        };
        match leader {
            Ok(leader) => Self::list_at_leader(&client, leader.id).await,
            Err(error) if without_quorum.is_terminated() => Err(error.into()),
            Err(error) => without_quorum.await.ok_or_else(|| error.into()),
        }
    }

    /// Returns the member list from any server that answers, but only if there is no quorum or the
    /// leader is unreachable. Otherwise returns `None`.
    async fn list_without_quorum(&self, client: &Client) -> Option<Vec<MemberLine>> {
        let addresses = self.server.addresses();
        let servers: Vec<&str> = addresses.iter().map(String::as_str).collect();
        let question = |server| async move {
            resolve_name(server).await;
            client.check_address(server).await?;
            ask::client(server, ANSWER_MAX, ANSWER_MAX)?.cluster().await
        };
        let (_, members) = ask::race(&servers, question).await.winner?;
        let asked = members.iter().map(|member| MemberLine::ask(client, member, false));
        let mut lines = join_all(asked).await;

        // Behind a forwarded port, a leader that does not answer may only be unreachable from here.
        let leader = lines.iter().filter(|line| line.is_forwarded).find_map(|line| line.follows);
        for line in &mut lines {
            line.leader = !line.answers && Some(line.id) == leader;
        }

        let voters = lines.iter().filter(|line| line.role == Role::Voter.to_string());
        let answering = voters.clone().filter(|line| line.answers).count();
        let lacks_quorum = answering < quire_base::quorum::votes_needed(voters.count());
        let misses_leader = lines.iter().any(|line| line.leader);
        ((lacks_quorum || misses_leader) && !lines.is_empty()).then_some(lines)
    }

    async fn list_at_leader(client: &Client, leader: u64) -> Result<Vec<MemberLine>> {
        let members = client.cluster().await?;
        let asked =
            members.iter().map(|member| MemberLine::ask(client, member, member.id == leader));
        let (mut lines, gate, status) =
            join3(join_all(asked), schema::fetch_gate_status(client), client.status()).await;
        // A failed status request is ignored, because a dqlite server does not support it.
        for known in status.map(|status| status.members).unwrap_or_default() {
            if let Some(line) = lines.iter_mut().find(|line| line.id == known.id) {
                line.behind = Some(known.missing_entries).filter(|behind| *behind != UNKNOWN);
                line.room_bytes = Some(known.room_bytes).filter(|room| *room < UNKNOWN - 1);
            }
        }
        if let Some(gate) = gate? {
            for line in &mut lines {
                let node = gate.nodes.iter().find(|node| node.id == line.id);
                line.status = node.map(|node| node.status.to_string());
            }
        }
        Ok(lines)
    }

    fn show<T: Serialize>(&self, lines: &[T], text: impl FnOnce(&[T]) -> String) -> Result<()> {
        if self.json {
            say_json(lines)?;
        } else {
            say(text(lines));
        }
        Ok(())
    }
}

impl MemberArgs {
    async fn find(&self) -> Result<NodeInfo> {
        find(&self.asked.client()?, &self.member).await
    }
}

async fn find(client: &Client, name: &str) -> Result<NodeInfo> {
    let id: Option<u64> = name.parse().ok();
    let members = client.cluster().await?;
    let named = |member: &NodeInfo| id == Some(member.id) || member.address.to_string() == name;
    let known: Vec<String> =
        members.iter().map(|member| format!("{} ({})", member.id, member.address)).collect();
    let known = known.join(", ");
    let mut named = members.into_iter().filter(named);
    let found = named.next();
    if let (Some(one), Some(other)) = (&found, named.next()) {
        bail!("members {} and {} are both listed at {name}: name one by its id", one.id, other.id);
    }
    found.ok_or_else(|| anyhow!("no member has the id or address {name}: the members are {known}"))
}

#[derive(Debug, Serialize)]
struct LeaderLine {
    id: u64,
    address: String,
}

#[derive(Debug, Default, Serialize)]
struct MemberLine {
    id: u64,
    address: String,
    role: String,
    leader: bool,
    answers: bool,
    failure_domain: Option<u64>,
    weight: Option<u64>,
    /// Number of log entries that the member lacks.
    behind: Option<u64>,
    room_bytes: Option<u64>,
    /// Status of the member at the schema gate, if the cluster has a gate.
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<String>,
    /// Reason why the member is not healthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    trouble: Option<String>,
    /// True when the member is reached at an address from the user (a forwarded port), not its own.
    #[serde(skip)]
    is_forwarded: bool,
    /// The leader that the member follows.
    #[serde(skip)]
    follows: Option<u64>,
}

impl MemberLine {
    fn new(member: &NodeInfo) -> MemberLine {
        let role = role_of(member);
        MemberLine {
            id: member.id,
            address: member.address.to_string(),
            role: role.map_or_else(|| "unknown".to_owned(), |role| role.to_string()),
            ..MemberLine::default()
        }
    }

    async fn ask(client: &Client, member: &NodeInfo, leader: bool) -> MemberLine {
        let mut line = MemberLine { leader, ..MemberLine::new(member) };
        // An error is ignored. `table` shows "does not answer" for such a member.
        if let Ok(address) = locate(client, member).await {
            line.is_forwarded = address != line.address && address != THIS_NODE;
            let _ = tokio::time::timeout(ANSWER_MAX, line.ask_member(client, &address)).await;
        }
        line
    }

    async fn ask_member(&mut self, client: &Client, address: &str) -> Result<(), DriverError> {
        let member = client.at(address)?;
        self.describe(member.describe().await?);
        let status = member.status().await?;
        self.trouble = Some(status.wrong.to_string()).filter(|why| !why.is_empty());
        self.follows = status.why.as_bytes().is_empty().then_some(status.leader);
        // A leader without a quorum still names itself as leader.
        self.leader &= !status.why.to_string().starts_with(NO_LEADER);
        Ok(())
    }

    fn describe(&mut self, described: quire_client::Description) {
        self.answers = true;
        self.failure_domain = Some(described.failure_domain);
        self.weight = Some(described.weight);
    }
}

fn table(lines: &[MemberLine]) -> String {
    let gate = lines.iter().any(|line| line.status.is_some());
    let mut header =
        vec!["member", "address", "role", "failure domain", "weight", "behind", "room", ""];
    if gate {
        header.insert(7, "status");
    }

    let mut table = with_header(header);
    let number = |number: Option<u64>| number.map_or_else(String::new, |n| n.to_string());
    for line in lines {
        let note = match (line.leader, line.answers) {
            (true, true) => "leader",
            (true, false) => "leader, does not answer",
            (false, true) => "",
            (false, false) => "does not answer",
        };
        let mut row = vec![
            line.id.to_string(),
            line.address.clone(),
            line.role.clone(),
            number(line.failure_domain),
            number(line.weight),
            number(line.behind),
            line.room_bytes.map_or_else(String::new, |room| ByteSize(room).to_string()),
            note.to_owned(),
        ];
        if gate {
            row.insert(7, line.status.clone().unwrap_or_default());
        }
        table.add_row(row);
    }

    let mut text = table.to_string();
    for line in lines {
        text.extend(line.trouble.as_ref().map(|why| format!("\nMember {}: {why}.", line.id)));
    }
    match lines.iter().filter(|line| line.role == Role::Voter.to_string()).count() {
        0 => text,
        _ if lines.iter().all(|line| !line.leader) => {
            format!("{text}\nNo member leads, so no write is acknowledged.")
        }
        voters => {
            let disks = plural(voters as u64 / 2 + 1, "disk");
            format!("{text}\nAn acknowledged write is on {disks}.")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{MemberLine, table};

    #[test]
    fn a_member_that_does_not_answer_is_listed() {
        let line = MemberLine {
            id: 3,
            address: "a:1".to_owned(),
            role: "stand-by".to_owned(),
            leader: false,
            answers: false,
            ..MemberLine::default()
        };
        let text = table(&[line]);
        assert!(text.contains("stand-by") && text.contains("does not answer"), "{text}");
    }
}
