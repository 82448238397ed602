"""Finds the occurrences of a series that a registration can be rebooked (moved) to, and starts the move.

Ada cannot come to Tuesday's class. Her order page lists the `alternatives` that have room for her tickets.
When she picks Friday, `rebook` starts a background job, waits for it, and returns her new registration. The
job stores a claim on the old registration, which prevents a second rebooking and names the replacement.
"""

from __future__ import annotations

import asyncio
from typing import Final, Protocol

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec, EventStatus, TicketType
from veltrix.domain.money.bookings import awaits_shared_transfer, is_incomplete
from veltrix.domain.money.entry_delays import entry_delay_ms
from veltrix.domain.money.refunds import bought_ms, has_full_refund_offer
from veltrix.domain.money.unpaid import unpaid_tickets
from veltrix.domain.orders.registration import (
    ACTIVE,
    Registration,
)
from veltrix.domain.rules.memberships import is_members_order
from veltrix.domain.slots.private import may_enter
from veltrix.domain.slots.timetable import Slot, event_slots, find_slot
from veltrix.features.registrations.booked_occurrences import is_same_person
from veltrix.features.series.occupancy import PUBLISHED_STATUSES, ticket_types_at
from veltrix.features.series.occurrence_generator import series_api_key, upcoming_occurrences
from veltrix.features.series.rebooking.job import RebookingJob, RebookingParams, has_joined
from veltrix.features.series.rebooking.replacement import Replacements, payment_method_at
from veltrix.features.series.records import Series, SeriesStore
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.feature_interfaces import MembershipVerifier
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.jobs.runner import Job, JobRunner, JobStatus
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.problems import Problem, refusal_params
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.queries import EventView, Filter, Queries
from veltrix.ports.registration import Ports

_ATTEMPTS_MAX: Final = 20
"""How often a holder can try to rebook to the same occurrence."""
_UNSUCCESSFUL: Final = frozenset({JobStatus.FAILED, JobStatus.STOPPED})


class OpenRefundFiles(Protocol):
    """Implemented by `RefundFiles` in `features/payments/bank`."""

    async def reserve_open_files(self, event: Event, registration: Registration) -> bool:
        """Set aside the registration's money that is in a refund file; False if that is not possible."""


class UsedVisits(Protocol):
    """Implemented by `VisitStore` in `features/series/passes`."""

    async def paid_for(self, queries: Queries, organizer: str, ticket: Registration) -> bool:
        """Return whether a multi-visit pass paid for a ticket whose `visit` field does not name one."""


