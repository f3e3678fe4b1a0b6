//! The builds of a made-up application, and the test's own rules for which schemas they can use.
//!
//! Each update notes its run in the table `runs`. So the test learns a database's schema without
//! reading the gate's tables. Any update fails while the table `flaws` has its id.

use std::path::Path;
use std::{fmt, fs, io};

/// No constraint hides a row that is stored twice.
const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS runs(id INTEGER NOT NULL);
    CREATE TABLE IF NOT EXISTS flaws(id INTEGER NOT NULL);
    CREATE TABLE IF NOT EXISTS written(n INTEGER NOT NULL);";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Update {
    /// No other update has this id, not even the correction of this one.
    pub id: usize,
    pub is_compatible: bool,
    /// True if it fails on any data.
    pub fails: bool,
}

impl Update {
    /// A second run of this SQL would succeed, so only the gate prevents it.
    fn sql(self) -> String {
        let Update { id, is_compatible, fails } = self;
        let change = match is_compatible {
            true => format!("CREATE TABLE IF NOT EXISTS added_{id}(x);"),
            false => format!("DROP TABLE IF EXISTS shape; CREATE TABLE shape(column_{id});"),
        };
        let rows = if fails { String::new() } else { format!("FROM flaws WHERE id = {id}") };
        let failure = format!("INSERT INTO runs SELECT NULL {rows};");
        format!("{TABLES}\nINSERT INTO runs VALUES ({id});\n{change}\n{failure}\n")
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Build {
    pub updates: Vec<Update>,
    pub extensions: usize,
}

impl Build {
    /// True when this build's code works on a database with the updates `applied`.
    pub fn can_use(&self, applied: &[Update]) -> bool {
        let unknown = applied.strip_prefix(self.updates.as_slice());
        unknown.is_some_and(|unknown| unknown.iter().all(|update| update.is_compatible))
    }

    /// True when this build can use the database, at once or after its own migration.
    pub fn fits(&self, applied: &[Update]) -> bool {
        let is_sound = self.updates.iter().all(|update| !update.fails);
        self.can_use(applied) || (is_sound && self.updates.starts_with(applied))
    }

    pub fn write(&self, dir: &Path) -> io::Result<()> {
        fs::create_dir_all(dir)?;

        let mut compatible = String::new();
        for (number, update) in (1..).zip(&self.updates) {
            let name = format!("{number:04}_update.sql");
            fs::write(dir.join(&name), update.sql())?;
            if update.is_compatible {
                compatible += &format!("{name}\n");
            }
        }
        fs::write(dir.join("compatible"), compatible)?;

        let extensions = (0..self.extensions).map(|number| format!("ability_{number}\n"));
        fs::write(dir.join("extensions"), extensions.collect::<String>())
    }
}

/// Writes `0-1c-2f+3` for a plain, a compatible and a failing update, and three extensions.
impl fmt::Display for Build {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}+{}", names(&self.updates), self.extensions)
    }
}

pub fn names(updates: &[Update]) -> String {
    let name = |update: &Update| {
        let compatible = if update.is_compatible { "c" } else { "" };
        let fails = if update.fails { "f" } else { "" };
        format!("{}{compatible}{fails}", update.id)
    };
    updates.iter().map(name).collect::<Vec<_>>().join("-")
}
