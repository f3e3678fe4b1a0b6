"""Sends a program that insists on a SQLite file to a database of a cluster.

Invariant: a path that is not mapped opens its file, with the arguments unchanged. `sqlite3` never
opens one that is mapped.
"""

import os
import sqlite3
import sys
import urllib.parse
import warnings
from collections.abc import Mapping
from typing import Any

from . import factories
from .connection import Connection
from .credentials import parse_url

# The parameters of `sqlite3.connect` after the database.
_POSITIONAL = (
    "timeout",
    "detect_types",
    "isolation_level",
    "check_same_thread",
    "factory",
    "cached_statements",
    "uri",
)


def redirect(urls: Mapping[Any, str], **options: Any) -> None:
    """Makes `sqlite3.connect` open a `quire://` URL in place of each path in `urls`.

    Call it before you import the program. `options` are those of `quire.connect`, and take
    precedence over the program's own.
    """
    for url in urls.values():
        parse_url(url)
    by_path = {os.path.realpath(os.fsdecode(path)): url for path, url in urls.items()}
    open_file = sqlite3.connect

    def find(database: Any) -> tuple[str | None, str]:
        path, mode = _split_uri(os.fsdecode(database))
        return None if mode == "memory" else by_path.get(os.path.realpath(path)), mode

    def connect(database: Any, *arguments: Any, **keywords: Any) -> Any:
        url, mode = find(database)
        if url is None:
            return open_file(database, *arguments, **keywords)
        given = _name_arguments(arguments, keywords) | options
        factory = given.get("factory", Connection)
        if isinstance(factory, type):
            return _open(url, mode, given)
        with factories.diverting(choose_class):
            return factory(database, *arguments, **keywords)

    def choose_class(database: Any) -> type[Connection] | None:
        is_path = isinstance(database, str | bytes | os.PathLike)
        return Redirected if is_path and find(database)[0] is not None else None

    class Redirected(Connection):
        """Takes the arguments that a function as `factory` passes on."""

        def __init__(self, database: Any, *arguments: Any, **keywords: Any) -> None:
            url, mode = find(database)
            if url is None:
                raise sqlite3.NotSupportedError(f"the factory has changed a redirected path to {database!r}")
            given = _name_arguments(arguments, keywords) | options
            given.pop("factory", None)
            super().__init__(url, **_limit_to_mode(given, mode))
            _enforce_mode(self, mode)

    def refuse_file(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "sqlite3.connect" and find(arguments[0])[0] is not None:
            raise sqlite3.NotSupportedError(
                f"{arguments[0]!r} is redirected to Quire, but this call would open a local file: "
                "call quire.redirect before the program's imports, and pass a class as "
                "sqlite3.connect(path, factory=TheClass)"
            )

    def warn_of_removal(event: str, arguments: tuple[Any, ...]) -> None:
        # The second argument is -1 unless the path is relative to an open directory.
        if event == "os.remove" and arguments[1] == -1 and find(arguments[0])[0] is not None:
            message = (
                f"{os.fsdecode(arguments[0])!r} is redirected to Quire, so removing the file keeps its data: "
                "to start afresh, run `quire database drop`"
            )
            warnings.warn(message, RuntimeWarning, stacklevel=2)

    sys.addaudithook(refuse_file)
    sys.addaudithook(warn_of_removal)
    for module in (sqlite3, sqlite3.dbapi2):
        vars(module)["connect"] = connect


def _split_uri(name: str) -> tuple[str, str]:
    """Returns the path and the mode. Many builds of SQLite read URIs even without `uri=True`."""
    if not name.startswith("file:"):
        return name, "rwc"
    uri = urllib.parse.urlsplit(name)
    query = dict(urllib.parse.parse_qsl(uri.query))
    mode = query.get("mode", "rwc")
    if mode != "memory" and query.get("immutable", "").lower() in ("1", "on", "true", "yes"):
        mode = "ro"
    return urllib.parse.unquote(uri.path), mode


def _name_arguments(arguments: tuple[Any, ...], keywords: dict[str, Any]) -> dict[str, Any]:
    return dict(zip(_POSITIONAL, arguments, strict=False)) | keywords


def _open(url: str, mode: str, options: dict[str, Any]) -> Connection:
    factory = options.pop("factory", Connection)
    if issubclass(Connection, factory):
        factory = Connection
    elif not issubclass(factory, Connection):
        # The program's class then reaches our methods through `super()`.
        factory = type(factory.__name__, (factory, Connection), {})

    connection: Connection = factory(url, **_limit_to_mode(options, mode))
    _enforce_mode(connection, mode)
    return connection


def _limit_to_mode(options: dict[str, Any], mode: str) -> dict[str, Any]:
    return options if mode == "rwc" else options | {"create": False}


def _enforce_mode(connection: Connection, mode: str) -> None:
    if mode == "ro":
        connection._use(lambda session: session.query("PRAGMA query_only = ON"))
