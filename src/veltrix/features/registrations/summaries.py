"""An event's dashboard totals, for its organizer: GET /v1/events/{event}/summary.

The numbers come from the running totals of the order rows, a table with one row per order. These totals are
grouped by topic, such as `counts["money"]["paid"]` or `counts["taken"][ticket_type]`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.events.counters import Counters
from veltrix.domain.figures import Figures, total_of
from veltrix.features.registrations.order_rows.figures import HOUR_MS, stored_figures
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.features.registrations.people import People
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.feature_interfaces import InvitationNumbers
from veltrix.foundation.schemas.figures import FiguresOut, figures_out
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_SUSPICIOUS_GROUPS_SHOWN: Final = 20


class TicketTotals(msgspec.Struct):
    """Tickets or add-ons of a category: with a seat, on the waitlist, and checked in. `registrations`: the
    number of active registrations that have one."""

    ticket_type: str = msgspec.field(name="category")
    taken: int
    waiting: int
    checked_in: int
    registrations: int
    figures: FiguresOut


class PaymentTotals(msgspec.Struct):
    """Payments in minor units, and the registrations by payment state. `received` is the amount received by
    source, as far as known, and `returned_minor` the amount refunded. `paid_minor` is what is left. If the
    event is cancelled, nothing is due, and `returnable_minor` can be refunded to `payers` registrations.
    `fee_minor` is the sum of cancellation fees."""

    currency: str
    paid_minor: int
    due_minor: int
    refund_minor: int  # still to be refunded
    registrations: dict[str, int]
    received: dict[str, int]
    returned_minor: int
    returnable_minor: int
    payers: int
    fee_minor: int
    undecided_minor: int  # the part of `refund_minor` that the organizer has yet to refund or retain
    charged_back_minor: int  # the payments that have been offset against chargebacks
    withdrawn_minor: int  # what banks have taken back in chargebacks
    donated_minor: int
    unpaid: dict[str, int]  # the registrations with the payment state `due`, by status

    @property
    def ticket_refund_minor(self) -> int:
        """What a cancellation of the event refunds if the donations are kept."""
        return max(0, self.returnable_minor - self.donated_minor - self.undecided_minor)


class HourTotal(msgspec.Struct):
    """Registrations that arrived within the hour from `time`, and the tickets that they have now."""

    time: str
    registrations: int
    tickets: int


class SuspiciousOrders(msgspec.Struct):
    """Many unpaid orders of one mailbox or network."""

    id: str
    reason: str
    orders: int
    ticket_count: int = msgspec.field(name="seats")


class DrawTotals(msgspec.Struct):
    """The entries of an event's draw."""

    has_entries: bool
    requested: dict[str, int]  # the tickets that undecided entries ask for, by ticket type


class EventSummary(msgspec.Struct):
    """The totals of an event. `complete` is false while tags and suspicious orders are still being counted.
    `tags` has the most frequent tags with the number of registrations. `returned_mails`: the number of
    registrations with a recipient whose mail bounced."""

    event: str
    complete: bool
    registrations: dict[str, int]
    tickets: list[TicketTotals]
    payments: PaymentTotals | None
    hours: list[HourTotal]
    tags: dict[str, int]
    returned_mails: int
    registered_twice: int  # probable duplicates
    suspicious_orders: int  # unpaid orders from a network or mailbox that has many
    suspicious_tickets: int = msgspec.field(name="suspicious_seats")
    suspicious_groups: list[SuspiciousOrders]
    turned_away: int  # orders refused because their network or mailbox had too many unpaid tickets
    figures: FiguresOut
    has_invitations: bool = False
    draw: DrawTotals | UnsetType = UNSET


def _payment_totals(currency: str, counts: Mapping[str, dict[str, int]]) -> PaymentTotals:
    money = counts["money"]
    return PaymentTotals(
        currency=currency,
        paid_minor=money.get("paid", 0),
        due_minor=money.get("due", 0),
        refund_minor=money.get("refund", 0),
        registrations=counts["payments"],
        received=counts["received"],
        returned_minor=money.get("returned", 0),
        returnable_minor=money.get("returnable", 0),
        payers=money.get("payers", 0),
        fee_minor=money.get("fee", 0),
        undecided_minor=money.get("undecided", 0),
        charged_back_minor=money.get("charged_back", 0),
        withdrawn_minor=money.get("withdrawn", 0),
        donated_minor=money.get("donated", 0),
        unpaid=counts["unpaid"],
    )


class SummaryOperations:
    def __init__(
        self,
        orders: OrderRows,
        people: People,
        invitations: InvitationNumbers,
        clock: Clock,
        queries: Queries,
    ) -> None:
        self._clock = clock
        self._queries = queries
        self._invitations = invitations
        self._people = people
        self._orders = orders

    @Operation(
        "GET",
        "/v1/events/{event}/summary",
        "getSummary",
        "Read an event's summary",
        ORGANIZER,
        "Registrations by status and hour, tickets by category, and payments.",
        scope=Scope.READ,
        returns="The totals",
        problems=("unknown_event",),
    )
    async def summary(self, cached_event: CachedEvent) -> EventSummary:
        event = cached_event.event
        orders = await self._orders.of_event(event.id)
        counts = orders.totals
        suspicious_totals = await self._people.suspicious(event, orders)
        tags = await self._people.tags(event, orders)
        ticket_types = event.spec.ticket_types
        figures = stored_figures(counts, with_test_mode=True)
        tickets = [
            TicketTotals(
                key,
                taken=counts["taken"].get(key, 0),
                waiting=counts["waiting"].get(key, 0),
                checked_in=counts["checked_in"].get(key, 0),
                registrations=counts["with_ticket"].get(key, 0),
                figures=figures_out(figures.get(key, Figures())),
            )
            for key in (ticket_type.key for ticket_type in ticket_types)
        ]
        payments = None
        has_prices_or_chargebacks = "priced" in counts["money"] or "withdrawn" in counts["money"]
        if counts["payments"] or has_prices_or_chargebacks:
            payments = _payment_totals(ticket_types[0].currency, counts)
        hours = [
            HourTotal(format_timestamp(int(hour) * HOUR_MS), count, counts["ticket_hours"].get(hour, 0))
            for hour, count in counts["hours"].items()
        ]
        groups = [
            SuspiciousOrders(group.id, group.reason, len(group.registrations), group.ticket_count)
            for group in suspicious_totals.suspicious
        ]
        bounced = await self._people.bounces.bounced_registrations(event.id)
        view = await self._queries.event(event.id)
        counters = Counters({}) if view is None else view.counters
        summary = EventSummary(
            event=event.id,
            complete=suspicious_totals.complete and tags is not None,
            registrations=counts["registrations"],
            tickets=tickets,
            payments=payments,
            hours=hours,
            tags=tags or {},
            returned_mails=len(bounced),
            registered_twice=await orders.duplicates(),
            suspicious_orders=sum(group.orders for group in groups),
            suspicious_tickets=sum(group.ticket_count for group in groups),
            suspicious_groups=groups[:_SUSPICIOUS_GROUPS_SHOWN],
            turned_away=counters.turned_away(self._clock.now_ms()),
            figures=figures_out(total_of(figures.values())),
        )
        summary.has_invitations = await self._invitations.last_number(event.organizer, event.id) > 0
        if event.spec.draw is not None:
            summary.draw = DrawTotals(counters.has_entries, counts["entered"])
        return summary
