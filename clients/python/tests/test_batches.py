"""A program loads rows with `executemany` or a script. Batches must make that faster, and change nothing else."""

import contextlib
import itertools
import random
import sqlite3
from unittest import mock

import quire
from quire.link import Cluster, Link

from .support import NODE_TIMEOUTS, WAIT_SECONDS_MAX, Nodes, NodeTest, Proxy

TABLE = "CREATE TABLE t(n UNIQUE)"
INSERT = "INSERT INTO t VALUES (?)"
ROWS = [(n,) for n in range(30)]
ENDLESS = "INSERT INTO t WITH RECURSIVE c(x) AS (VALUES (1) UNION ALL SELECT x FROM c) SELECT 0 FROM c WHERE x = 0"


def with_row(row):
    return [*ROWS[:15], row, *ROWS[15:]]


def write_script(rows):
    return "".join(f"INSERT INTO t(n) VALUES ({n!r});" for (n,) in rows)


def count_requests():
    return mock.patch.object(Link, "call", autospec=True, side_effect=Link.call)


class BatchTest(NodeTest):
    def setUp(self):
        super().setUp()
        # The size of a batch must not depend on the speed of this machine.
        self.enterContext(mock.patch("quire.batches.SECONDS_WANTED", 1e9))
        self.other = self.connect(isolation_level=None)
        self.other.execute(TABLE)

    def stored(self):
        return self.query("SELECT n FROM t ORDER BY rowid")


class LikeSqlite3(BatchTest):
    def compare(self, text, rows, schema=TABLE):
        """`rows` may be a function of the connection."""

        def observe(connection):
            connection.executescript(f"DROP TABLE IF EXISTS t; {schema}")
            cursor = connection.execute("INSERT INTO t(n) VALUES (-1)")
            try:
                cursor.executemany(text, rows(connection) if callable(rows) else rows)
                outcome = cursor.rowcount, connection.execute("SELECT last_insert_rowid(), changes()").fetchall()
            except (sqlite3.Error, ArithmeticError, UnicodeError) as error:
                outcome = type(error), str(error), getattr(error, "sqlite_errorcode", None)
            if "ROLLBACK" in text + schema and connection.in_transaction:
                self.assertRaises(quire.TransactionRolledBack, connection.commit)
            else:
                connection.commit()
            return outcome, cursor.lastrowid, connection.execute("SELECT rowid, * FROM t ORDER BY 1").fetchall()

        for level in ("", None):
            with (
                self.subTest(text=text, schema=schema, level=level),
                mock.patch("quire.batches.ROWS_MAX", 10),
                contextlib.closing(sqlite3.connect(":memory:", isolation_level=level)) as memory,
                contextlib.closing(self.connect(isolation_level=level)) as shop,
            ):
                self.assertEqual(observe(shop), observe(memory))

    def test_each_conflict_rule(self):
        for rule in ("ABORT", "FAIL", "IGNORE", "REPLACE", "ROLLBACK"):
            # FAIL keeps the first half of the statement that fails.
            self.compare(f"INSERT OR {rule} INTO t VALUES (? + 100), (?)", [(n, n % 17) for n in range(30)])
            self.compare(INSERT, with_row((3,)), f"CREATE TABLE t(n UNIQUE ON CONFLICT {rule})")

    def test_rows_that_cannot_be_bound(self):
        for row in [(), (object(),), (1 << 63,), ("\ud800",), 7]:
            self.compare(INSERT, with_row(row))
        self.compare(INSERT, [*ROWS[:15], (3,), ()])

    def test_values_and_adapters(self):
        values = [None, True, -(1 << 63), 1.5, "", "8 bytes.", "é\0'", b"", bytearray(b"\0")]
        self.compare(INSERT, [(value,) for value in values])
        self.compare("INSERT INTO t VALUES (:n)", [{"n": value} for value in values])
        with mock.patch.dict(sqlite3.adapters):
            sqlite3.register_adapter(int, hex)
            self.compare(INSERT, ROWS)

    def test_each_kind_of_statement(self):
        self.compare("UPDATE t SET n = n + 1 WHERE ? % 2 = 0 -- every other", ROWS)
        self.compare("WITH new(n) AS (VALUES (?)) INSERT INTO t SELECT n FROM new", ROWS)
        self.compare("INSERT INTO t DEFAULT VALUES", [()] * 30)
        self.compare("INSERT INTO t VALUES (json(?))", with_row(("{",)))
        self.compare(INSERT, ROWS, "CREATE VIRTUAL TABLE t USING fts5(n)")
        self.compare(INSERT, ROWS, "CREATE TEMP TABLE t(n)")

    def test_a_failed_batch_leaves_no_rowid_in_a_default(self):
        schema = "CREATE TABLE t(n UNIQUE, previous DEFAULT (last_insert_rowid()))"
        self.compare("INSERT INTO t(n) VALUES (?)", with_row((3,)), schema)

    def test_a_failed_batch_leaves_no_count_in_a_row(self):
        for call in ("Changes ( )", "changes/*x*/()", "changes(--x\n)"):
            schema = f"CREATE TABLE t(n UNIQUE, count DEFAULT ({call}))"
            self.compare("INSERT INTO t(n) VALUES (?)", with_row((3,)), schema)
        self.compare("INSERT INTO t VALUES (?, total_changes())", with_row((3,)), "CREATE TABLE t(n UNIQUE, count)")

    def test_autocommit_checks_a_deferred_foreign_key_after_each_row(self):
        schema = "PRAGMA foreign_keys = ON; CREATE TABLE t(n UNIQUE, up REFERENCES t(n) DEFERRABLE INITIALLY DEFERRED)"
        schema += "; PRAGMA case_sensitive_like = ON"
        self.compare("INSERT INTO t VALUES (?, ?)", [(n, 5 if n == 4 else None) for n in range(30)], schema)

    def test_generators_that_raise_or_use_the_connection(self):
        self.compare(INSERT, lambda _: ((1 / (15 - n),) for n in range(30)))
        self.compare(INSERT, lambda shop: (shop.execute("SELECT count(*) FROM t").fetchone() for _ in ROWS))

    def test_an_iterator_goes_on_after_the_row_that_failed(self):
        rows = iter(with_row((3,)))
        self.assertRaises(quire.IntegrityError, self.other.executemany, INSERT, rows)
        self.other.executemany(INSERT, rows)
        self.assertEqual(self.stored(), ROWS)


