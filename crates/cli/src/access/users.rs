//! `quire user`, `quire access` and `quire changes`. The commands call the HTTP API.
//!
//! *Invariant*: a token is the only line on stdout, so that `> FILE` saves it.

pub(crate) mod accounts;
mod holders;
pub(crate) mod saved;

use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Result;
use bytesize::ByteSize;
use clap::{Args, Subcommand};
use hyper::Method;
use serde::Deserialize as _;
use serde_json::{Map, Value as Json, json};

use crate::output::table::{Output, OutputMode};
use quire_base::{DatabaseName, Permission};
use quire_client::Value;
use quire_config::duration::in_words;

use crate::api::Api;
use crate::api::answers::{AccessChange, AccessMode, ChangeLimits, TokenInfo, UserInfo, Users};
use crate::args::parse_timeout;
use crate::credentials::read_password;
use crate::data::database::ClusterArgs;
use crate::data::sets::{Selector, SelectorArg};
use crate::data::settings;
use crate::process::{note, say};
pub use saved::CheckAccounts;

#[derive(Clone, Debug, Args)]
pub struct AdminArgs<C: Subcommand> {
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    #[command(subcommand)]
    pub(crate) command: C,
}

impl<C: Subcommand> AdminArgs<C> {
    pub(crate) async fn run(&self, perform: impl AsyncFn(&Api, &C) -> Result<()>) -> Result<()> {
        perform(&self.cluster.api(), &self.command).await
    }
}

#[derive(Clone, Debug, Args)]
pub struct UserArgs {
    /// Name of the user
    #[arg(value_parser = user_name)]
    name: String,
    /// A role (read, write, schema, admin) on all databases, or DATABASE=ROLE, also for a set such
    /// as 't_*=write'; may be repeated
    #[arg(long, value_name = "[DATABASE=]ROLE", value_parser = grant)]
    role: Vec<(String, Permission)>,
    /// File with a password for HTTP Basic
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Remove the user's password; its tokens stay valid
    #[arg(long, conflicts_with = "password_file")]
    remove_password: bool,
}

#[derive(Clone, Debug, Subcommand)]
pub enum UserCommand {
    /// Add a user
    Add(UserArgs),
    /// Replace a user's password, or all its roles; its tokens get those roles
    Change(UserArgs),
    /// List the users with their roles and tokens
    List {
        /// Print a row for each token instead
        #[arg(long)]
        tokens: bool,
        /// Output format
        #[arg(long, value_enum, default_value_t)]
        mode: OutputMode,
    },
    /// Remove a user with its tokens; its open transactions are rolled back
    Remove {
        /// Name of the user
        #[arg(value_parser = user_name)]
        name: String,
    },
    /// Make a token for a user, and print it
    Token {
        /// Name of the user
        #[arg(value_parser = user_name)]
        name: String,
        /// Limit the token to one database
        #[arg(long)]
        database: Option<String>,
        /// Limit the token to this role
        #[arg(long)]
        role: Option<Permission>,
        /// Let the token expire after this time, such as 30d
        #[arg(long, value_name = "TIME", value_parser = parse_timeout)]
        valid_for: Option<Duration>,
    },
    /// Remove a token
    Revoke {
        /// Id of the token, as `quire user list` shows it
        id: String,
    },
    /// Save all users, roles, tokens and backup schedules in a file; it has only hashes
    Export {
        /// File to write, which must not exist; or - for standard output
        file: PathBuf,
    },
    /// Bring back the users, roles, tokens and backup schedules of an export; others stay
    Import(saved::UserImportArgs),
}

#[derive(Clone, Debug, Subcommand)]
pub enum AccessCommand {
    /// Let only users in; prints the token of an admin if the cluster had none
    On,
    /// Let every client in, as an admin
    Off,
}

