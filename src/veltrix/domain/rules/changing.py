"""Rules for changing an active registration: a ticket's type or time slot, added tickets, and form answers.

Each rule checks a command (`body`), builds the registration's next version (`after`), and returns a
`StepResult` that accepts or refuses the command. Helpers return a `StepResult` only to refuse it.
"""

from __future__ import annotations

from collections import Counter
from functools import partial

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.codes import is_invitation_used
from veltrix.domain.commands import AddTicket, ChangeAnswers, DataDifference, Move
from veltrix.domain.events.event import AccessCode, Event, TicketType
from veltrix.domain.events.programme import split_ticket_kind_key, ticket_kind_key
from veltrix.domain.events.times import is_reached
from veltrix.domain.facts import PRIVATE_CHANGE, TICKET_ADDED, TICKET_CLAIMED, FactKind
from veltrix.domain.money.allocation import rates_of, settle
from veltrix.domain.money.day_refunds import record_refunded_days
from veltrix.domain.money.fees import charge_downgrade_fee
from veltrix.domain.money.refunds import delay_after_swap
from veltrix.domain.money.repricing import (
    add_priced_ticket,
    reprice_after_change,
    reprice_after_upgrade,
    reprice_ticket,
    share_quantity_discount,
)
from veltrix.domain.money.unpaid import unpaid_items
from veltrix.domain.money.vat import charged_rates, type_as_sold
from veltrix.domain.orders.groups import item_count
from veltrix.domain.orders.items import count_tickets
from veltrix.domain.orders.registration import SEATED, UNDECIDED, Registration, RegistrationStatus, Ticket
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.passes import pass_terms_of
from veltrix.domain.policies import Policy
from veltrix.domain.rules.addons import move_conflict
from veltrix.domain.rules.admission import (
    closed_refusal,
    form_refusal,
    mailbox_refusal,
    network_refusal,
    person_limit_refusal,
    ticket_code,
    ticket_type_refusal,
)
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import (
    active_ticket,
    announce_further_items,
    find_active_registration,
    find_any_registration,
    next_version,
    tickets_with,
)
from veltrix.domain.rules.memberships import prove_move, unproven_refusal
from veltrix.domain.rules.settlement import confirm_if_paid, grant_paid_addons
from veltrix.domain.rules.slots.choosing import chosen_slot
from veltrix.domain.rules.transfers import with_new_code
from veltrix.domain.slots.private import broken_group, private_party
from veltrix.domain.slots.schedule import is_attended
from veltrix.domain.slots.timetable import find_slot
from veltrix.domain.values import replace
from veltrix.domain.waitlist import PoolDemand
from veltrix.domain.waitlist_promotion import hold_s, seated_addon


def move(context: Context, body: Move) -> StepResult:
    """Move a ticket or an add-on to another slot, or to another ticket type at that type's price.

    It needs a free seat that nobody waits for. A ticket keeps its add-ons, so they must fit the new type.
    A group ticket moves as a whole. The tickets in `body.together` move to the same slot but keep their type,
    and so does the rest of a private slot's group if the buyer asks.
    """
    registration = find_active_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if context.envelope.ticket_number is not None:  # the request came through a single attendee's link
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the contact chooses what costs more")
    after = next_version(context, registration)
    needed_seats = Counter[str]()
    if (named := registration.find_item(body.ticket_number)) and named.part_of:
        body = replace(body, ticket_number=named.part_of)
    for number, type_key in _moved_items(context, registration, body).items():
        moved = _move_ticket(context, after, number, type_key, body.slot, needed_seats)
        if isinstance(moved, StepResult):
            return moved
        after.items = tickets_with(after, moved)
    if after.items == registration.items:
        return accepted()
    if refusal := _private_slot_refusal(context, registration, after):
        return refusal
    old_ticket, new_ticket = (active_ticket(version, body.ticket_number) for version in (registration, after))
    if old_ticket and new_ticket and old_ticket.ticket_type != new_ticket.ticket_type:
        if refusal := prove_move(context, body, registration, after):
            return refusal
        if context.by_registrant:
            # A downgrade counts as a partial return, which may cost a quantity discount and a fee.
            fee_basis = reprice_after_change(context.event, registration, after, old_ticket, new_ticket)
            charge_downgrade_fee(context.event, fee_basis, after, body.ticket_number, context.now_ms)
            if new_ticket.price_minor > old_ticket.price_minor:
                reprice_after_upgrade(context.event, registration, after, body.ticket_number)
        share_quantity_discount(context.event, after)
    # The new price may already exclude cancelled days of the event, which must not be refunded again.
    record_refunded_days(context.event, registration, after)
    settle(context.event, after)  # reallocate the payments to the new prices
    # A move from a free to a priced type adds unpaid tickets, which are limited for each mailbox and IP
    # network (the `origin`). Without an origin, none of the tickets were counted before.
    if not _is_exempt_from_unpaid_limit(registration):
        after.origin = registration.origin or body.origin
    if context.by_registrant and after.origin is not UNSET:
        unpaid_before = 0 if registration.origin is UNSET else count_tickets(unpaid_items(registration))
        origin = after.origin
        added_unpaid = count_tickets(unpaid_items(after)) - unpaid_before
        refusal = mailbox_refusal(context, origin.mailbox, added_unpaid)
        refusal = refusal or network_refusal(context, origin, added_unpaid)
        if refusal:
            return refusal
    grant_paid_addons(context, after)
    return _accept_move(context, registration, after, body)


