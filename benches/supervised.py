#!/usr/bin/env python3
"""Measures what `quire run` costs a program, against the same program on a plain file. peers.py
compares it with PostgreSQL. Needs `.ci/tools full`, and `ab` from Debian's apache2-utils."""

import argparse
import contextlib
import json
import os
import re
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import stores

ROOT = Path(__file__).resolve().parent.parent
SERVERS = ROOT / "cluster-tests/clients/supervised"
MIB = 2**20
ROUNDS = 3
POLL_SECONDS = 0.01
ROUND_TRIP_MS = 5

# By server: the path and the flags of `ab` for each kind of request.
REQUESTS = {
    "pocketbase": {
        "create a record": ["/api/collections/note/records", "-p", "note.json", "-T", "application/json"],
        "list 30 records": ["/api/collections/note/records?skipTotal=1"],
    },
    "node": {"insert a row": ["/text", "-m", "POST"]},
}

STEADY_WRITER = """
import sqlite3, time
database = sqlite3.connect("data.db", isolation_level=None)
database.executescript("PRAGMA synchronous = NORMAL; CREATE TABLE IF NOT EXISTS t(a)")
while True:
    database.execute("INSERT INTO t VALUES(1)")
    time.sleep(0.005)
"""


class Site:
    """Three nodes with the supervised database `app`. A machine is a directory beside theirs."""

    def __init__(self, quire: Path, directory: Path, running: contextlib.ExitStack, delay: stores.Delay | None) -> None:
        self.quire, self.directory, self.running = str(quire), directory, running
        self.cluster = stores.Quire(directory, running, quire, delay=delay)

    def supervise(self, imported: Path | None = None) -> None:
        self.cluster.run(f"import app {imported}" if imported else "database create app")
        self.cluster.run("supervised on app")

    def machine(self, name: str) -> Path:
        (self.directory / name).mkdir(exist_ok=True)
        return self.directory / name

    def run(self, machine: str) -> list[str]:
        """Returns the words that come before a supervised program."""
        return [self.quire, "run", "--server", self.cluster.members, "--machine", machine, "app=data.db", "--"]

    def start_shell(self, machine: str) -> subprocess.Popen[str]:
        words = [*self.run(machine), "sqlite3", "data.db"]
        pipe = subprocess.PIPE
        shell = subprocess.Popen(words, cwd=self.machine(machine), stdin=pipe, stdout=pipe, stderr=pipe, text=True)
        self.running.enter_context(shell)
        self.running.callback(shell.kill)
        return shell


@contextlib.contextmanager
def new_site(args: argparse.Namespace, delay: stores.Delay | None = None) -> Iterator[Site]:
    with stores.scratch(args.disk) as (directory, running):
        yield Site(args.quire.resolve(), directory, running, delay)


def ask(shell: subprocess.Popen[str], sql: str) -> None:
    print(f"{sql}; SELECT 'answered';", file=shell.stdin, flush=True)
    if not shell.stdout or shell.stdout.readline() != "answered\n":
        sys.exit(f"no answer to {sql}")


def request_rate(directory: Path, address: str, request: list[str], clients: int) -> float:
    path, *flags = request
    words = ["ab", "-klq", "-t", "2", "-n", "1000000", "-c", str(clients), *flags, f"http://{address}{path}"]
    report = subprocess.run(words, check=True, capture_output=True, text=True, cwd=directory).stdout
    rate = re.search(r"Failed requests: +0\n.*Requests per second: +([\d.]+)", report, re.DOTALL)
    if not rate or "Non-2xx" in report:
        sys.exit(report)
    return float(rate[1])


def start_server(site: Site, server: str, *, is_supervised: bool) -> str:
    """Returns its address."""
    address = stores.free_addresses(1)[0]
    directory = site.machine("supervised" if is_supervised else "plain")
    script = ["env", f"ADDRESS={address}", f"TOOLS={ROOT}/target/tools", str(SERVERS / server)]
    subprocess.run([*script, "prepare"], check=True, cwd=directory, stdout=subprocess.DEVNULL)
    file = directory / "data.db"
    if is_supervised:
        site.supervise(file if file.exists() else None)
    elif not file.exists():
        subprocess.run(["sqlite3", file, "PRAGMA journal_mode = WAL"], check=True, stdout=subprocess.DEVNULL)
    before = site.run("supervised") if is_supervised else []
    site.running.enter_context(stores.server(directory, *before, *script, "serve"))
    stores.wait_until(directory, *script, "post", "first")
    return address


def servers(args: argparse.Namespace, _: str) -> None:
    print("| Requests per second | Clients | Plain file | `quire run` | Ratio |\n|---|---:|---:|---:|---:|")
    for server, requests in REQUESTS.items():
        with new_site(args) as site:
            (site.directory / "note.json").write_text(json.dumps({"text": "x" * 100}))
            addresses = [start_server(site, server, is_supervised=choice) for choice in (False, True)]
            for title, request in requests.items():
                for clients in (1, 16):
                    rounds = [
                        [request_rate(site.directory, address, request, clients) for address in addresses]
                        for _ in range(ROUNDS)
                    ]
                    plain, supervised = map(statistics.median, zip(*rounds, strict=True))
                    ratio = statistics.median(ours / theirs for theirs, ours in rounds)
                    print(f"| {server}: {title} | {clients} | {plain:,.0f} | {supervised:,.0f} | {ratio:.2f} |")


