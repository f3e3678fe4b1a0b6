//! `quire erasures`: lists and repeats the erasures of `quire-events`. A backup has the keys of the
//! subjects that were erased after it. So a restore or an import repeats the erasures too.
//!
//! *Invariant*: a database is replaced only after its list is in a file, unless it is missing or
//! cannot be read. That file is removed only when the database has all its erasures.

mod known;
mod lists;

use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use clap::{Args, Subcommand};
use tokio::time::{Instant, sleep};

use quire_base::phrases;
use quire_client::wire::code;
use quire_client::{Client, DriverError, Options, SchemaStatus};
use quire_events::db::{self, Cluster, PoolOptions};
use quire_events::erasure;

use crate::data::database::{ClusterArgs, explain};
use crate::data::sets;
use crate::data::upload::{UNCHANGED, UnknownOutcome, is_interruption};
use crate::process::{note, say, shell_word, unless_interrupted};
use crate::scratch;
use known::KnownSubjects;
use lists::{lines, read_file, write_file};

/// Words of the node and of SQLite for a damaged database. A `DbError` has no code.
const DAMAGED: [&str; 4] =
    [phrases::DAMAGED, "image is malformed", "malformed database schema", "is not a database"];

/// Time limit for the read that only decides about a warning, and the same after a signal.
const PROBE_MAX: Duration = Duration::from_secs(10);
const LAST_PROBE_MAX: Duration = Duration::from_secs(1);

/// Longest wait for a schema gate to open, and the pause between two looks at it.
const GATE_WAIT_MAX: Duration = Duration::from_secs(5);
const GATE_LOOK: Duration = Duration::from_millis(50);

#[derive(Clone, Debug, Args)]
pub struct ErasuresArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    #[command(subcommand)]
    command: ErasuresCommand,
}

#[derive(Clone, Debug, Subcommand)]
enum ErasuresCommand {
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
    /// Do not repeat the erasures of the replaced database, so erased keys may work again
    #[arg(long, conflicts_with = "erasures")]
    no_erasures: bool,
}

