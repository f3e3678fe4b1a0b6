"""HTTP and Hrana from Python. The other stores have neither, so they run the works of python.py.

PostgreSQL always reads at its primary, because a standby would not be linearizable.
"""

import contextlib
import http.client
import importlib
import json
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from . import python, samples
from .databases import Database, QuireStore
from .trial import (
    LARGE_ANSWER,
    READ_AT_LEADER,
    READ_THROUGH_FOLLOWER,
    Rows,
    Trial,
    Work,
)

libsql = importlib.import_module("libsql")


class Client:
    """One open connection. Each way to query returns values of Python, as a driver does."""

    def __init__(self, trial: Trial, address: str, database: Database) -> None:
        self.connection = trial.cleanup.enter_context(contextlib.closing(http.client.HTTPConnection(address)))
        self.connection.connect()
        self.path = f"/db/{database.name}/"

    def post(self, route: str, body: object, accept: str = "application/json") -> bytes:
        self.connection.request("POST", self.path + route, json.dumps(body).encode(), {"Accept": accept})
        answer = self.connection.getresponse()
        if answer.status != 200:
            raise RuntimeError(answer.read().decode())
        return answer.read()

    def query(self, sql: str, keys: Sequence[int]) -> Any:
        return json.loads(self.post("query", {"sql": sql, "args": keys}))["rows"]

    def query_lines(self, sql: str, keys: Sequence[int]) -> Any:
        lines = self.post("query", {"sql": sql, "args": keys}, "application/x-ndjson").decode().splitlines()
        return [json.loads(line).values() for line in lines]

    def query_hrana(self, sql: str, keys: Sequence[int]) -> Any:
        statement = {"sql": sql, "args": [{"type": "integer", "value": str(key)} for key in keys]}
        body = {"requests": [{"type": "execute", "stmt": statement}, {"type": "close"}]}
        rows = json.loads(self.post("v2/pipeline", body))["results"][0]["response"]["result"]["rows"]
        return [[int(cell["value"]) if cell["type"] == "integer" else cell["value"] for cell in row] for row in rows]


Query = Callable[[Client, str, Sequence[int]], Any]


def fetch(query: Query, trial: Trial) -> Rows:
    if not isinstance(trial.store, QuireStore):
        return python.fetch(trial)
    client = Client(trial, trial.store.address(), trial.sample(samples.items))
    with trial.timed():
        rows: Rows = query(client, samples.FETCH, [])
    return rows


def read_by_key(query: Query, trial: Trial, is_leader: bool = True) -> Rows:
    if not isinstance(trial.store, QuireStore):
        return python.read_by_key(trial)
    client = Client(trial, trial.store.address(is_leader), trial.sample(samples.items, 10 * trial.size))
    keys = samples.keys(trial.size)
    with trial.timed():
        return [query(client, samples.READ, [key])[0] for key in keys]


def connect_libsql(trial: Trial, address: str, database: Database) -> Any:
    connection = libsql.connect(f"http://{address}/db/{database.name}/")
    trial.cleanup.callback(connection.close)
    connection.execute("SELECT 1").fetchall()
    return connection


def fetch_with_libsql(trial: Trial) -> Rows:
    if not isinstance(trial.store, QuireStore):
        return python.fetch(trial)
    connection = connect_libsql(trial, trial.store.address(), trial.sample(samples.items))
    with trial.timed():
        rows: Rows = connection.execute(samples.FETCH).fetchall()
    return rows


def execute_many_with_libsql(trial: Trial) -> Rows:
    if not isinstance(trial.store, QuireStore):
        return python.execute_many(trial)
    database = trial.new(samples.ITEM)
    connection = connect_libsql(trial, trial.store.address(), database)
    rows = samples.item_rows(trial.size)
    with trial.timed():
        connection.executemany(samples.INSERT, rows)
        connection.commit()
    return database.read("item")


def single_reads(protocol: str, query: Query) -> list[Work]:
    read = partial(read_by_key, query)
    return [
        Work(f"{protocol}: reads at the leader", 1_000, read, READ_AT_LEADER),
        Work(f"{protocol}: reads through a follower", 1_000, partial(read, is_leader=False), READ_THROUGH_FOLLOWER),
    ]


WORKS = [
    *single_reads("HTTP", Client.query),
    Work("HTTP: fetch rows as JSON", 100_000, partial(fetch, Client.query), LARGE_ANSWER),
    Work("HTTP: fetch rows as lines of JSON", 100_000, partial(fetch, Client.query_lines), LARGE_ANSWER),
    *single_reads("Hrana", Client.query_hrana),
    Work("Hrana: fetch rows", 50_000, partial(fetch, Client.query_hrana), LARGE_ANSWER),
    Work("Hrana: fetch rows with `libsql`", 50_000, fetch_with_libsql, LARGE_ANSWER),
    Work("Hrana: `executemany` with `libsql`", 500, execute_many_with_libsql),
]
