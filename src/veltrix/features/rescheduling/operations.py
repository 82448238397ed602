"""Reschedules or postpones an event, previews the effects, and updates its orders in a background job.

When an organizer postpones a concert, `reschedule` submits a `ChangeEvent` command with the event's new
settings (its spec). Existing orders must follow: bank transfers get a new deadline, and used tickets may
become valid again. The job (`step`) submits a `FollowEvent` command for each such order.

The job is stored before the event changes and waits for that change, so a crash cannot leave orders outdated.
If the change is refused or never submitted, the job eventually gives up.

Days of a multi-day event that took place before a postponement are its `held_days`, and keep their dates.
`spec.remainder()` is the event without those days: the part that moves.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import ChangeEvent, FollowEvent, Rescheduling
from veltrix.domain.events.event import Day, Event, EventSpec, EventStatus, Moves
from veltrix.domain.events.programme import row_key_of
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.refund_offers import with_offer_until_start, with_requested_offer
from veltrix.domain.orders.registration import ACTIVE, SEATED, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.domain.rescheduling import (
    rescheduled,
    rescheduled_order,
    sale_windows,
    shifted_times,
    time_between,
    total_shift_minutes,
    with_held_days,
)
from veltrix.domain.slots.spanning import has_only_slots
from veltrix.domain.slots.timetable import moved_rows
from veltrix.domain.statement import granted_refund_minor
from veltrix.domain.validation.event import Fault, check_entered_draw, check_period, check_spec, is_time_zone
from veltrix.domain.values import replace
from veltrix.features.events.operations import edited_occurrence, has_ended_finally
from veltrix.features.events.plausibility import is_skipped_time
from veltrix.features.messaging.message_sending import MessageSender
from veltrix.features.rescheduling.moved_times import (
    cancellation_hours,
    first_earlier_opening_ms,
    moved_times,
)
from veltrix.features.rescheduling.recipients import with_recipients
from veltrix.features.rescheduling.schemas import (
    NEW_TIME_PARAMS,
    NEW_ZONE_PARAM,
    PostponeBody,
    RescheduleBody,
    RescheduleImpact,
)
from veltrix.formats.formatting.sanitizing import sanitize_line
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.feature_interfaces import HelperLinks
from veltrix.foundation.commands.submitter import CommandSubmitter, fingerprint_content
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import At, NextStep, Step
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.schemas.events import EventOut, event_out
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import EVENTS, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.paging import registration_pages
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports

_PATH: Final = "/v1/events/{event}/reschedule"
_POSTPONE_PATH: Final = "/v1/events/{event}/postpone"
_PAGE_SIZE: Final = 100  # small, because other requests wait meanwhile
_FIRST_WAIT_MS: Final = 200
_WAITS_MAX: Final = 19
"""Each wait for the event's change is twice as long as the last, so the job waits for more than a day."""
_PROBLEMS: Final = ("unknown_event", Refusal.EVENT_CANCELLED, Refusal.EVENT_ENDED)


class RescheduleParams(msgspec.Struct):
    """The job's parameters. `previous_ms` is when the event was last rescheduled before this change."""

    previous_ms: int


class RescheduleProgress(msgspec.Struct, omit_defaults=True):
    """The stored progress of a rescheduling job."""

    waits: int = 0
    """How many times the job has waited for the event's change to be applied."""
    after: int = -1
    """The arrival number (sort key) of the last processed registration."""


