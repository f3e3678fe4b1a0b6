//! `quire schema`: updates of an application's schema, and the state of each node's *schema gate*,
//! which refuses clients until all nodes have a compatible schema.
//!
//! *Invariant*: `schema check` and `schema dump` change no database of a cluster. `schema new`
//! never overwrites a file.

mod instances;
pub mod rehearsal;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use serde::Serialize;

use crate::output::escape::one_line;
use crate::output::table::with_header;
use quire_base::sql::lexer::quoted;
use quire_client::{Client, Options, SchemaNode, SchemaStatus};
use quire_schema::nodes::{self, name_of_member};
use quire_schema::{
    self, Database as _, Local, Module, NodeStatus, Replicated, Schema, standard_module,
    stray_files,
};
use quire_schema::{EXTENSIONS, MODULE, stray_extensions};

use crate::NodeRules;
use crate::args::ServerArgs;
use crate::process::{say, say_json};

/// Time limit of a member's answer about its gate.
const ASK_MAX: Duration = Duration::from_secs(2);

/// Time limit of each request in `add_own_reports`. It is short, because some members may be down.
const ASK_EACH_MAX: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, Subcommand)]
pub enum SchemaCommand {
    /// Show each node's schema level, and whether its gate is open
    Status {
        /// Database whose gate runs in an application [default: the nodes' own, or else db.bin]
        #[arg(long, value_name = "NAME")]
        database: Option<String>,
        #[command(flatten)]
        server: ServerArgs,
        /// Print JSON, one object on a line
        #[arg(long)]
        json: bool,
    },
    /// Remove dead instances of an application from its gate, so that no upgrade waits for them
    Remove(instances::RemoveArgs),
    /// Try the updates of a directory: on an empty database, or on a private copy of real data
    Check {
        #[command(flatten)]
        dir: Dir,
        #[command(flatten)]
        data: rehearsal::DataArgs,
    },
    /// Print the flattened schema: of a directory's updates, or of a cluster's database
    Dump {
        #[command(flatten)]
        dir: Dir,
        /// Database to read; without it, the updates are applied in memory
        #[arg(long, value_name = "NAME")]
        database: Option<String>,
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Create the file of the next update
    New {
        #[command(flatten)]
        dir: Dir,
        /// Short name of the update, such as add_email
        name: String,
    },
}

#[derive(Clone, Debug, Args)]
pub struct Dir {
    /// Directory of the updates
    #[arg(long, value_name = "DIR", default_value = "schema")]
    dir: PathBuf,
}

pub(crate) async fn run(command: &SchemaCommand, node: NodeRules) -> Result<()> {
    match command {
        SchemaCommand::Status { database, server, json } => {
            status(database.as_deref(), server, *json).await
        }
        SchemaCommand::Remove(args) => instances::remove(args).await,
        SchemaCommand::Check { dir: Dir { dir }, data } => check(dir, data, node).await,
        SchemaCommand::Dump { dir: Dir { dir }, database: None, .. } => {
            let schema = read(dir)?;
            let database = Local::in_memory_with(node.functions)?;
            schema.ensure(&database).await?;
            warn_of_rows(&database).await?;
            say(schema.dump(&database).await?.trim_end());
            Ok(())
        }
        SchemaCommand::Dump { dir: Dir { dir }, database: Some(name), server } => {
            let database = Replicated::new(server.client(Options::default())?, name);
            say(read(dir)?.dump(&database).await?.trim_end());
            Ok(())
        }
        SchemaCommand::New { dir: Dir { dir }, name } => new(dir, name),
    }
}

fn read(dir: &Path) -> Result<Schema> {
    let module = Module::read(MODULE, dir)?;
    Ok(Schema::of([standard_module()?, module])?)
}

/// Names the tables that the updates have filled, because a flattened schema has no rows.
async fn warn_of_rows(database: &Local) -> Result<()> {
    let mut tx = database.begin().await?;
    let sql = "SELECT name FROM pragma_table_list WHERE schema = 'main' \
               AND type IN ('table', 'virtual') AND name NOT GLOB 'sqlite_*' \
               AND name NOT GLOB 'quire_schema*' \
               AND name NOT IN ('schema', 'schema_modules') ORDER BY name";
    for table in tx.query(sql, vec![]).await?.to::<String>()? {
        let sql = format!("SELECT 1 FROM {} LIMIT 1", quoted(&table));
        if tx.query(&sql, vec![]).await.is_ok_and(|found| !found.rows.is_empty()) {
            tracing::warn!(target: "quire_admin::data::schema", table, "the flattened schema lacks the rows that the updates insert");
        }
    }
    Ok(())
}

fn refuse_strays(strays: &[String]) -> Result<()> {
    ensure!(
        strays.is_empty(),
        "no node applies {strays:?}: an update is a file named NNNN_WORDS.sql; rename each, or \
         move it out of the directory"
    );
    Ok(())
}

async fn check(dir: &Path, data: &rehearsal::DataArgs, node: NodeRules) -> Result<()> {
    refuse_strays(&stray_files(dir)?)?;
    if let Some(file) = stray_extensions(dir).first() {
        bail!("no node reads {file:?}: the file of API extensions is named `{EXTENSIONS}`");
    }
    let module = Module::read(MODULE, dir)?;
    let extensions = quire_schema::ApiExtensions::count(&module.extensions()?);
    if let Some(name) = data.name() {
        return rehearsal::run(dir, module, (data, &name), node).await;
    }

    let mut schema = Schema::of([standard_module()?, module.clone()])?;
    schema.strict();
    schema.ensure(&Local::in_memory_with(node.functions)?).await?;
    let own = standard_module()?.len();
    say(format_args!(
        "{}: ok: {} updates on top of the node's own {own}, {extensions} API extensions: level \
         ({}, {extensions})",
        dir.display(),
        schema.len() - own,
        schema.len(),
    ));
    // The trailing compatible updates: builds that lack only those can run beside this one.
    let last = module.updates().iter().rev().take_while(|update| update.is_compatible());
    if let Some(first) = last.last() {
        say(format_args!("compatible with old builds: all updates from {}", first.name()));
    }
    Ok(())
}

fn new(dir: &Path, name: &str) -> Result<()> {
    let words: String =
        name.trim().chars().map(|c| if c.is_whitespace() { '_' } else { c }).collect();
    if !words.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c)) || words.is_empty() {
        bail!("{name}: an update's name has letters, digits, _ - and . only");
    }
    if !dir.exists() {
        std::fs::create_dir_all(dir).with_context(|| format!("{}", dir.display()))?;
    }
    let module = Module::read(MODULE, dir)?;
    if module.updates().iter().any(|update| update.name().contains('/')) {
        bail!("{} has a directory for each update: make the next one with its tool", dir.display());
    }
    let next = module.len() + 1;
    // A stray file may be meant as the next update, which would then have its number twice.
    let mut strays = stray_files(dir)?;
    strays.retain(|name| {
        let digits = name.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
        digits.parse::<u64>().is_ok_and(|number| number >= next)
    });
    refuse_strays(&strays)?;
    let file = format!("{next:04}_{words}.sql");
    let path = dir.join(file);
    let opened = std::fs::OpenOptions::new().write(true).create_new(true).open(&path);
    let mut opened = opened.with_context(|| format!("{}", path.display()))?;
    let text = "-- Statements of this update: they run in one transaction, once.\n";
    opened.write_all(text.as_bytes()).with_context(|| format!("{}", path.display()))?;
    say(path.display());
    Ok(())
}

