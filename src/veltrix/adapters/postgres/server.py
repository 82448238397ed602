"""A connection pool that follows the primary and never cancels a running commit.

When a call times out or its task is cancelled, asyncpg sends a CancelRequest. If that reaches a COMMIT that
waits for its standby, the wait ends and the transaction becomes visible, although a failover would lose it.
So every call runs in its own task, which is never cancelled, and without asyncpg's timeout. On a timeout the
pool closes the socket instead, which does not interrupt the server's wait for the standby.
"""

from __future__ import annotations

import asyncio
import os
import random
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from math import ceil
from typing import Any, Final, TypeVar

from veltrix.adapters.postgres.connections import (
    BARRIER,
    TIMEOUT_MESSAGE,
    Address,
    Connection,
    Link,
    Logins,
    NotPrimary,
    Stopwatch,
    search_primary,
)
from veltrix.adapters.postgres.errors import is_connection_lost, port_error
from veltrix.adapters.postgres.meters import NullMeters, PostgresMeters
from veltrix.adapters.postgres.primary_watch import watch_of
from veltrix.adapters.postgres.settings import APPLICATION_NAME_MAX_CHARS, PostgresSettings
from veltrix.ports.client_statistics import PoolFigures
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.priority import is_background

_POSTGRES_BACKGROUND_SHARE: Final = 0.25  # of a pool's connections; the others are kept for requests
POSTGRES_ANSWER_FRESH_S: Final = 1.0  # readiness probes send no query for so long after a success

T = TypeVar("T")
Work = Callable[[Connection], Awaitable[T]]

_SEARCH_PAUSE_MAX_S: Final = 0.1
"""Longest pause between two searches for the primary. Each search lasts `connect_timeout_s`."""
SLOW_CALL_S: Final = 0.25
"""After a call this slow, its connection plans all queries again.

A plan that was made for a nearly empty table may read the whole table. PostgreSQL keeps the plan until
autovacuum analyzes the table, which can be a minute after a rush has filled it.
"""


