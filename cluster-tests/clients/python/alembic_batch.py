"""Alembic's batch mode keeps the rows of a child table, although foreign keys are on.

Usage: python alembic_batch.py ADDRESSES alembic

The first address is the leader's. `clients/python` must be in `PYTHONPATH`.
"""

import importlib
import sys
import unittest

import sqlalchemy as sa
from alembic.ddl.sqlite import SQLiteImpl
from alembic.migration import MigrationContext
from alembic.operations import Operations

check = unittest.TestCase()


class DqliteImpl(SQLiteImpl):
    """Makes dqlite's dialect known to Alembic."""

    __dialect__ = "dqlite"


def migrate(url: str) -> None:
    engine = sa.create_engine(url)
    with engine.begin() as connection:
        check.assertEqual(connection.exec_driver_sql("PRAGMA foreign_keys").scalar(), 1)
        op = Operations(MigrationContext.configure(connection))
        key = sa.Column("id", sa.Integer, primary_key=True)
        op.create_table("item", key, sa.Column("old", sa.Text))
        item = sa.ForeignKey("item.id", ondelete="CASCADE")
        op.create_table("sale", sa.Column("item", sa.Integer, item))
        op.execute("INSERT INTO item VALUES (1, 'tea')")
        op.execute("INSERT INTO sale VALUES (1)")
        with op.batch_alter_table("item") as batch:
            batch.alter_column("old", new_column_name="name", nullable=False)
    with engine.begin() as connection:
        rows = connection.exec_driver_sql("SELECT name FROM item, sale WHERE id = item").all()
        check.assertEqual(rows, [("tea",)])
        connection.exec_driver_sql("DELETE FROM item")
        check.assertEqual(connection.exec_driver_sql("SELECT * FROM sale").all(), [])
        connection.exec_driver_sql("DROP TABLE sale")
        connection.exec_driver_sql("DROP TABLE item")
    engine.dispose()


def main() -> None:
    importlib.import_module("quire.dialect")
    leader = sys.argv[1].split(",")[0]
    migrate(f"sqlite+quire://{leader}/alembic?foreign_keys=true")
    migrate(f"dqlite://{leader}/alembic")
    print(f"ok {sys.argv[2]}")


if __name__ == "__main__":
    main()
