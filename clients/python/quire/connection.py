"""Connections and cursors with the behaviour of the standard module `sqlite3`.

Invariant: each use of a session holds the lock of its connection.
"""

import collections
import contextlib
import functools
import itertools
import operator
import os
import sqlite3
import ssl
import sys
import threading
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from sqlite3 import NotSupportedError, ProgrammingError
from typing import TypeVar

from . import batches, copies, functions, retry, rows, scripts, sql, trace, wire
from .config import Config
from .credentials import Credentials, Path, parse_url
from .limits import Limits
from .link import Cluster
from .parts import in_parts
from .progress import Progress
from .session import Session
from .sql import Kind, Statement
from .transaction import LastRowid

LEGACY_TRANSACTION_CONTROL = -1

T = TypeVar("T")

_connections = weakref.WeakSet()


def _reset_after_fork() -> None:
    """Stops the child process from using the sockets and the locks of its parent."""
    for connection in _connections:
        connection._lock = threading.RLock()
        if connection._session is not None:
            connection._session.reset_after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_reset_after_fork)


class _Absent:
    """Hides an inherited attribute, so that `hasattr` tells a program what it can use."""

    def __init__(self, name: str):
        self._name = name

    def __get__(self, instance, owner=None):
        raise AttributeError(f"a connection to Quire has no attribute {self._name!r}")


class _LikeSqlite3(sqlite3.Connection):
    """Passes the `isinstance` by which programs recognise SQLite."""

    def __new__(cls, *arguments, **keywords):
        # The C code of `sqlite3` crashes on a base that was never opened, and would write to one
        # that is open. It refuses a closed one.
        connection = super().__new__(cls)
        sqlite3.Connection.__init__(connection, ":memory:", check_same_thread=False)
        sqlite3.Connection.close(connection)
        return connection


for _name in vars(sqlite3.Connection):
    if _name.endswith(("Error", "Warning")):
        setattr(_LikeSqlite3, _name, getattr(sqlite3, _name))
    elif not _name.startswith("_"):
        setattr(_LikeSqlite3, _name, _Absent(_name))


