"""Checks that a test run sent each notification exactly as often as it should.

A fact causes one notice (a queued message) for each recipient and channel. A process claims a notice with a
lease and a fencing token (`fence`), sends it, and records the result.

Two kinds of notice are delayed: a request to pay online, and a draw's result for an entry that was
waitlisted. Like reminders, they are stored under the negative partition number `FOLLOW_UP_PARTITION_BASE -
partition`. Applying that formula again gives the fact's partition.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.domain.facts import Fact, NumberedFact
from veltrix.domain.money.orders import order_of
from veltrix.domain.notices import addressees, buyer_notices, delays_payment_request, fan_out
from veltrix.ports.notification.notice_partitions import FOLLOW_UP_PARTITION_BASE
from veltrix.ports.notification.notices import ClaimedNotice, Notice, NoticeStatus, Result

FINAL_NOTICE_STATUSES: Final = frozenset(
    {NoticeStatus.ACCEPTED, NoticeStatus.REFUSED, NoticeStatus.SUPPRESSED, NoticeStatus.DEAD}
)
FactPosition = tuple[int, int]
"""(partition, sequence number) of a fact."""
CLOCK_TOLERANCE_S: Final = 3 * limits.NOTICE_CLOCK_ANSWER_S
"""How much earlier a lease may seem to end, because processes read the store's clock with some latency."""


@dataclass(frozen=True, slots=True)
class NoticeState:
    """A notice with its delivery status and number of attempts."""

    notice: Notice
    status: NoticeStatus
    attempts: int
    detail: str = ""
    unknown_outcomes: int | None = None
    """The number of attempts whose outcome is unknown, or None if that was not tracked."""


def wrong_notice_counts(facts: Iterable[NumberedFact], states: Iterable[NoticeState]) -> Iterator[str]:
    """Find facts without exactly one notice for each recipient and channel."""
    # The number of notices of each fact, by recipient and channel.
    counts_by_fact: dict[FactPosition, Counter[tuple[str, str]]] = defaultdict(Counter)
    delayed_payment_requests: set[FactPosition] = set()
    for state in states:
        notice = state.notice
        partition = state.notice.partition
        if notice.is_delayed_request:
            partition = FOLLOW_UP_PARTITION_BASE - partition
            delayed_payment_requests.add((partition, notice.seq))
        elif partition < 0:  # a payment reminder, or a notice that an admin action caused
            continue
        counts_by_fact[partition, notice.seq][notice.recipient, notice.channel] += 1
    known: set[FactPosition] = set()
    facts = list(facts)
    holders = {
        (registration.id, order_of(registration)): registration.person
        for fact in facts
        if (registration := fact.fact.registration) is not None
    }
    for fact in facts:
        position = fact.partition, fact.seq
        known.add(position)
        counts = counts_by_fact.get(position, Counter())
        yield from (
            f"fact {fact.partition}-{fact.seq}: {count} notices to one recipient"
            for count in counts.values()
            if count > 1
        )
        if position in delayed_payment_requests and not delays_payment_request(fact.fact):
            yield f"fact {fact.partition}-{fact.seq}: its notice was delayed, but asks for no online payment"
        if fan_out(fact.fact) is not None:
            continue  # sent to everybody in the event, so the recipients depend on timing
        expected = _recipient_count(fact.fact, holders)
        if expected != counts.total():
            where = f"fact {fact.partition}-{fact.seq} ({fact.fact.kind})"
            yield f"{where}: {counts.total()} notices for {expected} recipients"
    for partition, seq in counts_by_fact.keys() - known:
        yield f"a notice of fact {partition}-{seq}, which does not exist"


def _recipient_count(fact: Fact, holders: Mapping[tuple[str, str], str]) -> int:
    """Count the current and previous holders to notify. `holders` is keyed by registration and order."""
    current_recipients = [addressee.recipient for addressee in addressees(fact)]
    previous_holders = {holders[buyer.registration, buyer.order] for _, buyer in buyer_notices(fact)}
    return len(current_recipients) + len(previous_holders.difference(current_recipients))


