"""`getconfig` and `setconfig`, for the options that SQLite calls `SQLITE_DBCONFIG_*`.

Invariant: `get` tells the value in force. `set` ignores a value only if no result depends on it.
"""

import enum
import operator
import sqlite3
from typing import TYPE_CHECKING

from . import double_quotes
from .session import Session
from .sql import Statement

if TYPE_CHECKING:
    from .connection import Connection


class Option(enum.IntEnum):
    """SQLite's numbers. Python 3.11 has no constants for them."""

    ENABLE_FKEY = 1002
    ENABLE_TRIGGER = 1003
    ENABLE_FTS3_TOKENIZER = 1004
    ENABLE_LOAD_EXTENSION = 1005
    NO_CKPT_ON_CLOSE = 1006
    ENABLE_QPSG = 1007
    TRIGGER_EQP = 1008
    RESET_DATABASE = 1009
    DEFENSIVE = 1010
    WRITABLE_SCHEMA = 1011
    LEGACY_ALTER_TABLE = 1012
    DQS_DML = 1013
    DQS_DDL = 1014
    ENABLE_VIEW = 1015
    LEGACY_FILE_FORMAT = 1016
    TRUSTED_SCHEMA = 1017


_PRAGMAS = {Option.ENABLE_FKEY: "foreign_keys", Option.LEGACY_ALTER_TABLE: "legacy_alter_table"}
_ON_AT_NODE = (Option.ENABLE_TRIGGER, Option.ENABLE_VIEW, Option.DEFENSIVE, Option.TRUSTED_SCHEMA)
_IGNORED = (
    # These change only the speed.
    Option.NO_CKPT_ON_CLOSE,
    Option.ENABLE_QPSG,
    # These would permit what the node refuses. A statement that tries it gets its own error.
    Option.DEFENSIVE,
    Option.ENABLE_FTS3_TOKENIZER,
    Option.ENABLE_LOAD_EXTENSION,
)


class Config:
    """The options of one connection."""

    def __init__(self) -> None:
        self._allows_quoted_strings = {Option.DQS_DML: True, Option.DQS_DDL: True}

    @property
    def refuses_quoted_strings(self) -> bool:
        return not all(self._allows_quoted_strings.values())

    def get(self, connection: "Connection", number: int) -> bool:
        option = _find_option(number)
        if option in _PRAGMAS:
            [[value]] = connection._use(lambda session: session.query(f"PRAGMA {_PRAGMAS[option]}"))
            return bool(value)
        return self._allows_quoted_strings.get(option, option in _ON_AT_NODE)

    def set(self, connection: "Connection", number: int, enable: bool) -> None:
        option = _find_option(number)
        if option in _IGNORED or self.get(connection, option) == enable:
            return
        if option in self._allows_quoted_strings:
            self._allows_quoted_strings[option] = enable
        elif option in _PRAGMAS:
            connection._use(lambda session: _set_pragma(session, option, enable))
        else:
            raise sqlite3.NotSupportedError(
                f"SQL runs on the node, where SQLITE_DBCONFIG_{option.name} is always {not enable}"
            )

    def check(self, connection: "Connection", statement: Statement) -> None:
        if '"' not in statement.text or not self.refuses_quoted_strings:
            return
        option = Option.DQS_DDL if double_quotes.is_definition(statement) else Option.DQS_DML
        if not self._allows_quoted_strings[option]:
            connection._use(lambda session: double_quotes.refuse_strings(session, statement))


def _find_option(number: int) -> Option:
    try:
        return Option(operator.index(number))
    except ValueError:
        raise ValueError(f"unknown config 'op': {number}") from None


def _set_pragma(session: Session, option: Option, enable: bool) -> None:
    # SQLite would ignore this PRAGMA without an error.
    if option is Option.ENABLE_FKEY and session.in_transaction:
        raise sqlite3.NotSupportedError("foreign keys cannot be turned on or off in a transaction: commit first")
    session.query(f"PRAGMA {_PRAGMAS[option]} = {'ON' if enable else 'OFF'}")
