"""One session with a database, which continues when the leader changes.

After a lost link, the session connects to the leader and sends its settings again. Then:

- A read is repeated.
- A write outside a transaction is repeated with its request id. The node executes it once.
- An open transaction is replayed. It continues only if all results equal the first ones.
- After an unanswered COMMIT, the session asks by the transaction's id if it was committed. If not,
  the session marks that id as lost, and replays the transaction with a new id.

Invariants: a statement of a transaction never runs outside that transaction. No error but
`OutcomeUnknown` is raised while an attempt that is still on its way can succeed.
"""

import contextlib
import random
import sqlite3
import threading
import time
from collections.abc import Callable, Iterator
from typing import BinaryIO

from . import doubt, errors, retry, rows, sql, wire
from .errors import NoLeader, OutcomeUnknown, SessionLost, TransactionRolledBack
from .link import Cluster, Link, LinkLost, TlsFailed
from .progress import Progress
from .sql import Kind, Statement
from .transaction import RECORD_BYTES_MAX, LastRowid, RequestId, Step, Transaction

_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX = 0.01, 0.2
# The application may have seeded the shared generator, so retries must not draw from it.
_JITTER = random.SystemRandom()
_COMMIT = wire.encode_statement("COMMIT", [], has_rows=False)
_ROLLBACK = wire.encode_statement("ROLLBACK", [], has_rows=False)
_READ_ANYTHING = wire.encode_statement("SELECT count(*) FROM sqlite_schema", [], has_rows=True)
# The node can send these errors before it looks up a request id.
_EARLY_ERRORS = (
    sqlite3.SQLITE_BUSY,
    sqlite3.SQLITE_NOMEM,
    sqlite3.SQLITE_FULL,
    sqlite3.SQLITE_INTERRUPT,
    sqlite3.SQLITE_CORRUPT,
    sqlite3.SQLITE_IOERR,
)
# After these errors the node cannot look up an id. CANTOPEN: the database was renamed or dropped,
# and the ids with it. AUTH: the node checks access first.
_BLIND_ERRORS = (sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_AUTH, errors.REQUEST_FORGOTTEN)


class _RetryHere(Exception):
    """The attempt failed, and the next one can use the same link."""


