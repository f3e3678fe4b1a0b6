//! Makes a file of a past version, for `quire restore --as-of` and `quire sql --as-of`. The cluster
//! only says where its archive is, and *flushes* it: writes all commits to it.
//!
//! *Invariant*: a version that the archive has can be read without a write to its destination. Each
//! timeline that a command skips is named.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use clap::Args;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hyper::Method;
use rusqlite::fallible_iterator::FallibleIterator as _;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags};

use crate::api::answers::{ArchiveList, ClusterIdentity, ClusterState, FlushedArchives};
use crate::output::table::Output;
use crate::scratch;
use quire_backup::StoragePath;
use quire_backup::destination::find_same;
use quire_backup::encryption::Identities;
use quire_backup::erasures::SavedState;
use quire_backup::history::show_time;
use quire_backup::history::{
    self, AmbiguityError, ArchiveSurvey, AsOf, RebuiltFile, Timeline, VersionChoice, VersionQuery,
};
use quire_base::{DatabaseId, DatabaseName};
use quire_client::Value;

use super::time::parse_as_of;
use crate::api::{Api, UnansweredRequest, unless_refused};
use crate::backup::keys::IdentityArgs;
use crate::data::Functions;
use crate::data::database::ClusterArgs;
use crate::data::upload::{UNCHANGED, UnchangedError};
use crate::events::erasures::{ErasureSources, LocatedState};
use crate::process::{note, shell_word, unless_interrupted};

/// Attempts to read a timeline. A leader may merge its files meanwhile.
const LISTINGS_MAX: usize = 4;

/// Longest wait for the flush of an archive that may have the wanted version already, and the
/// polling interval.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_EVERY: Duration = Duration::from_millis(200);

/// Most skipped timelines that a command describes. The rest are counted.
const SKIPPED_MAX: usize = 4;

#[derive(Clone, Debug, Default, Args)]
pub struct PastArgs {
    /// Use the archive at a version, a time ("2026-12-27 14:05", "10 minutes ago"), or "latest"
    #[arg(long, value_name = "TIME|VERSION", value_parser = parse_as_of)]
    pub as_of: Option<AsOf>,
    /// With --as-of: use this timeline of `quire history`; with --all, it may be repeated
    #[arg(long, requires = "as_of")]
    pub line: Vec<String>,
    #[command(flatten)]
    pub identity: IdentityArgs,
}

async fn parse_all(texts: Vec<String>) -> Result<Vec<StoragePath>> {
    stream::iter(&texts).then(|text| StoragePath::parse(text)).try_collect().await
}

pub(super) async fn timelines_at(destination: &str, name: &DatabaseName) -> Result<Vec<Timeline>> {
    let survey =
        ArchiveSurvey::read_one(&StoragePath::parse(destination).await?, name.as_str(), &[])
            .await?;
    Ok(survey.require_directories()?.timelines)
}

/// The destinations of an archive.
struct ArchiveSource {
    destinations: Vec<StoragePath>,
    /// The databases that have the name in a running cluster. `None` if that cluster may have
    /// renamed one just now, so that its id is unknown.
    ids: Option<Vec<DatabaseId>>,
    /// The running cluster, if it archives the database.
    cluster: Option<String>,
    /// True when that cluster has confirmed that its archive at these destinations is complete.
    is_complete: bool,
    /// True when that cluster is known to have commits that its archive lacks.
    is_behind: bool,
}

/// The archives that a running cluster has of one name.
struct ArchiveProgress {
    destinations: Vec<String>,
    /// True when they have all commits.
    is_current: bool,
    error: Option<String>,
}

impl ArchiveProgress {
    /// Returns `None` if the cluster has no such archive, or the request fails.
    async fn get(api: &Api, database: &DatabaseName) -> Option<ArchiveProgress> {
        let mut own = ArchiveList::get(api, Some(database.as_str())).await.ok()?.archives;
        own.retain(|it| it.database == database.as_str());

        let mut destinations: Vec<String> = own.iter().map(|it| it.destination.clone()).collect();
        destinations.dedup();
        let is_current = own.iter().all(|it| it.lag_seconds == 0.0);
        let error = own.iter().find_map(|it| it.error.clone());
        (!own.is_empty()).then_some(ArchiveProgress { destinations, is_current, error })
    }