class Postgres:
    """A pool of connections to the current primary. Create one for each process and database with `open`.

    `session` is the unique name of this process's connections on the server.
    """

    def __init__(self, settings: PostgresSettings, meters: PostgresMeters) -> None:
        self.settings = settings
        self.session = f"{settings.application[:APPLICATION_NAME_MAX_CHARS]}:{os.urandom(6).hex()}"
        self._meters = meters
        self._addresses = settings.addresses()
        self._slots = asyncio.Semaphore(settings.pool_max)
        self._background_slots = asyncio.Semaphore(ceil(settings.pool_max * _POSTGRES_BACKGROUND_SHARE))
        self._idle: list[Link] = []
        self._links: list[Link] = []
        """All open connections of the pool. A `Link` wraps one connection."""
        self._logins = Logins(settings, self.session)
        self._primary: Address | None = None
        self._watch = watch_of(settings)
        self._generation = 0
        """Rises when a connection is lost. Connections of earlier generations are not reused."""
        self._requests: deque[asyncio.Future[Link]] = deque()
        """The calls that have a slot, and wait for the next connection that is opened or released."""
        self._connecting: asyncio.Task[None] | None = None
        self._waiting = 0
        self._failovers = 0
        self._consecutive_failures = 0
        self._last_search_error = ""
        self._since_answer: Stopwatch | None = None
        self._tasks: set[asyncio.Task[Any]] = set()
        self._closed = False

    @classmethod
    async def open(cls, settings: PostgresSettings, *, meters: PostgresMeters | None = None) -> Postgres:
        """Create a pool; it connects when needed. Raises `Rejected` for invalid settings."""
        return cls(settings, meters or NullMeters())

    @property
    def primary(self) -> str | None:
        """The "host:port" of the last known primary."""
        return None if self._primary is None else f"{self._primary[0]}:{self._primary[1]}"

    @property
    def connections(self) -> tuple[int, int]:
        """The numbers of open connections and of those in use."""
        return len(self._links), len(self._links) - len(self._idle)

    @property
    def figures(self) -> PoolFigures:
        """The current figures of the pool."""
        opened, in_use = self.connections
        return PoolFigures(in_use, opened - in_use, self._waiting, self._failovers)

    async def check(self) -> None:
        """Raise `Unavailable` unless the primary answers."""
        await self.read(lambda connection: connection.fetchval("SELECT 1"))

    async def probe(self) -> None:
        """Like `check`, but without a query if another call has just succeeded."""
        if not self._has_answered_within(POSTGRES_ANSWER_FRESH_S):
            await self.check()

    def _has_answered_within(self, seconds: float) -> bool:
        """Return whether a call that began within this time has succeeded."""
        return self._since_answer is not None and self._since_answer.seconds() < seconds

    async def read(self, work: Work[T]) -> T:
        """Run a call that only reads. It continues in the background if the caller is cancelled."""
        future, _ = self._submit(work, writing=False)
        return await future

    async def write(self, work: Work[T]) -> T:
        """Run a call that commits one statement or transaction. A cancellation takes effect after its end.

        Raises `OutcomeUnknown` when it may or may not have happened, or happened only on the primary.
        """
        future, task = self._submit(work, writing=True)
        try:
            return await future
        except asyncio.CancelledError:
            while not task.done():
                with suppress(asyncio.CancelledError):
                    await asyncio.wait([task])
            raise

    async def fetch_confirmed(self, *query: Any) -> list[Any]:
        """Prove by a commit that the server is still the primary, and then run the query there, if any.

        Raises `Unavailable`.
        """

        async def confirm(connection: Connection) -> list[Any]:
            await connection.fetchval(BARRIER)
            return await connection.fetch(*query) if query else []

        try:
            return await self.write(confirm)
        except OutcomeUnknown as error:
            raise Unavailable(f"the server cannot confirm that it is still the primary: {error}") from error

    @asynccontextmanager
    async def snapshot(self) -> AsyncIterator[Link]:
        """Yield a connection in a read-only snapshot, for a long scan. Use `with_timeout` for its queries."""
        link = await self._spawn(self._acquire())
        try:
            try:
                async with link.connection.transaction(isolation="repeatable_read", readonly=True):
                    # Callers may pause for long between two rows: an audit replays the whole log meanwhile.
                    await link.connection.execute("SET LOCAL idle_in_transaction_session_timeout = 0")
                    yield link
            except Exception as error:
                raise self._handle_error(link, error, 0, writing=False) from error
        except BaseException:
            link.drop()  # may interrupt a query, but it only reads
            raise
        finally:
            self._release(link)

    async def with_timeout(self, link: Link, work: Awaitable[T]) -> T:
        """Await a query on a snapshot's connection, and close the connection if that takes too long."""
        timer = asyncio.get_running_loop().call_later(self.settings.answer_timeout_s, link.drop)
        try:
            return await work
        finally:
            timer.cancel()

    async def close(self) -> None:
        """Wait for running calls, then close; safe to call twice."""
        self._closed = True
        if self._tasks:
            await asyncio.wait(list(self._tasks))
        for link in list(self._links):
            self._discard(link)
        self._idle.clear()
        await self._watch.leave(self)
        await self._logins.aclose()

    def leave_primary(self) -> None:
        """Close all connections after a failover, which ends the calls that wait for the former primary."""
        self._failovers += 1
        self._generation += 1
        self._primary = None
        self._logins.abort()
        self._idle.clear()
        for link in list(self._links):
            self._discard(link)

    def _submit(self, work: Work[T], *, writing: bool) -> tuple[asyncio.Future[T], asyncio.Task[None]]:
        """Run `work` in a task, and return a future for its result together with the task.

        Cancelling the future does not cancel the task. `asyncio.shield` does the same, but takes twice as
        long.
        """
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        return future, self._spawn(self._run_into_future(future, work, writing=writing))

    async def _run_into_future(self, future: asyncio.Future[T], work: Work[T], *, writing: bool) -> None:
        run = self._run_in_background if is_background.get() else self._run
        try:
            result = await run(work, writing=writing)
        except Exception as error:
            if not future.done():
                future.set_exception(error)
        except BaseException:
            future.cancel()
            raise
        else:
            if not future.done():
                future.set_result(result)

    def _spawn(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _run_in_background(self, work: Work[T], *, writing: bool) -> T:
        await self._take_slot(self._background_slots, "all connections for background work are in use")
        try:
            return await self._run(work, writing=writing)
        finally:
            self._background_slots.release()

    async def _run(self, work: Work[T], *, writing: bool) -> T:
        stopwatch = Stopwatch()
        try:
            link = await self._acquire()
        except Unavailable:
            self._meters.call_failed(unknown=False)
            raise
        link.server_warning = ""
        waited_s = stopwatch.seconds()
        call = Stopwatch()
        timer = asyncio.get_running_loop().call_later(self.settings.answer_timeout_s, link.drop)
        try:
            if link.last_call_s >= SLOW_CALL_S:
                await link.discard_plans()
            result = await work(link.connection)
        except Exception as error:
            translated = self._handle_error(link, error, call.seconds(), writing=writing)
            if isinstance(translated, Unavailable | OutcomeUnknown):
                self._meters.call_failed(isinstance(translated, OutcomeUnknown))
            raise translated from error
        finally:
            timer.cancel()
            link.last_call_s = call.seconds()
            self._release(link)
            self._meters.called(writing, waited_s, link.last_call_s)
        if writing and link.server_warning:
            self._meters.call_failed(unknown=True)
            raise OutcomeUnknown(f"committed only on the primary: {link.server_warning}")
        self._since_answer = call
        return result

    def _handle_error(self, link: Link, error: Exception, call_s: float, *, writing: bool) -> Exception:
        """Translate an error to a `PortError`, and invalidate the pool if the connection was lost.

        The pool stays valid if the server has answered a later call: it is then only slow.
        """
        if is_connection_lost(error) or link.connection.is_closed():
            link.drop()
            has_timed_out = call_s >= self.settings.statement_timeout_s
            is_only_slow = has_timed_out and self._has_answered_within(call_s)
            if not is_only_slow:
                self._invalidate_pool(link)
            if isinstance(error, AttributeError):  # asyncpg, if dropped between the round trips of one query
                error = ConnectionAbortedError("the connection was closed during the query")
        return port_error(error, writing=writing) or error

    async def _acquire(self) -> Link:
        """Return an idle connection or a new one. Raises `Unavailable`."""
        await self._take_slot(self._slots, f"all {self.settings.pool_max} connections are in use")
        try:
            if self._closed:
                raise Unavailable("the store is closed")
            return self._take_idle() or await self._request_link()
        except BaseException:
            self._slots.release()
            raise

    def _take_idle(self) -> Link | None:
        while self._idle:
            link = self._idle.pop()
            if link.generation == self._generation and not link.connection.is_closed():
                return link
            self._discard(link)
        return None

    async def _take_slot(self, slots: asyncio.Semaphore, timeout_message: str) -> None:
        if not slots.locked():
            await slots.acquire()  # a slot is free, so skip the costly setup of a timeout
            return
        if self._consecutive_failures:  # the primary is missing, so a queue would only delay the error
            raise Unavailable(self._last_search_error)
        # Waiting for a background slot is not counted, because the pool itself may have free connections.
        counted_waiters = 1 if slots is self._slots else 0
        self._waiting += counted_waiters
        try:
            async with asyncio.timeout(self.settings.answer_timeout_s):
                await slots.acquire()
        except TimeoutError:
            raise Unavailable(timeout_message) from None
        finally:
            self._waiting -= counted_waiters

    def _release(self, link: Link) -> None:
        self._slots.release()
        stale = link.generation != self._generation or self._closed
        if stale or link.connection.is_closed() or link.connection.is_in_transaction():
            self._discard(link)
        else:
            self._offer(link)

    def _offer(self, link: Link) -> None:
        """Pass a free connection to the call that has waited longest, or keep it as idle."""
        while self._requests:
            if not (request := self._requests.popleft()).done():
                request.set_result(link)
                return
        self._idle.append(link)

    def _discard(self, link: Link) -> None:
        if link in self._links:
            self._links.remove(link)
        link.drop()

    def _invalidate_pool(self, link: Link) -> None:
        """Stop using all connections after one was lost: their server may no longer be the primary."""
        if link.generation == self._generation:
            self._generation += 1
            self._primary = None
            for idle in self._idle:
                self._discard(idle)
            self._idle.clear()

    def _request_link(self) -> asyncio.Future[Link]:
        self._requests.append(asyncio.Future())
        if self._connecting is None or self._connecting.done():
            self._connecting = self._spawn(self._open_connections())
        return self._requests[-1]

    async def _open_connections(self) -> None:
        """Connect to the primary while calls are waiting. A failure ends all these calls.

        Connections are opened one at a time, because a burst of logins would stall a new primary.
        """
        try:
            while self._requests:
                stopwatch = Stopwatch()
                link = await self._connect_to_known_primary() or await self._search_primary()
                if link.recency < self._watch.recency:  # a newer primary was found during the login
                    link.drop()
                    continue
                self._watch.join(self, link, self.settings)
                self._primary = link.address
                self._meters.connected(stopwatch.seconds())
                link.generation = self._generation
                self._links.append(link)
                self._offer(link)
        except Exception as error:
            while self._requests:
                if not (request := self._requests.popleft()).done():
                    request.set_exception(error)

    async def _connect_to_known_primary(self) -> Link | None:
        """Connect to the last known primary. Return None if there is none or it is no longer the primary."""
        primary = self._primary
        while primary is not None:
            try:
                return await self._logins.take_primary(primary, self._watch.recency)
            except TimeoutError:
                self._meters.connection_failed(timed_out=True)
                if self._primary == primary and self._has_answered_within(self.settings.connect_timeout_s):
                    continue  # the server is only slow, and a search would add logins
            except Exception as error:
                if port_error(error, writing=False) is None and not isinstance(error, NotPrimary):
                    raise
            break
        if self._primary == primary:
            self._primary = None
        return None

    async def _search_primary(self) -> Link:
        """Search for the primary. After failures it pauses first, for a random time."""
        if self._consecutive_failures:
            await asyncio.sleep(_SEARCH_PAUSE_MAX_S * random.uniform(0.5, 1.0))  # noqa: S311 - jitter needs no secure randomness
        try:
            link = await search_primary(self._logins, self._addresses, self._watch.recency)
        except Unavailable as error:
            self._consecutive_failures += 1
            self._watch.is_missing = True
            self._last_search_error = str(error)
            self._meters.connection_failed(TIMEOUT_MESSAGE in self._last_search_error)
            raise
        self._consecutive_failures = 0
        await self._logins.aclose()
        return link
