"""Decodes the rows of an answer, from messages of rows and from messages of columns.

A text need not be UTF-8. The bytes of such a text are kept as lone surrogates, as in a file name.

Invariant: the rows and their hash depend neither on the kind of the messages, nor on their split.
"""

import hashlib
import io
import marshal
import struct
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from . import wire
from .wire import WORD, Answer, Malformed, Reader, Row

_MORE_ROWS = b"\xee" * WORD
_LAST_ROWS = b"\xff" * WORD
_INTEGER_CODES = (wire.INTEGER, wire.UNIX_TIME, wire.BOOLEAN)
_TEXT_CODES = (wire.TEXT, wire.TIME_TEXT)
_SIZED_CODES = (wire.BLOB, wire.TEXT_WITH_NUL)
# A row of two integers, after the word with their type codes.
_INTEGER_PAIR = struct.Struct("<8xqq")

_ROWS_PER_HASH_STEP = 1000
# Later versions of `marshal` also write which values are the same object.
_MARSHAL_VERSION = 2


def add_message(answer: Answer, kind: int, reader: Reader) -> bool:
    """Adds the rows of one message to the answer. Returns true if another message follows."""
    answer.columns = tuple(reader.read_texts(reader.read_u64()))
    if kind == wire.COLUMNS:
        row_count = reader.read_u64()
        columns = [_read_column(answer, reader, row_count) for _ in answer.columns]
        answer.rows += zip(*columns)
    elif _has_only_integer_pairs(answer, reader):
        answer.rows += _INTEGER_PAIR.iter_unpack(reader.read_bytes(len(reader.body) - WORD - reader.offset))
    elif answer.columns:
        _read_rows(answer, reader)

    marker = reader.body[reader.offset :]
    if marker not in (_MORE_ROWS, _LAST_ROWS):
        raise Malformed("the rows have no end")
    return marker == _MORE_ROWS


def compute_hash(rows: list[Row]) -> bytes:
    """Returns a hash of the values and their types. Only this process can compare it."""
    if not rows:
        return b""
    digest = hashlib.blake2b(digest_size=16)
    for start in range(0, len(rows), _ROWS_PER_HASH_STEP):
        digest.update(marshal.dumps(rows[start : start + _ROWS_PER_HASH_STEP], _MARSHAL_VERSION))
    return digest.digest()


def restore_bytes(text: str) -> bytes:
    """Returns a text of a row as the database has it."""
    return text.encode(errors="surrogateescape")


def _decode_text(answer: Answer, data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError:
        answer.has_invalid_text = True
        return data.decode(errors="surrogateescape")


def _has_only_integer_pairs(answer: Answer, reader: Reader) -> bool:
    """True for the Rows message that answers a batch, which can be decoded at once."""
    if len(answer.columns) != 2:
        return False
    rows = reader.body[reader.offset : -WORD]
    size = _INTEGER_PAIR.size
    return len(rows) % size == 0 and set(rows[::size]) == {wire.INTEGER << 4 | wire.INTEGER}


def _read_rows(answer: Answer, reader: Reader) -> None:
    """Reads all rows of a Rows message. A call of the reader for each value would take most of the time."""
    body = reader.body
    offset = reader.offset
    code_bytes = (len(answer.columns) + 1) // 2
    rows_end = len(body) - WORD
    value: Any
    try:
        while offset < rows_end:
            # Each value has four bits for its type. The lowest bits belong to the first value.
            codes = int.from_bytes(body[offset : offset + code_bytes], "little")
            offset += code_bytes + -code_bytes % WORD
            row = []
            for _ in answer.columns:
                code = codes & 0xF
                codes >>= 4
                size = WORD
                if code in _INTEGER_CODES:
                    [value] = wire.I64.unpack_from(body, offset)
                elif code in _TEXT_CODES:
                    end = body.index(0, offset)
                    value = _decode_text(answer, body[offset:end])
                    size = end + 1 - offset
                elif code == wire.FLOAT:
                    [value] = wire.F64.unpack_from(body, offset)
                elif code == wire.NULL:
                    value = None
                elif code in _SIZED_CODES:
                    size += wire.U64.unpack_from(body, offset)[0]
                    data = body[offset + WORD : offset + size]
                    value = data if code == wire.BLOB else _decode_text(answer, data)
                else:
                    raise Malformed(f"a value has the unknown type {code}")
                row.append(value)
                offset += size + -size % WORD
            answer.rows.append(tuple(row))
    except (struct.error, ValueError, OverflowError):
        raise Malformed("an answer is cut short") from None
    reader.offset = offset


def _read_column(answer: Answer, reader: Reader, row_count: int) -> Iterable[Any]:
    """Reads one column of a Columns message. It has the values of each type apart."""
    codes = reader.read_blob()
    integers = _unpack_numbers("q", reader.read_blob())
    floats = _unpack_numbers("d", reader.read_blob())
    # A NUL follows the last text too, so the last part is no value.
    texts = _decode_text(answer, reader.read_blob()).split("\0")[:-1]
    blobs, texts_with_nul = _read_sized_values(reader, codes)

    values_by_code: dict[int, Sequence[Any]] = {
        wire.INTEGER: integers,
        wire.FLOAT: floats,
        wire.TEXT: texts,
        wire.BLOB: blobs,
        wire.NULL: [None] * codes.count(wire.NULL),
        wire.TEXT_WITH_NUL: [_decode_text(answer, text) for text in texts_with_nul],
    }
    present = {code: values for code, values in values_by_code.items() if values}
    fits_codes = all(len(values) == codes.count(code) for code, values in present.items())
    if not fits_codes or not row_count == len(codes) == sum(map(len, present.values())):
        raise Malformed("the values of a column do not fit its types")

    if len(present) == 1:
        return present[codes[0]]
    # Each code takes the next value of its type.
    iterators: dict[int, Iterator[Any]] = {code: iter(values) for code, values in present.items()}
    return map(next, map(iterators.__getitem__, codes))


def _unpack_numbers(letter: str, data: bytes) -> tuple[Any, ...]:
    return struct.unpack_from(f"<{len(data) // WORD}{letter}", data)


def _read_sized_values(reader: Reader, codes: bytes) -> tuple[list[bytes], list[bytes]]:
    """Returns the blobs of a column, and its texts that contain a NUL."""
    lengths = _unpack_numbers("Q", reader.read_blob())
    data = reader.read_blob()
    if sum(lengths) != len(data):
        raise Malformed("the blobs of a column do not fit their lengths")
    values = list(map(io.BytesIO(data).read, lengths))
    if wire.TEXT_WITH_NUL not in codes:
        return values, []

    coded = list(zip([code for code in codes if code in _SIZED_CODES], values))
    blobs = [value for code, value in coded if code == wire.BLOB]
    texts = [value for code, value in coded if code == wire.TEXT_WITH_NUL]
    return blobs, texts
