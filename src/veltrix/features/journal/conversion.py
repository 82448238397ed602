"""Converts facts into rows of the accounting journal.

Ordering a €30 ticket yields a `Charge` of €30. Paying for it yields an `Entry`, which moves €30 from one
bookkeeping account (`Pot`) to another: from `OUTSIDE`, the payer, to the ticket's price.

Facts written by the current business rules already contain these rows. Most of this file serves facts of the
older rules (versions 1 to 10), which have only the registration's new state. From that state it derives an
`Account`, the registration's charges and payments, and compares it with the account after the previous fact.
If €10 were paid before and €30 are paid now, the row is a payment of €20.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from veltrix.domain.accounts.account import Account, Pot, Rates
from veltrix.domain.accounts.journal import Charge, Entry, EntryKind, charges_between, entries_between
from veltrix.domain.events.event import EventSpec
from veltrix.domain.facts import REFUND, REFUND_FAILED, Fact, FactKind, NumberedFact
from veltrix.domain.history.accounts import derive_account
from veltrix.domain.money.allocation import rates_of
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import SEATED, Registration, Ticket
from veltrix.features.journal.rebookings_legacy import LegacyRebookings
from veltrix.formats.formatting.formats import local_day
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import JournalBatch, JournalRow, JournalStore

_EMPTY_ACCOUNT: Final = Account("")
_TRANSFERS: Final = (FactKind.REGISTRATION_TRANSFERRED, FactKind.REGISTRATION_RECEIVED)
_MAY_END_CHARGES: Final = (FactKind.REGISTRATION_MOVED, FactKind.REGISTRATION_PAYMENT_RECORDED)
"""Kinds of facts after which a registration may look free although it had a price or money before."""
_MAY_BE_MOVES: Final = (EntryKind.PAYMENT, EntryKind.REVERSAL)
"""Kinds of entries that may be half of a rebooking to another date of a series.

Older releases recorded a rebooking as a reversal at one event and a payment at the other; the journal shows a
move instead.
"""


class _EventSettings(msgspec.Struct, frozen=True):
    """The event settings that the conversion needs. `rates` holds the VAT rates by ticket type."""

    time_zone: str
    series: str
    currency: str
    rates: dict[str, Rates]


_encode = msgspec.json.Encoder().encode
_decode_settings = msgspec.json.Decoder(_EventSettings).decode
_decode_account = msgspec.json.Decoder(Account).decode


def concerns_journal(fact: Fact) -> bool:
    """Return whether a fact may have rows or affect later ones. Runs for every fact, so must be cheap."""
    registration = fact.registration
    if registration is None:
        return fact.event_after is not None  # the event's settings may have changed
    if _joins_order(fact, registration):
        return True
    if registration.account is not UNSET:  # only the current rules store an account
        return bool(fact.charges or fact.entries)
    # Under older rules, any fact about a registration with money or a price may yield rows.
    payment = registration.payment
    if payment is not UNSET and (payment.paid_minor or payment.returned):
        return True
    if registration.has_price():
        # A new registration (version 1) is charged only if it got seats, and not if it is waitlisted.
        return registration.version > 1 or registration.status in SEATED
    return fact.kind in _MAY_END_CHARGES


def _joins_order(fact: Fact, registration: Registration) -> bool:
    """Return whether the fact adds the registration to an order, by a multi-date booking or a transfer."""
    return fact.kind in _TRANSFERS or (registration.version == 1 and registration.booking is not UNSET)


class _Page:
    """The batch that is built from consecutive facts, and the state that is carried between batches.

    The state has three kinds of keys:

    - A registration id: the last derived account.
    - An event id: the event's `_EventSettings`.
    - An order id: the order's registrations, since a free order has no rows to find them by.
    """

    def __init__(self, stored: dict[str, bytes]) -> None:
        self.batch = JournalBatch()
        self._stored = stored
        self._event_settings: dict[str, _EventSettings] = {}

    def get(self, state_key: str) -> bytes | None:
        return self.batch.states.get(state_key, self._stored.get(state_key))

    def put(self, state_key: str, state: bytes | None) -> None:
        """Record a change of state in the batch. None deletes the key."""
        if state != self.get(state_key):
            self.batch.states[state_key] = state

    def event_settings(self, event: str) -> _EventSettings:
        if event not in self._event_settings:
            if (state := self.get(event)) is None:
                raise Unavailable(f"the journal does not know the event {event}; it is being rebuilt")
            self._event_settings[event] = _decode_settings(state)
        return self._event_settings[event]

    def set_event_settings(self, event: str, spec: EventSpec) -> None:
        rates = {ticket_type.key: rates_of(ticket_type) for ticket_type in spec.ticket_types}
        currency = next(
            (ticket_type.currency for ticket_type in spec.ticket_types if ticket_type.price_minor), ""
        )
        self._event_settings[event] = _EventSettings(
            spec.time_zone, spec.series.id if spec.series else "", currency, rates
        )
        self.put(event, _encode(self._event_settings[event]))


class FactConverter:
    def __init__(self, store: JournalStore, rebookings: LegacyRebookings) -> None:
        self._store = store
        self._rebookings = rebookings

    async def convert(self, partition: int, facts: Sequence[NumberedFact]) -> JournalBatch:
        """Convert the relevant facts that follow the partition's cursor into a batch to store."""
        page = _Page(await self._store.states(partition, _state_keys(numbered.fact for numbered in facts)))
        for numbered in facts:
            fact = numbered.fact
            registration = numbered.fact.registration
            if fact.event_after is not None:
                page.set_event_settings(fact.event, fact.event_after.spec)
            if registration is not None and _joins_order(fact, registration):
                order = order_of(registration)
                # Append to the order's space-separated list of registration ids.
                page.put(order, (page.get(order) or b"") + f" {registration.id}".encode())
            if registration is not None and (rows := await self._rows(page, numbered, registration)):
                currency = _currency(registration, page)
                page.batch.rows += [
                    JournalRow(
                        fact.organizer,
                        fact.event,
                        registration.id,
                        currency,
                        partition,
                        numbered.seq,
                        index,
                        numbered.log_time_ms,
                        row,
                        fact.device or "",
                    )
                    for index, row in enumerate(rows)
                ]
        return page.batch

    async def _rows(
        self, page: _Page, numbered: NumberedFact, registration: Registration
    ) -> list[Charge | Entry]:
        """Return the rows that the fact contains or, under the older rules, the rows derived from it."""
        fact = numbered.fact
        settings = page.event_settings(numbered.fact.event)
        charges, entries = fact.charges, fact.entries
        last_derived_account = page.get(registration.id)
        if last_derived_account is not None or registration.account is UNSET:
            fact_day = _day_of(numbered, settings)
            before = _EMPTY_ACCOUNT if last_derived_account is None else _decode_account(last_derived_account)
            after = _account_after(registration, before, settings)
            # Charges are also derived for the registration's first fact under the current rules, because
            # those rules open the account at today's VAT rates.
            charges = charges_between(before, after, fact_day)
            if registration.account is UNSET:
                entries = _derived_entries(fact, before, after, fact_day)
            # Once the registration has an account of its own, the derived one is no longer needed.
            page.put(registration.id, _encode_account(after) if registration.account is UNSET else None)
        possible_move = next((entry for entry in entries if entry.kind in _MAY_BE_MOVES), None)
        if possible_move is not None and settings.series:
            is_incoming = possible_move.kind is EntryKind.PAYMENT
            # It is a move only if a rebooking job caused the fact.
            if await self._rebookings.job_of(numbered, settings.series, is_incoming=is_incoming):
                entries = tuple(_as_move(entry, _day_of(numbered, settings)) for entry in entries)
        return [*charges, *entries]


