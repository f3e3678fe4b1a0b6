//! `quire restore --all --as-of`: brings back one cluster from its continuous archives. The
//! encryption keys come first, then the databases, and last the other settings and the users.
//! With a set instead of `--all`, only the databases that had a name in it come back.
//!
//! *Invariant*: nothing changes while the cluster or a fork is unclear. After that, no fault keeps
//! a sound database away, and the command fails if anything that existed is not back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use hyper::Method;
use serde_json::Value as Json;

use quire_backup::Place;
use quire_backup::encryption::Identities;
use quire_backup::history::{self, AsOf, Choice, Facts, Line, Missing, Plan, Rebuilt};
use quire_backup::history::{Scope, Survey, Unclear};
use quire_base::{DatabaseId, DatabaseName, DatabaseSet};
use quire_client::Client;

use super::live::{Live, Origin};
use super::set::Holders;
use super::tokens::{self, Saved};
use super::{
    Failures, Original, RestoreArgs, check_free, is_interruption, is_still_there, later, past,
    plain, preview, put_gate_last, set,
};
use crate::api::Api;
use crate::backup::history::past::{LISTINGS_MAX, Source};
use crate::backup::history::past::{
    list_readings, note_open_end, note_passed, note_surprises, offer_earlier,
};
use crate::backup::history::settings::{self, Archived, Changes, Keys};
use crate::backup::statuses::SYSTEM;
use crate::data::sets::SetRoles;
use crate::data::upload::UNCHANGED;
use crate::process::{note, shell_word, unless_interrupted};
use crate::scratch;

const SETTINGS: &str = "the users and settings";

const LIST: &str = "the list of databases";

const LIST_IS_LOST: &str = "its file `_archive/*-facts.json` is missing, so databases and commits \
    may be missing too (--allow-stale accepts that)";

const UNSEPARATED: &str = "this place fits several histories, and does not show all that each copy \
    of the cluster has written or dropped: check each database with `quire history`";

const NEWER: &str = "it is newer than all that this place knows of its cluster";

/// Lines of absent databases that get a note each.
const ABSENT_MAX: usize = 20;

/// Archives that are completed one by one.
const COMPLETED_ALONE_MAX: usize = 20;

struct Restore<'a> {
    args: &'a RestoreArgs,
    /// `None` for the whole cluster.
    set: Option<DatabaseSet>,
    /// With `--only-missing`: the databases that exist.
    existing: BTreeSet<String>,
    holders: Holders,
    api: Api,
    client: Client,
    /// The place, also as the operator wrote it.
    place: Place,
    place_text: &'a str,
    keys: Identities,
    /// The running cluster, if it has confirmed that its archives in the place are complete.
    confirmed: Option<String>,
    /// After a fork: the survey of all copies, and the copy that the operator has chosen.
    fork: Option<(Survey, Arc<Facts>)>,
}

pub(super) async fn restore(
    args: &RestoreArgs,
    place: &str,
    as_of: AsOf,
    set: Option<DatabaseSet>,
) -> Result<()> {
    ensure!(
        !matches!(as_of, AsOf::Version(_)),
        "each database has its own versions: name a time, or latest"
    );
    let mut restore = Restore {
        args,
        set,
        existing: BTreeSet::new(),
        holders: unless_interrupted(Holders::read(args)).await?,
        api: args.cluster.api(),
        client: args.cluster.client()?,
        place: Place::parse(place).await?,
        place_text: place,
        keys: args.past.identity.read()?,
        confirmed: None,
        fork: None,
    };
    let own = unless_interrupted(super::own_cluster(args)).await?;
    if args.only_missing {
        restore.existing.extend(restore.client.databases().await?);
    }
    let scope = Scope {
        as_of,
        from_cluster: args.from_cluster.as_deref(),
        own: own.as_ref().map(|it| it.cluster.as_str()),
        lines: &args.past.line,
        allows_stale: args.allow_stale,
    };
    let survey = unless_interrupted(restore.survey(&scope)).await?;
    restore.run(&survey, &scope).await
}