def _accept_move(context: Context, before: Registration, after: Registration, body: Move) -> StepResult:
    fact = context.fact(FactKind.REGISTRATION_MOVED, after, ticket_number=body.ticket_number)
    other_numbers = [
        item.number
        for item in after.priced_units()
        if item.number != body.ticket_number and item.kind != before.item(item.number).kind
    ]
    if other_numbers:
        fact.together = (body.ticket_number, *other_numbers)
    result = accepted(fact, *confirm_if_paid(context, after))
    if body.whole_type:
        result.then = partial(announce_further_items, context, fact, other_numbers)
    return result


def _moved_items(context: Context, order: Registration, body: Move) -> dict[int, str | None]:
    """Map the number of each item that moves to its new ticket type, or to None if it keeps its type.

    Further members of group tickets come last.
    """
    retyped = [body.ticket_number]
    keeping_type = list(body.together or ())
    named = active_ticket(order, body.ticket_number)
    if named and body.whole_type and not context.by_registrant:
        retyped += [item.number for item in order.priced_units() if item.ticket_type == named.ticket_type]
    if named and body.slot not in (UNSET, named.slot) and _binds_private_groups(context, order):
        keeping_type += [member.number for member in private_party(context.event.spec, order, named)]
    # A group ticket is stored as one ticket per person, and the others point to the first (their leader).
    leader_by_member = {ticket.number: ticket.part_of for ticket in order.items if ticket.part_of}
    leaders_and_singles = [leader_by_member.get(number, number) for number in retyped + keeping_type]
    further_members = [number for number, leader in leader_by_member.items() if leader in leaders_and_singles]
    return {
        number: body.ticket_type if leader_by_member.get(number, number) in retyped else None
        for number in leaders_and_singles + further_members
    }


def _binds_private_groups(context: Context, order: Registration) -> bool:
    """Whether this command must keep the group of a private slot together."""
    return context.enforces(Policy.SMALLEST_GROUP) and not order.visit


def _private_slot_refusal(context: Context, before: Registration, after: Registration) -> StepResult | None:
    detail = broken_group(context.event.spec, before, after) if _binds_private_groups(context, before) else ""
    return refused(Refusal.SLOT_NOT_OFFERED, detail) if detail else None


