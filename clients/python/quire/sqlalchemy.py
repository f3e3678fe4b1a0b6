"""The decorator `retrying`: a transaction of SQLAlchemy, repeated after a conflict.

Invariant: only the outermost transaction is repeated. A savepoint cannot get a newer snapshot.
"""

import functools
import inspect
import sys
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

from sqlalchemy import Connection, Engine, ExceptionContext, Table, event, exc
from sqlalchemy.orm import Session, sessionmaker

from . import repeatable, retry
from .connection import Connection as DriverConnection

if TYPE_CHECKING:
    from .async_retrying import AsyncSource

P = ParamSpec("P")
T = TypeVar("T")

_Source = Engine | sessionmaker[Any]


class _OpenTransactions(threading.local):
    """Session or connection of each transaction that `retrying` has open in this thread."""

    def __init__(self) -> None:
        self.by_source: dict[_Source, Session | Connection] = {}


_open = _OpenTransactions()

_ORM = repeatable.Orm(
    stateless=(Engine, sessionmaker, Table), is_model=lambda kind: hasattr(kind, "__mapper__")
)


def retrying(source: "_Source | AsyncSource") -> Callable[[Callable[Concatenate[Any, P], T]], Callable[P, T]]:
    """Runs the function in `source.begin()`, and again after a conflict or a lost transaction.

    The function gets a new session of the `sessionmaker`, or a connection of the engine, as its
    first argument. It runs at most 11 times, and from the third run on other writers wait. It never
    runs again after a commit, or after `OutcomeUnknown`. Within another `retrying` function of the
    same source it is a savepoint, and the outer function repeats.

    If an argument can change, such as a mapped object, a list or a file, the function runs only
    once. Other writers then wait from its start, so it meets no conflict.

    With an `AsyncEngine` or an `async_sessionmaker`, it decorates an `async def` in the same way.
    """
    # SQLAlchemy's asyncio needs the package greenlet, which other programs may lack.
    if "sqlalchemy.ext.asyncio" in sys.modules:
        from . import async_retrying

        if isinstance(source, async_retrying.SOURCES):
            return functools.partial(async_retrying.decorate, source)

    if not isinstance(source, (Engine, sessionmaker)):
        raise TypeError(
            "retrying needs a new transaction for each run: write @retrying(engine), or "
            f"@retrying(Session) with a sessionmaker, and not with a {type(source).__name__}"
        )

    def decorate(function: Callable[Concatenate[Any, P], T]) -> Callable[P, T]:
        retry.check_function(function)
        retry.check_function(inspect.unwrap(function))

        @functools.wraps(function)
        def wrapper(*arguments: P.args, **keywords: P.kwargs) -> T:
            def work(handle: Session | Connection) -> T:
                return function(handle, *arguments, **keywords)

            outer = _open.by_source.get(source)
            if outer is not None:
                with outer.begin_nested():
                    return work(outer)

            run_once = functools.partial(_run_once, source, work)
            call = functools.partial(function, *arguments, **keywords)
            is_repeatable = repeatable.is_repeatable(call, _ORM)
            return retry.repeat(run_once, is_repeatable=is_repeatable)

        return wrapper

    return decorate


def _run_once(source: _Source, work: Callable[[Session | Connection], T], run: retry.Run) -> T:
    handle = _open_handle(source)
    with handle, handle.begin():
        driver = _start_run(handle, run)
        _open.by_source[source] = handle
        try:
            with driver._noting_stores(run):
                result = run.call(lambda: work(handle))
        finally:
            del _open.by_source[source]

        _raise_caught_conflict(handle, run)
        return result


def _start_run(handle: Session | Connection, run: retry.Run) -> DriverConnection:
    """Begins the transaction, and lets `run` know of its commit and its conflicts."""
    connection = handle if isinstance(handle, Connection) else handle.connection()
    driver = _begin(connection, run)
    run.is_committed = driver._watch_commit()

    if not event.contains(connection.engine, "handle_error", _record_error):
        event.listen(connection.engine, "handle_error", _record_error)
    return driver


def _raise_caught_conflict(handle: Session | Connection, run: retry.Run) -> None:
    """If the function has caught the conflict of a flush, the block would end without an error."""
    if run.conflict is not None and isinstance(handle, Session) and not handle.is_active:
        raise run.conflict


def _record_error(context: ExceptionContext) -> None:
    retry.record_error(context.original_exception)


def _open_handle(source: _Source) -> Session | Connection:
    if isinstance(source, Engine):
        return source.connect()

    _check_bind(source.kw, Engine)
    session: Session = source()
    return session


def _check_bind(options: dict[str, Any], engine_type: type) -> None:
    # A connection can have an outer transaction. Of several engines, one can commit alone.
    if not isinstance(options.get("bind"), engine_type) or options.get("binds"):
        raise exc.InvalidRequestError(
            "retrying needs a transaction of its own: bind the sessionmaker to one engine, and not "
            "to a connection"
        )


def _begin(connection: Connection, run: retry.Run) -> DriverConnection:
    """Begins the transaction. Returns the connection of the driver."""
    driver = connection.connection.dbapi_connection
    if not isinstance(driver, DriverConnection) or driver.autocommit is True:
        raise exc.InvalidRequestError(
            "retrying needs an engine of sqlite+quire://, without autocommit=True in connect_args"
        )

    if run.takes_slot and driver.in_transaction:
        driver._take_slot()
    elif driver.autocommit is False:
        # In this mode the driver begins a transaction before any statement.
        connection.exec_driver_sql("SELECT 1")
    elif not driver.in_transaction:
        # Like `sqlite3`, the driver would begin only at the first write, and leave the reads out.
        level = "IMMEDIATE" if run.takes_slot else driver.isolation_level or ""
        connection.exec_driver_sql(f"BEGIN {level}")
    return driver
