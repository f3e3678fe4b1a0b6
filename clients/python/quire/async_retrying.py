"""The form of `quire.sqlalchemy.retrying` for coroutines.

Invariant: only the task that has begun a transaction gets its session.
"""

import asyncio
import dataclasses
import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from sqlalchemy.ext.asyncio import (
    AsyncConnection,
    AsyncEngine,
    AsyncSession,
    async_sessionmaker,
)

from . import repeatable, retry
from .sqlalchemy import _ORM, _check_bind, _raise_caught_conflict, _start_run

SOURCES = (AsyncEngine, async_sessionmaker)
AsyncSource = AsyncEngine | async_sessionmaker[Any]
_Handle = AsyncSession | AsyncConnection

_ASYNC_ORM = dataclasses.replace(_ORM, stateless=_ORM.stateless + SOURCES)

# Session or connection of each transaction that `retrying` has open, by its task and its source.
_open: dict[tuple[object, AsyncSource], _Handle] = {}


def decorate(source: AsyncSource, function: Callable[..., Any]) -> Callable[..., Any]:
    if not any(map(inspect.iscoroutinefunction, (function, inspect.unwrap(function)))):
        raise TypeError(f"with an {type(source).__name__}, retrying needs an async def without yield")

    @functools.wraps(function)
    async def wrapper(*arguments: Any, **keywords: Any) -> Any:
        async def work(handle: _Handle) -> Any:
            result = await function(handle, *arguments, **keywords)
            retry.check_result(result)
            return result

        outer = _open.get((asyncio.current_task(), source))
        if outer is not None:
            async with outer.begin_nested():
                return await work(outer)

        call = functools.partial(function, *arguments, **keywords)
        is_repeatable = repeatable.is_repeatable(call, _ASYNC_ORM)
        return await retry.repeat_async(functools.partial(_run_once, source, work), is_repeatable=is_repeatable)

    return wrapper


async def _run_once(source: AsyncSource, work: Callable[[_Handle], Awaitable[Any]], run: retry.Run) -> Any:
    handle = _open_handle(source)
    async with handle, handle.begin():
        driver = await handle.run_sync(_start_run, run)
        key = asyncio.current_task(), source
        _open[key] = handle
        try:
            with driver._noting_stores(run):
                run.has_called = True
                result = await work(handle)
        finally:
            del _open[key]

        await handle.run_sync(_raise_caught_conflict, run)
        return result


def _open_handle(source: AsyncSource) -> _Handle:
    if isinstance(source, AsyncEngine):
        return source.connect()
    _check_bind(source.kw, AsyncEngine)
    session: AsyncSession = source()
    return session