class Rebookings:
    def __init__(
        self,
        ports: Ports,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        jobs: JobRunner,
        series_store: SeriesStore,
        visits: UsedVisits,
        replacements: Replacements,
        refund_files: OpenRefundFiles,
        job: RebookingJob,
        memberships: MembershipVerifier,
    ) -> None:
        self._memberships = memberships
        self._ports = ports
        self._event_cache = event_cache
        self._jobs = jobs
        self._store = series_store
        self._visits = visits
        self._claims = replacements.claims
        self._refund_files = refund_files
        self._mail_limit = submitter.mail_limit
        self._origins = submitter.origins
        self.replacements = replacements
        self.job_kind = job.job_kind

    async def series_if_allowed(
        self, registration: Registration, event: Event, *, by_staff: bool = False
    ) -> Series | None:
        """Return the event's series if the registration may be rebooked now, and otherwise None.

        In a course (a series sold only as a whole), only a cancelled occurrence can be replaced.
        """
        if event.spec.series is None or registration.status not in ACTIVE:
            return None
        series = await self._store.get_cached(event.organizer, event.spec.series.id)
        if series is None or series.occurrence_of(event.id) is None:
            return None
        if series.only_together and event.status is not EventStatus.CANCELLED:
            return None
        # An incomplete registration is held until the rest of its booking is seated and paid. It can move
        # only once nothing but the booking's bank transfer is missing.
        if is_incomplete(registration) and not await self.replacements.is_transfer_requested(
            event.organizer, registration
        ):
            return None
        if (
            event.status is EventStatus.CANCELLED
            and registration.visit is UNSET
            and await self._visits.paid_for(self._ports.queries, event.organizer, registration)
        ):
            return None  # the visit is credited back to the pass instead
        now_ms = self._ports.clock.now_ms()
        return series if _may_rebook(series, registration, event, now_ms, by_staff=by_staff) else None

    async def alternatives(
        self,
        registration: Registration,
        event: Event,
        *,
        by_staff: bool = False,
        target_id: str | None = None,
        month: str = "",
        limit: int = limits.SERIES_DATES_MAX,
        searched: int | None = None,
    ) -> list[EventView] | None:
        """The occurrences with room for the registration, at any entry time; None if it cannot be rebooked.

        `target_id` and `month` (YYYY-MM) restrict the search. At most `searched` occurrences are examined,
        and at most `limit` are returned.
        """
        now_ms = self._ports.clock.now_ms()
        series = await self.series_if_allowed(registration, event, by_staff=by_staff)
        # `visit` is set if the registration was booked with a multi-visit pass.
        if series is None or registration.is_test_mode or registration.visit is not UNSET:
            return None
        if await self._claims.get(event.organizer, registration.id) is not None:
            return None
        email = await self._contact_email(registration)
        allows_duplicate = by_staff and not series.only_together
        offers = list[EventView]()
        candidates = [
            occurrence
            for occurrence in upcoming_occurrences(series, now_ms)
            if occurrence.event and occurrence.event != event.id and target_id in (None, occurrence.event)
            if occurrence.starts.startswith(month)
        ]
        for occurrence in candidates[:searched]:
            await asyncio.sleep(0)  # let other requests run, since reads from SQLite never suspend
            view = await self._ports.queries.event(occurrence.event)
            if (
                view is not None
                and any(
                    has_room_for(view, registration, now_ms, slot_key, by_staff=by_staff)
                    for slot_key in ("", *(slot.key for slot in entry_times(view.event.spec, registration)))
                )
                and _fits_shared_transfer(view.event.spec, event.spec, registration, now_ms)
                and self._policy_allows(view, event, registration, by_staff=by_staff)
                and (allows_duplicate or not await self._is_registered(occurrence.event, email))
                and (by_staff or await self._is_member_for(view.event, event, registration, email))
            ):
                offers.append(view)
            if len(offers) == limit:
                break
        # An empty list would present a course as rebookable, although it has no occurrence to offer.
        return offers if offers or not series.only_together else None

    async def months(self, event: Event) -> set[str]:
        """The months (YYYY-MM) in which the event's series has upcoming occurrences."""
        series = (
            await self._store.get_cached(event.organizer, event.spec.series.id) if event.spec.series else None
        )
        upcoming = upcoming_occurrences(series, self._ports.clock.now_ms()) if series else []
        return {occurrence.starts[:7] for occurrence in upcoming if not occurrence.undated}

    async def find_replacement(self, organizer: str, registration: Registration) -> Registration | None:
        """The registration that replaced this one by rebooking."""
        claim = await self._claims.get(organizer, registration.id)
        if claim is None or not claim.value.registration:
            return None
        return await self._ports.queries.registration(claim.value.registration)

    def _policy_allows(
        self, target: EventView, source: Event, registration: Registration, *, by_staff: bool
    ) -> bool:
        """Return whether rebooking to this occurrence is permitted.

        Buyers cannot move to a higher regular price, or to a date whose sale has not begun or was stopped.
        Staff can.
        """
        spec = target.event.spec
        tickets = registration.places() + registration.donations()
        now_ms = self._ports.clock.now_ms()
        if target.event.status is not EventStatus.OPEN and not by_staff:
            return False
        for ticket, target_type_key in zip(
            tickets, ticket_types_at(target, (ticket.ticket_type for ticket in tickets)), strict=True
        ):
            target_type = spec.ticket_type(target_type_key)
            source_type = source.spec.ticket_type(target_type_key)
            assert target_type is not None, "the check for room has found this ticket type"
            # The target may cost as much as the ticket did, or as its type does at the old occurrence. A €20
            # ticket bought for €15 with a code can thus move to another €20 date. `covered_minor` is the
            # price that a payment arrangement by staff replaced.
            allowed_minor = max(
                ticket.price_minor + ticket.covered_minor,
                _regular_minor(source_type) if source_type else 0,
            )
            if not by_staff and _regular_minor(target_type) > allowed_minor:
                return False
        sale_opens_ms = min((window.opens_ms or 0 for window in spec.windows), default=0)
        return by_staff or sale_opens_ms <= now_ms

    async def _contact_email(self, registration: Registration) -> str:
        (decrypted,) = await decrypt_registrations(self._ports.vault, [registration])
        return "" if decrypted.person is None else canonical_email(decrypted.person.email) or ""

    async def _is_member_for(self, target: Event, source: Event, order: Registration, email: str) -> bool:
        memberships = await self._check_memberships(target, source, order, email)
        return memberships is UNSET or all(memberships.values())

    async def _check_memberships(
        self, target: Event, source: Event, order: Registration, email: str
    ) -> dict[str, int] | UnsetType:
        """Count the buyer's memberships in the lists that the tickets require at the target.

        Return UNSET if they require none, or if the old date required the same and was moved or cancelled.
        """
        type_keys = [ticket.ticket_type for ticket in order.tickets()]
        new_lists = _required_lists(target.spec, type_keys)
        old_lists = _required_lists(source.spec, type_keys)
        if not new_lists:
            return UNSET
        is_forced = source.status is EventStatus.CANCELLED or _has_moved_since(source, bought_ms(order))
        if is_forced and new_lists <= old_lists:
            return UNSET
        # Anybody can order an ordinary ticket under a member's address, so that address proves nothing.
        is_proven = is_members_order(source.spec, order)
        return await self._memberships.memberships(target, email if is_proven else "", type_keys)

    async def _is_registered(self, event_id: str, email: str) -> bool:
        """Whether this address already has tickets for the event."""
        if not email:
            return False
        cached_event = await self._event_cache.find(event_id)
        query = Filter(event_id, ACTIVE, cached_event.hashes.person(email))
        orders = await self._ports.queries.registrations(query, after=-1, limit=limits.PAGE_MAX_ROWS)
        return any(order.tickets() for order in orders)

    async def rebook(
        self,
        registration: Registration,
        event: Event,
        target_id: str,
        *,
        by_link: bool,
        request: HttpRequest,
        slot: str = "",
    ) -> Registration:
        """Rebook a registration to the target event, and return the new registration. Raises `Problem`.

        A repeated request gets the result of the first. `slot` is another entry time for its timed tickets.
        `by_link` is true if the ticket holder asks, and false for staff.
        """
        job = await self._earlier_job(registration, event, target_id)
        offers = None
        if job is None:
            offers = await self.alternatives(registration, event, by_staff=not by_link, target_id=target_id)
        now_ms = self._ports.clock.now_ms()
        if offers and any(
            has_room_for(view, registration, now_ms, slot, by_staff=not by_link) for view in offers
        ):
            memberships: dict[str, int] | UnsetType = UNSET
            if by_link:
                await self._mail_limit.check_rebooking(event.organizer, registration, target_id)
                email = await self._contact_email(registration)
                memberships = await self._check_memberships(offers[0].event, event, registration, email)
            if not await self._refund_files.reserve_open_files(event, registration):
                raise Problem("refund_in_file")
            network = self._origins.network(request, await self._event_cache.find(target_id))
            job = await self._start_job(
                registration,
                event,
                target_id,
                network if unpaid_tickets(registration) else UNSET,
                slot or UNSET,
                memberships,
            )
        # A concurrent request may be the reason why the occurrence is no longer offered.
        job = job or await self._earlier_job(registration, event, target_id)
        if job is not None:
            job = await self._jobs.wait_for(job, limits.WAIT_MAX_S)
            if job.value.status in _UNSUCCESSFUL:
                target = await self._event_cache.find(target_id)
                raise Problem(job.value.problem or "date_taken", params=refusal_params(target.event))
            if job.value.status is not JobStatus.DONE:
                raise Problem("overloaded").retry_after(5)
        replacement = await self.find_replacement(event.organizer, registration)
        if replacement is None or replacement.event != target_id:
            raise Problem("date_taken") if job is None else Problem("overloaded").retry_after(5)
        return replacement

    async def resume(self, registration: Registration, event: Event) -> None:
        """Restart a rebooking if its job or its claim was lost when a backup was restored."""
        if registration.account is UNSET or registration.account.rebooked is None:
            return
        new = await self.replacements.find(registration.account.rebooked.to)
        claim = await self._claims.get(event.organizer, registration.id)
        if new is not None and (claim is None or not has_joined(registration, new)):
            await self._start_job(registration, event, new.event)

    async def has_same_holder(self, registration: Registration, replacement: Registration) -> bool:
        """Return whether the same person holds both registrations. If not, the new link must stay secret."""
        return await is_same_person(self._ports.vault, registration, replacement)

    async def _earlier_job(
        self, registration: Registration, event: Event, target_id: str
    ) -> Record[Job] | None:
        """The job of an earlier request for the same rebooking, unless it has failed."""
        if event.spec.series is None:
            return None
        api_key = series_api_key(event.organizer, event.spec.series.id)
        for attempt in range(_ATTEMPTS_MAX):
            job_id = JobRunner.id_of(
                api_key, self.job_kind, event.id, _attempt_key(registration, target_id, attempt)
            )
            job = await self._jobs.records.get(event.organizer, job_id)
            if job is None or job.value.status not in _UNSUCCESSFUL:
                return job
        return None

    async def _start_job(
        self,
        registration: Registration,
        event: Event,
        target_id: str,
        network: str | UnsetType = UNSET,
        slot: str | UnsetType = UNSET,
        memberships: dict[str, int] | UnsetType = UNSET,
    ) -> Record[Job]:
        """Start the job, or return it if it exists. A failed job keeps its key, so attempts are numbered."""
        assert event.spec.series is not None, "only occurrences of a series can be rebooked"
        api_key = series_api_key(event.organizer, event.spec.series.id)
        params = RebookingParams(registration.id, registration.holder, target_id)
        for attempt in range(_ATTEMPTS_MAX):
            attempt_key = _attempt_key(registration, target_id, attempt)
            # An existing job is restarted with its stored params: it may have come from another network.
            existing_job = await self._jobs.records.get(
                event.organizer, JobRunner.id_of(api_key, self.job_kind, event.id, attempt_key)
            )
            if existing_job is None:
                params.network, params.slot, params.memberships = network, slot, memberships
            else:
                params.network = existing_job.value.params.get("network", UNSET)
                params.slot = existing_job.value.params.get("slot", UNSET)
                params.memberships = existing_job.value.params.get("memberships", UNSET)
            job = await self._jobs.start(
                api_key, self.job_kind, params, event=event.id, dedup_key=attempt_key
            )
            if job.value.status not in _UNSUCCESSFUL:
                return job  # a failed job is an earlier attempt, so the loop tries the next key
        raise Problem("date_taken")


