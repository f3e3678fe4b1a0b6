"""SQLAlchemy dialect `sqlite+quire://a,b,c/shop`, for `create_engine` and `create_async_engine`.

Invariant: the dialect's name stays "sqlite". Alembic and others choose their SQL by this name.
"""

from sqlalchemy import exc, pool, util
from sqlalchemy.dialects import registry
from sqlalchemy.dialects.sqlite.base import SQLiteExecutionContext
from sqlalchemy.dialects.sqlite.pysqlite import SQLiteDialect_pysqlite

import quire

from .async_connection import AwaitingConnection
from .async_driver import DriverConnection, is_in_greenlet
from .bulk_inserts import BulkInserts
from .bulk_reflection import BulkReflection
from .credentials import FILE_OPTIONS, refuse_token
from .link import DEFAULT_PORT, parse_address

_URL_OPTIONS = {
    "timeout": float,
    "failover_timeout": float,
    "read": str,
    "node_functions": str,
    "foreign_keys": util.asbool,
    "create": util.asbool,
    "isolation_level": str,
    "detect_types": int,
    "check_same_thread": util.asbool,
    **dict.fromkeys(FILE_OPTIONS, str),
}


class QuireDialect(BulkInserts, BulkReflection, SQLiteDialect_pysqlite):
    driver = "quire"
    supports_statement_cache = True

    @classmethod
    def import_dbapi(cls):
        return quire

    # SQLAlchemy 1.4 knows only this name. Later versions warn of it.
    if not hasattr(SQLiteDialect_pysqlite, "import_dbapi"):
        dbapi = import_dbapi

    @classmethod
    def get_pool_class(cls, url):
        return pool.QueuePool

    @classmethod
    def get_async_dialect_cls(cls, url):
        return AsyncQuireDialect

    def create_connect_args(self, url):
        try:
            refuse_token(url.render_as_string(hide_password=False))
        except quire.ProgrammingError as error:
            raise exc.ArgumentError(str(error)) from None
        if not (url.host or "host" in url.query) or not url.database or url.username or url.password:
            raise exc.ArgumentError(
                f"{url} is not valid: write sqlite+quire://a,b,c/name, "
                "or sqlite+quire://a:9001/name?host=b:9002"
            )
        options = {}
        for key, value in url.difference_update_query(["host"]).query.items():
            if key not in _URL_OPTIONS:
                raise exc.ArgumentError(f"{key} is not an option: use {', '.join(_URL_OPTIONS)}, host")
            if not isinstance(value, str):
                raise exc.ArgumentError(f"the option {key} is given twice")
            options[key] = _URL_OPTIONS[key](value)
        hosts = url.host.split(",") if url.host else []
        addresses = [_add_port(host, url.port or DEFAULT_PORT) for host in hosts]
        addresses += url.normalized_query.get("host", ())
        return [f"quire://{','.join(addresses)}/{url.database}"], options

    def on_connect(self):
        """Registers no functions. The node has `regexp` and `floor`."""
        return None

    def _get_server_version_info(self, connection):
        version = connection.exec_driver_sql("SELECT sqlite_version()").scalar()
        return tuple(map(int, version.split(".")))

    def get_table_names(self, connection, schema=None, sqlite_include_internal=False, **keywords):
        names = super().get_table_names(
            connection, schema, sqlite_include_internal=sqlite_include_internal, **keywords
        )
        return [name for name in names if sqlite_include_internal or not name.startswith("_quire_")]

    def do_commit(self, dbapi_connection):
        """Clears the error of a failed commit, so that the pool's next user does not get it."""
        try:
            dbapi_connection.commit()
        except quire.Error:
            dbapi_connection.rollback()
            raise

    def detect_autocommit_setting(self, dbapi_connection):
        """With `skip_autocommit_rollback`, an explicit BEGIN must still get its ROLLBACK."""
        return dbapi_connection.isolation_level is None and not dbapi_connection.in_transaction

    def is_disconnect(self, error, connection, cursor):
        """Marks failures of the cluster. Programs retry on `connection_invalidated`."""
        lost = quire.NoLeader, quire.TransactionRolledBack, quire.OutcomeUnknown, quire.SessionLost
        return isinstance(error, lost) or super().is_disconnect(error, connection, cursor)


class _AsyncExecutionContext(SQLiteExecutionContext):
    def create_server_side_cursor(self):
        """`stream()` demands such a cursor. Ours still reads the whole result at once."""
        return self.create_default_cursor()


class AsyncQuireDialect(QuireDialect):
    is_async = True
    has_terminate = True
    supports_statement_cache = True
    supports_server_side_cursors = True
    execution_ctx_cls = _AsyncExecutionContext

    @classmethod
    def get_pool_class(cls, url):
        return pool.AsyncAdaptedQueuePool

    def connect(self, *arguments, **keywords):
        return AwaitingConnection(*arguments, **keywords)

    def get_driver_connection(self, connection):
        """A coroutine awaits the driver's methods. A plain function in a greenlet just calls them."""
        return connection if is_in_greenlet() else DriverConnection(connection, serves_plain_code=True)

    def do_terminate(self, dbapi_connection):
        dbapi_connection.terminate()


def _add_port(address: str, port: int) -> str:
    target = parse_address(address, port)
    return address if isinstance(target, str) else _format_address(*target)


def _format_address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


# An installed package has an entry point. Otherwise `import quire.dialect` registers the dialect.
registry.register("sqlite.quire", __name__, "QuireDialect")
