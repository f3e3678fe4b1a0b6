//! Makes a whole database from an SQLite file or a dump.
//!
//! *Invariant*: a file is refused before its first page is sent. No message suggests
//! `--replace` for a file that lacks tables of the present database.

use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bytesize::ByteSize;

use crate::data::Functions;
use crate::data::upload::{UNCHANGED, UnchangedError, upload};
use crate::events::erasures::{ErasureSources, PendingErasures};
use crate::output::escape;
use crate::process::{latch_interruption, note, say, unless_interrupted};
use quire_backup::encryption::Identities;
use quire_base::phrases::NAME_TAKEN;
use quire_client::ImportTarget;
use quire_client::side_files::beside;

use super::contents::{self, ExistingDatabase};
use super::report::{advice_to_add, script_command};
use super::source::SqliteSource;
use super::{ImportArgs, dump, rows};
use crate::data::files::input::{FileFormat, InputFile, name_of};
use crate::data::files::remarks::{self, FileFinding};

/// A file that is ready to be sent.
struct OpenedImport {
    source: SqliteSource,
    is_dump: bool,
    findings: Vec<FileFinding>,
}

pub(super) async fn import(args: &ImportArgs, functions: Functions) -> Result<()> {
    latch_interruption()?;
    let name = args.database.as_str();
    let temporary = crate::scratch::new_directory()?;
    let copy = temporary.path().join("copy.db");
    let own = args.clone();
    let opening = tokio::task::spawn_blocking(move || open(&own, &copy, functions));
    let mut opened = unless_interrupted(async { opening.await? }).await?;
    if !args.no_check {
        contents::check_vector_indexes(opened.source.sqlite())
            .map_err(|error| anyhow!("{}: {error}{UNCHANGED}", name_of(&args.file)))?;
    }

    opened.findings.extend(contents::unknown_collations(opened.source.sqlite())?);
    let replaces = unless_interrupted(check_present(args, &mut opened)).await?;

    let OpenedImport { mut source, is_dump, mut findings } = opened;
    if args.run.dry_run {
        let kind = if is_dump { "SQL" } else { "an SQLite file" };
        note(format_args!("{}: {kind}", name_of(&args.file)));
        contents::show(source.sqlite(), !args.no_check, &mut escape::stdout())?;
    }

    let mut erasures = PendingErasures::new(&args.cluster, name, &args.repeat, args.replace)?;
    let no_keys = Identities::default();
    let sources = ErasureSources::new(&args.cluster, &no_keys)?;
    let has_keys = contents::has_rows(source.sqlite(), "ev_key");
    let collect = erasures.collect_for(source.sqlite(), has_keys, &sources);
    unless_interrupted(async { Ok(collect.await.map_err(UnchangedError)?) }).await?;

    // `PendingErasures::repeat` warns after the import, which is too late for `--dry-run` and
    // `--strict`.
    if (args.run.dry_run || args.run.strict)
        && let Some(cause) = erasures.warning_cause()
    {
        findings.push(FileFinding::new(remarks::ERASURES, &cause));
    }
    if let Err(error) = args.run.report(findings, &args.options) {
        return Err(erasures.abandon(anyhow!("{}: {error}{UNCHANGED}", name_of(&args.file))));
    }
    if args.run.dry_run {
        erasures.discard();
        let size = ByteSize(u64::from(source.pages) * u64::from(source.page_size));
        let action = if replaces { "replace the database with" } else { "import" };
        say(format_args!("{name}: would {action} {size}{UNCHANGED}"));
        return Ok(());
    }

    // A closed schema gate refuses SQL, so the erasures are applied to the file before the upload.
    if erasures.may_be_gated() {
        let erased = temporary.path().join("erased.db");
        source = with_erasures(source, &erased, &mut erasures, functions)
            .map_err(|error| erasures.abandon(UnchangedError(error).into()))?;
    }

    let target = ImportTarget {
        name: name.into(),
        page_size: source.page_size,
        pages: source.pages,
        replace: args.replace,
        check: !args.no_check,
    };
    let next = async || source.next().with_context(|| args.file.display().to_string());
    let uploaded = upload(&args.cluster.client()?, target, None, next).await;
    let bytes = uploaded.map_err(|error| erasures.abandon(error))?;
    say(format_args!("{name}: imported {}", ByteSize(bytes)));
    erasures.repeat().await
}

/// Copies `source` to the temporary path `copy`, and repeats the erasures there.
fn with_erasures(
    mut source: SqliteSource,
    copy: &Path,
    erasures: &mut PendingErasures,
    functions: Functions,
) -> Result<SqliteSource> {
    let mut file = std::fs::File::create(copy)?;
    while let Some(pages) = source.next()? {
        file.write_all(&pages)?;
    }
    drop(file);
    erasures.repeat_in(copy)?;
    SqliteSource::open(copy, &name_of(copy), &copy.with_extension("2"), functions)
}

