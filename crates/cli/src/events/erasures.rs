//! `quire erasures`: lists and repeats the erasures of `quire-events`. An *erasure* destroys the
//! encryption key of a *subject*, such as a person. An older backup still has that key, so a
//! restore or an import repeats the later erasures.
//!
//! *Invariant*: a readable database is replaced only after its erased subjects are saved in a file.
//! That file is removed only when the database has all its erasures.

mod known;
mod lists;
mod sources;

use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use clap::{Args, Subcommand};
use rusqlite::Connection;

use quire_backup::erasures::{SavedState, erase_in, is_damage, shows_key_table};
use quire_base::DatabaseId;
use quire_client::wire::code;
use quire_client::{Client, DriverError};
use quire_events::db::Cluster;
use quire_events::erasure;

use crate::access::users::AdminArgs;
use crate::data::database::{ClusterArgs, explain};
use crate::data::readable::ReadHandle;
use crate::data::upload::UnknownOutcome;
use crate::process::{note, plural, say, shell_word, unless_interrupted};
use known::KnownSubjects;
use lists::{lines, read_file, write_file};
pub(crate) use sources::{ErasureSources, LocatedState};

/// Time limit for a read that only decides about a warning.
const PROBE_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Subcommand)]
pub enum ErasuresCommand {
    /// Print the erased subjects as JSON strings, one on each line
    List {
        /// Name of the database
        database: String,
    },
    /// Erase the subjects of such a list; this cannot be undone
    Repeat {
        /// Name of the database
        database: String,
        /// Output of `quire erasures list`
        file: PathBuf,
    },
}

/// Options of the commands that replace a database.
#[derive(Clone, Debug, Args)]
pub struct RepeatArgs {
    /// Also erase the subjects in this output of `quire erasures list`
    #[arg(long, value_name = "FILE")]
    pub erasures: Option<PathBuf>,
    /// Do not repeat the later erasures of the database, so erased keys may work again
    #[arg(long, conflicts_with = "erasures")]
    pub no_erasures: bool,
}

pub(crate) async fn run(args: &AdminArgs<ErasuresCommand>) -> Result<()> {
    let client = args.cluster.client_no_create()?;
    match &args.command {
        ErasuresCommand::List { database } => {
            let mut subjects = Vec::new();
            erasure::read_all(&Cluster::new(client.database(database)), &mut subjects).await?;
            match std::io::stdout().write_all(lines(&subjects).as_bytes()) {
                Err(error) if error.kind() != ErrorKind::BrokenPipe => {
                    bail!("cannot write the list: {error}")
                }
                _ => Ok(()),
            }
        }
        ErasuresCommand::Repeat { database, file } => {
            let subjects = read_file(file)?;
            let has_table =
                erasure::repeat(&Cluster::new(client.database(database)), &subjects).await?;
            ensure!(has_table, "{database} has no table ev_key: is this the database of the keys?");
            say(format_args!("{database}: repeated {}", count(&subjects)));
            Ok(())
        }
    }
}

/// The erasures that must be repeated in a restored or imported database.
pub struct PendingErasures {
    client: Client,
    name: String,
    args: RepeatArgs,
    replaces: bool,
    subjects: Vec<String>,
    /// File with `subjects`, unless there are none.
    file: Option<PathBuf>,
    /// True once the table `ev_key` was seen in the uploaded pages.
    has_key_table: bool,
    /// True if `subjects` were erased in the file before its upload.
    is_repeated: bool,
    replaced: ReplacedDatabase,
    /// True if no later erasure can be missing from `subjects`.
    is_complete: bool,
}

/// What is known of the database that the upload replaces.
enum ReplacedDatabase {
    NotRead,
    /// It is missing, damaged or not readable by this user. The string is the reason.
    Lost(String),
    Read {
        id: Option<DatabaseId>,
        known: KnownSubjects,
        has_gate: bool,
    },
}

/// The context of an error that has left a database without its erasures.
#[derive(Debug, thiserror::Error)]
#[error("erased keys may work again in {name}, so {advice}")]
pub(crate) struct UnrepeatedErasures {
    name: String,
    advice: String,
}

impl PendingErasures {
    /// Starts with the list from `--erasures`. With `replaces`, the old database's are added later.
    pub fn new(
        cluster: &ClusterArgs,
        name: &str,
        args: &RepeatArgs,
        replaces: bool,
    ) -> Result<PendingErasures> {
        Ok(PendingErasures {
            client: cluster.client_no_create()?,
            name: name.to_owned(),
            args: args.clone(),
            replaces,
            subjects: args.erasures.as_deref().map(read_file).transpose()?.unwrap_or_default(),
            file: None,
            has_key_table: false,
            is_repeated: false,
            replaced: ReplacedDatabase::NotRead,
            // The operator's list stands in for that of a lost database.
            is_complete: args.erasures.is_some(),
        })
    }

