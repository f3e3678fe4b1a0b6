"""Sends the rows of `executemany` in batches, with the effect of one statement for each row.

The node keeps all rows of a batch, or none. So the rows of a failed batch are sent again, one by
one. SQLite itself then decides which of them stay, and which error the program gets.

Invariant: a row is sent again only after the node has said that its batch changed nothing.
"""

import dataclasses
import itertools
import re
import sqlite3
import time
import types
from collections.abc import Iterable, Iterator, Sequence, ValuesView
from collections.abc import Set as AbstractSet
from typing import TYPE_CHECKING, Any

from . import sql, wire
from .errors import (
    NoLeader,
    OutcomeUnknown,
    SessionLost,
    TransactionRolledBack,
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

_PLAIN_TYPES = (int, float, str, bytes, types.NoneType)
# The program may have replaced any function of the node but these: see functions.py.
_SCHEMA_FACTS = """
    SELECT name, lower(sql) FROM sqlite_schema
    WHERE name = '_quire_concurrent' OR lower(sql) LIKE '%initially%deferred%'
       OR lower(sql) LIKE '%last_insert_rowid%' OR lower(sql) LIKE '%changes%'"""
_READS_COUNTERS = re.compile(rb"last_insert_rowid|changes[^a-z0-9_,]*([(][^a-z0-9_,]*[)]|/[*]|--)")
_DEFERS = re.compile(b"initially.*deferred", re.DOTALL)


def execute_many(connection: "Connection", statement: Statement, rows: Iterable[Any]) -> int:
    """Runs the statement for each row. Returns the number of changed rows."""
    if connection._trace_callback is not None:
        # The callback gets each row as it runs, and none after a row that has failed.
        return sum(connection._run(statement, sql.bind(statement, row))[0].changes or 0 for row in rows)

    sender = _Sender(connection, statement)
    encoded = _encode_rows(statement, rows)

    # The first row begins the transaction, and meets the errors that all rows would meet.
    started_at = time.monotonic()
    sender.send_each(itertools.islice(encoded, 1))
    batch_rows = _choose_size(1, started_at)

    if _may_batch(statement, rows) and connection._use(_session_may_batch):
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


def _session_may_batch(session: Session) -> bool:
    # The node refuses a batch that changes a temporary table.
    if session.has_temporary:
        return False
    definitions = session.query(_SCHEMA_FACTS)
    if any(_READS_COUNTERS.search(text) for _, text in definitions):
        return False
    is_concurrent = any(name == b"_quire_concurrent" for name, _ in definitions)
    defers_foreign_keys = any(_DEFERS.search(text) for _, text in definitions)

    transaction = session.get_transaction()
    if transaction is None:
        # Deferred foreign keys must be checked after each row, and not only after the last one.
        return not defers_foreign_keys or session.query("PRAGMA foreign_keys") == [[0]]

    # A batch would make a concurrent transaction take the write slot, and block other writers.
    words = re.findall(r"\w+", transaction.begin_text.upper())
    if "IMMEDIATE" in words or "EXCLUSIVE" in words:
        return True
    return not is_concurrent and "CONCURRENT" not in words


def _encode_rows(statement: Statement, rows: Iterable[Any]) -> Iterator[bytes]:
    # Most rows need no adapter, and the search for one costs more than the encoding.
    plain = {kind for kind in _PLAIN_TYPES if (kind, sqlite3.PrepareProtocol) not in sqlite3.adapters}
    count = len(statement.parameters)
    for row in rows:
        is_bound = type(row) in (tuple, list) and len(row) == count and plain.issuperset(map(type, row))
        yield wire.encode_parameters(row if is_bound else sql.bind(statement, row))


def _choose_size(rows_sent: int, started_at: float) -> int:
    """Returns the number of rows for the next batch, by the time that the last request took."""
    seconds = max(time.monotonic() - started_at, 1e-6)
    return int(max(ROWS_MIN, min(ROWS_MAX, rows_sent * SECONDS_WANTED / seconds)))


class _Sender:
    """Sends encoded rows for one statement, and counts their changes."""

    def __init__(self, connection: "Connection", statement: Statement) -> None:
        self._connection = connection
        self._statement = statement
        self.changes = 0

    def send_each(self, rows: Iterable[bytes]) -> None:
        statement = self._statement
        for row in rows:
            self._send(statement, wire.encode_bound(statement.text, row, statement.has_rows))

    def send_in_batches(self, rows: Iterator[bytes], batch_rows: int) -> None:
        text_bytes = len(wire.encode_batch(self._statement.text, [b""]))
        batch: list[bytes] = []
        batch_bytes = 0
        while True:
            try:
                row = next(rows, None)
            except Exception:
                # The rows before one that cannot be bound are executed, as in `sqlite3`.
                self._send_batch(batch)
                raise
            if row is None:
                self._send_batch(batch)
                return

            row_bytes = text_bytes + len(row)
            if len(batch) == batch_rows or batch_bytes + row_bytes > BYTES_MAX:
                started_at = time.monotonic()
                self._send_batch(batch)
                batch_rows = _choose_size(len(batch), started_at)
                batch = []
                batch_bytes = 0
            batch.append(row)
            batch_bytes += row_bytes

    def _send_batch(self, rows: list[bytes]) -> None:
        if len(rows) < 2:
            self.send_each(rows)
            return

        statement = dataclasses.replace(self._statement, is_batch=True)
        try:
            self._send(statement, wire.encode_batch(statement.text, rows))
            return
        except (NoLeader, OutcomeUnknown, SessionLost, TransactionRolledBack):
            raise
        except sqlite3.Error as error:
            code = getattr(error, "sqlite_errorcode", None)
            # An error without a code is not the node's. A busy row would only wait once more.
            # An interrupted one must not run at all.
            if code is None or code & 0xFF in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_INTERRUPT):
                raise
            refusal = make_error(code, re.sub(r"^statement \d+ of the batch: ", "", str(error)))

        try:
            self.send_each(rows[:1])
        except TransactionRolledBack as ended:
            if ended.__cause__ is not None:
                raise
            # No link was lost, so the batch's error has ended the transaction, as OR ROLLBACK does.
            raise refusal from None
        self.send_each(rows[1:])

    def _send(self, statement: Statement, request: bytes) -> None:
        answer, _ = self._connection._send(statement, request)
        self.changes += answer.changes or 0
