#!/usr/bin/env python3
"""Runs one Go program against Quire and its peers, and prints the table of docs/performance.md.

The stores take turns, each alone on the machine and new in each round. With --together, all are
loaded once, and then take short turns. On Debian:

    apt-get install curl etcd-server gcc go-dqlite golang-go libsqlite3-dev \\
        golang-etcd-server-dev golang-github-{canonical-go-dqlite,lib-pq,mattn-go-sqlite3}-dev

PostgreSQL is the one whose `initdb` is first in PATH. For the newest:

    micromamba create -p DIR -c conda-forge postgresql && PATH=DIR/bin:$PATH
"""

import argparse
import contextlib
import functools
import json
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Generator, Iterator
from dataclasses import dataclass
from pathlib import Path

import picture
import stores

# As the Go program names them, with the number of clients.
WORKLOADS = {
    "page:1": "`page`, 1 client",
    "page:16": "`page`, 16 clients",
    "tpcb:1": "`tpcb`, 1 client",
    "tpcb:16": "`tpcb`, 16 clients",
    "tpcb-pause:16": "`tpcb`, 16 with pauses of 1 ms",
    "readwrite:1": "`readwrite`, 1 client",
    "readwrite:16": "`readwrite`, 16 clients",
    "readwrite-pause:16": "`readwrite`, 16 with pauses of 0.5 ms",
    "insert:1": "insert, 1 client",
    "insert:8": "insert, 8 clients",
    "insert:64": "insert, 64 clients",
    "read:64": "linearizable read, 64 clients",
    "txn100:8": "transaction of 100 inserts, 8 clients",
    "transfer:32": "transfer, 32 clients",
    "transfer-pause:32": "transfer with pauses of 1 ms",
    "transfer-hot:32": "transfer among 10 accounts",
    "insert:32": "insert, 32 clients",
    "whole:32": "transaction in one request, 32 clients",
    "interactive:32": "BEGIN, INSERT and COMMIT, 32 clients",
}
# Those of --rows, in the order in which they run.
GROWN = {
    "grown-load:1": "load, 1,000 rows in a statement",
    "grown-insert:16": "single inserts, 16 clients",
    "grown-read:16": "read by key, 16 clients",
    "grown-list:16": "list of a customer's newest 50, 16 clients",
    "grown-fetch:1": "fetch of 10,000 rows",
    "grown-scan:1": "scan with a sum",
    "grown-update:16": "update by key, 16 clients",
    "grown-large:4": "insert of 200 KiB, 4 clients",
    "grown-index:1": "create an index",
}
GROWN_WRITES = {"grown-load:1", "grown-insert:16", "grown-update:16", "grown-large:4", "grown-index:1"}
TITLES = WORKLOADS | GROWN
PEERS: dict[str, stores.Start] = {
    "PostgreSQL": stores.postgres,
    "dqlite": stores.dqlite,
    "etcd": stores.etcd,
    "SQLite": stores.sqlite,
}
# Other settings of Quire's database than `concurrent on` alone.
VARIANTS = {"defaults": [], "leases": ["concurrent on", "reads lease"]}
EARLIER = "earlier Quire"
# A store has made its last checkpoint when it writes less than this for this long.
QUIET_BYTES = 1 << 20
QUIET_SECONDS = 4
SETTLE_SECONDS_MAX = 30
ROUND_SECONDS_MAX = 7200
# With --together, each write adds to what the later ones find.
WRITE_ROUNDS_MAX = 3


@dataclass(frozen=True)
class Round:
    """A line of the Go program."""

    workload: str
    rate: float
    p99_ms: float
    longest_ms: float
    retries_per_operation: float
    committed: int
    # By all nodes, if that was counted.
    written_bytes: int


# By workload and store.
Results = dict[str, dict[str, list[Round]]]


