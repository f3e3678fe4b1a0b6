"""Sockets to nodes, and the search for the leader.

A statement may run for any time. The client leaves a silent leader only if that node does not
answer on a new connection, and another node leads. So it notices a frozen leader within 2 s.

A link is one socket to one node. A `Connection` uses one link after another.

Invariant: this module repeats no statement. After `LinkLost` the caller must close the link.
"""

import contextlib
import socket
import sqlite3
import ssl
import time
from collections.abc import Callable, Collection, Iterator

from . import errors, names, rows, wire
from .credentials import Credentials
from .progress import Progress, make_interrupted
from .search import Search

DEFAULT_PORT = 9001
# Time limit for one address to accept a connection, and for each step of its first answers.
_PROBE_SECONDS = 1.5
# Silence after which the client checks its node, and the time limit for each step of that check.
# The check of a distant node gets twice the time of its last greeting on top.
_SILENCE_SECONDS = 1.1
_CHECK_SECONDS = 0.5
# Pause between two checks while no node leads.
_RECHECK_SECONDS = 0.1
# The system closes a socket whose other machine is gone after about 15 s.
_KEEPALIVE = {"TCP_KEEPIDLE": 5, "TCP_KEEPINTVL": 2, "TCP_KEEPCNT": 5}
_RECEIVE_BYTES = 64 << 10
# These errors of TLS mean only that the connection broke.
_TLS_BREAKS = ssl.SSLEOFError, ssl.SSLZeroReturnError, ssl.SSLSyscallError
_GREETING_FAILURES = OSError, UnicodeError, wire.Malformed, sqlite3.ProgrammingError


class LinkLost(Exception):
    """The link is of no further use. Another link may succeed."""

    def __init__(self, reason: str, maybe_executed: bool, silent_seconds: float = 0.0):
        super().__init__(reason)
        self.maybe_executed = maybe_executed
        self.silent_seconds = silent_seconds


class TlsFailed(LinkLost):
    """The client and the nodes do not agree on TLS. Another link would fail in the same way."""


class Cancelled(Exception):
    """Another thread has given the connection up. The call ends as after an interrupt."""


def parse_address(address: str, default_port: int = DEFAULT_PORT) -> str | tuple[str, int]:
    """Returns the path of a Unix socket, or host and port."""
    if address.startswith(("/", "@")):
        return "\0" + address[1:] if address[0] == "@" else address
    host, port = address, str(default_port)
    if address.count(":") == 1 or "]:" in address:
        host, port = address.rsplit(":", 1)
    if not host or not port.isdecimal() or not 0 < int(port) < 65536:
        raise sqlite3.ProgrammingError(f"{address!r} is not an address: write host:port")
    return host.strip("[]"), int(port)


def prepare_names(addresses: Collection[str]) -> None:
    """Begins the lookups for a search, which would else wait for one after the other."""
    for address in addresses:
        # The search reports a member's malformed address.
        with contextlib.suppress(sqlite3.ProgrammingError):
            if isinstance(target := parse_address(address), tuple):
                names.prepare(target)


def is_tls_refusal(error: BaseException) -> bool:
    return isinstance(error, ssl.SSLError) and not isinstance(error, _TLS_BREAKS)


def dial(address: str, ssl_context: ssl.SSLContext | None, seconds: float) -> socket.socket:
    target = parse_address(address)
    if isinstance(target, tuple):
        sock = names.connect(target, seconds)
    else:
        sock = socket.socket(socket.AF_UNIX)
    try:
        if isinstance(target, tuple):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for name, value in _KEEPALIVE.items():
                if hasattr(socket, name):
                    sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
        else:
            sock.settimeout(seconds)
            sock.connect(target)
        if ssl_context is not None:
            host = target[0] if isinstance(target, tuple) else "localhost"
            sock = ssl_context.wrap_socket(sock, server_hostname=host)
    except BaseException:
        sock.close()
        raise
    return sock


