"""Rules for an event's life cycle: create, change, open, close, cancel, end, delete, remind, and edit days.

Each rule refuses its command (`body`) or returns facts with the event's next version. `spec` is the event's
settings.
"""

from __future__ import annotations

from typing import Any, Final

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    CancelDay,
    CancelEvent,
    ChangeEvent,
    CloseEvent,
    CreateEvent,
    DeleteEvent,
    EndEvent,
    MoveDay,
    OpenEvent,
    Remind,
    Rescheduling,
    RestoreVat,
)
from veltrix.domain.draws.model import Draw, DrawPhase
from veltrix.domain.events.event import Day, DayRefund, Event, EventSpec, EventStatus, TicketType
from veltrix.domain.events.times import Abandonment
from veltrix.domain.facts import (
    DRAW_TIME_CHANGED,
    MOVED_SLOT_ROW_PREFIX,
    OPEN_APPLICATIONS,
    POSTPONEMENT_RESTORED,
    SILENT_CHANGE,
    VAT_RESTORED,
    FactKind,
)
from veltrix.domain.identifiers import EVENT, entity_id
from veltrix.domain.mail.announcements import announced_changes, previous_times, without_join_url
from veltrix.domain.money.refund_offers import with_full_refund, with_offer_until_start
from veltrix.domain.money.refunds import with_refund_cutoff
from veltrix.domain.money.vat import history_after
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rescheduling import (
    has_just_ended,
    total_shift_minutes,
    with_held_days,
    with_recorded_move,
    with_slots_shifted,
)
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.seats.validation import check_taken_seats
from veltrix.domain.slots.cancelled_days import with_lifted_day_limits
from veltrix.domain.slots.notes import notes_after
from veltrix.domain.slots.spanning import (
    chosen_periods,
    extended_to_last_slot,
    periods_of,
    shortened_to_slots,
    with_earlier_start,
)
from veltrix.domain.slots.timetable import moved_rows
from veltrix.domain.validation.changes import check_change, newly_limited_types
from veltrix.domain.validation.event import (
    Fault,
    check_booked_slots,
    check_entered_draw,
    check_period,
    check_sold_days,
    check_spec,
)
from veltrix.domain.validation.recorded_faults import recorded
from veltrix.domain.values import fields_of, replace

_DELETABLE: Final = frozenset({EventStatus.DRAFT, EventStatus.CANCELLED})


def create_event(context: Context, body: CreateEvent) -> StepResult:
    """Create a draft, unless the organizer already has an event with that slug."""
    slug_owner = context.state.slugs.get((context.envelope.organizer, body.spec.slug))
    if slug_owner is not None:
        return refused(Refusal.SLUG_TAKEN, f"slug {body.spec.slug!r} is event {slug_owner}")
    if faults := check_spec(body.spec):
        # `recorded` formats a validation error as the text that is stored with the refusal.
        return refused(Refusal.INVALID_CHANGE, recorded(faults[0]))
    event = Event(
        id=entity_id(EVENT, context.now_ms, context.state.partition, context.envelope.id),
        organizer=context.envelope.organizer,
        spec=_with_draw_protocol(extended_to_last_slot(body.spec), before=None),
        hash_key=body.hash_key,
        created_ms=context.now_ms,
        changed_ms=context.now_ms,
    )
    return accepted(context.event_fact(FactKind.EVENT_CREATED, event))