class Session:
    """Session for one thread at a time. Each call that changes it must go through `guard`."""

    def __init__(self, cluster: Cluster, database: str, settings: list[str]):
        self._cluster = cluster
        self._database = database
        self._link: Link | None = None
        self._transaction: Transaction | None = None
        self._settings = {sql.parse(text).name: text for text in settings}
        self._has_temporary = False
        # A `PRAGMA auto_vacuum` that waits for its VACUUM, and the link that has got it.
        self._auto_vacuum: tuple[bytes, Link] | None = None
        # Counts the commits and single writes that have stored something, or may have.
        self.stores = 0
        # `last_insert_rowid()` and `changes()` as a connection that never broke would have them.
        self._rowid = 0
        self._changes = 0
        # Error of the last commit, until the application goes on with a write, BEGIN or ROLLBACK.
        self._commit_error: tuple[type, str] | None = None
        # Set if `sqlite3` would have kept the transaction open after that error.
        self._seems_open = False
        self._call_lock = threading.Lock()
        # Stays set after an interrupt. So the next call cleans up even after a second interrupt.
        self._is_unfinished = False
        # Set during a statement of the program, if that has a progress handler.
        self.progress: Progress | None = None
        self._repeat(self._connect)

    @property
    def in_transaction(self) -> bool:
        return self._transaction is not None

    @property
    def has_temporary(self) -> bool:
        return self._has_temporary

    def close(self) -> None:
        """Closes the link. The node then rolls the open transaction back."""
        if self._link is not None:
            self._link.close()
            self._link = None
        if self._transaction is not None:
            self._transaction.is_on_link = False

    def guard(self, operation: Callable[["Session"], object]):
        """Runs one call. Closes the link after a foreign exception, such as `KeyboardInterrupt`."""
        if self._call_lock.locked():
            raise RuntimeError("the connection is in a call: give a signal handler its own one")
        with self._call_lock:
            if self._is_unfinished:
                self._abandon("a call was interrupted")
            self._is_unfinished = True
            try:
                result = operation(self)
            except sqlite3.Error:
                self._is_unfinished = False
                raise
            except BaseException:
                # An answer may be unread, or missing in the record of the transaction.
                self._abandon("a call was interrupted")
                raise
            self._is_unfinished = False
            return result

    def reset_after_fork(self) -> None:
        """Leaves the link and its transaction to the parent process. Sends nothing."""
        self._call_lock = threading.Lock()
        self._abandon("this process is a fork, and only its parent can continue the transaction")

    def _abandon(self, reason: str) -> None:
        self.close()
        if self._transaction is None:
            return
        if self._commit_error is not None or self._transaction.is_internal:
            self._end_transaction()
        else:
            self._transaction.failure = self._transaction.failure or _rolled_back(reason)

    def run(self, statement: Statement, request: bytes) -> tuple[wire.Answer, LastRowid]:
        """Runs any one statement."""
        kind, transaction = statement.kind, self._transaction
        answer = wire.Answer()
        if kind in (Kind.WRITE, Kind.SAVEPOINT):
            self.check_may_write()
        if kind in (Kind.ROLLBACK, Kind.SAVEPOINT) and transaction is None:
            self._commit_error = None

        if not statement.text:
            pass
        elif kind is Kind.COMMIT and self._commit_error is not None:
            self.commit()
        elif transaction is None and kind is Kind.BEGIN:
            self.begin(statement.text)
        elif transaction is None and kind is Kind.SAVEPOINT:
            return self._begin_by_savepoint(statement, request)
        elif transaction is None and kind is Kind.WRITE:
            with self._counting_store():
                answer = self._write_once(statement, request)
            self._commit_error = None
        elif transaction is None:
            answer = self._repeat(lambda: self._try_without_id(statement, request))
        elif kind is Kind.ROLLBACK:
            self.rollback()
        elif transaction.ends_with(statement):
            self.commit()
        else:
            return self._run_in_transaction(transaction, statement, request)
        return answer, LastRowid(self._rowid)

    def query(self, text: str, *values: object) -> list[wire.Row]:
        """Runs a query that the client itself needs. It begins no transaction."""
        request = wire.encode_statement(text, list(values), has_rows=True)
        return self.run(sql.parse(text), request)[0].rows

    def download(self, file: BinaryIO) -> None:
        """Writes the database's file. It uses another link, so an open transaction goes on."""

        def attempt() -> None:
            link = other._connect()
            # Any member answers Dump. Only a query shows that this one still leads.
            link.call(_READ_ANYTHING)
            file.seek(0)
            file.truncate()
            file.writelines(link.dump(self._database))

        with contextlib.closing(Session(self._cluster, self._database, [])) as other:
            other._repeat(attempt)

    @contextlib.contextmanager
    def _counting_store(self) -> Iterator[None]:
        try:
            yield
        except (OutcomeUnknown, sqlite3.IntegrityError):
            # With OR FAIL, a statement keeps the rows before its error.
            self.stores += 1
            raise
        self.stores += 1

    def check_may_write(self) -> None:
        """Refuses a write that the program may take for a part of its failed transaction.

        With `sqlite3`, a program can add a missing parent after a failed commit, and commit again.
        Here that second commit would store the parent alone.
        """
        if self._commit_error is not None and self._seems_open:
            raise TransactionRolledBack(f"{self._commit_error[1]}: call rollback() first")

    def begin_later(self) -> None:
        """Begins a deferred transaction. BEGIN is sent before its first statement."""
        self._transaction = Transaction("BEGIN", (self._rowid, self._changes))

    def begin(self, text: str, is_internal: bool = False) -> None:
        transaction = Transaction(text, (self._rowid, self._changes), is_internal=is_internal)
        self._repeat(lambda: self._resume(transaction))
        self._transaction, self._commit_error = transaction, None

    def begin_implicitly(self, text: str) -> None:
        """Like `begin`. The application has not asked for it, so a failed commit stays failed."""
        commit_error = self._commit_error
        self.begin(text)
        self._commit_error = commit_error

    def get_transaction(self) -> Transaction | None:
        return self._transaction

    def commit(self) -> None:
        """Commits the open transaction, if there is one. An error ends the transaction, too."""
        # Programs for `sqlite3` retry a failed commit. The retry must not report success.
        if self._commit_error is not None:
            self._end_transaction()
            kind, message = self._commit_error
            raise kind(message)
        if self._transaction is None:
            return

        self._commit_error = OutcomeUnknown, "the commit was interrupted, and may have succeeded"
        self._seems_open = False
        try:
            self._commit_once(self._transaction)
        except OutcomeUnknown as error:
            self.stores += 1
            self._commit_error = OutcomeUnknown, str(error)
            self._end_transaction()
            raise
        except sqlite3.Error as error:
            self._commit_error = TransactionRolledBack, f"the commit has failed already: {error}"
            self._seems_open = _leaves_open_in_sqlite(error)
            self._end_transaction()
            raise
        self._transaction.is_committed = True
        if self._transaction.may_have_written:
            self.stores += 1
        self._end_transaction()
        self._commit_error = None

    def rollback(self) -> None:
        """Ends the open transaction, if there is one. Needs no leader."""
        self._end_transaction()
        self._commit_error = None

    def undo_begin(self) -> None:
        """Ends a transaction that has had no statement. An earlier failed commit stays failed."""
        self._end_transaction()

    def _end_transaction(self) -> None:
        transaction = self._transaction
        if transaction is None:
            return
        if transaction.is_on_link:
            try:
                self._link.call(_ROLLBACK)
            except (LinkLost, sqlite3.Error):
                self.close()
        self._settings |= transaction.settings
        self._transaction = None

    # ---- links

    def _connect(self) -> Link:
        if self._link is not None:
            return self._link
        if self._has_temporary:
            # The error stays. A later statement could change a permanent table of the same name.
            raise SessionLost(
                "the connection to the leader was lost, and its temporary tables, views and "
                "triggers with it: open a new connection"
            )
        try:
            link = self._cluster.connect_to_leader()
        except TlsFailed as failed:
            message = f"TLS failed, so check ca_file and cert_file: {failed}"
            raise errors.make_error(sqlite3.SQLITE_AUTH, message) from None
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(link.close)
            link.open(self._cluster, self._database)
            self._send_settings(link)
            cleanup.pop_all()
        self._link = link
        return link

    def _send_settings(self, link: Link) -> None:
        """Sends the settings together, because each request waits for a quorum."""
        script = []
        for text in self._settings.values():
            if "explain" in text.lower():
                # The node refuses the rows of EXPLAIN in a script.
                link.call(wire.encode_statement(text, [], has_rows=True))
            else:
                script.append(text)
        if script:
            # The separator also ends an open comment.
            link.call(wire.encode_statement("\n/**/;".join(script), [], has_rows=False))

    def _repeat(self, attempt: Callable):
        """Repeats an attempt. Raises `NoLeader` at `failover_timeout` after the first failure."""
        timeout, deadline, pause = self._cluster.failover_timeout, None, _PAUSE_SECONDS_MIN
        while True:
            self._cluster.check_cancelled()
            try:
                return attempt()
            except LinkLost as lost:
                self.close()
                reason, waited = lost, lost.silent_seconds
            except _RetryHere as retry:
                reason, waited = retry, 0.0
            now = time.monotonic()
            if deadline is None:
                deadline = now - waited + timeout
            if now >= deadline:
                raise NoLeader(f"no leader served the request within {timeout:g} s: {reason}")
            time.sleep(min(_JITTER.uniform(pause / 2, pause), deadline - now))
            pause = min(pause * 2, _PAUSE_SECONDS_MAX)

    # ---- statements

    def _call(
        self,
        link: Link,
        statement: Statement,
        request: bytes,
        id_frame: bytes = b"",
        may_stop: bool = True,
    ) -> wire.Answer:
        """Sends a statement once, and follows the counters of the node's session."""
        progress = self.progress if may_stop else None
        answer = link.call(request, id_frame, statement.has_rows and statement.changes_rows, progress)
        last_changes = answer.changes
        if statement.is_batch:
            # The program sees only the sum, so a replay may give the rows other rowids.
            rowid, last_changes = answer.rows[-1]
            answer = wire.Answer(rowid=rowid, changes=sum(changes for _, changes in answer.rows))
        # An insert may leave the rowid unchanged, and a new link begins with the rowid 0.
        if statement.inserts and answer.changes and answer.rowid != link.rowid:
            self._rowid = link.rowid = answer.rowid
        if statement.changes_rows:
            self._changes = link.changes = last_changes
        self._has_temporary |= statement.creates_temporary
        return answer

    def _wants_stop(self) -> bool:
        return self.progress is not None and self.progress.wants_stop

    def _check_counters(self, link: Link, statement: Statement) -> None:
        """Refuses a statement that would read a counter which the new link does not have."""
        if (statement.reads_rowid and link.rowid != self._rowid) or (
            statement.reads_changes and link.changes != self._changes
        ):
            raise SessionLost(
                "the connection to the leader was lost, and last_insert_rowid() and changes() "
                "with it: use the cursor's lastrowid and rowcount"
            )

    def _try_without_id(self, statement: Statement, request: bytes) -> wire.Answer:
        link = self._connect()
        self._check_counters(link, statement)
        if (statement.kind, statement.name) == (Kind.MAINTENANCE, "vacuum"):
            return self._vacuum(link, request)
        answer = self._call(link, statement, request)
        if (statement.kind, statement.name) == (Kind.SETTING, "foreign_keys"):
            # A node takes an ON after an OFF for a return to its default. In `sqlite3` it is a choice.
            link.call(request)
        if statement.kind is Kind.SETTING:
            self._settings[statement.name] = statement.text
        elif statement.name == "auto_vacuum":
            self._auto_vacuum = request, link
        return answer

    def _vacuum(self, link: Link, request: bytes) -> wire.Answer:
        # Unlike a setting, this PRAGMA may write. So a new link gets it only when it is needed.
        if self._auto_vacuum is not None:
            pragma, informed_link = self._auto_vacuum
            if link is not informed_link:
                link.call(pragma)
        answer = link.call(request, progress=self.progress)
        self._auto_vacuum = None
        return answer

    def _write_once(self, statement: Statement, request: bytes) -> wire.Answer:
        # An attempt that the node undoes for its size would leave other counters for the second.
        if statement.has_rows and (statement.reads_rowid or statement.reads_changes):
            return self._write_in_transaction(statement, request)

        request_id = RequestId()
        # Set when a repeat has failed, but an earlier attempt may still arrive and succeed.
        must_settle = False
        # Set when the node has stored the answer of an attempt. Each repeat gets that answer.
        is_stored = False

        def attempt() -> wire.Answer:
            nonlocal must_settle, is_stored
            # "interrupted" says that nothing was stored, so no earlier attempt may arrive later.
            if must_settle or (request_id.in_doubt and not is_stored and self._wants_stop()):
                is_stored = self._settle(request_id)
                must_settle = False
            link = self._connect()
            self._check_counters(link, statement)
            try:
                with _judge_refusal(request_id):
                    return self._call(link, statement, request, request_id.encode(), may_stop=not is_stored)
            except LinkLost as lost:
                request_id.in_doubt |= lost.maybe_executed
                raise
            except sqlite3.Error as error:
                if is_stored and isinstance(error, sqlite3.IntegrityError):
                    # With OR FAIL, the stored answer is an error.
                    request_id.in_doubt = False
                if is_stored or not request_id.in_doubt or error.sqlite_errorcode in _BLIND_ERRORS:
                    raise
                must_settle = True
                raise _RetryHere(error) from error

        try:
            with _report_doubt(request_id, "the statement"):
                return self._repeat(attempt)
        except sqlite3.DataError as error:
            if "request with an id" not in str(error):
                raise
        # The rows of RETURNING are too large for a request id. A transaction stores no rows.
        return self._write_in_transaction(statement, request)

    def _write_in_transaction(self, statement: Statement, request: bytes) -> wire.Answer:
        self.begin("BEGIN IMMEDIATE", is_internal=True)
        try:
            answer, _ = self._run_in_transaction(self._transaction, statement, request)
            self.commit()
        except sqlite3.Error:
            self.rollback()
            raise
        return answer

    # ---- transactions

    def _begin_by_savepoint(
        self, statement: Statement, request: bytes
    ) -> tuple[wire.Answer, LastRowid]:
        """Sends BEGIN before the SAVEPOINT, because only BEGIN can carry a request id."""
        self.begin_later()
        self._transaction.began_by_savepoint = True
        try:
            return self._run_in_transaction(self._transaction, statement, request)
        except sqlite3.Error:
            self.rollback()
            raise

    def _run_in_transaction(
        self, transaction: Transaction, statement: Statement, request: bytes
    ) -> tuple[wire.Answer, LastRowid]:
        if transaction.failure is not None:
            raise TransactionRolledBack(transaction.failure)

        def attempt() -> wire.Answer:
            self._resume(transaction)
            self._check_counters(self._link, statement)
            try:
                return self._call(self._link, statement, request)
            except sqlite3.Error as error:
                if self._wants_stop() and error.sqlite_errorcode == sqlite3.SQLITE_INTERRUPT:
                    # A replay could not stop at the same place. A stopped query has had no effect,
                    # and a stopped write ends its transaction, as in SQLite.
                    if statement.kind is not Kind.READ:
                        transaction.failure = _rolled_back("a write was interrupted")
                    raise
                if statement.is_batch and errors.is_over_time_limit(error):
                    # The node's time limit has ended the transaction. After a replay without the
                    # batch, each of its statements gets that time for itself.
                    self.close()
                    raise errors.make_error(sqlite3.SQLITE_INTERRUPT, str(error)) from None
                # A busy statement did nothing, and its error says nothing about the data.
                # But after a conflict the transaction cannot write, and no replay may revive it.
                is_conflict = error.sqlite_errorcode == sqlite3.SQLITE_BUSY_SNAPSHOT
                if is_conflict or _primary_code(error) != sqlite3.SQLITE_BUSY:
                    transaction.record(Step(statement, request, _describe_error(error), None))
                raise

        try:
            answer = self._repeat(attempt)
        except TransactionRolledBack as error:
            transaction.failure = str(error)
            raise
        except (NoLeader, SessionLost) as error:
            if not transaction.has_begun:
                raise
            self.close()
            transaction.failure = _rolled_back(error)
            raise TransactionRolledBack(transaction.failure) from error
        last_rowid = LastRowid(self._rowid)
        transaction.record(Step(statement, request, _describe(statement, answer), last_rowid))
        transaction.follow_savepoints(statement)
        if statement.kind is Kind.WRITE:
            self._commit_error = None
        # SQLite ignores `PRAGMA foreign_keys` in a transaction.
        if statement.kind is Kind.SETTING and statement.name != "foreign_keys":
            transaction.settings[statement.name] = statement.text
        return answer, last_rowid

    def _commit_once(self, transaction: Transaction) -> None:
        if transaction.failure is not None:
            raise TransactionRolledBack(transaction.failure)
        try:
            with _report_doubt(transaction.request_id, "the commit"):
                self._repeat(lambda: self._try_commit(transaction))
        except (NoLeader, SessionLost) as error:
            raise TransactionRolledBack(_rolled_back(error)) from error

    def _try_commit(self, transaction: Transaction) -> None:
        if not transaction.is_on_link and not transaction.may_have_written:
            return
        if transaction.request_id.in_doubt and self._was_committed(transaction):
            return
        self._resume(transaction)
        # The node ends the transaction even if COMMIT fails.
        transaction.is_on_link = False
        try:
            self._link.call(_COMMIT)
        except LinkLost as lost:
            transaction.request_id.in_doubt = lost.maybe_executed and transaction.may_have_written
            raise
        except sqlite3.Error as error:
            # The node refused COMMIT without running it, and still waits for ROLLBACK.
            if _primary_code(error) == sqlite3.SQLITE_AUTH:
                self.close()
            raise

    def _was_committed(self, transaction: Transaction) -> bool:
        """Ends the doubt about a COMMIT. After false, that COMMIT can no longer succeed."""
        if not self._settle(transaction.request_id):
            return False
        if transaction.settings:
            # The next link gets the new settings.
            self.close()
        return True

    def _settle(self, request_id: RequestId) -> bool:
        """Returns true if an attempt with this id was executed. Otherwise renews the id."""
        link = self._connect()
        try:
            was_executed = doubt.settle(link, request_id)
        except sqlite3.Error as error:
            # The transaction of the mark may still be open.
            self.close()
            if _primary_code(error) in _EARLY_ERRORS or isinstance(error, TransactionRolledBack):
                raise _RetryHere(error) from error
            raise
        if not was_executed:
            request_id.in_doubt = False
            request_id.renew()
        return was_executed

    def _resume(self, transaction: Transaction) -> None:
        """Opens the transaction on the current link, unless it is open there."""
        if transaction.is_on_link:
            return
        request_id = transaction.request_id
        # With the write slot, the replay cannot meet a conflict.
        text = "BEGIN IMMEDIATE" if transaction.may_have_written else transaction.begin_text
        try:
            link = self._connect()
            with _judge_refusal(request_id):
                link.call(wire.encode_statement(text, [], False), request_id.encode())
        except sqlite3.Error as error:
            if not transaction.has_begun:
                raise
            if _primary_code(error) == sqlite3.SQLITE_BUSY:
                raise _RetryHere(error) from error
            raise TransactionRolledBack(_rolled_back(error)) from error
        transaction.has_begun = transaction.is_on_link = True
        try:
            self._replay(link, transaction)
        except sqlite3.Error as error:
            self.close()
            raise TransactionRolledBack(_rolled_back(error)) from error

    def _replay(self, link: Link, transaction: Transaction) -> None:
        lost = "the connection to the leader was lost"
        if transaction.steps is None:
            limit = f"{RECORD_BYTES_MAX >> 20} MiB"
            raise SessionLost(f"{lost}, and a transaction above {limit} is not replayed")
        self._rowid, self._changes = transaction.counters
        for step in transaction.steps:
            self._check_counters(link, step.statement)
            try:
                answer = self._call(link, step.statement, step.request, may_stop=False)
                outcome = _describe(step.statement, answer)
            except sqlite3.Error as error:
                outcome = _describe_error(error)
            rowid = step.last_rowid or LastRowid(self._rowid)
            if outcome != step.outcome or not rowid.replace(self._rowid):
                text = step.statement.text[:60]
                raise SessionLost(f"{lost}, and the replay of {text!r} gave another result")


