"""Reports the box office's takings and open reservations: GET /v1/events/{event}/door-summary.

The totals come from the accounting journal, in which a `Charge` records an amount billed for a ticket and an
`Entry` a movement of money.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from veltrix.domain.accounts.account import DOOR_SOURCES
from veltrix.domain.accounts.journal import CASH_SIGNS, Charge, Entry
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import PaymentState, RegistrationStatus
from veltrix.features.door.sale_schemas import DoorReceipt, DoorSummaryOut, DoorTotal
from veltrix.features.door.ticket_list import DoorTicket, DoorTicketReader
from veltrix.features.journal.journal import Journal
from veltrix.features.journal.operations import catch_up
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.authentication import has_scope
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.journal import JournalRow, RowFilter
from veltrix.ports.queries import Filter, Queries

_DOOR_SALES_SHOWN: Final = 10
_DOOR_RESERVATIONS_SHOWN: Final = 500

_Movements = list[tuple[JournalRow, Entry]]


class DoorSummaryOperations:
    def __init__(self, queries: Queries, journal: Journal, tickets: DoorTicketReader) -> None:
        self._queries = queries
        self._journal = journal
        self._tickets = tickets

    @Operation(
        "GET",
        "/v1/events/{event}/door-summary",
        "getDoorSummary",
        "Sum up the box office",
        ORGANIZER,
        "Has the caller's own cash and card payments; with the scope `read`, those of all devices.",
        scope=Scope.DOOR,
        returns="The summary",
        problems=("unknown_event",),
    )
    async def read(self, key: ApiKey, event: Event) -> DoorSummaryOut:
        # Bring the journal up to date, so that the totals include the latest sales.
        await catch_up(self._journal, for_console=key.is_member)
        addons_and_donations = {
            ticket_type.key for ticket_type in event.spec.ticket_types if not ticket_type.is_for_people
        }
        sees_all_devices = has_scope(key, Scope.READ)
        ticket_numbers = set[int]()
        movements: _Movements = []
        async for journal_row in self._journal.scan(RowFilter(event.organizer, events=frozenset({event.id}))):
            row = journal_row.row
            if isinstance(row, Charge):
                if row.ticket_type not in addons_and_donations:
                    ticket_numbers.add(row.ticket_number)
            elif (
                row.kind in CASH_SIGNS
                and row.source in DOOR_SOURCES
                and (sees_all_devices or journal_row.device == key.id)
            ):
                movements.append((journal_row, row))
        totals = list(_totals(movements, ticket_numbers))
        return DoorSummaryOut(totals, _last_sales(movements), await self._reserved(event))

    async def _reserved(self, event: Event) -> list[DoorTicket]:
        """Return the tickets of confirmed registrations that are still unpaid and not checked in."""
        confirmed, due = frozenset({RegistrationStatus.CONFIRMED}), frozenset({PaymentState.DUE})
        row_filter = Filter(event.id, confirmed, payments=due, checked_in=False)
        # The cursor -1 starts at the first registration.
        registrations = await self._queries.registrations(row_filter, -1, _DOOR_RESERVATIONS_SHOWN)
        parties = await self._tickets.tickets_of(registrations)
        return [ticket for party in parties for ticket in party if ticket.code]


def _totals(movements: _Movements, ticket_numbers: set[int]) -> Iterator[DoorTotal]:
    """Yield the totals by device, day, currency, payment method and kind of movement.

    Only items in `ticket_numbers`, which has no add-ons or donations, are counted as tickets.
    """
    groups = defaultdict[tuple[str, ...], _Movements](list)
    for journal_row, entry in movements:
        groups[journal_row.device, entry.day, journal_row.currency, entry.source, entry.kind].append(
            (journal_row, entry)
        )
    for group in groups.values():
        first_row, first_entry = group[0]
        entries = [entry for _, entry in group]
        yield DoorTotal(
            device=first_row.device,
            day=first_entry.day,
            currency=first_row.currency,
            source=first_entry.source,
            kind=first_entry.kind,
            first_at=format_timestamp(first_row.at_ms),
            orders=len({entry.order for entry in entries}),
            tickets=len(ticket_numbers & {entry.to_ticket or entry.from_ticket for entry in entries}),
            amount_minor=CASH_SIGNS[first_entry.kind] * sum(entry.amount_minor for entry in entries),
        )


def _last_sales(movements: _Movements) -> list[DoorReceipt]:
    sales: dict[str, DoorReceipt] = {}
    for journal_row, entry in movements:
        receipt = DoorReceipt(
            journal_row.registration, format_timestamp(journal_row.at_ms), journal_row.currency
        )
        sale = sales.setdefault(journal_row.registration, receipt)
        sale.amount_minor += CASH_SIGNS[entry.kind] * entry.amount_minor
    return [sale for sale in reversed(sales.values()) if sale.amount_minor > 0][:_DOOR_SALES_SHOWN]