impl Restore<'_> {
    fn wants(&self, name: &str) -> bool {
        self.set.as_ref().is_none_or(|set| set.contains(name)) && !self.existing.contains(name)
    }

    async fn is_here(&self, destination: &str) -> bool {
        settings::is_among(destination, &[self.place_text.to_owned()]).await
    }

    async fn run(&self, survey: &Survey, scope: &Scope<'_>) -> Result<()> {
        let plan = async {
            let is_needed = |name: &str| name == SYSTEM || self.wants(name);
            let planned = history::plan_some(survey, scope, &self.keys, is_needed).await;
            planned.map_err(|error| self.explain(error))
        };
        let mut plan = unless_interrupted(plan).await?;
        let system = plan.targets.remove(DatabaseName::system().as_str());
        let mut targets = Vec::new();
        for (name, choice) in plan.targets.iter().filter(|(name, _)| self.wants(name)) {
            targets.push((DatabaseName::new(name)?, choice));
        }
        let stays = |name: &str| {
            self.existing.contains(name) && self.set.as_ref().is_some_and(|set| set.contains(name))
        };
        let has_match = !targets.is_empty()
            || plan.missing.iter().any(|it| self.wants(&it.database))
            || survey.lines.iter().any(|it| stays(it.database()));
        check_free(self.args, &self.client, targets.iter().map(|(name, _)| name)).await?;
        let saved = targets.iter().map(|(name, it)| (name, Saved::Archive(it.line, it.version)));
        unless_interrupted(tokens::check(self.args, &self.client, saved)).await?;
        put_gate_last(&self.client, &mut targets).await;
        let archived = match &system {
            Some(choice) => self.read_settings(choice.line, choice.version).await,
            None => Err(anyhow!(why_no_settings(&plan))),
        };
        match &archived {
            Ok(archived) => self.check_write_to(archived).await?,
            Err(error) if is_interruption(error) => bail!("{error:#}"),
            Err(_) => {}
        }
        note_unused(survey, &plan);

        let origin = Origin {
            cluster: &plan.cluster,
            name: survey.facts.get(&plan.cluster).and_then(|it| it.name.as_deref()),
            place: Some(self.place_text),
        };
        unless_interrupted(super::check_origin(self.args, "that is an archive", &origin)).await?;
        // The operator who has chosen one copy of a cluster wants that copy's state.
        let live = match self.fork {
            Some(_) => Live::default(),
            None => unless_interrupted(Live::read(&self.api, &self.client, &origin, None)).await?,
        };
        let mut failures = Failures::default();
        let newer = newer_than_place(survey, &plan, &live, scope);
        for name in newer.iter().filter(|it| self.wants(it) && !plan.targets.contains_key(*it)) {
            failures.add(name, NEWER);
        }
        if let Some(set) = self.set.as_ref().filter(|_| !has_match) {
            failures.add(set, "this place has no database that had such a name at that time");
        }

        // An archive that is on already would write the restored databases without encryption.
        let mut settings = None;
        if let (Ok(archived), Some(choice), None) = (&archived, &system, &self.set) {
            let mut request = self.settings_request(survey, choice, archived).await;
            if !self.args.keep_tokens {
                let is_latest = scope.as_of == AsOf::Latest;
                request.names_in_doubt =
                    Some(tokens::names_in_doubt(archived, &targets, is_latest));
            }
            let begin = async {
                self.check_settings_current(&live, choice)?;
                Changes::begin(&self.api, &self.client, archived, request).await
            };
            settings = Some(begin.await);
        }
        let has_keys = matches!(&settings, Some(Ok(changes)) if changes.is_encryption_sound());
        if !has_keys && targets.iter().any(|(_, choice)| choice.line.is_encrypted()) {
            self.check_writes_no_plain_copies().await?;
        }

        let mut restored = Vec::new();
        for (name, choice) in &targets {
            let id = choice.line.id();
            if choice.is_open_end() && !scope.allows_stale {
                // The facts lack what 0.15 has done. Only the settings then know what was off.
                let is_in_facts = survey.has_current_facts(&plan.cluster)
                    && survey.facts.get(&plan.cluster).is_some_and(|it| it.database(id).is_some());
                let was_off = !is_in_facts
                    && archived.as_ref().is_ok_and(|it| it.archive_of(name, id).is_none());
                let why_outdated = if was_off {
                    Some("its archive was off".to_owned())
                } else if newer.contains(&name.as_str()) {
                    Some(NEWER.to_owned())
                } else {
                    live.why_ahead_of(&self.api, &origin, name, choice.line).await
                };
                if let Some(why) = why_outdated {
                    failures.add(name, format!("{why} (--allow-stale restores its last version)"));
                    continue;
                }
            }
            match self.restore_database(name, choice, &mut failures).await {
                Ok(()) => restored.push((name.clone(), id)),
                Err(error) => {
                    failures.note(name, offer_earlier(error, choice.line, &survey.lines))?;
                }
            }
        }

        // The users may end the caller's access, so all questions come before them.
        self.add_missing(survey, &plan, archived.as_ref().ok(), &mut failures).await;
        self.add_later_backups(survey, &plan, scope, &mut failures).await;
        if self.fork.is_none() && system.as_ref().is_some_and(|it| it.line.is_fork()) {
            failures.add("the chosen side of the fork", UNSEPARATED);
        }
        if let (Ok(archived), Some(choice)) = (&archived, &system)
            && archived.implies_facts(choice.line)
            && !survey.has_file_of_facts(&plan.cluster)
            && !scope.allows_stale
        {
            failures.add(LIST, LIST_IS_LOST);
        }

        if let (Some(settings), Some(choice)) = (settings, &system) {
            self.note_end(choice);
            let failed = not_restored(&plan, &restored);
            match unless_interrupted(async { settings?.finish(&restored, &failed).await }).await {
                Ok(failed) => failures.0.extend(failed),
                Err(error) => failures.note(SETTINGS, error)?,
            }
        }
        // A set needs the settings only to name missing databases, if the place has no list of them.
        let needs_settings = self.set.is_none() || !survey.has_current_facts(&plan.cluster);
        if let Err(error) = archived
            && needs_settings
        {
            failures.note(SETTINGS, error)?;
        }
        if self.set.is_some() {
            let names: Vec<&str> = restored.iter().map(|(name, _)| name.as_str()).collect();
            SetRoles::read(&self.client).await.note_gains(&names, None);
            set::note_unrestored(self.args, &self.client, &names).await;
        }
        failures.finish(self.args, restored.len())
    }

    /// If the running cluster archives here, it first completes its archives. They may lack the
    /// last second, and an idle one does not show that a copy of the cluster has forked it.
    async fn complete_archives(&mut self) {
        let answer = self.api.get("/archives").await.unwrap_or_default();
        let mut names = Vec::new();
        let mut is_complete = true;
        let mut has_other_places = false;
        for archive in answer["archives"].as_array().into_iter().flatten() {
            let name = archive["database"].as_str().unwrap_or_default();
            let destination = archive["destination"].as_str().unwrap_or_default();
            // A database outside of the set may have been in it at the wanted time.
            if archive["is_dropped"] != false {
                continue;
            }
            if !self.is_here(destination).await {
                has_other_places = true;
                continue;
            }
            match DatabaseName::stored(name) {
                Ok(name) if archive["error"].is_null() => names.push(name),
                _ => is_complete = false,
            }
        }

        // One request is much faster for many, but it would also wait for other places.
        if names.len() > COMPLETED_ALONE_MAX
            && !has_other_places
            && self.api.call(Method::POST, "/archives", Json::Null).await.is_ok()
        {
            names.clear();
            self.confirmed = answer["cluster"].as_str().map(str::to_owned);
        }
        for name in names {
            // A leader of 0.15 refuses the name of the users and settings.
            if !Source::complete(&self.api, &name).await && !name.is_hidden() {
                is_complete = false;
                break;
            }
            self.confirmed = answer["cluster"].as_str().map(str::to_owned);
        }
        self.confirmed.take_if(|_| !is_complete);
    }

    /// Reads the place. After a fork, it keeps only the files of the chosen copy.
    async fn survey(&mut self, scope: &Scope<'_>) -> Result<Survey> {
        self.complete_archives().await;
        let whole = Survey::read(&self.place, None).await?;
        let Some(copy) = whole.copy_for(scope).map_err(|error| self.explain(error))? else {
            return Ok(whole);
        };

        for other in whole.copies.get(&copy.cluster).into_iter().flatten() {
            let verb = if Arc::ptr_eq(other, &copy) { "took" } else { "passed over" };
            let what = whole.describe_copy(other);
            note(format_args!("note: {verb} --line {}: {what}", other.copy_name()));
        }
        let survey = whole.read_copy(&self.place, &copy).await?;
        // The running cluster may be the other copy.
        self.confirmed = None;
        self.fork = Some((whole, copy));
        Ok(survey)
    }

    fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        let error = if error.is::<Unclear>() { list_readings(error) } else { error };
        anyhow!("{}: {error:#}", self.place)
    }

    /// Fails for a place of `--write-to` that no setting has, as after a typing error.
    async fn check_write_to(&self, archived: &Archived) -> Result<()> {
        for place in &self.args.write_to {
            let mut is_known = false;
            for destination in archived.destinations() {
                is_known |= settings::is_among(destination, std::slice::from_ref(place)).await;
            }
            ensure!(
                is_known,
                "--write-to {place}: the archived cluster wrote only to {}{UNCHANGED}",
                Vec::from_iter(archived.destinations()).join(", ")
            );
        }
        Ok(())
    }

    /// Fails if the operator wants the users or keys of a time that the archive may lack. A user who
    /// was removed before that time would come back.
    fn check_settings_current(&self, live: &Live, system: &Choice<'_>) -> Result<()> {
        let args = self.args;
        let is_wanted = (args.with_users || args.with_keys) && !args.allow_stale;
        let may_be_outdated = live.is_related() && system.is_open_end() && self.confirmed.is_none();
        ensure!(
            !(is_wanted && may_be_outdated),
            "the running cluster may have changed them since the end of this archive (--allow-stale \
             restores their last version)"
        );
        Ok(())
    }

    /// Fails if the running cluster would write the restored databases out without encryption.
    async fn check_writes_no_plain_copies(&self) -> Result<()> {
        ensure!(
            !plain::writes_copies(&self.args.cluster).await?,
            "the keys of the archived cluster cannot be restored, so the archives or schedules of \
             this one would get plain copies: run `quire backup encrypt` first, or turn them \
             off{UNCHANGED}"
        );
        Ok(())
    }

    /// Says where an archive ends, if later commits may be missing.
    fn note_end(&self, choice: &Choice<'_>) {
        let line = choice.line;
        if !choice.is_open_end() {
            return;
        }
        if let Some(why) = line.why_stale() {
            note(format_args!("warning: {} may be outdated, because {why}", line.database()));
        } else if self.confirmed.as_deref() != Some(line.cluster()) {
            note_open_end(line);
        }
    }

    /// Lists the line again if its leader has merged files since the survey.
    async fn rebuild(&self, line: &Line, version: u64) -> Result<Rebuilt> {
        let temporary = scratch::directory();
        let mut line = line.clone();
        let mut listings = 1;
        loop {
            let rebuilt = history::rebuild(&line, version, &self.keys, &temporary);
            let error = match unless_interrupted(rebuilt).await {
                Err(error) if history::is_outdated(&error) && listings < LISTINGS_MAX => error,
                rebuilt => return rebuilt,
            };

            listings += 1;
            let survey = match &self.fork {
                Some((whole, copy)) => whole.read_copy(&self.place, copy).await?,
                None => Survey::read(&self.place, Some(line.database())).await?,
            };
            line = survey.lines.into_iter().find(|it| it.name == line.name).ok_or(error)?;
        }
    }

    async fn restore_database(
        &self,
        name: &DatabaseName,
        choice: &Choice<'_>,
        failures: &mut Failures,
    ) -> Result<()> {
        let rebuilt = self.rebuild(choice.line, choice.version).await?;
        note_surprises(name.as_str(), choice.line, &rebuilt);
        self.note_end(choice);
        if self.args.dry_run {
            return preview(self.args, &self.client, name, &past::source(&rebuilt, choice.line))
                .await;
        }

        let erasures = past::import(self.args, &self.client, &self.holders, name, &rebuilt).await?;
        match erasures.repeat().await {
            Ok(()) => Ok(()),
            Err(error) => failures.note(format!("the erasures of {name}"), error),
        }
    }

    async fn read_settings(&self, line: &Line, version: u64) -> Result<Archived> {
        Archived::read(self.rebuild(line, version).await?.file.path())
    }

    /// Adds the databases that existed, and have no version in this place.
    async fn add_missing(
        &self,
        survey: &Survey,
        plan: &Plan<'_>,
        archived: Option<&Archived>,
        failures: &mut Failures,
    ) {
        let archives = archived.map_or(&[][..], |it| &it.archives);
        let mut missing: Vec<(DatabaseId, &str, &str)> = Vec::new();
        let mut off = Vec::new();
        for Missing { id, database, why, is_off } in &plan.missing {
            missing.push((*id, database, why));
            off.extend(is_off.then_some(*id));
        }
        // The file that cannot be read may be the newest, or that of another copy of the cluster.
        let unread = survey.unread_facts.get(&plan.cluster);
        if let Some(error) = unread {
            failures.add(LIST, format!("{error:#}"));
        }

        // The list of databases may be missing, or older than the settings, as in a copy of a place
        // that was in use. The settings still know the databases that had an archive.
        let facts = survey.facts.get(&plan.cluster);
        let facts = facts.filter(|_| survey.has_current_facts(&plan.cluster));
        let planned = plan.ids();
        for archive in archives {
            let is_known = planned.contains(&archive.id)
                || facts.is_some_and(|facts| facts.database(archive.id).is_some());
            if !is_known && !plan.targets.contains_key(archive.database.as_str()) {
                missing.push((archive.id, &archive.database, "this place has no file of it"));
            }
        }
        if facts.is_none() && unread.is_none() {
            note(
                "warning: the place has no list of this cluster's databases from its last leader, \
                 so those without an archive cannot be named",
            );
        }

        let mut lines_by_id: BTreeMap<DatabaseId, Vec<&Line>> = BTreeMap::new();
        for line in survey.lines.iter().filter(|it| it.cluster() == plan.cluster) {
            lines_by_id.entry(line.id()).or_default().push(line);
        }
        for (id, name, why) in missing {
            let lines = lines_by_id.get(&id).map_or(&[][..], Vec::as_slice);
            // It may have had one of its other names at the wanted time.
            let known = survey.facts.get(&plan.cluster).and_then(|facts| facts.database(id));
            let earlier = known.into_iter().flat_map(|it| &it.earlier_names).map(String::as_str);
            let mut names = lines.iter().flat_map(|it| it.names()).chain(earlier).chain([name]);
            if name == SYSTEM || !names.any(|it| self.wants(it)) {
                continue;
            }

            let has_lines = !lines.is_empty();
            let archive = archives.iter().find(|it| it.id == id);
            let is_several =
                archives.windows(2).any(|two| two[0].destination != two[1].destination);
            let has_moved = off.contains(&id) && archive.is_some() && is_several;
            match archive {
                _ if (has_lines && !has_moved) || archived.is_none() => failures.add(name, why),
                None => failures.add(name, format!("{why}, because it had no archive")),
                Some(archive) if self.is_here(&archive.destination).await => {
                    failures.add(name, why)
                }
                Some(archive) => {
                    let place = shell_word(&archive.destination);
                    let why = format!(
                        "{why}. It was archived to {place}: see `quire history {name} {place}`, \
                         unless you have restored it from there"
                    );
                    // A cluster with several places needs a restore from each.
                    let original = Original { cluster: &plan.cluster, id, name };
                    let may_stay = is_several && !self.args.replace;
                    if may_stay && is_still_there(self.args, &self.client, original).await {
                        note(format_args!("warning: {name} stays as it is: {why}"));
                    } else {
                        failures.add(name, why);
                    }
                }
            }
        }
    }

    async fn add_later_backups(
        &self,
        survey: &Survey,
        plan: &Plan<'_>,
        scope: &Scope<'_>,
        failures: &mut Failures,
    ) {
        // A cluster that still runs goes on making backups, and so does the other side of a fork.
        let are_expected = self.confirmed.as_ref() == Some(&plan.cluster) || self.fork.is_some();
        if scope.as_of != AsOf::Latest || scope.allows_stale || are_expected {
            return;
        }
        let later = later::than_plan(&self.place, survey, plan).await;
        for (name, why) in later.into_iter().filter(|(name, _)| self.wants(name.as_str())) {
            let why = format!("{why}: restore it with --into, and compare (or give --allow-stale)");
            failures.add(format!("the last commits of {name}"), why);
        }
    }

    /// Returns the keys that the archived cluster had last. An earlier key may have been given up.
    async fn newest_keys(&self, survey: &Survey, system: &Choice<'_>, then: &Archived) -> Keys {
        let cluster = system.line.cluster();
        let is_later = |line: &&Line| {
            let is_family = line.cluster() == cluster || line.descends_from(cluster);
            is_family && line.database() == system.database && !system.line.is_fork()
        };
        let line = survey.lines.iter().rfind(is_later).unwrap_or(system.line);

        let mut recipients = Vec::new();
        if line.name != system.line.name || line.last_version() != system.version {
            match self.read_settings(line, line.last_version()).await.context(SETTINGS) {
                Ok(newest) => recipients = newest.recipients,
                Err(error) => return Keys::Unknown(format!("{error:#}")),
            }
        }
        if recipients.is_empty() {
            recipients.clone_from(&then.recipients);
        }

        // The file with the first key may be lost.
        let mut others = survey.lines.iter().filter(|it| it.cluster() == line.cluster());
        if recipients.is_empty()
            && others.any(|it| it.is_encrypted() && it.end_ms() > line.end_ms())
        {
            return Keys::Unknown("files after its last settings are encrypted".to_owned());
        }
        Keys::Known(recipients)
    }

    async fn settings_request<'a>(
        &'a self,
        survey: &'a Survey,
        system: &Choice<'a>,
        archived: &Archived,
    ) -> settings::Request<'a> {
        let args = self.args;
        settings::Request {
            cluster: system.line.cluster(),
            name: survey.facts.get(system.line.cluster()).and_then(|it| it.name.as_deref()),
            keys: self.newest_keys(survey, system, archived).await,
            source: self.place_text,
            write_to: (!args.no_archives).then_some(&args.write_to[..]),
            replaces: args.replace,
            with_users: args.with_users,
            names_in_doubt: None,
            with_keys: args.with_keys,
            is_dry_run: args.dry_run,
        }
    }
}

