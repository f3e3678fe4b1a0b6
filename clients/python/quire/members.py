"""HTTP/1.1 to the members of a cluster, for `quire.events` and for Django's test databases.

Requests go to the leader if it is known, and else to any member. A request may take any time. The
client leaves an unresponsive member only if it does not answer `/readyz` on a new connection, or
if it is not ready while another member leads.

Invariant: each attempt of a request has the same bytes, and so the same `Idempotency-Key`.
"""

import collections
import contextlib
import functools
import http.client
import io
import json
import math
import os
import random
import socket
import sqlite3
import ssl
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple, TypeVar, cast

from .credentials import Credentials
from .errors import REFUSALS, NoLeader, OutcomeUnknown, Refused, Rewound
from .link import dial, is_tls_refusal, parse_address, prepare_names
from .search import Search, Stranger

T = TypeVar("T")

# Time limit for each step of a new connection.
_DIAL_SECONDS = 1.5
# Idle time after which the client checks its member, and the limit for each step of that check.
# The check of a distant member gets the time of the last connect on top.
_IDLE_SECONDS = 1.1
_CHECK_SECONDS = 0.5
# A member sends a comment on a quiet stream every 15 s.
_STREAM_IDLE_SECONDS_MAX = 40.0
_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX = 0.01, 0.2
_IDLE_CHANNELS_MAX = 64
_RECEIVE_BYTES = 64 << 10
ANSWER_BYTES_MAX = 64 << 20
# Each error of a node has this header. A proxy's error lacks it.
_CODE_HEADER = "quire-error"
# A probe's answer has the node's cluster in this header. A node refuses a request with another one.
_CLUSTER_HEADER = "quire-cluster"
_JITTER = random.SystemRandom()


class _DeadlinePassed(Exception):
    pass


class _Input(io.RawIOBase):
    """What `http.client` takes for a socket. A socket's own file is useless after a timeout."""

    def __init__(self, receive_into: Callable[[Any], int]):
        self._receive_into = receive_into

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self, _RECEIVE_BYTES)

    def close(self) -> None:
        """Stays open: the garbage collector may come here before the answer that flushes this file."""

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._receive_into(buffer)


@contextlib.contextmanager
def _reading_http() -> Iterator[None]:
    try:
        yield
    except (http.client.HTTPException, ValueError) as error:
        raise ConnectionError(f"the member sent no complete answer in HTTP: {error!r}") from error


