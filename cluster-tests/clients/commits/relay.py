"""A relay between a driver and a node, which disturbs one chosen request.

It reads the dqlite protocol, HTTP and WebSocket only as far as it must to find a text in a request.
"""

import contextlib
import select
import socket
import threading
from collections.abc import Callable
from dataclasses import dataclass, field

from tests.support import WAIT_SECONDS_MAX

# A client sends the parts of one request without a pause of this length.
_QUIET_SECONDS = 0.02


@dataclass
class Request:
    """A request that the relay holds back, with both ends of its connection."""

    data: bytes
    client: socket.socket
    node: socket.socket

    def deliver(self) -> None:
        """Sends the request, and waits until the node answers or closes the connection."""
        with contextlib.suppress(ConnectionError):
            self.node.sendall(self.data)
            assert select.select([self.node], [], [], WAIT_SECONDS_MAX)[0], "the node is silent"

    def cut_client(self) -> None:
        self.client.shutdown(socket.SHUT_RDWR)


@dataclass
class Trap:
    """Gives the next request that contains `marker` to `action`."""

    marker: bytes
    action: Callable[[Request], None]
    has_fired: threading.Event = field(default_factory=threading.Event)
    has_ended: threading.Event = field(default_factory=threading.Event)
    failure: BaseException | None = None


class Relay:
    """Listens at once, so that the node can advertise `address`. It ends with the process."""

    def __init__(self) -> None:
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self._traps: list[Trap] = []
        self._lock = threading.Lock()

    def forward_to(self, address: str) -> None:
        host, port = address.split(":")
        threading.Thread(target=self._accept, args=[(host, int(port))], daemon=True).start()

    def set_trap(self, marker: bytes, action: Callable[[Request], None]) -> Trap:
        trap = Trap(marker, action)
        with self._lock:
            self._traps.append(trap)
        return trap

    def clear(self) -> None:
        with self._lock:
            self._traps.clear()

    def _accept(self, target: tuple[str, int]) -> None:
        while True:
            ends = self._listener.accept()[0], socket.create_connection(target)
            threading.Thread(target=self._carry, args=ends, daemon=True).start()

    def _carry(self, client: socket.socket, node: socket.socket) -> None:
        is_websocket = False
        with client, node, contextlib.suppress(OSError):
            for end in client, node:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                source = select.select([client, node], [], [])[0][0]
                data = source.recv(1 << 20)
                if not data:
                    return
                if source is node:
                    is_websocket |= data.startswith(b"HTTP/1.1 101")
                    client.sendall(data)
                elif trap := self._take_trap(_unmask(data) if is_websocket else data):
                    _spring(trap, Request(data + _read_rest(client), client, node))
                else:
                    node.sendall(data)

    def _take_trap(self, text: bytes) -> Trap | None:
        with self._lock:
            trap = next((it for it in self._traps if it.marker in text), None)
            if trap is not None:
                self._traps.remove(trap)
            return trap


def _spring(trap: Trap, request: Request) -> None:
    trap.has_fired.set()
    try:
        trap.action(request)
    except BaseException as failure:
        trap.failure = failure
        raise
    finally:
        trap.has_ended.set()


def _read_rest(client: socket.socket) -> bytes:
    rest = b""
    while select.select([client], [], [], _QUIET_SECONDS)[0] and (part := client.recv(1 << 20)):
        rest += part
    return rest


def _unmask(frames: bytes) -> bytes:
    """Returns the payload of a client's WebSocket frames. Each must be whole, and below 64 KiB."""
    payload = bytearray()
    while len(frames) >= 6:
        length = frames[1] & 0x7F
        start = 2
        if length == 126:
            length = int.from_bytes(frames[2:4])
            start = 4
        mask = frames[start : start + 4]
        end = start + 4 + length
        payload += bytes(byte ^ mask[at % 4] for at, byte in enumerate(frames[start + 4 : end]))
        frames = frames[end:]
    return bytes(payload)
