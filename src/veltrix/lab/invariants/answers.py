"""Checks of the answers that clients got: small functions over a `History` that yield a sentence for each
violation.

They use no clock and no network. A request without an answer may or may not have had an effect, so nothing is
concluded from it.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Final, NamedTuple

from veltrix.formatting.email_addresses import canonical_email
from veltrix.lab.invariants.history import ANSWERED, REPEATS, Attempt, History, Kind, Outcome, Row
from veltrix.lab.invariants.model import differences_from_model, is_complete


class Arrival(NamedTuple):
    """A command's position in the log of one partition, its client, and when it was sent and answered."""

    offset: int
    who: str
    sent_ns: int
    known_ns: int


def out_of_order(arrivals: Iterable[Arrival]) -> Iterator[str]:
    """Find commands that stand behind one that was sent only after they were answered."""
    first: Arrival | None = None
    for arrival in sorted(arrivals, reverse=True):
        if first is not None and first.known_ns < arrival.sent_ns:
            lead_ms = (arrival.sent_ns - first.known_ns) / 1e6
            yield (
                f"{first.who} had the answer {lead_ms:.3f} ms before {arrival.who} asked, "
                f"but arrival {first.offset} is behind {arrival.offset}"
            )
        if first is None or arrival.known_ns < first.known_ns:
            first = arrival


_SEATED: Final = frozenset({"confirmed", "held"})
_ACTIVE: Final = _SEATED | {"waitlisted"}
_NO_ROOM: Final = frozenset({"full", "waitlist_full"})
_REGISTERS: Final = frozenset({Kind.REGISTER, Kind.DUPLICATE, Kind.RETRY, Kind.AGAIN})
_BECOMES: Final = {
    "confirmed": {"confirmed"},
    "held": {"held", "confirmed", "expired"},
    "waitlisted": {"waitlisted", "held", "confirmed", "expired"},
}
EXAMPLES_MAX: Final = 3


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of one check: the number of violations, and the first few in words."""

    check: str
    breaches: int
    examples: tuple[str, ...]

    @classmethod
    def of(cls, check: str, *texts: Iterable[str]) -> Finding:
        """Make a finding from these sentences, with the first different ones as examples."""
        breaches, examples = 0, []
        for promise in texts:
            counted = Counter(promise)
            breaches += counted.total()
            for text, count in islice(counted.items(), EXAMPLES_MAX):
                examples.append(f"{text} (x{count:,})" if count > 1 else text)
        return cls(check, breaches, tuple(examples))


def oversold_in_ledger(history: History) -> Iterator[str]:
    """No pool has more seats taken than its capacity."""
    if history.ledger is None:
        return
    taken = _taken(history)
    for pool, capacity in history.rules.capacities.items():
        if taken[pool] > capacity:
            yield f"pool {pool}: {taken[pool]:,} seats are taken in the export, {capacity:,} exist"


def oversold_in_answers(history: History) -> Iterator[str]:
    """The answers alone never confirm more seats than there are. Registrations that may have been given back
    are left out."""
    rules = history.rules
    given: Counter[str] = Counter()
    given_back = {each.target for each in history.attempts if each.kind is Kind.CANCEL} | history.changed
    for asked in history.commands.values():
        answer = asked.decided.answer if asked.decided is not None else None
        if answer is not None and answer.status == "confirmed" and answer.registration not in given_back:
            for ticket in answer.seats:
                given.update(rules.categories.get(ticket.category, ()) if ticket.active else ())
    for pool, capacity in rules.capacities.items():
        if given[pool] > capacity:
            yield f"pool {pool}: {given[pool]:,} seats were confirmed in answers, {capacity:,} exist"


def pools_untrue(history: History) -> Iterator[str]:
    """A pool's numbers match its registrations."""
    if history.ledger is None or history.pools is None:
        return
    taken = _taken(history)
    for pool in history.pools:
        if pool.taken != taken[pool.key]:
            yield f"pool {pool.key}: it says {pool.taken:,} taken, the export says {taken[pool.key]:,}"
        if pool.free != max(0, pool.capacity - pool.taken):
            yield f"pool {pool.key}: {pool.free:,} free, {pool.taken:,} of {pool.capacity:,} taken"


def _taken(history: History) -> Counter[str]:
    taken: Counter[str] = Counter()
    for row in history.ledger or ():
        for ticket in row.seats if row.status in _SEATED else ():
            taken.update(history.rules.categories.get(ticket.category, ()) if ticket.active else ())
    return taken


def answers_differ(history: History) -> Iterator[str]:
    """A repeated request gets the same answer."""
    for asked in history.commands.values():
        decided = [each for each in asked.attempts if each.answer is not None]
        for other in decided[1:]:
            if other.answer != decided[0].answer:
                said = f"{_said(decided[0])} and {_said(other)}"
                yield f"{_who(other)}: the same request twice was answered {said}"


