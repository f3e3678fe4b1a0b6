"""Bytes of requests and answers, as docs/format.md defines them.

Invariant: this module does no I/O.
"""

import hashlib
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
FILES = 9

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

# Type codes of values.
_INTEGER, _FLOAT, _TEXT, _BLOB, _NULL = 1, 2, 3, 4, 5
_UNIX_TIME, _TIME_TEXT, _BOOLEAN, _TEXT_WITH_NUL = 9, 10, 11, 12

_U64, _I64, _F64 = struct.Struct("<Q"), struct.Struct("<q"), struct.Struct("<d")
# A row of two integers, after the word with their type codes.
_INTEGER_PAIR = struct.Struct("<8xqq")
_ZERO = bytes(WORD)
_ANY_ROW_COUNT = b"\xff" * WORD
_MORE_ROWS, _LAST_ROWS = b"\xee" * WORD, b"\xff" * WORD


class Malformed(Exception):
    """An answer breaks the protocol."""


def _pad(data: bytes) -> bytes:
    return data + bytes(-len(data) % WORD)


def _encode_text(text: bytes) -> bytes:
    return _pad(text + b"\0")


def _encode_blob(blob: bytes) -> bytes:
    return _U64.pack(len(blob)) + _pad(blob)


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
        return _NULL, _ZERO
    if isinstance(value, int):
        return _INTEGER, _I64.pack(value)
    if isinstance(value, float):
        return _FLOAT, _F64.pack(value)
    if isinstance(value, str):
        text = value.encode()
        return (_TEXT_WITH_NUL, _encode_blob(text)) if 0 in text else (_TEXT, _encode_text(text))
    return _BLOB, _encode_blob(value)


def encode_parameters(values: Sequence[Any]) -> bytes:
    if not values:
        return b""
    head = bytearray(len(values).to_bytes(4, "little"))
    parts = []
    for value in values:
        # `executemany` spends most of its time here, so the usual types take no further call.
        kind = type(value)
        if kind is int and -(1 << 63) <= value < 1 << 63:
            code, part = _INTEGER, _I64.pack(value)
        elif kind is str and "\0" not in value:
            text = value.encode()
            code, part = _TEXT, text + _ZERO[len(text) % WORD :]
        elif kind is float:
            code, part = _FLOAT, _F64.pack(value)
        else:
            code, part = _encode_value(value, len(parts) + 1)
        head.append(code)
        parts.append(part)
    return b"".join([head, _ZERO[: -len(head) % WORD], *parts])


def encode_statement(sql: str, values: list, has_rows: bool) -> bytes:
    """Returns a QuerySQL request if the statement has rows, and otherwise an ExecSQL request."""
    return encode_bound(sql, encode_parameters(values), has_rows)


def encode_bound(sql: str, parameters: bytes, has_rows: bool) -> bytes:
    """Like `encode_statement`, with the result of `encode_parameters`."""
    body = _ZERO + _encode_text(sql.encode()) + parameters
    return _encode_frame(_QUERY_SQL if has_rows else _EXEC_SQL, body, schema=1)


def encode_batch(sql: str, rows: list[bytes]) -> bytes:
    """Returns a Batch request that runs the statement for each result of `encode_parameters`."""
    head = _encode_text(sql.encode()) + _ANY_ROW_COUNT
    statements = b"".join([head + _U64.pack(len(row)) + row for row in rows])
    return _encode_frame(_BATCH, _ZERO + _U64.pack(len(rows)) + statements)


def encode_open(database: str) -> bytes:
    return _encode_frame(_OPEN, _encode_text(database.encode()) + _ZERO + _encode_text(b""))


def encode_dump(database: str) -> bytes:
    return _encode_frame(_DUMP, _encode_text(database.encode()))


def encode_request_id(request_id: bytes, age_ms: int) -> bytes:
    return _encode_frame(_REQUEST_ID, _ZERO + request_id + _U64.pack(age_ms))


def encode_outcome(outcome: bytes) -> bytes:
    return _encode_frame(_OUTCOME, _ZERO + _encode_blob(outcome))


def encode_auth(token: str) -> bytes:
    return _encode_frame(_AUTH, _encode_text(token.encode()))


def encode_read_level(level: str) -> bytes:
    return _encode_frame(_READ_LEVEL, _U64.pack(READ_LEVELS.index(level)) + _ZERO)