#[derive(Debug, Serialize)]
struct LevelLine {
    id: u64,
    name: String,
    address: String,
    schema: u64,
    api_extensions: u64,
    status: String,
    message: String,
    /// State of the gate as the node itself reports it, or `None` without an answer.
    gate: Option<String>,
}

impl LevelLine {
    fn of(node: &SchemaNode) -> LevelLine {
        LevelLine {
            id: node.id,
            name: node.name.to_string(),
            address: node.address.to_string(),
            schema: node.schema,
            api_extensions: node.api_extensions,
            status: node.status.to_string(),
            message: node.message.to_string(),
            gate: None,
        }
    }
}

async fn status(database: Option<&str>, server: &ServerArgs, json: bool) -> Result<()> {
    let client = &server.client(Options { create: false, ..Options::default() })?;
    let is_meant =
        |gate: &SchemaStatus| database.is_none_or(|name| gate.database.to_string() == name);
    let Some(reply) = fetch_gate_status(client).await?.filter(is_meant) else {
        return instances::list(client, database, json).await;
    };

    let mut lines = Vec::new();
    for node in &reply.nodes {
        let mut line = LevelLine::of(node);
        // Only members are asked. An application's instance must not get our token.
        if line.name == name_of_member(line.id)
            && let Some(own) = fetch_gate_status_at(client, line.id, &line.address, ASK_MAX).await
        {
            line.gate = Some(own.gate.to_string());
            // An open gate stays open even if another node is downgraded to fewer API extensions.
            if own.open != 0 && line.status == NodeStatus::Blocked.to_string() {
                line.status = NodeStatus::Online.to_string();
                line.message = NodeStatus::Online.message();
            } else if own.open == 0 && line.status == NodeStatus::Online.to_string() {
                line.status = NodeStatus::Blocked.to_string();
                "its gate is closed".clone_into(&mut line.message);
            }
        }
        lines.push(line);
    }
    if json {
        say_json(&lines)?;
    } else {
        say(table(&lines));
    }
    match reply.trouble.to_string() {
        trouble if trouble.is_empty() => Ok(()),
        trouble => bail!(
            "the nodes of database {} cannot be read: {trouble}; the gate of node {} says: {}",
            reply.database,
            reply.node,
            reply.gate
        ),
    }
}

