"""The rule that updates an order's tickets and hold after its event was rescheduled.

A job sends `FollowEvent` for every order. If another command about an order comes first, the update is
applied before that command.
"""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.commands import CheckIn, Command, FollowEvent
from veltrix.domain.facts import RESCHEDULED, FactKind
from veltrix.domain.orders.registration import SEATED
from veltrix.domain.outcomes import Decided
from veltrix.domain.rescheduling import rescheduled_order
from veltrix.domain.rules.context import Context, accepted
from veltrix.domain.rules.deadlines import set_next_deadline
from veltrix.domain.rules.lookup import next_version
from veltrix.domain.rules.refunds import pending_day_refunds
from veltrix.domain.state import EventState


def follow_event(context: Context, body: FollowEvent) -> Decided:
    event, order = context.event, context.event_state.registrations.get(body.registration)
    if order is None or order.event != event.id or order.status not in SEATED:
        return accepted()
    if (followed := rescheduled_order(event, order)) == order:
        return accepted()
    kind, after = FactKind.REGISTRATION_CHANGED, next_version(context, order, seats=followed.seats)
    if followed.hold_deadline_ms and followed.hold_deadline_ms != order.hold_deadline_ms:
        kind = FactKind.REGISTRATION_HOLD_EXTENDED
        set_next_deadline(after, followed.hold_deadline_ms)
    return accepted(context.fact(kind, after, reason=RESCHEDULED))


def pending_commands(event: EventState, command: Command) -> Sequence[Command]:
    """Return the job commands that may still be pending for this command's order and must be decided
    first.
    """
    refunds = pending_day_refunds(event, command)
    order = (
        event.seat_owners.get(command.seat)
        if isinstance(command, CheckIn)
        else getattr(command, "registration", "")
    )
    if not order or not event.event.moves.rescheduled_ms or isinstance(command, FollowEvent):
        return refunds
    return [FollowEvent(order, event.event.version), *refunds]
