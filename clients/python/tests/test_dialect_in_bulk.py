"""SQLAlchemy inserts and reflects in bulk. That must take fewer requests, and give what a file gives."""

import asyncio
import contextlib
import itertools
import sqlite3
import warnings
from unittest import mock

from .support import NodeTest, make_directory, needs

ITEM = "CREATE TABLE item(id INTEGER PRIMARY KEY, name UNIQUE, up, made DEFAULT 'today')"
NAMES = [f"name {n}" for n in range(40)]
ID_MAX = (1 << 63) - 1


class BulkTest(NodeTest):
    NUMBERS = itertools.count()

    def make_engines(self, script, **keywords):
        """Returns an engine for a file and one for Quire. Both have run the script."""
        import sqlalchemy as sa

        on_file = sa.create_engine(f"sqlite:///{make_directory()}/shop.db", poolclass=sa.StaticPool, **keywords)
        self.addCleanup(on_file.dispose)
        self.database += f"_{next(self.NUMBERS)}"
        self.dialect_url = sa.make_url(self.dialect_url).set(database=self.database).render_as_string()
        engines = on_file, self.create_engine(poolclass=sa.StaticPool, **keywords)
        for engine in engines:
            with contextlib.closing(engine.raw_connection()) as connection:
                connection.executescript(script)
        return engines

    def count_statements(self, engine):
        import sqlalchemy as sa

        counter = mock.Mock(return_value=None)
        sa.event.listen(engine, "after_cursor_execute", lambda *_: counter())
        return counter