def _fits_shared_transfer(
    target: EventSpec, source: EventSpec, registration: Registration, now_ms: int
) -> bool:
    """Whether a bank transfer that the registration's booking awaits can also pay for the target."""
    if not awaits_shared_transfer(registration):
        return True
    ibans = {
        spec.payment.transfer.iban for spec in (source, target) if spec.payment and spec.payment.transfer
    }
    return len(ibans) == 1 and payment_method_at(target, registration, now_ms) is not None


def _regular_minor(ticket_type: TicketType) -> int:
    """Return the price before discounts, or the minimum if buyers choose what to pay."""
    return ticket_type.price_minor if ticket_type.minimum_minor is None else ticket_type.minimum_minor


def _attempt_key(registration: Registration, target_id: str, attempt: int) -> str:
    job_key = f"{registration.id} {registration.holder} {target_id}"
    return f"{job_key} {attempt}" if attempt else job_key


def _may_rebook(
    series: Series, registration: Registration, event: Event, now_ms: int, *, by_staff: bool
) -> bool:
    """Whether the series allows rebooking and its deadline has not passed. Neither matters if the occurrence
    was cancelled or moved, or for staff. Tickets that were checked in are never rebooked."""
    if any(ticket.checked_in_ms is not None for ticket in registration.tickets(with_ended=True)):
        return False
    if event.status is EventStatus.CANCELLED or has_full_refund_offer(event.spec, registration, now_ms):
        return True
    if event.status is EventStatus.ENDED:
        return False
    if _has_moved_since(event, bought_ms(registration)) and not event.spec.has_begun(now_ms):
        return True
    if by_staff:
        return True
    if series.changeable_until is None:
        return False
    entry_ms = event.spec.planned_start_ms() + entry_delay_ms(event.spec, registration)
    deadline_ms = entry_ms - series.changeable_until * 3_600_000  # it is in hours
    return event.spec.schedule_time_ms(now_ms) < deadline_ms