class Scripts(BatchTest):
    NUMBERS = itertools.count()
    WRITES = (
        "INSERT INTO t(n) VALUES ({n})",
        "insert into t(n) values ({n} + 0.5), ('a;{n}') -- ;\n",
        "REPLACE INTO t(n) VALUES ({n} % 5 - 9)",
        "INSERT OR IGNORE INTO t(n) VALUES (?)",
        "UPDATE t SET n = n + 1000 WHERE n = {n} - 3",
        "DELETE FROM t WHERE n = {n} - 7",
    )
    OTHERS = (
        "INSERT INTO t(n) VALUES (-1)",
        "INSERT OR FAIL INTO t(n) VALUES ({n}), (-1)",
        "INSERT INTO missing VALUES (1)",
        "INSERT INTO t(n) VALUES (?0)",
        "INSERT INTO t(n) VALUES ('r{n}') RETURNING n",
        "INSERT INTO t(n) VALUES ('c{n} ' || changes() || ' ' || last_insert_rowid())",
        "CREATE TRIGGER g{n} AFTER DELETE ON t BEGIN INSERT INTO t(n) VALUES (NULL); END",
        "; ".join(f"CREATE TABLE u{{n}}_{number}(x)" for number in range(12)),
        "; ".join(f"CREATE INDEX i{{n}}_{number % 10} ON t(n)" for number in range(12)),
        "SELECT * FROM t",
        "BEGIN",
        "SAVEPOINT a",
        "SAVEPOINT b; DELETE FROM t; ROLLBACK TO b",
    )

    def compare(self, script, prepare=lambda connection: None):
        def observe(connection):
            connection.executescript(f"{TABLE}; INSERT INTO t VALUES (-1)")
            seen = prepare(connection)
            try:
                outcome = connection.executescript(script).rowcount
            except (sqlite3.Error, UnicodeError) as error:
                outcome = type(error), str(error), getattr(error, "sqlite_errorcode", None)
            queries = [
                "SELECT last_insert_rowid(), changes()",
                # On 0.17, a failed batch may count rows twice.
                "SELECT NULL" if isinstance(outcome, tuple) else "SELECT total_changes()",
                "SELECT rowid, * FROM t ORDER BY 1",
                "SELECT sql FROM sqlite_schema WHERE tbl_name NOT GLOB '_quire_*' ORDER BY name",
            ]
            return outcome, connection.in_transaction, [connection.execute(text).fetchall() for text in queries], seen

        with (
            contextlib.closing(sqlite3.connect(":memory:")) as memory,
            contextlib.closing(self.connect(f"{self.url}_{next(self.NUMBERS)}")) as shop,
        ):
            self.assertEqual(observe(shop), observe(memory), script)

    def test_random_scripts(self):
        for seed in range(40):
            rng = random.Random(seed)
            texts = [rng.choice(self.OTHERS if rng.random() < 0.06 else self.WRITES) for _ in range(80)]
            self.compare(";\n".join(text.format(n=n) for n, text in enumerate(texts)))

    def test_each_statement_after_a_run_of_writes(self):
        for text in (*self.OTHERS, "INSERT INTO t(n) VALUES ('\ud800')", "INSERT INTO t(n) VALUES ('"):
            for begin in ("", "BEGIN;"):
                self.compare(f"{begin}{write_script(ROWS[:20])}{text.format(n=99)};{write_script(ROWS[20:])}")

    def test_a_definition_in_the_script_can_forbid_batches(self):
        key = "up REFERENCES t(n) DEFERRABLE INITIALLY DEFERRED"
        for table, change in (("c", f"CREATE TABLE c({key})"), ("t", f"ALTER TABLE t ADD COLUMN {key}")):
            script = f"""PRAGMA foreign_keys = ON; DROP TABLE IF EXISTS c; DELETE FROM t; {write_script(ROWS[:10])}
                {change}; {write_script(ROWS[10:20])} INSERT INTO {table}(up) VALUES (20); {write_script(ROWS[20:])}"""
            self.assertRaisesRegex(quire.IntegrityError, "FOREIGN KEY", self.other.executescript, script)
            self.assertEqual(self.stored(), ROWS[:20])

    def test_callbacks_and_limits_meet_each_statement(self):
        def trace(connection):
            seen = []
            connection.set_trace_callback(lambda text: seen.append(text.rstrip(";")))
            return seen

        self.compare(write_script(with_row((3,))), trace)
        script = write_script(ROWS) + "INSERT INTO t VALUES (? + ?);"
        self.compare(script, lambda connection: bool(connection.setlimit(sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER, 1)))

    def test_a_handler_stops_only_the_statement_that_runs(self):
        self.other.set_progress_handler(lambda: len(self.stored()) == len(ROWS), 1000)
        with self.assertRaisesRegex(quire.OperationalError, "interrupted"):
            self.other.executescript(write_script(ROWS) + ENDLESS)
        self.assertEqual(self.stored(), ROWS)

    def test_the_time_limit_of_the_node_applies_to_each_statement(self):
        def make_too_slow(texts, encode=quire.wire.encode_batch_of_texts):
            return encode([*texts, ENDLESS.encode()] if any(b"(20)" in text for text in texts) else texts)

        nodes = Nodes(1, timeouts=f'{NODE_TIMEOUTS}statement = "2s"')
        shop = self.connect(f"quire://{nodes.addresses[0]}/shop")
        shop.execute(TABLE)
        for begin, end in (("BEGIN;", "COMMIT"), ("", "")):
            with mock.patch("quire.wire.encode_batch_of_texts", make_too_slow):
                shop.executescript(f"{begin} DELETE FROM t; {write_script(ROWS)} {end}")
            self.assertEqual(shop.execute("SELECT n FROM t").fetchall(), ROWS)

    def test_or_rollback_ends_the_transaction(self):
        script = f"BEGIN; {write_script(ROWS)} INSERT OR ROLLBACK INTO t VALUES (3)"
        self.assertRaisesRegex(quire.IntegrityError, "^UNIQUE", self.other.executescript, script)
        self.assertRaises(quire.TransactionRolledBack, self.other.commit)
        self.assertEqual(self.stored(), [])

    def test_many_statements_take_few_requests(self):
        rows = [(n,) for n in range(6000)]
        tables = "".join(f"CREATE TABLE IF NOT EXISTS u{n}(x);" for n in range(60))
        for begin, end in (("", ""), ("BEGIN;", "COMMIT")):
            with count_requests() as calls:
                self.other.executescript(f"{begin} {tables} DELETE FROM t; {write_script(rows)} {end}")
            self.assertLess(calls.call_count, 30)
            self.assertEqual(self.stored(), rows)