class Connection(_LikeSqlite3):
    """Connection to one database of a cluster. `url` is `quire://host:port,host:port/database`.

    The arguments are those of `sqlite3.connect`, and:

    - `failover_timeout`: seconds for which a call is repeated after its first failure.
    - `foreign_keys`: enforces foreign keys. They are off by default, as in `sqlite3`.
    - `create`: creates a missing database. With false, a missing database is an error.
    - `read`: the read level, `linearizable` or `lease`. The default is that of the database.
    - `node_functions`: names, with commas between them, for which the node's function may take the
      place of the one from `create_function`.
    - `ca_file`, `cert_file`, `key_file`: PEM files for TLS. `ssl_context` replaces all three.
    - `token_file` or `token`: the user's token.

    The URL may have `node_functions` and the four files too, as in `?ca_file=ca.pem`. A keyword
    takes precedence.
    It may also name members, as in `quire://a:9001/shop?host=b:9002&host=c:9003`.
    """

    def __init__(
        self,
        url: str,
        timeout: float = 5.0,
        *,
        detect_types: int = 0,
        isolation_level: str | None = "",
        check_same_thread: bool = False,
        cached_statements: int = 128,
        uri: bool = False,
        autocommit: bool | int = LEGACY_TRANSACTION_CONTROL,
        failover_timeout: float = 30.0,
        foreign_keys: bool = False,
        create: bool = True,
        read: str | None = None,
        node_functions: str | None = None,
        ca_file: Path | None = None,
        cert_file: Path | None = None,
        key_file: Path | None = None,
        token_file: Path | None = None,
        token: str | None = None,
        ssl_context: ssl.SSLContext | None = None,
    ):
        given, database, options = parse_url(url)
        self.row_factory: Callable | None = None
        self.text_factory = str
        self._parses_names = bool(detect_types & sqlite3.PARSE_COLNAMES)
        self._parses_types = bool(detect_types & sqlite3.PARSE_DECLTYPES)
        self._isolation_level = _check_isolation_level(isolation_level)
        self._autocommit = _check_autocommit(autocommit)
        self._thread = threading.get_ident() if check_same_thread else None
        self._lock = threading.RLock()
        self._db_config = Config()
        self._db_limits = Limits()
        self._trace_callback: Callable[[str], object] | None = None
        self._make_progress: Callable[[], Progress] | None = None
        self._shared_progress: Progress | None = None
        in_url = options.pop("node_functions", "")
        self._node_functions = {name.strip().lower() for name in (node_functions or in_url).split(",")}
        settings = [
            f"PRAGMA busy_timeout = {int(timeout * 1000)}",
            f"PRAGMA foreign_keys = {'ON' if foreign_keys else 'OFF'}",
        ]
        files = dict(ca_file=ca_file, cert_file=cert_file, key_file=key_file, token_file=token_file)
        files = options | {key: path for key, path in files.items() if path is not None}
        credentials = Credentials(**files, token=token, ssl_context=ssl_context)
        cluster = Cluster(given, failover_timeout, create, credentials, read, self._parses_types)
        self._session: Session | None = self._open_session(cluster, database, settings)
        _connections.add(self)
        if self._parses_types:
            self._check_declared_types()

    def _check_declared_types(self) -> None:
        """Fails on a node that sends no types, before the program has written anything."""
        try:
            Cursor(self).execute("SELECT 1")
            self._use(Session.rollback)
        except sqlite3.Error:
            self.close()
            raise

    def _open_session(self, cluster: Cluster, database: str, settings: list[str]) -> Session:
        return Session(cluster, database, settings)

    @property
    def in_transaction(self) -> bool:
        with self._lock:
            return self._get_session().in_transaction or self._autocommit is False

    @property
    def total_changes(self) -> int:
        """Number of rows changed since the connection to the present leader began."""
        return self._use(lambda session: session.query("SELECT total_changes()"))[0][0]

    @property
    def isolation_level(self) -> str | None:
        return self._isolation_level

    @isolation_level.setter
    def isolation_level(self, level: str | None) -> None:
        with self._lock:
            self._isolation_level = _check_isolation_level(level)
            if level is None and self.in_transaction:
                self.commit()

    @property
    def autocommit(self) -> bool | int:
        return self._autocommit

    @autocommit.setter
    def autocommit(self, mode: bool | int) -> None:
        with self._lock:
            session = self._get_session()
            self._autocommit = _check_autocommit(mode)
            if mode is True and session.in_transaction:
                self._commit_traced()

    def cursor(self, factory=None) -> "Cursor":
        self._get_session()
        if isinstance(factory, type) and issubclass(factory, sqlite3.Cursor):
            factory = _adapt_cursor_class(factory)
        cursor = (factory or Cursor)(self)
        if isinstance(cursor, sqlite3.Cursor) and not isinstance(cursor, Cursor):
            raise NotSupportedError("a cursor of sqlite3 cannot reach Quire: pass its class to cursor()")
        cursor.row_factory = self.row_factory
        return cursor

    def execute(self, text: str, parameters=(), /) -> "Cursor":
        return self.cursor().execute(text, parameters)

    def executemany(self, text: str, parameters: Iterable, /) -> "Cursor":
        return self.cursor().executemany(text, parameters)

    def executescript(self, script: str, /) -> "Cursor":
        return self.cursor().executescript(script)

    def commit(self) -> None:
        self._get_session()
        if self._autocommit is not True:
            self._commit_traced()

    def rollback(self) -> None:
        self._get_session()
        if self._autocommit is not True:
            self._rollback_traced()

    def _begin_traced(self, text: str) -> None:
        trace.report(self._trace_callback, text)
        self._use(lambda session: session.begin(text))

    def _commit_traced(self) -> None:
        self._trace_end("COMMIT")
        self._use(Session.commit)

    def _rollback_traced(self) -> None:
        self._trace_end("ROLLBACK")
        self._use(Session.rollback)

    def _trace_end(self, text: str) -> None:
        if self._get_session().in_transaction:
            trace.report(self._trace_callback, text)

    def concurrently(self, work: Callable[["Connection"], T]) -> T:
        """Calls `work` in a transaction that blocks no other writer before its commit.

        An exception rolls back. After a conflict or a lost transaction, `work` is called again. From
        the third call on, other writers wait, so there is no conflict.
        """
        retry.check_function(work)
        with self._lock:
            if self.in_transaction:
                raise ProgrammingError("a transaction is open already: commit it first")
            return retry.repeat(lambda run: self._run_work(work, run))

    def _run_work(self, work: Callable[["Connection"], T], run: retry.Run) -> T:
        begin = "BEGIN IMMEDIATE" if run.takes_slot else "BEGIN CONCURRENT"
        self._begin_traced(begin)
        run.is_committed = self._watch_commit()
        try:
            with self._noting_stores(run):
                result = work(self)
            retry.check_result(result)
            self._commit_traced()
            return result
        finally:
            self._rollback_traced()

    def _take_slot(self) -> None:
        """Replaces the transaction that an ORM's pool or hook has begun by BEGIN IMMEDIATE."""
        transaction = self._use(Session.get_transaction)
        if transaction is not None:
            steps = transaction.steps
            texts = [step.statement.text.lstrip().upper() for step in steps or ()]
            # A rollback would undo any statement but a query.
            if steps is None or not all(text.startswith("SELECT") for text in texts):
                return
            if "IMMEDIATE" in transaction.begin_text.upper():
                return
            self._rollback_traced()
        self._begin_traced("BEGIN IMMEDIATE")

    def _watch_commit(self) -> Callable[[], bool]:
        """Returns a function that tells if the transaction which is open now has been committed."""
        transaction = self._use(Session.get_transaction)
        return lambda: transaction.is_committed

    @contextlib.contextmanager
    def _noting_stores(self, run: retry.Run) -> Iterator[None]:
        """Tells `run` if its function commits by itself, for example with `executescript`."""
        session = self._get_session()
        stores = session.stores
        try:
            yield
        finally:
            run.has_stored = session.stores != stores

    def close(self) -> None:
        with self._lock:
            if self._session is not None:
                # ROLLBACK frees the write slot before `close` returns.
                self._use(Session.rollback)
                self._session.close()
                self._session = None

    def __enter__(self) -> "Connection":
        self._get_session()
        return self

    def __exit__(self, error_type, error, traceback) -> None:
        with self._lock:
            try:
                if error_type is None:
                    self.commit()
            finally:
                self.rollback()

    def create_function(self, *arguments, **keywords) -> None:
        """A statement that calls the function fails, unless `node_functions` has its name."""
        functions.create_function(self, *arguments, **keywords)

    def create_aggregate(self, *arguments, **keywords) -> None:
        functions.create_aggregate(self, *arguments, **keywords)

    def create_window_function(self, *arguments, **keywords) -> None:
        functions.create_window_function(self, *arguments, **keywords)

    def create_collation(self, *arguments, **keywords) -> None:
        functions.create_collation(*arguments[:1])

    def set_authorizer(self, authorizer_callback: Callable | None) -> None:
        """Accepts None, which only clears a callback."""
        self._get_session()
        if authorizer_callback is not None:
            raise NotSupportedError("SQL runs on the node, so it cannot call Python functions")

    def set_progress_handler(self, progress_handler: Callable[[], object] | None, n: int) -> None:
        """The client calls the handler while it waits for a statement. A true result stops that."""
        self._get_session()
        is_set = operator.index(n) > 0 and progress_handler is not None
        self._make_progress = functools.partial(Progress, progress_handler, n) if is_set else None

    def set_trace_callback(self, trace_callback: Callable[[str], object] | None) -> None:
        self._get_session()
        self._trace_callback = trace_callback

    def getlimit(self, category: int, /) -> int:
        self._get_session()
        return self._db_limits.get(category)

    def setlimit(self, category: int, limit: int, /) -> int:
        self._get_session()
        return self._db_limits.set(category, limit)

    # A program that finds these methods expects their constants in `sqlite3`.
    if sys.version_info >= (3, 12):

        def getconfig(self, op: int, /) -> bool:
            self._get_session()
            return self._db_config.get(self, op)

        def setconfig(self, op: int, enable: bool = True, /) -> None:
            self._get_session()
            self._db_config.set(self, op, bool(enable))

    def enable_load_extension(self, enable: bool, /) -> None:
        """Changes nothing. Programs call this as they connect, also if they load no extension."""
        self._get_session()

    def load_extension(self, name: str, /, *, entrypoint: str | None = None) -> None:
        """Fails as `sqlite3` does for a missing extension, so a program can go on without it."""
        self._get_session()
        raise sqlite3.OperationalError(f"SQL runs on the node, which cannot load the extension {name}")

    def backup(
        self,
        target: sqlite3.Connection,
        *,
        pages: int = -1,
        progress: Callable[[int, int, int], object] | None = None,
        name: str = "main",
        sleep: float = 0.25,
    ) -> None:
        """Copies the database into a connection of `sqlite3`. It needs the role `admin`."""
        if isinstance(target, Connection):
            raise NotSupportedError("backup() cannot write to Quire: use `quire database copy`")
        copies.backup(self, target, name, pages=pages, progress=progress, sleep=sleep)

    def iterdump(self, *, filter: str | None = None) -> Iterator[str]:
        return copies.iterdump(self, filter)

    def _get_session(self) -> Session:
        if self._thread is not None and self._thread != threading.get_ident():
            raise ProgrammingError(
                "SQLite objects created in a thread can only be used in that same thread."
            )
        if self._session is None:
            raise ProgrammingError("Cannot operate on a closed database.")
        return self._session

    def _use(self, operation: Callable[[Session], object]):
        with self._lock:
            return self._get_session().guard(operation)

    @contextlib.contextmanager
    def _sharing_progress(self) -> Iterator[None]:
        """Counts the time of several statements together. Each may be too short for the handler."""
        outer = self._shared_progress
        self._shared_progress = self._make_progress() if self._make_progress else None
        try:
            yield
        finally:
            self._shared_progress = outer

    def _watches_each_statement(self) -> bool:
        """True if a callback, `setlimit` or `setconfig` must meet each statement before it runs."""
        has_callback = self._trace_callback is not None or self._make_progress is not None
        return has_callback or self._db_limits.is_lowered or self._db_config.refuses_quoted_strings

    def _parse_checked(self, text: str) -> Statement:
        """Parses a statement of the program. Refuses what `setlimit` or `setconfig` has forbidden."""
        self._db_limits.check_length(text)
        statement = sql.parse(text)
        self._db_limits.check(self, statement)
        self._db_config.check(self, statement)
        return statement

    def _run(
        self, statement: Statement, values: Sequence, may_begin: bool = True
    ) -> tuple[wire.Answer, LastRowid]:
        request = wire.encode_statement(statement.text, values, statement.has_rows)
        traced = "" if self._trace_callback is None else trace.expand(statement, values)
        return self._send(statement, request, may_begin, traced)

    def _send(
        self, statement: Statement, request: bytes, may_begin: bool = True, traced: str = ""
    ) -> tuple[wire.Answer, LastRowid]:
        def run(session: Session) -> tuple[wire.Answer, LastRowid]:
            has_begun = self._begin_implicitly(session, statement.is_dml and may_begin)
            trace.report(self._trace_callback, traced)
            # After a stopped setting or savepoint, the client would not know the session's state.
            if self._make_progress and statement.kind in (Kind.READ, Kind.WRITE, Kind.MAINTENANCE):
                session.progress = self._shared_progress or self._make_progress()
            try:
                return session.run(statement, request)
            except sqlite3.OperationalError as error:
                # `sqlite3` begins no transaction for a statement that does not compile.
                if has_begun and error.sqlite_errorcode == sqlite3.SQLITE_ERROR:
                    trace.report(self._trace_callback, "ROLLBACK")
                    session.undo_begin()
                raise
            finally:
                session.progress = None

        return self._use(run)

    def _begin_implicitly(self, session: Session, is_dml: bool) -> bool:
        """Begins a transaction if `sqlite3` would. Returns true if it has begun one."""
        if session.in_transaction or self._autocommit is True:
            return False
        if is_dml:
            session.check_may_write()
        if self._autocommit is False:
            session.begin_later()
        elif not is_dml or self._isolation_level is None:
            return False
        elif self._isolation_level in ("", "DEFERRED"):
            session.begin_later()
        else:
            session.begin_implicitly(f"BEGIN {self._isolation_level}")
        trace.report(self._trace_callback, "BEGIN" if self._autocommit is False else f"BEGIN {self._isolation_level}")
        return True