    /// Waits until the archive fails, or for [`FLUSH_WAIT_MAX`]. Returns `None` at once if its
    /// state is unknown.
    async fn when_stuck(api: &Api, database: &DatabaseName) -> Option<ArchiveProgress> {
        let deadline = tokio::time::Instant::now() + FLUSH_WAIT_MAX;
        loop {
            let state = ArchiveProgress::get(api, database).await?;
            if state.error.is_some() || tokio::time::Instant::now() >= deadline {
                return Some(state);
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }
}

impl ArchiveSource {
    /// Has the cluster flush the archive. With `destination`, no cluster need answer.
    async fn find(
        api: &Api,
        database: &DatabaseName,
        destination: Option<&str>,
    ) -> Result<ArchiveSource> {
        let path = format!("/db/{database}/archive");
        let flushed = api.call_as(Method::POST, &path, serde_json::Value::Null).await;
        let mut ids = Vec::new();
        let (texts, cluster, is_complete) = match (destination, flushed) {
            (Some(destination), Err(_)) => (vec![destination.to_owned()], None, false),
            (Some(destination), Ok(FlushedArchives { destinations, cluster, databases })) => {
                ids = databases;
                let is_same = find_same(&super::absolute(destination), destinations).await.last()
                    == Some(&true);
                (vec![destination.to_owned()], Some(cluster), is_same)
            }
            (None, Ok(FlushedArchives { destinations, cluster, databases })) => {
                ids = databases;
                (destinations, Some(cluster), true)
            }
            (None, Err(error)) if error.is::<UnansweredRequest>() => {
                let advice = "`quire restore` needs no answer if you give the directory or bucket \
                    of the archive";
                return Err(anyhow!("{error:#}. {advice}"));
            }
            (None, Err(error)) => return Err(error),
        };
        let destinations = parse_all(texts).await?;
        Ok(ArchiveSource { destinations, ids: Some(ids), cluster, is_complete, is_behind: false })
    }

    /// Like [`ArchiveSource::find`], but does not wait for an archive that cannot be written. Then
    /// it also returns the state of that archive.
    async fn find_unless_stuck(
        api: &Api,
        database: &DatabaseName,
        destination: Option<&str>,
    ) -> Result<(ArchiveSource, Option<ArchiveProgress>)> {
        let state = tokio::select! {
            biased;
            found = ArchiveSource::find(api, database, destination) => match found {
                Ok(source) => return Ok((source, None)),
                Err(error) => ArchiveProgress::get(api, database).await.ok_or(error)?,
            },
            Some(state) = ArchiveProgress::when_stuck(api, database) => state,
        };

        let texts =
            destination.map_or_else(|| state.destinations.clone(), |it| vec![it.to_owned()]);
        let destinations = parse_all(texts).await?;
        let cluster = api.get_as::<ClusterState>("/cluster").await?.cluster;
        let is_behind = !state.is_current;
        let source =
            ArchiveSource { destinations, ids: None, cluster, is_complete: false, is_behind };
        Ok((source, Some(state)))
    }

    fn show_destinations(&self) -> String {
        let destinations: Vec<String> =
            self.destinations.iter().map(StoragePath::to_string).collect();
        destinations.join(" or ")
    }

    async fn all_timelines(&self, database: &DatabaseName) -> Result<Vec<Timeline>> {
        let mut timelines = Vec::new();
        for destination in &self.destinations {
            let survey = match &self.ids {
                Some(ids) => ArchiveSurvey::read_one(destination, database.as_str(), ids).await?,
                None => ArchiveSurvey::read(destination, Some(database.as_str())).await?,
            };
            for error in survey.unreadable_manifests.values() {
                note(format_args!("warning: a lost last file cannot be noticed: {error:#}"));
            }
            timelines.extend(survey.require_directories()?.timelines);
        }
        ensure!(!timelines.is_empty(), "{} has no archive of {database}", self.show_destinations());
        Ok(timelines)
    }

    /// Returns the running cluster, if `timelines` has any of its own.
    fn own_in(&self, timelines: &[Timeline]) -> Option<&str> {
        self.cluster
            .as_deref()
            .filter(|own| timelines.iter().any(|timeline| timeline.cluster() == *own))
    }

    /// Fails if `choice` is the end of an archive that the running cluster is ahead of.
    fn check_end(&self, choice: &VersionChoice<'_>) -> Result<()> {
        let is_own = self.cluster.as_deref() == Some(choice.timeline.cluster());
        ensure!(
            !(self.is_behind && is_own && choice.is_open_end()),
            "the archive lacks the last commits of this cluster: for the last version that it has, \
             give --as-of {}{UNCHANGED}",
            choice.version
        );
        Ok(())
    }
}

/// Has the cluster flush the archive of `database`. Returns false if that fails or hangs.
pub(crate) async fn try_flush(api: &Api, database: &DatabaseName) -> bool {
    ArchiveSource::find_unless_stuck(api, database, None)
        .await
        .is_ok_and(|(_, stuck)| stuck.is_none())
}

/// Has the cluster flush the archives of `database`, and returns their destinations. There are none
/// if it has no such archive, or only those of the databases `except`.
pub(crate) async fn flushed_destinations(
    api: &Api,
    database: &DatabaseName,
    except: &[DatabaseId],
) -> Result<Vec<StoragePath>> {
    let Some((source, _)) =
        unless_refused(ArchiveSource::find_unless_stuck(api, database, None).await)?
    else {
        return Ok(Vec::new());
    };
    if source.ids.is_some_and(|ids| ids.iter().all(|id| except.contains(id))) {
        return Ok(Vec::new());
    }
    ensure!(!source.is_behind, "the archive lacks the last commits: see `quire archive status`");
    Ok(source.destinations)
}

/// Returns the note that an archive may lack its newest file. Only a running cluster could tell.
pub(crate) fn open_end_note(timeline: &Timeline) -> String {
    format!(
        "the archive of {} ends with version {} at {}. No running cluster has confirmed that, so \
         later commits may be missing",
        timeline.database(),
        timeline.last_version(),
        show_time(timeline.end_ms())
    )
}

pub(crate) fn skipped_note(timeline: &Timeline) -> String {
    format!("passed over --line {}: {}", timeline.name, timeline.describe())
}

/// Names the timelines that a command does not use. `timelines` has the newest last.
fn describe_skipped<'a>(timelines: impl Iterator<Item = &'a Timeline>) -> Vec<String> {
    let timelines: Vec<&Timeline> = timelines.collect();
    let (older, newest) = timelines.split_at(timelines.len().saturating_sub(SKIPPED_MAX));
    let count = older.len();
    let more = format!(
        "passed over {count} more timelines: see `quire history` with the directory or bucket"
    );
    (count > 0)
        .then_some(more)
        .into_iter()
        .chain(newest.iter().map(|it| skipped_note(it)))
        .collect()
}

pub(super) fn print_skipped<'a>(timelines: impl Iterator<Item = &'a Timeline>) {
    for text in describe_skipped(timelines) {
        note(format_args!("note: {text}"));
    }
}

