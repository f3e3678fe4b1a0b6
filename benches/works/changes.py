"""Recorded changes. The other stores record theirs with a trigger, so that they outlast a failover too."""

import itertools
import json
import urllib.request
from functools import partial
from typing import Any

from . import samples
from .databases import Database, PostgresStore, QuireStore
from .trial import Rows, Trial, Work

POSTGRES_TRIGGER = """
CREATE TABLE change(id INTEGER PRIMARY KEY, kind TEXT, old_row jsonb, new_row jsonb);
CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  INSERT INTO change(kind, old_row, new_row) VALUES (lower(TG_OP), to_jsonb(OLD), to_jsonb(NEW));
  RETURN NULL;
END $$;
CREATE TRIGGER record AFTER UPDATE ON item FOR EACH ROW EXECUTE FUNCTION record();
"""
SQLITE_TRIGGER = f"""
CREATE TABLE change(id INTEGER PRIMARY KEY, kind TEXT, old_row TEXT, new_row TEXT);
CREATE TRIGGER record AFTER UPDATE ON item BEGIN
  INSERT INTO change(kind, old_row, new_row)
  VALUES ('update', {samples.JSON_OBJECT.format(row="old.")}, {samples.JSON_OBJECT.format(row="new.")});
END;
"""


def read_stream(address: str, database: Database, count: int) -> list[Any]:
    with urllib.request.urlopen(f"http://{address}/db/{database.name}/changes?after=oldest") as stream:
        messages = (json.loads(line.removeprefix(b"data:")) for line in stream if line.startswith(b"data:"))
        # The first message is empty, and the stream has no end.
        changes = itertools.islice(filter(None, messages), count)
        return [(change["kind"], change["before"], change["after"]) for change in changes]


def read_table(connection: Any, is_decoded: bool) -> list[Any]:
    rows: list[Any] = connection.execute("SELECT kind, old_row, new_row FROM change ORDER BY id").fetchall()
    return rows if is_decoded else [(kind, json.loads(old), json.loads(new)) for kind, old, new in rows]


def record_and_read(trial: Trial, times_recording: bool) -> Rows:
    store = trial.store
    database = trial.unused()
    samples.items(database, trial.size)
    connection = trial.connect(database)
    if isinstance(store, QuireStore):
        store.request("PUT", f"/db/{database.name}/changes")
        read = partial(read_stream, store.address(), database, trial.size)
    else:
        database.execute(store.pick("", POSTGRES_TRIGGER, SQLITE_TRIGGER))
        read = partial(read_table, connection, isinstance(store, PostgresStore))

    with trial.timed(times_recording):
        connection.execute("UPDATE item SET quantity = quantity + 1")
    with trial.timed(not times_recording):
        changes = read()
    return [(before["id"], kind, before, after) for kind, before, after in changes]


WORKS = [
    Work("Changes: record an update of all rows", 20_000, partial(record_and_read, times_recording=True)),
    Work("Changes: read", 20_000, partial(record_and_read, times_recording=False)),
]
