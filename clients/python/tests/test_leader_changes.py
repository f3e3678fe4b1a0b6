"""Three nodes, whose leader is killed, stopped or paused."""

import concurrent.futures
import importlib.util
import itertools
import os
import threading

from .support import NodeTest

INSERTS = int(os.environ.get("QUIRE_TEST_INSERTS", "400"))
KILL_INTERVAL_SECONDS = 3
THREADS = 4
INSERT = "INSERT INTO t VALUES (?)"


class LeaderChanges(NodeTest):
    node_count = 3

    def setUp(self):
        super().setUp()
        # The table has no unique key, so a second execution leaves a second row.
        self.connect().execute("CREATE TABLE t(n)")

    def test_one_address_is_enough_to_learn_the_others(self):
        shop = self.connect(f"quire://{self.nodes.find_leader()}/{self.database}")
        shop.execute(INSERT, [1])
        with self.nodes.pause_leader():
            shop.commit()
        self.assertEqual(self.query("SELECT n FROM t"), [(1,)])

    def test_connections_continue_after_a_planned_stop(self):
        idle, writing = self.connect(isolation_level=None), self.connect()
        writing.execute(INSERT, [1])
        self.nodes.stop_leader()
        writing.commit()
        idle.execute(INSERT, [2])
        self.assertEqual(self.query("SELECT n FROM t"), [(1,), (2,)])

    def make_inserter(self, autocommit):
        """Returns a function that inserts and commits a row, by the dialect if that is possible."""
        if importlib.util.find_spec("sqlalchemy"):
            engine = self.create_engine(isolation_level="AUTOCOMMIT" if autocommit else None)
            connection = self.enterContext(engine.connect())
            execute = connection.exec_driver_sql
        else:
            connection = self.connect(isolation_level=None if autocommit else "")
            execute = connection.execute
        return lambda number: (execute(INSERT, (number,)), connection.commit())

    def test_each_insert_is_there_once_while_leaders_are_killed(self):
        under_load, killed, stop = threading.Event(), threading.Event(), threading.Event()

        def write(first, insert):
            """Inserts its share of the numbers. Goes on until a leader was killed."""
            written = []
            for number in itertools.count(first, THREADS):
                is_last = number + THREADS >= INSERTS and killed.is_set()
                insert(number)
                written.append(number)
                if len(written) % 10 == 0:
                    under_load.set()
                if is_last or stop.is_set():
                    return written

        # The test itself repeats nothing: any error fails it.
        inserters = [self.make_inserter(autocommit=n % 2 == 0) for n in range(THREADS)]
        kills_before = self.nodes.kills
        with concurrent.futures.ThreadPoolExecutor(THREADS) as threads:
            writers = [threads.submit(write, n, insert) for n, insert in enumerate(inserters)]
            try:
                running = writers
                while running and not any(w.done() and w.exception() for w in writers):
                    # Each leader gets time to commit, even on a slow machine.
                    while not under_load.wait(0.1) and not any(w.done() for w in writers):
                        pass
                    self.nodes.kill_leader()
                    under_load.clear()
                    killed.set()
                    running = concurrent.futures.wait(writers, KILL_INTERVAL_SECONDS).not_done
            finally:
                stop.set()
        written = sorted(number for writer in writers for number in writer.result())
        stored = [number for (number,) in self.query("SELECT n FROM t ORDER BY n")]
        self.assertEqual(len(stored), len(written))
        self.assertTrue(stored == written, "the table has other numbers than the inserted ones")
        self.assertGreaterEqual(len(written), INSERTS)
        print(f"{len(written)} inserts, {self.nodes.kills - kills_before} leaders killed")
