//! Sessions take turns with the statements of concurrent and plain transactions. Plain SQLite runs
//! each committed transaction whole, in the order of the commits. It must give the answers that the
//! client got, and end with the same rows.
//!
//! SQLite gets the statements as the client wrote them, so it chooses other rowids. No query shows
//! them. Instead, each rowid that a client was told must lead to the row that it inserted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quire::internal::member::Session;
use quire::internal::sqlite::Value;
use quire_base::{Permission, sql};
use quire_fake_disk::FakeDisk;
use rusqlite::ffi;

use super::super::{Rng, number};
use super::plain::Plain;
use super::{Answer, Step, ask};
use crate::tier;
use crate::trio::{Trio, shop};

const SESSIONS: usize = 5;
const TRANSACTIONS: u64 = 250;

/// Each inserted row has a new `tag`.
const SCHEMA: &str = "
    CREATE TABLE account(id INTEGER PRIMARY KEY, balance INTEGER CHECK (balance >= 0));
    WITH n(id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM n WHERE id < 29) INSERT INTO account SELECT id, 9 FROM n;
    CREATE TABLE note(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, tag, name UNIQUE, n DEFAULT 0);
    CREATE TABLE serial(id INTEGER PRIMARY KEY AUTOINCREMENT, tag, name, n DEFAULT 0);
    CREATE TABLE keyless(tag, name, n DEFAULT 0);
    CREATE TABLE child(tag, name REFERENCES account DEFERRABLE INITIALLY DEFERRED, n DEFAULT 0);
    CREATE TRIGGER echo AFTER INSERT ON keyless WHEN new.name = 3 BEGIN
        INSERT INTO note(tag) VALUES (-new.tag);
        INSERT INTO serial(tag) VALUES (-new.tag);
    END;
    CREATE VIRTUAL TABLE words USING fts5(tag, name, n);";

const TABLES: [&str; 5] = ["note", "serial", "keyless", "child", "words"];

struct Client {
    session: Session,
    /// The open transaction's statements with their answers.
    told: Vec<(Step, Answer)>,
    /// Table, tag and rowid of its inserts.
    inserted: Vec<(&'static str, u64, i64)>,
}

struct World {
    rng: Rng,
    clients: Vec<Client>,
    sqlite: Plain,
    tags: u64,
    rowids: BTreeMap<(&'static str, u64), i64>,
    /// Each rowid that AUTOINCREMENT has given to a committed row.
    serials: BTreeSet<i64>,
    committed: u64,
    conflicts: u64,
}

fn exec(sql: &str) -> Step {
    Step { is_query: false, ..Step::query(sql) }
}

/// Leaves out the rowid.
fn visible(answer: &Answer) -> Answer {
    answer.clone().map(|rows| super::Rows { counters: (0, rows.counters.1), ..rows })
}

impl World {
    /// Returns a statement, and the table if it inserts one row with the newest tag.
    fn statement(&mut self) -> (Step, Option<&'static str>) {
        self.tags += 2;
        let (tag, rng) = (self.tags, &mut self.rng);
        // The virtual table needs the slot, so it is rare.
        let table = TABLES[usize::try_from(rng.below(41) / 10).unwrap()];
        let (name, id) = (rng.below(31), rng.below(30));
        let rule =
            ["", "", "OR REPLACE", "OR IGNORE", "OR FAIL"][usize::try_from(rng.below(5)).unwrap()];
        let insert = format!("INSERT {rule} INTO {table}");
        let params = vec![Value::Integer(tag.cast_signed()), Value::Integer(name.cast_signed())];
        let one = |sql: String| (Step { params: params.clone(), ..exec(&sql) }, Some(table));
        let sql = match rng.below(24) {
            0..3 => return one(format!("{insert}(tag, name) VALUES(?, ?)")),
            3 => return one(format!("{insert}(tag, rowid, name) VALUES(?1, ?3, ?2)")),
            4 => format!(
                "{insert}(tag, name) VALUES({tag}, {name}), ({tag} + 1, {id}) RETURNING tag"
            ),
            5 => format!(
                "INSERT INTO note VALUES(NULL, {tag}, {name}, 0) ON CONFLICT DO UPDATE SET n = n + 1 RETURNING n"
            ),
            6 if rng.one_in(4) => {
                format!("{insert}(tag, name) SELECT {tag}, balance FROM account WHERE id = {id}")
            }
            6..9 => format!("SELECT balance FROM account WHERE id = {id}"),
            9 | 10 => format!("SELECT tag, n FROM {table} WHERE name = {name} ORDER BY tag"),
            11 => format!("SELECT id, balance FROM account WHERE id BETWEEN {id} AND {id} + 6"),
            12..15 => format!(
                "UPDATE account SET balance = balance + {} - 5 WHERE id = {id}",
                rng.below(10)
            ),
            15 => format!("UPDATE account SET balance = {name} WHERE id = {id} RETURNING balance"),
            16 => format!("UPDATE {table} SET n = n + 1 WHERE name = {name}"),
            17 | 18 => format!("DELETE FROM {table} WHERE name = {name}"),
            19 => format!("DELETE FROM serial WHERE tag > {tag} - 9"),
            20 => "SAVEPOINT part".to_owned(),
            21 => "ROLLBACK TO part".to_owned(),
            22 => "SELECT changes()".to_owned(),
            _ if rng.one_in(8) => {
                format!("CREATE INDEX index_{tag} ON account(balance) WHERE id = {id}")
            }
            _ => "RELEASE part".to_owned(),
        };
        (if sql::may_yield_rows(&sql) { Step::query(&sql) } else { exec(&sql) }, None)
    }

