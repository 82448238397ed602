"""Checks the responses that clients got in a test run. Each check takes a `History` and yields violations.

An `Answer` is the server's decision to accept or refuse a command. A request without an answer may or may not
have taken effect, so nothing is concluded from it. Commands must be decided in the order of their log offsets
(arrival numbers). The ledger is the export of all registrations after the run, and a pool is a capacity that
ticket types share.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Final, NamedTuple

from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.lab.invariants.history import (
    ANSWERED,
    REPEATS,
    Attempt,
    ExportedRegistration,
    History,
    Kind,
    Outcome,
)
from veltrix.lab.invariants.model import differences_from_model, is_complete


class Arrival(NamedTuple):
    """A command's position in the log of one partition, its client, and when it was sent and answered."""

    offset: int
    client: str
    sent_ns: int
    answered_ns: int


def out_of_order(arrivals: Iterable[Arrival]) -> Iterator[str]:
    """Report each command that was answered before another command was sent, yet comes later in the log."""
    earliest_answered: Arrival | None = None
    for arrival in sorted(arrivals, reverse=True):
        if earliest_answered is not None and earliest_answered.answered_ns < arrival.sent_ns:
            lead_ms = (arrival.sent_ns - earliest_answered.answered_ns) / 1e6
            yield (
                f"{earliest_answered.client} had the answer {lead_ms:.3f} ms before {arrival.client} asked, "
                f"but arrival {earliest_answered.offset} is behind {arrival.offset}"
            )
        if earliest_answered is None or arrival.answered_ns < earliest_answered.answered_ns:
            earliest_answered = arrival


_SEATED: Final = frozenset({"confirmed", "held"})
_ACTIVE: Final = _SEATED | {"waitlisted"}
_SOLD_OUT_REFUSALS: Final = frozenset({"full", "waitlist_full"})
_REGISTRATION_KINDS: Final = frozenset({Kind.REGISTER, Kind.DUPLICATE, Kind.RETRY, Kind.AGAIN})
_POSSIBLE_LATER_STATUSES: Final = {
    "confirmed": {"confirmed"},
    "held": {"held", "confirmed", "expired"},
    "waitlisted": {"waitlisted", "held", "confirmed", "expired"},
}
EXAMPLES_MAX: Final = 3

# The ranks of an order's result, from best to worst.
_RANK_SEATED: Final = 0
_RANK_WAITLISTED: Final = 1
_RANK_REFUSED: Final = 2


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of one check: the number of violations, and the first few in words."""

    check: str
    breaches: int
    examples: tuple[str, ...]

    @classmethod
    def of(cls, check: str, *texts: Iterable[str]) -> Finding:
        """Create a finding from violation messages, keeping the first few distinct ones as examples."""
        breaches = 0
        examples = []
        for messages in texts:
            counted = Counter(messages)
            breaches += counted.total()
            for text, count in islice(counted.items(), EXAMPLES_MAX):
                examples.append(f"{text} (x{count:,})" if count > 1 else text)
        return cls(check, breaches, tuple(examples))


def oversold_in_ledger(history: History) -> Iterator[str]:
    """Check that no pool has more seats taken than its capacity."""
    if history.ledger is None:
        return
    taken = _taken_seats(history)
    for pool, capacity in history.rules.capacities.items():
        if taken[pool] > capacity:
            yield f"pool {pool}: {taken[pool]:,} seats are taken in the export, {capacity:,} exist"


def oversold_in_answers(history: History) -> Iterator[str]:
    """Check that the answers confirm no more seats than exist, ignoring possibly cancelled registrations."""
    rules = history.rules
    confirmed: Counter[str] = Counter()
    cancel_targets = {attempt.target for attempt in history.attempts if attempt.kind is Kind.CANCEL}
    maybe_cancelled = cancel_targets | history.changed
    for command in history.commands.values():
        answer = command.answer
        if answer is not None and answer.status == "confirmed" and answer.registration not in maybe_cancelled:
            for ticket in answer.items:
                if ticket.active:
                    confirmed.update(rules.ticket_types.get(ticket.ticket_type, ()))
    for pool, capacity in rules.capacities.items():
        if confirmed[pool] > capacity:
            yield f"pool {pool}: {confirmed[pool]:,} seats were confirmed in answers, {capacity:,} exist"


def wrong_pool_counts(history: History) -> Iterator[str]:
    """Check that each pool's counters match its registrations."""
    if history.ledger is None or history.pools is None:
        return
    taken = _taken_seats(history)
    for pool in history.pools:
        if pool.taken != taken[pool.key]:
            yield f"pool {pool.key}: it says {pool.taken:,} taken, the export says {taken[pool.key]:,}"
        if pool.free != max(0, pool.capacity - pool.taken):
            yield f"pool {pool.key}: {pool.free:,} free, {pool.taken:,} of {pool.capacity:,} taken"