#[derive(Clone, Debug, Subcommand)]
pub enum ChangesCommand {
    /// Record the changed rows of a database, for GET /db/NAME/changes
    On {
        /// Name of the database, or a set such as 't_*'
        #[arg(value_parser = Selector::parse)]
        database: Selector,
        /// Time for which changes are kept [default: as before, or 24h]
        #[arg(long, value_name = "TIME", value_parser = parse_timeout)]
        keep: Option<Duration>,
        /// Size up to which changes are kept [default: as before, or 256MiB]
        #[arg(long, value_name = "SIZE")]
        keep_bytes: Option<ByteSize>,
    },
    /// Stop recording, and remove the recorded changes
    Off(SelectorArg),
}

pub fn user_name(text: &str) -> Result<String, &'static str> {
    let checked = DatabaseName::new(text).map(|_| text.to_owned());
    checked.map_err(|_| "use letters, digits, '_', '.' and '-', and begin with a letter or digit")
}

fn grant(text: &str) -> Result<(String, Permission), &'static str> {
    let (database, role) = text.split_once('=').unwrap_or(("*", text));
    Ok((database.to_owned(), role.parse()?))
}

pub(crate) async fn user(api: &Api, command: &UserCommand, check: CheckAccounts) -> Result<()> {
    match command {
        UserCommand::Add(args) => save(api, args, "add").await?,
        UserCommand::Change(args) => save(api, args, "change").await?,
        UserCommand::List { tokens: true, mode } => {
            list_tokens(&api.get_as("/users").await?, *mode)?;
        }
        UserCommand::List { mode, .. } => list(&api.get_as("/users").await?, *mode)?,
        UserCommand::Remove { name } => {
            api.delete(&format!("/users/{name}")).await?;
            say(format_args!("{name}: removed"));
        }
        UserCommand::Token { name, database, role, valid_for } => {
            let (role, seconds) =
                (role.map(Permission::name), valid_for.map(|time| time.as_secs()));
            let scope = json!({ "database": database, "role": role, "valid_for_seconds": seconds });
            let answer = api.call(Method::POST, &format!("/users/{name}/tokens"), scope).await?;
            say(AccessChange::deserialize(&answer)?.token.unwrap_or_default());
            if let Some(seconds) = seconds {
                let time = in_words(Duration::from_secs(seconds));
                note(format_args!("the token expires in {time}"));
            }
            warn(&answer);
        }
        UserCommand::Revoke { id } => {
            api.delete(&format!("/tokens/{id}")).await?;
            say("the token is removed");
        }
        UserCommand::Export { file } => saved::export(api, file).await?,
        UserCommand::Import(args) => saved::import(api, args, check).await?,
    }
    Ok(())
}

/// `action` is `add` or `change`, and tells the route whether the user must exist already.
async fn save(api: &Api, args: &UserArgs, action: &str) -> Result<()> {
    let UserArgs { name, role, password_file, remove_password } = args;
    let password = password_file.as_deref().map(read_password).transpose()?;
    let roles: Map<_, _> = role.iter().map(|(on, role)| (on.clone(), role.name().into())).collect();
    let change = json!({
        "password": password,
        "remove_password": remove_password,
        "roles": (!roles.is_empty()).then_some(roles),
    });
    api.call(Method::PUT, &format!("/users/{name}?{action}"), change).await?;
    say(format_args!("{name}: saved"));
    Ok(())
}

/// Prints the warning in the answer to a change, if it has one.
fn warn(answer: &Json) {
    if let Ok(AccessChange { warning: Some(warning), .. }) = AccessChange::deserialize(answer) {
        note(format_args!("warning: {warning}"));
    }
}

fn list(listed: &Users, mode: OutputMode) -> Result<()> {
    if listed.access == AccessMode::Open {
        eprintln!("access control is off, so every client is an admin: see `quire access on`");
    }
    let rows: Vec<_> = listed.users.iter().map(|user| user_row(user, mode)).collect();
    Output::stdout(mode).table(&["user", "roles", "password", "tokens"], &rows)
}