class RescheduleOperations:
    def __init__(
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        jobs: JobRunner,
        helper_links: HelperLinks,
        count_wallet_passes: Callable[[str], Awaitable[int]],
        messages: MessageSender,
    ) -> None:
        self._messages = messages
        self._queries = ports.queries
        self._vault = ports.vault
        self._clock = ports.clock
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._system_commands = system_commands
        self._jobs = jobs
        self._helper_links = helper_links
        self._count_wallet_passes = count_wallet_passes
        self.job_kind = JobKind(
            "reschedule", RescheduleParams, RescheduleProgress, self.step, indivisible=True
        )

    @Operation(
        "POST",
        _PATH,
        "rescheduleEvent",
        "Give an event a new time",
        EVENTS,
        "Days, slots, deadlines, reminders, scheduled messages and helpers' links follow. Works until two "
        "weeks after the end, or for 90 days if nobody was checked in. The event's `held_days` stay, and "
        "`starts_at` is then the start of the first other day.",
        scope=Scope.WRITE,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        if_match=True,
        example={"starts_at": "2031-10-11T19:00", "revalidate_tickets": True},
        returns="The event after the change",
        problems=(*_PROBLEMS, Refusal.INVALID_CHANGE),
    )
    async def reschedule(
        self, request: HttpRequest, body: RescheduleBody, cached_event: CachedEvent
    ) -> JsonResponse[EventOut]:
        return await self._submit(request, f"POST {_PATH}", body, cached_event)

    @Operation(
        "POST",
        _POSTPONE_PATH,
        "postponeEvent",
        "Postpone an event without a new date",
        EVENTS,
        "Closes registration. Nothing that depends on the event's times happens until `rescheduleEvent`. "
        "Until then, the event is `undated`, and its times are the abandoned ones.",
        scope=Scope.WRITE,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        if_match=True,
        example={"change_note": "The singer is ill."},
        returns="The event after the change",
        problems=(*_PROBLEMS, Refusal.NOT_OPEN, Refusal.INVALID_CHANGE),
    )
    async def postpone(
        self, request: HttpRequest, body: PostponeBody, cached_event: CachedEvent
    ) -> JsonResponse[EventOut]:
        return await self._submit(request, f"POST {_POSTPONE_PATH}", body, cached_event)

    async def _submit(
        self, request: HttpRequest, route: str, body: RescheduleBody | PostponeBody, cached_event: CachedEvent
    ) -> JsonResponse[EventOut]:
        event = cached_event.event
        identity = self._submitter.request_identity(request, route)
        fingerprint_data = fingerprint_content((route,), body)
        # A retried request gets the result of its first attempt.
        if first_decision := await self._submitter.gateway.first_decision(
            self._submitter.command_id(identity, cached_event), cached_event.hashes.request(fingerprint_data)
        ):
            return await self._submitter.decided_response(request, first_decision)
        if (versions := request.if_match()) is not None and event.version not in versions:
            raise Problem("precondition_failed")
        spec = await self._new_spec(cached_event, body)
        # If a whole series moves, pass on what it has announced (`told`), so that nobody is notified twice.
        if request.series and spec.series:
            spec = replace(spec, series=replace(spec.series, told=request.series.told))
        rescheduling = Rescheduling(revalidates=False, reopens=False)
        if isinstance(body, RescheduleBody):
            rescheduling = Rescheduling(body.revalidate_tickets, body.reopen)
        should_notify = body.notify and _affects_ticket_holders(event.spec, spec)
        command = ChangeEvent(
            spec,
            event.version,
            sanitize_line(" ".join(body.change_note.split())) or UNSET,
            silent=UNSET if should_notify else True,
            rescheduling=rescheduling,
        )
        # Keep the check-in staff's links valid until the event's new end.
        wait_for_date_ms = limits.POSTPONED_RETENTION_MS if spec.postponed_ms else 0
        await self._helper_links.extend_link_retention(event, spec.planned_end_ms() + wait_for_date_ms)
        if spec != event.spec and event.status is not EventStatus.DRAFT:
            await self._jobs.start(
                request.organizer_key, self.job_kind, RescheduleParams(event.moves.rescheduled_ms),
                event=event.id, dedup_key=f"{identity.key} {event.version}", language=request.language,
            )  # fmt: skip
        envelope = self._submitter.envelope(identity, cached_event, command, fingerprint_data)
        return await self._submitter.submit(request, identity, envelope, cached_event.partition)

    async def _new_spec(self, cached_event: CachedEvent, body: RescheduleBody | PostponeBody) -> EventSpec:
        """Return the rescheduled event's spec, for both the preview and the change. Raises `Problem`."""
        event, old_spec = cached_event.event, cached_event.event.spec
        now_ms = self._clock.now_ms()
        if event.status is EventStatus.CANCELLED:
            raise Problem(Refusal.EVENT_CANCELLED)
        if await has_ended_finally(self._queries, event, now_ms):
            raise Problem(Refusal.EVENT_ENDED)
        if isinstance(body, RescheduleBody):
            spec = _validate_new_times(event, body, now_ms)
        elif event.status is EventStatus.DRAFT or old_spec.sells_passes:
            raise Problem(Refusal.NOT_OPEN)
        else:
            spec = _postponed(old_spec, body, now_ms)
        # The draw may have moved too, which is restricted once people have entered it.
        if (
            spec.draw != old_spec.draw
            and (view := await self._queries.event(event.id))
            and view.counters.has_entries
        ):
            raise_first_fault(check_entered_draw(event, spec, now_ms))
        if old_spec.series:
            spec = replace(spec, series=edited_occurrence(old_spec.series, old_spec, spec))
        is_refundable = (
            spec.payment
            and _start_of(spec) != _start_of(old_spec)
            and _affects_ticket_holders(old_spec, spec)
        )
        # A full refund is offered only if the event has at least one registration.
        if (
            body.full_refund
            and is_refundable
            and await self._queries.registrations(Filter(event.id), after=-1, limit=1)
        ):
            spec = with_requested_offer(spec, now_ms)
        return with_offer_until_start(spec)

    @Operation(
        "GET",
        f"{_PATH}-impact",
        "getRescheduleImpact",
        "Read the impact of rescheduling an event",
        EVENTS,
        "A read-only preview for `rescheduleEvent`, with the same refusals.",
        scope=Scope.READ,
        query=(*NEW_TIME_PARAMS, NEW_ZONE_PARAM),
        returns="What would follow",
        problems=(*_PROBLEMS, "invalid_body"),
    )
    async def impact(self, request: HttpRequest, cached_event: CachedEvent, query: Query) -> RescheduleImpact:
        body = RescheduleBody(
            query.get("starts_at", cached_event.event.spec.remainder().starts_local),
            query.get("ends_at"),
            time_zone=query.get("time_zone") or UNSET,
        )
        return await self.impact_of(cached_event, body, request.language)

    @Operation(
        "GET",
        f"{_POSTPONE_PATH}-impact",
        "getPostponeImpact",
        "Read the impact of postponing an event",
        EVENTS,
        "A read-only preview for `postponeEvent`, with the same refusals.",
        scope=Scope.READ,
        returns="What would follow",
        problems=(*_PROBLEMS, Refusal.NOT_OPEN),
    )
    async def postpone_impact(self, request: HttpRequest, cached_event: CachedEvent) -> RescheduleImpact:
        return await self.impact_of(cached_event, PostponeBody(), request.language)

    async def impact_of(
        self, cached_event: CachedEvent, body: RescheduleBody | PostponeBody, language: str
    ) -> RescheduleImpact:
        """Preview a request. Raises `Problem`."""
        event = cached_event.event
        old_spec = cached_event.event.spec
        now_ms = self._clock.now_ms()
        spec = await self._new_spec(cached_event, body)
        shift_minutes = total_shift_minutes(event, spec)
        rescheduled_event = replace(event, spec=spec, moves=Moves(now_ms, shift_minutes=shift_minutes))
        moved_row_keys = set(moved_rows(old_spec, spec))
        remainder = spec.remainder()
        has_new_start = remainder.planned_start_ms() != old_spec.remainder().planned_start_ms()
        impact = RescheduleImpact(
            event_out(rescheduled_event, self._links.event_page(event.id), full=True),
            days=len(remainder.scheduled_days()) if has_new_start else 0,
            slots=sum(row.count - len(row.closed) for row in spec.slot_rows if row.key in moved_row_keys),
            sale_deadlines=len(_sale_deadlines(spec) - _sale_deadlines(old_spec)),
        )
        if isinstance(body, RescheduleBody):
            messages = [record.value for record in await self._messages.of_event(event)]
            impact.times = list(moved_times(event, rescheduled_event, messages, language, now_ms))
            # Find out when the sale would open if the organizer chose `open_sale_earlier`.
            with_earlier_sale = rescheduled(
                old_spec,
                remainder.starts_local,
                remainder.ends_local,
                now_ms,
                opens_earlier=True,
                zone=spec.time_zone,
            )
            if opens_ms := first_earlier_opening_ms(spec, with_earlier_sale):
                impact.earlier_sale_at = format_timestamp(max(opens_ms, now_ms))
        if has_new_start:
            impact.cancellation_deadlines = 0 if spec.held_days() else len(cancellation_hours(spec))
            impact.reminders = sum(due_ms > now_ms for due_ms in spec.reminders_ms())
        if spec.planned_end_ms() != old_spec.planned_end_ms():
            impact.helper_links = len(await self._helper_links.links_following_event(event))
        if _affects_ticket_holders(old_spec, spec):
            impact.wallet_passes = await self._count_wallet_passes(event.id)
            await self._count_orders(
                impact,
                rescheduled_event,
                moved_row_keys,
                offers_refund=spec.full_refund != old_spec.full_refund,
            )
        return impact

    async def _count_orders(
        self, impact: RescheduleImpact, event: Event, moved_row_keys: set[str], *, offers_refund: bool
    ) -> None:
        """Add the effects on active orders to `impact`.

        `moved_row_keys` names the rows of time slots that move.
        """
        # Check-ins on days that took place do not count. The day None stands for any check-in.
        days = event.spec.remainder().days if event.spec.held_days() else (None,)
        # A full refund for everybody costs as much as refunding a cancelled event.
        cancelled_event = replace(event, status=EventStatus.CANCELLED)
        pages = registration_pages(self._queries, Filter(event.id, ACTIVE), _PAGE_SIZE)
        mailed: set[str] = set()
        async for order, mailboxes, lacks_address in with_recipients(
            self._vault, event.id, pages, NoticeKind.EVENT_CHANGED
        ):
            people = len(mailboxes - mailed)
            mailed |= mailboxes
            impact.people += people
            impact.without_address += lacks_address
            if order.status is RegistrationStatus.CONFIRMED and order.tickets():
                impact.calendars += people
            impact.bookings += sum(
                row_key_of(ticket.slot) in moved_row_keys for ticket in order.places() if ticket.slot
            )
            impact.used_tickets += sum(any(map(ticket.is_checked_in, days)) for ticket in order.tickets())
            if rescheduled_order(event, order) != order:
                impact.payment_deadlines += 1
            if offers_refund:
                impact.refund_minor += granted_refund_minor(cancelled_event, order)

    async def step(self, context: JobContext[RescheduleParams, RescheduleProgress]) -> NextStep:
        """Wait until the event has been rescheduled, then update one page of orders per step."""
        progress = context.progress
        # Let waiting requests run before this background work.
        await context.throttle()
        await self._queries.sync_reads()  # a stale read would miss the last check-ins
        cached_event = await self._event_cache.latest(context.event)
        if cached_event.event.moves.rescheduled_ms == context.params.previous_ms:
            progress.waits += 1
            if progress.waits > _WAITS_MAX:
                return Step.DONE
            wait_ms = _FIRST_WAIT_MS * 2 ** (progress.waits - 1)
            return At(self._clock.now_ms() + wait_ms)
        is_first_page = progress.after < 0
        if is_first_page:
            # Scheduled messages whose sending time has moved into the past become drafts.
            await self._messages.set_aside_missed(cached_event.event)
        page = await self._queries.registrations(Filter(context.event, SEATED), progress.after, _PAGE_SIZE)
        if not page:
            return Step.DONE
        commands = [
            FollowEvent(order.id, cached_event.event.version)
            for order in page
            if rescheduled_order(cached_event.event, order) != order
        ]
        await self._system_commands.submit_all(cached_event, commands)
        context.count("done", len(commands))
        progress.after = page[-1].arrival
        return Step.CONTINUE