class Cursor:
    """Cursor of a `Connection`. `execute` reads all rows of the result into memory."""

    def __init__(self, connection: Connection):
        self.connection = connection
        self.arraysize = 1
        self.row_factory = None
        self.description = None
        self.rowcount = -1
        self._last_rowid: LastRowid | None = None
        self._rows = collections.deque()
        self._converters = []
        # Set if the result has a converter, or a text that is not UTF-8.
        self._must_convert = False
        self._view: _CursorView | None = None
        self._is_closed = False

    @property
    def lastrowid(self) -> int | None:
        if self._last_rowid is None:
            return None
        return self._last_rowid.read()

    def execute(self, text: str, parameters=(), /) -> "Cursor":
        statement = self._start(text)
        values = sql.bind(statement, parameters, sql.find_plain_types())
        answer, last_rowid = self.connection._run(statement, values)
        if statement.text:
            self._last_rowid = last_rowid
        if statement.is_dml:
            self.rowcount = answer.changes
        self._set_columns(answer.columns)
        self._must_convert = answer.has_invalid_text or self._converters.count(None) < len(self._converters)
        self._rows = collections.deque(answer.rows)
        return self

    def executemany(self, text: str, parameters: Iterable, /) -> "Cursor":
        statement = self._start(text)
        if statement.kind is not Kind.WRITE:
            raise ProgrammingError("executemany() can only execute DML statements.")
        with self.connection._lock, in_parts(self.connection._get_session()), self.connection._sharing_progress():
            changes = batches.execute_many(self.connection, statement, parameters)
        if statement.is_dml:
            self.rowcount = changes
        return self

    def executescript(self, script: str, /) -> "Cursor":
        self._check_open()
        # As in `sqlite3`, nothing runs if a part of the script cannot be encoded.
        str.encode(script)
        self.connection._db_limits.check_length(script)
        with self.connection._lock, in_parts(self.connection._get_session()):
            is_legacy = self.connection.autocommit == LEGACY_TRANSACTION_CONTROL
            if is_legacy and self.connection.in_transaction:
                self.connection.commit()
            scripts.execute(self.connection, script)
        return self

    def fetchone(self):
        return next(self, None)

    def fetchmany(self, size: int | None = None) -> list:
        size = self.arraysize if size is None else size
        return self._fetch(size if size >= 0 else None)

    def fetchall(self) -> list:
        return self._fetch(None)

    def _fetch(self, limit: int | None) -> list:
        """Hands the rows over at once, unless the program's own code must see each of them."""
        if self._converts() or self.row_factory not in (None, sqlite3.Row):
            return list(itertools.islice(self, limit))

        self._check_open()
        if limit is None:
            fetched = list(self._rows)
            self._rows.clear()
        else:
            fetched = [self._rows.popleft() for _ in range(min(operator.index(limit), len(self._rows)))]
        if self.row_factory is None or not fetched:
            return fetched
        return list(map(sqlite3.Row, itertools.repeat(_make_standard_cursor(self.description)), fetched))

    def _converts(self) -> bool:
        return self._must_convert or self.connection.text_factory is not str

    def __iter__(self) -> "Cursor":
        return self

    def __next__(self):
        self._check_open()
        if not self._rows:
            raise StopIteration
        row = self._rows.popleft()
        if self._converts():
            row = tuple(map(self._convert, row, self._converters))
        if self.row_factory is None:
            return row
        if isinstance(self.row_factory, type) and issubclass(self.row_factory, sqlite3.Row):
            return self.row_factory(_make_standard_cursor(self.description), row)
        return self.row_factory(self._as_standard(), row)

    def _as_standard(self) -> sqlite3.Cursor:
        """Returns this cursor in a form that a row factory can pass to `sqlite3.Row`."""
        if isinstance(self, sqlite3.Cursor):
            return self
        view = self._view or _CursorView(self)
        # After the last row, the cycle would only keep a dropped connection open.
        self._view = view if self._rows else None
        return view

    def close(self) -> None:
        self._is_closed = True
        self._rows.clear()
        self._view = None

    def setinputsizes(self, sizes, /) -> None:
        pass

    def setoutputsize(self, size, column=None, /) -> None:
        pass

    def _check_open(self) -> None:
        if self._is_closed:
            raise ProgrammingError("Cannot operate on a closed cursor.")
        self.connection._get_session()

    def _start(self, text: str) -> Statement:
        """Clears the previous result, and parses the next statement."""
        self._check_open()
        if not isinstance(text, str):
            raise TypeError(f"the statement must be str, not {type(text).__name__}")
        self.description, self.rowcount = None, -1
        self._rows.clear()
        self._view = None
        return self.connection._parse_checked(text)

    def _set_columns(self, names: tuple[str, ...]) -> None:
        self._converters = [None] * len(names)
        if self.connection._parses_types:
            parts = [name.rpartition(wire.TYPE_SEPARATOR) for name in names]
            if not all(separator for _, separator, _ in parts):
                raise NotSupportedError("PARSE_DECLTYPES needs nodes of Quire 0.17 or later")
            # Only the first word counts, as in "decimal(10, 2)".
            types = [declared.replace("(", " ").partition(" ")[0] for _, _, declared in parts]
            self._converters = [sqlite3.converters.get(name.upper()) for name in types]
            names = [name for name, _, _ in parts]
        if self.connection._parses_names and "[" in "".join(names):
            # A column is named "name [type]".
            parts = [name.partition("[") for name in names]
            types = [rest.partition("]")[0].upper() for _, _, rest in parts]
            self._converters = list(map(sqlite3.converters.get, types, self._converters))
            names = [name.removesuffix(" ") if bracket else name for name, bracket, _ in parts]
        self.description = tuple([(name, None, None, None, None, None, None) for name in names]) or None

    def _convert(self, value, converter):
        if converter is not None and value is not None:
            data = value if isinstance(value, bytes) else rows.restore_bytes(str(value))
            return converter(data) if data else None
        if type(value) is not str:
            return value
        if self.connection.text_factory is not str:
            return self.connection.text_factory(rows.restore_bytes(value))
        try:
            return rows.restore_bytes(value).decode()
        except UnicodeDecodeError as error:
            raise sqlite3.OperationalError(f"Could not decode to UTF-8: {error}") from None


