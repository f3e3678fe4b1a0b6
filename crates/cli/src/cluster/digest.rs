//! `quire digest`: checks that all members have the same content of a database.
//!
//! Only digests of the same version can be compared. So the command waits until every member has
//! reached the version that the leader had at the start. Further writes can put the members at
//! different versions again. Then the command asks repeatedly, until it has answers to compare.
//!
//! *Invariant*: success means that each member had the leader's digest at some version. That
//! version may differ from member to member.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use futures::future::join_all;
use serde::Serialize;

use crate::output::table::with_header;
use quire_base::DatabaseSet;
use quire_client::wire::response::DIGEST_HEALTHY;
use quire_client::{Client, Digest, NodeInfo, Options};

use crate::api::Api;
use crate::args::{ServerArgs, parse_wait};
use crate::ask::locate;
use crate::data::sets::Selector;
use crate::data::settings;
use crate::process::{say, say_json};

/// Time limit for reading every page of a database.
const DEEP_MAX: Duration = Duration::from_secs(3600);

/// Pause before members at different versions are asked again.
const PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone, Debug, Args)]
pub struct DigestArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// Name of the database, or a set such as 't_*'
    database: String,
    /// Read and hash all pages instead of comparing the stored hashes
    #[arg(long)]
    deep: bool,
    /// Print a JSON object for each member, one on a line
    #[arg(long)]
    json: bool,
    /// Time limit for answers and for reaching the leader's version
    #[arg(long, value_name = "TIME", value_parser = parse_wait, default_value = "30s")]
    timeout: Duration,
}

pub(crate) async fn run(args: &DigestArgs) -> Result<()> {
    let options = Options { call_timeout: args.timeout, ..Options::default() };
    let client = args.server.client(options)?;
    let leader = client.leader().await.context("no leader")?.id;

    // One dead member must not hide whether the others agree.
    let listed = client.cluster().await?;
    let check = async |member: &NodeInfo| {
        (member.id, locate(&client, member.id, &member.address.to_string()).await)
    };
    let mut members = Vec::new();
    let mut faults = Vec::new();
    for (id, located) in join_all(listed.iter().map(check)).await {
        match located {
            Ok(address) => members.push((id, address)),
            // Each copy is compared with the leader's.
            Err(error) if id == leader => return Err(error.context("the leader has failed")),
            Err(error) => faults.push(format!("member {id} was not compared: {error}")),
        }
    }

    let comparison = Comparison { args, client, members, leader };
    let verdict = match DatabaseSet::parse(&args.database)? {
        Some(set) => compare_set(&comparison, set).await,
        None => {
            let (answers, verdict) = compare(&comparison, &args.database).await?;
            if args.json {
                say_json(&answers)?;
            } else {
                say(table(&answers));
            }
            verdict
        }
    };

    let faults: Vec<String> = verdict.err().into_iter().chain(faults).collect();
    ensure!(faults.is_empty(), "{}", faults.join("; "));
    Ok(())
}

/// The members whose copies are compared.
struct Comparison<'a> {
    args: &'a DigestArgs,
    client: Client,
    /// Each id, with the address at which that member answers.
    members: Vec<(u64, String)>,
    leader: u64,
}

/// Prints only the databases that differ, and a summary.
async fn compare_set(comparison: &Comparison<'_>, set: DatabaseSet) -> DigestVerdict {
    let Comparison { args, members, .. } = comparison;
    let compare_one = async |name: &str| {
        let (answers, verdict) = compare(comparison, name).await?;
        if args.json {
            let named = |it: MemberDigest| MemberDigest { database: Some(name.to_owned()), ..it };
            say_json(answers.into_iter().map(named))?;
        }
        verdict.map_err(anyhow::Error::msg)
    };
    let api = Api { addresses: args.server.addresses(), timeout: args.timeout };
    let compared = settings::for_each(&api, &Selector::Set(set), compare_one, |_, ()| ()).await;
    let databases = compared.map_err(|error| format!("{error:#}"))?;
    if !args.json {
        say(format_args!("{databases}: equal on {} of the members", members.len()));
    }
    Ok(())
}

