#!/usr/bin/env python3
"""Counts the instructions that a request by HTTP costs the leader, in two builds. Needs valgrind."""

import argparse
import contextlib
import http.client
import itertools
import json
import statistics
import sys
from pathlib import Path

import costs
import stores

REQUESTS = 200
ROUNDS = 3
READ = "SELECT * FROM item WHERE id = 1"
INSERT = "INSERT INTO item(name) VALUES ('tea')"


def pipeline(sql: str) -> str:
    return json.dumps({"requests": [{"type": "execute", "stmt": {"sql": sql}}, {"type": "close"}]})


# The route and the body of each request.
WORKLOADS = {
    "insert, `/query`": ("query", INSERT),
    "read, `/query`": ("query", READ),
    "insert, Hrana": ("v2/pipeline", pipeline(INSERT)),
    "read, Hrana": ("v2/pipeline", pipeline(READ)),
}


def send(address: str, route: str, body: str, times: int) -> None:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=60)) as connection:
        for _ in range(times):
            connection.request("POST", f"/db/shop/{route}", body)
            answer = connection.getresponse()
            text = answer.read().decode()
            if answer.status != 200 or '"error"' in text:
                sys.exit(f"a request failed: {text}")


def measure(program: Path, disk: str) -> dict[str, float]:
    """Returns the median of the instructions for each kind of request."""
    medians = {}
    with stores.scratch(disk) as (directory, running):
        cluster = costs.start_counted(directory, running, program)
        cluster.run("database create shop")
        leader = cluster.leader()
        address = cluster.addresses[leader]
        send(address, "query", "CREATE TABLE item(id INTEGER PRIMARY KEY, name TEXT)", 1)

        for name, (route, body) in WORKLOADS.items():
            # The first round fills the caches.
            totals = []
            for _ in range(1 + ROUNDS):
                send(address, route, body, REQUESTS)
                totals.append(costs.instructions_and_calls(directory, cluster.nodes[leader].pid)[0])
            medians[name] = statistics.median((end - start) / REQUESTS for start, end in itertools.pairwise(totals))

        if cluster.leader() != leader:
            sys.exit("the leader has changed: measure on a quiet machine")
    return medians


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", type=Path, help="the build to compare with")
    parser.add_argument("new", type=Path, help="the program to measure")
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    args = parser.parse_args()

    old = measure(args.old, args.disk)
    new = measure(args.new, args.disk)
    print("| Request | Instructions | Against the old build |\n|---|---:|---:|")
    for name in WORKLOADS:
        print(f"| {name} | {new[name]:,.0f} | {new[name] / old[name]:.2f} |")


if __name__ == "__main__":
    main()
