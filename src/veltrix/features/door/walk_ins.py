"""Sells tickets at the door and checks them in: POST /v1/events/{event}/walk-ins.

One request registers the buyer, records their cash and checks each ticket in. The ids of these commands are
derived from the device's `scan_id`. A retry therefore repeats nothing, and a request with `undo` and the same
`scan_id` finds the sale to reverse.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.money.pricing import price_steps
from veltrix.domain.orders.registration import MoneySource
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import statement_of
from veltrix.features.door.access import DoorAccess
from veltrix.features.door.commands import DoorCommands
from veltrix.features.door.sale_schemas import DoorTicketIn
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.schemas.group_tickets import with_whole_groups
from veltrix.foundation.schemas.registration_requests import (
    Email,
    Key,
    Name,
    check_email,
    check_line,
)
from veltrix.foundation.schemas.registration_responses import CheckedIn
from veltrix.foundation.web.operations import ORGANIZER, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries

_ROUTE: Final = "POST /v1/events/{event}/walk-ins"
SALE_PROBLEMS: Final = (
    "unknown_event",
    "scan_reused",
    "upgrade_in_progress",
    Refusal.EVENT_CANCELLED,
    Refusal.EVENT_ENDED,
    Refusal.NOT_OPEN,
    Refusal.UNKNOWN_TICKET_TYPE,
    Refusal.TICKET_TYPE_NOT_ON_SALE,
    Refusal.NOT_ON_LIST,
    Refusal.PARTY_TOO_LARGE,
    Refusal.SLOT_NOT_OFFERED,
    Refusal.ALREADY_REGISTERED,
    Refusal.TICKETS_PER_PERSON,
    Refusal.PAYMENT_REFUSED,
    Refusal.FULL,
)


class WalkInBody(msgspec.Struct, forbid_unknown_fields=True):
    """A buyer without a ticket at the door. Repeating a request with the same `scan_id` sells nothing twice.

    Name and address are optional; without an address no mail is sent. `paid`: the buyer paid at the door.
    `count`: the number of tickets, for a group. `undo` reverses a sale that was a mistake, including the cash
    that was recorded for it.
    """

    ticket_type: Key = msgspec.field(name="category")
    scan_id: Annotated[str, Meta(min_length=1, max_length=200)]
    name: Name = ""
    email: Email | None = None
    paid: bool = False
    list: Key | None = None  # the check-in list
    undo: bool = False
    count: Annotated[int, Meta(ge=1, le=limits.TICKETS_PER_REGISTRATION_MAX)] = 1
    # The type of each ticket, if the price rises within the sale: ("early", "regular") when one early-bird
    # ticket is left for two people.
    steps: Annotated[tuple[Key, ...], Meta(max_length=limits.TICKETS_PER_REGISTRATION_MAX)] | UnsetType = (
        UNSET
    )


class WalkInOperations:
    def __init__(
        self, queries: Queries, settings: LiveSettings, submitter: CommandSubmitter, access: DoorAccess
    ) -> None:
        self._access = access
        self._queries = queries
        self._settings = settings
        self._submitter = submitter

    @Operation(
        "POST",
        "/v1/events/{event}/walk-ins",
        "registerWalkIn",
        "Register somebody at the door",
        ORGANIZER,
        "Registers the person, records the payment, and checks them in. Registration may be closed, but "
        "seats must be free. For a basket, a card or a reservation, use `sellAtDoor`.",
        scope=Scope.DOOR,
        idempotency=Idempotency.SCAN,
        example={"category": "regular", "scan_id": "door-1-0002", "paid": True},
        returns="The checked-in ticket; for a group, the first ticket",
        problems=(
            *SALE_PROBLEMS,
            "unknown_registration",
            Refusal.NOT_CONFIRMED,
            Refusal.NOT_CHECKED_IN,
            Refusal.LIST_NOT_OPEN,
        ),
    )
    async def sell(
        self, request: HttpRequest, body: WalkInBody, cached_event: CachedEvent
    ) -> JsonResponse[CheckedIn]:
        self._validate(body, cached_event)
        terms = cached_event.event.spec.payment
        if body.paid and not body.undo and terms is not None and not terms.cash_at_door:
            raise Problem(Refusal.PAYMENT_REFUSED.value)
        commands = DoorCommands(self._submitter, request, cached_event, _ROUTE, body.scan_id, body)
        rights = await self._access.rights(request.organizer_key)
        # A type that admits several people, such as a family ticket, becomes one ticket for each person.
        tickets = with_whole_groups(
            cached_event.event.spec, map(DoorTicketIn, body.steps or (body.ticket_type,) * body.count)
        )
        rights.require_sale(cached_event.event.spec, tickets)
        if body.undo:
            return await self._submitter.decided_response(request, await self._undo(commands))
        order = await commands.new_order(tickets, body.name, body.email)
        registration = await commands.register(order, MoneySource.AT_DOOR if body.paid else None)
        scans = [await commands.check_in(registration, index, body.list) for index in range(len(tickets))]
        return await self._submitter.decided_response(request, scans[0])

    def _validate(self, body: WalkInBody, cached_event: CachedEvent) -> None:
        """Raise `Problem` for an invalid body.

        Add-ons, donations and hidden ticket types are not sold here.
        """
        spec = cached_event.event.spec
        faults = list(buyer_faults(body.scan_id, body.name, body.email, self._settings))
        offered = [
            ticket_type.key
            for ticket_type in spec.ticket_types
            if ticket_type.is_for_people and not ticket_type.hidden
        ]
        if body.ticket_type not in offered:
            faults.append(FieldFault("/category", "wrong_value", {"expected": ", ".join(offered)}))
        if body.steps is not UNSET:
            steps = [step.key for step in price_steps(spec, body.ticket_type)]
            if len(body.steps) != body.count or not set(body.steps) <= set(steps):
                faults.append(
                    FieldFault("/steps", "wrong_value", {"expected": f"{body.count} × {', '.join(steps)}"})
                )
        faults += list_faults("/list", spec, body.list)
        if faults:
            raise invalid_body(*faults)

    async def _undo(self, commands: DoorCommands) -> DecidedCommand:
        """Undo the sale with this scan id. Returns the decision that undid its first check-in."""
        _, sale_fact = await self._queries.decision(commands.command_id("register")) or (None, None)
        if (
            sale_fact is None
            or (as_sold := sale_fact.fact.registration) is None
            or not as_sold.item_numbers()
        ):
            raise Problem("unknown_registration")
        current = await self._queries.registration(as_sold.id) or as_sold
        # The cash to hand back: the part of each cash payment that has not been refunded.
        cash_minor = sum(
            line.held_minor
            for line in statement_of(commands.cached_event.event, current).payments
            if line.payment.source is MoneySource.AT_DOOR
        )
        # The response needs this result. When `undo` repeats the command, its id makes that a no-op.
        undone_check_in = await commands.check_in(as_sold, index=0, list_key=None, undo=True)
        await commands.undo(current, cash_minor)
        return undone_check_in


def buyer_faults(scan_id: str, name: str, email: str | None, settings: LiveSettings) -> Iterator[FieldFault]:
    yield from check_line("/scan_id", scan_id)
    if name:
        yield from check_line("/name", name)
    if email:
        yield from check_email("/email", email, settings.current.private_domains)


def list_faults(pointer: str, spec: EventSpec, key: str | None) -> Iterator[FieldFault]:
    if key and spec.check_in_list(key) is None:
        expected = ", ".join(check_in_list.key for check_in_list in spec.all_check_in_lists())
        yield FieldFault(pointer, "wrong_value", {"expected": expected})
