"""The methods that programs call as they connect. Each scenario also runs on a file of `sqlite3`."""

import contextlib
import functools
import itertools
import pathlib
import sqlite3
import sys
import tempfile
import unittest
import warnings
from unittest import mock

import quire
from quire.link import Cluster

from .support import WAIT_SECONDS_MAX, NodeTest, Proxy, make_directory

ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n"
SILENT = f"{ENDLESS} WHERE i < 0"
SHOP = """
    CREATE TABLE item(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, picture BLOB);
    CREATE INDEX by_name ON item(name);
    CREATE VIEW names AS SELECT name FROM item;
    CREATE VIRTUAL TABLE note USING fts5(body);
    INSERT INTO item VALUES (NULL, 'it''s tea', zeroblob(200000)), (NULL, '_quire_', NULL);
    INSERT INTO note VALUES ('green tea');
"""


def outcome(call, *arguments, **keywords):
    """Returns what the program sees of a call: its rows, its result or its error."""
    try:
        result = call(*arguments, **keywords)
    except (sqlite3.Error, TypeError, ValueError) as error:
        return type(error), str(error)
    return result.fetchall() if hasattr(result, "fetchall") else result


def stop_at_call(number):
    calls = itertools.count(1)
    return lambda: next(calls) >= number


class Compared(NodeTest):
    def open_file(self, **keywords):
        return self.enterContext(contextlib.closing(sqlite3.connect(make_directory() / "plain.db", **keywords)))

    def assert_like_file(self, scenario, **keywords):
        """`scenario` takes a connection, and yields what it sees."""
        self.maxDiff = None
        self.assertEqual(list(scenario(self.connect(**keywords))), list(scenario(self.open_file(**keywords))))

    def connect_through_proxy(self, **keywords):
        self.enterContext(mock.patch.object(Cluster, "set_members"))
        for name in ["_PROBE_SECONDS", "_SILENCE_SECONDS"]:
            self.enterContext(mock.patch(f"quire.link.{name}", WAIT_SECONDS_MAX))
        proxy = Proxy(self.nodes.addresses[0])
        self.addCleanup(proxy.close)
        return proxy, self.connect(f"quire://{proxy.address}/{self.database}", **keywords)