class _FailureTranslator:
    """Context that turns a failure of the socket or of the protocol into `LinkLost`."""

    def __init__(self, address: str):
        self._address = address

    def __enter__(self) -> None:
        pass

    def __exit__(self, error_type, error, traceback) -> None:
        # Only a signal handler raises `sqlite3.Error` here. It must not pass as the node's answer.
        if isinstance(error, (OSError, wire.Malformed, sqlite3.Error)):
            raise LinkLost(f"{self._address}: {error}", maybe_executed=True) from error


class Link:
    """Socket to one node."""

    def __init__(self, address: str, credentials: Credentials, seconds: float):
        self.address = address
        # The node may announce another address than the one that the client has used.
        self._addresses = {address}
        # What the node says in its greeting. Up to Quire 0.17 it tells no cluster.
        self.node_id = self.leader_id = 0
        self.leader = ""
        self.cluster_id: str | None = None
        self.greeting_seconds = 0.0
        # Last known `last_insert_rowid()` and `changes()` of the node's session.
        self.rowid = 0
        self.changes = 0
        self._socket = dial(address, credentials.ssl_context, seconds)
        self._auth_frame = credentials.auth_frame
        self._is_plain = credentials.ssl_context is None
        self._received = bytearray()
        self._translating_failures = _FailureTranslator(address)
        # Set while the link has an open database.
        self._cluster: Cluster | None = None
        self._is_open = False
        # Set while a statement runs that its progress handler can still stop.
        self._progress: Progress | None = None

    def close(self) -> None:
        """Sends no last message of TLS. After a fork, that message would end the parent's link."""
        self._socket.close()

    def greet(self, create: bool, wants_types: bool = False) -> None:
        """Asks who the node is, and who leads. It may be of another cluster, so it gets no token."""
        self._send(wire.HANDSHAKE + wire.encode_hello(create, wants_types) + wire.ASK_LEADER)
        kind, hello = self._read_frame()
        if kind != wire.HELLO_OK or hello.read_u64() < wire.VERSION:
            raise wire.Malformed("the server is not Quire, or its version is too old")
        self.node_id = hello.read_u64()
        if hello.offset < len(hello.body):
            self.cluster_id = f"{hello.read_u64():016x}"
        kind, leader = self._read_frame()
        if kind != wire.NODE:
            raise wire.Malformed("the node did not name a leader")
        self.leader_id, self.leader = leader.read_u64(), leader.read_text()

    def open(self, cluster: "Cluster", database: str) -> None:
        """Opens the database, and tells `cluster` the addresses of all members."""
        self._cluster = cluster
        self._socket.settimeout(_SILENCE_SECONDS)
        with self._translating_failures:
            auth_frame = b"" if self._would_expose_token() else self._auth_frame
            self._send(auth_frame + wire.ASK_MEMBERS)
            if auth_frame and self._read_frame()[0] != wire.EMPTY:
                raise wire.Malformed("the server knows no tokens: it runs an earlier version")
            kind, nodes = self._read_frame()
            if kind == wire.NODES:
                members = [(nodes.read_u64(), nodes.read_text()) for _ in range(nodes.read_u64())]
                cluster.set_members([address for _, address in members])
                self._addresses |= {address for node, address in members if node == self.node_id}
        if cluster.read is not None:
            self.call(wire.encode_read_level(cluster.read))
        self.call(wire.encode_open(database))
        self._is_open = True

    def _would_expose_token(self) -> bool:
        """True if the node refuses plain text. It then names that cause in its answer to Open."""
        if not self._auth_frame or not self._is_plain:
            return False
        self._send(wire.ASK_DESCRIPTION)
        kind, answer = self._read_frame()
        return kind == wire.FAILURE and b"refuses plain text" in answer.body

    def call(
        self,
        request: bytes,
        id_frame: bytes = b"",
        counts: bool = False,
        progress: Progress | None = None,
    ) -> wire.Answer:
        """Sends a request and returns its answer. `counts` also asks for rowid and row count."""
        if progress is not None and progress.poll():
            raise make_interrupted()
        # Interrupt stops only the request directly before it.
        counts_later = counts and progress is not None
        with self._translating_failures:
            self._send(id_frame + request + (wire.ASK_COUNTERS if counts and not counts_later else b""))
            if id_frame and isinstance(refusal := self._read_answer(), sqlite3.Error):
                raise wire.Malformed(f"the node refused a request id: {refusal}")
            answer = self._read_answer() if progress is None else self._read_or_interrupt(progress)
            counters = answer
            if counts_later:
                self._send(wire.ASK_COUNTERS)
            if counts:
                try:
                    counters = self._read_answer()
                except LinkLost as lost:
                    # "Not leader" is about the second request only.
                    lost.maybe_executed = True
                    raise
        if isinstance(answer, sqlite3.Error):
            raise answer
        if isinstance(counters, sqlite3.Error):
            raise LinkLost(f"{self.address}: {counters}", maybe_executed=True)
        if self._is_open:
            # The database exists, and a later link must not bring it back after a drop. Open
            # alone does not show that: it also succeeds on a node that does not lead.
            self._cluster.create = False
        answer.rowid, answer.changes = counters.rowid, counters.changes
        return answer

    def dump(self, database: str) -> Iterator[bytes]:
        """Yields the file of the database in parts. Afterwards the caller must close the link."""
        with self._translating_failures:
            self._send(wire.encode_dump(database))
            header = self._read(wire.WORD)
            if wire.HEADER.unpack(header)[1] == wire.FILES:
                # The number of files comes first. The first name ends with the word that has a NUL.
                self._read(wire.WORD)
                while 0 not in self._read(wire.WORD):
                    pass
                size = wire.Reader(self._read(wire.WORD)).read_u64()
                for offset in range(0, size, _RECEIVE_BYTES):
                    yield self._read(min(_RECEIVE_BYTES, size - offset))
                return
            self._received[:0] = header
            refusal = self._read_answer()
            if not isinstance(refusal, sqlite3.Error):
                raise wire.Malformed("the node sent no files")
        raise refusal

    def _read_or_interrupt(self, progress: Progress) -> wire.Answer | sqlite3.Error:
        """Reads the answer to a statement. If that ends before Interrupt arrives, it has succeeded."""
        self._progress = progress
        try:
            answer = self._read_answer()
        finally:
            self._progress = None
        if not progress.wants_stop:
            return answer

        # Interrupt gets one Empty. A query that it has stopped gets no answer of its own.
        if answer == wire.Answer():
            return make_interrupted()
        if self._read_frame()[0] != wire.EMPTY:
            raise wire.Malformed("the node did not confirm an interrupt")
        if isinstance(answer, sqlite3.OperationalError) and "interrupted" in str(answer):
            return make_interrupted()
        return answer

    def _read_answer(self) -> wire.Answer | sqlite3.Error:
        kind, reader = self._read_frame()
        answer = wire.Answer()
        while kind in (wire.ROWS, wire.COLUMNS):
            if not rows.add_message(answer, kind, reader):
                return answer
            kind, reader = self._read_frame()
        if kind == wire.FAILURE:
            code, message = reader.read_u64(), reader.read_text()
            self._check_still_usable(code, message)
            return errors.make_error(code, message)
        if kind == wire.RESULT:
            return wire.Answer(rowid=reader.read_i64(), changes=reader.read_u64())
        if kind == wire.ALREADY_EXECUTED:
            # Skips the rowid and the row count.
            reader.read_bytes(2 * wire.WORD)
            return wire.Answer(already_committed=True, outcome=reader.read_blob())
        return wire.Answer()

    def _check_still_usable(self, code: int, message: str) -> None:
        """Raises `LinkLost` if a Failure means that the node stops or no longer leads."""
        if (
            code == errors.NOT_LEADER
            or (code == sqlite3.SQLITE_NOTFOUND and message.startswith("no database opened"))
            or (code == errors.TRANSACTION_ENDED and "because the leadership changed" in message)
        ):
            # A node of an earlier release names itself even when it is cut off from the others.
            if self._cluster is not None:
                self._cluster.ask_last(self.address)
            raise LinkLost(f"{self.address}: {message}", maybe_executed=False)
        if code in (errors.OUTCOME_UNKNOWN, errors.LEADERSHIP_LOST, sqlite3.SQLITE_IOERR):
            raise LinkLost(f"{self.address}: {message}", maybe_executed=True)

    def _read_frame(self) -> tuple[int, wire.Reader]:
        words, kind, _, _ = wire.HEADER.unpack(self._read(wire.WORD))
        if not 0 < words * wire.WORD <= wire.FRAME_BYTES_MAX:
            raise wire.Malformed("an answer has an impossible length")
        return kind, wire.Reader(self._read(words * wire.WORD))

    def _read(self, length: int) -> bytes:
        while len(self._received) < length:
            part = self._wait_for(self._receive, _RECEIVE_BYTES)
            if not part:
                raise ConnectionError("the node closed the connection")
            self._received += part
        data = bytes(memoryview(self._received)[:length])
        del self._received[:length]
        return data

    def _receive(self, length: int) -> bytes:
        """Like the socket's `recv`, with its timeout. Calls the progress handler in between."""
        progress = self._progress
        if progress is None:
            return self._socket.recv(length)

        timeout = self._socket.gettimeout()
        deadline = time.monotonic() + timeout
        while not progress.poll():
            # With a timeout of 0, the socket would raise another error.
            self._socket.settimeout(max(min(progress.next_call_at, deadline) - time.monotonic(), 0.001))
            try:
                return self._socket.recv(length)
            except TimeoutError as error:
                if error.errno is not None or time.monotonic() >= deadline:
                    raise
            finally:
                self._socket.settimeout(timeout)
        self._progress = None
        self._send(wire.INTERRUPT)
        return self._socket.recv(length)

    def _send(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self._wait_for(self._socket.send, rest) :]

    def _wait_for(self, operation: Callable, argument: object):
        """Runs a socket operation, and waits for it as long as this node may answer."""
        confirmed_at, is_suspect = time.monotonic(), False
        while True:
            if self._cluster is not None:
                self._cluster.check_cancelled()
            try:
                # After a timeout, TLS demands that `send` gets the same bytes again.
                result = operation(argument)
                if is_suspect:
                    self._socket.settimeout(_SILENCE_SECONDS)
                return result
            except TimeoutError as error:
                # With an error number, the system has closed the socket.
                if self._cluster is None or error.errno is not None:
                    raise
            named = self._cluster.ask_for_leader_id(self.address)
            found = self._cluster.find_leader_id(self._addresses) if named is None else None
            is_suspect = not named and found != self.node_id
            self._socket.settimeout(_RECHECK_SECONDS if is_suspect else _SILENCE_SECONDS)
            if not is_suspect:
                confirmed_at = time.monotonic()
                continue
            silent_seconds = time.monotonic() - confirmed_at
            if found is not None or silent_seconds >= self._cluster.failover_timeout:
                raise LinkLost(f"{self.address} does not answer", True, silent_seconds)


