"""An application has `quire concurrent on`, and puts `retrying` on its transactions.

Without the decorator, each pattern here fails with a conflict, or does its work twice. With it,
every call must succeed, and the data must be those of one call after another.
"""

import collections
import concurrent.futures
import contextlib
import datetime
import functools
import io
import itertools
import sys
import threading
import types
import uuid
from unittest import mock

import quire
from quire import retry
from quire.link import Cluster, LinkLost

from .support import CLIENT_TIMEOUTS, WAIT_SECONDS_MAX, NodeTest, needs

WORKERS = 4
ROUNDS = 6
CALLS = WORKERS * ROUNDS
SCHEMA = """
CREATE TABLE account(id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, n INTEGER NOT NULL);
CREATE TABLE entry(id INTEGER PRIMARY KEY, amount INTEGER NOT NULL, balance INTEGER NOT NULL);
INSERT INTO account VALUES(1, 'a', 0), (2, 'b', 0);
"""
GLOBAL_ENTRY = None
LOSSES = []


def lose_transaction(*arguments):
    LOSSES.append(arguments)
    raise quire.TransactionRolledBack


def hide(function):
    """Wraps a function so that the decorators do not see its variables, such as the test itself."""

    class Holder:
        call = staticmethod(function)

    return lambda *arguments: Holder.call(*arguments)


