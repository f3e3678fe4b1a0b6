"""Hosts with delays, cuts and slow names between them. Needs root, iproute2 and util-linux.

    network.isolate()
    with network.connect(3) as net:
        net.delay(net.hosts, net.hosts, round_trip_seconds=0.03)
        subprocess.run([*net.hosts[0].enter, "ping", "-c1", net.hosts[1].name])

Each host is a network namespace with a TUN device, and a thread passes their packets on. So TCP's
handshakes are delayed too, a cut is silent, and the kernel needs no netem.

Invariant: only namespaces of our own are changed. No packet can leave them.
"""

import contextlib
import fcntl
import heapq
import itertools
import os
import select
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

_TUNSETIFF = 0x400454CA
_IFF_TUN_NO_PI = 0x1001
_PACKET_BYTES_MAX = 16_000
# Further packets are dropped, as in a router.
_WAITING_PACKETS_MAX = 10_000
_POLL_SECONDS = 0.1
_NAME_SERVERS = ("10.9.0.253", "10.9.0.254")
_ISOLATED = "BENCH_ISOLATED_PROCESS"


@dataclass(frozen=True)
class Host:
    ip: str
    name: str
    # A command that begins with these words runs on this host, in the same process.
    enter: tuple[str, ...] = ()


# The script's own host. Its lookups are always quick.
HERE = Host("10.9.0.100", "here.bench.test")


def _is_isolated() -> bool:
    return os.environ.get(_ISOLATED) == str(os.getpid())


def isolate() -> None:
    """Starts this script again, with a network and mounts of its own. Call it before any other work."""
    if not _is_isolated():
        if os.geteuid() != 0:
            sys.exit("run this as root: it makes network namespaces")
        os.environ[_ISOLATED] = str(os.getpid())
        os.execvp("unshare", ["unshare", "--net", "--mount", "--propagation=private", sys.executable, *sys.argv])

    _run_ip(HERE, "link set lo up", *(f"address add {ip} dev lo" for ip in _NAME_SERVERS))
    with tempfile.NamedTemporaryFile("w") as settings:
        settings.writelines(f"nameserver {ip}\n" for ip in _NAME_SERVERS)
        settings.flush()
        os.chmod(settings.name, 0o644)
        subprocess.run(["mount", "--no-mtab", "--bind", settings.name, "/etc/resolv.conf"], check=True)


