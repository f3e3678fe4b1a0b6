#!/usr/bin/env python3
"""Prints the leader's memory and disk after 100,000 inserts of 100 bytes, and after a quiet minute.
Meanwhile a second cluster does the same while a follower is away. Needs the packages of peers.py."""

import argparse
import subprocess
import time
from pathlib import Path

import stores

MIB = 2**20
QUIET_SECONDS = 60


def report(when: str, cluster: stores.Quire) -> None:
    leader = cluster.leader()
    memory = stores.memory_bytes(cluster.nodes[leader])
    files = (path.stat() for path in Path(cluster.directory, str(leader)).rglob("*"))
    directory = sum(max(file.st_size, file.st_blocks * 512) for file in files)
    database = sum(path.stat().st_size for path in Path(cluster.directory, str(leader)).rglob("*.db"))
    sizes = " | ".join(f"{size / MIB:.1f}" for size in (memory, directory, database))
    print(f"| {when} | {sizes} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("quire", type=Path, help="the program to measure")
    parser.add_argument("--clients", type=int, default=64)
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    args = parser.parse_args()
    with stores.load_program() as load, stores.scratch(args.disk) as first, stores.scratch(args.disk) as second:
        whole, partial = (stores.Quire(*scratch, args.quire.resolve()) for scratch in (first, second))
        away = (partial.leader() + 1) % 3
        partial.nodes[away].kill()
        for cluster in (partial, whole):
            command = [load, *cluster.flags, "-accounts=1", f"insert:{args.clients}:100000"]
            subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=600)
        print("| When | Memory, MiB | Directory, MiB | Database file, MiB |")
        print("|---|---:|---:|---:|")
        report("after the inserts", whole)
        time.sleep(QUIET_SECONDS)
        report("after a quiet minute", whole)
        report("the same, while a follower is away", partial)

        applied = partial.metric(partial.leader(), "quire_proposals_applied_total")
        partial.start(away)
        partial.run("health")
        deadline = time.monotonic() + stores.START_SECONDS_MAX
        while partial.metric(away, "quire_proposals_applied_total") < applied:
            if time.monotonic() > deadline:
                raise SystemExit("the follower did not catch up")
            time.sleep(0.1)
        source = "a snapshot" if "receives a snapshot" in (partial.directory / "log").read_text() else "the log"
        print(f"\nThe follower caught up from {source}.")


if __name__ == "__main__":
    main()