class Sizes(BatchTest):
    def test_many_rows_take_few_requests_of_bounded_size(self):
        rows = [(n,) for n in range(10_000)] + [(letter * 400_000,) for letter in "abc"]
        for level in ("", None):
            shop = self.connect(isolation_level=level)
            shop.execute("DELETE FROM t")
            with shop, count_requests() as calls:
                self.assertEqual(shop.executemany(INSERT, rows).rowcount, len(rows))
            self.assertLess(calls.call_count, 10)
            self.assertLess(max(len(call.args[1]) for call in calls.call_args_list), 1 << 20)
            self.assertEqual(self.stored(), rows)

    def test_a_batch_above_the_limit_of_the_node_goes_row_by_row(self):
        nodes = Nodes(1, timeouts=f'{NODE_TIMEOUTS}\n[limits]\nframe_bytes = "1MiB"')
        self.enterContext(mock.patch("quire.batches.BYTES_MAX", 4 << 20))
        for level in ("", None):
            with self.connect(f"quire://{nodes.addresses[0]}/shop{level}", isolation_level=level) as shop:
                shop.execute(TABLE)
                shop.executemany("INSERT INTO t VALUES (? + 0)", [(f"{n:50000}",) for (n,) in ROWS])
            self.assertEqual(shop.execute("SELECT n FROM t").fetchall(), ROWS)

    def test_a_concurrent_transaction_blocks_no_writer(self):
        self.nodes.manage("concurrent", "on", self.database)
        impatient = self.connect(isolation_level=None, timeout=0)
        for level in ("CONCURRENT", ""):
            impatient.execute("DELETE FROM t")
            with self.connect(isolation_level=level) as shop:
                shop.executemany(INSERT, ROWS)
                impatient.execute(INSERT, [99])
            self.assertCountEqual(self.stored(), [*ROWS, (99,)])


