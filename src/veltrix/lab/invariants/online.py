"""Checks online payments after a test run, by comparing the provider's records with the registrations.

Everybody who paid must have a ticket or a refund, and nobody may have a priced ticket without paying. A
rebooking moves a registration to another event of a series. `kept_minor` is a cancellation fee, and
`passed_on` marks a transferred ticket.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from msgspec import UNSET

from veltrix.domain.accounts.account import Account, Pot, RefundStatus
from veltrix.domain.events.event import EventSpec, EventStatus, Text
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.history.accounts import account_of
from veltrix.domain.identifiers import received_id
from veltrix.domain.orders.registration import (
    SEATED,
    MoneySource,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Source,
)

_ANY_EVENT: Final = EventSpec("", Text("", {}), "UTC", "", "", (), ())
"""A placeholder event. Accounts take only VAT rates from their event, and these checks ignore VAT."""
_MAY_HOLD_MONEY: Final = frozenset({RegistrationStatus.CONFIRMED, RegistrationStatus.CANCELLED})
"""The statuses in which a registration may hold money. After a cancellation, the organizer decides."""
_NEARLY_PAID_SHARE: Final = 0.9
"""The share of the price that lets a buyer keep the ticket until the organizer decides."""


@dataclass(frozen=True, slots=True)
class PaymentAtProvider:
    """A completed payment in the provider's records."""

    payment: str
    paid_minor: int
    refunded_minor: int
    refund_failed: bool = False


def late_payments(facts: Iterable[NumberedFact]) -> set[tuple[str, str]]:
    """Return (registration, payment) for each payment that arrived when there were no valid tickets.

    Money that a rebooking moves to a cancelled event does not count as late.
    """
    previous_money: dict[str, dict[str, int]] = {}
    cancelled_events: set[str] = set()
    late = set()
    for fact in (numbered.fact for numbered in facts):
        if fact.event_after is not None and fact.event_after.status is EventStatus.CANCELLED:
            cancelled_events.add(fact.event)
        registration = fact.registration
        if registration is None or fact.kind is FactKind.REGISTRATION_REFUSED:
            continue
        money = provider_money(registration)
        increased_payments = [
            payment
            for payment in money
            if money[payment] > previous_money.get(registration.id, {}).get(payment, 0)
        ]
        # `SEATED` are the statuses that occupy places: held and confirmed.
        if registration.status not in SEATED or (
            fact.event in cancelled_events and not _was_rebooked(registration)
        ):
            late |= {(registration.id, payment) for payment in increased_payments}
        previous_money[registration.id] = money
    return late


def _was_rebooked(registration: Registration) -> bool:
    """Return whether a rebooking created the registration.

    A simulation registers in the organizer's name only to rebook or to add a guest. A guest's ticket has
    special payment terms (`arranged`), such as "paid elsewhere".
    """
    is_guest = any(ticket.arranged is not UNSET for ticket in registration.items)
    return registration.status in SEATED and registration.source is Source.ORGANIZER and not is_guest


def provider_money(registration: Registration) -> dict[str, int]:
    """Return the amount that a registration holds of each online payment."""
    account = _account(registration)
    reference_by_payment_id = {
        payment.id: payment.reference
        for payment in account.payments
        if payment.source is MoneySource.PROVIDER
    }
    amounts = Counter[str]()
    # An account splits each payment into `funds` by purpose, such as paying for tickets or being owed back.
    for funds in account.funds:
        if funds.payment in reference_by_payment_id:
            amounts[reference_by_payment_id[funds.payment]] += funds.amount_minor
    return amounts


def _account(registration: Registration) -> Account:
    return account_of(_ANY_EVENT, registration)


def check_online(
    payments: Iterable[PaymentAtProvider],
    registrations: Iterable[Registration],
    late: Container[tuple[str, str]] = (),
    returned: Container[str] = (),
    cancelled_events: Container[str] = (),
    excused: Container[str] = (),
    *,
    confirmed_by_organizer: Container[str] = (),
) -> Iterator[str]:
    """Compare the provider's payments with all registrations at the end of a run.

    `late` is the result of `late_payments`. `returned` are the registrations owed a full refund because their
    event was cancelled. `excused` payments are known to differ. Registrations in `confirmed_by_organizer` may
    be unpaid.
    """
    all_registrations = list(registrations)
    at_provider: dict[str, int] = defaultdict(int)
    failed_refunds = set()
    for record in payments:
        if record.refunded_minor > record.paid_minor:
            yield f"{record.refunded_minor} of {record.payment} went back, and {record.paid_minor} was paid"
        at_provider[record.payment] += record.paid_minor - record.refunded_minor
        if record.refund_failed:
            failed_refunds.add(record.payment)
    owners: dict[str, list[tuple[Registration, int]]] = defaultdict(list)
    for registration in all_registrations:
        for reference, amount_minor in provider_money(registration).items():
            owners[reference].append((registration, amount_minor))
    for payment in sorted(at_provider.keys() | owners.keys()):
        if payment in excused:
            continue
        provider_minor = at_provider[payment]
        shares = owners[payment]
        accounted_minor = sum(amount_minor for _, amount_minor in shares)
        if provider_minor > accounted_minor:
            yield f"{provider_minor - accounted_minor} of {payment} is neither for a ticket nor returned"
        elif provider_minor < accounted_minor:
            yield f"{accounted_minor - provider_minor} of {payment} counts for a ticket, and was not paid"
        if payment in failed_refunds:
            continue
        for registration, amount_minor in shares:
            status = registration.status
            is_rebooked_to_cancelled_event = (
                _was_rebooked(registration) and registration.event in cancelled_events
            )
            if amount_minor > 0 and status not in _MAY_HOLD_MONEY and not is_rebooked_to_cancelled_event:
                yield f"{amount_minor} of {payment} was paid for {registration.id}, which is {status}"
            if amount_minor > 0 and (registration.id, payment) in late:
                yield f"{amount_minor} of {payment} came when {registration.id} had no tickets, and is kept"
            if amount_minor > 0 and registration.id in returned and _has_no_cancellation_fee(registration):
                yield f"{amount_minor} of {payment} was to go back to {registration.id}, and is kept"
            if amount_minor > 0 and (excess_minor := _withheld_refund_minor(registration)):
                yield f"{excess_minor} was promised to {registration.id} for tickets given back, and is kept"
    yield from _unpaid(all_registrations, cancelled_events, confirmed_by_organizer)


