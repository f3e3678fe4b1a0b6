"""Commits rows to app.db on four threads. After each, appends a line to the file of its argument.

A line has this process, the row's key, and the time at which its transaction began.
"""

import itertools
import os
import random
import sqlite3
import sys
import threading
import time

LIFE = f"{os.getpid()}-{time.monotonic_ns()}"


def write(thread):
    answers = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND)
    database = sqlite3.connect("app.db", isolation_level=None, timeout=60)
    database.execute("PRAGMA synchronous = NORMAL")
    database.execute("PRAGMA wal_autocheckpoint = 100")
    for number in itertools.count():
        key, began = f"{LIFE}-{thread}-{number}", time.monotonic_ns()
        size = random.choice([10, 10, 10, 10, 300, 5000])
        database.execute("INSERT INTO t VALUES(? || ' ' || hex(randomblob(?)))", (key, size // 2))
        os.write(answers, f"{LIFE} {key} {began}\n".encode())


threading.excepthook = lambda failure: (print(failure, file=sys.stderr), os._exit(1))
for thread in range(4):
    threading.Thread(target=write, args=(thread,)).start()
