//! Schema engine: applies ordered updates, each once, and all missing ones in one transaction.
//!
//! Here the *version* of a database is its number of applied updates. A *module* is a named list of
//! updates. The *patch file* holds an operator's SQL, which runs once before the updates.
//!
//! | file | content |
//! |---|---|
//! | `update` | one update; a module of updates |
//! | `files` | updates as numbered SQL files in a directory |
//! | `script` | runs the statements of one update, its PRAGMAs among them |
//! | `rebuild` | finds the rebuilds of tables in a file |
//! | `refill` | checks that a file puts back the child rows that it has saved |
//! | `temporary` | ends a file's temporary tables with the file |
//! | `old_tables` | updates that use the tables of Quire 0.1 |
//! | `adoption` | baselines, and the histories of other tools |
//! | `bookkeeping` | the tables that record updates and patches |
//! | `applied` | the updates that a database has, and the builds that fit them |
//! | `digest` | hashes by which a file is recognised |
//! | `patch` | the patch file, which runs once |
//! | `dump` | a whole schema as one text |
//! | `exercise` | one update alone, for tests |
//!
//! *Invariant*: an error leaves the database unchanged, the engine's own tables included. The
//! exceptions are [`Error::GracefulAbort`] (see [`Check`]) and a commit with an unknown outcome.
//! The engine knows nothing about nodes: the gate adds that logic through callbacks.

mod adoption;
mod applied;
mod bookkeeping;
pub(crate) mod digest;
mod dump;
#[cfg(feature = "local")]
mod exercise;
pub(crate) mod files;
mod old_tables;
mod patch;
mod rebuild;
mod refill;
mod script;
pub(crate) mod temporary;
mod update;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::database::{Database, Tx, end};
use super::error::{Context, Error};
use super::old_names::{self, with_present_names};
use super::sections::overrides;
use super::tables;
use quire_disk::Disk;

use adoption::BaselineScope;
pub(crate) use applied::AppliedUpdates;
pub use files::stray_files;
use patch::PatchFile;
pub(crate) use script::Script;
pub use script::script;
pub use update::{Module, Update};

/// Name of the module with Quire's own updates.
pub(super) const OWN_MODULE: &str = "quire";

/// Timeout of a statement once a [`Change`] has begun in the transaction. It is long, because an
/// update may build the index of a large table.
const STATEMENT_MAX: Duration = Duration::from_secs(3600);

/// Timeout of a statement before the first [`Change`], and of the rollback after an error. Such
/// statements are fast, so a long wait means that the answer was lost.
pub(super) const BOOKKEEPING_MAX: Duration = Duration::from_secs(10);

/// Function that is called after the patch file and before the updates, with the database's
/// version. If it returns [`Error::GracefulAbort`], no update runs, but the transaction is
/// committed. Any other error rolls the transaction back.
pub type Check =
    Arc<dyn for<'t> Fn(u64, &'t mut dyn Tx) -> BoxFuture<'t, Result<(), Error>> + Send + Sync>;

/// Function that is called before each [`Change`] of the schema.
pub type Hook =
    Arc<dyn for<'t> Fn(Change, &'t mut dyn Tx) -> BoxFuture<'t, Result<(), Error>> + Send + Sync>;

/// Function that is called after the updates and before the commit, even if no update was missing.
/// Gets the version that the database had before the updates.
pub type Finish = Check;

/// Change for which a [`Hook`] is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The patch file is about to run.
    Patch,
    /// The flattened schema is about to run in an empty database.
    Fresh,
    /// The update from this version to the next is about to run.
    Update(u64),
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Change::Patch => f.write_str("-1"),
            Change::Fresh => f.write_str("0"),
            Change::Update(version) => write!(f, "{version}"),
        }
    }
}

/// Ordered updates, with their [`Check`], [`Hook`] and [`Finish`] callbacks.
#[derive(Clone, Default)]
pub struct Schema {
    modules: Vec<Module>,
    fresh: Option<String>,
    pub(crate) check: Option<Check>,
    pub(crate) hook: Option<Hook>,
    pub(crate) finish: Option<Finish>,
    patch: Option<PatchFile>,
    is_strict: bool,
    /// Set only in a rehearsal, a trial run on a copy of the database.
    pub(crate) rehearsal_report: Option<Arc<Mutex<RehearsalReport>>>,
}

/// What a [rehearsal](crate::rehearse) has run without an error.
#[derive(Clone, Debug, Default)]
pub struct RehearsalReport {
    /// Name and duration of each update.
    pub updates: Vec<(String, Duration)>,
    /// The update in Rust before which the rehearsal has ended.
    pub ended_before: Option<String>,
}

impl RehearsalReport {
    /// Returns the duration of all updates.
    pub fn took(&self) -> Duration {
        self.updates.iter().map(|(_, took)| *took).sum()
    }
}

