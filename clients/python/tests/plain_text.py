"""A user forgets the CA. No client may send a token or a password to a secure node.

These tests need a network namespace in which `FOREIGN` is an address of loopback's interface.
"""

import contextlib
import os
import select
import socket
import socketserver
import sqlite3
import subprocess
import threading
import unittest
import urllib.request

import quire
import quire.events

from .support import NODE_TIMEOUTS, Nodes, make_directory, run_quire

# A node takes a connection from this address for one from another machine.
FOREIGN = "192.0.2.1"
PASSWORD = "correct horse battery"


class Wiretap(socketserver.ThreadingTCPServer):
    """Forwards to a node as if from another machine, and keeps what the clients send."""

    daemon_threads = True

    def __init__(self, target: str) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.sent = bytearray()
        self._target = ("127.0.0.1", int(target.split(":")[1]))

    def finish_request(self, client: socket.socket, _: object) -> None:
        node = socket.create_connection(self._target, source_address=(FOREIGN, 0))
        with node, contextlib.suppress(OSError):
            while data := (source := select.select([client, node], [], [])[0][0]).recv(1 << 16):
                if source is client:
                    self.sent += data
                (node if source is client else client).sendall(data)


class ForgottenCa(unittest.TestCase):
    def start(self, settings: str) -> None:
        self.dir = make_directory()
        run_quire("cert", "secret", self.dir / "secret")
        self.nodes = Nodes(1, self.dir / "secret", f"{settings}\n{NODE_TIMEOUTS}")
        self.nodes.manage("user", "add", "root", "--role", "*=admin")
        self.token = self.nodes.manage("user", "token", "root").strip()
        (self.dir / "token").write_text(self.token)
        (self.dir / "password").write_text(PASSWORD)
        self.tap = self.enterContext(Wiretap(self.nodes.addresses[0]))
        threading.Thread(target=self.tap.serve_forever, args=[0.01]).start()
        self.addCleanup(self.tap.shutdown)
        self.url = f"quire://{self.tap.address}/main"

    def run_command(self, words: str) -> subprocess.CompletedProcess[str]:
        command = [os.environ["QUIRE_BIN"], *words.split(), "--server", self.tap.address]
        return subprocess.run(
            command, env={}, cwd=self.dir, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )

    COMMANDS = (
        "sql main VACUUM --token-file token",
        "dump main copy.db --token-file token",
        "cluster list --token-file token",
        "user add ann --password-file password --token-file token",
    )

    def test_a_secure_node_gets_no_secret(self) -> None:
        self.start("")
        for words in (*self.COMMANDS, "user add bob --password-file password"):
            self.assertIn("--ca-file", self.run_command(words).stderr, words)
        for connect in (quire.connect, quire.events.connect):
            with self.assertRaisesRegex(sqlite3.Error, "refuses plain text.*ca_file"):
                connect(self.url, token=self.token)
        self.assertNotIn(self.token.encode(), self.tap.sent)
        self.assertNotIn(PASSWORD.encode(), self.tap.sent)

    def test_an_insecure_node_still_gets_its_token(self) -> None:
        self.start("insecure = true")
        self.nodes.manage("access", "on")
        with contextlib.closing(quire.connect(self.url, token=self.token, autocommit=True)) as shop:
            shop.execute("CREATE TABLE t(n)")
        with quire.events.connect(self.url, token=self.token) as database:
            database.create_log("orders")
        for words in self.COMMANDS:
            ended = self.run_command(words)
            self.assertEqual(ended.returncode, 0, f"{words}: {ended.stderr}")

        # The question before the token is no refusal that an operator must look into.
        headers = {"Authorization": f"Bearer {self.token}"}
        request = urllib.request.Request(f"http://{self.tap.address}/metrics", headers=headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
            self.assertNotRegex(answer.read().decode(), r'reason="anonymous"\} [1-9]')
