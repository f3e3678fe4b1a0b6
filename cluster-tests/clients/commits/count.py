"""Each driver meets failed, lost and late COMMITs. Does the database hold what the driver said?

Usage: QUIRE_BIN=path PYTHONPATH=clients/python python count.py PROGRAM...

A node advertises a relay as its address, and has `quire concurrent on`. PROGRAM is started once for
each of its drivers, with ADDRESS, DATABASE and DRIVER in its environment. DRIVER counts from 0.
The program ends if it has no such driver, and otherwise prints `driver NAME KIND TRAIT...`:

    concurrent    a kind: the transaction takes the write slot only for its COMMIT
    immediate     a kind: the transaction holds the write slot
    statement     a kind: the driver sends one write without BEGIN
    manual        the program itself calls commit and rollback
    repeats       the driver runs a transaction again after a conflict
    settles       the driver finds out by itself what became of a lost COMMIT

Then the program answers each line of its input, whose words are separated by tabs:

    run QUERY INSERT    runs a transaction, and commits it; a manual driver never rolls back here
    commit, rollback    for a manual driver: calls that method of the last transaction
    execute INSERT      for a manual driver: runs a statement on the last transaction's handle
    reset               for a manual driver: takes a new connection

The answer is `answer ok`, or `answer failed|unknown|error TEXT`. Our clients say by the type of an
error if its outcome is unknown. With `error` the text decides, as it does for the driver's users.
"""

import contextlib
import itertools
import os
import queue
import re
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import quire
from relay import Relay, Request
from tests.support import WAIT_SECONDS_MAX, Nodes

SCHEMA = """
CREATE TABLE counter(n);
CREATE TABLE stock(n);
CREATE TABLE payment(id INTEGER PRIMARY KEY, number, stock CHECK(stock > 0));
INSERT INTO counter VALUES(0);
INSERT INTO stock VALUES(1);
"""
QUERY = "SELECT n FROM counter"
INSERT = "INSERT INTO payment(number, stock) VALUES({}, (SELECT n FROM stock))"
TIMEOUTS = '[timeouts]\nbusy = "400ms"\nidle_writer = "300ms"\n'
# Texts of an error that tell a user to run the transaction again.
SAYS_FAILED = re.compile(
    "was rolled back|database is locked|constraint failed|TRANSACTION_LOST|STREAM_EXPIRED"
)
# Error of an insert that has run, and has found no stock.
OWN_ERROR = re.compile("^IntegrityError CHECK")
# The node's error for COMMIT or ROLLBACK, if it could not refuse a write after a failed COMMIT.
SAYS_COMMITTED_ALONE = "any successful writes after that COMMIT were committed one by one"
# A driver may wait for the write slot of its own late COMMIT. So that COMMIT comes after this time.
SLOT_SECONDS = 0.1


@dataclass
class Answer:
    verdict: str
    text: str


class Driver:
    """Process of one driver."""

    def __init__(self, command: list[str], environment: dict[str, str]):
        pipe = subprocess.PIPE
        self._process = subprocess.Popen(
            command, env=os.environ | environment, stdin=pipe, stdout=pipe, text=True
        )
        self._lines: queue.Queue[str | None] = queue.Queue()
        threading.Thread(target=self._read, daemon=True).start()

    def greet(self) -> bool:
        """Returns false if the program has no driver with this number."""
        line = self._lines.get(timeout=WAIT_SECONDS_MAX)
        if line is None:
            assert self._process.wait() == 0, "the program has failed"
            return False
        _, self.name, self.kind, *traits = line.split()
        self.is_manual = "manual" in traits
        self.repeats = "repeats" in traits
        self.settles = "settles" in traits
        return True

    def ask(self, *words: str) -> Answer:
        print(*words, sep="\t", file=self._process.stdin, flush=True)
        line = self._lines.get(timeout=WAIT_SECONDS_MAX)
        assert line is not None, f"{self.name} has ended at {words}"
        _, verdict, text = f"{line} ".split(" ", 2)
        if verdict == "error":
            verdict = "failed" if SAYS_FAILED.search(text) else "unknown"
        return Answer(verdict, text.strip())

    def close(self) -> None:
        self._process.kill()
        self._process.wait()

    def _read(self) -> None:
        for line in self._process.stdout:
            if line.startswith(("driver ", "answer ")):
                self._lines.put(line.strip())
        self._lines.put(None)


