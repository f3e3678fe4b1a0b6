"""A service uses SQLAlchemy's asyncio. Its loop must go on during each wait, and tasks get cancelled."""

import asyncio
import contextlib
import threading
import unittest
from unittest import mock

import quire
from quire.link import Cluster

from .support import (
    WAIT_SECONDS_MAX,
    NodeTest,
    Proxy,
    find_free_addresses,
    needs,
    publish_entry_points,
)

with contextlib.suppress(ImportError):
    from quire.sqlalchemy import retrying
    from sqlalchemy import event, exc, text
    from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine

ENDLESS = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n FROM c) SELECT count(*) FROM c"

# A function that takes a list from an outer one would not be repeated.
counts_seen = []


async def insert(handle, *numbers):
    return await handle.execute(text("INSERT INTO t VALUES (:n)"), [{"n": n} for n in numbers])


async def wait_until(condition):
    async with asyncio.timeout(WAIT_SECONDS_MAX):
        while not condition():
            await asyncio.sleep(0.01)


def has_workers():
    return any(thread.name.startswith("quire_") for thread in threading.enumerate())


@needs("sqlalchemy", "greenlet")
class Asyncio(NodeTest, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        publish_entry_points()
        self.query("CREATE TABLE t(n UNIQUE)")
        self.addAsyncCleanup(wait_until, lambda: not has_workers())
        self.engine = self.make_engine(self.dialect_url, pool_size=1, max_overflow=0)

    def make_engine(self, url, **keywords):
        engine = create_async_engine(url, pool_pre_ping=True, **keywords)
        self.addAsyncCleanup(engine.dispose)
        return engine

    def stored(self):
        return [n for (n,) in self.query("SELECT n FROM t ORDER BY n")]

    async def store(self, *numbers):
        async with self.engine.begin() as connection:
            return await insert(connection, *numbers)

    async def test_results_errors_and_savepoints(self):
        self.assertEqual((await self.store(*range(20))).rowcount, 20)
        self.assertEqual((await self.store(20)).lastrowid, 21)
        async with async_sessionmaker(self.engine).begin() as session:
            await insert(session, 21)
            with self.assertRaises(exc.IntegrityError):
                async with session.begin_nested():
                    await insert(session, 22, 0)
            streamed = await session.stream_scalars(text("SELECT n FROM t"))
            self.assertEqual([n async for n in streamed], list(range(22)))
        async with self.engine.execution_options(isolation_level="AUTOCOMMIT").connect() as connection:
            await insert(connection, 22)
        self.assertEqual(self.stored(), list(range(23)))

    async def test_a_result_outlives_its_connection(self):
        async with self.engine.connect() as connection:
            result = await connection.execute(text("VALUES (1), (2)"))
        await self.engine.dispose()
        self.assertEqual(result.all(), [(1,), (2,)])

    async def test_writers_that_wait_do_not_stop_the_one_that_must_commit(self):
        self.engine = self.make_engine(self.dialect_url, pool_size=40)
        await asyncio.gather(*map(self.store, range(40)))
        self.assertEqual(self.stored(), list(range(40)))

    async def test_a_timeout_ends_the_statement_and_its_transaction(self):
        async with async_sessionmaker(self.engine)() as session:
            await insert(session, 1)
            with self.assertRaises(TimeoutError):
                await asyncio.wait_for(session.execute(text(ENDLESS)), 0.1)
            with self.assertRaises(exc.PendingRollbackError):
                await session.commit()
        await self.store(2)
        self.assertEqual(self.stored(), [2])

    async def test_the_driver_is_awaited_as_with_aiosqlite(self):
        @event.listens_for(self.engine.sync_engine, "connect")
        def prepare(connection, _):
            connection.run_async(lambda driver: driver.execute("PRAGMA foreign_keys = ON"))

        async with self.engine.connect() as connection:
            driver = (await connection.get_raw_connection()).driver_connection
            self.assertEqual(await driver.execute_fetchall("PRAGMA foreign_keys"), [(1,)])
            self.assertEqual(driver.total_changes, 0)
            await driver.executescript("INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)")
            cursor = await asyncio.create_task(driver.executemany("INSERT INTO t VALUES (?)", [(3,), (4,)]))
            self.assertEqual((cursor.rowcount, driver.in_transaction), (2, True))
            self.assertEqual(await driver.execute_insert("INSERT INTO t VALUES (5)"), (5,))
            await driver.commit()
            self.assertIn('INSERT INTO "t" VALUES(5);', [line async for line in driver.iterdump()])

            driver.row_factory = lambda _, row: row[0]
            async with driver.execute("SELECT n FROM t ORDER BY n") as cursor:
                self.assertEqual(await cursor.fetchone(), 1)
                self.assertEqual([n async for n in cursor], [2, 3, 4, 5])
        self.assertEqual(self.stored(), [1, 2, 3, 4, 5])

    async def test_a_plain_function_calls_the_driver_without_await(self):
        def store(connection, given):
            with connection.connection.driver_connection as driver:
                driver.execute("INSERT INTO t VALUES (1)")
                given.execute("INSERT INTO t VALUES (2)")

        async with self.engine.connect() as connection:
            await connection.run_sync(store, (await connection.get_raw_connection()).driver_connection)
        self.assertEqual(self.stored(), [1, 2])

    async def test_a_timeout_ends_the_search_for_a_leader(self):
        self.engine = self.make_engine(f"sqlite+quire://{find_free_addresses(1)[0]}/shop?failover_timeout=600")
        with self.assertRaises(TimeoutError):
            await asyncio.wait_for(self.store(1), 0.1)
        await wait_until(lambda: not has_workers())

    async def test_a_cancelled_commit_ends_first_and_names_its_outcome(self):
        self.enterContext(mock.patch.object(Cluster, "set_members"))
        proxy = Proxy(self.nodes.addresses[0])
        self.addCleanup(proxy.close)
        self.engine = self.make_engine(f"sqlite+quire://{proxy.address}/{self.database}")
        loop = asyncio.get_running_loop()

        async def cancel():
            task.cancel()

        for number, lose in enumerate([proxy.lose_request, proxy.lose_answer]):
            lose(b"COMMIT", then=lambda: asyncio.run_coroutine_threadsafe(cancel(), loop).result())
            task = asyncio.create_task(self.store(number))
            with self.assertRaises(asyncio.CancelledError) as raised:
                await task
            self.assertEqual(raised.exception.__notes__, ["The transaction was committed."])
            self.assertEqual(self.stored(), list(range(number + 1)))

    async def test_a_cancellation_in_any_call_stores_all_rows_or_none(self):
        """anyio, and so FastAPI, cancels a task again at each of its awaits."""
        guard = quire.session.Session.guard
        loop = asyncio.get_running_loop()

        def cancel(victim):
            if victim.cancel() and is_insistent:
                loop.call_soon(cancel, victim)

        def cancel_in_call(session, operation):
            nonlocal calls_left
            calls_left -= 1
            if calls_left == 0:
                loop.call_soon_threadsafe(cancel, task)
            return guard(session, operation)

        for is_insistent in (False, True):
            for call in range(1, 10):
                async with self.engine.begin() as connection:
                    await connection.execute(text("DELETE FROM t"))
                calls_left = call
                with mock.patch("quire.session.Session.guard", cancel_in_call):
                    task = asyncio.create_task(self.store(*range(8)))
                    await asyncio.wait([task])

                # This commit would store what the pool had kept of the transaction.
                await self.store(8)
                allowed = [list(range(9)), [8]] if task.cancelled() else [list(range(9))]
                self.assertIn(self.stored(), allowed, (is_insistent, call))
            self.assertEqual(task.result().rowcount, 8)

    async def test_retrying_repeats_a_coroutine_after_a_conflict(self):
        other = self.make_engine(self.dialect_url)
        for source in (self.engine, async_sessionmaker(self.engine)):

            @retrying(source)
            async def add_count(handle):
                count = await handle.scalar(text("SELECT count(*) FROM t"))
                counts_seen.append(count)
                if len(counts_seen) == 1:
                    async with other.begin() as connection:
                        await insert(connection, count)
                await insert(handle, count)
                return count

            counts_seen.clear()
            count = await add_count()
            self.assertEqual(counts_seen, [count - 1, count])
        self.assertEqual(self.stored(), [0, 1, 2, 3])

    async def test_retrying_keeps_the_transactions_of_tasks_apart(self):
        source = async_sessionmaker(self.make_engine(self.dialect_url))
        add = retrying(source)(insert)

        @retrying(source)
        async def add_if_even(session, number):
            await add(number)
            if number % 2:
                # Another task would commit at each run.
                await asyncio.create_task(add(100 + number))

        outcomes = await asyncio.gather(*map(add_if_even, range(6)), return_exceptions=True)
        self.assertEqual(list(map(type, outcomes)), [type(None), RuntimeError] * 3)
        self.assertEqual(self.stored(), [0, 2, 4])
        self.assertRaisesRegex(TypeError, "async def", retrying(source), lambda session: None)
