"""Event logs, checkpoints and leases, on the same tables as the Rust crate `quire-events`.

    with quire.events.connect("quire://a:9001,b:9001,c:9001/shop") as shop:
        orders = shop.create_log("orders")
        orders.append([NewEvent("Placed", {"cents": 450})], source=("order", "7"))

A position is a text such as `42-9f3a61c07be2d415`: the number of an event, and a mark by which the
node notices a restore. Store the whole text.

Invariant: only `OutcomeUnknown` means that a write may have been executed or not.
"""

import base64
import collections
import contextlib
import dataclasses
import datetime
import json
import math
import sqlite3
import ssl
import threading
import time
import urllib.parse
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Self

from . import sql, wire
from .credentials import Credentials, Path, parse_url
from .errors import (
    CheckpointMoved,
    ConditionFailed,
    DuplicateEvent,
    Fenced,
    LeaseHeld,
    NoLeader,
    NotFound,
    OutcomeUnknown,
    Refused,
    Rewound,
    WrongVersion,
)
from .members import ANSWER_BYTES_MAX, Channel, Members, Retries

__all__ = [
    "NOW",
    "START",
    "Appended",
    "Checkpoint",
    "CheckpointInfo",
    "CheckpointMoved",
    "ConditionFailed",
    "Database",
    "DuplicateEvent",
    "Effect",
    "Event",
    "Fenced",
    "Filter",
    "Lease",
    "LeaseHeld",
    "Log",
    "NewEvent",
    "NoLeader",
    "NotFound",
    "OutcomeUnknown",
    "Page",
    "Refused",
    "Rewound",
    "Subscription",
    "WrongVersion",
    "connect",
]

# The positions before the first event, and after the last one.
START, NOW = "0", "now"

_PAGE_EVENTS_MAX = 1000
_LEASE_POLL_SECONDS = 0.25


@dataclasses.dataclass(frozen=True)
class NewEvent:
    """Event before its append. `data` is `bytes`, or a value for `json`. `None` becomes `{}`."""

    type: str
    data: Any = None
    _: dataclasses.KW_ONLY
    id: str | None = None
    tags: Sequence[str] = ()
    meta: Mapping[str, Any] | None = None
    media_type: str | None = None


@dataclasses.dataclass(frozen=True)
class Event:
    """Stored event. `data` is `bytes` unless the event has JSON."""

    position: str
    type: str
    data: Any
    id: str | None
    # Type and id of the event's source, and the version of that source after the event.
    source: tuple[str, str] | None
    version: int | None
    tags: list[str]
    meta: dict[str, Any]
    media_type: str
    time: datetime.datetime

    @property
    def number(self) -> int:
        """Number of the event in its log, from 1."""
        return _number(self.position)


@dataclasses.dataclass(frozen=True, kw_only=True)
class Filter:
    """Selects events with one of the types, all the tags, and the source. Empty parts match all."""

    types: Sequence[str] = ()
    tags: Sequence[str] = ()
    source: tuple[str, str] | None = None


@dataclasses.dataclass(frozen=True)
class Page:
    """Result of one read. The next read begins after `next`. `head` is the log's last number."""

    events: list[Event]
    next: str
    head: int

    @property
    def is_last(self) -> bool:
        return _number(self.next) >= self.head


@dataclasses.dataclass(frozen=True)
class CheckpointInfo:
    """A checkpoint, and the number of events after it. `lag` is `None` unless `status` is `ok`."""

    name: str
    part: str
    kind: str | None
    log: str | None
    position: str
    head: int | None
    lag: int | None
    # `ok`, `unknown_log`, `lost` or `dropped`.
    status: str


class Appended(NamedTuple):
    """Position of the last appended event, and the new version of its source."""

    position: str
    version: int | None


class Effect(NamedTuple):
    """SQL statement of a checkpoint's commit. With `changes`, it must change this many rows."""

    sql: str
    # As for `execute`, except that an infinite float raises `ValueError`.
    args: Sequence[Any] | dict[str, Any] = ()
    changes: int | None = None