def change_event(context: Context, body: ChangeEvent) -> StepResult:
    """Replace the event's settings, unless somebody else has changed them since version `body.if_version`.

    A finished event can only be archived, or rescheduled soon after its end. The fact's reason is a
    comma-separated list of what changed, such as "title,venue".
    """
    event = context.event
    spec = replace(body.spec, refund_cutoffs=event.spec.refund_cutoffs, abandoned=event.spec.abandoned)
    if event.version != body.if_version and not (
        body.rescheduling and _has_only_automatic_change(event, body.if_version)
    ):
        return _version_conflict(event, body.if_version)
    # The sender found no orders for certain ticket types. Any fact since then may be such an order.
    if body.unordered_before_seq not in (UNSET, context.state.next_seq) and has_registrations(context):
        return refused(Refusal.VERSION_CONFLICT, "tickets may have been ordered in the meantime")
    if spec.full_refund is not None and not spec.full_refund.before_ms:
        # A new offer of full refunds has no cutoff yet. It covers everybody who has registered by now.
        spec = replace(spec, full_refund=replace(spec.full_refund, before_ms=context.now_ms))
    spec = _with_day_limits(context, _with_draw_protocol(spec, event.spec.draw))
    spec = _with_withdrawals(context, spec)
    changed_fields = _changed_fields(event.spec, spec)
    revives_ended_event = body.rescheduling and (_has_just_ended(context) or _is_ended_pass_sale(context))
    if not revives_ended_event and (refusal := finished_refusal(event)):
        if changed_fields != "archived":
            return refusal
        # Archiving keeps `changed_ms`, which is the time of cancellation.
        after = replace(event, spec=spec, version=event.version + 1)
    elif faults := change_faults(context, spec, may_add_pools=body.unordered_before_seq is not UNSET):
        return refused(Refusal.INVALID_CHANGE, recorded(faults[0]))
    else:
        after = _with_announced_spec(context, spec, body.note, silent=bool(body.silent))
        after = replace(
            after, slot_notes=notes_after(event, spec, without_join_url(body.slot_note or "", spec))
        )
        if after.spec == event.spec and spec != event.spec:
            # The request differs from the stored settings, but the result does not: it asked only for an
            # earlier end, and the event was extended to its last time slot again.
            changed_fields = ""
        # `Event.changes` lists the changes of time and venue that are announced to attendees.
        if not changed_fields and after.changes == event.changes:
            return accepted()
        if body.keep_sold_vat or event.status is not EventStatus.DRAFT:
            vat = history_after(event, spec, context.now_ms, keeps_sold=bool(body.keep_sold_vat))
            if len(vat.kept) > limits.KEPT_VAT_VERSIONS_MAX:
                return refused(Refusal.INVALID_CHANGE, "keep_sold_vat: too many earlier rates are kept")
            after = replace(after, vat=vat)
        if body.rescheduling:
            after = _rescheduled(context, after, body.rescheduling)
        # The fact's reason also lists the rows of time slots that have moved.
        changed_fields += "".join(f",{MOVED_SLOT_ROW_PREFIX}{key}" for key in moved_rows(event.spec, spec))
        if changed_fields and body.silent:
            changed_fields += f",{SILENT_CHANGE}"
    return accepted(context.event_fact(FactKind.EVENT_CHANGED, after, reason=changed_fields))


def restore_vat(context: Context, body: RestoreVat) -> StepResult:
    """Replace the VAT history, even of a finished event.

    `changed_ms` is not updated, because it records when a finished event ended.
    """
    event = context.event
    if event.version != body.if_version:
        return _version_conflict(event, body.if_version)
    after = replace(event, vat=body.history, version=event.version + 1)
    return accepted(context.event_fact(FactKind.EVENT_CHANGED, after, reason=VAT_RESTORED))


def _version_conflict(event: Event, expected_version: int) -> StepResult:
    return refused(Refusal.VERSION_CONFLICT, f"the event has version {event.version}, not {expected_version}")


def _has_only_automatic_change(event: Event, version: int) -> bool:
    """Return whether the only change since `version` was automatic: a reminder or the event's end."""
    # The last change was a reminder if it set `reminded_ms`, unless it was a rescheduling, which can too.
    was_reminded = event.changed_ms == event.reminded_ms and event.changed_ms != event.moves.rescheduled_ms
    return event.version == version + 1 and (was_reminded or event.status is EventStatus.ENDED)


def _has_just_ended(context: Context) -> bool:
    """Whether the event ended so recently that it can still be rescheduled or cancelled.

    The rules allow the longer period of unattended events. The API checks that nobody was checked in,
    because the rules do not load all orders.
    """
    return has_just_ended(context.event, context.now_ms, is_unattended=True)


def _is_ended_pass_sale(context: Context) -> bool:
    event = context.event
    return event.status is EventStatus.ENDED and event.spec.sells_passes


