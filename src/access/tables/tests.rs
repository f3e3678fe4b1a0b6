use std::cell::Cell;

use proptest::prelude::*;
use rusqlite::types::ValueRef;

use super::*;
use crate::member::tables::{ACCESS, Table};

fn schema() -> Vec<String> {
    ACCESS.map(Table::create_sql).into_iter().chain(index_and_triggers()).collect()
}

/// The node's own database, with a count of the rows that were read from it.
struct SystemDatabase {
    connection: rusqlite::Connection,
    rows_read: Cell<usize>,
}

impl SystemDatabase {
    fn with(sql: &str) -> SystemDatabase {
        let connection = rusqlite::Connection::open_in_memory().unwrap();
        connection.execute_batch(sql).unwrap();
        SystemDatabase { connection, rows_read: Cell::new(0) }
    }

    fn new() -> SystemDatabase {
        SystemDatabase::with(&schema().join(";"))
    }

    fn run(&self, sql: &str) {
        self.connection.execute_batch(sql).unwrap();
    }

    fn update(&self, tables: AccessTables, now: i64) -> AccessTables {
        self.rows_read.set(0);
        tables.update(now, |sql| Ok(self.query(sql))).unwrap()
    }

    fn query(&self, sql: &str) -> Vec<Vec<Value>> {
        let mut statement = match self.connection.prepare(sql) {
            Err(error) if error.to_string().contains("no such table") => return Vec::new(),
            prepared => prepared.unwrap(),
        };
        let read = |row: &rusqlite::Row<'_>| {
            let value = |at| match row.get_ref_unwrap(at) {
                ValueRef::Integer(number) => Value::Integer(number),
                ValueRef::Text(text) => str::from_utf8(text).unwrap().into(),
                ValueRef::Blob(bytes) => bytes.to_vec().into(),
                _ => Value::Null,
            };
            Ok((0..7).map(value).collect())
        };
        let rows: Vec<_> = statement.query_map([], read).unwrap().map(Result::unwrap).collect();
        self.rows_read.set(self.rows_read.get() + rows.len());
        rows
    }

    fn add_tokens(&self, prefix: &str, count: u32) {
        self.run(&format!(
            "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < {count}) \
             INSERT INTO tokens SELECT '{prefix}' || i, x'01', 'app', NULL, NULL, NULL FROM c"
        ));
    }
}

fn content(tables: &AccessTables) -> impl PartialEq + std::fmt::Debug + use<> {
    let AccessTables { is_on, users, admins, grant_count, tokens, expiries, .. } = tables.clone();
    (is_on, users, admins, grant_count, tokens, expiries)
}

/// A new token must not make every member read all users and tokens again.
#[test]
fn a_change_reads_only_its_own_rows() {
    let stored = SystemDatabase::new();
    stored.add_tokens("old", 3000);
    let tables = stored.update(AccessTables::default(), 0);
    assert_eq!(stored.rows_read.get(), 3001);

    stored.add_tokens("new", 1);
    stored.run("DELETE FROM tokens WHERE id = 'old7'");
    let tables = stored.update(tables, 0);
    assert_eq!(stored.rows_read.get(), 4, "the range of the changes, two changes, and one token");
    assert!(tables.tokens.contains_key("new1") && !tables.tokens.contains_key("old7"));
}

#[test]
fn a_revocation_counts_also_after_its_change_is_forgotten() {
    for later in [CHANGES_MAX - 1, CHANGES_MAX] {
        let stored = SystemDatabase::new();
        stored.add_tokens("old", 1);
        let tables = stored.update(AccessTables::default(), 0);
        stored.run("DELETE FROM tokens");
        stored.add_tokens("new", later);
        let tables = stored.update(tables, 0);
        assert_eq!((tables.tokens.size(), tables.tokens.get("old1")), (later as usize, None));
    }
}

#[test]
fn the_tables_of_an_earlier_build_are_read_whole_until_changes_are_tracked() {
    let stored = SystemDatabase::with(&schema()[..6].join(";"));
    stored.add_tokens("old", 2);
    let tables = stored.update(AccessTables::default(), 0);
    assert_eq!((tables.tokens.size(), tables.last_change), (2, None));

    stored.run("DELETE FROM tokens WHERE id = 'old1'");
    stored.run(&schema().join(";"));
    let tables = stored.update(tables, 0);
    assert_eq!((tables.tokens.size(), tables.last_change), (1, Some(0)));
}

#[test]
fn the_stored_sample_has_a_role_on_a_set_and_tracked_changes() {
    let stored =
        SystemDatabase::with(include_str!("../../../cluster-tests/data/rule-changes-1.sql"));
    stored.run(&schema().join(";"));
    let tables = stored.update(AccessTables::default(), 0);
    let roles =
        ["t_1", "t_vip", "t_eu_1", "shop", "t_*", ALL].map(|it| tables.users["app"].role_on(it));
    let [write, schema, admin] =
        [Permission::Write, Permission::Schema, Permission::Admin].map(Some);
    assert_eq!(roles, [write, admin, schema, None, None, None]);

    stored.run("DELETE FROM grants");
    let tables = stored.update(tables, 0);
    assert_eq!((tables.users["app"].role_on("t_1"), tables.last_change), (None, Some(9)));
}

/// Each form in which this build or an earlier one changes the tables.
fn change() -> impl Strategy<Value = String> {
    let database = || proptest::sample::select(&["*", "t_*", "t_1", "shop"][..]);
    let role = proptest::sample::select(&["read", "admin"][..]);
    (0..11, 0..3, 0..4_usize, database(), database(), role).prop_map(
        |(form, user, id, on, to, role)| match form {
            0 => format!("INSERT OR IGNORE INTO users(name) VALUES('u{user}')"),
            1 => format!("REPLACE INTO users VALUES('u{user}', 'p{id}')"),
            2 => format!("DELETE FROM users WHERE name = 'u{user}'"),
            3 => format!("REPLACE INTO grants VALUES('u{user}', '{on}', '{role}')"),
            4 => format!("DELETE FROM grants WHERE user = 'u{user}'"),
            5 => format!("UPDATE OR REPLACE grants SET database = '{to}' WHERE database = '{on}'"),
            6 => {
                format!("REPLACE INTO tokens VALUES('k{id}', x'01', 'u{user}', '{on}', NULL, NULL)")
            }
            7 => {
                format!("REPLACE INTO tokens VALUES('k{id}', x'02', 'u0', NULL, '{role}', {user}0)")
            }
            8 => format!("UPDATE OR REPLACE tokens SET database = '{to}' WHERE database = '{on}'"),
            9 => format!("DELETE FROM tokens WHERE user = 'u{user}'"),
            _ => format!("REPLACE INTO settings VALUES('access', '{}')", ["open", "users"][id % 2]),
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn reading_the_changes_equals_reading_everything(
        steps in proptest::collection::vec(proptest::collection::vec(change(), 0..5), 25),
    ) {
        let stored = SystemDatabase::new();
        let mut tables = AccessTables::default();
        for (changes, now) in steps.iter().zip(0..) {
            stored.run(&changes.join(";"));
            tables = stored.update(tables, now);
            prop_assert_eq!(content(&tables), content(&stored.update(AccessTables::default(), now)));
        }
    }
}