class Faults:
    """What happens to the COMMIT of one transaction. Each method gets the held request."""

    def __init__(self, relay: Relay, other: quire.Connection, driver: Driver):
        self._relay = relay
        self._other = other
        self._driver = driver
        # Set when the driver has said all that it has to say about the transaction.
        self.has_reported = threading.Event()

    def conflict(self, request: Request) -> None:
        self._other.execute("UPDATE counter SET n = n + 1")
        request.deliver()

    def broken_constraint(self, request: Request) -> None:
        with self._sold_out():
            request.deliver()

    def busy(self, request: Request) -> None:
        self._other.execute("BEGIN IMMEDIATE")
        with ThreadPoolExecutor(1) as pool:
            delivery = pool.submit(request.deliver)
            # The node ends an idle holder, but not one that works. A stalled machine looks idle.
            with contextlib.suppress(quire.OperationalError):
                while not delivery.done():
                    self._other.execute("SELECT n FROM stock").fetchall()
            delivery.result()
        self._other.execute("ROLLBACK")

    def lost_answer(self, request: Request) -> None:
        request.deliver()
        request.cut_client()

    def lost_request(self, request: Request) -> None:
        request.cut_client()

    def late(self, request: Request) -> None:
        request.cut_client()
        self.has_reported.wait(SLOT_SECONDS if self._driver.kind == "immediate" else None)
        request.deliver()

    def late_and_sold_out(self, request: Request) -> None:
        """The driver's repeat fails, but the first attempt finds stock again."""
        with self._sold_out():
            request.cut_client()
            self.has_reported.wait()
        request.deliver()

    def just_before_the_next_commit(self, request: Request) -> None:
        """The late COMMIT overtakes the one with which our clients make it fail."""
        overtake = self._relay.set_trap(b"COMMIT", lambda it: (request.deliver(), it.deliver()))
        request.cut_client()
        self.has_reported.wait()
        if not overtake.has_fired.is_set():
            request.deliver()

    @contextlib.contextmanager
    def _sold_out(self) -> Iterator[None]:
        self._other.execute("UPDATE stock SET n = 0")
        yield
        self._other.execute("UPDATE stock SET n = 1")


Fault = Callable[[Faults, Request], None]

CONFLICTS: list[Fault] = [Faults.conflict, Faults.broken_constraint]
# The node answers these faults, so each driver must know the outcome.
ANSWERED: list[Fault] = [*CONFLICTS, Faults.busy]
UNANSWERED: list[Fault] = [Faults.lost_answer, Faults.lost_request, Faults.late]
FAULTS: dict[str, list[Fault]] = {
    "concurrent": [
        *ANSWERED,
        *UNANSWERED,
        Faults.late_and_sold_out,
        Faults.just_before_the_next_commit,
    ],
    # Nobody else can write before the COMMIT of a transaction that holds the slot.
    "immediate": UNANSWERED,
    "statement": [*UNANSWERED, Faults.late_and_sold_out],
}
# What a program does after an error of its commit.
SEQUELS = [
    ["rollback"],
    ["commit", "commit", "rollback"],
    ["execute", "rollback"],
    ["execute", "commit", "rollback"],
]


