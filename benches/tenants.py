#!/usr/bin/env python3
"""Compares a cluster of N tenants with one of ten times as many, for docs/growth.md.

A tenant has three pages. With --large, three nodes hold 100,000 databases instead: 1,000 are written to, the
leader is killed, and an absent member returns. --checkpoints times a checkpoint with slow syncs, and needs strace.
--archive has half of the tenants write every 5 s, under an archive. --copy copies 500 MB under writes."""

import argparse
import http.client
import json
import os
import random
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import picture
import stores

MIB = 2**20
SCHEMA = "CREATE TABLE note(text); CREATE TABLE tag(name)"
INSERT = "INSERT INTO note(text) VALUES('a note')"
WAIT_SECONDS_MAX = 1200


def tenant(number: int) -> str:
    return f"t_{number:06}"


def cpu_seconds(process: stores.Process) -> float:
    user, system = Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def written_bytes(process: stores.Process) -> int:
    """Counts all that the process has written, also to sockets."""
    return int(Path(f"/proc/{process.pid}/io").read_text().split("wchar:")[1].split()[0])


def wait_for(what: str, condition: Callable[[], bool], pause: float = 0.2) -> None:
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except (OSError, http.client.HTTPException):
            pass
        time.sleep(pause)
    sys.exit(f"timed out while waiting for {what}")


class Node:
    """Calls the HTTP routes of one node, on a connection for each thread."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.own = threading.local()

    def call(self, method: str, path: str, body: str = "") -> Any:
        connection = getattr(self.own, "connection", None) or http.client.HTTPConnection(self.address, timeout=60)
        self.own.connection = None
        connection.request(method, path, body.encode())
        answer = connection.getresponse()
        text = answer.read().decode()
        self.own.connection = connection
        if answer.status >= 300:
            raise http.client.HTTPException(f"{method} {path}: {answer.status} {text}")
        return json.loads(text)

    def sql(self, database: str, sql: str) -> Any:
        return self.call("POST", f"/db/{database}/query", sql)["rows"]

    def create(self, number: int) -> None:
        self.call("PUT", f"/db/{tenant(number)}")
        self.sql(tenant(number), SCHEMA)


def for_each(work: Callable[[int], object], numbers: Iterable[int]) -> None:
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(work, numbers))


def leader_of(cluster: stores.Quire) -> tuple[Node, stores.Process]:
    wait_for("a leader", lambda: cluster.metric(cluster.leader(), "quire_is_leader") == 1)
    number = cluster.leader()
    return Node(cluster.addresses[number]), cluster.nodes[number]


def quire(cluster: stores.Quire, *words: str) -> str:
    command = [str(cluster.command[-1]), *words, f"--server={cluster.members}"]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def wait_for_checkpoint(cluster: stores.Quire) -> None:
    running = [node for node, process in enumerate(cluster.nodes) if process.poll() is None]
    wait_for("the checkpoints", lambda: all(cluster.metric(it, "quire_pages_overlay_bytes") == 0 for it in running))
    # The record follows the databases' checkpoints.
    time.sleep(3)


def is_ready(address: str) -> bool:
    connection = http.client.HTTPConnection(address, timeout=10)
    connection.request("GET", "/readyz")
    return connection.getresponse().status == 200


def cost(process: stores.Process, work: Callable[[int], object], times: int) -> float:
    """Returns the microseconds of the process's CPU time for one call."""
    before = cpu_seconds(process)
    for turn in range(times):
        work(turn)
    return (cpu_seconds(process) - before) / times * 1e6


def write_costs(cluster: stores.Quire) -> dict[str, float]:
    leader, process = leader_of(cluster)
    cost(process, lambda turn: leader.sql(tenant(turn), INSERT), 500)
    return {
        "a write to one tenant, µs": cost(process, lambda _: leader.sql(tenant(0), INSERT), 3000),
        "a write to 500 in turn, µs": cost(process, lambda turn: leader.sql(tenant(turn % 500), INSERT), 3000),
    }


