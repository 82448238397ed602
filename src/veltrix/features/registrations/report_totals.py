"""Running totals of an event's sales and form answers, which the search index keeps for reports.

Sales are counted per quarter of an hour, so that they can be summed by day in any time zone.

Answers are counted per group of similar tickets, so that a report can filter by ticket type. If Ada has a
paid regular ticket and chose a vegan meal, the group "regular, seated, paid" counts three pairs:

- `("diet", "vegan")`: she gave this answer.
- `("diet", _ANY)`: she answered the question.
- `_EVERYBODY`: she is in the group.

A report sums the groups into a `Standing` per answer: how many are seated (`places`), unpaid and waiting.
"""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import datetime
from functools import lru_cache
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from msgspec import UNSET

from veltrix.domain.accounts.account import Pot, Rates
from veltrix.domain.events.event import Event
from veltrix.domain.events.programme import row_key_of
from veltrix.domain.figures import figures_by_item
from veltrix.domain.money.vat import charged_rates
from veltrix.domain.orders.registration import (
    SEATED,
    AddOnStatus,
    PaymentMethod,
    PaymentState,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.formats.encoding.encryption import Answer, PersonalData
from veltrix.formats.encoding.file_answers import shown_answers
from veltrix.formats.formatting.number_parsing import answer_number
from veltrix.ports.people_search import Answered, Counts, ReportQuery, Sales, Standing

_QUARTER_HOUR_S: Final = 900
"""Days begin at full quarters of an hour in all time zones."""
_ANSWERS_LISTED_MAX: Final = 500  # a report lists only this many of a question's most frequent answers
_ANSWER_LISTED_MAX_CHARS: Final = 300
_ANY: Final = ""
"""A wildcard; real keys and answers are never empty. As a question it counts everybody, as an answer
everybody who answered the question, and as a ticket type all types."""
_SEATED, _WAITING, _CANCELLED = range(3)
"""The states of a ticket, the best first."""
_EVERYBODY: Final = (_ANY, _ANY)
_NO_SALES: Final = Sales()

AnswerValue = str | int | float
AnswerPair = tuple[str, AnswerValue]
"""A question and an answer."""
ReportAnswers = tuple[tuple[AnswerPair, ...], ...]
"""The answers for the registration, then those for each of its tickets."""


class _AnswerGroup(NamedTuple):
    """The key under which the answers of similar registrations or tickets are counted together.

    There are few distinct groups, so summing them is fast.
    """

    per_ticket: bool
    """Whether the group counts tickets rather than registrations."""
    ticket_states: tuple[tuple[str, int], ...]
    """The (ticket type, state) pairs of the tickets and add-ons."""
    unpaid: bool

    def best_state(self, ticket_types: list[str]) -> int | None:
        """Return the best state (seated before waiting) of the group's tickets of these types, or None if it
        has none.
        """
        states = [state for key, state in self.ticket_states if _ANY in ticket_types or key in ticket_types]
        return min(states) if states else None


class ReportTotals:
    """The counts of one event. To update a registration, subtract its old state and add its new one."""

    def __init__(self) -> None:
        # The keys are (quarter hour, ticket type, an add-on's slot row, is admission, VAT rates).
        self._sales = defaultdict[tuple[int, str, str, bool, Rates], Sales](Sales)
        self._answers: defaultdict[_AnswerGroup, dict[AnswerPair, int]] = defaultdict(dict)

    def add(
        self, event: Event, registration: Registration, report_answers: ReportAnswers, times: int = 1
    ) -> None:
        """Count a registration with its answers; `times=-1` subtracts it.

        The figures depend on whether the event is cancelled, so a cancellation needs new totals.
        """
        unpaid = (
            registration.status is RegistrationStatus.HELD or registration.payment_state() is PaymentState.DUE
        )
        quarter = registration.sold_ms // 1000 // _QUARTER_HOUR_S
        states_by_ticket: dict[int, list[tuple[str, int]]] = {}
        figures = figures_by_item(event, registration)
        for item in registration.places(with_ended=True) + registration.donations(with_ended=True):
            state = _ticket_state(registration, item)
            if state is None and item.number not in figures:
                continue
            slot_row = row_key_of(item.slot) if item.slot and item.addon else ""
            sales = self._sales[
                quarter, item.ticket_type, slot_row, item.admits, charged_rates(registration, item)
            ]
            if item.number in figures:
                sales.figures += figures[item.number] * times
            if state == _SEATED:
                sales.places += times
                sales.unpaid += times * unpaid
                sales.amount_minor += times * (item.price_minor - _test_money_minor(registration, item))
            elif state == _WAITING:
                sales.waiting += times
            elif state == _CANCELLED:
                # `returned` counts every member of a group ticket, and `cancelled` only its first member.
                sales.returned += times
                sales.cancelled += times * (not item.part_of)
            if state is not None and state != _CANCELLED and not item.donation:
                ticket_number = item.number if item.addon is UNSET else item.addon.ticket
                states_by_ticket.setdefault(ticket_number, []).append((item.ticket_type, state))
        if not states_by_ticket:
            return
        all_states = tuple(
            sorted({item_state for item_states in states_by_ticket.values() for item_state in item_states})
        )
        self._count(
            _AnswerGroup(per_ticket=False, ticket_states=all_states, unpaid=unpaid),
            report_answers[0] if report_answers else (),
            times,
        )
        for position, item_states in enumerate(states_by_ticket.values(), start=1):
            answers = report_answers[position] if position < len(report_answers) else ()
            self._count(
                _AnswerGroup(per_ticket=True, ticket_states=tuple(item_states), unpaid=unpaid), answers, times
            )

    def _count(self, group: _AnswerGroup, answers: tuple[AnswerPair, ...], times: int) -> None:
        counts = self._answers[group]
        for pair in (_EVERYBODY, *answers):
            count = counts.get(pair, 0) + times
            if count:
                counts[pair] = count
            else:
                del counts[pair]  # the answer may be personal data

    def counts(self, query: ReportQuery) -> Counts:
        zone = ZoneInfo(query.time_zone)
        ticket_types = query.ticket_type.split(",")
        sales_by_type = dict[str, Sales]()
        sales_by_day = dict[str, Sales]()
        sales_by_row = dict[str, dict[str, Sales]]()
        for (quarter, ticket_type, slot_row, is_admission, rates), sales in sorted(self._sales.items()):
            if sales == _NO_SALES:
                continue
            sales_by_type.setdefault(ticket_type, Sales()).add(sales, rates)
            sales_by_row.setdefault(ticket_type, {}).setdefault(slot_row, Sales()).add(sales, rates)
            if _ANY in ticket_types or ticket_type in ticket_types:
                day = datetime.fromtimestamp(quarter * _QUARTER_HOUR_S, zone).date().isoformat()
                counted = sales
                # In the totals of all types, add-ons contribute their amount but do not count as tickets.
                if not is_admission and not query.ticket_type:
                    counted = Sales(amount_minor=sales.amount_minor, figures=sales.figures)
                sales_by_day.setdefault(day, Sales()).add(counted, rates)
        totals = {False: Standing(), True: Standing()}  # keyed by `per_ticket`
        answers: defaultdict[str, dict[AnswerValue, Standing]] = defaultdict(dict)
        for group, counts in self._answers.items():
            state = group.best_state(ticket_types)
            if state is None:
                continue
            for (question, value), count in counts.items():
                head_count = (
                    answers[question].setdefault(value, Standing()) if question else totals[group.per_ticket]
                )
                if state == _WAITING:
                    head_count.waiting += count
                else:
                    head_count.places += count
                    head_count.unpaid += count * group.unpaid
        top_answers = {question: _top_answers(values) for question, values in answers.items()}
        return Counts(
            sales_by_type, sales_by_day, totals[False], totals[True], top_answers, row_sales=sales_by_row
        )


def report_answers_of(registration: Registration, data: PersonalData) -> ReportAnswers:
    """Return the answers for a registration and for each of its active tickets, except erased ones."""
    person = data.person
    answer_sets = [() if person is None else tuple(_answer_pairs(shown_answers(person.answers).items()))]
    for index, ticket in registration.indexed(registration.tickets()):
        answers: dict[str, Answer] | None = None
        if ticket.number in data.tickets:  # the attendee's data is stored apart from the contact's
            holder = data.tickets[ticket.number]
            answers = None if holder is None else holder.answers
        elif person is not None and index < len(person.ticket_answers):
            answers = person.ticket_answers[index]
        answer_sets.append(tuple(_answer_pairs(shown_answers(answers).items())))
    return tuple(answer_sets)


def _answer_pairs(answers: Iterable[tuple[str, Answer]]) -> Iterator[AnswerPair]:
    """For each answered question, a wildcard pair and one pair per value. Strings are interned to save
    memory."""
    for question, answer in answers:
        values = [_normalize_answer(item) for item in (answer if isinstance(answer, list) else [answer])]
        if any(value != _ANY for value in values):
            yield _any_answer_pair(question)
            yield from ((sys.intern(question), value) for value in values if value != _ANY)


@lru_cache(maxsize=1024)
def _any_answer_pair(question: str) -> AnswerPair:
    return sys.intern(question), _ANY


def _normalize_answer(answer: str | bool | float) -> AnswerValue:
    if isinstance(answer, bool):
        return "true" if answer else "false"
    return sys.intern(answer.strip()[:_ANSWER_LISTED_MAX_CHARS]) if isinstance(answer, str) else answer


def _top_answers(values: dict[AnswerValue, Standing]) -> Answered:
    """Return the most frequent answers to a question."""
    respondents = values.pop(_ANY)
    ranked = sorted(values.items(), key=lambda item: (-item[1].places, -item[1].waiting, str(item[0])))
    return Answered(
        respondents,
        len(ranked),
        ranked[:_ANSWERS_LISTED_MAX],
        sum(_number(value) * standing.places for value, standing in ranked),
    )


def _number(answer: AnswerValue) -> float:
    """Convert an answer to a number, which pages and imports store as text. Other text counts as zero."""
    if not isinstance(answer, str):
        return answer
    number = answer_number(answer) or 0
    return int(number) if number == int(number) else float(number)


def _ticket_state(registration: Registration, ticket: Ticket) -> int | None:
    """Return the state of a ticket or add-on; None if it does not count, because it expired, was refused,
    left the waitlist, or was transferred, rebooked or replaced."""
    status = registration.status
    if status in SEATED and ticket.is_left_donation:
        return _SEATED
    if status in SEATED and ticket.active:
        # An add-on can be on a waitlist although its registration has seats.
        return _SEATED if ticket.has_place else _WAITING
    if status is RegistrationStatus.WAITLISTED:
        return _WAITING if ticket.active else None
    if status not in SEATED and status is not RegistrationStatus.CANCELLED:
        return None
    if _was_replaced(registration, ticket):
        return None
    # Neither a transferred ticket nor an add-on that was never granted is a cancelled sale.
    is_excluded = ticket.passed_on is True or (
        ticket.addon is not UNSET and ticket.addon.status is not AddOnStatus.GIVEN
    )
    return None if is_excluded else _CANCELLED


def _was_replaced(registration: Registration, ticket: Ticket) -> bool:
    """Whether an order ended without anybody giving this ticket back.

    The order has moved to another date, or its buyer has left the payment page, perhaps to order again. An
    order does not record who ended it, so every unpaid online order that the checkout could replace counts.
    """
    account, payment = registration.account, registration.payment
    if not ticket.active:
        return False
    if account and account.rebooked:
        return True
    if payment is UNSET or payment.method is not PaymentMethod.ONLINE or ticket.arranged:
        return False
    # The checkout replaces neither a booking of several dates nor an order that was approved or transferred.
    if registration.booking or registration.approved or registration.former_holders:
        return False
    if ticket.checked_in_ms is not None:
        return False
    was_paid = bool(account.payments if account else payment.paid_minor or payment.returned)
    return registration.has_price() and not was_paid


def _test_money_minor(registration: Registration, ticket: Ticket) -> int:
    """Return the part of a ticket's price that was paid without real money."""
    account = registration.account
    if account is UNSET or not account.test_payments:
        return 0
    return sum(
        part.amount_minor
        for part in account.funds
        if part.payment in account.test_payments
        and part.ticket_number == ticket.number
        and part.pot is Pot.PRICE
    )
