//! Finds the updates that use a table of the gate by its name in Quire 0.1, such as `config`. A
//! database of that release keeps the old names for them.

use super::update::Update;
use super::{OWN_MODULE, Schema};
use crate::statement::{self, Use};
use crate::tables::GATE;
use quire_client::sql;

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
}

fn is_view_or_trigger(statement: &str) -> bool {
    sql::words(statement).take(3).any(|word| statement::is_listed(word, "VIEW TRIGGER"))
}
