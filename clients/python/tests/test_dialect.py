"""SQLAlchemy, and programs that are built on it. Each program gets the URL and nothing else."""

import contextlib
import datetime
import threading

from .support import NodeTest, make_directory, needs, publish_entry_points

ALEMBIC_ENV = """
import sqlalchemy
from alembic import context

engine = sqlalchemy.engine_from_config(context.config.get_section("alembic"))
with engine.connect() as connection:
    context.configure(connection=connection)
    with context.begin_transaction():
        context.run_migrations()
engine.dispose()
"""

ALEMBIC_REVISION = """
import sqlalchemy as sa
from alembic import op

revision, down_revision = "first", None

def upgrade():
    key = sa.Column("id", sa.Integer, primary_key=True)
    op.create_table("item", key, sa.Column("old", sa.Text))
    item = sa.ForeignKey("item.id", ondelete="CASCADE")
    op.create_table("sale", sa.Column("item", sa.Integer, item))
    op.execute("INSERT INTO item VALUES (1, 'tea')")
    op.execute("INSERT INTO sale VALUES (1)")
    # This copies and drops the table. With foreign keys on, it would delete the sale.
    with op.batch_alter_table("item") as batch:
        batch.alter_column("old", new_column_name="name", nullable=False)

def downgrade():
    op.drop_table("sale")
    op.drop_table("item")
"""


@needs("sqlalchemy")
class Dialect(NodeTest):
    def test_urls(self):
        import sqlalchemy as sa

        dialect = self.create_engine().dialect
        self.assertEqual((dialect.name, dialect.driver), ("sqlite", "quire"))
        for hosts, addresses in {
            "a,b,c": "a:9001,b:9001,c:9001",
            "a,b:7": "a:7,b:7",
            "[a:1,b:2]": "a:1,b:2",
            "[::1]:7": "[::1]:7",
            "[[::1]:1,[::1]:2]": "[::1]:1,[::1]:2",
        }.items():
            url = sa.make_url(f"sqlite+quire://{hosts}/shop?timeout=2&foreign_keys=true")
            expected = [f"quire://{addresses}/shop"], {"timeout": 2, "foreign_keys": True}
            self.assertEqual(dialect.create_connect_args(url), expected)
        self.assertRaises(sa.exc.ArgumentError, self.create_engine, "&timeuot=2")

    def test_orm_and_reflection(self):
        import sqlalchemy as sa
        from sqlalchemy import orm

        class Base(orm.DeclarativeBase):
            pass

        class Item(Base):
            __tablename__ = "item"
            id = sa.Column(sa.Integer, primary_key=True)
            name = sa.Column(sa.String, unique=True)
            sold = sa.Column(sa.Boolean)
            at = sa.Column(sa.DateTime)
            tags = sa.Column(sa.JSON)

        engine, at = self.create_engine(), datetime.datetime(2020, 1, 2, 3, 4, 5, 6)
        Base.metadata.create_all(engine)
        with orm.Session(engine) as session, session.begin():
            session.add_all(Item(name=name, sold=True, at=at, tags=[1]) for name in ["tea", "jam"])
            with self.assertRaises(sa.exc.IntegrityError), session.begin_nested():
                session.add(Item(name="tea"))
        with orm.Session(engine) as session:
            tea = session.scalars(sa.select(Item).where(Item.name.regexp_match("^t"))).one()
            self.assertEqual((tea.id, tea.sold, tea.at, tea.tags), (1, True, at, [1]))
        reflected = sa.MetaData()
        reflected.reflect(engine)
        self.assertEqual(list(reflected.tables), ["item"])
        self.assertIn(("_quire_requests",), self.query("SELECT name FROM main.sqlite_schema"))


@needs("sqlalchemy")
class ProgramsThroughKills(NodeTest):
    node_count = 3

    @contextlib.contextmanager
    def kill_leader_after(self, *markers):
        """Kills the leader after the first statement that contains each marker."""
        import sqlalchemy as sa

        publish_entry_points()
        waiting, lock = list(markers), threading.Lock()

        def kill(connection, cursor, text, *others):
            with lock:
                for marker in [marker for marker in waiting if marker in text]:
                    waiting.remove(marker)
                    self.nodes.kill_leader()

        sa.event.listen(sa.Engine, "after_cursor_execute", kill)
        try:
            yield
        finally:
            sa.event.remove(sa.Engine, "after_cursor_execute", kill)
        self.assertEqual(waiting, [])

    @needs("alembic")
    def test_alembic(self):
        from alembic import command, config

        directory = make_directory()
        (directory / "versions").mkdir()
        (directory / "env.py").write_text(ALEMBIC_ENV)
        (directory / "versions" / "first.py").write_text(ALEMBIC_REVISION)
        settings = config.Config()
        settings.set_main_option("script_location", str(directory))
        settings.set_main_option("sqlalchemy.url", self.dialect_url)
        with self.kill_leader_after("CREATE TABLE sale", "DROP TABLE item"):
            command.upgrade(settings, "head")
        self.assertEqual(self.query("SELECT name FROM item, sale WHERE id = item"), [("tea",)])
        self.assertEqual(self.query("SELECT * FROM alembic_version"), [("first",)])
        command.downgrade(settings, "base")
        self.assertEqual(self.query("SELECT * FROM alembic_version"), [])

    @needs("optuna")
    def test_optuna(self):
        import optuna

        optuna.logging.set_verbosity(optuna.logging.WARNING)
        with self.kill_leader_after("INSERT INTO trials", "INSERT INTO trial_values"):
            storage = optuna.storages.RDBStorage(self.dialect_url)
            self.addCleanup(storage.engine.dispose)
            study = optuna.create_study(storage=storage)
            study.optimize(lambda trial: trial.suggest_float("x", -1, 1) ** 2, n_trials=5)
        trials = self.query("SELECT number, state FROM trials")
        self.assertEqual(trials, [(number, "COMPLETE") for number in range(5)])

    @needs("dbos")
    def test_dbos(self):
        from dbos import DBOS

        steps = []

        @DBOS.step()
        def double(number):
            steps.append(number)
            return 2 * number

        @DBOS.workflow()
        def add_doubles(count):
            return sum(double(number) for number in range(count))

        markers = ["CREATE TABLE workflow_status", "INSERT INTO operation_outputs"]
        self.addCleanup(DBOS.destroy, destroy_registry=True)
        with self.kill_leader_after(*markers):
            settings = {"system_database_url": self.dialect_url, "log_level": "ERROR"}
            DBOS(config={"name": "shop", **settings})
            DBOS.launch()
            self.assertEqual(add_doubles(4), 12)
        self.assertEqual(steps, [0, 1, 2, 3])
        self.assertEqual(self.query("SELECT status FROM workflow_status"), [("SUCCESS",)])
        self.assertEqual(self.query("SELECT count(*) FROM operation_outputs"), [(4,)])
