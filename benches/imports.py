#!/usr/bin/env python3
"""Measures `quire import` into three nodes beside sqlite3, at two sizes. Needs GNU time."""

import argparse
import json
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

NAMES = ("id", "name", "qty", "price", "day")
START = "BEGIN; CREATE TABLE t(id INTEGER, name TEXT, qty INTEGER, price REAL, day TEXT);\n"
INSERT = "INSERT INTO t VALUES"


def rows(count: int) -> Iterator[tuple[int, str, int, float, str]]:
    for n in range(count):
        yield n, f"item {n * 7919 % 1000003}", n % 1000, n % 9973 / 100, f"2026-03-{1 + n % 28:02}"


def dump(count: int, between: str) -> str:
    return f"{START}{INSERT}{between.join(map(repr, rows(count)))};\nCOMMIT;\n"


FILES: dict[str, Callable[[int], str]] = {
    "rows.csv": lambda n: "".join(",".join(map(str, row)) + "\n" for row in [NAMES, *rows(n)]),
    "rows.jsonl": lambda n: "".join(json.dumps(dict(zip(NAMES, row))) + "\n" for row in rows(n)),
    "lines.sql": lambda n: dump(n, f";\n{INSERT}"),
    "one-line.sql": lambda n: dump(n, f";{INSERT}"),
    "one-insert.sql": lambda n: dump(n, ",\n"),
    "one-text.sql": lambda n: f"{START}{INSERT}(1,'" + "let x = y + z;\n" * n + "',1,1,1);COMMIT;",
}
COMPARED = {"rows.csv": ".import --csv {} t", "lines.sql": ".read {}"}


def measure(*command: str) -> tuple[float, float]:
    """Returns the seconds and the peak memory in MiB."""
    began = time.monotonic()
    done = subprocess.run(["time", "-f", "%M", *command], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(done.stderr)
    return time.monotonic() - began, int(done.stderr.split()[-1]) / 1024


@dataclass(frozen=True)
class Cluster:
    program: str
    port: int

    def load(self, path: Path) -> tuple[float, float]:
        """Measures an import, and drops its database."""
        server = f"--server=127.0.0.1:{self.port}"
        table = [] if path.suffix == ".sql" else ["--table=t"]
        figures = measure(self.program, "import", server, "bench", str(path), *table)
        measure(self.program, "database", "drop", server, "bench")
        # The followers finish their work before the next measurement.
        time.sleep(1)
        return figures


@contextmanager
def running(program: str, port: int, directory: Path) -> Iterator[Cluster]:
    up = [program, "up", "--log-level=error", f"--port={port}", f"--dir={directory}/{port}"]
    nodes = subprocess.Popen(up, stdout=subprocess.PIPE, text=True)
    try:
        if not any("leader" in line for line in nodes.stdout or []):
            raise SystemExit("the cluster did not start")
        yield Cluster(program, port)
    finally:
        nodes.terminate()
        nodes.communicate()


def compare_sizes(args: argparse.Namespace, cluster: Cluster, directory: Path) -> None:
    print("| File | MiB | Seconds | Against a tenth | Memory, MiB: tenth, whole | Against `sqlite3` |")
    print("|---|---:|---:|---:|---:|---:|")
    local = directory / "local.db"
    for name in args.files:
        paths = [directory / f"{size}-{name}" for size in ("small", "large")]
        for path, count in zip(paths, (args.rows // 10, args.rows)):
            path.write_text(FILES[name](count))
        rounds = []
        for _ in range(args.rounds):
            figures = [figure for path in paths for figure in cluster.load(path)]
            if name in COMPARED:
                figures += measure("sqlite3", str(local), COMPARED[name].format(paths[1]))
                local.unlink()
            rounds.append(figures)
        small, small_mib, large, large_mib, *plain = map(statistics.median, zip(*rounds))
        beside = f"{large / plain[0]:.1f}x" if plain else ""
        print(
            f"| `{name}` | {paths[1].stat().st_size / 2**20:.0f} | {large:.2f} | {large / small:.1f}x "
            f"| {small_mib:.0f}, {large_mib:.0f} | {beside} |",
            flush=True,
        )


def compare_releases(args: argparse.Namespace, current: Cluster, earlier: Cluster, directory: Path) -> None:
    print("| File | Rate against the earlier program |\n|---|---:|")
    for name in args.files:
        path = directory / name
        path.write_text(FILES[name](args.rows))
        ratios = []
        for turn in range(args.rounds):
            seconds = {cluster: cluster.load(path)[0] for cluster in (current, earlier)[:: (-1) ** turn]}
            ratios.append(seconds[earlier] / seconds[current])
        print(f"| `{name}` | {statistics.median(ratios):.2f}x |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("quire", help="the program")
    parser.add_argument("--earlier", help="compare with this release instead, in alternating rounds")
    parser.add_argument("--files", nargs="+", choices=FILES, default=list(FILES))
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--port", type=int, default=19301, help="the first of three free ports, or six with --earlier")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch, running(args.quire, args.port, Path(scratch)) as current:
        if args.earlier:
            with running(args.earlier, args.port + 3, Path(scratch)) as earlier:
                compare_releases(args, current, earlier, Path(scratch))
        else:
            compare_sizes(args, current, Path(scratch))


if __name__ == "__main__":
    main()
