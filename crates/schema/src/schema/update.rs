//! Updates, and modules of updates.
//!
//! *Invariant*: a module's updates are numbered from 1 without a gap. The numbers never change.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::files::parse_name;
use super::script::Script;
use crate::migrate::body::transaction_bounds;
use crate::migrate::entries::{FileKind, FileKinds};
use crate::sections::{DownSection, Sections, blank};
use crate::{Error, Extensions, Tx};

type Function =
    Arc<dyn for<'t> Fn(&'t mut dyn Tx) -> BoxFuture<'t, Result<(), Error>> + Send + Sync>;

/// Step from one schema version to the next.
#[derive(Clone)]
pub struct Update {
    name: String,
    work: UpdateBody,
    pub(super) is_as_written: bool,
    is_compatible: bool,
}

#[derive(Clone)]
enum UpdateBody {
    /// The whole text, which the digest covers, and the part of it that runs.
    Sql(Arc<str>, Arc<Sections>),
    Function(Function),
}

impl Update {
    /// Creates an update in SQL. Errors show `name`, which is usually a file name.
    ///
    /// A down section, such as the part after `-- +goose Down`, does not run.
    pub fn sql(name: &str, text: &str) -> Update {
        Update::with_down_section(name, text, DownSection::ByComments)
    }

    fn with_down_section(name: &str, text: &str, down: DownSection) -> Update {
        let sections = Arc::new(Sections::of(name, text, down));
        let work = UpdateBody::Sql(text.into(), sections);
        Update { name: name.to_owned(), work, is_as_written: false, is_compatible: false }
    }

    /// Creates an update from another tool's file, which may have its own BEGIN and COMMIT.
    pub(crate) fn of_migration(name: &str, text: &str, down: DownSection) -> Update {
        let mut sections = Sections::of(name, text, down);
        // An unpaired BEGIN or COMMIT stays, and the engine refuses it if the update runs.
        if let Ok(bounds) = transaction_bounds(&sections.up) {
            sections.up = blank(&sections.up, &bounds);
        }
        let work = UpdateBody::Sql(text.into(), Arc::new(sections));
        Update { name: name.to_owned(), work, is_as_written: false, is_compatible: false }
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
        let work = UpdateBody::Function(Arc::new(work));
        Update { name: name.to_owned(), work, is_as_written: false, is_compatible: false }
    }

    /// Returns the name of the update.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// True when old builds still work after the update: see [`Module::with_compatible`].
    pub fn is_compatible(&self) -> bool {
        self.is_compatible
    }

    pub(crate) fn is_function(&self) -> bool {
        matches!(self.work, UpdateBody::Function(_))
    }

    /// Returns the SQL without a byte order mark; `None` for a function.
    pub(super) fn text(&self) -> Option<&str> {
        match &self.work {
            UpdateBody::Sql(text, _) => Some(text.trim_start_matches('\u{feff}')),
            UpdateBody::Function(_) => None,
        }
    }

    fn sections(&self) -> Option<&Sections> {
        match &self.work {
            UpdateBody::Sql(_, sections) => Some(sections),
            UpdateBody::Function(_) => None,
        }
    }

    /// Returns the SQL that runs; `None` for a function.
    pub(super) fn up_section(&self) -> Option<&str> {
        self.sections().map(|sections| sections.up.as_str())
    }

    /// True when the update has SQL that we skip or refuse as a down section.
    pub(crate) fn has_down_section(&self) -> bool {
        self.sections().is_some_and(|sections| sections.has_down || sections.ambiguity.is_some())
    }

