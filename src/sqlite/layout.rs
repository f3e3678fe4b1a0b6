//! The columns of a table, and the names of its rowid.

use super::tokens::quoted;

const ROWID_NAMES: [&str; 3] = ["rowid", "_rowid_", "oid"];

/// The columns of a table that has rowids.
pub(crate) struct Layout {
    /// Each name, and true unless the column is generated.
    pub columns: Vec<(String, bool)>,
    /// The INTEGER PRIMARY KEY.
    pub key: Option<String>,
}

impl Layout {
    pub(super) fn read(raw: &rusqlite::Connection, table: &str) -> rusqlite::Result<Layout> {
        let mut layout = Layout { columns: Vec::new(), key: None };
        raw.pragma(Some("main"), "table_xinfo", table, |row| {
            let name: String = row.get("name")?;
            if row.get("pk")? {
                layout.key = Some(name.clone());
            }
            layout.columns.push((name, !row.get::<_, bool>("hidden")?));
            Ok(())
        })?;
        // Every primary key has an index, except one that is the rowid.
        raw.pragma(Some("main"), "index_list", table, |row| {
            if row.get_ref("origin")?.as_bytes()? == b"pk" {
                layout.key = None;
            }
            Ok(())
        })?;
        Ok(layout)
    }

    pub(super) fn rowid_names(&self) -> impl Iterator<Item = &str> {
        let is_free = |name: &&str| !self.columns.iter().any(|it| it.0.eq_ignore_ascii_case(name));
        self.key.as_deref().into_iter().chain(ROWID_NAMES.into_iter().filter(is_free))
    }

    /// Returns a quoted name of the rowid, unless columns hide all of them.
    pub(super) fn rowid(&self) -> Option<String> {
        self.rowid_names().next().map(quoted)
    }
}
