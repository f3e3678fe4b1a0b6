"""Finds out the outcome of a write or a COMMIT that got no answer.

Such a request can still be on its way to the node. So it is not enough that the node does not know
its id yet. The client commits an empty transaction with that id, the mark. The node stores each id
once, so the late request then fails.

Invariant: `settle` returns false only after a quorum has stored the mark.
"""

import sqlite3

from . import wire
from .link import Link
from .transaction import RequestId

# Outcome of a mark. A transaction of the application has an empty outcome.
_LOST = b"lost"
_BEGIN = wire.encode_statement("BEGIN IMMEDIATE", [], has_rows=False)
_COMMIT = wire.encode_statement("COMMIT", [], has_rows=False)
_USED_BY_STATEMENT = "this request id was used for a statement"


def settle(link: Link, request_id: RequestId) -> bool:
    """Returns true if a request with this id was executed, and false if none ever will be.

    After an error the outcome stays unknown, and the caller must close the link.
    """
    try:
        answer = link.call(_BEGIN, request_id.encode())
    except sqlite3.OperationalError as error:
        if str(error).startswith(_USED_BY_STATEMENT):
            return True
        raise
    if answer.already_committed:
        # An earlier call may have committed the mark, and lost that answer too.
        return answer.outcome != _LOST

    # COMMIT waits for this answer. Without its outcome, the mark would count as a success.
    link.call(wire.encode_outcome(_LOST))
    link.call(_COMMIT)
    return False