def connect(
    url: str,
    *,
    failover_timeout: float = 30.0,
    ca_file: Path | None = None,
    cert_file: Path | None = None,
    key_file: Path | None = None,
    token_file: Path | None = None,
    token: str | None = None,
    ssl_context: ssl.SSLContext | None = None,
) -> "Database":
    """Connects to a cluster, and creates nothing. The arguments are those of `quire.connect`."""
    addresses, name, options = parse_url(url)
    credentials = Credentials(
        ca_file or options.get("ca_file"),
        cert_file or options.get("cert_file"),
        key_file or options.get("key_file"),
        token_file or options.get("token_file"),
        token,
        ssl_context,
    )
    with contextlib.ExitStack() as cleanup:
        members = Members(addresses, credentials, failover_timeout)
        cleanup.callback(members.close)
        members.learn_addresses()
        cleanup.pop_all()
    return Database(members, f"/db/{_quote(name)}")


class Database:
    """The logs, checkpoints and leases of one database. Threads may share it, and its logs."""

    def __init__(self, members: Members, path: str):
        self._members = members
        self._path = path

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._members.close()

    def create_log(self, name: str) -> "Log":
        """Returns a log. Creates the log, the tables and the database if they are missing."""
        log = self.log(name)
        try:
            self._members.call("PUT", log._path)
        except (NotFound, OutcomeUnknown) as error:
            if not isinstance(error.__cause__ or error, NotFound):
                raise
            self._members.call("PUT", self._path)
            self._members.call("PUT", log._path)
        return log

    def log(self, name: str, kind: str = "log") -> "Log":
        """Returns a log, unchecked. `conductor`, `persistence` and `stream` are only for reads."""
        return Log(self._members, f"{self._path}/logs/{_quote(name)}", name, kind)

    def logs(self) -> list["Log"]:
        listed = self._members.call("GET", f"{self._path}/logs")["logs"]
        return [self.log(log["name"], log["kind"]) for log in listed]

    def drop_log(self, name: str) -> int:
        """Removes a log, and returns how many events it had. Needs the role `admin`."""
        answer = self._members.call("DELETE", self.log(name)._path, has_key=True)
        return int(answer["dropped_events"])

    def checkpoints(self) -> list[CheckpointInfo]:
        """Lists all checkpoints. One has a lag only if it was committed with its `log`."""
        names = [field.name for field in dataclasses.fields(CheckpointInfo)]
        found: list[CheckpointInfo] = []
        options: dict[str, str] | None = {}
        while options is not None:
            page = self._members.call("GET", f"{self._path}/checkpoints{_encode_options(options)}")
            for fields in page["checkpoints"]:
                found.append(CheckpointInfo(**{name: fields[name] for name in names}))
            options = page["next"]
        return found

    def checkpoint(self, name: str, log: "Log | None" = None, part: str = "") -> "Checkpoint":
        """Loads a checkpoint. Pass its `log` if that is in this database, to check each commit."""
        options = {"part": part} | ({"log": log.name, "kind": log.kind} if log else {})
        path = f"{self._path}/checkpoints/{_quote(name)}{_encode_options(options)}"
        return Checkpoint(self._members, path)

    def lease(self, name: str, ttl: float = 10, wait: float = 0) -> "Lease":
        """Takes a lease for a `with` block. Raises `LeaseHeld` after `wait` seconds."""
        path, deadline = f"{self._path}/leases/{_quote(name)}", time.monotonic() + wait
        while True:
            try:
                return Lease(self._members, path, ttl)
            except LeaseHeld:
                if (seconds := deadline - time.monotonic()) <= 0:
                    raise
                time.sleep(min(seconds, _LEASE_POLL_SECONDS))


