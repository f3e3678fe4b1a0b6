//! libSQL's `CREATE INDEX i ON t(libsql_vector_idx(c))`, stored as an ordinary partial index.
//!
//! The index holds the definition for `vector_top_k`. Its WHERE is never true, and fails for a
//! vector of the wrong length. `docs/format.md` has the stored form.
//!
//! *Invariant*: the index is empty, and adds only functions that plain SQLite has.

use quire_client::sql::lexer::{is_any, offset, tokens, unquote};
use rusqlite::{Connection, Error, Result, ffi};

/// Start of the string with which a stored index ends. The number is that of the format.
const MARK: &str = "'libsql_vector_idx 1 ";

/// Options of libSQL that only tune its approximate search.
const TUNING: &[&str] =
    &["type", "compress_neighbors", "alpha", "search_l", "insert_l", "max_neighbors"];

/// What a stored index says about its search.
pub struct VectorIndexDefinition<'a> {
    /// `cos` or `l2`, as in the names of the functions for distances.
    pub metric: &'a str,
    /// The expression that selects the index's rows.
    pub condition: &'a str,
}

impl VectorIndexDefinition<'_> {
    /// Reads a statement from `sqlite_schema`. Returns `None` unless it is a vector index.
    pub fn of_stored(sql: &str) -> Option<VectorIndexDefinition<'_>> {
        let metric = tokens(sql).last()?.strip_prefix(MARK)?.strip_suffix('\'')?;
        if !matches!(metric, "cos" | "l2") {
            return None;
        }
        let mut rest = tokens(sql).skip_while(|token| !is_any(token, &["WHERE"]));
        let open = rest.find(|token| *token == "(")?;
        let close = unmatched_close(rest)?;
        Some(VectorIndexDefinition { metric, condition: span(sql, open, close) })
    }
}

/// A CREATE INDEX in libSQL's syntax. Names keep their quotes.
pub struct CreateIndex<'a> {
    /// The statement up to and with the table's name.
    head: &'a str,
    schema: Option<&'a str>,
    table: &'a str,
    column: &'a str,
    metric: Result<&'static str, &'a str>,
    condition: &'a str,
}

impl CreateIndex<'_> {
    /// Returns `None` for any other statement, and for one with wrong syntax.
    pub fn parse(sql: &str) -> Option<CreateIndex<'_>> {
        // The longest head is CREATE UNIQUE INDEX IF NOT EXISTS schema . name ON table.
        const HEAD_TOKENS_MAX: usize = 11;

        let mut rest = tokens(sql).skip_while(|token| *token == ";");
        let create = rest.next().filter(|token| is_any(token, &["CREATE"]))?;
        let head: Vec<&str> =
            rest.by_ref().take(HEAD_TOKENS_MAX).take_while(|token| *token != "(").collect();
        let (schema, table) = match head[..] {
            [kind, ..] if !is_any(kind, &["INDEX", "UNIQUE"]) => return None,
            [.., schema, ".", _name, _on, table] => (Some(schema), table),
            [.., _name, _on, table] => (None, table),
            _ => return None,
        };
        if !is_any(&unquote(rest.next()?), &["libsql_vector_idx"]) || rest.next()? != "(" {
            return None;
        }

        let column = rest.next().filter(|token| !token.starts_with('\''))?;
        let mut metric = Ok("cos");
        loop {
            let option = match rest.next()? {
                "," => rest.next()?,
                ")" => break,
                _ => return None,
            };
            metric = metric.and_then(|before| metric_after(option, before).ok_or(option));
        }

        let close = rest.find(|token| !is_any(token, &["ASC", "DESC"]));
        let tail = &sql[offset(sql, close.filter(|token| *token == ")")?) + 1..];
        let (head, condition) = (span(sql, create, table), condition_in(tail)?);
        Some(CreateIndex { head, schema, table, column, metric, condition })
    }

    /// Returns the statement that SQLite runs instead.
    ///
    /// # Errors
    ///
    /// An option is unknown, or the column is missing or has no vector type.
    pub fn for_sqlite(&self, connection: &Connection) -> Result<String> {
        let CreateIndex { head, column, condition, .. } = self;
        let metric = self.metric.map_err(|option| {
            refused(&format!("invalid parameter {option}: a metric is cosine or l2"))
        })?;
        let declared = self.column_type(connection)?;
        let Some(VectorShape { dimensions, bits, bytes }) = VectorShape::of(&declared) else {
            return Err(refused(&format!("the column {column} needs a type such as F32_BLOB(3)")));
        };

        let found = format!(
            "CASE typeof({column}) \
             WHEN 'text' THEN length({column}) - length(replace({column}, ',', '')) + 1 \
             ELSE {dimensions} + (length({column}) - {bytes}) * 8 / {bits} END"
        );
        // Only a trigger can RAISE, but the error for a wrong JSON path quotes that path. Programs
        // such as Mastra look for these words of libSQL.
        let fail = format!(
            "json_extract('0', 'vector index(insert): dimensions are different: ' \
             || {found} || ' != {dimensions}')"
        );
        Ok(format!(
            "{head}({column}) WHERE CASE WHEN ({condition}) AND {found} <> {dimensions} \
             THEN {fail} END = {MARK}{metric}'"
        ))
    }

    /// Reads SQLite's cached schema. A query would start the snapshot of the client's transaction.
    fn column_type(&self, connection: &Connection) -> Result<String> {
        let schema = self.schema.map(unquote);
        let (table, column) = (unquote(self.table), unquote(self.column));
        let (declared, ..) =
            connection.column_metadata(schema.as_deref(), table.as_str(), column.as_str())?;
        Ok(declared.map(|name| name.to_string_lossy().into_owned()).unwrap_or_default())
    }
}