def _move_ticket(
    context: Context,
    registration: Registration,
    number: int,
    new_type_key: str | None,
    slot: str | UnsetType,
    needed_seats: Counter[str],
) -> Ticket | StepResult:
    """Validate the move of one ticket or add-on and return it moved, or a refusal.

    `needed_seats` accumulates the additional seats that the command needs in each pool.
    """
    item = active_ticket(registration, number)
    if item is None:
        return refused(Refusal.UNKNOWN_TICKET, f"the registration has no active seat {number}")
    is_used_slot = is_attended(context.event.spec, registration, item)
    if context.by_registrant and (item.checked_in_ms is not None or is_used_slot):
        return refused(Refusal.TICKET_CHECKED_IN, "a seat that was checked in cannot be moved")
    if item.kept_days:  # the new type's price would be that of all days
        return refused(Refusal.UNKNOWN_TICKET, f"seat {number} ends early, and so keeps its category")
    admission_ticket = item if item.addon is UNSET else active_ticket(registration, item.addon.ticket)
    assert admission_ticket is not None, "add-ons are cancelled with their ticket"
    access_code = ticket_code(context, registration, admission_ticket)
    type_key = item.ticket_type if new_type_key is None else new_type_key
    changes_only_slot = slot is not UNSET and type_key == item.ticket_type
    if not changes_only_slot and (refusal := ticket_type_refusal(context, type_key, access_code)):
        return refusal
    # A kind is the combination of a ticket type and a slot.
    kind = _kind_after_move(context, item, type_key, slot)
    if isinstance(kind, StepResult):
        return kind
    if kind == item.kind:
        return item
    if conflict := move_conflict(context, registration, admission_ticket, item, kind):
        return refused(Refusal.ADDON_NOT_ALLOWED, conflict)
    # Buyers face extra checks. In `locked`, "" means that the whole event needs an access code.
    is_buyer_type_change = context.by_registrant and not changes_only_slot
    if (
        is_buyer_type_change
        and "" in context.event_state.locked
        and access_code is not None
        and not access_code.applies_to((type_key,))
    ):
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is not for this category")
    moved = _apply_move(context, registration, item, kind, access_code, needed_seats)
    if (
        is_buyer_type_change
        and isinstance(moved, Ticket)
        and (reason := _organizer_only_reason(context, registration, type_key))
    ):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, reason)
    return moved


def _kind_after_move(
    context: Context, ticket: Ticket, type_key: str, requested_slot: str | UnsetType
) -> str | StepResult:
    """Return the `Ticket.kind` after the move, keeping the slot if possible, or a refusal.

    Only the organizer can move a ticket out of a slot that has begun.
    """
    current_slot = find_slot(context.event.spec, ticket.slot)
    if requested_slot in (UNSET, ticket.slot) and (
        type_key == ticket.ticket_type or (current_slot and type_key in current_slot.ticket_types)
    ):
        return ticket_kind_key(type_key, ticket.slot)
    if (
        context.by_registrant
        and current_slot
        and ticket.has_place
        and is_reached(current_slot.starts_ms, context.now_ms)
    ):
        return refused(Refusal.SLOT_NOT_OFFERED, f"slot {current_slot.key!r} has begun")
    slot = chosen_slot(context, type_key, requested_slot)
    return slot if isinstance(slot, StepResult) else ticket_kind_key(type_key, slot)


def _is_even_swap(ticket: Ticket, moved: Ticket, old_type: TicketType, new_type: TicketType) -> bool:
    """Whether an add-on is swapped for one with the same price and tax, so that its invoice stays valid."""
    are_alternatives = bool(ticket.slot and moved.slot) or (
        old_type.group is not None and old_type.group == new_type.group
    )
    return (
        ticket.addon is not UNSET
        and are_alternatives
        and (ticket.price_minor, rates_of(old_type)) == (moved.price_minor, rates_of(new_type))
    )


def _is_exempt_from_unpaid_limit(registration: Registration) -> bool:
    """Whether the order is an application or a listed draw entry, which are limited in other ways."""
    entry = registration.entry
    return registration.status in UNDECIDED and (entry is UNSET or entry.listed)


def _organizer_only_reason(context: Context, registration: Registration, type_key: str) -> str | None:
    """Return why only the organizer may make this move, or None.

    An approval covers all ticket types except those that need their own approval.
    """
    spec = context.event.spec
    if registration.visit is not UNSET or pass_terms_of(spec, registration):
        return "a card is for one kind of ticket"
    ticket_type = spec.ticket_type(type_key)
    awaits_approval = registration.status is RegistrationStatus.APPLIED
    if not awaits_approval and ticket_type is not None and ticket_type.needs_approval:
        return f"people apply for category {type_key!r}"
    return None


