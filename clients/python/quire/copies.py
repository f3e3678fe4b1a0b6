"""`backup` and `iterdump`. The standard library does the work of both.

Invariant: a copy has none of the node's own tables.
"""

import contextlib
import pathlib
import sqlite3
import tempfile
from collections.abc import Iterator
from sqlite3 import dump
from typing import TYPE_CHECKING, Any

from .errors import make_error
from .session import Session

if TYPE_CHECKING:
    from .connection import Connection

_RESERVED_PREFIX = "_quire_"


def backup(connection: "Connection", target: sqlite3.Connection, name: str, **options: Any) -> None:
    """Downloads the database into a private directory, and lets SQLite copy it from there."""
    if not isinstance(target, sqlite3.Connection):
        raise TypeError(f"backup() argument 'target' must be sqlite3.Connection, not {type(target).__name__}")
    if name.lower() != "main":
        raise sqlite3.NotSupportedError(f"the node sends only the database 'main', and not {name!r}")

    with tempfile.TemporaryDirectory(prefix="quire-") as directory:
        path = pathlib.Path(directory, "copy.db")
        connection._use(lambda session: _download(session, path))
        with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as copy:
            _drop_reserved_tables(copy)
            copy.backup(target, **options)


def _download(session: Session, path: pathlib.Path) -> None:
    # The copy would lack these writes. `sqlite3` waits for their commit, also if it never comes.
    transaction = session.get_transaction()
    if transaction is not None and transaction.may_have_written:
        raise make_error(sqlite3.SQLITE_BUSY, "the open transaction has written: commit it before the backup")
    try:
        with path.open("wb") as file:
            session.download(file)
    except OSError as error:
        raise make_error(sqlite3.SQLITE_IOERR, f"the temporary copy cannot be written: {error}") from error


def _drop_reserved_tables(copy: sqlite3.Connection) -> None:
    # Recorded changes hold rows that the program has deleted. They must not stay in free pages.
    copy.executescript("PRAGMA secure_delete = ON; PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF")
    tables = "SELECT name FROM sqlite_master WHERE type = 'table' AND name GLOB ?"
    for (table,) in copy.execute(tables, [f"{_RESERVED_PREFIX}*"]).fetchall():
        copy.execute(f'DROP TABLE "{table}"')


def iterdump(connection: "Connection", pattern: str | None) -> Iterator[str]:
    """Runs the queries of `sqlite3`'s dump on the node. So the dump sees the open transaction."""
    # Before Python 3.13, the function takes no filter.
    options = {} if pattern is None else {"filter": pattern}
    lines: Iterator[str] = dump._iterdump(_DumpSource(connection), **options)  # type: ignore[attr-defined]
    return lines


class _DumpSource:
    """Serves the dump as its connection and as its cursor."""

    def __init__(self, connection: "Connection") -> None:
        self._cursor = connection.cursor()
        self._cursor.row_factory = None

    def cursor(self) -> "_DumpSource":
        return self

    def execute(self, text: str, parameters: Any = ()) -> "_DumpSource":
        self._cursor.execute(text, parameters)
        return self

    def __iter__(self) -> Iterator[Any]:
        # A row of the schema begins with its name. A row of data begins with the word INSERT.
        return (row for row in self._cursor if not str(row[0]).startswith(_RESERVED_PREFIX))

    def fetchall(self) -> list[Any]:
        return list(self)
