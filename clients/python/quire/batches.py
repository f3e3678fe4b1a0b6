"""Sends the rows of `executemany` in batches, with the effect of one statement for each row.

The node keeps all rows of a batch, or none. So the rows of a failed batch are sent again, one by
one. SQLite itself then decides which of them stay, and which error the program gets.

Invariant: a row is sent again only after the node has said that its batch changed nothing.
"""

import abc
import dataclasses
import re
import sqlite3
import time
from collections.abc import Iterable, Iterator, Sequence, ValuesView
from collections.abc import Set as AbstractSet
from typing import TYPE_CHECKING, Any

from . import sql, wire
from .errors import (
    NoLeader,
    OutcomeUnknown,
    SessionLost,
    TransactionRolledBack,
    is_over_time_limit,
    make_error,
)
from .session import Session
from .sql import Statement

if TYPE_CHECKING:
    from .connection import Connection

# Fewer rows would not pay for the look at the schema.
ROWS_MIN = 8
# The answer must fit into the 64 KiB that the node stores for a request id.
ROWS_MAX = 2500
BYTES_MAX = 1 << 20
# Slow rows get short batches, because the node's time limit for a statement covers a whole batch.
SECONDS_WANTED = 0.25

# The program may have replaced any function of the node but these: see functions.py.
_SCHEMA_QUERY = """
    SELECT name, lower(sql) FROM sqlite_schema
    WHERE name = '_quire_concurrent' OR lower(sql) LIKE '%initially%deferred%'
       OR lower(sql) LIKE '%last_insert_rowid%' OR lower(sql) LIKE '%changes%'"""
READS_COUNTERS = re.compile(r"last_insert_rowid|changes[^a-z0-9_,]*([(][^a-z0-9_,]*[)]|/[*]|--)")
DEFERS = re.compile("initially.*deferred", re.DOTALL)


def execute_many(connection: "Connection", statement: Statement, rows: Iterable[Any]) -> int:
    """Runs the statement for each row. Returns the number of changed rows."""
    plain_types = sql.find_plain_types()
    bound = (sql.bind(statement, row, plain_types) for row in rows)
    if connection._trace_callback is not None:
        # The callback gets each row as it runs, and none after a row that has failed.
        return sum(connection._run(statement, values)[0].changes or 0 for values in bound)

    sender = _RowSender(connection, statement)
    encoded = map(wire.encode_parameters, bound)

    # The first row begins the transaction, and meets the errors that all rows would meet.
    first = next(encoded, None)
    if first is None:
        return 0
    batch_rows = sender.send_first(first)

    if _may_batch(statement, rows) and connection._use(session_may_batch):
        sender.send_in_batches(encoded, batch_rows)
    else:
        sender.send_each(encoded)
    return sender.changes


def _may_batch(statement: Statement, rows: Iterable[Any]) -> bool:
    # A program can go on with its iterator after an error. Rows that we had read ahead would be lost.
    if not isinstance(rows, Sequence | AbstractSet | ValuesView) or len(rows) < ROWS_MIN:
        return False
    # A failed batch leaves its counters behind, so the second run would read other values.
    reads_counters = statement.reads_rowid or statement.reads_changes or "total_changes" in statement.text.lower()
    return statement.changes_rows and not statement.has_rows and not reads_counters


def session_may_batch(session: Session) -> bool:
    # The node refuses a batch that changes a temporary table.
    if session.has_temporary:
        return False
    definitions = session.query(_SCHEMA_QUERY)
    if any(READS_COUNTERS.search(text) for _, text in definitions):
        return False
    is_concurrent = any(name == "_quire_concurrent" for name, _ in definitions)
    defers_foreign_keys = any(DEFERS.search(text) for _, text in definitions)

    transaction = session.get_transaction()
    if transaction is None:
        # Deferred foreign keys must be checked after each row, and not only after the last one.
        return not defers_foreign_keys or session.query("PRAGMA foreign_keys") == [(0,)]

    # A batch would make a concurrent transaction take the write slot, and block other writers.
    words = re.findall(r"\w+", transaction.begin_text.upper())
    if "IMMEDIATE" in words or "EXCLUSIVE" in words:
        return True
    return not is_concurrent and "CONCURRENT" not in words


