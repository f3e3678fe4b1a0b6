#!/usr/bin/env python3
"""Counts what an operation costs the leader, and fails above a limit of instructions.

The limits are for `--profile dist` on x86-64. Needs valgrind, and the packages of peers.py.
Callgrind counts instructions and system calls. Wake-ups are counted in a run without it.
"""

import argparse
import contextlib
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import peers
import stores

# The operations to run, and the limit for one: a fifth above its count, which varies with the
# size of the groups that share a sync.
WORKLOADS = {
    "insert:1": (300, 240_000),
    "insert:64": (2000, 84_000),
    "read:64": (3000, 26_000),
    "txn100:8": (24, 5_400_000),
    "transfer:32": (640, 485_000),
}

# Under valgrind a node is many times slower.
PATIENT = {"ELECTION_MIN": "3s", "ELECTION_MAX": "4s", "HEARTBEAT": "1s"}


def each_workload(load: str, cluster: stores.Quire, read: Callable[[int], list[int]]) -> dict[str, list[float]]:
    """Returns how much one operation raises the counters that `read` gives for a process."""
    cluster.turn_concurrent_on()
    leader = cluster.nodes[cluster.leader()].pid
    # The first run of each fills the caches.
    workloads = [workload for workload in WORKLOADS for _ in range(2)]
    command = [load, *cluster.flags, "-steps", *(f"{name}:{WORKLOADS[name][0]}" for name in workloads)]
    counters = []
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:
        for line in program.stdout or []:
            if line == "\n":
                counters.append(read(leader))
                print(file=program.stdin, flush=True)
    if program.returncode != 0:
        sys.exit("the load failed")
    return {
        workload: [(end - start) / WORKLOADS[workload][0] for start, end in zip(before, after, strict=True)]
        for workload, before, after in zip(workloads, counters[::2], counters[1::2], strict=True)
    }


def wake_ups(pid: int) -> list[int]:
    texts = (path.read_text() for path in Path(f"/proc/{pid}/task").glob("*/status"))
    return [sum(int(text.split("\nvoluntary_ctxt_switches:")[1].split()[0]) for text in texts)]


def start_counted(directory: Path, running: contextlib.ExitStack, program: Path) -> stores.Quire:
    """Starts three nodes under callgrind."""
    os.environ.update({f"QUIRE_TIMEOUTS__{name}": value for name, value in PATIENT.items()})
    callgrind = ["valgrind", "--quiet", "--tool=callgrind", "--collect-systime=yes", "--fair-sched=yes"]
    return stores.Quire(directory, running, *callgrind, program.resolve())


def instructions_and_calls(directory: Path, pid: int) -> list[int]:
    """Each dump has the counts since the one before."""
    subprocess.run(["callgrind_control", "--dump", str(pid)], check=True, capture_output=True, timeout=60)
    totals = [path.read_text().split("\ntotals:")[1].split() for path in directory.glob(f"callgrind.out.{pid}.*")]
    return [sum(int(total[column]) for total in totals) for column in (0, 1)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("quire", type=Path, help="the program to measure")
    parser.add_argument("--profiles", type=Path, metavar="DIRECTORY", help="keeps them, for callgrind_annotate")
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    args = parser.parse_args()
    with stores.load_program() as load:
        with stores.scratch(args.disk) as scratch:
            woken = each_workload(load, stores.Quire(*scratch, args.quire.resolve()), wake_ups)
        with stores.scratch(args.disk) as (directory, running):
            cluster = start_counted(directory, running, args.quire)
            counted = each_workload(load, cluster, lambda pid: instructions_and_calls(directory, pid))
            if args.profiles:
                args.profiles.mkdir(parents=True, exist_ok=True)
                for path in directory.glob("callgrind.out.*.*"):
                    shutil.copy(path, args.profiles)
    print("| Workload | Instructions | Limit | System calls | Wake-ups |\n|---|---:|---:|---:|---:|")
    for workload, (_, limit) in WORKLOADS.items():
        (instructions, calls), [wakes] = counted[workload], woken[workload]
        print(f"| {peers.WORKLOADS[workload]} | {instructions:,.0f} | {limit:,} | {calls:.1f} | {wakes:.1f} |")
    if above := [workload for workload, (_, limit) in WORKLOADS.items() if counted[workload][0] > limit]:
        sys.exit(f"above the limit: {', '.join(above)}")


if __name__ == "__main__":
    main()