def _rescheduled(context: Context, event: Event, options: Rescheduling) -> Event:
    """Return the event marked as rescheduled.

    Its announcement replaces reminders that would be due at once.
    """
    old_spec, now_ms = context.event.spec, context.now_ms
    # Check-ins before `revalidated_ms` are void. Adding 1 includes those of the current millisecond.
    revalidated_ms = now_ms + 1 if options.revalidates else event.moves.revalidated_ms
    shift = total_shift_minutes(context.event, event.spec)
    history = replace(event.moves, rescheduled_ms=now_ms, revalidated_ms=revalidated_ms, shift_minutes=shift)
    if event.spec.postponed_ms:
        event = replace(event, status=EventStatus.CLOSED)
    elif event.status is EventStatus.ENDED or old_spec.postponed_ms:
        event = replace(event, status=EventStatus.OPEN if options.reopens else EventStatus.CLOSED)
    if event.changes and event.changes[-1].version == event.version:  # this change is announced
        event = replace(event, reminded_ms=now_ms)
    return replace(event, moves=history)


def _with_withdrawals(context: Context, spec: EventSpec) -> EventSpec:
    ticket_types = (
        replace(ticket_type, withdrawn=_is_withdrawn(context, ticket_type))
        for ticket_type in spec.ticket_types
    )
    return replace(spec, ticket_types=tuple(ticket_types))


def _is_withdrawn(context: Context, ticket_type: TicketType) -> bool:
    """Whether this change or an earlier one ended the ticket type's sale before its planned time.

    The box office may sell a type whose sale ended as planned, but not a withdrawn one. The tolerance allows
    for a sender whose clock is ahead.
    """
    stored = context.event.spec.ticket_type(ticket_type.key)
    closes_ms = ticket_type.window.closes_ms if ticket_type.window else None
    if stored is None or closes_ms is None or closes_ms > context.now_ms + limits.WITHDRAWAL_TOLERANCE_MS:
        return False
    previous_closes_ms = stored.window.closes_ms if stored.window else None
    return (
        stored.withdrawn or previous_closes_ms is None or previous_closes_ms > max(closes_ms, context.now_ms)
    )


def _with_draw_protocol(spec: EventSpec, before: Draw | None) -> EventSpec:
    """Set what the draw publishes as proof. An existing draw (`before`) keeps its options."""
    if spec.draw is None:
        return spec
    if before is None:
        draw = replace(spec.draw, proves_winners=True, publishes_removals=True)
    else:
        draw = replace(
            spec.draw, proves_winners=before.proves_winners, publishes_removals=before.publishes_removals
        )
    return replace(spec, draw=draw)


def _with_day_limits(context: Context, spec: EventSpec) -> EventSpec:
    """Lift the capacity limits of cancelled days, except during a draw or once the event is finished.

    Otherwise a sold-out Friday would still block the sale of weekend tickets after it was cancelled.
    """
    event = context.event
    is_drawing = event.draw_phase(context.now_ms) in (DrawPhase.CLOSED, DrawPhase.DRAWING)
    if is_drawing or finished_refusal(event):
        return spec
    return with_lifted_day_limits(spec)


def _with_announced_spec(
    context: Context, spec: EventSpec, note: str | UnsetType = UNSET, *, silent: bool = False
) -> Event:
    """Return the event's next version with `spec`, recording changes of time or venue for attendees.

    The event is then stretched over its time slots. For example, a new slot until 19:00 moves an end
    of 18:00 to 19:00. The announcements are computed first, so that this extension is not announced.
    """
    announcements = announced_changes(
        context.event,
        context.now_ms,
        spec,
        note,
        silent=silent,
        has_registrations=has_registrations(context),
    )
    event = context.event
    previous = previous_times(event, spec)
    spec, unextended = _fitted_to_slots(context, spec)
    history = replace(event.moves, previous=previous, unextended=unextended)
    announcements = event.changes if spec == event.spec and note is UNSET else announcements
    if has_registrations(context):
        spec = with_refund_cutoff(event.spec, spec, context.now_ms, event.spec.postponed_ms or context.now_ms)
    spec = with_offer_until_start(spec)
    return next_event_version(context, spec=spec, changes=announcements, moves=history)


