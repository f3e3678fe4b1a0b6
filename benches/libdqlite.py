#!/usr/bin/env python3
"""Runs Debian's dqlite-demo on Quire's libdqlite and on dqlite's. Needs the packages of peers.py."""

import argparse
import json
import statistics
import subprocess
from pathlib import Path

import peers
import stores

WORKLOADS = ["insert:1", "insert:64"]


def rates(load: str, libraries: object, args: argparse.Namespace) -> list[float]:
    with stores.scratch(args.disk) as scratch:
        flags, _ = stores.demos(*scratch, libraries)
        lines = subprocess.check_output([load, *flags, "-accounts=1", f"-seconds={args.seconds}", *WORKLOADS], timeout=600)
        return [json.loads(line)["rate"] for line in lines.splitlines()]


def memory(load: str, libraries: object, args: argparse.Namespace) -> list[float]:
    """Returns the largest process's MiB after 1 GB of inserts, and its peak."""
    with stores.scratch(args.disk) as scratch:
        flags, processes = stores.demos(*scratch, libraries)
        subprocess.check_output([load, *flags, "-accounts=1", "large:1:4000"], timeout=1200)
        return [max(stores.memory_bytes(it, field) for it in processes) / 2**20 for field in ("VmRSS", "VmHWM")]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("prefix", type=Path, help="the argument of crates/dqlite/install")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    args = parser.parse_args()
    both = [args.prefix.resolve(strict=True) / "lib", ""]
    print("| Measure | Quire's library | dqlite's | Ratio |\n|---|---:|---:|---:|")
    with stores.load_program() as load:
        rounds = [[rates(load, libraries, args) for libraries in both] for _ in range(args.rounds)]
        for at, workload in enumerate(WORKLOADS):
            ours, theirs = ([turn[side][at] for turn in rounds] for side in (0, 1))
            medians = f"{statistics.median(ours):,.0f} | {statistics.median(theirs):,.0f}"
            print(f"| {peers.WORKLOADS[workload]}, per second | {medians} | {peers.ratio(ours, theirs)} |", flush=True)
        sizes = (memory(load, libraries, args) for libraries in both)
        for name, our, their in zip(("memory with 1 GB", "its peak"), *sizes, strict=True):
            print(f"| {name}, MiB | {our:,.0f} | {their:,.0f} | {our / their:.2f} |")


if __name__ == "__main__":
    main()