/// Fails if the name is taken, and notes what a replacement loses. Returns true if there is a
/// database to replace.
async fn check_present(args: &ImportArgs, opened: &mut OpenedImport) -> Result<bool> {
    let name = args.database.as_str();
    let client = args.cluster.client_no_create()?;
    let compared = contents::compare(&client, name, opened.source.sqlite()).await;
    match compared.map_err(|error| anyhow!("{error:#}{UNCHANGED}"))? {
        ExistingDatabase::Missing => return Ok(false),
        ExistingDatabase::AccessDenied(error) if args.run.dry_run => return Err(error.into()),
        ExistingDatabase::AccessDenied(_) => {}
        ExistingDatabase::LosesData(lost) if args.replace => {
            opened.findings.push(FileFinding::new(remarks::LOST_TABLES, &lost));
        }
        ExistingDatabase::LosesData(lost) => {
            let advice = if opened.is_dump {
                advice_to_add(name, &args.file)
            } else {
                "choose another name".to_owned()
            };
            bail!(
                "the database {name} exists, and a replacement would lose what the file lacks \
                 ({lost}): {advice}{UNCHANGED}"
            );
        }
        ExistingDatabase::Unreadable if args.replace => {
            let detail = format!("perhaps: {name} cannot be read");
            opened.findings.push(FileFinding::new(remarks::LOST_TABLES, &detail));
        }
        ExistingDatabase::Unreadable | ExistingDatabase::LosesNothing => ensure!(
            args.replace,
            "the database {name} {NAME_TAKEN}, or use --replace to give up all its present \
             rows{UNCHANGED}"
        ),
    }
    Ok(true)
}

/// Opens an SQLite file or a dump. Uses the path `copy` if a temporary file is needed.
fn open(args: &ImportArgs, copy: &Path, functions: Functions) -> Result<OpenedImport> {
    let ImportArgs { options, run, .. } = args;
    let input = InputFile::open(&args.file)?;
    let name = name_of(&args.file);
    ensure!(!input.is_empty(), "{name} is empty");
    let is_in_parts = run.commit_every.is_some() || run.resume > 0 || run.restart;
    ensure!(
        *options == options.for_database() && !is_in_parts,
        "the options for rows need --table NAME"
    );

    let is_dump = !input.is_database();
    let mut findings = Vec::new();

    // A file that SQLite can open by its path is read there, with its `-wal`.
    if let Some(path) = input.path_of_database() {
        if input.is_in_wal_mode() && may_have_wal_elsewhere(&path)? {
            findings.push(FileFinding::new(remarks::WAL, "if it has one under its other name"));
        }
        let wal = wal_of(&path)?;
        ensure!(
            input.is_in_wal_mode() || !has_content(&wal),
            "{name} is not in WAL mode, so {} is of another database, and SQLite would mix the \
             two: move that file away",
            wal.display()
        );
        drop(input);
        let source = SqliteSource::open(&path, &name, copy, functions)?;
        return Ok(OpenedImport { source, is_dump, findings });
    }

    if is_dump {
        ensure!(
            [args.format.unwrap_or(input.format()), input.format_of_content()]
                .contains(&FileFormat::Sql),
            "{name} is neither an SQLite database nor a dump of one: for CSV or JSON, use --table \
             NAME (or is it encrypted?)"
        );
        findings.extend(input.encoding_conflict(options.encoding));
        let reading = dump::DumpContext {
            origin: dump::DumpOrigin::of(&input.start()),
            options,
            script_command: script_command(args.database.as_str(), &args.file),
        };
        let mut text =
            quire_base::text::Reader::with_encoding(input.into_stream(), options.encoding);
        let loaded = dump::load(&mut text, copy, &reading, functions);
        findings.extend(loaded.map_err(|error| rows::refusal(&name, &error))?);
    } else {
        if input.is_in_wal_mode() {
            findings.push(FileFinding::new(remarks::WAL, "if it has one"));
        } else {
            findings.push(FileFinding::new(remarks::JOURNAL, "if it has one"));
        }
        let copied = std::io::copy(&mut input.into_stream(), &mut std::fs::File::create(copy)?);
        copied.with_context(|| name.clone())?;
    }
    let source = SqliteSource::open(copy, &name, &copy.with_extension("2"), functions)?;
    Ok(OpenedImport { source, is_dump, findings })
}

/// SQLite names the `-wal` after the path by which a program has opened the file.
fn may_have_wal_elsewhere(path: &Path) -> Result<bool> {
    let has_other_name = path.metadata()?.nlink() > 1 || has_content(&beside(path, "-wal"));
    Ok(has_other_name && !has_content(&wal_of(path)?))
}

/// Returns the `-wal` file that SQLite reads. That of a symbolic link is beside its target.
fn wal_of(path: &Path) -> Result<PathBuf> {
    Ok(beside(&path.canonicalize()?, "-wal"))
}

fn has_content(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.len() > 0)
}
