"""Helpers for the bulk job in `actions.py` that discontinues a ticket type or add-on.

Say a workshop is called off. For the preview, the job adds up `discontinuation_refund_minor`. Once the
organizer confirms, `TicketDiscontinuation.prepare` takes the workshop off sale and mails their message to its
attendees. The job then sends each registration's `discontinuation_requests`, which cancel the tickets or move
them to another type. All changes go through Veltrix's own HTTP API.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec
from msgspec import UNSET

from veltrix.domain.events.event import Event, EventSpec
from veltrix.domain.money.repricing import reprice_ticket
from veltrix.domain.orders.registration import ACTIVE, Registration, Ticket
from veltrix.domain.statement import statement_of, with_changed_tickets
from veltrix.domain.values import replace
from veltrix.features.bulk.job_reports import ReportProgress
from veltrix.features.messaging.message_schemas import Texts
from veltrix.foundation.jobs.api_requests import JobApiClient
from veltrix.foundation.jobs.runner import AnyJobContext, JobContext
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.ports.system import Clock

_POLL_MS: Final = 1_000
_FINAL_MESSAGE_STATUSES: Final = ("sent", "stopped")
_ATTEMPTS: Final = 5


def validate_discontinuation(spec: EventSpec, type_key: str, target_key: str | None) -> None:
    """Raise `Problem` unless the ticket type exists and `target_key` names another type of the same kind.

    `target_key` is None if the tickets are to be cancelled instead of moved.
    """
    # Two types are of the same kind if both or neither are add-ons, and they admit equally many people.
    kinds = {candidate.key: (candidate.addon_to is None, candidate.admits) for candidate in spec.ticket_types}
    if type_key not in kinds:
        raise _unknown_ticket_type("/category", type_key, kinds)
    valid_targets = [key for key, kind in kinds.items() if kind == kinds[type_key] and key != type_key]
    if target_key is not None and target_key not in valid_targets:
        raise _unknown_ticket_type("/to", target_key, valid_targets)


def _unknown_ticket_type(field: str, value: str, expected: Iterable[str]) -> Problem:
    return invalid_body(FieldFault(field, "no_category", {"given": value, "expected": ", ".join(expected)}))


def has_ticket_type(registration: Registration, type_key: str) -> bool:
    """Whether a registration has, or is waitlisted for, a ticket of this type."""
    return registration.status in ACTIVE and any(
        ticket.ticket_type == type_key for ticket in registration.priced_units()
    )


def discontinuation_request(
    registration: Registration, type_key: str, target_key: str
) -> tuple[str, Any] | None:
    """Return the path and body of the API request that moves a registration's tickets to the target type.

    If `target_key` is empty, the request cancels the tickets. None if the registration has no such ticket.
    """
    numbers = [ticket.number for ticket in registration.priced_units() if ticket.ticket_type == type_key]
    if not numbers:
        return None
    first, *others = numbers
    body: dict[str, Any] = {"seat": first} | ({"category": target_key} if target_key else {})
    if others:
        body |= {"whole_category": True} if target_key else {"together": others}
    return f"/v1/registrations/{registration.id}/{'move' if target_key else 'cancel'}", body


def discontinuation_refund_minor(
    event: Event, registration: Registration, type_key: str, target_key: str
) -> int:
    """Return how much more becomes refundable, in minor units, by trying the change on a copy."""
    balance_before = statement_of(event, registration)
    if not balance_before.paid_minor:
        return 0
    target = event.spec.ticket_type(target_key)
    items = registration.places() + registration.donations()
    discontinued = {item.number for item in items if item.ticket_type == type_key}

    def change(ticket: Ticket) -> Ticket:
        if ticket.number in discontinued and target is not None:
            return reprice_ticket(event, registration, ticket, target, code=None)
        is_affected = ticket.number in discontinued or (
            ticket.addon is not UNSET and ticket.addon.ticket in discontinued
        )
        return replace(ticket, active=False) if is_affected and target is None else ticket

    balance_after = statement_of(event, with_changed_tickets(event, registration, change))
    return max(0, balance_after.refundable_minor - balance_before.refundable_minor)


class DiscontinuationProgress(ReportProgress):
    """Which parts of `TicketDiscontinuation.prepare` are done."""

    off_sale: bool = msgspec.field(default=False, name="closed")
    message_sent: bool = msgspec.field(default=False, name="told")


class TicketDiscontinuation:
    """The idempotent preparations before the first ticket is cancelled or moved."""

    def __init__(self, clock: Clock, requests: JobApiClient) -> None:
        self._clock = clock
        self._api_client = requests

    async def prepare(
        self,
        context: JobContext[object, DiscontinuationProgress],
        type_key: str,
        recipient_filter: Mapping[str, str],
        texts: Texts | None,
    ) -> int | None:
        """Take the ticket type off sale and send the organizer's message.

        Returns the time (ms since the epoch) at which to call again, or None once the tickets can be
        processed.
        """
        progress = context.progress
        if not progress.off_sale:
            await self._take_off_sale(context, type_key)
            progress.off_sale = True
        if not texts or progress.message_sent:
            return None
        path = f"/v1/events/{context.event}/messages"
        message = {"to": recipient_filter, "texts": texts, "send": {"when": "now"}}
        created = await self._api_client.send(context, "POST", path, message, item_key="message")
        view = await self._api_client.send(context, "GET", f"{path}/{created['message']['id']}")
        # Recipients are selected during sending, so the tickets must not change until the message is sent.
        if view["message"]["status"] not in _FINAL_MESSAGE_STATUSES:
            return self._clock.now_ms() + _POLL_MS
        progress.message_sent = True
        return None

    async def _take_off_sale(self, context: AnyJobContext, type_key: str) -> None:
        """End the ticket type's sale now, unless it has already ended.

        The update replaces all ticket types, so it is conditional on the event's version, and retried after a
        conflict. A future opening time is removed, because a sale cannot close before it opens.
        """
        path = f"/v1/events/{context.event}"
        now_ms = self._clock.now_ms()
        for attempt in range(_ATTEMPTS):
            event = await self._api_client.send(context, "GET", path)
            ticket_types = event["categories"]
            (ticket_type,) = (candidate for candidate in ticket_types if candidate["key"] == type_key)
            if ticket_type.get("closes_at") and ticket_type["closes_at"] <= format_timestamp(now_ms):
                return
            ticket_type["closes_at"] = format_timestamp(now_ms)
            if ticket_type.get("opens_at") and ticket_type["opens_at"] >= ticket_type["closes_at"]:
                ticket_type["opens_at"] = None
            version, idempotency_key = event["version"], f"off-sale-{attempt}-{event['version']}"
            body = {"categories": ticket_types}
            try:
                await self._api_client.send(
                    context, "PATCH", path, body, item_key=idempotency_key, version=version
                )
            except Problem as problem:
                if problem.status not in (409, 412):  # somebody else changed the event
                    raise
            else:
                return
        raise Problem("overloaded")
