"""SQLAlchemy's `driver_connection` under asyncio. As with aiosqlite, a program awaits its methods.

Invariant: each call runs the usual `Connection` in a greenlet, so its rules for cancelling hold.
"""

import inspect
from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from typing import Any, Self

from sqlalchemy.exc import MissingGreenlet
from sqlalchemy.util import await_only, greenlet_spawn

from .connection import Cursor


def is_in_greenlet() -> bool:
    """True where SQLAlchemy lets a plain function wait, as in `run_sync` and in its events."""

    async def nothing() -> None:
        pass

    probe = nothing()
    try:
        await_only(probe)
    except MissingGreenlet:
        probe.close()
        return False
    return True


class _Call(Coroutine[Any, Any, Any]):
    """A coroutine that also works in `async with`, which closes its cursor."""

    def __init__(self, coroutine: Coroutine[Any, Any, Any]):
        self._coroutine = coroutine

    def send(self, value: Any) -> Any:
        return self._coroutine.send(value)

    def throw(self, *error: Any) -> Any:
        return self._coroutine.throw(*error)

    def close(self) -> None:
        self._coroutine.close()

    def __await__(self) -> Generator[Any, None, Any]:
        return self._coroutine.__await__()

    async def __aenter__(self) -> Any:
        self._result = await self._coroutine
        return self._result

    async def __aexit__(self, *_: object) -> None:
        if isinstance(self._result, DriverCursor):
            await self._result.close()


async def _run(work: Callable[[], Any]) -> Any:
    result = await greenlet_spawn(work)
    return DriverCursor(result) if isinstance(result, Cursor) else result


class _Awaited:
    """Makes coroutines of an object's methods, and passes its other attributes on.

    With `serves_plain_code`, a method that is called in a greenlet runs at once. Such a caller
    awaits nothing, so its write would never happen.
    """

    def __init__(self, plain: Any, serves_plain_code: bool = False):
        vars(self).update(_plain=plain, _serves_plain_code=serves_plain_code)

    def __getattr__(self, name: str) -> Any:
        value = getattr(self._plain, name)
        is_method = inspect.ismethod(value) and value.__self__ is self._plain
        if not is_method:
            return value

        def call(*arguments: Any, **keywords: Any) -> Any:
            if self._serves_plain_code and is_in_greenlet():
                return value(*arguments, **keywords)
            return _Call(_run(lambda: value(*arguments, **keywords)))

        return call

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self._plain, name, value)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class DriverCursor(_Awaited):
    async def __aiter__(self) -> AsyncIterator[Any]:
        for row in self._plain:
            yield row


class DriverConnection(_Awaited):
    def execute_fetchall(self, text: str, parameters: Any = None) -> _Call:
        return _Call(_run(lambda: self._plain.execute(text, parameters or ()).fetchall()))

    async def iterdump(self, **options: Any) -> AsyncIterator[str]:
        lines = self._plain.iterdump(**options)
        while (line := await greenlet_spawn(next, lines, None)) is not None:
            yield line

    def execute_insert(self, text: str, parameters: Any = None) -> _Call:
        return _Call(_run(lambda: (self._plain.execute(text, parameters or ()).lastrowid,)))