class _AdaptedCursor(Cursor, sqlite3.Cursor):
    """Stands between a program's class and `sqlite3.Cursor`, so that `super()` finds our methods."""

    # Hides the fields of `sqlite3.Cursor`, which are read-only or reset by its `__init__`.
    connection = description = rowcount = arraysize = row_factory = None

    def __new__(cls, connection: Connection):
        # The program's `__init__` may not call ours.
        cursor = super().__new__(cls)
        sqlite3.Cursor.__init__(cursor, connection)
        Cursor.__init__(cursor, connection)
        return cursor

    def _set_columns(self, names: tuple[str, ...]) -> None:
        super()._set_columns(names)
        if self.description is not None:
            _set_standard_columns(self, self.description)


class _CursorView(sqlite3.Cursor):
    """A cursor of `sqlite3` with the columns of one result. All its attributes are those of ours."""

    def __init__(self, cursor: Cursor):
        object.__setattr__(self, "_cursor", cursor)
        _set_standard_columns(self, cursor.description)

    def __getattribute__(self, name: str):
        return getattr(object.__getattribute__(self, "_cursor"), name)

    def __setattr__(self, name: str, value) -> None:
        setattr(object.__getattribute__(self, "_cursor"), name, value)


@functools.lru_cache(maxsize=128)
def _adapt_cursor_class(factory: type) -> type:
    if issubclass(factory, Cursor):
        return factory
    if factory is sqlite3.Cursor:
        return _AdaptedCursor
    return type(factory.__name__, (factory, _AdaptedCursor), {})


