"""Runs the statements of `executescript`. Neighbouring writes share a request, as a batch.

Invariant: the program cannot tell a batch from its single statements. See batches.py for errors.
"""

import dataclasses
import enum
import itertools
import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

from . import batches, sql, wire
from .sql import Statement

if TYPE_CHECKING:
    from .connection import Connection

_CHANGES_ROWS = re.compile(r"(insert|replace|update|delete)\s", re.ASCII)
_CREATES = re.compile(r"create\s+(table|view|trigger|index|unique)\s", re.ASCII)
_INSERTS = re.compile(b"insert|replace", re.IGNORECASE)
_NAMES_TEMP = re.compile(r"\btemp\b")


class _Group(enum.Enum):
    """Only statements of one group share a batch, because a CREATE leaves `changes()` as it was."""

    ROW_CHANGES = enum.auto()
    DEFINITIONS = enum.auto()
    ALONE = enum.auto()


def execute(connection: "Connection", script: str) -> None:
    sender = _ScriptSender(connection)
    texts = sql.split(script)
    if connection._watches_each_statement():
        sender.send_texts(texts)
        return

    # The answer holds until a statement runs alone: only that can begin a transaction, for example.
    may_batch = None
    for group, neighbours in itertools.groupby(texts, _find_group):
        run = list(neighbours)
        if group is _Group.ALONE:
            may_batch = None
        if group is _Group.ALONE or len(run) < batches.ROWS_MIN:
            sender.send_texts(run)
            continue

        # The first statement may begin a transaction, and meets the errors that all would meet.
        batch_size = sender.send_first(run[0].encode())
        if may_batch is None:
            may_batch = connection._use(batches.session_may_batch)
        if may_batch:
            sender.send_in_batches(map(str.encode, run[1:]), batch_size)
        else:
            sender.send_texts(run[1:])


def _find_group(text: str) -> _Group:
    """Judges by a quick look, because `sql.parse` would take longer than the statement itself.

    So a word in a string or in a comment can make a statement run alone, which is always right.
    """
    lowered = text.lower()
    if batches.READS_COUNTERS.search(lowered):
        return _Group.ALONE
    if _CHANGES_ROWS.match(lowered) and "returning" not in lowered:
        return _Group.ROW_CHANGES
    if _CREATES.match(lowered) and not _NAMES_TEMP.search(lowered) and not batches.DEFERS.search(lowered):
        return _Group.DEFINITIONS
    return _Group.ALONE


class _ScriptSender(batches.Sender):
    """Each item is the text of one statement."""

    may_begin = False

    def send_texts(self, texts: Iterable[str]) -> None:
        for text in texts:
            statement = self._connection._parse_checked(text)
            self._connection._run(statement, [None] * len(statement.parameters), self.may_begin)

    def send_each(self, items: Iterable[bytes]) -> None:
        self.send_texts(map(bytes.decode, items))

    def _make_batch(self, items: list[bytes]) -> tuple[Statement, bytes]:
        # The session follows `last_insert_rowid()` only if the batch counts as an insert.
        typical = next(filter(_INSERTS.match, items), items[0])
        # Its first word is enough. The rest may have a mistake, which must not stop the items before it.
        verb = typical.split(maxsplit=1)[0].decode()
        statement = dataclasses.replace(sql.parse(verb), is_batch=True)
        return statement, wire.encode_batch_of_texts(items)

    def _choose_size(self, count: int, seconds: float) -> int:
        # A quick statement says little about the next ones, and other writers wait for a whole batch.
        return max(1, min(2 * count, batches.count_in_time(count, seconds)))
