#!/usr/bin/env python3
"""Compares `executemany` of the Python client with one batch of the same rows, on three nodes."""

import argparse
import contextlib
import importlib
import statistics
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import stores

# The client is that of this checkout, and need not be installed.
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "clients/python"))
quire = importlib.import_module("quire")

ROUNDS = 9
RATIO_MAX = 3
INSERT = "INSERT INTO item VALUES (?, ?, ?)"
ROWS = [(number, f"item {number}", number / 4) for number in range(10_000)]


def one_batch(shop: Any) -> None:
    """Sends one request. It has no request id, and so it is the cheapest way to store the rows."""
    rows = [quire.wire.encode_parameters(row) for row in ROWS]
    shop._session._link.call(quire.wire.encode_batch(INSERT, rows))


def in_transaction(shop: Any) -> None:
    shop.execute("BEGIN")
    shop.executemany(INSERT, ROWS)
    shop.commit()


def with_autocommit(shop: Any) -> None:
    shop.executemany(INSERT, ROWS)


WAYS: dict[str, Callable[[Any], None]] = {
    "one batch": one_batch,
    "`executemany` and COMMIT": in_transaction,
    "`executemany` with autocommit": with_autocommit,
}


def measure(shop: Any) -> dict[str, float]:
    """Returns the median of the seconds for each way. The ways take turns."""
    shop.execute("CREATE TABLE item(id INTEGER PRIMARY KEY, name TEXT, price REAL)")
    seconds: dict[str, list[float]] = {name: [] for name in WAYS}
    for _ in range(ROUNDS):
        for name, insert in WAYS.items():
            shop.execute("DELETE FROM item")
            started_at = time.perf_counter()
            insert(shop)
            seconds[name].append(time.perf_counter() - started_at)
            if shop.execute("SELECT * FROM item").fetchall() != ROWS:
                sys.exit(f"{name} has stored other rows")
    return {name: statistics.median(times) for name, times in seconds.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the program to measure")
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    args = parser.parse_args()

    with stores.scratch(args.disk) as (directory, running):
        cluster = stores.Quire(directory, running, args.program.resolve())
        with contextlib.closing(quire.connect(f"quire://{cluster.members}/shop", isolation_level=None)) as shop:
            medians = measure(shop)

    print("| 10,000 rows | Milliseconds | Against one batch |\n|---|---:|---:|")
    for name, seconds in medians.items():
        print(f"| {name} | {seconds * 1000:.0f} | {seconds / medians['one batch']:.1f}x |")
    if max(medians.values()) > RATIO_MAX * medians["one batch"]:
        sys.exit(f"executemany may take at most {RATIO_MAX}x the time of one batch")


if __name__ == "__main__":
    main()
