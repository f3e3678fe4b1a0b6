"""Follows a call that runs several statements, such as `executescript`.

Invariant: once a part of the call is stored, none of its errors says that nothing was changed.
"""

from typing import Self

from .errors import NoLeader, OutcomeUnknown, TransactionRolledBack
from .sql import Kind, Statement


class Parts:
    """Context of one call. It turns an error that invites a repeat into `OutcomeUnknown`."""

    def __init__(self) -> None:
        self._has_open_write = False
        self._has_stored = False

    def note(self, statement: Statement, in_transaction: bool) -> None:
        """Notes a statement that has succeeded."""
        if statement.kind is Kind.WRITE:
            self._has_open_write = True
        elif statement.kind is Kind.ROLLBACK:
            self._has_open_write = False
        if statement.kind is Kind.COMMIT or not in_transaction:
            self._has_stored |= self._has_open_write

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        if self._has_stored and isinstance(error, NoLeader | TransactionRolledBack):
            raise OutcomeUnknown(
                "the first statements of this call are stored, and the cluster has failed before "
                "its end: a repeat would run them again"
            ) from error