class LostBatches(BatchTest):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.object(Cluster, "set_members"))
        self.enterContext(mock.patch("quire.link._SILENCE_SECONDS", WAIT_SECONDS_MAX))
        self.proxy = Proxy(self.nodes.addresses[0])
        self.addCleanup(self.proxy.close)
        self.proxy_url = f"quire://{self.proxy.address}/{self.database}"
        self.other.executescript("DROP TABLE t; CREATE TABLE t(n CHECK (n IS NOT 'bad'))")

    def test_each_row_is_stored_once(self):
        rows = with_row(("marked",))
        for level in ("", None):
            for lose in (self.proxy.lose_request, self.proxy.lose_answer):
                self.other.execute("DELETE FROM t")
                lose(b"marked")
                with self.connect(self.proxy_url, isolation_level=level) as shop:
                    self.assertEqual(shop.executemany(INSERT, rows).rowcount, len(rows))
                    lose(b"bad")
                    self.assertRaises(quire.IntegrityError, shop.executemany, INSERT, with_row(("bad",)))
                self.assertEqual(self.stored(), rows + ROWS[:15])

    def test_each_statement_of_a_script_runs_once(self):
        rows = with_row(("marked",))
        for begin in ("", "BEGIN;"):
            for lose in (self.proxy.lose_request, self.proxy.lose_answer):
                self.other.execute("DELETE FROM t")
                lose(b"marked")
                lose(b"bad")
                with self.connect(self.proxy_url) as shop:
                    script = begin + write_script(rows + with_row(("bad",)))
                    self.assertRaisesRegex(quire.IntegrityError, "^CHECK", shop.executescript, script)
                self.assertEqual(self.stored(), rows + ROWS[:15])

    def test_a_rowid_of_a_script_is_not_lost_in_silence(self):
        shop = self.connect(self.proxy_url)
        shop.executescript("DELETE FROM t;" * 20 + "INSERT INTO t VALUES (1); DELETE FROM t WHERE 0")
        self.proxy.lose_request(b"last_insert_rowid")
        self.assertRaises(quire.SessionLost, shop.execute, "SELECT last_insert_rowid()")

    def test_a_replay_may_give_other_rowids(self):
        with self.connect(self.proxy_url) as shop:
            shop.executemany(INSERT, ROWS)
            self.assertRaises(quire.IntegrityError, shop.executemany, INSERT, with_row(("bad",)))
            self.proxy.lose_request(b"COMMIT", then=lambda: self.other.execute(INSERT, [99]))
        self.assertEqual(self.stored(), [(99,), *ROWS, *ROWS[:15]])

    def test_a_replay_must_give_the_same_rowcount(self):
        shop = self.connect(self.proxy_url)
        self.assertEqual(shop.executemany("DELETE FROM t WHERE n = ?", ROWS).rowcount, 0)
        self.proxy.lose_request(b"COMMIT", then=lambda: self.other.execute(INSERT, [5]))
        self.assertRaises(quire.TransactionRolledBack, shop.commit)
        self.assertEqual(self.stored(), [(5,)])