def _leaves_open_in_sqlite(error: sqlite3.Error) -> bool:
    """True for the errors of a COMMIT after which SQLite's own transaction is still open."""
    if isinstance(error, sqlite3.IntegrityError):
        return not retry.is_conflict(error)
    return getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_BUSY


@contextlib.contextmanager
def _judge_refusal(request_id: RequestId):
    """Handles an error that the node sent for a request with an id."""
    try:
        yield
    except sqlite3.Error as error:
        if error.sqlite_errorcode == errors.REQUEST_FORGOTTEN:
            if request_id.in_doubt:
                raise
            # The node counts the idle time of the link as age of the id.
            request_id.renew()
            raise _RetryHere(error) from error
        if request_id.in_doubt and _primary_code(error) in _EARLY_ERRORS:
            raise _RetryHere(error) from error
        raise


@contextlib.contextmanager
def _report_doubt(request_id: RequestId, subject: str):
    """Turns an error into `OutcomeUnknown` if an earlier attempt may have been committed."""
    try:
        yield
    except sqlite3.Error as error:
        if not request_id.in_doubt:
            raise
        message = f"{subject} may have been executed, so a retry can double it: {error}"
        raise OutcomeUnknown(message) from error


def _describe(statement: Statement, answer: wire.Answer) -> tuple:
    if statement.is_probe:
        return ()
    return answer.columns, rows.compute_hash(answer.rows), answer.changes if statement.changes_rows else None


def _describe_error(error: sqlite3.Error) -> tuple:
    return error.sqlite_errorcode, str(error)


def _primary_code(error: sqlite3.Error) -> int:
    return error.sqlite_errorcode & 0xFF


def _rolled_back(reason: object) -> str:
    return f"the transaction was rolled back, so run it again: {reason}"
