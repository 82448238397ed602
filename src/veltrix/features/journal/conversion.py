"""Converts facts into rows of the accounting journal.

Ordering a €30 ticket yields a `Charge` of €30. Paying for it yields an `Entry`, which moves €30 from one
bookkeeping account (`Pot`) to another: from `OUTSIDE`, the payer, to the ticket's price.

A fact contains these rows if its registration has an account. For other facts, `domain/history/journal.py`
derives them.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from veltrix.domain.accounts.account import Account, Rates
from veltrix.domain.accounts.journal import Charge, Entry, EntryKind, charges_between
from veltrix.domain.events.event import EventSpec
from veltrix.domain.facts import Fact, NumberedFact
from veltrix.domain.history.journal import (
    EMPTY_ACCOUNT,
    MAY_BE_MOVES,
    TRANSFERS,
    account_after,
    as_move,
    derived_entries,
    may_yield_rows,
)
from veltrix.domain.money.allocation import rates_of
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Registration
from veltrix.features.history.rebookings import RebookingJobFinder
from veltrix.formats.formatting.formats import local_day
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import JournalBatch, JournalRow, JournalStore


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
    if registration.account is UNSET:
        return may_yield_rows(fact, registration)
    return bool(fact.charges or fact.entries)


def _joins_order(fact: Fact, registration: Registration) -> bool:
    """Return whether the fact adds the registration to an order, by a multi-date booking or a transfer."""
    return fact.kind in TRANSFERS or (registration.version == 1 and registration.booking is not UNSET)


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
    def __init__(self, store: JournalStore, rebookings: RebookingJobFinder) -> None:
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
        """Return the rows that the fact contains or, without an account, the rows derived from it."""
        fact = numbered.fact
        settings = page.event_settings(numbered.fact.event)
        charges, entries = fact.charges, fact.entries
        last_derived_account = page.get(registration.id)
        if last_derived_account is not None or registration.account is UNSET:
            fact_day = _day_of(numbered, settings)
            before = EMPTY_ACCOUNT if last_derived_account is None else _decode_account(last_derived_account)
            after = account_after(registration, before, settings.rates)
            # Charges are also derived for the registration's first fact with an account, because the account
            # is opened at today's VAT rates.
            charges = charges_between(before, after, fact_day)
            if registration.account is UNSET:
                entries = derived_entries(fact, before, after, fact_day)
            # Once the registration has an account of its own, the derived one is no longer needed.
            page.put(registration.id, _encode_account(after) if registration.account is UNSET else None)
        possible_move = next((entry for entry in entries if entry.kind in MAY_BE_MOVES), None)
        if possible_move is not None and settings.series:
            is_incoming = possible_move.kind is EntryKind.PAYMENT
            # It is a move only if a rebooking job caused the fact.
            if await self._rebookings.job_of(numbered, settings.series, is_incoming=is_incoming):
                entries = tuple(as_move(entry, _day_of(numbered, settings)) for entry in entries)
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


def _encode_account(account: Account) -> bytes | None:
    """Encode an account for storage.

    Payment and refund references are omitted, because they are free text that organizers may have typed.
    """
    if not account.charges and not account.payments:
        return None
    payments = tuple(replace(payment, reference="") for payment in account.payments)
    refunds = tuple(replace(refund, reference="") for refund in account.refunds)
    return _encode(replace(account, payments=payments, refunds=refunds))