@unittest.skipIf(sys.version_info < (3, 12), "sqlite3 has no setconfig")
class Config(Compared):
    def test_foreign_keys_and_legacy_renames_take_effect(self):
        def scenario(shop):
            shop.executescript("CREATE TABLE a(id PRIMARY KEY); CREATE TABLE b(a REFERENCES a)")
            shop.execute("CREATE VIEW v AS SELECT * FROM b")
            for enable in (True, False):
                shop.setconfig(sqlite3.SQLITE_DBCONFIG_ENABLE_FKEY, enable)
                yield shop.getconfig(sqlite3.SQLITE_DBCONFIG_ENABLE_FKEY)
                yield outcome(shop.execute, "INSERT INTO b VALUES (1)")
            shop.setconfig(sqlite3.SQLITE_DBCONFIG_LEGACY_ALTER_TABLE)
            shop.execute("ALTER TABLE b RENAME TO c")
            yield outcome(shop.execute, "SELECT * FROM v")
            yield outcome(shop.setconfig, 7)

        self.assert_like_file(scenario, isolation_level=None)

    def test_strings_in_double_quotes_can_be_forbidden(self):
        statements = [
            'SELECT "a"+1, "t"."b `""", \'"c"\' FROM "t" WHERE "a" IS NOT :x',
            'SELECT "tea" FROM t',
            'SELECT t."tea" FROM t',
            'SELECT "a" FROM "missing"',
            'UPDATE t SET "a" = "tea"',
            'CREATE TABLE copied AS SELECT "tea"',
            'CREATE TABLE checked("a" DEFAULT "tea" CHECK ("a" != "tea"))',
            'CREATE INDEX "partial" ON t("a") WHERE a = "tea"',
            "SELECT sql FROM sqlite_master WHERE name NOT LIKE '_quire%'",
        ]

        def scenario(shop):
            shop.row_factory = lambda cursor, row: (cursor.description, row)
            for in_dml, in_ddl in itertools.product([False, True], repeat=2):
                shop.setconfig(sqlite3.SQLITE_DBCONFIG_DQS_DML, in_dml)
                shop.setconfig(sqlite3.SQLITE_DBCONFIG_DQS_DDL, in_ddl)
                yield shop.getconfig(sqlite3.SQLITE_DBCONFIG_DQS_DML)
                shop.executescript('BEGIN; CREATE TABLE t(a, "b `"""); INSERT INTO t VALUES (1, 2)')
                for text in statements:
                    yield text, outcome(shop.execute, text, {"x": 5})
                yield outcome(shop.executemany, 'INSERT INTO t VALUES (?, "tea")', [[1]] * 10)
                shop.rollback()

        self.assert_like_file(scenario, cached_statements=0)

    def test_a_transaction_with_checked_quotes_is_replayed_after_a_change_of_the_schema(self):
        proxy, shop = self.connect_through_proxy()
        shop.setconfig(sqlite3.SQLITE_DBCONFIG_DQS_DML, False)
        shop.executescript('CREATE TABLE t(a); BEGIN; INSERT INTO "t" VALUES (1)')
        proxy.lose_request(b"COMMIT", then=lambda: self.query("CREATE TABLE other(a)"))
        shop.commit()
        self.assertEqual(self.query("SELECT * FROM t"), [(1,)])

    def test_an_option_that_would_change_results_is_refused(self):
        shop = self.connect()
        for name in ["ENABLE_TRIGGER", "ENABLE_VIEW", "RESET_DATABASE", "WRITABLE_SCHEMA", "TRUSTED_SCHEMA"]:
            option = getattr(sqlite3, f"SQLITE_DBCONFIG_{name}")
            shop.setconfig(option, shop.getconfig(option))
            self.assertRaisesRegex(quire.NotSupportedError, name, shop.setconfig, option, not shop.getconfig(option))

        shop.setconfig(sqlite3.SQLITE_DBCONFIG_DEFENSIVE, False)
        self.assertTrue(shop.getconfig(sqlite3.SQLITE_DBCONFIG_DEFENSIVE))
        shop.execute("BEGIN")
        self.assertRaises(quire.NotSupportedError, shop.setconfig, sqlite3.SQLITE_DBCONFIG_ENABLE_FKEY)


class Limits(Compared):
    def test_lowered_limits_are_enforced(self):
        def scenario(shop):
            for category, limit, statements in [
                (sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER, 1, ["SELECT :a, :a", "SELECT :a, :b"]),
                (sqlite3.SQLITE_LIMIT_SQL_LENGTH, 10, ["SELECT 123", "SELECT 'é'"]),
                (sqlite3.SQLITE_LIMIT_ATTACHED, 1, ["ATTACH '' AS one", "ATTACH '' AS two"]),
            ]:
                highest = shop.setlimit(category, limit)
                yield shop.setlimit(category, -1), shop.getlimit(category)
                yield [outcome(shop.execute, text, {"a": 1, "b": 2}) for text in statements]
                yield shop.setlimit(category, 2**31 - 1), shop.getlimit(category) == highest
                yield outcome(shop.execute, statements[1], {"a": 1, "b": 2})
            yield outcome(shop.getlimit, 99)

        self.assert_like_file(scenario)

    def test_the_limits_are_those_of_the_node(self):
        shop = self.connect()
        options = dict(text.partition("=")[::2] for (text,) in shop.execute("PRAGMA compile_options"))
        names = "COLUMN EXPR_DEPTH COMPOUND_SELECT VDBE_OP FUNCTION_ARG ATTACHED LIKE_PATTERN_LENGTH TRIGGER_DEPTH"
        for name in [*names.split(), "VARIABLE_NUMBER"]:
            self.assertEqual(shop.getlimit(getattr(sqlite3, f"SQLITE_LIMIT_{name}")), int(options[f"MAX_{name}"]))
        self.assertRaises(quire.NotSupportedError, shop.setlimit, sqlite3.SQLITE_LIMIT_COLUMN, 10)
        self.assertEqual(shop.execute("SELECT ?40000", range(40000)).fetchone(), (39999,))