def _fitted_to_slots(context: Context, spec: EventSpec) -> tuple[EventSpec, tuple[Day, ...]]:
    """Return the settings with times that cover the open slots, and the new `Moves.unextended`.

    The organizer chose 18:00 as the end, and a slot extends the event to 19:00. The second result remembers
    18:00, so that the event can shrink back to that time if the slot is removed.
    """
    event = context.event
    chosen = chosen_periods(event, spec)
    spec = extended_to_last_slot(with_earlier_start(event.spec, spec))
    # Shortening a running event could end it at once.
    if chosen != periods_of(spec) and not spec.has_begun(context.now_ms):
        shorter = shortened_to_slots(spec, chosen)
        faults = check_spec(shorter)
        spec = spec if faults else shorter
    return spec, tuple(chosen[key] for key, period in periods_of(spec).items() if period != chosen[key])


def change_faults(context: Context, spec: EventSpec, *, may_add_pools: bool) -> list[Fault]:
    """Return the validation errors that forbid changing the event's settings to `spec`."""
    event = context.event
    faults = check_change(
        event.spec,
        spec,
        published=event.status is not EventStatus.DRAFT,
        unordered=newly_limited_types(event, spec) if may_add_pools else (),
    )
    taken_by_pool = {key: pool.taken for key, pool in context.event_state.pools.items()}
    if not faults and context.envelope.actor is not Actor.SYSTEM:
        faults = check_booked_slots(event.spec, spec, taken_by_pool)
    faults = faults or check_taken_seats(event.spec, spec, context.event_state.taken_seats, taken_by_pool)
    if context.event_state.counters.has_entries or event.draw is not None:
        faults += check_entered_draw(event, spec, context.now_ms)
    if has_registrations(context):
        return faults + check_sold_days(event.spec, spec)
    return faults


def open_event(context: Context, body: OpenEvent) -> StepResult:
    if context.event.spec.postponed_ms:
        return refused(Refusal.EVENT_POSTPONED, "the event needs a new date")
    return _change_status(context, EventStatus.OPEN, FactKind.EVENT_OPENED)


def close_event(context: Context, body: CloseEvent) -> StepResult:
    if context.event.status is EventStatus.DRAFT:
        return refused(Refusal.NOT_OPEN, "a draft cannot be closed; open it first")
    return _change_status(context, EventStatus.CLOSED, FactKind.EVENT_CLOSED)


def cancel_event(context: Context, body: CancelEvent) -> StepResult:
    """Cancel the event with a single fact. The notices to all attendees follow from it."""
    if context.event.status is EventStatus.CANCELLED:
        return _restore_postponement(context, body.postponed_ms) if body.postponed_ms else accepted()
    if not _has_just_ended(context) and (refusal := finished_refusal(context.event)):
        return refusal
    spec = replace(context.event.spec, postponed_ms=None)
    if postponed_ms := context.event.spec.postponed_ms:
        spec = replace(spec, abandoned=Abandonment(postponed_ms, context.now_ms))
    after = next_event_version(context, spec=spec, status=EventStatus.CANCELLED)
    return accepted(context.event_fact(FactKind.EVENT_CANCELLED, after))


def _restore_postponement(context: Context, postponed_ms: int) -> StepResult:
    """Record that a cancelled event had been postponed, if its cancellation did not store that.

    `changed_ms` is the time of the cancellation. If a course was under way, the days that were over at the
    postponement count as having taken place.
    """
    event, spec = context.event, context.event.spec
    if spec.abandoned:
        return accepted()
    if coming := spec.coming_days(postponed_ms):
        spec = with_held_days(spec, {day.key for day in spec.scheduled_days() if day not in coming})
    spec = replace(spec, abandoned=Abandonment(postponed_ms, event.changed_ms))
    after = replace(event, spec=spec, version=event.version + 1)
    return accepted(context.event_fact(FactKind.EVENT_CHANGED, after, reason=POSTPONEMENT_RESTORED))