@needs("sqlalchemy")
class Inserts(BulkTest):
    def setUp(self):
        import sqlalchemy as sa
        from sqlalchemy import orm

        class Base(orm.DeclarativeBase):
            pass

        class Item(Base):
            __tablename__ = "item"
            id = sa.Column(sa.Integer, primary_key=True)
            name = sa.Column(sa.String)
            up = sa.Column(sa.Integer)
            made = sa.Column(sa.String, server_default="today")

        super().setUp()
        self.Item = Item

    def add_items(self, engine, before_commit=lambda: None):
        """Checks that each object gets the id of its own row. Returns the number of statements."""
        import sqlalchemy as sa
        from sqlalchemy import orm

        items = [self.Item(name=name) for name in NAMES]
        with orm.Session(engine) as session, session.begin():
            statements = self.count_statements(session.connection())
            session.add_all(items)
            session.flush()
            count = statements.call_count
            given = {item.name: (item.id, item.made) for item in items}
            before_commit()
        with engine.connect() as connection:
            rows = connection.execute(sa.text("SELECT name, id, made FROM item WHERE name LIKE 'name %'"))
            self.assertEqual(given, {name: (key, made) for name, key, made in rows})
        return count

    def test_ascending_rowids_go_in_bulk(self):
        for script in (
            ITEM,
            ITEM.replace("KEY", "KEY AUTOINCREMENT"),
            f"{ITEM}; INSERT INTO item(id) VALUES (-20)",
            ITEM.replace("up", "up REFERENCES item"),
        ):
            with self.subTest(script):
                _, engine = self.make_engines(script, insertmanyvalues_page_size=15)
                self.assertEqual(self.add_items(engine), 4)

    def test_an_insert_that_returns_objects_under_asyncio(self):
        import sqlalchemy as sa
        from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

        async def insert():
            engine = create_async_engine(self.dialect_url)
            async with AsyncSession(engine) as session, session.begin():
                statements = self.count_statements(engine.sync_engine)
                returning = sa.insert(self.Item).returning(self.Item, sort_by_parameter_order=True)
                items = await session.scalars(returning, [{"name": name} for name in NAMES])
                self.assertEqual([(item.id, item.name) for item in items], list(enumerate(NAMES, 1)))
                self.assertEqual(statements.call_count, 2)
            await engine.dispose()

        self.make_engines(ITEM)
        asyncio.run(insert())

    def test_other_keys_go_singly(self):
        with_random_key = ITEM.replace("KEY", "KEY DEFAULT (random())")
        for script in (
            with_random_key.replace("INTEGER", "BIGINT"),
            with_random_key.replace("KEY", "KEY DESC"),
            with_random_key.replace("PRIMARY KEY", "UNIQUE"),
            f"{with_random_key} WITHOUT ROWID",
            f"{ITEM}; {with_random_key.replace('TABLE', 'TEMP TABLE')} WITHOUT ROWID",
            f"{ITEM}; INSERT INTO item(id) VALUES ({ID_MAX})",
            f"{ITEM}; INSERT INTO item(id) VALUES ({ID_MAX - 5})",
            f"""{ITEM}; CREATE TRIGGER jump AFTER INSERT ON Item WHEN new.id = 9
                BEGIN INSERT INTO item(id) VALUES ({ID_MAX}); END""",
        ):
            with self.subTest(script):
                _, engine = self.make_engines(script)
                self.assertEqual(self.add_items(engine), len(NAMES))

    def test_without_a_transaction_rows_go_singly(self):
        _, engine = self.make_engines(ITEM, isolation_level="AUTOCOMMIT")
        self.assertEqual(self.add_items(engine), len(NAMES))

    def test_a_concurrent_transaction_blocks_no_writer_and_keeps_its_ids(self):
        _, engine = self.make_engines(ITEM, insertmanyvalues_page_size=15)
        self.nodes.manage("concurrent", "on", self.database)
        impatient = self.connect(f"quire://{self.nodes.addresses[0]}/{self.database}", isolation_level=None, timeout=0)
        self.assertEqual(self.add_items(engine, lambda: impatient.execute("INSERT INTO item(name) VALUES ('b')")), 4)

    def compare(self, script, rows, change=lambda insert: insert):
        import sqlalchemy as sa

        table = self.Item.__table__
        insert = change(sa.insert(table)).returning(table.c.name, table.c.id, sort_by_parameter_order=True)

        def observe(engine):
            with engine.begin() as connection:
                try:
                    outcome = connection.execute(insert, rows).all()
                except sa.exc.DBAPIError as error:
                    outcome = type(error), error.statement, error.params
                except OverflowError:
                    outcome = OverflowError
                return outcome, connection.execute(sa.select(table).order_by(table.c.id)).all()

        on_file, ours = self.make_engines(script, insertmanyvalues_page_size=15)
        self.assertEqual(observe(ours), observe(on_file))

    def test_the_rows_before_an_error_stay(self):
        for name in (NAMES[3], sqlite3, 1 << 63):
            self.compare(ITEM, [{"name": name} for name in [*NAMES[:20], name, *NAMES[20:]]])

    def test_rules_for_conflicts(self):
        rows = [{"name": name} for name in [*NAMES[:20], NAMES[18], *NAMES[20:]]]
        for rule in ("FAIL", "IGNORE", "REPLACE"):
            self.compare(ITEM, rows, lambda insert, rule=rule: insert.prefix_with(f"OR {rule}"))
            self.compare(ITEM.replace("UNIQUE", f"UNIQUE ON CONFLICT {rule}"), rows)
        skips_first = ITEM.replace("UNIQUE", "NOT NULL ON CONFLICT IGNORE")
        self.compare(skips_first, [{"name": None}, *rows])

    def test_rows_that_depend_on_each_other(self):
        import sqlalchemy as sa

        rows = [{"name": name} for name in NAMES]
        for value in ("(SELECT count(*) FROM item)", "changes()"):
            self.compare(ITEM, rows, lambda insert, value=value: insert.values(up=sa.text(value)))
        self.compare(ITEM.replace("'today'", "(changes())"), rows)
        refers_ahead = [row | {"up": 7 if n == 4 else None} for n, row in enumerate(rows)]
        self.compare(f"PRAGMA foreign_keys = ON; {ITEM.replace('up', 'up REFERENCES item')}", refers_ahead)

    def test_given_ids_keep_their_order(self):
        self.compare(ITEM, [{"id": 100 - n, "name": name} for n, name in enumerate(NAMES)])


