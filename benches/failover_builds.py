"""Compares two builds: the time from `kill -9` of the leader to the next acknowledged write of
go-dqlite, and the elections of a healthy cluster on a busy machine. A part of failover.py."""

import argparse
import contextlib
import os
import statistics
import subprocess
import sys
import threading
from pathlib import Path

import stores

SPINNERS_PER_CORE = 4
LEASE_READ_SECONDS = 5


def start(directory: Path, running: contextlib.ExitStack, quire: Path, has_leases: bool) -> stores.Quire:
    cluster = stores.Quire(directory, running, quire)
    if has_leases:
        # After one such read, the leader expects more for 10 s.
        cluster.run("database create leased")
        cluster.run("sql --read lease leased VALUES(1)")
        stopped = threading.Event()

        def keep_reading() -> None:
            while not stopped.wait(LEASE_READ_SECONDS):
                cluster.run("sql --read lease leased VALUES(1)")

        reader = threading.Thread(target=keep_reading)
        reader.start()
        running.callback(reader.join)
        running.callback(stopped.set)
    return cluster


def gap(load: str, quire: Path, args: argparse.Namespace) -> float:
    with stores.scratch(args.disk) as scratch:
        cluster = start(*scratch, quire, args.leases)
        leader = cluster.nodes[cluster.leader()]
        return float(subprocess.check_output([load, *cluster.flags, "-accounts=1", f"-kill={leader.pid}"], timeout=60))


def elections(load: str, quire: Path, args: argparse.Namespace) -> int:
    seconds = args.busy_seconds
    with stores.scratch(args.disk) as (directory, running):
        cluster = start(directory, running, quire, args.leases)
        before = cluster.state(0)["term"]
        for _ in range(SPINNERS_PER_CORE * len(os.sched_getaffinity(0))):
            running.enter_context(stores.server(directory, sys.executable, "-c", "while True: pass"))
        # An election ends the program with an error, and shows in the term.
        command = [load, *cluster.flags, "-accounts=1", f"-seconds={seconds}", "insert:64"]
        ended = subprocess.run(command, check=False, stdout=subprocess.DEVNULL, timeout=seconds + 60)
        terms = max(cluster.state(node)["term"] for node in range(3)) - before
        if not terms:
            ended.check_returncode()
        return int(terms)


def compare(load: str, builds: list[Path], args: argparse.Namespace) -> None:
    gaps = [[gap(load, build, args) for build in builds] for _ in range(args.kills)]
    busy = [[elections(load, build, args) for build in builds] for _ in range(2)]
    print("| Build | Median, ms | Longest, ms | Elections when busy |\n|---|---:|---:|---:|")
    for name, times, terms in zip(("old", "new"), zip(*gaps, strict=True), zip(*busy, strict=True), strict=True):
        print(f"| {name} | {statistics.median(times) * 1000:.0f} | {max(times) * 1000:.0f} | {sum(terms)} |")
