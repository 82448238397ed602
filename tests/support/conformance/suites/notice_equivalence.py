"""Every store of notices is the same: whatever happens, all adapters claim, end and count alike.

The rules of claims stand three times, each in what its store executes: `adapters/memory/notices.py`,
`adapters/sqlite/claims.py` and `adapters/postgres/sql/platform/functions/notification_claims.sql`.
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
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.support.conformance.adapters import DELIVERIES, WholeNotices
from tests.support.manual_clock import ManualClock
from veltrix.domain import circuit_breakers
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.domain.identifiers import notice_id
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.channel import Sent
from veltrix.ports.notification.notices import (
    Claimed,
    ConcurrencyLimit,
    ConcurrencyLimits,
    Delivery,
    Notice,
    NoticeStatus,
    Planned,
    Result,
    Wanted,
)

FAST = {"sqlite": {"synchronous": "OFF"}}  # these tests cut no power
LEASE_MS = 1_000
EVENTS = ("evt_1", "evt_2")
PEOPLE = ("anna", "berta")
HOOKS = ("hook_1", "hook_2")
NAMES = ("email", *HOOKS)
RATES = (0.0, 0.0, 0.7, 3.0, 11.0)
ENDS = {
    Sent.ACCEPTED: (NoticeStatus.ACCEPTED,),
    Sent.REFUSED: (NoticeStatus.REFUSED, NoticeStatus.DEAD),
    Sent.NOT_SENT: (NoticeStatus.PENDING, NoticeStatus.DEAD),
    Sent.UNKNOWN: (NoticeStatus.UNKNOWN,),
}


@dataclass
class Play:
    """The same operations on several stores, chosen at random.

    With `lines`, notices to `hook_1` are ordered. When one that waits behind another becomes due depends on
    when a store found it waiting; so nothing then bounds how many are claimed, which would choose by that.
    """

    stores: Sequence[WholeNotices]
    random: Random
    lines: bool
    now_ms: int = 1_000_000
    seq: int = 0
    claims: list[Claimed] = field(default_factory=list)

    async def same(self, ask: Callable[[WholeNotices], Awaitable[Any]]) -> Any:
        """What all of them answer."""
        first, *others = [await ask(store) for store in self.stores]
        for other in others:
            assert other == first
        return first

    async def step(self) -> None:
        """Something happens, and all stores stand the same afterwards."""
        steps = (
            *(self.record, self.record, self.claim, self.claim, self.finish, self.finish, self.change_target),
            *(self.hold, self.release, self.carry_out, self.advance),
        )
        await self.random.choice(steps)()
        self.now_ms += self.random.choice((0, 1, 100, 333, LEASE_MS))
        await self.same(_standing)

    async def record(self) -> None:
        """New notices, and sometimes a person is erased."""
        self.seq += 1
        planned = [self._notice() for _ in range(self.random.randrange(4))]
        erased = [(self.random.choice(EVENTS), self.random.choice(PEOPLE))] if self._seldom() else []
        at = self.seq
        await self.same(lambda store: store.record(0, at - 1, at, Planned(planned, erased=erased)))

    def _notice(self) -> Notice:
        hook = self.random.random() < 0.6
        recipient = self.random.choice(HOOKS if hook else PEOPLE)
        channel = "webhook" if hook else "email"
        created_ms = self.now_ms - self.random.randrange(500)
        expires_ms = self.now_ms + self.random.randrange(3_000) if self._seldom() else None
        return Notice(
            notice_id(0, self.seq, recipient, channel),
            *("org", self.random.choice(EVENTS), 0, self.seq, "kind", f"reg_{recipient}", recipient, channel),
            *("key", created_ms, "", expires_ms, self.lines and recipient == "hook_1"),
            thread="" if hook or not self._seldom() else f"reg_{PEOPLE[0]}",
        )

    async def claim(self) -> None:
        """A dispatcher takes what its shares allow."""
        allowed = ConcurrencyLimits(
            self._limit_row(), {name: self._limit_row() for name in NAMES if self.random.random() < 0.5}
        )
        limit = 100 if self.lines else self.random.randrange(1, 6)

        async def claimed(store: WholeNotices) -> list[Claimed]:
            found = await store.claim(self.now_ms, limit, LEASE_MS, allowed)
            return sorted(found, key=lambda each: each.notice.id) if self.lines else found

        self.claims += await self.same(claimed)

    def _limit_row(self) -> ConcurrencyLimit:
        random = self.random
        if self.lines:
            return ConcurrencyLimit(100, hold=self._seldom())
        return ConcurrencyLimit(
            random.randrange(5), random.choice(RATES), random.randrange(1, 4), self._seldom()
        )

    async def finish(self) -> None:
        """Results come back: of the last claims, of lost ones, and some twice."""
        chosen = self.random.choices(self.claims[-8:], k=self.random.randrange(4)) if self.claims else []
        results = [self._result(each) for each in chosen]
        await self.same(lambda store: store.finish(results))

    def _result(self, claimed: Claimed) -> Result:
        outcome = self.random.choice(list(ENDS))
        status = self.random.choice(ENDS[outcome])
        waits = status is NoticeStatus.PENDING or (status is NoticeStatus.UNKNOWN and not self._seldom())
        next_ms = self.now_ms + self.random.randrange(1_000) if waits else None
        tried = "" if status is NoticeStatus.PENDING and self._seldom() else str(outcome)
        bounced = "hash" if outcome is Sent.REFUSED and self._seldom() else ""
        head = (claimed.notice.id, claimed.fence, status, "said so", self.now_ms, next_ms, tried)
        return Result(*head, self.now_ms - 5, 200, "hello", bounced)

    async def change_target(self) -> None:
        """A breaker counts, opens, closes, or a destination is disabled."""
        name, change = self.random.choice(NAMES), self.random.choice(CHANGES[2 * self.lines :])
        await self.same(lambda store: _change(store, name, lambda known: change(known, self.now_ms)))

    async def hold(self) -> None:
        """What was planned up to a fact waits for an operator."""
        upto = self.random.randrange(self.seq + 1)
        if self._seldom():
            await self.same(lambda store: store.hold(0, upto))

    async def release(self) -> None:
        """All that waits for an operator is sent or dropped."""
        send = self.random.random() < 0.5
        await self.same(lambda store: store.release(send=send))

    async def carry_out(self) -> None:
        """An operator's action on some notices."""
        at = await self.same(lambda store: store.progress())
        kinds = (
            *(AdminActionKind.REPLAY, AdminActionKind.RELEASE, AdminActionKind.DROP),
            AdminActionKind.ENABLE,
            AdminActionKind.UNBOUNCE,
        )
        wanted = Wanted(
            event=self.random.choice((None, *EVENTS)), target=self.random.choice((None, None, *NAMES))
        )
        action = AdminAction(self.random.choice(kinds), "org", self.now_ms, wanted, seq=at.seq + 1)
        action = replace(action, target=self.random.choice(NAMES), addresses=("hash",))
        await self.same(lambda store: store.carry_out(action, at, self.now_ms))

    async def advance(self) -> None:
        """Time passes."""
        self.now_ms += self.random.randrange(5 * LEASE_MS)

    def _seldom(self) -> bool:
        return self.random.random() < 0.2


