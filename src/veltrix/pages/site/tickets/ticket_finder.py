"""Finds a person's registrations and secret links across an organizer's events, by e-mail address.

This serves people who have lost their tickets. Ada is found as the contact of a registration, as a guest on
somebody else's, and as a former buyer: after giving her ticket to Ben, she still needs the link to her
payments and invoices (her "order").

Registrations are indexed by `person`, a hash of the address with a different key for each event, so a lookup
must query every current event. Only one lookup runs at a time, to leave database capacity for ticket sales.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.facts import FactKind
from veltrix.domain.identifiers import REGISTRATION, is_id, received_id
from veltrix.domain.money.orders import BuyerContact, buyer_in, buyer_link, orders_of_person
from veltrix.domain.orders.registration import ACTIVE, PaymentState, Registration, RegistrationStatus
from veltrix.domain.rules.billing import invoices_of
from veltrix.domain.statement import orders_statement
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.features.series.pass_records import PassSaleStore
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.web.links import Links
from veltrix.pages.site.common.transferred_tickets import OrderPart, TransferredTickets, current_events
from veltrix.ports.event_query import PUBLISHED, EventOrder, EventQuery
from veltrix.ports.paging import find_events
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_CONCURRENT_QUERIES: Final = 10
_TICKETS_FOUND_MAX: Final = 2_000  # a lookup stops once it has found this many registrations
_MY_TICKETS_FRESH_S: Final = 10.0  # how long the list of upcoming events is cached
_ENDED_STATUSES: Final = frozenset(RegistrationStatus) - ACTIVE - {RegistrationStatus.REFUSED}
_REFUND_DUE: Final = frozenset({PaymentState.REFUND_OWED})


class _CurrentEvent(NamedTuple):
    """An event whose tickets may still be needed, with its keyed hashes for addresses."""

    event: str
    hashes: KeyedHashes


class TicketMatch(NamedTuple):
    """A registration that was found, with the person's secret link.

    `buyer` is set if the person has transferred the tickets, and the link shows only the order.
    """

    event: Event
    registration: Registration
    link: str
    buyer: BuyerContact | None = None

    @property
    def is_verified(self) -> bool:
        return self.registration.status is not RegistrationStatus.UNVERIFIED


class TicketFinder:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        link_builder: Links,
        transferred: TransferredTickets,
        orders: OrderRows,
        pass_sales: PassSaleStore,
    ) -> None:
        self._pass_sales = pass_sales
        self._orders = orders
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._link_builder = link_builder
        self._transferred = transferred
        self._lock = asyncio.Lock()
        self._current_events: dict[str, list[_CurrentEvent]] = {}
        self._fresh_until_s = float("-inf")

    async def organizers(self) -> list[str]:
        return await self._queries.organizers(limits.ORGANIZERS_SCANNED_MAX)

    async def find(
        self, organizer: str, emails: Sequence[str], extra_hashes: Sequence[tuple[str, str]] = ()
    ) -> list[TicketMatch]:
        """Return the registrations of the canonical addresses `emails`.

        `extra_hashes` lists further (event id, address hash) pairs to look up.
        """
        async with self._lock:
            events = await self._current_events_of(organizer)
            email_hashes = [
                (event_id, hashes.person(email)) for event_id, hashes in events for email in emails
            ]
            lookup_keys = list(dict.fromkeys([*email_hashes, *extra_hashes]))
            matches = list[TicketMatch]()
            for start in range(0, len(lookup_keys), _CONCURRENT_QUERIES):
                lookups = [
                    self._find_for_event(*pair) for pair in lookup_keys[start : start + _CONCURRENT_QUERIES]
                ]
                for event_matches in await asyncio.gather(*lookups):
                    matches += event_matches
                if len(matches) >= _TICKETS_FOUND_MAX:
                    break
                await asyncio.sleep(0)  # a file-based ledger never suspends, so yield to other requests
        return matches

    async def _find_for_event(self, event_id: str, person: str) -> list[TicketMatch]:
        queries = self._queries
        links: list[tuple[Registration, str]] = []
        for query_filter in (
            Filter(event_id, ACTIVE | {RegistrationStatus.UNVERIFIED}, person=person),
            Filter(event_id, ACTIVE, guest=person),
            # An ended registration is listed while its page has a refund to explain.
            Filter(event_id, _ENDED_STATUSES, person=person, payments=_REFUND_DUE),
        ):
            # The cursor -1 starts at the first row.
            for found in await queries.registrations(query_filter, -1, limits.PAGE_MAX_ROWS):
                links += [
                    (found, link) for link in self._links(found, person, guest=query_filter.guest is not None)
                ]
        former_buyers = await self._previous_holdings(event_id, person)
        view = await queries.event(event_id) if links or former_buyers else None
        if view is None:
            return []
        matches = {link: TicketMatch(view.event, registration, link) for registration, link in links}
        for buyer in former_buyers:
            if buyer_match := await self._match_transferred_order(view.event, buyer):
                matches.setdefault(buyer_match.link, buyer_match)
        return list(matches.values())

    async def _previous_holdings(self, event_id: str, person: str) -> list[BuyerContact]:
        """Return the person's buyer records in registrations that they no longer actively hold.

        A transferred registration is indexed under its new holder, so it is found through the person's
        history: the decisions on their commands, each with the fact that records its change.
        """
        registration_ids = []
        for decision, numbered_fact in await self._queries.history(
            event_id, person, after=-1, limit=limits.PAGE_MAX_ROWS
        ):
            fact = None if numbered_fact is None else numbered_fact.fact
            # A decision's subject is the id of the registration or event that the command concerned.
            if is_id(REGISTRATION, decision.subject):
                registration_ids.append(decision.subject)
                if fact and fact.kind is FactKind.REGISTRATION_TRANSFERRED and fact.ticket_number is not None:
                    # The transferred ticket may have moved to a new registration with a derived id.
                    registration_ids.append(received_id(decision.subject, fact.ticket_number))
        buyers = []
        for registration_id in dict.fromkeys(registration_ids):
            if registration := await self._queries.registration(registration_id):
                buyers += [buyer_in(registration, order) for order in orders_of_person(registration, person)]
        return [
            buyer
            for buyer in buyers
            if buyer and not (buyer.is_holder and buyer.registration.status in ACTIVE)
        ]

    async def _match_transferred_order(self, event: Event, buyer: BuyerContact) -> TicketMatch | None:
        """Return a match for the buyer's order if its transferred tickets have a payment, charge or invoice.

        The order has a part in each registration to which its tickets went, and the statement sums up their
        money.
        """
        parts = await self._transferred.of_order(OrderPart(event, buyer.registration, buyer.order))
        statement = orders_statement(
            {part.order for part in parts}, [(part.event, part.registration) for part in parts]
        )
        if not parts or not (
            statement.total_minor
            or statement.payments
            or statement.arrivals  # payments whose money may have moved to other registrations
            or invoices_of(buyer.registration, buyer.order)
        ):
            return None
        (contact,) = await decrypt_payloads(self._vault, event.id, [buyer.payload])
        if contact is None or not contact.email:  # erased
            return None
        link = buyer_link(self._link_builder.signer, buyer)
        event_after_rebookings = next(iter(current_events(parts)), event)
        return TicketMatch(event_after_rebookings, buyer.registration, link, buyer)

    async def _current_events_of(self, organizer: str) -> list[_CurrentEvent]:
        if (now_s := self._clock.monotonic_s()) >= self._fresh_until_s:
            self._current_events, self._fresh_until_s = {}, now_s + _MY_TICKETS_FRESH_S
        if organizer not in self._current_events:
            self._current_events[organizer] = await self._load_current_events(organizer)
        return self._current_events[organizer]

    async def _load_current_events(self, organizer: str) -> list[_CurrentEvent]:
        """Return the events that are recent, upcoming or postponed, still owe money, or have valid passes."""
        recent = EventQuery(
            organizer, PUBLISHED, ends_after_ms=self._clock.now_ms() - limits.MY_TICKETS_KEPT_MS
        )
        events = [view.event async for view in find_events(self._queries, recent)]
        unsettled, _ = await self._orders.events_needing_attention(organizer)
        sales = [sale.id for sale in await self._pass_sales.list_current(organizer)]
        older = EventQuery(
            organizer, PUBLISHED, EventOrder.ID, ids={*unsettled, *sales} - {event.id for event in events}
        )
        events += [view.event async for view in find_events(self._queries, older)]
        keys = await self._vault.keys([event.hash_key for event in events]) if events else {}
        return [
            _CurrentEvent(event.id, KeyedHashes(keys[event.hash_key]))
            for event in events
            if event.hash_key in keys
        ]

    def _links(self, registration: Registration, person: str, *, guest: bool) -> list[str]:
        """The links that this person has to a registration: as its contact, or to their own tickets."""
        signer = self._link_builder.signer
        if not guest:
            return [signer.link(registration.id, registration.holder)]
        return [
            signer.ticket_link(registration.id, ticket.number, ticket.holder)
            for ticket in registration.tickets()
            if ticket.person == person and registration.person != person
        ]