def token_cost(cluster: stores.Quire, count: int) -> dict[str, float]:
    leader, process = leader_of(cluster)
    tokens = [
        {"id": f"{number:08x}", "hash": f"{number:064x}", "database": tenant(number), "role": None, "expires": None}
        for number in range(count)
    ]
    user = {"name": "tenants", "password_hash": None, "roles": {"t_*": "write"}, "tokens": tokens}
    leader.call("PUT", "/accounts", json.dumps({"access": "open", "users": [user]}))
    wait_for_checkpoint(cluster)
    return {"a new token, µs": cost(process, lambda _: leader.call("POST", "/users/tenants/tokens"), 500)}


def quiet_writes(cluster: stores.Quire, count: int) -> dict[str, float]:
    """Each write or drop is followed by a pause, which makes a checkpoint due."""
    wait_for_checkpoint(cluster)
    leader, process = leader_of(cluster)
    began, before = time.monotonic(), written_bytes(process)
    for turn in range(8):
        if turn % 2:
            leader.call("DELETE", f"/db/{tenant(count - turn)}")
        else:
            leader.sql(tenant(0), INSERT)
        time.sleep(4)
    rate = (written_bytes(process) - before) / (time.monotonic() - began)
    return {"written with a change every 4 s, KB/s": rate / 1000}


def migration(cluster: stores.Quire, count: int) -> dict[str, float]:
    folder = cluster.directory / "migrations"
    folder.mkdir()
    (folder / "1_first.sql").write_text(SCHEMA)
    (folder / "2_pinned.sql").write_text("ALTER TABLE note ADD COLUMN pinned")
    began = time.monotonic()
    quire(cluster, "migrate", "t_*", str(folder), "--baseline=1")
    return {"a migration, µs for each tenant": (time.monotonic() - began) / count * 1e6}


def failover(cluster: stores.Quire) -> dict[str, float]:
    """Leaves the former leader dead."""
    number = cluster.leader()
    other = Node(cluster.addresses[(number + 1) % 3])
    other.sql(tenant(0), INSERT)
    began = time.monotonic()
    cluster.nodes[number].kill()
    wait_for("a write", lambda: other.sql(tenant(0), INSERT) is not None, 0.01)
    return {"writes resume after a kill, ms": (time.monotonic() - began) * 1000}


def new_member(cluster: stores.Quire) -> dict[str, float]:
    [address] = stores.free_addresses(1)
    flags = ["--dir", "new", "--address", address, "--join", cluster.members]
    with stores.server(cluster.directory, *cluster.command, "serve", *flags) as process:
        wait_for("a snapshot", lambda: "the snapshot is installed" in (cluster.directory / "log").read_text())
        wait_for("the new member", lambda: is_ready(address))
        return {"a new member's CPU time, ms": cpu_seconds(process) * 1000}


def measure(program: Path, count: int, disk: str) -> dict[str, float]:
    # With a short log, the new member needs a snapshot at both sizes.
    os.environ.update(QUIRE_LIMITS__LOG_KEEP_BYTES="4MiB", QUIRE_LIMITS__OPEN_DATABASES="1000")
    with stores.scratch(disk) as scratch:
        cluster = stores.Quire(*scratch, program)
        for_each(leader_of(cluster)[0].create, range(count))
        wait_for_checkpoint(cluster)
        results = write_costs(cluster) | token_cost(cluster, count) | quiet_writes(cluster, count)
        results["the leader's memory, MiB"] = stores.memory_bytes(leader_of(cluster)[1]) / MIB
        results |= migration(cluster, count)
        wait_for_checkpoint(cluster)
        return results | failover(cluster) | new_member(cluster)


def compare(args: argparse.Namespace) -> None:
    sizes = {f"{count:,}": measure(args.quire, count, args.disk) for count in (args.tenants, 10 * args.tenants)}
    few, many = sizes.values()
    print("| Tenants |", " | ".join(sizes), "| Ratio |\n|---|---:|---:|---:|")
    for name in few:
        print(f"| {name} | {few[name]:,.0f} | {many[name]:,.0f} | {many[name] / few[name]:.1f} |")
    if args.picture:
        panels = {name: {size: results[name] for size, results in sizes.items()} for name in few}
        args.picture.write_text(picture.draw(list(sizes), panels))