class Cluster:
    """Addresses of a cluster: the given ones, and the members that the leader named last."""

    def __init__(
        self,
        addresses: list[str],
        failover_timeout: float,
        create: bool = True,
        credentials: Credentials | None = None,
        read: str | None = None,
        wants_types: bool = False,
    ):
        if read not in (None, *wire.READ_LEVELS):
            raise sqlite3.ProgrammingError(f"read={read!r} is not valid: use linearizable or lease")
        for address in addresses:
            parse_address(address)
        self.failover_timeout = failover_timeout
        self.create = create
        self.read = read
        self.wants_types = wants_types
        # Any thread may set this. A call that waits for the node notices it after the next silence.
        self.is_cancelled = False
        self._credentials = credentials or Credentials()
        self._given = addresses
        self._members: list[str] = []
        # The results of the last search.
        self._id: str | None = None
        self._leader: list[str] = []
        # The node that has last refused a request, and the addresses of the last frozen one.
        self._doubted: str | None = None
        self._frozen: Collection[str] = ()
        self._round_trip_seconds = 0.0

    def ask_last(self, address: str) -> None:
        self._doubted = address

    def check_cancelled(self) -> None:
        if self.is_cancelled:
            raise Cancelled("the connection was closed during this call")

    def set_members(self, members: list[str]) -> None:
        self._members = members

    def connect_to_leader(self, skip: Collection[str] = ()) -> Link:
        """Asks each address at most once. Raises `LinkLost` if no node of the cluster leads."""
        frozen, self._frozen = {*skip, *self._frozen}, skip
        first = [address for address in self._given + self._leader if address not in skip]
        later = [address for address in self._members if address not in skip]
        results: dict[str, str] = dict.fromkeys(skip, "is silent")
        named_leaders: dict[str, str] = {}
        failures: dict[str, Exception] = {}
        prepare_names(first + later)
        # The search after the check of a frozen leader does not wait for that node again.
        voters = set(self._given) - frozen
        with Search(self._greet, voters, self._id) as search, contextlib.ExitStack() as cleanup:
            search.start(first)
            leader = None
            for address, link in search.results(later):
                if isinstance(link, Exception):
                    if not isinstance(link, _GREETING_FAILURES):
                        raise link
                    results[address], failures[address] = f"failed ({link})", link
                elif link.leader_id == link.node_id != 0:
                    cleanup.close()
                    leader = cleanup.enter_context(contextlib.closing(link))
                    if address != self._doubted:
                        break
                else:
                    link.close()
                    results[address] = f"named {link.leader}" if link.leader else "knows no leader"
                    if link.leader:
                        named_leaders[address] = link.leader
                        search.start({link.leader} - {*skip})
            self._id = search.cluster_id
            if leader is not None:
                cleanup.pop_all()
                self._id = leader.cluster_id or self._id
                self._leader, self._doubted = [leader.address], None
                self._round_trip_seconds = leader.greeting_seconds
                return leader
        report = "; ".join(f"{address} {result}" for address, result in results.items())
        # One node of three with a bad certificate must not end the wait for an election.
        tls_failures = {address for address, error in failures.items() if is_tls_refusal(error)}
        blocked = sum(named_leaders.get(address, address) in tls_failures for address in results)
        if 2 * blocked >= len(results):
            raise TlsFailed(report, maybe_executed=False)
        if failures.keys() & (set(named_leaders.values()) - set(self._given)):
            report += "; give an address for each member, or start the members with --advertise"
        raise LinkLost(report, maybe_executed=False)

    def ask_for_leader_id(self, address: str) -> int | None:
        """Asks on a new connection. Returns 0 if the node knows no leader, `None` if it fails."""
        seconds = _CHECK_SECONDS + 2 * self._round_trip_seconds
        try:
            with contextlib.closing(self._greet(address, seconds)) as link:
                return link.leader_id
        except _GREETING_FAILURES:
            return None

    def find_leader_id(self, skip: Collection[str]) -> int | None:
        try:
            with contextlib.closing(self.connect_to_leader(skip)) as link:
                return link.node_id
        except (LinkLost, errors.NoLeader):
            return None

    def _greet(self, address: str, seconds: float = _PROBE_SECONDS) -> Link:
        with contextlib.ExitStack() as cleanup:
            link = Link(address, self._credentials, seconds)
            cleanup.callback(link.close)
            asked_at = time.monotonic()
            link.greet(self.create, self.wants_types)
            link.greeting_seconds = time.monotonic() - asked_at
            cleanup.pop_all()
        return link
