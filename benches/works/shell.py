"""`quire sql` beside psql and sqlite3: scripts, and each mode of output."""

from functools import partial

from . import samples
from .databases import Database
from .trial import PARITY, Rows, Trial, Work, psql

VALUES = "%s,%L,%s,%s,%L"
ALIGNED = [*psql(samples.FETCH), "--pset=footer=off"]
BOXED = [*ALIGNED, "--pset=border=2", "--pset=linestyle=unicode"]
UNALIGNED = ["--no-align", "--tuples-only"]


def select(expression: str) -> list[str]:
    return [*psql(f"SELECT {expression} FROM item"), *UNALIGNED]


# What comes closest to each mode in psql.
POSTGRES_MODES = {
    "table": BOXED,
    "box": BOXED,
    "column": ALIGNED,
    "markdown": [*ALIGNED, "--pset=border=2"],
    "csv": [*ALIGNED, "--csv"],
    "list": select("*"),
    "tabs": [*select("*"), "--field-separator=\t"],
    "line": [*select("*"), "--expanded"],
    "html": [*ALIGNED, "--html"],
    "json": select("json_agg(item)"),
    "jsonl": select("row_to_json(item)"),
    "quote": select(f"format('{VALUES}', {', '.join(samples.COLUMNS)})"),
    "insert": select(f"format('INSERT INTO item VALUES({VALUES});', {', '.join(samples.COLUMNS)})"),
}


def sqlite_mode(mode: str) -> list[str]:
    if mode == "jsonl":
        return [f"SELECT {samples.JSON_OBJECT.format(row='')} FROM item"]
    return [f".mode {mode}", samples.FETCH]


def print_rows(mode: str, trial: Trial) -> Rows:
    database = trial.sample(samples.items)
    quire = ["sql", database.name, samples.FETCH, f"--mode={mode}"]
    return samples.printed_items(trial.run(database, quire, POSTGRES_MODES[mode], sqlite_mode(mode)))


def run_script(trial: Trial, database: Database, script: str) -> str:
    path = trial.write("script.sql", script)
    return trial.run(
        database,
        quire=["sql", database.name, f"--file={path}", "--mode=list"],
        postgres=["psql", f"--file={path}", *UNALIGNED],
        file=[f".read {path}"],
    )


def read(trial: Trial) -> Rows:
    script = "".join(f"{samples.READ.replace('?', str(key))};\n" for key in samples.keys(trial.size))
    return samples.printed_items(run_script(trial, trial.sample(samples.items, 10 * trial.size), script))


def write(trial: Trial, is_transaction: bool) -> Rows:
    database = trial.new(samples.ITEM)
    script = samples.inserts(trial.size)
    run_script(trial, database, samples.in_transaction(script) if is_transaction else script)
    return database.read("item")


WORKS = [
    Work("`sql`: script of reads", 5_000, read, PARITY),
    Work("`sql`: script of inserts in a transaction", 5_000, partial(write, is_transaction=True), PARITY),
    Work("`sql`: script of inserts without one", 500, partial(write, is_transaction=False), PARITY),
    *(Work(f"`sql`: rows in the mode {mode}", 50_000, partial(print_rows, mode), PARITY) for mode in POSTGRES_MODES),
]