def keys_reused(history: History) -> Iterator[str]:
    """A key accepts the same request again, and no other."""
    for attempt in history.attempts:
        if attempt.kind is Kind.OTHER_BODY and attempt.outcome in (Outcome.ACCEPTED, Outcome.REFUSED):
            yield f"{_who(attempt)}: a used key with another body was {attempt.outcome}, not refused"
        elif attempt.kind is not Kind.OTHER_BODY and attempt.outcome is Outcome.KEY_REUSED:
            yield f"{_who(attempt)}: the same key and body was refused as another body"


def people_doubled(history: History) -> Iterator[str]:
    """Nobody has more registrations than they asked for, or more active ones than the event allows."""
    if history.ledger is None:
        return
    may_have: Counter[str] = Counter()
    ours: set[str] = set()
    for asked in history.commands.values():
        email, decided = _person(asked.first.email), asked.decided
        ours.add(email)
        if asked.first.kind in _REGISTERS and not (decided and decided.outcome is Outcome.REFUSED):
            may_have[email] += 1
    rows: dict[str, list[Row]] = defaultdict(list)
    for row in history.ledger:
        if row.status != "refused":
            rows[_person(row.email)].append(row)
    for email in sorted(ours):
        found = rows.get(email, [])
        if sum(row.id not in history.replacements for row in found) > may_have[email]:
            names = ", ".join(row.id for row in found)
            yield f"{email}: {len(found)} registrations in the export, {may_have[email]} asked for: {names}"
        active = [row for row in found if row.status in _ACTIVE]
        if history.rules.one_per_email and len(active) > 1:
            yield f"{email}: {len(active)} active registrations where one is allowed"


def _person(email: str) -> str:
    return canonical_email(email) or email


def seats_doubled(history: History) -> Iterator[str]:
    """A seat number belongs to one registration."""
    owner: dict[int, str] = {}
    claims = [(row.id, row.seats) for row in history.ledger or ()]
    for asked in history.commands.values():
        decided = asked.decided
        if decided is not None and decided.answer is not None and asked.first.kind in _REGISTERS:
            claims.append((decided.answer.registration, decided.answer.seats))
    for registration, tickets in claims:
        for ticket in tickets:
            other = owner.setdefault(ticket.number, registration)
            if other != registration:
                yield f"seat {ticket.number} belongs to {other} and to {registration}"


def lost(history: History) -> Iterator[str]:
    """What was answered is in the ledger, as it was answered."""
    if history.ledger is None:
        return
    rows = {row.id: row for row in history.ledger}
    cancels: dict[str, list[Attempt]] = defaultdict(list)
    for each in history.attempts:
        if each.kind is Kind.CANCEL:
            cancels[each.target].append(each)
    for asked in history.commands.values():
        attempt = asked.decided
        if attempt is None or attempt.answer is None or attempt.answer.refusal:
            continue
        answer = attempt.answer
        row = rows.get(answer.registration)
        if row is None:
            yield f"{_who(attempt)}: answered {_said(attempt)}, but the export has no {answer.registration}"
        elif attempt.kind is not Kind.CANCEL:
            yield from _differs(attempt, row, cancels.get(row.id, []), is_rebooked=row.id in history.rebooked)


def _differs(attempt: Attempt, row: Row, cancels: Sequence[Attempt], *, is_rebooked: bool) -> Iterator[str]:
    answer = attempt.answer
    assert answer is not None
    if _person(row.email) != _person(attempt.email) or row.name != attempt.name:
        yield f"{row.id}: registered by {_who(attempt)}, exported as {row.name} <{row.email}>"
    if row.arrival != answer.arrival:
        yield f"{row.id}: answered with arrival {answer.arrival}, exported with {row.arrival}"
    if sorted(ticket.category for ticket in row.seats) != sorted(attempt.categories):
        yield f"{row.id}: asked for {', '.join(attempt.categories)}, exported with other categories"
    if answer.seats and {ticket.number for ticket in row.seats} != {ticket.number for ticket in answer.seats}:
        yield f"{row.id}: answered with other seats than it was exported with"
    possible = set(_BECOMES.get(answer.status, {answer.status}))
    if any(cancel.answer is not None and not cancel.answer.refusal for cancel in cancels):
        possible = {"cancelled"}
    elif is_rebooked or any(cancel.answer is None for cancel in cancels):
        possible.add("cancelled")  # nobody knows whether it happened
    if row.status not in possible:
        told = ", ".join(cancel.outcome for cancel in cancels)
        was = f"{answer.status}, then asked to cancel ({told})" if cancels else answer.status
        yield f"{row.id}: answered {was}; exported as {row.status}"


