//! Backups on all engines. A cluster dumps and imports its database. Elsewhere, rows are copied.

use anyhow::{Result, ensure};
use cluster_tests::quire_on;
use quire_events::db::{Access, Dialect, ReadLevel, Row, Statement};
use tempfile::TempDir;
use tokio::task::block_in_place;

use crate::engines::TestDb;

pub enum Backup {
    Dump(TempDir),
    Rows(Vec<(String, Vec<Row>)>),
}

impl Backup {
    /// Copies the whole database. No other caller may use it during this call, or a restore.
    pub async fn take(test: &TestDb) -> Result<Backup> {
        if cluster(test).is_none() {
            let mut copies = Vec::new();
            for table in tables(test).await? {
                let rows = read(test, format!("SELECT * FROM {table}")).await?;
                copies.push((table, rows));
            }
            return Ok(Backup::Rows(copies));
        }
        let dir = tempfile::tempdir()?;
        quire(test, &["dump"], &dir)?;
        Ok(Backup::Dump(dir))
    }

    pub async fn restore(&self, test: &TestDb) -> Result<()> {
        let copies = match self {
            Backup::Dump(dir) => return quire(test, &["import", "--replace"], dir),
            Backup::Rows(copies) => copies,
        };
        for table in tables(test).await? {
            if copies.iter().all(|(name, _)| *name != table) {
                test.execute(&format!("DROP TABLE {table}")).await?;
            }
        }
        put_back(test, copies).await
    }
}

/// Returns a cluster's addresses, and the name of the database.
fn cluster(test: &TestDb) -> Option<(&str, &str)> {
    test.url.as_ref()?.strip_prefix("quire://")?.rsplit_once('/')
}

fn quire(test: &TestDb, command: &[&str], dir: &TempDir) -> Result<()> {
    let (servers, name) = cluster(test).unwrap();
    let file = dir.path().join("copy.db").display().to_string();
    let output = block_in_place(|| quire_on(servers, &[command, &[name, file.as_str()]].concat()))?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

async fn read(test: &TestDb, sql: String) -> Result<Vec<Row>> {
    Ok(test.db.read(ReadLevel::Linearizable, Statement::new(sql)).await?)
}

/// Returns all tables except that of the writes' ids. The heads come first, because a trigger
/// compares each event with its head.
async fn tables(test: &TestDb) -> Result<Vec<String>> {
    let sql = match test.db.dialect() {
        Dialect::Sqlite => "SELECT name FROM sqlite_schema WHERE type = 'table'",
        Dialect::Postgres => {
            "SELECT tablename::text FROM pg_tables WHERE schemaname = current_schema()"
        }
        Dialect::MariaDb => {
            "SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE()"
        }
    };
    let mut names = vec!["ev_log".to_owned()];
    for mut row in read(test, sql.to_owned()).await? {
        let name: String = row.take(0)?;
        if name != "ev_log" && name != "ev_request" {
            names.push(name);
        }
    }
    Ok(names)
}

/// Replaces the rows of tables. The triggers that keep events are suspended meanwhile.
async fn put_back(test: &TestDb, copies: &[(String, Vec<Row>)]) -> Result<()> {
    let (mut all, mut last) = (Vec::new(), Vec::new());
    for (table, rows) in copies {
        let mut clear = format!("DELETE FROM {table}");
        match test.db.dialect() {
            Dialect::Sqlite => {
                let of = format!("type = 'trigger' AND tbl_name = '{table}'");
                let triggers = format!("SELECT name, sql FROM sqlite_schema WHERE {of}");
                for mut row in read(test, triggers).await? {
                    all.push(Statement::new(format!("DROP TRIGGER {}", row.take::<String>(0)?)));
                    last.push(Statement::new(row.take::<String>(1)?));
                }
            }
            Dialect::Postgres => {
                all.push(Statement::new(format!("ALTER TABLE {table} DISABLE TRIGGER USER")));
                last.push(Statement::new(format!("ALTER TABLE {table} ENABLE TRIGGER USER")));
            }
            Dialect::MariaDb => clear = format!("TRUNCATE TABLE {table}"),
        }
        all.push(Statement::new(clear));
        for Row(values) in rows {
            let names = Vec::from_iter((1..=values.len()).map(|number| format!("?{number}")));
            let insert = format!("INSERT INTO {table} VALUES({})", names.join(", "));
            all.push(Statement { params: values.clone(), ..Statement::new(insert) });
        }
    }
    let mut tx = test.db.begin(Access::Write).await?;
    tx.run(all).await?;
    if !last.is_empty() {
        tx.run(last).await?;
    }
    Ok(tx.commit(Vec::new()).await?)
}