def _run_ip(host: Host, *commands: str) -> None:
    subprocess.run([*host.enter, "ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True, check=True)


class Network:
    def __init__(self, count: int, running: contextlib.ExitStack) -> None:
        self._running = running
        self._devices: dict[str, int] = {}
        # By source and destination. `None` drops the packets.
        self._one_way_seconds: dict[tuple[str, str], float | None] = {}
        self._has_slow_names = False
        self._is_stopped = False

        self._plug(HERE, os.getpid())
        self.hosts = [self._add_host(number + 1) for number in range(count)]
        self._name_servers = [running.enter_context(socket.socket(type=socket.SOCK_DGRAM)) for _ in _NAME_SERVERS]
        for server, ip in zip(self._name_servers, _NAME_SERVERS, strict=True):
            server.bind((ip, 53))

        for work in (self._route, self._serve_names):
            thread = threading.Thread(target=work)
            thread.start()
            running.callback(thread.join)
        running.callback(setattr, self, "_is_stopped", True)

    def delay(self, some: Sequence[Host], others: Sequence[Host], round_trip_seconds: float) -> None:
        self._set_paths(some, others, round_trip_seconds / 2)

    def cut(self, some: Sequence[Host], others: Sequence[Host]) -> None:
        self._set_paths(some, others, None)

    def slow_names(self) -> None:
        """Silences the first of the two name servers. A resolver asks the second after 5 s."""
        self._has_slow_names = True

    def _set_paths(self, some: Sequence[Host], others: Sequence[Host], seconds: float | None) -> None:
        for one, other in itertools.product(some, others):
            self._one_way_seconds[one.ip, other.ip] = self._one_way_seconds[other.ip, one.ip] = seconds

    def _add_host(self, number: int) -> Host:
        # This process keeps the namespace until its input is closed. Ctrl-C must not end it earlier.
        command = ["unshare", "--net", "sh", "-c", "echo; exec cat"]
        keeper = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, process_group=0)
        self._running.enter_context(keeper)
        if keeper.stdout is None or not keeper.stdout.readline():
            sys.exit("cannot make a network namespace")
        host = Host(f"10.9.0.{number}", f"host{number}.bench.test", ("nsenter", f"--net=/proc/{keeper.pid}/ns/net"))
        self._plug(host, keeper.pid)
        return host

    def _plug(self, host: Host, process: int) -> None:
        name = f"tun{len(self._devices)}"
        device = self._devices[host.ip] = os.open("/dev/net/tun", os.O_RDWR)
        self._running.callback(os.close, device)
        fcntl.ioctl(device, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _IFF_TUN_NO_PI))
        _run_ip(HERE, f"link set {name} netns {process}")
        _run_ip(host, "link set lo up", f"address add {host.ip}/24 dev {name}", f"link set {name} mtu {_PACKET_BYTES_MAX} up")

    def _route(self) -> None:
        # The time at which each packet is due, its number, its device and its bytes.
        waiting: list[tuple[float, int, int, bytes]] = []
        numbers = itertools.count()
        while not self._is_stopped:
            pause = max(waiting[0][0] - time.monotonic(), 0) if waiting else _POLL_SECONDS
            for device in select.select(self._devices.values(), [], [], pause)[0]:
                packet = os.read(device, _PACKET_BYTES_MAX)
                source = socket.inet_ntoa(packet[12:16])
                destination = socket.inet_ntoa(packet[16:20])
                seconds = self._one_way_seconds.get((source, destination), 0)
                is_ipv4 = packet[0] >> 4 == 4
                if is_ipv4 and seconds is not None and len(waiting) < _WAITING_PACKETS_MAX:
                    target = self._devices.get(destination, self._devices[HERE.ip])
                    heapq.heappush(waiting, (time.monotonic() + seconds, next(numbers), target, packet))

            while waiting and waiting[0][0] <= time.monotonic():
                *_, target, packet = heapq.heappop(waiting)
                os.write(target, packet)

    def _serve_names(self) -> None:
        while not self._is_stopped:
            for server in select.select(self._name_servers, [], [], _POLL_SECONDS)[0]:
                query, asker = server.recvfrom(512)
                is_silent = self._has_slow_names and server is self._name_servers[0]
                if not is_silent or all(host.ip != asker[0] for host in self.hosts):
                    server.sendto(_answer_query(query, self.hosts), asker)


def _answer_query(query: bytes, hosts: Sequence[Host]) -> bytes:
    """Answers a query of DNS (RFC 1035). Only the hosts' A records exist."""
    end = query.index(0, 12)
    question = query[12 : end + 5]
    name = query[12:end].lower()
    ips = [host.ip for host in hosts if name == _encode_name(host.name)]
    flags = 0x8580 if ips else 0x8583
    wants_ipv4 = query[end + 1 : end + 3] == b"\0\1"
    # 0xC00C points to the question's name. A record may be kept for a second.
    records = [struct.pack("!HHHIH", 0xC00C, 1, 1, 1, 4) + socket.inet_aton(ip) for ip in ips if wants_ipv4]
    return query[:2] + struct.pack("!5H", flags, 1, len(records), 0, 0) + question + b"".join(records)


def _encode_name(name: str) -> bytes:
    return b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))


@contextlib.contextmanager
def connect(count: int) -> Iterator[Network]:
    """Makes hosts that reach each other and `HERE` without a delay."""
    if not _is_isolated():
        raise RuntimeError("call network.isolate() first")
    with contextlib.ExitStack() as running:
        yield Network(count, running)