    /// Call with each chunk of restored pages, then with `None`, which collects the erasures and
    /// saves them in a file. `sources` are read only if the pages have the table `ev_key`.
    pub(crate) async fn scan_pages(
        &mut self,
        pages: Option<&[u8]>,
        sources: &ErasureSources<'_>,
        found: &LocatedState,
    ) -> Result<()> {
        if let Some(pages) = pages {
            self.has_key_table = self.has_key_table || shows_key_table(pages);
            return Ok(());
        }
        self.read_replaced().await?;
        if self.has_key_table {
            self.read_sources(sources, found).await?;
        }
        self.save()
    }

    /// Like [`Self::scan_pages`], for the whole file of an import. `has_keys` says if it has rows
    /// in `ev_key`, and is `None` if it lacks that table.
    pub(crate) async fn collect_for(
        &mut self,
        file: &Connection,
        has_keys: Option<bool>,
        sources: &ErasureSources<'_>,
    ) -> Result<()> {
        self.has_key_table = has_keys.is_some();
        self.read_replaced().await?;
        let is_continued = |known: &KnownSubjects| known.has_all_of(file).unwrap_or(false);
        if has_keys != Some(true)
            || matches!(&self.replaced, ReplacedDatabase::Read { known, .. } if is_continued(known))
        {
            self.is_complete = true;
        } else {
            let found = LocatedState { state: SavedState::of_file(&self.name), destination: None };
            let had_list = self.is_complete;
            self.read_sources(sources, &found).await?;
            // The sources match the file only by name. If the replaced database was read, it lacked
            // some of the file's subjects. The list is then complete only with `--erasures`.
            self.is_complete &= had_list || !matches!(self.replaced, ReplacedDatabase::Read { .. });
        }
        self.save()
    }

    /// Adds the erased subjects of the database to be replaced. Fails on errors that a retry may
    /// cure.
    async fn read_replaced(&mut self) -> Result<()> {
        if !self.replaces || self.args.no_erasures {
            return Ok(());
        }
        let name = &self.name;
        let id = match self.client.digest(name, false).await {
            Ok(digest) => Some(digest.database),
            Err(DriverError::Sqlite { code: code::DUMP_NOTFOUND, .. }) => {
                self.replaced = ReplacedDatabase::Lost("it was missing".into());
                return Ok(());
            }
            // The upload is refused too, and gets a better message.
            Err(DriverError::Sqlite { code: code::AUTH, message }) => {
                self.replaced = ReplacedDatabase::Lost(message);
                return Ok(());
            }
            Err(DriverError::Sqlite { .. }) => None,
            Err(error) => return Err(explain(error)),
        };

        let read = async {
            let ReadHandle { db, has_gate, .. } =
                &ReadHandle::open(&self.client, name, None).await?;
            erasure::read_all(&**db, &mut self.subjects).await?;
            let known = KnownSubjects::read(&**db).await?;
            anyhow::Ok(ReplacedDatabase::Read { id, known, has_gate: *has_gate })
        };
        self.replaced = match read.await {
            Ok(read) => read,
            Err(error) if is_damage(&error.to_string()) => {
                ReplacedDatabase::Lost(error.to_string())
            }
            Err(error) => return Err(unreadable(name, &error)),
        };
        Ok(())
    }

    async fn read_sources(
        &mut self,
        sources: &ErasureSources<'_>,
        found: &LocatedState,
    ) -> Result<()> {
        if self.args.no_erasures {
            return Ok(());
        }
        let replaced =
            if let ReplacedDatabase::Read { id, .. } = self.replaced { id } else { None };
        match sources.read(found, replaced, &mut self.subjects).await {
            Ok(is_complete) => self.is_complete |= is_complete,
            Err(_) if self.args.erasures.is_some() => {}
            Err(error) => return Err(unreadable(&found.state.name, &error)),
        }
        Ok(())
    }

    fn save(&mut self) -> Result<()> {
        self.subjects.sort();
        self.subjects.dedup();
        if self.subjects.is_empty() {
            return Ok(());
        }
        let name = &self.name;
        let file = write_file(name, &self.subjects)
            .map_err(|error| anyhow!("cannot save the erasures of {name} ({error})"))?;
        let shown = file.display();
        note(format_args!("note: {shown} keeps the erasures until {name} has them again"));
        self.file = Some(file);
        Ok(())
    }

    /// True if a closed schema gate may refuse the SQL that repeats the erasures after the upload.
    pub(crate) fn may_be_gated(&self) -> bool {
        let has_gate = matches!(self.replaced, ReplacedDatabase::Read { has_gate: true, .. });
        has_gate && self.has_key_table && !self.subjects.is_empty()
    }

