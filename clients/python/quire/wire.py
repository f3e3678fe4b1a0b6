"""Bytes of requests and answers, as docs/format.md defines them.

Invariant: this module does no I/O.
"""

import sqlite3
import struct
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from .errors import make_error

WORD = 8
HEADER = struct.Struct("<IBBH")
FRAME_BYTES_MAX = 64 << 20
# Version 3 has request ids, and texts that contain a NUL.
VERSION = 3
# Version 4 has batches. An older node refuses them, and then gets single rows.
_VERSION_WANTED = 4

# Types of answers.
FAILURE, NODE, NODES, RESULT, ROWS, EMPTY, HELLO_OK, ALREADY_EXECUTED = 0, 1, 3, 6, 7, 8, 128, 133
FILES, COLUMNS = 9, 147

# Types of requests.
_LEADER, _OPEN, _EXEC_SQL, _QUERY_SQL, _CLUSTER, _HELLO, _REQUEST_ID = 0, 3, 8, 9, 16, 128, 133
_DESCRIBE, _READ_LEVEL, _OUTCOME, _BATCH, _AUTH = 18, 129, 135, 139, 146
_INTERRUPT, _DUMP = 10, 15

READ_LEVELS = "linearizable", "lease"

# Flag of Hello: Open fails if the database is missing.
_HELLO_NO_CREATE = 4
# Flag of Hello: the name of each column is followed by the separator and its declared type.
_HELLO_DECLARED_TYPES = 8
TYPE_SEPARATOR = "\x1f"
# Flag of Hello: the node may send Columns in place of Rows. Up to Quire 0.17 it never does.
_HELLO_COLUMNS = 16

# Type codes of values.
INTEGER, FLOAT, TEXT, BLOB, NULL = 1, 2, 3, 4, 5
UNIX_TIME, TIME_TEXT, BOOLEAN, TEXT_WITH_NUL = 9, 10, 11, 12

U64, I64, F64 = struct.Struct("<Q"), struct.Struct("<q"), struct.Struct("<d")
_ZERO = bytes(WORD)
_ANY_ROW_COUNT = b"\xff" * WORD

Row = tuple[Any, ...]


class Malformed(Exception):
    """An answer breaks the protocol."""


def _pad(data: bytes) -> bytes:
    return data + bytes(-len(data) % WORD)


def _encode_text(text: bytes) -> bytes:
    return text + _ZERO[len(text) % WORD :]


def _encode_blob(blob: bytes) -> bytes:
    return U64.pack(len(blob)) + _pad(blob)