SCHEMA = """
    CREATE TABLE parent(id INTEGER, code TEXT UNIQUE, CONSTRAINT its_key PRIMARY KEY (id), CHECK (id > 0));
    CREATE TABLE pair(b TEXT, a INT DEFAULT 5, PRIMARY KEY (a, b), CONSTRAINT one UNIQUE (b)) STRICT, WITHOUT ROWID;
    CREATE TABLE "odd ""name' é"(x VARCHAR(7) NOT NULL, twice INT GENERATED ALWAYS AS (x * 2) STORED);
    CREATE TABLE child(
        up REFERENCES Parent, lost REFERENCES missing, a, b,
        CONSTRAINT to_pair FOREIGN KEY (a, b) REFERENCES pair(a, b) ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED);
    CREATE UNIQUE INDEX both_ways ON child(b, a DESC);
    CREATE INDEX partial ON child(a) WHERE a > 1;
    CREATE INDEX computed ON child(a + 1);
    CREATE VIEW names AS SELECT code, 1 AS one FROM parent;
    CREATE VIRTUAL TABLE words USING fts5(body);
"""
TEMPORARY = "CREATE TEMP TABLE PARENT(z REFERENCES child); CREATE TEMP TABLE scratch(y UNIQUE)"
BROKEN_VIEW = "CREATE TABLE gone(x); CREATE VIEW broken AS SELECT x FROM gone; DROP TABLE gone"
SUBJECTS = "columns pk_constraint foreign_keys indexes unique_constraints check_constraints table_options"


@needs("sqlalchemy")
class Reflection(BulkTest):
    def test_results_equal_those_of_a_file(self):
        import sqlalchemy as sa
        from sqlalchemy.engine import ObjectKind, ObjectScope

        def observe(engine, subject, options):
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always", sa.exc.SAWarning)
                try:
                    found = getattr(sa.inspect(engine), f"get_multi_{subject}")(**options)
                except sa.exc.OperationalError as error:
                    return str(error.orig)
            with mock.patch.object(sa.TextClause, "__repr__", sa.TextClause.__str__):
                return repr(found), [str(warning.message) for warning in caught]

        anything = {"kind": ObjectKind.ANY, "scope": ObjectScope.ANY}
        some = {"filter_names": ["child", "PAIR", "names", "missing", "scratch", "parent"]}
        for more in ("", TEMPORARY, BROKEN_VIEW):
            on_file, ours = self.make_engines(SCHEMA + more)
            for subject in SUBJECTS.split():
                for options in ({}, {"schema": "main"}, {"schema": "temp"}, anything, some, anything | some):
                    with self.subTest(more=more, subject=subject, options=options):
                        self.assertEqual(observe(ours, subject, options), observe(on_file, subject, options))

    def test_more_tables_take_no_more_statements(self):
        import sqlalchemy as sa

        table = "CREATE TABLE t{0}(id INTEGER PRIMARY KEY, a UNIQUE, b REFERENCES t0); CREATE INDEX i{0} ON t{0}(b);"
        counts = []
        for size in (4, 40):
            _, engine = self.make_engines("".join(map(table.format, range(size))))
            statements = self.count_statements(engine)
            metadata = sa.MetaData()
            metadata.reflect(engine)
            self.assertEqual(len(metadata.tables), size)
            counts.append(statements.call_count)
        self.assertEqual(counts[0], counts[1])

    def test_an_inspector_sees_a_later_index(self):
        import sqlalchemy as sa

        _, engine = self.make_engines(ITEM)
        with engine.connect() as connection:
            inspector = sa.inspect(connection)
            inspector.get_multi_unique_constraints()
            connection.exec_driver_sql("CREATE INDEX later ON item(up)")
            self.assertEqual([index["name"] for index in inspector.get_multi_indexes()[None, "item"]], ["later"])
