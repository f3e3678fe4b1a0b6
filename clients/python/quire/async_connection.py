"""The connection of SQLAlchemy's asyncio. Its session runs on a thread of its own.

SQLAlchemy calls a driver from a greenlet, in which a plain function can await. So this is the usual
`Connection`, except that it awaits each use of its session.

Invariant: a cancelled call closes the connection. So no pool gets back a transaction, or a call
that still runs.
"""

import asyncio
import contextlib
import os
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from sqlalchemy.exc import MissingGreenlet
from sqlalchemy.util import await_only

from .async_driver import DriverConnection, is_in_greenlet
from .connection import Connection, Cursor
from .link import Cluster
from .session import Session


class AwaitingCursor(Cursor):
    def _check_open(self) -> None:
        # Programs read an awaited result later, when the pool may have closed its connection.
        if self._is_closed:
            super()._check_open()

    async def _async_soft_close(self) -> None:
        """SQLAlchemy calls this to free what needs the event loop. Our rows are in memory."""


class AwaitingConnection(Connection):
    await_ = staticmethod(await_only)

    @property
    def driver_connection(self) -> DriverConnection:
        return DriverConnection(self)

    def run_async(self, function: Callable[[DriverConnection], Awaitable[Any]]) -> Any:
        """Lets a plain function, such as the handler of an event, await the driver."""
        return await_only(function(self.driver_connection))

    @property
    def total_changes(self) -> int:
        if is_in_greenlet():
            return super().total_changes
        # Nothing can await a property, so the event loop waits for this one query.
        guard = self._get_session().guard
        asking = self._worker.submit(guard, lambda session: session.query("SELECT total_changes()"))
        return int(asking.result()[0][0])

    def _open_session(self, cluster: Cluster, database: str, settings: list[str]) -> Session:
        self._cluster = cluster
        self._session = None
        self._start_worker()
        try:
            session: Session = await_only(self._call(lambda: Session(cluster, database, settings)))
        except BaseException:
            self.terminate()
            raise
        return session

    def _start_worker(self) -> None:
        # In a shared pool, writers that wait could take all threads from the one that must commit.
        self._worker = ThreadPoolExecutor(1, thread_name_prefix="quire")
        self._process = os.getpid()

    def cursor(self, factory: Any = None) -> Cursor:  # type: ignore[override]
        return super().cursor(factory or AwaitingCursor)

    def close(self) -> None:
        try:
            with contextlib.suppress(MissingGreenlet):
                super().close()
        finally:
            self.terminate()

    def terminate(self) -> None:
        """Closes the connection without a wait. The node then rolls its transaction back."""
        session = self._session
        self._session = None
        self._cluster.is_cancelled = True
        if session is not None:
            # An executor takes no work while Python exits. The socket then ends with the process.
            with contextlib.suppress(RuntimeError):
                self._worker.submit(session.close)
        self._worker.shutdown(wait=False)

    def _use(self, operation: Callable[[Session], object]) -> Any:
        # The one thread takes the place of the connection's lock.
        session = self._get_session()
        return await_only(self._call(lambda: session.guard(operation), is_commit=operation is Session.commit))

    async def _call(self, work: Callable[[], Any], *, is_commit: bool = False) -> Any:
        # A fork does not copy threads.
        if self._process != os.getpid():
            self._start_worker()

        running = self._worker.submit(work)
        try:
            return await asyncio.wrap_future(running)
        except asyncio.CancelledError as cancellation:
            try:
                if is_commit:
                    cancellation.add_note(await _finish_commit(running))
            finally:
                running.add_done_callback(_close_unclaimed_session)
                self.terminate()
            raise


async def _finish_commit(commit: Future[Any]) -> str:
    """Waits for a COMMIT that has begun, so that the program can look for its rows afterwards."""
    if commit.cancel():
        return "The transaction was rolled back."
    [outcome] = await asyncio.gather(asyncio.wrap_future(commit), return_exceptions=True)
    if isinstance(outcome, BaseException):
        return f"The commit has ended with {outcome!r}."
    return "The transaction was committed."


def _close_unclaimed_session(call: Future[Any]) -> None:
    """A connect can succeed just as it is cancelled."""
    if not call.cancelled() and call.exception() is None and isinstance(call.result(), Session):
        call.result().close()
