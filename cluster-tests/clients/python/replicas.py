"""The unmodified packages `libsql`, `pyturso` and `libsql-client` against a cluster with TLS and a token.

Usage: python replicas.py URLS SCENARIO

The arguments and the lines that it prints are those of `javascript/clients.mjs`. The token is an
admin's, so that the program can replace the database.
"""

import asyncio
import contextlib
import json
import os
import random
import sqlite3
import sys
import tempfile
import threading
import unittest
import urllib.request
from pathlib import Path

import libsql

check = unittest.TestCase()
URL, TOKEN = sys.argv[1].split(",")[0], os.environ["QUIRE_TEST_TOKEN"]
ROWS = "SELECT * FROM account ORDER BY id"


def kill_leader():
    print("kill the leader", flush=True)
    check.assertEqual(input(), "done")


def http(method, path, body=None):
    request = urllib.request.Request(URL + path, body, {"Authorization": f"Bearer {TOKEN}"}, method=method)
    with urllib.request.urlopen(request, timeout=60) as answer:
        return json.load(answer)


def remote(sql):
    return [tuple(row) for row in http("POST", "query", sql.encode())["rows"]]


def replace(directory, table):
    """Replaces the database by one with a single table. All of these have the same schema cookie."""
    with contextlib.closing(sqlite3.connect(directory / table)) as file:
        file.executescript(f"CREATE TABLE {table}(name); INSERT INTO {table} VALUES('{table}')")
    http("PUT", "file?replace", (directory / table).read_bytes())


@contextlib.contextmanager
def transfers():
    """Moves money without a pause. Each version has the sum 0."""
    stop = threading.Event()

    def write():
        while not stop.is_set():
            giver, taker = random.sample(range(1, 2001), 2)
            remote(f"UPDATE account SET cents = cents + iif(id = {giver}, -1, 1) WHERE id IN ({giver}, {taker})")

    writers = [threading.Thread(target=write) for _ in range(3)]
    for writer in writers:
        writer.start()
    try:
        yield
    finally:
        stop.set()
        for writer in writers:
            writer.join()


def follow(directory, connect, sync, send):
    """What each kind of replica must do. `send` brings its writes to the cluster."""
    db = connect(directory / "a.db")
    rows = lambda sql, of=db: [tuple(row) for row in of.execute(sql).fetchall()]
    sync(db)
    remote("""CREATE TABLE account(id INTEGER PRIMARY KEY, cents, note);
              INSERT INTO account SELECT value, 0, printf('%.300c', 'x') FROM generate_series(1, 2000)""")
    sync(db)
    check.assertEqual(rows(ROWS), remote(ROWS))
    late = connect(directory / "b.db")

    with transfers():
        for turn in range(10):
            remote(f"UPDATE account SET note = {turn} WHERE id = 1")
            sync(db)
            check.assertEqual(rows("SELECT sum(cents), (SELECT note FROM account) FROM account"), [(0, turn)])

    for name in ("b", "c", "d"):
        db.execute("INSERT INTO account(cents, note) VALUES(0, ?)", (name,))
        db.commit()
        send(db)
        check.assertEqual(remote("SELECT note FROM account ORDER BY id DESC LIMIT 1"), [(name,)])
        kill_leader()
        remote(f"DELETE FROM account WHERE id % 7 = {ord(name) % 7}")
        sync(db)
        check.assertEqual(rows(ROWS), remote(ROWS))

    remote("VACUUM")
    for each in (db, late):
        sync(each)
        check.assertEqual(rows(ROWS, each), remote(ROWS))
        check.assertEqual(rows("PRAGMA integrity_check", each), [("ok",)])

    for table in ("first", "second"):
        replace(directory, table)
        sync(db)
        check.assertEqual(rows(f"SELECT * FROM {table}"), [(table,)])
        # Turso's SDK keeps tables of its own in the local file.
        names = [name for (name,) in rows("SELECT name FROM sqlite_schema") if "turso" not in name]
        check.assertIn(names, ([table], [table, "sqlite_sequence"]))
    late.close()
    late = connect(directory / "b.db")
    sync(late)
    check.assertEqual(rows("SELECT * FROM second", late), [("second",)])


