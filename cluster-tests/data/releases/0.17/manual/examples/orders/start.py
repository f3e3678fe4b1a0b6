#!/usr/bin/env python3
"""Builds and starts a cluster, the projection and the service. Ctrl-C stops them all."""

import argparse
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
STOP_SECONDS_MAX = 20


def build(*target: str) -> str:
    """Returns the path of the program."""
    command = ["cargo", "build", "--release", "--message-format=json-render-diagnostics", *target]
    built = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode != 0:
        sys.exit("the build has failed")
    paths = [json.loads(line).get("executable") for line in built.stdout.splitlines()]
    return str([path for path in paths if path][-1])


@contextlib.contextmanager
def running(*command: object, **options: Any) -> Iterator[subprocess.Popen[str]]:
    # In its own session, a program gets no Ctrl-C. So the cluster stops last.
    process = subprocess.Popen(
        [str(word) for word in command], text=True, start_new_session=True, **options
    )
    try:
        yield process
    finally:
        process.terminate()
        try:
            process.wait(STOP_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def wait_for_leader(cluster: subprocess.Popen[str]) -> None:
    """Shows the output of `quire up`. Fails if that ends, for example because a port is taken."""
    assert cluster.stdout
    for line in cluster.stdout:
        print(line, end="", flush=True)
        if line.startswith("Ctrl-C"):
            threading.Thread(target=sys.stdout.writelines, args=[cluster.stdout]).start()
            return
    sys.exit("the cluster did not start")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=8000, help="port of the page")
    parser.add_argument("--cluster-port", type=int, default=9001, help="first of three ports")
    parser.add_argument("--dir", default=ROOT / "target/orders", help="the cluster's data")
    parser.add_argument("--quire", help="the program quire; default: build it")
    parser.add_argument("--projection", help="the projection's program; default: build it")
    arguments = parser.parse_args()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)

    quire = arguments.quire or build("-p", "quire-db", "--bin", "quire")
    projection = arguments.projection or build("-p", "quire-events", "--example", "orders")
    first = arguments.cluster_port
    url = f"quire://{','.join(f'127.0.0.1:{port}' for port in range(first, first + 3))}/shop"
    up = [quire, "up", "--port", first, "--dir", arguments.dir]
    service = [sys.executable, HERE / "service.py", url, "--port", arguments.port]
    environment = os.environ | {"PYTHONPATH": str(ROOT / "clients/python")}

    with running(*up, stdout=subprocess.PIPE) as cluster:
        wait_for_leader(cluster)
        with running(projection, url) as projector, running(*service, env=environment) as server:
            programs = {"cluster": cluster, "projection": projector, "service": server}
            while not (ended := [name for name, it in programs.items() if it.poll() is not None]):
                time.sleep(0.2)
            sys.exit(f"the {ended[0]} has ended")


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        main()
