"""`set_trace_callback`. The client knows each statement, so the node has no part in it.

Invariant: the callback gets a statement once, however often the client has to send it.
"""

import contextlib
import math
from collections.abc import Callable, Sequence

from . import sql, wire
from .sql import Statement


def report(callback: Callable[[str], object] | None, text: str) -> None:
    if callback is not None and text:
        # `sqlite3` ignores the exceptions of this callback too.
        with contextlib.suppress(Exception):
            callback(text)


def expand(statement: Statement, values: Sequence[object]) -> str:
    """Returns the statement with a literal in place of each parameter."""
    positions = {name: position for position, name in enumerate(statement.parameters, 1) if name}
    highest = 0

    def replace(token: str) -> str:
        nonlocal highest
        if token == "?":
            position = highest + 1
        elif token[0] == "?":
            position = int(token[1:])
        elif token in positions:
            position = positions[token]
        else:
            return token
        highest = max(highest, position)
        return _write_literal(wire.check_value(values[position - 1], position))

    return "".join(map(replace, sql.tokenize(statement.text)))


def _write_literal(value: float | str | bytes | None) -> str:
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    if isinstance(value, bytes):
        return f"x'{value.hex()}'"
    if isinstance(value, int):
        return int.__repr__(value)
    if value is None or math.isnan(value):
        return "NULL"
    return float.__repr__(value).replace("inf", "9.0e+999")