class Channel:
    """Connection to one member. After an `OSError`, the caller must close it."""

    # The answer to the last request.
    _answer: http.client.HTTPResponse

    def __init__(self, address: str, credentials: Credentials, seconds: float):
        self.address = address
        # Runs after each idle period, and raises `OSError` to end the wait. `None` ends it at once.
        self.on_idle: Callable[[], None] | None = None
        self.headers = http.client.HTTPMessage()
        self._socket = dial(address, credentials.ssl_context, seconds)
        self._idle_seconds = seconds
        self.heard_at = time.monotonic()
        self._check_at = self.heard_at + seconds
        self._process = os.getpid()
        self._deadline = math.inf

    def close(self) -> None:
        self._socket.close()

    def watch(self, on_idle: Callable[[], None]) -> None:
        """Makes the channel wait until `on_idle` fails."""
        self.on_idle, self._idle_seconds = on_idle, _IDLE_SECONDS
        self._note_progress()

    def is_reusable(self) -> bool:
        """Returns false if the member has closed the idle connection, or after a fork."""
        if self._process != os.getpid() or self._answer.will_close:
            return False
        self._socket.settimeout(0)
        try:
            self._socket.recv(1)
        except OSError as error:
            return isinstance(error, BlockingIOError | ssl.SSLWantReadError)
        return False

    def ask(self, method: str, path: str, headers: str = "", body: bytes = b"") -> int:
        """Sends a request, and reads the head of its answer. Returns the status."""
        target = parse_address(self.address)
        host, port = target if isinstance(target, tuple) else ("localhost", 80)
        host = f"[{host}]" if ":" in host else host
        head = f"{method} {path} HTTP/1.1\r\nHost: {host}:{port}\r\nContent-Length: {len(body)}\r\n"
        rest = memoryview(f"{head}{headers}\r\n".encode() + body)
        while rest:
            rest = rest[self._wait_for(self._socket.send, rest) :]
        source = _Input(functools.partial(self._wait_for, self._socket.recv_into))
        self._answer = http.client.HTTPResponse(cast(socket.socket, source))
        with _reading_http():
            self._answer.begin()
        self.headers = self._answer.headers
        return self._answer.status

    def read_body(self) -> bytes:
        body = bytearray()
        while part := self.read_part():
            body += part
            if len(body) > ANSWER_BYTES_MAX:
                raise ConnectionError("the answer is too large")
        if self._answer.length:
            raise ConnectionError("the member closed the connection")
        return bytes(body)

    def read_part(self) -> bytes:
        """Returns the next bytes of the body, or none at its end."""
        with _reading_http():
            return self._answer.read1(_RECEIVE_BYTES)

    def wait_for_part(self, deadline: float) -> bool:
        """Waits until a stream has more bytes, or has ended. Returns false at the deadline."""
        if self._answer.isclosed():
            return True
        # `http.client` leaves the line end after a chunk for its next read. That is no new part.
        if self._answer.chunk_left == 0:
            self._answer.fp.readline(2)
            self._answer.chunk_left = None
        self._deadline = deadline
        try:
            self._answer.fp.peek()
        except _DeadlinePassed:
            return False
        finally:
            self._deadline = math.inf
        return True

    def _wait_for(self, operation: Callable[[Any], T], argument: object) -> T:
        while True:
            seconds = min(self._check_at, self._deadline) - time.monotonic()
            self._socket.settimeout(max(seconds, 0.001))
            try:
                # After a timeout, TLS demands that `send` gets the same bytes again.
                result = operation(argument)
            except TimeoutError as error:
                # With an error number, the system has closed the socket.
                if self.on_idle is None or error.errno is not None:
                    raise
                if time.monotonic() >= self._check_at:
                    self.on_idle()
                    self._check_at = time.monotonic() + self._idle_seconds
                if time.monotonic() >= self._deadline:
                    raise _DeadlinePassed from None
                continue
            self._note_progress()
            return result

    def _note_progress(self) -> None:
        self.heard_at = time.monotonic()
        self._check_at = self.heard_at + self._idle_seconds


def _make_refusal(status: int, body: bytes) -> Refused:
    try:
        problem = json.loads(body)
        return REFUSALS.get(problem["code"], Refused)(status, problem)
    except (ValueError, KeyError, TypeError):
        message = body[:200].decode(errors="replace")
        return Refused(status, {"code": f"HTTP_{status}", "message": message})


def _may_have_run(status: int, is_from_node: bool) -> bool:
    """True if a write may have been executed. A proxy also sends 503 if the node dies after it."""
    return status in (500, 504) if is_from_node else status >= 500


def _is_temporary(status: int, is_from_node: bool) -> bool:
    return status in (503, 504) if is_from_node else status >= 500


def _is_final(refusal: Refused) -> bool:
    """Returns true if no earlier attempt was executed. Other errors can precede a key's lookup."""
    is_judged = refusal.status in (400, 409, 413, 422) or isinstance(refusal, Rewound)
    return is_judged and refusal.code != "SQLITE_INTERRUPT"


class _Readiness(NamedTuple):
    status: int
    cluster_id: str | None

    def close(self) -> None:
        pass


class Retries:
    """Pauses between attempts. The time limit begins at the first failure."""

    def __init__(self, seconds: float):
        self._seconds = seconds
        self._deadline: float | None = None
        self._pause = _PAUSE_SECONDS_MIN

    def pause(self, reason: object) -> None:
        """Raises `NoLeader` if the time has run out."""
        now = time.monotonic()
        if self._deadline is None:
            self._deadline = now + self._seconds
        if now >= self._deadline:
            raise NoLeader(f"no member served the request within {self._seconds:g} s: {reason}")
        time.sleep(min(_JITTER.uniform(self._pause / 2, self._pause), self._deadline - now))
        self._pause = min(self._pause * 2, _PAUSE_SECONDS_MAX)


