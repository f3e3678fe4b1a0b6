//! Updates that were written for Quire 0.1. They use its tables, such as `config` and `nodes`,
//! without creating them. A database for such updates gets those tables, and keeps their names.
//!
//! *Invariant*: a database gets the old names only if an update does not work with the new names.

use super::update::Update;
use super::{OWN_MODULE, Schema, book};
use crate::database::query::rows;
use crate::database::{Database, Tx, end};
use crate::error::{Context, Error};
use crate::old_names;
use crate::statement::{self, Use};
use crate::tables::{self, GATE, UNUSED};
use quire_client::{params, sql};

/// Text of SQLite's error for a missing table, up to the name.
const MISSING: &str = "no such table: ";

impl Schema {
    /// Returns the SQL of the application's updates.
    fn texts(&self) -> impl Iterator<Item = &str> {
        let modules = self.modules.iter().filter(|module| module.name() != OWN_MODULE);
        modules.flat_map(|module| module.updates()).filter_map(Update::up_section)
    }

    /// True when the first statement that names `table` creates it. `None` if there is none.
    fn creates(&self, table: &str) -> Option<bool> {
        let texts = self.fresh.as_deref().into_iter().chain(self.texts());
        let statements = texts.flat_map(sql::pieces).map(|piece| piece.text);
        // A foreign key, a view or a trigger may name a table before the table exists.
        let uses = statements.flat_map(|text| {
            let is_lazy = is_view_or_trigger(text);
            let uses = statement::tables(text).into_iter();
            uses.map(move |(how, name)| {
                (if is_lazy && how != Use::Create { Use::Refer } else { how }, name)
            })
        });
        let mut hows = uses.filter(|(_, name)| name.eq_ignore_ascii_case(table)).peekable();
        hows.peek()?;
        let first = hows.map(|(how, _)| how).find(|how| *how != Use::Refer);
        Some(matches!(first, Some(Use::Create | Use::RenameTo)))
    }

    /// True when an update uses a table of the gate by its old name.
    pub(crate) fn uses_old_names(&self) -> bool {
        GATE.iter().any(|table| self.creates(table) == Some(false))
    }

    fn uses_new_names(&self) -> bool {
        self.texts().flat_map(|text| text.split(tables::ends_name)).any(tables::is_own)
    }

    /// True when Quire 0.1 created `table` for this schema, and the updates do not.
    fn expects(&self, table: &str) -> bool {
        let has_gate = self.modules.iter().any(|module| module.name() == OWN_MODULE);
        let mut known =
            GATE.iter().chain(&UNUSED).filter(|it| has_gate || it.starts_with("schema"));
        known.any(|it| it.eq_ignore_ascii_case(table)) && self.creates(table) != Some(true)
    }

    /// Fails like SQLite if an applied text has left a foreign key, a view or a trigger that needs
    /// a table of Quire 0.1. SQLite itself would notice that only at a client's statement.
    pub(super) async fn check_references(
        &self,
        tx: &mut dyn Tx,
        applied: &[&str],
    ) -> Result<(), Error> {
        let mut needed: Vec<&str> = Vec::new();
        for piece in applied.iter().copied().flat_map(sql::pieces) {
            let has_local_names = sql::words(piece.text).any(|it| it.eq_ignore_ascii_case("WITH"));
            let is_lazy = is_view_or_trigger(piece.text) && !has_local_names;
            // The gate's view `nodes` serves views and triggers, but no foreign key.
            let uses = statement::tables(piece.text).into_iter().filter(|(how, name)| {
                *how == Use::Refer || is_lazy && !name.eq_ignore_ascii_case("nodes")
            });
            needed.extend(uses.map(|(_, name)| name));
        }
        needed.sort_unstable();
        needed.dedup();
        needed.retain(|table| self.expects(table));
        if needed.is_empty() || old_names::are_translated(tx) || self.uses_new_names() {
            return Ok(());
        }
        let query = "SELECT lower(name) FROM sqlite_master WHERE sql IS NOT ?";
        let names: Vec<String> = rows(tx, query, params![tables::NODES_VIEW]).await?;
        let exists = |table: &str| names.contains(&table.to_ascii_lowercase());
        match needed.into_iter().find(|table| !exists(table)) {
            Some(table) if !GATE.into_iter().any(exists) => {
                Err(Error::other(format!("{MISSING}{table}")))
            }
            _ => Ok(()),
        }
    }

    /// Repeats a failed migration with the tables of Quire 0.1, if it has failed because one of them
    /// was missing. Otherwise returns `error`.
    pub(crate) async fn retry_with_old_tables(
        &self,
        database: &dyn Database,
        error: Error,
    ) -> Result<u64, Error> {
        let Some(table) = self.missing_table(&error) else { return Err(error) };
        let mut tx = Schema::begin(database).await?;
        let done = match self.give_old_tables(&mut *tx).await {
            Ok(false) => return end(tx, Err(error)).await,
            Ok(true) => self.ensure_in(tx).await,
            Err(error) => end(tx, Err(error)).await,
        };
        if matches!(done, Err(Error::GracefulAbort { .. })) {
            return done;
        }
        let initial = done.within(format!("{error}; and with the tables of Quire 0.1"))?;
        tracing::warn!(
            table,
            "an update uses a table of Quire 0.1, so the gate's tables have no prefix `quire_`"
        );
        Ok(initial)
    }

    fn missing_table(&self, error: &Error) -> Option<String> {
        if let (Error::Statement { file, .. }, Some(patch)) = (error.root(), &self.patch)
            && *file == patch.path
        {
            return None;
        }
        let text = error.root().to_string();
        let (_, name) = text.rsplit_once(MISSING)?;
        let name = name.strip_prefix("main.").unwrap_or(name).split_whitespace().next()?;
        self.expects(name).then(|| name.to_owned())
    }

    /// Returns false if the database must stay as it is.
    async fn give_old_tables(&self, tx: &mut dyn Tx) -> Result<bool, Error> {
        if old_names::are_kept(tx).await? {
            return Ok(false);
        }
        if !old_names::are_used(tx).await? {
            book::ensure_tables(tx).await?;
            // Running programs of such an application may use the new names too.
            if self.uses_new_names() && book::current(tx).await? > 0 {
                return Ok(false);
            }
            old_names::remove_prefix(tx).await?;
        }
        old_names::keep(tx).await?;
        for piece in sql::pieces(include_str!("old_tables.sql")) {
            let created = statement::tables(piece.text).first().map(|(_, table)| *table);
            if created.is_some_and(|table| self.expects(table)) {
                tx.execute(piece.text, params![]).await?;
            }
        }
        Ok(true)
    }
}

fn is_view_or_trigger(statement: &str) -> bool {
    sql::words(statement).take(3).any(|word| statement::is_listed(word, "VIEW TRIGGER"))
}
