#!/usr/bin/env python3
"""Runs one Go program against Quire and its peers, and prints the table of docs/performance.md.

The stores take turns, each alone on the machine and new in each round. On Debian:

    apt-get install curl etcd-server gcc go-dqlite golang-go libsqlite3-dev postgresql \\
        golang-etcd-server-dev golang-github-{canonical-go-dqlite,lib-pq,mattn-go-sqlite3}-dev
"""

import argparse
import json
import statistics
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

import picture
import stores

# As the Go program names them, with the number of clients.
WORKLOADS = {
    "insert:1": "insert, 1 client",
    "insert:8": "insert, 8 clients",
    "insert:64": "insert, 64 clients",
    "read:64": "linearizable read, 64 clients",
    "txn100:8": "transaction of 100 inserts, 8 clients",
    "transfer:32": "transfer, 32 clients",
    "transfer-pause:32": "transfer with pauses of 1 ms",
    "transfer-hot:32": "transfer among 10 accounts",
}
PEERS: dict[str, stores.Start] = {
    "PostgreSQL": stores.postgres,
    "dqlite": stores.dqlite,
    "etcd": stores.etcd,
    "SQLite": stores.sqlite,
}
EARLIER = "earlier Quire"
ROUND_SECONDS_MAX = 600

# By workload and store: the rate of each round.
Rates = dict[str, dict[str, list[float]]]


def measure(program: str, contestants: dict[str, stores.Start], args: argparse.Namespace) -> Rates:
    rates: Rates = {workload: defaultdict(list) for workload in args.workloads}
    names = list(contestants)
    for turn in range(args.rounds):
        for name in reversed(names) if turn % 2 else names:
            with stores.scratch(args.disk) as (directory, running):
                flags = contestants[name](directory, running)
                command = [program, *flags, "-seconds", str(args.seconds), *args.workloads]
                timeout = ROUND_SECONDS_MAX + args.seconds * len(args.workloads)
                lines = subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=timeout).stdout
            for result in map(json.loads, lines.splitlines()):
                rates[result["workload"]][name].append(result["rate"])
                figures = "{workload}: {rate:.0f}/s, {retries_per_operation:.2f} retries each".format(**result)
                print(f"round {turn + 1}, {name}, {figures}", file=sys.stderr)
    return rates


def ratio(ours: list[float], theirs: list[float]) -> str:
    """Returns the median of each round's ratio."""
    ratios = [our / their for our, their in zip(ours, theirs, strict=False) if their]
    return f"{statistics.median(ratios):.2f}" if ratios else ""


def print_table(names: list[str], rates: Rates) -> None:
    rivals = [name for name in names if name in (names[1], EARLIER)]
    print("| Workload |", " | ".join(names + [f"Against {name}" for name in rivals]), "|")
    print("|---|" + "---:|" * (len(names) + len(rivals)))
    for workload, rounds in rates.items():
        cells = [f"{statistics.median(rounds[name]):,.0f}" if name in rounds else "" for name in names]
        ratios = [ratio(rounds["Quire"], rounds.get(name, [])) for name in rivals]
        print("|", " | ".join([WORKLOADS[workload], *cells, *ratios]), "|")


def has_concurrent_transactions(quire: Path) -> bool:
    return subprocess.run([quire, "concurrent", "--help"], check=False, capture_output=True).returncode == 0


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("quire", type=Path, help="the program to measure")
    parser.add_argument("--earlier", type=Path, metavar="QUIRE", help="another build to compare with")
    parser.add_argument("--peers", nargs="*", choices=PEERS, default=list(PEERS))
    parser.add_argument("--workloads", nargs="+", choices=WORKLOADS, default=list(WORKLOADS))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    parser.add_argument("--picture", type=Path, metavar="SVG", help="where to draw the medians")
    args = parser.parse_args()

    contestants = {"Quire": stores.quire(args.quire, is_concurrent=True)} | {name: PEERS[name] for name in args.peers}
    if args.earlier:
        contestants[EARLIER] = stores.quire(args.earlier, is_concurrent=has_concurrent_transactions(args.earlier))
    if len(contestants) < 2 or args.rounds < 1:
        parser.error("a comparison needs a round, and a peer or --earlier")
    names = list(contestants)

    with stores.load_program() as program:
        rates = measure(program, contestants, args)
    print_table(names, rates)
    if args.picture:
        panels = {
            WORKLOADS[workload]: {name: statistics.median(rounds[name]) for name in names if name in rounds}
            for workload, rounds in rates.items()
        }
        args.picture.write_text(picture.draw(names, panels))


if __name__ == "__main__":
    main()
