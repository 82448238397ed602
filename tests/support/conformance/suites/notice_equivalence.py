"""Tests that all stores of notices (queued mails and webhooks) behave alike under random operations.

Claiming is implemented three times: in `adapters/memory/notices.py`, `adapters/sqlite/claims.py` and
`adapters/postgres/sql/platform/functions/notification_claims.sql`.
"""

from __future__ import annotations

import asyncio
import tempfile
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.conformance.adapters import DELIVERIES, NoticeStoreAdapter
from tests.support.manual_clock import ManualClock
from veltrix.domain import circuit_breakers
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.domain.identifiers import notice_id
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.notices import (
    ClaimedNotice,
    ConcurrencyLimit,
    ConcurrencyLimits,
    Delivery,
    Notice,
    NoticeFilter,
    NoticeStatus,
    PlannedNotices,
    Result,
)

NO_SYNC_OPTIONS = {"sqlite": {"synchronous": "OFF"}}  # these tests do not need durability
LEASE_MS = 1_000
EVENTS = ("evt_1", "evt_2")
PEOPLE = ("anna", "berta")
MAIL_KINDS = ("letter", "confirmed", "cancelled", "event_changed")  # one of each priority
WEBHOOK_ENDPOINTS = ("hook_1", "hook_2")
TARGETS = ("email", *WEBHOOK_ENDPOINTS)
RATES_PER_S = (0.0, 0.0, 0.7, 3.0, 11.0)
STATUSES_BY_OUTCOME = {
    SendOutcome.ACCEPTED: (NoticeStatus.ACCEPTED,),
    SendOutcome.REFUSED: (NoticeStatus.REFUSED, NoticeStatus.DEAD),
    SendOutcome.NOT_SENT: (NoticeStatus.PENDING, NoticeStatus.DEAD),
    SendOutcome.UNKNOWN: (NoticeStatus.UNKNOWN,),
}