def count_in_time(count: int, seconds: float) -> int:
    """Returns how many items fit into a batch, if `count` of them have taken this long."""
    return int(min(ROWS_MAX, count * SECONDS_WANTED / max(seconds, 1e-6)))


class Sender(abc.ABC):
    """Sends items, each of which runs one statement, and counts their changes."""

    # Whether a write begins a transaction, by the rules of `isolation_level`.
    may_begin = True
    # What an item needs in a batch beyond its own bytes.
    extra_bytes = 3 * wire.WORD

    def __init__(self, connection: "Connection") -> None:
        self._connection = connection
        self.changes = 0

    @abc.abstractmethod
    def send_each(self, items: Iterable[bytes]) -> None:
        """Sends a request for each item."""

    @abc.abstractmethod
    def _make_batch(self, items: list[bytes]) -> tuple[Statement, bytes]:
        """Returns what the session must know about a batch of the items, and its request."""

    @abc.abstractmethod
    def _choose_size(self, count: int, seconds: float) -> int:
        """Returns the number of items for the next batch, by the size and the time of the last one."""

    def send_first(self, item: bytes) -> int:
        """Sends one item alone. Returns the number of items for the first batch."""
        return self._send_timed([item])

    def send_in_batches(self, items: Iterator[bytes], batch_size: int) -> None:
        batch: list[bytes] = []
        batch_bytes = 0
        while True:
            try:
                item = next(items, None)
            except Exception:
                # The rows before one that cannot be bound are executed, as in `sqlite3`.
                self._send_batch(batch)
                raise
            if item is None:
                self._send_batch(batch)
                return

            item_bytes = self.extra_bytes + len(item)
            if len(batch) == batch_size or batch_bytes + item_bytes > BYTES_MAX:
                batch_size = self._send_timed(batch)
                batch = []
                batch_bytes = 0
            batch.append(item)
            batch_bytes += item_bytes

    def _send_timed(self, items: list[bytes]) -> int:
        started_at = time.monotonic()
        self._send_batch(items)
        return self._choose_size(len(items), time.monotonic() - started_at)

    def _send_batch(self, items: list[bytes]) -> None:
        if len(items) < 2:
            self.send_each(items)
            return

        try:
            self._send(*self._make_batch(items))
            return
        except (NoLeader, OutcomeUnknown, SessionLost, TransactionRolledBack):
            raise
        except sqlite3.Error as error:
            code = getattr(error, "sqlite_errorcode", None)
            # An error without a code is not the node's. A busy item would only wait once more.
            if code is None or code & 0xFF == sqlite3.SQLITE_BUSY:
                raise
            # An interrupted one must not run at all, unless only the whole batch was too slow.
            if code == sqlite3.SQLITE_INTERRUPT and not is_over_time_limit(error):
                raise
            refusal = make_error(code, re.sub(r"^statement \d+ of the batch: ", "", str(error)))

        try:
            self.send_each(items[:1])
        except TransactionRolledBack as ended:
            if ended.__cause__ is not None:
                raise
            # No link was lost, so the batch's error has ended the transaction, as OR ROLLBACK does.
            raise refusal from None
        self.send_each(items[1:])

    def _send(self, statement: Statement, request: bytes) -> None:
        answer, _ = self._connection._send(statement, request, self.may_begin)
        self.changes += answer.changes or 0


class _RowSender(Sender):
    """Each item is a row of parameters for the same statement."""

    def __init__(self, connection: "Connection", statement: Statement) -> None:
        super().__init__(connection)
        self._statement = statement
        self.extra_bytes += len(statement.text.encode())

    def send_each(self, items: Iterable[bytes]) -> None:
        statement = self._statement
        for row in items:
            self._send(statement, wire.encode_bound(statement.text, row, statement.has_rows))

    def _make_batch(self, items: list[bytes]) -> tuple[Statement, bytes]:
        return dataclasses.replace(self._statement, is_batch=True), wire.encode_batch(self._statement.text, items)

    def _choose_size(self, count: int, seconds: float) -> int:
        return max(ROWS_MIN, count_in_time(count, seconds))
