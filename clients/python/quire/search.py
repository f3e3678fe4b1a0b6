"""Asks several addresses at the same time, and believes only the nodes of one cluster.

Each given address votes for the cluster of the node that answers there. A node that tells no
cluster has no vote, and passes as a member of any.

Invariant: a majority of the given addresses waits for no other address.
"""

import contextlib
import queue
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Generic, Protocol, Self, TypeVar

from .errors import NoLeader

# Wait for missing answers that could only cause a tie, or a change of the client's cluster.
_SHORT_WAIT_SECONDS = 0.2
# Wait for missing answers that could outvote the others, as a distant cluster does a near one.
_LONG_WAIT_SECONDS = 1.0


class Answer(Protocol):
    @property
    def cluster_id(self) -> str | None: ...

    def close(self) -> None: ...


A = TypeVar("A", bound=Answer)


class Stranger(ConnectionError):
    """A node of another cluster answers at the address."""


class Search(Generic[A]):
    """One search. `ask` needs a time limit. The end of `with` closes each answer not yet taken."""

    def __init__(self, ask: Callable[[str], A], voters: Iterable[str], last: str | None) -> None:
        # The result of the vote. It stays that of the last search if no address votes.
        self.cluster_id = self._last = last
        self._ask = ask
        self._unanswered = set(voters)
        self._votes: dict[str, list[str]] = {}
        self._heard_at: float | None = None
        self._asked: set[str] = set()
        self._running = 0
        self._arrived: queue.SimpleQueue[tuple[str, A | Exception]] = queue.SimpleQueue()
        self._unjudged: list[tuple[str, A]] = []
        self._has_ended = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._has_ended = True
        for _address, answer in self._unjudged:
            answer.close()
        self._close_arrived()

    def start(self, addresses: Iterable[str]) -> None:
        """Asks those of `addresses` that were not asked yet."""
        new = [address for address in dict.fromkeys(addresses) if address not in self._asked]
        self._asked.update(new)
        self._running += len(new)
        for address in new:
            if self._running == 1:
                self._run(address)
                continue
            try:
                threading.Thread(target=self._run, args=[address], daemon=True).start()
            except RuntimeError:
                # An interpreter that is ending starts no thread.
                self._run(address)

    def results(self, later: Iterable[str] = ()) -> Iterator[tuple[str, A | Exception]]:
        """Yields each address with its answer or its failure. Raises `NoLeader` after a tie.

        The addresses `later` are asked when all others have answered, or have had some time for it.
        """
        later_at: float | None = time.monotonic() + _SHORT_WAIT_SECONDS
        while True:
            is_decided, decide_at = self._decide()
            while is_decided and self._unjudged:
                yield self._judge(*self._unjudged.pop(0))
            if later_at is not None and (not self._running or time.monotonic() >= later_at):
                later_at = None
                self.start(later)
            if not self._running:
                return

            due = min((at for at in (decide_at, later_at) if at is not None), default=None)
            try:
                seconds = None if due is None else max(due - time.monotonic(), 0)
                address, result = self._arrived.get(timeout=seconds)
            except queue.Empty:
                continue
            self._count(address, result)
            if isinstance(result, Exception) or result.cluster_id is None:
                yield address, result
            else:
                self._unjudged.append((address, result))

    def _run(self, address: str) -> None:
        try:
            self._arrived.put((address, self._ask(address)))
        except Exception as error:  # noqa: BLE001 The caller of `results` gets it.
            self._arrived.put((address, error))
        if self._has_ended:
            self._close_arrived()

    def _close_arrived(self) -> None:
        with contextlib.suppress(queue.Empty):
            while True:
                if not isinstance(result := self._arrived.get_nowait()[1], Exception):
                    result.close()

    def _count(self, address: str, result: A | Exception) -> None:
        self._running -= 1
        if not isinstance(result, Exception):
            self._heard_at = self._heard_at or time.monotonic()
            if address in self._unanswered and result.cluster_id is not None:
                self._votes.setdefault(result.cluster_id, []).append(address)
        self._unanswered.discard(address)

    def _decide(self) -> tuple[bool, float | None]:
        """Returns whether the vote has a result, and if not, when the wait for the others ends."""
        ranking = sorted(self._votes, key=lambda cluster: -len(self._votes[cluster]))
        first, second, *_ = [len(self._votes[cluster]) for cluster in ranking] + [0, 0]
        if first == second > 0:
            if self._unanswered:
                return False, None
            found = "; ".join(f"{it} at {', '.join(self._votes[it])}" for it in ranking)
            raise NoLeader(
                f"the addresses belong to different clusters ({found}): "
                "give only those of one cluster"
            )

        best, lead = ranking[0] if ranking else self._last, first - second
        if self._unanswered and lead <= len(self._unanswered):
            if self._heard_at is None:
                return False, None
            is_short = lead == len(self._unanswered) or best == self._last
            until = self._heard_at + (_SHORT_WAIT_SECONDS if is_short else _LONG_WAIT_SECONDS)
            if time.monotonic() < until:
                return False, until
        self.cluster_id = best
        return True, None

    def _judge(self, address: str, answer: A) -> tuple[str, A | Exception]:
        if self.cluster_id in (None, answer.cluster_id):
            return address, answer
        answer.close()
        return address, Stranger("a node of another cluster answers there")
