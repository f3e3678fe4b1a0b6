//! Sessions take turns with transactions in which "the newest row" or "in time" decides about money.
//! Plain SQLite runs each committed transaction whole, at the time of its commit. It must give the
//! same answers, and each ledger must have the same entries in the same order.
//!
//! The amounts are 1 and -1, so a balance often returns to an earlier value. A replay that only
//! compares answers then notices nothing.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use quire::internal::member::Session;
use quire_base::{Clock, Permission, sql};
use quire_fake_disk::FakeDisk;
use rusqlite::ffi;

use super::super::{Rng, number};
use super::plain::Plain;
use super::{Step, ask};
use crate::tier;
use crate::trio::{Trio, shop};

const SESSIONS: usize = 4;
const TRANSACTIONS: u32 = 60;

struct Ledger {
    schema: &'static str,
    /// A client runs one of these scripts as a transaction. `$amount` is 1 or -1, `$tag` is unique,
    /// and `$read` is the value that the client has read last.
    scripts: &'static [&'static str],
    /// Lists the entries in the ledger's order, without rowids and times.
    entries: &'static str,
}

const BY_ROWID: &str = "
    CREATE TABLE entry(id INTEGER PRIMARY KEY AUTOINCREMENT, tag, amount, balance);
    CREATE TABLE account(id INTEGER PRIMARY KEY, balance);
    CREATE VIEW newest AS SELECT balance FROM entry ORDER BY id DESC LIMIT 1;
    INSERT INTO entry VALUES(1, 0, 0, 0);
    INSERT INTO account VALUES(1, 0)";

const ENTRIES_BY_ROWID: &str = "SELECT tag, balance FROM entry ORDER BY id";

struct Ticking(Arc<AtomicU32>);

impl Clock for Ticking {
    fn monotonic(&self) -> Duration {
        self.unix()
    }

    fn unix(&self) -> Duration {
        Duration::from_millis(self.0.load(Relaxed).into())
    }
}

struct Client {
    session: Session,
    /// The statements of its transaction that it has not sent yet.
    script: VecDeque<String>,
    /// Those that it has sent, with the rows of their answers.
    told: Vec<(String, Vec<Vec<String>>)>,
}

impl Client {
    fn begin(&mut self, ledger: &Ledger, tag: u32, rng: &mut Rng) {
        let begin = ["BEGIN CONCURRENT", "BEGIN CONCURRENT", "BEGIN", "BEGIN IMMEDIATE"];
        let script = format!("{}; {}; COMMIT", pick(&begin, rng), pick(ledger.scripts, rng))
            .replace("$amount", pick(&["1", "-1"], rng))
            .replace("$tag", &tag.to_string());
        self.script = sql::pieces(&script).map(|piece| piece.text.to_owned()).collect();
        self.told.clear();
    }

    /// Sends the next statement. Returns true if that has committed the transaction.
    async fn step(&mut self) -> bool {
        let read = self.told.iter().rev().find_map(|(_, rows)| rows.first()?.first());
        let sql = self.script.pop_front().unwrap().replace("$read", read.map_or("", |it| it));
        match ask(&mut self.session, &Step::query(&sql)).await {
            Ok(answer) => {
                self.told.push((sql, answer.rows));
                self.script.is_empty()
            }
            Err((ffi::SQLITE_BUSY_SNAPSHOT, _)) => {
                ask(&mut self.session, &Step::query("ROLLBACK")).await.unwrap();
                self.script.clear();
                false
            }
            Err(error) => panic!("{sql}: {error:?}"),
        }
    }
}

fn pick<'a>(all: &[&'a str], rng: &mut Rng) -> &'a str {
    all[usize::try_from(rng.below(all.len() as u64)).unwrap()]
}

async fn run_script(session: &mut Session, script: &str) {
    ask(session, &Step { is_query: false, ..Step::query(script) }).await.unwrap();
}

