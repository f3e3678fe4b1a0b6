"""`create_function` and its kin. SQL runs on the node, so only the node's functions can be used.

Invariant: the node's function replaces a program's own callback only if both are known to agree, or
if the user has said so. Only the statements that call such a name fail, because libraries register
many functions that are never used.
"""

import sqlite3
import sys
from sqlite3 import NotSupportedError
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .connection import Connection

# Every SQLite has these. Programs replace them to get other answers, for letters beyond ASCII.
_REPLACED_FOR_UNICODE = ("like", "lower", "upper")
# The values of `type` in `pragma_function_list` that can serve for each kind.
_TYPES = {"function": "s", "aggregate": "aw", "window function": "w"}
# A negative number stands for any number of arguments.
_FIND = """
    SELECT type FROM pragma_function_list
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
    found = connection._use(lambda session: session.query(_FIND, name, count))
    if not found:
        return

    if callback is None:
        raise NotSupportedError(f"SQL runs on the node, so {name}() cannot be removed")
    if name.lower() in _REPLACED_FOR_UNICODE:
        raise NotSupportedError(f"{_REASON}, and the node's {name}() knows the case of ASCII letters only")
    if not any(letter in _TYPES[kind] for (letter,) in found):
        raise NotSupportedError(f"{_REASON}, and the node's {name}() is no {kind}")

    caller = sys._getframe(3).f_globals.get("__name__", "")
    if name.lower() not in connection._node_functions and not _is_known_equal(name, callback, caller):
        _withhold(connection, name, count)


def _is_known_equal(name: str, callback: object, caller: str) -> bool:
    """True for the functions of libraries that the node's own are made to agree with."""
    if getattr(callback, "__module__", "") == "peewee":
        return name in ("date_part", "date_trunc")
    if caller == "sqlalchemy.dialects.sqlite.pysqlite":
        return name in ("regexp", "floor")
    return caller == "django.db.backends.sqlite3._functions"


def _withhold(connection: "Connection", name: str, count: int) -> None:
    """Makes the node refuse each statement of this connection that calls its function `name`."""
    signature = f"{name.lower()}({count})".replace("'", "''")
    try:
        connection._use(lambda session: session.query(f"PRAGMA quire_client_function = '{signature}'"))
    except sqlite3.DatabaseError as error:
        if getattr(error, "sqlite_errorcode", None) != sqlite3.SQLITE_AUTH:
            raise
        raise NotSupportedError(
            f"{_REASON}, and a node before 0.18 would call its own {name}(): upgrade the nodes, or "
            f"add node_functions={name} to the URL if that gives the same answers"
        ) from None