def with_extent(workload: str, args: argparse.Namespace) -> str:
    """Adds the number of operations or the time, unless that is --seconds."""
    counts = {"grown-load:1": (args.rows or 0) // 1000, "grown-scan:1": 3, "grown-index:1": 1}
    if workload in counts:
        return f"{workload}:{counts[workload]}"
    return f"{workload}:{args.write_seconds}s" if workload in GROWN_WRITES else workload


def settle(disk: str) -> None:
    for _ in range(SETTLE_SECONDS_MAX // QUIET_SECONDS):
        before = stores.written_bytes(disk)
        time.sleep(QUIET_SECONDS)
        if stores.written_bytes(disk) - before < QUIET_BYTES:
            return


def run_workloads(
    program: str, flags: list[str], workloads: list[str], args: argparse.Namespace
) -> Generator[Round, None, None]:
    """Runs the Go program, which waits before and after each workload. It is idle at each yield."""
    options = ["-steps", f"-seconds={args.seconds}", *([f"-rows={args.rows}"] if args.rows else [])]
    options += ["-answers"] if args.supervised else []
    own = flags.index("--") + 1 if "--" in flags else 0
    command = ["timeout", "--foreground", str(ROUND_SECONDS_MAX), *flags[:own], program, *flags[own:], *options]
    command += [with_extent(workload, args) for workload in workloads]
    finished: list[Round] = []
    counters: list[int] = []
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as load:
        for line in load.stdout or []:
            if line != "\n":
                finished.append(Round(**json.loads(line), written_bytes=counters[-1] - counters[-2]))
                continue
            if finished:
                yield finished.pop()
            is_counted = workloads[len(counters) // 2] in GROWN_WRITES
            has_ended = len(counters) % 2 == 1
            if is_counted and has_ended:
                settle(args.disk)
            counters.append(stores.written_bytes(args.disk) if is_counted else 0)
            print(file=load.stdin, flush=True)
    if load.returncode != 0:
        sys.exit("the load failed")
    yield from finished


def in_turn(names: list[str], turn: int) -> list[str]:
    return names[::-1] if turn % 2 else names


def run_apart(
    program: str, contestants: dict[str, stores.Start], args: argparse.Namespace
) -> Iterator[tuple[str, Round]]:
    for turn in range(args.rounds):
        for name in in_turn(list(contestants), turn):
            with stores.scratch(args.disk) as scratch:
                for result in run_workloads(program, contestants[name](*scratch), args.workloads, args):
                    yield name, result


def run_together(
    program: str, contestants: dict[str, stores.Start], args: argparse.Namespace
) -> Iterator[tuple[str, Round]]:
    """The speed of a machine changes less between turns of seconds than between turns of minutes."""
    workloads = args.workloads[:1]
    for workload in args.workloads[1:]:
        workloads += [workload] * (min(args.rounds, WRITE_ROUNDS_MAX) if workload in GROWN_WRITES else args.rounds)

    with contextlib.ExitStack() as running:
        runs = {}
        for name, start in contestants.items():
            flags = start(*running.enter_context(stores.scratch(args.disk)))
            runs[name] = running.enter_context(contextlib.closing(run_workloads(program, flags, workloads, args)))
        for turn in range(len(workloads)):
            for name in in_turn(list(contestants), turn):
                yield name, next(runs[name])


def measure(program: str, contestants: dict[str, stores.Start], args: argparse.Namespace) -> Results:
    results: Results = {workload: defaultdict(list) for workload in args.workloads}
    for name, result in (run_together if args.together else run_apart)(program, contestants, args):
        rounds = results[result.workload][name]
        rounds.append(result)
        print(f"round {len(rounds)}, {name}, {result.workload}: {describe([result])}", file=sys.stderr)
    return results


def rates(rounds: list[Round]) -> list[float]:
    return [each.rate for each in rounds]


def describe(rounds: list[Round]) -> str:
    """Returns the medians of the figures that `print_table` names."""
    if not rounds:
        return ""
    rate = statistics.median(rates(rounds))
    details = [f"{statistics.median(each.p99_ms for each in rounds):.1f} ms"]
    if rounds[0].workload in GROWN:
        details.append(f"{statistics.median(each.longest_ms for each in rounds):,.0f} ms")
    else:
        details.append(f"{statistics.median(each.retries_per_operation for each in rounds):.0%}")
    if rounds[0].workload in GROWN_WRITES:
        details.append(f"{statistics.median(each.written_bytes / each.committed for each in rounds) / 1024:,.0f} KiB")
    return f"{rate:,.{2 if rate < 100 else 0}f} ({', '.join(details)})"


def ratio(ours: list[float], theirs: list[float]) -> str:
    """Returns the median of each round's ratio."""
    ratios = [our / their for our, their in zip(ours, theirs, strict=False) if their]
    return f"{statistics.median(ratios):.2f}" if ratios else ""


def print_table(names: list[str], results: Results) -> None:
    ours = [name for name in names if name.startswith("Quire")]
    is_grown = not results.keys().isdisjoint(GROWN)
    rivals = [name for name in names if name in PEERS]
    pairs = [(our, peer) for peer in (rivals if is_grown else rivals[:1]) for our in ours]
    if EARLIER in names:
        pairs.append(("Quire", EARLIER))

    details = "longest wait, bytes that an operation writes on all nodes" if is_grown else "retries"
    print(f"Operations per second (99th percentile, {details})\n")
    print("| Workload |", " | ".join(names + [f"{our} against {rival}" for our, rival in pairs]), "|")
    print("|---|" + "---:|" * (len(names) + len(pairs)))
    for workload, rounds in results.items():
        cells = [describe(rounds[name]) for name in names]
        ratios = [ratio(rates(rounds[our]), rates(rounds[rival])) for our, rival in pairs]
        print("|", " | ".join([TITLES[workload], *cells, *ratios]), "|")


def has_concurrent_transactions(quire: Path) -> bool:
    return subprocess.run([quire, "concurrent", "--help"], check=False, capture_output=True).returncode == 0


def choose_contestants(args: argparse.Namespace, relay: str) -> dict[str, stores.Start]:
    delay = None
    if args.delay is not None:
        delay = stores.Delay(relay, args.delay or 0.5, reaches_clients=not args.delay)
    contestants = {"Quire": stores.quire(args.quire, "concurrent on", delay=delay)}
    for name in args.variants:
        contestants[f"Quire with {name}"] = stores.quire(args.quire, *VARIANTS[name], delay=delay)
    if args.supervised:
        contestants["Quire run"] = stores.supervised(args.quire, delay)
    peers = PEERS | {"PostgreSQL": functools.partial(stores.postgres, delay=delay)}
    contestants |= {name: peers[name] for name in args.peers}
    if args.earlier:
        settings = ["concurrent on"] if has_concurrent_transactions(args.earlier) else []
        contestants[EARLIER] = stores.quire(args.earlier, *settings, delay=delay)
    return contestants


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("quire", type=Path, help="the program to measure")
    parser.add_argument("--earlier", type=Path, metavar="QUIRE", help="another build to compare with")
    parser.add_argument("--peers", nargs="*", choices=PEERS)
    parser.add_argument("--variants", nargs="*", choices=VARIANTS, default=list(VARIANTS), help="of Quire's settings")
    parser.add_argument("--supervised", action="store_true", help="add `quire run`; all clients then write answers")
    parser.add_argument(
        "--delay",
        nargs="?",
        type=float,
        const=0,
        metavar="MS",
        help="the round trip between members; without a number, 0.5 ms for clients too",
    )
    parser.add_argument("--rows", type=int, help="run the workloads of a grown table with that many rows")
    parser.add_argument("--together", action="store_true", help="with --rows: load each store only once")
    parser.add_argument("--workloads", nargs="+", choices=TITLES)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--write-seconds", type=float, default=20, help="of each write to a grown table")
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    parser.add_argument("--picture", type=Path, metavar="SVG", help="where to draw the medians")
    args = parser.parse_args()
    args.workloads = args.workloads or list(GROWN if args.rows else WORKLOADS)
    if args.peers is None:
        args.peers = ["PostgreSQL", "SQLite"] if args.rows else list(PEERS)
    if GROWN.keys() & args.workloads and (args.workloads[0] != "grown-load:1" or (args.rows or 0) < 10_000):
        parser.error("a grown table needs --rows 10000 or more, and grown-load:1 as its first workload")
    if args.together and not (args.rows and GROWN.keys() >= set(args.workloads)):
        parser.error("--together takes only the workloads of --rows")
    if not (args.peers or args.earlier) or args.rounds < 1:
        parser.error("a comparison needs a round, and a peer or --earlier")
    if args.delay is not None and set(args.peers) - {"PostgreSQL"}:
        parser.error("--delay works only with --peers PostgreSQL")

    with stores.load_program() as program:
        contestants = choose_contestants(args, program)
        results = measure(program, contestants, args)
    print_table(list(contestants), results)
    if args.picture:
        names = ["Quire", *args.peers]
        panels = {
            TITLES[workload].replace("`", ""): {
                name: statistics.median(rates(rounds[name])) for name in names if rounds[name]
            }
            for workload, rounds in results.items()
        }
        args.picture.write_text(picture.draw(names, panels))


if __name__ == "__main__":
    main()
