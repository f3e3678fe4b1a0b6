//! `quire sessions`: lists the clients' sessions, or ends one session.
//!
//! The command asks every member for that member's clients, so no leader is needed. A session's
//! name is the member's id and the session's number on that member, such as 3.17.
//!
//! *Invariant*: the request to end a session goes only to the member that has the session.

use std::str::FromStr;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use clap::{Args, Subcommand};
use serde::Serialize;

use crate::output::escape::one_line;
use crate::output::table::with_header;
use quire_client::wire::code;
use quire_client::wire::response::NEVER_MS;
use quire_client::wire::sessions::{
    ENDED_CONNECTION, ENDED_STATEMENT, ENDED_TRANSACTION, SESSION_MEMBER, SESSION_NO_TIME_LIMIT,
    SESSION_RUNNING,
};
use quire_client::{Client, DriverError, NodeInfo, Options, SessionInfo};

use crate::args::ServerArgs;
use crate::ask::{self, ANSWER_MAX};
use crate::process::{note, say, say_json};

/// Time limit for ending a session. The member may first wait for the session's statement to stop.
const END_MAX: Duration = Duration::from_secs(10);

/// Maximum number of characters of a statement that the printed table shows.
const STATEMENT_CHARS_MAX: usize = 60;

#[derive(Clone, Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct SessionsArgs {
    #[command(subcommand)]
    command: Option<SessionsCommand>,
    #[command(flatten)]
    server: ServerArgs,
    /// List only the clients of this member (id or address)
    #[arg(long, value_name = "MEMBER")]
    node: Option<String>,
    /// Print JSON, one object on a line
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Debug, Subcommand)]
pub enum SessionsCommand {
    /// End a session: interrupt its statement and roll back its transaction; a session that has
    /// neither is disconnected
    End {
        #[command(flatten)]
        server: ServerArgs,
        /// Name of the session in the list, such as 3.17
        session: SessionName,
    },
}

/// Name of a session: the member's id, and the session's number there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionName {
    member: u64,
    number: u64,
}

impl FromStr for SessionName {
    type Err = String;

    fn from_str(text: &str) -> Result<SessionName, String> {
        let parts = text.split_once('.').and_then(|(member, number)| {
            Some(SessionName { member: member.parse().ok()?, number: number.parse().ok()? })
        });
        parts.ok_or_else(|| "use the name that `quire sessions` lists, such as 3.17".to_owned())
    }
}

impl std::fmt::Display for SessionName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.member, self.number)
    }
}

pub(crate) async fn run(args: &SessionsArgs) -> Result<()> {
    match &args.command {
        None => list(args).await,
        Some(SessionsCommand::End { server, session }) => end(server, *session).await,
    }
}

/// Asks the servers for the cluster's members. Returns the first list that is not empty, and a
/// client that can locate them.
async fn members(server: &ServerArgs) -> Result<(Client, Vec<NodeInfo>)> {
    let servers = server.addresses();
    ensure!(!servers.is_empty(), "no server is given");
    let client = server.client(Options { call_timeout: ANSWER_MAX, ..Options::default() })?;
    let servers: Vec<&str> = servers.iter().map(String::as_str).collect();

    let question = async |server| {
        ask::resolve_name(server).await;
        client.check_address(server).await?;
        let members = ask::members(server, ANSWER_MAX).await?;
        ensure!(!members.is_empty(), "{server} belongs to no cluster yet");
        Ok(members)
    };
    let race = ask::race(&servers, question).await;
    if let Some((_, members)) = race.winner {
        return Ok((client, members));
    }
    let reasons: Vec<String> = race.failures.iter().map(|(_, error)| error.to_string()).collect();
    bail!("{}", reasons.join("; "))
}

async fn list(args: &SessionsArgs) -> Result<()> {
    let (client, mut members) = members(&args.server).await?;
    if let Some(node) = &args.node {
        members.retain(|it| it.address.to_string() == *node || it.id.to_string() == *node);
        if members.is_empty() {
            bail!("no member has the id or address {node}");
        }
    }

    let asked = members.iter().map(async |member| {
        let listed = member.address.to_string();
        ask::resolve_name(&listed).await;
        let reply = async {
            let address = client.locate(member.id, &listed).await?;
            ask::client(&address, ANSWER_MAX, ANSWER_MAX)?.sessions().await
        };
        (member, reply.await)
    });
    let (mut found, mut hidden, mut answers) = (Vec::new(), 0, 0);
    for (member, reply) in futures::future::join_all(asked).await {
        match reply {
            Ok(reply) => {
                answers += 1;
                hidden += reply.total.saturating_sub(reply.sessions.len() as u64);
                found.extend(reply.sessions.into_iter().map(|session| (member.id, session)));
            }
            Err(error) => {
                let (id, address) = (member.id, &member.address);
                note(format_args!(
                    "warning: member {id} ({address}) did not list its sessions: {error}"
                ));
            }
        }
    }
    if answers == 0 {
        bail!("no member lists its sessions");
    }

    found.sort_by_key(|(_, session)| session.order());
    let lines: Vec<SessionLine> =
        found.iter().map(|(member, reply)| SessionLine::new(*member, reply)).collect();
    if args.json {
        say_json(&lines)?;
    } else if lines.is_empty() && answers < members.len() {
        say("no client is connected to the members that answer");
    } else if lines.is_empty() {
        say("no client is connected");
    } else {
        say(table(&lines));
        if hidden > 0 {
            say(format_args!("and {hidden} more sessions, which delay no other session"));
        }
    }
    Ok(())
}