def check_rows(node: Node, written: range, rows: int) -> None:
    def check(number: int) -> None:
        if (found := node.sql(f"{tenant(number)}@local", "SELECT count(*) FROM note")) != [[rows]]:
            sys.exit(f"{tenant(number)} has {found} rows at {node.address}, and not {rows}")

    for_each(check, written)


def hold_many(args: argparse.Namespace) -> None:
    os.environ.update(QUIRE_LIMITS__LOG_KEEP_BYTES="4MiB")
    written = range(0, 100_000, 100)
    with stores.scratch(args.disk) as scratch:
        cluster = stores.Quire(*scratch, args.quire)
        leader, first = leader_of(cluster)
        for_each(lambda number: leader.call("PUT", f"/db/{tenant(number)}"), range(100_000))
        for_each(leader.create, written)
        wait_for_checkpoint(cluster)

        # One member misses so many writes that it needs a snapshot. Without it, the kill leaves no quorum.
        killed = cluster.leader()
        absent = (killed + 1) % 3
        cluster.nodes[absent].kill()
        for_each(lambda number: leader.sql(tenant(number), "INSERT INTO note VALUES(zeroblob(60000))"), written)
        wait_for_checkpoint(cluster)
        peak = stores.memory_bytes(first, "VmHWM")
        first.kill()
        began = time.monotonic()
        cluster.nodes[absent] = cluster.start(absent)
        leader, second = leader_of(cluster)
        wait_for("a quorum", lambda: leader.sql(tenant(0), "SELECT 1") == [[1]])
        print(f"| the cluster serves again after | {time.monotonic() - began:.1f} s |")
        for_each(lambda number: leader.sql(tenant(number), INSERT), written)

        restarted = cluster.nodes[killed] = cluster.start(killed)
        wait_for("the former leader", lambda: is_ready(cluster.addresses[killed]))
        print(f"| CPU time of a restart | {cpu_seconds(restarted):.1f} s |")
        print(f"| memory after the restart | {stores.memory_bytes(restarted) / MIB:.0f} MiB |")
        command = [str(args.quire), "digest", "--deep", "--server", cluster.members]
        for_each(lambda it: subprocess.run([*command, tenant(it)], check=True, capture_output=True), written)
        for address in cluster.addresses:
            check_rows(Node(address), written, 2)
        print(f"| peak memory of a leader | {max(peak, stores.memory_bytes(second, 'VmHWM')) / MIB:.0f} MiB |")
        print(f"| snapshots | {(cluster.directory / 'log').read_text().count('the snapshot is installed')} |")


def time_checkpoint(args: argparse.Namespace, files_max: int) -> float:
    """Returns the seconds of a single node's checkpoint. Below 256 open files, it has one thread."""
    slow = ["strace", "-f", "--seccomp-bpf", "-o/dev/null", "-efsync,fdatasync"]
    slow += ["-einject=fsync,fdatasync:delay_enter=2000", "setpriv", "--pdeathsig=KILL"]
    [address] = stores.free_addresses(1)
    serve = [args.quire, "serve", "--dir", "lone", "--address", address, "--bootstrap"]
    with (
        stores.scratch(args.disk) as (directory, _),
        stores.server(directory, *slow, "prlimit", f"--nofile={files_max}", *serve),
    ):
        wait_for("the node", lambda: is_ready(address))
        for_each(Node(address).create, range(args.tenants))

        def metric(name: str) -> float:
            return stores.metric(address, name)

        wait_for("the checkpoint", lambda: metric("quire_pages_overlay_bytes") == 0)
        time.sleep(3)
        return metric("quire_checkpoint_duration_seconds_sum")


def write_in_rounds(cluster: stores.Quire, busy: range, rounds: int, after_each: Callable[[], None]) -> float:
    """Writes to each tenant every 5 s. Returns the microseconds of the leader's CPU time for a write."""
    leader, process = leader_of(cluster)
    before = cpu_seconds(process)
    for _ in range(rounds):
        end = time.monotonic() + 5
        for number in busy:
            leader.sql(tenant(number), INSERT)
        after_each()
        time.sleep(max(0.0, end - time.monotonic()))
    return (cpu_seconds(process) - before) / (rounds * len(busy)) * 1e6