def _withheld_refund_minor(registration: Registration) -> int:
    """Return the amount paid beyond the price of valid tickets and the fees for cancelled ones.

    The money of transferred tickets has moved with them. With several payers, only online money counts: the
    organizer refunds an offline payer, and not from another payer's card payment.
    """
    has_no_refund_decision = all(
        ticket.kept_minor is UNSET and ticket.promised_minor is UNSET for ticket in registration.items
    )
    if registration.payment is UNSET or has_no_refund_decision:
        return 0
    # After a change to a cheaper ticket type, the organizer keeps `downgrade_fee_minor`, and has yet to
    # decide about `downgrade_minor`. `promised_minor` is the refund that is guaranteed while a cancellation
    # fee is undecided.
    retainable_minor = 0
    for ticket in registration.items:
        retainable_minor += (ticket.downgrade_fee_minor or 0) + (ticket.downgrade_minor or 0)
        if ticket.passed_on is not True:
            max_retained_minor = ticket.price_minor - (ticket.promised_minor or 0)
            retainable_minor += max_retained_minor if ticket.kept_minor is UNSET else ticket.kept_minor
    paid_minor = registration.payment.paid_minor - _owed_by_organizer(registration)
    if len({payment.payer for payment in _account(registration).payments}) > 1:
        paid_minor = sum(provider_money(registration).values())
    return max(0, paid_minor - retainable_minor)


def _owed_by_organizer(registration: Registration) -> int:
    """Return the refunds that the organizer must send manually, because the money was not paid online."""
    if (account := registration.account) is UNSET:
        return 0
    offline = {payment.id for payment in account.payments if payment.source is not MoneySource.PROVIDER}
    owed = (funds for funds in account.funds if funds.pot in (Pot.OWED, Pot.SENDING))
    return sum(funds.amount_minor for funds in owed if funds.payment in offline)


def _has_no_cancellation_fee(registration: Registration) -> bool:
    return not any(ticket.kept_minor for ticket in registration.items if ticket.kept_minor is not UNSET)


def _unpaid(
    registrations: Iterable[Registration],
    cancelled_events: Container[str],
    confirmed_by_organizer: Container[str],
) -> Iterator[str]:
    """Report confirmed tickets whose online payment is missing.

    Refunded money counts as paid, even if the ticket was transferred or rebooked afterwards.
    """
    by_id = {registration.id: registration for registration in registrations}
    transfer_sources = {
        received_id(registration.id, ticket.number): registration.id
        for registration in by_id.values()
        for ticket in registration.items
        if ticket.passed_on is True
    }
    for registration in by_id.values():
        payment = registration.payment
        is_valid = (
            registration.status is RegistrationStatus.CONFIRMED and registration.event not in cancelled_events
        )
        if not is_valid or payment is UNSET:
            continue
        price_minor = sum(
            ticket.price_minor
            for ticket in registration.items
            if ticket.has_place and ticket.held_until_ms is None and ticket.arranged is UNSET
        )
        paid_minor = payment.paid_minor
        ancestor_id = registration.id
        must_be_paid = payment.method is PaymentMethod.ONLINE
        # Follow the registration back through its rebookings and ticket transfers.
        while ancestor_id:
            must_be_paid = must_be_paid and ancestor_id not in confirmed_by_organizer
            account = _account(by_id[ancestor_id])
            paid_minor += sum(
                refund.amount_minor for refund in account.refunds if refund.status is RefundStatus.SENT
            )
            ancestor_id = account.origin or transfer_sources.get(ancestor_id, "")
        if must_be_paid and paid_minor < price_minor * _NEARLY_PAID_SHARE:
            yield f"{registration.id} has tickets for {price_minor}, and paid {payment.paid_minor}"