def libsql_replica(directory):
    connect = lambda path: libsql.connect(str(path), sync_url=URL, auth_token=TOKEN)
    follow(directory, connect, lambda db: db.sync(), lambda db: None)


def turso_replica(directory):
    import turso.sync

    connect = lambda path: turso.sync.connect(str(path), URL, auth_token=TOKEN)
    follow(directory, connect, lambda db: db.pull(), lambda db: db.push())

    remote("CREATE TABLE payment(id INTEGER PRIMARY KEY, reference UNIQUE)")
    db = connect(directory / "c.db")
    remote("INSERT INTO payment VALUES(1, 'taken'); ALTER TABLE payment ADD COLUMN note")
    db.execute("ALTER TABLE payment ADD COLUMN note")
    db.execute("INSERT INTO payment(id, reference) VALUES(2, 'free'), (3, 'taken'), (4, 'last')")
    db.commit()
    for _ in range(2):
        check.assertRaisesRegex(Exception, "UNIQUE", db.push)
        check.assertEqual(remote("SELECT id FROM payment"), [(1,)])
    remote("DELETE FROM payment")
    db.push()
    check.assertEqual(remote("SELECT id FROM payment ORDER BY id"), [(2,), (3,), (4,)])


async def use_client(url, name):
    import libsql_client

    async with libsql_client.create_client(url, auth_token=TOKEN) as db:
        await db.batch([f"CREATE TABLE {name}(v UNIQUE)", (f"INSERT INTO {name} VALUES(?), (?)", [1.5, b"\0"])])
        with check.assertRaisesRegex(libsql_client.LibsqlError, "UNIQUE"):
            await db.execute(f"INSERT INTO {name} VALUES(1.5)")
        await asyncio.to_thread(kill_leader)
        if url.startswith("wss:"):
            with db.transaction() as transaction:
                await transaction.execute(f"INSERT INTO {name} VALUES(:v)", {"v": 2**63 - 1})
                await transaction.commit()
        else:
            await db.execute(f"INSERT INTO {name} VALUES(:v)", {"v": 2**63 - 1})
        found = await db.execute(f"SELECT v FROM {name} ORDER BY rowid")
        check.assertEqual([row[0] for row in found.rows], [1.5, b"\0", 2**63 - 1])


def client(_):
    asyncio.run(use_client(URL, "by_http"))
    asyncio.run(use_client(URL.replace("https:", "wss:"), "by_socket"))


def vectors(_):
    """Compares Quire's functions with those of libSQL itself."""
    theirs, numbers = libsql.connect(":memory:"), random.Random(1)
    for length in [*range(1, 20), 384] * 3:
        scale = 10.0 ** numbers.randint(-5, 3)
        a, b = (json.dumps([numbers.uniform(-scale, scale) for _ in range(length)]) for _ in range(2))
        for kind in ("32", "64", "16", "b16", "8", "1bit"):
            left, right = f"vector{kind}('{a}')", f"vector{kind}('{b}')"
            l2 = "0" if kind == "1bit" else f"vector_distance_l2({left}, {right})"
            sql = f"SELECT hex({left}), vector_extract({left}), vector_distance_cos({left}, {right}), {l2}"
            [ours], expected = remote(sql), theirs.execute(sql).fetchone()
            # libSQL does not clear the bytes that pad a vector8.
            pad = slice(2 * length, 2 * (length + -length % 4)) if kind == "8" else slice(0, 0)
            for part in (slice(pad.start), slice(pad.stop, None)):
                check.assertEqual(ours[0][part], expected[0][part], sql)
            pairs = zip(json.loads(ours[1]), json.loads(expected[1]), strict=True)
            check.assertTrue(all(abs(x - y) <= 2e-5 * abs(y) for x, y in pairs), (ours[1], expected[1]))
            for found, wanted in zip(ours[2:], expected[2:], strict=True):
                check.assertAlmostEqual(found, wanted, msg=sql, delta=1e-4 * max(1, abs(wanted or 0)))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        globals()[sys.argv[2]](Path(scratch))
    print(f"ok {sys.argv[2]}")
