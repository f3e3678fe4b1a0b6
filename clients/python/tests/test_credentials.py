"""TLS and tokens, against three nodes with access control."""

import contextlib
import functools
import sqlite3
import ssl
import subprocess
import sys
import traceback
import unittest

import quire
import quire.events

from .support import PACKAGE, Nodes, NodeTest, Proxy, make_directory, needs, run_quire, start_nodes

WRONG_TOKEN = "qt_01234567_" + "0" * 64


def make_authority():
    """Returns a directory with a secret, its CA, and a certificate of the user shop."""
    files = make_directory()
    run_quire("cert", "secret", files / "secret")
    run_quire("cert", "issue", "--secret-file", files / "secret", "--user", "shop", "--out", files)
    (files / "ca.pem").write_text(run_quire("cert", "ca", "--secret-file", files / "secret"))
    return files


def add_user(nodes, name):
    """Returns a token of the new user."""
    nodes.manage("user", "add", name, "--role", "schema")
    return nodes.manage("user", "token", name)


@functools.cache
def start_secure_nodes():
    files = make_authority()
    nodes = Nodes(3, files / "secret")
    (files / "token").write_text(add_user(nodes, "shop"))
    return nodes, files


class SecureTest(NodeTest):
    def start_cluster(self):
        nodes, self.files = start_secure_nodes()
        self.ca_file = self.files / "ca.pem"
        self.settings = f"ca_file={self.ca_file}&token_file={self.files}/token"
        return nodes

    def test_each_kind_of_credentials_works(self):
        self.connect(f"{self.url}?{self.settings}").execute("CREATE TABLE t(v)")
        pair = {"cert_file": self.files / "shop.pem", "key_file": self.files / "shop.key"}
        context = ssl.create_default_context(cafile=self.ca_file)
        token = (self.files / "token").read_text()
        for keywords in [dict(pair, ca_file=self.ca_file), dict(ssl_context=context, token=token)]:
            self.assertEqual(self.connect(**keywords).execute("SELECT * FROM t").fetchall(), [])

    def test_only_a_backup_needs_an_admin(self):
        shop = self.connect(f"{self.url}?{self.settings}")
        shop.executescript("CREATE TABLE t(v); INSERT INTO t VALUES (1)")
        self.assertIn('INSERT INTO "t" VALUES(1);', shop.iterdump())
        with contextlib.closing(sqlite3.connect(":memory:")) as target:
            self.assertRaisesRegex(quire.DatabaseError, "admin", shop.backup, target)

    def test_a_progress_handler_stops_a_query_over_tls(self):
        shop = self.connect(f"{self.url}?{self.settings}")
        shop.set_progress_handler(iter([False, False, True]).__next__, 1)
        endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n"
        self.assertRaisesRegex(quire.OperationalError, "^interrupted$", shop.execute, endless)
        shop.set_progress_handler(None, 1)
        self.assertEqual(shop.execute("SELECT 1").fetchall(), [(1,)])

    def test_wrong_credentials_fail_without_a_retry(self):
        other = make_authority()
        plain_url = f"quire://{start_nodes(1).addresses[0]}/shop"
        for reason, keywords in {
            "needs a token": {},
            "is wrong": {"token": WRONG_TOKEN},
            "CERTIFICATE_VERIFY_FAILED": {"ca_file": other / "ca.pem"},
            "ALERT": {"cert_file": other / "shop.pem", "key_file": other / "shop.key"},
            "TLS failed": {"url": plain_url},
        }.items():
            with self.subTest(reason):
                with self.assertRaisesRegex(quire.DatabaseError, reason) as raised:
                    self.connect(**{"ca_file": self.ca_file} | keywords)
                self.assertEqual(raised.exception.sqlite_errorcode, sqlite3.SQLITE_AUTH)

    def test_events_take_the_same_credentials(self):
        pair = {"cert_file": self.files / "shop.pem", "key_file": self.files / "shop.key"}
        self.connect(f"{self.url}?{self.settings}").execute("CREATE TABLE t(v)")
        with (
            quire.events.connect(f"{self.url}?{self.settings}") as by_token,
            quire.events.connect(self.url, ca_file=self.ca_file, **pair) as by_certificate,
        ):
            by_token.create_log("orders").append([quire.events.NewEvent("Placed")])
            with by_certificate.log("orders").follow() as events:
                self.assertEqual(next(events).type, "Placed")
        for code, keywords in {
            "UNAUTHORIZED": {"ca_file": self.ca_file, "token": WRONG_TOKEN},
            "TLS_FAILED": {"ssl_context": ssl.create_default_context()},
        }.items():
            with self.assertRaisesRegex(quire.events.Refused, code):
                quire.events.connect(self.url, **keywords)

    def test_a_large_write_leaves_a_paused_leader(self):
        shop = self.connect(f"{self.url}?{self.settings}", autocommit=True)
        shop.execute("CREATE TABLE t(v)")
        # The request does not fit into the socket's buffers, so `send` meets its timeout.
        with self.nodes.pause_leader():
            shop.execute("INSERT INTO t VALUES (length(?))", (bytes(16 << 20),))
        self.assertEqual(shop.execute("SELECT v FROM t").fetchall(), [(16 << 20,)])

    def test_a_fork_leaves_the_parents_link_intact(self):
        script = """if True:
            import os, sys, quire
            shop = quire.connect(sys.argv[1], autocommit=True)
            shop.execute("CREATE TABLE t(v)")
            shop.execute("INSERT INTO t VALUES (1)")
            link = shop._session._link
            if os.fork() == 0:
                print(shop.execute("SELECT v FROM t").fetchall())
            else:
                os.wait()
                print(shop.execute("SELECT v FROM t").fetchall(), shop._session._link is link)
            shop.close()
        """
        command = [sys.executable, "-B", "-c", script, f"{self.url}?{self.settings}"]
        output = subprocess.check_output(command, cwd=PACKAGE, text=True)
        self.assertEqual(output, "[(1,)]\n[(1,)] True\n")

    def test_refusal_of_a_retry_leaves_the_outcome_unknown(self):
        token = add_user(self.nodes, "leaving")
        proxy = self.enterContext(contextlib.closing(Proxy(self.nodes.find_leader())))
        url = f"quire://{proxy.address}/{self.database}"
        shop = self.connect(url, token=token, autocommit=True)
        shop.execute("CREATE TABLE t(v)")
        proxy.lose_answer(b"INSERT", then=lambda: self.nodes.manage("user", "remove", "leaving"))
        with self.assertRaisesRegex(quire.OutcomeUnknown, "was removed"):
            shop.execute("INSERT INTO t VALUES (1)")

    @needs("sqlalchemy")
    def test_the_dialect_takes_the_files(self):
        with self.create_engine(f"&{self.settings}").connect() as connection:
            self.assertEqual(connection.exec_driver_sql("SELECT 1").scalar(), 1)

    @needs("sqlalchemy")
    def test_the_dialect_refuses_a_token_in_its_url(self):
        import sqlalchemy

        with self.assertRaisesRegex(sqlalchemy.exc.ArgumentError, "must not contain a token"):
            self.create_engine(f"&token={WRONG_TOKEN}")


class ArgumentsTest(unittest.TestCase):
    def test_wrong_arguments_are_refused_and_show_no_token(self):
        for url, keywords in [
            (f"quire://a/shop?token={WRONG_TOKEN}", {}),
            (f"quire://user:{WRONG_TOKEN}@a/shop", {}),
            ("quire://a/shop", {"token_file": WRONG_TOKEN}),
            ("quire://a/shop", {"token": f"Bearer {WRONG_TOKEN}"}),
            ("quire://a/shop", {"token_file": __file__}),
            ("quire://a/shop", {"ca_file": __file__}),
            ("quire://a/shop?cert_file=shop.pem", {}),
        ]:
            with self.subTest(url, **keywords), self.assertRaises(quire.ProgrammingError) as raised:
                quire.connect(url, failover_timeout=0, **keywords)
            self.assertNotIn("qt_", "".join(traceback.format_exception(raised.exception)))
