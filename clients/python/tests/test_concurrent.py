"""Transactions that run beside other writers."""

import sqlite3

import quire

from .support import NodeTest

INSERT = "INSERT INTO t VALUES (?)"


class Concurrent(NodeTest):
    def setUp(self):
        super().setUp()
        self.other = self.connect(isolation_level=None)
        self.other.execute("CREATE TABLE t(n PRIMARY KEY) WITHOUT ROWID")

    def test_a_conflict_repeats_the_work(self):
        counts = []

        def work(shop):
            (count,) = shop.execute("SELECT count(*) FROM t").fetchone()
            shop.execute(INSERT, [10 + count])
            counts.append(count)
            if len(counts) < 3:
                self.other.execute(INSERT, [count])
            return count

        self.assertEqual(self.connect().concurrently(work), 2)
        self.assertEqual(self.query("SELECT n FROM t"), [(0,), (1,), (12,)])

    def test_work_that_has_committed_after_a_rollback_is_not_repeated(self):
        def work(shop):
            shop.rollback()
            with shop:
                shop.execute("INSERT INTO t SELECT count(*) FROM t")
            raise quire.TransactionRolledBack

        self.assertRaises(quire.TransactionRolledBack, self.connect().concurrently, work)
        self.assertEqual(self.query("SELECT n FROM t"), [(0,)])

    def test_work_that_has_committed_is_not_repeated(self):
        def work(shop):
            shop.execute("INSERT INTO t SELECT count(*) FROM t")
            shop.commit()
            raise quire.TransactionRolledBack

        self.assertRaises(quire.TransactionRolledBack, self.connect().concurrently, work)
        self.assertEqual(self.query("SELECT n FROM t"), [(0,)])

    def test_a_call_within_another_is_refused(self):
        """The inner transaction would commit at each run of the outer one."""

        def work(_):
            self.other.concurrently(lambda inner: inner.execute(INSERT, [1]))

        self.assertRaisesRegex(RuntimeError, "at each run", self.connect().concurrently, work)
        self.assertEqual(self.query("SELECT n FROM t"), [])

    def test_a_failed_commit_fails_again_after_a_query(self):
        shop = self.connect(isolation_level="CONCURRENT")
        shop.execute(INSERT, [1])
        shop.execute("SELECT count(*) FROM t")
        self.other.execute(INSERT, [2])
        self.assertRaises(sqlite3.OperationalError, shop.commit)
        self.assertEqual(shop.execute("SELECT n FROM t").fetchall(), [(2,)])
        self.assertRaises(quire.TransactionRolledBack, shop.execute, "COMMIT")
        self.assertRaises(quire.TransactionRolledBack, shop.commit)

    def test_another_error_rolls_back(self):
        with self.assertRaises(sqlite3.IntegrityError):
            self.connect().concurrently(lambda shop: shop.executemany(INSERT, [[1], [1]]))
        self.assertEqual(self.query("SELECT n FROM t"), [])

    def test_the_isolation_level_blocks_no_writer(self):
        shop = self.connect(isolation_level="CONCURRENT")
        shop.execute(INSERT, [1])
        self.other.execute(INSERT, [2])
        shop.commit()
        self.assertEqual(self.query("SELECT n FROM t"), [(1,), (2,)])