def _taken_seats(history: History) -> Counter[str]:
    taken: Counter[str] = Counter()
    for row in history.ledger or ():
        if row.status not in _SEATED:
            continue
        for ticket in row.items:
            if ticket.active:
                taken.update(history.rules.ticket_types.get(ticket.ticket_type, ()))
    return taken


def answers_differ(history: History) -> Iterator[str]:
    """Check that a repeated request gets the same answer."""
    for command in history.commands.values():
        decided = [attempt for attempt in command.attempts if attempt.answer is not None]
        for other in decided[1:]:
            if other.answer != decided[0].answer:
                answers = f"{_describe_answer(decided[0])} and {_describe_answer(other)}"
                yield f"{_describe_sender(other)}: the same request twice was answered {answers}"


def keys_reused(history: History) -> Iterator[str]:
    """Check that an idempotency key accepts a repetition of its request, and rejects any other."""
    for attempt in history.attempts:
        if attempt.kind is Kind.OTHER_BODY and attempt.outcome in (Outcome.ACCEPTED, Outcome.REFUSED):
            yield (
                f"{_describe_sender(attempt)}: a used key with another body was "
                f"{attempt.outcome}, not refused"
            )
        elif attempt.kind is not Kind.OTHER_BODY and attempt.outcome is Outcome.KEY_REUSED:
            yield f"{_describe_sender(attempt)}: the same key and body was refused as another body"


def duplicate_registrations(history: History) -> Iterator[str]:
    """Check that nobody has more registrations than requested, or more active ones than allowed."""
    if history.ledger is None:
        return
    requested: Counter[str] = Counter()
    emails: set[str] = set()
    for command in history.commands.values():
        email = _canonical_address(command.first.email)
        decided = command.decided_attempt
        emails.add(email)
        was_refused = decided is not None and decided.outcome is Outcome.REFUSED
        if command.first.kind in _REGISTRATION_KINDS and not was_refused:
            requested[email] += 1
    rows: dict[str, list[ExportedRegistration]] = defaultdict(list)
    for row in history.ledger:
        if row.status != "refused":
            rows[_canonical_address(row.email)].append(row)
    for email in sorted(emails):
        person_rows = rows.get(email, [])
        if sum(row.id not in history.replacements for row in person_rows) > requested[email]:
            registration_ids = ", ".join(row.id for row in person_rows)
            yield (
                f"{email}: {len(person_rows)} registrations in the export, "
                f"{requested[email]} asked for: {registration_ids}"
            )
        active = [row for row in person_rows if row.status in _ACTIVE]
        if history.rules.one_per_email and len(active) > 1:
            yield f"{email}: {len(active)} active registrations where one is allowed"


def _canonical_address(email: str) -> str:
    return canonical_email(email) or email


def duplicate_ticket_numbers(history: History) -> Iterator[str]:
    """Check that each ticket number belongs to one registration."""
    owner: dict[int, str] = {}
    claims = [(row.id, row.items) for row in history.ledger or ()]
    for command in history.commands.values():
        decided = command.decided_attempt
        if decided is not None and decided.answer is not None and command.first.kind in _REGISTRATION_KINDS:
            claims.append((decided.answer.registration, decided.answer.items))
    for registration, tickets in claims:
        for ticket in tickets:
            other = owner.setdefault(ticket.number, registration)
            if other != registration:
                yield f"seat {ticket.number} belongs to {other} and to {registration}"