/// One member's answer, which is also its line of JSON.
#[derive(Clone, Debug, Serialize)]
struct MemberDigest {
    /// Only for a set.
    #[serde(skip_serializing_if = "Option::is_none")]
    database: Option<String>,
    #[serde(skip)]
    database_id: u64,
    member: u64,
    address: String,
    leader: bool,
    version: u64,
    digest: String,
    pages: u64,
    log_index: u64,
    damaged: bool,
}

impl MemberDigest {
    fn new(member: u64, address: String, leader: bool, digest: Digest) -> MemberDigest {
        MemberDigest {
            database: None,
            database_id: digest.database,
            member,
            address,
            leader,
            version: digest.version,
            digest: format!("{:032x}", digest.value()),
            pages: digest.pages,
            log_index: digest.log_index,
            damaged: digest.state != DIGEST_HEALTHY,
        }
    }

    fn name(&self) -> String {
        format!("member {} ({})", self.member, self.address)
    }

    fn has_content_of(&self, other: &MemberDigest) -> bool {
        (self.database_id, &self.digest, self.pages)
            == (other.database_id, &other.digest, other.pages)
    }
}

fn table(answers: &[MemberDigest]) -> String {
    let mut table = with_header(["member", "address", "version", "digest", "pages", ""]);
    for answer in answers {
        let mut notes = Vec::new();
        if answer.leader {
            notes.push("leader");
        }
        if answer.damaged {
            notes.push("DAMAGED");
        }
        table.add_row([
            answer.member.to_string(),
            answer.address.clone(),
            answer.version.to_string(),
            answer.digest.clone(),
            answer.pages.to_string(),
            notes.join(", "),
        ]);
    }
    table.to_string()
}

/// An error says why the contents differ, or could not be compared.
type DigestVerdict = Result<(), String>;

