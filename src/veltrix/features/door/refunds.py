"""Refunds a ticket at the box office to whoever presents its code: POST /v1/events/{event}/door-refunds.

Suppose that a ticket was bought for 30 in cash, and the cancellation fee is 5. The request cancels the
ticket, records a cash refund of 25, and tells the cashier to hand that back. A dry run only computes the
amount. Only cash (`AT_DOOR`) and card terminal payments are refunded here.

The cancellation and the refund for each payment method are separate commands, whose ids are derived from the
request's `scan_id`. A retry looks up their stored decisions, so that it reports the same amounts and
completes only what is missing.
"""

from __future__ import annotations

from collections import Counter
from typing import Final

from msgspec import UNSET

from veltrix.domain.accounts.account import DOOR_SOURCES, MoneySource
from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.commands import Cancel, RecordRefund
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.money.allocation import bookkeeper_of
from veltrix.domain.money.returns import ReturnedBy, judge_return
from veltrix.domain.orders.registration import ACTIVE, Registration, Ticket
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.rules.refunds import refundable_at_door
from veltrix.domain.statement import if_cancelled, statement_of
from veltrix.features.door.access import DoorAccess
from veltrix.features.door.commands import DoorCommands
from veltrix.features.door.sale_schemas import DoorRefundIn, DoorRefundOut
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.holder_versions import verify_ticket
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.web.links import Links, parse_scan
from veltrix.foundation.web.operations import ORGANIZER, Idempotency, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, JsonResponse
from veltrix.ports.access import Scope
from veltrix.ports.paging import all_registrations
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Clock

_PATH: Final = "/v1/events/{event}/door-refunds"