async fn end(server: &ServerArgs, session: SessionName) -> Result<()> {
    let (client, members) = members(server).await?;
    let member = members.iter().find(|member| member.id == session.member);
    let member = member.ok_or_else(|| anyhow!("there is no member {}", session.member))?;
    let address = ask::locate(&client, member.id, &member.address.to_string()).await?;

    let client = ask::client(&address, ANSWER_MAX, END_MAX)?;
    let what = match client.end_session(session.number).await {
        Ok(ENDED_TRANSACTION) => "its transaction was rolled back; the client gets an error",
        Ok(ENDED_STATEMENT) => "its statement was interrupted; the client gets an error",
        Ok(ENDED_CONNECTION) => "it had no transaction and ran nothing: its connection was closed",
        Ok(_) => bail!(
            "session {session} was told to stop, but its statement has not stopped yet: check \
             again with `quire sessions`"
        ),
        Err(DriverError::Sqlite { code: code::NOTFOUND, .. }) => {
            bail!("there is no session {session}: its client has disconnected")
        }
        Err(error) => return Err(error.into()),
    };
    say(format_args!("session {session}: {what}"));
    Ok(())
}

/// Session as a line of JSON. Times are in milliseconds.
#[derive(Debug, Serialize)]
struct SessionLine {
    session: String,
    from: String,
    is_member: bool,
    database: String,
    running: bool,
    since_ms: u64,
    transaction_ms: Option<u64>,
    holds_write_slot_ms: Option<u64>,
    others_waited_ms: u64,
    waits_for_write_slot_ms: Option<u64>,
    is_exempt: bool,
    memory_bytes: u64,
    statement: String,
}

impl SessionLine {
    fn new(member: u64, reply: &SessionInfo) -> SessionLine {
        let time = |time: u64| Some(time).filter(|time| *time != NEVER_MS);
        SessionLine {
            session: SessionName { member, number: reply.id }.to_string(),
            from: reply.from.to_string(),
            is_member: reply.flags & SESSION_MEMBER != 0,
            database: reply.database.to_string(),
            running: reply.flags & SESSION_RUNNING != 0,
            since_ms: reply.since_ms,
            transaction_ms: time(reply.transaction_ms),
            holds_write_slot_ms: time(reply.holds_slot_ms),
            others_waited_ms: reply.others_waited_ms,
            waits_for_write_slot_ms: time(reply.waits_for_slot_ms),
            is_exempt: reply.flags & SESSION_NO_TIME_LIMIT != 0,
            memory_bytes: reply.memory_bytes,
            statement: reply.statement.to_string(),
        }
    }

    fn slot(&self) -> String {
        match (self.holds_write_slot_ms, self.waits_for_write_slot_ms) {
            (Some(time), _) if self.others_waited_ms > 0 => {
                let waited = period(self.others_waited_ms);
                format!("held for {}, others waited {waited}", period(time))
            }
            (Some(time), _) => format!("held for {}", period(time)),
            (None, Some(time)) => format!("waits for {}", period(time)),
            (None, None) => String::new(),
        }
    }
}

/// Cuts a statement to the length that fits into the table.
fn shorten(statement: &str) -> String {
    match statement.char_indices().nth(STATEMENT_CHARS_MAX) {
        Some((at, _)) => format!("{} ..", statement.get(..at).unwrap_or_default()),
        None => statement.to_owned(),
    }
}

fn period(ms: u64) -> String {
    match ms / 1000 {
        0..10 => format!("{}.{} s", ms / 1000, ms % 1000 / 100),
        seconds @ 10..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

fn table(lines: &[SessionLine]) -> String {
    let mut table = with_header([
        "session",
        "from",
        "database",
        "write slot",
        "transaction",
        "statement",
        "memory",
    ]);
    for line in lines {
        let member = if line.is_member { " (member)" } else { "" };
        let exempt = if line.is_exempt { ", no limit" } else { "" };
        let state = if line.running { "runs for" } else { "idle for" };
        table.add_row([
            line.session.clone(),
            format!("{}{member}", line.from),
            line.database.clone(),
            line.slot(),
            line.transaction_ms.map_or_else(String::new, |ms| format!("{}{exempt}", period(ms))),
            format!("{state} {}: {}", period(line.since_ms), shorten(&one_line(&line.statement))),
            format!("{} KiB", line.memory_bytes.div_ceil(1024)),
        ]);
    }
    table.to_string()
}

#[cfg(test)]
mod tests {
    use super::{STATEMENT_CHARS_MAX, SessionName, period, shorten};

    #[test]
    fn names_and_periods() {
        assert_eq!("3.17".parse(), Ok(SessionName { member: 3, number: 17 }));
        assert!("17".parse::<SessionName>().is_err() && "a.b".parse::<SessionName>().is_err());
        let (fits, long) = ("é".repeat(STATEMENT_CHARS_MAX), "é".repeat(STATEMENT_CHARS_MAX + 1));
        assert_eq!([shorten(&fits), shorten(&long)], [fits.clone(), format!("{fits} ..")]);
        let said = [0, 1234, 59_999, 150_000, 8_000_000].map(period);
        assert_eq!(said, ["0.0 s", "1.2 s", "59 s", "2 min", "2 h"]);
    }
}