    /// Repeats the erasures in a temporary file, which is then uploaded.
    pub(crate) fn repeat_in(&mut self, file: &Path) -> Result<()> {
        erase_in(file, &self.subjects)?;
        self.is_repeated = true;
        Ok(())
    }

    /// Handles the upload's error. Keeps the saved list if the database may have been replaced.
    pub fn abandon(&self, mut error: anyhow::Error) -> anyhow::Error {
        match (&self.file, error.downcast_mut::<UnknownOutcome>()) {
            (Some(file), Some(unknown)) => unknown.advice = format!(", and {}", self.advice(file)),
            _ => self.discard(),
        }
        error
    }

    /// Removes the file, because no upload follows.
    pub fn discard(&self) {
        if let Some(file) = &self.file {
            let _ = std::fs::remove_file(file);
        }
    }

    /// For an import: returns the cause of the warning that [`Self::repeat`] would print.
    pub fn warning_cause(&self) -> Option<String> {
        let name = &self.name;
        match &self.replaced {
            _ if !self.has_key_table && self.file.is_some() => {
                Some(format!("{name} has erasures, but the file has no table ev_key"))
            }
            ReplacedDatabase::Lost(why) if !self.is_complete => Some(format!(
                "the erasures of the earlier {name} are unknown, because {why}: --erasures takes a \
                 saved list"
            )),
            _ => None,
        }
    }

    /// Repeats the erasures after the upload, and removes the file.
    pub async fn repeat(&self) -> Result<()> {
        let name = &self.name;
        if self.has_key_table && !self.is_complete {
            self.warn_of_unknown_erasures().await;
        }
        self.warn_of_lists_left_behind();

        let Some(file) = &self.file else { return Ok(()) };
        let db = Cluster::new(self.client.database(name));
        let advice = self.advice(file);
        let repeat = async {
            Ok(self.is_repeated
                || self.has_key_table && erasure::repeat(&db, &self.subjects).await?)
        };
        match unless_interrupted(repeat).await {
            Ok(true) => {
                let _ = std::fs::remove_file(file);
                note(format_args!("note: repeated {} in {name}", count(&self.subjects)));
            }
            Ok(false) => note(format_args!(
                "warning: {name} has no table ev_key now: if its keys come back, {advice}"
            )),
            Err(error) => {
                return Err(error.context(UnrepeatedErasures { name: name.clone(), advice }));
            }
        }
        Ok(())
    }

    async fn warn_of_unknown_erasures(&self) {
        let name = &self.name;
        let open = || ReadHandle::open(&self.client, name, Some(PROBE_MAX));
        let why = match &self.replaced {
            ReplacedDatabase::NotRead => return,
            ReplacedDatabase::Lost(why) => {
                let has_keys = async { Ok(erasure::has_keys(&*open().await?.db).await?) };
                if !unless_interrupted(has_keys).await.unwrap_or(true) {
                    return;
                }
                format!("the erasures of the earlier {name} are unknown ({why})")
            }
            ReplacedDatabase::Read { known, .. } => {
                let others = async { known.count_others(&*open().await?.db).await };
                match unless_interrupted(others).await {
                    Ok(0) => return,
                    Ok(others) => {
                        format!("the replaced {name} did not know {others} of the present subjects")
                    }
                    Err(error) => format!("the subjects of {name} cannot be compared ({error:#})"),
                }
            }
        };
        note(format_args!(
            "warning: {why}, so erased keys may work again: give a saved list to `quire erasures \
             repeat`"
        ));
    }

    /// Warns of lists saved by commands that were killed before they could repeat them. They are
    /// not applied, because they may be from another cluster, and no erasure can be undone.
    fn warn_of_lists_left_behind(&self) {
        let name = &self.name;
        let is_known = |subject: &String| self.subjects.binary_search(subject).is_ok();
        for file in lists::saved_for(name) {
            if read_file(&file).is_ok_and(|subjects| !subjects.iter().all(is_known)) {
                note(format_args!(
                    "warning: an earlier command has left a list of erasures that {name} may lack: \
                     if it is of this cluster, {}",
                    self.advice(&file)
                ));
            }
        }
    }

    fn advice(&self, file: &Path) -> String {
        format!("run `quire erasures repeat {} {}`", self.name, shell_word(&file.to_string_lossy()))
    }
}

/// The refusal of a restore whose erasures exist, and cannot be read.
pub(crate) fn unreadable(name: &str, cause: &anyhow::Error) -> anyhow::Error {
    anyhow!(
        "cannot read the erasures of {name} ({cause:#}): try again, or use --no-erasures, with \
         which erased keys may work again"
    )
}

fn count(subjects: &[String]) -> String {
    plural(subjects.len() as u64, "erasure")
}
