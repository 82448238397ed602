"""Finds the people whose last event ended before a cutoff, and whom nothing spares from the expiry of names.

A survey is given orders one page at a time. It keeps a person if any of their orders is recent, or if an old
one still matters, as when a refund is owed. Addresses are held only in memory.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Final, NamedTuple

from dateutil.relativedelta import relativedelta

from veltrix.domain import limits
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.events.event import Event
from veltrix.domain.money.orders import buyer_in, order_of
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.passes import valid_until_ms, visits_left
from veltrix.domain.statement import statement_of
from veltrix.features.messaging.past_attendees import NEWS_QUESTION
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.features.people.lookup import FoundAddress, PersonLookup
from veltrix.features.privacy.data_subject import find_event_data
from veltrix.features.privacy.erasure_scope import RelatedPurchases
from veltrix.features.registrations.order_rows.figures import order_row
from veltrix.features.registrations.scan import scan_registrations
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.records.batches import small_batches
from veltrix.foundation.records.fact_reader import Throttle
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.ports.event_query import UPCOMING
from veltrix.ports.order_rows import Label
from veltrix.ports.queries import Filter
from veltrix.ports.vault import Vault

_MONEY_OWED: Final = Label.DUE | Label.REFUND_OWED | Label.REFUND_ELSEWHERE
_WAITING: Final = ACTIVE - {RegistrationStatus.CONFIRMED}


class NamedPerson(NamedTuple):
    """Somebody whom an order names."""

    email: str
    """The canonical address. It is empty for a buyer who gave only a name."""
    name: str
    is_buyer: bool
    wants_news: bool = False

    def identity(self, order: Registration) -> str:
        """What tells people apart. A buyer without an address is known only by the order."""
        return self.email or order.id


class Candidate(NamedTuple):
    """A person who has an old order."""

    registration: str
    email: str


def cutoff_ms(now_ms: int, months: int) -> int:
    cutoff = datetime.fromtimestamp(now_ms // 1000, UTC) - relativedelta(months=months)
    return int(cutoff.timestamp()) * 1000


async def named_people(vault: Vault, orders: Sequence[Registration]) -> list[list[NamedPerson]]:
    """Return each order's buyers, and its attendees with an address, unless they were erased."""
    result = []
    for order, data in zip(orders, await decrypt_registrations(vault, orders), strict=True):
        buyers = [data.person]
        if order.former_holders:
            payloads = [former.payload for former in order.former_holders]
            buyers += await decrypt_payloads(vault, order.event, payloads)
        people = []
        for person in filter(None, (*buyers, *data.tickets.values())):
            if person.email or (person.name and person is data.person):
                is_buyer = any(person is buyer for buyer in buyers)
                wants_news = person.answers.get(NEWS_QUESTION) is True
                people.append(NamedPerson(_canonical(person.email), person.name, is_buyer, wants_news))
            people += [
                NamedPerson(_canonical(attendee.email), attendee.name, is_buyer=False)
                for attendee in person.attendees
                if attendee and attendee.email
            ]
        result.append(people)
    return result


def _canonical(email: str) -> str:
    return canonical_email(email) or email


