"""Checks invariants on samples of the ledger (the state database) while the system runs.

One elected process runs the checks. Each round verifies some events' seat counts, that each partition's
newest decisions and facts are numbered without gaps, and that these facts have their notices (planned mails).
Violations are logged and counted. `veltrix audit` is the complete check.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final, Protocol

from veltrix.domain import limits
from veltrix.domain.events.programme import is_slot_key
from veltrix.domain.facts import NumberedFact
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees
from veltrix.observability.logging import get_logger
from veltrix.ports.coordinator import Coordinator, Grant
from veltrix.ports.errors import PortError
from veltrix.ports.ledger import PartitionHead
from veltrix.ports.notification.notices import Notices
from veltrix.ports.queries import Queries
from veltrix.ports.samples import Balance, Run, Samples
from veltrix.ports.system import Clock

_log = get_logger("checker")

_CHECK_INTERVAL_S: Final = 5.0
CHECK_SAMPLE: Final = 500  # how many of a partition's newest decisions and facts are checked for gaps
CHECK_EVENTS: Final = 10  # a round checks this many recently changed events, and as many in rotation
CHECK_TICKETS_PER_S: Final = 4_000  # the highest average rate of counting tickets, which limits the load
CHECK_NOTICES: Final = 20  # the number of facts per round whose notices are checked, over all partitions

RESOURCE: Final = "checker"
_LOGGED_MAX: Final = 1_000


class CheckMetrics(Protocol):
    """The metrics of the checker."""

    def checker_active(self, active: bool) -> None:
        """Whether the checker runs in this process."""

    def checked(self, invariant: str, violations: int) -> None:
        """Record a check of an invariant and its number of violations."""

    def check_round(self, seconds: float) -> None:
        """The duration of a round."""

    def unplanned(self, facts: Mapping[int, int]) -> None:
        """Published facts without notices, by partition."""


def describe_unbalanced_pools(balance: Balance) -> list[str]:
    """Describe each pool whose `taken` differs from the number of held and confirmed seats."""
    seats = dict.fromkeys(balance.pools, 0)
    for ticket_type, count in balance.tickets.items():
        for pool in balance.pools_by_ticket_type.get(ticket_type, ()):
            seats[pool] = seats.get(pool, 0) + count
    return [
        f"pool {pool}: {numbers.taken} taken, {seats[pool]} held and confirmed"
        for pool, numbers in balance.pools.items()
        if numbers.taken != seats[pool]
        and not is_slot_key(pool)  # the sample counts seats only by ticket type
    ]


def describe_overfull_pools(balance: Balance) -> list[str]:
    """Describe each pool that exceeds its capacity.

    The limit is the pool's `ceiling`: its capacity, or what was taken before the capacity was lowered.
    """
    return [
        f"pool {pool}: {numbers.taken} taken of {numbers.capacity}, at most {numbers.ceiling}"
        for pool, numbers in balance.pools.items()
        if not 0 <= numbers.taken <= numbers.ceiling or numbers.ceiling < numbers.capacity
    ]


def describe_gaps(label: str, run: Run) -> list[str]:
    """Describe the gap in a run of sequence numbers, or return an empty list if there is none."""
    if run.whole:
        return []
    return [f"{run.count} {label} from {run.first} to {run.last}, and the next is {run.next_number}"]


def describe_regressions(before: PartitionHead, now: PartitionHead) -> list[str]:
    """Describe each counter of a partition that has decreased, although it must only grow."""
    numbers = [
        ("next offset", before.next_offset, now.next_offset),
        ("next fact", before.next_seq, now.next_seq),
        ("published facts", before.relayed_seq, now.relayed_seq),
    ]
    violations = [f"the term went from {before.term} back to {now.term}"] if now.term < before.term else []
    return violations + [
        f"the {name} went from {old} back to {new}" for name, old, new in numbers if new < old
    ]


@dataclass(slots=True)
class Checker:
    """Runs rounds of checks while this process holds the cluster-wide lock (grant) named `checker`."""

    samples: Samples
    queries: Queries
    notices: Notices
    clock: Clock
    metrics: CheckMetrics
    partitions: int
    interval_s: float = _CHECK_INTERVAL_S
    _last_checked_event: str = ""
    """The last event id checked in rotation; empty to start from the beginning."""
    _paused_until_s: float = 0.0
    """The monotonic time until which seat counts are not checked."""
    _heads: dict[int, PartitionHead] = field(default_factory=dict)
    _unplanned: dict[int, int] = field(default_factory=dict)
    _partition_in_turn: int = 0
    _logged: set[tuple[str, str]] = field(default_factory=set)

    async def run(self, coordinator: Coordinator) -> None:
        """Acquire the grant and check until cancelled; acquire it again when it is lost."""
        while True:
            try:
                grant = await coordinator.acquire(RESOURCE)
                _log.info("checker_elected", term=str(grant.term))
                self.metrics.checker_active(True)
                try:
                    await self._check_while(grant)
                finally:
                    self.metrics.checker_active(False)
                    await coordinator.release(grant)
            except PortError as error:
                _log.debug("checker_waits", error=str(error))
            await asyncio.sleep(self.interval_s)

    async def _check_while(self, grant: Grant) -> None:
        while not grant.lost.is_set():
            began_s = self.clock.monotonic_s()
            try:
                await self.round()
            except PortError as error:  # failures of engines are reported elsewhere
                _log.debug("not_checked", error=str(error))
            except Exception:  # a bug in a check must not stop the checker
                _log.exception("checking_failed")
            self.metrics.check_round(self.clock.monotonic_s() - began_s)
            await asyncio.sleep(self.interval_s)

    async def round(self) -> None:
        """Check the partitions that have changed or have unplanned facts, and one other in rotation."""
        recent_events: set[str] = set()
        unplanned = self._unplanned
        facts_per_partition = max(1, CHECK_NOTICES // self.partitions)
        self._partition_in_turn = (self._partition_in_turn + 1) % self.partitions
        for head in await self.queries.heads():
            partition = head.partition
            is_quiet = head == self._heads.get(partition) and unplanned.get(partition) == 0
            if is_quiet and partition != self._partition_in_turn:
                continue
            self._check_progress(head)
            await self._check_gaps(partition)
            # Facts are published up to `head.relayed_seq`, and have their notices up to `planned_seq`.
            planned_seq = await self.notices.position(partition)
            unplanned[partition] = max(0, head.relayed_seq - planned_seq)
            after_seq = max(0, min(planned_seq, head.relayed_seq) - facts_per_partition)
            facts = await self.queries.facts(partition, after_seq, facts_per_partition)
            recent_events.update(numbered.fact.event for numbered in facts)
            await self._check_notices([numbered for numbered in facts if numbered.seq <= planned_seq])
        self.metrics.unplanned(dict(unplanned))
        await self._check_balances(sorted(recent_events)[-CHECK_EVENTS:])

    def _check_progress(self, head: PartitionHead) -> None:
        before = self._heads.get(head.partition)
        self._heads[head.partition] = head
        if before is not None:
            self._report("terms_grow", describe_regressions(before, head), partition=head.partition)

    async def _check_gaps(self, partition: int) -> None:
        decisions = await self.samples.decisions(partition, CHECK_SAMPLE)
        if decisions is not None:
            self._report("decisions_without_gap", describe_gaps("decisions", decisions), partition=partition)
        facts = await self.samples.facts(partition, CHECK_SAMPLE)
        if facts is not None:
            self._report("facts_without_gap", describe_gaps("facts", facts), partition=partition)

    async def _check_notices(self, facts: Iterable[NumberedFact]) -> None:
        """Check that facts have a notice for everyone they concern."""
        for numbered in facts:
            for registration in {addressee.registration.id for addressee in addressees(numbered.fact)}:
                notices = await self.notices.of_registration(registration)
                # A payment reminder has its fact's number too, but cannot stand in for the fact's own notice.
                seqs = {
                    notice.seq
                    for notice, *_ in notices
                    if notice.fact_partition == numbered.partition and notice.kind != NoticeKind.PAYMENT_DUE
                }
                missing = numbered.seq not in seqs and await self._was_decided_by_newest_rules(numbered)
                self._report(
                    "decisions_have_notices",
                    [f"fact {numbered.seq} has no notice"] if missing else [],
                    partition=numbered.partition,
                    offset=numbered.offset,
                    registration=registration,
                )

    async def _was_decided_by_newest_rules(self, numbered: NumberedFact) -> bool:
        """Return whether a fact was decided by the newest rules, and was therefore planned by this release.

        The release that planned another fact may have notified fewer people.
        """
        decided = await self.queries.decision(numbered.command)
        return decided is None or decided[0].rules_version >= limits.NEWEST_RULES

    async def _check_balances(self, recent_events: Iterable[str]) -> None:
        """Check the seat counts of recently changed events, and of other events in rotation.

        The cost grows with the number of seats, so the check pauses in proportion to how many it counted.
        """
        if self.clock.monotonic_s() < self._paused_until_s:
            return
        tickets_counted = 0
        next_events = await self.samples.events(self._last_checked_event, CHECK_EVENTS)
        self._last_checked_event = next_events[-1] if len(next_events) == CHECK_EVENTS else ""
        for event in dict.fromkeys([*recent_events, *next_events]):
            balance = await self.samples.balance(event)
            if balance is not None:
                tickets_counted += sum(balance.tickets.values())
                self._report("pools_balance", describe_unbalanced_pools(balance), event=event)
                self._report("pools_within_capacity", describe_overfull_pools(balance), event=event)
        self._paused_until_s = self.clock.monotonic_s() + tickets_counted / CHECK_TICKETS_PER_S

    def _report(self, invariant: str, violations: list[str], **location: str | int) -> None:
        """Count a check, and log each violation once."""
        self.metrics.checked(invariant, len(violations))
        for violation in violations:
            key = (invariant, str(sorted(location.items())))
            if key not in self._logged and len(self._logged) < _LOGGED_MAX:
                self._logged.add(key)
                _log.error("invariant_violated", invariant=invariant, found=violation, **location)
