"""Record of an open transaction, for a replay on the next leader.

A replay is correct only if the application cannot tell it from the first run. So the record has
each statement and each result that the application got. Rows are recorded as a hash.

Invariant: the record is complete and within `RECORD_BYTES_MAX`, or there is no record.
"""

import math
import os
import time
from dataclasses import dataclass, field

from . import wire
from .sql import Kind, Statement

RECORD_BYTES_MAX = 16 << 20
# Estimate of the memory that Python needs for one step, without its request.
_STEP_BYTES = 512


class RequestId:
    """Id of one write or one transaction, over all its attempts."""

    def __init__(self):
        # Set while an attempt without an answer may have been committed.
        self.in_doubt = False
        self.renew()

    def renew(self) -> None:
        """Replaces an id that is too old for the node, or that is marked as lost."""
        assert not self.in_doubt
        self._bytes = os.urandom(16)
        self._first_sent_at: tuple[float, float] | None = None

    def encode(self) -> bytes:
        """Returns the RequestId frame for the next attempt."""
        # The monotonic clock stops while the machine sleeps. An age must never be too low.
        now = time.monotonic(), time.time()
        if self._first_sent_at is None:
            self._first_sent_at = now
        age = max(end - start for start, end in zip(self._first_sent_at, now))
        return wire.encode_request_id(self._bytes, math.ceil(age * 1000))


@dataclass(slots=True)
class LastRowid:
    """`lastrowid` after one statement. A replay may change it until the application reads it."""

    value: int
    was_read: bool = False

    def read(self) -> int:
        self.was_read = True
        return self.value

    def replace(self, value: int) -> bool:
        """Returns false, and keeps the old value, if the application may have read another one."""
        # An event loop reads without a lock. In this order, no reader of the old value is missed.
        old = self.value
        self.value = value
        if self.was_read and old != value:
            self.value = old
            return False
        return True


@dataclass(slots=True)
class Step:
    statement: Statement
    request: bytes
    # Column names, hash of the rows and row count; or code and text of the error.
    outcome: tuple
    last_rowid: LastRowid | None


@dataclass
class Transaction:
    begin_text: str
    # Rowid and row count of the connection before the transaction.
    counters: tuple[int, int]
    # Set if SAVEPOINT began the transaction. Then the last RELEASE commits.
    began_by_savepoint: bool = False
    # Set if the client began the transaction for one statement. The application cannot end it.
    is_internal: bool = False
    request_id: RequestId = field(default_factory=RequestId)
    # Set once a node has answered BEGIN.
    has_begun: bool = False
    # Set while the transaction is open on the current link.
    is_on_link: bool = False
    may_have_written: bool = False
    is_committed: bool = False
    # Error text of a transaction that was rolled back. The application has not ended it yet.
    failure: str | None = None
    savepoints: list[str] = field(default_factory=list)
    # Settings that the transaction changed. A replay starts with the earlier settings.
    settings: dict[str, str] = field(default_factory=dict)
    # `None` if the transaction is too large for a replay.
    steps: list[Step] | None = field(default_factory=list)
    record_bytes: int = 0

    def record(self, step: Step) -> None:
        self.may_have_written |= step.statement.kind in (Kind.WRITE, Kind.MAINTENANCE)
        texts = (step.statement.text, *map(str, step.outcome))
        self.record_bytes += _STEP_BYTES + len(step.request) + sum(map(len, texts))
        if self.record_bytes > RECORD_BYTES_MAX:
            self.steps = None
        else:
            self.steps.append(step)

    def ends_with(self, statement: Statement) -> bool:
        """Returns true if the statement commits this transaction."""
        if statement.kind is Kind.RELEASE and self.began_by_savepoint:
            return self._find_savepoint(statement.name) == 0
        return statement.kind is Kind.COMMIT

    def follow_savepoints(self, statement: Statement) -> None:
        """Updates the open savepoints after a statement that succeeded."""
        if statement.kind is Kind.SAVEPOINT:
            self.savepoints.append(statement.name)
        elif statement.kind in (Kind.RELEASE, Kind.ROLLBACK_TO):
            position = self._find_savepoint(statement.name)
            if position is not None:
                del self.savepoints[position + (statement.kind is Kind.ROLLBACK_TO) :]

    def _find_savepoint(self, name: str) -> int | None:
        newest_first = reversed(range(len(self.savepoints)))
        return next((n for n in newest_first if self.savepoints[n] == name), None)