def end_event(context: Context, body: EndEvent) -> StepResult:
    """Mark the event as ended once its end time has passed.

    A stored event with time slots after its end is extended to its last slot instead.
    """
    event = context.event
    if event.status is EventStatus.ENDED:
        return accepted()
    if refusal := finished_refusal(event):
        return refusal
    if event.status is EventStatus.DRAFT:
        return refused(Refusal.NOT_OPEN, "a draft never took place")
    if not event.spec.has_ended(context.now_ms):
        detail = f"the event ends at {event.spec.ends_local} {event.spec.time_zone}"
        return refused(Refusal.NOT_ENDED_YET, detail)
    if context.now_ms < (spec := extended_to_last_slot(event.spec)).planned_end_ms():
        changed = f"{_changed_fields(event.spec, spec)},{SILENT_CHANGE}"
        moves = replace(event.moves, extended_from_ms=event.spec.planned_end_ms())
        after = next_event_version(context, spec=spec, moves=moves)
        return accepted(context.event_fact(FactKind.EVENT_CHANGED, after, reason=changed))
    after = next_event_version(context, status=EventStatus.ENDED)
    reason = OPEN_APPLICATIONS if context.event_state.counters.open_applications else None
    return accepted(context.event_fact(FactKind.EVENT_ENDED, after, reason=reason))


def delete_event(context: Context, body: DeleteEvent) -> StepResult:
    """Delete a draft or a cancelled event that nobody registered for.

    Its slug is replaced by one that nobody can choose, so that another event can use it.
    """
    event = context.event
    if event.status not in _DELETABLE:
        return refused(Refusal.NOT_DELETABLE, f"the event is {event.status}")
    if has_registrations(context):
        return refused(Refusal.NOT_DELETABLE, "somebody registered for the event")
    after = next_event_version(
        context, spec=replace(event.spec, slug=f"~{event.id}"), status=EventStatus.DELETED
    )
    return accepted(context.event_fact(FactKind.EVENT_DELETED, after))


def remind(context: Context, body: Remind) -> StepResult:
    """Send all due reminders as one, unless the event has begun.

    If the event has days, the reminder is for the next day. If the due reminders are all for days that have
    begun, the fact names no day and notifies nobody; it only marks them as handled.
    """
    event, now_ms = context.event, context.now_ms
    spec = event.spec
    due_ms = event.remind_ms()
    if due_ms is None or not due_ms <= now_ms < spec.last_start_ms():
        return accepted()
    latest_ms = max(at_ms for at_ms in spec.reminders_ms() if at_ms <= now_ms)
    day = next(
        (day for day in spec.scheduled_days() if latest_ms < day.planned_start_ms(spec.time_zone)), None
    )
    reason = day.key if day is not None and now_ms < day.planned_start_ms(spec.time_zone) else None
    after = next_event_version(context, reminded_ms=now_ms)
    return accepted(context.event_fact(FactKind.EVENT_REMINDED, after, reason=reason))


def move_day(context: Context, body: MoveDay) -> StepResult:
    """Reschedule a day. The order of days may change, but days must not overlap."""
    # Check-ins would move with their day. The sender found none, but any fact since then may be one.
    if body.unattended_before_seq not in (UNSET, context.state.next_seq):
        return refused(Refusal.VERSION_CONFLICT, "somebody may have been checked in meanwhile")
    return _change_day(context, body, FactKind.EVENT_DAY_MOVED)


def cancel_day(context: Context, body: CancelDay) -> StepResult:
    """Cancel a day, even a past one, unless it is the only one left. `RefundDay` lowers the prices."""
    return _change_day(context, body, FactKind.EVENT_DAY_CANCELLED)


def _change_day(context: Context, body: MoveDay | CancelDay, kind: FactKind) -> StepResult:
    event = context.event
    spec = with_changed_day(event.spec, body, context.now_ms)
    if spec == event.spec:
        return accepted()
    if refusal := finished_refusal(event):
        return refusal
    if event.spec.postponed_ms:
        return refused(Refusal.EVENT_POSTPONED, "the event needs a new date")
    if isinstance(spec, Fault):
        return refused(Refusal.INVALID_CHANGE, recorded(spec))
    if (
        spec.payment is not None
        and spec.planned_start_ms() != event.spec.planned_start_ms()
        and has_registrations(context)
    ):
        spec = with_full_refund(spec, context.now_ms)
    if isinstance(body, MoveDay):
        spec = with_recorded_move(event.spec, spec, body.day)
    # Time slots move with their day, unless that would cause validation errors.
    if not check_spec(shifted_spec := with_slots_shifted(event.spec, spec)):
        spec = shifted_spec
    spec = _with_day_limits(context, spec)
    # A cancelled day is not announced as a change of time.
    after = _with_announced_spec(context, spec, silent=isinstance(body, CancelDay))
    return accepted(context.event_fact(kind, after, reason=body.day))