/// Returns no timelines unless this machine can read the destination soon. The command itself does
/// not need the destination, so it must not search for credentials or wait long for a mere note.
async fn timelines_if_readable(destination: &str, database: &DatabaseName) -> Vec<Timeline> {
    if destination.starts_with("s3://") && std::env::var_os("AWS_ACCESS_KEY_ID").is_none() {
        return Vec::new();
    }
    match tokio::time::timeout(FLUSH_WAIT_MAX, timelines_at(destination, database)).await {
        Ok(Ok(timelines)) => timelines,
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
}

/// For `quire history` without a destination, which shows only the timelines of the running
/// cluster: names those of other clusters, such as the one that it was recovered from.
pub(crate) async fn print_other_clusters(api: &Api, database: &DatabaseName) {
    let Ok(own) = ClusterIdentity::read(api).await else { return };
    let Some(state) = ArchiveProgress::get(api, database).await else { return };
    for destination in &state.destinations {
        let mut others = timelines_if_readable(destination, database).await;
        others.retain(|timeline| own.cluster != timeline.cluster());
        print_skipped(others.iter());

        let ancestor = own.recovered_from.last();
        let command = format!("`quire history {database} {}`", shell_word(destination));
        if let Some(ancestor) = ancestor {
            note(format_args!(
                "note: this cluster was recovered from {ancestor}. {command} also shows the \
                 timelines from before, which may have writes that the recovery has lost"
            ));
        } else if !others.is_empty() {
            note(format_args!("note: {command} shows the timelines of all clusters"));
        }
    }
}

/// Prints each alternative of an [`AmbiguityError`] on a line. Returns the error without them.
pub(crate) fn print_alternatives(error: anyhow::Error) -> anyhow::Error {
    let Some(unclear) = error.downcast_ref::<AmbiguityError>() else { return error };
    for option in &unclear.options {
        note(format_args!("{}: {}", option.flags, option.description));
    }
    UnchangedError(anyhow!(unclear.summary())).into()
}

/// Returns the flags that restore the end of the same database's previous timeline in `all`.
pub(crate) fn earlier_flags<'a>(
    timeline: &Timeline,
    all: impl Iterator<Item = &'a Timeline>,
) -> Option<String> {
    let before = all.take_while(|it| it.name != timeline.name);
    let earlier = before
        .filter(|it| it.cluster() == timeline.cluster() && it.id() == timeline.id())
        .last()?;
    Some(format!("--line {} --as-of {}", earlier.name, earlier.last_version()))
}