class Members:
    """Addresses of a cluster, and idle connections. Threads may share it."""

    def __init__(self, addresses: list[str], credentials: Credentials, failover_timeout: float):
        for address in addresses:
            parse_address(address)
        self.failover_timeout = failover_timeout
        self._credentials = credentials
        # The first address gets the requests. Addresses that failed are last. Threads replace the
        # list without a lock: a lost change only costs an attempt.
        self._order = list(dict.fromkeys(addresses))
        self._given = addresses
        # The results of the last search.
        self._cluster_id: str | None = None
        self._strangers: set[str] = set()
        self._must_search = True
        self._idle: collections.deque[Channel] = collections.deque()
        self._is_closed = False
        self._dial_seconds = 0.0

    def close(self) -> None:
        self._is_closed = True
        while channel := self._pop_idle():
            channel.close()

    def learn_addresses(self) -> None:
        """Adds the addresses that the other members announce."""
        cluster = self.call("GET", "/cluster")
        others = [it["address"] for it in cluster["members"] if it["id"] != cluster["node"]]
        self._order = list(dict.fromkeys(self._order + others))
        self._cluster_id = cluster.get("cluster") if others else self._cluster_id
        self._must_search = True

    def call(self, method: str, path: str, body: object = None, has_key: bool = False) -> Any:
        """Returns the JSON of the answer. A write without a key must be safe to repeat."""
        data = b"" if body is None else json.dumps(body, allow_nan=False).encode()
        return json.loads(self.send(method, path, data, has_key))

    def send(self, method: str, path: str, data: bytes = b"", has_key: bool = False) -> bytes:
        """Like `call`, with the bytes of both bodies."""
        headers = self._credentials.auth_header + "Content-Type: application/json\r\n"
        if has_key:
            headers += f"Idempotency-Key: {os.urandom(16).hex()}\r\n"
        retries, in_doubt = Retries(self.failover_timeout), False
        tls_refusals: set[str] = set()
        try:
            while True:
                address, channel = self._choose(), None
                try:
                    channel = self._take(address)
                    channel.watch(functools.partial(self._check_alive, address))
                    status = channel.ask(method, path, headers + self._name_cluster(), data)
                    answer = channel.read_body()
                except BaseException as error:
                    if channel is not None:
                        channel.close()
                    if not isinstance(error, OSError):
                        raise
                    in_doubt |= channel is not None
                    self._count_tls_refusal(address, error, tls_refusals)
                    reason: Exception = error
                else:
                    is_from_node = _CODE_HEADER in channel.headers
                    self._give_back(channel)
                    if 200 <= status < 300:
                        return answer
                    reason = refusal = _make_refusal(status, answer)
                    if is_from_node and _is_final(refusal):
                        in_doubt = False
                    in_doubt |= _may_have_run(status, is_from_node)
                    if not _is_temporary(status, is_from_node):
                        raise refusal
                self.leave(address)
                retries.pause(f"{address}: {reason}")
        except sqlite3.Error as error:
            if not in_doubt or method == "GET":
                raise
            message = f"the write may have been executed, so a retry can double it: {error}"
            raise OutcomeUnknown(message) from error

    def open_stream(self, path: str, retries: Retries) -> Channel:
        """Returns a connection of its own, on which server-sent events follow."""
        headers = self._credentials.auth_header + "Accept: text/event-stream\r\n"
        while True:
            address = self._choose()
            try:
                with contextlib.ExitStack() as cleanup:
                    channel = self._dial(address)
                    cleanup.callback(channel.close)
                    channel.watch(functools.partial(self._check_stream, channel))
                    status = channel.ask("GET", path, headers + self._name_cluster())
                    if status == 200 and _CODE_HEADER not in channel.headers:
                        cleanup.pop_all()
                        return channel
                    reason: Exception = _make_refusal(status, channel.read_body())
                    # A stream reports the status 503 as 200, with that header.
                    if status != 200 and not _is_temporary(status, _CODE_HEADER in channel.headers):
                        raise reason
            except OSError as error:
                reason = error
            self.leave(address)
            retries.pause(f"{address}: {reason}")

    def leave(self, address: str) -> None:
        """Makes the next attempt look for the leader, and ask this address last."""
        self._order = [it for it in self._order if it != address] + [address]
        self._must_search = True

    def _choose(self) -> str:
        if self._is_closed:
            raise sqlite3.ProgrammingError("the database is closed")
        if self._must_search and len(self._order) > 1:
            self._find_leader()
            self._must_search = False
        return min(self._order, key=self._strangers.__contains__)

    def _name_cluster(self) -> str:
        return f"{_CLUSTER_HEADER}: {self._cluster_id}\r\n" if self._cluster_id else ""

    def _find_leader(self) -> None:
        """Chooses the cluster. Puts its leader first, and unresponsive addresses last."""
        prepare_names(self._order)
        ask = functools.partial(self._ask_readiness, path="/readyz?leader")
        with Search(ask, self._given, self._cluster_id) as search:
            search.start(self._given + self._order)
            for address, answer in search.results():
                self._strangers -= {address}
                others = [it for it in self._order if it != address]
                if isinstance(answer, Stranger):
                    self._strangers |= {address}
                elif isinstance(answer, Exception):
                    self._order = [*others, address]
                elif answer.status == 200:
                    self._order = [address, *others]
                    break
            self._cluster_id = search.cluster_id

    def _ask_readiness(self, address: str, path: str) -> _Readiness:
        seconds = _CHECK_SECONDS + self._dial_seconds
        with contextlib.closing(Channel(address, self._credentials, seconds)) as channel:
            return _Readiness(channel.ask("GET", path), channel.headers.get(_CLUSTER_HEADER))

    def _probe(self, address: str, path: str) -> int | None:
        """Returns the status of a request on a new connection, or `None` without an answer."""
        try:
            return self._ask_readiness(address, path).status
        except OSError:
            return None

    def _check_alive(self, address: str) -> None:
        status = self._probe(address, "/readyz")
        if status is None:
            raise ConnectionError("the member does not answer")

        # A member that is cut off holds a request for seconds, while it waits for a leader.
        others = (other for other in self._order if other != address)
        if status == 503 and any(self._probe(other, "/readyz?leader") == 200 for other in others):
            raise ConnectionError("the member is not ready, and another one leads")

    def _check_stream(self, channel: Channel) -> None:
        if time.monotonic() - channel.heard_at > _STREAM_IDLE_SECONDS_MAX:
            raise ConnectionError("the stream is silent")
        self._check_alive(channel.address)

    def _count_tls_refusal(self, address: str, error: OSError, refusals: set[str]) -> None:
        """Fails if half of the addresses refuse. One bad certificate of three must end no call."""
        if is_tls_refusal(error):
            refusals.add(address)
            if 2 * len(refusals) >= len(self._order):
                message = f"check ca_file and cert_file: {address}: {error}"
                raise Refused(0, {"code": "TLS_FAILED", "message": message}) from None

    def _take(self, address: str) -> Channel:
        while channel := self._pop_idle():
            if channel.address == address and channel.is_reusable():
                return channel
            channel.close()
        return self._dial(address)

    def _dial(self, address: str) -> Channel:
        if self._credentials.auth_header and self._credentials.ssl_context is None:
            self._check_takes_plain_text(address)
        began = time.monotonic()
        channel = Channel(address, self._credentials, _DIAL_SECONDS)
        self._dial_seconds = min(time.monotonic() - began, _DIAL_SECONDS)
        return channel

    def _check_takes_plain_text(self, address: str) -> None:
        """Asks without the token, so that a node that refuses plain text never gets it."""
        with contextlib.closing(Channel(address, self._credentials, _DIAL_SECONDS)) as channel:
            # A node that does not know its name refuses with 421 before it looks for TLS.
            if (status := channel.ask("GET", "/version")) in (403, 421):
                raise _make_refusal(status, channel.read_body())

    def _pop_idle(self) -> Channel | None:
        try:
            return self._idle.pop()
        except IndexError:
            return None

    def _give_back(self, channel: Channel) -> None:
        if self._is_closed or len(self._idle) >= _IDLE_CHANNELS_MAX:
            channel.close()
        else:
            self._idle.append(channel)