class Patterns:
    """Tests for both decorators. A subclass writes the transactions with its ORM."""

    def setUp(self):
        super().setUp()
        self.other = self.connect(isolation_level=None)
        self.other.executescript(SCHEMA)
        self.nodes.manage("concurrent", "on", self.database)
        self.runs = 0

    def race(self, transaction):
        """Calls `transaction(handle, round)` from all workers. Returns the results.

        The first runs overlap, so some conflict. Each run adds a hook, and each call must run one.
        """
        barrier = threading.Barrier(WORKERS, timeout=WAIT_SECONDS_MAX)
        runs = collections.Counter()
        hooks = []

        @self.retrying
        def call(handle, worker, round):
            runs[worker, round] += 1
            result = transaction(handle, round)
            self.on_commit(handle, lambda: hooks.append((worker, round, result)))
            # A later run may hold the write slot, and must not wait for the other workers.
            if runs[worker, round] == 1 and round == 0:
                barrier.wait()
            return result

        def work(worker):
            with contextlib.closing(self.thread_connection()):
                return [(worker, round, call(worker, round)) for round in range(ROUNDS)]

        with concurrent.futures.ThreadPoolExecutor(WORKERS) as pool:
            calls = list(itertools.chain(*pool.map(work, range(WORKERS))))
        self.assertGreater(runs.total(), CALLS, "no transaction met a conflict")
        self.assertCountEqual(hooks, calls)
        return [result for _, _, result in calls]

    def test_get_or_create_creates_each_row_once(self):
        created = self.race(lambda handle, round: self.get_or_create(handle, f"new {round}"))
        self.assertEqual(created.count(True), ROUNDS)
        self.assertEqual(self.query("SELECT count(*) FROM account"), [(2 + ROUNDS,)])

    def test_an_increment_reads_its_own_value(self):
        values = self.race(lambda handle, _: self.add_and_read(handle, 1, 1))
        self.assertCountEqual(values, range(1, CALLS + 1))

    def test_transfers_that_read_their_rows_keep_the_sum(self):
        def transfer(handle, _):
            return self.add_and_read(handle, 1, -5) + self.add_and_read(handle, 2, 5)

        self.assertEqual(set(self.race(transfer)), {0})
        self.assertEqual(self.query("SELECT n FROM account"), [(-5 * CALLS,), (5 * CALLS,)])

    def test_a_job_is_claimed_once(self):
        jobs = [(f"job {round}",) for round in range(ROUNDS)]
        self.other.executemany("INSERT INTO account(name, n) VALUES(?, 0)", jobs)
        claims = self.race(lambda handle, round: (round, self.claim(handle, f"job {round}")))
        self.assertCountEqual([job for job, is_mine in claims if is_mine], range(ROUNDS))

    def test_a_locked_row_loses_no_update(self):
        self.race(lambda handle, _: self.lock_and_increment(handle, "a"))
        self.assertEqual(self.query("SELECT n FROM account WHERE name = 'a'"), [(CALLS,)])

    def test_each_entry_of_a_ledger_follows_from_the_one_before(self):
        # Amounts that cancel each other leave the last balance equal, but in another row.
        amounts = itertools.cycle([50, -50, 100, -100, 7])
        self.race(lambda handle, _: self.book(handle, next(amounts)))
        entries = self.query("SELECT amount, balance FROM entry ORDER BY id")
        balances = list(itertools.accumulate(amount for amount, _ in entries))
        self.assertEqual([balance for _, balance in entries], balances)
        self.assertEqual(len(entries), CALLS)
        self.assertEqual(self.query("SELECT n FROM account WHERE id = 1"), [(balances[-1],)])

    def conflict_twice(self, handle):
        """The third run has the write slot, so the other client would wait for it."""
        self.runs += 1
        value = self.add_and_read(handle, 1, 1)
        if self.runs < 3:
            self.other.execute("UPDATE account SET n = n + 10 WHERE id = 1")
        return value

    def assert_account(self, n, runs):
        self.assertEqual(self.query("SELECT n FROM account WHERE id = 1"), [(n,)])
        self.assertEqual(self.runs, runs)

    def test_a_function_that_has_committed_by_itself_is_not_repeated(self):
        @self.retrying
        def withdraw(handle):
            self.runs += 1
            self.add_and_read(handle, 1, -30)
            self.execute(handle, "COMMIT")
            raise quire.TransactionRolledBack

        self.assertRaises(quire.TransactionRolledBack, withdraw)
        self.assert_account(-30, runs=1)

    def test_an_inner_function_is_repeated_with_the_outer_one(self):
        inner = self.retrying(self.conflict_twice)

        @self.retrying
        def refused(handle):
            self.add_and_read(handle, 2, 1000)
            raise KeyError

        @self.retrying
        def outer(handle):
            self.add_and_read(handle, 2, 1)
            self.assertRaises(KeyError, refused)
            return inner()

        self.assertEqual(outer(), 21)
        self.assert_account(21, runs=3)
        self.assertEqual(self.query("SELECT n FROM account WHERE id = 2"), [(1,)])

    def test_the_third_run_holds_the_write_slot(self):
        impatient = self.connect(isolation_level=None, timeout=0)

        @self.retrying
        def work(handle):
            self.runs += 1
            if self.runs < 3:
                raise quire.TransactionRolledBack
            self.assertRaisesRegex(quire.Error, "locked", impatient.execute, "DELETE FROM entry")

        work()
        self.assert_account(0, runs=3)

    def test_the_runs_have_a_limit(self):
        @self.retrying
        def work(handle):
            self.runs += 1
            self.add_and_read(handle, 1, 1)
            raise quire.TransactionRolledBack

        self.assertRaises(quire.TransactionRolledBack, work)
        self.assert_account(0, runs=retry.RUNS_MAX)

    def test_a_constraint_of_the_function_itself_is_not_repeated(self):
        @self.retrying
        def work(handle):
            self.runs += 1
            self.add_and_read(handle, 1, 1)
            self.execute(handle, "INSERT INTO account(name, n) VALUES('a', 0)")

        self.assertRaisesRegex(Exception, "UNIQUE constraint", work)
        self.assert_account(0, runs=1)

    def test_a_row_that_another_transaction_inserts_first_is_found_by_the_next_run(self):
        @self.retrying
        def work(handle):
            self.runs += 1
            self.execute(handle, f"INSERT INTO account(name, n) VALUES('run {self.runs}', 0)")
            self.other.execute("INSERT OR IGNORE INTO account(name, n) VALUES('run 1', 0)")

        work()
        self.assert_account(0, runs=2)

    def test_a_call_with_an_instance_takes_the_slot_and_runs_once(self):
        """A second run would find the order paid, store nothing, and report success."""
        impatient = self.connect(isolation_level=None, timeout=0)

        @self.retrying
        def pay(handle, order):
            self.runs += 1
            if order.n == 0:
                order.n = 30
                self.save(handle, order)
            self.assertRaisesRegex(quire.Error, "locked", impatient.execute, "DELETE FROM entry")

        pay(self.load_account(1))
        self.assert_account(30, runs=1)

    def test_a_lost_transaction_is_repeated_only_with_plain_arguments(self):
        @self.retrying
        def work(handle, _):
            self.runs += 1
            if self.runs == 1:
                raise quire.TransactionRolledBack

        for argument in [self.new_entry(5), [1], (1, {}), io.BytesIO(), iter("a"), object()]:
            self.runs = 0
            self.assertRaises(quire.TransactionRolledBack, work, argument)
            self.assertEqual(self.runs, 1, argument)

        for argument in [None, 1.5, "a", (True, (b"b",)), uuid.uuid4(), datetime.datetime.now()]:
            self.runs = 0
            work(argument)
            self.assertEqual(self.runs, 2, argument)

    def test_a_call_that_runs_once_still_waits_for_the_slot(self):
        begins = []
        call = quire.link.Link.call

        def refuse_first_begin(link, request, *arguments):
            if b"BEGIN IMMEDIATE" in request:
                begins.append(request)
                if len(begins) == 1:
                    raise quire.TransactionRolledBack
            return call(link, request, *arguments)

        work = self.retrying(lambda handle, amounts: self.add_and_read(handle, 1, amounts.pop()))
        with mock.patch("quire.link.Link.call", refuse_first_begin):
            self.assertEqual(work([5]), 5)
        self.assertEqual(len(begins), 2)

    def test_an_instance_is_found_wherever_the_function_takes_it_from(self):
        entry = self.new_entry(5)

        def by_closure(*_):
            lose_transaction(entry)

        def by_global(*_):
            return [lose_transaction(GLOBAL_ENTRY) for _ in range(1)]

        def by_module(*_):
            lose_transaction(sys.stdin)

        functions = [
            by_module,
            by_closure,
            by_global,
            functools.partial(lose_transaction, entry),
            types.MethodType(lose_transaction, entry),
        ]
        for function, runs in [*((it, 1) for it in functions), (lose_transaction, retry.RUNS_MAX)]:
            LOSSES.clear()
            with mock.patch(f"{__name__}.GLOBAL_ENTRY", entry):
                self.assertRaises(quire.TransactionRolledBack, self.decorator(function))
            self.assertEqual(len(LOSSES), runs, function)

    def test_a_transaction_within_one_of_another_database_is_refused(self):
        """An inner transaction would commit at each run of the outer one, and so pay twice."""
        pay = self.retrying(lambda handle: self.add_and_read(handle, 1, 100))
        outer = self.connect(isolation_level=None)
        self.assertRaisesRegex(RuntimeError, "at each run", outer.concurrently, lambda _: pay())

        update = "UPDATE account SET n = 100"
        order = self.retrying(lambda _: outer.concurrently(lambda it: it.execute(update)))
        self.assertRaisesRegex(RuntimeError, "at each run", order)
        self.assert_account(0, runs=0)

    def test_a_hook_that_fails_does_not_repeat_the_commit(self):
        @self.retrying
        def work(handle):
            self.runs += 1
            self.add_and_read(handle, 1, 1)
            self.on_commit(handle, mock.Mock(side_effect=quire.TransactionRolledBack))

        self.assertRaises(quire.TransactionRolledBack, work)
        self.assert_account(1, runs=1)

    def test_an_unknown_outcome_is_not_repeated(self):
        call = quire.link.Link.call

        def lose_answer(link, request, *arguments):
            answer = call(link, request, *arguments)
            if b"COMMIT" in request:
                lose_leader()
                raise LinkLost("no answer", maybe_executed=True)
            return answer

        def lose_leader():
            lost = LinkLost("no leader", maybe_executed=False, silent_seconds=WAIT_SECONDS_MAX)
            stack.enter_context(mock.patch.object(Cluster, "connect_to_leader", side_effect=lost))
            # The client's patience is used up at once.
            clock = itertools.count(step=WAIT_SECONDS_MAX)
            waiting = types.SimpleNamespace(monotonic=clock.__next__, sleep=lambda _: None)
            stack.enter_context(mock.patch("quire.session.time", waiting))

        @self.retrying
        def work(handle):
            self.runs += 1
            self.add_and_read(handle, 1, 1)

        with contextlib.ExitStack() as stack:
            stack.enter_context(mock.patch("quire.link.Link.call", lose_answer))
            self.assertRaisesRegex(Exception, "may have been executed", work)
        self.assert_account(1, runs=1)

    def test_a_function_that_would_run_later_is_refused(self):
        async def coroutine(handle):
            pass

        def generator(handle):
            yield

        for function in coroutine, generator, contextlib.contextmanager(generator):
            self.assertRaisesRegex(TypeError, "plain function", self.decorator, function)
        self.assertRaisesRegex(TypeError, "plain function", self.retrying(lambda it: generator(it)))
        self.assertRaisesRegex(TypeError, "plain function", self.other.concurrently, coroutine)
        with self.assertRaisesRegex(TypeError, "plain function"):
            self.other.concurrently(lambda it: generator(it))
        rows = self.other.concurrently(lambda it: (n for (n,) in it.execute("SELECT 7")))
        self.assertEqual(list(rows), [7])


