//! The values of `.parameter`. The shell holds them, so they outlast a change of the leader.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

use crate::output::literal;
use quire_base::sql::{self, PARAMETERS_MAX};
use quire_client::{DriverError, Session, Value};

#[derive(Default)]
pub(super) struct Parameters(BTreeMap<String, Value>);

impl Parameters {
    /// As in sqlite3, `text` is an expression if SQLite accepts it, and otherwise the value itself.
    pub(super) async fn set(
        &mut self,
        session: &mut Session,
        name: &str,
        text: &str,
    ) -> Result<()> {
        let is_name = matches!(sql::parameter_list(name)[..], [(found, _)] if found == name);
        ensure!(is_name && name != "?", "{name} is no parameter: write :name, @name, $name or ?1");
        ensure!(self.0.len() < PARAMETERS_MAX, "{PARAMETERS_MAX} parameters are set already");
        let query = format!("SELECT +({text})");
        let mut value = None;
        if sql::pieces(&query).count() == 1 && sql::parameters(&query) == 0 {
            match session.query(&query, ()).await {
                Ok(rows) => value = rows.rows.iter().flatten().next().cloned(),
                Err(DriverError::Sqlite { code: 1, .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.0.insert(name.to_owned(), value.unwrap_or_else(|| text.into()));
        Ok(())
    }

    pub(super) fn unset(&mut self, name: &str) {
        self.0.remove(name);
    }

    pub(super) fn list(&self) -> impl Iterator<Item = String> {
        let width = self.0.keys().map(|name| name.chars().count().min(40)).max().unwrap_or(0);
        self.0.iter().map(move |(name, it)| format!("{name:width$} {}", literal::value(it, true)))
    }

    /// Returns the values for a statement. A parameter that is not set is NULL.
    pub(super) fn bind(&self, statement: &str) -> Vec<Value> {
        let mut values = Vec::new();
        for (name, number) in sql::parameter_list(statement) {
            // SQLite refuses a statement with any other number.
            if (1..=PARAMETERS_MAX).contains(&number) {
                values.resize(values.len().max(number), Value::Null);
                let name = if name == "?" { &format!("?{number}") } else { name };
                if let Some(value) = self.0.get(name) {
                    values[number - 1] = value.clone();
                }
            }
        }
        values
    }
}