class Count:
    """Runs the numbered transactions of one driver, and compares its answers with the rows."""

    def __init__(self, relay: Relay, other: quire.Connection, driver: Driver):
        self._relay = relay
        self._other = other
        self._driver = driver
        self._numbers = itertools.count(1)
        # Numbers of rows that each transaction may have, by the driver's answers, and its story.
        self._claims: dict[int, tuple[set[int], list[str]]] = {}
        self._problems: list[str] = []

    def run(self) -> list[str]:
        """Returns the problems."""
        for fault in FAULTS[self._driver.kind]:
            for sequel in SEQUELS if self._driver.is_manual else [[]]:
                self._disturb(fault, sequel)
                self._recover(fault)

        stored = dict(self._other.execute("SELECT number, count(*) FROM payment GROUP BY number"))
        for number, (allowed, story) in self._claims.items():
            rows = stored.get(number, 0)
            if rows not in allowed:
                self._problems.append(f"{number} is stored {rows} times: {'; '.join(story)}")
        print(f"{self._driver.name}: {len(self._claims)} numbers, {len(stored)} stored", flush=True)
        return self._problems

    def _disturb(self, fault: Fault, sequel: list[str]) -> None:
        faults = Faults(self._relay, self._other, self._driver)
        marker = b"INSERT" if self._driver.kind == "statement" else b"COMMIT"
        trap = self._relay.set_trap(marker, lambda request: fault(faults, request))

        story = [fault.__name__]
        number = next(self._numbers)
        answer = self._ask(story, "run", QUERY, INSERT.format(number))
        self._claim(number, answer.verdict, story)
        assert trap.has_fired.is_set(), f"the relay saw no {marker!r}: {story}"
        if answer.verdict == "unknown" and (fault in ANSWERED or self._driver.settles):
            self._problems.append(f"the outcome should be known: {'; '.join(story)}")
        if fault in CONFLICTS and (answer.verdict == "ok") != self._driver.repeats:
            self._problems.append(f"only a repeat can succeed, and it must: {'; '.join(story)}")
        if answer.verdict != "ok":
            self._go_on(number, sequel, story)

        faults.has_reported.set()
        assert trap.has_ended.wait(WAIT_SECONDS_MAX), f"the fault does not end: {story}"
        assert trap.failure is None, trap.failure
        self._relay.clear()

    def _go_on(self, number: int, sequel: list[str], story: list[str]) -> None:
        """Goes on after the failed commit of `number`, as a program for SQLite might."""
        # Number that the next commit is about.
        subject = number
        # Set while a later insert has succeeded, and no commit or rollback has followed it.
        is_pending = False
        for command in sequel:
            if command == "execute":
                later = next(self._numbers)
                answer = self._ask(story, command, INSERT.format(later))
                is_pending = answer.verdict == "ok"
                self._claim(later, "unknown" if is_pending else answer.verdict, story)
                # The insert has run, so the driver has begun a new transaction.
                if is_pending or OWN_ERROR.search(answer.text):
                    subject = later if is_pending else None
                continue

            answer = self._ask(story, command)
            if is_pending and SAYS_COMMITTED_ALONE in answer.text:
                self._claim(subject, "ok", story)
            elif command == "commit" and subject is not None:
                self._claim(subject, answer.verdict, story)
            elif is_pending and answer.verdict == "ok":
                self._claim(subject, "failed", story)
            is_pending = False

    def _recover(self, fault: Fault) -> None:
        """The driver must work again: after an answer on the same connection, else on a new one."""
        story = [f"after {fault.__name__}"]
        if self._driver.is_manual and fault not in ANSWERED:
            self._ask(story, "reset")
        # A pool may learn of a broken connection only at its next use.
        for _ in range(1 if fault in ANSWERED else 3):
            number = next(self._numbers)
            verdict = self._ask(story, "run", QUERY, INSERT.format(number)).verdict
            self._claim(number, verdict, story)
            if verdict == "ok":
                return
            if self._driver.is_manual:
                self._ask(story, "reset")
        self._problems.append(f"the driver does not recover: {'; '.join(story)}")

    def _ask(self, story: list[str], *words: str) -> Answer:
        answer = self._driver.ask(*words)
        story.append(f"{words[0]}: {answer.verdict} {answer.text}".strip())
        return answer

    def _claim(self, number: int, verdict: str, story: list[str]) -> None:
        allowed = {"ok": {1}, "failed": {0}, "unknown": {0, 1}}[verdict]
        earlier, _ = self._claims.get(number, (allowed, story))
        self._claims[number] = earlier & allowed, story


def main() -> None:
    relay = Relay()
    nodes = Nodes(1, timeouts=f'advertise = "{relay.address}"\n{TIMEOUTS}')
    relay.forward_to(nodes.addresses[0])

    has_failed = False
    for index in itertools.count():
        database = f"driver{index}"
        other = quire.connect(f"quire://{nodes.addresses[0]}/{database}", isolation_level=None)
        other.executescript(SCHEMA)
        nodes.manage("concurrent", "on", database)

        environment = {"ADDRESS": relay.address, "DATABASE": database, "DRIVER": str(index)}
        with contextlib.closing(Driver(sys.argv[1:], environment)) as driver:
            if not driver.greet():
                break
            for problem in Count(relay, other, driver).run():
                print(f"{driver.name}: {problem}", file=sys.stderr, flush=True)
                has_failed = True
        other.close()

    assert index > 0, "the program has no driver"
    sys.exit(has_failed)


if __name__ == "__main__":
    main()
