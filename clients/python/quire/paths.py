"""Sends a program that insists on a SQLite file to a database of a cluster.

Invariant: a path that is not mapped opens its file, with the arguments unchanged. `sqlite3` never
opens one that is mapped.
"""

import os
import sqlite3
import sys
import urllib.parse
from collections.abc import Mapping
from typing import Any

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
        return _open(url, mode, dict(zip(_POSITIONAL, arguments, strict=False)) | keywords | options)

    def refuse_file(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "sqlite3.connect" and find(arguments[0])[0] is not None:
            raise sqlite3.NotSupportedError(
                f"{arguments[0]!r} is redirected to Quire, but this call would open a local file: "
                "call quire.redirect before the program's imports, and pass a class as "
                "sqlite3.connect(path, factory=TheClass)"
            )

    sys.addaudithook(refuse_file)
    for module in (sqlite3, sqlite3.dbapi2):
        vars(module)["connect"] = connect


def _split_uri(name: str) -> tuple[str, str]:
    """Returns the path and the mode. Many builds of SQLite read URIs even without `uri=True`."""
    if not name.startswith("file:"):
        return name, "rwc"
    uri = urllib.parse.urlsplit(name)
    return urllib.parse.unquote(uri.path), dict(urllib.parse.parse_qsl(uri.query)).get("mode", "rwc")


def _open(url: str, mode: str, options: dict[str, Any]) -> Connection:
    factory = options.pop("factory", Connection)
    if factory is sqlite3.Connection:
        factory = Connection
    elif not issubclass(factory, Connection):
        # The program's class then reaches our methods through `super()`.
        factory = type(factory.__name__, (factory, Connection), {})
    if mode != "rwc":
        options["create"] = False

    connection: Connection = factory(url, **options)
    if mode == "ro":
        connection.execute("PRAGMA query_only = ON")
    return connection
