"""Lets SQLAlchemy insert many objects with one statement, and still give each its own id.

SQLite does not say which row of RETURNING belongs to which row of VALUES. So SQLAlchemy inserts
objects one by one if the database makes their keys. But if the key is an ascending rowid, the order
of the ids is that of the rows. A model cannot tell that, so the database is asked each time.

The first row goes alone. After it the transaction has written, so the table stays as it is seen.

Invariant: the ids, the errors and the rows that stay after an error are those of single inserts.
"""

import contextlib
import copy
import dataclasses
import itertools
import re
import sqlite3
from collections.abc import Iterator, Sequence
from typing import Any

from sqlalchemy import exc

from . import batches
from .session import Session

# After the largest rowid, SQLite chooses random ones. No call gets there from the lower half.
_ID_MAX = (1 << 63) - 1
_FIRST_ID_MAX = 1 << 62
_ROWID_NAMES = ("rowid", "oid", "_rowid_")

# A subquery, or IN with a table, would not see the rows before its own. An upsert may make no row.
_DEPENDS_ON_ROWS = re.compile(r"\b(select|in|conflict)\b")
# With ON CONFLICT, a table may skip a row, or keep a part of a failed statement.
_RESOLVES_CONFLICTS = re.compile(r"\bconflict\b")

# Gives the definition of the table ?1, if its key ?2 is the rowid and no row depends on another.
# Any other primary key has an index. A foreign key is checked only at the end of a statement, so
# it would accept a parent from a later row.
_FIND_DEFINITION = """
    SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ?1 COLLATE NOCASE AND rootpage > 0
    AND EXISTS (SELECT 1 FROM pragma_table_info(?1) WHERE name = ?2 COLLATE NOCASE AND pk AND dflt_value IS NULL)
    AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk')
    AND NOT EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ?1 COLLATE NOCASE)
    AND NOT EXISTS (SELECT 1 FROM pragma_foreign_key_list(?1), pragma_foreign_keys
                    WHERE "table" = ?1 COLLATE NOCASE AND foreign_keys)"""


@dataclasses.dataclass
class _Attempt:
    """Some statements of one call. `do_execute` hides an error from the program only with `may_fail`."""

    may_fail: bool
    has_failed: bool = False


class BulkInserts:
    """Part of the dialect. It comes before SQLAlchemy's class, whose methods it extends."""

    def _deliver_insertmanyvalues_batches(self, *arguments: Any) -> Iterator[Any]:
        """Yields the statements for SQLAlchemy to run, and collects their rows in the context."""
        # The first arguments differ between the versions of SQLAlchemy.
        *leading, text, parameters, input_sizes, context = arguments
        deliver = super()._deliver_insertmanyvalues_batches  # type: ignore[misc]
        key = _find_generated_key(context, text) if len(parameters) >= batches.ROWS_MIN else None
        if key is None:
            yield from deliver(*arguments)
            return

        rows: list[Any] = []
        # A table may skip a row, so this can be more than the returned rows.
        sent = 0

        def insert_rest(attempt: _Attempt, end: int | None = None) -> Iterator[Any]:
            nonlocal sent
            context.quire_attempt = attempt
            for statement in deliver(*leading, text, parameters[sent:end], input_sizes, context):
                yield statement
                if attempt.has_failed:
                    break
                sent += len(statement.batch)
            rows.extend(context._insertmanyvalues_rows)

        yield from insert_rest(_Attempt(may_fail=False), end=1)

        position = _find_positions(context.compiled)[key]
        if rows and _has_ascending_rowids(context, key, rows[0][position]):
            with _ignoring_order(context):
                yield from insert_rest(_Attempt(may_fail=True))
            _check_ascending([row[position] for row in rows])

        # The rows of a failed statement go singly too. SQLite then decides which of them stay.
        yield from insert_rest(_Attempt(may_fail=False))
        context._insertmanyvalues_rows = rows

    def do_execute(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        try:
            cursor.execute(statement, parameters)
        except Exception as error:
            attempt = getattr(context, "quire_attempt", None)
            if attempt is None or not attempt.may_fail or not _has_changed_nothing(error):
                raise
            attempt.has_failed = True


def _has_changed_nothing(error: Exception) -> bool:
    """True if an insert with this error has kept no row, and its transaction goes on."""
    refusals = sqlite3.IntegrityError, sqlite3.DataError, sqlite3.ProgrammingError, OverflowError, UnicodeError
    return isinstance(error, refusals) or getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_ERROR


def _find_generated_key(context: Any, text: str) -> Any:
    """Returns the key's column, if SQLAlchemy would insert singly only to learn the keys."""
    compiled = context.compiled
    plan = compiled._insertmanyvalues
    if not getattr(plan, "sort_by_parameter_order", False) or plan.sentinel_columns is not None:
        return None
    # That option would also count the rows of a failed statement.
    if compiled.schema_translate_map or context.execution_options.get("preserve_rowcount"):
        return None

    lowered = text.lower()
    if not lowered.startswith("insert into ") or _DEPENDS_ON_ROWS.search(lowered):
        return None
    if batches.READS_COUNTERS.search(lowered):
        return None

    table = compiled.dml_compile_state.dml_table
    key = getattr(table, "_autoincrement_column", None)
    if key is None or table.schema not in (None, "main") or key not in _find_positions(compiled):
        return None
    given = {column.name.lower() for column, *_ in plan.insert_crud_params}
    return key if given.isdisjoint({key.name.lower(), *_ROWID_NAMES}) else None


def _find_positions(compiled: Any) -> dict[Any, int]:
    """Returns the index of each column in the returned rows."""
    return {column: position for position, column in enumerate(compiled.effective_returning)}


def _has_ascending_rowids(context: Any, key: Any, first_id: object) -> bool:
    def ask(session: Session) -> bool:
        # Without a transaction, another client could change the table at any time. A temporary
        # table could hide it.
        if not session.in_transaction or session.has_temporary:
            return False
        found = session.query(_FIND_DEFINITION, key.table.name, key.name)
        if not found:
            return False
        definition = found[0][0].lower()
        if _RESOLVES_CONFLICTS.search(definition) or batches.READS_COUNTERS.search(definition):
            return False

        # The first id may be a random one. A search for the largest id would make concurrent
        # transactions conflict, but a look at one rowid does not.
        quote = context.dialect.identifier_preparer.quote_identifier
        return not session.query(f"SELECT 1 FROM {quote(key.table.name)} WHERE {quote(key.name)} = ?", _ID_MAX)

    return isinstance(first_id, int) and first_id < _FIRST_ID_MAX and context.cursor.connection._use(ask)


@contextlib.contextmanager
def _ignoring_order(context: Any) -> Iterator[None]:
    """Lets SQLAlchemy make statements as if nobody had asked for the order of their rows."""
    # Other threads share the compiled statement.
    ordered = context.compiled
    context.compiled = copy.copy(ordered)
    context.compiled._insertmanyvalues = ordered._insertmanyvalues._replace(sort_by_parameter_order=False)
    try:
        yield
    finally:
        context.compiled = ordered


def _check_ascending(ids: Sequence[int]) -> None:
    """The node returns rows in the order of their inserts. If that ever changes, no id may go astray."""
    if not all(earlier < later for earlier, later in itertools.pairwise(ids)):
        message = "the ids of an insert do not ascend: roll back, and make the engine with use_insertmanyvalues=False"
        raise exc.InvalidRequestError(message)
