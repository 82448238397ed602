"""The bulk actions that discontinue a ticket or add-on category, such as a workshop that does not take place.

The category is taken off sale, and its holders get the organizer's message if there is one. Then `actions`
cancels its seats or moves them to another category: waitlisted ones first, so that nobody is promoted to a
freed seat.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

import msgspec
from msgspec import UNSET

from veltrix.domain.events.event import Event, EventSpec
from veltrix.domain.money.repricing import repriced
from veltrix.domain.orders.registration import ACTIVE, Registration, Ticket
from veltrix.domain.statement import if_changed, statement_of
from veltrix.jobs.api_requests import JobApiClient
from veltrix.jobs.runner import AnyJobContext, JobContext
from veltrix.messaging.message_schemas import Texts
from veltrix.organizers.bulk.job_reports import ReportProgress
from veltrix.ports.system import Clock
from veltrix.schemas.registration_responses import format_timestamp
from veltrix.web.problems import FieldFault, Problem, invalid_body

_POLL_MS: Final = 1_000
_FINAL_MESSAGE_STATUSES: Final = ("sent", "stopped")
_ATTEMPTS: Final = 5


def validate_discontinuation(spec: EventSpec, category: str, to: str | None) -> None:
    """Raise `Problem` unless the category exists and `to` is a valid target. `to` is None if the seats are
    cancelled."""
    kinds = {candidate.key: (candidate.addon_to is None, candidate.admits) for candidate in spec.categories}
    if category not in kinds:
        raise _unknown_category("/category", category, kinds)
    others = [key for key, kind in kinds.items() if kind == kinds[category] and key != category]
    if to is not None and to not in others:
        raise _unknown_category("/to", to, others)


def _unknown_category(field: str, value: str, expected: Iterable[str]) -> Problem:
    return invalid_body(FieldFault(field, "no_category", {"given": value, "expected": ", ".join(expected)}))


def has_category(registration: Registration, category: str) -> bool:
    """Whether a registration has, or is waitlisted for, a seat of this category."""
    return registration.status in ACTIVE and any(
        ticket.category == category for ticket in registration.active_seats()
    )


def discontinuation_requests(registration: Registration, category: str, to: str) -> list[tuple[str, Any]]:
    """The requests that cancel a registration's seats of this category, or move them to the category `to`."""
    path = f"/v1/registrations/{registration.id}"
    seats = [
        ticket.number
        for ticket in registration.active_seats()
        if ticket.category == category and not ticket.part_of
    ]
    if to:
        return [(f"{path}/move", {"seat": number, "category": to}) for number in seats]
    return [(f"{path}/cancel", {"seat": number}) for number in seats]


def discontinuation_refund_minor(event: Event, registration: Registration, category: str, to: str) -> int:
    """By how much the discontinuation increases the refund due to this registration."""
    before = statement_of(event, registration)
    if not before.paid_minor:
        return 0
    target = event.spec.category(to)
    discontinued = {ticket.number for ticket in registration.active_seats() if ticket.category == category}

    def change(seat: Ticket) -> Ticket:
        if seat.number in discontinued and target is not None:
            return repriced(event, registration, seat, target, None)
        ends = seat.number in discontinued or (seat.addon is not UNSET and seat.addon.ticket in discontinued)
        return replace(seat, active=False) if ends else seat

    after = statement_of(event, if_changed(event, registration, change))
    return max(0, after.refundable_minor - before.refundable_minor)


class DiscontinuationProgress(ReportProgress):
    """Which parts of `TicketDiscontinuation.prepare` are done."""

    off_sale: bool = msgspec.field(default=False, name="closed")
    message_sent: bool = msgspec.field(default=False, name="told")


class TicketDiscontinuation:
    """The idempotent preparations before the first seat is cancelled or moved."""

    def __init__(self, clock: Clock, requests: JobApiClient) -> None:
        self._clock = clock
        self._requests = requests

    async def prepare(
        self,
        context: JobContext[object, DiscontinuationProgress],
        category: str,
        people: Mapping[str, str],
        texts: Texts | None,
    ) -> int | None:
        """Take the category off sale and send the message. Returns when to poll again; None once the seats
        can be processed."""
        progress = context.progress
        if not progress.off_sale:
            await self._take_off_sale(context, category)
            progress.off_sale = True
        if not texts or progress.message_sent:
            return None
        path = f"/v1/events/{context.event}/messages"
        message = {"to": people, "texts": texts, "send": {"when": "now"}}
        created = await self._requests.send(context, "POST", path, message, key="message")
        view = await self._requests.send(context, "GET", f"{path}/{created['message']['id']}")
        if (
            view["message"]["status"] not in _FINAL_MESSAGE_STATUSES
        ):  # recipients are selected while it is being sent
            return self._clock.now_ms() + _POLL_MS
        progress.message_sent = True
        return None

    async def _take_off_sale(self, context: AnyJobContext, category: str) -> None:
        """End the category's sale now, unless it has already ended."""
        path, now_ms = f"/v1/events/{context.event}", self._clock.now_ms()
        for attempt in range(_ATTEMPTS):
            event = await self._requests.send(context, "GET", path)
            categories = event["categories"]
            (category_body,) = (candidate for candidate in categories if candidate["key"] == category)
            if category_body.get("closes_at") and category_body["closes_at"] <= format_timestamp(now_ms):
                return
            category_body["closes_at"] = format_timestamp(now_ms)
            if category_body.get("opens_at") and category_body["opens_at"] >= category_body["closes_at"]:
                category_body["opens_at"] = None
            version, key = event["version"], f"off-sale-{attempt}-{event['version']}"
            body = {"categories": categories}
            try:
                await self._requests.send(context, "PATCH", path, body, key=key, version=version)
            except Problem as problem:
                if problem.status not in (409, 412):  # somebody else changed the event
                    raise
            else:
                return
        raise Problem("overloaded")
