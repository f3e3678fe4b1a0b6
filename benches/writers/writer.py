"""The Python clients of failover.py, and its callers of HTTP and of the command: writer.py KIND TARGET...

It stores each line of its input, and answers with `ok` or the error.
"""

import contextlib
import functools
import http.client
import importlib
import json
import sqlite3
import subprocess
import sys
import time
import urllib.request
from typing import Any

INSERT = "INSERT INTO written VALUES (?)"
# As long as our Python client waits. So the proxy has to notice a fault, and not its client.
HTTP_SECONDS_MAX = 30
HTTP_PAUSE_SECONDS = 0.1


def connect(url: str) -> Any:
    # PYTHONPATH chooses the release.
    return importlib.import_module("quire").connect(url, isolation_level=None)


connect_once = functools.cache(connect)


@functools.cache
def open_log(url: str) -> Any:
    return importlib.import_module("quire.events").connect(url).log("written")


def post(url: str, key: str) -> None:
    """Repeats the write with its key, as docs/proxies.md advises."""
    body = json.dumps({"sql": INSERT, "args": [key]}).encode()
    request = urllib.request.Request(url, body, {"Idempotency-Key": key, "Content-Type": "application/json"})
    deadline = time.monotonic() + HTTP_SECONDS_MAX
    while True:
        try:
            with urllib.request.urlopen(request, timeout=HTTP_SECONDS_MAX):
                return
        except (OSError, http.client.HTTPException):
            if time.monotonic() > deadline:
                raise
            time.sleep(HTTP_PAUSE_SECONDS)


def write(key: str) -> None:
    match sys.argv[1:]:
        case ["sql", url]:
            connect_once(url).execute(INSERT, [key])
        case ["new", url]:
            with contextlib.closing(connect(url)) as connection:
                connection.execute(INSERT, [key])
        case ["events", url]:
            open_log(url).append([importlib.import_module("quire.events").NewEvent(key)])
        case ["http", url]:
            post(url, key)
        case ["command", *words]:
            command = [*words, INSERT.replace("?", f"'{key}'")]
            done = subprocess.run(command, check=False, stdin=subprocess.DEVNULL, capture_output=True, text=True)
            if done.returncode != 0:
                raise OSError(done.stderr)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    for line in sys.stdin:
        try:
            write(line.strip())
            print("ok", flush=True)
        except (OSError, http.client.HTTPException, sqlite3.Error) as error:
            print(repr(error), flush=True)
