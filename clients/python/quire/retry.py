"""Repeats a transaction after a conflict, for `concurrently` and the decorators `retrying`.

Invariant: a transaction runs again only if nothing of its last run is kept, or can still be kept.
"""

import contextvars
import inspect
import random
import sqlite3
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from typing import TypeVar

from .errors import OutcomeUnknown, TransactionRolledBack

T = TypeVar("T")

RUNS_MAX = 11
# Runs before the transaction takes the write slot at its BEGIN.
_CONCURRENT_RUNS_MAX = 2
_PAUSE_SECONDS_MIN = 0.002
_PAUSE_SECONDS_MAX = 0.2
# The node adds this to the error of a constraint that only another transaction's commit has broken.
_CONFLICT_REMARK = "the transaction was rolled back because another transaction"
_RUNS_LATER = (
    "the body of a coroutine or a generator would run outside of the transaction: put the "
    "transaction into a plain function"
)
# The application may have seeded the shared generator, so retries must not draw from it.
_JITTER = random.SystemRandom()


@dataclass
class Run:
    """One run of a transaction."""

    # If set, the run must begin with BEGIN IMMEDIATE. Then it cannot conflict.
    takes_slot: bool
    # The run sets this. An error after the commit, such as a hook's, must not repeat the work.
    is_committed: Callable[[], bool] = lambda: False
    # The run sets this if its function has committed a part of its work.
    has_stored: bool = False
    # The run sets this if a statement met a conflict. The application may hide that error.
    conflict: BaseException | None = None
    # Set by `call`. Before that, the run has changed nothing in the program.
    has_called: bool = False

    def call(self, work: Callable[[], T]) -> T:
        """Calls the function of a decorator."""
        self.has_called = True
        result = work()
        check_result(result)
        if inspect.isawaitable(result) or inspect.isgenerator(result):
            raise TypeError(_RUNS_LATER)
        return result

    def may_repeat_after(self, error: BaseException) -> bool:
        if self.is_committed() or any(isinstance(it, OutcomeUnknown) for it in _causes(error)):
            return False
        return self.conflict is not None or is_conflict(error)


class _Current(threading.local):
    """The innermost run of this thread."""

    run: Run | None = None


_current = _Current()
# The innermost run of a coroutine. The tasks that the coroutine starts see it too.
_current_async: contextvars.ContextVar[Run | None] = contextvars.ContextVar("quire_run", default=None)


def _get_current() -> Run | None:
    return _current.run or _current_async.get()


def record_error(error: BaseException) -> None:
    """Lets the current run know of a conflict, which the application may catch."""
    run = _get_current()
    if run is not None and is_conflict(error):
        run.conflict = error


def _check_outer(outer: Run | None) -> None:
    """Refuses a transaction that would commit again at each repeat of an outer one."""
    if outer is not None and not outer.is_committed():
        raise RuntimeError(
            "a transaction cannot begin within a repeated one of another database or source, "
            "or of another task, because it would commit at each run: call it after the outer one has committed"
        )


def repeat(transaction: Callable[[Run], T], *, is_repeatable: bool = True) -> T:
    """Calls `transaction` until it meets no conflict, at most `RUNS_MAX` times.

    `transaction` must roll back before it raises an error. If its function is not repeatable, it
    takes the slot at once, and only a BEGIN that has failed is tried again.
    """
    _check_outer(_get_current())
    outer = _current.run
    series = _Series(is_repeatable)
    while True:
        run = _current.run = series.begin_run()
        try:
            return transaction(run)
        except Exception as error:
            if not series.goes_on_after(run, error):
                raise
        finally:
            _current.run = outer
        time.sleep(series.choose_pause())


async def repeat_async(transaction: Callable[[Run], Awaitable[T]], *, is_repeatable: bool) -> T:
    """Like `repeat`, for the coroutine of a decorator. A cancelled run is never repeated."""
    # Programs without an event loop should not pay for this import.
    import asyncio

    _check_outer(_get_current())
    series = _Series(is_repeatable)
    while True:
        run = series.begin_run()
        outer = _current_async.set(run)
        try:
            return await transaction(run)
        except Exception as error:
            if not series.goes_on_after(run, error):
                raise
        finally:
            _current_async.reset(outer)
        await asyncio.sleep(series.choose_pause())


@dataclass
class _Series:
    """The runs of one transaction."""

    is_repeatable: bool
    runs: int = 0

    def begin_run(self) -> Run:
        takes_slot = self.runs >= _CONCURRENT_RUNS_MAX or not self.is_repeatable
        self.runs += 1
        return Run(takes_slot)

    def goes_on_after(self, run: Run, error: Exception) -> bool:
        """Returns true if another run follows. Otherwise it may add the reason to the error."""
        if run.has_stored:
            error.add_note("The function has committed a part of its work: do not repeat it.")
            return False
        if self.runs == RUNS_MAX or not run.may_repeat_after(error):
            return False
        if run.has_called and not self.is_repeatable:
            error.add_note("The function was not repeated, because it can change its arguments.")
            return False
        return True

    def choose_pause(self) -> float:
        seconds = min(_PAUSE_SECONDS_MIN * 2 ** (self.runs - 1), _PAUSE_SECONDS_MAX)
        return _JITTER.uniform(seconds / 2, seconds)


def is_conflict(error: BaseException) -> bool:
    """Returns true if another writer or a lost leader has caused the error, also a wrapped one."""
    for cause in _causes(error):
        if isinstance(cause, TransactionRolledBack):
            return True
        if isinstance(cause, sqlite3.IntegrityError):
            return _CONFLICT_REMARK in str(cause)
        if isinstance(cause, sqlite3.Error):
            return getattr(cause, "sqlite_errorcode", 0) & 0xFF == sqlite3.SQLITE_BUSY
    return False


def check_function(function: Callable[..., object]) -> None:
    """Refuses a function whose body would run only after the transaction has ended."""
    is_lazy = (
        inspect.iscoroutinefunction(function)
        or inspect.isgeneratorfunction(function)
        or inspect.isasyncgenfunction(function)
    )
    if is_lazy:
        raise TypeError(_RUNS_LATER)


def check_result(result: object) -> None:
    """Refuses the call of such a function, which a plain wrapper hides from `check_function`."""
    # A generator expression may merely go over rows that were read in the transaction.
    is_generator = inspect.isgenerator(result) and result.gi_code.co_name != "<genexpr>"
    if is_generator or inspect.iscoroutine(result) or inspect.isasyncgen(result):
        raise TypeError(_RUNS_LATER)


def _causes(error: BaseException) -> Iterator[BaseException]:
    """Yields the error, and those that it wraps. Django and SQLAlchemy wrap the driver's errors."""
    seen: set[int] = set()
    cause: BaseException | None = error
    while cause is not None and id(cause) not in seen:
        seen.add(id(cause))
        yield cause
        cause = cause.__cause__
