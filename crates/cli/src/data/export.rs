//! `quire export`: writes a database as SQL, or rows as CSV, TSV or JSON.
//!
//! *Invariant*: all rows are of one version of the database. A file appears whole or not at all.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;

use crate::data::database::ClusterArgs;
use crate::process::unless_interrupted;
use quire_base::sql::{self, lexer::quoted};
use quire_client::{RowStream, Session, params};
use quire_disk::directory_of;

use super::import::table::ClusterTable;
use super::sql_dump::{self, DumpSelection};
use crate::data::files::column::Column;
use crate::data::files::input::FileFormat;
use crate::data::files::{csv, json};

#[derive(Clone, Debug, Args)]
pub struct ExportArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Write only this table or view
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    /// Write the rows of this SELECT
    #[arg(long, value_name = "SQL", conflicts_with = "table")]
    query: Option<String>,
    /// Format [default: by the name of the file, else sql for a database and csv for rows]
    #[arg(long)]
    format: Option<FileFormat>,
    /// CSV: put no ' before a text that a spreadsheet would take for a formula; read such a file
    /// with `quire import --exact`
    #[arg(long)]
    exact: bool,
    /// Replace the file if it exists
    #[arg(long)]
    replace: bool,
    /// Name of the database
    database: String,
    /// File to write, compressed if it ends in .gz or .zst [default: standard output]
    file: Option<PathBuf>,
}

pub(crate) async fn run(args: &ExportArgs) -> Result<()> {
    let file = args.file.as_deref().filter(|file| *file != "-");
    let format = match (args.format.or(file.and_then(FileFormat::of_name)), file) {
        (Some(format), _) => format,
        (None, Some(file)) => {
            bail!(
                "{} does not end in .sql, .csv, .tsv, .json or .jsonl: use --format",
                file.display()
            )
        }
        (None, None) if args.table.is_none() && args.query.is_none() => FileFormat::Sql,
        (None, None) => FileFormat::Csv,
    };
    let client = args.cluster.client_no_create()?;
    let session = &mut client.database(&args.database).session();
    match file {
        Some(path) => unless_interrupted(to_file(args, format, session, path)).await,
        None => match write(args, format, session, &mut crate::output::escape::stdout()).await {
            // `quire export .. | head` is no error.
            Err(error)
                if error.downcast_ref().map(io::Error::kind) == Some(io::ErrorKind::BrokenPipe) =>
            {
                Ok(())
            }
            written => written,
        },
    }
}

async fn to_file(
    args: &ExportArgs,
    format: FileFormat,
    session: &mut Session,
    path: &Path,
) -> Result<()> {
    let (name, directory) = (path.display(), directory_of(path));
    if let Ok(metadata) = path.symlink_metadata() {
        ensure!(metadata.is_file(), "{name} is no ordinary file: write to standard output");
        ensure!(args.replace, "{name} exists: name another file, or use --replace");
    }

    let failed = || format!("cannot write {name}");
    let partial = crate::scratch::file_in(directory).with_context(failed)?;
    let mut file = partial.as_file();
    let is = |end: &str| path.extension().is_some_and(|it| it.eq_ignore_ascii_case(end));
    if is("gz") {
        let mut encoder = flate2::write::GzEncoder::new(file, flate2::Compression::default());
        write(args, format, session, &mut encoder).await?;
        encoder.finish().with_context(failed)?;
    } else if is("zst") {
        let mut encoder = zstd::Encoder::new(file, 0)?;
        encoder.include_checksum(true)?;
        write(args, format, session, &mut encoder).await?;
        encoder.finish().with_context(failed)?;
    } else {
        write(args, format, session, &mut file).await?;
    }

    file.sync_all().with_context(failed)?;
    let placed = if args.replace { partial.persist(path) } else { partial.persist_noclobber(path) };
    placed
        .map_err(io::Error::from)
        .and_then(|_| File::open(directory)?.sync_all())
        .with_context(failed)
}

