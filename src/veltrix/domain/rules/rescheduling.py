"""The rule that updates an order's tickets and hold after its event was rescheduled.

A job sends `FollowEvent` for every order. If another command about an order comes first, the update is
applied before that command.
"""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.commands import CheckIn, Command, FollowEvent
from veltrix.domain.facts import RESCHEDULED, FactKind
from veltrix.domain.orders.registration import SEATED
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rescheduling import rescheduled_order
from veltrix.domain.rules.context import Context, accepted
from veltrix.domain.rules.deadlines import set_next_deadline
from veltrix.domain.rules.lookup import next_version
from veltrix.domain.rules.refunds import pending_day_refunds
from veltrix.domain.state import EventState


def apply_rescheduling(context: Context, body: FollowEvent) -> StepResult:
    """Adapt one order's tickets and hold deadline to the event's new time."""
    event = context.event
    order = context.event_state.registrations.get(body.registration)
    if order is None or order.event != event.id or order.status not in SEATED:
        return accepted()
    if (updated := rescheduled_order(event, order)) == order:
        return accepted()
    kind = FactKind.REGISTRATION_CHANGED
    after = next_version(context, order, items=updated.items)
    if updated.hold_deadline_ms and updated.hold_deadline_ms != order.hold_deadline_ms:
        kind = FactKind.REGISTRATION_HOLD_EXTENDED
        set_next_deadline(after, updated.hold_deadline_ms)
    return accepted(context.fact(kind, after, reason=RESCHEDULED))


def pending_commands(event: EventState, command: Command) -> Sequence[Command]:
    """Return the commands that must be decided before `command`.

    They are the updates for a rescheduling or a cancelled day that a background job may not yet have sent for
    the same order.
    """
    refunds = pending_day_refunds(event, command)
    if isinstance(command, CheckIn):
        order_id = event.ticket_owners.get(command.ticket_number)
    else:
        order_id = getattr(command, "registration", "")
    if not order_id or not event.event.moves.rescheduled_ms or isinstance(command, FollowEvent):
        return refunds
    return [FollowEvent(order_id, event.event.version), *refunds]