def upload(args: argparse.Namespace, load: str) -> None:
    """A server stores an upload with one write for each 64 KiB."""
    store = ["dd", "if=/dev/zero", "of=upload", "bs=64K", f"count={50 * MIB >> 16}", "status=none"]
    for delay in (None, stores.Delay(load, ROUND_TRIP_MS, reaches_clients=False)):
        with new_site(args, delay) as site:
            site.supervise()
            directory = site.machine("a")
            site.running.enter_context(stores.server(directory, *site.run("a"), sys.executable, "-c", STEADY_WRITER))
            joined = [site.quire, "run", "--join", "data.db", "--"]
            stores.wait_until(directory, "env", "-C", directory, *joined, "sqlite3", "data.db", "SELECT 1 FROM t")
            plain, supervised = (
                statistics.median(time_command(directory, words) for _ in range(ROUNDS))
                for words in (store, joined + store)
            )
            where = f"with {ROUND_TRIP_MS} ms between members" if delay else "on loopback"
            print(f"50 MiB beside 200 commits a second, {where}: {supervised:.2f} s, and {plain:.2f} s outside")


def time_command(directory: Path, words: list[str]) -> float:
    began = time.monotonic()
    subprocess.run(words, check=True, cwd=directory)
    return time.monotonic() - began


def load_words(load: str, *workloads: str) -> list[str]:
    return [load, "-store", "supervised", "-at", "data.db", "-answers", "-accounts", "1000", *workloads]


def largest_wal(directory: Path, words: list[str]) -> float:
    largest = 0
    with subprocess.Popen(words, cwd=directory, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as writers:
        while writers.poll() is None:
            with contextlib.suppress(FileNotFoundError):
                largest = max(largest, os.path.getsize(directory / "data.db-wal"))
            time.sleep(POLL_SECONDS)
    if writers.returncode != 0:
        sys.exit("the writers failed")
    return largest / MIB


def wal(args: argparse.Namespace, load: str) -> None:
    with new_site(args, stores.Delay(load, ROUND_TRIP_MS, reaches_clients=False)) as site:
        site.supervise()
        writers = load_words(load, "insert:8:15s")
        plain = largest_wal(site.machine("plain"), writers)
        supervised = largest_wal(site.machine("a"), site.run("a") + writers)
        print(f"WAL of 8 writers, {ROUND_TRIP_MS} ms between members: {supervised:.1f} MiB, and {plain:.1f} MiB outside")


def growth(args: argparse.Namespace, load: str) -> None:
    with new_site(args) as site:
        site.supervise()
        # The reads are a pause, in which the nodes finish their checkpoints.
        small = ["insert:1"] * ROUNDS
        words = site.run("a") + load_words(load, *small, "large:1:4000", "read:1:10s", *small)
        lines = subprocess.run(words, check=True, cwd=site.machine("a"), stdout=subprocess.PIPE).stdout.splitlines()
        rates = [json.loads(line)["rate"] for line in lines]
        empty, full = statistics.median(rates[:ROUNDS]), statistics.median(rates[-ROUNDS:])
        print(f"answered commits per second: {empty:,.0f} in an empty database, and {full:,.0f} beside 1 GB")


def start_standby(site: Site, machine: str) -> subprocess.Popen[str]:
    shell = site.start_shell(machine)
    if not any("has the lease" in line for line in shell.stderr or []):
        sys.exit(f"{machine} has ended")
    return shell


def failover(args: argparse.Namespace, _: str) -> None:
    print("| MB | Handover, s | Killed machine, s |\n|---:|---:|---:|")
    for megabytes in args.megabytes:
        with new_site(args) as site:
            site.supervise()
            first = site.start_shell("a")
            ask(first, "CREATE TABLE t(a)")
            for _step in range(megabytes // 50):
                ask(first, "INSERT INTO t SELECT randomblob(2000) FROM generate_series(1, 25000)")

            second = start_standby(site, "b")
            began = time.monotonic()
            handover = [site.quire, "supervised", "handover", "app", "--server", site.cluster.members]
            subprocess.run(handover, check=True, stdout=subprocess.DEVNULL)
            ask(second, "INSERT INTO t VALUES(1)")
            handed_over = time.monotonic() - began

            first.wait()
            third = start_standby(site, "a")
            began = time.monotonic()
            second.kill()
            ask(third, "INSERT INTO t VALUES(2)")
            print(f"| {megabytes:,} | {handed_over:.1f} | {time.monotonic() - began:.1f} |")


def main() -> None:
    parts = {part.__name__: part for part in (servers, upload, wal, growth, failover)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("quire", type=Path, help="the program to measure")
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--megabytes", nargs="+", type=int, default=[100, 2000], help="the sizes of failovers")
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    args = parser.parse_args()
    with stores.load_program() as load:
        for name in args.parts:
            parts[name](args, load)
            print(flush=True)


if __name__ == "__main__":
    main()
