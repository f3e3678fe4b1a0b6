"""Follows a call that runs several statements, such as `executescript`.

Invariant: once a part of the call is stored, none of its errors says that nothing was changed.
"""

import contextlib
from collections.abc import Iterator

from .errors import NoLeader, OutcomeUnknown, SessionLost, TransactionRolledBack
from .session import Session


@contextlib.contextmanager
def in_parts(session: Session) -> Iterator[None]:
    """Context of one call. It turns an error that invites a repeat into `OutcomeUnknown`."""
    stores = session.stores
    try:
        yield
    except (NoLeader, SessionLost, TransactionRolledBack) as error:
        if session.stores == stores:
            raise
        raise OutcomeUnknown(
            "the first statements of this call, or the transaction before it, are stored, and the "
            f"call has failed before its end: a repeat would run them again ({error})"
        ) from error
