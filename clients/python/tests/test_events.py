"""`quire.events` on a real node, and on a scripted member that fails in chosen ways."""

import datetime
import http.server
import json
import math
import threading
import time
import unittest
from unittest import mock

import quire
from quire import events
from quire.events import Effect, Filter, NewEvent

from .support import WAIT_SECONDS_MAX, NodeTest, make_directory, run_quire

ORDER = ("order", "7/ä b")


class OnANode(NodeTest):
    def setUp(self):
        super().setUp()
        self.shop = self.enterContext(events.connect(self.url, failover_timeout=WAIT_SECONDS_MAX))
        self.log = self.shop.create_log("new orders/ä")

    def test_events_come_back_as_they_were_appended(self):
        placed = NewEvent("Placed", {"tea": [1, "ä\n"]}, id="a", tags=["x y"], meta={"by": "me"})
        scanned = NewEvent("Scanned", b"\0\xff", media_type="image/png")
        appended = self.log.append([placed, scanned], source=ORDER, expected_version=0)
        self.log.append([NewEvent("Noted", 5)])
        first, second, third = self.log.read_all()
        self.assertEqual((first.id, first.data, first.tags), ("a", placed.data, ["x y"]))
        self.assertEqual((first.source, first.version, first.meta), (ORDER, 1, placed.meta))
        self.assertLess(abs(first.time.timestamp() - time.time()), WAIT_SECONDS_MAX)
        self.assertEqual((second.data, (second.position, 2)), (b"\0\xff", appended))
        self.assertEqual((third.number, third.source), (3, None))
        query = [Filter(tags=["x y"], source=ORDER), Filter(types=["Noted"])]
        with mock.patch("quire.events._PAGE_EVENTS_MAX", 1):
            self.assertEqual(list(self.log.read_all(query=query)), [first, third])
        self.assertEqual([log.name for log in self.shop.logs()], [self.log.name])

    def test_each_refusal_has_its_error(self):
        placed = [NewEvent("Placed", 1, id="a")]
        first = self.log.append(placed, source=ORDER, expected_version=0)
        self.assertEqual(self.log.append(placed, source=ORDER, expected_version=0), first)
        with self.assertRaises(events.WrongVersion) as raised:
            self.log.append([NewEvent("Paid")], source=ORDER, expected_version=0)
        self.assertEqual(raised.exception.version, 1)
        self.assertRaises(events.DuplicateEvent, self.log.append, [NewEvent("Paid", 2, id="a")])
        with self.assertRaises(events.ConditionFailed):
            self.log.append([NewEvent("Paid")], none_since=[([], events.START)])
        self.log.append([NewEvent("Paid")], none_since=[([Filter(source=ORDER)], first.position)])
        self.assertRaises(events.NotFound, self.shop.log("typo").read)
        self.assertRaises(events.NotFound, self.shop.log("typo").follow)
        self.assertRaises(quire.ProgrammingError, self.log.append, placed, expected_version=0)
        self.assertRaises(quire.ProgrammingError, self.log.read, query=[Filter(types="Paid")])
        self.assertRaises(quire.ProgrammingError, self.log.append, placed, source="o7")

    def test_a_follower_gets_new_events_and_notices_a_restore(self):
        self.log.append([NewEvent("Placed")])
        backup = make_directory() / "backup"
        run_quire("dump", self.database, backup, "--server", self.nodes.addresses[0])
        with self.log.follow(events.NOW, [Filter(types=["Paid"])]) as paid:
            self.assertIsNone(paid.poll(0.01))
            lost = self.log.append([NewEvent("Noted"), NewEvent("Paid")]).position
            self.assertEqual((next(paid).position, paid.position), (lost, lost))
            self.nodes.manage("import", self.database, backup, "--replace")
            for _ in range(2):
                self.assertRaises(events.Rewound, paid.poll, WAIT_SECONDS_MAX)
        with self.assertRaises(events.Rewound) as raised:
            self.log.read(lost)
        self.assertEqual(raised.exception.head, 1)
        self.assertEqual(raised.exception.resume_after, self.log.read().next)

    def test_a_log_is_read_backward(self):
        self.log.append([NewEvent(kind) for kind in "ABABA"])
        newest_first = list(self.log.read_all())[::-1]
        with mock.patch("quire.events._PAGE_EVENTS_MAX", 2):
            self.assertEqual(list(self.log.read_backward()), newest_first)
            self.assertEqual(list(self.log.read_backward(limit=3)), newest_first[:3])
        older = self.log.read_backward(newest_first[0].position, [Filter(types=["A"])])
        self.assertEqual([event.number for event in older], [3, 1])

    def test_a_consumer_has_a_lag_and_notices_the_drop_of_its_log(self):
        def lags():
            return [(it.name, it.lag, it.status) for it in self.shop.checkpoints()]

        same = [NewEvent("Placed", id=name) for name in "abc"]
        last = self.log.append(same).position
        done = self.shop.checkpoint("mailer", self.log)
        done.commit(self.log.read(limit=1).next)
        self.assertEqual(lags(), [("mailer", 2, "ok")])

        with self.log.follow(last) as follower:
            self.assertEqual(self.shop.drop_log(self.log.name), 3)
            new = self.shop.create_log(self.log.name).append(same).position
            self.assertRaises(events.Rewound, follower.poll, WAIT_SECONDS_MAX)
        self.assertEqual(lags(), [("mailer", None, "dropped")])
        with self.assertRaises(events.Rewound) as raised:
            done.commit(new)
        done.seek(raised.exception.resume_after)
        self.assertEqual(lags(), [("mailer", 3, "ok")])

    def test_a_follower_without_an_event_notices_a_drop(self):
        def renew():
            self.shop.drop_log(self.log.name)
            return self.shop.create_log(self.log.name)

        with self.log.follow() as follower:
            renew().append([NewEvent("Missed")])
            renew()
            self.assertRaises(events.Rewound, follower.poll, WAIT_SECONDS_MAX)
        with self.log.follow() as follower:
            renew().append([NewEvent("First")])
            self.assertEqual(follower.poll(WAIT_SECONDS_MAX).type, "First")

    def test_effects_are_committed_with_their_checkpoint_or_not_at_all(self):
        self.connect().execute("CREATE TABLE t(v)")
        first, second = (self.log.append([NewEvent("Placed")]).position for _ in range(2))
        done, stale = (self.shop.checkpoint("sales", self.log) for _ in range(2))
        insert = Effect("INSERT INTO t VALUES (?)", [b"\xff"], changes=1)
        done.commit(first, [insert], state={"n": 1})
        self.assertRaises(events.CheckpointMoved, stale.commit, first, [insert])
        unmet = Effect("DELETE FROM t WHERE 0", changes=1)
        self.assertRaises(events.ConditionFailed, done.commit, second, [insert, unmet])
        self.assertEqual(self.query("SELECT v FROM t"), [(b"\xff",)])
        done.commit(second)
        stale.load()
        self.assertEqual((stale.position, stale.state), (second, {"n": 1}))
        done.delete()
        self.assertEqual(self.shop.checkpoint("sales").position, events.START)

    def test_an_effect_binds_its_values_as_execute_does(self):
        self.connect().execute("CREATE TABLE t(v)")
        done, insert = self.shop.checkpoint("sales"), "INSERT INTO t VALUES (?)"
        for args, error in [
            ([2**64 + 1], OverflowError),
            ([math.inf], ValueError),
            ([{"base64": "AA=="}], quire.ProgrammingError),
            ({"a": 5}, quire.ProgrammingError),
            ({5}, quire.ProgrammingError),
        ]:
            self.assertRaises(error, done.commit, "1", [Effect(insert, args)])
        named = Effect("INSERT INTO t VALUES (:a * :a - :b)", {"b": 1, "a": 5})
        values = [2**63 - 1, datetime.date(2026, 1, 2), bytearray(b"\xff"), math.nan]
        done.commit("1", [named, *(Effect(insert, [it]) for it in values)])
        stored = [it for (it,) in self.query("SELECT v FROM t")]
        self.assertEqual(stored, [24, 2**63 - 1, "2026-01-02", b"\xff", None])

    def test_a_lease_is_renewed_and_its_fence_ends_with_it(self):
        renewed, renew = threading.Semaphore(0), events.Lease.renew
        with (
            mock.patch.object(events.Lease, "renew", lambda it: (renew(it), renewed.release())),
            self.shop.lease("short", ttl=1),
        ):
            self.assertTrue(renewed.acquire(timeout=WAIT_SECONDS_MAX))
        with self.shop.lease("mail", ttl=WAIT_SECONDS_MAX) as lease:
            self.assertTrue(lease.is_held)
            self.assertRaises(events.LeaseHeld, self.shop.lease, "mail", wait=0.01)
            self.log.append([NewEvent("Sent")], fence=lease.fence)
        self.assertFalse(lease.is_held)
        with self.shop.lease("mail") as later:
            self.assertGreater(later.number, lease.number)
            self.assertRaises(events.Fenced, self.log.append, [NewEvent("Sent")], fence=lease.fence)
            with self.assertRaises(events.Fenced):
                self.shop.checkpoint("mail").commit("1", fence=lease.fence)
            self.assertRaises(events.Fenced, lease.renew)