/// Adds the result of [`earlier_flags`] to the error of a timeline that has lost its start.
pub(crate) fn offer_earlier(error: anyhow::Error, flags: Option<&str>) -> anyhow::Error {
    match flags.filter(|_| history::lacks_start(&error)) {
        Some(flags) => {
            anyhow!("{error:#} in this timeline. For the one before, restore it alone with {flags}")
        }
        None => error,
    }
}

/// Returns a note if the database that is restored as `database` was later renamed.
pub(crate) fn why_renamed(database: &str, timeline: &Timeline) -> Option<String> {
    let last_name = timeline.database();
    (last_name != database).then(|| {
        format!(
            "this {database} was renamed to {last_name}. Roles go by name, so those on {last_name} \
             do not guard a restored {database}"
        )
    })
}

/// Returns a warning if the database began empty after another of its name was dropped. It offers
/// no flags, because the files of the dropped one may be lost.
pub(crate) fn why_emptied(timeline: &Timeline) -> Option<String> {
    let time = show_time(timeline.earlier_drop_ms()?);
    Some(format!(
        "this {} began empty, after an earlier one was dropped at {time}",
        timeline.database()
    ))
}

pub(crate) fn why_outdated(timeline: &Timeline) -> Option<String> {
    Some(format!("{} may be outdated, because {}", timeline.database(), timeline.why_stale()?))
}

pub(crate) fn faults(rebuilt: &RebuiltFile) -> impl Iterator<Item = String> {
    rebuilt.faults.iter().map(|fault| format!("{fault}; other files were used instead"))
}

/// Makes a temporary file in `directory`. Lists the timeline again if its leader has merged files.
pub(crate) async fn rebuild(
    timeline: &Timeline,
    version: u64,
    keys: &Identities,
    directory: &Path,
) -> Result<RebuiltFile> {
    let mut timeline = timeline.clone();
    for _ in 1..LISTINGS_MAX {
        match history::rebuild(&timeline, version, keys, directory).await {
            Err(error) if history::is_outdated(&error) => timeline.list_again().await?,
            rebuilt => return rebuilt,
        }
    }
    history::rebuild(&timeline, version, keys, directory).await
}

/// True when `own` has written or restored the database, and all unrelated clusters in `timelines`
/// have other names, as staging differs from production.
fn has_distinct_name(own: Option<&str>, timelines: &[Timeline]) -> bool {
    let is_restored =
        |own: &Timeline| timelines.iter().any(|it| it.succeeded_ms(own.cluster()).is_some());
    let mut own_timelines = timelines.iter().filter(|it| Some(it.cluster()) == own);
    let filled = own_timelines.find(|it| it.was_written() || is_restored(it));
    let Some((own, name)) = filled.and_then(|it| Some((it, it.cluster_name()?))) else {
        return false;
    };
    timelines.iter().all(|timeline| {
        timeline.cluster() == own.cluster()
            || own.descends_from(timeline.cluster())
            || timeline.succeeded_ms(own.cluster()).is_some()
            || timeline.cluster_name().is_some_and(|other| other != name)
    })
}

