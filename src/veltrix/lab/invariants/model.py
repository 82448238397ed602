"""A reference model that predicts the result of each registration in a test run from the order of arrival.

It is written from the documented rules and not from the production code, so that it can reveal bugs there. A
party is the people of one registration, and its "need" is the number of seats that it takes from each pool (a
capacity that ticket types share).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.lab.invariants.history import Attempt, EventRules, History, Kind

_SEATED: Final = "seated"
_WAITLISTED: Final = "waitlisted"


@dataclass(slots=True)
class _Party:
    """A registration with seats or a place on the waitlist."""

    registration: str
    email: str
    need: Counter[str]
    status: str


@dataclass(slots=True)
class _Model:
    """The state of the modelled event."""

    rules: EventRules
    free: Counter[str]
    parties: dict[str, _Party] = field(default_factory=dict)
    waiting: dict[str, _Party] = field(default_factory=dict)
    """The waitlisted parties by registration id, in order of arrival."""
    waiting_by_need: Counter[frozenset[tuple[str, int]]] = field(default_factory=Counter)
    """The number of waitlisted parties with each distinct need."""
    people: Counter[str] = field(default_factory=Counter)
    """The number of active registrations per e-mail address."""

    def fits(self, need: Counter[str]) -> bool:
        return all(self.free[pool] >= seats for pool, seats in need.items())

    def decide(self, email: str, need: Counter[str]) -> str:
        """Return the status or refusal that a new registration gets."""
        if self.rules.one_per_email and self.people[email]:
            return "already_registered"
        if self.fits(need) and not self.must_wait_behind(need):
            return _SEATED
        fits_capacity = all(self.rules.capacities[pool] >= seats for pool, seats in need.items())
        if self.rules.waitlist is None or not fits_capacity:
            return "full"
        return _WAITLISTED if len(self.waiting) < self.rules.waitlist else "waitlist_full"

    def must_wait_behind(self, need: Counter[str]) -> bool:
        """Return whether earlier parties have priority.

        On a strict waitlist, a party has priority if one of these pools has too few seats for that party. On
        other waitlists, any waiting party that fits has priority.
        """
        for waiting_need, party_count in self.waiting_by_need.items():
            if not party_count:
                continue
            if not self.rules.strict:
                if all(self.free[pool] >= seats for pool, seats in waiting_need):
                    return True
            elif any(pool in need and self.free[pool] < seats for pool, seats in waiting_need):
                return True
        return False

    def admit(self, party: _Party) -> None:
        self.parties[party.registration] = party
        self.people[party.email] += 1
        if party.status == _WAITLISTED:
            self.waiting[party.registration] = party
            self.waiting_by_need[frozenset(party.need.items())] += 1
        else:
            self.free.subtract(party.need)

    def leave(self, registration: str) -> None:
        party = self.parties.pop(registration, None)
        if party is None:
            return
        self.people[party.email] -= 1
        if self.waiting.pop(registration, None) is not None:
            self.waiting_by_need[frozenset(party.need.items())] -= 1
        else:
            self.free.update(party.need)

    def promote(self) -> int:
        """Offer free seats in order of arrival to those who fit. Return how many were promoted."""
        before = len(self.waiting)
        for party in list(self.waiting.values()):
            if not any(self.free[pool] > 0 for pool in self.rules.capacities):
                break
            if self.fits(party.need):
                del self.waiting[party.registration]
                self.waiting_by_need[frozenset(party.need.items())] -= 1
                self.free.subtract(party.need)
                party.status = _SEATED
        return before - len(self.waiting)


def is_complete(history: History) -> bool:
    """Return whether the model applies: every command's log position is known, and no hold can expire."""
    return (
        history.rules.exclusive
        and not history.rules.holds
        and all(
            attempt.answer is not None or attempt.retried
            for attempt in history.attempts
            if attempt.kind is not Kind.OTHER_BODY
        )
        and all(command.decided_attempt is not None for command in history.commands.values())
    )


def differences_from_model(history: History) -> Iterator[str]:
    """Report responses and exported registrations that differ from the model's prediction.

    One cancellation promotes only a limited number of parties from the waitlist. An internal command, whose
    log position no client knows, promotes the rest, so the comparison stops if that limit is exceeded.
    """
    model = _Model(history.rules, Counter(history.rules.capacities))
    differed = False
    for offset, attempt in _by_arrival(history):
        answer = attempt.answer
        assert answer is not None
        if attempt.kind is Kind.CANCEL:
            if answer.refusal:
                continue  # a refused cancellation frees no seats
            model.leave(attempt.target)
            if model.promote() > limits.PROMOTIONS_PER_DECISION:
                return
            continue
        need: Counter[str] = Counter()
        for ticket_type in attempt.ticket_types:
            need.update(history.rules.ticket_types[ticket_type])
        expected = model.decide(attempt.email, need)
        actual = answer.refusal or (_WAITLISTED if answer.status == _WAITLISTED else _SEATED)
        if actual != expected:
            differed = True
            yield f"offset {offset}, {attempt.email}: told {actual}; in order of arrival it is {expected}"
        if not answer.refusal:
            model.admit(_Party(answer.registration, attempt.email, need, actual))
    if differed:
        return  # differences in the export would only repeat the errors above
    for row in history.ledger or ():
        party = model.parties.get(row.id)
        modelled = None if party is None else party.status
        exported = {"confirmed": _SEATED, "held": _SEATED, "waitlisted": _WAITLISTED}.get(row.status)
        if modelled != exported:
            yield f"{row.id}: exported as {row.status}; in order of arrival it is {modelled or 'gone'}"


def _by_arrival(history: History) -> list[tuple[int, Attempt]]:
    """Return one attempt for each command, in the order of the log."""
    by_key: dict[str, tuple[int, Attempt]] = {}
    for attempt in history.attempts:
        if attempt.answer is not None and attempt.kind is not Kind.OTHER_BODY:
            by_key.setdefault(attempt.key, (attempt.answer.offset, attempt))
    return sorted(by_key.values(), key=lambda pair: pair[0])