@dataclass
class RandomOperations:
    """A driver that applies the same random operations to several stores.

    If `ordered` is true, notices to `hook_1` are delivered in order. The due time of a queued notice then
    differs between stores, so claims are unlimited: a limit would select by that time.
    """

    stores: Sequence[NoticeStoreAdapter]
    random: Random
    ordered: bool
    now_ms: int = 1_000_000
    seq: int = 0
    claims: list[ClaimedNotice] = field(default_factory=list)

    async def call_all(self, operation: Callable[[NoticeStoreAdapter], Awaitable[Any]]) -> Any:
        """Run an operation on every store, assert that the results are equal, and return the result."""
        first, *others = [await operation(store) for store in self.stores]
        for other in others:
            assert other == first
        return first

    async def step(self) -> None:
        """Run one random operation and compare the stores' states."""
        steps = (
            *(self.record, self.record, self.claim, self.claim, self.finish, self.finish, self.change_target),
            *(self.hold, self.release, self.carry_out, self.advance),
        )
        await self.random.choice(steps)()
        self.now_ms += self.random.choice((0, 1, 100, 333, LEASE_MS))
        await self.call_all(_snapshot)

    async def record(self) -> None:
        """Record new notices, and sometimes an erasure."""
        self.seq += 1
        planned = [self._notice() for _ in range(self.random.randrange(4))]
        erased = [(self.random.choice(EVENTS), self.random.choice(PEOPLE))] if self._one_in_five() else []
        seq = self.seq
        await self.call_all(
            lambda store: store.record(0, seq - 1, seq, PlannedNotices(planned, erased=erased))
        )

    def _notice(self) -> Notice:
        is_webhook = self.random.random() < 0.6
        recipient = self.random.choice(WEBHOOK_ENDPOINTS if is_webhook else PEOPLE)
        channel = "webhook" if is_webhook else "email"
        created_ms = self.now_ms - self.random.randrange(500)
        expires_ms = self.now_ms + self.random.randrange(3_000) if self._one_in_five() else None
        return Notice(
            notice_id(0, self.seq, recipient, channel),
            "other" if not is_webhook and self._one_in_five() else "org",
            self.random.choice(EVENTS),
            partition=0,
            seq=self.seq,
            kind="kind" if is_webhook else self.random.choice(MAIL_KINDS),
            registration=f"reg_{recipient}",
            recipient=recipient,
            channel=channel,
            key_id="key",
            created_ms=created_ms,
            trace="",
            expires_ms=expires_ms,
            ordered=self.ordered and recipient == "hook_1",
            thread="" if is_webhook or not self._one_in_five() else f"reg_{PEOPLE[0]}",
        )

    async def claim(self) -> None:
        """Claim notices under random concurrency limits."""
        allowed = ConcurrencyLimits(
            self._random_limit(),
            {name: self._random_limit() for name in TARGETS if self.random.random() < 0.5},
        )
        limit = 100 if self.ordered else self.random.randrange(1, 6)

        async def claimed(store: NoticeStoreAdapter) -> list[ClaimedNotice]:
            claims = await store.claim(self.now_ms, limit, LEASE_MS, allowed)
            return sorted(claims, key=lambda claim: claim.notice.id) if self.ordered else claims

        self.claims += await self.call_all(claimed)

    def _random_limit(self) -> ConcurrencyLimit:
        random = self.random
        if self.ordered:
            return ConcurrencyLimit(100, hold=self._one_in_five())
        return ConcurrencyLimit(
            random.randrange(5), random.choice(RATES_PER_S), random.randrange(1, 4), self._one_in_five()
        )

    async def finish(self) -> None:
        """Report results for recent claims, including expired and repeated ones."""
        chosen = self.random.choices(self.claims[-8:], k=self.random.randrange(4)) if self.claims else []
        results = [self._result(claim) for claim in chosen]
        await self.call_all(lambda store: store.finish(results))

    def _result(self, claimed: ClaimedNotice) -> Result:
        outcome = self.random.choice(list(STATUSES_BY_OUTCOME))
        status = self.random.choice(STATUSES_BY_OUTCOME[outcome])
        is_retried = status is NoticeStatus.PENDING or (
            status is NoticeStatus.UNKNOWN and not self._one_in_five()
        )
        next_ms = self.now_ms + self.random.randrange(1_000) if is_retried else None
        attempt_outcome = "" if status is NoticeStatus.PENDING and self._one_in_five() else str(outcome)
        bounced = "hash" if outcome is SendOutcome.REFUSED and self._one_in_five() else ""
        return Result(
            claimed.notice.id,
            claimed.fence,
            status,
            "said so",
            self.now_ms,
            next_ms,
            attempt_outcome,
            self.now_ms - 5,
            code=200,
            excerpt="hello",
            bounced=bounced,
        )

    async def change_target(self) -> None:
        """Apply a random circuit breaker transition to a target."""
        name = self.random.choice(TARGETS)
        change = self.random.choice(BREAKER_TRANSITIONS[2:] if self.ordered else BREAKER_TRANSITIONS)
        await self.call_all(lambda store: _change(store, name, lambda target: change(target, self.now_ms)))

    async def hold(self) -> None:
        """Occasionally put the notices up to a random sequence number on hold for an operator."""
        upto = self.random.randrange(self.seq + 1)
        if self._one_in_five():
            await self.call_all(lambda store: store.hold(0, upto))

    async def release(self) -> None:
        """Send or drop all held notices."""
        send = self.random.random() < 0.5
        await self.call_all(lambda store: store.release(send=send))

    async def carry_out(self) -> None:
        """Execute a random admin action."""
        progress = await self.call_all(lambda store: store.progress())
        kinds = (
            *(AdminActionKind.REPLAY, AdminActionKind.RELEASE, AdminActionKind.DROP),
            AdminActionKind.ENABLE,
            AdminActionKind.UNBOUNCE,
        )
        wanted = NoticeFilter(
            event=self.random.choice((None, *EVENTS)), target=self.random.choice((None, None, *TARGETS))
        )
        action = AdminAction(self.random.choice(kinds), "org", self.now_ms, wanted, seq=progress.seq + 1)
        action = replace(action, target=self.random.choice(TARGETS), addresses=("hash",))
        await self.call_all(lambda store: store.carry_out(action, progress, self.now_ms))

    async def advance(self) -> None:
        self.now_ms += self.random.randrange(5 * LEASE_MS)

    def _one_in_five(self) -> bool:
        return self.random.random() < 0.2


