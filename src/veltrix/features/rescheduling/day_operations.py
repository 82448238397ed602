"""API operations that move or cancel one day of a multi-day event, and preview the effects.

If one of eight evenings is cancelled with a refund, the request submits a `CancelDay` command. A background
job (`step`) then submits a `RefundDay` command for each order, which takes an eighth off its prices. The job
is stored first and repeats the cancellation, so a crash in between cannot lose a refund. Repeating is safe:
each price is lowered only once.
"""

from __future__ import annotations

from functools import partial
from typing import Any, Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import CancelDay, MoveDay, RefundDay
from veltrix.domain.events.event import Day, DayRefund, Event, EventSpec, EventStatus
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.day_refunds import apply_reduction, is_cancelled_midway, pending_reductions
from veltrix.domain.money.paid_elsewhere import elsewhere_refund_minor
from veltrix.domain.orders.registration import ACTIVE, Registration
from veltrix.domain.outcomes import Refusal
from veltrix.domain.rules.events import with_changed_day
from veltrix.domain.slots.cancelled_days import tickets_on_refunded_days
from veltrix.domain.slots.schedule import attends_day, tickets_in_slots
from veltrix.domain.slots.timetable import find_slot
from veltrix.domain.statement import Statement, remainder_refund_minor, statement_of, with_changed_tickets
from veltrix.domain.validation.event import Fault
from veltrix.domain.values import replace
from veltrix.features.bulk.actions import OnlineRefundProblems
from veltrix.features.events.operations import load_own_event
from veltrix.features.events.plausibility import is_skipped_time
from veltrix.features.rescheduling.recipients import with_recipients
from veltrix.features.rescheduling.slot_operations import SlotCancellationParams, SlotOperations
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.feature_interfaces import HelperLinks
from veltrix.foundation.commands.submitter import CommandSubmitter, fingerprint_content
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.schemas.days import CancelDayBody, CancellationImpact, DayImpact, MoveDayBody
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.operations import EVENTS, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse
from veltrix.ports.access import Scope
from veltrix.ports.paging import registration_pages, rows_of
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_PATH: Final = "/v1/events/{event}/days/{day}"
_PAGE_SIZE: Final = 100  # small, because other requests wait meanwhile
_JSON_POINTERS: Final = {"starts_local": "/starts_at", "ends_local": "/ends_at", "refund": "/refund"}
_COMMAND_OPTIONS: Final[dict[str, Any]] = {
    "scope": Scope.WRITE,
    "idempotency": Idempotency.COMMAND,
    "awaits_decision": True,
    "etag": True,
    "returns": "The event after the change",
    "problems": (
        "unknown_event",
        "not_found",
        Refusal.EVENT_CANCELLED,
        Refusal.EVENT_ENDED,
        Refusal.EVENT_POSTPONED,
        Refusal.INVALID_CHANGE,
        Refusal.VERSION_CONFLICT,
    ),
}


class DayRefundParams(msgspec.Struct):
    day: str


class DayRefundProgress(msgspec.Struct, omit_defaults=True):
    """The stored progress of the job that refunds a cancelled day."""

    cancelled: bool = False
    """Whether the job has submitted the day's cancellation."""
    after: int = -1
    """The arrival number (sort key) of the last processed registration."""


