//! Which databases a conversion takes, and under which names.
//!
//! *Invariant*: a database with content is left out or renamed only if the user has named it.

use std::collections::BTreeSet;

use quire_base::DatabaseName;
use quire_cli::process::{CommandError, say};

/// The value of `--rename OLD=NEW`.
#[derive(Clone, Debug)]
pub(super) struct RenameOption {
    old: String,
    new: DatabaseName,
}

const NAME_RULE: &str = "a name has up to 128 letters, digits, _ . and -, and begins with a letter \
                         or a digit";

impl RenameOption {
    pub(super) fn parse(text: &str) -> Result<RenameOption, String> {
        // Only the old name can have a `=` in it.
        let (old, new) = text.rsplit_once('=').ok_or("write OLD=NEW")?;
        let new = DatabaseName::new(new).map_err(|_| NAME_RULE)?;
        Ok(RenameOption { old: old.to_owned(), new })
    }
}

/// Returns an option with its value, as one word that the user can paste into a shell.
pub(super) fn option(flag: &str, value: &str) -> String {
    let is_plain = value.chars().all(|it| it.is_ascii_alphanumeric() || "_.-/=".contains(it));
    if is_plain && !value.is_empty() {
        return format!("{flag}={value}");
    }
    format!("{flag}='{}'", value.replace('\'', r"'\''"))
}

pub(super) fn leave_out(name: &str) -> String {
    option("--leave-out", name)
}

pub(super) struct DatabaseChoice<'a> {
    pub renames: &'a [RenameOption],
    pub left_out: &'a [String],
}

impl DatabaseChoice<'_> {
    /// Fails if an option names a database that is not among `names`, or names one twice.
    pub(super) fn check(&self, names: &[&str]) -> Result<(), CommandError> {
        let mut seen = BTreeSet::new();
        for named in self.renames.iter().map(|it| &it.old).chain(self.left_out) {
            if !names.contains(&named.as_str()) {
                let why = format!("there is no database {named:?}: choose from {names:?}");
                return Err(CommandError::Usage(why));
            }
            if !seen.insert(named) {
                let why = format!("the database {named:?} is in two options: drop one of them");
                return Err(CommandError::Usage(why));
            }
        }
        Ok(())
    }

    /// Returns false, and says so, if the database is left out.
    pub(super) fn includes(&self, name: &str) -> bool {
        let is_left_out = self.left_out.iter().any(|it| it == name);
        if is_left_out {
            say(format_args!("{}: left out", name.escape_debug()));
        }
        !is_left_out
    }

    /// Returns the name that a database gets in Quire. `None` if it needs a `--rename`.
    pub(super) fn new_name(&self, old: &str) -> Option<DatabaseName> {
        let renamed = self.renames.iter().find(|it| it.old == old);
        renamed.map(|it| it.new.clone()).or_else(|| DatabaseName::new(old).ok())
    }

    /// Returns the new names of all databases in `old`. An error lists all that need a `--rename`.
    pub(super) fn new_names(&self, old: &[&str]) -> Result<Vec<DatabaseName>, CommandError> {
        let advice = |old: &str| {
            format!("{} or {}", option("--rename", &format!("{old}=NEW")), leave_out(old))
        };
        let unnamed = old.iter().filter(|old| self.new_name(old).is_none());
        let unnamed: Vec<String> = unnamed.map(|old| advice(old)).collect();
        if !unnamed.is_empty() {
            return Err(CommandError::Usage(format!(
                "Quire does not allow the name of each database, because {NAME_RULE}: add {}. The \
                 program must then open the new name",
                unnamed.join(", and ")
            )));
        }

        let names: Vec<DatabaseName> = old.iter().filter_map(|old| self.new_name(old)).collect();
        let mut seen = BTreeSet::new();
        if let Some(twice) = names.iter().find(|name| !seen.insert(name.as_str())) {
            let why = format!("two databases would be called {twice}: choose another in --rename");
            return Err(CommandError::Usage(why));
        }
        Ok(names)
    }
}
