"""Finds the registrations of an order, and the number that each of their tickets has on the invoice.

One invoice can cover many registrations. For example, Ada orders three occurrences of a recurring event
together (a "booking"), and gets a registration for each. She then transfers one ticket to Bob, which creates
a fourth. The four form three trees: Ada's registrations are the roots, and Bob's is a child of the one that
his ticket came from. Rebooking to another occurrence also adds a child.

The trees are read from the main database, because the accounting journal may lag behind it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.invoicing import other_lines
from veltrix.domain.money.orders import order_of, order_of_purchase
from veltrix.domain.orders.registration import (
    INVOICE_DATE_OFFSET,
    SHORT_INVOICE_DATE_OFFSET,
    Registration,
    Ticket,
)
from veltrix.domain.rules.billing import invoices_of, open_invoice, order_awaiting_invoice
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.records.bookings import BookingStage, booking_records
from veltrix.ports.registration import Ports

_REBOOKED_TICKET_OFFSET: Final = INVOICE_DATE_OFFSET * 1_024
"""Offsets the numbers of tickets that were added after a rebooking.

Each tree has a range of `INVOICE_DATE_OFFSET` numbers, and no booking has as many as 1,024 trees.
"""


@dataclass(frozen=True, slots=True)
class Part:
    """A registration of an order. `numbers` maps each ticket's number to its number on the invoice."""

    registration: Registration
    cached_event: CachedEvent
    """The registration's event, from the event cache."""
    numbers: dict[int, int]


class OrderParts(NamedTuple):
    """The registrations that an order's invoice covers."""

    billing: Part
    """The registration that stores the invoice."""
    others: list[Part]
    is_booking: bool
    """Whether the order began with several occurrences."""
    is_incomplete: bool
    """Whether a registration is still being created, so that some charges are missing."""
    is_payment_requested: bool = False
    """Whether the booking has reserved all its occurrences, and its buyer was asked to pay."""


class _Node(NamedTuple):
    """A registration's place in the order's trees."""

    registration: Registration
    tree: int
    """The index of the tree's root among the order's roots."""
    parent: Registration | None
    inherited: dict[int, int]
    """For each ticket that came from `parent`, maps its number here to its number there."""


class OrderFinder:
    def __init__(self, ports: Ports, signer: Signer, event_cache: EventCache) -> None:
        self._queries = ports.queries
        self._event_cache = event_cache
        self._bookings = booking_records(ports.documents, signer, ports.entropy)

    async def parts(self, registration: Registration, order: str) -> OrderParts:
        """Return the parts of an order, starting from any of its registrations."""
        roots = await self._roots(registration, order)
        nodes = [
            _Node(root, tree=index, parent=None, inherited={})
            for index, root in enumerate(roots)
            if root is not None
        ]
        is_complete = await self._add_descendants(nodes) and None not in roots
        billing, covered = _split_billing([node.registration for node in nodes], registration, order)
        numbers = _invoice_ticket_numbers(nodes, billing, order)
        # `latest` checks the database for a newer version of the event, whereas `find` trusts the cache.
        load_event = self._event_cache.latest if len(nodes) > 1 else self._event_cache.find
        parts = [Part(part, await load_event(part.event), numbers[part.id]) for part in (billing, *covered)]
        booking = billing.booking and await self._bookings.get(
            parts[0].cached_event.event.organizer, billing.booking
        )
        is_requested = bool(booking and booking.value.payment_requested)
        return OrderParts(
            billing=parts[0],
            others=parts[1:],
            is_booking=len(roots) > 1,
            is_incomplete=not is_complete,
            is_payment_requested=is_requested,
        )

    async def _roots(self, registration: Registration, order: str) -> list[Registration | None]:
        """Return the registrations of the original purchase, with None for each that does not exist yet."""
        root = registration
        for _ in range(limits.ORDER_REGISTRATIONS_MAX):
            parent_id = "" if root.account is UNSET else root.account.origin
            if not parent_id or (parent := await self._queries.registration(parent_id)) is None:
                break
            root = parent
        booking_id = root.booking or root.from_booking  # a transferred ticket has `from_booking`
        # The booking's other occurrences belong only to its buyer's order, not to a later holder's.
        if booking_id is UNSET or order_of_purchase(booking_id) != order:
            return [root]
        organizer = (await self._event_cache.find(root.event)).event.organizer
        booking = await self._bookings.get(organizer, booking_id)
        is_abandoned = booking is not None and booking.value.stage is BookingStage.RELEASED
        roots: list[Registration | None] = []
        occurrences = () if booking is None else booking.value.dates
        for occurrence in occurrences:
            if occurrence.registration == root.id:
                roots.append(root)
            elif not occurrence.registration and not occurrence.refusal and not is_abandoned:
                roots.append(None)
            elif occurrence.registration:
                other = await self._queries.registration(occurrence.registration)
                if other:
                    roots.append(other)
        return roots if any(roots) else [root, *roots]

    async def _add_descendants(self, nodes: list[_Node]) -> bool:
        """Append the registrations that tickets were moved to, and return whether all of them exist yet."""
        for parent, tree_index, *_ in nodes:  # breadth-first: the loop also visits the nodes that it appends
            if len(nodes) > limits.ORDER_REGISTRATIONS_MAX:
                return False
            for child_id, transferred in _transfers(parent):
                if (child := await self._queries.registration(child_id)) is not None:
                    inherited = _map_ticket_numbers(child.priced_units(with_ended=True), transferred)
                    nodes.append(_Node(child, tree_index, parent, inherited))
            if parent.account is UNSET or parent.account.rebooked is None:
                continue
            child = await self._queries.registration(parent.account.rebooked.to)
            # A rebooking is complete only once the new registration points back to the old one.
            if child is None or child.account is UNSET or child.account.origin != parent.id:
                return False
            tickets = child.tickets_and_donations(with_ended=True)
            nodes.append(
                _Node(child, tree_index, parent, _map_ticket_numbers(tickets, parent.rebooked_items()))
            )
        return True


