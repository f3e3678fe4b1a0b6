"""Builds and runs the clients of failover.py. Each is a process that stores the keys that it is sent."""

import contextlib
import os
import signal
import subprocess
import sys
import threading
import time
from dataclasses import dataclass
from pathlib import Path

import failover_proxies

ROOT = Path(__file__).resolve().parent.parent
RELEASE_0_16 = "6b47cdcd16f3d1d0e8174a5c1d16ef132fb7dcf7"
DATABASE = "peers"
PAUSE_SECONDS = 0.1

# "new" opens a new connection for each write, and "events" appends over HTTP.
OURS = ["rust", "go", "go-new", "go-events", "python", "python-new", "python-events", "javascript", "command"]
# These must reach the new leader, but have no time limit.
RELEASED = ["python-0.16", "go-dqlite"]
NAMES = [*OURS, *failover_proxies.NAMES, *RELEASED]


class Programs:
    """Builds what the named clients need, in `directory`. `load` is the program in load/."""

    def __init__(self, directory: Path, names: list[str], quire: Path, load: str, rust: Path | None) -> None:
        self.directory = directory
        self.quire = quire
        self.load = load
        self.rust = rust or ROOT / "target/debug/examples/failover_writer"
        if "rust" in names and rust is None:
            flags = ["--offline", "--target-dir=target", "--package=quire-client", "--example=failover_writer"]
            subprocess.run(["cargo", "build", *flags], check=True, cwd=ROOT)
        if {"go", "go-new", "go-events"} & set(names):
            subprocess.run(["go", "build", "-o", directory / "go"], check=True, cwd=ROOT / "benches/writers/go")
        if "python-0.16" in names:
            archive = subprocess.check_output(["git", "archive", f"{RELEASE_0_16}:clients/python", "quire"], cwd=ROOT)
            subprocess.run(["tar", "-x"], input=archive, check=True, cwd=directory)

    def command(self, name: str, members: str, proxy_ip: str) -> list[object]:
        url = f"quire://{members}/{DATABASE}"
        package = self.directory if name == "python-0.16" else ROOT / "clients/python"
        python = ["env", f"PYTHONPATH={package}", sys.executable, "-B", ROOT / "benches/writers/writer.py"]
        match name.partition("-"):
            case "rust", _, _:
                return [self.rust, url]
            case "go", _, "dqlite":
                return [self.load, "-lines", "-at", members]
            case "go", _, kind:
                return [self.directory / "go", kind or "sql", url]
            case "python", _, "" | "0.16":
                return [*python, "sql", url]
            case "python", _, kind:
                return [*python, kind, url]
            case "javascript", _, _:
                return ["node", ROOT / "benches/writers/writer.mjs", url]
            case "command", _, _:
                return [*python, "command", self.quire, "sql", "--server", members, DATABASE]
        return [*python, "http", f"http://{proxy_ip}:{failover_proxies.port(name)}/db/{DATABASE}/query"]


@dataclass(frozen=True)
class Write:
    key: str
    began: float
    ended: float


class Writer:
    """Lets a client write one new key after the other, until `running` ends."""

    def __init__(self, name: str, command: list[object], running: contextlib.ExitStack) -> None:
        self.name = name
        self.acknowledged: list[Write] = []
        self.errors: list[str] = []
        words = [str(word) for word in command]
        process = subprocess.Popen(words, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, process_group=0)
        running.enter_context(process)
        thread = threading.Thread(target=self._keep_writing, args=[process])
        thread.start()
        running.callback(thread.join)
        # The group includes a running command.
        running.callback(os.killpg, process.pid, signal.SIGKILL)

    def _keep_writing(self, process: subprocess.Popen[bytes]) -> None:
        assert process.stdin and process.stdout
        with contextlib.suppress(BrokenPipeError):
            while True:
                key = f"{self.name}/{len(self.acknowledged) + len(self.errors)}"
                began = time.monotonic()
                process.stdin.write(f"{key}\n".encode())
                answer = process.stdout.readline().decode().strip()
                if not answer:
                    return
                if answer == "ok":
                    self.acknowledged.append(Write(key, began, time.monotonic()))
                else:
                    self.errors.append(answer)
                time.sleep(PAUSE_SECONDS)
