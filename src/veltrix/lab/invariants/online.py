"""Checks of online payment: nobody pays without a ticket or their money back, and nobody gets a paid ticket
without paying."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from msgspec import UNSET

from veltrix.domain.accounts.account import Account, Pot, RefundStatus
from veltrix.domain.events.event import EventSpec, EventStatus, Text
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.identifiers import received_id
from veltrix.domain.orders.registration import (
    SEATED,
    MoneySource,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Source,
)
from veltrix.domain.rules.bridge.accounts import account_of

_ANY_EVENT: Final = EventSpec("", Text("", {}), "UTC", "", "", (), ())
"""An account takes only VAT rates from its event, and these checks ignore them."""
_KEEPS_MONEY: Final = frozenset({RegistrationStatus.CONFIRMED, RegistrationStatus.CANCELLED})
"""Whoever gave their ticket back gets what the organizer decides."""
_NEARLY: Final = 0.9
"""Whoever paid so much keeps the ticket until the organizer decides."""


@dataclass(frozen=True, slots=True)
class AtProvider:
    """A payment that was made, as the provider knows it. `failed`: a refund of it failed, and waits for the
    organizer."""

    payment: str
    paid_minor: int
    refunded_minor: int
    failed: bool = False


def late_payments(facts: Iterable[NumberedFact]) -> set[tuple[str, str]]:
    """Find payments that arrived for a registration without tickets, such as one that was cancelled:
    (registration, payment). What a rebooking moves to a cancelled event was paid in time."""
    known: dict[str, dict[str, int]] = {}
    cancelled: set[str] = set()
    late = set()
    for fact in (each.fact for each in facts):
        if fact.event_after is not None and fact.event_after.status is EventStatus.CANCELLED:
            cancelled.add(fact.event)
        after = fact.registration
        if after is None or fact.kind is FactKind.REGISTRATION_REFUSED:
            continue
        money = provider_money(after)
        more = [each for each in money if money[each] > known.get(after.id, {}).get(each, 0)]
        if after.status not in SEATED or (fact.event in cancelled and not _was_rebooked(after)):
            late |= {(after.id, each) for each in more}
        known[after.id] = money
    return late


def _was_rebooked(registration: Registration) -> bool:
    """In a simulation, only rebooking jobs register in the organizer's name without an arrangement."""
    is_guest = any(ticket.arranged is not UNSET for ticket in registration.seats)
    return registration.status in SEATED and registration.source is Source.ORGANIZER and not is_guest


def provider_money(registration: Registration) -> dict[str, int]:
    """What a registration has of each online payment."""
    account = _account(registration)
    online = {paid.id: paid.reference for paid in account.payments if paid.source is MoneySource.PROVIDER}
    amounts = Counter[str]()
    for funds in account.funds:
        if funds.payment in online:
            amounts[online[funds.payment]] += funds.amount_minor
    return amounts


def _account(registration: Registration) -> Account:
    return account_of(_ANY_EVENT, registration)


def check_online(
    payments: Iterable[AtProvider],
    registrations: Iterable[Registration],
    late: Container[tuple[str, str]] = (),
    returned: Container[str] = (),
    cancelled_events: Container[str] = (),
    excused: Container[str] = (),
    *,
    confirmed_by_organizer: Container[str] = (),
) -> Iterator[str]:
    """Compare the provider's payments with all registrations, once nothing is on its way.

    `late` are those of `late_payments`, and `returned` the registrations that get everything back because
    their event was cancelled. The `excused` payments are known to differ. An organizer may confirm a hold
    that is not paid.
    """
    known = list(registrations)
    at_provider: dict[str, int] = defaultdict(int)
    failed = set()
    for each in payments:
        if each.refunded_minor > each.paid_minor:
            yield f"{each.refunded_minor} of {each.payment} went back, and {each.paid_minor} was paid"
        at_provider[each.payment] += each.paid_minor - each.refunded_minor
        if each.failed:
            failed.add(each.payment)
    owners: dict[str, list[tuple[Registration, int]]] = defaultdict(list)
    for registration in known:
        for reference, amount_minor in provider_money(registration).items():
            owners[reference].append((registration, amount_minor))
    for payment in sorted(at_provider.keys() | owners.keys()):
        if payment in excused:
            continue
        kept_minor, theirs = at_provider[payment], owners[payment]
        owned_minor = sum(amount_minor for _, amount_minor in theirs)
        if kept_minor > owned_minor:
            yield f"{kept_minor - owned_minor} of {payment} is neither for a ticket nor returned"
        elif kept_minor < owned_minor:
            yield f"{owned_minor - kept_minor} of {payment} counts for a ticket, and was not paid"
        for registration, amount_minor in theirs if payment not in failed else ():
            status = registration.status
            is_stranded = _was_rebooked(registration) and registration.event in cancelled_events
            if amount_minor > 0 and status not in _KEEPS_MONEY and not is_stranded:
                yield f"{amount_minor} of {payment} was paid for {registration.id}, which is {status}"
            if amount_minor > 0 and (registration.id, payment) in late:
                yield f"{amount_minor} of {payment} came when {registration.id} had no tickets, and is kept"
            if amount_minor > 0 and registration.id in returned and _undecided(registration):
                yield f"{amount_minor} of {payment} was to go back to {registration.id}, and is kept"
            if amount_minor > 0 and (more_minor := _kept_back(registration)):
                yield f"{more_minor} was promised to {registration.id} for tickets given back, and is kept"
    yield from _unpaid(known, cancelled_events, confirmed_by_organizer)