def _encode_frame(kind: int, body: bytes, schema: int = 0) -> bytes:
    if WORD + len(body) > FRAME_BYTES_MAX:
        raise make_error(sqlite3.SQLITE_TOOBIG, "string or blob too big")
    return HEADER.pack(len(body) // WORD, kind, schema, 0) + body


def check_value(value: Any, position: int) -> int | float | str | bytes | None:
    """Returns a parameter as one of SQLite's types, or raises the error of `sqlite3`."""
    if isinstance(value, int) and not -(1 << 63) <= value < 1 << 63:
        raise OverflowError("Python int too large to convert to SQLite INTEGER")
    if value is None or isinstance(value, (int, float, str)):
        return value
    try:
        return bytes(memoryview(value))
    except TypeError:
        raise sqlite3.ProgrammingError(
            f"Error binding parameter {position}: type '{type(value).__name__}' is not supported"
        ) from None


def _encode_value(parameter: object, position: int) -> tuple[int, bytes]:
    value = check_value(parameter, position)
    if value is None:
        return NULL, _ZERO
    if isinstance(value, int):
        return INTEGER, I64.pack(value)
    if isinstance(value, float):
        return FLOAT, F64.pack(value)
    if isinstance(value, str):
        text = value.encode()
        return (TEXT_WITH_NUL, _encode_blob(text)) if 0 in text else (TEXT, _encode_text(text))
    return BLOB, _encode_blob(value)


def encode_parameters(values: Sequence[Any]) -> bytes:
    if not values:
        return b""
    head = bytearray(len(values).to_bytes(4, "little"))
    parts = []
    for value in values:
        # `executemany` spends most of its time here, so the usual types take no further call.
        kind = type(value)
        if kind is int and -(1 << 63) <= value < 1 << 63:
            code, part = INTEGER, I64.pack(value)
        elif kind is str and "\0" not in value:
            text = value.encode()
            code, part = TEXT, text + _ZERO[len(text) % WORD :]
        elif kind is float:
            code, part = FLOAT, F64.pack(value)
        else:
            code, part = _encode_value(value, len(parts) + 1)
        head.append(code)
        parts.append(part)
    return b"".join([head, _ZERO[: -len(head) % WORD], *parts])


def encode_statement(sql: str, values: Sequence[Any], has_rows: bool) -> bytes:
    """Returns a QuerySQL request if the statement has rows, and otherwise an ExecSQL request."""
    return encode_bound(sql, encode_parameters(values), has_rows)


def encode_bound(sql: str, parameters: bytes, has_rows: bool) -> bytes:
    """Like `encode_statement`, with the result of `encode_parameters`."""
    body = _ZERO + _encode_text(sql.encode()) + parameters
    return _encode_frame(_QUERY_SQL if has_rows else _EXEC_SQL, body, schema=1)


def encode_batch(sql: str, rows: list[bytes]) -> bytes:
    """Returns a Batch request that runs the statement for each result of `encode_parameters`."""
    head = _encode_text(sql.encode()) + _ANY_ROW_COUNT
    return _encode_batch([head + U64.pack(len(row)) + row for row in rows])


def encode_batch_of_texts(texts: list[bytes]) -> bytes:
    """Returns a Batch request that runs each statement. Their parameters are NULL."""
    return _encode_batch([_encode_text(text) + _ANY_ROW_COUNT + _ZERO for text in texts])


def _encode_batch(statements: list[bytes]) -> bytes:
    return _encode_frame(_BATCH, _ZERO + U64.pack(len(statements)) + b"".join(statements))


def encode_open(database: str) -> bytes:
    return _encode_frame(_OPEN, _encode_text(database.encode()) + _ZERO + _encode_text(b""))


def encode_dump(database: str) -> bytes:
    return _encode_frame(_DUMP, _encode_text(database.encode()))


def encode_request_id(request_id: bytes, age_ms: int) -> bytes:
    return _encode_frame(_REQUEST_ID, _ZERO + request_id + U64.pack(age_ms))


def encode_outcome(outcome: bytes) -> bytes:
    return _encode_frame(_OUTCOME, _ZERO + _encode_blob(outcome))


def encode_auth(token: str) -> bytes:
    return _encode_frame(_AUTH, _encode_text(token.encode()))


def encode_read_level(level: str) -> bytes:
    return _encode_frame(_READ_LEVEL, U64.pack(READ_LEVELS.index(level)) + _ZERO)


def encode_hello(create: bool, wants_types: bool = False) -> bytes:
    flags = _HELLO_COLUMNS
    if not create:
        flags |= _HELLO_NO_CREATE
    if wants_types:
        flags |= _HELLO_DECLARED_TYPES
    return _encode_frame(_HELLO, U64.pack(_VERSION_WANTED) + U64.pack(flags))


HANDSHAKE = U64.pack(1)
ASK_LEADER = _encode_frame(_LEADER, _ZERO)
ASK_MEMBERS = _encode_frame(_CLUSTER, _ZERO)
ASK_DESCRIPTION = _encode_frame(_DESCRIBE, _ZERO)
INTERRUPT = _encode_frame(_INTERRUPT, _ZERO)
# An empty text runs nothing. Its answer has the rowid and the row count of the statement before.
ASK_COUNTERS = encode_statement("", [], has_rows=False)


class Reader:
    """Reader of the fields of one answer."""

    def __init__(self, body: bytes):
        self.body = body
        self.offset = 0

    def read_bytes(self, length: int) -> bytes:
        """Reads `length` bytes, and skips the rest of their last word."""
        start = self.offset
        self.offset += length + -length % WORD
        if self.offset > len(self.body):
            raise Malformed("an answer is cut short")
        return self.body[start : start + length]

    def read_u64(self) -> int:
        return U64.unpack(self.read_bytes(WORD))[0]

    def read_i64(self) -> int:
        return I64.unpack(self.read_bytes(WORD))[0]

    def read_blob(self) -> bytes:
        return self.read_bytes(self.read_u64())

    def read_text(self) -> str:
        return self.read_texts(1)[0]

    def read_texts(self, count: int) -> list[str]:
        body, offset = self.body, self.offset
        texts = []
        for _ in range(count):
            end = body.find(0, offset)
            if end < 0:
                raise Malformed("a text has no end")
            texts.append(body[offset:end].decode(errors="replace"))
            offset = end + WORD - end % WORD
        self.offset = offset
        return texts


@dataclass(slots=True)
class Answer:
    """Successful answer to a statement."""

    columns: tuple[str, ...] = ()
    rows: list[Row] = field(default_factory=list)
    # Set if a text in the rows is not UTF-8.
    has_invalid_text: bool = False
    # `last_insert_rowid()` and `changes()` of the node's session. `None` after a query.
    rowid: int | None = None
    changes: int | None = None
    # Set if the request was a BEGIN, and a transaction with its id was committed before.
    already_committed: bool = False
    # Bytes that the client stored with that transaction.
    outcome: bytes = b""
