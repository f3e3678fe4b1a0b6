//! Finds the values of a dump's INSERT that SQLite would change on storing them.
//!
//! Other databases have exact decimals, and types such as `ENUM` or `UUID` that keep a text.
//! SQLite makes a float or an integer of those values. MySQL's `0x41` is bytes, SQLite's a number.

use std::borrow::Cow;

use anyhow::Result;
use rusqlite::Connection;

use quire_base::sql::lexer::{self, is_any};
use quire_base::sql::{Piece, Verb};

use crate::data::files::column::{Column, ColumnKind};
use crate::data::files::remarks::{self, Remarks};
use crate::data::files::values::numbers::{self, Amount, Decimal, NumberStyle};

pub(super) struct Literals {
    is_mysql: bool,
    /// The last INSERT up to its VALUES, and the columns that it fills.
    head: String,
    columns: Vec<Column>,
    pub remarks: Remarks,
}

impl Literals {
    pub(super) fn new(is_mysql: bool) -> Literals {
        Literals { is_mysql, head: String::new(), columns: Vec::new(), remarks: Remarks::default() }
    }

    /// Notes the values that would change. Returns the statement with MySQL's bytes as blobs.
    pub(super) fn read<'a>(
        &mut self,
        sqlite: &Connection,
        piece: Piece<'a>,
    ) -> Result<Cow<'a, str>> {
        let text = piece.text;
        if Verb::of(text) != Verb::Insert {
            // The statement may alter a table, so the cached columns are dropped.
            self.head.clear();
            return Ok(text.into());
        }
        if !self.is_mysql && !may_have_conversion(text) {
            return Ok(text.into());
        }

        let mut tokens = lexer::tokens(text);
        let Some(word) = tokens.find(|token| is_any(token, &["VALUES"])) else {
            return Ok(text.into());
        };
        let head = &text[..lexer::offset(text, word)];
        if head != self.head {
            self.columns = columns_of(sqlite, head)?;
            head.clone_into(&mut self.head);
        }

        let mut rewritten = String::new();
        let mut copied = 0;
        let mut line = piece.line;
        let mut counted = 0;
        each_value(text, tokens, &mut |at, value| {
            let Some(column) = self.columns.get(at) else { return };
            let start = lexer::offset(text, value);
            if self.is_mysql
                && let Some(sql) = translate_bytes(value, column)
            {
                rewritten.push_str(&text[copied..start]);
                rewritten.push_str(&sql);
                copied = start + value.len();
                return;
            }
            if !may_be_converted(value.as_bytes()) {
                return;
            }
            line += text[counted..start].matches('\n').count();
            counted = start;

            let remark = match hexadecimal_digits(value) {
                None => loses_digits(value, column, self.is_mysql).then_some(remarks::LOST_DIGITS),
                Some(_) if column.kind == ColumnKind::Number || is_bit(column) => None,
                Some(_) => Some(remarks::HEX_NUMBER),
            };
            if let Some(remark) = remark {
                self.remarks.add(remark, line as u64, &format!("{value} in {}", column.name));
            }
        });
        Ok(if copied == 0 { text.into() } else { (rewritten + &text[copied..]).into() })
    }
}

/// A cheap filter that spares most statements the lexer. Strings can cause false positives.
fn may_have_conversion(statement: &str) -> bool {
    let bytes = statement.as_bytes();
    (1..bytes.len())
        .any(|at| matches!(bytes[at - 1], b',' | b'(') && may_be_converted(&bytes[at..]))
}

/// False when `text` begins with a value that each column stores unchanged: a word, a date, or a
/// short number without spare zeros.
fn may_be_converted(text: &[u8]) -> bool {
    let text = text.trim_ascii_start();
    let text = text.strip_prefix(b"'").or(text.strip_prefix(b"\"")).unwrap_or(text);
    let text = text.strip_prefix(b"-").unwrap_or(text);
    let length = text.iter().take_while(|byte| byte.is_ascii_digit() || **byte == b'.').count();
    let (digits, rest) = text.split_at(length);
    match (digits, rest.first()) {
        ([], next) => next == Some(&b'+'),
        (_, Some(b'e' | b'E' | b'x' | b'X')) | ([b'0', b'0'..=b'9', ..], _) => true,
        ([.., before, b'0'], _) if *before != b'.' && digits.contains(&b'.') => true,
        _ => length > f64::DIGITS as usize,
    }
}

/// Calls `visit` with the position and the text of each value in the rows after VALUES.
fn each_value<'a>(
    text: &'a str,
    tokens: impl Iterator<Item = &'a str>,
    visit: &mut dyn FnMut(usize, &'a str),
) {
    let mut depth = 0_usize;
    let mut position = 0;
    let mut start = None;
    let mut end = 0;
    for token in tokens {
        match (depth, token) {
            (0, "(") => {
                depth = 1;
                position = 0;
            }
            (0, ",") => {}
            (0, _) => return,
            (1, "," | ")") => {
                if let Some(start) = start.take() {
                    visit(position, &text[start..end]);
                }
                position += 1;
                depth = usize::from(token == ",");
            }
            _ => {
                depth = depth + usize::from(token == "(") - usize::from(token == ")");
                let offset = lexer::offset(text, token);
                start.get_or_insert(offset);
                end = offset + token.len();
            }
        }
    }
}