async fn compare(
    comparison: &Comparison<'_>,
    database: &str,
) -> Result<(Vec<MemberDigest>, DigestVerdict)> {
    let Comparison { args, client, .. } = comparison;
    let mut deadline = Instant::now() + args.timeout;

    // Polls until every member has reached the leader's version. Even with --deep, these requests
    // ask only for the stored digests, which is cheap.
    let mut answers = fetch_digests(comparison, client, database, false).await?;
    let target = answers.iter().find(|a| a.leader).map_or(0, |a| a.version);
    while answers.iter().any(|a| a.version < target) {
        if Instant::now() > deadline {
            return Ok((answers.clone(), behind(&answers, target, args.timeout.as_secs())));
        }
        tokio::time::sleep(PAUSE).await;
        answers = fetch_digests(comparison, client, database, false).await?;
    }

    let mut history = DigestHistory::default();
    if args.deep {
        // With --deep each member reads all its pages and reports damage, which works at any
        // version. These answers are slow, so under writes their versions rarely match. In that
        // case the loop below compares the members by their stored digests.
        let options = Options { call_timeout: DEEP_MAX, ..Options::default() };
        let deep = args.server.client(options)?;
        answers = fetch_digests(comparison, &deep, database, true).await?;
        if let Some(verdict) = history.add_and_compare(&answers) {
            return Ok((answers, verdict));
        }
        deadline = Instant::now() + args.timeout;
    }

    loop {
        answers = fetch_digests(comparison, client, database, false).await?;
        match history.add_and_compare(&answers) {
            Some(verdict) => return Ok((answers, verdict)),
            None if Instant::now() > deadline => {
                if let Some(verdict) = ahead(&answers, target) {
                    return Ok((answers, verdict));
                }
                let why = format!(
                    "the copies could not be compared: because of ongoing writes, the members were \
                     never at one version within {} s; try again when there are fewer writes",
                    args.timeout.as_secs()
                );
                return Ok((answers, Err(why)));
            }
            None => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// Names a member that is ahead of a leader which is still at version `target`.
fn ahead(answers: &[MemberDigest], target: u64) -> Option<DigestVerdict> {
    answers.iter().find(|answer| answer.leader && answer.version == target)?;
    let ahead = answers.iter().find(|answer| answer.version > target)?;
    Some(Err(format!(
        "{} is at version {}, but the leader stays at {target}: that member may have writes that \
         the cluster has lost. Do not empty its data directory: see `quire salvage`",
        ahead.name(),
        ahead.version
    )))
}

fn behind(answers: &[MemberDigest], target: u64, seconds: u64) -> DigestVerdict {
    let late: Vec<String> = answers
        .iter()
        .filter(|answer| answer.version < target)
        .map(|answer| format!("{} is at version {}", answer.name(), answer.version))
        .collect();
    Err(format!(
        "some members did not reach the leader's version {target} within {seconds} s: {}",
        late.join(", ")
    ))
}

async fn fetch_digests(
    Comparison { members, leader, .. }: &Comparison<'_>,
    client: &Client,
    database: &str,
    deep: bool,
) -> Result<Vec<MemberDigest>> {
    let one = async |(id, address): &(u64, String)| {
        let digest = client.at(address)?.digest(database, deep).await;
        let digest =
            digest.with_context(|| format!("member {id} ({address}) did not send its digest"))?;
        anyhow::Ok(MemberDigest::new(*id, address.clone(), id == leader, digest))
    };
    futures::future::try_join_all(members.iter().map(one)).await
}

/// All answers so far. Under writes two members rarely have the same version at the same moment,
/// so a new answer is also compared with the earlier answers.
#[derive(Default)]
struct DigestHistory(Vec<MemberDigest>);

impl DigestHistory {
    /// Adds one answer of each member. Returns `Err` if a copy is damaged, or if two copies differ
    /// at the same version. Returns `Ok` if each member has matched the leader at some version.
    /// Returns `None` if more answers are needed.
    fn add_and_compare(&mut self, answers: &[MemberDigest]) -> Option<DigestVerdict> {
        if let Some(damaged) = answers.iter().find(|answer| answer.damaged) {
            return Some(Err(format!("{} is damaged", damaged.name())));
        }
        self.0.extend(answers.iter().cloned());
        let mut all_compared = true;
        for answer in answers {
            let mut compared = answer.leader;
            for mine in self.0.iter().filter(|mine| mine.member == answer.member) {
                let same_version = |other: &&MemberDigest| {
                    other.member != mine.member && other.version == mine.version
                };
                for other in self.0.iter().filter(same_version) {
                    compared |= other.leader;
                    if !other.has_content_of(mine) {
                        return Some(Err(format!(
                            "{} and {} disagree at version {}",
                            mine.name(),
                            other.name(),
                            mine.version
                        )));
                    }
                }
            }
            all_compared &= compared;
        }
        all_compared.then_some(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::{Digest, DigestHistory, MemberDigest, behind};

    fn answer(id: u64, version: u64, digest: u64) -> MemberDigest {
        let digest = Digest { member: id, version, digest: [digest, 0], ..Digest::default() };
        MemberDigest::new(id, format!("127.0.0.1:{id}"), id == 1, digest)
    }

    #[test]
    fn equal_at_one_version() {
        let answers = [answer(1, 5, 7), answer(2, 5, 7), answer(3, 5, 7)];
        assert_eq!(DigestHistory::default().add_and_compare(&answers), Some(Ok(())));
        assert_eq!(DigestHistory::default().add_and_compare(&answers[..1]), Some(Ok(())));
    }

    #[test]
    fn compared_over_several_rounds() {
        let mut history = DigestHistory::default();
        assert_eq!(history.add_and_compare(&[answer(1, 5, 7), answer(2, 6, 8)]), None);
        assert_eq!(history.add_and_compare(&[answer(1, 6, 8), answer(2, 9, 9)]), Some(Ok(())));
    }

    #[test]
    fn disagreement_and_damage() {
        let answers = [answer(1, 5, 7), answer(2, 5, 7), answer(3, 5, 8)];
        assert_eq!(
            DigestHistory::default().add_and_compare(&answers),
            Some(Err(
                "member 1 (127.0.0.1:1) and member 3 (127.0.0.1:3) disagree at version 5".into()
            ))
        );
        let digest = Digest { version: 5, digest: [7, 0], state: 1, ..Digest::default() };
        let damaged = MemberDigest::new(2, "127.0.0.1:2".into(), false, digest);
        assert_eq!(
            DigestHistory::default().add_and_compare(&[answer(1, 5, 7), damaged]),
            Some(Err("member 2 (127.0.0.1:2) is damaged".into()))
        );
    }

    #[test]
    fn late_members_are_named() {
        assert_eq!(
            behind(&[answer(1, 5, 7), answer(2, 3, 7)], 5, 30),
            Err("some members did not reach the leader's version 5 within 30 s: member 2 \
                 (127.0.0.1:2) is at version 3"
                .into())
        );
    }
}