def _kept_back(registration: Registration) -> int:
    """What somebody has paid beyond their places, and beyond what may be kept of those they gave back. Those
    that were passed on took their money along. If two people paid, what one of them did not pay online is the
    organizer's to send, and not taken from the other one's card."""
    undecided = all(ticket.kept_minor is ticket.promised_minor is UNSET for ticket in registration.seats)
    if registration.payment is UNSET or undecided:
        return 0
    owed_minor = 0
    for ticket in registration.seats:
        owed_minor += (ticket.downgrade_fee_minor or 0) + (ticket.downgrade_minor or 0)
        if ticket.passed_on is not True:
            most_minor = ticket.price_minor - (ticket.promised_minor or 0)
            owed_minor += most_minor if ticket.kept_minor is UNSET else ticket.kept_minor
    paid_minor = registration.payment.paid_minor - _owed_by_organizer(registration)
    if len({payment.payer for payment in _account(registration).payments}) > 1:
        paid_minor = sum(provider_money(registration).values())
    return max(0, paid_minor - owed_minor)


def _owed_by_organizer(registration: Registration) -> int:
    """Money that is booked for a refund which no provider can send, because it was not paid online."""
    if (account := registration.account) is UNSET:
        return 0
    offline = {paid.id for paid in account.payments if paid.source is not MoneySource.PROVIDER}
    owed = (funds for funds in account.funds if funds.pot in (Pot.OWED, Pot.SENDING))
    return sum(funds.amount_minor for funds in owed if funds.payment in offline)


def _undecided(registration: Registration) -> bool:
    """Whether nobody decided, before the event was cancelled, to keep something."""
    return not any(ticket.kept_minor for ticket in registration.seats if ticket.kept_minor is not UNSET)


def _unpaid(
    registrations: Iterable[Registration],
    cancelled_events: Container[str],
    confirmed_by_organizer: Container[str],
) -> Iterator[str]:
    """Find tickets that were to be paid online, and were not. Money that the organizer gave back for a ticket
    was paid, also if the ticket was transferred or rebooked after that."""
    known = {each.id: each for each in registrations}
    givers = {
        received_id(each.id, ticket.number): each.id
        for each in known.values()
        for ticket in each.seats
        if ticket.passed_on is True
    }
    for registration in known.values():
        payment = registration.payment
        is_valid = (
            registration.status is RegistrationStatus.CONFIRMED and registration.event not in cancelled_events
        )
        if not is_valid or payment is UNSET:
            continue
        price_minor = sum(
            ticket.price_minor
            for ticket in registration.seats
            if ticket.has_place and ticket.held_until_ms is None and ticket.arranged is UNSET
        )
        paid_minor, owner = payment.paid_minor, registration.id
        must_be_paid = payment.method is PaymentMethod.ONLINE
        while owner:
            must_be_paid = must_be_paid and owner not in confirmed_by_organizer
            account = _account(known[owner])
            paid_minor += sum(
                refund.amount_minor for refund in account.refunds if refund.status is RefundStatus.SENT
            )
            owner = account.origin or givers.get(owner, "")
        if must_be_paid and paid_minor < price_minor * _NEARLY:
            yield f"{registration.id} has tickets for {price_minor}, and paid {payment.paid_minor}"
