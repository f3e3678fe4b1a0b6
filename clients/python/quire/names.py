"""Looks up names, so that a slow name server delays only the first connection to each.

Each connection asks the name server. If that does not answer soon, the connection takes the last
answer. The lookup goes on, and serves later connections.

Invariant: at most one lookup runs for each name that is kept.
"""

import copy
import ipaddress
import os
import socket
import threading
import time
from typing import Any

_PATIENCE_SECONDS = 0.25
# Time limit of a name's first lookup. The system's resolver usually gives up earlier.
_FIRST_SECONDS_MAX = 30.0
_NAMES_MAX = 1024

Target = tuple[str, int]
# What `getaddrinfo` has returned or raised.
_Answer = list[Any] | OSError | UnicodeError


class _Lookup:
    def __init__(self, target: Target, earlier: _Answer | None):
        self.answer: _Answer | None = None
        self.best_answer = earlier
        self._began = time.monotonic()
        self._process = os.getpid()
        self._thread = threading.Thread(target=self._run, args=[target], name="quire lookup", daemon=True)
        try:
            self._thread.start()
        except RuntimeError:
            # Python starts no thread while it exits.
            self._run(target)

    def is_running(self) -> bool:
        # A fork does not copy threads.
        return self.answer is None and self._process == os.getpid()

    def wait(self, age_seconds_max: float) -> None:
        if self.is_running():
            self._thread.join(max(self._began + age_seconds_max - time.monotonic(), 0))

    def _run(self, target: Target) -> None:
        try:
            self.best_answer = self.answer = socket.getaddrinfo(*target, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError) as error:
            # A failure does not replace addresses: the name server may be down, and the member up.
            if not isinstance(self.best_answer, list):
                self.best_answer = error
            self.answer = error


_lookups: dict[Target, _Lookup] = {}
# A signal handler may connect while its thread holds the lock.
_lock = threading.RLock()


def _reset_after_fork() -> None:
    global _lock
    _lock = threading.RLock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_reset_after_fork)


def connect(target: Target, seconds: float) -> socket.socket:
    """Like `socket.create_connection`."""
    if _is_numeric(target):
        return socket.create_connection(target, seconds)

    failure = OSError(f"{target[0]} has no address")
    for *_, address in _resolve(target):
        # Unlike the address's first field, this text has the scope of an IPv6 address.
        host, _ = socket.getnameinfo(address, socket.NI_NUMERICHOST | socket.NI_NUMERICSERV)
        try:
            return socket.create_connection((host, address[1]), seconds)
        except OSError as error:
            failure = error
    raise failure


def prepare(target: Target) -> None:
    """Looks up a new name. A slow lookup goes on, and a quick one leaves no thread for a fork to meet."""
    if target not in _lookups and not _is_numeric(target):
        _join_or_start(target).wait(_PATIENCE_SECONDS)


def _is_numeric(target: Target) -> bool:
    try:
        ipaddress.ip_address(target[0])
    except ValueError:
        return False
    return True


def _resolve(target: Target) -> list[Any]:
    lookup = _join_or_start(target)
    lookup.wait(_FIRST_SECONDS_MAX if lookup.best_answer is None else _PATIENCE_SECONDS)
    answer = lookup.answer or lookup.best_answer
    if answer is None:
        raise TimeoutError(f"the lookup of {target[0]} has not ended")
    if isinstance(answer, Exception):
        # The stored error would collect the traceback of each caller.
        raise copy.copy(answer)
    return answer


def _join_or_start(target: Target) -> _Lookup:
    with _lock:
        last = _lookups.get(target)
        if last is not None and last.is_running():
            return last
        if last is None and len(_lookups) >= _NAMES_MAX:
            del _lookups[next(iter(_lookups))]
        lookup = _lookups[target] = _Lookup(target, last.best_answer if last else None)
        return lookup