def _start_of(spec: EventSpec) -> int | None:
    """Return the start that buyers were last told, or None if they were told to await a new one."""
    return None if spec.postponed_ms else spec.remainder().planned_start_ms()


def _postponed(spec: EventSpec, body: PostponeBody, now_ms: int) -> EventSpec:
    """Return the spec without a date. Raises `Problem` if `held_days` (days that took place) is invalid."""
    postponed_ms = spec.postponed_ms or now_ms
    if body.held_days is not UNSET:
        begun = {
            day.key for day in spec.scheduled_days() if day.planned_start_ms(spec.time_zone) <= postponed_ms
        }
        for index, key in enumerate(body.held_days):
            if key not in begun:
                raise invalid_body(FieldFault(f"/held_days/{index}", "day_not_begun"))
        spec = with_held_days(spec, body.held_days)
        if spec.days and spec.held_days() == spec.scheduled_days():
            raise invalid_body(FieldFault("/held_days", "all_days_held"))
    return replace(spec, postponed_ms=postponed_ms)


def _validate_new_times(event: Event, body: RescheduleBody, now_ms: int) -> EventSpec:
    """Validate the requested times, and return the spec with them. Raises `Problem`."""
    old_spec = event.spec.remainder()
    zone = old_spec.time_zone if body.time_zone is UNSET else body.time_zone
    if not is_time_zone(zone):
        raise invalid_body(FieldFault("/time_zone", "no_time_zone", {"given": zone}))
    opens_earlier = bool(body.open_sale_earlier) or event.status is EventStatus.DRAFT
    # Without a requested end, the start stands in for it, and only faults of the start count.
    requested = Day("", body.starts_at, body.ends_at or body.starts_at)
    faults = check_period("", requested, zone)
    raise_first_fault(fault for fault in faults if body.ends_at or fault.field == "starts_local")
    try:
        _, default_end = shifted_times(old_spec, time_between(old_spec.starts_local, body.starts_at), zone)
        spec = rescheduled(
            event.spec,
            body.starts_at,
            body.ends_at or default_end,
            now_ms,
            opens_earlier=opens_earlier,
            zone=zone,
        )
    except (OverflowError, ValueError):
        raise invalid_body(FieldFault("/starts_at", "time_out_of_range", {"given": body.starts_at})) from None
    if (held := spec.held_days()) and body.starts_at < held[-1].ends_local:
        raise invalid_body(FieldFault("/starts_at", "day_order", {"local_time": held[-1].starts_local}))
    raise_first_fault(check_spec(spec))
    if old_spec.days and body.ends_at not in (None, default_end):
        raise invalid_body(FieldFault("/ends_at", "follows_days"))
    if spec.planned_end_ms() <= now_ms:
        raise invalid_body(FieldFault("/ends_at" if body.ends_at else "/starts_at", "past"))
    for pointer, local_time in ("/starts_at", requested.starts_local), ("/ends_at", requested.ends_local):
        if is_skipped_time(local_time, zone):
            raise invalid_body(FieldFault(pointer, "skipped_time"))
    return spec


def raise_first_fault(faults: Iterable[Fault]) -> None:
    for fault in faults:
        pointer = "/ends_at" if fault.field == "ends_local" else "/starts_at"
        raise invalid_body(FieldFault(pointer, fault.code, fault.params))


def _affects_ticket_holders(old_spec: EventSpec, new_spec: EventSpec) -> bool:
    """Whether the change affects ticket holders. If all tickets are for slots, only moved slots count."""
    if (old_spec.postponed_ms, old_spec.time_zone) != (new_spec.postponed_ms, new_spec.time_zone):
        return True
    if has_only_slots(new_spec):
        return bool(moved_rows(old_spec, new_spec))
    return old_spec.starts_local != new_spec.starts_local or old_spec.ends_local != new_spec.ends_local


def _sale_deadlines(spec: EventSpec) -> set[int | None]:
    return {at_ms for _, window in sale_windows(spec) for at_ms in (window.opens_ms, window.closes_ms)}
