"""Runs the same calls on `sqlite3` and on Quire, and compares all that a program can see."""

import concurrent.futures
import contextlib
import decimal
import os
import random
import re
import sqlite3
import subprocess
import sys
import unittest
from unittest import mock

import quire

from .support import PACKAGE, WAIT_SECONDS_MAX, NodeTest

SCHEMA = """
    CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT UNIQUE, n CHECK (n IS NOT 13));
    CREATE TABLE typed(flag BOOLEAN, at DATETIME, day DATE);
    CREATE TABLE child(parent REFERENCES t(id));
"""


def execute(text, parameters=()):
    return text, lambda connection: connection.execute(text, parameters)


def execute_many(text, rows):
    return f"many: {text}", lambda connection: connection.executemany(text, rows)


def execute_script(text):
    return f"script: {text}", lambda connection: connection.executescript(text)


def assign(name, value):
    return f"{name} = {value!r}", lambda connection: setattr(connection, name, value)


COMMIT = "commit()", lambda connection: connection.commit()
ROLLBACK = "rollback()", lambda connection: connection.rollback()
READ_ALL = execute("SELECT * FROM t ORDER BY id")

TRANSACTION_CALLS = [
    COMMIT,
    ROLLBACK,
    READ_ALL,
    execute("INSERT INTO t(n) VALUES (1)"),
    execute("INSERT INTO t(n) VALUES (13)"),
    execute("INSERT INTO missing VALUES (1)"),
    execute("/* note */ replace INTO t(name) VALUES ('a')"),
    execute("INSERT OR IGNORE INTO t(name) VALUES ('a')"),
    execute("INSERT INTO t(n) VALUES (2), (3) RETURNING id, n"),
    execute("UPDATE t SET n = id * 2 WHERE id % 2 = 0"),
    execute("DELETE FROM t WHERE id % 3 = 0"),
    execute("WITH c(x) AS (VALUES (7)) INSERT INTO t(n) SELECT x FROM c"),
    execute("CREATE TABLE extra(x)"),
    execute("DROP TABLE extra"),
    execute_many("INSERT INTO t(n) VALUES (?)", [(4,), (5,)]),
    execute_many("INSERT INTO t(n) VALUES (?)", [(6,), (13,), (7,)]),
    execute_script("INSERT INTO t(n) VALUES (8); SELECT 1; UPDATE t SET n = 9 WHERE n = 8"),
    execute("BEGIN"),
    execute("SAVEPOINT a"),
    execute('SAVEPOINT "B"'),
    execute("RELEASE [A]"),
    execute("RELEASE SAVEPOINT b"),
    execute("ROLLBACK TO a"),
    execute("ROLLBACK TRANSACTION TO SAVEPOINT b"),
]
ENDING_CALLS = [execute("END TRANSACTION;"), execute("ROLLBACK"), execute("BEGIN IMMEDIATE")]


def observe(connection, call):
    try:
        seen = call(connection)
        if isinstance(seen, sqlite3.Cursor | quire.Cursor):
            seen = repr(seen.fetchall()), seen.description, seen.rowcount, seen.lastrowid
    except Exception as error:
        code = getattr(error, "sqlite_errorcode", None)
        seen = type(error), code and (code, error.sqlite_errorname, str(error))
    return seen, connection.in_transaction


