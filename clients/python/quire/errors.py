"""Exceptions. They are the classes of `sqlite3`, and subclasses for a cluster and for events.

Invariant: only `OutcomeUnknown` means that a write may have been executed or not.
"""

import sqlite3
from typing import Any

# Quire's own codes: see crates/client/src/wire/code.rs.
REQUEST_FORGOTTEN = 1101
NOT_LEADER = 10250
LEADERSHIP_LOST = 10506
TRANSACTION_ENDED = 10753
OUTCOME_UNKNOWN = 10762


class NoLeader(sqlite3.OperationalError):
    """No leader answered within `failover_timeout`. The statement changed nothing."""

    sqlite_errorcode = NOT_LEADER
    sqlite_errorname = "QUIRE_NOT_LEADER"


class TransactionRolledBack(sqlite3.OperationalError):
    """Nothing of the transaction was kept. Call `rollback()`, and run the transaction again."""

    sqlite_errorcode = TRANSACTION_ENDED
    sqlite_errorname = "QUIRE_TRANSACTION_ENDED"


class OutcomeUnknown(sqlite3.OperationalError):
    """The write or the commit may have been executed, or may still be. A retry can double it."""

    sqlite_errorcode = OUTCOME_UNKNOWN
    sqlite_errorname = "QUIRE_OUTCOME_UNKNOWN"


class SessionLost(sqlite3.OperationalError):
    """State of a lost connection is gone, such as a temporary table. The statement did not run."""

    sqlite_errorcode = sqlite3.SQLITE_ABORT
    sqlite_errorname = "SQLITE_ABORT"


class Refused(sqlite3.DatabaseError):
    """The node has refused a request of `quire.events`. Nothing was changed."""

    def __init__(self, status: int, problem: dict[str, Any]):
        super().__init__(status, problem)
        self.status = status
        self.code: str = problem["code"]
        self._problem = problem

    def __str__(self) -> str:
        return f"{self.code}: {self._problem.get('message')}"


class WrongVersion(Refused):
    """The source does not have the expected version. Read its events, and decide again."""

    @property
    def version(self) -> int:
        """The present version."""
        return int(self._problem["version"])


class Rewound(Refused):
    """A restore has lost the event at the given position."""

    @property
    def head(self) -> int:
        """Number of the log's last event."""
        return int(self._problem["head"])

    @property
    def resume_after(self) -> str | None:
        """Position from which the reader skips no event, or `None` if the node has no proof."""
        return self._problem.get("resume_after")


class ConditionFailed(Refused):
    """An event matches `none_since`, or a statement has changed another number of rows."""


class DuplicateEvent(Refused):
    """The log has another event with this id."""


class CheckpointMoved(Refused):
    """The checkpoint is not at the given position. Load it again."""


class Fenced(Refused):
    """The lease has ended, or has another owner. Stop the work."""


class LeaseHeld(Refused):
    """Another owner has the lease."""


class NotFound(Refused):
    """The database, the log or the tables of events are missing."""


REFUSALS: dict[str, type[Refused]] = {
    "WRONG_VERSION": WrongVersion,
    "REWOUND": Rewound,
    "CONDITION_FAILED": ConditionFailed,
    "DUPLICATE_EVENT": DuplicateEvent,
    "CHECKPOINT_MOVED": CheckpointMoved,
    "FENCED": Fenced,
    "LEASE_HELD": LeaseHeld,
    "NO_DATABASE": NotFound,
    "NO_LOG": NotFound,
    "NO_TABLES": NotFound,
}

_PRIMARY_NAMES = {
    sqlite3.OperationalError: "ERROR PERM ABORT BUSY LOCKED NOMEM READONLY INTERRUPT IOERR FULL "
    "CANTOPEN PROTOCOL EMPTY SCHEMA",
    sqlite3.InternalError: "INTERNAL NOTFOUND",
    sqlite3.DataError: "TOOBIG",
    sqlite3.IntegrityError: "CONSTRAINT MISMATCH",
    sqlite3.InterfaceError: "MISUSE RANGE",
    sqlite3.DatabaseError: "CORRUPT NOLFS AUTH FORMAT NOTADB",
}
_CLASSES = {
    f"SQLITE_{name}": kind for kind, names in _PRIMARY_NAMES.items() for name in names.split()
}
_KNOWN_CODES = {
    code: (kind, name)
    for name, code in vars(sqlite3).items()
    if (kind := _CLASSES.get("_".join(name.split("_")[:2])))
}


def is_over_time_limit(error: sqlite3.Error) -> bool:
    """True if the node has stopped a request because of its setting `timeouts.statement`."""
    return "(timeouts.statement)" in str(error)


def make_error(code: int, message: str) -> sqlite3.Error:
    """Returns the exception that `sqlite3` raises for this extended code."""
    if code == TRANSACTION_ENDED:
        return TransactionRolledBack(message)
    unknown = (sqlite3.DatabaseError, "unknown")
    kind, name = _KNOWN_CODES.get(code) or _KNOWN_CODES.get(code & 0xFF, unknown)
    error = kind(message)
    error.sqlite_errorcode, error.sqlite_errorname = code, name
    return error