/// Returns the statement to run instead of `sql`, if that creates a vector index.
///
/// # Errors
///
/// Those of [`CreateIndex::for_sqlite`].
pub fn replacement(connection: &Connection, sql: &str) -> Result<Option<String>> {
    CreateIndex::parse(sql).map(|index| index.for_sqlite(connection)).transpose()
}

/// The size of the vectors in a column.
struct VectorShape {
    dimensions: u64,
    /// Bits of one element.
    bits: u64,
    /// Bytes of the whole blob, with padding and trailer.
    bytes: u64,
}

impl VectorShape {
    /// Reads a column's type, such as `F32_BLOB(3)`.
    fn of(declared: &str) -> Option<VectorShape> {
        let (name, rest) = declared.split_once('(')?;
        let dimensions: std::num::NonZeroU32 = rest.strip_suffix(')')?.trim().parse().ok()?;
        let dimensions = u64::from(dimensions.get());
        let (bits, bytes) = match name.trim().to_ascii_uppercase().as_str() {
            "F32_BLOB" | "FLOAT32" => (32, 4 * dimensions),
            "F64_BLOB" | "FLOAT64" => (64, 8 * dimensions + 1),
            "F16_BLOB" | "FLOAT16" | "FB16_BLOB" | "FLOATB16" => (16, 2 * dimensions + 1),
            "F8_BLOB" | "FLOAT8" => (8, dimensions.next_multiple_of(4) + 11),
            "F1BIT_BLOB" | "FLOAT1BIT" => (1, (dimensions.div_ceil(8) | 1) + 2),
            _ => return None,
        };
        Some(VectorShape { dimensions, bits, bytes })
    }
}

/// Returns the index's metric after one more option, or `None` if libSQL has no such option.
fn metric_after(option: &str, before: &'static str) -> Option<&'static str> {
    match unquote(option).to_ascii_lowercase().split_once('=')? {
        ("metric", "cosine" | "cos") => Some("cos"),
        ("metric", "l2") => Some("l2"),
        (name, _) => TUNING.contains(&name).then_some(before),
    }
}

/// Returns the expression of the WHERE in `tail`, which follows an index's columns.
fn condition_in(tail: &str) -> Option<&str> {
    let has_more = tokens(tail).skip_while(|token| *token != ";").any(|token| token != ";");
    if has_more || unmatched_close(tokens(tail)).is_some() {
        return None;
    }
    let mut rest = tokens(tail).take_while(|token| *token != ";");
    let Some(keyword) = rest.next() else { return Some("1") };
    let first = rest.next().filter(|_| is_any(keyword, &["WHERE"]))?;
    Some(span(tail, first, rest.last().unwrap_or(first)))
}

/// Returns the first closing parenthesis that `tokens` has not opened.
fn unmatched_close<'a>(mut tokens: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let mut depth = 0;
    tokens.find(|token| {
        depth += i64::from(*token == "(") - i64::from(*token == ")");
        depth < 0
    })
}

/// Returns `sql` from its token `first` to its token `last`.
fn span<'a>(sql: &'a str, first: &str, last: &str) -> &'a str {
    &sql[offset(sql, first)..offset(sql, last) + last.len()]
}

fn refused(why: &str) -> Error {
    Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_ERROR), Some(format!("vector index: {why}")))
}