class Progress(Compared):
    def test_a_handler_stops_a_statement_and_the_connection_goes_on(self):
        def scenario(shop):
            shop.execute("CREATE TABLE t(n)")
            writes = [f"INSERT INTO t {SILENT}", f"INSERT INTO t {SILENT} RETURNING n"]
            for text in [SILENT, ENDLESS, *writes]:
                for handler in [stop_at_call(3), lambda: 1 / 0]:
                    shop.set_progress_handler(handler, 1000)
                    yield outcome(lambda text=text: shop.execute(text).fetchall())
                    shop.set_progress_handler(None, 0)
                    yield outcome(shop.execute, "SELECT count(*) FROM t")

            shop.set_progress_handler(lambda: 0, 1)
            cursor = shop.execute("INSERT INTO t VALUES (7), (8) RETURNING n")
            yield cursor.fetchall(), cursor.rowcount, cursor.lastrowid
            for instructions in (1, 0):
                shop.set_progress_handler(lambda: 1, instructions)
                yield outcome(shop.execute, "SELECT * FROM t")

        self.assert_like_file(scenario, isolation_level=None)

    def test_only_a_stopped_write_ends_its_transaction(self):
        def scenario(shop):
            shop.execute("CREATE TABLE t(n)")
            for text in [SILENT, f"INSERT INTO t {SILENT}", f"INSERT INTO t {SILENT} RETURNING n"]:
                shop.execute("INSERT INTO t VALUES (1)")
                shop.set_progress_handler(stop_at_call(3), 1000)
                yield outcome(shop.execute, text)
                shop.set_progress_handler(None, 0)
                with contextlib.suppress(quire.TransactionRolledBack):
                    shop.commit()
                shop.rollback()
                yield outcome(shop.execute, "SELECT * FROM t")

        self.assert_like_file(scenario)

    def test_a_write_is_stored_exactly_if_it_reports_success(self):
        shop = self.connect(isolation_level=None)
        shop.execute("CREATE TABLE t(n)")
        self.enterContext(mock.patch("quire.progress._INTERVAL_SECONDS_MIN", 0))
        stored = []
        for number in range(200):
            shop.set_progress_handler(stop_at_call(1 + number % 5), 1)
            result = outcome(shop.execute, "INSERT INTO t VALUES (?)" + " RETURNING n" * (number % 2), [number])
            if result != (sqlite3.OperationalError, "interrupted"):
                self.assertEqual(result, [(number,)] * (number % 2))
                stored.append((number,))
        self.assertEqual(self.query("SELECT n FROM t"), stored)

    def test_a_stop_does_not_hide_a_write_whose_answer_was_lost(self):
        proxy, shop = self.connect_through_proxy(isolation_level=None)
        shop.execute("CREATE TABLE t(n)")
        cuts = []
        shop.set_progress_handler(lambda: cuts, 1)
        proxy.lose_answer(b"VALUES (1)", then=lambda: cuts.append(1))
        shop.execute("INSERT INTO t VALUES (1)")
        cuts.clear()
        proxy.lose_request(b"VALUES (2)", then=lambda: cuts.append(2))
        self.assertRaisesRegex(quire.OperationalError, "^interrupted$", shop.execute, "INSERT INTO t VALUES (2)")
        self.assertEqual(self.query("SELECT n FROM t"), [(1,)])

    def test_a_replay_leaves_a_stopped_query_out(self):
        proxy, shop = self.connect_through_proxy()
        shop.executescript("CREATE TABLE t(n); BEGIN; INSERT INTO t VALUES (1)")
        shop.set_progress_handler(stop_at_call(2), 1)
        self.assertRaisesRegex(quire.OperationalError, "interrupted", shop.execute, SILENT)
        proxy.lose_request(b"COMMIT")
        shop.commit()
        self.assertEqual(self.query("SELECT n FROM t"), [(1,)])

    def test_a_handler_stops_many_short_rows(self):
        def scenario(shop):
            shop.execute("CREATE TABLE t(n)")
            shop.set_progress_handler(stop_at_call(3), 1000)
            yield outcome(shop.executemany, "INSERT INTO t VALUES (?)", itertools.repeat([1]))
            shop.set_progress_handler(None, 0)
            shop.rollback()
            yield outcome(shop.execute, "SELECT * FROM t")

        self.assert_like_file(scenario)

    def test_a_stopped_batch_reports_the_interrupt(self):
        shop = self.connect()
        shop.execute("CREATE TABLE t(n)")
        shop.set_progress_handler(stop_at_call(20), 1000)
        text = f"INSERT INTO t SELECT max(i) FROM ({ENDLESS} LIMIT ?)"
        self.assertRaisesRegex(quire.OperationalError, "^interrupted$", shop.executemany, text, [[1]] * 9 + [[-1]])
        self.assertRaises(quire.TransactionRolledBack, shop.commit)
        self.assertEqual(self.query("SELECT * FROM t"), [])


