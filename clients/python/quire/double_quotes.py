"""Refuses strings in double quotes, for a program that has turned `SQLITE_DBCONFIG_DQS_*` off.

The node's SQLite reads "tea" as a string if no column has that name. It never does so for `tea`. So
the client first lets the node compile the statement with backticks.

Invariant: the statement that runs is the program's own, so column names and the schema keep its text.
"""

import dataclasses
import sqlite3

from . import sql, wire
from .errors import make_error
from .session import Session
from .sql import Statement

_VERBS_WITH_EXPRESSIONS = ("select", "values", "insert", "replace", "update", "delete", "create", "alter")


def is_definition(statement: Statement) -> bool:
    """True if SQLite's option for DDL applies. The query of CREATE TABLE AS counts as DML."""
    if statement.verb != "create":
        return statement.verb == "alter"
    for token in sql.tokenize(statement.text):
        if token == "(" or token.lower() == "as":
            return token == "("
    return True


def refuse_strings(session: Session, statement: Statement) -> None:
    tokens = sql.tokenize(statement.text)
    names = {token: token[1:-1].replace('""', '"') for token in tokens if token[0] == '"' and len(token) > 1}
    if not names or statement.verb not in _VERBS_WITH_EXPRESSIONS:
        return

    strict = [" `" + names[token].replace("`", "``") + "` " if token in names else token for token in tokens]
    probe = dataclasses.replace(sql.parse("EXPLAIN " + "".join(strict)), is_probe=True)
    try:
        session.run(probe, wire.encode_statement(probe.text, [None] * len(probe.parameters), has_rows=True))
    except sqlite3.Error as error:
        if getattr(error, "sqlite_errorcode", None) != sqlite3.SQLITE_ERROR:
            raise
        # The statement itself will report any other mistake, in its own words.
        for name in names.values():
            if str(error) == f"no such column: {name}":
                message = f'no such column: "{name}" - should this be a string literal in single-quotes?'
                raise make_error(sqlite3.SQLITE_ERROR, message) from None