class Log:
    """One log. A `query` selects the events that match any of its filters. An empty one has all."""

    def __init__(self, members: Members, path: str, name: str, kind: str):
        self.name = name
        self.kind = kind
        self._members = members
        self._path = path

    def append(
        self,
        events: Iterable[NewEvent],
        *,
        source: tuple[str, str] | None = None,
        expected_version: int | None = None,
        none_since: Iterable[tuple[Sequence[Filter], str]] = (),
        fence: str | None = None,
    ) -> Appended:
        """Appends all events or none, once.

        - `source`: type and id of the entity. Its version must be `expected_version`; 0 is new.
        - `none_since`: pairs of a query and a position. No later event may match the query.
        - `fence`: the fence of a lease that must still be held.
        """
        if self.kind != "log":
            raise sqlite3.ProgrammingError(f"a log of the kind {self.kind} is only for reads")
        if source is None and expected_version is not None:
            raise sqlite3.ProgrammingError("expected_version needs a source")
        conditions = [{"query": _encode_query(query), "after": at} for query, at in none_since]
        body = _given(
            events=[_encode_event(event) for event in events],
            source=_encode_source(source, expected_version),
            none_since=conditions or None,
            fence=fence,
        )
        answer = self._members.call("POST", self._path, body, has_key=True)
        return Appended(answer["position"], answer["version"])

    def read(self, after: str = START, query: Sequence[Filter] = (), limit: int = 100) -> Page:
        """Reads one page. A page that is not the last may have fewer events than `limit`."""
        page = self._members.call("GET", self._locate(query, after=after, limit=limit))
        return Page([_decode_event(event) for event in page["events"]], page["next"], page["head"])

    def read_all(self, after: str = START, query: Sequence[Filter] = ()) -> Iterator[Event]:
        """Reads page after page, at least to the event that was the last at the first read."""
        page = self.read(after, query, _PAGE_EVENTS_MAX)
        head = page.head
        yield from page.events
        while _number(page.next) < head and not page.is_last:
            page = self.read(page.next, query, _PAGE_EVENTS_MAX)
            yield from page.events

    def read_backward(
        self, before: str = NOW, query: Sequence[Filter] = (), limit: int | None = None
    ) -> Iterator[Event]:
        """Reads the events before a position, newest first: all of them, or `limit`."""
        left = math.inf if limit is None else limit
        position: str | None = before
        while position is not None and left > 0:
            size = min(left, _PAGE_EVENTS_MAX)
            path = self._locate(query, order="desc", before=position, limit=size)
            page = self._members.call("GET", path)
            yield from map(_decode_event, page["events"])
            left -= len(page["events"])
            position = page["next"]

    def follow(self, after: str = START, query: Sequence[Filter] = ()) -> "Subscription":
        """Returns the stored events, and then each new one: in order, and each once."""
        return Subscription(self, after, query)

    def _locate(self, query: Sequence[Filter], **more: object) -> str:
        filters = json.dumps(_encode_query(query), separators=(",", ":")) if query else None
        options = _given(kind=self.kind, **more, query=filters)
        return self._path + _encode_options(options)


