"""A write reads `last_insert_rowid()` or `changes()`, and runs a second time without its program
knowing. It must store the values of the statement before it, and not those of its own first run.
"""

import sqlite3

from .support import NodeTest

SCHEMA = """
CREATE TABLE stock(id INTEGER PRIMARY KEY, n);
CREATE TABLE log(value, padding);
INSERT INTO stock VALUES(41, 0), (42, 0);
"""


class Counters(NodeTest):
    def setUp(self):
        super().setUp()
        self.shop = self.connect(isolation_level=None)
        self.shop.executescript(SCHEMA)

    def test_a_write_with_many_returned_rows_stores_the_earlier_rowid(self):
        rows = self.shop.execute("""
            WITH c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 1000)
            INSERT INTO log SELECT (SELECT last_insert_rowid()), zeroblob(100) FROM c RETURNING *
        """)
        self.assertEqual(len(rows.fetchall()), 1000)
        self.assertEqual(self.query("SELECT DISTINCT value FROM log"), [(42,)])

    def test_a_first_write_after_another_commit_stores_the_earlier_count(self):
        self.shop.execute("UPDATE stock SET n = 1")
        self.shop.execute("BEGIN")
        self.shop.execute("SELECT count(*) FROM stock")
        self.connect(isolation_level=None).execute("INSERT INTO log VALUES(NULL, NULL)")
        self.shop.execute("INSERT INTO log VALUES(changes(), NULL)")
        self.shop.execute("COMMIT")
        self.assertEqual(self.query("SELECT value FROM log ORDER BY rowid"), [(None,), (2,)])

    def test_the_rows_of_a_failed_batch_count_once(self):
        for first_id, begin in [(100, ""), (200, "BEGIN;")]:
            before = self.shop.total_changes
            rows = "".join(f"INSERT INTO stock VALUES({first_id + n % 10}, 0);" for n in range(12))
            with self.assertRaises(sqlite3.IntegrityError):
                self.shop.executescript(begin + rows)
            self.assertEqual(self.shop.total_changes - before, 10, begin)