async fn write(
    args: &ExportArgs,
    format: FileFormat,
    session: &mut Session,
    out: &mut dyn Write,
) -> Result<()> {
    let mut out = BufWriter::with_capacity(64 << 10, out);
    let mut table = None;
    if let Some(name) = &args.table {
        let found = table.insert(ClusterTable::look_up(session, name).await?);
        ensure!(!found.columns.is_empty(), "{} has no table {name}", args.database);
    }

    let query = match (format, &table, &args.query) {
        (FileFormat::Sql, _, None) => {
            let exactly = |it: &ClusterTable| it.name.chars().flat_map(|c| ['\\', c]).collect();
            let selection = DumpSelection {
                patterns: table.iter().map(exactly).collect(),
                ..DumpSelection::default()
            };
            sql_dump::write(session, &selection, &mut out).await?;
            return Ok(out.flush()?);
        }
        (FileFormat::Sql, ..) => bail!("--query needs a format for rows, such as csv or jsonl"),
        (_, None, None) => bail!("CSV and JSON hold one table: use --table or --query"),
        (_, None, Some(query)) => {
            let reads = sql::pieces(query).map(|piece| sql::is_read_only(piece.text));
            ensure!(reads.eq([true]), "--query takes one statement that only reads");
            if let Some((name, _)) = sql::parameter_list(query).first() {
                bail!("the parameter {name} would be NULL: write its value into --query");
            }
            query.clone()
        }
        (_, Some(table), _) => {
            // `+column` has no declared type, so the protocol converts no BOOLEAN or DATETIME.
            let list: Vec<String> =
                table.columns.iter().map(|it| format!("+{}", quoted(&it.name))).collect();
            format!("SELECT {} FROM {}", list.join(","), table.quoted)
        }
    };

    let mut rows = session.query_stream(&query, params![]).await?;
    // An untyped column may have a type in the importing table, so values are written for that
    // case.
    let with_type = |it: &Column| Column { is_type_pending: false, ..it.clone() };
    let columns = table.map(|table| table.columns.iter().map(with_type).collect());
    let columns: Vec<Column> = columns.unwrap_or_else(|| {
        let mut names = rows.columns().to_vec();
        crate::output::table::make_unique(&mut names);
        names.iter().map(|name| Column::new(name, "")).collect()
    });

    if format.is_json() {
        write_json(&mut rows, &columns, format, &mut out).await?;
    } else {
        let separator = if format == FileFormat::Tsv { b'\t' } else { b',' };
        write_csv(&mut rows, csv::Writer::new(&columns, separator, args.exact), &mut out).await?;
    }
    Ok(out.flush()?)
}

async fn write_json(
    rows: &mut RowStream<'_>,
    columns: &[Column],
    format: FileFormat,
    out: &mut impl Write,
) -> Result<()> {
    let writer = json::Writer::new(columns);
    let is_array = format == FileFormat::Json;
    let mut text = String::new();
    let mut before_object = "[\n";
    while let Some(batch) = rows.next_batch().await? {
        text.clear();
        for row in batch.iter() {
            if is_array {
                text.push_str(std::mem::replace(&mut before_object, ",\n"));
            }
            writer.write_row(&mut text, row);
            if !is_array {
                text.push('\n');
            }
        }
        out.write_all(text.as_bytes())?;
    }

    if is_array {
        let is_empty = before_object.starts_with('[');
        out.write_all(if is_empty { b"[\n]\n" } else { b"\n]\n" })?;
    }
    Ok(())
}

async fn write_csv(
    rows: &mut RowStream<'_>,
    mut writer: csv::Writer,
    out: &mut impl Write,
) -> Result<()> {
    let mut text = String::new();
    writer.write_header(&mut text);
    out.write_all(text.as_bytes())?;
    while let Some(batch) = rows.next_batch().await? {
        text.clear();
        for row in batch.iter() {
            writer.write_row(&mut text, row);
        }
        out.write_all(text.as_bytes())?;
    }

    out.flush()?;
    if writer.guarded > 0 {
        eprintln!(
            "note: texts that a spreadsheet would take for formulas got a ' ({}), which `quire \
             import` removes; --exact leaves it out",
            writer.guarded
        );
    }
    Ok(())
}