/// Returns the columns that `INSERT INTO t(a, b)` fills. If it has none, SQLite will refuse it.
fn columns_of(sqlite: &Connection, head: &str) -> Result<Vec<Column>> {
    // Outside of a STRICT table, ANY is an unknown type: SQLite turns '007' into 7.
    const COLUMNS: &str = "SELECT name, iif(upper(type) = 'ANY'
        AND NOT (SELECT strict FROM pragma_table_list(?1)), 'UNKNOWN', type)
        FROM pragma_table_info(?1)";
    let tokens: Vec<&str> = lexer::tokens(head).collect();
    let (before, list) =
        tokens.split_at(tokens.iter().position(|token| *token == "(").unwrap_or(tokens.len()));
    let before = before.iter().take_while(|token| !is_any(token, &["AS"]));
    let table = before.last().map(|token| lexer::unquote(token));

    let mut query = sqlite.prepare(COLUMNS)?;
    let all = query.query_map([table], |row| {
        Ok(Column::new(&row.get::<_, String>(0)?, &row.get::<_, String>(1)?))
    })?;
    let all = all.collect::<rusqlite::Result<Vec<Column>>>()?;
    if list.is_empty() {
        return Ok(all);
    }

    let find = |token: &&str| {
        let name = lexer::unquote(token);
        let found = all.iter().find(|column| column.name.eq_ignore_ascii_case(&name));
        found.cloned().unwrap_or_else(|| Column::new(&name, "INTEGER"))
    };
    Ok(list.iter().filter(|token| !["(", ",", ")"].contains(token)).map(find).collect())
}

fn hexadecimal_digits(value: &str) -> Option<&str> {
    let digits = value.strip_prefix("0x").or(value.strip_prefix("0X"))?;
    (!digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(digits)
}

/// True for MySQL's BIT, whose numbers are dumped like bytes.
fn is_bit(column: &Column) -> bool {
    lexer::tokens(&column.declared).next().is_some_and(|word| is_any(word, &["BIT"]))
}

/// Translates a MySQL literal of bytes or bits to SQLite. Returns `None` if it needs no change.
fn translate_bytes(value: &str, column: &Column) -> Option<String> {
    if let Some(digits) = hexadecimal_digits(value) {
        return (column.kind != ColumnKind::Number && !is_bit(column))
            .then(|| bytes(digits, column));
    }

    let first_word = lexer::tokens(&column.declared).next()?;
    if column.kind == ColumnKind::Blob || is_any(first_word, &["BINARY", "VARBINARY"]) {
        return Some(bytes(&digits_of_string(value)?, column));
    }
    // Some programs write one bit as a digit.
    let has_bits = is_bit(column) && !matches!(value.trim_matches(['\'', '"']), "" | "0" | "1");
    if has_bits { Some(format!("0x{}", digits_of_string(value)?)) } else { None }
}

/// Returns the bytes of a string as hexadecimal digits. A string with a NUL arrives as a CAST.
fn digits_of_string(value: &str) -> Option<String> {
    if let Some(cast) = value.strip_prefix("(CAST(x'") {
        return cast.strip_suffix("' AS TEXT))").map(str::to_owned);
    }
    let is_string = value.starts_with(['\'', '"']) && lexer::tokens(value).count() == 1;
    is_string.then(|| hex::encode(lexer::unquote(value)))
}

/// Returns the SQL of SQLite for MySQL's `0x..`.
fn bytes(digits: &str, column: &Column) -> String {
    let zero = if digits.len().is_multiple_of(2) { "" } else { "0" };
    if column.kind == ColumnKind::Text {
        format!("CAST(x'{zero}{digits}' AS TEXT)")
    } else {
        format!("x'{zero}{digits}'")
    }
}

fn loses_digits(value: &str, column: &Column, is_mysql: bool) -> bool {
    let is_string = value.starts_with(['\'', '"']);
    let text = value.trim_matches(['\'', '"']);
    let is_converted =
        !is_string || matches!(column.kind, ColumnKind::Number | ColumnKind::OtherNumeric);
    let number = numbers::parse(text, Decimal::Point).filter(|_| text.parse::<f64>().is_ok());
    let Some(number) = number.filter(|_| is_converted) else { return false };

    let is_padded = number.fraction.len() > 1 && number.fraction.ends_with('0');
    match number.amount {
        Amount::Float(float) if number.style == NumberStyle::Code => {
            is_mysql || !is_printed_float(text, float)
        }
        _ if number.style == NumberStyle::Code => true,
        // Another database keeps the text in a type such as UUID or ENUM.
        _ if is_string && column.kind == ColumnKind::OtherNumeric => {
            number.style == NumberStyle::Ambiguous || is_padded
        }
        // SQLite reads a number first, and then writes its own text for it.
        Amount::Float(_) if column.kind == ColumnKind::Text => {
            is_padded || text.contains(['e', 'E'])
        }
        // An exact decimal may have many places.
        Amount::Float(float) if column.declared.contains('(') => {
            let digits = |text: &str| numbers::significant(text).trim_end_matches('0').to_owned();
            digits(text) != digits(&format!("{float:e}")) && !is_printed_float(text, float)
        }
        Amount::Float(_) => false,
        Amount::Integer(_) => column.affinity() == "REAL" && number.amount.is_large(),
    }
}

/// True when `text` is `float` as SQLite prints it: with up to 21 digits, of which the last ones
/// may be wrong.
fn is_printed_float(text: &str, float: f64) -> bool {
    const PRINTED_MAX: usize = 21;
    const RIGHT_DIGITS: usize = 18;
    if float.is_infinite() {
        return text.ends_with("e999") || text.ends_with("e+999");
    }

    let start = |digits: &str| format!("{digits:0<RIGHT_DIGITS$.RIGHT_DIGITS$}").parse::<u64>();
    let printed = numbers::significant(text);
    let exact = numbers::significant(&format!("{float:.PRINTED_MAX$e}"));
    let is_near = matches!((start(&printed), start(&exact)), (Ok(a), Ok(b)) if a.abs_diff(b) <= 2);
    text.contains('.') && printed.len() <= PRINTED_MAX && is_near
}
