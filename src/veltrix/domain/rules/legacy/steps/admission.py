"""Frozen checks of rules versions 1 to 10 on whether a person may register, regardless of free seats.

The steps call these checks in order, and the first refusal wins. Each returns a refusal, or None to pass.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import Register
from veltrix.domain.events.event import AccessCode, EventStatus, TicketType
from veltrix.domain.orders.registration import Ticket
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, refused
from veltrix.domain.rules.legacy.codes import find_code, times_used


def closed_to(context: Context) -> StepResult | None:
    """Why the event accepts no registrations now. Windows do not apply to organizers."""
    event = context.event
    status = event.status
    if status is not EventStatus.OPEN:
        if status is EventStatus.CANCELLED:
            return refused(Refusal.EVENT_CANCELLED, "the event is cancelled")
        if status is EventStatus.ENDED:
            return refused(Refusal.EVENT_ENDED, "the event has ended")
        return refused(Refusal.NOT_OPEN, f"the event is {status}")
    windows = event.spec.windows
    if not context.by_registrant or not windows:
        return None
    if any(window.contains(context.now_ms) for window in windows):
        return None
    if any(window.opens_ms is not None and window.opens_ms > context.now_ms for window in windows):
        return refused(Refusal.WINDOW_NOT_OPEN_YET, "registration has not opened yet")
    return refused(Refusal.WINDOW_OVER, "registration is over")


def access_refused(context: Context, body: Register) -> StepResult | None:
    """Why the access code is refused. Organizers need none."""
    spec = context.event.spec
    if not spec.access_codes or not context.by_registrant:
        return None
    if body.access_code is None:
        return refused(Refusal.ACCESS_CODE_REQUIRED, "registration needs an access code")
    code = spec.access_code(body.access_code)
    if code is None:
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is unknown")
    if not code.applies_to(body.ticket_types):
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is not for these categories")
    if code.uses is not None and context.event_state.code_uses.get(code.hash, 0) >= code.uses:
        return refused(Refusal.ACCESS_CODE_USED_UP, f"the access code was used {code.uses} times")
    return None


def code_refused(context: Context, body: Register) -> StepResult | None:
    """Refuse a missing or invalid access code, for events whose codes may lock single ticket types.

    A ticket with its add-ons counts as one use of the code.
    """
    event, spec = context.event_state, context.event.spec
    if not (spec.access_codes or spec.code_batches or event.locked):
        return None
    if not spec.codes_by_ticket_type:
        return access_refused(context, body)
    locked = event.locked if context.by_registrant else frozenset()
    if body.access_code is None and not locked:
        return None
    types_by_ticket = [{key} for key in body.ticket_types]
    for addon in body.addons or ():
        if 0 <= addon.ticket_number < len(types_by_ticket):
            types_by_ticket[addon.ticket_number].add(addon.ticket_type)
    if "" in locked:  # the empty key locks every ticket type
        locked_types_by_ticket = types_by_ticket
    else:
        locked_types_by_ticket = [type_keys & locked for type_keys in types_by_ticket if type_keys & locked]
    if body.access_code is None:
        return (
            refused(Refusal.ACCESS_CODE_REQUIRED, "registration needs an access code")
            if locked_types_by_ticket
            else None
        )
    code = find_code(spec, body.access_code)
    if code is None:
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is unknown")
    if code.valid is not None and not code.valid.contains(context.now_ms):
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is not valid now")
    if not all(code.unlocks(type_keys) for type_keys in locked_types_by_ticket):
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is not for these categories")
    if code.uses is None or not any(
        code.applies_to((key,)) for type_keys in types_by_ticket for key in type_keys
    ):
        return None
    uses_left = max(0, code.uses - times_used(event.code_uses, code.hash))
    if uses_left < max(1, len(locked_types_by_ticket)):
        return refused(Refusal.ACCESS_CODE_USED_UP, f"the access code is left for {uses_left} tickets")
    return None


def ticket_code(context: Context, ticket: Ticket) -> AccessCode | None:
    """The access code that a ticket used, if it is still valid."""
    code = None if ticket.code is UNSET else find_code(context.event.spec, ticket.code)
    if code is None or (code.valid is not None and not code.valid.contains(context.now_ms)):
        return None
    return code


def offer_refused(context: Context, key: str, code: AccessCode | None) -> StepResult | None:
    """Refuse an item of ticket type `key` for an existing registration that has this access code."""
    ticket_type = context.event.spec.ticket_type(key)
    if ticket_type is None:
        return refused(Refusal.UNKNOWN_TICKET_TYPE, f"there is no category {key!r}")
    if not context.by_registrant:
        return None
    if not on_sale(context, ticket_type):
        return refused(Refusal.TICKET_TYPE_NOT_ON_SALE, f"category {key!r} is not on sale now")
    if key in context.event_state.locked and (code is None or not code.unlocks((key,))):
        return refused(
            Refusal.TICKET_TYPE_NOT_ON_SALE, f"category {key!r} is only for people with a code for it"
        )
    return None


def form_refused(context: Context, version: int) -> StepResult | None:
    """Why answers to this form version are not accepted."""
    form = context.event.spec.form
    if not form.min_version <= version <= form.version:
        return refused(
            Refusal.FORM_VERSION_OUTDATED,
            f"answers are to form version {version}; {form.min_version} to {form.version} are accepted",
        )
    return None


def party_refused(context: Context, body: Register) -> StepResult | None:
    """Why these tickets cannot be registered together, even if all are free."""
    spec = context.event.spec
    off_sale: str | None = None
    for key in body.ticket_types:
        ticket_type = spec.ticket_type(key)
        if ticket_type is None:
            return refused(Refusal.UNKNOWN_TICKET_TYPE, f"there is no category {key!r}")
        if context.by_registrant and not on_sale(context, ticket_type):
            off_sale = key
    if off_sale is not None:
        return refused(Refusal.TICKET_TYPE_NOT_ON_SALE, f"category {off_sale!r} is not on sale now")
    if not 1 <= len(body.ticket_types) <= spec.tickets_per_registration:
        return refused(
            Refusal.PARTY_TOO_LARGE,
            f"{len(body.ticket_types)} seats; 1 to {spec.tickets_per_registration} are allowed",
        )
    return None


def person_refused(context: Context, person: str, ticket_count: int) -> StepResult | None:
    """Refuse `ticket_count` more tickets if they exceed the event's limits per person."""
    spec = context.event.spec
    if not spec.has_per_person_limit:
        return None
    holdings = context.event_state.person(person)
    if spec.one_per_email and holdings.registrations:
        return refused(Refusal.ALREADY_REGISTERED, "this e-mail address has a registration")
    if spec.tickets_per_person is not None and holdings.ticket_count + ticket_count > spec.tickets_per_person:
        return refused(
            Refusal.TICKETS_PER_PERSON,
            f"{holdings.ticket_count} seats are held; {spec.tickets_per_person} are allowed",
        )
    return None


def on_sale(context: Context, ticket_type: TicketType) -> bool:
    """Whether the ticket type's own window is open."""
    return ticket_type.window is None or ticket_type.window.contains(context.now_ms)