class LikeSqlite3(NodeTest):
    def compare(self, calls, **keywords):
        standard = self.enterContext(contextlib.closing(sqlite3.connect(":memory:", **keywords)))
        ours = self.connect(**keywords)
        for number, (name, call) in enumerate([execute_script(SCHEMA), COMMIT, *calls]):
            self.assertEqual(observe(ours, call), observe(standard, call), f"call {number}: {name}")

    def compare_random_calls(self, calls, **keywords):
        self.compare(random.Random(repr(keywords)).choices(calls, k=300), **keywords)

    def test_implicit_transactions(self):
        self.compare_random_calls(TRANSACTION_CALLS + ENDING_CALLS)

    def test_immediate_transactions(self):
        self.compare_random_calls(TRANSACTION_CALLS + ENDING_CALLS, isolation_level="IMMEDIATE")

    def test_changes_of_the_isolation_level(self):
        changes = [assign("isolation_level", level) for level in (None, None, "", "wrong")]
        self.compare_random_calls(TRANSACTION_CALLS + ENDING_CALLS + changes, isolation_level=None)

    @unittest.skipIf(sys.version_info < (3, 12), "sqlite3 has autocommit from Python 3.12 on")
    def test_autocommit_on(self):
        self.compare_random_calls(TRANSACTION_CALLS + ENDING_CALLS, autocommit=True)

    @unittest.skipIf(sys.version_info < (3, 12), "sqlite3 has autocommit from Python 3.12 on")
    def test_autocommit_off(self):
        self.compare_random_calls(TRANSACTION_CALLS, autocommit=False)

    def test_values(self):
        values = [None, True, -(2**63), 2**63, 0.1, float("inf"), float("nan"), "", "a\0b", "ü😀"]
        values += ["x" * 100_000, "\ud800", b"", b"\0\xff", bytearray(b"a"), memoryview(b"ab"), {}]
        self.compare(
            [execute("SELECT ?1, typeof(?1)", [value]) for value in values]
            + [
                execute("INSERT INTO typed VALUES (1, '2020-01-02 03:04:05', 5), (0, 1.5, NULL)"),
                execute("SELECT * FROM typed"),
                execute("SELECT CAST(x'ff' AS TEXT)"),
                assign("text_factory", bytes),
                execute("SELECT CAST(x'ff' AS TEXT), 'a', 1"),
            ]
        )

    def test_parameters(self):
        self.compare(
            [
                execute("SELECT :a, @b, $c, :a, ':d' /* :e */ -- ?", {"a": 1, "b": 2, "c": 3}),
                execute("SELECT ?2, ?, ?1", (1, 2, 3)),
                execute("SELECT :a", {}),
                execute("SELECT ?", {"a": 1}),
                execute("SELECT ?", ()),
                execute("SELECT ?", (1, 2)),
                execute("SELECT ?", 1),
                execute("SELECT " + ", ".join("?" * 300), range(300)),
                execute_many("INSERT INTO t(name) VALUES (:x)", [{"x": "a"}, {"x": "b"}]),
                execute_many("SELECT ?", [(1,)]),
                READ_ALL,
            ]
        )

    def test_statements(self):
        trigger = """CREATE TRIGGER copy AFTER INSERT ON t BEGIN
            INSERT INTO child VALUES (CASE WHEN 1 THEN new.id END); SELECT ';'; END;"""
        many_rows = """WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 6000)
            INSERT INTO t(name) SELECT 'a long name ' || x FROM c RETURNING name"""
        texts = ["", " -- nothing", "; SELECT 1; -- end", "SELECT 1; SELECT 2", "SELEC", "SELECT '"]
        texts += ["SELECT 1\0", "COMMIT now", "PRAGMA user_version = 7", "PRAGMA user_version"]
        texts += ["PRAGMA table_info(t)", "PRAGMA foreign_keys", "VACUUM", "ANALYZE", trigger]
        texts += ["CREATE TEMP TABLE scratch(x)", "SELECT * FROM scratch", many_rows, READ_ALL[0]]
        texts += ["INSERT INTO child VALUES (-1)", "COMMIT", "PRAGMA foreign_keys = ON"]
        texts += ["INSERT INTO child VALUES (-2)", "INSERT INTO t(id) VALUES ('text')"]
        texts += ["INSERT INTO t(id) VALUES (1)", "SELECT count(*), last_insert_rowid() FROM child"]
        script = execute_script(f"DROP TRIGGER copy; {trigger} BEGIN; DELETE FROM child; SELEC")
        self.compare([*map(execute, texts), script, ROLLBACK, execute("SELECT * FROM child")])

    def test_counters_in_sql_after_an_autocommit_write(self):
        counters = execute("SELECT last_insert_rowid(), changes(), total_changes()")
        self.compare([execute("INSERT INTO t(n) VALUES (1)"), counters], isolation_level=None)

    def test_cursors_and_rows(self):
        def fetch_in_parts(connection):
            cursor = connection.execute("VALUES (1), (2), (3), (4), (5)")
            return cursor.fetchone(), cursor.fetchmany(), cursor.fetchmany(2), list(cursor)

        def use_closed_cursor(connection):
            cursor = connection.execute("SELECT 1")
            cursor.close()
            return cursor.fetchone()

        def use_row(connection):
            row = connection.execute('SELECT 1 AS a, 2 AS "b""", 3 AS a').fetchone()
            return row, row.keys(), row["A"], row[1:], dict(row)

        def fail_in_block(connection):
            with connection:
                connection.execute("INSERT INTO t(n) VALUES (1)")
                raise KeyError

        self.compare(
            [
                ("parts", fetch_in_parts),
                ("closed", use_closed_cursor),
                ("block", fail_in_block),
                READ_ALL,
                assign("row_factory", lambda cursor, row: (cursor.description[0][0], row)),
                execute("SELECT 1 AS one"),
                assign("row_factory", sqlite3.Row),
                ("row", use_row),
            ]
        )

    def test_adapters_and_converters(self):
        class Price(decimal.Decimal):
            pass

        quire.register_adapter(Price, str)
        quire.register_converter("price", lambda data: Price(data.decode()))
        text = 'SELECT ? AS "a [price]", 2 AS "b [PRICE]", NULL AS "c [price]", 4 AS "d [other]"'
        self.compare([execute(text, [Price("1.50")])], detect_types=quire.PARSE_COLNAMES)


