"""One cell of failover.py: a new cluster in one network meets one fault, while all clients write."""

import collections
import contextlib
import json
import random
import signal
import time
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import failover_proxies
import network
import stores
from failover_clients import DATABASE, Programs, Writer

PORT = 9001
WAIT_SECONDS_MAX = 40
POLL_SECONDS = 0.02
FAULTS = ["kill", "freeze", "cut", "handover"]


@dataclass(frozen=True)
class Surroundings:
    resume_seconds_max: float
    # Round trips among the members, and from the clients to members and proxies.
    member_seconds: float = 0
    client_seconds: float = 0
    sync_seconds: float = 0
    has_slow_names: bool = False


NETWORKS = {
    "loopback": Surroundings(4),
    "30ms": Surroundings(4, member_seconds=0.03),
    "300ms": Surroundings(10, member_seconds=0.3),
    "syncs": Surroundings(10, sync_seconds=0.5),
    "lookups": Surroundings(10, has_slow_names=True),
    "far-clients": Surroundings(10, member_seconds=0.3, client_seconds=0.3),
}


@dataclass
class Outcome:
    # Seconds after the fault. A client that has not resumed is missing.
    elected: float | None = None
    resumed: dict[str, float] = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


def wait_for(condition: Callable[[], object], seconds: float = WAIT_SECONDS_MAX) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_SECONDS)
    return True


def ask(host: network.Host, method: str, path: str, body: str | None = None) -> Any:
    data = body.encode() if body else None
    request = urllib.request.Request(f"http://{host.ip}:{PORT}{path}", data, method=method)
    with urllib.request.urlopen(request, timeout=WAIT_SECONDS_MAX) as answer:
        return json.load(answer)


def leads(host: network.Host) -> bool:
    with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{host.ip}:{PORT}/readyz?leader", timeout=1):
        return True
    return False


def wait_for_leader(hosts: list[network.Host]) -> network.Host:
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while time.monotonic() < deadline:
        if leader := next(filter(leads, hosts), None):
            return leader
        time.sleep(POLL_SECONDS)
    raise TimeoutError(f"no leader within {WAIT_SECONDS_MAX} s")


