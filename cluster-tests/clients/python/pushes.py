"""Devices with the unmodified package `pyturso` push their offline writes.

Usage: python pushes.py URLS foreign_keys|failed_steps|roles

The arguments are those of `replicas.py`.
"""

import json
import sys
import tempfile
import urllib.request
from pathlib import Path
from typing import Any

import turso.sync
from replicas import TOKEN, URL, check, http, remote

SCHEMA = """
    CREATE TABLE p(id TEXT PRIMARY KEY, name);
    CREATE TABLE c(id TEXT PRIMARY KEY, p REFERENCES p(id) ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE n(id TEXT PRIMARY KEY, p REFERENCES p(id) ON DELETE SET NULL);
    INSERT INTO p VALUES('p1', 'old');
    INSERT INTO c VALUES('c1', 'p1');
    INSERT INTO n VALUES('n1', 'p1');
"""


def connect(path: Path, token: str = TOKEN) -> Any:
    return turso.sync.connect(str(path), URL, auth_token=token)


def push(db: Any, *statements: str) -> None:
    for sql in statements:
        db.execute(sql)
    db.commit()
    db.push()


def check_both(db: Any, sql: str, rows: list[tuple[Any, ...]]) -> None:
    """Checks the rows on the server, and on the device after a pull."""
    check.assertEqual(remote(sql), rows)
    db.pull()
    check.assertEqual([tuple(row) for row in db.execute(sql).fetchall()], rows)


def foreign_keys(directory: Path) -> None:
    """A device replaces a parent and keeps its child.

    A push must leave the rows that the device has, in whatever order it has changed them.
    """
    remote(SCHEMA)
    db = connect(directory / "a.db")
    push(db, "INSERT OR REPLACE INTO p VALUES('p1', 'new')")
    check_both(db, "SELECT c.id, n.id, name FROM c, n, p WHERE c.p = p.id AND n.p = p.id", [("c1", "n1", "new")])

    push(db, "INSERT INTO c VALUES('c2', 'p2')", "INSERT INTO p VALUES('p2', 'late')")
    check_both(db, "SELECT * FROM c ORDER BY id", [("c1", "p1"), ("c2", "p2")])

    # With foreign keys on, the device fires the actions itself, and pushes their rows.
    db.execute("PRAGMA foreign_keys = ON")
    push(db, "UPDATE p SET id = 'p3' WHERE id = 'p2'")
    check_both(db, "SELECT * FROM c ORDER BY id", [("c1", "p1"), ("c2", "p3")])
    db.execute("PRAGMA foreign_keys = ON")
    push(db, "DELETE FROM p WHERE id = 'p3'")
    check_both(db, "SELECT * FROM c", [("c1", "p1")])

    # Another client has added a child that the device does not know.
    push(db, "INSERT INTO p VALUES('p4', 'shared')")
    remote("INSERT INTO c VALUES('c4', 'p4')")
    with check.assertRaisesRegex(Exception, "FOREIGN KEY.*a row of c.*p4"):
        push(db, "DELETE FROM p WHERE id = 'p4'", "UPDATE p SET name = 'last' WHERE id = 'p1'")
    check.assertEqual(remote("SELECT c.id, name FROM c JOIN p ON p.id = c.p ORDER BY 1"), [("c1", "new"), ("c4", "shared")])
    db.pull()
    push(db, "DELETE FROM c WHERE id = 'c4'")
    check_both(db, "SELECT * FROM p", [("p1", "last")])


def failed_steps(directory: Path) -> None:
    """The SDK ignores each error of ADD COLUMN.

    So a column that the server refuses would be gone after the next pull.
    """
    remote(SCHEMA)
    db = connect(directory / "a.db")
    push(db, "ALTER TABLE c ADD COLUMN q REFERENCES p(id) DEFAULT 'p1'")
    check_both(db, "SELECT id, q FROM c", [("c1", "p1")])

    # The device's table is empty, and the server's is not.
    remote("CREATE TABLE e(id TEXT PRIMARY KEY)")
    db.pull()
    remote("INSERT INTO e VALUES('e1')")
    with check.assertRaisesRegex(Exception, "CHECK"):
        push(db, "INSERT INTO p VALUES('p2', 'x')", "ALTER TABLE e ADD COLUMN v DEFAULT 0 CHECK (v > 0)")
    check.assertEqual(remote("SELECT id FROM p"), [("p1",)])
    remote("DELETE FROM e")
    db.push()
    check_both(db, "SELECT id FROM p UNION ALL SELECT v FROM e ORDER BY 1", [("p1",), ("p2",)])

    remote("CREATE TRIGGER closed BEFORE INSERT ON c BEGIN SELECT raise(FAIL, 'c is closed'); END")
    with check.assertRaisesRegex(Exception, "c is closed"):
        push(db, "INSERT OR REPLACE INTO p VALUES('p1', 'new')", "INSERT INTO c(id, p) VALUES('c2', 'p1')")
    check.assertEqual(remote("SELECT c.id, name FROM c JOIN p ON p.id = c.p"), [("c1", "old")])


def administer(method: str, path: str, body: object = None) -> Any:
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(URL.removesuffix("db/shop/") + path, data, headers, method=method)
    with urllib.request.urlopen(request, timeout=60) as answer:
        return json.load(answer)


def token_with(role: str) -> str:
    administer("PUT", f"users/may-{role}", {"roles": {"shop": role}})
    return str(administer("POST", f"users/may-{role}/tokens")["token"])


def roles(directory: Path) -> None:
    """For rows, the role `write` must be enough. With `schema`, each device could drop tables."""
    writer_token = token_with("write")
    reader_token = token_with("read")
    http("PUT", "replicas")
    remote(SCHEMA)
    writer = connect(directory / "writer.db", writer_token)
    with check.assertRaisesRegex(Exception, "role schema"):
        push(writer, "CREATE TABLE IF NOT EXISTS later(id TEXT PRIMARY KEY)", "INSERT INTO later VALUES('l1')")

    push(connect(directory / "admin.db"), "CREATE TABLE later(id TEXT PRIMARY KEY)")
    push(writer, "INSERT INTO c VALUES('c2', 'p1')")
    push(writer, "INSERT OR REPLACE INTO p VALUES('p1', 'new')")
    check_both(writer, "SELECT id FROM c UNION SELECT id FROM later", [("c1",), ("c2",), ("l1",)])

    schema = remote("SELECT sql FROM sqlite_schema")
    for at, sql in enumerate(["ALTER TABLE c ADD COLUMN q", "DROP TABLE n", "CREATE TABLE mine(a)"]):
        with check.assertRaisesRegex(Exception, "role schema"):
            push(connect(directory / f"{at}.db", writer_token), "UPDATE p SET name = 'refused'", sql)
    with check.assertRaisesRegex(Exception, "role write"):
        push(connect(directory / "reader.db", reader_token), "UPDATE p SET name = 'refused'")
    check.assertEqual(remote("SELECT sql FROM sqlite_schema"), schema)
    check.assertEqual(remote("SELECT name FROM p"), [("new",)])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        {"foreign_keys": foreign_keys, "failed_steps": failed_steps, "roles": roles}[sys.argv[2]](Path(scratch))
    print(f"ok {sys.argv[2]}")