def lost_registrations(history: History) -> Iterator[str]:
    """Check that every accepted registration is in the ledger, and matches its answer."""
    if history.ledger is None:
        return
    rows = {row.id: row for row in history.ledger}
    cancels: dict[str, list[Attempt]] = defaultdict(list)
    for request in history.attempts:
        if request.kind is Kind.CANCEL:
            cancels[request.target].append(request)
    for command in history.commands.values():
        attempt = command.decided_attempt
        if attempt is None or attempt.answer is None or attempt.answer.refusal:
            continue
        answer = attempt.answer
        row = rows.get(answer.registration)
        if row is None:
            yield (
                f"{_describe_sender(attempt)}: answered {_describe_answer(attempt)}, but the "
                f"export has no {answer.registration}"
            )
        elif attempt.kind is not Kind.CANCEL:
            yield from _compare_with_export(
                attempt, row, cancels.get(row.id, []), is_rebooked=row.id in history.rebooked
            )


def _compare_with_export(
    attempt: Attempt, row: ExportedRegistration, cancels: Sequence[Attempt], *, is_rebooked: bool
) -> Iterator[str]:
    answer = attempt.answer
    assert answer is not None
    if _canonical_address(row.email) != _canonical_address(attempt.email) or row.name != attempt.name:
        yield f"{row.id}: registered by {_describe_sender(attempt)}, exported as {row.name} <{row.email}>"
    if row.arrival != answer.arrival:
        yield f"{row.id}: answered with arrival {answer.arrival}, exported with {row.arrival}"
    if sorted(ticket.ticket_type for ticket in row.items) != sorted(attempt.ticket_types):
        yield f"{row.id}: asked for {', '.join(attempt.ticket_types)}, exported with other categories"
    if answer.items and {ticket.number for ticket in row.items} != {ticket.number for ticket in answer.items}:
        yield f"{row.id}: answered with other seats than it was exported with"
    possible = set(_POSSIBLE_LATER_STATUSES.get(answer.status, {answer.status}))
    if any(cancel.answer is not None and not cancel.answer.refusal for cancel in cancels):
        possible = {"cancelled"}
    elif is_rebooked or any(cancel.answer is None for cancel in cancels):
        possible.add("cancelled")  # the outcome is unknown
    if row.status not in possible:
        outcomes = ", ".join(cancel.outcome for cancel in cancels)
        description = f"{answer.status}, then asked to cancel ({outcomes})" if cancels else answer.status
        yield f"{row.id}: answered {description}; exported as {row.status}"


def conflicting_arrivals(history: History) -> Iterator[str]:
    """Check that an arrival number belongs to one command, and an event to one partition."""
    owner: dict[int, str] = {}
    partitions: set[int] = set()
    for key, command in history.commands.items():
        answer = command.answer
        if answer is None:
            continue
        partitions.add(answer.partition)
        if owner.setdefault(answer.offset, key) != key:
            yield (
                f"offset {answer.offset} was given to two commands, one of {_describe_sender(command.first)}"
            )
        if answer.arrival and command.first.kind is not Kind.CANCEL:
            offset = answer.arrival.rpartition(".")[2]
            if offset != str(answer.offset):
                yield f"{answer.registration}: arrival {answer.arrival}, decided at offset {answer.offset}"
    if len(partitions) > 1:
        yield f"one event was decided on {len(partitions)} partitions"


def real_time_order_violations(history: History) -> Iterator[str]:
    """Check that a command answered before another was sent has the lower arrival number."""
    arrivals: list[Arrival] = []
    for command in history.commands.values():
        answer = command.answer
        received_ns = [
            attempt.received_ns
            for attempt in command.attempts
            if attempt.received_ns is not None and attempt.answer
        ]
        if answer is not None and received_ns:
            arrivals.append(
                Arrival(
                    answer.offset, _describe_sender(command.first), command.first.sent_ns, min(received_ns)
                )
            )
    return out_of_order(arrivals)


