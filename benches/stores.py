"""Starts each store on loopback. All but SQLite get three nodes, and acknowledge what two disks hold."""

import contextlib
import glob
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

# Starts a store in a directory, and returns the flags with which the Go program reaches it.
Start = Callable[[Path, contextlib.ExitStack], list[str]]

Process = subprocess.Popen[bytes]

START_SECONDS_MAX = 60
# A field of a block device's statistics, and its unit.
SECTORS_WRITTEN = 6
SECTOR_BYTES = 512


@contextlib.contextmanager
def load_program(source: str = "load") -> Iterator[str]:
    """Builds the Go program in a directory below this one."""
    with tempfile.TemporaryDirectory() as directory:
        program = f"{directory}/load"
        debian = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
        command = ["go", "build", "-tags", "nosqlite3 libsqlite3", "-o", program]
        subprocess.run(command, check=True, cwd=Path(__file__).parent / source, env=os.environ | debian)
        yield program


@contextlib.contextmanager
def scratch(parent: str) -> Iterator[tuple[Path, contextlib.ExitStack]]:
    """Yields a new directory, and a stack that stops its servers."""
    with tempfile.TemporaryDirectory(dir=parent) as directory, contextlib.ExitStack() as running:
        yield Path(directory), running


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as sockets:
        bound = [sockets.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [each.getsockname()[1] for each in bound]


def free_addresses(count: int) -> list[str]:
    return [f"127.0.0.1:{port}" for port in free_ports(count)]


@contextlib.contextmanager
def server(directory: Path, *command: object, user: str | None = None) -> Iterator[Process]:
    """Runs a program, with its output in the directory's `log`."""
    words = [str(word) for word in command]
    with (
        open(directory / "log", "a") as log,
        subprocess.Popen(words, stdout=log, stderr=log, cwd=directory, user=user) as process,
    ):
        try:
            yield process
        finally:
            # PostgreSQL's immediate stop also ends its children. The data of the others is not needed again.
            process.send_signal(signal.SIGQUIT if words[0].endswith("postgres") else signal.SIGKILL)


def wait_until(directory: Path, *command: object, prints: str = "", times: int = 1) -> None:
    """Repeats a command until it succeeds, and its output has a text that many times."""
    words = [str(word) for word in command]
    deadline = time.monotonic() + START_SECONDS_MAX
    while time.monotonic() < deadline:
        with contextlib.suppress(subprocess.TimeoutExpired):
            done = subprocess.run(words, check=False, capture_output=True, text=True, timeout=5)
            if done.returncode == 0 and done.stdout.count(prints) >= times:
                return
        time.sleep(0.1)
    sys.exit(f"{' '.join(words)} did not succeed. The servers said:\n{(directory / 'log').read_text()}")


@dataclass(frozen=True)
class Delay:
    """What the Go program `relay` adds to each round trip between members."""

    relay: str
    round_trip_ms: float
    reaches_clients: bool

    def start(self, directory: Path, running: contextlib.ExitStack, address: str, target: str) -> None:
        flags = ["-relay", address, "-at", target, f"-round-trip={self.round_trip_ms}ms"]
        running.enter_context(server(directory, self.relay, *flags))


def metric(address: str, name: str) -> float:
    with urllib.request.urlopen(f"http://{address}/metrics", timeout=30) as answer:
        return float(answer.read().decode().split(f"\n{name} ")[1].split()[0])


class Quire:
    """Three nodes. `command` runs one, up to its word `serve`."""

    def __init__(
        self, directory: Path, running: contextlib.ExitStack, *command: object, delay: Delay | None = None
    ) -> None:
        self.directory, self.running, self.command = directory, running, command
        free = free_addresses(6)
        self.listening = free[:3]
        self.for_members = free[3:] if delay else self.listening
        if delay:
            for address, target in zip(self.for_members, self.listening, strict=True):
                delay.start(directory, running, address, target)
        self.addresses = self.for_members if delay and delay.reaches_clients else self.listening
        self.members = ",".join(self.addresses)
        self.flags = ["-store", "dqlite", "-at", self.members]
        self.nodes = [self.start(node) for node in range(3)]
        self.run("health")

    def start(self, node: int) -> Process:
        flags = ["--dir", node, "--address", self.for_members[node], "--cluster", ",".join(self.for_members)]
        flags += ["--listen", self.listening[node]]
        if self.addresses != self.for_members:
            flags += ["--advertise", self.addresses[node]]
        return self.running.enter_context(server(self.directory, *self.command, "serve", *flags))

    def run(self, words: str) -> None:
        wait_until(self.directory, self.command[-1], *words.split(), "--server", self.members)

    def turn_concurrent_on(self) -> None:
        self.run("database create peers")
        self.run("concurrent on peers")

    def state(self, node: int) -> dict[str, Any]:
        with urllib.request.urlopen(f"http://{self.addresses[node]}/cluster", timeout=30) as answer:
            return dict(json.load(answer))

    def metric(self, node: int, name: str) -> float:
        return metric(self.addresses[node], name)

    def leader(self) -> int:
        running = (node for node, process in enumerate(self.nodes) if process.poll() is None)
        return max(running, key=lambda node: self.metric(node, "quire_is_leader"))


def quire(program: Path, *settings: str, delay: Delay | None = None) -> Start:
    """Each setting is a command for the database, such as `concurrent on`."""

    def start(directory: Path, running: contextlib.ExitStack) -> list[str]:
        cluster = Quire(directory, running, program.resolve(), delay=delay)
        for command in ("database create", *settings):
            cluster.run(f"{command} peers")
        return cluster.flags

    return start


def supervised(program: Path, delay: Delay | None = None) -> Start:
    """The Go program has a file of its own. The words up to `--` come before that program."""

    def start(directory: Path, running: contextlib.ExitStack) -> list[str]:
        cluster = Quire(directory, running, program.resolve(), delay=delay)
        cluster.run("database create peers")
        cluster.run("supervised on peers")
        file = directory / "peers.db"
        run = [str(program.resolve()), "run", "--server", cluster.members, f"peers={file}", "--"]
        return [*run, "-store", "supervised", "-at", str(file)]

    return start


def demos(directory: Path, running: contextlib.ExitStack, libraries: object = "") -> tuple[list[str], list[Process]]:
    """Runs go-dqlite's program `dqlite-demo` three times, with libdqlite from `libraries` if given."""
    addresses, processes = free_addresses(3), []
    for node, (address, api) in enumerate(zip(addresses, free_addresses(3), strict=True)):
        flags = ["--dir", node, "--db", address, "--api", api, *(["--join", addresses[0]] if node else [])]
        demo = server(directory, "env", f"LD_LIBRARY_PATH={libraries}", "dqlite-demo", *flags)
        processes.append(running.enter_context(demo))
        wait_until(directory, "dqlite", "-s", addresses[0], "demo", ".cluster", prints=address)
    wait_until(directory, "dqlite", "-s", addresses[0], "demo", ".cluster", prints="voter", times=3)
    return ["-store", "dqlite", "-at", ",".join(addresses)], processes


def dqlite(directory: Path, running: contextlib.ExitStack) -> list[str]:
    return demos(directory, running)[0]


def memory_bytes(process: Process, field: str = "VmRSS") -> int:
    return int(Path(f"/proc/{process.pid}/status").read_text().split(f"{field}:")[1].split()[0]) * 1024


def written_bytes(directory: str) -> int:
    """Returns what the machine has written to a directory's disk. The kernel's count for a process
    cannot be used: it charges a large block of its cache in full for one changed byte."""
    os.sync()
    device = os.stat(directory).st_dev
    counts = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
    return int(counts[SECTORS_WRITTEN]) * SECTOR_BYTES


def etcd(directory: Path, running: contextlib.ExitStack) -> list[str]:
    urls = [f"http://{address}" for address in free_addresses(6)]
    clients, peers = urls[:3], urls[3:]
    cluster = ",".join(f"n{node}={peer}" for node, peer in enumerate(peers))
    for node, (client, peer) in enumerate(zip(clients, peers, strict=True)):
        flags = (
            f"--name n{node} --initial-cluster {cluster} --listen-client-urls {client} --advertise-client-urls {client}"
            f" --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}"
        )
        running.enter_context(server(directory, "etcd", *flags.split()))
    for client in clients:
        wait_until(directory, "curl", "-sf", f"{client}/health", prints="true")
    return ["-store", "etcd", "-at", ",".join(clients)]


def postgres_programs() -> Path:
    # Debian keeps the server's programs outside of PATH.
    initdb = shutil.which("initdb") or max(glob.glob("/usr/lib/postgresql/*/bin/initdb"), default=None)
    if initdb is None:
        sys.exit("PostgreSQL's initdb is missing")
    return Path(initdb).resolve().parent


def postgres(
    directory: Path, running: contextlib.ExitStack, delay: Delay | None = None, more_settings: str = ""
) -> list[str]:
    programs = postgres_programs()
    # PostgreSQL refuses to run as root.
    user = "nobody" if os.geteuid() == 0 else None
    if user:
        shutil.chown(directory, user)

    def run(program: str, *flags: str) -> None:
        subprocess.run([programs / program, *flags], check=True, cwd=directory, user=user, stdout=subprocess.DEVNULL)

    *ports, relayed = free_ports(4)
    if delay:
        delay.start(directory, running, f"127.0.0.1:{relayed}", f"127.0.0.1:{ports[0]}")
    direct, delayed = (f"postgres://bench@127.0.0.1:{port}/postgres?sslmode=disable" for port in (ports[0], relayed))
    primary = delayed if delay else direct
    run("initdb", "--pgdata=0", "--username=bench", "--auth=trust", "--no-sync")
    with open(directory / "0/postgresql.conf", "a") as settings:
        # With the default of 1 s, transfers between hot accounts would mostly wait for deadlocks to be noticed.
        settings.write("synchronous_standby_names = 'ANY 1 (*)'\ndeadlock_timeout = 10ms\n")
        settings.write("listen_addresses = '127.0.0.1'\nunix_socket_directories = ''\n")
        settings.write(more_settings)
    for node, port in enumerate(ports):
        if node:
            run("pg_basebackup", f"--pgdata={node}", f"--dbname={primary}", "--write-recovery-conf", "--checkpoint=fast")
        running.enter_context(server(directory, programs / "postgres", "-D", node, "-p", port, user=user))
        wait_until(directory, programs / "pg_isready", "--dbname", primary)
    standbys = "SELECT sync_state FROM pg_stat_replication WHERE state = 'streaming'"
    wait_until(directory, programs / "psql", primary, "-Atc", standbys, prints="quorum", times=2)
    return ["-store", "postgres", "-at", primary if delay and delay.reaches_clients else direct]


def sqlite(directory: Path, _: contextlib.ExitStack) -> list[str]:
    return ["-store", "sqlite", "-at", str(directory / "peers.db")]
