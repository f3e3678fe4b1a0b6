"""A name server is slow. Only the first connection may wait for it."""

import queue
import socket
import threading
from unittest import mock

from quire import names

from .support import WAIT_SECONDS_MAX, NodeTest


class SlowNames(NodeTest):
    def setUp(self):
        super().setUp()
        self.port = int(self.nodes.addresses[0].split(":")[1])
        self.enterContext(mock.patch.dict(names._lookups, clear=True))

    def serve_names(self, find_host):
        system = socket.getaddrinfo

        def look_up(host, *arguments, **keywords):
            return system(find_host() if host.endswith(".test") else host, *arguments, **keywords)

        self.enterContext(mock.patch("socket.getaddrinfo", look_up))

    def test_the_names_of_a_url_are_looked_up_together(self):
        asked = []
        has_both = threading.Event()
        waited_in_vain = []

        def answer_both():
            asked.append(None)
            if len(asked) >= 2:
                has_both.set()
            waited_in_vain.append(not has_both.wait(WAIT_SECONDS_MAX))
            return "127.0.0.1"

        self.serve_names(answer_both)
        shop = self.connect(f"quire://a.test:{self.port},b.test:{self.port}/{self.database}")
        self.assertEqual(set(waited_in_vain), {False})
        # Both names lead to the leader, and the quicker answer wins.
        self.assertIn(shop._session._link.address, [f"a.test:{self.port}", f"b.test:{self.port}"])

    def test_the_last_address_serves_until_the_name_server_has_another(self):
        answers = queue.Queue()
        self.addCleanup(answers.put, None)

        def answer():
            if host := answers.get():
                return host
            raise socket.gaierror("down")

        self.serve_names(answer)
        target = ("a.test", self.port)
        for host, expected in [("127.0.0.2", "127.0.0.2"), (None, "127.0.0.2"), ("127.0.0.1", "127.0.0.1")]:
            running = names._join_or_start(target)
            answers.put(host)
            running.wait(WAIT_SECONDS_MAX)
            self.assertEqual(names._resolve(target)[0][4], (expected, self.port))
        self.connect(f"quire://a.test:{self.port}/{self.database}").execute("SELECT 1")
