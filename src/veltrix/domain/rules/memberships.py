"""Checks orders for ticket types that require a membership list.

No rule reads a list. The sender of a command has verified the buyer's address and looked it up, and states
the result in a `MemberProof`. Suppose that Ada and her son are both listed under her address: her proof then
has two memberships, and she may have two tickets of a type that allows one per member.

The order keeps these numbers, so that the limit also holds if it expires and is paid later.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from msgspec import UNSET

from veltrix.domain.commands import Move, Register
from veltrix.domain.events.event import EventSpec
from veltrix.domain.money.pricing import first_step
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.policies import Policy
from veltrix.domain.rules.context import Context, refused


def is_members_order(spec: EventSpec, order: Registration) -> bool:
    """Whether the contact has proven a membership, or has a members' ticket from the organizer."""
    if order.memberships is not UNSET:
        return True
    return any(spec.membership_terms(ticket.ticket_type) for ticket in order.tickets())


def new_order_refusal(
    context: Context, body: Register, replaced: Sequence[Registration]
) -> StepResult | None:
    """Refuse if the buyer lacks a membership for a ticket, or would have too many such tickets."""
    if body.member is UNSET:
        return unproven_refusal(context, body.ticket_types)
    if body.member.carried:
        return None
    memberships = body.member.memberships
    return _list_refusal(context, memberships, body.ticket_types) or _limit_refusal(
        context, body.person, memberships, body.ticket_types, replaced
    )


def prove_move(context: Context, body: Move, before: Registration, after: Registration) -> StepResult | None:
    """Refuse a change to a members' ticket type like a new order, or else record the proof in `after`."""
    if body.member is UNSET or body.member.person != before.person:
        return unproven_refusal(context, [body.ticket_type])
    memberships = body.member.memberships
    after.memberships = (before.memberships or {}) | memberships
    spec = context.event.spec
    target = first_step(spec, body.ticket_type)
    type_keys = [item.ticket_type for item in after.tickets() if first_step(spec, item.ticket_type) == target]
    return _list_refusal(context, memberships, [body.ticket_type]) or _limit_refusal(
        context, before.person, memberships, type_keys, [before]
    )


def reinstatement_refusal(context: Context, order: Registration) -> StepResult | None:
    """Refuse if the member has ordered other tickets while this order was inactive."""
    if not order.memberships:
        return None
    return _limit_refusal(context, order.person, order.memberships, order.proven_ticket_types(), replaced=())


def unproven_refusal(context: Context, type_keys: Sequence[str]) -> StepResult | None:
    """Refuse if a command without a proof asks for a ticket type that needs one."""
    if context.event_state.has_member_types and context.enforces(Policy.MEMBERSHIP):
        return _list_refusal(context, {}, type_keys)
    return None


def _list_refusal(
    context: Context, memberships: Mapping[str, int], type_keys: Iterable[str]
) -> StepResult | None:
    for key in type_keys:
        terms = context.event.spec.membership_terms(key)
        if terms is not None and memberships.get(terms.list_id, 0) < 1:
            return refused(Refusal.MEMBERSHIP_REQUIRED, f"category {key!r} is only for members")
    return None


def _limit_refusal(
    context: Context,
    person: str,
    memberships: Mapping[str, int],
    type_keys: Sequence[str],
    replaced: Sequence[Registration],
) -> StepResult | None:
    """Refuse if the tickets exceed the member's limit. The price steps of a ticket type count together.

    Passes have no limit, because one event sells them for years, and a used-up pass stays active.
    """
    if not context.event_state.has_member_types:
        return None  # the person's other orders are not even loaded
    spec = context.event.spec
    held = Counter(context.event_state.person(person).proven_ticket_types)
    for order in replaced:
        held.subtract(order.proven_ticket_types())
    totals = Counter(first_step(spec, key) for key in (*held.elements(), *type_keys))
    for key in type_keys:
        ticket_type = spec.ticket_type(key)
        assert ticket_type is not None, "an unknown category is refused"
        terms = ticket_type.membership
        if terms is None or terms.list_id not in memberships or ticket_type.pass_terms is not None:
            continue
        allowed = terms.per_member * memberships[terms.list_id]
        if totals[first_step(spec, key)] > allowed * ticket_type.admits:
            return refused(Refusal.TICKETS_PER_MEMBER, f"{allowed} tickets of category {key!r} are allowed")
    return None
