"""The decorator `retrying`: Django's `atomic`, repeated after a conflict.

Invariant: only the outermost transaction is repeated. A savepoint cannot get a newer snapshot.
"""

import contextlib
import functools
import inspect
import weakref
from collections.abc import Callable, Iterator
from typing import Any, ParamSpec, TypeVar, overload

from django.db import models, transaction  # type: ignore[import-untyped]
from django.utils.connection import ConnectionProxy  # type: ignore[import-untyped]

from .. import repeatable, retry
from ..connection import Connection

P = ParamSpec("P")
T = TypeVar("T")

_ORM = repeatable.Orm(
    is_model=lambda kind: issubclass(kind, (models.Model, models.QuerySet)),
    stateless=(ConnectionProxy,),
)

# Django's connections whose open transaction `retrying` has begun. Each thread has its own.
_repeating: weakref.WeakSet[Any] = weakref.WeakSet()


@overload
def retrying(function: Callable[P, T], /) -> Callable[P, T]: ...


@overload
def retrying(*, using: str | None = None) -> Callable[[Callable[P, T]], Callable[P, T]]: ...


def retrying(function: Callable[..., Any] | None = None, /, *, using: str | None = None) -> Any:
    """Runs the function in `atomic(using)`, and again after a conflict or a lost transaction.

    The function runs at most 11 times, and from the third run on other writers wait. It never runs
    again after a commit, or after `OutcomeUnknown`. Only the run that commits calls its `on_commit`
    hooks. Within another `retrying` function it is a savepoint, and the outer function repeats.

    If an argument can change, such as an instance, a list or a request, the function runs only once.
    Other writers then wait from its start, so it meets no conflict.
    """
    if function is None:
        return functools.partial(retrying, using=using)
    if not callable(function):
        raise TypeError(f"retrying takes the database as a keyword: retrying(using={function!r})")
    retry.check_function(function)
    retry.check_function(inspect.unwrap(function))

    @functools.wraps(function)
    def wrapper(*arguments: Any, **keywords: Any) -> Any:
        connection = transaction.get_connection(using)
        work = functools.partial(function, *arguments, **keywords)
        if connection in _repeating:
            with transaction.atomic(using):
                return work()

        if _is_in_test_case(connection):
            with transaction.atomic(using), _as_outermost(connection):
                return work()

        if connection.in_atomic_block or not connection.get_autocommit():
            raise transaction.TransactionManagementError(
                "retrying cannot repeat a part of an open transaction: use it in place of the "
                "outermost atomic(). With ATOMIC_REQUESTS, also mark the view with "
                "non_atomic_requests"
            )

        run_once = functools.partial(_run_once, connection, work)
        is_repeatable = repeatable.is_repeatable(work, _ORM)
        return retry.repeat(run_once, is_repeatable=is_repeatable)

    return wrapper


def _is_in_test_case(connection: Any) -> bool:
    """Django's `TestCase` runs each test in a transaction, which it never commits."""
    return bool(connection.atomic_blocks and connection.atomic_blocks[-1]._from_testcase)


def _run_once(connection: Any, work: Callable[[], T], run: retry.Run) -> T:
    def record_commit() -> None:
        run.is_committed = lambda: True

    def record_conflict(execute: Callable[..., Any], *arguments: Any) -> Any:
        try:
            return execute(*arguments)
        except Exception as error:
            retry.record_error(error)
            raise

    with contextlib.ExitStack() as stack:
        with _taking_slot(connection) if run.takes_slot else contextlib.nullcontext():
            stack.enter_context(transaction.atomic(connection.alias))
        # This hook is the first one, so it runs even if a hook of the application fails.
        connection.on_commit(record_commit)

        # The stack undoes these before it commits. So a hook can begin a transaction of its own.
        stack.enter_context(connection.execute_wrapper(record_conflict))
        stack.enter_context(_as_outermost(connection))
        # A test may use Django's own backend for SQLite.
        if isinstance(connection.connection, Connection):
            stack.enter_context(connection.connection._noting_stores(run))

        result = run.call(work)
        # The function has caught the conflict. `atomic` would roll back, and report no error.
        if run.conflict is not None and connection.needs_rollback:
            raise run.conflict
    return result


@contextlib.contextmanager
def _as_outermost(connection: Any) -> Iterator[None]:
    _repeating.add(connection)
    try:
        yield
    finally:
        _repeating.discard(connection)


@contextlib.contextmanager
def _taking_slot(connection: Any) -> Iterator[None]:
    """Makes `atomic` send BEGIN IMMEDIATE."""
    # Connecting sets the mode from the settings.
    connection.ensure_connection()
    mode = getattr(connection, "transaction_mode", None)
    connection.transaction_mode = "IMMEDIATE"
    try:
        yield
    finally:
        connection.transaction_mode = mode