class DoorRefundOperations:
    def __init__(
        self, queries: Queries, links: Links, submitter: CommandSubmitter, clock: Clock, access: DoorAccess
    ) -> None:
        self._clock = clock
        self._access = access
        self._queries = queries
        self._links = links
        self._submitter = submitter

    @Operation(
        "POST",
        _PATH,
        "refundAtDoor",
        "Refund a ticket at the box office",
        ORGANIZER,
        "Cancels an unused ticket with its add-ons, and records the refund of what was paid for them at the "
        "door. Refund terms and quantity discounts apply as if the buyer cancelled online, so the refund may "
        "be zero. Refused if nothing was paid at the door.",
        scope=Scope.DOOR,
        idempotency=Idempotency.SCAN,
        example={"ticket": "T1AAAAAAAAAAAAAAAAAAAAAAA", "scan_id": "door-1-0006"},
        returns="The amounts to hand back",
        problems=(
            "unknown_event",
            "invalid_ticket",
            "scan_reused",
            Refusal.UNKNOWN_TICKET,
            Refusal.TICKET_REPLACED,
            Refusal.NOT_ON_LIST,
            Refusal.ALREADY_CHECKED_IN,
            Refusal.PAYMENT_REFUSED,
        ),
    )
    async def refund(
        self, request: HttpRequest, body: DoorRefundIn, cached_event: CachedEvent
    ) -> JsonResponse[DoorRefundOut]:
        event = cached_event.event
        request.is_dry_run = body.dry_run
        rights = await self._access.rights(request.organizer_key)
        if not rights.may_refund:
            raise Problem("forbidden", params={"scope": "may_refund"})
        registration, ticket = await self._find_ticket(event, body.ticket_code)
        if not rights.covers_sold_tickets(event.spec, registration, [ticket]):
            raise Problem(Refusal.NOT_ON_LIST.value)
        # A group ticket, such as a family ticket, is returned as a whole and with all add-ons.
        group = registration.group_of(ticket)
        ticket_numbers = tuple(
            item.number for member in group for item in registration.with_addons(member.number)
        )
        needs_cancelling = (
            ticket.active and registration.status in ACTIVE and event.status is not EventStatus.CANCELLED
        )
        commands = DoorCommands(
            self._submitter, request, cached_event, f"POST {_PATH}", body.scan_id, body=ticket.number
        )
        already_refunded = await self._already_refunded(commands)
        now_ms = self._clock.now_ms()

        def amounts_if_returned(by: ReturnedBy) -> Counter[MoneySource]:
            after = (
                if_cancelled(event, registration, ticket, now_ms, by) if needs_cancelling else registration
            )
            return _refundable(after, ticket_numbers)

        # Require a payment at the door, even if fees will use it up. A retry may find that money gone.
        was_paid_at_door = bool(amounts_if_returned(ReturnedBy.ORGANIZER) or already_refunded)
        verdict = judge_return(event.spec, registration, ticket, now_ms, ReturnedBy.BOX_OFFICE)
        # A ticket that may not be returned is refused, unless it needs no cancelling and door money for it
        # is already refundable or refunded.
        if verdict.refusal and (needs_cancelling or not was_paid_at_door):
            raise Problem(Refusal.ALREADY_CHECKED_IN.value)
        if not (was_paid_at_door or await self._cancelled_without_refund(commands, ticket_numbers)):
            raise Problem(Refusal.PAYMENT_REFUSED.value)
        amounts = amounts_if_returned(ReturnedBy.BOX_OFFICE)
        if not body.dry_run:
            if needs_cancelling and not already_refunded:
                cancel = Cancel(registration.id, ticket.number, returned=True)
                registration = (await commands.submit("cancel", cancel)).registration or registration
            # The union of two counters keeps the larger amount of each payment method.
            amounts = already_refunded | _refundable(registration, ticket_numbers)
            if not (amounts or await self._cancelled_without_refund(commands, ticket_numbers)):
                raise Problem(Refusal.PAYMENT_REFUSED.value)  # another device has undone or refunded the sale
            await _record_refunds(commands, registration, ticket_numbers, amounts)
        cash_minor, terminal_minor = amounts[MoneySource.AT_DOOR], amounts[MoneySource.TERMINAL]
        return commands.respond(
            DoorRefundOut(registration.id, ticket.ticket_type, ticket.currency, cash_minor, terminal_minor)
        )

    async def _find_ticket(self, event: Event, text: str) -> tuple[Registration, Ticket]:
        number_and_holder = await verify_ticket(
            self._links, self._queries, event.id, parse_scan(text).ticket_code
        )
        if number_and_holder is None:
            raise Problem("invalid_ticket")
        async for registration in all_registrations(self._queries, Filter(event.id)):
            for ticket in registration.tickets(with_ended=True):
                # A transfer raises the holder version, so a previous holder's code matches no ticket.
                if (ticket.number, ticket.holder) == number_and_holder and ticket.passed_on is UNSET:
                    return registration, ticket
        raise Problem(Refusal.TICKET_REPLACED.value)

    async def _cancelled_without_refund(
        self, commands: DoorCommands, ticket_numbers: tuple[int, ...]
    ) -> bool:
        """Whether this request cancelled the tickets, and the organizer keeps all that was paid for them.

        That happens if the fee equals the price, or if the remaining tickets lose a quantity discount.
        """
        decision, change = await self._queries.decision(commands.command_id("cancel")) or (None, None)
        if not decision or not change or decision.outcome is not Outcome.ACCEPTED:
            return False
        cancelled = change.fact.registration
        if not cancelled:
            return False
        paid_minor = statement_of(commands.cached_event.event, cancelled).paid_minor
        return paid_minor > 0 and not _refundable(cancelled, ticket_numbers)

    async def _already_refunded(self, commands: DoorCommands) -> Counter[MoneySource]:
        """Return what earlier attempts of this request have refunded, by payment method."""
        amounts = Counter[MoneySource]()
        for source in DOOR_SOURCES:
            _, change = await self._queries.decision(commands.command_id(source)) or (None, None)
            if not change:
                continue
            for entry in change.fact.entries:
                if entry.kind is EntryKind.REFUND:
                    amounts[source] += entry.amount_minor
        return amounts


async def _record_refunds(
    commands: DoorCommands,
    registration: Registration,
    ticket_numbers: tuple[int, ...],
    amounts: Counter[MoneySource],
) -> None:
    payments = bookkeeper_of(registration).payments.values()
    for source, amount_minor in amounts.items():
        refund = RecordRefund(
            registration.id,
            registration.person,
            amount_minor,
            source,
            payments=tuple(payment.id for payment in payments if payment.source is source),
            only_tickets=ticket_numbers,
            device=commands.device,
        )
        await commands.submit(source, refund)


def _refundable(registration: Registration, ticket_numbers: tuple[int, ...]) -> Counter[MoneySource]:
    """Return the refundable door payments for these tickets by payment method, excluding retained fees."""
    bookkeeper = bookkeeper_of(registration)
    amounts = Counter[MoneySource]()
    for part in refundable_at_door(registration, bookkeeper.refundable(), ticket_numbers):
        source = bookkeeper.payments[part.payment].source
        if source in DOOR_SOURCES:
            amounts[source] += bookkeeper.funds[part]
    return amounts
