#!/usr/bin/env python3
"""Compares two builds of quire in alternating rounds, and prints a table of their rates.

Each measurement gets a new cluster, and each build uses its own client.
"""

import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

PORT = 29001
SERVERS = ",".join(f"127.0.0.1:{PORT + node}" for node in range(3))

# Name: description, clients, and the flags of `quire bench`. Without flags, reads.go is the client.
# In the case "apart" the nodes and the client each get half of the cores.
CASES = {
    "insert": ("insert of one row", 1, "--workload insert"),
    "inserts": ("insert of one row", 64, "--workload insert"),
    "transaction": ("transaction of 100 rows", 8, "--workload txn100"),
    "batch": ("the same as one batch", 8, "--workload batch100"),
    "lease": ("read of one row, lease", 8, "--workload select --read lease"),
    "go": ("linearizable read, go-dqlite", 64, None),
    "apart": ("the same, client on its own core", 64, None),
}

CORES = sorted(os.sched_getaffinity(0))


def output(*command, **options):
    words = [str(word) for word in command]
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True, **options).stdout


@contextlib.contextmanager
def cluster(quire, parent):
    """Runs three nodes, and yields their directory."""
    with tempfile.TemporaryDirectory(dir=parent) as directory:
        command = [quire, "up", "--dir", f"{directory}/data", "--port", str(PORT)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as up:
            try:
                if not any("leader" in line for line in up.stdout):
                    sys.exit(f"{quire} up ended without a leader")
                yield Path(directory)
            finally:
                up.terminate()
                up.communicate()


def bench(quire, directory, flags, clients, seconds):
    words = f"--clients {clients} --seconds {seconds} --rounds 1 --json --cluster-only {flags}"
    command = [quire, "bench", "--server", SERVERS, "--dir", directory, *words.split()]
    result = json.loads(output(*command, stderr=subprocess.DEVNULL).splitlines()[-1])
    if result["errors"]:
        sys.exit(f"{quire}: operations failed: {result}")
    return result["rate_per_s"]


def most_switches(directory):
    """Returns the voluntary context switches of the node that has most: the leader."""

    def switches(pid):
        texts = (path.read_text() for path in Path(f"/proc/{pid}/task").glob("*/status"))
        return sum(int(text.split("\nvoluntary_ctxt_switches:")[1].split()[0]) for text in texts)

    return max(switches(int(path.read_text())) for path in directory.glob("data/*/node.pid"))


def measure(quire, parent, case, seconds, reads):
    """Returns the rate, and the leader's context switches for each operation."""
    _, clients, flags = CASES[case]
    # A process inherits the cores of this one.
    half = len(CORES) // 2
    of_nodes, of_client = (CORES[:half], CORES[half:]) if case == "apart" else (CORES, CORES)
    os.sched_setaffinity(0, of_nodes)
    with cluster(quire, parent) as directory:
        os.sched_setaffinity(0, of_client)
        if flags is None:
            bench(quire, directory, "--workload ping", 1, 0.05)
            rate = float(output(reads, SERVERS, seconds))
        else:
            rate = bench(quire, directory, flags, clients, seconds)
        return rate, most_switches(directory) / (rate * seconds)


def build_reads(program):
    debian = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "CGO_ENABLED": "0"}
    source = Path(__file__).with_name("reads.go")
    output("go", "build", "-tags", "nosqlite3", "-o", program, source, env=os.environ | debian)


def spread(rates):
    return f"{statistics.median(rates):.0f} ({min(rates):.0f}-{max(rates):.0f})"


def compare(args, case, files, parent, reads):
    results = [[], []]
    for turn in range(args.rounds):
        for side in (0, 1) if turn % 2 else (1, 0):
            results[side].append(measure(args.builds[side], parent, case, args.seconds, reads))
    (old, old_switches), (new, new_switches) = (zip(*side) for side in results)
    median = statistics.median
    cells = [*CASES[case][:2], files, spread(old), spread(new), f"{median(new) / median(old):.2f}"]
    print("|", " | ".join(map(str, cells)), "|", flush=True)
    if case == "insert":
        counts = f"old {median(old_switches):.1f}, new {median(new_switches):.1f}"
        print(f"context switches of the leader for each insert: {counts}", file=sys.stderr)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("builds", nargs=2, metavar="QUIRE", help="the old build, then the new one")
    parser.add_argument("--cases", nargs="+", choices=CASES, default=list(CASES))
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        reads = f"{scratch}/reads"
        if {"go", "apart"} & set(args.cases):
            build_reads(reads)
        for case in args.cases:
            for files, parent in [("memory", "/dev/shm"), ("disk", args.disk)]:
                compare(args, case, files, parent, reads)


if __name__ == "__main__":
    main()