def unfair_results(history: History) -> Iterator[str]:
    """Check that no order fares better than an earlier one for the same tickets, unless seats were freed."""
    cancels = [cancel for cancel in history.attempts if cancel.kind is Kind.CANCEL]
    # An event is `exclusive` if only this run changed it.
    may_have_unobserved_cancellations = not history.rules.exclusive or any(
        cancel.answer is None for cancel in cancels
    )
    decided = [command.decided_attempt for command in history.commands.values()]
    by_offset = [
        (attempt.answer.offset, attempt) for attempt in decided if attempt is not None and attempt.answer
    ]
    by_offset.sort(key=lambda pair: pair[0])
    # By requested ticket types: the worst result since the last cancellation, and the order that got it.
    worst_results: dict[tuple[str, ...], tuple[int, Attempt]] = {}
    final_status = {row.id: row.status for row in history.ledger or ()}
    # By requested ticket types: the earliest order that is still waitlisted at the end of the run.
    first_waitlisted: dict[tuple[str, ...], Attempt] = {}
    for offset, attempt in by_offset:
        answer = attempt.answer
        ticket_types = tuple(sorted(attempt.ticket_types))
        assert answer is not None
        if attempt.kind is Kind.CANCEL:
            worst_results.clear()
            continue
        if answer.refusal and answer.refusal not in _SOLD_OUT_REFUSALS:
            continue
        if answer.refusal:
            rank = _RANK_REFUSED
        elif answer.status in _SEATED:
            rank = _RANK_SEATED
        else:
            rank = _RANK_WAITLISTED
        worst_rank, worst_attempt = worst_results.get(ticket_types, (_RANK_SEATED, attempt))
        if rank < worst_rank and not may_have_unobserved_cancellations:
            yield (
                f"{_describe_answer(attempt)}, although {_describe_sender(worst_attempt)} with the "
                f"same need was {_describe_answer(worst_attempt)}"
            )
        if rank > worst_rank:
            worst_results[ticket_types] = (rank, attempt)
        status = final_status.get(answer.registration, "")
        if ticket_types in first_waitlisted and (rank == _RANK_SEATED or status in _SEATED):
            earlier = first_waitlisted[ticket_types].answer
            assert earlier is not None
            yield f"offset {offset} has a seat, while offset {earlier.offset} with the same need waits"
        elif status == "waitlisted":
            first_waitlisted.setdefault(ticket_types, attempt)


def model_mismatches(history: History) -> Iterator[str]:
    """Check that every decision follows from the order of arrival, if all commands are known."""
    return differences_from_model(history) if is_complete(history) else iter(())


def unanswered(history: History) -> Iterator[str]:
    """Check that every request gets a final answer, possibly after retries."""
    counts = Counter(
        f"{attempt.outcome}{': ' + attempt.detail if attempt.detail else ''}"
        for attempt in history.attempts
        if attempt.outcome not in ANSWERED and not attempt.retried
    )
    for description, count in counts.most_common():
        yield from (description for _ in range(count))


CHECKS: Final[dict[str, tuple[Callable[[History], Iterator[str]], ...]]] = {
    "oversold": (oversold_in_ledger, oversold_in_answers, wrong_pool_counts),
    "doubled": (answers_differ, keys_reused, duplicate_registrations, duplicate_ticket_numbers),
    "lost": (lost_registrations,),
    "out of order": (conflicting_arrivals, real_time_order_violations, unfair_results, model_mismatches),
    "unanswered": (unanswered,),
}


def check(history: History) -> tuple[Finding, ...]:
    """Run all checks; return a finding for each, also without violations."""
    return tuple(
        Finding.of(name, *(invariant(history) for invariant in invariants))
        for name, invariants in CHECKS.items()
    )


def _describe_sender(attempt: Attempt) -> str:
    repeat = f", {attempt.kind}" if attempt.kind in REPEATS else ""
    return f"{attempt.email} (person {attempt.person}{repeat})"


def _describe_answer(attempt: Attempt) -> str:
    answer = attempt.answer
    assert answer is not None
    return f"{answer.label} at offset {answer.offset}"
