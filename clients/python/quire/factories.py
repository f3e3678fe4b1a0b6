"""Lets a `factory` that is a function open a redirected path.

Such a function calls `sqlite3.Connection`, or a subclass, and that would open the file. So while the
function runs, these classes connect to the cluster for a redirected path.

Invariant: another path, another thread and a later call get the class that they ask for.
"""

import contextlib
import contextvars
import sqlite3
import threading
from collections.abc import Callable, Iterator
from typing import Any

from .connection import Connection

# Takes the path, and returns the class that connects to the cluster, or None for a plain file.
Chooser = Callable[[Any], type[Connection] | None]

_STANDARD = sqlite3.Connection
_chooser: contextvars.ContextVar[Chooser] = contextvars.ContextVar("chooser")
# The name `sqlite3.Connection` belongs to the whole process, so one thread at a time may change it.
_LOCK = threading.RLock()


class _SameInstances(type):
    def __instancecheck__(cls, instance: object) -> bool:
        return isinstance(instance, _STANDARD) if cls is _StandIn else super().__instancecheck__(instance)


class _StandIn(_STANDARD, metaclass=_SameInstances):
    """Takes the name `sqlite3.Connection`, because that class itself cannot be changed."""


@contextlib.contextmanager
def diverting(choose: Chooser) -> Iterator[None]:
    with _LOCK, contextlib.ExitStack() as cleanup:
        cleanup.callback(_chooser.reset, _chooser.set(choose))
        for subclass in _STANDARD.__subclasses__():
            # This stays, because a class whose `__new__` was deleted refuses all arguments.
            if subclass.__new__ is _STANDARD.__new__:
                subclass.__new__ = staticmethod(_create)  # type: ignore[assignment]
        for names in (vars(sqlite3), vars(sqlite3.dbapi2)):
            cleanup.callback(names.update, Connection=names["Connection"])
            names["Connection"] = _StandIn
        yield


def _create(cls: type[sqlite3.Connection], *arguments: Any, **keywords: Any) -> Any:
    if issubclass(cls, Connection):
        return Connection.__new__(cls)  # type: ignore[no-untyped-call]
    choose = _chooser.get(None)
    redirected = None if choose is None else choose(arguments[0] if arguments else keywords.get("database"))
    if cls is _StandIn:
        return (redirected or _STANDARD)(*arguments, **keywords)
    if redirected is None:
        return _STANDARD.__new__(cls)
    # Python then calls the program's `__init__`, which reaches ours through `super()`.
    return Connection.__new__(type(cls.__name__, (cls, redirected), {}))  # type: ignore[no-untyped-call]