async fn run_seed(ledger: &Ledger, seed: u64) {
    let millis = Arc::new(AtomicU32::new(0));
    quire::internal::sqlite::set_thread_clock(Arc::new(Ticking(millis.clone())));
    let mut sqlite = Plain::new(1);
    sqlite.follow_clock(&millis);
    sqlite.run(0, ledger.schema, &[], false).unwrap();

    let mut node = Trio::on([(1, FakeDisk::unrecorded())].into());
    node.run(1).await;
    node.leader().await;
    let database = node.member(1).open_database(&shop()).await.unwrap();
    let session = || Session::new(node.member(1).clone(), database.clone());
    let mut admin = session();
    admin.set_permission(Permission::Node);
    run_script(&mut admin, ledger.schema).await;
    run_script(&mut admin, "CREATE TABLE tick(n); INSERT INTO tick VALUES(0)").await;
    if seed % 2 == 1 {
        run_script(&mut admin, "CREATE TABLE _quire_concurrent(unused INTEGER)").await;
    }

    let client = |_| Client { session: session(), script: VecDeque::new(), told: Vec::new() };
    let mut clients: Vec<Client> = (0..SESSIONS).map(client).collect();
    let mut rng = Rng(seed);
    let mut committed = 0;
    while committed < TRANSACTIONS {
        // Time passes only while the slot is free, and always with a commit that stores it. So the
        // only time that SQLite could give a transaction is that of its commit.
        let holder = clients.iter().position(|it| it.session.holds_write_slot());
        if holder.is_none() {
            millis.fetch_add(1, Relaxed);
            run_script(&mut admin, "UPDATE tick SET n = unixepoch('subsec')").await;
        }

        let any = usize::try_from(rng.below(SESSIONS as u64)).unwrap();
        let client = &mut clients[holder.unwrap_or(any)];
        if client.script.is_empty() {
            client.begin(ledger, millis.load(Relaxed), &mut rng);
        }
        if client.step().await {
            committed += 1;
            for (sql, rows) in &client.told {
                let expected = sqlite.run(0, &sql.replace(" CONCURRENT", ""), &[], false).unwrap();
                assert_eq!(*rows, expected.rows, "QUIRE_SEED={seed}: {sql}");
            }
        }
    }

    drop(clients);
    let entries = ask(&mut admin, &Step::query(ledger.entries)).await.unwrap().rows;
    let expected = sqlite.run(0, ledger.entries, &[], false).unwrap().rows;
    assert_eq!(entries, expected, "QUIRE_SEED={seed}");
    assert!(entries.len() > 5, "QUIRE_SEED={seed}: {entries:?}");
    drop(admin);
    node.stop_all().await;
}

fn compare(ledger: &Ledger) {
    let all = || (0..number("QUIRE_SEEDS").unwrap_or(tier::size(4, 40, 400))).collect();
    let seeds: Vec<u64> = number("QUIRE_SEED").map_or_else(all, |seed| vec![seed]);
    for seed in seeds {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().start_paused(true).build().unwrap().block_on(run_seed(ledger, seed));
    }
}

#[test]
fn ordered_by_rowid() {
    let scripts = &[
        "SELECT balance FROM entry ORDER BY id DESC LIMIT 1;
         INSERT INTO entry(tag, balance) VALUES($tag, $read + $amount)",
        "SELECT * FROM newest; INSERT INTO entry(tag, balance) VALUES($tag, $read + $amount)",
        "INSERT INTO entry(tag, balance) VALUES($tag, (SELECT * FROM newest) + $amount)",
    ];
    compare(&Ledger { schema: BY_ROWID, scripts, entries: ENTRIES_BY_ROWID });
}

/// No transaction reads the ledger. Its order shows only in the row that they all change.
#[test]
fn ordered_by_rowid_with_the_balance_in_another_table() {
    let scripts = &[
        "UPDATE account SET balance = balance + $amount WHERE id = 1;
         SELECT balance FROM account WHERE id = 1;
         INSERT INTO entry(tag, balance) VALUES($tag, $read)",
        "UPDATE account SET balance = balance + $amount WHERE id = 1;
         INSERT INTO entry(tag, balance) VALUES($tag, (SELECT balance FROM account WHERE id = 1))",
        "INSERT INTO entry(tag, balance) VALUES($tag, $amount);
         UPDATE account SET balance = $amount WHERE id = 1",
    ];
    compare(&Ledger { schema: BY_ROWID, scripts, entries: ENTRIES_BY_ROWID });
}

/// Payments only add to the account. A closing balance must cover exactly the payments before it.
#[test]
fn ordered_by_rowid_with_closing_balances() {
    let scripts = &[
        "UPDATE account SET balance = balance + $tag WHERE id = 1;
         INSERT INTO entry(amount) VALUES($tag)",
        "SELECT balance FROM account WHERE id = 1;
         INSERT INTO entry(tag, balance) VALUES($tag, $read)",
    ];
    let entries = "SELECT balance, (SELECT sum(amount) FROM entry WHERE id < it.id)
                   FROM entry AS it WHERE tag IS NOT NULL ORDER BY id";
    compare(&Ledger { schema: BY_ROWID, scripts, entries });
}

