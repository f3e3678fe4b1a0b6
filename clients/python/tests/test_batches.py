"""A program loads rows with `executemany`. Batches must make that faster, and change nothing else."""

import contextlib
import sqlite3
from unittest import mock

import quire
from quire.link import Cluster, Link

from .support import NODE_TIMEOUTS, WAIT_SECONDS_MAX, Nodes, NodeTest, Proxy

TABLE = "CREATE TABLE t(n UNIQUE)"
INSERT = "INSERT INTO t VALUES (?)"
ROWS = [(n,) for n in range(30)]


def with_row(row):
    return [*ROWS[:15], row, *ROWS[15:]]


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


class Sizes(BatchTest):
    def test_many_rows_take_few_requests_of_bounded_size(self):
        rows = [(n,) for n in range(10_000)] + [(letter * 400_000,) for letter in "abc"]
        for level in ("", None):
            shop = self.connect(isolation_level=level)
            shop.execute("DELETE FROM t")
            with shop, mock.patch.object(Link, "call", autospec=True, side_effect=Link.call) as calls:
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