class Trace(Compared):
    def test_the_callback_gets_each_statement_with_its_values(self):
        def scenario(shop):
            seen = []
            shop.set_trace_callback(seen.append)
            shop.execute("CREATE TABLE t(a UNIQUE)")
            shop.execute("SELECT ?, ?3, ?, '?', ?2 /* ? */, ?, ?", [1.5, "it's", b"\xfe", None, True, -7])
            shop.execute("SELECT :a, @b, :a", {"a": 1, "b": 2})
            with shop:
                shop.executemany("INSERT INTO t VALUES (?)", [[n] for n in range(10)])
            shop.isolation_level = "IMMEDIATE"
            yield outcome(shop.executemany, "INSERT INTO t VALUES (?)", [[n] for n in range(11, 0, -1)])
            shop.rollback()
            shop.commit()
            shop.execute("BEGIN")
            shop.executescript("DELETE FROM t")
            yield shop.total_changes

            shop.set_trace_callback(lambda text: 1 / 0)
            yield outcome(shop.execute, "SELECT 1")
            shop.set_trace_callback(None)
            shop.execute("SELECT 2")
            yield seen

        self.assert_like_file(scenario)


class Copies(Compared):
    def test_a_dump_is_that_of_a_file(self):
        def scenario(shop):
            yield list(shop.iterdump())
            shop.executescript(SHOP)
            shop.execute("INSERT INTO item(name) VALUES ('not committed')")
            if sys.version_info >= (3, 13):
                shop.row_factory = lambda cursor, row: None
                yield list(shop.iterdump(filter="%name%"))
            # The content of a full-text index depends on SQLite's version.
            yield [line for line in shop.iterdump() if not line.startswith('INSERT INTO "note_')]

        self.assert_like_file(scenario)

    def test_a_backup_is_that_of_a_file(self):
        def scenario(shop):
            for script in ["", SHOP]:
                shop.executescript(script)
                target = self.open_file()
                target.execute("CREATE TABLE replaced(a)")
                steps = []
                shop.backup(target, pages=20, progress=lambda *step, steps=steps: steps.append(step))
                yield outcome(target.execute, "SELECT name, sql FROM sqlite_master ORDER BY name")
                yield outcome(target.execute, "PRAGMA integrity_check")
                yield outcome(target.execute, "SELECT * FROM item, note('tea')")
                yield len(steps) > 1, steps[-1][:2]
            yield outcome(shop.backup, "copy.db")

        self.assert_like_file(scenario)

    def test_copies_have_none_of_the_nodes_tables(self):
        proxy, shop = self.connect_through_proxy(isolation_level=None)
        shop.execute("CREATE TABLE t(n)")
        # The node remembers the id of a repeated request in a table.
        proxy.lose_request(b"VALUES (1)")
        shop.execute("INSERT INTO t VALUES (1)")
        self.nodes.manage("reads", "lease", self.database)
        self.assertTrue(self.query("SELECT name FROM sqlite_master WHERE name GLOB '_quire_*'"))

        target = self.open_file()
        proxy.lose_request(quire.wire.encode_dump(self.database))
        shop.backup(target)
        wanted = ["BEGIN TRANSACTION;", "CREATE TABLE t(n);", 'INSERT INTO "t" VALUES(1);', "COMMIT;"]
        self.assertEqual(list(target.iterdump()), wanted)
        self.assertEqual(list(shop.iterdump()), wanted)

    def test_a_failed_backup_leaves_no_file_and_keeps_the_transaction(self):
        shop = self.connect()
        target = self.open_file()
        scratch = make_directory()
        self.enterContext(mock.patch.object(tempfile, "tempdir", str(scratch)))
        shop.executescript("CREATE TABLE t(n); BEGIN; SELECT * FROM t")
        self.assertRaises(ZeroDivisionError, shop.backup, target, progress=lambda *step: 1 / 0)
        self.assertRaises(quire.NotSupportedError, shop.backup, self.connect())
        self.assertRaises(quire.NotSupportedError, shop.backup, target, name="temp")
        shop.execute("INSERT INTO t VALUES (1)")
        self.assertRaisesRegex(quire.OperationalError, "commit it", shop.backup, target)
        shop.commit()
        self.assertEqual(self.query("SELECT * FROM t"), [(1,)])
        self.assertEqual(list(scratch.iterdir()), [])


