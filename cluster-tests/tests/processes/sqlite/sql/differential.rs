//! The same scripts run through each protocol and on plain SQLite. Answers and contents must be
//! equal. A refusal passes only where the script expects it, with its reason, and if it changes
//! nothing.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use quire::node::{Config, Node};
use quire_client::{Database, Options, Value};
use rusqlite::Connection;
use rusqlite::types::ValueRef;

use super::protocols::{Answer, Protocol, Table};
use super::scripts::{Script, Step, TOPICS};

const SEEDS: [u64; 2] = [1, 2];

fn ask_sqlite(sqlite: &Connection, sql: &str) -> rusqlite::Result<Table> {
    let mut statement = sqlite.prepare(sql)?;
    let columns: Vec<String> = statement.column_names().map(str::to_owned).collect();
    let value = |value: ValueRef<'_>| match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(integer) => Value::Integer(integer),
        ValueRef::Real(real) => Value::Float(real),
        ValueRef::Text(text) => Value::Text(text.to_vec().into()),
        ValueRef::Blob(blob) => blob.to_vec().into(),
    };
    let read =
        |row: &rusqlite::Row<'_>| (0..columns.len()).map(|at| row.get_ref(at).map(value)).collect();
    let rows = statement.query_map([], read)?.collect::<Result<_, _>>()?;
    Ok(Table { columns, rows })
}

/// Runs a step on plain SQLite, and then sets the PRAGMAs as they are in a new session.
fn run_on_sqlite(sqlite: &Connection, step: &Step) -> Result<Answer> {
    let (last, before) = step.statements.split_last().context("a statement")?;
    for sql in before {
        ask_sqlite(sqlite, sql).context(sql.clone())?;
    }
    let answer = ask_sqlite(sqlite, last).map_err(|error| error.to_string());
    sqlite.execute_batch(
        "PRAGMA foreign_keys = ON; PRAGMA case_sensitive_like = OFF; PRAGMA recursive_triggers = OFF",
    )?;
    Ok(answer)
}

fn compare(protocol: Protocol, given: &Answer, expected: &Answer) -> Result<()> {
    let (given, expected) = match (given, expected) {
        (Ok(given), Ok(expected)) => (given, expected),
        (Err(given), Err(expected)) if given.contains(expected) => return Ok(()),
        _ => bail!("the answer is {given:?}, but SQLite's is {expected:?}"),
    };
    let in_form = |row: &Vec<Value>| row.iter().map(|value| protocol.form_of(value)).collect();
    let rows: Vec<Vec<Value>> = expected.rows.iter().map(in_form).collect();
    ensure!(given.rows == rows, "the rows are {:?}, but SQLite's are {rows:?}", given.rows);
    let (keys, names) = (&given.columns, &expected.columns);
    // A repeated name needs a key that is not the name of another column.
    let is_key = |(at, key): (usize, &String)| match names[..at].contains(&names[at]) {
        true => key.starts_with(&names[at]) && !names.contains(key),
        false => *key == names[at],
    };
    let are_right = match protocol.has_objects() {
        true => {
            keys.iter().collect::<BTreeSet<_>>().len() == keys.len()
                && keys.iter().enumerate().all(is_key)
        }
        false => keys == names,
    };
    ensure!(are_right, "the columns are {keys:?}, but SQLite's are {names:?}");
    Ok(())
}

async fn compare_contents(database: &Database, sqlite: &Connection) -> Result<()> {
    let tables = "SELECT name FROM pragma_table_list WHERE schema = 'main' AND type <> 'shadow' \
                  AND name NOT GLOB 'sqlite_*'";
    let mut queries = vec![
        "SELECT type, name, sql FROM sqlite_schema WHERE tbl_name NOT GLOB '_quire_*'".to_owned(),
        "PRAGMA user_version".to_owned(),
    ];
    for name in sqlite.prepare(tables)?.query_map([], |row| row.get::<_, String>(0))? {
        queries.push(format!("SELECT * FROM {}", name?));
    }
    for sql in queries {
        let given = Table::from(database.query(&sql, ()).await.context(sql.clone())?);
        let expected = ask_sqlite(sqlite, &sql)?;
        ensure!(given == expected, "{sql} gives {given:?}, but in SQLite {expected:?}");
    }
    Ok(())
}

async fn run(node: &Node, protocol: Protocol, name: &str, script: &Script) -> Result<()> {
    let client = node.client(Options::default());
    client.create_database(name).await?;
    let (database, sqlite) = (client.database(name), Connection::open_in_memory()?);
    sqlite.execute_batch("PRAGMA foreign_keys = ON")?;
    for step in &script.steps {
        let checked = async {
            let given = protocol.run(node, name, &step.statements).await?;
            let Some((_, reason)) =
                step.refusal.filter(|(protocols, _)| protocols.contains(&protocol))
            else {
                return compare(protocol, &given, &run_on_sqlite(&sqlite, step)?);
            };
            let is_refused = given.as_ref().is_err_and(|message| message.contains(reason));
            ensure!(is_refused, "the answer is {given:?}, but no refusal with `{reason}`");
            compare_contents(&database, &sqlite).await
        };
        checked.await.with_context(|| format!("{:?}", step.statements))?;
    }
    compare_contents(&database, &sqlite).await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_protocol_answers_as_sqlite_does() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (data_dir, address) = (dir.path().join("node"), cluster_tests::free_address()?);
    let node =
        Node::start(Config { data_dir, address, bootstrap: true, ..Config::default() }).await?;
    let mut differences = Vec::new();
    for seed in SEEDS.into_iter().take(cluster_tests::tier::size(1, 2, 2)) {
        for (topic, write) in TOPICS {
            let script = Script::new(seed, *write);
            for protocol in Protocol::ALL {
                let name = format!("{topic}-{seed}-{protocol:?}");
                let ran = run(&node, *protocol, &name, &script).await;
                differences.extend(ran.err().map(|error| format!("{name}: {error:#}")));
            }
        }
    }
    node.stop().await;
    ensure!(differences.is_empty(), "{}", differences.join("\n"));
    Ok(())
}