/// Returns the databases that existed, and are not among `restored`.
fn not_restored<'a>(
    plan: &'a Plan<'_>,
    restored: &[(DatabaseName, DatabaseId)],
) -> Vec<(&'a str, DatabaseId)> {
    let targets = plan.targets.iter().map(|(name, choice)| (*name, choice.line.id()));
    let missing = plan.missing.iter().map(|it| (it.database.as_str(), it.id));
    let is_away = |(_, id): &(&str, DatabaseId)| restored.iter().all(|(_, back)| back != id);
    targets.chain(missing).filter(is_away).collect()
}

/// Returns the running cluster's databases that are newer than all that the place knows.
fn newer_than_place<'a>(
    survey: &Survey,
    plan: &Plan<'_>,
    live: &'a Live,
    scope: &Scope<'_>,
) -> Vec<&'a str> {
    let Some(facts) = survey.facts.get(&plan.cluster) else { return Vec::new() };
    // A database that the list lacks was made after the list was written.
    if matches!(scope.as_of, AsOf::Time(ms) if ms <= facts.written_ms) {
        return Vec::new();
    }

    let planned = plan.ids();
    live.unknown(|id| planned.contains(&id) || facts.database(id).is_some())
}

fn why_no_settings(plan: &Plan<'_>) -> String {
    let missing = plan.missing.iter().find(|it| it.database == DatabaseName::system().as_str());
    missing.map_or("this place has none of that time".to_owned(), |it| it.why.clone())
}

/// Names the clusters and the lines that the restore does not use.
fn note_unused(survey: &Survey, plan: &Plan<'_>) {
    note(format_args!("note: taking the archives of {}", plan.title));
    let mut clusters: Vec<&str> = survey.lines.iter().map(Line::cluster).collect();
    clusters.dedup();
    for cluster in clusters.into_iter().filter(|it| *it != plan.cluster) {
        let what = survey.describe_cluster(cluster);
        note(format_args!("note: passed over --from-cluster {cluster}: {what}"));
    }

    let (older, newest) = plan.absent.split_at(plan.absent.len().saturating_sub(ABSENT_MAX));
    if !older.is_empty() {
        note(format_args!("note: left out {} more databases that did not exist then", older.len()));
    }
    for (line, why) in newest {
        note(format_args!(
            "note: --line {} is left out, because that database {why}: {}",
            line.name,
            line.describe()
        ));
    }

    for choice in plan.targets.values() {
        let is_other = |line: &&Line| {
            (line.cluster(), line.id()) == (choice.line.cluster(), choice.line.id())
                && line.name != choice.line.name
        };
        note_passed(survey.lines.iter().filter(is_other));
    }
}
