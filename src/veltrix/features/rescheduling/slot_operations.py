"""API operations that list the bookings of an event's time slots, and cancel slots.

A programme item, such as a guided tour, can have a row of slots with the keys `tour/1`, `tour/2` and so on. A
booking is a ticket or add-on for one slot.

Cancelling `tour/2` closes it for sale, and a background job (`step`) cancels and refunds its bookings. The
job is stored first and also closes the slot itself, so a crash cannot leave a booking in a cancelled slot.
When a whole day is cancelled, the job also cancels tickets that are valid on no other day.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.accounts.account import Pot
from veltrix.domain.commands import Cancel, CancelDay, ChangeEvent
from veltrix.domain.events.event import Event, EventSpec
from veltrix.domain.events.programme import ProgrammeItem
from veltrix.domain.money.returns import donated_minor
from veltrix.domain.orders.registration import ACTIVE, SEATED, Registration, Ticket
from veltrix.domain.outcomes import Refusal
from veltrix.domain.rules.events import finished_refusal
from veltrix.domain.slots.cancelled_days import tickets_on_cancelled_days
from veltrix.domain.slots.schedule import closed_slots, overlapping_slots, tickets_in_slots
from veltrix.domain.slots.timetable import find_slot
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import PersonalData
from veltrix.formats.formatting.sanitizing import sanitize_line
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_responses import attendee_out
from veltrix.foundation.schemas.slots import (
    CancelSlotsBody,
    SlotBooking,
    SlotBookingPage,
    SlotList,
    slots_out,
)
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import CURSOR, EVENTS, LIMIT, ORGANIZER, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.queries import EventView, Filter, Queries
from veltrix.ports.vault import Vault

_PATH: Final = "/v1/events/{event}/slots"
_ITEM: Final = QueryParam("item", "Only the slots of the programme item with this key.", {"type": "string"})
_ENDED: Final = QueryParam(
    "ended",
    "Whether to include cancelled and expired bookings.",
    {"type": "string", "enum": ["true", "false"]},
)
_CURSOR_BASE: Final = 2**32  # a cursor is arrival number * this base + ticket number
_PAGE_SIZE: Final = 100  # small, because other requests wait meanwhile


class SlotCancellationParams(msgspec.Struct):
    """What the job cancels: either the listed `slots`, or a whole `day` with its slots."""

    slots: list[str]
    day: CancelDay | None
    note: str | UnsetType = UNSET


class SlotCancellationProgress(msgspec.Struct, omit_defaults=True):
    """The stored progress of a slot cancellation job."""

    closed: bool = False
    """Whether the slots have been taken off sale."""
    after: int = -1
    """The arrival number of the last processed registration."""


class SlotOperations:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        event_cache: EventCache,
        system_commands: SystemCommands,
        jobs: JobRunner,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._event_cache = event_cache
        self._system_commands = system_commands
        self._jobs = jobs
        self.job_kind = JobKind(
            "slot_cancellation", SlotCancellationParams, SlotCancellationProgress, self.step, indivisible=True
        )

    @Operation(
        "GET",
        f"{_PATH}/bookings",
        "listSlotBookings",
        "List the bookings of time slots",
        ORGANIZER,
        "A page may be empty without being the last.",
        scope=Scope.READ,
        query=(_ITEM, _ENDED, CURSOR, LIMIT),
        returns="A page",
        problems=("unknown_event", "bad_cursor"),
    )
    async def bookings(self, query: Query, event: Event) -> SlotBookingPage:
        """Return a page of bookings, sorted by the registration's arrival number and then by ticket number.

        A page can end within a registration, so the cursor packs both numbers into one position. It is the
        last booking shown if more were found than fit, and otherwise the start of the first unread
        registration.
        """
        limit, with_ended = page_size(query), query.get("ended") == "true"
        if query.get("ended", "true") not in ("true", "false"):
            raise invalid_query("ended", "wrong_value", expected="true, false")
        cursor = parse_cursor(query, "slots", event.id, int) or 0
        # Start at the cursor's own registration (hence `- 1`), which may have further tickets.
        registrations = await self._queries.registrations(
            Filter(event.id, None if with_ended else ACTIVE), cursor // _CURSOR_BASE - 1, limit + 1
        )
        prefix = f"{query['item']}/" if query.get("item") else ""
        with_slots = [
            registration
            for registration in registrations[:limit]
            if any(
                ticket.slot and ticket.slot.startswith(prefix)
                for ticket in registration.places(with_ended=True)
            )
        ]
        people = await decrypt_registrations(self._vault, with_slots)
        by_position = {}
        for registration, personal_data in zip(with_slots, people, strict=True):
            for booking in _bookings(event, registration, personal_data, with_ended=with_ended):
                position = registration.arrival * _CURSOR_BASE + booking.ticket_number
                if booking.slot.startswith(prefix) and position > cursor:
                    by_position[position] = booking
        page = sorted(by_position)[:limit]
        next_position = registrations[limit].arrival * _CURSOR_BASE if len(registrations) > limit else None
        if len(by_position) > limit:
            next_position = page[-1]
        return SlotBookingPage(
            [by_position[position] for position in page],
            encode_cursor("slots", event.id, next_position) if next_position else None,
        )

    @Operation(
        "POST",
        f"{_PATH}/cancel",
        "cancelSlots",
        "Cancel time slots",
        EVENTS,
        "Their sale ends. A background job cancels their bookings with a full refund and a mail.",
        scope=Scope.WRITE,
        replay="current",
        example={"slots": ["tour/1"]},
        returns="All slots after the change",
        problems=("unknown_event", Refusal.EVENT_CANCELLED, Refusal.EVENT_ENDED),
    )
    async def cancel(self, request: HttpRequest, body: CancelSlotsBody, event: Event) -> SlotList:
        # The slots of a cancelled or ended event cannot be changed.
        if (finished := finished_refusal(event)) and finished.refusal:
            raise Problem(finished.refusal.value)
        for index, key in enumerate(body.slots):
            if find_slot(event.spec, key) is None:
                raise invalid_body(FieldFault(f"/slots/{index}", "not_a_slot", {"given": key}))
        note = sanitize_line(" ".join((body.note or "").split())) or UNSET
        await self.start_cancellation_job(
            request, event, SlotCancellationParams(body.slots, day=None, note=note), request.recorded_key
        )
        await self._close(event.id, body.slots, note)
        return await self.current(event)

    async def current(self, event: Event) -> SlotList:
        return slots_out(await self._view(event.id))

    async def start_cancellation_job(
        self, request: HttpRequest, event: Event, params: SlotCancellationParams, dedup_key: str = ""
    ) -> None:
        await self._jobs.start(
            request.organizer_key,
            self.job_kind,
            params,
            event=event.id,
            dedup_key=dedup_key,
            language=request.language,
        )

    async def _view(self, event: str) -> EventView:
        await self._queries.sync_reads()  # a stale read would end the job before its work is done
        view = await self._queries.event(event)
        if view is None:
            raise Problem("unknown_event")
        return view

    async def _close(self, event_id: str, keys: Collection[str], note: str | UnsetType) -> bool:
        """Take the slots off sale. Returns False if the event was changed concurrently."""
        event = (await self._view(event_id)).event
        spec = replace(
            event.spec, programme=tuple(_with_closed_slots(item, set(keys)) for item in event.spec.programme)
        )
        if spec == event.spec or finished_refusal(event):
            return True
        cached_event = await self._event_cache.find(event_id)
        return await self._system_commands.submit_one(
            cached_event, ChangeEvent(spec, event.version, slot_note=note)
        )

    async def step(self, context: JobContext[SlotCancellationParams, SlotCancellationProgress]) -> NextStep:
        """Close the slots in the first step, and cancel one page of bookings in each later step."""
        params = context.params
        progress = context.progress
        submit = self._system_commands.submit_named
        cached_event = await self._event_cache.latest(context.event)
        if not progress.closed:
            is_day_pending = params.day is not None and not await submit(
                cached_event, params.day, context.id, "day"
            )
            if is_day_pending or not await self._close(context.event, params.slots, params.note):
                raise Problem("unavailable")
            progress.closed = True
            return Step.CONTINUE
        # Let waiting requests run before this background work.
        await context.throttle()
        event = (await self._view(context.event)).event
        page = await self._queries.registrations(Filter(event.id, ACTIVE), progress.after, _PAGE_SIZE)
        if not page or finished_refusal(event):
            return Step.DONE
        cancellations = [
            (registration, command)
            for registration in page
            if (command := _cancel_command(event.spec, registration))
        ]
        for registration, command in cancellations:  # check the version: the holder may be swapping slots
            decided = await submit(
                cached_event,
                command,
                context.id,
                f"{registration.id} {registration.version}",
                registration.version,
            )
            if decided is not None and decided.decision.refusal is Refusal.VERSION_CONFLICT:
                continue  # changed meanwhile, as by a day's refund; the next step retries it
            if decided is None or decided.decision.refusal is not None:
                raise Problem("unavailable")
            context.count("done", 1)
        # After cancellations the same page is read again, for the orders that changed meanwhile.
        if not cancellations:
            progress.after = page[-1].arrival
        return Step.CONTINUE


def _with_closed_slots(item: ProgrammeItem, keys: Collection[str]) -> ProgrammeItem:
    if (row := item.slots) is None:
        return item
    numbers = range(1, row.count + 1)
    closed = tuple(number for number in numbers if number in row.closed or f"{row.key}/{number}" in keys)
    return replace(item, slots=replace(row, closed=closed))


def _cancel_command(spec: EventSpec, registration: Registration) -> Cancel | None:
    """Return the command that takes the registration out of cancelled slots and days, if any.

    A paid donation stays.
    """
    numbers = tickets_in_slots(registration, closed_slots(spec, registration))
    numbers |= tickets_on_cancelled_days(spec, registration)
    if not numbers:
        return None
    donations = registration.donations()
    are_donations_unpaid = all(item.price_minor for item in donations) and not donated_minor(registration)
    loses_all_places = len(numbers) == len(registration.places())
    # Cancel the whole order if nothing would remain of it but unpaid donations.
    if loses_all_places and (not donations or are_donations_unpaid):
        return Cancel(registration.id)
    first, *others = sorted(numbers)
    return Cancel(registration.id, first, together=tuple(others) or UNSET)


def _bookings(
    event: Event, registration: Registration, people: PersonalData, *, with_ended: bool
) -> Iterator[SlotBooking]:
    """Yield the registration's bookings. An add-on's slot has its own check-in list, named after its row."""
    for index, ticket in registration.indexed(registration.tickets(with_ended=with_ended)):
        attendee = attendee_out(registration, index, people)
        tickets = [item for item in registration.with_addons(ticket.number) if item.active or with_ended]
        slot_tickets = [(item, slot) for item in tickets if (slot := find_slot(event.spec, item.slot))]
        checked_in_lists = {visits.list_key for visits in ticket.visits or ()}
        for slot_ticket, slot in slot_tickets:
            has_ended = not slot_ticket.active or registration.status not in ACTIVE
            is_checked_in = ticket.checked_in_ms is not None
            if slot_ticket.addon:
                is_checked_in = slot.row.key in checked_in_lists
            yield SlotBooking(
                slot.key,
                registration.id,
                slot_ticket.number,
                attendee.name if attendee else None,
                ended=has_ended or UNSET,
                waiting=not has_ended and not (slot_ticket.has_place and registration.status in SEATED),
                checked_in=is_checked_in,
                overlaps=[other.key for other in overlapping_slots(event.spec, registration, slot_ticket)],
                refund_minor=_paid_minor(registration, [slot_ticket] if slot_ticket.addon else tickets),
            )


def _paid_minor(registration: Registration, tickets: Iterable[Ticket]) -> int:
    """Return how much has been paid towards the prices of these tickets, in minor units."""
    numbers = {ticket.number for ticket in tickets}
    funds = registration.account.funds if registration.account else ()
    return sum(part.amount_minor for part in funds if part.pot is Pot.PRICE and part.ticket_number in numbers)