def _open_breaker(target: Target, now_ms: int) -> Target:
    return replace(target, state=TargetState.OPEN, since_ms=now_ms, opened=1, blocked_until_ms=now_ms + 500)


BREAKER_TRANSITIONS: tuple[Callable[[Target, int], Target], ...] = (
    _open_breaker,
    lambda target, now_ms: circuit_breakers.after_failure(target, now_ms, "503"),
    circuit_breakers.after_success,
    lambda target, now_ms: circuit_breakers.throttle_target(target, now_ms + 500),
    lambda target, now_ms: circuit_breakers.disable_target(target, now_ms, "410"),
    circuit_breakers.enable_target,
)
"""Circuit breaker transitions. Ordered runs skip the first two, which can open the breaker."""


async def _change(store: NoticeStoreAdapter, name: str, change: Callable[[Target], Target]) -> bool:
    targets = await store.targets([name])
    return await store.change_target(change(targets[0] if targets else Target(name)))


def _due(delivery: Delivery) -> int | None:
    """Return the due time, or None for a pending ordered notice, whose due time differs between stores."""
    is_queued = delivery.notice.ordered and delivery.status is NoticeStatus.PENDING
    return None if is_queued else delivery.due_ms


def _comparable_target(target: Target) -> Target:
    """Return the target with its store-internal fields reset."""
    return replace(target, version=0, since_ms=0 if target.state is TargetState.CLOSED else target.since_ms)


async def _snapshot(store: NoticeStoreAdapter) -> list[Any]:
    """Return a store's observable state, without planning times, which come from its own clock."""
    stored = await store.search(NoticeFilter(), before=None, limit=10_000)
    targets = [_comparable_target(target) for target in await store.targets()]
    return [
        [
            (
                delivery.notice,
                delivery.status,
                delivery.attempts,
                delivery.detail,
                _due(delivery),
                delivery.tried_ms,
            )
            for delivery in stored
        ],
        [await store.attempts(delivery.notice.id) for delivery in stored],
        [target for target in targets if target != Target(target.name)],
        await store.counts(),
        [(queue.target, queue.channel, queue.waiting) for queue in await store.backlog()],
        await store.bounces("org", after="", limit=10),
        await store.unknown_attempts(),
        await store.held(),
    ]


@pytest.fixture(scope="module", params=[name for name in DELIVERIES if name != "memory"])
def open_other(request) -> Callable[..., Awaitable[NoticeStoreAdapter]]:
    """Return a function that opens the store to compare with the in-memory one."""
    entry = DELIVERIES[request.param]
    return partial(entry.open, **entry.options(request), **NO_SYNC_OPTIONS.get(request.param, {}))


@given(random=st.randoms(use_true_random=False), ordered=st.booleans(), length=st.integers(5, 60))
def test_notice_store_matches_memory_store_after_every_random_operation(
    open_other: Callable[..., Awaitable[NoticeStoreAdapter]], random: Random, ordered: bool, length: int
):

    async def compare(directory: Path) -> None:
        memory = await DELIVERIES["memory"].open(directory, clock=ManualClock())
        other = await open_other(directory)
        try:
            operations = RandomOperations((memory, other), random, ordered)
            for _ in range(length):
                await operations.step()
        finally:
            await other.close()
            await memory.close()

    with tempfile.TemporaryDirectory() as directory:
        asyncio.run(compare(Path(directory)))
