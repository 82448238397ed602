"""Keeps all pools of a process that use the same servers on the newest primary.

A former primary may go on answering reads, so a pool cannot notice a promotion by itself. The watch keeps a
connection to each standby, and polls it. If there is only one address, that address may move to another
server, which only a new connection reveals. Logins are expensive, so the watch then also commits regularly on
the known primary (the heartbeat), and logs in rarely while these commits succeed.

A restore, or a promotion that is undone, can lower the timeline. The watch follows only if it finds no newer
primary, and a synchronous standby acknowledges a commit there. Without such a standby, the process needs a
restart.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import aclosing, suppress
from dataclasses import replace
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
_HEARTBEAT_LATE_S: Final = 0.25
_HEARTBEAT_TIMEOUT_S: Final = 60.0
"""Long, because a commit that waits for a standby occupies a server process even without its client."""
_LOGIN_TIMEOUT_SHARE: Final = 0.75
"""The part of `connect_timeout_s` that the watch waits for a login. The pools need the rest to move."""

_SYNCHRONOUS_COMMIT: Final = "SET synchronous_commit = on;"
_NEEDS_STANDBY: Final = "current_setting('synchronous_standby_names') <> ''"
_HAS_STANDBY: Final = f"{_NEEDS_STANDBY} AND EXISTS (SELECT FROM pg_stat_replication)"
_HEARTBEAT: Final = f"{_SYNCHRONOUS_COMMIT} {BARRIER} WHERE {_NEEDS_STANDBY}"


class Follower(Protocol):
    """A connection pool that is told when the primary changes."""

    def leave_primary(self) -> None:
        """Close all connections, because they lead to a former primary."""
        ...


class _Heartbeat:
    """Commits regularly on the primary. A former primary cannot commit once its standby is promoted."""

    def __init__(self) -> None:
        self._link: Link | None = None
        self._beat: asyncio.Task[None] | None = None

    async def offer(self, link: Link) -> None:
        """Take over a connection, or close it if the heartbeat has one to the same primary."""
        if self._link and self._link.recency == link.recency:
            link.drop()
        else:
            await self._replace_link(link)

    async def is_missed(self) -> bool:
        """Return whether a commit is late, or the connection has just been lost."""
        if self._link is None:
            return False
        if self._beat is None or self._beat.done():
            self._beat = asyncio.create_task(self._commit(self._link))
            await asyncio.wait([self._beat], timeout=_HEARTBEAT_LATE_S)
        if self._link.connection.is_closed():
            await self.aclose()
            return True
        return not self._beat.done()

    async def aclose(self) -> None:
        await self._replace_link(None)

    async def _replace_link(self, link: Link | None) -> None:
        former, self._link = self._link, link
        if former:
            former.drop()
        if self._beat:
            await self._beat

    @staticmethod
    async def _commit(link: Link) -> None:
        timer = asyncio.get_running_loop().call_later(_HEARTBEAT_TIMEOUT_S, link.drop)
        with suppress(Exception):  # a refusal is an answer, and other errors close the connection
            await link.connection.execute(_HEARTBEAT)
        timer.cancel()


class PrimaryWatch:
    """Tracks the newest primary of a set of servers. `is_missing` means that a pool has found no primary."""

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
        """Make the link's server the known primary. If the primary has changed, tell all pools to leave."""
        if self._followers and link.recency != self.recency:
            _log.warning(
                "failover: the primary is %s:%d, on time line %d", *link.address, link.recency.timeline
            )
            for follower in self._followers:
                follower.leave_primary()
        self._primary, self.recency, self.is_missing = link.address, link.recency, False

    async def _watch(self, address: Address, settings: PostgresSettings) -> None:
        """Check at intervals whether this address leads to a newer primary, until the task is cancelled."""
        is_only_address = len(self._tasks) == 1
        # `checked_recency` is the primary that was known at the last check. `ANY_RECENCY` forces a new check.
        checked_recency, since_login, since_poll = ANY_RECENCY, Stopwatch(), Stopwatch()
        settings = replace(settings, connect_timeout_s=settings.connect_timeout_s * _LOGIN_TIMEOUT_SHARE)
        logins, heartbeat = Logins(settings, settings.application), _Heartbeat()
        async with aclosing(logins), aclosing(heartbeat):
            while True:
                await asyncio.sleep(POLL_INTERVAL_S - since_poll.seconds())
                since_poll = Stopwatch()
                if await heartbeat.is_missed():
                    checked_recency = ANY_RECENCY
                is_due = checked_recency != self.recency or since_login.seconds() >= LOGIN_INTERVAL_S
                may_lead_to_new_primary = is_only_address or address != self._primary
                needs_check = self.is_missing or (is_due and may_lead_to_new_primary)
                if not needs_check:
                    continue
                try:
                    link = await self._check(address, logins)
                    if is_only_address and link.recency == self.recency:
                        await heartbeat.offer(link)
                    else:
                        link.drop()
                except TRANSIENT_ERRORS:  # usually a standby, which the next poll checks again
                    if is_only_address:
                        await logins.aclose()  # the address may have moved since the login began
                    continue
                except Exception as error:
                    _log.debug("%s:%d cannot be watched: %s", *address, error)
                checked_recency, since_login = self.recency, Stopwatch()

    async def _check(self, address: Address, logins: Logins) -> Link:
        """Connect to a primary, and adopt it if it is the newest.

        A server with another system identifier, as after `pg_upgrade`, is adopted only by `join`.
        """
        min_recency = self.recency._replace(timeline=0) if self.is_missing else self.recency
        link = await logins.take_primary(address, min_recency)
        try:
            async with asyncio.timeout(logins.settings.answer_timeout_s):
                # A lower timeline is adopted only if the primary is still missing after the test commit.
                if link.recency.system == self.recency.system and (
                    link.recency >= self.recency or (await _replicates_commits(link) and self.is_missing)
                ):
                    self._adopt(link)
        except BaseException:
            link.drop()
            raise
        return link


async def _replicates_commits(link: Link) -> bool:
    """Return whether a standby acknowledges a commit, which tells a restored primary from a former one."""
    if not await is_true(link.connection, _HAS_STANDBY, _SYNCHRONOUS_COMMIT):
        return False
    await link.connection.execute(BARRIER)
    return not link.server_warning


_watches: WeakValueDictionary[object, PrimaryWatch] = WeakValueDictionary()


def watch_of(settings: PostgresSettings) -> PrimaryWatch:
    """Return the watch that the running event loop's pools for these servers share."""
    return _watches.setdefault((asyncio.get_running_loop(), frozenset(settings.addresses())), PrimaryWatch())
