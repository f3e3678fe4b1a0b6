//! Brings the users and settings of an archived cluster into the running one.
//!
//! *Invariant*: unless the operator asks for it, a cluster with users or keys of its own keeps
//! them, and no destination is written that the operator has not named. Encryption comes before all
//! that writes files, and is never turned off. Each kind of change is reported. Members and
//! invitations are not restored.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use humantime::format_duration;
use hyper::Method;
use serde_json::{Value as Json, json};

use quire_base::{DatabaseId, DatabaseName, DatabaseSet};
use quire_client::Client;

use super::super::RestoreRequest;
use super::super::source::{RestoreSource, SavedSettings};
use super::RestoreApplier;
use crate::access::users::accounts::AccountsBody;
use crate::access::users::saved::{self, SavedSchedule};
use crate::api::Api;
use crate::api::answers::{ArchiveList, ClusterIdentity};
use crate::backup::brief::TopicSummary;
use crate::backup::history::is_among;
use crate::backup::history::settings::{ArchivedKeys, SavedArchive, SavedRule};
use crate::backup::statuses::{route_of, show_duration};
use crate::data::database::explain;
use crate::data::sets::join_truncated;
use crate::process::{note, say, shell_word};

/// Returns the advice for a restored cluster that has not got the name of the lost one.
pub(super) fn advise_name(name: &str) -> String {
    format!(
        "if this cluster takes the place of {name}, run `quire cluster name {name}`. That guards it \
         against a second restore of this old data"
    )
}

/// Applies the archived settings: the encryption keys before the databases, the rest after them.
pub(super) struct SettingsChanges<'a> {
    api: &'a Api,
    client: &'a Client,
    request: &'a RestoreRequest<'a>,
    source: &'a RestoreSource,
    saved: &'a SavedSettings,
    identity: ClusterIdentity,
    /// True when the running cluster had other encryption keys than the archived one.
    had_own_keys: bool,
    /// False if new files might be less protected than those of the archived cluster.
    is_encryption_sound: bool,
    /// True once this cluster writes to a destination of the archived one.
    has_taken_over: bool,
    failures: Vec<(String, String)>,
    /// The changes that were made, and the notes, until they are printed.
    made: TopicSummary<&'static str>,
    notes: TopicSummary<&'static str>,
}

/// Prints the changes even after an error or a signal.
impl Drop for SettingsChanges<'_> {
    fn drop(&mut self) {
        self.print();
    }
}