class DayOperations:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        jobs: JobRunner,
        slots: SlotOperations,
        refund_problems: OnlineRefundProblems,
        helper_links: HelperLinks,
    ) -> None:
        self._helper_links = helper_links
        self._refund_problems = refund_problems
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._event_cache = event_cache
        self._submitter = submitter
        self._system_commands = system_commands
        self._jobs = jobs
        self._slots = slots
        self.job_kind = JobKind("day_refund", DayRefundParams, DayRefundProgress, self.step, indivisible=True)

    @Operation(
        "POST",
        f"{_PATH}/move",
        "moveDay",
        "Move one day and notify everybody",
        EVENTS,
        "If that changes the start of a paid event, buyers can cancel for a full refund for two weeks.",
        example={"starts_at": "2031-10-12T19:00", "ends_at": "2031-10-12T22:00"},
        **_COMMAND_OPTIONS,
    )
    async def move(self, request: HttpRequest, day: str, body: MoveDayBody) -> JsonResponse[EventOut]:
        return await self._submit(request, "move", MoveDay(day, body.starts_at, body.ends_at))

    @Operation(
        "POST",
        f"{_PATH}/cancel",
        "cancelDay",
        "Cancel one day and notify everybody",
        EVENTS,
        "Tickets stay valid for their other days; unused day tickets without one are cancelled. With "
        "`refund`, a background job lowers the prices.",
        example={"refund": True},
        **_COMMAND_OPTIONS,
    )
    async def cancel(self, request: HttpRequest, day: str, body: CancelDayBody) -> JsonResponse[EventOut]:
        return await self._submit(request, "cancel", CancelDay(day, body.refund))

    async def _submit(
        self, request: HttpRequest, name: str, command: MoveDay | CancelDay
    ) -> JsonResponse[EventOut]:
        """Validate the command, start the jobs that it needs, and submit it.

        A retry gets the first result.
        """
        cached_event, day = await self._load(request)
        route = f"POST {_PATH}/{name}"
        identity = self._submitter.request_identity(request, route)
        envelope = self._submitter.envelope(
            identity, cached_event, command, fingerprint_content((route,), command)
        )
        if earlier_decision := await self._submitter.gateway.first_decision(
            envelope.id, envelope.fingerprint
        ):
            return await self._submitter.decided_response(request, earlier_decision)
        # The decider refuses a change to a cancelled or ended event, so that needs no preparation.
        if cached_event.event.status not in (EventStatus.CANCELLED, EventStatus.ENDED):
            if isinstance(command, MoveDay) and command != MoveDay(day.key, day.starts_local, day.ends_local):
                command = replace(
                    command, unattended_before_seq=await self._seq_if_unattended(cached_event, day)
                )
                envelope = replace(envelope, body=command)
            spec = self._validate_change(cached_event.event, command)
            # Keep the check-in staff's links valid until the event's new end.
            await self._helper_links.extend_link_retention(cached_event.event, spec.planned_end_ms())
            if isinstance(command, CancelDay) and _needs_cancellation_job(
                cached_event.event.spec, command.day
            ):
                await self._slots.start_cancellation_job(
                    request, cached_event.event, SlotCancellationParams(slots=[], day=command)
                )
            if isinstance(command, CancelDay) and command.refund:
                await self._jobs.start(
                    request.organizer_key, self.job_kind, DayRefundParams(command.day),
                    event=cached_event.event.id, dedup_key=identity.key, language=request.language,
                )  # fmt: skip
        return await self._submitter.submit(request, identity, envelope, cached_event.partition)

    def _validate_change(self, event: Event, command: MoveDay | CancelDay) -> EventSpec:
        """Return the event's spec after the command. Raises `Problem` if the change is invalid."""
        result = with_changed_day(event.spec, command, self._clock.now_ms())
        if isinstance(result, Fault):
            raise invalid_body(FieldFault(_JSON_POINTERS.get(result.field, ""), result.code, result.params))
        if isinstance(command, MoveDay):
            for name in ("starts_local", "ends_local"):
                if is_skipped_time(getattr(command, name), event.spec.time_zone):
                    raise invalid_body(FieldFault(_JSON_POINTERS[name], "skipped_time"))
        return result

    async def _seq_if_unattended(self, cached_event: CachedEvent, day: Day) -> int | UnsetType:
        """Return the partition's next fact number if the day is over and nobody has attended it."""
        event = cached_event.event
        if day.planned_end_ms(event.spec.time_zone) > self._clock.now_ms():
            return UNSET
        await self._queries.sync_reads()
        head = await self._queries.head(cached_event.partition)
        async for order in rows_of(registration_pages(self._queries, Filter(event.id, ACTIVE), _PAGE_SIZE)):
            if any(ticket.is_checked_in(day) for ticket in order.tickets()):
                return UNSET
        return UNSET if head is None else head.next_seq

    @Operation(
        "GET",
        f"{_PATH}/impact",
        "getDayImpact",
        "Read the impact of moving or cancelling a day",
        EVENTS,
        "A read-only preview for `moveDay` and `cancelDay`.",
        scope=Scope.READ,
        returns="The affected people and amounts",
        problems=("unknown_event", "not_found"),
    )
    async def impact(self, request: HttpRequest) -> DayImpact:
        cached_event, day = await self._load(request)
        event = cached_event.event
        impact = DayImpact(
            people=0,
            currency=None,
            refund_minor=0,
            refunded_registrations=0,
            waived_minor=0,
            paid_elsewhere=0,
            slots_refund_minor=0,
        )
        if not day.cancelled:
            # Preview the day as if it were cancelled with a refund for all orders.
            day = replace(day, refund=DayRefund(before_ms=limits.CLOCK_MAX_MS, follows_slots=True))
        recipient_filter = Filter(event.id, NoticeKind.DAY_CANCELLED.spec.audience)
        pages = registration_pages(self._queries, recipient_filter, _PAGE_SIZE)
        mailed: set[str] = set()
        async for order, mailboxes, _ in with_recipients(
            self._vault, event.id, pages, NoticeKind.DAY_CANCELLED
        ):
            if attends_day(event.spec, day, order):
                mailed |= mailboxes
                _add_to_impact(impact, event, day, order)
        impact.people = len(mailed)
        return impact

    @Operation(
        "GET",
        "/v1/events/{event}/cancellation-impact",
        "getCancellationImpact",
        "Read the impact of cancelling an event",
        EVENTS,
        "A read-only preview for the action `return_money` with `from_day` or `unused`. For a cancelled "
        "event, the days count from its last change. The summary has the amount of a full refund.",
        scope=Scope.READ,
        returns="The amounts",
        problems=("unknown_event",),
    )
    async def cancellation_impact(self, event: Event) -> CancellationImpact:
        """Add up the refunds as if the whole event were cancelled now.

        Three amounts are reported apart: refunds that cannot be sent online ("unsent"), tickets paid outside
        Veltrix ("elsewhere"), and debts from chargebacks that the cancellation would drop ("written off").
        """
        actual_event = event
        if event.status is not EventStatus.CANCELLED:
            event = replace(event, status=EventStatus.CANCELLED, changed_ms=self._clock.now_ms())
        remaining_days = event.spec.coming_days(event.changed_ms)
        is_midway = 0 < len(remaining_days) < len(event.spec.scheduled_days())
        impact = CancellationImpact(
            from_day=remaining_days[0].key if is_midway else None,
            refund_minor=0,
            refunded_registrations=0,
            unsent_minor=0,
            paid_elsewhere=0,
            elsewhere_minor=0,
            written_off_minor=0,
        )
        unsent_refunds = await self._refund_problems.find_unsendable(event.organizer)
        async for registration in rows_of(
            registration_pages(self._queries, Filter(event.id, ACTIVE), _PAGE_SIZE)
        ):
            refund_minor = (
                remainder_refund_minor(event, registration, impact.from_day) if impact.from_day else 0
            )
            if refund_minor:
                unsent_minor = min(
                    refund_minor, unsent_refunds.unsendable_minor(registration, cancelled=True)
                )
                impact.unsent_minor += unsent_minor
                impact.refund_minor += refund_minor - unsent_minor
                if refund_minor > unsent_minor:
                    impact.refunded_registrations += 1
            impact.used_tickets += sum(ticket.is_checked_in(day=None) for ticket in registration.tickets())
            # Without a first day, the function returns the refund for unused tickets.
            impact.unused_refund_minor += remainder_refund_minor(event, registration, from_day="")
            if registration.account and registration.account.disputes and is_cancelled_midway(event):
                statement = statement_of(actual_event, registration)
                impact.written_off_minor += min(statement.due_minor, statement.charged_back_minor)
            if elsewhere_minor := elsewhere_refund_minor(event, registration):
                impact.elsewhere_minor += elsewhere_minor
                impact.paid_elsewhere += 1
        return impact

    async def _load(self, request: HttpRequest) -> tuple[CachedEvent, Day]:
        cached_event = await load_own_event(self._event_cache, request)
        day = cached_event.event.spec.day(request.params["day"])
        if day is None:
            raise Problem("not_found")
        return cached_event, day

    async def step(self, context: JobContext[DayRefundParams, DayRefundProgress]) -> NextStep:
        """Cancel the day in the first step, and lower the prices of one page of orders in each later step.

        A ticket that is transferred meanwhile moves to a newer registration, so it is not missed.
        """
        day_key = context.params.day
        progress = context.progress
        cached_event = await self._event_cache.latest(context.event)
        if not progress.cancelled:
            if not await self._system_commands.submit_named(
                cached_event, CancelDay(day_key, refund=True), context.id, "cancel"
            ):
                raise Problem("unavailable")
            progress.cancelled = True
            return Step.CONTINUE
        await self._queries.sync_reads()  # a stale read would end the job before its work is done
        view = await self._queries.event(context.event)
        day = None if view is None else view.event.spec.day(day_key)
        if view is None or day is None or day.refund is None:  # the cancellation was refused
            return Step.DONE
        # Let waiting requests run before this background work.
        await context.throttle()
        page = await self._queries.registrations(Filter(context.event, ACTIVE), progress.after, _PAGE_SIZE)
        if not page:
            return Step.DONE
        commands = [
            RefundDay(registration.id, day_key)
            for registration in page
            if pending_reductions(view.event.spec, day, registration)
        ]
        await self._system_commands.submit_all(cached_event, commands)
        context.count("done", len(commands))
        progress.after = page[-1].arrival
        return Step.CONTINUE