impl Schema {
    /// Creates a schema without updates.
    pub fn new() -> Schema {
        Schema::default()
    }

    /// Creates a schema of these modules, in this order.
    ///
    /// # Errors
    ///
    /// See [`Schema::add_module`].
    pub fn of(modules: impl IntoIterator<Item = Module>) -> Result<Schema, Error> {
        let mut schema = Schema::new();
        modules.into_iter().try_for_each(|module| schema.add_module(module))?;
        Ok(schema)
    }

    /// Adds a module after the others.
    ///
    /// # Errors
    ///
    /// Another module has the same name, or the module's baseline ([`Module::with_baseline`])
    /// exceeds its number of updates.
    pub fn add_module(&mut self, module: Module) -> Result<(), Error> {
        if self.modules.iter().any(|known| known.name() == module.name()) {
            let text = format!("there are two modules of updates named {}", module.name());
            return Err(Error::other(text));
        }
        if module.baseline > module.len() {
            let (baseline, updates) = (module.baseline, module.len());
            let text = format!("the baseline is {baseline}, but there are only {updates} updates");
            return Err(Error::other(text));
        }
        self.modules.push(module);
        Ok(())
    }

    /// True when one of the first `version` updates of the application's module `module` has the
    /// word `name` in its SQL.
    pub(super) fn mentions(&self, module: &str, version: usize, name: &str) -> bool {
        let modules =
            self.modules.iter().filter(|one| one.name() == module && module != OWN_MODULE);
        let texts = modules.flat_map(Module::updates).take(version).filter_map(Update::text);
        texts
            .flat_map(|text| text.split(tables::ends_name))
            .any(|word| word.eq_ignore_ascii_case(name))
    }

    /// Adds an update to the last module, or to a new module `main` if there is none.
    pub fn add(&mut self, update: Update) {
        match self.modules.last_mut() {
            Some(module) => module.add(update),
            None => {
                let mut module = Module::new("main");
                module.add(update);
                self.modules.push(module);
            }
        }
    }

    /// Returns the number of updates in all modules.
    pub fn len(&self) -> u64 {
        self.modules.iter().map(Module::len).sum()
    }

    /// True when there are no updates.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of updates in each module.
    pub fn versions(&self) -> BTreeMap<String, u64> {
        self.modules.iter().map(|module| (module.name().to_owned(), module.len())).collect()
    }

    /// Removes and returns all updates after the first `version`. Also clears the flattened schema.
    pub fn trim(&mut self, version: u64) -> Vec<Update> {
        self.fresh = None;
        let (mut left, mut cut) = (version, Vec::new());
        for module in &mut self.modules {
            let kept = left.min(module.len());
            cut.extend(module.split_off(kept));
            left -= kept;
        }
        cut
    }

    /// Sets the flattened schema: SQL that an empty database runs instead of the updates. By
    /// default the SQL replaces all updates. To replace only the first N, the SQL inserts N into
    /// the table `quire_schema`.
    pub fn fresh(&mut self, text: impl Into<String>) {
        self.fresh = Some(text.into());
    }

    /// Sets the patch file to `path` on `disk`. Error messages use `display_name` as the file's
    /// name. The file runs once, before everything else, and is then removed. A missing file is
    /// fine.
    pub fn file(&mut self, disk: Arc<dyn Disk>, path: &str, shown: impl Into<String>) {
        self.patch = Some(PatchFile { disk, path: path.to_owned(), display_name: shown.into() });
    }

    /// Also refuses a harmless part that has no effect, such as a PRAGMA that SQLite does not know,
    /// and a DROP TABLE that would change child rows if there were any. A patch file is always run
    /// strictly.
    pub fn strict(&mut self) {
        self.is_strict = true;
    }

    /// Sets the [`Check`].
    pub fn check(&mut self, check: Check) {
        self.check = Some(check);
    }

    /// Sets the [`Hook`].
    pub fn hook(&mut self, hook: Hook) {
        self.hook = Some(hook);
    }

    /// Sets the [`Finish`].
    pub fn finish(&mut self, finish: Finish) {
        self.finish = Some(finish);
    }

    /// Brings a database up to date in one transaction. Returns the previous version.
    ///
    /// # Errors
    ///
    /// [`Error::GracefulAbort`]: the [`Check`] stopped the updates. The changes of the patch file
    /// and of the check are committed. After another error the database is unchanged, unless the
    /// outcome of the commit is unknown. If the outcome is unknown, call this function again: it
    /// applies only missing updates.
    pub async fn ensure(&self, database: &dyn Database) -> Result<u64, Error> {
        self.ensure_in(Schema::begin(database).await?).await
    }