fn list_tokens(listed: &Users, mode: OutputMode) -> Result<()> {
    let text = |text: Option<String>| text.map_or(Value::Null, Value::from);
    let mut rows = Vec::new();
    for user in &listed.users {
        for token in &user.tokens {
            let TokenInfo { id, database, role, .. } = token;
            let limits = [database.clone(), role.clone(), expiry_of(token)].map(text);
            let [database, role, expires] = limits;
            rows.push([id.as_str().into(), user.name.as_str().into(), database, role, expires]);
        }
    }
    Output::stdout(mode).table(&["token", "user", "database", "role", "expires"], &rows)
}

fn user_row(user: &UserInfo, mode: OutputMode) -> [Value; 4] {
    // A table for people has no room for the tokens of all tenants.
    const SHOWN_MAX: usize = 5;
    let roles: Vec<_> = user.roles.iter().map(|(on, role)| format!("{on}={role}")).collect();
    let password = if user.has_password { "yes" } else { "no" };
    let mut tokens: Vec<_> = user.tokens.iter().map(describe_token).collect();
    if mode.is_for_people() && tokens.len() > SHOWN_MAX {
        tokens = vec![format!("{} tokens: see --tokens", tokens.len())];
    }
    [user.name.as_str().into(), roles.join(", ").into(), password.into(), tokens.join(", ").into()]
}

/// Returns the id of a token, followed by its limits.
fn describe_token(token: &TokenInfo) -> String {
    let mut parts = vec![token.id.clone()];
    parts.extend(token.database.clone());
    parts.extend(token.role.clone());
    parts.extend(expiry_of(token).map(|time| format!("until {time}")));
    parts.join(" ")
}

fn expiry_of(token: &TokenInfo) -> Option<String> {
    let end = UNIX_EPOCH + Duration::from_secs(u64::try_from(token.expires?).ok()?);
    Some(humantime::format_rfc3339_seconds(end).to_string())
}

pub(crate) async fn access(api: &Api, command: &AccessCommand) -> Result<()> {
    let (setting, said) = match command {
        AccessCommand::On => ("users", "access control is on"),
        AccessCommand::Off => ("open", "access control is off: every client is an admin"),
    };
    let answer = api.call(Method::PUT, "/access", json!({ "access": setting })).await?;
    match AccessChange::deserialize(&answer)?.token {
        Some(token) => {
            eprintln!("{said}; keep this token of its first admin");
            say(token);
        }
        None => eprintln!("{said}"),
    }
    warn(&answer);
    Ok(())
}

pub(crate) async fn changes(api: &Api, command: &ChangesCommand) -> Result<()> {
    let (database, method, body, said) = match command {
        ChangesCommand::On { database, keep, keep_bytes } => {
            if let Some(keep) = keep {
                note(format_args!("--keep is read as {}", in_words(*keep)));
            }
            let seconds = keep.map(|time| time.as_secs() + u64::from(time.subsec_nanos() > 0));
            let kept =
                [("keep_seconds", seconds), ("keep_bytes", keep_bytes.map(|it| it.as_u64()))];
            let named = kept.into_iter().filter_map(|(name, limit)| Some((name, limit?)));
            (database, Method::PUT, named.collect(), "recorded")
        }
        ChangesCommand::Off(SelectorArg { database }) => {
            (database, Method::DELETE, Json::Null, "not recorded")
        }
    };
    let is_one = matches!(database, Selector::One(_));
    let (database, answer) = settings::change(api, database, (method, "changes"), body).await?;
    let kept = ChangeLimits::deserialize(answer)?;
    say(format_args!("{database}: changes are {said}"));
    if let Some((seconds, bytes)) = kept.keep_seconds.zip(kept.keep_bytes).filter(|_| is_one) {
        let time = humantime::format_duration(Duration::from_secs(seconds));
        say(format_args!("they are kept for {time}, up to {}", ByteSize(bytes)));
    }
    Ok(())
}
