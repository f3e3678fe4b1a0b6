"""A work is a row of the table. A trial is one run of it, in one store and at one size."""

import contextlib
import gc
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .databases import Database, Store

Rows = Iterable[Sequence[Any]]
Sample = Callable[[Database, int], None]

# The least speeds, as ratios to PostgreSQL.
PARITY = 1.0
LARGE_ANSWER = 0.7
READ_AT_LEADER = 0.6
READ_THROUGH_FOLLOWER = 0.35


@dataclass
class Trial:
    store: Store
    size: int
    directory: Path
    cleanup: contextlib.ExitStack
    seconds: float | None = None
    # The processor time of the client within those seconds, if it is no command.
    client_seconds: float | None = None
    # The peak of a timed command.
    memory_mib: float | None = None

    def sample(self, fill: Sample, size: int | None = None) -> Database:
        """Returns a database that all trials share. Leave it as it was."""
        size = size or self.size
        database = Database(self.store, f"{fill.__name__}_{size}")
        if database.name not in self.store.samples:
            self.store.create(database.name)
            fill(database, size)
            self.store.samples.add(database.name)
        return database

    def unused(self) -> Database:
        """Returns the trial's own database, for a command that creates it if necessary."""
        return Database(self.store, self.cleanup.enter_context(self.store.scratch()))

    def new(self, schema: str) -> Database:
        """Returns the trial's own database, with empty tables."""
        database = self.unused()
        database.execute(schema)
        return database

    def connect(self, database: Database) -> Any:
        return self.cleanup.enter_context(database.connect())

    def write(self, name: str, text: str) -> Path:
        path = self.directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        return path

    @contextlib.contextmanager
    def timed(self, is_timed: bool = True) -> Iterator[None]:
        # The timed code pays for collecting its own objects, but not for the results of other trials.
        gc.collect()
        gc.freeze()
        began, client_began = time.perf_counter(), time.process_time()
        yield
        if is_timed:
            self.seconds = time.perf_counter() - began
            self.client_seconds = time.process_time() - client_began

    def run(
        self, database: Database, quire: list[str], postgres: list[str], file: list[str], is_timed: bool = True
    ) -> str:
        """Runs the store's tool, and returns its output. Only `postgres` begins with a program's name."""
        command = self.store.command(database.name, self.store.pick(quire, postgres, file))
        output = self.directory / "output"
        with output.open("w") as stdout, self.timed(is_timed):
            done = subprocess.run(
                ["time", "--format=%M", *command],
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=subprocess.PIPE,
                text=True,
                check=False,
            )
        if done.returncode != 0:
            raise RuntimeError(f"{Path(command[0]).name} has failed: {done.stderr}")
        if is_timed:
            self.client_seconds = None
            self.memory_mib = int(done.stderr.split()[-1]) / 1024
        return output.read_text()


@dataclass(frozen=True)
class Work:
    name: str
    # The number of rows, reads, tables or files, at the larger of the two sizes.
    size: int
    # Times one part of itself, and returns the rows that must be equal in all stores.
    run: Callable[[Trial], Rows]
    ratio_min: float | None = None
    # The most that ten times the size may cost.
    growth_max: float = 12


def psql(*commands: str) -> list[str]:
    return ["psql", *(f"--command={command}" for command in commands)]
