#!/usr/bin/env python3
"""Measures how soon each client writes again after a fault of the leader, in each network.

With two builds, it also compares them on loopback, and counts their elections on a busy machine.
It fails if a client is late, or a write is lost or doubled. docs/performance.md has the method.
Needs root, the packages of peers.py, iproute2, strace, nginx, haproxy and caddy."""

import argparse
import itertools
import shutil
import sys
import tempfile
from pathlib import Path

import failover_builds
import network
import stores
from failover_cell import FAULTS, NETWORKS, Cell, Outcome
from failover_clients import NAMES, RELEASED, Programs


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", nargs="?", type=Path, help="an earlier build, for the comparison")
    parser.add_argument("new", type=Path, help="the build to measure")
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")

    table = parser.add_argument_group("the table")
    table.add_argument("--networks", nargs="+", choices=NETWORKS, default=list(NETWORKS))
    table.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    table.add_argument("--clients", nargs="+", choices=NAMES, default=NAMES)
    table.add_argument("--rust-writer", type=Path, help="a build of quire-client's example failover_writer")
    table.add_argument("--logs", type=Path, help="keep the servers' log of each cell in this directory")
    table.add_argument("--no-table", action="store_true", help="only compare the builds, which needs no root")

    builds = parser.add_argument_group("the comparison")
    builds.add_argument("--leases", action="store_true", help="let a client make lease reads meanwhile")
    builds.add_argument("--kills", type=int, default=15)
    builds.add_argument("--busy-seconds", type=float, default=30, help="of each of two rounds")

    args = parser.parse_args()
    if args.no_table and not args.old:
        parser.error("--no-table needs two builds")
    return args


def find_late(outcome: Outcome, clients: list[str], seconds_max: float) -> list[str]:
    late = [name for name, seconds in outcome.resumed.items() if seconds > seconds_max and name not in RELEASED]
    return late + [name for name in clients if name not in outcome.resumed]


def print_table(programs: Programs, args: argparse.Namespace) -> list[str]:
    """Returns the failures."""
    print(f"| Network | Fault | Limit, s | New leader | {' | '.join(args.clients)} |")
    print("|---|---|" + "---:|" * (2 + len(args.clients)))
    failures = []
    notes = []
    for name, fault in itertools.product(args.networks, args.faults):
        with stores.scratch(args.disk) as (directory, running):
            outcome = Cell(directory, running, programs, NETWORKS[name]).measure(fault, args.clients)
            if args.logs:
                args.logs.mkdir(parents=True, exist_ok=True)
                shutil.copy(directory / "log", args.logs / f"{name}-{fault}.log")

        limit = NETWORKS[name].resume_seconds_max
        times = [outcome.elected, *map(outcome.resumed.get, args.clients)]
        texts = ["none" if seconds is None else f"{seconds:.1f}" for seconds in times]
        print(f"| {name} | {fault} | {limit} | {' | '.join(texts)} |", flush=True)

        if late := find_late(outcome, args.clients, limit):
            outcome.failures.append(f"late: {', '.join(late)}")
        failures += [f"FAILED: {name}, {fault}: {text}" for text in outcome.failures]
        notes += [f"{name}, {fault}: {text}" for text in outcome.notes]
    print("", *notes, "", sep="\n", file=sys.stderr)
    return failures


def main() -> None:
    args = parse_arguments()
    if not args.no_table:
        network.isolate()

    failures = []
    with stores.load_program() as load, tempfile.TemporaryDirectory() as directory:
        if not args.no_table:
            programs = Programs(Path(directory), args.clients, args.new.resolve(), load, args.rust_writer)
            failures = print_table(programs, args)
        if args.old:
            failover_builds.compare(load, [args.old.resolve(), args.new.resolve()], args)
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    main()