class Cell:
    def __init__(self, directory: Path, running: contextlib.ExitStack, programs: Programs, around: Surroundings):
        self.directory = directory
        self.running = running
        self.programs = programs
        self.around = around
        self.outcome = Outcome()
        self.net = running.enter_context(network.connect(5))
        *self.members, self.proxy_host, self.client_host = self.net.hosts
        self.nodes = {host: self._start_node(host) for host in self.members}

        stores.wait_until(directory, programs.quire, "health", "--server", self._addresses())
        self.leader = wait_for_leader(self.members)
        ask(self.leader, "PUT", f"/db/{DATABASE}")
        # Without a unique key, so that a doubled write shows.
        ask(self.leader, "POST", f"/db/{DATABASE}/query", "CREATE TABLE written(key)")
        ask(self.leader, "PUT", f"/db/{DATABASE}/logs/written")
        # The clients get the leader as their first address.
        self.members.sort(key=lambda host: host != self.leader)

    def measure(self, fault: str, clients: list[str]) -> Outcome:
        numeric = [f"{host.ip}:{PORT}" for host in self.members]
        for name in set(clients) & set(failover_proxies.NAMES):
            failover_proxies.start(name, self.directory, self.running, self.proxy_host, numeric)
        self._slow_down()
        try:
            with contextlib.ExitStack() as writing:
                writers = [self._start_writer(name, writing) for name in clients]
                self._warm_up(writers)
                self._fail_over(fault, writers)
            self._check_writes(writers)
        except OSError as error:
            self.outcome.failures.append(str(error))
        return self.outcome

    def _address(self, host: network.Host) -> str:
        return f"{host.name if self.around.has_slow_names else host.ip}:{PORT}"

    def _addresses(self) -> str:
        return ",".join(map(self._address, self.members))

    def _start(self, *command: object) -> stores.Process:
        return self.running.enter_context(stores.server(self.directory, *command))

    def _start_node(self, host: network.Host) -> stores.Process:
        flags = ["--insecure", "--dir", host.name, "--address", self._address(host), "--cluster", self._addresses()]
        return self._start(*host.enter, self.programs.quire, "serve", *flags)

    def _slow_down(self) -> None:
        self.net.delay(self.members, self.members, self.around.member_seconds)
        self.net.delay([self.client_host], [*self.members, self.proxy_host], self.around.client_seconds)
        if self.around.has_slow_names:
            self.net.slow_names()
        if self.around.sync_seconds:
            for node in self.nodes.values():
                self._slow_syncs(node)

    def _slow_syncs(self, node: stores.Process) -> None:
        # The node makes its own system calls, which a preloaded library would not see.
        delay = f"--inject=fsync,fdatasync:delay_enter={self.around.sync_seconds}s"
        self._start("strace", "-f", "-qq", "--output=/dev/null", "--trace=fsync,fdatasync", delay, "-p", node.pid)
        if not wait_for(lambda: "TracerPid:\t0" not in Path(f"/proc/{node.pid}/status").read_text()):
            raise TimeoutError("strace cannot attach to a node")

    def _start_writer(self, name: str, writing: contextlib.ExitStack) -> Writer:
        # go-dqlite gives a lookup and its connection 5 s together, so it needs quick lookups.
        host = network.HERE if name == "go-dqlite" and self.around.has_slow_names else self.client_host
        command = self.programs.command(name, self._addresses(), self.proxy_host.ip)
        return Writer(name, [*host.enter, *command], writing)

    def _warm_up(self, writers: list[Writer]) -> None:
        wait_for(lambda: all(writer.acknowledged for writer in writers))
        for writer in writers:
            if writer.errors or not writer.acknowledged:
                self.outcome.failures.append(f"{writer.name} failed before the fault: {writer.errors[-1:]}")
        # The fault must not keep step with heartbeats or health checks.
        time.sleep(random.uniform(1, 2))

        leader = wait_for_leader(self.members)
        if leader != self.leader:
            self.outcome.failures.append("the leader changed before the fault")
            self.leader = leader

    def _fail_over(self, fault: str, writers: list[Writer]) -> None:
        others = [host for host in self.members if host != self.leader]
        handover = None
        if fault == "handover":
            handover = self._start(self.programs.quire, "cluster", "transfer", "--server", self._addresses())
        elif fault == "cut":
            self.net.cut([self.leader], others)
        else:
            self.nodes[self.leader].send_signal(signal.SIGKILL if fault == "kill" else signal.SIGSTOP)
        began = time.monotonic()

        self.leader = wait_for_leader(others)
        elected = time.monotonic()
        self.outcome.elected = elected - began
        # The old leader's last answers may still be on their way. During a handover it also takes new writes.
        old_answers_until = elected + self.around.client_seconds / 2
        old_writes_until = elected if handover else began

        def have_all_resumed() -> bool:
            for writer in writers:
                for write in writer.acknowledged:
                    if write.began > old_writes_until or write.ended > old_answers_until:
                        self.outcome.resumed.setdefault(writer.name, write.ended - began)
            return len(self.outcome.resumed) == len(writers)

        wait_for(have_all_resumed, WAIT_SECONDS_MAX - self.outcome.elected)
        # The command has a time limit of its own.
        if handover and handover.wait() != 0:
            self.outcome.failures.append("`quire cluster transfer` has failed")

    def _check_writes(self, writers: list[Writer]) -> None:
        stored = collections.Counter(self._read_keys())
        for writer in writers:
            if lost := [write.key for write in writer.acknowledged if not stored[write.key]]:
                self.outcome.failures.append(f"acknowledged, but lost: {lost}")
            if writer.errors:
                self.outcome.notes.append(f"{writer.name}: errors: {len(writer.errors)}, the last: {writer.errors[-1]}")
        for key, count in stored.items():
            if count > 1:
                self.outcome.failures.append(f"{key} is stored {count} times")

    def _read_keys(self) -> list[str]:
        rows = ask(self.leader, "POST", f"/db/{DATABASE}/query", "SELECT key FROM written")["rows"]
        keys = [key for (key,) in rows]
        position = "0"
        while (page := ask(self.leader, "GET", f"/db/{DATABASE}/logs/written?limit=1000&after={position}"))["events"]:
            keys += [event["type"] for event in page["events"]]
            position = page["next"]
        return keys