class Subscription:
    """Endless iterator of events, for one thread. It continues on any member. Close it at the end.

    After `NoLeader`, the caller may go on. `Rewound` stays.
    """

    def __init__(self, log: Log, after: str, query: Sequence[Filter]):
        # All matching events up to this position were returned.
        self.position = after
        self._log = log
        self._query = query
        # Each log has the position `START`. There, only this number lets the node notice a drop.
        self._dropped: int | None = None
        self._channel: Channel | None = None
        self._is_closed = False
        self._retries = Retries(log._members.failover_timeout)
        self._unfinished = b""
        self._messages: collections.deque[bytes] = collections.deque()
        # The first message turns `NOW` into a position, so no later append is missed.
        while not self._messages:
            self._receive(math.inf)
        self._take_message()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Event:
        while not self._is_closed:
            if event := self.poll(math.inf):
                return event
        raise StopIteration

    def close(self) -> None:
        self._is_closed = True
        self._disconnect()

    def poll(self, timeout: float) -> Event | None:
        """Returns the next event, or `None` after `timeout` seconds. A failover can take longer."""
        if self._is_closed:
            raise sqlite3.ProgrammingError("the subscription is closed")
        deadline = time.monotonic() + timeout
        while self._messages or self._receive(deadline):
            if self._messages and (event := self._take_message()):
                return event
        return None

    def _take_message(self) -> Event | None:
        lines = (line.partition(b":") for line in self._messages.popleft().split(b"\n"))
        fields: dict[bytes, list[bytes]] = {}
        for name, _, value in lines:
            fields.setdefault(name, []).append(value.strip())
        if b"id" not in fields:
            return None
        is_event = b"event" not in fields
        event = _decode_event(json.loads(b"\n".join(fields[b"data"]))) if is_event else None
        if fields.get(b"event") == [b"ready"]:
            self._dropped = json.loads(fields[b"data"][0]).get("dropped", 0)
        self.position = fields[b"id"][-1].decode()
        return event

    def _receive(self, deadline: float) -> bool:
        """Reads once, or handles a lost stream. Returns false at the deadline."""
        members = self._log._members
        try:
            if self._channel is None:
                dropped = self._dropped if self.position == START else None
                path = self._log._locate(self._query, after=self.position, dropped=dropped)
                self._channel = members.open_stream(path, self._retries)
            channel = self._channel
            try:
                if not channel.wait_for_part(deadline):
                    return False
                part = channel.read_part()
                if not part or len(self._unfinished) > ANSWER_BYTES_MAX:
                    raise ConnectionError("the stream has ended")
            except OSError as error:
                self._disconnect()
                members.leave(channel.address)
                self._retries.pause(f"{channel.address}: {error}")
                return True
        except BaseException:
            # An interrupt may have come in the middle of a message.
            self._disconnect()
            self._retries = Retries(members.failover_timeout)
            raise
        *messages, self._unfinished = (self._unfinished + part).split(b"\n\n")
        self._messages += messages
        if messages:
            self._retries = Retries(members.failover_timeout)
        return True

    def _disconnect(self) -> None:
        if self._channel is not None:
            self._channel.close()
        self._channel, self._unfinished = None, b""


class Checkpoint:
    """A reader's `position` and `state`, as of the last load or commit. For one thread."""

    def __init__(self, members: Members, path: str):
        self._members = members
        self._path = path
        self.load()

    def load(self) -> None:
        """Reads the stored values. Call it after `CheckpointMoved` or `OutcomeUnknown`."""
        answer = self._members.call("GET", self._path)
        self.position: str = answer["position"]
        self.state: Any = _decode_data(answer, "state")

    def commit(
        self,
        to: str,
        effects: Iterable[Effect] = (),
        *,
        state: Any = None,
        fence: str | None = None,
    ) -> None:
        """Moves from `position` to `to` and runs the effects, in one transaction, once.

        `state` is any value that `json` can write. `None` saves `self.state` again.
        """
        statements = [_encode_effect(effect) for effect in effects]
        state = self.state if state is None else state
        body = _given(to=to, state=state, fence=fence, sql=statements or None)
        self._members.call("PUT", self._path, {"from": self.position} | body, has_key=True)
        self.position, self.state = to, state

    def seek(self, to: str, *, state: Any = None, fence: str | None = None) -> None:
        """Like `commit` without effects, but also leaves a position that the log has lost."""
        state = self.state if state is None else state
        body = {"from": _number(self.position)} | _given(to=to, state=state, fence=fence)
        self._members.call("PUT", self._path, body, has_key=True)
        self.position = to
        self.state = state

    def delete(self) -> None:
        self._members.call("DELETE", self._path)
        self.position, self.state = START, None


