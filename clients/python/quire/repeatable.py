"""Decides if a call of a `retrying` function can run a second time.

A rollback undoes nothing in the program. A failed run leaves an instance with its amount already
added, or with an id that another row gets next, and it leaves a file at its end. A second run would
then store something else, and report success.

Invariant: a call runs again only if the first run can have changed none of its arguments.
"""

import datetime
import decimal
import enum
import fractions
import functools
import inspect
import pathlib
import sys
import types
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass

_IMMUTABLE = (
    types.NoneType,
    int,
    float,
    complex,
    str,
    bytes,
    range,
    datetime.date,
    datetime.time,
    datetime.timedelta,
    decimal.Decimal,
    enum.Enum,
    fractions.Fraction,
    pathlib.PurePath,
    uuid.UUID,
)
# Classes and modules are parts of the program, and no data of one call.
_CODE = (type, types.ModuleType)
# These are as changeable as their parts.
_COMPOSITE = (tuple, frozenset, functools.partial, types.MethodType, types.FunctionType)


@dataclass(frozen=True)
class Orm:
    """What the decision needs to know of an ORM."""

    is_model: Callable[[type], bool]
    # Types that hold nothing of a call, such as an engine.
    stateless: tuple[type, ...] = ()


def is_repeatable(call: Callable[..., object], orm: Orm) -> bool:
    """Takes a function with its arguments bound. Returns true if no run can change any of them."""
    pending: list[object] = [call]
    # Functions can refer to each other in a circle.
    seen: set[object] = set()
    while pending:
        value = pending.pop()
        # `isinstance` would load a lazy object, such as Django's `request.user`.
        kind = type(value)
        if issubclass(kind, _IMMUTABLE + _CODE + orm.stateless):
            continue
        if not issubclass(kind, _COMPOSITE):
            return False

        match value:
            case tuple() | frozenset():
                pending.extend(value)
            case functools.partial():
                pending.extend((value.func, *value.args, *value.keywords.values()))
            case types.MethodType():
                pending.extend((value.__self__, value.__func__))
            case types.FunctionType() if value not in seen:
                seen.add(value)
                if any(_is_changed_by_use(type(it), orm) for it in _globals(value)):
                    return False
                pending.extend(_captured(value))
    return True


def _captured(function: types.FunctionType) -> Iterator[object]:
    """Yields the defaults of a function, and the variables that it takes from outer functions."""
    yield from function.__defaults__ or ()
    yield from (function.__kwdefaults__ or {}).values()
    for cell in function.__closure__ or ():
        try:
            yield cell.cell_contents
        except ValueError:
            # The outer function has not assigned this variable yet.
            continue


def _globals(function: types.FunctionType) -> Iterator[object]:
    """Yields the global variables that a function may name, also as in `sys.stdin`."""
    names = set(_names(function.__code__))
    found = [function.__globals__.get(name) for name in names]
    # The function may import a module itself.
    found += [sys.modules.get(name) for name in names]

    modules: set[types.ModuleType] = set()
    while found:
        value = found.pop()
        yield value
        if type(value) is types.ModuleType and value not in modules:
            modules.add(value)
            found += [vars(value).get(name) for name in names]


def _names(code: types.CodeType) -> Iterator[str]:
    """Yields the names of outer variables and of attributes, also those in inner functions."""
    yield from code.co_names
    yield from code.co_freevars
    for inner in filter(inspect.iscode, code.co_consts):
        yield from _names(inner)


def _is_changed_by_use(kind: type, orm: Orm) -> bool:
    """Most global objects are loggers and settings, so only the known traps count among them."""
    return orm.is_model(kind) or issubclass(kind, Iterator | AsyncIterator) or hasattr(kind, "read")