impl<'a> SettingsChanges<'a> {
    /// Restores the encryption keys.
    pub(super) async fn begin(
        applier: &'a RestoreApplier<'a>,
        saved: &'a SavedSettings,
    ) -> Result<SettingsChanges<'a>> {
        let RestoreApplier { api, client, request, source, .. } = applier;
        let own_keys = api.recipients().await?;
        // An interrupted restore may have set the archived keys already.
        let is_restored = matches!(&saved.keys, ArchivedKeys::Known(keys) if *keys == own_keys);
        let mut changes = SettingsChanges {
            api,
            client,
            request,
            source,
            saved,
            made: TopicSummary::new(request.args.verbose),
            notes: TopicSummary::new(request.args.verbose),
            identity: ClusterIdentity::read(api).await?,
            had_own_keys: !own_keys.is_empty() && !is_restored,
            is_encryption_sound: false,
            has_taken_over: false,
            failures: Vec::new(),
        };
        changes.is_encryption_sound = changes.restore_keys(&own_keys).await;
        changes.print();
        Ok(changes)
    }

    pub(super) fn is_encryption_sound(&self) -> bool {
        self.is_encryption_sound
    }

    /// Restores the rest. `restored` has the restored databases, with the ids that they had, and
    /// `failed` the others. Returns the changes that have failed, with the reasons.
    pub(super) async fn finish(
        mut self,
        restored: &[(DatabaseName, DatabaseId)],
        failed: &[(&str, DatabaseId)],
    ) -> Result<Vec<(String, String)>> {
        let RestoreRequest { args, destination, .. } = *self.request;
        let accounts: AccountsBody = serde_json::from_value(self.api.get("/accounts").await?)?;
        let is_same_cluster = self.is_same_cluster();
        let has_own_users =
            self.identity.has_revoked || accounts.has_manual_users(&self.saved.archived.accounts);
        let is_new = !is_same_cluster && !self.had_own_keys && !has_own_users;

        if self.is_encryption_sound && !args.no_archives {
            let write_to = args.write_to.as_slice();
            let with_source = [write_to, &[destination.unwrap_or_default().to_owned()]].concat();
            let present = ArchiveList::get(self.api, None).await?;
            let allowed = if is_same_cluster { write_to } else { &with_source };
            self.restore_archives(&present, allowed, restored, failed).await;

            // Reviving a schedule that was removed since would delete backups of the replaced
            // state. That also holds for a cluster that an earlier restore has set up.
            let has_archives = !present.archives.is_empty();
            let is_rollback = is_same_cluster || (args.replace && has_archives);
            let allowed = if is_rollback { write_to } else { &with_source };
            self.restore_schedules(allowed, restored, failed).await?;
        }
        if self.identity.name.is_none() && !is_same_cluster && !args.no_archives {
            self.restore_name().await;
        }
        if is_new {
            self.restore_lease_reads(restored).await;
        }
        // The users come last, because they may end the caller's access.
        self.restore_users(&accounts, is_new || args.with_users, restored).await?;
        Ok(std::mem::take(&mut self.failures))
    }

    /// True if the cluster is restored from its own archive. Its present settings are then newer
    /// than the archived ones, even those that are off.
    fn is_same_cluster(&self) -> bool {
        self.identity.continues(&self.source.cluster)
    }

    fn print(&mut self) {
        for line in self.made.take() {
            say(line);
        }
        for line in self.notes.take() {
            note(line);
        }
    }

    fn announce(&mut self, topic: &'static str, what: &str) {
        let verb = if self.request.args.dry_run { "would set" } else { "set" };
        self.made.add(topic, format!("{verb} {what}"));
    }

    /// Runs `change`, except in a dry run, and reports it. Returns false if it has failed.
    async fn make(
        &mut self,
        topic: &'static str,
        what: String,
        change: impl Future<Output = Result<()>>,
    ) -> bool {
        if !self.request.args.dry_run
            && let Err(error) = change.await
        {
            self.failures.push((what, format!("{error:#}")));
            return false;
        }
        self.announce(topic, &what);
        true
    }

    async fn put(&mut self, topic: &'static str, what: String, path: &str, body: Json) -> bool {
        let api = self.api;
        self.make(topic, what, async { api.call(Method::PUT, path, body).await.map(drop) }).await
    }

    /// Warns that a setting stays off, because the operator has not named its destination. A copied
    /// destination has settings that point to the original, which must not get this cluster's
    /// files. And a cluster that is rolled back may have turned the setting off on purpose.
    fn warn_stays_off(&mut self, topic: &'static str, what: &str, command: &str) {
        let warning = format!(
            "warning: {what} stays off, because --write-to does not name that destination. If this \
             cluster should write there, run `quire {command}`"
        );
        self.notes.add(topic, warning);
    }

    /// Returns false if new files might be less protected than those of the archived cluster.
    async fn restore_keys(&mut self, own: &[String]) -> bool {
        let args = self.request.args;
        let keeps_own = (self.is_same_cluster() || !own.is_empty()) && !args.with_keys;
        let archived = match &self.saved.keys {
            ArchivedKeys::Known(keys) => keys,
            ArchivedKeys::Unknown(_) if keeps_own || args.no_archives => {
                return keeps_own;
            }
            ArchivedKeys::Unknown(why) => {
                let why = format!(
                    "they stay off, because the last keys of the archived cluster are unknown \
                     ({why}): run `quire backup encrypt` first, and then turn them on"
                );
                self.failures.push(("the archives and schedules".to_owned(), why));
                return false;
            }
        };
        if archived.is_empty() || archived == own {
            return true;
        }

        let keys = archived.join(", ");
        if keeps_own {
            note(format_args!(
                "note: this cluster keeps its own encryption. --with-keys would set it for {keys}"
            ));
            return true;
        }
        let instead =
            if own.is_empty() { String::new() } else { format!(" instead of {}", own.join(", ")) };
        let what = format!("encryption for {keys}{instead}");
        let body = json!({ "recipients": archived });
        self.put("keys", what, "/encryption", body).await
    }

    /// A cluster that keeps writing to the lost one's destination gets its name too. Otherwise,
    /// after a second loss, the name would choose the first cluster and its old data.
    async fn restore_name(&mut self) {
        let Some(name) = self.source.cluster_name.as_deref() else { return };
        if !self.has_taken_over {
            return note(format_args!("note: {}", advise_name(name)));
        }
        let what = format!("the cluster's name {name}");
        self.put("name", what, "/cluster/name", json!({ "name": name })).await;
    }

    /// `answer` is the running cluster's list of its archives.
    async fn restore_archives(
        &mut self,
        answer: &ArchiveList,
        allowed: &[String],
        restored: &[(DatabaseName, DatabaseId)],
        failed: &[(&str, DatabaseId)],
    ) {
        let present = &answer.archives;
        let archived = &self.saved.archived;
        let has_rules = !answer.rules.is_empty();
        // The databases under these rules need no request or warning of their own.
        let mut settled_sets = BTreeSet::new();
        for rule in &archived.rules {
            if self.restore_rule(rule, allowed, has_rules || !present.is_empty()).await {
                settled_sets.insert(&rule.set);
            }
        }
        let is_by_rule = |name: &str, archive: &SavedArchive| {
            let is_like_it = |rule: &SavedRule| {
                settled_sets.contains(&rule.set)
                    && (&rule.destination, rule.keep_seconds)
                        == (&archive.destination, archive.keep_seconds)
                    && archived.interval_of(&rule.set) == archived.interval_of(name)
            };
            archived.rule_for(name).is_some_and(is_like_it) && !archived.is_left_out(name)
        };

        // An earlier `--keep` could be shorter than that of an archive which is on, and would
        // remove history.
        let present_names: BTreeSet<&str> = present.iter().map(|it| it.database.as_str()).collect();
        let needs_own =
            |name: &str, it: &SavedArchive| !present_names.contains(name) && !is_by_rule(name, it);

        for (name, id) in restored {
            let archive = archived.archive_of(name, *id).filter(|it| needs_own(name.as_str(), it));
            if let Some(archive) = archive {
                self.restore_archive(name.as_str(), archive, allowed).await;
            }
        }
        for (name, id) in failed {
            if let Some(archive) = archived.archive_by_id(*id).filter(|it| needs_own(name, it)) {
                let warning = format!(
                    "warning: the archive of {name} stays off, because that database is not \
                     restored. Once it is, run `quire {}`",
                    self.command_for(name, &archive.destination, archive.keep_seconds)
                );
                self.notes.add("unrestored archives", warning);
            }
        }
    }

    async fn restore_archive(&mut self, name: &str, archive: &SavedArchive, allowed: &[String]) {
        let SavedArchive { destination, keep_seconds, .. } = archive;
        let what = format!("the archive of {name} to {destination}");
        if is_among(destination, allowed).await {
            self.has_taken_over = true;
            let what = format!("{what}, {}", self.describe_times(name, *keep_seconds));
            let body = self.body_for(name, destination, *keep_seconds);
            self.put("archives", what, &format!("/db/{name}/archive"), body).await;
        } else {
            let command = self.command_for(name, destination, *keep_seconds);
            self.warn_stays_off("archives", &what, &command);
        }
    }

    /// `has_archives` is true if the running cluster has any. The rule could shorten their history.
    /// Returns true if the rule is set, or the operator is told the command that sets it.
    async fn restore_rule(
        &mut self,
        rule: &SavedRule,
        allowed: &[String],
        has_archives: bool,
    ) -> bool {
        let SavedRule { destination, keep_seconds, .. } = rule;
        let Ok(Some(set)) = DatabaseSet::parse(&rule.set) else { return false };
        let of = if set.is_all() { "all databases" } else { &rule.set };
        let except = self.saved.archived.exceptions_of(&set);
        let flags: String =
            except.iter().map(|it| format!(" --except {}", shell_word(it))).collect();
        let what = format!("the archive of {of} to {destination}");
        let command = self.command_for(&rule.set, destination, *keep_seconds) + &flags;

        if has_archives {
            let text = format!(
                "note: this cluster keeps its own archives. The archived one had `quire {command}`"
            );
            self.notes.add("rules", text);
            return false;
        }
        if !is_among(destination, allowed).await {
            self.warn_stays_off("rules", &what, &command);
            return true;
        }

        self.has_taken_over = true;
        let mut body = self.body_for(&rule.set, destination, *keep_seconds);
        body["except"] = json!(except);
        let mut what = format!("{what}, {}", self.describe_times(&rule.set, *keep_seconds));
        if !except.is_empty() {
            what += &format!(", except {}", Vec::from_iter(except).join(", "));
        }
        self.put("rules", what, &route_of(&set), body).await
    }

    fn describe_times(&self, pattern: &str, keep_seconds: u64) -> String {
        let keep = show_duration(keep_seconds);
        match self.saved.archived.interval_of(pattern) {
            Some(seconds) => format!("every {}, for {keep}", show_duration(seconds)),
            None => format!("for {keep}"),
        }
    }

    /// Returns the request that gives a database or a set its archive.
    fn body_for(&self, pattern: &str, destination: &str, keep_seconds: u64) -> Json {
        let mut body = json!({ "destination": destination, "keep_seconds": keep_seconds });
        if let Some(seconds) = self.saved.archived.interval_of(pattern) {
            body["every_seconds"] = seconds.into();
        }
        body
    }

    /// Returns the command that is equivalent to the request of `body_for`.
    fn command_for(&self, pattern: &str, destination: &str, keep_seconds: u64) -> String {
        let which = if pattern == "*" { "--all".to_owned() } else { shell_word(pattern) };
        let time = |seconds| shell_word(&show_duration(seconds));
        let every =
            self.saved.archived.interval_of(pattern).map(|it| format!(" --every {}", time(it)));
        let destination = shell_word(destination);
        format!(
            "archive on {which} {destination} --keep {}{}",
            time(keep_seconds),
            every.unwrap_or_default()
        )
    }

    async fn restore_schedules(
        &mut self,
        allowed: &[String],
        restored: &[(DatabaseName, DatabaseId)],
        failed: &[(&str, DatabaseId)],
    ) -> Result<()> {
        let client = self.client;
        let present = client.schedules().await.map_err(explain)?;
        for schedule in &self.saved.archived.schedules {
            let SavedSchedule { database, destination, every_ms, keep } = schedule;
            let is_present = present.iter().any(|it| {
                it.schedule.database.as_str() == Some(database)
                    && it.schedule.destination.as_str() == Some(destination)
            });
            if is_present {
                continue;
            }

            let every = format_duration(Duration::from_millis(*every_ms)).to_string();
            let what = format!("the schedule of {database} to {destination}");
            let is_back = restored.iter().any(|(name, _)| name.as_str() == database);
            if !database.ends_with('*') && !is_back {
                // The schedule of a dropped or renamed database was idle, so it only gets a note.
                let is_lacking = failed.iter().any(|(name, _)| name == database);
                let level = if is_lacking { "warning" } else { "note" };
                let text =
                    format!("{level}: {what} stays off, because that database is not restored");
                self.notes.add("unrestored schedules", text);
            } else if is_among(destination, allowed).await {
                self.has_taken_over = true;
                let what = format!("{what}, every {every}, keeping {keep}");
                self.make("schedules", what, schedule.add_to(client)).await;
            } else {
                let which = if database == "*" { "--all".to_owned() } else { shell_word(database) };
                let (destination, every) = (shell_word(destination), shell_word(&every));
                let command = format!(
                    "backup schedule add {which} {destination} --every {every} --keep {keep}"
                );
                self.warn_stays_off("schedules", &what, &command);
            }
        }
        Ok(())
    }

    /// Returns the names whose archived tokens and roles must not come back. That includes names of
    /// existing databases that were not restored.
    async fn ambiguous_names(
        &self,
        present: &AccountsBody,
        restored: &[(DatabaseName, DatabaseId)],
    ) -> Result<BTreeSet<String>> {
        if self.request.args.keep_tokens {
            return Ok(BTreeSet::new());
        }
        let mut names = self.saved.ambiguous_names.clone();
        let mut granted = present.names_granted_by(&self.saved.archived.accounts);
        for (name, _) in restored {
            granted.remove(name.as_str());
        }
        let existing = self.client.databases().await?;
        names.extend(existing.into_iter().filter(|name| granted.contains(name.as_str())));
        Ok(names)
    }

    async fn restore_users(
        &mut self,
        present: &AccountsBody,
        is_wanted: bool,
        restored: &[(DatabaseName, DatabaseId)],
    ) -> Result<()> {
        let archived = &self.saved.archived;
        let mut accounts = archived.accounts.clone();
        let ambiguous = self.ambiguous_names(present, restored).await?;
        let without_grants = Vec::from_iter(accounts.remove_grants(&ambiguous));
        let changes = present.changes(&accounts);
        let with_readers = restored.iter().map(|(name, _)| name);
        let with_readers = with_readers.filter(|name| archived.readers.contains(name.as_str()));

        for name in present.users_missing_from(&archived.accounts) {
            let text =
                format!("note: the user {name} stays, although the archive does not have it");
            self.notes.add("other users", text);
        }

        // A cluster that keeps its own users is only told what `--with-users` would change.
        if !is_wanted {
            if present.is_open() && !archived.accounts.is_open() {
                note("warning: the archived cluster had access control, and this one has none");
            }
            if !changes.is_empty() {
                note("note: this cluster keeps its own users, roles and tokens");
            }
            for (topic, change) in changes {
                self.notes.add(topic, format!("note: --with-users would set {change}"));
            }
            for name in with_readers {
                let text = format!("note: --with-users would let readers keep replicas of {name}");
                self.notes.add("replicas", text);
            }
            return Ok(());
        }

        if !without_grants.is_empty() {
            let what = format!("the tokens and roles of {}", join_truncated(&without_grants));
            let why = "they may have been those of another database with that name: make new ones, \
                       or restore with --keep-tokens";
            self.failures.push((what, why.to_owned()));
        }
        for name in with_readers {
            let what = format!("replicas of {name} on, for readers");
            self.put("replicas", what, &format!("/db/{name}/replicas"), Json::Null).await;
        }
        if !self.request.args.dry_run {
            saved::put_accounts(self.api, serde_json::to_value(&accounts)?).await?;
        }
        for (topic, change) in changes {
            self.announce(topic, &change);
        }
        Ok(())
    }

    /// Turns lease reads on again. They are set by database id, which a restore changes.
    async fn restore_lease_reads(&mut self, restored: &[(DatabaseName, DatabaseId)]) {
        let archived = &self.saved.archived;
        for (name, _) in restored.iter().filter(|(_, id)| archived.lease_reads.contains(id)) {
            let what = format!("lease reads for {name}");
            self.put("lease reads", what, &format!("/db/{name}/lease-reads"), Json::Null).await;
        }
    }
}
