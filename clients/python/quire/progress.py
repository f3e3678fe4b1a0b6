"""`set_progress_handler`. SQL runs on the node, so the client calls the handler while it waits.

SQLite calls a handler after a number of instructions. The client cannot count those, so it takes
the time that they would need.

Invariant: once the handler has asked to stop a statement, it is not called again for it.
"""

import sqlite3
import time
from collections.abc import Callable

from .errors import make_error

_SECONDS_PER_INSTRUCTION = 1e-7
_INTERVAL_SECONDS_MIN = 0.005
# Almost every statement has this many instructions, so even the quickest must meet the handler.
_INSTRUCTIONS_OF_ANY_STATEMENT = 5


class Progress:
    """The calls of a handler during one statement, or one `executemany`."""

    def __init__(self, handler: Callable[[], object], instructions: int) -> None:
        self._handler = handler
        self._interval = max(instructions * _SECONDS_PER_INSTRUCTION, _INTERVAL_SECONDS_MIN)
        self.next_call_at = time.monotonic()
        if instructions > _INSTRUCTIONS_OF_ANY_STATEMENT:
            self.next_call_at += self._interval
        self.wants_stop = False

    def poll(self) -> bool:
        """Calls the handler if that is due. Returns true if the statement must stop."""
        if self.wants_stop or time.monotonic() < self.next_call_at:
            return self.wants_stop
        try:
            self.wants_stop = bool(self._handler())
        except Exception:  # noqa: BLE001
            # As in `sqlite3`, the program gets "interrupted" in place of the handler's exception.
            self.wants_stop = True
        self.next_call_at = time.monotonic() + self._interval
        return self.wants_stop


def make_interrupted() -> sqlite3.Error:
    """Programs such as Datasette recognise this error by its exact text."""
    return make_error(sqlite3.SQLITE_INTERRUPT, "interrupted")
