//! `quire user export` and `quire user import`: one file with the users, roles, tokens, schedules
//! and public keys of a cluster. Backups hold only databases.
//!
//! *Invariant*: the file appears whole or not at all, and only its owner can read it. An import
//! can be repeated.

use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, ensure};
use hyper::Method;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use quire_base::limits;
use quire_client::{Client, Options, Schedule};

use super::accounts::AccountsBody;
use super::holders::NameHolders;
use super::warn;
use crate::api::Api;
use crate::api::answers::{AccessMode, Users};
use crate::backup::keys::write_new;
use crate::credentials;
use crate::data::database::explain;
use crate::data::sets::join_truncated;
use crate::piped;
use crate::process::{note, say};

/// Format 2 has `recipients`, and format 3 `holders`. An export uses the lowest format that it can.
const FORMAT: u32 = 3;

/// Fails if a node would refuse the `accounts` of this file.
pub type CheckAccounts = fn(&[u8]) -> Result<()>;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct UserExport {
    format: u32,
    accounts: Json,
    schedules: Vec<SavedSchedule>,
    /// The public keys for which the schedules encrypt.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    recipients: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    holders: Option<NameHolders>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct UserImportArgs {
    /// File of `quire user export`, or - for standard input
    file: PathBuf,
    /// Leave the backup schedules out
    #[arg(long)]
    no_schedules: bool,
    /// Also import tokens and roles that were given for another database of their name
    #[arg(long)]
    keep_tokens: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SavedSchedule {
    pub database: String,
    pub destination: String,
    pub every_ms: u64,
    pub keep: u64,
}

impl SavedSchedule {
    pub(crate) async fn add_to(&self, client: &Client) -> Result<()> {
        let schedule = Schedule {
            database: self.database.as_str().into(),
            destination: self.destination.as_str().into(),
            every_ms: self.every_ms,
            keep: self.keep,
        };
        client.add_schedule(schedule).await.map_err(explain)
    }
}

/// Adds the users and tokens of `accounts`, which has the form of `GET /accounts`.
pub(crate) async fn put_accounts(api: &Api, accounts: Json) -> Result<()> {
    let imported = api.call(Method::PUT, "/accounts", accounts).await;
    warn(&imported.context("the import of the users failed")?);
    Ok(())
}

fn count_users(accounts: &Json) -> usize {
    accounts["users"].as_array().map_or(0, Vec::len)
}

fn client(api: &Api) -> Result<Client> {
    let options = Options { call_timeout: api.timeout, ..Options::default() };
    Ok(Client::new(api.addresses.clone(), credentials::apply(options))?)
}

pub(super) async fn export(api: &Api, path: &Path) -> Result<()> {
    let name = path.display();
    let is_piped = path == piped::NAME;
    // An export of a new cluster must not replace the only copy of the old users.
    ensure!(is_piped || path.symlink_metadata().is_err(), "{name} exists: name another file");

    let accounts = api.get("/accounts").await?;
    let recipients = api.recipients().await?;
    let holders = NameHolders::read(api, &AccountsBody::deserialize(&accounts)?).await?;
    let format = if holders.is_some() { FORMAT } else { 1 + u32::from(!recipients.is_empty()) };
    let mut saved = UserExport { format, accounts, schedules: Vec::new(), recipients, holders };
    for status in client(api)?.schedules().await.map_err(explain)? {
        let Schedule { database, destination, every_ms, keep } = status.schedule;
        let (database, destination) = (database.to_string(), destination.to_string());
        saved.schedules.push(SavedSchedule { database, destination, every_ms, keep });
    }

    let text = serde_json::to_string_pretty(&saved)? + "\n";
    if is_piped {
        return io::stdout().write_all(text.as_bytes()).context("cannot write to standard output");
    }
    write_new(path, &text)?;
    let (users, schedules) = (count_users(&saved.accounts), saved.schedules.len());
    say(format_args!("{name}: saved users: {users}, schedules: {schedules}"));
    Ok(())
}

fn read(path: &Path, check: CheckAccounts) -> Result<UserExport> {
    #[derive(Deserialize)]
    struct FormatField {
        format: u32,
    }
    let mut bytes = Vec::new();
    let input: Box<dyn Read> = if path == piped::NAME {
        Box::new(io::stdin())
    } else {
        Box::new(std::fs::File::open(path).map_err(quire_base::owners::explain(path))?)
    };
    input.take(limits::FRAME_BYTES_MAX as u64).read_to_end(&mut bytes)?;
    let bytes = quire_base::text::decode(&bytes)?.into_bytes();
    let wrong = |error| anyhow!("it is damaged, or no file of `quire user export` ({error})");
    let FormatField { format } = serde_json::from_slice(&bytes).map_err(wrong)?;
    ensure!(format <= FORMAT, "it has format {format}, of a newer version of quire");
    let saved: UserExport = serde_json::from_slice(&bytes).map_err(wrong)?;
    check(&bytes).map_err(|error| error.downcast().map_or_else(|other| other, wrong))?;
    Ok(saved)
}

/// Returns the databases on which an import of `saved` would add a token or a role.
async fn databases_reached_by(api: &Api, client: &Client, saved: &Json) -> Result<Vec<String>> {
    let present: AccountsBody = api.get_as("/accounts").await?;
    let saved = AccountsBody::deserialize(saved)?;
    let granted = present.names_granted_by(&saved);
    let mut names = client.databases().await?;
    names.retain(|name| granted.contains(name.as_str()));
    names.sort();
    Ok(names)
}

/// Removes the new tokens and roles that would reach another database than they were given for.
/// Returns the names of those databases.
async fn withhold_grants(
    api: &Api,
    accounts: &mut Json,
    holders: &NameHolders,
) -> Result<Vec<String>> {
    let present: AccountsBody = api.get_as("/accounts").await?;
    let mut saved = AccountsBody::deserialize(&*accounts)?;
    let reassigned = holders.reassigned(api, &present.names_granted_by(&saved)).await?;
    let withheld = Vec::from_iter(saved.remove_grants(&reassigned));
    *accounts = serde_json::to_value(saved)?;
    Ok(withheld)
}

pub(super) async fn import(api: &Api, args: &UserImportArgs, check: CheckAccounts) -> Result<()> {
    let saved = read(&args.file, check).with_context(|| args.file.display().to_string())?;
    let UserExport { mut accounts, schedules, recipients: keys, holders, .. } = saved;
    let with_schedules = !args.no_schedules;
    // Fails early for a caller that is no admin.
    let was_open = api.get_as::<Users>("/users").await?.access == AccessMode::Open;

    let withheld = match holders.as_ref().filter(|_| !args.keep_tokens) {
        Some(holders) => withhold_grants(api, &mut accounts, holders).await?,
        None => Vec::new(),
    };

    // A schedule makes its first backup at once, and that backup must be encrypted.
    if with_schedules && !keys.is_empty() && api.recipients().await?.is_empty() {
        let set =
            api.call(Method::PUT, "/encryption", serde_json::json!({ "recipients": keys })).await;
        set.context("nothing was imported, because the encryption of backups cannot be set")?;
        say(format_args!("imported the encryption for {}", keys.join(", ")));
    }

    // The schedules come first, because importing the users may lock the caller out.
    let (client, mut failures) = (client(api)?, Vec::new());
    for saved in schedules.into_iter().filter(|_| with_schedules) {
        let what = format!("the schedule of {} to {}", saved.database, saved.destination);
        match saved.add_to(&client).await {
            Ok(()) => say(format_args!("imported {what}")),
            Err(error) => failures.push(format!("{what}: {error}")),
        }
    }
    // This list is only for a note, so a failure to get it does not stop the import.
    let reached = databases_reached_by(api, &client, &accounts).await.unwrap_or_default();
    put_accounts(api, accounts.clone()).await?;

    if !reached.is_empty() && holders.is_none() {
        note(format_args!(
            "note: this file does not say whose a name was, and its tokens and roles now reach {}. \
             If such a name was another customer's at the time of the export, revoke them",
            join_truncated(&reached)
        ));
    }
    say(format_args!("imported users: {}", count_users(&accounts)));
    if was_open && accounts["access"] == "users" {
        say("access control is on, as in the saved cluster");
    }
    ensure!(
        failures.is_empty(),
        "{}; fix that and import the file again, or use --no-schedules",
        failures.join("; ")
    );
    ensure!(
        withheld.is_empty(),
        "the tokens and roles of {} are left out, because they were given for another database of \
         that name: make new ones, or give --keep-tokens",
        join_truncated(&withheld)
    );
    Ok(())
}