class Lease:
    """A taken lease. In a `with` block a thread renews it, and the block's end releases it.

    Pass `fence` to each write that needs the lease. `number` grows with each new owner.
    """

    def __init__(self, members: Members, path: str, ttl: float):
        self._members = members
        self._path = path
        self._ttl = ttl
        self._held_until = time.monotonic() + ttl
        answer = members.call("POST", path, {"ttl_seconds": ttl}, has_key=True)
        self.fence: str = answer["fence"]
        self.number: int = answer["number"]
        self._is_released = threading.Event()
        self._renewer = threading.Thread(target=self._keep, name="quire lease", daemon=True)

    def __enter__(self) -> Self:
        self._renewer.start()
        return self

    def __exit__(self, *_: object) -> None:
        # Without a release, the lease expires.
        with contextlib.suppress(NoLeader, OutcomeUnknown):
            self.release()

    @property
    def is_held(self) -> bool:
        """False once the lease may have expired. Only the fence makes a write safe."""
        return time.monotonic() < self._held_until

    def renew(self) -> None:
        """Raises `Fenced` if the lease is lost."""
        held_until = time.monotonic() + self._ttl
        try:
            self._members.call("PUT", self._path, {"fence": self.fence, "ttl_seconds": self._ttl})
        except Fenced:
            self._held_until = -math.inf
            raise
        self._held_until = held_until

    def release(self) -> None:
        self._is_released.set()
        if self._renewer.is_alive():
            self._renewer.join()
        self._held_until = -math.inf
        self._members.call("DELETE", self._path, {"fence": self.fence})

    def _keep(self) -> None:
        # The first renewal comes early if the lease was taken slowly.
        pause = self._held_until - time.monotonic() - self._ttl * 2 / 3
        while not self._is_released.wait(pause):
            pause = self._ttl / 3
            try:
                self.renew()
            except (Fenced, sqlite3.ProgrammingError):
                return
            except sqlite3.Error:
                # A renewal after an outage succeeds, unless the lease has another owner.
                continue


def _number(position: str) -> int:
    return int(position.partition("-")[0])


def _quote(name: str) -> str:
    if not name:
        raise sqlite3.ProgrammingError("a name must not be empty")
    return urllib.parse.quote(name, safe="")


def _given(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


def _encode_options(options: Mapping[str, Any]) -> str:
    return "?" + urllib.parse.urlencode(options, quote_via=urllib.parse.quote)


def _encode_names(names: Sequence[str]) -> list[str] | None:
    if isinstance(names, str):
        raise sqlite3.ProgrammingError(f"types and tags are lists: write [{names!r}]")
    return list(names) or None


def _encode_source(source: tuple[str, str] | None, version: int | None = None) -> object:
    if source is None:
        return None
    if isinstance(source, str):
        raise sqlite3.ProgrammingError("a source is a pair of type and id, such as ('order', '7')")
    kind, name = source
    return _given(type=kind, id=name, expected_version=version)


def _encode_query(query: Sequence[Filter]) -> list[dict[str, Any]]:
    return [
        _given(
            types=_encode_names(it.types),
            tags=_encode_names(it.tags),
            source=_encode_source(it.source),
        )
        for it in query or [Filter()]
    ]


def _encode_event(event: NewEvent) -> dict[str, Any]:
    is_bytes = isinstance(event.data, bytes)
    return _given(
        type=event.type,
        id=event.id,
        data=None if is_bytes else event.data,
        data_base64=base64.b64encode(event.data).decode() if is_bytes else None,
        media_type=event.media_type,
        tags=_encode_names(event.tags),
        meta=dict(event.meta) if event.meta else None,
    )


def _encode_effect(effect: Effect) -> dict[str, Any]:
    text, args, changes = effect
    values = sql.bind(sql.parse(text), args)
    encoded = [_encode_argument(wire.check_value(it, n)) for n, it in enumerate(values, 1)]
    return _given(sql=text, args=encoded, changes=changes)


def _encode_argument(value: object) -> object:
    if isinstance(value, float) and math.isnan(value):
        # SQLite stores NaN as NULL.
        return None
    return {"base64": base64.b64encode(value).decode()} if isinstance(value, bytes) else value


def _decode_data(fields: dict[str, Any], name: str) -> Any:
    encoded = fields.get(f"{name}_base64")
    return fields.get(name) if encoded is None else base64.b64decode(encoded)


def _decode_event(fields: dict[str, Any]) -> Event:
    source = fields["source"]
    return Event(
        position=fields["position"],
        type=fields["type"],
        data=_decode_data(fields, "data"),
        id=fields["id"],
        source=(source["type"], source["id"]) if source else None,
        version=source["version"] if source else None,
        tags=fields["tags"],
        meta=fields["meta"],
        media_type=fields["media_type"],
        time=datetime.datetime.fromisoformat(fields["time"]),
    )
