"""A proxy loses one chosen request or answer. So each test takes exactly one path of the client."""

import os
import subprocess
import time
from unittest import mock

import quire
from quire.link import Cluster, LinkLost

from .support import WAIT_SECONDS_MAX, NodeTest, Proxy, find_free_addresses


class LostMessages(NodeTest):
    def setUp(self):
        super().setUp()
        # A slow node must not make the client give up, or connect without the proxy.
        self.enterContext(mock.patch.object(Cluster, "set_members"))
        for name in ["_PROBE_SECONDS", "_SILENCE_SECONDS"]:
            self.enterContext(mock.patch(f"quire.link.{name}", WAIT_SECONDS_MAX))
        self.proxy = Proxy(self.nodes.addresses[0])
        self.addCleanup(self.proxy.close)
        self.proxy_url = f"quire://{self.proxy.address}/{self.database}"
        self.shop = self.connect(self.proxy_url)
        self.other = self.connect(isolation_level=None)
        self.other.execute("CREATE TABLE t(n CHECK (n IS NOT 13))")

    def assert_numbers(self, *numbers):
        self.assertEqual([n for (n,) in self.query("SELECT n FROM t")], list(numbers))

    def insert_other_row(self):
        self.other.execute("INSERT INTO t VALUES (99)")

    def assert_rolled_back(self, reason):
        """Loses the next request while another client inserts a row."""
        self.proxy.lose_request(b"VALUES (2)", then=self.insert_other_row)
        # The error stays until the application ends the transaction.
        for text in ["INSERT INTO t VALUES (2)", "INSERT INTO t VALUES (3)", "COMMIT"]:
            with self.assertRaisesRegex(quire.TransactionRolledBack, f"rolled back.*{reason}"):
                self.shop.execute(text)
        self.assertFalse(self.shop.in_transaction)
        self.assert_numbers(99)

    def test_a_replay_revives_no_transaction_after_its_conflict(self):
        self.insert_other_row()
        self.shop.execute("BEGIN CONCURRENT")
        self.shop.execute("INSERT INTO t VALUES (1)")
        self.insert_other_row()
        with self.assertRaisesRegex(quire.OperationalError, "rolled back"):
            self.shop.execute("INSERT INTO t SELECT 2")
        self.proxy.lose_request(b"COMMIT")
        self.assertRaises(quire.TransactionRolledBack, self.shop.commit)
        self.assert_numbers(99, 99)

    def test_a_call_that_has_stored_a_part_invites_no_repeat(self):
        self.proxy.lose_request(b"VALUES (2)", then=self.insert_other_row)
        with self.assertRaisesRegex(quire.OutcomeUnknown, "first statements of this call"):
            self.shop.executescript(
                "INSERT INTO t VALUES (0); BEGIN IMMEDIATE; SELECT count(*) FROM t;"
                "INSERT INTO t VALUES (2); COMMIT"
            )
        self.assert_numbers(0, 99)

        shop = self.connect(self.proxy_url, isolation_level=None, failover_timeout=0.5)

        def numbers():
            yield (3,)
            self.enterContext(mock.patch("quire.session.Session._call", side_effect=quire.NoLeader))
            yield (4,)

        with self.assertRaisesRegex(quire.OutcomeUnknown, "first statements of this call"):
            shop.executemany("INSERT INTO t VALUES (?)", numbers())
        with self.assertRaises(quire.NoLeader):
            shop.executemany("INSERT INTO t VALUES (?)", [(5,)])

    def test_a_script_that_has_committed_the_open_transaction_invites_no_repeat(self):
        self.shop.execute("INSERT INTO t VALUES (0)")
        self.proxy.lose_request(b"VALUES (2)", then=self.insert_other_row)
        with self.assertRaisesRegex(quire.OutcomeUnknown, "the transaction before it"):
            self.shop.executescript(
                "BEGIN IMMEDIATE; SELECT count(*) FROM t; INSERT INTO t VALUES (2); COMMIT"
            )
        self.assert_numbers(0, 99)

        self.shop.rollback()
        self.shop.execute("CREATE TEMP TABLE scratch(n)")
        self.shop.execute("INSERT INTO t VALUES (1)")
        self.proxy.lose_request(b"FROM scratch")
        with self.assertRaisesRegex(quire.OutcomeUnknown, "temporary tables"):
            self.shop.executescript("SELECT n FROM scratch")

    def test_a_repeated_vacuum_still_changes_auto_vacuum(self):
        self.shop.execute("PRAGMA auto_vacuum = FULL")
        self.proxy.lose_request(b"VACUUM")
        self.shop.execute("VACUUM")
        self.assertEqual(self.query("PRAGMA auto_vacuum"), [(1,)])

    def test_a_write_is_executed_once(self):
        self.shop.isolation_level = None
        for rowid, lose in enumerate([self.proxy.lose_answer, self.proxy.lose_request], 1):
            lose(b"INSERT")
            lose(b"INSERT")
            cursor = self.shop.execute("INSERT INTO t VALUES (1)")
            self.assertEqual((cursor.lastrowid, cursor.rowcount), (rowid, 1))
        self.assert_numbers(1, 1)

    def test_a_write_before_a_renaming_has_an_unknown_outcome(self):
        """Past bug: the retry created an empty database, and reported that the write had failed."""
        rename = [os.environ["QUIRE_BIN"], "database", "rename", self.database, f"{self.database}2"]
        rename += ["--server", ",".join(self.nodes.addresses)]
        self.shop.isolation_level = None
        self.proxy.lose_answer(b"INSERT", then=lambda: subprocess.run(rename, capture_output=True))
        with self.assertRaisesRegex(quire.OutcomeUnknown, "there is no database"):
            self.shop.execute("INSERT INTO t VALUES (1)")

    def test_a_repeated_write_gets_its_stored_error(self):
        self.shop.isolation_level = None
        self.proxy.lose_answer(b"INSERT")
        with self.assertRaises(quire.IntegrityError):
            self.shop.execute("INSERT OR FAIL INTO t VALUES (1), (13)")
        self.assert_numbers(1)

    def test_a_commit_whose_mark_is_lost_too_is_executed_once(self):
        for lose in [self.proxy.lose_answer, self.proxy.lose_request]:
            self.shop.execute("INSERT INTO t VALUES (1)")
            self.proxy.lose_request(b"COMMIT")
            lose(b"COMMIT")
            self.shop.commit()
        self.assert_numbers(1, 1)

    def test_a_repeated_write_gets_its_first_rows(self):
        self.shop.isolation_level = None
        self.proxy.lose_answer(b"INSERT")
        cursor = self.shop.execute("INSERT INTO t VALUES (random()), (random()) RETURNING n")
        self.assertEqual((cursor.lastrowid, cursor.rowcount), (2, 2))
        self.assertEqual(cursor.fetchall(), self.query("SELECT n FROM t"))

    def test_rows_too_large_for_a_request_id_are_written_once(self):
        self.shop.isolation_level = None
        self.proxy.lose_answer(b"COMMIT")
        cursor = self.shop.execute("INSERT INTO t VALUES (1) RETURNING zeroblob(100000)")
        self.assertEqual(cursor.fetchall(), [(bytes(100000),)])
        self.assert_numbers(1)

    def test_changes_of_the_schema_are_executed_once(self):
        for text in ["CREATE TABLE u(a)", "ALTER TABLE u ADD b", "DROP TABLE u"]:
            self.proxy.lose_answer(text.encode())
            self.shop.execute(text)
        self.proxy.lose_answer(b"user_version", lambda: self.other.execute("PRAGMA user_version=2"))
        self.shop.execute("PRAGMA user_version = 1")
        self.assertEqual(self.query("PRAGMA user_version"), [(2,)])

    def test_a_commit_is_executed_once(self):
        for lose in [self.proxy.lose_answer, self.proxy.lose_request]:
            for begin, end in [("BEGIN", "COMMIT"), ("SAVEPOINT a", "RELEASE a")]:
                self.shop.execute(begin)
                self.shop.execute("INSERT INTO t VALUES (1)")
                lose(b"COMMIT")
                self.shop.execute(end)
        self.assert_numbers(1, 1, 1, 1)

    def test_a_commit_that_arrives_after_its_retry_is_reported_as_committed(self):
        self.shop.execute("INSERT INTO t VALUES (1) RETURNING rowid")
        self.proxy.delay_request(b"COMMIT", until=b"BEGIN")
        self.shop.commit()
        self.assert_numbers(1)

    def test_a_replay_repeats_reads_errors_and_savepoints(self):
        self.shop.execute("INSERT INTO t VALUES (1)")
        with self.assertRaises(quire.IntegrityError):
            self.shop.execute("INSERT OR FAIL INTO t VALUES (2), (13)")
        self.shop.execute("SAVEPOINT a")
        self.shop.execute("DELETE FROM t")
        self.assertEqual(self.shop.execute("SELECT count(*) FROM t").fetchall(), [(0,)])
        self.proxy.lose_answer(b"ROLLBACK TO")
        self.proxy.lose_answer(b"DELETE")
        self.shop.execute("ROLLBACK TO a")
        self.shop.commit()
        self.assert_numbers(1, 2)

    def test_values_that_were_not_read_may_change_in_a_replay(self):
        cursor = self.shop.execute("INSERT INTO t VALUES (random())")
        self.proxy.lose_request(b"COMMIT", then=self.insert_other_row)
        self.shop.commit()
        self.assertEqual(cursor.lastrowid, 2)
        self.assertEqual(self.query("SELECT rowid FROM t WHERE n != 99"), [(2,)])

    def test_another_rowid_stops_the_replay(self):
        self.assertEqual(self.shop.execute("INSERT INTO t VALUES (1)").lastrowid, 1)
        self.assert_rolled_back("another result")

    def test_other_rows_stop_the_replay(self):
        self.shop.execute("INSERT INTO t VALUES (1)")
        self.shop.execute("SELECT sum(n) FROM t")
        self.assert_rolled_back("another result")

    def test_another_row_count_stops_the_replay(self):
        self.shop.execute("UPDATE t SET n = 0")
        self.assert_rolled_back("another result")

    def test_a_missing_error_stops_the_replay(self):
        with self.assertRaises(quire.IntegrityError):
            self.shop.execute("INSERT INTO t SELECT 13 + count(*) FROM t")
        self.assert_rolled_back("another result")

    def test_a_large_transaction_is_not_replayed(self):
        self.shop.execute("INSERT INTO t VALUES (?)", [bytes(quire.transaction.RECORD_BYTES_MAX)])
        self.assert_rolled_back("above 16 MiB")

    def test_the_commit_of_a_large_transaction_is_found(self):
        with mock.patch("quire.transaction.RECORD_BYTES_MAX", 0), self.shop:
            self.shop.execute("INSERT INTO t VALUES (1)")
            self.proxy.lose_answer(b"COMMIT")
        self.assert_numbers(1)

    def test_an_earlier_rowid_does_not_stop_the_replay(self):
        with self.shop:
            self.shop.execute("INSERT INTO t VALUES (1)")
        with self.shop:
            self.assertEqual(self.shop.execute("UPDATE t SET n = n + 1").lastrowid, 1)
            self.proxy.lose_request(b"COMMIT")
        self.assert_numbers(2)

    def test_a_lost_rowid_is_never_stored(self):
        self.shop.isolation_level = None
        self.shop.execute("INSERT INTO t VALUES (1)")
        self.proxy.lose_request(b"SELECT 1")
        self.shop.execute("SELECT 1")
        with self.assertRaises(quire.SessionLost):
            self.shop.execute("INSERT INTO t VALUES (last_insert_rowid())")
        self.assert_numbers(1)

    def test_settings_of_any_form_share_a_request(self):
        self.shop.execute("PRAGMA busy_timeout = 123 -- open")
        self.shop.execute("PRAGMA cache_size = 77 /* open")
        self.shop.execute("EXPLAIN PRAGMA recursive_triggers = 1;")
        self.shop.execute("PRAGMA query_only = 1")
        self.proxy.lose_request(b"SELECT 5")
        self.shop.execute("SELECT 5")
        wanted = {"busy_timeout": 123, "cache_size": 77, "recursive_triggers": 1, "query_only": 1}
        for name, value in wanted.items():
            self.assertEqual(self.shop.execute(f"PRAGMA {name}").fetchall(), [(value,)])

    def test_settings_are_sent_again(self):
        self.shop.execute("PRAGMA foreign_keys = ON")
        with self.shop:
            self.shop.execute("INSERT INTO t VALUES (1)")
            self.shop.execute("PRAGMA foreign_keys = OFF")
            self.shop.execute("PRAGMA recursive_triggers = ON")
            self.proxy.lose_answer(b"COMMIT")
        for name in ["foreign_keys", "recursive_triggers"]:
            self.assertEqual(self.shop.execute(f"PRAGMA {name}").fetchall(), [(1,)])

    def test_lost_temporary_tables_are_reported(self):
        self.shop.execute("CREATE TEMP TABLE t(n)")
        self.proxy.lose_request(b"SELECT")
        self.assertRaisesRegex(quire.SessionLost, "temporary", self.shop.execute, "SELECT * FROM t")
        self.assertRaises(quire.SessionLost, self.shop.execute, "DROP TABLE t")
        self.assert_numbers()

    def test_a_temporary_table_is_created_again_after_a_lost_answer(self):
        self.proxy.lose_answer(b"CREATE")
        self.shop.execute("CREATE TABLE IF NOT EXISTS temp.t(n)")
        self.shop.execute("DROP TABLE t")
        self.assert_numbers()

    def test_an_alias_named_temp_is_no_temporary_table(self):
        self.proxy.lose_answer(b"CREATE")
        self.shop.execute("CREATE TABLE u AS SELECT temp.n FROM t AS temp")
        self.proxy.lose_request(b"SELECT")
        self.shop.execute("SELECT * FROM u")

    def test_an_interrupted_commit_is_never_reported_as_a_success(self):
        self.shop.execute("INSERT INTO t VALUES (1)")
        with mock.patch("quire.link.Link._send", side_effect=KeyboardInterrupt):
            self.assertRaises(KeyboardInterrupt, self.shop.commit)
        self.assertRaises(quire.OutcomeUnknown, self.shop.commit)
        self.assert_numbers()

    def test_a_second_interrupt_leaves_no_answer_for_the_next_call(self):
        with (
            mock.patch("quire.link.Link._read", side_effect=KeyboardInterrupt),
            mock.patch("quire.link.Link.close", side_effect=KeyboardInterrupt),
        ):
            self.assertRaises(KeyboardInterrupt, self.shop.execute, "SELECT 1")
        self.assertEqual(self.shop.execute("SELECT 2").fetchall(), [(2,)])

    def test_a_signal_handler_cannot_take_the_answer_of_another_call(self):
        with mock.patch("quire.link.Link._read", lambda *_: self.shop.execute("SELECT 2")):
            self.assertRaisesRegex(RuntimeError, "signal", self.shop.execute, "SELECT 1")
        self.assertEqual(self.shop.execute("SELECT 3").fetchall(), [(3,)])

    def test_an_error_of_a_signal_handler_is_not_taken_as_the_answer(self):
        with mock.patch.object(self.shop._session._link, "_read", side_effect=quire.DataError):
            self.assertEqual(self.shop.execute("SELECT 1").fetchall(), [(1,)])

    def test_the_age_of_an_id_includes_the_sleep_of_the_machine(self):
        request_id = quire.transaction.RequestId()
        request_id.encode()
        with mock.patch("time.time", return_value=time.time() + 7200):
            self.assertGreater(int.from_bytes(request_id.encode()[-8:], "little"), 3_600_000)

    def test_an_interrupted_call_ends_the_transaction(self):
        self.shop.execute("INSERT INTO t VALUES (1)")
        with mock.patch("quire.link.Link._read", side_effect=KeyboardInterrupt):
            self.assertRaises(KeyboardInterrupt, self.shop.execute, "INSERT INTO t VALUES (2)")
        self.assertRaises(quire.TransactionRolledBack, self.shop.commit)
        self.assert_numbers()

    def test_errors_at_the_timeout_say_what_is_known(self):
        cases = [
            (["SELECT 1"], quire.NoLeader),
            (["INSERT INTO t VALUES (1)"], quire.OutcomeUnknown),
            (["BEGIN", "INSERT INTO t VALUES (2)"], quire.TransactionRolledBack),
            (["BEGIN IMMEDIATE", "INSERT INTO t VALUES (3)", "COMMIT"], quire.OutcomeUnknown),
        ]
        for texts, error in cases:
            shop = self.connect(self.proxy_url, isolation_level=None, failover_timeout=0.05)
            self.proxy.lose_answer(texts[-1].encode())
            with mock.patch.object(Cluster, "connect_to_leader", side_effect=LinkLost("", False)):
                for text in texts[:-1]:
                    shop.execute(text)
                self.assertRaises(error, shop.execute, texts[-1])
        self.assert_numbers(1, 3)

    def test_a_forgotten_id_is_replaced_only_if_it_was_never_executed(self):
        forgotten = quire.errors.make_error(quire.errors.REQUEST_FORGOTTEN, "too old")
        self.shop.isolation_level = None
        with mock.patch("quire.link.Link.call", side_effect=[forgotten, quire.wire.Answer()]):
            self.shop.execute("DROP TABLE t")
        with (
            mock.patch("quire.session.Session._connect"),
            mock.patch("quire.session.Session._call", side_effect=[LinkLost("", True), forgotten]),
        ):
            self.assertRaisesRegex(quire.OutcomeUnknown, "old", self.shop.execute, "DROP TABLE t")

    def test_the_error_without_a_leader_names_each_address(self):
        first, second = find_free_addresses(2)
        with self.assertRaises(quire.NoLeader) as caught:
            quire.connect(f"quire://{first},{second}/shop", failover_timeout=0)
        self.assertIn(first, str(caught.exception))
        self.assertIn(second, str(caught.exception))