    async fn step(&mut self) -> Result<(), String> {
        // Any other session could wait for the holder of the slot.
        let holder = self.clients.iter().position(|it| it.session.holds_write_slot());
        let at = holder.unwrap_or(usize::try_from(self.rng.below(SESSIONS as u64)).unwrap());
        let is_open = self.clients[at].session.client_has_transaction();
        let (step, table) = match (is_open, self.rng.below(20)) {
            (false, 0..12) => (exec("BEGIN CONCURRENT"), None),
            (false, 12..15) => (exec("BEGIN"), None),
            (false, 15) => (exec("BEGIN IMMEDIATE"), None),
            (true, 0..5) => (exec("COMMIT"), None),
            (true, 5) => (exec("ROLLBACK"), None),
            _ => self.statement(),
        };
        // `changes()` belongs to the session's earlier transactions, too.
        let client = &mut self.clients[at];
        let has_counted =
            client.told.iter().any(|(it, told)| it.sql.starts_with("UPDATE") && told.is_ok());
        // When FTS5 writes its index, SQLite counts those rows, even in a later CREATE INDEX. After
        // RETURNING the node has written it already, and keeps the count of the INSERT.
        let has_flushed = client
            .told
            .iter()
            .any(|(it, _)| it.sql.contains("words") && it.sql.contains("RETURNING"));
        let is_comparable = has_counted && !has_flushed;
        if step.sql == "SELECT changes()" && !is_comparable || !is_open && step.sql.contains("part")
        {
            return Ok(());
        }
        let answer = ask(&mut client.session, &step).await;
        if matches!(answer, Err((ffi::SQLITE_BUSY_SNAPSHOT, _))) {
            self.conflicts += 1;
            if client.session.client_has_transaction() {
                ask(&mut client.session, &exec("ROLLBACK")).await.unwrap();
            }
            (client.told, client.inserted) = Default::default();
            return Ok(());
        }
        if let Err((code, message)) = &answer
            && message.contains("another transaction has committed first")
        {
            self.conflicts += 1;
            return self.check_violation(at, *code);
        }
        if let (Some(table), Ok(super::Rows { counters: (rowid, 1), .. })) = (table, &answer) {
            client.inserted.push((table, self.tags, *rowid));
        }
        client.told.push((step, answer));
        if client.session.client_has_transaction() { Ok(()) } else { self.end(at) }
    }

    /// The COMMIT has reported a constraint. SQLite must break it too, with a statement that had
    /// succeeded on the node.
    fn check_violation(&mut self, at: usize, code: i32) -> Result<(), String> {
        let client = &mut self.clients[at];
        client.inserted.clear();
        let told = std::mem::take(&mut client.told);
        let broken = told.iter().find_map(|(step, node)| {
            let text = step.sql.replace("BEGIN CONCURRENT", "BEGIN");
            self.sqlite.run(0, &text, &step.params, false).err().filter(|_| node.is_ok())
        });
        self.sqlite.run(0, "ROLLBACK", &[], false).map_err(|(_, why)| why)?;
        match broken {
            Some((broken, _)) if broken == code => Ok(()),
            _ => Err(format!("COMMIT gave {code}, and SQLite {broken:?} in {told:#?}")),
        }
    }