class Rows(NodeTest):
    """Large results come as columns, and small ones as rows. Up to Quire 0.17, all come as rows."""

    VALUES = [
        ["NULL"],
        ["0", "-1", "9223372036854775807", "-9223372036854775808"],
        ["1.0", "-0.5", "9e999", "5e-324"],
        ["''", "'1'", "'7 bytes'", "'8 bytes.'", "'ü😀'", "printf('%.3000c', 'x')"],
        ["x''", "x'00'", "x'ff'", "zeroblob(8)", "zeroblob(3000)"],
        ["char(0)", "'ü' || char(0) || 'b'"],
    ]
    NOT_UTF8 = ["CAST(x'ff' AS TEXT)", "CAST(x'61c3' AS TEXT)", "CAST(x'eda080' AS TEXT)", "CAST(x'ff00' AS TEXT)"]

    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.dict(sqlite3.converters, TAGGED=lambda data: ("tagged", data)))
        keywords = {"isolation_level": None, "detect_types": sqlite3.PARSE_COLNAMES}
        self.standard = self.enterContext(contextlib.closing(sqlite3.connect(":memory:", **keywords)))
        self.ours = self.connect(**keywords)

    def fill(self, rng, kinds):
        """Makes a table whose columns have values of one, two or all kinds."""
        width = rng.choice([1, 2, 5, 16, 17, 33])
        columns = [sum(rng.sample(kinds, rng.choice([1, 2, len(kinds)])), []) for _ in range(width)]
        rows = [", ".join(map(rng.choice, columns)) for _ in range(rng.choice([1, 15, 16, 17, 300]))]
        names = ", ".join(f"c{n}" for n in range(width))
        for connection in (self.standard, self.ours):
            connection.executescript(f"DROP TABLE IF EXISTS t; CREATE TABLE t({names})")
            connection.execute(f"INSERT INTO t VALUES ({'), ('.join(rows)})")

    def test_random_tables(self):
        def fetch(connection, text):
            cursor = connection.execute(text)
            parts = [[cursor.fetchone()], cursor.fetchmany(7), [next(cursor, None)], cursor.fetchall(), list(cursor)]
            return repr([[row and (type(row), *row) for row in part] for part in parts])

        row_factories = [None, None, sqlite3.Row, lambda cursor, row: [cursor.description[0][0], *row]]
        for seed in range(60):
            rng = random.Random(seed)
            text_factory = rng.choice([str, str, bytes, lambda data: data.decode("latin-1")])
            self.fill(rng, self.VALUES if text_factory is str else [*self.VALUES, self.NOT_UTF8])
            row_factory = rng.choice(row_factories)
            for connection in (self.standard, self.ours):
                connection.text_factory, connection.row_factory = text_factory, row_factory
            for text in ("SELECT * FROM t", """SELECT *, iif(typeof(c0) = 'real', 1, c0) AS "a [tagged]" FROM t"""):
                self.assertEqual(fetch(self.ours, text), fetch(self.standard, text), f"seed {seed}")

    def test_a_text_that_is_not_utf8_fails_only_at_its_row(self):
        for count in (3, 100):
            text = f"""WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT {count})
                SELECT iif(x = 3, CAST(x'c3' AS TEXT), 'ü') FROM c"""
            for connection in (self.standard, self.ours):
                cursor = connection.execute(text)
                self.assertEqual(cursor.fetchmany(2), [("ü",), ("ü",)])
                self.assertRaisesRegex(sqlite3.OperationalError, "Could not decode to UTF-8", cursor.fetchall)

    def test_the_hash_is_the_same_for_both_kinds_of_message(self):
        with mock.patch("quire.wire._HELLO_COLUMNS", 0):
            without_columns = self.connect()
        hashes = set()
        for seed in range(10):
            self.fill(random.Random(seed), [*self.VALUES, self.NOT_UTF8])
            answers = [connection._session.query("SELECT * FROM t") for connection in (self.ours, without_columns)]
            hashes.add(quire.rows.compute_hash(answers[0]))
            self.assertIn(quire.rows.compute_hash(answers[1]), hashes)
        self.assertEqual(len(hashes), 10)

    def test_the_hash_tells_types_apart(self):
        values = ["1", "1.0", "'1'", "x'31'", "x'ff'", "CAST(x'ff' AS TEXT)", "NULL", "''", "x''"]
        hashes = {quire.rows.compute_hash(self.ours._session.query(f"SELECT {value}")) for value in values}
        self.assertEqual(len(hashes), len(values))