pub(crate) async fn run(args: &ErasuresArgs) -> Result<()> {
    let client = connect(&args.cluster)?;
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

/// The erasures that the new content of a database must get.
pub struct Erasures {
    client: Client,
    name: String,
    subjects: Vec<String>,
    /// File with `subjects`, unless there are none.
    file: Option<PathBuf>,
    unread: Option<Unread>,
    /// The subjects of the replaced database, unless the operator has given a list.
    known: Option<KnownSubjects>,
}

/// The context of an error that has left a database without its erasures.
#[derive(Debug, thiserror::Error)]
#[error("erased keys may work again in {name}, so {advice}")]
pub(crate) struct Unrepeated {
    name: String,
    advice: String,
}

/// Reason why the list of the replaced database may be incomplete.
enum Unread {
    /// The node gives no copy from behind its schema gate, which may open only by the restore.
    GateClosed,
    Lost(String),
}

impl Erasures {
    /// Collects the erasures before an upload, and writes them to a file.
    pub async fn save(
        cluster: &ClusterArgs,
        name: &str,
        args: &RepeatArgs,
        replace: bool,
    ) -> Result<Erasures> {
        let save = async move {
            let subjects = args.erasures.as_deref().map(read_file).transpose()?.unwrap_or_default();
            let client = connect(cluster)?;
            let name = name.to_owned();
            let mut all =
                Erasures { client, name, subjects, file: None, unread: None, known: None };
            if replace && !args.no_erasures {
                all.unread = all.read_replaced().await?;
            }
            // The operator's list stands in for that of a lost database.
            all.unread = all.unread.take().filter(|_| args.erasures.is_none());
            all.known = all.known.take().filter(|_| args.erasures.is_none());
            all.subjects.sort();
            all.subjects.dedup();
            if !all.subjects.is_empty() {
                let file = write_file(&all.name, &all.subjects).map_err(|error| {
                    anyhow!("cannot save the erasures of {} ({error}){UNCHANGED}", all.name)
                })?;
                let name = &all.name;
                let shown = file.display();
                note(format_args!("note: {shown} keeps the erasures until {name} has them again"));
                all.file = Some(file);
            }
            Ok(all)
        };
        unless_interrupted(save).await
    }

    /// Adds the subjects of the present database. Returns the reason if there is no list to read.
    /// Fails if a later attempt may get the list.
    async fn read_replaced(&mut self) -> Result<Option<Unread>> {
        let is_missing = match sets::exists(&self.client, &self.name).await {
            Ok(exists) => !exists,
            // The upload is refused too, and gets a better message.
            Err(DriverError::Sqlite { code: code::AUTH, message }) => {
                return Ok(Some(Unread::Lost(message)));
            }
            Err(DriverError::Sqlite { .. }) => false,
            Err(error) => return Err(explain(error)),
        };
        if self.does_gate_stay_closed().await {
            return Ok(self.read_from_copy().await.err().map(|_| Unread::GateClosed));
        }
        if is_missing {
            return Ok(Some(Unread::Lost("it was missing".into())));
        }
        let db = Cluster::new(self.client.database(&self.name));
        let read = async {
            erasure::read_all(&db, &mut self.subjects).await?;
            KnownSubjects::read(&db).await
        };
        let error = match read.await {
            Ok(known) => {
                self.known = Some(known);
                return Ok(None);
            }
            Err(error) => error,
        };
        let name = &self.name;
        let why = error.to_string();
        ensure!(
            DAMAGED.iter().any(|words| why.contains(words)),
            "cannot read the erasures of {name} ({why}): try again, or use --no-erasures{UNCHANGED}"
        );
        Ok(Some(Unread::Lost(why)))
    }

    /// Adds the subjects of a database that admits no SQL.
    async fn read_from_copy(&mut self) -> Result<()> {
        let directory = scratch::new_directory()?;
        let path = directory.path().join("replaced.db");
        let mut file = std::fs::File::create(&path)?;
        let mut dump = self.client.dump(&self.name).await?;
        while let Some(piece) = dump.piece().await? {
            file.write_all(&piece)?;
        }
        drop(file);
        let copy = db::sqlite(path, PoolOptions::default());
        Ok(erasure::read_all(&*copy, &mut self.subjects).await?)
    }

    /// A gate closes for a moment when its database is replaced, as by the command before this one.
    async fn does_gate_stay_closed(&self) -> bool {
        let deadline = Instant::now() + GATE_WAIT_MAX;
        let is_closed =
            |gate: SchemaStatus| gate.open == 0 && gate.database.to_string() == self.name;
        while self.client.schema().await.is_ok_and(is_closed) {
            if Instant::now() >= deadline {
                return true;
            }
            sleep(GATE_LOOK).await;
        }
        false
    }

    /// Takes the error of the upload. Keeps the file if the database may have been replaced.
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

    /// Returns the cause of the warning that [`Self::repeat`] would print. `has_keys` says if the
    /// new content has rows in `ev_key`, and is `None` if it lacks that table.
    pub fn doubt(&self, has_keys: Option<bool>) -> Option<String> {
        let name = &self.name;
        match (&self.unread, has_keys) {
            (Some(Unread::Lost(why)), Some(true)) => Some(format!(
                "the erasures of the earlier {name} are unknown, because {why}: --erasures takes a \
                 saved list"
            )),
            (_, None) if self.file.is_some() => {
                Some(format!("{name} has erasures, but the file has no table ev_key"))
            }
            _ => None,
        }
    }

    /// Repeats the erasures after the upload, and removes the file.
    pub async fn repeat(&self) -> Result<()> {
        let name = &self.name;
        if matches!(self.unread, Some(Unread::GateClosed)) {
            note(format_args!(
                "warning: the erasures of the earlier {name} are unknown (the schema gate was \
                 closed), so if it has erased keys, they may work again: give a saved list to \
                 `quire erasures repeat`"
            ));
        } else if let Some(Unread::Lost(why)) = &self.unread
            && self.may_have_keys().await
        {
            note(format_args!(
                "warning: the erasures of the earlier {name} are unknown ({why}), so erased \
                     keys may work again: give a saved list to `quire erasures repeat`"
            ));
        }
        self.warn_of_unknown_subjects().await;
        self.warn_of_lists_left_behind();

        let Some(file) = &self.file else { return Ok(()) };
        let db = Cluster::new(self.client.database(name));
        let advice = self.advice(file);
        match unless_interrupted(async { Ok(erasure::repeat(&db, &self.subjects).await?) }).await {
            Ok(true) => {
                let _ = std::fs::remove_file(file);
                note(format_args!("note: repeated {} in {name}", count(&self.subjects)));
            }
            Ok(false) => note(format_args!(
                "warning: {name} has no table ev_key now: if its keys come back, {advice}"
            )),
            Err(error) => return Err(error.context(Unrepeated { name: name.clone(), advice })),
        }
        Ok(())
    }

    async fn warn_of_unknown_subjects(&self) {
        let Some(known) = &self.known else { return };
        let name = &self.name;
        let db = Cluster::new(self.client.database(name).timeout(PROBE_MAX));
        let why = match unless_interrupted(known.count_others(&db)).await {
            Ok(0) => return,
            Ok(others) => {
                format!("the replaced {name} did not know {others} of the present subjects")
            }
            Err(_) if !self.may_have_keys().await => return,
            Err(error) => format!("the subjects of {name} cannot be compared ({error:#})"),
        };
        note(format_args!(
            "warning: {why}, so erased keys may work again: give a saved list to `quire erasures \
             repeat`"
        ));
    }

    /// A command that was killed after its upload leaves a database without the erasures, and their
    /// list. Only the operator knows whether a list is of this cluster, and no erasure can be undone.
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

    async fn may_have_keys(&self) -> bool {
        let mut found = unless_interrupted(self.has_keys(PROBE_MAX)).await;
        // Most databases have no keys, and an interrupt must not warn of each.
        if found.as_ref().is_err_and(is_interruption) {
            found = self.has_keys(LAST_PROBE_MAX).await;
        }
        found.unwrap_or(true)
    }

    async fn has_keys(&self, limit: Duration) -> Result<bool> {
        let db = Cluster::new(self.client.database(&self.name).timeout(limit));
        Ok(erasure::has_keys(&db).await?)
    }

    fn advice(&self, file: &Path) -> String {
        format!("run `quire erasures repeat {} {}`", self.name, shell_word(&file.to_string_lossy()))
    }
}

fn connect(cluster: &ClusterArgs) -> Result<Client> {
    cluster.client_with(Options { create: false, ..Options::default() })
}

fn count(subjects: &[String]) -> String {
    format!("{} erasure{}", subjects.len(), if subjects.len() == 1 { "" } else { "s" })
}