    /// Begins the transaction for [`Schema::ensure_in`].
    pub(super) async fn begin(database: &dyn Database) -> Result<Box<dyn Tx>, Error> {
        let mut tx = database.begin().await.within("failed to begin")?;
        tx.set_statement_timeout(BOOKKEEPING_MAX);
        Ok(tx)
    }

    pub(super) fn ensure_in(&self, tx: Box<dyn Tx>) -> BoxFuture<'_, Result<u64, Error>> {
        Box::pin(async move {
            let patch = match &self.patch {
                Some(file) => file.read()?,
                None => None,
            };
            let mut tx =
                with_present_names(tx).await.within("failed to check if schema table is there")?;
            let done = match self.apply(&mut *tx, patch.as_ref()).await {
                Ok(initial) => end(tx, Ok(Ok(initial))).await.map_err(explain_deferred)?,
                Err(abort @ Error::GracefulAbort { .. }) => end(tx, Ok(Err(abort))).await?,
                Err(error) => {
                    tx.set_statement_timeout(BOOKKEEPING_MAX);
                    end(tx, Err(error)).await?
                }
            };
            // The transaction has stored a hash of the patch file. So the file does not run again,
            // even if a crash prevents this removal.
            if let Some(patch) = patch {
                patch.remove();
            }
            done
        })
    }

    async fn apply(&self, tx: &mut dyn Tx, patch: Option<&patch::Patch>) -> Result<u64, Error> {
        if let Some(file) = self.modules.iter().find_map(|module| module.misnamed.as_ref()) {
            return Err(Error::other(format!(
                "{file:?} would be skipped: an update is a file named NNNN_WORDS.sql, so rename it, \
                 or move it out of the directory"
            )));
        }
        if let Some(patch) = patch {
            allow_long_change(tx).await?;
            patch.run(tx, self.hook.as_ref()).await?;
        }

        // Nothing is updated until the stored digests agree, and the caller's check has passed.
        bookkeeping::ensure_tables(tx).await?;
        let initial = bookkeeping::current(tx).await?;
        let digests = bookkeeping::check_digests(tx, &self.modules).await?;
        self.check_names(tx).await?;
        if let Some(check) = &self.check {
            check(initial, tx).await?;
        }

        let applied = self.applied(tx).await?;
        let lacks_updates = !applied.contains(&self.versions());
        if lacks_updates {
            // A waiting node of 0.17 leaves this trigger, which fails each migration.
            tx.execute("DROP TRIGGER IF EXISTS quire_down_section", Vec::new()).await?;
        }
        let mut baseline = BaselineScope::Unused;
        if lacks_updates && tables::has_application(tx).await? {
            baseline = self.adopt(tx, initial).await?;
        }

        let has_tables = !matches!(baseline, BaselineScope::Unused);
        let has_baseline = has_tables && self.modules.iter().any(|module| module.baseline > 0);
        let mut current = initial;
        if let Some(fresh) = &self.fresh
            && initial == 0
            && !has_baseline
        {
            allow_long_change(tx).await?;
            self.call_hook(Change::Fresh, tx).await?;
            let done = Script::new(tx, "the fresh schema", self.is_strict).run(fresh).await;
            done.within("cannot apply fresh schema")?;
            current = bookkeeping::current(tx).await?;
            if current == 0 {
                current = self.len();
                bookkeeping::insert(tx, current).await?;
            }
        }

        let usable = applied.usable_by(&self.versions()).into_values().fold(0, u64::saturating_add);
        if current > usable {
            return Err(Error::MoreRecent { current, expected: self.len() });
        }
        let fresh = initial == 0;
        let versions = bookkeeping::ModuleVersions::read(tx, &self.modules, current, fresh).await?;
        match self.update(tx, current, versions, baseline).await {
            Err(error) if fresh && has_tables && !has_baseline && !error.is_transient() => {
                return Err(error.context(
                    "the database had tables before its gate; if it already contains the first N \
                     updates, set the baseline N (--schema-baseline)",
                ));
            }
            updated => updated?,
        }

        bookkeeping::insert_digests(tx, bookkeeping::new_marks(&applied, &self.modules)).await?;
        bookkeeping::insert_digests(tx, digests).await?;
        if let Some(finish) = &self.finish {
            finish(initial, tx).await?;
        }
        Ok(initial)
    }

    /// Refuses a missing update that redefines a table of the gate.
    async fn check_names(&self, tx: &mut dyn Tx) -> Result<(), Error> {
        for module in self.modules.iter().filter(|module| module.name() != OWN_MODULE) {
            for (version, update) in (1..).zip(module.updates()) {
                let Some(table) = update.up_section().and_then(tables::redefined_in) else {
                    continue;
                };
                let is_applications = old_names::are_translated(tx)
                    && old_names::names_taken_by_app(tx)
                        .await?
                        .contains(&table.to_ascii_lowercase());
                if !is_applications && version > bookkeeping::applied(tx, module.name()).await? {
                    return Err(Error::other(format!(
                        "{}: the table {table} belongs to the schema gate: choose another name",
                        update.name()
                    )));
                }
            }
        }
        Ok(())
    }

    async fn update(
        &self,
        tx: &mut dyn Tx,
        mut current: u64,
        mut versions: bookkeeping::ModuleVersions,
        baseline: BaselineScope<'_>,
    ) -> Result<(), Error> {
        let mut ran = Vec::new();
        let mut skipped_down = None;
        for module in &self.modules {
            let applied = versions.of(module.name());
            let baseline = baseline.of(module, applied);
            for (version, update) in (1..).zip(module.updates()).skip_while(|(v, _)| *v <= applied)
            {
                allow_long_change(tx).await?;
                self.call_hook(Change::Update(current), tx).await?;
                let (of, name) = (module.name(), update.name());
                if version <= baseline {
                    tracing::info!(module = of, update = name, "the baseline contains this update");
                } else {
                    let done = self.run(of, update, tx).await;
                    done.map_err(|error| explain_failure(error, &ran, skipped_down))
                        .within(failed_to_apply(update, version, of))?;
                    ran.extend(update.up_section().map(|text| (name, text)));
                    if update.has_down_section() {
                        skipped_down = Some(name);
                    }
                }
                current += 1;
                bookkeeping::insert(tx, current).await?;
                versions.set(module.name(), version);
            }
        }
        versions.write(tx).await
    }

    async fn run(&self, module: &str, update: &Update, tx: &mut dyn Tx) -> Result<(), Error> {
        let name = update.name();
        let Some(rehearsal_report) = &self.rehearsal_report else {
            tracing::info!(module, update = name, "an update begins");
            return update.run(tx, self.is_strict).await;
        };
        if module == OWN_MODULE {
            return update.run(tx, self.is_strict).await;
        }
        if update.is_function() {
            rehearsal_report.lock().ended_before = Some(name.to_owned());
            return Err(Error::Cancelled);
        }

        let began = Instant::now();
        update.run(tx, self.is_strict).await?;
        rehearsal_report.lock().updates.push((name.to_owned(), began.elapsed()));
        Ok(())
    }

    async fn call_hook(&self, change: Change, tx: &mut dyn Tx) -> Result<(), Error> {
        let Some(hook) = &self.hook else { return Ok(()) };
        hook(change, tx).await.within(format!("failed to execute hook (version {change})"))
    }
}