def _apply_move(
    context: Context,
    registration: Registration,
    ticket: Ticket,
    kind: str,
    access_code: AccessCode | None,
    needed_seats: Counter[str],
) -> Ticket | StepResult:
    """Return the ticket with its new type or slot and its new price, or a refusal."""
    event = context.event_state
    spec = context.event.spec
    type_key, slot = split_ticket_kind_key(kind)
    old_type = spec.ticket_type(ticket.ticket_type)
    new_type = spec.ticket_type(type_key)
    assert old_type is not None, "a published event keeps its categories"
    assert new_type is not None, "an unknown category is refused"
    moved = replace(ticket, slot=slot or UNSET)
    if moved.slot != ticket.slot and ticket.admits:
        moved.entry_delay = delay_after_swap(
            spec, registration, ticket, moved, context.now_ms, keeps_promise=not context.by_registrant
        )
    if new_type is not old_type:
        moved = reprice_ticket(event.event, registration, moved, new_type, access_code)
        keeps_invoice = _is_even_swap(
            ticket, moved, type_as_sold(event.event, old_type, charged_rates(registration, ticket)), new_type
        )
        moved.invoiced_as = (ticket.invoiced_as or ticket.ticket_type) if keeps_invoice else UNSET
    if new_type is not old_type and ticket.addon is not UNSET:
        moved.code = (
            access_code.hash if access_code is not None and access_code.applies_to((type_key,)) else UNSET
        )
    # A ticket that has no seat yet needs neither a free seat nor a payment to move.
    if not ticket.has_place or registration.status not in SEATED:
        if ticket.addon is not UNSET:  # it joins another waitlist, at the end
            moved.addon = replace(ticket.addon, arrival=context.arrival)
        return moved
    extra_minor = moved.price_minor - ticket.price_minor
    # `hold_s` returns a duration if the difference must be paid in advance. An add-on can be held until
    # then, but a confirmed ticket cannot.
    if (
        context.by_registrant
        and ticket.addon is UNSET
        and registration.status is RegistrationStatus.CONFIRMED
        and spec.payment is not None
        and extra_minor > 0
        and hold_s(event, registration, extra_minor) is not None
    ):
        detail = "only the organizer moves a confirmed ticket that then costs more"
        return refused(Refusal.PAYMENT_REFUSED, detail)
    # Count one seat in each pool that the new kind uses and the old kind does not.
    needed_seats.update(dict(event.need_of((kind,))).keys() - dict(event.need_of((ticket.kind,))).keys())
    if not _can_extend(context, registration, tuple(sorted(needed_seats.items()))):
        target = f"slot {slot!r}" if slot else f"category {type_key!r}"
        return refused(Refusal.FULL, f"there is no room in {target}")
    if ticket.addon is UNSET or ticket.held_until_ms is not None:
        return moved
    return seated_addon(event, registration, moved, extra_minor, context.now_ms)


def add_ticket(context: Context, body: AddTicket) -> StepResult:
    """Add a ticket at its price, without an access code.

    If the registration already has seats, the ticket needs a free seat that nobody is waiting for.
    """
    registration = find_active_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if context.by_registrant and (refusal := _companion_refusal(context, registration, body)):
        return refusal
    event = context.event_state
    ticket_type = event.event.spec.ticket_type(body.ticket_type)
    if ticket_type is None or ticket_type.addon_to is not None:
        return refused(Refusal.UNKNOWN_TICKET_TYPE, f"there is no ticket {body.ticket_type!r}")
    if refusal := ticket_type_refusal(context, body.ticket_type, None):
        return refusal
    if (
        len(registration.tickets_and_donations()) + ticket_type.item_count
        > limits.TICKETS_PER_REGISTRATION_MAX
    ):
        return refused(Refusal.TICKETS_PER_PERSON, f"it has {limits.TICKETS_PER_REGISTRATION_MAX} tickets")
    slot = chosen_slot(
        context,
        body.ticket_type,
        body.slot or _slot_of_other_tickets(event.event, registration, ticket_type),
        ticket_type.item_count,
    )
    if isinstance(slot, StepResult):
        return slot
    needed_seats = event.need_of((ticket_kind_key(body.ticket_type, slot),) * ticket_type.item_count)
    if registration.status in SEATED and not _can_extend(context, registration, needed_seats):
        return refused(Refusal.FULL, f"there is no room in category {body.ticket_type!r}")
    ticket = Ticket(event.next_ticket_number, body.ticket_type, ticket_type.price_minor, ticket_type.currency)
    ticket.slot = slot or UNSET
    after = next_version(context, registration)
    if after.donor_invitation is not UNSET and context.by_registrant and ticket_type.admits:
        if is_invitation_used(event.code_uses, after.donor_invitation):
            return refused(Refusal.PARTY_TOO_LARGE, "the invitation has another registration")
        after.invitation, after.donor_invitation = after.donor_invitation, UNSET
    add_priced_ticket(event.event, after, ticket, ticket_type, context.now_ms)
    if refusal := _private_slot_refusal(context, registration, after):
        return refusal
    record_refunded_days(event.event, registration, after)
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after, reason=TICKET_ADDED)
    if after.total_minor() >= registration.total_minor():
        return accepted(fact)
    settle(event.event, after)  # the discount exceeds the new ticket's price, so a hold may be paid now
    grant_paid_addons(context, after)
    return accepted(fact, *confirm_if_paid(context, after))


