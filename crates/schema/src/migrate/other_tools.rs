//! Reads the tables in which other tools record their migrations.
//!
//! Most tools let a project rename the table, so a table is recognised by its columns.
//!
//! *Invariant*: this module only reads.

use std::collections::BTreeMap;

use super::proof::Evidence;
use crate::database::Tx;
use crate::database::query::rows;
use crate::error::{Context, Error};
use quire_client::params;
use quire_client::sql::lexer;

/// What a row says about the versions that it names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RowOutcome {
    Applied,
    /// This version and all before it are applied.
    AppliedUpTo,
    /// The migration has failed or was interrupted, so a part of it may be in the database.
    Failed,
    /// A repeatable file of Flyway is applied. The version is its name.
    AppliedRepeatable,
    /// `flyway repair` has deleted the version, because its file was missing. That undoes no SQL.
    Deleted,
}

pub(super) struct Row {
    /// A number or a file's name. For drizzle, the time at which the file was created.
    pub(super) version: String,
    pub(super) outcome: RowOutcome,
    /// The tool's checksum of the file, where we need it.
    pub(super) checksum: String,
    /// Seconds since 1970, if the tool stores a time and no checksum.
    pub(super) applied_at: Option<i64>,
}

/// How a history names a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HistoryKey {
    Version,
    /// By a checksum, and by the time in drizzle's journal.
    Drizzle,
    /// By a name. The table may be no history at all, but the application's own.
    Guess,
}

pub(super) struct ToolHistory {
    pub(super) tool: &'static str,
    pub(super) table: String,
    pub(super) key: HistoryKey,
    pub(super) evidence: Evidence,
    /// Rows that are not rolled back, from the oldest version to the newest.
    pub(super) rows: Vec<Row>,
}