@functools.cache
def define_django_models():
    import django
    from django.conf import settings
    from django.db import models

    settings.configure(DATABASES={"default": {"ENGINE": "quire.django"}})
    django.setup()

    class Account(models.Model):
        name = models.TextField(unique=True)
        n = models.IntegerField(default=0)

        class Meta:
            app_label = "shop"
            db_table = "account"

    class Entry(models.Model):
        amount = models.IntegerField()
        balance = models.IntegerField()

        class Meta:
            app_label = "shop"
            db_table = "entry"

    return Account.objects, Entry.objects


@needs("django")
class Django(Patterns, NodeTest):
    def setUp(self):
        super().setUp()
        self.accounts, self.entries = define_django_models()
        from django import db
        from quire.django import retrying

        self.db = db
        self.decorator = retrying
        database = {"HOST": ",".join(self.nodes.addresses), "NAME": self.database}
        db.connection.settings_dict.update(database, OPTIONS=dict(CLIENT_TIMEOUTS))
        self.addCleanup(db.connection.close)

    def retrying(self, function):
        return self.decorator(hide(functools.partial(function, None)))

    def thread_connection(self):
        return self.db.connection

    def on_commit(self, _, hook):
        self.db.transaction.on_commit(hook)

    def execute(self, _, text):
        self.db.connection.cursor().execute(text)

    def get_or_create(self, _, name):
        return self.accounts.get_or_create(name=name)[1]

    def add_and_read(self, _, account, amount):
        self.accounts.filter(id=account).update(n=self.db.models.F("n") + amount)
        return self.accounts.get(id=account).n

    def claim(self, _, job):
        return self.accounts.filter(name=job, n=0).update(n=1) == 1

    def lock_and_increment(self, _, name):
        account = self.accounts.select_for_update().get(name=name)
        account.n += 1
        account.save()

    def book(self, _, amount):
        self.accounts.filter(id=1).update(n=self.db.models.F("n") + amount)
        last = self.entries.order_by("id").values_list("balance", flat=True).last()
        self.entries.create(amount=amount, balance=(last or 0) + amount)

    def new_entry(self, amount):
        return self.entries.model(amount=amount, balance=0)

    def save(self, _, entry):
        entry.save()

    def load_account(self, id):
        return self.accounts.get(id=id)

    def test_update_or_create_creates_each_row_once(self):
        def put(_, round):
            return self.accounts.update_or_create(name=f"new {round}", defaults={"n": round})[1]

        self.assertEqual(self.race(put).count(True), ROUNDS)

    def test_a_conflict_that_the_function_catches_is_repeated(self):
        """`atomic` alone rolls such a transaction back, and reports no error."""

        @self.retrying
        def work(_):
            self.conflict_twice(None)
            with contextlib.suppress(self.db.DatabaseError), self.db.transaction.atomic():
                # This statement takes the write slot, so the conflict comes before COMMIT.
                self.execute(None, "INSERT INTO entry(amount, balance) SELECT 1, 1 FROM account")

        work()
        self.assert_account(21, runs=3)

    def test_a_manager_is_no_plain_argument(self):
        """A related manager keeps its prefetched instances, with the changes of a failed run."""
        LOSSES.clear()
        work = self.decorator(lose_transaction)
        self.assertRaises(quire.TransactionRolledBack, work, self.accounts)
        self.assertEqual(len(LOSSES), 1)

    def test_an_outer_transaction_is_refused(self):
        work = self.retrying(self.conflict_twice)
        refusal = self.db.transaction.TransactionManagementError
        with self.db.transaction.atomic():
            self.assertRaisesRegex(refusal, "outermost", work)
        self.db.transaction.set_autocommit(False)
        self.assertRaisesRegex(refusal, "outermost", work)
        self.assert_account(0, runs=0)

    def test_it_works_in_a_test_case_of_django(self):
        from django.test import TestCase

        inner = self.retrying(lambda _: self.add_and_read(None, 1, 1))
        atomics = TestCase._enter_atomics()
        self.assertEqual(self.decorator(using="default")(lambda: inner())(), 1)
        TestCase._rollback_atomics(atomics)
        self.assert_account(0, runs=0)

    def test_a_plain_atomic_reports_a_conflict_that_an_inner_block_has_hidden(self):
        atomic = self.db.transaction.atomic
        with self.assertRaisesRegex(self.db.OperationalError, "rolled back"), atomic():
            self.add_and_read(None, 1, 30)
            self.other.execute("UPDATE account SET n = n + 1 WHERE id = 1")
            with contextlib.suppress(self.db.DatabaseError), atomic():
                self.execute(None, "INSERT INTO entry(amount, balance) SELECT 1, 1")
        self.assert_account(1, runs=0)


