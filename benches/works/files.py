"""`quire import` and `quire export` of a table, and the import of SQL from other programs."""

import json
from collections.abc import Callable
from functools import partial

from . import samples, shell
from .trial import PARITY, Rows, Trial, Work, psql

SEPARATORS = {"csv": ",", "tsv": "\t"}
FORMATS = [*SEPARATORS, "jsonl", "json"]


def table_text(form: str, count: int) -> str:
    rows = samples.item_rows(count)
    if form == "json":
        return json.dumps([samples.fields(row) for row in rows]) + "\n"
    if form == "jsonl":
        return "".join(json.dumps(samples.fields(row)) + "\n" for row in rows)
    return "".join(SEPARATORS[form].join(map(str, row)) + "\n" for row in [samples.COLUMNS, *rows])


def copy_options(form: str) -> str:
    return f"(FORMAT csv, HEADER, DELIMITER '{SEPARATORS[form]}')"


def postgres_import(form: str, path: str) -> list[str]:
    if form in SEPARATORS:
        return psql(f"\\copy item FROM {path} {copy_options(form)}")
    populate = "json_populate_recordset" if form == "json" else "json_populate_record"
    return psql(
        "CREATE TEMP TABLE line(value json)",
        f"\\copy line FROM {path}",
        f"INSERT INTO item SELECT found.* FROM line, {populate}(NULL::item, value) AS found",
    )


def sqlite_import(form: str, path: str) -> list[str]:
    if form in SEPARATORS:
        return [f".separator '{SEPARATORS[form]}'", f".import --skip 1 {path} item"]
    insert = "INSERT INTO item SELECT " + ", ".join(f"value ->> '{column}'" for column in samples.COLUMNS)
    if form == "json":
        return [f"{insert} FROM json_each(CAST(readfile('{path}') AS TEXT))"]
    return ["CREATE TEMP TABLE line(value)", f".import --schema temp {path} line", f"{insert} FROM line"]


def import_table(form: str, trial: Trial) -> Rows:
    database = trial.new(samples.ITEM)
    path = str(trial.write(f"items.{form}", table_text(form, trial.size)))
    quire = ["import", database.name, path, "--table=item"]
    trial.run(database, quire, postgres_import(form, path), sqlite_import(form, path))
    return database.read("item")


def export_table(form: str, trial: Trial) -> Rows:
    database = trial.sample(samples.items)
    postgres = {
        "json": shell.POSTGRES_MODES["json"],
        "jsonl": psql("COPY (SELECT row_to_json(item) FROM item) TO STDOUT"),
    }.get(form) or psql(f"COPY item TO STDOUT {copy_options(form)}")
    quire = ["export", database.name, "--table=item", f"--format={form}"]
    return samples.printed_items(trial.run(database, quire, postgres, shell.sqlite_mode(form.replace("tsv", "tabs"))))


def one_line(count: int) -> str:
    return samples.inserts(count, between="")


def one_insert(count: int) -> str:
    return "INSERT INTO item VALUES " + ",\n".join(map(repr, samples.item_rows(count))) + ";"


def one_text(lines: int) -> str:
    """A reader that looks for a statement's end anew at each semicolon would take quadratic time."""
    return "INSERT INTO item(name) VALUES ('" + "let x = y + z;\n" * lines + "');"


def import_sql(statements: Callable[[int], str], trial: Trial) -> Rows:
    database = trial.unused()
    script = samples.in_transaction(trial.store.translate(samples.ITEM) + statements(trial.size))
    path = trial.write("items.sql", script)
    trial.run(database, ["import", database.name, str(path)], ["psql", f"--file={path}"], [f".read {path}"])
    return database.read("item")


WORKS = [
    *(Work(f"`import`: {form}", 50_000, partial(import_table, form), PARITY) for form in FORMATS),
    Work("`import`: SQL in one line", 10_000, partial(import_sql, one_line), PARITY),
    Work("`import`: SQL with one INSERT", 50_000, partial(import_sql, one_insert), PARITY),
    Work("`import`: SQL with one text of many lines", 100_000, partial(import_sql, one_text), PARITY),
    *(Work(f"`export`: {form}", 100_000, partial(export_table, form), PARITY) for form in FORMATS),
]
