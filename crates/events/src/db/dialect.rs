//! The few differences between the engines' SQL that are needed outside of the schema.

/// SQL dialect of an engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// SQLite, in a file or in a Quire cluster.
    Sqlite,
    /// PostgreSQL.
    Postgres,
    /// MariaDB and MySQL.
    MariaDb,
}

impl Dialect {
    /// Makes an INSERT do nothing if its row exists. `column` is any column of the table.
    pub fn unless_present(self, insert: &str, column: &str) -> String {
        match self {
            Dialect::Sqlite | Dialect::Postgres => format!("{insert} ON CONFLICT DO NOTHING"),
            // INSERT IGNORE would hide other errors, too.
            Dialect::MariaDb => format!("{insert} ON DUPLICATE KEY UPDATE {column} = {column}"),
        }
    }

    /// Returns an expression for the database's time of day, in microseconds since 1970.
    pub(crate) fn now(self) -> &'static str {
        match self {
            Dialect::Sqlite => "CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000",
            Dialect::Postgres => "(extract(epoch FROM statement_timestamp()) * 1000000)::bigint",
            Dialect::MariaDb => "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))",
        }
    }

    /// Returns the locking clause of a SELECT that keeps its rows' keys unchanged until the commit.
    pub(crate) fn key_lock(self) -> &'static str {
        match self {
            // SQLite has one writer at a time.
            Dialect::Sqlite => "",
            Dialect::Postgres => " FOR KEY SHARE",
            Dialect::MariaDb => " LOCK IN SHARE MODE",
        }
    }

    /// Returns the locking clause of a SELECT that keeps its rows unchanged until the commit.
    pub fn share_lock(self) -> &'static str {
        if self == Dialect::Postgres { " FOR SHARE" } else { self.key_lock() }
    }

    /// Returns the `INDEXED BY` clause. Only SQLite needs one.
    pub(crate) fn index_hint(self, index: &str) -> String {
        if self == Dialect::Sqlite { format!(" INDEXED BY {index}") } else { String::new() }
    }
}

/// Replaces each parameter `?N` outside of quotes and comments by the result of `replace(N)`.
#[cfg(any(feature = "mysql", feature = "postgres", test))]
pub(super) fn replace_parameters(
    dialect: Dialect,
    sql: &str,
    mut replace: impl FnMut(usize) -> String,
) -> String {
    let (mut out, mut rest) = (String::with_capacity(sql.len()), sql);
    while let Some(first) = rest.chars().next() {
        let after = &rest[first.len_utf8()..];
        let digits =
            if first == '?' { after.bytes().take_while(u8::is_ascii_digit).count() } else { 0 };
        if let Ok(number) = after[..digits].parse() {
            out.push_str(&replace(number));
            rest = &after[digits..];
            continue;
        }
        let through = |end: &str| after.find(end).map_or(after.len(), |at| at + end.len());
        let skipped = match first {
            '\'' | '"' | '`' => quoted_bytes(after, first, dialect == Dialect::MariaDb),
            '-' if after.starts_with('-') => through("\n"),
            '/' if after.starts_with('*') => through("*/"),
            _ => 0,
        };
        let (copied, later) = rest.split_at(first.len_utf8() + skipped);
        out.push_str(copied);
        rest = later;
    }
    out
}

/// Returns the length of `text` up to and including the closing `quote`.
#[cfg(any(feature = "mysql", feature = "postgres", test))]
fn quoted_bytes(text: &str, quote: char, has_escapes: bool) -> usize {
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        if character == quote {
            return at + 1;
        }
        if has_escapes && character == '\\' {
            characters.next();
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_parameters_are_replaced() {
        let replaced = |dialect, sql| replace_parameters(dialect, sql, |n| format!("${n}"));
        assert_eq!(
            replaced(
                Dialect::Postgres,
                "?2, 'é?1''?1\\', ?10 \"?1\" -- ?1\n a ? b /* ?1 */ ?1 '?1"
            ),
            "$2, 'é?1''?1\\', $10 \"?1\" -- ?1\n a ? b /* ?1 */ $1 '?1"
        );
        assert_eq!(replaced(Dialect::MariaDb, "'a\\'?1' `?1` ?1"), "'a\\'?1' `?1` $1");
    }
}
