"""Lets SQLAlchemy reflect many tables with few queries.

Its dialect for SQLite asks several PRAGMAs for each table. Here one query asks a PRAGMA for all
tables. SQLAlchemy's own code still reads the answers, so the results are those of a file.

Invariant: an answer is kept only during one call of `get_multi_*`. What is missing is asked singly.
"""

import json
from collections.abc import Collection, Iterator
from typing import Any

from sqlalchemy import exc
from sqlalchemy.engine import Connection

# Key in `Connection.info`.
_CATALOG = "quire_catalog"
# For fewer tables, single queries cost no more.
_TABLES_MIN = 3

# SQLAlchemy mixes the answers for a table with those for a temporary one of the same name.
_IS_WANTED = """
    object.type IN ('table', 'view') AND substr(object.name, 1, 7) != '_quire_'
    AND object.name COLLATE NOCASE NOT IN (SELECT name FROM temp.sqlite_master)
    AND (?1 IS NULL OR object.name IN (SELECT value FROM json_each(?1)))"""
# Each query gives a name, and one row of the answer for it. A row of NULLs is an empty answer.
_QUERIES = {
    "sql": f"SELECT name, sql FROM main.sqlite_master AS object WHERE {_IS_WANTED}",
    "index_info": f"""
        SELECT list.name, answer.* FROM main.sqlite_master AS object
        CROSS JOIN pragma_index_list(object.name, 'main') AS list
        LEFT JOIN pragma_index_info(list.name, 'main') AS answer WHERE {_IS_WANTED}""",
} | {
    pragma: f"""
        SELECT object.name, answer.* FROM main.sqlite_master AS object
        LEFT JOIN pragma_{pragma}(object.name, 'main') AS answer WHERE {_IS_WANTED}"""
    for pragma in ("table_info", "table_xinfo", "foreign_key_list", "index_list")
}

_Answer = list[tuple[Any, ...]]


class _Catalog:
    """The answers for some tables of `main`, or for all."""

    def __init__(self, connection: Connection, tables: Collection[str] | None) -> None:
        self._connection = connection
        self._tables = json.dumps(list(tables)) if tables else None
        self._answers: dict[str, dict[str, _Answer]] = {}

    def find(self, question: str, name: str) -> _Answer | None:
        if question not in self._answers:
            self._answers[question] = self._ask(question) if question in _QUERIES else {}
        return self._answers[question].get(name)

    def _ask(self, question: str) -> dict[str, _Answer]:
        try:
            rows = self._connection.exec_driver_sql(_QUERIES[question], (self._tables,)).fetchall()
        except exc.DBAPIError as error:
            if error.connection_invalidated:
                raise
            # One view of a missing table fails the whole query, also if nobody asks for that view.
            return {}

        answers: dict[str, _Answer] = {}
        for name, *row in rows:
            answer = answers.setdefault(name, [])
            if row[0] is not None:
                answer.append(tuple(row))
        return answers


def _find(connection: Connection, question: str, name: str) -> _Answer | None:
    catalog: _Catalog | None = connection.info.get(_CATALOG)
    return None if catalog is None else catalog.find(question, name)


class BulkReflection:
    """Part of the dialect. It comes before SQLAlchemy's class, whose methods it extends."""

    def _default_multi_reflect(self, method: Any, connection: Connection, **options: Any) -> Iterator[Any]:
        """All methods `get_multi_*` call this one."""
        results: Iterator[Any] = super()._default_multi_reflect(method, connection, **options)  # type: ignore[misc]
        tables = options.get("filter_names")
        if options.get("schema") not in (None, "main") or (tables and len(tables) < _TABLES_MIN):
            return results

        # After a lost connection, `connection.info` would try to connect again.
        info = connection.info
        info[_CATALOG] = _Catalog(connection, tables)
        try:
            return iter(list(results))
        finally:
            info.pop(_CATALOG, None)

    def _get_table_pragma(self, connection: Connection, pragma: str, table_name: str, schema: str | None = None) -> Any:
        answer = _find(connection, pragma, table_name)
        if answer is None:
            return super()._get_table_pragma(connection, pragma, table_name, schema=schema)  # type: ignore[misc]
        return answer

    def _get_table_sql(self, connection: Connection, table_name: str, schema: str | None = None, **options: Any) -> Any:
        answer = _find(connection, "sql", table_name)
        if not answer:
            return super()._get_table_sql(connection, table_name, schema=schema, **options)  # type: ignore[misc]
        return answer[0][0]
