"""The command and the service of examples/orders. `cluster-tests` runs it with its projection."""

import contextlib
import http.client
import json
import os
import random
import signal
import socket
import subprocess
import sys
import unittest

from .support import PACKAGE, WAIT_SECONDS_MAX, make_directory


def bind_ports(first):
    with contextlib.ExitStack() as stack:
        for port in range(first, first + 3):
            stack.enter_context(socket.create_server(("127.0.0.1", port)))


def find_free_ports():
    """Returns the first of three ports, below those of outgoing connections."""
    for first in random.sample(range(10_000, 32_000), 100):
        with contextlib.suppress(OSError):
            bind_ports(first)
            return first
    raise AssertionError("no free ports")


class Example(unittest.TestCase):
    def ask(self, path, body=None, **headers):
        connection = http.client.HTTPConnection(self.address, timeout=WAIT_SECONDS_MAX)
        self.addCleanup(connection.close)
        headers = {"Content-Type": "application/json"} | headers
        connection.request("GET" if body is None else "POST", path, body, headers)
        return self.enterContext(connection.getresponse())

    def test_one_command_starts_it_and_ctrl_c_stops_it(self):
        files, port = make_directory(), find_free_ports()
        projection = files / "projection"
        projection.write_text("#!/bin/sh\nexec sleep 120\n")
        projection.chmod(0o700)
        command = [sys.executable, "-B", PACKAGE / "../../examples/orders/start.py", "--port", "0"]
        command += ["--quire", os.environ["QUIRE_BIN"], "--projection", projection]
        command += ["--cluster-port", str(port), "--dir", files / "data"]
        environment = {"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1"}
        started = subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True)
        self.enterContext(started)
        self.addCleanup(started.terminate)
        url = next(line for line in started.stdout if line.startswith("http://"))
        self.address = url.split("/")[2].strip()

        self.assertIn(b"page.js", self.ask("/").read())
        self.assertEqual(json.load(self.ask("/orders")), [])
        stream = self.ask("/events")
        item = json.dumps({"item": "<b>tea</b>\n\n", "cents": 450})
        for path, body, status in [
            ("/orders/7/ship", "{}", 409),
            ("/orders/7/items", item, 200),
            ("/orders/7/items", '{"item": "tea", "cents": "many"}', 400),
            ("/orders/7/items", "[", 400),
            ("/orders/7/ship", "{}", 200),
            ("/orders/7/items", item, 409),
        ]:
            self.assertEqual(self.ask(path, body).status, status, (path, body))
        messages = (json.loads(line[5:]) for line in stream if line.startswith(b"data: {\""))
        self.assertEqual(next(messages)["data"], json.loads(item))
        self.assertEqual(next(messages)["type"], "Shipped")

        started.send_signal(signal.SIGINT)
        # The output ends only when all programs that share it have ended.
        started.communicate(timeout=WAIT_SECONDS_MAX)
        self.assertEqual(started.returncode, 0)
        bind_ports(port)
