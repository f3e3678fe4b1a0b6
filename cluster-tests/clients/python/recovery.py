"""Python's unmodified `libsql` recovers after it has lost a transaction.

Usage: python recovery.py URLS python-libsql

The arguments and the lines that it prints are those of `javascript/migrations.mjs`.
"""

import os
import sys
import unittest

import libsql

check = unittest.TestCase()


def ask(line: str) -> None:
    print(line, flush=True)
    check.assertEqual(input(), "done")


def main() -> None:
    url = sys.argv[1].split(",")[0]
    shop = libsql.connect(url, auth_token=os.environ["QUIRE_TEST_TOKEN"])
    shop.execute("CREATE TABLE t(name TEXT)")
    shop.execute("CREATE TABLE parent(id INTEGER PRIMARY KEY)")
    shop.execute("CREATE TABLE child(parent REFERENCES parent ON DELETE CASCADE)")
    shop.executescript("INSERT INTO parent VALUES (1); INSERT INTO child VALUES (1)")
    shop.execute("PRAGMA foreign_keys=OFF")
    with check.assertRaisesRegex(ValueError, "does not hold here"):
        shop.execute("DELETE FROM parent")
    shop.rollback()
    check.assertEqual(shop.execute("SELECT * FROM child").fetchall(), [(1,)])
    for loss, end in [("let the streams expire", "rollback"), ("kill the leader", "commit")]:
        shop.execute("INSERT INTO t VALUES ('lost')")
        ask(loss)
        if end == "commit":
            with check.assertRaisesRegex(ValueError, "rolled back"):
                shop.execute("INSERT INTO t VALUES ('refused')")
            with check.assertRaisesRegex(ValueError, "rolled back"):
                shop.commit()
            # The driver still believes in its transaction, so it would send no BEGIN.
            with check.assertRaisesRegex(ValueError, "send ROLLBACK first"):
                shop.execute("INSERT INTO t VALUES ('refused')")
        shop.rollback()
        shop.execute("INSERT INTO t VALUES (?)", (end,))
        shop.commit()
    check.assertEqual(shop.execute("SELECT * FROM t").fetchall(), [("rollback",), ("commit",)])
    print(f"ok {sys.argv[2]}")


if __name__ == "__main__":
    main()
