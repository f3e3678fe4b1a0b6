#!/usr/bin/env python3
"""Runs one Go program against Quire and its peers, and prints the table of docs/performance.md.

The stores take turns, each alone on the machine and new in each round. On Debian:

    apt-get install curl etcd-server gcc go-dqlite golang-go libsqlite3-dev \\
        golang-etcd-server-dev golang-github-{canonical-go-dqlite,lib-pq,mattn-go-sqlite3}-dev

PostgreSQL is the one whose `initdb` is first in PATH. For the newest:

    micromamba create -p DIR -c conda-forge postgresql && PATH=DIR/bin:$PATH
"""

import argparse
import functools
import json
import statistics
import subprocess
import sys
from collections import defaultdict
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
}
PEERS: dict[str, stores.Start] = {
    "PostgreSQL": stores.postgres,
    "dqlite": stores.dqlite,
    "etcd": stores.etcd,
    "SQLite": stores.sqlite,
}
# Other settings of Quire's database than `concurrent on` alone.
VARIANTS = {"defaults": [], "leases": ["concurrent on", "reads lease"]}
EARLIER = "earlier Quire"
ROUND_SECONDS_MAX = 600


@dataclass(frozen=True)
class Round:
    """A line of the Go program."""

    workload: str
    rate: float
    p99_ms: float
    retries_per_operation: float


# By workload and store.
Results = dict[str, dict[str, list[Round]]]


def measure(program: str, contestants: dict[str, stores.Start], args: argparse.Namespace) -> Results:
    results: Results = {workload: defaultdict(list) for workload in args.workloads}
    names = list(contestants)
    for turn in range(args.rounds):
        for name in reversed(names) if turn % 2 else names:
            with stores.scratch(args.disk) as (directory, running):
                flags = contestants[name](directory, running)
                command = [program, *flags, "-seconds", str(args.seconds), *args.workloads]
                timeout = ROUND_SECONDS_MAX + args.seconds * len(args.workloads)
                lines = subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=timeout).stdout
            for line in lines.splitlines():
                result = Round(**json.loads(line))
                results[result.workload][name].append(result)
                print(f"round {turn + 1}, {name}, {result.workload}: {describe([result])}", file=sys.stderr)
    return results


def rates(rounds: list[Round]) -> list[float]:
    return [each.rate for each in rounds]


def describe(rounds: list[Round]) -> str:
    """Returns the medians of the rate, the 99th percentile, and the retries for each operation."""
    if not rounds:
        return ""
    p99 = statistics.median(each.p99_ms for each in rounds)
    retries = statistics.median(each.retries_per_operation for each in rounds)
    return f"{statistics.median(rates(rounds)):,.0f} ({p99:.1f} ms, {retries:.0%})"


def ratio(ours: list[float], theirs: list[float]) -> str:
    """Returns the median of each round's ratio."""
    ratios = [our / their for our, their in zip(ours, theirs, strict=False) if their]
    return f"{statistics.median(ratios):.2f}" if ratios else ""


def print_table(names: list[str], results: Results) -> None:
    ours = [name for name in names if name.startswith("Quire")]
    first_peer = [name for name in names if name in PEERS][:1]
    pairs = [(our, peer) for peer in first_peer for our in ours]
    if EARLIER in names:
        pairs.append(("Quire", EARLIER))

    print("Operations per second (99th percentile, retries)\n")
    print("| Workload |", " | ".join(names + [f"{our} against {rival}" for our, rival in pairs]), "|")
    print("|---|" + "---:|" * (len(names) + len(pairs)))
    for workload, rounds in results.items():
        cells = [describe(rounds[name]) for name in names]
        ratios = [ratio(rates(rounds[our]), rates(rounds[rival])) for our, rival in pairs]
        print("|", " | ".join([WORKLOADS[workload], *cells, *ratios]), "|")


def has_concurrent_transactions(quire: Path) -> bool:
    return subprocess.run([quire, "concurrent", "--help"], check=False, capture_output=True).returncode == 0


def choose_contestants(args: argparse.Namespace, relay: str) -> dict[str, stores.Start]:
    contestants = {"Quire": stores.quire(args.quire, "concurrent on", relay=relay)}
    for name in args.variants:
        contestants[f"Quire with {name}"] = stores.quire(args.quire, *VARIANTS[name], relay=relay)
    peers = PEERS | {"PostgreSQL": functools.partial(stores.postgres, relay=relay)}
    contestants |= {name: peers[name] for name in args.peers}
    if args.earlier:
        settings = ["concurrent on"] if has_concurrent_transactions(args.earlier) else []
        contestants[EARLIER] = stores.quire(args.earlier, *settings, relay=relay)
    return contestants


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("quire", type=Path, help="the program to measure")
    parser.add_argument("--earlier", type=Path, metavar="QUIRE", help="another build to compare with")
    parser.add_argument("--peers", nargs="*", choices=PEERS, default=list(PEERS))
    parser.add_argument("--variants", nargs="*", choices=VARIANTS, default=list(VARIANTS), help="of Quire's settings")
    parser.add_argument("--delay", action="store_true", help="add 0.5 ms to each round trip, also between nodes")
    parser.add_argument("--workloads", nargs="+", choices=WORKLOADS, default=list(WORKLOADS))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    parser.add_argument("--picture", type=Path, metavar="SVG", help="where to draw the medians")
    args = parser.parse_args()
    if not (args.peers or args.earlier) or args.rounds < 1:
        parser.error("a comparison needs a round, and a peer or --earlier")
    if args.delay and set(args.peers) - {"PostgreSQL"}:
        parser.error("--delay works only with --peers PostgreSQL")

    with stores.load_program() as program:
        contestants = choose_contestants(args, program if args.delay else "")
        results = measure(program, contestants, args)
    print_table(list(contestants), results)
    if args.picture:
        names = ["Quire", *args.peers]
        panels = {
            WORKLOADS[workload].replace("`", ""): {
                name: statistics.median(rates(rounds[name])) for name in names if rounds[name]
            }
            for workload, rounds in results.items()
        }
        args.picture.write_text(picture.draw(names, panels))


if __name__ == "__main__":
    main()