    /// Gives SQLite a transaction that has ended.
    fn end(&mut self, at: usize) -> Result<(), String> {
        let client = &mut self.clients[at];
        let (told, inserted) =
            (std::mem::take(&mut client.told), std::mem::take(&mut client.inserted));
        let writes = told
            .iter()
            .any(|(it, _)| !sql::is_read_only(&it.sql) && sql::control(&it.sql).is_none());
        if !writes || told.last().is_some_and(|(step, _)| step.sql == "ROLLBACK") {
            // Its position in the order is that of its snapshot.
            return Ok(());
        }
        for (step, node) in &told {
            let text = step.sql.replace("BEGIN CONCURRENT", "BEGIN");
            let mut sqlite = self.sqlite.run(0, &text, &step.params, false);
            let mut node = node.clone();
            if step.is_query || !sql::Verb::of(&text).counts_changes() {
                [&mut node, &mut sqlite]
                    .into_iter()
                    .flatten()
                    .for_each(|rows| rows.counters = (0, 0));
            }
            if visible(&node) != visible(&sqlite) {
                return Err(format!("{text}\nnode:   {node:?}\nSQLite: {sqlite:?}\nin {told:#?}"));
            }
        }
        if self.sqlite.in_transaction(0) {
            // Its COMMIT has failed.
            return self.sqlite.run(0, "ROLLBACK", &[], false).map(drop).map_err(|(_, why)| why);
        }
        self.committed += 1;
        let has_undone = told.iter().any(|(step, _)| step.sql.starts_with("ROLLBACK TO"));
        for (table, tag, rowid) in inserted {
            self.rowids.insert((table, tag), rowid);
            if table == "serial" && !has_undone && !self.serials.insert(rowid) {
                return Err(format!("AUTOINCREMENT gave {rowid} twice"));
            }
        }
        Ok(())
    }

    async fn compare_rows(&mut self, session: &mut Session) -> Result<(), String> {
        let all = TABLES.map(|table| format!("SELECT tag, name, n FROM {table} ORDER BY tag"));
        for sql in all
            .iter()
            .map(String::as_str)
            .chain(["SELECT * FROM account", "PRAGMA integrity_check"])
        {
            let node = ask(session, &Step::query(sql)).await.unwrap().rows;
            let sqlite = self.sqlite.run(0, sql, &[], false).unwrap().rows;
            if node != sqlite {
                return Err(format!("{sql}\nnode:   {node:?}\nSQLite: {sqlite:?}"));
            }
        }
        for table in TABLES {
            let all = Step::query(&format!("SELECT tag, rowid FROM {table} WHERE tag > 0"));
            for row in ask(session, &all).await.unwrap().rows {
                let told = self.rowids.get(&(table, row[0].parse().unwrap()));
                if told.is_some_and(|told| told.to_string() != row[1]) {
                    return Err(format!("{table} has {row:?}, but its client was told {told:?}"));
                }
            }
        }
        Ok(())
    }
}

/// Returns the number of conflicts.
async fn run_seed(seed: u64) -> Result<u64, String> {
    let mut node = Trio::on([(1, FakeDisk::unrecorded())].into());
    node.run(1).await;
    node.leader().await;
    let database = node.member(1).open_database(&shop()).await.unwrap();
    let session = || Session::new(node.member(1).clone(), database.clone());
    let client = |_| Client { session: session(), told: Vec::new(), inserted: Vec::new() };
    let mut world = World {
        rng: Rng(seed),
        clients: (0..SESSIONS).map(client).collect(),
        sqlite: Plain::new(1),
        tags: 0,
        rowids: BTreeMap::new(),
        serials: BTreeSet::new(),
        committed: 0,
        conflicts: 0,
    };
    let mut admin = session();
    ask(&mut admin, &exec(SCHEMA)).await.unwrap();
    world.sqlite.run(0, SCHEMA, &[], false).unwrap();
    if seed % 2 == 1 {
        admin.set_permission(Permission::Node);
        ask(&mut admin, &exec("CREATE TABLE _quire_concurrent(unused INTEGER)")).await.unwrap();
    }
    while world.committed < TRANSACTIONS {
        tokio::time::timeout(Duration::from_secs(60), world.step()).await.expect("a step waits")?;
    }
    world.clients.clear();
    world.compare_rows(&mut admin).await?;
    drop(admin);
    node.stop_all().await;
    Ok(world.conflicts)
}

/// The long tier has 100,000 committed transactions.
#[test]
fn commits_are_a_serial_order() {
    let all = || (0..number("QUIRE_SEEDS").unwrap_or(tier::size(8, 400, 4000))).collect();
    let seeds: Vec<u64> = number("QUIRE_SEED").map_or_else(all, |seed| vec![seed]);
    for seed in seeds {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().start_paused(true).build().unwrap();
        match runtime.block_on(run_seed(seed)) {
            Ok(conflicts) => assert!((1..TRANSACTIONS).contains(&conflicts), "{seed}: {conflicts}"),
            Err(why) => panic!("QUIRE_SEED={seed}: the node differs from SQLite: {why}"),
        }
    }
}