def with_changed_day(spec: EventSpec, body: MoveDay | CancelDay, now_ms: int) -> EventSpec | Fault:
    """Return the specification with the day moved or cancelled, or the validation error that forbids it."""
    day = spec.day(body.day)
    if day is None:
        return Fault("day", "no_choice")
    refund = DayRefund(now_ms, follows_slots=True)
    if isinstance(body, MoveDay):
        changed_day = _moved_day(spec, day, body, now_ms)
    else:
        changed_day = _cancelled_day(day, body, refund)
    if isinstance(changed_day, Fault):
        return changed_day
    if changed_day == day:
        return spec
    days = [changed_day if other is day else other for other in spec.days]
    changed_spec = spec.with_days(sorted(days, key=lambda other: other.planned_start_ms(spec.time_zone)))
    faults = check_spec(changed_spec)
    return faults[0] if faults else changed_spec


def _moved_day(spec: EventSpec, day: Day, body: MoveDay, now_ms: int) -> Day | Fault:
    moved = replace(day, starts_local=body.starts_local, ends_local=body.ends_local)
    zone = spec.time_zone
    if day.cancelled:
        return Fault("starts_local", "day_is_cancelled")
    if moved == day:
        return day
    if day.planned_end_ms(zone) <= now_ms and (day.took_place or body.unattended_before_seq is UNSET):
        return Fault("starts_local", "day_is_over")
    if fault := next(check_period("", moved, zone), None):
        return fault
    if moved.planned_end_ms(zone) <= now_ms:
        return Fault("ends_local", "past")
    starts_ms = moved.planned_start_ms(zone)
    ends_ms = moved.planned_end_ms(zone)
    for other in spec.scheduled_days():
        overlaps = other.planned_start_ms(zone) < ends_ms and starts_ms < other.planned_end_ms(zone)
        if overlaps and other is not day:
            return Fault("starts_local", "day_overlap", {"local_time": other.starts_local})
    return replace(moved, moved_from=day.starts_local)


def _cancelled_day(day: Day, body: CancelDay, refund: DayRefund) -> Day | Fault:
    """Return the day as cancelled. Cancelling it again must not change the decision about refunds."""
    if day.cancelled:
        return day if body.refund == (day.refund is not None) else Fault("refund", "day_refund_decided")
    return replace(day, cancelled=True, refund=refund if body.refund else None)


def has_registrations(context: Context) -> bool:
    """Return whether any ticket number has been issued. Numbers start at 1, and restores skip some."""
    return context.event_state.next_ticket_number > 1 + context.event_state.counters.tickets_skipped


def has_passed(event: Event, now_ms: int) -> bool:
    """Whether the event is over or cancelled, so that nobody needs a ticket for it."""
    return event.status is EventStatus.CANCELLED or event.spec.has_ended(now_ms)


def finished_refusal(event: Event) -> StepResult | None:
    if event.status is EventStatus.CANCELLED:
        return refused(Refusal.EVENT_CANCELLED, "the event is cancelled")
    if event.status is EventStatus.ENDED:
        return refused(Refusal.EVENT_ENDED, "the event has ended")
    return None


def _changed_fields(before: EventSpec, after: EventSpec) -> str:
    """The stored names of the changed fields, so that consumers need no history to know what changed.

    Values are compared as text, because the order of a question's choices matters.
    """
    changed = [
        field.stored_name
        for field in fields_of(EventSpec)
        if repr(getattr(before, field.name)) != repr(getattr(after, field.name))
    ]
    if before.draw and after.draw and before.draw.closes_ms != after.draw.closes_ms:
        changed.append(DRAW_TIME_CHANGED)
    return ",".join(changed)


def _change_status(context: Context, status: EventStatus, kind: FactKind) -> StepResult:
    if refusal := finished_refusal(context.event):
        return refusal
    if context.event.status is status:
        return accepted()
    return accepted(context.event_fact(kind, next_event_version(context, status=status)))


def next_event_version(context: Context, **changes: Any) -> Event:
    event = context.event
    return replace(event, version=event.version + 1, changed_ms=context.now_ms, **changes)
