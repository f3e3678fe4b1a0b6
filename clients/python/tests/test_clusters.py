"""The given addresses define a client's cluster. No other address leads it into another one."""

import contextlib
import signal
import time

import quire
import quire.events
from quire.errors import NoLeader

from .support import NODE_TIMEOUTS, Nodes, NodeTest, run_quire, start_nodes


class TwoClusters(NodeTest):
    node_count = 3

    def setUp(self) -> None:
        super().setUp()
        self.stranger = start_nodes(1)

    def url_of(self, *addresses: str) -> str:
        return f"quire://{','.join(addresses)}/{self.database}"

    def write(self, *addresses: str) -> None:
        """Writes with SQL, and with HTTP."""
        self.connect(self.url_of(*addresses), autocommit=True).execute("CREATE TABLE t(n)")
        with quire.events.connect(self.url_of(*addresses)) as database:
            database.create_log("orders")

    def assert_stranger_untouched(self) -> None:
        self.assertNotIn(self.database, self.stranger.manage("database", "list").split())

    def test_the_majority_decides(self) -> None:
        self.write(*self.stranger.addresses, *self.nodes.addresses[:2])
        self.assert_stranger_untouched()

    def test_a_tie_is_refused(self) -> None:
        url = self.url_of(*self.stranger.addresses, self.nodes.find_leader())
        for connect in (quire.connect, quire.events.connect):
            with self.assertRaisesRegex(NoLeader, "belong to different clusters"):
                connect(url)
        self.assert_stranger_untouched()

    def test_a_learned_address_may_lead_into_another_cluster(self) -> None:
        """The node is behind a forwarded port. Here, its own address is that of the stranger."""
        node = Nodes(1, timeouts=f"advertise = '{self.stranger.addresses[0]}'\n{NODE_TIMEOUTS}")
        shop = self.connect(self.url_of(*node.addresses), autocommit=True, failover_timeout=0.5)
        shop.execute("CREATE TABLE t(n)")
        node._kill_all()
        with self.assertRaisesRegex(NoLeader, "a node of another cluster answers there"):
            shop.execute("SELECT * FROM sqlite_schema")
        self.assert_stranger_untouched()

    def test_a_connection_outlives_a_recovery(self) -> None:
        nodes = Nodes(2)
        url = self.url_of(*nodes.addresses)
        shop = self.connect(url, autocommit=True)
        events = self.enterContext(quire.events.connect(url))
        shop.execute("CREATE TABLE t(n)")
        survivor = nodes.find_leader()
        nodes._kill_all()
        directory = nodes._directory / str(nodes.addresses.index(survivor))
        run_quire("cluster", "recover", "--yes", directory)
        nodes._start(survivor)
        shop.execute("INSERT INTO t VALUES (1)")
        events.create_log("orders")

    def test_a_frozen_address_delays_no_connection(self) -> None:
        leader, follower = self.nodes.find_leader(), self.nodes.find_follower()
        process = self.nodes._processes[follower]
        process.send_signal(signal.SIGSTOP)
        self.addCleanup(process.send_signal, signal.SIGCONT)
        for addresses in ([follower, leader], self.nodes.addresses):
            began = time.monotonic()
            with contextlib.closing(quire.link.Cluster(addresses, 0).connect_to_leader()) as link:
                self.assertEqual(link.address, leader)
            # The time limit for the frozen node is 1.5 s.
            self.assertLess(time.monotonic() - began, 1.4)
