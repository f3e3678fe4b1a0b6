//! A folder of migrations that is compiled into the program.

use std::time::Duration;

use include_dir::Dir;

use crate::location::SourcePath;
use crate::migrate::{Folder, FolderOptions, Migration, StepAction};
use crate::{Error, Module, Replicated};

/// Limit of the wait for a leader, and for another instance that is migrating.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Compiles a folder of migrations into the program, and returns its [`Migrations`].
///
/// ```no_run
/// # async fn example(shop: quire_client::Database) -> Result<(), quire_schema::Error> {
/// use quire_schema::{Migrations, embed_migrations};
///
/// static MIGRATIONS: Migrations = embed_migrations!("$CARGO_MANIFEST_DIR/sql");
///
/// for file in MIGRATIONS.run(&shop).await? {
///     println!("applied {file}");
/// }
/// # Ok(()) }
/// ```
///
/// Cargo notices a changed file, but not a new one. So give your package a `build.rs` that prints
/// `cargo::rerun-if-changed=` and the folder's name.
#[macro_export]
macro_rules! embed_migrations {
    ($folder:tt) => {{
        use $crate::include_dir;
        static FOLDER: include_dir::Dir<'static> = include_dir::include_dir!($folder);
        $crate::Migrations::new(&FOLDER)
    }};
}

/// The files of [`embed_migrations!`]. They are read like the folder of `quire migrate`, so the
/// folders of Diesel, sqlx and other tools work as they are.
#[derive(Clone, Copy, Debug)]
pub struct Migrations {
    folder: &'static Dir<'static>,
    has_foreign_keys: bool,
    allows_out_of_order: bool,
}

impl Migrations {
    #[doc(hidden)]
    pub const fn new(folder: &'static Dir<'static>) -> Migrations {
        Migrations { folder, has_foreign_keys: true, allows_out_of_order: false }
    }

    /// Does what `quire migrate --no-foreign-keys` does.
    pub const fn without_foreign_keys(self) -> Migrations {
        Migrations { has_foreign_keys: false, ..self }
    }

    /// Runs a new file even if it comes before an applied one.
    pub const fn out_of_order(self) -> Migrations {
        Migrations { allows_out_of_order: true, ..self }
    }

    /// Applies all pending files in one transaction, and returns their names. Several instances may
    /// do so at once: one applies the files, and the others wait for it. Warnings go to `tracing`.
    ///
    /// If a newer build has applied further files, and none of this build's is pending, nothing
    /// runs. So an old build starts during a deployment, and after a rollback.
    ///
    /// The history table is that of `quire migrate`. So for an option that only the command has,
    /// such as a baseline, run the command once.
    ///
    /// # Errors
    ///
    /// A file is refused or fails. The error says whether anything may have been applied.
    pub async fn run(&self, database: &quire_client::Database) -> Result<Vec<String>, Error> {
        let selection = FolderOptions {
            allows_out_of_order: self.allows_out_of_order,
            allows_newer: true,
            ..FolderOptions::default()
        };
        let mut folder = Folder::read_at(&SourcePath::embedded(self.folder), &selection)?;
        folder.is_embedded = true;
        let migration = Migration {
            folder: &folder,
            baseline: None,
            ignores_history: false,
            has_foreign_keys: self.has_foreign_keys,
            needs_history: false,
            is_repair: false,
            is_dry: false,
            timeout: TIMEOUT,
        };
        let report =
            migration.run(&Replicated::new(database.client().clone(), database.name())).await?;

        for warning in folder.warnings.iter().chain(&report.warnings) {
            tracing::warn!(database = database.name(), "{warning}");
        }
        let ran =
            report.steps.into_iter().filter(|step| !matches!(step.action, StepAction::Recorded));
        Ok(ran.map(|step| step.file).collect())
    }

    /// Returns the files as a module for the schema gate. Unlike [`Migrations::run`], the gate
    /// accepts only [numbered files](Module::read), or a directory for each update as in Diesel.
    ///
    /// # Errors
    ///
    /// See [`Module::read`].
    pub fn module(&self, name: &str) -> Result<Module, Error> {
        Module::read_at(name, &SourcePath::embedded(self.folder))
    }
}
