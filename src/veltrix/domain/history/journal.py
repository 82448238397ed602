"""Derives journal rows from the facts of rules 1 to 10, which have only the registration's new state.

That state gives an `Account`, the registration's charges and payments, which is compared with the account
after the previous fact. If €10 were paid before and €30 are paid now, the row is a payment of €20.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from veltrix.domain.accounts.account import Account, Pot, Rates
from veltrix.domain.accounts.journal import Entry, EntryKind, entries_between
from veltrix.domain.facts import REFUND, REFUND_FAILED, Fact, FactKind
from veltrix.domain.history.accounts import derive_account
from veltrix.domain.money.allocation import rates_of
from veltrix.domain.orders.registration import SEATED, Registration, Ticket

EMPTY_ACCOUNT: Final = Account("")
TRANSFERS: Final = (FactKind.REGISTRATION_TRANSFERRED, FactKind.REGISTRATION_RECEIVED)
MAY_BE_MOVES: Final = (EntryKind.PAYMENT, EntryKind.REVERSAL)
"""Kinds of entries that may be half of a rebooking to another date of a series.

Releases up to 0.7.0 recorded a rebooking as a reversal at one event and a payment at the other; the journal
shows a move instead.
"""
_MAY_END_CHARGES: Final = (FactKind.REGISTRATION_MOVED, FactKind.REGISTRATION_PAYMENT_RECORDED)
"""Kinds of facts after which a registration may look free although it had a price or money before."""


def may_yield_rows(fact: Fact, registration: Registration) -> bool:
    """Whether a fact about a registration without an account involves money or a price."""
    payment = registration.payment
    if payment is not UNSET and (payment.paid_minor or payment.returned):
        return True
    if registration.has_price():
        # A new registration (version 1) is charged only if it got seats, and not if it is waitlisted.
        return registration.version > 1 or registration.status in SEATED
    return fact.kind in _MAY_END_CHARGES


def account_after(registration: Registration, before: Account, rates_by_type: Mapping[str, Rates]) -> Account:
    """Return the account after a fact. Each ticket keeps the VAT rates at which it was charged."""
    if registration.is_test_mode:  # no real money is involved
        return EMPTY_ACCOUNT
    if registration.account is not UNSET:
        return registration.account
    # The key is (ticket number, ticket type), so a ticket that changes its type gets that type's rates.
    charged_rates = {(charge.ticket_number, charge.ticket_type): charge.rates for charge in before.charges}

    def rates(ticket: Ticket) -> Rates:
        return (
            charged_rates.get((ticket.number, ticket.ticket_type))
            or rates_by_type.get(ticket.ticket_type)
            or rates_of(None)
        )

    return derive_account(registration, rates)


def derived_entries(fact: Fact, before: Account, after: Account, fact_day: str) -> tuple[Entry, ...]:
    """Return the entries between two derived accounts, using the fact to tell why the money moved."""
    earlier_payments = {payment.id for payment in before.payments}
    entries = []
    for entry in entries_between(before, after, fact_day):
        if entry.from_pot is Pot.OUTSIDE and entry.to_pot is Pot.OUTSIDE:
            continue  # a refund was only merged or renamed
        if fact.kind in TRANSFERS:
            entries.append(as_move(entry, fact_day))
        elif entry.kind is EntryKind.PAYMENT and fact.reason == REFUND_FAILED:
            entries.append(replace(entry, kind=EntryKind.REFUND_FAILED, day=fact_day))
        elif entry.kind is EntryKind.PAYMENT and entry.payment in earlier_payments:  # a further instalment
            entries.append(replace(entry, day=fact_day))
        elif entry.kind is EntryKind.REVERSAL and fact.reason in (None, REFUND):
            # Under rules 1 to 6, a refund looks like the reversal of a mistaken payment.
            entries.append(replace(entry, kind=EntryKind.REFUND))
        else:
            entries.append(entry)
    return tuple(entries)


def as_move(entry: Entry, fact_day: str) -> Entry:
    """Turn an incoming or outgoing payment into a move of money between two registrations."""
    if entry.from_pot is Pot.OUTSIDE:
        return replace(entry, kind=EntryKind.MOVE, from_pot=Pot.TRANSIT, day=fact_day)
    if entry.to_pot is Pot.OUTSIDE:
        return replace(entry, kind=EntryKind.MOVE, to_pot=Pot.TRANSIT, day=fact_day)
    return entry