def _required_lists(spec: EventSpec, type_keys: list[str]) -> set[str]:
    return {terms.list_id for terms in map(spec.membership_terms, type_keys) if terms is not None}


def _has_moved_since(event: Event, since_ms: int) -> bool:
    """Whether the occurrence is postponed, or has got a new start since this time, even without a mail."""
    spec = event.spec
    if spec.postponed_ms or (
        spec.series and spec.series.moved_from and event.moves.rescheduled_ms > since_ms
    ):
        return True
    return any(
        change.at_ms > since_ms and change.starts_local != spec.starts_local for change in event.changes
    )


def entry_times(spec: EventSpec, registration: Registration) -> list[Slot]:
    """Return the time slots that are valid for all of the registration's timed tickets."""
    timed = {ticket.ticket_type for ticket in registration.tickets() if ticket.slot}
    return [slot for slot in event_slots(spec) if timed.issubset(slot.ticket_types)] if timed else []


def has_room_for(
    view: EventView, registration: Registration, now_ms: int, slot_key: str, *, by_staff: bool = False
) -> bool:
    """Return whether an occurrence is published, has not started, and has room for all tickets.

    `slot_key` selects a different entry time; "" keeps each ticket's current time slot.
    """
    spec = view.event.spec
    tickets = registration.places() + registration.donations()
    if (
        view.event.status not in PUBLISHED_STATUSES
        or spec.postponed_ms
        or spec.has_begun(now_ms)
        or view.waiting  # people on the waitlist come first
    ):
        return False
    # Subtract each ticket from the free places of its pools and its slot. No count may become negative.
    free_by_key = {pool.key: pool.free for pool in view.pools}
    for ticket, type_key in zip(
        tickets, ticket_types_at(view, (ticket.ticket_type for ticket in tickets)), strict=True
    ):
        ticket_type = spec.ticket_type(type_key)
        if ticket_type is None or ticket_type.currency != ticket.currency:
            return False
        if ticket.slot:
            slot = find_slot(spec, slot_key if slot_key and not ticket.addon else ticket.slot)
            if slot is None or slot.is_closed or type_key not in slot.ticket_types:
                return False
            # The party is the group that enters together. A new entry time applies to all timed tickets.
            party = [
                other
                for other in registration.tickets()
                if other.slot and (slot_key or other.slot == slot.key)
            ]
            if not (by_staff or registration.visit or may_enter(spec, party, slot)):
                return False
            free_by_key[slot.key] = free_by_key.get(slot.key, view.free_in(slot)) - 1
        for pool in ticket_type.pools:
            free_by_key[pool] = free_by_key.get(pool, 0) - 1
    return bool(tickets) and min(free_by_key.values(), default=0) >= 0 and view.places.left > 0