def _transfers(registration: Registration) -> Iterator[tuple[str, list[Ticket]]]:
    """Yield the id of each registration created by a transfer, with its tickets and add-ons."""
    transferred = [
        ticket for ticket in registration.priced_units(with_ended=True) if ticket.passed_on is True
    ]
    for ticket in transferred:
        if ticket.began_registration:
            others = [
                item
                for item in transferred
                if ticket.number in (item.passed_with, item.addon and item.addon.ticket)
            ]
            yield received_id(registration.id, ticket.number), [ticket, *others]


def _map_ticket_numbers(tickets: Sequence[Ticket], origins: Sequence[Ticket]) -> dict[int, int]:
    return {ticket.number: origin.number for ticket, origin in zip(tickets, origins, strict=False)}


def _split_billing(
    registrations: Sequence[Registration], start: Registration, order: str
) -> tuple[Registration, list[Registration]]:
    """Return the billing registration, and the other registrations that its invoice covers.

    One occurrence of a booking may have a stored invoice of its own. If `start` has such an invoice, it is
    returned alone.
    """
    invoiced = [candidate for candidate in registrations if invoices_of(candidate, order)]
    for separate in invoiced[1:]:
        if separate.id == start.id:
            return separate, []
    requesting = [candidate for candidate in registrations if order_awaiting_invoice(candidate) == order]
    in_order = [candidate for candidate in registrations if order_of(candidate) == order]
    # Prefer the registration that has the invoice, then the one that has the request for it, then one that
    # the buyer still holds.
    billing = (invoiced or requesting or in_order or registrations)[0]
    return billing, [other for other in registrations if other is not billing and other not in invoiced]


def _invoice_ticket_numbers(
    nodes: Sequence[_Node], billing: Registration, order: str
) -> dict[str, dict[int, int]]:
    """Return each ticket's number on the invoice, by registration id and ticket number.

    Ticket numbers are unique only within a registration, so each tree gets an offset. With a spacing of
    1,000, ticket 2 of three occurrences becomes 2, 1002 and 2002. A transferred or rebooked ticket keeps its
    number, because attendees' names are stored by number.
    """
    invoice = open_invoice(billing, order)
    invoiced_lines = () if invoice is None else other_lines(invoice, billing)
    # An invoice with the short spacing keeps it. Its lines for other registrations name no event, and have
    # low ticket numbers.
    uses_short_spacing = any(
        not line.event and line.ticket_numbers[0] < INVOICE_DATE_OFFSET for line in invoiced_lines
    )
    spacing = SHORT_INVOICE_DATE_OFFSET if uses_short_spacing else INVOICE_DATE_OFFSET
    # Offset 0 is reserved for the billing registration. Unless that is the first root, all trees move up.
    first_range = 0 if billing is nodes[0].registration else 1
    offsets: dict[str, int] = {}
    numbers: dict[str, dict[int, int]] = {}
    for registration, tree_index, parent, inherited in nodes:
        offset = (first_range + tree_index) * spacing
        inherited_numbers = {}
        if registration is billing:
            offset = 0
        elif parent is not None:
            offset = offsets[parent.id]
            if parent.event != registration.event:
                offset += _REBOOKED_TICKET_OFFSET
            inherited_numbers = {number: numbers[parent.id][origin] for number, origin in inherited.items()}
        offsets[registration.id] = offset
        numbers[registration.id] = {
            number: offset + number for number in registration.item_numbers()
        } | inherited_numbers
    return numbers
