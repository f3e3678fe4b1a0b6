"""`quire migrate`. psql and sqlite3 run the same files in one transaction, and record each of them."""

from . import samples
from .databases import Database
from .trial import PARITY, Rows, Trial, Work

# The cost should not grow at all. This leaves room for the noise of so short a time.
FLAT_GROWTH_MAX = 1.5


def apply(trial: Trial, database: Database, migrations: list[str]) -> None:
    include = trial.store.pick("", "\\i", ".read")
    steps = ["CREATE TABLE history(name TEXT PRIMARY KEY);"]
    for number, migration in enumerate(migrations, 1):
        path = trial.write(f"migrations/{number}_step.sql", trial.store.translate(migration))
        steps += [f"{include} {path}", f"INSERT INTO history VALUES ('{path.name}');"]

    script = trial.write("all.sql", samples.in_transaction("\n".join(steps)))
    trial.run(
        database,
        quire=["migrate", database.name, str(trial.directory / "migrations")],
        postgres=["psql", f"--file={script}"],
        file=["PRAGMA foreign_keys = ON", f".read {script}"],
    )


def many_files(trial: Trial) -> Rows:
    database = trial.new(samples.ITEM)
    numbers = range(trial.size)
    insert = "INSERT INTO part_{0}(name) VALUES ('part {0}');"
    apply(trial, database, [samples.linked_table(number) + insert.format(number) for number in numbers])
    return database.read(*(f"part_{number}" for number in numbers))


def beside_rows(trial: Trial) -> Rows:
    database = trial.sample(samples.sales)
    history = trial.store.pick("quire_migrations", "history", "history")
    trial.cleanup.callback(database.execute, f"DROP TABLE IF EXISTS note; DROP TABLE IF EXISTS {history}")

    first = "CREATE TABLE note(id INTEGER PRIMARY KEY); INSERT INTO note VALUES (1);"
    later = [f"ALTER TABLE note ADD COLUMN part_{number} INTEGER DEFAULT {number};" for number in range(9)]
    apply(trial, database, [first, *later])
    return database.read("note")


WORKS = [
    Work("`migrate`: many files", 300, many_files, PARITY),
    Work("`migrate`: ten files beside deferred references", 200_000, beside_rows, PARITY, FLAT_GROWTH_MAX),
]