def _opened(known: Target, now_ms: int) -> Target:
    return replace(known, state=TargetState.OPEN, since_ms=now_ms, opened=1, blocked_until_ms=now_ms + 500)


CHANGES: tuple[Callable[[Target, int], Target], ...] = (
    _opened,
    lambda known, now_ms: circuit_breakers.failed(known, now_ms, "503"),
    circuit_breakers.succeeded,
    lambda known, now_ms: circuit_breakers.throttled(known, now_ms + 500),
    lambda known, now_ms: circuit_breakers.disabled(known, now_ms, "410"),
    circuit_breakers.enabled,
)


async def _change(store: WholeNotices, name: str, change: Callable[[Target], Target]) -> bool:
    known = await store.targets([name])
    return await store.change_target(change(known[0] if known else Target(name)))


def _due(each: Delivery) -> int | None:
    """When it is due; of a line this depends on when a store looked at it."""
    in_line = each.notice.ordered and each.status is NoticeStatus.PENDING
    return None if in_line else each.due_ms


def _told(known: Target) -> Target:
    """Without what only a store itself looks at."""
    return replace(known, version=0, since_ms=0 if known.state is TargetState.CLOSED else known.since_ms)


async def _standing(store: WholeNotices) -> list[Any]:
    """All that a store tells of its notices; when they were planned is by its own clock."""
    found = await store.search(Wanted(), None, 10_000)
    known = [_told(each) for each in await store.targets()]
    return [
        [(each.notice, each.status, each.attempts, each.detail, _due(each), each.tried_ms) for each in found],
        [await store.attempts(each.notice.id) for each in found],
        [each for each in known if each != Target(each.name)],
        await store.counts(),
        [(each.target, each.channel, each.waiting) for each in await store.backlog()],
        await store.bounces("org", "", 10),
        await store.unknown_attempts(),
        await store.held(),
    ]


@pytest.fixture(scope="module", params=[name for name in DELIVERIES if name != "memory"])
def open_other(request) -> Callable[..., Awaitable[WholeNotices]]:
    """How to open one of the other stores."""
    entry = DELIVERIES[request.param]
    return partial(entry.open, **entry.options(request), **FAST.get(request.param, {}))


@settings(suppress_health_check=[HealthCheck.too_slow])
@given(random=st.randoms(use_true_random=False), lines=st.booleans(), length=st.integers(5, 60))
def test_all_stores_of_notices_do_the_same(
    open_other: Callable[..., Awaitable[WholeNotices]], random: Random, lines: bool, length: int
):
    """After every step the answers are equal, and so is all that a store tells of its notices."""

    async def compare(directory: Path) -> None:
        memory = await DELIVERIES["memory"].open(directory, clock=ManualClock())
        other = await open_other(directory)
        try:
            play = Play((memory, other), random, lines)
            for _ in range(length):
                await play.step()
        finally:
            await other.close()
            await memory.close()

    with tempfile.TemporaryDirectory() as directory:
        asyncio.run(compare(Path(directory)))