def party_size(registration: Registration) -> int:
    """Count the registration's tickets, including those that were transferred to others."""
    return sum(item.admits for item in _party(registration))


def _party(registration: Registration) -> list[Ticket]:
    return [item for item in registration.items if item.addon is UNSET and (item.active or item.passed_on)]


def _companion_refusal(context: Context, registration: Registration, body: AddTicket) -> StepResult | None:
    """Refuse unless the contact's invitation and the sale allow them to add a ticket for a companion."""
    allowance = body.allowance
    if (
        allowance is UNSET
        or allowance.person != registration.person
        or context.envelope.ticket_number is not None
    ):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer adds tickets")
    if refusal := closed_refusal(context) or ticket_type_refusal(context, body.ticket_type, None):
        return refusal
    spec = context.event.spec
    added = 0 if spec.are_donations([body.ticket_type]) else item_count(spec, body.ticket_type)
    if count_tickets(_party(registration)) + added > 1 + allowance.companions:
        return refused(Refusal.PARTY_TOO_LARGE, f"the invitation allows {allowance.companions} companions")
    return unproven_refusal(context, [body.ticket_type]) or person_limit_refusal(
        context, allowance.person, len(registration.tickets()) + added, [registration]
    )


def _slot_of_other_tickets(event: Event, registration: Registration, ticket_type: TicketType) -> str | None:
    slots = (find_slot(event.spec, ticket.slot) for ticket in registration.tickets())
    return next((slot.key for slot in slots if slot and ticket_type.key in slot.ticket_types), None)


def change_answers(context: Context, body: ChangeAnswers) -> StepResult:
    """Replace names and answers. A ticket's link changes only those of its attendee.

    The first person to enter data for a ticket claims it, as if they had been registered with their address.
    An attendee who changes their address gets a new link and code, because a stranger may have the old ones.
    Organizers can change metadata in any status.
    """
    # `difference` is set only if the person would notice no change, as with new metadata.
    if body.difference and not context.by_registrant:
        registration = find_any_registration(context, body.registration)
    else:
        registration = find_active_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if refusal := form_refusal(context, body.form_version):
        return refusal
    if body.difference is DataDifference.NONE:
        return accepted()
    reason = PRIVATE_CHANGE if body.difference is DataDifference.PRIVATE else None
    number = context.envelope.ticket_number
    if number is None:  # the request is for the whole registration
        after = next_version(context, registration, payload=body.payload)
        return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=reason))
    ticket = next(ticket for ticket in registration.items if ticket.number == number)
    changed = replace(ticket, payload=body.payload)
    if ticket.payload is None:
        changed.person, reason = body.person, TICKET_CLAIMED
        if ticket.holder > 1:  # the ticket's code has been replaced
            changed.claimed = True  # otherwise the replaced code would look like a transfer
    elif ticket.person is not UNSET and ticket.person != body.person:
        changed = replace(with_new_code(context, changed), person=body.person)
        reason = TICKET_CLAIMED
    after = next_version(context, registration, items=tickets_with(registration, changed))
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, ticket_number=number, reason=reason))


def _can_extend(context: Context, registration: Registration, need: PoolDemand) -> bool:
    """Whether a seated party can get these further seats. It may fill up its own private slots."""
    event = context.event_state
    own_slots = event.exclusive_slots.intersection(ticket.slot for ticket in registration.active_tickets())
    fits_own_slots = all(count <= event.pools[pool].free for pool, count in need if pool in own_slots)
    other_need = tuple((pool, count) for pool, count in need if pool not in own_slots)
    return fits_own_slots and context.can_seat(other_need, skips_queue=context.skips_queue)
