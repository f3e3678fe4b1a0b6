"""`create_function` and its kin. SQL runs on the node, so only the node's functions can be used.

Invariant: the node's function never replaces a program's own callback in silence. If the node has
none, only the statements that call it fail, because libraries register many that are never used.
"""

import sys
import warnings
from sqlite3 import NotSupportedError
from typing import TYPE_CHECKING

from .errors import CallbackIgnored

if TYPE_CHECKING:
    from .connection import Connection

# Every SQLite has these. Programs replace them to get other answers, for letters beyond ASCII.
_REPLACED_FOR_UNICODE = ("like", "lower", "upper")
# The values of `type` in `pragma_function_list` that can serve for each kind.
_TYPES = {"function": "s", "aggregate": "aw", "window function": "w"}
# A negative number stands for any number of arguments.
_FIND = """
    SELECT instr(?3, type) FROM pragma_function_list
    WHERE name = ?1 COLLATE NOCASE AND (narg = ?2 OR narg < 0 OR ?2 = -1)"""
_COLLATIONS = ("binary", "nocase", "rtrim")
_REASON = "SQL runs on the node, so it cannot call Python functions"


def create_function(
    connection: "Connection", name: str, narg: int, func: object, *, deterministic: bool = False
) -> None:
    _accept(connection, "function", name, narg, func)


def create_aggregate(connection: "Connection", name: str, n_arg: int, aggregate_class: object) -> None:
    _accept(connection, "aggregate", name, n_arg, aggregate_class)


def create_window_function(
    connection: "Connection", name: str, num_params: int, aggregate_class: object, /
) -> None:
    _accept(connection, "window function", name, num_params, aggregate_class)


def create_collation(name: str) -> None:
    if name.lower() in _COLLATIONS:
        raise NotSupportedError(f"{_REASON}, and the node's collation {name} cannot be replaced")


def _accept(connection: "Connection", kind: str, name: str, count: int, callback: object) -> None:
    if not isinstance(name, str) or not isinstance(count, int):
        raise TypeError("give the function's name as str, and its number of arguments as int")
    found = connection._use(lambda session: session.query(_FIND, name, count, _TYPES[kind]))
    if not found:
        return

    if callback is None:
        raise NotSupportedError(f"SQL runs on the node, so {name}() cannot be removed")
    if name.lower() in _REPLACED_FOR_UNICODE:
        raise NotSupportedError(f"{_REASON}, and the node's {name}() knows the case of ASCII letters only")
    if not any(is_of_kind for (is_of_kind,) in found):
        raise NotSupportedError(f"{_REASON}, and the node's {name}() is no {kind}")

    # The node's functions of these names are made to answer as peewee's do.
    if name in ("date_part", "date_trunc") and getattr(callback, "__module__", "") == "peewee":
        return

    # SQLAlchemy registers these by itself, whether or not the program uses them.
    caller = sys._getframe(3).f_globals.get("__name__", "")
    if name in ("regexp", "floor") and caller == "sqlalchemy.dialects.sqlite.pysqlite":
        return

    # The warning names the line of the program, so Python shows it once, and not for each connection.
    message = f"SQL will call the node's own {name}(), and not this callback: check that both agree"
    warnings.warn(message, CallbackIgnored, stacklevel=4)