class Factories(Compared):
    def redirect(self):
        for module in (sqlite3, sqlite3.dbapi2):
            self.enterContext(mock.patch.object(module, "connect", sqlite3.connect))
        path = make_directory() / "shop.db"
        quire.redirect({path: self.url}, timeout=WAIT_SECONDS_MAX)
        return path

    def test_the_connection_has_the_exception_classes(self):
        names = [name for name in dir(sqlite3.Connection) if name.endswith(("Error", "Warning"))]
        self.assertEqual(len(names), 10)
        self.assert_like_file(lambda shop: [getattr(shop, name) for name in names])

    def test_a_row_factory_can_make_a_row_of_sqlite3(self):
        def scenario(shop):
            def make_row(cursor, row):
                return dict(sqlite3.Row(cursor, row)), cursor.description, cursor.connection is shop

            cursor = shop.cursor()
            cursor.row_factory = shop.row_factory = make_row
            for text in ["SELECT 1 AS a UNION SELECT 2", 'SELECT 3 AS "b ""c", 4']:
                yield outcome(shop.execute, text), outcome(cursor.execute, text)

            shop.row_factory = lambda cursor, row: cursor
            yield shop.execute("SELECT 1 AS kept").fetchone().description

        self.assert_like_file(scenario)

    def test_a_function_as_factory_reaches_the_cluster(self):
        path = self.redirect()
        standard = sqlite3.Connection

        class Own(sqlite3.Connection):
            def __init__(self, *arguments, label, **keywords):
                super().__init__(*arguments, **keywords)
                self.label = label

        def plain(*arguments, **keywords):
            with contextlib.closing(Own(":memory:", label="local")) as local:
                self.assertNotIsInstance(local, quire.Connection)
            connection = sqlite3.Connection(*arguments, **keywords)
            self.assertIsInstance(connection, sqlite3.Connection)
            return connection

        self.query("CREATE TABLE t(n)")
        for factory, label in [
            (plain, None),
            (lambda database, factory, **keywords: sqlite3.connect(database, **keywords), None),
            (lambda *arguments, **keywords: Own(*arguments, label="a", **keywords), "a"),
            (functools.partial(Own, label="b"), "b"),
        ]:
            with contextlib.closing(sqlite3.connect(path, isolation_level=None, factory=factory)) as shop:
                shop.execute("INSERT INTO t VALUES (1)")
                self.assertEqual(getattr(shop, "label", None), label)
            with contextlib.closing(sqlite3.connect(f"{path.as_uri()}?immutable=1", uri=True, factory=factory)) as shop:
                self.assertRaisesRegex(sqlite3.OperationalError, "readonly", shop.execute, "DELETE FROM t")
        self.assertEqual(self.query("SELECT count(*) FROM t"), [(4,)])
        self.assertFalse(path.exists())
        self.assertIs(sqlite3.Connection, standard)
        self.assertRaisesRegex(sqlite3.NotSupportedError, "is redirected", Own, path, label="c")

    def test_removing_a_redirected_file_warns_that_the_data_stays(self):
        path = self.redirect()
        other = pathlib.Path(f"{path}-journal")
        for file in (path, other):
            file.touch()
        with warnings.catch_warnings(action="error"):
            other.unlink()
        with self.assertWarnsRegex(RuntimeWarning, "keeps its data"):
            path.unlink()

    def test_extensions_can_be_enabled_but_not_loaded(self):
        shop = self.connect()
        shop.enable_load_extension(True)
        self.assertRaisesRegex(sqlite3.OperationalError, "cannot load", shop.load_extension, "vec0")