/// Asks the leader for the state of the gate, and adds what only the members themselves know. If
/// the request to the leader fails, uses the answer of any member. Returns `None` if no member
/// reports a gate.
pub(crate) async fn fetch_gate_status(client: &Client) -> Result<Option<SchemaStatus>> {
    if let Ok(status) = client.schema().await {
        return Ok(Some(add_own_reports(client, status).await));
    }
    let members = client.cluster().await?;
    let asked = members
        .iter()
        .map(|member| fetch_gate_status_at(client, member.id, &member.address, ASK_MAX));
    Ok(futures::future::join_all(asked).await.into_iter().flatten().next())
}

async fn fetch_gate_status_at(
    client: &Client,
    id: u64,
    listed: &impl ToString,
    within: Duration,
) -> Option<SchemaStatus> {
    let listed = listed.to_string();
    crate::ask::resolve_name(&listed).await;
    let asked = async { client.at(&client.locate(id, &listed).await?)?.schema().await };
    tokio::time::timeout(within, asked).await.ok()?.ok()
}

/// Asks each member, because the table of nodes shows neither a running migration nor a failed one.
/// A migrating node's report replaces the leader's, because only that node knows why the others'
/// heartbeats are blocked.
async fn add_own_reports(client: &Client, of_leader: SchemaStatus) -> SchemaStatus {
    let members =
        of_leader.nodes.iter().filter(|node| node.name.to_string() == name_of_member(node.id));
    let asked =
        members.map(|node| fetch_gate_status_at(client, node.id, &node.address, ASK_EACH_MAX));
    let reports = Vec::from_iter(futures::future::join_all(asked).await.into_iter().flatten());

    let migrating = NodeStatus::Migrating(Duration::ZERO).to_string();
    let migrates =
        |report: &&SchemaStatus| report.nodes.iter().any(|it| it.status.to_string() == migrating);
    let mut status = reports.iter().find(migrates).cloned().unwrap_or(of_leader);
    let lines = reports.iter().flat_map(|report| &report.nodes);
    for failed in lines.filter(|line| line.status.to_string() == nodes::FAILED) {
        let same = status.nodes.iter_mut().filter(|line| line.id == failed.id);
        same.filter(|line| line.status.to_string() != migrating)
            .for_each(|line| line.clone_from(failed));
    }
    status
}

fn table(lines: &[LevelLine]) -> String {
    let mut table =
        with_header(["node", "address", "schema", "API extensions", "status", "its gate"]);
    for line in lines {
        let unasked = if line.name == name_of_member(line.id) { "does not answer" } else { "" };
        // The last column has the error of a failed update.
        let status = if line.status == nodes::FAILED && line.gate.is_some() {
            line.status.clone()
        } else {
            format!("{}: {}", line.status, line.message)
        };
        table.add_row([
            one_line(&line.name),
            one_line(&line.address),
            line.schema.to_string(),
            line.api_extensions.to_string(),
            status,
            line.gate.clone().unwrap_or_else(|| unasked.to_owned()),
        ]);
    }
    table.to_string()
}
