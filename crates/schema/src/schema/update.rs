//! Updates, and modules of updates.
//!
//! *Invariant*: a module's updates are numbered from 1 without a gap. The numbers never change.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::files::parse_name;
use super::script::Script;
use crate::{Error, Tx};

type Function =
    Arc<dyn for<'t> Fn(&'t mut dyn Tx) -> BoxFuture<'t, Result<(), Error>> + Send + Sync>;

/// Step from one schema version to the next.
#[derive(Clone)]
pub struct Update {
    name: String,
    work: UpdateBody,
}

#[derive(Clone)]
enum UpdateBody {
    Sql(Arc<str>),
    Function(Function),
}

impl Update {
    /// Creates an update in SQL. Errors show `name`, which is usually a file name.
    pub fn sql(name: &str, text: &str) -> Update {
        Update { name: name.to_owned(), work: UpdateBody::Sql(text.into()) }
    }

    /// Creates an update in Rust:
    ///
    /// ```
    /// use quire_schema::Update;
    ///
    /// Update::function("fill", |tx| {
    ///     Box::pin(async move {
    ///         tx.execute("UPDATE item SET price = 0 WHERE price IS NULL", vec![]).await?;
    ///         Ok(())
    ///     })
    /// });
    /// ```
    ///
    /// The function may run more than once, each time in a new transaction. Only one of these
    /// transactions is committed. So the function's effects outside of the transaction must be safe
    /// to repeat. The function has no time limit, and other writers wait for it.
    ///
    /// To rebuild a table, the function first runs `PRAGMA foreign_keys = OFF`. Foreign keys are
    /// switched on and checked after the function.
    pub fn function(
        name: &str,
        work: impl for<'t> Fn(&'t mut dyn Tx) -> BoxFuture<'t, Result<(), Error>>
        + Send
        + Sync
        + 'static,
    ) -> Update {
        Update { name: name.to_owned(), work: UpdateBody::Function(Arc::new(work)) }
    }

    /// Returns the name of the update.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the SQL without a byte order mark; `None` for a function.
    pub(super) fn text(&self) -> Option<&str> {
        match &self.work {
            UpdateBody::Sql(text) => Some(text.trim_start_matches('\u{feff}')),
            UpdateBody::Function(_) => None,
        }
    }

    pub(super) async fn run(&self, tx: &mut dyn Tx, is_strict: bool) -> Result<(), Error> {
        let mut script = Script::new(tx, &self.name, is_strict);
        match &self.work {
            UpdateBody::Sql(text) => script.run(text).await,
            UpdateBody::Function(work) => {
                let done = work(&mut script).await;
                script.finish(done).await
            }
        }
    }
}

impl std::fmt::Debug for Update {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Update").field(&self.name).finish()
    }
}

/// Updates that belong together, such as Quire's own or an application's.
#[derive(Clone, Debug)]
pub struct Module {
    name: String,
    updates: Vec<Update>,
    pub(super) baseline: u64,
}

impl Module {
    /// Creates a module without updates.
    pub fn new(name: &str) -> Module {
        Module { name: name.to_owned(), updates: Vec::new(), baseline: 0 }
    }

    /// Creates a module of SQL files in any order: `NNNN_WORDS.sql`, numbered from 1 without a gap.
    ///
    /// # Errors
    ///
    /// A name has another form, or a number is missing or used twice. The error names the file.
    pub fn files<N: AsRef<str>, T: AsRef<str>>(
        name: &str,
        files: impl IntoIterator<Item = (N, T)>,
    ) -> Result<Module, Error> {
        let mut numbered = Vec::new();
        for (file, text) in files {
            let file = file.as_ref();
            numbered.push((parse_name(file)?, Update::sql(file, text.as_ref())));
        }
        Module::numbered(name, numbered)
    }

    /// Creates a module of numbered updates, in any order.
    ///
    /// # Errors
    ///
    /// A number is missing or used twice.
    pub fn numbered(
        name: &str,
        updates: impl IntoIterator<Item = (u64, Update)>,
    ) -> Result<Module, Error> {
        let mut updates: Vec<(u64, Update)> = updates.into_iter().collect();
        updates.sort_by_key(|(number, _)| *number);
        let mut module = Module::new(name);
        for (number, update) in updates {
            let (next, file) = (module.len() + 1, update.name());
            let before = || module.updates.last().map_or("?", Update::name);
            if number > next {
                let text = format!("updates map misses version {next}: {file} is number {number}");
                return Err(Error::other(text));
            }
            if number < next {
                let text = format!("{} and {file} both have the number {number}", before());
                return Err(Error::other(text));
            }
            module.add(update);
        }
        Ok(module)
    }

    /// Sets the *baseline*: the number of this module's updates that an existing database already
    /// contains when it first uses the gate.
    ///
    /// The baseline counts only if the database has tables of an application, but no recorded
    /// update of this module. Then these updates are recorded as applied, without being run. An
    /// empty database still gets all updates.
    #[must_use]
    pub fn with_baseline(self, updates: u64) -> Module {
        Module { baseline: updates, ..self }
    }

    /// Returns the name of the module.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Adds an update after the last one.
    pub fn add(&mut self, update: Update) {
        self.updates.push(update);
    }

    /// Returns the number of updates.
    pub fn len(&self) -> u64 {
        self.updates.len() as u64
    }

    /// True when there are no updates.
    pub fn is_empty(&self) -> bool {
        self.updates.is_empty()
    }

    /// Returns the updates in order.
    pub fn updates(&self) -> &[Update] {
        &self.updates
    }

    pub(super) fn split_off(&mut self, kept: u64) -> Vec<Update> {
        let kept = usize::try_from(kept).unwrap_or(usize::MAX).min(self.updates.len());
        self.updates.split_off(kept)
    }
}
