"""Quire's module of the DB-API, beside psycopg and sqlite3."""

from functools import partial

from . import samples
from .databases import PostgresStore
from .trial import PARITY, READ_AT_LEADER, Rows, Sample, Trial, Work

# SQLite takes at most 32,766 parameters.
LIST_LENGTH_MAX = 30_000
LIST_REPEATS = 5


def fetch(trial: Trial, sample: Sample = samples.items) -> Rows:
    connection = trial.connect(trial.sample(sample))
    # As text, PostgreSQL would send two digits for each byte.
    is_binary = sample is samples.blobs and isinstance(trial.store, PostgresStore)
    cursor = connection.cursor(binary=True) if is_binary else connection.cursor()
    with trial.timed():
        rows: Rows = cursor.execute(samples.FETCH).fetchall()
    return rows


def iterate(trial: Trial) -> Rows:
    connection = trial.connect(trial.sample(samples.items))
    with trial.timed():
        return list(connection.execute(samples.FETCH))


def read_by_key(trial: Trial) -> Rows:
    cursor = trial.connect(trial.sample(samples.items, 10 * trial.size)).cursor()
    sql = trial.store.translate(samples.READ)
    keys = samples.keys(trial.size)
    with trial.timed():
        return [cursor.execute(sql, (key,)).fetchone() for key in keys]


def read_lists(trial: Trial) -> Rows:
    cursor = trial.connect(trial.sample(samples.items, 10 * trial.size)).cursor()
    lists = samples.parts(samples.keys(trial.size), LIST_LENGTH_MAX) * LIST_REPEATS
    rows = []
    with trial.timed():
        for keys in lists:
            if isinstance(trial.store, PostgresStore):
                cursor.execute(f"{samples.FETCH} WHERE id = ANY(%s)", [keys])
            else:
                cursor.execute(f"{samples.FETCH} WHERE id IN ({', '.join('?' * len(keys))})", keys)
            rows += cursor.fetchall()
    return rows


def connect(trial: Trial) -> Rows:
    database = trial.sample(samples.items, 10 * trial.size)
    sql = trial.store.translate(samples.READ)
    rows = []
    with trial.timed():
        for key in samples.keys(trial.size):
            with database.connect() as connection:
                rows += connection.execute(sql, (key,)).fetchall()
    return rows


def execute_many(trial: Trial, is_generator: bool = False, is_transaction: bool = True) -> Rows:
    database = trial.new(samples.ITEM)
    cursor = trial.connect(database).cursor()
    sql = trial.store.translate(samples.INSERT)
    rows = samples.item_rows(trial.size)
    with trial.timed():
        if is_transaction:
            cursor.execute("BEGIN")
        cursor.executemany(sql, (row for row in rows) if is_generator else rows)
        if is_transaction:
            cursor.execute("COMMIT")
    return database.read("item")


def execute_script(trial: Trial) -> Rows:
    database = trial.new(samples.ITEM)
    connection = trial.connect(database)
    script = samples.in_transaction(samples.inserts(trial.size))
    with trial.timed():
        trial.store.run_script(connection, script)
    return database.read("item")


WORKS = [
    Work("Python: fetch rows of 5 columns", 100_000, fetch, PARITY),
    Work("Python: fetch rows of 31 columns", 20_000, partial(fetch, sample=samples.wide_items), PARITY),
    Work("Python: fetch texts of 1 KB", 20_000, partial(fetch, sample=samples.texts), PARITY),
    Work("Python: fetch blobs of 10 KB", 2_000, partial(fetch, sample=samples.blobs), PARITY),
    Work("Python: iterate over rows", 100_000, iterate, PARITY),
    Work("Python: reads by key", 1_000, read_by_key, READ_AT_LEADER),
    Work("Python: IN lists", 10_000, read_lists, PARITY),
    Work("Python: connects", 100, connect),
    Work("Python: `executemany` of a list", 20_000, execute_many, PARITY),
    Work("Python: `executemany` with autocommit", 1_000, partial(execute_many, is_transaction=False), PARITY),
    Work("Python: `executemany` of a generator", 2_000, partial(execute_many, is_generator=True)),
    Work("Python: `executescript` of inserts", 10_000, execute_script, PARITY),
]