@functools.cache
def define_alchemy_models():
    from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

    class Base(DeclarativeBase):
        id: Mapped[int] = mapped_column(primary_key=True)

    class Account(Base):
        __tablename__ = "account"
        name: Mapped[str]
        n: Mapped[int] = mapped_column(default=0)

    class Entry(Base):
        __tablename__ = "entry"
        amount: Mapped[int]
        balance: Mapped[int]

    return Account, Entry


@needs("sqlalchemy")
class SQLAlchemy(Patterns, NodeTest):
    def setUp(self):
        super().setUp()
        import sqlalchemy.orm
        from quire.sqlalchemy import retrying

        self.sa = sqlalchemy
        self.Account, self.Entry = define_alchemy_models()
        self.engine = self.create_engine()
        self.retrying_on = retrying
        self.decorator = retrying(sqlalchemy.orm.sessionmaker(self.engine))

    def retrying(self, function):
        return self.decorator(hide(function))

    def thread_connection(self):
        return mock.Mock()

    def on_commit(self, session, hook):
        # The event also follows each savepoint.
        def listener(_):
            if not session.in_nested_transaction():
                hook()

        self.sa.event.listen(session, "after_commit", listener)

    def execute(self, session, text):
        return session.execute(self.sa.text(text))

    def get_or_create(self, session, name):
        try:
            with session.begin_nested():
                session.add(self.Account(name=name))
        except self.sa.exc.IntegrityError:
            return False
        return True

    def add_and_read(self, session, account, amount):
        self.add(session, account, amount)
        return session.scalar(self.sa.select(self.Account.n).filter_by(id=account))

    def add(self, session, account, amount):
        update = self.sa.update(self.Account).filter_by(id=account)
        update = update.execution_options(synchronize_session=False)
        session.execute(update.values(n=self.Account.n + amount))

    def claim(self, session, job):
        update = self.sa.update(self.Account).filter_by(name=job, n=0).values(n=1)
        return session.execute(update).rowcount == 1

    def lock_and_increment(self, session, name):
        query = self.sa.select(self.Account).filter_by(name=name).with_for_update()
        session.scalars(query).one().n += 1

    def book(self, session, amount):
        self.add(session, 1, amount)
        newest_first = self.sa.select(self.Entry.balance).order_by(self.Entry.id.desc())
        last = session.scalar(newest_first.limit(1))
        session.add(self.Entry(amount=amount, balance=(last or 0) + amount))

    def new_entry(self, amount):
        return self.Entry(amount=amount, balance=0)

    def save(self, session, entry):
        session.add(entry)
        session.flush()

    def load_account(self, id):
        with self.sa.orm.Session(self.engine) as session:
            return session.get(self.Account, id)

    def test_a_conflict_of_a_flush_that_the_function_catches_is_repeated(self):
        """The session's own block rolls such a transaction back, and reports no error."""
        self.nodes.manage("concurrent", "off", self.database)

        @self.retrying
        def work(session):
            self.runs += 1
            session.get(self.Account, 1).n += 1
            if self.runs == 1:
                self.other.execute("UPDATE account SET n = 10 WHERE id = 1")
            with contextlib.suppress(self.sa.exc.SQLAlchemyError):
                session.flush()

        work()
        self.assert_account(11, runs=2)

    def test_an_engine_gives_its_connection_in_each_mode_of_the_driver(self):
        levels = [{"isolation_level": level} for level in ("", None, "CONCURRENT")]
        for mode in [*levels, {"autocommit": False}]:
            self.runs = 0
            self.other.execute("UPDATE account SET n = 0")
            engine = self.create_engine(connect_args=mode)
            self.assertEqual(self.retrying_on(engine)(hide(self.conflict_twice))(), 21)
            self.assert_account(21, runs=3)

    def test_the_slot_is_taken_although_a_hook_or_the_pool_has_begun(self):
        impatient = self.connect(isolation_level=None, timeout=0)
        hooked = self.create_engine(connect_args={"isolation_level": None})
        self.sa.event.listen(hooked, "begin", lambda it: it.exec_driver_sql("BEGIN"))
        pinged = self.create_engine(connect_args={"autocommit": False}, pool_pre_ping=True)

        def work(connection):
            self.assertRaisesRegex(quire.Error, "locked", impatient.execute, "DELETE FROM entry")
            self.add(connection, 1, 1)

        for engine in hooked, pinged, pinged:
            self.retrying_on(engine)(work)()
        self.assert_account(3, runs=0)

    def test_a_failed_call_is_rolled_back_on_an_engine_that_skips_rollbacks(self):
        engine = self.create_engine(isolation_level="AUTOCOMMIT", skip_autocommit_rollback=True)

        @self.retrying_on(engine)
        def work(connection, must_fail):
            self.add(connection, 1, 100 if must_fail else 1)
            if must_fail:
                raise KeyError

        self.assertRaises(KeyError, work, True)
        work(False)
        self.assert_account(1, runs=0)

    def test_a_function_that_has_committed_is_not_repeated(self):
        @self.retrying
        def work(session):
            self.runs += 1
            self.add(session, 1, 1)
            session.commit()
            raise quire.TransactionRolledBack

        self.assertRaises(quire.TransactionRolledBack, work)
        self.assert_account(1, runs=1)

    def test_an_outer_transaction_is_refused(self):
        with self.engine.begin() as connection:
            work = self.retrying_on(self.sa.orm.sessionmaker(connection))(self.conflict_twice)
            self.assertRaisesRegex(self.sa.exc.InvalidRequestError, "one engine", work)
            self.assertRaisesRegex(TypeError, "sessionmaker", self.retrying_on, connection)
        self.assert_account(0, runs=0)
