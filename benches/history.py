#!/usr/bin/env python3
"""Measures a continuous archive in a directory: what it costs writers, its lag, its calls while idle, the
leader's memory, and a restore of 1 GB after a million commits. Needs strace, and the packages of peers.py.

With --minio, it measures the archives of many small tenants in a bucket instead: their requests and lag, and the
time that their check and their restore take."""

import argparse
import json
import os
import statistics
import subprocess
import time
import urllib.request
from pathlib import Path

import stores
from bucket import Bucket

MIB = 2**20


def prepare(load: str, cluster: stores.Quire, workload: str, seconds: float) -> list[str]:
    """Returns the command for a workload. Its program fills the table of accounts each time."""
    timed(cluster, "sql", "--create", "peers", "DROP TABLE IF EXISTS account")
    return [load, *cluster.flags, "-accounts=1", f"-seconds={seconds}", workload]


def rate(load: str, cluster: stores.Quire, workload: str, seconds: float = 0) -> float:
    command = prepare(load, cluster, workload, seconds)
    return float(json.loads(subprocess.run(command, check=True, capture_output=True, timeout=1800).stdout)["rate"])


def timed(cluster: stores.Quire, *words: object) -> float:
    began = time.monotonic()
    command = [*cluster.command, *words, "--server", cluster.members, "--timeout=10m"]
    subprocess.run([str(word) for word in command], check=True, capture_output=True)
    return time.monotonic() - began


def archive_peers(cluster: stores.Quire) -> Path:
    archive = cluster.directory / "archive"
    cluster.run("database create peers")
    timed(cluster, "archive", "on", "peers", archive)
    return archive


def compare_rates(load: str, archived: stores.Quire, other: stores.Quire, label: str, rounds: int) -> None:
    for clients in (1, 64):
        ratios = []
        for turn in range(rounds):
            rates = {it: rate(load, it, f"insert:{clients}", 1.5) for it in (other, archived)[:: (-1) ** turn]}
            ratios.append(rates[archived] / rates[other])
        print(f"| inserts, {clients} at a time, against {label} | {statistics.median(ratios):.2f}x |", flush=True)


def measure_lag(load: str, cluster: stores.Quire, archive: Path) -> None:
    """Notes the newest row of the database and the newest version of the files, 20 times a second."""
    samples, url = [], f"http://{cluster.addresses[cluster.leader()]}/db/peers/query"
    with subprocess.Popen(prepare(load, cluster, "insert:64", 25), stdout=subprocess.DEVNULL):
        end = time.monotonic() + 28
        while time.monotonic() < end:
            with urllib.request.urlopen(url, b"SELECT max(id) FROM item", timeout=30) as answer:
                [[row]] = json.load(answer)["rows"]
            archived = max(int(file.name.split("_")[3]) for file in archive.glob("*/*/*_peers.log.zst"))
            samples.append((time.monotonic(), row, archived))
            time.sleep(0.05)
    # Each row is one version, and at the end the archive has all.
    _, last_row, last_version = samples[-1]
    busy = [(at, last_version - (last_row - row)) for at, row, _ in samples if samples[0][1] < row < last_row]
    lags = [next(then for then, _, archived in samples if archived >= version) - at for at, version in busy]
    print(f"| lag under 64 clients, 99th percentile | {statistics.quantiles(lags, n=100)[98]:.2f} s |", flush=True)


def count_idle_calls(cluster: stores.Quire, archive: Path) -> None:
    # The leader records how far the archive has got up to five seconds after the last commit.
    time.sleep(10)
    nodes = [f"--attach={node.pid}" for node in cluster.nodes]
    traced = subprocess.run(["timeout", "15", "strace", "-f", "-s500", "-e%file", *nodes], capture_output=True, check=False)
    if b"attached" not in traced.stderr:
        raise SystemExit(traced.stderr.decode())
    print(f"| calls for the archive in 15 idle seconds | {traced.stderr.count(bytes(archive))} |", flush=True)


def fill_archive(load: str, cluster: stores.Quire, archive: Path) -> None:
    rate(load, cluster, "large:4:4000")
    timed(cluster, "archive", "on", "peers", archive)
    sizes = []
    for _ in range(4):
        rate(load, cluster, "insert:64:250000")
        time.sleep(5)
        sizes.append(f"{stores.memory_bytes(cluster.nodes[cluster.leader()]) / MIB:.0f}")
    print(f"| the leader's MiB after each 250,000 commits | {', '.join(sizes)} |", flush=True)
    if len(list(archive.glob("*/*/*_peers.db.zst"))) != 1:
        raise SystemExit("the archive has made a second backup, so the restore would replay less")


def time_restore(cluster: stores.Quire, *source: object) -> float:
    seconds = timed(cluster, "restore", "peers", *source, "--into", "copy")
    timed(cluster, "database", "drop", "copy")
    time.sleep(5)
    return seconds


def compare_restores(load: str, cluster: stores.Quire, archive: Path) -> None:
    fill_archive(load, cluster, archive)
    timed(cluster, "backup", "peers", archive)
    seconds = [time_restore(cluster, archive), time_restore(cluster, "--as-of", "latest")]
    print(f"| restore after a million commits | {seconds[1]:.0f} s, {seconds[1] / seconds[0]:.2f}x of a backup's |")


