#!/usr/bin/env python3
"""Times each feature through each interface, beside replicated PostgreSQL and a plain SQLite file.

Each work runs at its size and at a tenth of it, and the three stores take turns. The script fails if
a work fails, or if its results differ. Rows that miss their limits are only named.

It needs PostgreSQL and the packages for Go as peers.py does, sqlite3, GNU time, Node.js, and:

    pip install -r benches/requirements.txt
    npm install --prefix benches
    cargo build --profile dist -p quire-events --features postgres --example interfaces_worker
"""

import argparse
import contextlib
import itertools
import re
import signal
import sys
import time
import traceback
from pathlib import Path

import stores
from peers import in_turn
from works import (
    backups,
    changes,
    django,
    events,
    files,
    http,
    migrate,
    python,
    report,
    shell,
    sqlalchemy,
    workers,
)
from works.databases import FileStore, PostgresStore, QuireStore, Row, Store
from works.trial import Trial, Work

MODULES = [python, sqlalchemy, django, http, shell, files, backups, migrate, events, changes]
TRIAL_SECONDS_MAX = 600


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, help="the program to measure")
    parser.add_argument("--only", default="", metavar="PATTERN", help="a regular expression for the names of rows")
    parser.add_argument("--list", action="store_true", help="print the names of the rows, and measure nothing")
    parser.add_argument("--scale", type=float, default=1, help="a factor for all sizes")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--rust-worker", type=Path, help="the built example; without it, Rust has no rows")
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    args = parser.parse_args()
    if args.rounds < 1 or args.scale <= 0:
        parser.error("--rounds and --scale must be above 0")
    return args


def check_equal(title: str, rows: list[Row], expected: list[Row]) -> None:
    if not rows:
        raise ValueError(f"{title} has given no result")
    if rows != expected:
        row, other = next(pair for pair in itertools.zip_longest(rows, expected) if pair[0] != pair[1])
        raise ValueError(f"the results differ: {title} has {row!r:.200} where the first trial has {other!r:.200}")


def measure(work: Work, contestants: dict[str, Store], args: argparse.Namespace) -> report.Outcome:
    tenth = max(1, round(work.size * args.scale / 10))
    outcome = report.Outcome(work, 10 * tenth)
    expected: dict[int, list[Row]] = {}
    for turn, size in itertools.product(range(args.rounds), (tenth, outcome.size)):
        for title in in_turn(list(contestants), turn):
            with stores.scratch(args.disk) as (directory, cleanup):
                trial = Trial(contestants[title], size, directory, cleanup)
                signal.alarm(TRIAL_SECONDS_MAX)
                cleanup.callback(signal.alarm, 0)
                # No work asks for an order, which would keep PostgreSQL from its quickest scan.
                rows = sorted(map(tuple, work.run(trial)))
            check_equal(title, rows, expected.setdefault(size, rows))
            outcome.add(trial)
    return outcome


def give_up(*_: object) -> None:
    raise RuntimeError(f"a trial has taken more than {TRIAL_SECONDS_MAX} s")


def main() -> None:
    args = parse_arguments()
    signal.signal(signal.SIGALRM, give_up)
    outcomes = []
    failures = []
    with contextlib.ExitStack() as running:
        works: list[Work] = [work for module in MODULES for work in module.WORKS]
        works += workers.works(running, args.rust_worker)
        works = [work for work in works if re.search(args.only, work.name, re.IGNORECASE)]
        if not works:
            sys.exit("no row matches --only")
        if args.list:
            print(*(work.name for work in works), sep="\n")
            return

        started = [
            QuireStore(*running.enter_context(stores.scratch(args.disk)), args.program.resolve()),
            PostgresStore(*running.enter_context(stores.scratch(args.disk))),
            FileStore(running.enter_context(stores.scratch(args.disk))[0]),
        ]
        contestants = {store.title: store for store in started}
        for work in works:
            began = time.monotonic()
            try:
                outcomes.append(measure(work, contestants, args))
                print(f"{outcomes[-1].line()} after {time.monotonic() - began:.1f} s", file=sys.stderr)
            except Exception as error:  # noqa: BLE001 - the other rows must go on
                traceback.print_exc()
                failures.append(f"FAILED: {work.name}: {error}")

    if outcomes:
        report.print_table(outcomes)
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    main()
