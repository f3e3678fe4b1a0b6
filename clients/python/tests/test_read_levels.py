"""A connection gets the read level of its database, unless it names one."""

import contextlib
import time
import unittest
import urllib.request

import quire

from .support import CLIENT_TIMEOUTS, WAIT_SECONDS_MAX, start_nodes


class ReadLevels(unittest.TestCase):
    def setUp(self):
        self.nodes = start_nodes(3)
        self.url = f"quire://{','.join(self.nodes.addresses)}/levels"

    def count_lease_reads(self):
        with urllib.request.urlopen(f"http://{self.nodes.find_leader()}/metrics") as answer:
            return int(answer.read().split(b"\nquire_lease_reads_total ")[1].split()[0])

    def reads_by_lease(self, **options):
        with contextlib.closing(quire.connect(self.url, **options, **CLIENT_TIMEOUTS)) as shop:
            before = self.count_lease_reads()
            shop.execute("SELECT * FROM sqlite_schema").fetchall()
            return self.count_lease_reads() > before

    def test_a_named_level_wins(self):
        self.assertFalse(self.reads_by_lease())
        self.nodes.manage("reads", "lease", "levels")
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        while not self.reads_by_lease():
            self.assertLess(time.monotonic(), deadline)
        self.assertFalse(self.reads_by_lease(read="linearizable"))

    def test_an_unknown_level_is_refused(self):
        with self.assertRaisesRegex(quire.ProgrammingError, "use linearizable or lease"):
            quire.connect(self.url, read="strong")