/// What a table must be called, where its columns alone are too common.
enum TablePattern {
    Any,
    Contains(&'static str),
    Is(&'static str),
}

impl TablePattern {
    fn fits(&self, table: &str) -> bool {
        match self {
            TablePattern::Any => true,
            TablePattern::Contains(part) => table.to_ascii_lowercase().contains(part),
            TablePattern::Is(name) => table.eq_ignore_ascii_case(name),
        }
    }
}

struct HistoryLayout {
    tool: &'static str,
    name: TablePattern,
    columns: &'static str,
    key: HistoryKey,
    evidence: Evidence,
    /// Returns version, outcome and checksum, from the table `{}`.
    query: &'static str,
}

/// The first layout that matches a table is used.
const SHAPES: [HistoryLayout; 17] = [
    HistoryLayout {
        tool: "quire migrate",
        name: TablePattern::Contains("quire_migrations"),
        columns: "file digest format",
        key: HistoryKey::Version,
        evidence: Evidence::Quire,
        query: "SELECT file, 'applied', digest FROM {} WHERE '/' || file NOT GLOB '*/R__*' \
                ORDER BY rowid",
    },
    HistoryLayout { tool: "micrate", name: TablePattern::Contains("micrate"), ..GOOSE },
    GOOSE,
    // The one row is the present version. It is dirty from the start of a file to its end.
    HistoryLayout {
        tool: "golang-migrate",
        name: TablePattern::Contains("migrat"),
        columns: "version dirty",
        key: HistoryKey::Version,
        evidence: Evidence::Nothing,
        query: "SELECT version, iif(dirty IN (0, 'false', 'f'), 'up to', 'failed'), '' FROM {} \
                ORDER BY version",
    },
    // A later row of the type UNDO reverts a version, and BASELINE covers all files up to its
    // version. A repeatable file has no version.
    HistoryLayout {
        tool: "Flyway",
        name: TablePattern::Any,
        columns: "installed_rank version type script checksum success",
        key: HistoryKey::Version,
        evidence: Evidence::Flyway,
        query: "SELECT coalesce(version, script), \
                CASE WHEN type = 'DELETE' THEN 'forgotten' \
                WHEN success IN (0, 'false') THEN 'failed' \
                WHEN version IS NULL THEN 'repeated' \
                WHEN type LIKE '%BASELINE' THEN 'up to' ELSE 'applied' END, checksum FROM {} \
                WHERE installed_rank IN \
                (SELECT max(installed_rank) FROM {} GROUP BY coalesce(version, script)) \
                AND type <> 'SCHEMA' \
                AND (type NOT LIKE 'UNDO%' OR success IN (0, 'false')) ORDER BY installed_rank",
    },
    HistoryLayout {
        tool: "sqlx",
        name: TablePattern::Any,
        columns: "version description installed_on success checksum",
        key: HistoryKey::Version,
        evidence: Evidence::Sqlx,
        query: "SELECT version, iif(success IN (0, 'false'), 'failed', 'applied'), \
                lower(hex(checksum)) FROM {} ORDER BY version",
    },
    HistoryLayout {
        tool: "Diesel",
        name: TablePattern::Contains("migrat"),
        columns: "version run_on",
        key: HistoryKey::Version,
        evidence: Evidence::Nothing,
        query: "SELECT version, 'applied', '' FROM {} ORDER BY version",
    },
    // `prisma migrate resolve` marks a failed row as rolled back, and may add a finished one.
    HistoryLayout {
        tool: "Prisma",
        name: TablePattern::Any,
        columns: "migration_name finished_at rolled_back_at checksum",
        key: HistoryKey::Version,
        evidence: Evidence::Prisma,
        query: "SELECT migration_name, iif(finished_at IS NULL, 'failed', 'applied'), checksum \
                FROM {} WHERE rolled_back_at IS NULL ORDER BY migration_name",
    },
    // A project's own script may keep that table without the checksums.
    HistoryLayout {
        tool: "Prisma",
        name: TablePattern::Any,
        columns: "migration_name finished_at rolled_back_at",
        key: HistoryKey::Version,
        evidence: Evidence::Name,
        query: "SELECT migration_name, iif(finished_at IS NULL, 'failed', 'applied'), '' FROM {} \
                WHERE rolled_back_at IS NULL ORDER BY migration_name",
    },
    HistoryLayout {
        tool: "drizzle",
        name: TablePattern::Contains("migrat"),
        columns: "id hash created_at",
        key: HistoryKey::Drizzle,
        evidence: Evidence::Drizzle,
        query: "SELECT created_at, 'applied', hash FROM {} ORDER BY created_at",
    },
    HistoryLayout {
        tool: "sql-migrate",
        name: TablePattern::Contains("gorp_migrations"),
        columns: "id applied_at",
        key: HistoryKey::Version,
        evidence: Evidence::Name,
        query: "SELECT id, 'applied', '' FROM {} ORDER BY CAST(id AS INTEGER), id",
    },
    // The type 1 is a baseline, and 4 marks a file that the user has completed by hand.
    HistoryLayout {
        tool: "Atlas",
        name: TablePattern::Any,
        columns: "version type applied total operator_version",
        key: HistoryKey::Version,
        evidence: Evidence::Nothing,
        query: "SELECT version, CASE WHEN type = 1 THEN 'up to' \
                WHEN applied < total AND NOT type & 4 THEN 'failed' ELSE 'applied' END, '' FROM {} \
                WHERE version NOT GLOB '.*' ORDER BY CAST(version AS INTEGER), version",
    },
    // A row is one changeset, with the path of its changelog. That need not be a file of SQL.
    HistoryLayout {
        tool: "Liquibase",
        name: TablePattern::Any,
        columns: "id author filename orderexecuted",
        key: HistoryKey::Guess,
        evidence: Evidence::Liquibase,
        query: "SELECT filename, 'applied', group_concat(author || ':' || id, char(10)) FROM {} \
                GROUP BY filename ORDER BY min(orderexecuted)",
    },
    // Rails and many programs of their own have this table too. Under another name, such a column
    // often counts the migrations of a library.
    HistoryLayout {
        tool: "dbmate",
        name: TablePattern::Is("schema_migrations"),
        columns: "version",
        key: HistoryKey::Version,
        evidence: Evidence::Nothing,
        query: "SELECT version, 'applied', '' FROM {} ORDER BY CAST(version AS INTEGER), version",
    },
    // These may be large tables of the application, with any values. So only some rows are read.
    HistoryLayout {
        tool: "another tool",
        name: TablePattern::Contains("migrat"),
        columns: "name",
        key: HistoryKey::Guess,
        evidence: Evidence::Nothing,
        query: "SELECT name, 'applied', '' FROM (SELECT name FROM {} LIMIT 10000) \
                WHERE typeof(name) = 'text' ORDER BY CAST(name AS INTEGER), name",
    },
    HistoryLayout {
        tool: "another tool",
        name: TablePattern::Contains("migrations"),
        columns: "version",
        key: HistoryKey::Guess,
        evidence: Evidence::Nothing,
        query: "SELECT version, 'applied', '' FROM (SELECT version FROM {} LIMIT 10000) \
                WHERE typeof(version) = 'text' AND version GLOB '*[A-Za-z]*' \
                ORDER BY CAST(version AS INTEGER), version",
    },
    HistoryLayout {
        tool: "another tool",
        name: TablePattern::Contains("migrat"),
        columns: "id",
        key: HistoryKey::Guess,
        evidence: Evidence::Nothing,
        query: "SELECT id, 'applied', '' FROM (SELECT id FROM {} LIMIT 10000) \
                WHERE typeof(id) = 'text' ORDER BY CAST(id AS INTEGER), id",
    },
];

/// The newest row of a version counts: older releases record a rollback as one more row. Version 0
/// only marks the table's creation.
const GOOSE: HistoryLayout = HistoryLayout {
    tool: "goose",
    name: TablePattern::Any,
    columns: "id version_id is_applied",
    key: HistoryKey::Version,
    evidence: Evidence::Nothing,
    query: "SELECT version_id, 'applied', '' FROM {} \
            WHERE id IN (SELECT max(id) FROM {} GROUP BY version_id) \
            AND is_applied NOT IN (0, 'false', 'f') AND version_id <> 0 ORDER BY version_id",
};

/// The columns with a version and its time, in the tables of goose, Diesel and Atlas.
const TIMES: [[&str; 2]; 3] =
    [["version_id", "tstamp"], ["version", "run_on"], ["version", "executed_at"]];

/// A history has at most this many rows, so a large table of the application is not read whole.
const ROWS_MAX: usize = 100_000;

/// Returns each history in the database, also an empty one.
pub(super) async fn read(tx: &mut dyn Tx) -> Result<Vec<ToolHistory>, Error> {
    // The columns of a virtual table cannot be read without its module.
    let sql = "SELECT t.name, lower(c.name) FROM (SELECT name FROM sqlite_master \
               WHERE type = 'table' AND rootpage > 0 AND name NOT GLOB '_quire_*' LIMIT -1) t, \
               pragma_table_info(t.name) c";
    let mut tables: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (table, column) in rows::<(String, String)>(tx, sql, params![]).await? {
        tables.entry(table).or_default().push(column);
    }

    let mut histories = Vec::new();
    for (table, columns) in tables {
        let fits = |shape: &&HistoryLayout| {
            shape.name.fits(&table)
                && shape.columns.split(' ').all(|wanted| columns.iter().any(|it| it == wanted))
        };
        let Some(shape) = SHAPES.iter().find(fits) else { continue };
        let mut rows = read_rows(tx, shape, &table).await.within(format!("the table {table:?}"))?;
        if let Some(times) =
            TIMES.iter().find(|it| it.iter().all(|name| columns.iter().any(|it| it == name)))
        {
            let times = read_times(tx, times, &table).await?;
            for row in &mut rows {
                row.applied_at = times.get(&row.version).copied().flatten();
            }
        }
        histories.push(ToolHistory {
            tool: shape.tool,
            table,
            key: shape.key,
            evidence: shape.evidence,
            rows,
        });
    }
    Ok(histories)
}

async fn read_rows(tx: &mut dyn Tx, shape: &HistoryLayout, table: &str) -> Result<Vec<Row>, Error> {
    // The tools store numbers as integers, texts or blobs.
    let sql = format!(
        "WITH quire_history(version, outcome, checksum) AS ({} LIMIT {ROWS_MAX}) \
         SELECT coalesce(CAST(version AS TEXT), ''), outcome, coalesce(CAST(checksum AS TEXT), '') \
         FROM quire_history",
        shape.query.replace("{}", &lexer::quoted(table))
    );
    let stored: Vec<(String, String, String)> = rows(tx, &sql, params![]).await?;

    let row = |(version, outcome, checksum): (String, String, String)| {
        let outcome = match outcome.as_str() {
            "applied" => RowOutcome::Applied,
            "up to" => RowOutcome::AppliedUpTo,
            "repeated" => RowOutcome::AppliedRepeatable,
            "forgotten" => RowOutcome::Deleted,
            _ => RowOutcome::Failed,
        };
        Row { version, outcome, checksum, applied_at: None }
    };
    Ok(stored.into_iter().map(row).collect())
}

async fn read_times(
    tx: &mut dyn Tx,
    [version, time]: &[&str; 2],
    table: &str,
) -> Result<BTreeMap<String, Option<i64>>, Error> {
    let sql = format!(
        "SELECT coalesce(CAST({version} AS TEXT), ''), max(CAST(strftime('%s', {time}) AS INTEGER)) \
         FROM {} GROUP BY 1 LIMIT {ROWS_MAX}",
        lexer::quoted(table)
    );
    Ok(rows(tx, &sql, params![]).await?.into_iter().collect())
}
