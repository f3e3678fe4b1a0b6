"""The connection and its cursor. Django imports `DatabaseWrapper` from this module."""

import contextlib
import sqlite3
import urllib.parse
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, ClassVar

from django.core.exceptions import ImproperlyConfigured  # type: ignore[import-untyped]
from django.db import DatabaseError  # type: ignore[import-untyped]
from django.db.backends.sqlite3 import base, features, introspection  # type: ignore[import-untyped]
from django.utils.asyncio import async_unsafe  # type: ignore[import-untyped]

from ..connection import Connection, Cursor
from ..errors import TransactionRolledBack
from .client import DatabaseClient
from .creation import DatabaseCreation
from .settings import addresses_of


class _Connection(Connection):
    def getlimit(self, category: int, /) -> int:
        """Django fills a bulk statement up to the limit. Smaller ones fit into a request more often."""
        limit = super().getlimit(category)
        return min(limit, 32766) if category == sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER else limit


class _Cursor(Cursor):
    """Takes Django's placeholders, `%s` and `%(name)s`."""

    def execute(self, text: str, parameters: Any = None, /) -> Cursor:
        if parameters is None:
            return super().execute(text)
        return super().execute(_convert(text, parameters), parameters)

    def executemany(self, text: str, parameters: Iterable[Any], /) -> Cursor:
        rows = list(parameters)
        return super().executemany(_convert(text, rows[0] if rows else ()), rows)


def _convert(text: str, parameters: Any) -> str:
    names = list(parameters) if isinstance(parameters, Mapping) else None
    return str(base.SQLiteCursorWrapper.convert_query(None, text, param_names=names))


class DatabaseFeatures(features.DatabaseFeatures):  # type: ignore[misc]
    test_db_allows_multiple_connections = True
    # Django decides these by the version of Python's own SQLite.
    can_alter_table_drop_column = True
    can_return_columns_from_insert = True


class DatabaseIntrospection(introspection.DatabaseIntrospection):  # type: ignore[misc]
    def get_table_list(self, cursor: Any) -> list[Any]:
        tables = super().get_table_list(cursor)
        return [table for table in tables if not table.name.startswith("_quire_")]

    # Django spends most of a reflection on parsing definitions. Without its keywords, it would find nothing.

    def _get_column_collations(self, cursor: Any, table_name: str) -> Any:
        cursor.execute("SELECT 1 FROM sqlite_master WHERE name = %s AND instr(sql, 'COLLATE')", [table_name])
        return super()._get_column_collations(cursor, table_name) if cursor.fetchone() else {}

    def _parse_table_constraints(self, sql: str, columns: set[str]) -> Any:
        has_keyword = "UNIQUE" in sql.upper() or "CHECK" in sql.upper()
        return super()._parse_table_constraints(sql, columns) if has_keyword else {}


class DatabaseWrapper(base.DatabaseWrapper):  # type: ignore[misc]
    display_name = "Quire"
    transaction_modes: ClassVar[frozenset[str]] = base.DatabaseWrapper.transaction_modes | {"CONCURRENT"}

    client_class = DatabaseClient
    creation_class = DatabaseCreation
    features_class = DatabaseFeatures
    introspection_class = DatabaseIntrospection

    def get_connection_params(self) -> dict[str, Any]:
        params = dict(super().get_connection_params())
        name = params.pop("database")
        if not isinstance(name, str) or urllib.parse.quote(name, safe="") != name:
            raise ImproperlyConfigured(f"NAME must be a database of the cluster, not {name!r}.")
        del params["uri"]
        if token := self.settings_dict["PASSWORD"]:
            params["token"] = token
        url = f"quire://{','.join(addresses_of(self.settings_dict))}/{name}"
        # Django's fields convert their values themselves.
        return params | {"url": url, "detect_types": sqlite3.PARSE_COLNAMES, "foreign_keys": True}

    @async_unsafe  # type: ignore[untyped-decorator]
    def get_new_connection(self, conn_params: dict[str, Any]) -> Connection:
        connection = _Connection(**conn_params)
        for command in self.init_commands:
            connection.execute(command)
        return connection

    def create_cursor(self, name: str | None = None) -> Cursor:
        return _Cursor(self.connection)

    def _savepoint_rollback(self, sid: str) -> None:
        with self._leaving_loss_to_commit():
            super()._savepoint_rollback(sid)

    def _savepoint_commit(self, sid: str) -> None:
        with self._leaving_loss_to_commit():
            super()._savepoint_commit(sid)

    @contextlib.contextmanager
    def _leaving_loss_to_commit(self) -> Iterator[None]:
        """Lets an inner `atomic` end although the whole transaction is lost.

        After an error here, the outer `atomic` would roll back and return as if it had committed.
        This way its next statement or its commit fails.
        """
        try:
            yield
        except DatabaseError as error:
            if not (self.in_atomic_block and isinstance(error.__cause__, TransactionRolledBack)):
                raise

    def disable_constraint_checking(self) -> bool:
        return not self._set_foreign_keys("OFF")

    def enable_constraint_checking(self) -> None:
        self._set_foreign_keys("ON")

    def _set_foreign_keys(self, value: str) -> bool:
        """Returns whether they are on. In a transaction SQLite ignores the setting, and the node may refuse it."""
        with self.cursor() as cursor:
            if not self.connection.in_transaction:
                cursor.execute(f"PRAGMA foreign_keys = {value}")
            return bool(cursor.execute("PRAGMA foreign_keys").fetchone()[0])

    def get_database_version(self) -> tuple[int, ...]:
        with self.temporary_connection():
            [version] = self.connection.execute("SELECT sqlite_version()").fetchone()
        return tuple(map(int, version.split(".")))

    def is_usable(self) -> bool:
        try:
            self.connection.execute("SELECT 1")
        except sqlite3.Error:
            return False
        return True