class ScriptedMember(http.server.BaseHTTPRequestHandler):
    """Answers each request for a log with the next step: a status, a stream, or a function."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path == "/readyz":
            self.server.checks.release()
            return self.answer(self.server.readiness, {})
        if not self.path.startswith("/db/"):
            return self.answer(200, {"node": 1, "members": []})
        key = self.headers["Idempotency-Key"]
        self.server.requests.append((self.path, key, body, self.client_address))
        step = self.server.steps.pop(0) if len(self.server.steps) > 1 else self.server.steps[0]
        step = step() if callable(step) else step
        if isinstance(step, int):
            return self.answer(step, {"code": "SCRIPTED", "position": "1-a", "version": None})
        self.wfile.write(step)
        self.close_connection = True

    do_POST = do_GET

    def answer(self, status, value):
        body = json.dumps(value).encode()
        head = f"HTTP/1.1 {status} Scripted\r\nContent-Length: {len(body)}\r\n"
        head += "\r\n" if status == 200 else "Quire-Error: SCRIPTED\r\n\r\n"
        self.wfile.write(head.encode() + body)

    def log_message(self, *_):
        pass


def from_proxy(status):
    return b"HTTP/1.1 %d Proxy\r\nConnection: close\r\nContent-Length: 0\r\n\r\n" % status


def message(number):
    event = {"position": f"{number}-a", "id": None, "type": "T", "source": None, "tags": []}
    event |= {"time": "2030-01-01T00:00:00Z", "media_type": "", "meta": {}, "data": None}
    return f"id: {number}-a\ndata: {json.dumps(event)}\n\n".encode()


class OnAScriptedMember(unittest.TestCase):
    def open_log(self, *steps, failover_timeout=WAIT_SECONDS_MAX, readiness=200):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), ScriptedMember)
        self.enterContext(server)
        server.readiness = readiness
        server.steps = list(steps)
        server.requests = self.requests = []
        server.checks = self.checks = threading.Semaphore(0)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        self.addCleanup(server.shutdown)
        url = f"quire://127.0.0.1:{server.server_port}/shop"
        return self.enterContext(events.connect(url, failover_timeout=failover_timeout)).log("l")

    def test_a_write_is_repeated_with_its_key_and_the_next_one_has_a_new_key(self):
        log = self.open_log(503, 504, b"", b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{", 200)
        for _ in range(2):
            self.assertEqual(log.append([NewEvent("Placed")]).position, "1-a")
        *attempts, later = self.requests
        self.assertEqual((len(attempts), len({attempt[:3] for attempt in attempts})), (5, 1))
        self.assertNotEqual(later[1], attempts[-1][1])
        self.assertEqual(later[3], attempts[-1][3], "the connection is kept")

    def test_the_error_says_if_a_write_may_have_been_executed(self):
        for error, steps in [
            (events.NoLeader, [503]),
            (events.OutcomeUnknown, [504, 503]),
            (events.OutcomeUnknown, [b"", 401]),
            (events.OutcomeUnknown, [500]),
            (events.OutcomeUnknown, [from_proxy(503), 503]),
            (events.OutcomeUnknown, [from_proxy(520), 401]),
            (events.OutcomeUnknown, [504, from_proxy(400)]),
            (events.Refused, [from_proxy(413)]),
            (events.Refused, [from_proxy(500), 409]),
            (events.Refused, [504, 409]),
            (events.Refused, [503, 401]),
        ]:
            seconds = 0.05 if steps[-1] == 503 else WAIT_SECONDS_MAX
            with self.subTest(steps), self.assertRaises(error):
                self.open_log(*steps, failover_timeout=seconds).append([NewEvent("Placed")])
        self.assertRaises(events.NoLeader, self.open_log(b"", failover_timeout=0).read)

    def test_a_member_that_is_cut_off_is_left_for_the_leader(self):
        released = threading.Event()
        log = self.open_log(lambda: b"" if released.wait(WAIT_SECONDS_MAX) else 400, readiness=503)
        self.addCleanup(released.set)
        held = self.requests
        log._members._order += self.open_log(200)._members._order
        log._members._must_search = False
        log.append([NewEvent("Placed")])
        self.assertEqual(held[0][:3], self.requests[0][:3])

    def test_a_slow_member_is_never_left(self):
        def answer_late():
            for _ in range(3):
                self.checks.acquire(timeout=WAIT_SECONDS_MAX)
            return 200

        self.enterContext(mock.patch("quire.members._IDLE_SECONDS", 0.01))
        self.enterContext(mock.patch("quire.members._CHECK_SECONDS", WAIT_SECONDS_MAX))
        self.open_log(answer_late, failover_timeout=0).append([NewEvent("Placed")])
        self.assertEqual(len(self.requests), 1)

    def test_a_follower_continues_after_its_last_whole_message(self):
        head = b"HTTP/1.1 200 OK\r\n\r\nevent: ready\nid: %s\ndata: {}\n\n"
        log = self.open_log(
            head % b"4-a" + message(5) + b":\n\n" + message(6)[:-1],
            b"HTTP/1.1 200 OK\r\nquire-error: NOT_LEADER\r\n\r\nretry: 1000\n",
            head % b"5-a" + message(6) + b"event: progress\nid: 8-a\ndata: {}\n\n",
            head % b"8-a" + message(9),
        )
        with log.follow(events.NOW) as followed:
            self.assertEqual(followed.position, "4-a")
            self.assertEqual([next(followed).number for _ in range(3)], [5, 6, 9])
        positions = [path.partition("after=")[2] for path, *_ in self.requests]
        self.assertEqual(positions, ["now", "5-a", "5-a", "8-a"])