def encode_hello(create: bool, wants_types: bool = False) -> bytes:
    flags = 0 if create else _HELLO_NO_CREATE
    if wants_types:
        flags |= _HELLO_DECLARED_TYPES
    return _encode_frame(_HELLO, _U64.pack(_VERSION_WANTED) + _U64.pack(flags))


HANDSHAKE = _U64.pack(1)
ASK_LEADER = _encode_frame(_LEADER, _ZERO)
ASK_MEMBERS = _encode_frame(_CLUSTER, _ZERO)
ASK_DESCRIPTION = _encode_frame(_DESCRIBE, _ZERO)
INTERRUPT = _encode_frame(_INTERRUPT, _ZERO)
# An empty text runs nothing. Its answer has the rowid and the row count of the statement before.
ASK_COUNTERS = encode_statement("", [], has_rows=False)


class Reader:
    """Reader of the fields of one answer."""

    def __init__(self, body: bytearray):
        self.body = body
        self.offset = 0

    def read_bytes(self, length: int) -> bytearray:
        """Reads `length` bytes, and skips the rest of their last word."""
        start = self.offset
        self.offset += length + -length % WORD
        if self.offset > len(self.body):
            raise Malformed("an answer is cut short")
        return self.body[start : start + length]

    def read_u64(self) -> int:
        return _U64.unpack(self.read_bytes(WORD))[0]

    def read_i64(self) -> int:
        return _I64.unpack(self.read_bytes(WORD))[0]

    def read_raw_text(self) -> bytearray:
        end = self.body.find(0, self.offset)
        if end < 0:
            raise Malformed("a text has no end")
        return self.read_bytes(end + 1 - self.offset)[:-1]

    def read_text(self) -> str:
        return self.read_raw_text().decode(errors="replace")

    def read_value(self, code: int) -> object:
        """Reads a value. A text is a `bytearray`, because it need not be UTF-8."""
        if code in (_INTEGER, _UNIX_TIME, _BOOLEAN):
            return self.read_i64()
        if code in (_TEXT, _TIME_TEXT):
            return self.read_raw_text()
        if code == _FLOAT:
            return _F64.unpack(self.read_bytes(WORD))[0]
        if code == _BLOB:
            return bytes(self.read_bytes(self.read_u64()))
        if code == _TEXT_WITH_NUL:
            return self.read_bytes(self.read_u64())
        if code == _NULL:
            self.read_bytes(WORD)
            return None
        raise Malformed(f"a value has the unknown type {code}")


@dataclass
class Answer:
    """Successful answer to a statement."""

    columns: tuple[str, ...] = ()
    rows: list[list] = field(default_factory=list)
    # Hash of the rows. It does not depend on how the node splits them into messages.
    digest: bytes = b""
    # `last_insert_rowid()` and `changes()` of the node's session. `None` after a query.
    rowid: int | None = None
    changes: int | None = None
    # Set if the request was a BEGIN, and a transaction with its id was committed before.
    already_committed: bool = False
    # Bytes that the client stored with that transaction.
    outcome: bytes = b""


class RowsDecoder:
    """Collector of the Rows messages of one answer."""

    def __init__(self):
        self.answer = Answer()
        self._hash = hashlib.blake2b(digest_size=16)

    def add_message(self, reader: Reader) -> bool:
        """Adds the rows of one message. Returns true if another message follows."""
        self.answer.columns = tuple(reader.read_text() for _ in range(reader.read_u64()))
        count, end = len(self.answer.columns), len(reader.body) - WORD
        marker = reader.body[end:]
        if marker not in (_MORE_ROWS, _LAST_ROWS) or (count == 0 and reader.offset < end):
            raise Malformed("the rows have no end")
        self._hash.update(reader.body[reader.offset : end])
        self.answer.digest = self._hash.digest()
        if count == 2 and self._add_integer_pairs(reader.body[reader.offset : end]):
            return marker == _MORE_ROWS
        while reader.offset < end:
            codes = reader.read_bytes((count + 1) // 2)
            self.answer.rows.append(
                [reader.read_value(codes[n // 2] >> n % 2 * 4 & 0xF) for n in range(count)]
            )
        return marker == _MORE_ROWS

    def _add_integer_pairs(self, rows: bytearray) -> bool:
        """Decodes the answer to a batch at once. Returns false if a value is not an integer."""
        size = _INTEGER_PAIR.size
        if len(rows) % size or set(rows[::size]) != {_INTEGER << 4 | _INTEGER}:
            return False
        self.answer.rows += map(list, _INTEGER_PAIR.iter_unpack(rows))
        return True
