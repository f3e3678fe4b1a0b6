"""A program that was written for `sqlite3` and a file runs unchanged, with the same results."""

import contextlib
import json
import sqlite3
import warnings
import weakref
from unittest import mock

import quire

from .support import NodeTest, make_directory, needs, publish_entry_points


class DropIn(NodeTest):
    @needs("sqlalchemy")
    def test_the_usual_hook_turns_foreign_keys_on(self):
        import sqlalchemy

        publish_entry_points()
        addresses, name = self.url.removeprefix("quire://").split("/")
        engine = sqlalchemy.create_engine(f"sqlite+quire:///{name}?host={addresses.split(',')[0]}")
        self.addCleanup(engine.dispose)

        @sqlalchemy.event.listens_for(engine, "connect")
        def enforce_keys(connection, _):
            if isinstance(connection, sqlite3.Connection):
                connection.execute("PRAGMA foreign_keys = ON")

        with engine.begin() as link:
            self.assertEqual(link.exec_driver_sql("PRAGMA foreign_keys").scalar(), 1)

    @needs("sqlalchemy")
    def test_the_hook_of_the_readme_keeps_writers_out_from_the_first_read(self):
        import sqlalchemy

        engine = self.create_engine()
        other = self.connect(timeout=0)

        @sqlalchemy.event.listens_for(engine, "begin")
        def begin(connection):
            if connection.connection.isolation_level is not None:
                connection.exec_driver_sql("BEGIN IMMEDIATE")

        with engine.begin() as link:
            link.exec_driver_sql("SELECT 1")
            self.assertRaisesRegex(sqlite3.OperationalError, "locked", other.execute, "BEGIN IMMEDIATE")
        with engine.execution_options(isolation_level="AUTOCOMMIT").connect() as link:
            link.exec_driver_sql("CREATE TABLE kept AS SELECT 1")
        self.assertEqual(self.query("SELECT * FROM kept"), [(1,)])

    def test_a_program_can_ask_which_methods_exist(self):
        shop = self.connect(uri=True)
        self.assertIsInstance(shop, sqlite3.Connection)
        for name in ["blobopen", "interrupt", "serialize"]:
            self.assertFalse(hasattr(shop, name), name)

    def test_the_c_code_of_sqlite3_refuses_a_connection(self):
        shop = self.connect()
        local = self.enterContext(contextlib.closing(sqlite3.connect(":memory:")))
        used = shop.cursor(sqlite3.Cursor).execute("SELECT 1")
        for call, *arguments in [
            (sqlite3.Cursor(shop).execute, "SELECT 1"),
            (sqlite3.Cursor(shop).executescript, "CREATE TABLE lost(a)"),
            (sqlite3.Cursor.execute, used, "CREATE TABLE lost(a)"),
            (sqlite3.Connection.commit, shop),
            (sqlite3.Connection.backup, shop, local),
            (local.backup, shop),
            (shop, "SELECT 1"),
        ]:
            self.assertRaises(sqlite3.ProgrammingError, call, *arguments)
        self.assertRaises(quire.NotSupportedError, shop.cursor, lambda owner: sqlite3.Cursor(owner))

    def test_a_dropped_connection_ends_at_once(self):
        self.enterContext(warnings.catch_warnings(action="ignore", category=ResourceWarning))
        self.assertIsNone(weakref.ref(quire.connect(self.url))())

    def test_a_cursor_class_for_sqlite3_reaches_the_cluster(self):
        class Own(sqlite3.Cursor):
            def execute(self, text, parameters=()):
                return super().execute(text.replace("%s", "?"), parameters)

        class OwnRow(sqlite3.Row):
            pass

        shop = self.connect(isolation_level=None)
        shop.cursor(sqlite3.Cursor).execute("CREATE TABLE own(a)")
        cursor = shop.cursor(factory=Own).execute("INSERT INTO own VALUES (%s)", [7])
        self.assertIsInstance(cursor, Own)
        self.assertEqual((cursor.rowcount, cursor.lastrowid, cursor.connection), (1, 1, shop))
        self.assertEqual(self.query("SELECT a FROM own"), [(7,)])

        for factory, make_row in [(None, OwnRow), (Own, sqlite3.Row), (Own, lambda *row: OwnRow(*row))]:
            shop.row_factory = make_row
            rows = shop.cursor(factory).execute("SELECT a FROM own")
            self.assertEqual([dict(row) for row in rows], [{"a": 7}])

    def test_declared_types_choose_the_converters(self):
        converters = {"DOC": json.loads, "DATETIME": bytes, "BOOLEAN": bytes}
        self.enterContext(mock.patch.dict(sqlite3.converters, converters))
        statements = [
            "DROP TABLE IF EXISTS typed",
            "CREATE TABLE typed(a doc(9), b DateTime NOT NULL, c boolean, d doc text, e)",
            "INSERT INTO typed VALUES ('[1]', '2020-01-02 03:04:05', 1, '{}', '[2]')",
            "INSERT INTO typed VALUES (NULL, 17, 0, '', 1.5)",
            "SELECT *, a || '' FROM (SELECT * FROM typed)",
            'SELECT a AS "x [boolean]", a AS "y [unknown]", e AS "z [doc]" FROM typed',
        ]
        for detect in [quire.PARSE_DECLTYPES, quire.PARSE_DECLTYPES | quire.PARSE_COLNAMES]:
            options = {"detect_types": detect, "isolation_level": None}
            ours = self.connect(**options)
            plain = self.enterContext(contextlib.closing(sqlite3.connect(":memory:", **options)))
            for text in statements:
                got, wanted = ours.execute(text), plain.execute(text)
                self.assertEqual(got.description, wanted.description, text)
                self.assertEqual(got.fetchall(), wanted.fetchall(), text)
            ours.executemany("INSERT INTO typed(b) VALUES (?)", [(n,) for n in range(20)])

    def test_only_the_tables_of_the_program_are_listed(self):
        self.connect().executescript("CREATE TABLE listed(a); INSERT INTO listed VALUES (1)")
        for table in ["sqlite_master", '"main".sqlite_master']:
            self.assertEqual(self.query(f"SELECT tbl_name FROM {table}"), [("listed",)])

    def test_only_a_mapped_path_leads_to_the_cluster(self):
        for module in (sqlite3, sqlite3.dbapi2):
            self.enterContext(mock.patch.object(module, "connect", sqlite3.connect))
        files = make_directory()
        path = files / "my shop.db"
        imported_earlier = sqlite3.connect
        quire.redirect({path: self.url})

        def connect(*arguments, **keywords):
            return self.enterContext(contextlib.closing(sqlite3.connect(*arguments, **keywords)))

        class Own(sqlite3.Connection):
            pass

        connect(path).execute("CREATE TABLE mapped(a)")
        connect(f"{files}/./my shop.db", 5, 0, None, factory=Own).execute("INSERT INTO mapped VALUES (1)")
        reader = connect(f"{path.as_uri()}?mode=ro", uri=True)
        self.assertRaises(sqlite3.OperationalError, reader.execute, "DELETE FROM mapped")
        self.assertEqual(self.query("SELECT a FROM mapped"), [(1,)])

        for unredirected in (sqlite3.Connection, Own, imported_earlier):
            self.assertRaisesRegex(sqlite3.NotSupportedError, "is redirected", unredirected, path)

        connect(files / "other.db").execute("CREATE TABLE mapped(a)")
        self.assertEqual([file.name for file in files.iterdir()], ["other.db"])

    def test_a_drop_cascades_once_the_program_has_turned_foreign_keys_on(self):
        shop = self.connect()
        shop.executescript(
            "CREATE TABLE owner(id PRIMARY KEY); CREATE TABLE pet(owner REFERENCES owner ON DELETE CASCADE);"
            "INSERT INTO owner VALUES (1); INSERT INTO pet VALUES (1);"
            "PRAGMA foreign_keys = ON; DROP TABLE owner"
        )
        self.assertEqual(self.query("SELECT * FROM pet"), [])

    def test_an_authorizer_can_be_cleared_but_not_set(self):
        shop = self.connect()
        shop.set_authorizer(None)
        self.assertRaises(quire.NotSupportedError, shop.set_authorizer, print)

    @needs("sqlalchemy")
    def test_the_functions_of_sqlalchemy_are_those_of_the_node(self):
        import sqlalchemy

        for module in (sqlite3, sqlite3.dbapi2):
            self.enterContext(mock.patch.object(module, "connect", sqlite3.connect))
        path = make_directory() / "shop.db"
        quire.redirect({path: self.url})
        engine = sqlalchemy.create_engine(f"sqlite:///{path}")
        self.addCleanup(engine.dispose)
        with engine.connect() as shop:
            self.assertEqual(shop.exec_driver_sql("SELECT floor(1.5), 'tea' REGEXP 'e'").one(), (1, 1))
        self.assertFalse(path.exists())