@functools.lru_cache(maxsize=128)
def _make_standard_cursor(description: tuple) -> sqlite3.Cursor:
    """Returns a cursor of `sqlite3` with these columns. `sqlite3.Row` accepts no other cursor."""
    cursor = sqlite3.Cursor.__new__(sqlite3.Cursor)
    _set_standard_columns(cursor, description)
    return cursor


def _set_standard_columns(cursor: sqlite3.Cursor, description: tuple) -> None:
    """Puts the names where `sqlite3.Row` reads them. Only a local query can do that."""
    names = (column[0].replace('"', '""') for column in description)
    columns = ", ".join(f'0 AS "{name}"' for name in names)
    with contextlib.closing(sqlite3.connect(":memory:", check_same_thread=False)) as memory:
        sqlite3.Cursor.__init__(cursor, memory)
        sqlite3.Cursor.execute(cursor, f"SELECT {columns} LIMIT 0")


def _check_isolation_level(level: str | None) -> str | None:
    if level is None:
        return None
    if not isinstance(level, str):
        raise TypeError("isolation_level must be str or None")
    if level.upper() not in ("", "DEFERRED", "IMMEDIATE", "EXCLUSIVE", "CONCURRENT"):
        raise ValueError(
            "isolation_level string must be '', 'DEFERRED', 'IMMEDIATE', or 'EXCLUSIVE'"
        )
    return level.upper()


def _check_autocommit(mode: bool | int) -> bool | int:
    if not isinstance(mode, bool) and mode != LEGACY_TRANSACTION_CONTROL:
        raise ValueError("autocommit must be True, False, or sqlite3.LEGACY_TRANSACTION_CONTROL")
    return mode