/// The version that a [`VersionRequest`] means.
pub(crate) struct ChosenVersion {
    pub timeline: Timeline,
    pub version: u64,
    /// The result of [`earlier_flags`].
    pub earlier: Option<String>,
    /// Notes on the chosen timeline and the skipped ones.
    pub notes: Vec<String>,
}

/// A version of one database, as an operator has asked for it.
pub(crate) struct VersionRequest<'a> {
    pub database: &'a DatabaseName,
    pub destination: Option<&'a str>,
    pub as_of: AsOf,
    pub from_cluster: Option<&'a str>,
    pub timelines: &'a [String],
    /// True when the running cluster's archive is meant, whatever else its destination has.
    pub is_own_meant: bool,
    /// True when `latest` may mean the end of an archive that was turned off.
    pub accepts_off: bool,
    pub keys: &'a Identities,
}

impl VersionRequest<'_> {
    async fn select<'a>(
        &self,
        source: &ArchiveSource,
        timelines: &'a [Timeline],
    ) -> Result<VersionChoice<'a>> {
        // At an explicit destination, a cluster without timelines is only the restore's target.
        let own = if self.destination.is_some() {
            source.own_in(timelines)
        } else {
            source.cluster.as_deref()
        };
        let is_only_by_name = self.destination.is_none() && has_distinct_name(own, timelines);
        let wanted = VersionQuery {
            database: self.database.as_str(),
            as_of: self.as_of,
            from_cluster: self.from_cluster,
            timelines: self.timelines,
            own,
            is_own_meant: self.is_own_meant || is_only_by_name,
            accepts_off: self.accepts_off,
        };
        history::select(timelines, &wanted, self.keys).await
    }

    /// Finds the archive. It waits for a stuck flush only if the wanted version needs it.
    async fn find_source(&self, api: &Api) -> Result<ArchiveSource> {
        let (source, stuck) =
            ArchiveSource::find_unless_stuck(api, self.database, self.destination).await?;
        let Some(state) = stuck else { return Ok(source) };

        let lacks_target = if self.as_of == AsOf::Latest && !state.is_current {
            Some(anyhow!("the archive lacks the last commits: name a version of `quire history`"))
        } else {
            let chosen = async {
                let timelines = source.all_timelines(self.database).await?;
                self.select(&source, &timelines).await.map(drop)
            };
            chosen.await.err().filter(|error| !error.is::<AmbiguityError>())
        };
        let Some(lack) = lacks_target else {
            let why = state.error.as_deref().unwrap_or("its destination is slow");
            note(format_args!("warning: the archive cannot be brought up to date: {why}"));
            return Ok(source);
        };

        let completed = ArchiveSource::find(api, self.database, self.destination).await;
        let completed = completed.map_err(|error| anyhow!("{lack:#}; {error:#}"))?;
        // With an explicit destination, `find` succeeds even if the flush has failed.
        Ok(if completed.cluster.is_some() { completed } else { source })
    }

    pub(crate) async fn choose(&self, api: &Api) -> Result<ChosenVersion> {
        let source = self.find_source(api).await?;
        let mut listings = 0;
        loop {
            listings += 1;
            let timelines = source.all_timelines(self.database).await?;
            let choice = match self.select(&source, &timelines).await {
                Err(error) if history::is_outdated(&error) && listings < LISTINGS_MAX => continue,
                selected => selected.map_err(print_alternatives)?,
            };
            source.check_end(&choice)?;
            return Ok(ChosenVersion {
                timeline: choice.timeline.clone(),
                version: choice.version,
                earlier: earlier_flags(choice.timeline, timelines.iter()),
                notes: self.describe_choice(&choice, &source, &timelines),
            });
        }
    }

    fn describe_choice(
        &self,
        choice: &VersionChoice<'_>,
        source: &ArchiveSource,
        timelines: &[Timeline],
    ) -> Vec<String> {
        let timeline = choice.timeline;
        let is_own = source.cluster.as_deref() == Some(timeline.cluster());
        let mut notes = describe_skipped(timelines.iter().filter(|it| it.name != timeline.name));
        if timelines.len() > 1 || !is_own {
            notes.push(format!("took --line {}: {}", timeline.name, timeline.describe()));
        }
        if choice.database != self.database.as_str() && matches!(self.as_of, AsOf::Time(_)) {
            notes.push(format!("this database was called {} then", choice.database));
        }
        let is_confirmed = is_own && source.is_complete;
        if self.as_of == AsOf::Latest
            && !is_confirmed
            && !timeline.is_dropped()
            && !timeline.is_off()
        {
            notes.push(open_end_note(timeline));
        }
        notes
    }
}

