"""The rows of Go, JavaScript and Rust. Each language has a program, its worker, that times itself.

A worker reads requests, each a line of JSON with `work`, `url`, `sql`, `keys` and `items`. It
connects, does the work, and answers with a line that has `seconds` and the `rows` that it has read.
It may add `client_seconds`, the time in which it did not wait. It exits after an error.

    fetch    runs `sql`, and keeps all rows
    read     runs `sql` for each key
    insert   runs `sql` for each item, and commits each time
    load     stores all items in one transaction
    append   appends the items as events, and then reads them
    replay   does the same, but times the reading
"""

import contextlib
import itertools
import json
import re
import subprocess
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path

import stores

from . import samples
from .databases import Database, PostgresStore
from .trial import LARGE_ANSWER, READ_AT_LEADER, Rows, Trial, Work


class Worker:
    """Starts its program at the first request. That stays, so that a compiler at run time gets warm."""

    def __init__(self, running: contextlib.ExitStack, command: Callable[[], list[str]]) -> None:
        self.command = cache(command)
        self.process: subprocess.Popen[str] | None = None
        running.callback(self.stop)

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.communicate()
        self.process = None

    def ask(self, trial: Trial, database: Database, work: str, sql: str = "", **values: object) -> Rows:
        if isinstance(trial.store, PostgresStore):
            numbers = itertools.count(1)
            sql = re.sub(r"\?", lambda _: f"${next(numbers)}", sql)
        request = {"work": work, "url": database.url, "sql": sql, "keys": [], "items": []} | values

        if not self.process:
            self.process = subprocess.Popen(self.command(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout
        try:
            print(json.dumps(request), file=self.process.stdin, flush=True)
            line = self.process.stdout.readline()
            if not line:
                raise RuntimeError(f"the worker has failed with {trial.store.title}")
        except Exception:
            self.stop()
            raise

        answer = json.loads(line)
        trial.seconds, trial.client_seconds = answer["seconds"], answer.get("client_seconds")
        return list(answer["rows"])

    def fetch(self, trial: Trial) -> Rows:
        return self.ask(trial, trial.sample(samples.items), "fetch", samples.FETCH)

    def read(self, trial: Trial) -> Rows:
        database = trial.sample(samples.items, 10 * trial.size)
        return self.ask(trial, database, "read", samples.READ, keys=samples.keys(trial.size))

    def write(self, work: str, trial: Trial) -> Rows:
        database = trial.new(samples.ITEM)
        self.ask(trial, database, work, samples.INSERT, items=samples.item_rows(trial.size))
        return database.read("item")

    def use_events(self, work: str, trial: Trial) -> Rows:
        return self.ask(trial, trial.unused(), work, items=samples.item_rows(trial.size))

    def works(self, title: str, fetch_ratio_min: float | None = None) -> list[Work]:
        return [
            Work(f"{title}: fetch rows", 50_000, self.fetch, fetch_ratio_min),
            Work(f"{title}: reads by key", 1_000, self.read, READ_AT_LEADER),
            Work(f"{title}: single inserts", 200, partial(self.write, "insert")),
            Work(f"{title}: inserts in a transaction", 2_000, partial(self.write, "load")),
        ]


def works(running: contextlib.ExitStack, rust_program: Path | None) -> list[Work]:
    # Quire's package is a link, and must find its peer beside that link.
    node = ["node", "--preserve-symlinks", str(Path(__file__).with_name("javascript.mjs"))]
    found = Worker(running, lambda: [running.enter_context(stores.load_program("works/go"))]).works("Go")
    # These two get their rows over Hrana.
    found += Worker(running, lambda: node).works("JavaScript", LARGE_ANSWER)
    found += Worker(running, lambda: [*node, "drizzle"]).works("drizzle", LARGE_ANSWER)
    if rust_program:
        rust = Worker(running, lambda: [str(rust_program.resolve())])
        found += rust.works("Rust")
        found.append(Work("Rust: append events, 100 at a time", 10_000, partial(rust.use_events, "append")))
        found.append(Work("Rust: read events", 10_000, partial(rust.use_events, "replay"), LARGE_ANSWER))
    return found
