"""API operations that list and settle online payments and refunds that match no registration.

Restoring a backup may lose a registration whose payment the provider still has. The organizer refunds such a
payment, assigns it to a registration, or marks it as handled. The choice is saved first and then carried out,
so that a background worker can finish it if the provider does not respond.

An item of the API is a list of stored records. It usually has one record, but the refunded tickets of one
payment are combined.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from enum import StrEnum
from typing import Annotated, Final

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.domain.outcomes import Refusal
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.features.payments.online.unaccounted import (
    Unaccounted,
    UnaccountedKind,
    UnaccountedState,
    UnaccountedStore,
)
from veltrix.features.payments.online.unaccounted_work import UnaccountedWork
from veltrix.features.registrations.booked_occurrences import decrypt_contact
from veltrix.formats.encoding.encryption import Person
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.cursors import paginate
from veltrix.foundation.web.operations import CURSOR, ORGANIZER, Operation, limit_param
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Queries
from veltrix.ports.registration import Ports
from veltrix.ports.vault import Vault


class SettleAction(StrEnum):
    """`handled` moves no money. The others are for an `unknown_payment`."""

    REFUND = "refund"
    ASSIGN = "assign"
    HANDLED = "handled"


class SettleBody(msgspec.Struct, forbid_unknown_fields=True):
    """Refund the payment, assign it to `registration`, or say that you have handled it."""

    action: SettleAction
    registration: Annotated[str, Meta(max_length=64)] = ""
    # The largest overpayment that the organizer accepts in an assignment. The overpayment is refunded.
    excess_minor: Annotated[int, Meta(ge=0)] = 0


class UnaccountedOut(msgspec.Struct):
    """Money that is unaccounted for. `amount_minor` is the remainder of an unknown payment, or the refunded
    amount. `payment` is our id of the payment, and `provider_id` its id at the provider. `name` and `email`
    are the payer's, and `title` is the event's; for an unknown payment, they come from the provider. `detail`
    says why its refund failed."""

    id: str
    kind: UnaccountedKind
    state: UnaccountedState
    amount_minor: int
    currency: str
    at: str
    payment: str
    provider: str
    provider_id: str
    name: str | None
    email: str | None
    title: str | None
    event: str | None
    registration: str | None
    detail: str


class UnaccountedList(msgspec.Struct):
    """A page of `total` items, the oldest first."""

    items: list[UnaccountedOut]
    total: int
    next_cursor: str | None = None


EXCESS_FIELD: Final = "/excess_minor"
_STATES_BY_ACTION: Final = {
    SettleAction.REFUND: (UnaccountedState.REFUNDING, UnaccountedState.REFUNDED),
    SettleAction.ASSIGN: (UnaccountedState.ASSIGNING, UnaccountedState.ASSIGNED),
    SettleAction.HANDLED: (UnaccountedState.HANDLED,),
}
"""The states that each action leads to, in order."""


class UnaccountedOperations:
    def __init__(
        self,
        ports: Ports,
        event_cache: EventCache,
        store: UnaccountedStore,
        payments: RecordStore[PaymentRecord],
        work: UnaccountedWork,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._store = store
        self._payments = payments
        self._work = work

    @Operation(
        "GET",
        "/v1/unaccounted-payments",
        "listUnaccountedPayments",
        "List unaccounted online payments",
        ORGANIZER,
        "Payments that belong to no registration since a backup was restored, and valid tickets that your"
        " provider has refunded.",
        scope=Scope.READ,
        query=(CURSOR, limit_param(limits.PAGE_MAX_ROWS)),
        returns="The unsettled items",
        problems=("bad_cursor",),
    )
    async def list(self, request: HttpRequest, organizer: str, query: Query) -> UnaccountedList:
        unsettled_items = await self._store.unsettled(organizer)
        page, next_cursor = paginate(
            unsettled_items, lambda item: item[0].id, request, query, limits.PAGE_MAX_ROWS
        )
        items = [await self._describe(item) for item in page]
        return UnaccountedList(items, len(unsettled_items), next_cursor)

    @Operation(
        "POST",
        "/v1/unaccounted-payments/{payment}/settle",
        "settleUnaccountedPayment",
        "Settle an unaccounted online payment",
        ORGANIZER,
        "If the provider does not respond, the action is retried later. An assigned payment is divided "
        "among the dates of a booking. If it exceeds the amount due, the request is refused unless "
        "`excess_minor` accepts the refund of the rest.",
        scope=Scope.WRITE,
        replay="settle",
        example={"action": "refund"},
        returns="The item",
        problems=("unknown_payment", "unknown_registration", Refusal.PAYMENT_REFUSED),
    )
    async def settle(self, organizer: str, payment_id: str, body: SettleBody) -> UnaccountedOut:
        record = await self._store.get(organizer, payment_id)
        if record is None:
            raise Problem("unknown_payment")
        target = body.registration if body.action is SettleAction.ASSIGN else ""
        others = []
        # If the record already shows this choice, the request is a retry and only reads the result.
        if record.value.state not in _STATES_BY_ACTION[body.action] or record.value.target != target:
            if body.action is SettleAction.ASSIGN and record.value.state is UnaccountedState.OPEN:
                await self._check_assignment(record, body)
            # An item may consist of several records. The requested one is settled last, so that a retry after
            # an interruption still settles the others.
            others = [
                await self._settle(part, body.action, target) for part in await self._other_parts(record)
            ]
            record = await self._settle(record, body.action, target)
        return await self._describe([record, *others])

    async def _describe(self, item: Sequence[Record[Unaccounted]]) -> UnaccountedOut:
        return await describe(self._ports.queries, self._ports.vault, self._payments, item)

    async def _other_parts(self, record: Record[Unaccounted]) -> Sequence[Record[Unaccounted]]:
        for item in await self._store.unsettled(record.document.organizer):
            if any(part.id == record.id for part in item):
                return [part for part in item if part.id != record.id]
        return ()

    async def _settle(
        self, record: Record[Unaccounted], action: SettleAction, target: str
    ) -> Record[Unaccounted]:
        record = await self._save_decision(record, action, target)
        with suppress(PortError, Problem):  # the background worker retries
            record = await self._work.advance(record)
        return record

    async def _save_decision(
        self, record: Record[Unaccounted], action: SettleAction, target: str
    ) -> Record[Unaccounted]:
        unaccounted = record.value
        now_ms = self._ports.clock.now_ms()
        if unaccounted.state is not UnaccountedState.OPEN:
            raise Problem(Refusal.PAYMENT_REFUSED.value)
        if action is not SettleAction.HANDLED and unaccounted.kind is not UnaccountedKind.UNKNOWN_PAYMENT:
            raise invalid_body(FieldFault("/action", "wrong_value", {"expected": SettleAction.HANDLED.value}))
        unaccounted = replace(unaccounted, state=_STATES_BY_ACTION[action][0], target=target, detail="")
        if action is SettleAction.REFUND:
            # The timestamp gives a refund that follows a failed one a new id.
            unaccounted.refund, unaccounted.attempt = f"{record.id}-u{now_ms:x}", 1
        due_ms = now_ms + limits.PROVIDER_RETRY_S * 1000
        if (decided := await self._store.current.change(record, unaccounted, due_ms=due_ms)) is None:
            raise Problem("unavailable").retry_after(1)
        return decided

    async def _check_assignment(self, record: Record[Unaccounted], body: SettleBody) -> None:
        """Raise `Problem` unless the registration can take the payment with at most the accepted excess."""
        registration = await self._ports.queries.registration(body.registration)
        if registration is None:
            raise Problem("unknown_registration")
        cached_event = await self._event_cache.find(registration.event)
        if cached_event.event.organizer != record.document.organizer:
            raise Problem("unknown_registration")
        if not registration.has_price() or registration.currency != record.value.currency:
            raise Problem(Refusal.PAYMENT_REFUSED.value)
        if (excess_minor := await self._work.excess_minor(record.value, registration)) > body.excess_minor:
            raise invalid_body(FieldFault(EXCESS_FIELD, "wrong_value", {"expected": excess_minor}))


async def describe(
    queries: Queries, vault: Vault, payments: RecordStore[PaymentRecord], item: Sequence[Record[Unaccounted]]
) -> UnaccountedOut:
    """Build the API representation of an item returned by `UnaccountedStore.unsettled`."""
    record = item[0]
    unaccounted = record.value
    provider_payment = unaccounted.listed
    name = email = title = ""
    if provider_payment is not None:
        name, email, title = provider_payment.payer_name, provider_payment.payer_email, provider_payment.title
    if not email and (payer := await _payer(queries, vault, payments, record)):
        name = name or payer.name
        email = payer.email
    if not title and record.document.event and (view := await queries.event(record.document.event)):
        title = view.event.spec.title.best("")
    is_payment = unaccounted.kind is UnaccountedKind.UNKNOWN_PAYMENT
    return UnaccountedOut(
        record.id,
        unaccounted.kind,
        unaccounted.state,
        unaccounted.left_minor if is_payment else sum(part.value.amount_minor for part in item),
        unaccounted.currency,
        format_timestamp(unaccounted.at_ms),
        unaccounted.payment,
        unaccounted.provider,
        unaccounted.shown_id,
        name or None,
        email or None,
        title or None,
        record.document.event or None,
        unaccounted.registration or None,
        unaccounted.detail,
    )


async def _payer(
    queries: Queries, vault: Vault, payments: RecordStore[PaymentRecord], record: Record[Unaccounted]
) -> Person | None:
    """Return the stored payer, or else the registration's contact.

    After a ticket transfer, the contact is not the person who paid, so the payer stays unknown.
    """
    unaccounted = record.value
    if unaccounted.kind is not UnaccountedKind.UNKNOWN_PAYMENT:
        payment = await payments.get(record.document.organizer, unaccounted.payment)
        if payment is not None and payment.value.payer is not None:
            return (await decrypt_payloads(vault, payment.document.event, [payment.value.payer]))[0]
    registration = await queries.registration(unaccounted.registration) if unaccounted.registration else None
    if registration is None or registration.is_passed_on:
        return None
    return await decrypt_contact(vault, registration)
