#!/usr/bin/env python3
"""Kills all nodes while single inserts have filled the overlay of a grown table, and times the start.
Also prints the most memory that a node has used. Needs the packages of peers.py."""

import argparse
import os
import subprocess
import sys
import time
from pathlib import Path

import stores

MIB = 2**20
POLL_SECONDS = 0.02
FILL_SECONDS_MAX = 120


def wait_for_checkpoint(directory: Path, *, is_running: bool) -> None:
    """A checkpoint begins when the overlay is fullest, and removes its file at the end."""
    deadline = time.monotonic() + FILL_SECONDS_MAX
    while any(directory.glob("databases/*.ckpt*")) != is_running:
        if time.monotonic() > deadline:
            sys.exit("a checkpoint is late")
        time.sleep(POLL_SECONDS)


def measure(program: Path, load: str, args: argparse.Namespace) -> None:
    with stores.scratch(args.disk) as (directory, running):
        cluster = stores.Quire(directory, running, program.resolve())
        workloads = [f"grown-load:1:{args.rows // 1000}", f"grown-insert:16:{3 * FILL_SECONDS_MAX}s"]
        command = [load, *cluster.flags, f"-rows={args.rows}", *workloads]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as writer:
            running.callback(writer.kill)
            if not writer.stdout or not writer.stdout.readline():
                sys.exit("the load failed")
            leader = cluster.leader()
            # The first checkpoint may still have pages of the load.
            for is_running in (True, False, True):
                wait_for_checkpoint(directory / str(leader), is_running=is_running)
            overlay = cluster.metric(leader, "quire_pages_overlay_bytes")
            memory = max(stores.memory_bytes(node, "VmHWM") for node in cluster.nodes)
            for node in cluster.nodes:
                node.kill()
                node.wait()
            writer.kill()

        began = time.monotonic()
        cluster.nodes = [cluster.start(node) for node in range(3)]
        query = "SELECT 'served' FROM orders LIMIT 1"
        stores.wait_until(directory, program.resolve(), "sql", "peers", query, "--server", cluster.members)
        print(f"| {program.name} | {overlay / MIB:.0f} | {memory / MIB:.0f} | {time.monotonic() - began:.1f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("quire", nargs="+", type=Path, help="the programs to measure")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--memory", help="limits.memory; a container of 512 MiB has 128MiB")
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    args = parser.parse_args()
    if args.memory:
        os.environ["QUIRE_LIMITS__MEMORY"] = args.memory
    print("| Program | Overlay, MiB | Most memory, MiB | Until the first read, s |")
    print("|---|---:|---:|---:|")
    with stores.load_program() as load:
        for program in args.quire:
            measure(program, load, args)


if __name__ == "__main__":
    main()
