"""Replicas of the unmodified package `libsql` whose files are not where the client believes.

Usage: python replica_files.py URLS kills|two_clients|repair

The arguments are those of `replicas.py`. QUIRE_TEST_KILLS holds the number of kills.
"""

import contextlib
import itertools
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import libsql
from replicas import TOKEN, URL, check, kill_leader, remote

PATIENCE_SECONDS = 45
ENTRIES = "SELECT name FROM entry ORDER BY rowid"


def connect(path: Path) -> Any:
    return libsql.connect(str(path), sync_url=URL, auth_token=TOKEN)


def create_entries() -> None:
    # No key stops a write that runs twice.
    remote("CREATE TABLE entry(name, filler DEFAULT (randomblob(900))); CREATE INDEX by_name ON entry(name)")


def write(db: Any, name: str) -> None:
    """Adds an entry, which the replica must have afterwards."""
    db.execute("INSERT INTO entry(name) VALUES(?)", (name,))
    db.commit()
    check.assertEqual(db.execute("SELECT count(*) FROM entry WHERE name = ?", (name,)).fetchall(), [(1,)])


def check_whole(db: Any) -> None:
    db.sync()
    check.assertEqual(db.execute(ENTRIES).fetchall(), remote(ENTRIES))
    check.assertEqual(db.execute("PRAGMA integrity_check").fetchall(), [("ok",)])


def write_until_killed(path: Path, prefix: str) -> None:
    db = connect(path)
    for number in itertools.count():
        write(db, f"{prefix}-{number}")
        print(f"{prefix}-{number}", flush=True)


def kills(directory: Path) -> None:
    """A program that writes in a loop is killed, and starts again.

    The kill may come between the frames and the note of their number.
    The program must go on, and each write must be stored once.
    """
    create_entries()
    path = directory / "a.db"
    note = directory / "a.db-info"
    connect(path).close()

    acknowledged = set()
    for turn in range(int(os.environ["QUIRE_TEST_KILLS"])):
        note_before = note.read_bytes()
        command = [sys.executable, __file__, URL, "write_until_killed", str(path), str(turn)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as program:
            assert program.stdout
            lines = [program.stdout.readline()]
            began = time.monotonic()
            lines.append(program.stdout.readline())
            # The kill meets any moment of a write.
            time.sleep(random.uniform(0, time.monotonic() - began))
            program.kill()
            lines += program.stdout.readlines()
        check.assertEqual(program.returncode, -signal.SIGKILL, f"the program has failed after {turn} kills")
        acknowledged.update(line.strip() for line in lines if line.endswith("\n"))

        if turn == 1:
            # Chance may never choose the worst moment, so this kill loses the note for certain.
            note.write_bytes(note_before)
        if turn % 20 == 19:
            kill_leader()
        print(f"kill {turn + 1}", flush=True)

    stored = [name for (name,) in remote(ENTRIES)]
    check.assertEqual(len(stored), len(set(stored)))
    check.assertLessEqual(acknowledged, set(stored))
    check_whole(connect(path))


def two_clients(directory: Path) -> None:
    """Two workers open one file. The writes of both must succeed, without a WalConflict."""
    create_entries()
    clients = [connect(directory / "a.db")]
    write(clients[0], "alone")
    clients.append(connect(directory / "a.db"))

    names = ["alone"]
    for turn, worker in enumerate("0101100011" * 2):
        if turn == 10:
            kill_leader()
        names.append(f"turn {turn}")
        write(clients[int(worker)], names[-1])

    check.assertEqual(remote(ENTRIES), [(name,) for name in names])
    for db in clients:
        check_whole(db)


def repair(directory: Path) -> None:
    """libSQL runs VACUUM on the local file, which then has frames of its own.

    The leader must notice that, and send all pages: only some of them would leave a corrupt file.
    """
    create_entries()
    remote("INSERT INTO entry(name) SELECT value FROM generate_series(1, 200); DELETE FROM entry WHERE name % 3")
    db = connect(directory / "a.db")
    write(db, "before")
    db.execute("VACUUM")
    remote("INSERT INTO entry(name) VALUES('after')")
    check.assertRaisesRegex(Exception, "(?i)conflict", db.sync)

    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(ValueError):
            db.sync()
            break
        time.sleep(0.1)
    check_whole(db)


if __name__ == "__main__":
    if sys.argv[2] == "write_until_killed":
        write_until_killed(Path(sys.argv[3]), sys.argv[4])
    with tempfile.TemporaryDirectory() as scratch:
        {"kills": kills, "two_clients": two_clients, "repair": repair}[sys.argv[2]](Path(scratch))
    print(f"ok {sys.argv[2]}")
