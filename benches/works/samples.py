"""The tables of the works, and their rows. A function that takes a database is a `Sample`."""

import functools
import random
import re
from collections.abc import Sequence
from typing import TypeVar

from .databases import Database, Row, insert_sql

T = TypeVar("T")

COLUMNS = ("id", "name", "quantity", "price", "day")
ITEM = "CREATE TABLE item(id INTEGER PRIMARY KEY, name TEXT, quantity INTEGER, price REAL, day TEXT);"
FETCH = "SELECT * FROM item"
READ = "SELECT * FROM item WHERE id = ?"
INSERT = insert_sql("item", len(COLUMNS))
# An item as JSON, in the dialect of SQLite. `{row}` stands for a prefix such as `new.`.
JSON_OBJECT = "json_object(" + ", ".join(f"'{column}', {{row}}{column}" for column in COLUMNS) + ")"


def item(key: int) -> Row:
    return key, f"item{key * 7919 % 1_000_003}", key % 1000, key % 9973 / 100, f"2026-03-{1 + key % 28:02}"


@functools.cache
def item_rows(count: int) -> list[Row]:
    return [item(key) for key in range(1, count + 1)]


def fields(row: Row) -> dict[str, object]:
    return dict(zip(COLUMNS, row, strict=True))


def fields_without_id(count: int) -> list[dict[str, object]]:
    return [dict(zip(COLUMNS[1:], row[1:], strict=True)) for row in item_rows(count)]


def inserts(count: int, between: str = "\n") -> str:
    return between.join(f"INSERT INTO item VALUES {row!r};" for row in item_rows(count))


def in_transaction(script: str) -> str:
    return f"BEGIN;\n{script}\nCOMMIT;\n"


def keys(count: int) -> list[int]:
    """Chooses a tenth of the keys of a table, which must have ten times `count` rows."""
    return random.Random(count).sample(range(1, 10 * count + 1), count)


def parts(values: Sequence[T], length: int) -> list[Sequence[T]]:
    return [values[start : start + length] for start in range(0, len(values), length)]


def printed_items(text: str) -> list[Row]:
    """Finds the items in any format. Only their values have digits, and the border of psql's HTML."""
    values = re.findall(r"(?:item)?\d[\d.-]*", text.replace('border="1"', ""))
    # Tools print a price with different numbers of digits.
    return [(key, name, quantity, float(price), day) for key, name, quantity, price, day in parts(values, len(COLUMNS))]


def items(database: Database, count: int) -> None:
    database.execute(ITEM)
    database.fill("item", item_rows(count))


def wide_items(database: Database, count: int) -> None:
    """Has 31 columns, with a NULL in every fifth row."""
    groups = ", ".join(f"a{group} TEXT, b{group} INTEGER, c{group} REAL" for group in range(10))
    database.execute(f"CREATE TABLE item(id INTEGER PRIMARY KEY, {groups})")
    rows = []
    for key in range(count):
        values = [value for group in range(10) for value in item(key + group)[1:4]]
        if key % 5 == 0:
            values[key // 5 % len(values)] = None
        rows.append((key, *values))
    database.fill("item", rows)


def texts(database: Database, count: int) -> None:
    """Has texts of about 1 KB, of which every tenth is not ASCII."""
    source = random.Random(count)
    database.execute("CREATE TABLE item(id INTEGER PRIMARY KEY, body TEXT)")
    database.fill("item", [(key, source.randbytes(450).hex(" ", 4) + "é" * (key % 10 == 0)) for key in range(count)])


def blobs(database: Database, count: int) -> None:
    source = random.Random(count)
    database.execute("CREATE TABLE item(id INTEGER PRIMARY KEY, body BLOB)")
    database.fill("item", [(key, source.randbytes(10_000)) for key in range(count)])


def linked_table(number: int) -> str:
    """Returns the SQL of a table that has an index, and refers to the one before it."""
    parent = f"part_{max(0, number - 1)}"
    columns = f"id INTEGER PRIMARY KEY, name TEXT NOT NULL, price REAL, parent INTEGER REFERENCES {parent}(id)"
    return f"CREATE TABLE part_{number}({columns});\nCREATE INDEX by_name_{number} ON part_{number}(name);\n"


def linked_tables(database: Database, count: int) -> None:
    # PostgreSQL plans its queries of the catalog badly without statistics.
    statistics = database.store.pick("", "ANALYZE", "")
    database.execute(in_transaction("".join(map(linked_table, range(count)))) + statistics)


def sales(database: Database, count: int) -> None:
    """Has a deferred foreign key, as Django makes them."""
    items(database, max(1, count // 10))
    reference = "item INTEGER REFERENCES item(id) DEFERRABLE INITIALLY DEFERRED"
    database.execute(f"CREATE TABLE sale(id INTEGER PRIMARY KEY, {reference}); CREATE INDEX by_item ON sale(item)")
    database.fill("sale", [(key, 1 + key // 10) for key in range(count)])
