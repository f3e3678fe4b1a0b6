"""Python's drivers for count.py, which describes the lines. Usage: drivers.py ours|dqlite|libsql"""

import asyncio
import contextlib
import functools
import os
import sys

ADDRESS = os.environ["ADDRESS"]
DATABASE = os.environ["DATABASE"]
# Our client's time to wait for the write slot.
TIMEOUT = 0.2
REPEATS = "concurrent repeats"


class Connection:
    """A connection of the DB-API."""

    traits = "concurrent manual"

    def __init__(self, connect, begin="BEGIN", end=None):
        self._connect = connect
        self._begin = begin
        self._end = end
        self._connection = connect()

    def run(self, query, insert):
        self.execute(self._begin)
        self._connection.execute(query).fetchall()
        self.execute(insert)
        self.commit()

    def execute(self, text):
        # Our client must keep a rowid that the program has read, also in a replay.
        return self._connection.execute(text).lastrowid

    def commit(self):
        if self._end is not None and self._connection.in_transaction:
            self.execute(self._end)
        else:
            self._connection.commit()

    def rollback(self):
        self._connection.rollback()

    def reset(self):
        with contextlib.suppress(Exception):
            self._connection.close()
        self._connection = self._connect()


class Alchemy:
    """A connection or a session of SQLAlchemy."""

    traits = "concurrent manual"

    def __init__(self, connect, begin=None):
        self._connect = connect
        self._begin = begin
        self._handle = connect()

    def run(self, query, insert):
        if self._begin is not None:
            self.execute(self._begin)
        self.execute(query).all()
        self.execute(insert)
        self.commit()

    def execute(self, text):
        import sqlalchemy

        return self._handle.execute(sqlalchemy.text(text))

    def commit(self):
        self._handle.commit()

    def rollback(self):
        self._handle.rollback()

    def reset(self):
        self._handle.close()
        self._handle = self._connect()


class Function:
    """A driver that gets the whole transaction, and ends it by itself."""

    def __init__(self, run, traits="concurrent"):
        self.run = run
        self.traits = traits


def connect_ours(**options):
    import quire

    return quire.connect(f"quire://{ADDRESS}/{DATABASE}", TIMEOUT, **options)


def pay(connection, query, insert):
    connection.execute(query).fetchall()
    return connection.execute(insert).lastrowid


def concurrently():
    shop = connect_ours()
    return Function(lambda *texts: shop.concurrently(lambda it: pay(it, *texts)), REPEATS)


def single_write():
    shop = connect_ours(isolation_level=None)
    return Function(lambda _, insert: shop.execute(insert), "statement")


def django_driver(is_retrying):
    import django
    from django.conf import settings
    from django.db import connection, transaction
    from quire.django import retrying

    database = {"ENGINE": "quire.django", "HOST": ADDRESS, "NAME": DATABASE}
    settings.configure(DATABASES={"default": database | {"OPTIONS": {"timeout": TIMEOUT}}})
    django.setup()
    decorate = retrying if is_retrying else transaction.atomic
    run = decorate(lambda *texts: pay(connection.cursor(), *texts))
    return Function(run, REPEATS if is_retrying else "concurrent")


def our_engine():
    import quire.dialect  # noqa: F401
    import sqlalchemy

    return sqlalchemy.create_engine(f"sqlite+quire://{ADDRESS}/{DATABASE}?timeout={TIMEOUT}")


def our_session():
    from sqlalchemy.orm import sessionmaker

    return Alchemy(sessionmaker(our_engine()), "BEGIN")


def alchemy_retrying():
    from quire.sqlalchemy import retrying

    def run(connection, query, insert):
        connection.exec_driver_sql(query).all()
        return connection.exec_driver_sql(insert).lastrowid

    return Function(retrying(our_engine())(run), REPEATS)


def connect_dbapi(**options):
    import dqlitedbapi

    return dqlitedbapi.connect(ADDRESS, database=DATABASE, **options)


