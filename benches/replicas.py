#!/usr/bin/env python3
"""Prints the bytes that bring embedded replicas of a 1 GB database up to date after 100 changed rows.
Needs the Python packages of cluster-tests/clients/python."""

import argparse
import contextlib
import importlib
import json
import multiprocessing
import random
import socket
import subprocess
import threading
import urllib.request
from collections.abc import Callable
from pathlib import Path

import stores

ROWS = 1_000_000
FILL = "INSERT INTO t SELECT value, 0, randomblob(1000) FROM generate_series({} + 1, {})"


class Meter:
    """A proxy to one member that counts the bytes of both directions.
    It is a process of its own, because `libsql` holds Python's lock while it waits."""

    def __init__(self, member: str) -> None:
        self.member, self.count = member, multiprocessing.Value("q")
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}/db/big/"
        multiprocessing.get_context("fork").Process(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        host, port = self.member.split(":")
        while True:
            near, far = self.listener.accept()[0], socket.create_connection((host, int(port)))
            for ends in ((near, far), (far, near)):
                threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 20):
                with self.count.get_lock():
                    self.count.value += len(data)
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    def measure(self, work: Callable[[], object]) -> int:
        self.count.value = 0
        work()
        return int(self.count.value)


def query(member: str, sql: str) -> list[list[int]]:
    with urllib.request.urlopen(f"http://{member}/db/big/query", sql.encode(), timeout=600) as answer:
        return list(json.load(answer)["rows"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("quire", type=Path, help="the program to measure")
    parser.add_argument("replica", type=Path, help="the program of examples/replica.rs")
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    args = parser.parse_args()
    with stores.scratch(args.disk) as (directory, running):
        cluster = stores.Quire(directory, running, args.quire.resolve())
        cluster.run("database create big")
        first = cluster.leader()
        member = cluster.addresses[(first + 1) % 3]
        query(member, "CREATE TABLE t(id INTEGER PRIMARY KEY, n, filler)")
        for start in range(0, ROWS, 10_000):
            query(member, FILL.format(start, start + 10_000))

        meter = Meter(member)
        libsql = importlib.import_module("libsql").connect(f"{directory}/libsql.db", sync_url=meter.url, auth_token="-")
        turso = importlib.import_module("turso.sync").connect(f"{directory}/turso.db", meter.url)
        ours = [args.replica, f"quire://{cluster.members}/big", directory / "rust.db"]

        def sync() -> list[int]:
            rust = int(subprocess.run(ours, check=True, capture_output=True).stdout.split()[-2])
            sizes = [rust, meter.measure(turso.pull), meter.measure(libsql.sync)]
            total = "SELECT sum(n) FROM t"
            if any([list(db.execute(total).fetchone())] != query(member, total) for db in (turso, libsql)):
                raise SystemExit("a replica lacks rows")
            return sizes

        def change() -> None:
            for row in random.sample(range(1, ROWS + 1), 100):
                query(member, f"UPDATE t SET n = n + 1 WHERE id = {row}")

        def report(when: str) -> None:
            print(f"| {when} | {' | '.join(f'{size / 1e6:.2f}' for size in sync())} |", flush=True)

        sync()
        print("| MB after 100 changed rows | Rust client | Turso's SDK | `libsql` |\n|---|---:|---:|---:|")
        change()
        report("with the same leader")
        change()
        cluster.nodes[first].kill()
        cluster.nodes[first].wait()
        stores.wait_until(directory, args.quire.resolve(), "sql", "--server", cluster.members, "big", "SELECT 1")
        report("after the leader was killed")


if __name__ == "__main__":
    main()