def archive(args: argparse.Namespace) -> None:
    busy, plain_rounds, rounds = range(args.tenants // 2), 13, 24
    with stores.scratch(args.disk) as scratch:
        cluster = stores.Quire(*scratch, args.quire)
        leader, process = leader_of(cluster)
        for_each(leader.create, range(args.tenants))
        # The first round opens the tenants' connections.
        write_in_rounds(cluster, busy, 1, lambda: None)
        wait_for_checkpoint(cluster)
        plain = write_in_rounds(cluster, busy, plain_rounds - 1, lambda: None)
        files = cluster.directory / "archive"
        began = time.monotonic()
        quire(cluster, "archive", "on", "t_*", str(files))
        print(f"| `archive on` | {time.monotonic() - began:.1f} s |")

        first = set(files.rglob("*.log.zst"))
        segments, lags = set(first), [0.0]

        def look() -> None:
            segments.update(files.rglob("*.log.zst"))
            lags.extend(it["lag_seconds"] for it in leader.call("GET", "/archives")["archives"])

        began = time.monotonic()
        archived = write_in_rounds(cluster, busy, rounds, look)
        print(f"| segments a second | {len(segments - first) / (time.monotonic() - began):.1f} |")
        print(f"| longest lag | {max(lags):.0f} s |")
        print(f"| the leader's CPU time for a write, against no archive | {archived / plain:.2f}x |")
        print(f"| the leader's memory | {stores.memory_bytes(process) / MIB:.0f} MiB |")

        process.kill()
        choices = random.Random(1)
        for _ in range(50):
            # The schema is the first version.
            name, rows = tenant(choices.choice(busy)), choices.randint(plain_rounds, plain_rounds + rounds)
            found = quire(cluster, "sql", name, "SELECT count(*) FROM note", f"--as-of={rows + 1}", "--mode=csv")
            if int(found.split()[-1]) != rows:
                sys.exit(f"version {rows + 1} of {name} has {found} rows, and not {rows}")
        print("| random commits that come back after the leader is killed | 50 of 50 |")


def copy(args: argparse.Namespace) -> None:
    with stores.scratch(args.disk) as scratch:
        cluster = stores.Quire(*scratch, args.quire)
        leader, _ = leader_of(cluster)
        leader.create(0)
        for _ in range(500):
            leader.sql(tenant(0), "INSERT INTO tag VALUES(randomblob(1000000))")
        wait_for_checkpoint(cluster)

        began, longest = time.monotonic(), 0.0
        with ThreadPoolExecutor(1) as pool:
            copying = pool.submit(quire, cluster, "database", "copy", tenant(0), tenant(1))
            while not copying.done():
                sent = time.monotonic()
                leader.sql(tenant(0), INSERT)
                longest = max(longest, time.monotonic() - sent)
            copying.result()
        print(f"| a copy of 500 MB | {time.monotonic() - began:.1f} s |")
        print(f"| the longest write to its source meanwhile | {longest:.2f} s |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("quire", type=lambda path: Path(path).resolve(), help="the program to measure")
    parser.add_argument("--tenants", type=int, default=2000, metavar="N", help="at least 1,000")
    kind = parser.add_mutually_exclusive_group()
    for flag in ("--large", "--checkpoints", "--archive", "--copy"):
        kind.add_argument(flag, action="store_true")
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    parser.add_argument("--picture", type=Path, metavar="SVG", help="where to draw the comparison")
    args = parser.parse_args()
    if args.tenants < 1000:
        parser.error("--tenants must be at least 1,000")

    os.environ.update(QUIRE_LIMITS__DATABASES=str(max(100_000, 10 * args.tenants)))
    if args.large:
        hold_many(args)
    elif args.archive:
        archive(args)
    elif args.copy:
        copy(args)
    elif args.checkpoints:
        one, many = (time_checkpoint(args, files_max) for files_max in (255, 4096))
        print(f"| a checkpoint of {args.tenants:,} tenants | {many:.1f} s, {one / many:.1f}x as fast as one thread |")
    else:
        compare(args)


if __name__ == "__main__":
    main()
