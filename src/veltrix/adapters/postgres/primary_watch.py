"""Keeps all pools of a process that use the same servers on the newest primary.

A former primary may go on answering reads, so a pool cannot notice a promotion by itself. The watch keeps a
connection to each standby, and polls it. An address that leads to the primary may be moved to another server,
which only a new connection shows. Logins are expensive, so the watch makes few unless a call is stalled.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import aclosing
from typing import Final, Protocol
from weakref import WeakValueDictionary

from veltrix.adapters.postgres.connections import (
    ANY_RECENCY,
    BARRIER,
    TRANSIENT_ERRORS,
    Address,
    Link,
    Logins,
    Stopwatch,
    is_true,
)
from veltrix.adapters.postgres.settings import PostgresSettings

_log = logging.getLogger(__name__)

POLL_INTERVAL_S: Final = 0.5
LOGIN_INTERVAL_S: Final = 5.0

_HAS_STANDBY: Final = (
    "current_setting('synchronous_standby_names') <> '' AND EXISTS (SELECT FROM pg_stat_replication)"
)


class Follower(Protocol):
    def is_stalled(self) -> bool:
        """Return whether a call is slow, or waits for a connection."""
        ...

    def leave_primary(self) -> None:
        """Close all connections, because they lead to a former primary."""
        ...


class PrimaryWatch:
    """The newest primary of some servers. `is_missing` says that a pool has searched for it in vain."""

    def __init__(self) -> None:
        self.recency = ANY_RECENCY
        self.is_missing = False
        self._primary: Address | None = None
        self._followers: set[Follower] = set()
        self._tasks: list[asyncio.Task[None]] = []

    def join(self, follower: Follower, link: Link, settings: PostgresSettings) -> None:
        """Report a pool's new connection, which must be of at least `recency`. The first starts the watch."""
        self._adopt(link)
        self._followers.add(follower)
        self._tasks = self._tasks or [
            asyncio.create_task(self._watch(address, settings)) for address in set(settings.addresses())
        ]

    async def leave(self, follower: Follower) -> None:
        """Remove a pool. After the last, the watch stops and forgets the primary."""
        self._followers.discard(follower)
        if not self._followers:
            tasks, self._tasks, self.recency = self._tasks, [], ANY_RECENCY
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    def _adopt(self, link: Link) -> None:
        if self._followers and link.recency != self.recency:
            _log.warning(
                "failover: the primary is %s:%d, on time line %d", *link.address, link.recency.timeline
            )
            for follower in self._followers:
                follower.leave_primary()
        self._primary, self.recency, self.is_missing = link.address, link.recency, False

    async def _watch(self, address: Address, settings: PostgresSettings) -> None:
        is_only_address = len(self._tasks) == 1
        checked_recency, since_login = ANY_RECENCY, Stopwatch()
        async with aclosing(Logins(settings, settings.application)) as logins:
            while True:
                await asyncio.sleep(POLL_INTERVAL_S)
                is_due = (
                    checked_recency != self.recency
                    or since_login.seconds() >= LOGIN_INTERVAL_S
                    or any(follower.is_stalled() for follower in self._followers)
                )
                if not (self.is_missing or (is_due and (is_only_address or address != self._primary))):
                    continue
                try:
                    await self._check(address, logins)
                except TRANSIENT_ERRORS:  # usually a standby, which stays due
                    if is_only_address:
                        await logins.aclose()  # the address may have moved since the login began
                    continue
                except Exception as error:
                    _log.debug("%s:%d cannot be watched: %s", *address, error)
                checked_recency, since_login = self.recency, Stopwatch()

    async def _check(self, address: Address, logins: Logins) -> None:
        """Adopt the server if it is the newest primary. Only a pool's search moves to another system."""
        min_recency = self.recency._replace(timeline=0) if self.is_missing else self.recency
        link = await logins.take_primary(address, min_recency)
        try:
            async with asyncio.timeout(logins.settings.answer_timeout_s):
                if link.recency.system == self.recency.system and (
                    link.recency >= self.recency or (await _replicates_commits(link) and self.is_missing)
                ):
                    self._adopt(link)
        finally:
            link.drop()


async def _replicates_commits(link: Link) -> bool:
    """Return whether a standby acknowledges a commit, which tells a restored primary from a former one."""
    setup = "SET synchronous_commit = on;"
    if not await is_true(link.connection, _HAS_STANDBY, setup):
        return False
    await link.connection.execute(BARRIER)
    return not link.server_warning


_watches: WeakValueDictionary[object, PrimaryWatch] = WeakValueDictionary()


def watch_of(settings: PostgresSettings) -> PrimaryWatch:
    """Return the watch that the running event loop's pools for these servers share."""
    return _watches.setdefault((asyncio.get_running_loop(), frozenset(settings.addresses())), PrimaryWatch())
