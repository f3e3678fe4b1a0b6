"""Syncs an embedded replica of another project, and prints the rows of a query on it as JSON.

    replica.py libsql|turso FILE ADDRESS DATABASE TOKEN SQL

ADDRESS is a member's HOST:PORT, or the path of its socket.
"""

from __future__ import annotations

import contextlib
import importlib
import json
import multiprocessing
import socket
import sys
import threading
from collections.abc import Iterator


def copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


def forward(listener: socket.socket, path: str) -> None:
    while True:
        client, _ = listener.accept()
        member = socket.socket(socket.AF_UNIX)
        member.connect(path)
        for ends in ((client, member), (member, client)):
            threading.Thread(target=copy, args=ends, daemon=True).start()


@contextlib.contextmanager
def port_of(address: str) -> Iterator[str]:
    """Gives a Unix socket a port, because both clients take only URLs."""
    if ":" in address:
        yield address
        return
    with socket.create_server(("127.0.0.1", 0)) as listener:
        # A thread would not run while a client holds the interpreter's lock.
        forwarder = multiprocessing.Process(target=forward, args=(listener, address))
        forwarder.start()
        try:
            yield f"127.0.0.1:{listener.getsockname()[1]}"
        finally:
            forwarder.kill()
            forwarder.join()


def main() -> None:
    kind, file, address, database, token, sql = sys.argv[1:]
    with port_of(address) as reachable:
        url = f"http://{reachable}/db/{database}/"
        if kind == "libsql":
            libsql = importlib.import_module("libsql")
            replica = libsql.connect(file, sync_url=url, auth_token=token)
            replica.sync()
        else:
            turso = importlib.import_module("turso.sync")
            replica = turso.connect(file, url, auth_token=token)
            replica.pull()

        checked = [tuple(row) for row in replica.execute("PRAGMA integrity_check").fetchall()]
        if checked != [("ok",)]:
            sys.exit(f"{file} is damaged: {checked}")
        print(json.dumps([list(row) for row in replica.execute(sql).fetchall()]))
        replica.close()


if __name__ == "__main__":
    main()