def compare_with_earlier(load: str, args: argparse.Namespace) -> None:
    with stores.scratch(args.disk) as first, stores.scratch(args.disk) as second:
        current = stores.Quire(*first, args.quire.resolve())
        earlier = stores.Quire(*second, args.earlier.resolve())
        archive_peers(current)
        archive_peers(earlier)
        compare_rates(load, current, earlier, "the earlier program", args.rounds)

    # Both programs restore the earlier one's archive, each time into a new cluster.
    with stores.scratch(args.disk) as (archive, _):
        with stores.scratch(args.disk) as scratch:
            fill_archive(load, stores.Quire(*scratch, args.earlier.resolve()), archive)
        ratios = []
        for turn in range(3):
            seconds = {}
            for program in (args.quire, args.earlier)[:: (-1) ** turn]:
                with stores.scratch(args.disk) as scratch:
                    cluster = stores.Quire(*scratch, program.resolve())
                    seconds[program] = time_restore(cluster, archive, "--as-of", "latest")
            ratios.append(seconds[args.earlier] / seconds[args.quire])
    print(f"| rate of a restore, against the earlier program | {statistics.median(ratios):.2f}x |")


def post(cluster: stores.Quire, path: str, body: str) -> None:
    urllib.request.urlopen(f"http://{cluster.addresses[0]}{path}", body.encode(), timeout=60).close()


def worst_lag(cluster: stores.Quire) -> float:
    with urllib.request.urlopen(f"http://{cluster.addresses[0]}/archives", timeout=60) as answer:
        return float(max(it["lag_seconds"] for it in json.load(answer)["archives"]))


def write_quietly(cluster: stores.Quire, tenants: int, rounds: int) -> list[float]:
    """Writes to each tenant every 30 s. Returns the worst lag of each second."""
    began, lags = time.monotonic(), list[float]()
    for number in range(rounds * tenants):
        time.sleep(max(0, began + 30 * number / tenants - time.monotonic()))
        post(cluster, f"/db/t_{number % tenants}/query", "INSERT INTO t VALUES(randomblob(100))")
        if time.monotonic() - began > len(lags):
            lags.append(worst_lag(cluster))
    return lags


def run_measured(cluster: stores.Quire, bucket: Bucket, name: str, *words: object) -> dict[str, float]:
    bucket.take_counts()
    began = time.monotonic()
    command = [str(word) for word in (*cluster.command, *words, "--server", cluster.members, "--timeout=10m")]
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        raise SystemExit(f"{' '.join(command)} has failed")
    return {
        f"{name}, seconds": time.monotonic() - began,
        f"{name}, requests": bucket.take_counts().total(),
        f"{name}, MiB of memory": usage.ru_maxrss / 1024,
    }


def measure_tenants(program: Path, tenants: int, args: argparse.Namespace, rounds: int) -> dict[str, float]:
    """`rounds` is the number of writes to each tenant whose cost is counted."""
    destination, results = "s3://bench/quire", dict[str, float]()
    with stores.scratch(args.disk) as where:
        bucket = Bucket(*where, args.minio.resolve())
        with stores.scratch(args.disk) as first:
            cluster = stores.Quire(*first, program.resolve())
            timed(cluster, "sql", "--create", "template", "CREATE TABLE t(n)")
            for number in range(tenants):
                timed(cluster, "database", "copy", "template", f"t_{number}")
            timed(cluster, "archive", "on", "--all", destination)
            write_quietly(cluster, tenants, 1)

            if rounds:
                bucket.take_counts()
                lags = write_quietly(cluster, tenants, rounds)
                counts = bucket.take_counts()
                results["quiet tenants, requests"] = counts.total()
                results["quiet tenants, listings"] = counts["LIST"]
                results["quiet tenants, writes"] = counts["PUT"] + counts["POST"]
                results["quiet tenants, median of the worst lag in ms"] = 1000 * statistics.median(lags)
            timed(cluster, "archive", "on", "--all", destination)

        with stores.scratch(args.disk) as second:
            cluster = stores.Quire(*second, program.resolve())
            results |= run_measured(cluster, bucket, "verify", "archive", "verify", "--all", destination)
            results |= run_measured(cluster, bucket, "restore", "restore", "--all", destination, "--as-of", "latest")
    return results


def compare_tenants(args: argparse.Namespace) -> None:
    if args.earlier:
        label = "the earlier program"
        own = measure_tenants(args.quire, args.tenants, args, rounds=4)
        other = measure_tenants(args.earlier, args.tenants, args, rounds=4)
    else:
        label = "a tenth of the tenants"
        own = measure_tenants(args.quire, args.tenants, args, rounds=0)
        other = measure_tenants(args.quire, args.tenants // 10, args, rounds=0)
    for what, value in own.items():
        ratio = value / other[what] if other[what] else float("nan")
        print(f"| {what} | {value:.1f}, {ratio:.3f}x of {other[what]:.1f} for {label} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("quire", type=Path, help="the program to measure")
    parser.add_argument("--earlier", type=Path, help="compare with this release instead")
    parser.add_argument("--rounds", type=int, default=15)
    parser.add_argument("--disk", default="/var/tmp", help="a directory on the disk")
    parser.add_argument("--minio", type=Path, help="MinIO's program: measure many tenants in a bucket")
    parser.add_argument("--tenants", type=int, default=200)
    args = parser.parse_args()
    print("| What | Result |\n|---|---:|")
    if args.minio:
        compare_tenants(args)
        return
    with stores.load_program() as load:
        if args.earlier:
            compare_with_earlier(load, args)
            return
        with stores.scratch(args.disk) as first, stores.scratch(args.disk) as second:
            plain, archived = (stores.Quire(*scratch, args.quire.resolve()) for scratch in (first, second))
            archive = archive_peers(archived)
            compare_rates(load, archived, plain, "no archive", args.rounds)
            measure_lag(load, archived, archive)
            count_idle_calls(archived, archive)
        with stores.scratch(args.disk) as scratch:
            compare_restores(load, stores.Quire(*scratch, args.quire.resolve()), scratch[0] / "archive")


if __name__ == "__main__":
    main()