/// Most entries only have an amount, and may come in any order. A statement of account must cover
/// exactly the entries before it.
#[test]
fn ordered_by_rowid_with_statements_of_account() {
    let scripts = &[
        "INSERT INTO entry(amount) VALUES($tag)",
        "INSERT INTO entry(amount) VALUES($tag)",
        "INSERT INTO entry(tag, balance) VALUES($tag, (SELECT sum(amount) FROM entry))",
    ];
    let entries = "SELECT tag, balance, (SELECT sum(amount) FROM entry WHERE id < it.id)
                   FROM entry AS it WHERE tag IS NOT NULL ORDER BY id";
    compare(&Ledger { schema: BY_ROWID, scripts, entries });
}

#[test]
fn ordered_by_a_copied_id() {
    let schema = "
        CREATE TABLE payment(id INTEGER PRIMARY KEY, amount);
        CREATE TABLE entry(payment PRIMARY KEY, tag, balance) WITHOUT ROWID;
        INSERT INTO payment VALUES(1, 0);
        INSERT INTO entry VALUES(1, 0, 0)";
    let scripts = &[
        "INSERT INTO payment(amount) VALUES($amount);
         INSERT INTO entry VALUES(last_insert_rowid(), $tag,
             $amount + (SELECT balance FROM entry ORDER BY payment DESC LIMIT 1))",
        "SELECT balance FROM entry ORDER BY payment DESC LIMIT 1;
         INSERT INTO payment(amount) VALUES($amount);
         INSERT INTO entry VALUES(last_insert_rowid(), $tag, $read + $amount)",
    ];
    compare(&Ledger {
        schema,
        scripts,
        entries: "SELECT tag, balance FROM entry ORDER BY payment",
    });
}

const SCRIPTS_BY_TIME: &[&str] = &[
    "SELECT balance FROM entry ORDER BY at DESC LIMIT 1;
     INSERT INTO entry(tag, balance) VALUES($tag, $read + $amount)",
    "INSERT INTO entry(tag, balance)
     VALUES($tag, $amount + (SELECT balance FROM entry ORDER BY at DESC LIMIT 1))",
];

const ENTRIES_BY_TIME: &str = "SELECT tag, balance FROM entry ORDER BY at";

#[test]
fn ordered_by_time() {
    let schema = "
        CREATE TABLE entry(at PRIMARY KEY DEFAULT (unixepoch('subsec')), tag, balance) WITHOUT ROWID;
        INSERT INTO entry(tag, balance) VALUES(0, 0)";
    compare(&Ledger { schema, scripts: SCRIPTS_BY_TIME, entries: ENTRIES_BY_TIME });
}

#[test]
fn ordered_by_uuidv7() {
    let schema = "
        CREATE TABLE entry(at PRIMARY KEY DEFAULT (uuidv7()), tag, balance) WITHOUT ROWID;
        INSERT INTO entry(tag, balance) VALUES(0, 0)";
    compare(&Ledger { schema, scripts: SCRIPTS_BY_TIME, entries: ENTRIES_BY_TIME });
}

/// An auction ends every 15 ms. A bid counts only before that, and afterwards the highest one wins.
#[test]
fn with_deadlines() {
    let schema = "
        CREATE TABLE auction(id INTEGER PRIMARY KEY, ends, winner);
        CREATE TABLE bid(auction, amount, PRIMARY KEY(auction, amount)) WITHOUT ROWID;
        WITH n(id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM n WHERE id < 99)
        INSERT INTO auction SELECT id, (id + 1) * 0.015 - 0.0005, NULL FROM n";
    let scripts = &[
        "INSERT INTO bid SELECT id, $tag FROM auction
         WHERE id = $tag / 15 AND ends > unixepoch('subsec') RETURNING amount",
        "SELECT ends > unixepoch('subsec') FROM auction WHERE id = $tag / 15;
         INSERT INTO bid SELECT $tag / 15, $tag WHERE $read",
        "UPDATE auction SET winner = (SELECT max(amount) FROM bid WHERE auction = id)
         WHERE id = $tag / 15 - 1 AND winner IS NULL",
    ];
    let entries = "SELECT id, winner, amount FROM auction JOIN bid ON auction = id ORDER BY 1, 3";
    compare(&Ledger { schema, scripts, entries });
}
