#!/usr/bin/env python3
"""Measures `quire import` into three nodes beside sqlite3, at two sizes. Needs GNU time."""

import argparse
import json
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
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


def compare(args: argparse.Namespace, directory: Path, name: str) -> None:
    server, local = f"--server=127.0.0.1:{args.port}", directory / "local.db"
    table = [] if name.endswith(".sql") else ["--table=t"]
    paths = [directory / f"{size}-{name}" for size in ("small", "large")]
    for path, count in zip(paths, (args.rows // 10, args.rows)):
        path.write_text(FILES[name](count))
    rounds = []
    for _ in range(args.rounds):
        figures: list[float] = []
        for path in paths:
            figures += measure(args.quire, "import", server, "bench", str(path), *table)
            measure(args.quire, "database", "drop", server, "bench")
            # The followers finish their work before the next measurement.
            time.sleep(1)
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


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("quire", help="the program")
    parser.add_argument("--files", nargs="+", choices=FILES, default=list(FILES))
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--port", type=int, default=19301, help="the first of three free ports")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        up = [args.quire, "up", "--log-level=error", f"--port={args.port}", f"--dir={directory}/nodes"]
        cluster = subprocess.Popen(up, stdout=subprocess.PIPE, text=True)
        try:
            if not any("leader" in line for line in cluster.stdout or []):
                raise SystemExit("the cluster did not start")
            print("| File | MiB | Seconds | Against a tenth | Memory, MiB: tenth, whole | Against `sqlite3` |")
            print("|---|---:|---:|---:|---:|---:|")
            for name in args.files:
                compare(args, Path(directory), name)
        finally:
            cluster.terminate()
            cluster.communicate()


if __name__ == "__main__":
    main()
