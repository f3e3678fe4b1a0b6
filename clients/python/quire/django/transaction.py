"""The decorator `retrying`: Django's `atomic`, repeated after a conflict.

Invariant: only the outermost transaction is repeated. A savepoint cannot get a newer snapshot.
"""

import contextlib
import functools
import weakref
from collections.abc import Callable, Iterator
from typing import Any, ParamSpec, TypeVar, overload

from django.db import models, transaction  # type: ignore[import-untyped]

from .. import retry
from .instances import Instances

P = ParamSpec("P")
T = TypeVar("T")

# Django's connections whose open transaction `retrying` has begun. Each thread has its own.
_repeating: weakref.WeakKeyDictionary[Any, Instances] = weakref.WeakKeyDictionary()


def _note_insert(instance: Any, using: str, **_: Any) -> None:
    instances = _repeating.get(transaction.get_connection(using))
    if instances is not None and instance._state.adding:
        instances.remember(instance)


models.signals.pre_save.connect(_note_insert)


@overload
def retrying(function: Callable[P, T], /) -> Callable[P, T]: ...


@overload
def retrying(*, using: str | None = None) -> Callable[[Callable[P, T]], Callable[P, T]]: ...


def retrying(function: Callable[..., Any] | None = None, /, *, using: str | None = None) -> Any:
    """Runs the function in `atomic(using)`, and again after a conflict or a lost transaction.

    The function runs at most 11 times, and from the third run on other writers wait. It never runs
    again after a commit, or after `OutcomeUnknown`. Only the run that commits calls its `on_commit`
    hooks. Within another `retrying` function it is a savepoint, and the outer function repeats.

    Before a repeat, the instances among the arguments are set back, and those that the failed run
    has saved are new again.
    """
    if function is None:
        return functools.partial(retrying, using=using)
    if not callable(function):
        raise TypeError(f"retrying takes the database as a keyword: retrying(using={function!r})")
    retry.check_function(function)

    @functools.wraps(function)
    def wrapper(*arguments: Any, **keywords: Any) -> Any:
        connection = transaction.get_connection(using)
        work = functools.partial(function, *arguments, **keywords)
        if connection in _repeating:
            with transaction.atomic(using):
                return work()

        instances = Instances()
        if _is_in_test_case(connection):
            with transaction.atomic(using), _as_outermost(connection, instances):
                return work()

        if connection.in_atomic_block or not connection.get_autocommit():
            raise transaction.TransactionManagementError(
                "retrying cannot repeat a part of an open transaction: use it in place of the "
                "outermost atomic(). With ATOMIC_REQUESTS, also mark the view with "
                "non_atomic_requests"
            )
        retry.check_outermost()

        def run_afresh(run: retry.Run) -> Any:
            instances.set_back()
            for argument in (*arguments, *keywords.values()):
                # A lazy object, such as `request.user`, passes for a model in `isinstance`.
                if issubclass(type(argument), models.Model):
                    instances.remember(argument)
            return _run_once(connection, work, run, instances)

        return retry.repeat(run_afresh)

    return wrapper


def _is_in_test_case(connection: Any) -> bool:
    """Django's `TestCase` runs each test in a transaction, which it never commits."""
    return bool(connection.atomic_blocks and connection.atomic_blocks[-1]._from_testcase)


def _run_once(connection: Any, work: Callable[[], T], run: retry.Run, instances: Instances) -> T:
    def note_commit() -> None:
        run.is_committed = lambda: True

    def note_conflict(execute: Callable[..., Any], *arguments: Any) -> Any:
        try:
            return execute(*arguments)
        except Exception as error:
            retry.note_error(error)
            raise

    with contextlib.ExitStack() as stack:
        with _taking_slot(connection) if run.takes_slot else contextlib.nullcontext():
            stack.enter_context(transaction.atomic(connection.alias))
        # This hook is the first one, so it runs even if a hook of the application fails.
        connection.on_commit(note_commit)

        # The stack undoes these before it commits. So a hook can begin a transaction of its own.
        stack.enter_context(connection.execute_wrapper(note_conflict))
        stack.enter_context(_as_outermost(connection, instances))

        result = work()
        # The function has caught the conflict. `atomic` would roll back, and report no error.
        if run.conflict is not None and connection.needs_rollback:
            raise run.conflict
    return result


@contextlib.contextmanager
def _as_outermost(connection: Any, instances: Instances) -> Iterator[None]:
    _repeating[connection] = instances
    try:
        yield
    finally:
        del _repeating[connection]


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