def arrivals_apart(history: History) -> Iterator[str]:
    """An arrival number belongs to one command, and an event to one partition."""
    owner: dict[int, str] = {}
    partitions: set[int] = set()
    for key, asked in history.commands.items():
        answer = asked.decided.answer if asked.decided is not None else None
        if answer is None:
            continue
        partitions.add(answer.partition)
        if owner.setdefault(answer.offset, key) != key:
            yield f"offset {answer.offset} was given to two commands, one of {_who(asked.first)}"
        if answer.arrival and asked.first.kind is not Kind.CANCEL:
            offset = answer.arrival.rpartition(".")[2]
            if offset != str(answer.offset):
                yield f"{answer.registration}: arrival {answer.arrival}, decided at offset {answer.offset}"
    if len(partitions) > 1:
        yield f"one event was decided on {len(partitions)} partitions"


def against_the_clock(history: History) -> Iterator[str]:
    """A command that was answered before another one was sent has the lower arrival number."""
    known: list[Arrival] = []
    for asked in history.commands.values():
        answer = asked.decided.answer if asked.decided is not None else None
        read = [each.received_ns for each in asked.attempts if each.received_ns is not None and each.answer]
        if answer is not None and read:
            known.append(Arrival(answer.offset, _who(asked.first), asked.first.sent_ns, min(read)))
    return out_of_order(known)


def overtaken(history: History) -> Iterator[str]:
    """Nobody gets what an earlier party with the same need was refused, unless something was freed in
    between."""
    cancels = [each for each in history.attempts if each.kind is Kind.CANCEL]
    freed_unseen = not history.rules.exclusive or any(each.answer is None for each in cancels)
    decided = [asked.decided for asked in history.commands.values()]
    known = [(each.answer.offset, each) for each in decided if each is not None and each.answer]
    known.sort(key=lambda each: each[0])
    denied: dict[tuple[str, ...], tuple[int, Attempt]] = {}
    last = {row.id: row.status for row in history.ledger or ()}
    waits: dict[tuple[str, ...], Attempt] = {}
    for offset, attempt in known:
        answer, need = attempt.answer, tuple(sorted(attempt.categories))
        assert answer is not None
        if attempt.kind is Kind.CANCEL:
            denied.clear()
            continue
        if answer.refusal and answer.refusal not in _NO_ROOM:
            continue
        rank = 2 if answer.refusal else 0 if answer.status in _SEATED else 1
        worst = denied.get(need)
        if worst is not None and rank < worst[0] and not freed_unseen:
            yield f"{_said(attempt)}, although {_who(worst[1])} with the same need was {_said(worst[1])}"
        if rank and (worst is None or rank > worst[0]):
            denied[need] = (rank, attempt)
        status = last.get(answer.registration, "")
        if need in waits and (rank == 0 or status in _SEATED):
            earlier = waits[need].answer
            assert earlier is not None
            yield f"offset {offset} has a seat, while offset {earlier.offset} with the same need waits"
        elif status == "waitlisted":
            waits.setdefault(need, attempt)


def decided_otherwise(history: History) -> Iterator[str]:
    """Every decision follows from the order of arrival. Checked only where every command is known."""
    return differences_from_model(history) if is_complete(history) else iter(())


def unanswered(history: History) -> Iterator[str]:
    """Every request gets its final answer, perhaps after retries."""
    counts = Counter(
        f"{attempt.outcome}{': ' + attempt.detail if attempt.detail else ''}"
        for attempt in history.attempts
        if attempt.outcome not in ANSWERED and not attempt.retried
    )
    for what, count in counts.most_common():
        yield from (what for _ in range(count))


CHECKS: Final[dict[str, tuple[Callable[[History], Iterator[str]], ...]]] = {
    "oversold": (oversold_in_ledger, oversold_in_answers, pools_untrue),
    "doubled": (answers_differ, keys_reused, people_doubled, seats_doubled),
    "lost": (lost,),
    "out of order": (arrivals_apart, against_the_clock, overtaken, decided_otherwise),
    "unanswered": (unanswered,),
}


def check(history: History) -> tuple[Finding, ...]:
    """Run all checks; return a finding for each, also without violations."""
    return tuple(
        Finding.of(name, *(promise(history) for promise in promises)) for name, promises in CHECKS.items()
    )


def _who(attempt: Attempt) -> str:
    repeat = f", {attempt.kind}" if attempt.kind in REPEATS else ""
    return f"{attempt.email} (person {attempt.person}{repeat})"


def _said(attempt: Attempt) -> str:
    answer = attempt.answer
    assert answer is not None
    return f"{answer.label} at offset {answer.offset}"