pub(crate) fn describe(rebuilt: &RebuiltFile) -> String {
    let RebuiltFile { version, digest, time_ms, .. } = rebuilt;
    format!("version {version} of {}, digest {digest:032x}", show_time(*time_ms))
}

/// `quire sql --as-of`: runs queries on a temporary copy on this machine.
pub async fn query(
    cluster: &ClusterArgs,
    (database, past): (&str, &PastArgs),
    sql: &str,
    functions: Functions,
    output: &mut Output<'_>,
) -> Result<()> {
    let database = DatabaseName::new(database)?;
    let keys = past.identity.read()?;
    let request = VersionRequest {
        database: &database,
        destination: None,
        as_of: past.as_of.unwrap_or(AsOf::Latest),
        from_cluster: None,
        timelines: &past.line,
        is_own_meant: true,
        accepts_off: false,
        keys: &keys,
    };
    let ChosenVersion { timeline, version, earlier, notes } =
        unless_interrupted(request.choose(&cluster.api())).await?;
    let rebuilt =
        unless_interrupted(rebuild(&timeline, version, &keys, &scratch::directory())).await;
    let rebuilt = rebuilt.map_err(|error| offer_earlier(error, earlier.as_deref()))?;

    for text in notes.into_iter().chain(why_renamed(database.as_str(), &timeline)) {
        note(format_args!("note: {text}"));
    }
    for text in why_emptied(&timeline).into_iter().chain(faults(&rebuilt)) {
        note(format_args!("warning: {text}"));
    }
    note(format_args!("{database} at {}", describe(&rebuilt)));

    // A past version still has the keys of personal data that was erased since.
    let sources = ErasureSources::new(cluster, &keys)?;
    let found =
        LocatedState { state: SavedState::of_timeline(&timeline, version), destination: None };
    let erased = unless_interrupted(sources.repeat_in(rebuilt.file.path(), &found)).await;
    erased.map_err(|error| {
        let advice = "`quire restore --file` with --no-erasures gives the version as it was";
        anyhow!("cannot repeat the erasures of {database} ({error:#}): {advice}")
    })?;

    let connection =
        Connection::open_with_flags(rebuilt.file.path(), OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    // Unlink the file now, so that it does not outlive a killed command.
    drop(rebuilt);
    functions(&connection)?;
    let mut statements = rusqlite::Batch::new(&connection, sql);
    while let Some(mut statement) = statements.next()? {
        ensure!(statement.readonly(), "the past cannot be changed: see `quire restore --as-of`");
        let columns: Vec<String> = statement.column_names().map(str::to_owned).collect();
        let mut rows = statement.raw_query();
        let mut result = output.begin(&columns);
        while let Some(row) = rows.next()? {
            let values = (0..columns.len()).map(|at| row.get_ref(at).map(value));
            result.row(&values.collect::<Result<Vec<_>, _>>()?)?;
        }
        result.finish()?;
    }
    Ok(output.flush()?)
}

fn value(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(integer) => Value::Integer(integer),
        ValueRef::Real(real) => Value::Float(real),
        ValueRef::Text(text) => Value::Text(text.into()),
        ValueRef::Blob(blob) => Value::Blob(blob.to_vec().into()),
    }
}
