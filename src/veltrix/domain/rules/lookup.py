"""Helpers with which rules look up a command's registration and tickets, and check the sender's access.

The `find_*` functions return either the registration or a refusal (a `StepResult`). Registrants authenticate
with a link that contains a holder version, a counter that each ticket transfer increments.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET
from msgspec.structs import replace

from veltrix.domain.commands import Actor
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import Fact
from veltrix.domain.history.accounts import open_account
from veltrix.domain.orders.registration import (
    ACTIVE,
    Payment,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, refused
from veltrix.domain.state import EventState


def find_any_registration(context: Context, registration_id: str) -> Registration | StepResult:
    """Return the registration even if its event is cancelled. Refuse an outdated link or version."""
    registration = context.event_state.registrations.get(registration_id)
    if (
        registration is None
        or registration.event != context.event.id
        or registration.status is RegistrationStatus.DELETED
    ):
        return unknown_registration(registration_id)
    envelope = context.envelope
    holder = registration.holder
    if envelope.ticket_number is not None:  # the link of a single ticket
        ticket = active_ticket(registration, envelope.ticket_number)
        holder = 0 if ticket is None else ticket.holder  # no link has version 0, so it is refused below
    if (context.by_registrant or envelope.holder is not None) and envelope.holder != holder:
        return refused(Refusal.LINK_REPLACED, "the registration was transferred; this link no longer counts")
    if envelope.version is not None and envelope.version != registration.version:
        detail = f"it is of version {registration.version}, not {envelope.version}"
        return refused(Refusal.VERSION_CONFLICT, detail)
    return registration


def find_registration(context: Context, registration_id: str) -> Registration | StepResult:
    """Return the registration, but refuse all senders except the system if the event is cancelled."""
    if context.envelope.actor is not Actor.SYSTEM and context.event.status is EventStatus.CANCELLED:
        return refused(Refusal.EVENT_CANCELLED, "the event is cancelled")
    return find_any_registration(context, registration_id)


def find_active_registration(context: Context, registration_id: str) -> Registration | StepResult:
    """Return the registration as `find_registration` does, but refuse it unless it is active."""
    registration = find_registration(context, registration_id)
    if isinstance(registration, StepResult) or registration.status in ACTIVE:
        return registration
    return not_active(registration)


def find_for_bookkeeping(context: Context, registration_id: str, detail: str) -> Registration | StepResult:
    """Return the registration whatever its status or its event's. Refuse registrants with `detail`."""
    registration = context.event_state.registrations.get(registration_id)
    if registration is None or registration.event != context.event.id:
        return unknown_registration(registration_id)
    return refused(Refusal.ORGANIZER_MUST_CONFIRM, detail) if context.by_registrant else registration


def find_for_payment(context: Context, registration_id: str) -> Registration | StepResult:
    """Like `find_for_bookkeeping`, but treat a deleted registration as unknown."""
    registration = context.event_state.registrations.get(registration_id)
    if registration is not None and registration.status is RegistrationStatus.DELETED:
        return unknown_registration(registration_id)
    return find_for_bookkeeping(context, registration_id, "only the organizer records payments")


def unknown_registration(registration_id: str) -> StepResult:
    return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {registration_id}")


def not_active(registration: Registration) -> StepResult:
    return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")


def active_ticket(registration: Registration, number: int) -> Ticket | None:
    return next((ticket for ticket in registration.items if ticket.active and ticket.number == number), None)


def active_addons(registration: Registration, ticket_number: int) -> list[Ticket]:
    """The active add-ons of the ticket with this number."""
    return [item for item in registration.items if item.active and is_addon_to(item, ticket_number)]


def is_addon_to(item: Ticket, ticket_number: int) -> bool:
    return item.addon is not UNSET and item.addon.ticket == ticket_number


def link_covers(context: Context, item: Ticket) -> bool:
    """Whether the sender may change the item. A ticket's link covers only that ticket and its add-ons."""
    linked_number = context.envelope.ticket_number
    return linked_number is None or item.number == linked_number or is_addon_to(item, linked_number)


def tickets_with(registration: Registration, changed: Ticket) -> tuple[Ticket, ...]:
    """Return the registration's tickets, with `changed` replacing the ticket of the same number."""
    return tuple(changed if ticket.number == changed.number else ticket for ticket in registration.items)


def payment_of(registration: Registration) -> Payment:
    """Return the registration's payment terms, defaulting to bank transfer if it has none."""
    return Payment(PaymentMethod.TRANSFER) if registration.payment is UNSET else registration.payment


def next_version(context: Context, registration: Registration, **changes: object) -> Registration:
    """Return a copy of the registration with the next version and `changes`. The caller may modify it."""
    after = registration.following(context.now_ms)
    for name, value in changes.items():
        setattr(after, name, value)
    # A registration that was stored without an account gets one with its first change.
    open_account(context.event.spec, registration, after)
    mark_account(after)
    return after


def further_facts(event: EventState, first: Fact, numbers: Sequence[int], now_ms: int) -> list[Fact]:
    """Repeat the applied fact `first` for each item in `numbers`, because a webhook names only one item."""
    order = first.registration and event.registrations[first.registration.id]
    assert order is not None, "its items were just changed"
    facts = []
    for number in numbers:
        order = order.following(now_ms)
        facts.append(
            Fact(
                first.kind,
                first.event,
                first.organizer,
                order,
                ticket_number=number,
                reason=first.reason,
                together=first.together,
            )
        )
    return facts


def announce_further_items(context: Context, first: Fact, numbers: Sequence[int]) -> StepResult:
    return StepResult(further_facts(context.event_state, first, numbers, context.now_ms))


def mark_account(after: Registration) -> None:
    """Mark the account as one that keeps test money and donations apart.

    A stored account without these marks keeps its amounts until its registration changes.
    """
    if not after.account:
        return
    if after.account.test_payments:
        after.account = replace(after.account, separates_test_money=True)
    # A fee that was charged for a donation is in the books and on invoices, so it stays a fee.
    donations = after.donations(with_ended=True)
    if donations and not any(item.fee_minor for item in donations):
        after.account = replace(after.account, keeps_donations=True)
