//! The definitions of the columns that an import makes, reads and changes.
//!
//! A comment after the type records how the file formatted the values, or that there were none.
//! SQLite stores it in the schema, so it survives renames, dumps and backups.
//!
//! ```sql
//! CREATE TABLE t("fee" /* no values yet */, "price" REAL /* imported from {"unit":"$"} */)
//! ```
//!
//! *Invariant*: a change of a type loses no stored value. It is to TEXT, or the column is empty.

use std::ops::Range;

use anyhow::{Context as _, Result, ensure};

use quire_base::sql::lexer::{self, quoted};
use quire_client::{Session, params};
use quire_schema::alter_column;

use super::table::ClusterTable;
use crate::data::files::column::{Column, ColumnKind, Spelling};

const NO_VALUES: &str = "/* no values yet */";
const IMPORTED_FROM: &str = "/* imported from ";

/// Returns the list of columns for CREATE TABLE.
pub(super) fn list(columns: &[Column]) -> String {
    let define = |it: &Column| format!("{}{}{}", quoted(&it.name), declared(it), comment(it));
    columns.iter().map(define).collect::<Vec<_>>().join(", ")
}

fn declared(column: &Column) -> String {
    if column.declared.is_empty() { String::new() } else { format!(" {}", column.declared) }
}

fn comment(column: &Column) -> String {
    if column.is_type_pending {
        return format!(" {NO_VALUES}");
    }
    if column.spelling == Spelling::default() {
        return String::new();
    }
    let json = serde_json::json!(column.spelling).to_string().replace("*/", "*\\/");
    format!(" {IMPORTED_FROM}{json} */")
}

/// The position of a column's definition in its CREATE TABLE.
struct DefinitionSpan {
    name: String,
    /// From the end of the name to the end of the last token.
    rest: Range<usize>,
    /// The comment of an import, if it directly follows.
    comment: Range<usize>,
}

fn definitions(create: &str) -> impl Iterator<Item = DefinitionSpan> {
    alter_column::definitions(create).into_iter().filter_map(|text| {
        let name = lexer::tokens(text).next()?;
        let start = lexer::offset(create, text);
        let end = start + text.len();
        let next = lexer::with_comments(&create[end..]).next();
        let own = next.filter(|it| *it == NO_VALUES || it.starts_with(IMPORTED_FROM));
        let comment_end = own.map_or(end, |it| lexer::offset(create, it) + it.len());
        Some(DefinitionSpan {
            name: lexer::unquote(name),
            rest: start + name.len()..end,
            comment: end..comment_end,
        })
    })
}

/// Adds to the columns of an ordinary table what its CREATE TABLE says about them.
pub(super) fn read(create: &str, columns: &mut [Column]) {
    let mut rest = columns.iter_mut().peekable();
    for definition in definitions(create) {
        // Generated columns are not among `columns`.
        let Some(column) = rest.next_if(|column| column.name == definition.name) else { continue };
        column.is_retypable &=
            create[definition.rest].trim().eq_ignore_ascii_case(&column.declared);

        let comment = create[definition.comment].trim();
        column.is_type_pending =
            comment == NO_VALUES && column.declared.is_empty() && column.is_retypable;
        let json = comment.strip_prefix(IMPORTED_FROM).and_then(|rest| rest.strip_suffix("*/"));
        column.spelling = json.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default();
    }
}

/// Rebuilds the table in the open transaction, if `columns` have other types or comments.
pub(super) async fn change(
    session: &mut Session,
    table: &ClusterTable,
    columns: &[Column],
) -> Result<()> {
    let Some(create) = &table.create else { return Ok(()) };
    let mut changed = create.clone();
    let all: Vec<DefinitionSpan> = definitions(create).collect();
    for definition in all.iter().rev() {
        let is_meant = |column: &&Column| column.name == definition.name;
        let Some(old) = table.columns.iter().find(is_meant) else { continue };
        let Some(new) = columns.iter().find(is_meant) else { continue };
        if new.declared == old.declared {
            if new.spelling.unit.is_some() && old.spelling.unit.is_none() {
                changed.replace_range(definition.comment.clone(), &comment(new));
            }
        } else if may_retype(session, table, old, new).await? {
            let whole = definition.rest.start..definition.comment.end;
            changed.replace_range(whole, &(declared(new) + &comment(new)));
        }
    }
    if changed == *create {
        return Ok(());
    }
    rebuild(session, table, &changed)
        .await
        .context("cannot record the type or the unit of a column")
}

async fn may_retype(
    session: &mut Session,
    table: &ClusterTable,
    old: &Column,
    new: &Column,
) -> Result<bool> {
    if new.kind == ColumnKind::Text && !old.is_type_pending {
        return Ok(true);
    }
    let any =
        format!("SELECT 1 FROM {} WHERE {} NOT NULL LIMIT 1", table.quoted, quoted(&old.name));
    let is_empty = session.query(&any, params![]).await?.rows.is_empty();

    // If another program has filled the column meanwhile, it stays without a type.
    ensure!(
        is_empty || old.is_type_pending,
        "the {} column {} has values, so --type and --booleans can change it only to TEXT: export \
         the table, and import it into a new one",
        old.declared,
        old.name
    );
    Ok(is_empty)
}

async fn rebuild(session: &mut Session, table: &ClusterTable, create: &str) -> Result<()> {
    let described: Vec<String> =
        session.query_as(alter_column::DESCRIBE, params![&*table.name]).await?;
    let described =
        alter_column::TableSchema::parse(&table.name, described.first().map(String::as_str))?;
    ensure!(Some(&described.create) == table.create.as_ref(), "the table has changed meanwhile");

    // With foreign keys on, dropping the old table would delete the rows that refer to it.
    let has_keys = session.query_as::<bool>("PRAGMA foreign_keys", params![]).await? == [true];
    session.execute("PRAGMA foreign_keys = OFF", params![]).await?;
    let rebuilt = async {
        let are_on = session.query_as::<bool>("PRAGMA foreign_keys", params![]).await? == [true];
        ensure!(!are_on, "the leader cannot turn foreign keys off");
        for sql in described.rebuild(create.to_owned())? {
            session.execute(&sql, params![]).await?;
        }
        Ok(())
    }
    .await;
    if has_keys {
        let restored = session.execute("PRAGMA foreign_keys = ON", params![]).await;
        return rebuilt.and(restored.map(drop).map_err(anyhow::Error::from));
    }
    rebuilt
}