/// Returns the start of the error of `update`, which has the number `version` in its module.
fn failed_to_apply(update: &Update, version: u64, module: &str) -> String {
    let which = match update.name() {
        "" => format!("update {version}"),
        name if update.is_function() => format!("update {name}"),
        // The errors of SQL begin with the name of their file.
        _ => "an update".to_owned(),
    };
    format!("failed to apply {which} of module {module}")
}

/// SQLite checks a deferred foreign key at the commit, and names no table there.
fn explain_deferred(error: Error) -> Error {
    match error.database() {
        Some(cause) if cause.text == "FOREIGN KEY constraint failed" => error.context(
            "the updates leave a row without its parent (to see the table, end the last one with \
             PRAGMA foreign_key_check)",
        ),
        _ => error,
    }
}

/// Adds a hint to the error of an update that may rely on one that `ran` before it.
fn explain_failure(error: Error, ran: &[(&str, &str)], skipped_down: Option<&str>) -> Error {
    match temporary::explain_missing(&error, ran.iter().copied()) {
        Some(hint) => error.context(hint),
        None => suspect_down_section(error, skipped_down),
    }
}

/// Adds a hint to the error of an update that may repeat the up section of an earlier one. Where
/// Quire 0.15 ran a down section, a project may have made the change again.
fn suspect_down_section(error: Error, skipped: Option<&str>) -> Error {
    let Error::Statement { cause, .. } = &error else { return error };
    let is_repeated = ["already exists", "duplicate column", "UNIQUE constraint", "no such"];
    match skipped {
        Some(name) if is_repeated.iter().any(|words| cause.text.contains(words)) => {
            error.context(format!(
                "if this update relies on a down section that Quire 0.15 ran, as in {name}, write \
                 `{name} none` into the file {} beside it",
                overrides::FILE
            ))
        }
        _ => error,
    }
}

/// Lifts the transaction's time limits and raises the statement timeout, before a change of the
/// schema. A transaction that changes no schema keeps its limits. So if a node crashes in such a
/// transaction, the database ends the transaction, and other writers can continue.
pub(super) async fn allow_long_change(tx: &mut dyn Tx) -> Result<(), Error> {
    tx.exempt().await?;
    tx.set_statement_timeout(STATEMENT_MAX);
    Ok(())
}