class Splitting(unittest.TestCase):
    def test_random_scripts_end_where_sqlite_says(self):
        parts = [";", ";", ";", " ", "\n", "a", "a$b", "é", "1", "?", "(", ")", "-", "/", "*", "--", "/*", "*/"]
        parts += ["'", '"', "`", "[", "]", "';'", " CREATE TRIGGER ", " END", "'a'," * 600]

        def has_statement(text):
            return not re.fullmatch(r"(?>\s|;|--.*|/\*(?s:.*?)(\*/|\Z))*", text)

        for seed in range(3000):
            script = "".join(random.Random(seed).choices(parts, k=20))
            expected, start = [], 0
            for end in (match.start() for match in re.finditer(";", script)):
                if sqlite3.complete_statement(script[start : end + 1]):
                    expected.append(script[start:end])
                    start = end + 1
            expected = list(filter(has_statement, [*expected, script[start:]]))
            found = list(quire.sql.split(script))
            self.assertEqual(len(found), len(expected), f"seed {seed}")
            for text, with_blanks in zip(found, expected):
                self.assertTrue(with_blanks.endswith(text), f"seed {seed}")
                self.assertFalse(has_statement(with_blanks.removesuffix(text)), f"seed {seed}")


class Connections(NodeTest):
    def test_threads_share_a_connection(self):
        shop = self.connect(isolation_level=None)
        shop.execute("CREATE TABLE t(n)")

        def insert(number):
            return shop.execute("INSERT INTO t VALUES (?)", [number]).lastrowid, number

        with concurrent.futures.ThreadPoolExecutor(4) as threads:
            inserted = sorted(threads.map(insert, range(100)))
            strict = self.connect(check_same_thread=True)
            self.assertIsInstance(threads.submit(strict.cursor).exception(), quire.ProgrammingError)
        self.assertEqual(self.query("SELECT rowid, n FROM t"), inserted)

    @mock.patch("quire.link._PROBE_SECONDS", WAIT_SECONDS_MAX)
    def test_a_second_writer_is_refused_until_the_first_one_closes(self):
        # The client waits beyond `failover_timeout`, because the silent node still leads.
        first, second = self.connect(), self.connect(timeout=1.2, failover_timeout=0)
        first.execute("CREATE TABLE t(n)")
        first.execute("INSERT INTO t VALUES (1)")
        with self.assertRaisesRegex(sqlite3.OperationalError, "^database is locked"):
            second.execute("INSERT INTO t VALUES (2)")
        first.close()
        with second:
            second.execute("INSERT INTO t VALUES (3)")
        self.assertEqual(self.query("SELECT n FROM t"), [(3,)])
        self.assertRaisesRegex(quire.ProgrammingError, "closed database", first.cursor)

    def test_a_failed_commit_ends_the_transaction(self):
        shop = self.connect(foreign_keys=True)
        shop.execute("CREATE TABLE t(a PRIMARY KEY, b REFERENCES t DEFERRABLE INITIALLY DEFERRED)")
        shop.execute("INSERT INTO t VALUES (1, 2)")
        self.assertRaises(quire.IntegrityError, shop.commit)
        self.assertRaises(quire.TransactionRolledBack, shop.commit)
        self.assertFalse(shop.in_transaction)
        self.assertEqual(shop.execute("SELECT * FROM t").fetchall(), [])

    def test_a_repair_after_a_failed_commit_is_not_stored_alone(self):
        self.connect().execute("CREATE TABLE t(a PRIMARY KEY, b REFERENCES t DEFERRABLE INITIALLY DEFERRED)")
        for options in [{}, {"isolation_level": "IMMEDIATE"}, {"autocommit": False}]:
            shop = self.connect(foreign_keys=True, **options)
            shop.execute("INSERT INTO t VALUES (1, 2)")
            self.assertRaises(quire.IntegrityError, shop.commit)
            self.assertRaises(quire.TransactionRolledBack, shop.execute, "INSERT INTO t VALUES (2, NULL)")
            shop.execute("PRAGMA recursive_triggers = ON")
            self.assertRaises(quire.Error, shop.execute, "nonsense")
            self.assertRaises(quire.TransactionRolledBack, shop.commit)

            shop.rollback()
            self.assertEqual(shop.execute("DELETE FROM t").rowcount, 0)
            shop.commit()

    def test_no_savepoint_or_wrong_statement_hides_a_failed_commit(self):
        shop = self.connect(foreign_keys=True)
        shop.execute("CREATE TABLE t(a PRIMARY KEY, b REFERENCES t DEFERRABLE INITIALLY DEFERRED)")
        shop.execute("INSERT INTO t VALUES (1, 2)")
        self.assertRaises(quire.IntegrityError, shop.commit)
        self.assertRaises(quire.TransactionRolledBack, shop.execute, "SAVEPOINT s")
        self.assertRaises(quire.TransactionRolledBack, shop.execute, "INSERT INTO t VALUES (2, NULL)")
        self.assertRaises(quire.TransactionRolledBack, shop.commit)

        shop.rollback()
        shop.execute("INSERT INTO t VALUES (2, NULL)")
        shop.commit()

    def test_a_transaction_that_the_node_ended_stays_ended(self):
        shop = self.connect()
        shop.execute("CREATE TABLE t(n UNIQUE)")
        shop.execute("INSERT INTO t VALUES (1)")
        with self.assertRaises(quire.IntegrityError):
            shop.execute("INSERT OR ROLLBACK INTO t VALUES (1)")
        self.assertRaises(quire.TransactionRolledBack, shop.execute, "INSERT INTO t VALUES (2)")
        self.assertRaises(quire.TransactionRolledBack, shop.commit)
        self.assertEqual(shop.execute("SELECT * FROM t").fetchall(), [])

    def test_a_child_process_leaves_the_transaction_to_its_parent(self):
        script = """if True:
            import os, sys, quire
            shop = quire.connect(sys.argv[1])
            shop.execute("CREATE TABLE t(n)")
            shop.execute("INSERT INTO t VALUES (1)")
            if os.fork() == 0:
                shop.rollback()
                print(shop.execute("SELECT n FROM t").fetchall())
            else:
                os.wait()
                shop.commit()
            shop.close()
        """
        command = [sys.executable, "-B", "-c", script, self.url]
        self.assertEqual(subprocess.check_output(command, cwd=PACKAGE, text=True), "[]\n")
        self.assertEqual(self.query("SELECT n FROM t"), [(1,)])

    def test_wrong_arguments_are_refused(self):
        for url in ["shop.db", "quire://a:1", "quire://a:x/shop", "quire://a:1/shop?timeout=5s"]:
            self.assertRaises(quire.ProgrammingError, quire.connect, url)
        self.assertRaises(quire.ProgrammingError, quire.connect, self.url + "\0other")

    def test_create_false_creates_no_database(self):
        def manage(*arguments):
            command = [os.environ["QUIRE_BIN"], "database", *arguments, self.database]
            command += ["--server", ",".join(self.nodes.addresses)]
            subprocess.run(command, check=True, capture_output=True)

        def expect_refusal(text, call, *arguments, **keywords):
            with self.assertRaisesRegex(quire.OperationalError, text) as raised:
                call(*arguments, **keywords)
            # A call that is repeated until its time limit has another code.
            self.assertEqual(raised.exception.sqlite_errorcode, sqlite3.SQLITE_CANTOPEN)

        missing = f"there is no database {self.database}"
        expect_refusal(missing, self.connect, create=False)
        # This fails if the client has created the database.
        manage("create")
        connection = self.connect()
        connection.execute("CREATE TABLE t(n)")
        connection.execute("INSERT INTO t VALUES (1)")
        manage("drop")
        self.assertRaisesRegex(quire.OperationalError, "was dropped", connection.commit)
        connection.rollback()
        # An open connection does not create the database again, even without create=False.
        for _ in range(3):
            expect_refusal("was dropped", connection.execute, "CREATE TABLE u(n)")
        expect_refusal(missing, self.connect, create=False)

    def test_the_node_has_the_promised_version_of_sqlite(self):
        [(version,)] = self.query("SELECT sqlite_version()")
        self.assertGreaterEqual(tuple(map(int, version.split("."))), quire.sqlite_version_info)

    def test_the_example_runs(self):
        command = [sys.executable, PACKAGE / "example.py", self.url]
        environment = {**os.environ, "PYTHONDONTWRITEBYTECODE": "1"}
        self.assertEqual(subprocess.check_output(command, env=environment, text=True), "tea: 4\n")
