"""Counts an event's sales and answers for reports, one changed registration at a time."""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import datetime
from functools import lru_cache
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.registration import (
    SEATED,
    AddOnStatus,
    PaymentState,
    Registration,
    RegistrationStatus,
    Seat,
)
from veltrix.encoding.encryption import Answer
from veltrix.ports.people_search import Answered, Counts, ReportQuery, Sales, Standing
from veltrix.schemas.personal_data import RegistrationData

_QUARTER_S: Final = 900
"""Days begin at full quarters of an hour in all time zones."""
_ANYTHING: Final = ""
"""In the place of a question or an answer, which are never empty: everybody, or whoever answered it."""
_HAS, _WAITS, _RETURNED = 0, 2, 3
"""Where a ticket is: the place of its number in `Sales`, and in `Standing`."""
_UNPAID: Final = 1
_AMOUNT: Final = 4
_EVERYBODY: Final = (_ANYTHING, _ANYTHING)

Value = str | int | float
Pair = tuple[str, Value]
"""A question and an answer."""
Given = tuple[tuple[Pair, ...], ...]
"""The answers for the registration, then those for each of its tickets."""


class _Alike(NamedTuple):
    """Whose answers are counted together: those for a registration, or for a ticket, with places of these
    categories. There are few such groups, so that to count a person takes little time."""

    ticket: bool
    places: tuple[tuple[str, int], ...]
    unpaid: bool

    def place(self, category: str) -> int | None:
        """Where those are that have this category, or any."""
        found = [place for key, place in self.places if category in (_ANYTHING, key)]
        return min(found) if found else None


class ReportTotals:
    """The counts of one event. A changed registration is taken off as it was and added as it is."""

    def __init__(self) -> None:
        self._sales: dict[tuple[int, str, bool], list[int]] = {}
        self._answers: defaultdict[_Alike, dict[Pair, int]] = defaultdict(dict)

    def add(self, registration: Registration, given: Given, times: int = 1) -> None:
        """Count a registration with its answers; -1 takes it off."""
        unpaid = (
            registration.status is RegistrationStatus.HELD or registration.payment_state() is PaymentState.DUE
        )
        quarter = registration.decided_ms // 1000 // _QUARTER_S
        tickets: dict[int, list[tuple[str, int]]] = {}
        for seat in registration.seats:
            place = _place(registration, seat)
            if place is None:
                continue
            is_ticket = seat.addon is UNSET
            row = self._sales.setdefault((quarter, seat.category, is_ticket), [0] * 5)
            row[place] += times
            if place == _HAS:
                row[_UNPAID] += times * unpaid
                row[_AMOUNT] += times * seat.price_minor
            if place != _RETURNED:
                ticket = seat.number if seat.addon is UNSET else seat.addon.ticket
                tickets.setdefault(ticket, []).append((seat.category, place))
        if not tickets:
            return
        every = tuple(sorted({each for places in tickets.values() for each in places}))
        self._count(_Alike(False, every, unpaid), given[0] if given else (), times)
        for number, places in enumerate(tickets.values(), start=1):
            answers = given[number] if number < len(given) else ()
            self._count(_Alike(True, tuple(places), unpaid), answers, times)

    def _count(self, group: _Alike, answers: tuple[Pair, ...], times: int) -> None:
        counts = self._answers[group]
        for pair in (_EVERYBODY, *answers):
            number = counts.get(pair, 0) + times
            if number:
                counts[pair] = number
            else:
                del counts[pair]  # it may be personal

    def counts(self, query: ReportQuery) -> Counts:
        """The present counts."""
        zone, sales, days = ZoneInfo(query.time_zone), dict[str, Sales](), dict[str, Sales]()
        for (quarter, category, is_ticket), row in sorted(self._sales.items()):
            if not any(row):
                continue
            _add(sales.setdefault(category, Sales()), row)
            if query.category in (_ANYTHING, category):
                day = datetime.fromtimestamp(quarter * _QUARTER_S, zone).date().isoformat()
                counted = row if is_ticket or query.category else [0, 0, 0, 0, row[_AMOUNT]]
                _add(days.setdefault(day, Sales()), counted)
        everybody = {False: Standing(), True: Standing()}
        answers: defaultdict[str, dict[Value, Standing]] = defaultdict(dict)
        for group, counts in self._answers.items():
            place = group.place(query.category)
            if place is None:
                continue
            for (question, value), number in counts.items():
                standing = (
                    answers[question].setdefault(value, Standing()) if question else everybody[group.ticket]
                )
                if place == _WAITS:
                    standing.waiting += number
                else:
                    standing.places += number
                    standing.unpaid += number * group.unpaid
        found = {question: _answered(values) for question, values in answers.items()}
        return Counts(sales, days, everybody[False], everybody[True], found)


def given_in(registration: Registration, data: RegistrationData) -> Given:
    """The answers for a registration and its tickets, as far as they were not erased."""
    person = data.person
    made = [() if person is None else tuple(_pairs(person.answers.items()))]
    for index, seat in enumerate(registration.seats):
        if not seat.active or seat.addon is not UNSET:
            continue
        answers: dict[str, Answer] | None = None
        if seat.number in data.seats:
            holder = data.seats[seat.number]
            answers = None if holder is None else holder.answers
        elif person is not None and index < len(person.seat_answers):
            answers = person.seat_answers[index]
        made.append(tuple(_pairs((answers or {}).items())))
    return tuple(made)


def _pairs(answers: Iterable[tuple[str, Answer]]) -> Iterator[Pair]:
    """Each question with anything, and with its answers. Equal texts share their memory."""
    for question, answer in answers:
        values = [_value(each) for each in (answer if isinstance(answer, list) else [answer])]
        if any(value != _ANYTHING for value in values):
            yield _answered_at_all(question)
            yield from ((sys.intern(question), value) for value in values if value != _ANYTHING)


@lru_cache(maxsize=1024)
def _answered_at_all(question: str) -> Pair:
    return sys.intern(question), _ANYTHING


def _value(answer: str | bool | float) -> Value:
    if isinstance(answer, bool):
        return "true" if answer else "false"
    return sys.intern(answer.strip()[: limits.ANSWER_LISTED_MAX_CHARS]) if isinstance(answer, str) else answer


def _answered(values: dict[Value, Standing]) -> Answered:
    """The most frequent answers to a question."""
    anybody = values.pop(_ANYTHING)
    found = sorted(values.items(), key=lambda each: (-each[1].places, -each[1].waiting, str(each[0])))
    return Answered(
        anybody,
        len(found),
        found[: limits.ANSWERS_LISTED_MAX],
        sum(value * standing.places for value, standing in found if not isinstance(value, str)),
    )


def _place(registration: Registration, seat: Seat) -> int | None:
    """Where a ticket or add-on is; None if it never was anywhere, or belongs to another registration now."""
    status = registration.status
    if status in SEATED and seat.active:
        return _HAS if seat.has_place else _WAITS
    if status is RegistrationStatus.WAITLISTED:
        return _WAITS if seat.active else None
    if status not in SEATED and status is not RegistrationStatus.CANCELLED:
        return None
    gone = seat.passed_on is True or (seat.addon is not UNSET and seat.addon.status is not AddOnStatus.GIVEN)
    return None if gone else _RETURNED


def _add(total: Sales, row: list[int]) -> None:
    total.places += row[_HAS]
    total.unpaid += row[_UNPAID]
    total.waiting += row[_WAITS]
    total.returned += row[_RETURNED]
    total.amount_minor += row[_AMOUNT]
