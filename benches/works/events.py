"""Quire's event logs from Python. The other stores keep their events in a plain table."""

import datetime
import importlib
import itertools
import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from . import samples
from .databases import Database, PostgresStore, QuireStore, Row
from .trial import LARGE_ANSWER, Rows, Trial, Work

quire_events = importlib.import_module("quire.events")

TYPE = "Stocked"
APPEND_EVENTS = 100
PAGE_EVENTS = 1000


@dataclass(frozen=True)
class Event:
    number: int
    type: str
    data: Any
    time: datetime.datetime


class TableLog:
    def __init__(self, trial: Trial, database: Database) -> None:
        self.store = trial.store
        self.connection = trial.connect(database)
        self.is_postgres = isinstance(trial.store, PostgresStore)
        data, time = ("jsonb", "timestamptz") if self.is_postgres else ("TEXT", "TEXT")
        database.execute(
            "CREATE TABLE event"
            f"(number INTEGER PRIMARY KEY, type TEXT, data {data}, time {time} DEFAULT CURRENT_TIMESTAMP);"
            "CREATE INDEX by_type ON event(type, number)"
        )

    def append(self, rows: Sequence[Row]) -> None:
        marks = ", ".join([self.store.pick("", "(%s, %s)", "(?, ?)")] * len(rows))
        values = [value for row in rows for value in (TYPE, json.dumps(samples.fields(row)))]
        self.connection.execute(f"INSERT INTO event(type, data) VALUES {marks}", values)

    def read(self) -> Iterator[Any]:
        sql = self.store.translate(f"SELECT * FROM event WHERE number > ? ORDER BY number LIMIT {PAGE_EVENTS}")
        after = 0
        while page := self.connection.execute(sql, (after,)).fetchall():
            for number, kind, data, time in page:
                if self.is_postgres:
                    yield Event(number, kind, data, time)
                else:
                    yield Event(number, kind, json.loads(data), datetime.datetime.fromisoformat(time))
            after = page[-1][0]

    # A follower of a table catches up by the same queries.
    follow = read


class QuireLog:
    def __init__(self, trial: Trial, database: Database) -> None:
        self.cleanup = trial.cleanup
        self.log = trial.cleanup.enter_context(quire_events.connect(database.url)).create_log("stock")

    def append(self, rows: Sequence[Row]) -> None:
        self.log.append([quire_events.NewEvent(TYPE, samples.fields(row)) for row in rows])

    def read(self) -> Any:
        return self.log.read_all()

    def follow(self) -> Any:
        return self.cleanup.enter_context(self.log.follow())


def fill_log(trial: Trial, append_events: int, is_timed: bool) -> QuireLog | TableLog:
    log = (QuireLog if isinstance(trial.store, QuireStore) else TableLog)(trial, trial.unused())
    appends = samples.parts(samples.item_rows(trial.size), append_events)
    with trial.timed(is_timed):
        for rows in appends:
            log.append(rows)
    return log


def contents(events: list[Any]) -> Rows:
    return [(event.number, event.type, event.data) for event in events]


def append(trial: Trial, append_events: int) -> Rows:
    return contents(list(fill_log(trial, append_events, is_timed=True).read()))


def read(trial: Trial, is_stream: bool) -> Rows:
    log = fill_log(trial, APPEND_EVENTS, is_timed=False)
    with trial.timed():
        events = list(itertools.islice(log.follow(), trial.size) if is_stream else log.read())
    return contents(events)


WORKS = [
    Work("Events: append one at a time", 300, partial(append, append_events=1)),
    Work(f"Events: append {APPEND_EVENTS} at a time", 10_000, partial(append, append_events=APPEND_EVENTS)),
    Work("Events: read", 10_000, partial(read, is_stream=False), LARGE_ANSWER),
    Work("Events: catch up by following", 10_000, partial(read, is_stream=True), LARGE_ANSWER),
]
