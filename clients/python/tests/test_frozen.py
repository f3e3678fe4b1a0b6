"""A leader is frozen, so its connections stay open and silent. Clients must leave it."""

import concurrent.futures
import contextlib
import socket
import time
from unittest import mock

import quire.events
from quire.events import NewEvent
from quire.link import Cluster, LinkLost

from .support import WAIT_SECONDS_MAX, NodeTest, start_quick_nodes

# Generous: the aim is 2 s. It is still far below the timeout of a call.
LEFT_WITHIN_SECONDS = 7.5


class Frozen(NodeTest):
    def start_cluster(self):
        return start_quick_nodes()

    def assert_prompt(self, *calls):
        """Freezes the leader, and runs the calls at the same time. Returns their results."""
        leader = self.nodes.find_leader()
        others = Cluster(self.nodes.addresses, 0)

        def run(call):
            return call(), time.monotonic()

        with concurrent.futures.ThreadPoolExecutor() as threads, self.nodes.pause_leader():
            frozen_at = time.monotonic()
            running = [threads.submit(run, call) for call in calls]
            while not others.find_leader_id([leader]):
                self.assertLess(time.monotonic() - frozen_at, WAIT_SECONDS_MAX)
                time.sleep(0.05)
            # The time of the election depends on the machine, so it does not count.
            election = time.monotonic() - frozen_at
            results = [it.result(WAIT_SECONDS_MAX) for it in running]
        took = max(ended_at for _, ended_at in results) - frozen_at
        print(f"a new leader after {election:.2f} s, the calls after {took:.2f} s")
        self.assertLess(took - election, LEFT_WITHIN_SECONDS)
        return [result for result, _ in results]

    def test_sql_leaves_a_frozen_leader(self):
        # The leader announces another address than this one.
        alias = self.nodes.find_leader().replace("127.0.0.1", "localhost")
        shop = self.connect(f"quire://{alias}/{self.database}", autocommit=True)
        shop.execute("CREATE TABLE t(n)")
        self.assert_prompt(lambda: shop.execute("INSERT INTO t VALUES (1)"))
        self.assertEqual(shop.execute("SELECT n FROM t").fetchall(), [(1,)])

    def test_events_leave_a_frozen_leader(self):
        url = f"quire://{self.nodes.find_leader()}/{self.database}"
        direct, forwarded = (self.enterContext(quire.events.connect(url)) for _ in range(2))
        log = direct.create_log("orders")
        events = self.enterContext(log.follow())
        # After a change of leader, a client may stay with a follower.
        forwarded._members._order.sort(key=self.nodes.find_follower().__ne__)
        forwarded._members._must_search = False
        first, second, _ = self.assert_prompt(
            lambda: log.append([NewEvent("Direct")]),
            lambda: forwarded.log("orders").append([NewEvent("Forwarded")]),
            lambda: next(events),
        )
        stored = [event.position for event in log.read_all()]
        self.assertEqual(stored, sorted([first.position, second.position]))
        self.assertEqual(next(events).position, stored[1])


class Slow(NodeTest):
    def test_sql_waits_for_a_node_that_answers_on_a_new_connection(self):
        self.enterContext(mock.patch("quire.link._SILENCE_SECONDS", 0.02))
        holder, waiter = self.connect(), self.connect(autocommit=True)
        holder.execute("CREATE TABLE t(n)")
        holder.execute("INSERT INTO t VALUES (1)")
        link, checks = waiter._session._link, []
        ask = waiter._session._cluster.ask_for_leader_id

        def check(address):
            checks.append(address)
            if len(checks) == 3:
                holder.commit()
            return ask(address)

        with (
            mock.patch("quire.link._CHECK_SECONDS", WAIT_SECONDS_MAX),
            mock.patch.object(waiter._session._cluster, "ask_for_leader_id", check),
            mock.patch.object(waiter._session._cluster, "find_leader_id", return_value=99),
        ):
            waiter.execute("INSERT INTO t VALUES (2)")
        self.assertIs(waiter._session._link, link)

    def test_sql_waits_for_a_silent_node_until_another_one_leads(self):
        link = self.connect()._session._link
        silent, _ = map(self.enterContext, socket.socketpair())
        silent.settimeout(0.01)
        with (
            contextlib.closing(link._socket),
            mock.patch.object(link, "_socket", silent),
            mock.patch.object(Cluster, "ask_for_leader_id", return_value=None),
            mock.patch.object(Cluster, "find_leader_id", side_effect=[None, None, 99]) as find,
        ):
            self.assertRaises(LinkLost, link._read, 8)
        self.assertEqual(find.call_count, 3)
