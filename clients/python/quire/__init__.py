"""Client for Quire, replicated SQLite. It is a DB-API module that behaves like `sqlite3`.

    shop = quire.connect("quire://a:9001,b:9001,c:9001/shop")

Exceptions, `Row`, adapters and converters are those of `sqlite3`.
"""

from sqlite3 import (
    PARSE_COLNAMES,
    PARSE_DECLTYPES,
    Binary,
    DatabaseError,
    DataError,
    Date,
    DateFromTicks,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    PrepareProtocol,
    ProgrammingError,
    Row,
    Time,
    TimeFromTicks,
    Timestamp,
    TimestampFromTicks,
    Warning,
    register_adapter,
    register_converter,
)

from .connection import LEGACY_TRANSACTION_CONTROL, Connection, Cursor
from .errors import NoLeader, OutcomeUnknown, SessionLost, TransactionRolledBack
from .paths import redirect

__all__ = [
    "LEGACY_TRANSACTION_CONTROL", "PARSE_COLNAMES", "PARSE_DECLTYPES", "Binary", "Connection",
    "Cursor", "DataError", "DatabaseError", "Date", "DateFromTicks", "Error", "IntegrityError",
    "InterfaceError", "InternalError", "NoLeader", "NotSupportedError", "OperationalError",
    "OutcomeUnknown", "PrepareProtocol", "ProgrammingError", "Row", "SessionLost", "Time",
    "TimeFromTicks", "Timestamp", "TimestampFromTicks", "TransactionRolledBack", "Warning",
    "apilevel", "connect", "paramstyle", "register_adapter", "register_converter",
    "sqlite_version", "sqlite_version_info", "threadsafety", "redirect",
]

apilevel = "2.0"
paramstyle = "qmark"
# Threads may share a connection, but not a cursor.
threadsafety = 2
# Every node has at least this version of SQLite. `SELECT sqlite_version()` gives the exact one.
sqlite_version_info = (3, 54, 0)
sqlite_version = ".".join(map(str, sqlite_version_info))


def connect(url: str, *arguments, factory=Connection, **keywords) -> Connection:
    """Connects to the leader, and creates the database if necessary. See `Connection`."""
    return factory(url, *arguments, **keywords)