@dataclass
class ExpirySurvey:
    lookup: PersonLookup
    payments: RecordStore[PaymentRecord]
    purchases: RelatedPurchases
    organizer: str
    cutoff_ms: int
    throttle: Throttle
    candidates: dict[str, Candidate] = field(default_factory=dict)
    """By `NamedPerson.identity`, like `kept`."""
    kept: set[str] = field(default_factory=set)
    sparing_orders: set[str] = field(default_factory=set)
    """The ids of the orders that keep somebody, although their event ended before the cutoff."""

    def expired(self) -> Iterator[Candidate]:
        return (candidate for identity, candidate in self.candidates.items() if identity not in self.kept)

    async def add_event(self, event: Event) -> None:
        queries = self.lookup.ports.queries
        async for page in scan_registrations(queries, Filter(event.id), limits.PAGE_MAX_ROWS):
            await self.add_orders(event, page)
        if not self._is_old(event):
            async for block in self.lookup.invitations.blocks(self.organizer, event.id):
                self.kept.update(_canonical(invitation.email) for invitation in block.invitations)

    async def add_order(self, registration_id: str) -> None:
        if order := await self.lookup.ports.queries.registration(registration_id):
            await self.add_orders((await self.lookup.event_cache.latest(order.event)).event, [order])

    async def add_orders(self, event: Event, orders: Sequence[Registration]) -> None:
        for batch in small_batches(orders):
            for order, people in zip(batch, await named_people(self.lookup.ports.vault, batch), strict=True):
                if people:
                    await self._add(event, order, people)
            await self.throttle()

    async def add_person(self, email: str) -> FoundAddress:
        """Add everything under an address, in all events, and return where it occurs."""
        found = await self.lookup.find(self.organizer, email)
        for event_id in found.events:
            cached_event = await self.lookup.event_cache.latest(event_id)
            person = cached_event.hashes.person(email)
            data = await find_event_data(self.lookup.ports.queries, cached_event, person)
            orders = data.registrations + [match.registration for match in found.matches.get(event_id, ())]
            await self.add_orders(cached_event.event, list({order.id: order for order in orders}.values()))
            is_invited = event_id in found.invitations and not self._is_old(cached_event.event)
            if is_invited or data.refunds_due():
                self.kept.add(email)
        return found

    async def spare_for_records(self, email: str) -> None:
        """Keep a person who has a record, such as a membership, that had not ended by the cutoff."""
        cutoff_day = local_day(self.cutoff_ms, "UTC").isoformat()
        for record in await self.lookup.records.of_person(self.organizer, email):
            if record.last_day is None or record.last_day >= cutoff_day:
                self.kept.add(email)

    async def spare_for_purchase(self, registration_id: str) -> None:
        """Keep a buyer without an address whom another order of the purchase keeps, as after a rebooking."""
        order = await self.lookup.ports.queries.registration(registration_id)
        buyer = None if order is None else buyer_in(order, order_of(order))
        if buyer is None:
            return
        related_ids = [contact.registration.id for contact in await self.purchases.contacts_of(buyer)]
        related = replace(self, candidates={}, kept=set(), sparing_orders=set())
        for related_id in related_ids:
            await related.add_order(related_id)
        if not related.kept.isdisjoint(related_ids):
            self.kept.add(registration_id)

    def _is_old(self, event: Event) -> bool:
        return event.spec.effective_end_ms() <= self.cutoff_ms

    async def _add(self, event: Event, order: Registration, people: Sequence[NamedPerson]) -> None:
        kept = people
        if _last_use_ms(event, order) <= self.cutoff_ms:
            for person in people:
                self.candidates.setdefault(person.identity(order), Candidate(order.id, person.email))
            if not (order.status in _WAITING and event.status in UPCOMING):
                is_unsettled = await self._has_unsettled_money(event, order)
                kept = [each for each in people if each.wants_news or (each.is_buyer and is_unsettled)]
        self.kept.update(person.identity(order) for person in kept)
        if kept and self._is_old(event):
            self.sparing_orders.add(order.id)

    async def _has_unsettled_money(self, event: Event, order: Registration) -> bool:
        """Whether money is owed either way, awaits the organizer's decision, or is disputed."""
        if not order.payment or order.is_test_mode:
            return False
        labels = order_row(event, order).labels
        # An organizer who keeps the money for a cancelled event archives the event.
        awaits_decision = order.payment.questions or (Label.MONEY_KEPT in labels and not event.spec.archived)
        statement = statement_of(event, order)
        if labels & _MONEY_OWED or awaits_decision or statement.undecided_minor:
            return True
        for line in statement.payments:
            if line.payment.source is MoneySource.PROVIDER:
                record = await self.payments.get(self.organizer, line.payment.reference)
                if record and record.value.has_open_dispute:
                    return True
        return False


def _last_use_ms(event: Event, order: Registration) -> int:
    """Return when an order's tickets can last be used. A pass's visits are orders of their own."""
    spec = event.spec
    if not spec.sells_passes:
        return spec.effective_end_ms()
    if order.status in ACTIVE and visits_left(spec, order):
        return valid_until_ms(spec, order)
    return order.decided_ms