def unfinished_notices(states: Iterable[NoticeState]) -> Iterator[str]:
    """Report notices that are unfinished or were given up at the end of a run."""
    for state in states:
        is_reminder = (
            state.notice.partition <= FOLLOW_UP_PARTITION_BASE and not state.notice.is_delayed_request
        )
        if is_reminder and state.status is NoticeStatus.PENDING:
            continue  # it is due later
        if state.status not in FINAL_NOTICE_STATUSES:
            attempts = f"after {state.attempts} attempts"
            yield f"notice {state.notice.id} is still {state.status} {attempts}: {state.detail}"
        elif state.status is NoticeStatus.DEAD:
            yield f"notice {state.notice.id} was given up: {state.detail}"


def stale_results(
    results: Iterable[Result], before: Mapping[str, int], after: Mapping[str, int]
) -> Iterator[str]:
    """Find results that were recorded although another process had claimed the notice since.

    `before` and `after` are the notices' fences around the moment of recording; a recorded result changes the
    fence.
    """
    reported_fences: dict[str, set[int]] = defaultdict(set)
    for result in results:
        reported_fences[result.notice].add(result.fence)
    for notice, fences in reported_fences.items():
        if after[notice] != before[notice] and before[notice] not in fences:
            stale_fence = max(fences)
            yield (
                f"notice {notice}: a result of claim {stale_fence} was recorded, "
                f"and {before[notice]} is in force"
            )


def early_claims(
    claimed: Iterable[ClaimedNotice], leases: Mapping[str, tuple[int, float]], now_s: float
) -> Iterator[str]:
    """Report notices that were reclaimed before another process's lease had expired.

    `leases` maps each notice to the fence (fencing token) and end of its previous lease. If the fence grew by
    more than one, a result was recorded in between.
    """
    for claim in claimed:
        fence, ends_s = leases.get(claim.notice.id, (0, 0.0))
        early_s = ends_s - now_s
        if claim.fence == fence + 1 and early_s > CLOCK_TOLERANCE_S:
            yield f"notice {claim.notice.id} was taken as lost {early_s:.1f} s before its lease was over"


def wrong_deliveries(states: Iterable[NoticeState], arrived: Mapping[str, int]) -> Iterator[str]:
    """Report sent notices that never arrived, and unexplained duplicates.

    `arrived` counts the received messages by notice id.
    """
    known: set[str] = set()
    for state in states:
        notice = state.notice.id
        deliveries = arrived.get(state.notice.id, 0)
        known.add(notice)
        if state.status is NoticeStatus.ACCEPTED and not deliveries:
            yield f"notice {notice} is accepted and never arrived"
        if deliveries > state.attempts:
            yield f"notice {notice} arrived {deliveries} times in {state.attempts} attempts"
        elif state.unknown_outcomes is not None and deliveries > 1 + state.unknown_outcomes:
            yield (
                f"notice {notice} arrived {deliveries} times, and "
                f"{state.unknown_outcomes} outcomes are unknown"
            )
    for notice in sorted(arrived.keys() - known):
        yield f"a message of notice {notice} arrived, which does not exist"


def lost_mails(
    states: Iterable[NoticeState], refused: Container[str], bounced: Container[str]
) -> Iterator[str]:
    """Report bounced mails that are shown as accepted, and deliverable mails that were given up.

    `refused` and `bounced` are the ids of the notices that a recipient rejected or bounced.
    """
    for state in states:
        notice = state.notice.id
        is_undelivered = state.status is NoticeStatus.REFUSED
        if notice in bounced and state.status is NoticeStatus.ACCEPTED:
            yield f"notice {notice} came back, and is shown as accepted"
        elif is_undelivered and notice not in refused and notice not in bounced:
            yield f"notice {notice} was given up for a fault of the account: {state.detail}"