    pub(super) async fn run(&self, tx: &mut dyn Tx, is_strict: bool) -> Result<(), Error> {
        let mut script = Script::new(tx, &self.name, is_strict);
        match &self.work {
            UpdateBody::Sql(_, sections) => {
                script.released(self.is_as_written).run_sections(sections).await
            }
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
    pub(super) ignores_history: bool,
    /// A file in its directory that looks like the next update, but whose name has the wrong form.
    pub(super) misnamed: Option<String>,
    /// Content of the file `extensions` in its directory. Only a Quire node's gate uses it.
    pub(super) extensions: Result<Extensions, Error>,
}

impl Module {
    /// Creates a module without updates.
    pub fn new(name: &str) -> Module {
        Module {
            name: name.to_owned(),
            updates: Vec::new(),
            baseline: 0,
            ignores_history: false,
            misnamed: None,
            extensions: Ok(Extensions::new()),
        }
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
        let files: Vec<(N, T)> = files.into_iter().collect();
        let kinds = FileKinds::of(files.iter().map(|(file, _)| file.as_ref()));

        let mut numbered = Vec::new();
        for (file, text) in &files {
            let file = file.as_ref();
            let is_down = kinds.kind(file) == FileKind::Down;
            let down = if is_down { DownSection::ByName } else { DownSection::ByComments };
            numbered
                .push((parse_name(file)?, Update::with_down_section(file, text.as_ref(), down)));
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
    /// The baseline counts if the database has tables of an application, but no recorded update of
    /// this module. Then these updates are recorded as applied, without being run. An empty
    /// database still gets all updates.
    ///
    /// If you raise the baseline later, another tool's history must list each update that would
    /// then be skipped, or the gate fails. [`Module::ignoring_history`] skips it anyway.
    #[must_use]
    pub fn with_baseline(self, updates: u64) -> Module {
        Module { baseline: updates, ..self }
    }

    /// Runs all updates after the baseline, whatever the history of another tool says, such as that
    /// of goose. By default, the gate fails unless the baseline fits such a history.
    #[must_use]
    pub fn ignoring_history(self) -> Module {
        Module { ignores_history: true, ..self }
    }

    /// Says that builds without the update `name` still work after it, as they usually do after a
    /// new table or a nullable column. Quire takes your word for it.
    ///
    /// If all missing updates are compatible, the first upgraded node applies them, and old and new
    /// builds serve side by side. Old builds can also start afterwards. The call has no effect on a
    /// database that already has the update.
    ///
    /// # Errors
    ///
    /// The module has no update with this name, or several.
    pub fn with_compatible(mut self, name: &str) -> Result<Module, Error> {
        let mut named = self.updates.iter_mut().filter(|update| update.name == name);
        match (named.next(), named.next()) {
            (Some(update), None) => update.is_compatible = true,
            (None, _) => return Err(Error::other(format!("there is no update named {name:?}"))),
            _ => return Err(Error::other(format!("several updates are named {name:?}"))),
        }
        Ok(self)
    }

    /// Says where the down section of the update `name` begins, whatever its comments say. Lines
    /// count from 1. With `None`, the whole text runs. The update's digest stays the same.
    ///
    /// # Errors
    ///
    /// The module has no update in SQL with this name.
    pub fn with_down_section(mut self, name: &str, line: Option<usize>) -> Result<Module, Error> {
        self.set_down_section(name, line.map_or(DownSection::Absent, DownSection::FromLine))?;
        Ok(self)
    }

    pub(super) fn set_down_section(&mut self, name: &str, down: DownSection) -> Result<(), Error> {
        let update = self.sql_update(name)?;
        let text = update.text().unwrap_or_default();
        update.work = Update::with_down_section(name, text, down).work;
        Ok(())
    }

    /// Runs the update `name` as it is written, where the gate would refuse it because its result
    /// may not be the intended one: a placeholder stays text, a rebuild may lose child rows, and
    /// later updates see its temporary tables. Use it for a released update.
    ///
    /// # Errors
    ///
    /// The module has no update in SQL with this name.
    pub fn running_as_written(mut self, name: &str) -> Result<Module, Error> {
        self.sql_update(name)?.is_as_written = true;
        Ok(self)
    }

    fn sql_update(&mut self, name: &str) -> Result<&mut Update, Error> {
        let found = self.updates.iter_mut().find(|it| it.name == name && it.text().is_some());
        found.ok_or_else(|| Error::other(format!("there is no update in SQL named {name:?}")))
    }

    /// Returns the name of the module.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the API extensions that the module's directory lists.
    #[doc(hidden)]
    pub fn extensions(&self) -> Result<Extensions, Error> {
        self.extensions.clone()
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