def _needs_cancellation_job(spec: EventSpec, day: str) -> bool:
    """Whether the day has slots, day tickets or a pool of its own, which a job must process.

    The job's commands also promote people who were waitlisted only for the day's pool.
    """
    return (
        any(row.day == day for row in spec.slot_rows)
        or any(day in (ticket_type.valid_days or ()) for ticket_type in spec.ticket_types)
        or any(pool.key == day for pool in spec.pools)
    )


def _add_to_impact(impact: DayImpact, event: Event, day: Day, registration: Registration) -> None:
    """Add the amounts to refund or waive for one registration to `impact`.

    Tickets for the day's time slots, and tickets with no other day, lose their whole price; others lose the
    day's share. Slots are refunded even if the organizer chooses no refund, so the balance is computed three
    times: as it is, without the slots, and with all reductions. A reduction of an unpaid price is "waived".
    """
    if registration.has_paid_elsewhere():
        impact.paid_elsewhere += 1
    spec = event.spec.with_days(day if other.key == day.key else other for other in event.spec.days)
    slots = (find_slot(event.spec, ticket.slot) for ticket in registration.places(with_ended=True))
    day_slots = {slot.key for slot in slots if slot and slot.row.day == day.key}
    slot_prices = _ticket_prices(registration, tickets_in_slots(registration, day_slots))
    day_ticket_prices = _ticket_prices(registration, tickets_on_refunded_days(spec, registration))
    all_reductions = pending_reductions(spec, day, registration) | day_ticket_prices | slot_prices
    if not all_reductions:
        return
    before = statement_of(event, registration)
    after_slot_refunds = _statement_after(event, registration, slot_prices) if slot_prices else before
    after_all_refunds = _statement_after(event, registration, all_reductions)
    refund_minor = max(0, after_all_refunds.refundable_minor - after_slot_refunds.refundable_minor)
    impact.currency = before.currency
    impact.slots_refund_minor += max(0, after_slot_refunds.refundable_minor - before.refundable_minor)
    impact.refund_minor += refund_minor
    if refund_minor:
        impact.refunded_registrations += 1
    impact.waived_minor += after_slot_refunds.due_minor - after_all_refunds.due_minor


def _statement_after(event: Event, registration: Registration, reductions: dict[int, int]) -> Statement:
    """Return the registration's totals if its prices were lowered by these amounts, by ticket number."""
    reduced = with_changed_tickets(event, registration, partial(apply_reduction, reductions=reductions))
    return statement_of(event, reduced)


def _ticket_prices(registration: Registration, numbers: set[int]) -> dict[int, int]:
    return {
        ticket.number: ticket.price_minor
        for ticket in registration.priced_units(with_ended=True)
        if ticket.number in numbers and ticket.price_minor
    }
