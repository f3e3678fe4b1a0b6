"""MinIO behind a relay that delays and counts each request, as a bucket in a cloud would."""

import collections
import contextlib
import os
import socket
import socketserver
import threading
import time
from pathlib import Path

import stores

DELAY_SECONDS = 0.03


class Bucket(socketserver.ThreadingTCPServer):
    """Sets this process's `AWS_*` variables, so that the programs that it starts use the bucket `bench`."""

    daemon_threads = True
    request_queue_size = 256

    def __init__(self, directory: Path, running: contextlib.ExitStack, minio: Path) -> None:
        super().__init__(("127.0.0.1", 0), Relay)
        self.counts: collections.Counter[str] = collections.Counter()
        self.counting = threading.Lock()
        [self.port] = stores.free_ports(1)

        (directory / "minio/bench").mkdir(parents=True)
        settings = ["MINIO_ROOT_USER=bench", "MINIO_ROOT_PASSWORD=top-secret", "MINIO_BROWSER=off", "MINIO_UPDATE=off"]
        command = [minio, "server", "--quiet", "--address", f"127.0.0.1:{self.port}", "minio"]
        running.enter_context(stores.server(directory, "env", f"HOME={directory}", *settings, *command))
        stores.wait_until(directory, "curl", "-sf", f"http://127.0.0.1:{self.port}/minio/health/cluster")

        threading.Thread(target=self.serve_forever, daemon=True).start()
        running.callback(self.shutdown)
        os.environ.update(
            AWS_ENDPOINT_URL_S3=f"http://127.0.0.1:{self.server_address[1]}",
            AWS_ACCESS_KEY_ID="bench",
            AWS_SECRET_ACCESS_KEY="top-secret",
            NO_PROXY="127.0.0.1",
        )

    def take_counts(self) -> collections.Counter[str]:
        """Returns the requests since the last call: `LIST`, or else by method."""
        with self.counting:
            counts, self.counts = self.counts, collections.Counter()
        return counts


class Relay(socketserver.StreamRequestHandler):
    server: Bucket
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server.port)) as store:
            store.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.pass_answers, args=(store,), daemon=True).start()
            while request := self.read_request():
                time.sleep(DELAY_SECONDS)
                store.sendall(request)
            store.shutdown(socket.SHUT_RDWR)

    def read_request(self) -> bytes:
        lines = []
        while (line := self.rfile.readline()).strip():
            lines.append(line)
        if not lines:
            return b""

        kind = "LIST" if b"list-type=" in lines[0] else lines[0].split()[0].decode()
        with self.server.counting:
            self.server.counts[kind] += 1
        length = sum(int(line.split(b":")[1]) for line in lines if line.lower().startswith(b"content-length:"))
        return b"".join([*lines, b"\r\n", self.rfile.read(length)])

    def pass_answers(self, store: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while answer := store.recv(1 << 16):
                self.connection.sendall(answer)
            self.connection.shutdown(socket.SHUT_RDWR)
