//! Random statements run on a database that records, and on one that does not. The recording must
//! change no result, and its events must rebuild the tables.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use quire_base::{Randomness as _, SplitMix};
use serde_json::{Value, json};

use super::super::Events;
use super::super::query::database;

/// Both triggers raise the same error. Only one of them keeps the rows before the error.
const SCHEMA: &str = "CREATE TABLE item(k INTEGER PRIMARY KEY, v UNIQUE); \
    CREATE TABLE part(k INTEGER PRIMARY KEY, v REFERENCES item ON DELETE CASCADE ON UPDATE SET NULL); \
    CREATE TABLE loose(k TEXT PRIMARY KEY, v); \
    CREATE TABLE tight(k PRIMARY KEY, v NOT NULL ON CONFLICT FAIL) WITHOUT ROWID; \
    CREATE TABLE log(k INTEGER PRIMARY KEY, v); \
    CREATE VIEW shown AS SELECT k, v FROM loose; \
    CREATE TRIGGER a BEFORE INSERT ON item BEGIN INSERT INTO log(v) VALUES(new.v); \
    SELECT RAISE(FAIL, 'no') WHERE new.v = 1; SELECT RAISE(ABORT, 'no') WHERE new.v = 2; END; \
    CREATE TRIGGER b BEFORE INSERT ON tight BEGIN UPDATE loose SET v = new.k; END; \
    CREATE TRIGGER c BEFORE DELETE ON loose BEGIN DELETE FROM log WHERE v = old.v; \
    SELECT RAISE(FAIL, 'no') WHERE old.v = 3; SELECT RAISE(IGNORE) WHERE old.v = 4; END; \
    CREATE TRIGGER d INSTEAD OF INSERT ON shown BEGIN INSERT INTO loose VALUES(new.k, new.v); END";

const TABLES: [&str; 5] = ["item", "part", "loose", "tight", "log"];

/// Each `$` and its letter stand for one of the choices in [`statement`].
const FORMS: [&str; 12] = [
    "INSERT $c INTO $t VALUES($v, $v)",
    "INSERT $c INTO $t VALUES($v, $v)",
    "INSERT $c INTO $t VALUES($v, $v), ($v, $v)",
    "INSERT $c INTO item VALUES($v, $v) RETURNING k",
    "INSERT $c INTO shown VALUES($v, $v), ($v, $v)",
    "INSERT INTO $t VALUES($v, $v) ON CONFLICT(k) DO UPDATE SET v = $v",
    "UPDATE $c $t SET v = $v WHERE k IS NOT $v",
    "UPDATE $c $t SET k = $v WHERE v IS $v",
    "UPDATE $c loose SET rowid = rowid + 7 WHERE v IS $v",
    "DELETE FROM $t WHERE v IS $v OR k IS $v",
    "$x",
    "$x",
];

fn statement(random: &SplitMix) -> String {
    let pick = |all: &[&'static str]| all[(random.next_u64() % all.len() as u64) as usize];
    let mut parts = pick(&FORMS).split('$');
    let mut sql = parts.next().unwrap_or_default().to_owned();
    for (letter, rest) in parts.map(|part| part.split_at(1)) {
        sql += pick(match letter {
            "t" => &TABLES[..4],
            "v" => &["NULL", "NULL", "1", "2", "3", "4", "5", "6"],
            "c" => &["", "", "", "OR FAIL", "OR IGNORE", "OR REPLACE", "OR ROLLBACK"],
            _ => &["BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT s", "ROLLBACK TO s", "VACUUM"],
        });
        sql += rest;
    }
    sql
}

/// Applies an event to a copy of its table, in which rows are found only by their key.
fn apply(table: &mut BTreeMap<String, Value>, event: &Value) -> Result<()> {
    let (key, before, after) = (&event["key"], &event["before"], &event["after"]);
    ensure!(table.remove(&key.to_string()).unwrap_or_default() == *before, "{event}");
    if !after.is_null() {
        let key = match &after["k"] {
            Value::Null => json!({ "k": null, "rowid": key["rowid"].as_i64().context("a rowid")? }),
            k => json!({ "k": k }),
        };
        ensure!(table.insert(key.to_string(), after.clone()).is_none(), "{event}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_recording_changes_no_result_and_misses_no_row() -> Result<()> {
    for seed in 1..=3 {
        let (fed, unfed) = (format!("fed{seed}"), format!("unfed{seed}"));
        let ((cluster, mut http), _) =
            (database(&fed, SCHEMA).await?, database(&unfed, SCHEMA).await?);
        http.ok(&format!("PUT /db/{fed}/changes"), "").await?;
        let (mut recorded, mut plain) = (cluster.raw(&fed).await?, cluster.raw(&unfed).await?);
        let random = SplitMix::new(seed);
        let script = (0..250).map(|_| statement(&random)).chain(["COMMIT".to_owned()]);
        for sql in script {
            let (left, right) = tokio::try_join!(recorded.query(&sql), plain.query(&sql))?;
            assert_eq!(left, right, "seed {seed}: {sql}");
        }
        recorded.run("CREATE TABLE done(n)").await?;

        let mut events = Events::open(&mut http, &fed, "oldest").await?;
        let mut copy: BTreeMap<String, BTreeMap<String, Value>> = BTreeMap::new();
        while let Some(event) = events.next().await?.filter(|event| event["kind"] != "schema") {
            let table = event["table"].as_str().context("a table")?.to_owned();
            apply(copy.entry(table).or_default(), &event).context(format!("seed {seed}"))?;
        }
        for table in TABLES {
            let sql = format!("SELECT k, v FROM {table} ORDER BY k, v");
            let rows = http.rows(&fed, &sql).await?;
            assert_eq!(rows, http.rows(&unfed, &sql).await?, "seed {seed}: {table}");
            let mut stored = rows.as_array().context("rows")?.clone();
            let copied = copy.remove(table).unwrap_or_default().into_values();
            let mut copied: Vec<_> = copied.map(|row| json!([row["k"], row["v"]])).collect();
            stored.sort_by_key(Value::to_string);
            copied.sort_by_key(Value::to_string);
            assert_eq!(copied, stored, "seed {seed}: {table}");
        }
    }
    Ok(())
}
