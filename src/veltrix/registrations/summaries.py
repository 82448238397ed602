"""The totals of an event, for its organizer."""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.commands.consistent_reads import wait_for_consistency
from veltrix.commands.event_cache import EventCache
from veltrix.events.operations import owned
from veltrix.ports.access import Scope
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.queries import Queries
from veltrix.registrations.event_totals import HOUR_MS
from veltrix.schemas.registration_responses import time_of
from veltrix.web.operations import ORGANIZER, STRONG, Operation, Shape
from veltrix.web.requests import Answer, Call, json_answer

_TICKETS: Final = ("taken", "waiting", "checked_in", "with_ticket")


class TicketTotals(msgspec.Struct):
    """Tickets or add-ons of a category: with a place, on the waitlist, and checked in. `registrations`: how
    many active ones have one."""

    category: str
    taken: int
    waiting: int
    checked_in: int
    registrations: int


class PaymentTotals(msgspec.Struct):
    """Payments in minor units, and the registrations by state of payment. `received` is what
    arrived by source, as far as that is known, and `returned_minor` what was given back of it. `paid_minor`
    is the difference. If the event is cancelled, `payers` registrations can have `returnable_minor` back."""

    currency: str
    paid_minor: int
    due_minor: int
    refund_minor: int
    registrations: dict[str, int]
    received: dict[str, int]
    returned_minor: int
    returnable_minor: int
    payers: int


class HourTotal(msgspec.Struct):
    """Registrations that came within the hour from `time`, and the tickets that these people have now."""

    time: str
    registrations: int
    tickets: int


class EventSummary(msgspec.Struct):
    """How an event is doing. `complete` is false while registrations are still being counted. `tags` has the
    most frequent tags with the number of registrations. `returned_mails`: how many registrations
    have somebody to whom a mail could not be delivered."""

    event: str
    complete: bool
    registrations: dict[str, int]
    tickets: list[TicketTotals]
    payments: PaymentTotals | None
    hours: list[HourTotal]
    tags: dict[str, int]
    returned_mails: int
    registered_twice: int


class Summaries:
    """The handler for an event's totals."""

    def __init__(self, queries: Queries, event_cache: EventCache, people: PeopleSearch) -> None:
        self._queries = queries
        self._event_cache = event_cache
        self._people = people

    @Operation(
        "GET",
        "/v1/events/{event}/summary",
        "getSummary",
        "Read how an event is doing",
        ORGANIZER,
        "Registrations by status and hour, tickets by category, and payments.",
        scope=Scope.READ,
        query=(STRONG,),
        answers={200: Shape(EventSummary, meaning="The totals")},
        problems=("unknown_event",),
    )
    async def summary(self, call: Call) -> Answer:
        """The totals of an event."""
        query = call.query("consistency")
        entry = await owned(self._event_cache, call)
        await wait_for_consistency(self._queries, query)
        found = await self._people.totals(entry.event.id)
        counted, categories = found.counted, entry.event.spec.categories
        tickets = [
            TicketTotals(each.key, *(counted[name].get(each.key, 0) for name in _TICKETS))
            for each in categories
        ]
        payments = None
        if counted["payments"]:
            paid, due, refund, *others = (
                counted["money"].get(name, 0)
                for name in ("paid", "due", "refund", "returned", "returnable", "payers")
            )
            payments = PaymentTotals(
                categories[0].currency, paid, due, refund, counted["payments"], counted["received"], *others
            )
        hours = [
            HourTotal(time_of(hour * HOUR_MS), count, found.tickets.get(hour, 0))
            for hour, count in found.hours.items()
        ]
        summary = EventSummary(
            entry.event.id, found.complete, counted["registrations"], tickets, payments, hours, found.tags,
            found.mail_returned, found.twice,
        )  # fmt: skip
        return json_answer(summary)
