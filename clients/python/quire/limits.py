"""`getlimit` and `setlimit`. A program cannot change the node's limits, so the client checks its own.

Invariant: a limit is lowered only if the client can enforce it.
"""

import operator
import sqlite3
from typing import TYPE_CHECKING

from . import sql
from .errors import make_error
from .sql import Statement

if TYPE_CHECKING:
    from .connection import Connection

_OF_NODE = {
    # SQL can compute a longer value, but no answer can carry it.
    sqlite3.SQLITE_LIMIT_LENGTH: 63 << 20,
    sqlite3.SQLITE_LIMIT_SQL_LENGTH: 16 << 20,
    sqlite3.SQLITE_LIMIT_COLUMN: 2000,
    sqlite3.SQLITE_LIMIT_EXPR_DEPTH: 1000,
    sqlite3.SQLITE_LIMIT_COMPOUND_SELECT: 500,
    sqlite3.SQLITE_LIMIT_VDBE_OP: 250_000_000,
    sqlite3.SQLITE_LIMIT_FUNCTION_ARG: 1000,
    sqlite3.SQLITE_LIMIT_ATTACHED: 10,
    sqlite3.SQLITE_LIMIT_LIKE_PATTERN_LENGTH: 50_000,
    sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER: sql.PARAMETERS_MAX,
    sqlite3.SQLITE_LIMIT_TRIGGER_DEPTH: 1000,
    sqlite3.SQLITE_LIMIT_WORKER_THREADS: 0,
}
_ENFORCED = (
    sqlite3.SQLITE_LIMIT_SQL_LENGTH,
    sqlite3.SQLITE_LIMIT_ATTACHED,
    sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER,
)
# The numbers 0 and 1 are those of `main` and `temp`.
_COUNT_ATTACHED = "SELECT count(*) FROM pragma_database_list WHERE seq > 1"


class Limits:
    """The limits of one connection."""

    def __init__(self) -> None:
        self._lowered: dict[int, int] = {}

    @property
    def is_lowered(self) -> bool:
        return bool(self._lowered)

    def get(self, category: int) -> int:
        if operator.index(category) not in _OF_NODE:
            raise sqlite3.ProgrammingError("'category' is out of bounds")
        return self._lowered.get(category, _OF_NODE[category])

    def set(self, category: int, limit: int) -> int:
        """Returns the earlier limit. As in SQLite, a limit above the highest means the highest."""
        earlier = self.get(category)
        if operator.index(limit) < 0:
            return earlier

        if limit >= _OF_NODE[category]:
            self._lowered.pop(category, None)
        elif category in _ENFORCED:
            self._lowered[category] = limit
        else:
            raise sqlite3.NotSupportedError(
                f"SQL runs on the node, whose limit of {earlier} cannot be lowered: setlimit lowers "
                "only SQLITE_LIMIT_SQL_LENGTH, SQLITE_LIMIT_VARIABLE_NUMBER and SQLITE_LIMIT_ATTACHED"
            )
        return earlier

    def check_length(self, text: str) -> None:
        limit = self._lowered.get(sqlite3.SQLITE_LIMIT_SQL_LENGTH)
        if limit is not None and len(text.encode()) > limit:
            raise sqlite3.DataError("query string is too large")

    def check(self, connection: "Connection", statement: Statement) -> None:
        limit = self._lowered.get(sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER)
        if limit is not None and len(statement.parameters) > limit:
            raise make_error(sqlite3.SQLITE_ERROR, "too many SQL variables")

        limit = self._lowered.get(sqlite3.SQLITE_LIMIT_ATTACHED)
        if limit is not None and statement.verb == "attach":
            [[attached]] = connection._use(lambda session: session.query(_COUNT_ATTACHED))
            if attached >= limit:
                raise make_error(sqlite3.SQLITE_ERROR, f"too many attached databases - max {limit}")
