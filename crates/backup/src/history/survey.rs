//! Reads what a place has: the lines of its databases, and the facts of its clusters.
//!
//! *Invariant*: a part that cannot be read is noted, and does not hide the others.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;
use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};

use super::directory::{Directory, Line, REQUESTS_MAX, ROOT};
use super::facts::{self, Facts};
use super::segment::read_head;
use crate::place::Place;

#[derive(Default)]
pub struct Survey {
    /// A line stands after the lines of its cluster that began before it.
    pub lines: Vec<Line>,
    /// By cluster. Quire 0.15 wrote none.
    pub facts: BTreeMap<String, Arc<Facts>>,
    /// Why facts cannot be read, by cluster.
    pub unread_facts: BTreeMap<String, anyhow::Error>,
    /// Why a database's directory cannot be read, by its name.
    pub unread_directories: BTreeMap<String, anyhow::Error>,
}

impl Survey {
    /// With `database`, it has only the lines of the databases that have ever had this name.
    pub fn read<'a>(
        archive: &'a Place,
        database: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Survey>> {
        Box::pin(async move {
            let root = archive.join(ROOT);
            let mut survey = Survey::default();
            let mut directories = Vec::new();
            for entry in root.list().await? {
                if entry.bytes.is_none() {
                    directories.push(entry.name);
                } else if let Some(cluster) = entry.name.strip_suffix(facts::SUFFIX) {
                    survey.read_facts(archive, cluster).await;
                }
            }

            let reads: Vec<_> =
                directories.iter().map(|name| read_lines(root.join(name), database)).collect();
            let found: Vec<_> = stream::iter(reads).buffered(REQUESTS_MAX).collect().await;
            for (name, lines) in directories.into_iter().zip(found) {
                match lines {
                    Ok(lines) => survey.lines.extend(lines),
                    Err(error) => {
                        survey.unread_directories.insert(name, error);
                    }
                }
            }

            for line in &mut survey.lines {
                line.facts = survey.facts.get(line.cluster()).cloned();
            }
            // A database's id is a position in the log, which a recovered cluster continues.
            survey.lines.sort_by_cached_key(|line| {
                let recoveries = line.facts.as_ref().map_or(0, |it| it.recovered_from.len());
                (recoveries, line.cluster().to_owned(), line.id(), line.run())
            });
            Ok(survey)
        })
    }

    async fn read_facts(&mut self, archive: &Place, cluster: &str) {
        match Facts::read(archive, cluster).await {
            Ok(Some(facts)) => {
                self.facts.insert(cluster.to_owned(), Arc::new(facts));
            }
            Ok(None) => {}
            Err(error) => {
                self.unread_facts.insert(cluster.to_owned(), error);
            }
        }
    }
}

async fn read_lines(directory: Place, database: Option<&str>) -> Result<Vec<Line>> {
    let mut listed = Directory::list_names(directory).await?;
    if database.is_some_and(|name| !listed.has_name(name)) {
        return Ok(Vec::new());
    }
    listed.find_lines().await?;

    let mut lines = listed.lines();
    for line in &mut lines {
        // If this file is damaged, the restore that needs it says so.
        if let Some(tip) = line.tip.clone() {
            line.end = read_head(&tip.place, tip.bytes).await.ok().map(|head| head.end);
        }
    }
    Ok(lines)
}

/// Returns the lines of each database that has ever had the name `database`, or of all.
pub fn lines_of<'a>(
    archive: &'a Place,
    database: Option<&'a str>,
) -> BoxFuture<'a, Result<Vec<Line>>> {
    Box::pin(async move {
        let mut survey = Survey::read(archive, database).await?;
        // That directory may be the wanted one.
        match survey.unread_directories.pop_first() {
            Some((_, error)) => Err(error),
            None => Ok(survey.lines),
        }
    })
}