def _state_keys(facts: Iterable[Fact]) -> list[str]:
    """Return the keys of the stored state that is needed to convert the facts."""
    state_keys: dict[str, None] = {}
    for fact in facts:
        state_keys[fact.event] = None
        if fact.registration is not None and fact.registration.version > 1:
            state_keys[fact.registration.id] = None
        if fact.registration is not None and _joins_order(fact, fact.registration):
            state_keys[order_of(fact.registration)] = None
    return list(state_keys)


def _currency(registration: Registration, page: _Page) -> str:
    """Return the registration's currency, preferring priced tickets: a free one may name any currency."""
    priced = (ticket.currency for ticket in registration.priced_units(with_ended=True) if ticket.price_minor)
    return next(priced, "") or page.event_settings(registration.event).currency or registration.currency


def _day_of(fact: NumberedFact, settings: _EventSettings) -> str:
    return local_day(fact.log_time_ms, settings.time_zone).isoformat()


def _account_after(registration: Registration, before: Account, settings: _EventSettings) -> Account:
    """Return the account after a fact. Each ticket keeps the VAT rates at which it was charged."""
    if registration.is_test_mode:  # no real money is involved
        return _EMPTY_ACCOUNT
    if registration.account is not UNSET:
        return registration.account
    # The key is (ticket number, ticket type), so a ticket that changes its type gets that type's rates.
    charged_rates = {(charge.ticket_number, charge.ticket_type): charge.rates for charge in before.charges}

    def rates(ticket: Ticket) -> Rates:
        return (
            charged_rates.get((ticket.number, ticket.ticket_type))
            or settings.rates.get(ticket.ticket_type)
            or rates_of(None)
        )

    return derive_account(registration, rates)


def _encode_account(account: Account) -> bytes | None:
    """Encode an account for storage.

    Payment and refund references are omitted, because they are free text that organizers may have typed.
    """
    if not account.charges and not account.payments:
        return None
    payments = tuple(replace(payment, reference="") for payment in account.payments)
    refunds = tuple(replace(refund, reference="") for refund in account.refunds)
    return _encode(replace(account, payments=payments, refunds=refunds))


def _derived_entries(fact: Fact, before: Account, after: Account, fact_day: str) -> tuple[Entry, ...]:
    """Return the entries between two derived accounts, using the fact to tell why the money moved."""
    earlier_payments = {payment.id for payment in before.payments}
    entries = []
    for entry in entries_between(before, after, fact_day):
        if entry.from_pot is Pot.OUTSIDE and entry.to_pot is Pot.OUTSIDE:
            continue  # a refund was only merged or renamed
        if fact.kind in _TRANSFERS:
            entries.append(_as_move(entry, fact_day))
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


def _as_move(entry: Entry, fact_day: str) -> Entry:
    """Turn an incoming or outgoing payment into a move of money between two registrations."""
    if entry.from_pot is Pot.OUTSIDE:
        return replace(entry, kind=EntryKind.MOVE, from_pot=Pot.TRANSIT, day=fact_day)
    if entry.to_pot is Pot.OUTSIDE:
        return replace(entry, kind=EntryKind.MOVE, to_pot=Pot.TRANSIT, day=fact_day)
    return entry