def dbapi_immediate():
    driver = Connection(connect_dbapi)
    driver.traits = "immediate manual"
    return driver


def dqlite_engine():
    import sqlalchemy

    return sqlalchemy.create_engine(f"dqlite://{ADDRESS}/{DATABASE}?session_mode=deferred")


def dqlite_client():
    import dqliteclient

    runner = asyncio.Runner()
    pool = runner.run(dqliteclient.create_pool([ADDRESS], database=DATABASE, max_size=1))

    async def run(query, insert):
        async with pool.acquire() as shop, shop.transaction():
            await shop.fetch(query)
            await shop.execute(insert)

    return Function(lambda *texts: runner.run(run(*texts)))


def connect_libsql():
    import libsql

    return libsql.connect(f"http://{ADDRESS}/db/{DATABASE}")


def connect_libsql_client():
    from libsql_client import dbapi2

    return dbapi2.connect(f"ws://{ADDRESS}/db/{DATABASE}", uri=True)


class LibsqlTransaction:
    """A transaction of the package `libsql-client`."""

    traits = "concurrent manual"

    def __init__(self):
        self._client = None
        self.reset()

    def run(self, query, insert):
        self._transaction = self._client.transaction()
        self.execute(query)
        self.execute(insert)
        self.commit()

    def execute(self, text):
        self._transaction.execute(text)

    def commit(self):
        self._transaction.commit()

    def rollback(self):
        self._transaction.rollback()

    def reset(self):
        import libsql_client

        if self._client is not None:
            self._client.close()
        self._client = libsql_client.create_client_sync(f"ws://{ADDRESS}/db/{DATABASE}")


DRIVERS = {
    "ours": {
        "quire": lambda: Connection(connect_ours),
        "quire/savepoint": lambda: Connection(connect_ours, "SAVEPOINT a", "RELEASE a"),
        "quire/concurrently": concurrently,
        "quire/write": single_write,
        "quire/django/atomic": functools.partial(django_driver, is_retrying=False),
        "quire/django/retrying": functools.partial(django_driver, is_retrying=True),
        "quire/sqlalchemy/connection": lambda: Alchemy(our_engine().connect, "BEGIN"),
        "quire/sqlalchemy/session": our_session,
        "quire/sqlalchemy/retrying": alchemy_retrying,
    },
    "dqlite": {
        "dqlite-client": dqlite_client,
        "dqlite-dbapi": dbapi_immediate,
        "dqlite-dbapi/concurrent": lambda: Connection(connect_dbapi, "BEGIN CONCURRENT"),
        "sqlalchemy-dqlite": lambda: Alchemy(dqlite_engine().connect),
    },
    "libsql": {
        "libsql": lambda: Connection(connect_libsql),
        "libsql-client": LibsqlTransaction,
        "libsql-client/dbapi2": lambda: Connection(connect_libsql_client),
    },
}


def judge_ours(error):
    import quire

    is_unknown = isinstance(error, quire.OutcomeUnknown)
    is_unknown |= isinstance(error.__cause__, quire.OutcomeUnknown)
    # SQLAlchemy's own refusal of a second commit says nothing about the first one.
    is_unknown |= type(error).__name__ in ("PendingRollbackError", "InvalidRequestError")
    return "unknown" if is_unknown else "failed"


def main():
    is_ours = sys.argv[1] == "ours"
    drivers = list(DRIVERS[sys.argv[1]].items())[int(os.environ["DRIVER"]) :]
    if not drivers:
        return

    name, make = drivers[0]
    driver = make()
    print("driver", name, driver.traits, "settles" if is_ours else "", flush=True)
    for line in sys.stdin:
        command, *texts = line.rstrip("\n").split("\t")
        try:
            getattr(driver, command)(*texts)
            print("answer ok", flush=True)
        except Exception as error:  # noqa: BLE001
            verdict = judge_ours(error) if is_ours else "error"
            print("answer", verdict, type(error).__name__, *str(error).split(), flush=True)


if __name__ == "__main__":
    main()
