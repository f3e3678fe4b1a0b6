//! Makes a file of a past version, for `quire restore --as-of` and `quire sql --as-of`. The cluster
//! only says where its archive is, and brings that up to date.

use std::path::Path;

use anyhow::{Result, anyhow, ensure};
use clap::Args;
use hyper::Method;
use rusqlite::fallible_iterator::FallibleIterator as _;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags};
use serde::Deserialize;

use quire_backup::Place;
use quire_backup::destination::find_same;
use quire_backup::encryption::Identities;
use quire_backup::history::{self, AsOf, Line, Rebuilt, show_time};
use quire_base::DatabaseName;
use quire_client::Value;
use quire_output::table::Output;

use super::time::parse_as_of;
use crate::api::Api;
use crate::data::Functions;
use crate::data::keys::IdentityArgs;
use crate::process::{note, unless_interrupted};

/// A leader may merge files while they are read. This is the most listings of one restore.
const LISTINGS_MAX: usize = 4;

#[derive(Clone, Debug, Default, Args)]
pub struct PastArgs {
    /// Use the archive at a version, a time ("2026-12-27 14:05", "10 minutes ago"), or "latest"
    #[arg(long, value_name = "TIME|VERSION", value_parser = parse_as_of)]
    pub as_of: Option<AsOf>,
    /// With --as-of: use only this line of `quire history`
    #[arg(long, requires = "as_of")]
    pub line: Option<String>,
    #[command(flatten)]
    pub identity: IdentityArgs,
}

/// The places of an archive.
pub(in crate::data) struct Source {
    places: Vec<Place>,
    /// The running cluster, if it archives the database.
    cluster: Option<String>,
    /// True when that cluster has confirmed that its archive in these places is complete.
    is_complete: bool,
}

impl Source {
    /// Has the cluster complete the archive. With `place`, no cluster need answer.
    pub(in crate::data) async fn find(
        api: &Api,
        database: &DatabaseName,
        place: Option<&str>,
    ) -> Result<Source> {
        #[derive(Deserialize)]
        struct Flushed {
            destinations: Vec<String>,
            cluster: String,
        }
        let flushed = api
            .call(Method::POST, &format!("/db/{database}/archive"), serde_json::Value::Null)
            .await;
        let flushed = flushed.and_then(|answer| Ok(serde_json::from_value::<Flushed>(answer)?));
        let (texts, cluster, is_complete) = match (place, flushed) {
            (Some(place), Err(_)) => (vec![place.to_owned()], None, false),
            (Some(place), Ok(Flushed { destinations, cluster })) => {
                let is_same = find_same(place, destinations).await.last() == Some(&true);
                (vec![place.to_owned()], Some(cluster), is_same)
            }
            (None, flushed) => {
                let flushed = flushed.map_err(|error| match format!("{error:#}") {
                    error if error.contains("name the place") => anyhow!(error),
                    error => anyhow!("{error}. `quire restore` needs no answer if you name the place of the archive"),
                })?;
                (flushed.destinations, Some(flushed.cluster), true)
            }
        };
        let mut places = Vec::new();
        for text in texts {
            places.push(Place::parse(&text).await?);
        }
        Ok(Source { places, cluster, is_complete })
    }

    /// Returns the lines with the name `only`, or of the cluster `only`. Without it, returns those
    /// of the running cluster if it has any.
    pub(in crate::data) async fn lines(
        &self,
        database: &DatabaseName,
        only: Option<&str>,
    ) -> Result<Vec<Line>> {
        let mut lines = Vec::new();
        for place in &self.places {
            lines.extend(history::lines_of(place, Some(database.as_str())).await?);
        }
        let own =
            self.cluster.as_deref().filter(|own| lines.iter().any(|line| line.cluster() == *own));
        if let Some(wanted) = only.or(own) {
            lines.retain(|line| format!("{}-", line.name).starts_with(&format!("{wanted}-")));
        }
        let places: Vec<String> = self.places.iter().map(Place::to_string).collect();
        let which = only.map(|only| format!(" with {only}")).unwrap_or_default();
        ensure!(!lines.is_empty(), "{} has no archive of {database}{which}", places.join(" or "));
        Ok(lines)
    }

    /// Only a running cluster can tell that the newest file is missing.
    pub(in crate::data) fn note_end(&self, lines: &[Line]) {
        let confirmed = self.cluster.as_deref().filter(|_| self.is_complete);
        if let Some(line) = lines.last().filter(|line| Some(line.cluster()) != confirmed) {
            let (name, version, time) =
                (line.database(), line.last_version(), show_time(line.latest_ms()));
            note(format_args!(
                "note: the archive of {name} ends with version {version} at {time}. No running \
                 cluster keeps it up to date, so later commits may be missing"
            ));
        }
    }

    /// Makes a temporary file in `directory`.
    pub(in crate::data) async fn rebuild(
        &self,
        (database, only): (&DatabaseName, Option<&str>),
        as_of: AsOf,
        keys: &Identities,
        directory: &Path,
    ) -> Result<Rebuilt> {
        let mut listings = 0;
        loop {
            listings += 1;
            let lines = self.lines(database, only).await?;
            let rebuilt = async {
                let choice = history::choose(&lines, database.as_str(), as_of, keys).await?;
                let rebuilt =
                    history::rebuild(choice.line, choice.version, keys, directory).await?;
                let last_name = choice.line.database();
                if last_name != database.as_str() {
                    note(format_args!("note: this {database} was renamed to {last_name}"));
                }
                if as_of == AsOf::Latest {
                    self.note_end(std::slice::from_ref(choice.line));
                }
                rebuilt
                    .faults
                    .iter()
                    .for_each(|it| note(format_args!("warning: {it}; other files took its place")));
                Ok(rebuilt)
            };
            match rebuilt.await {
                Err(error) if history::is_outdated(&error) && listings < LISTINGS_MAX => {}
                rebuilt => return rebuilt,
            }
        }
    }

    /// For a whole cluster, which need not run.
    pub(in crate::data) fn at(place: Place) -> Source {
        Source { places: vec![place], cluster: None, is_complete: false }
    }
}

pub(in crate::data) fn describe(rebuilt: &Rebuilt) -> String {
    let Rebuilt { version, digest, time_ms, .. } = rebuilt;
    format!("version {version} of {}, digest {digest:032x}", show_time(*time_ms))
}

/// `quire sql --as-of`: runs queries on a temporary copy on this machine.
pub async fn query(
    api: &Api,
    (database, past): (&str, &PastArgs),
    sql: &str,
    functions: Functions,
    output: &mut Output<'_>,
) -> Result<()> {
    let (database, keys) = (DatabaseName::new(database)?, past.identity.read()?);
    let rebuilt = unless_interrupted(async {
        let (source, as_of) =
            (Source::find(api, &database, None).await?, past.as_of.unwrap_or(AsOf::Latest));
        source.rebuild((&database, past.line.as_deref()), as_of, &keys, &std::env::temp_dir()).await
    });
    let rebuilt = rebuilt.await?;
    note(format_args!("{database} at {}", describe(&rebuilt)));
    let connection =
        Connection::open_with_flags(rebuilt.file.path(), OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    // The file loses its name, so it does not outlive a killed command.
    drop(rebuilt);
    functions(&connection)?;
    let mut statements = rusqlite::Batch::new(&connection, sql);
    while let Some(mut statement) = statements.next()? {
        ensure!(statement.readonly(), "the past cannot be changed: see `quire restore --as-of`");
        let columns: Vec<String> = statement.column_names().map(str::to_owned).collect();
        let (mut rows, mut result) = (statement.raw_query(), output.begin(&columns));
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
