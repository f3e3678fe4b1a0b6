"""Works in rounds on the database of its argument, until its input ends or a call fails.

tests/processes/node/upgrade/rollout/clients.rs describes a round.
"""

import select
import sys
import time

import quire

INSERT = "INSERT INTO written(round, way) VALUES (?, ?)"
THINKING_SECONDS = 0.02


def work(connection, number, way):
    connection.execute(INSERT, (number, way))
    time.sleep(THINKING_SECONDS)


def play(connection, number):
    # With the default options, only a script writes outside of a transaction.
    connection.executescript(f"INSERT INTO written(round, way) VALUES ({number}, 'lone')")
    with connection:
        work(connection, number, "plain")
    connection.concurrently(lambda inner: work(inner, number, "concurrent"))

    rows = connection.execute("SELECT count(*) FROM written WHERE round = ?", (number,)).fetchall()
    assert rows == [(3,)], f"round {number} has {rows} rows"


def main():
    connection = quire.connect(sys.argv[1])
    number = 0
    while not select.select([sys.stdin], [], [], 0)[0]:
        play(connection, number)
        print(number, flush=True)
        number += 1


main()
