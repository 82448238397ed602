"""POST /v1/bookings: registers one contact for several events at once, all or nothing.

The events are usually occurrences of a series (`dates` in the API). This module validates the request and
builds one command per event. The `BookingCoordinator` then holds (temporarily reserves) the seats, and
confirms or releases them all.

A refusal is not always final. Suppose that Ada's booking holds Monday's last seat, but is about to fail
because Tuesday is full. Bob is refused for Monday meanwhile. Instead of answering "sold out", his request
waits until Ada's hold is released, and makes another attempt with a new booking.
"""

from __future__ import annotations

import asyncio
from itertools import compress
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import Envelope, Register
from veltrix.domain.events.event import EventSpec
from veltrix.domain.identifiers import command_id
from veltrix.domain.money.transfer_calendar import offers_transfer
from veltrix.domain.orders.groups import group_start_indexes
from veltrix.domain.orders.referrals import clean_referral
from veltrix.domain.orders.registration import PaymentMethod, RegistrationStatus, Source
from veltrix.domain.outcomes import UNPAID_REFUSALS, Refusal
from veltrix.domain.values import replace
from veltrix.features.events.seat_availability import SeatAvailability
from veltrix.features.registrations.register import RegisterHandler
from veltrix.features.series.bookings.contention import SeatContention
from veltrix.features.series.bookings.coordinator import BookingCoordinator
from veltrix.formats.formatting.formats import format_local_datetime
from veltrix.formats.texts import texts
from veltrix.foundation.commands.code_lookup import AccessCodeLookup
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity, canonical_json
from veltrix.foundation.jobs.system_commands import FENCED
from veltrix.foundation.records.bookings import BOOKING, Booking, BookingStage
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.group_tickets import with_whole_groups
from veltrix.foundation.schemas.registration_requests import (
    Answers,
    Buyer,
    Contact,
    FormVersion,
    MembershipProof,
    RegisterBody,
    TicketIn,
)
from veltrix.foundation.web.authentication import require_scope
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.headers import preferred_locale
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import PUBLIC, Operation
from veltrix.foundation.web.problem_codes import problem_text
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, refusal_params
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports

_SHOWN_TOTAL_MAX_MINOR: Final = 10**15  # higher than any order's total, and still exact as a JSON number
_BOOKING_ATTEMPTS_MAX: Final = 20
"""How many attempts one request makes if seats become free again after each refusal."""

ROUTE: Final = "POST /v1/bookings"
_FAILED_STAGES: Final = frozenset({BookingStage.RELEASING, BookingStage.RELEASED})
_RETRIED_REFUSALS: Final = frozenset({Refusal.FULL, Refusal.WAITLIST_FULL, FENCED})
"""The refusals after which another attempt may succeed. `FENCED` marks an abandoned hold request."""
_CONTENTION_POLL_S: Final = 0.1
EventId = Annotated[str, Meta(max_length=64, examples=["evt_0123456789abcdef0123456789abcdef"])]


class DateIn(msgspec.Struct, forbid_unknown_fields=True):
    """One date of a booking: an event and the requested seats."""

    event: EventId
    tickets: Annotated[list[TicketIn], Meta(min_length=1, max_length=limits.TICKETS_PER_REGISTRATION_MAX)] = (
        msgspec.field(name="seats")
    )
    answers: Answers = {}
    form_version: FormVersion | None = None
    access_code: Annotated[str, Meta(min_length=1, max_length=200)] | None = None
    max_total_minor: Annotated[int, Meta(ge=0, le=_SHOWN_TOTAL_MAX_MINOR)] | UnsetType = UNSET


class BookingBody(msgspec.Struct, forbid_unknown_fields=True):
    """Register for several events of one organizer, all or nothing. One payment covers all dates, and so
    does the invoice."""

    contact: Contact
    dates: Annotated[list[DateIn], Meta(min_length=1, max_length=limits.BOOKED_DATES_MAX)]
    payment: PaymentMethod | UnsetType = UNSET
    invoice: Buyer | UnsetType = UNSET
    same_seats: bool | UnsetType = msgspec.field(default=UNSET, name="same_spots")
    referral: str | UnsetType | None = UNSET
    membership_proof: MembershipProof | UnsetType = UNSET


class DateOut(msgspec.Struct):
    """One date, with the id and link of its registration. Without a decision, they are null."""

    event: str
    registration: str | None
    status: RegistrationStatus | None
    link: str | None
    url: str | None


class BookingOut(msgspec.Struct):
    """A booking. While its `state` is `held`, it waits for payment, which can be started from any of its
    dates. While it is `taking`, repeat the request."""

    id: str
    state: BookingStage
    amount_minor: int
    currency: str | None
    dates: list[DateOut]
    idempotency_key: str | UnsetType = UNSET


class BookingOperations:
    def __init__(
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        typed_codes: AccessCodeLookup,
        series_reader: SeriesReader,
        register: RegisterHandler,
        coordinator: BookingCoordinator,
        availability: SeatAvailability,
    ) -> None:
        self._availability = availability
        self._queries = ports.queries
        self._clock = ports.clock
        self._contention = SeatContention(ports.queries, coordinator.records, ports.log.identity.generation)
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._access_codes = typed_codes
        self._series_reader = series_reader
        self._register = register
        self._coordinator = coordinator

    @Operation(
        "POST",
        "/v1/bookings",
        "bookDates",
        "Book several dates",
        PUBLIC,
        "Registers a person for several events, such as the dates of a course, all or nothing. One payment "
        "covers all dates, and can be started with the link of any date. Without an API key, events with "
        "approval or a pending draw must be booked separately, and so must bank transfers to different "
        "accounts.",
        scope=Scope.WRITE,
        replay="book",
        open_to=Audience.EVERYBODY,
        filters_by_event=True,
        example={
            "contact": {"name": "Ada Lovelace", "email": "ada@example.org"},
            "dates": [{"event": "evt_" + digit * 32, "seats": [{"category": "regular"}]} for digit in "12"],
        },
        returns="The dates, held or confirmed",
        problems=(
            "unknown_event",
            "only_together",
            "dates_refused",
            Refusal.MEMBERSHIP_REQUIRED,
            "no_payment_account",
            "no_invoice_details",
            *UNPAID_REFUSALS,
            "too_many_codes",
            "overloaded",
            "event_busy",
        ),
    )
    async def book(self, request: HttpRequest, body: BookingBody) -> BookingOut:
        record = await self.create_booking(request, body, self._submitter.request_identity(request, ROUTE))
        await self.check_same_request(record.value, body)
        return await self._booking_out(record)

    async def check_same_request(self, booking: Booking, body: BookingBody) -> None:
        """Raise `Problem` key_reused if the booking was created with the same idempotency key but another
        body.
        """
        hashes = (await self._event_cache.find(body.dates[0].event)).hashes
        if booking.request and booking.request != hashes.request(_compared_part(body)):
            raise Problem("key_reused")

    async def create_booking(
        self, request: HttpRequest, body: BookingBody, identity: RequestIdentity
    ) -> Record[Booking]:
        """Create the booking, or advance it if the request is repeated. Raises `Problem`."""
        cached_events = await self._load_events(request, body)
        until_s = self._clock.monotonic_s() + self._submitter.gateway.wait_default_s
        attempt = 1
        while True:
            record = await self._attempt(
                request, _identity_of_attempt(identity, attempt), cached_events, body
            )
            if record.value.stage not in _FAILED_STAGES:
                return record
            if attempt < _BOOKING_ATTEMPTS_MAX:
                record = await self._decide_retry(record, cached_events, body, until_s)
            if not record.value.retried:
                for occurrence, cached in zip(record.value.dates, cached_events, strict=False):
                    if occurrence.refusal in UNPAID_REFUSALS:  # another date would not help this buyer
                        raise Problem(occurrence.refusal, params=refusal_params(cached.event))
                faults = await self._refusal_faults(record.value, request.language)
                raise Problem("dates_refused", errors=faults)
            attempt += 1

    async def has_booking(self, organizer: str, identity: RequestIdentity) -> bool:
        """Whether a request with this identity has a booking that has not failed."""
        for attempt in range(1, _BOOKING_ATTEMPTS_MAX + 1):
            booking_id = _booking_id(organizer, _identity_of_attempt(identity, attempt))
            record = await self._coordinator.records.get(organizer, booking_id)
            if record is None or not record.value.retried:
                return record is not None and record.value.stage not in _FAILED_STAGES
        return False

    async def _attempt(
        self,
        request: HttpRequest,
        identity: RequestIdentity,
        cached_events: list[CachedEvent],
        body: BookingBody,
    ) -> Record[Booking]:
        """Create or continue one booking.

        A repeated request skips the admission checks, because its own booking may be holding the last seat.
        """
        coordinator = self._coordinator
        organizer = cached_events[0].event.organizer
        booking_id = _booking_id(organizer, identity)
        request_hash = cached_events[0].hashes.request(_compared_part(body))
        record = await coordinator.records.get(organizer, booking_id)
        if record is None:
            await self._admit(request, cached_events, body)
        elif record.value.stage is not BookingStage.RELEASED:
            record = await coordinator.advance(record)
        if record is not None and not _can_continue(record.value, request_hash):
            return record
        envelopes: list[Envelope] = []
        for cached in cached_events:
            envelopes.append(
                await self._build_envelope(request, identity, cached, body, envelopes, booking_id)
            )
        await self._set_refund_lead_times(cached_events, envelopes)
        if body.same_seats:
            await self._request_same_seats(cached_events, envelopes, record)
        for cached, envelope in zip(cached_events, envelopes, strict=True):
            await self._submitter.gateway.require_rules_for(cached.partition, envelope.body)
        record = record or await coordinator.create(organizer, booking_id, request_hash, envelopes)
        if not _can_continue(record.value, request_hash):
            return record
        return await coordinator.take_holds(record, envelopes)

    async def _decide_retry(
        self, record: Record[Booking], cached_events: list[CachedEvent], body: BookingBody, until_s: float
    ) -> Record[Booking]:
        """Store whether a failed booking is retried or sold out, so that every repetition gets the same
        result. Raises `Problem` overloaded if that still depends on provisional holds at `until_s`."""
        specs = {cached.event.id: cached.event.spec for cached in cached_events}
        ticket_types_by_event = {
            date.event: [ticket.ticket_type for ticket in with_whole_groups(specs[date.event], date.tickets)]
            for date in body.dates
        }
        while refused_event := _retriable_event(record.value):
            sold_out_events = await self._contention.sold_out(ticket_types_by_event, refused_event)
            # None means that other bookings' holds leave the answer open. An empty result allows a retry, but
            # only after this attempt has released its own holds.
            may_retry = sold_out_events == [] and record.value.stage is BookingStage.RELEASED
            if sold_out_events or may_retry:
                decided = msgspec.structs.replace(
                    record.value, sold_out=sold_out_events or [], retried=may_retry
                )
                await self._coordinator.records.change(record, decided)
            elif self._clock.monotonic_s() >= until_s:
                raise Problem("overloaded").retry_after(1)
            else:
                await asyncio.sleep(_CONTENTION_POLL_S)
            record = await self._coordinator.records.reload(record)
        return record

    async def _set_refund_lead_times(
        self, cached_events: list[CachedEvent], envelopes: list[Envelope]
    ) -> None:
        """Make the refund deadlines of a course (a series sold only as a whole) count from its start.

        An occurrence one week after the first gets a `lead_ms` of one week.
        """
        course_start_ms = dict[str, int]()
        pairs = sorted(
            zip(cached_events, envelopes, strict=True), key=lambda pair: pair[0].event.spec.planned_start_ms()
        )
        for cached, envelope in pairs:
            spec = cached.event.spec
            if spec.series is None or spec.payment is None:
                continue
            if spec.series.id not in course_start_ms:
                if not await self._series_reader.is_sold_individually(cached.event):
                    course_start_ms[spec.series.id] = spec.planned_start_ms()
                continue
            assert isinstance(envelope.body, Register)
            envelope.body.lead_ms = spec.planned_start_ms() - course_start_ms[spec.series.id]

    async def _request_same_seats(
        self, cached_events: list[CachedEvent], envelopes: list[Envelope], existing: Record[Booking] | None
    ) -> None:
        """Make the commands without a seat choice request the best seats that are free in all occurrences.

        Nothing changes if there are too few such seats. An `existing` booking reuses the seats it already
        holds.
        """
        commands = [envelope.body for envelope in envelopes if isinstance(envelope.body, Register)]
        occupancy = await self._availability.common_occupancy([cached.event for cached in cached_events])
        spec = cached_events[0].event.spec
        type_keys = spec.without_donations(commands[0].ticket_types)
        # Find the pool of reserved seats for each ticket. A ticket that needs no reserved seat has none.
        pool_per_ticket = [occupancy.hall.pool_of(spec.ticket_type(key)) for key in type_keys]
        seated_pools = list(filter(None, pool_per_ticket))
        held = existing.value.registrations() if existing else []
        if held and (registration := await self._queries.registration(held[0].registration)):
            seats = iter(list(registration.reserved_seats().values()))
        elif seated_pools and occupancy.has_room_for(seated_pools):
            group_starts = group_start_indexes(spec, compress(type_keys, pool_per_ticket))
            seats = iter(occupancy.choose(seated_pools, group_ids=group_starts))
        else:
            return
        # There is one entry for each ticket except donations. Only a ticket with a pool gets a seat.
        requested_seats = [pool and next(seats, None) for pool in pool_per_ticket]
        for command in commands:
            if not command.seats and len(spec.without_donations(command.ticket_types)) == len(type_keys):
                remaining = iter(requested_seats)
                command.seats = tuple(
                    None if spec.is_donation(key) else next(remaining) for key in command.ticket_types
                )

    async def _refusal_faults(self, booking: Booking, language: str) -> list[FieldFault]:
        """One fault for each refused occurrence, with the reason."""
        faults = []
        for index, occurrence in enumerate(booking.dates):
            refusal = occurrence.refusal
            if booking.sold_out:
                refusal = Refusal.FULL if occurrence.event in booking.sold_out else ""
            if refusal and refusal != FENCED:
                spec = (await self._event_cache.find(occurrence.event)).event.spec
                faults.append(_date_fault(index, spec, problem_text(refusal, language).title, language))
        return faults

    async def _load_events(self, request: HttpRequest, body: BookingBody) -> list[CachedEvent]:
        """Load and validate the requested events, which must all belong to one organizer. Raises
        `Problem`."""
        cached_events = [await self._event_cache.find(occurrence.event) for occurrence in body.dates]
        organizer = cached_events[0].event.organizer
        if request.key is not None:
            require_scope(request.key, Scope.WRITE)
            organizer = request.key.organizer
            if not all(request.key.can_access_event(cached.event.id) for cached in cached_events):
                raise Problem("unknown_event")
        if any(cached.event.organizer != organizer for cached in cached_events):
            raise Problem("unknown_event")
        seen: set[str] = set()
        faults = []
        for index, occurrence in enumerate(body.dates):
            if occurrence.event in seen:
                faults.append(FieldFault(f"/dates/{index}/event", "twice"))
            seen.add(occurrence.event)
        if faults:
            raise invalid_body(*faults)
        return cached_events

    async def _admit(self, request: HttpRequest, cached_events: list[CachedEvent], body: BookingBody) -> None:
        """Raise `Problem` if a new booking of these events is not accepted now."""
        if request.key is None:
            await self._require_whole_course(cached_events, body)
            if len(cached_events) > 1:
                faults = await self._separate_booking_faults(cached_events, body, request.language)
                if faults:
                    raise Problem("dates_refused", errors=faults)
        for cached in cached_events:
            # Reject the request if the partition or the event is overloaded.
            self._submitter.gateway.admit(cached.partition, cached.event.id, newcomer=True)

    async def _separate_booking_faults(
        self, cached_events: list[CachedEvent], body: BookingBody, language: str
    ) -> list[FieldFault]:
        """Return a fault for each event that must be booked separately.

        This applies to events with a pending draw, required approval, or a different bank account or
        currency.
        """
        faults = []
        accounts = list[tuple[str, str]]()  # the IBAN and currency of each date that is paid by transfer
        for index, (cached, occurrence) in enumerate(zip(cached_events, body.dates, strict=True)):
            event = cached.event
            spec = cached.event.spec
            is_separate = event.has_pending_draw or spec.needs_approval_for(
                [ticket.ticket_type for ticket in occurrence.tickets]
            )
            transfer = spec.payment.transfer if spec.payment else None
            by_transfer = _payment_method(spec, body.payment, self._clock.now_ms()) is PaymentMethod.TRANSFER
            if transfer and by_transfer and await self._series_reader.is_sold_individually(event):
                accounts.append((transfer.iban, spec.ticket_types[0].currency))
                is_separate = is_separate or accounts[-1] != accounts[0]
            if is_separate:
                faults.append(
                    _date_fault(index, spec, texts(language, "pages")["several_separate"], language)
                )
        return faults

    async def _require_whole_course(self, cached_events: list[CachedEvent], body: BookingBody) -> None:
        """Raise `Problem` if the tickets are for a part of a course, which is sold only as a whole."""
        required_ids = set[str]()
        for cached, occurrence in zip(cached_events, body.dates, strict=True):
            is_donation = cached.event.spec.are_donations(ticket.ticket_type for ticket in occurrence.tickets)
            if not is_donation and cached.event.id not in required_ids:
                required_ids.update(await self._series_reader.course_events(cached.event))
        if not required_ids <= {cached.event.id for cached in cached_events}:
            raise Problem("only_together")

    async def _build_envelope(
        self,
        request: HttpRequest,
        identity: RequestIdentity,
        cached: CachedEvent,
        body: BookingBody,
        previous_envelopes: list[Envelope],
        booking_id: str,
    ) -> Envelope:
        """Build the command that registers for the next occurrence after `previous_envelopes`."""
        index = len(previous_envelopes)
        occurrence = body.dates[index]
        if occurrence.access_code is not None and request.key is None:
            # The lookup throttles the guessing of access codes.
            self._access_codes.find(request, cached, occurrence.access_code)
        spec = cached.event.spec
        is_course = not await self._series_reader.is_sold_individually(cached.event)
        method = _payment_method(spec, body.payment, self._clock.now_ms())
        register_body = RegisterBody(
            body.contact,
            occurrence.tickets,
            occurrence.answers,
            occurrence.form_version,
            occurrence.access_code,
            payment=method,
            invoice=UNSET if index else body.invoice,  # the first registration has the invoice for all
            membership_proof=body.membership_proof,
        )
        locale = body.contact.locale or preferred_locale(request.headers.get(b"accept-language"), spec.title)
        source = Source.PUBLIC if request.key is None else Source.ORGANIZER
        occurrence_request = replace(identity, key=f"{identity.key}/{cached.event.id}")
        # With several occurrences, one mail lists them all instead of a confirmation for each.
        listed = len(body.dates) > 1
        envelope = await self._register.build_envelope(
            occurrence_request,
            cached,
            register_body,
            source,
            locale,
            quiet=index > 0,
            listed=listed,
            first_date=previous_envelopes[0] if previous_envelopes else None,
            dates=len(body.dates),
        )
        assert isinstance(envelope.body, Register)
        envelope.body.booking = booking_id
        envelope.body.max_total_minor = occurrence.max_total_minor
        await self._register.limit_unpaid(request, cached, envelope, body.contact.email)
        if body.referral:
            envelope.body.referral = clean_referral(body.referral) or UNSET
        if is_course and method is PaymentMethod.TRANSFER and request.key is None:
            # A course is confirmed without waiting for its bank transfer.
            envelope.body.course = True
        envelope.fingerprint = cached.hashes.request(canonical_json(register_body) + booking_id.encode())
        return envelope

    async def _booking_out(self, record: Record[Booking]) -> BookingOut:
        amount_minor = 0
        currency = None
        occurrences = []
        for occurrence in record.value.dates:
            registration = (
                await self._queries.registration(occurrence.registration) if occurrence.registration else None
            )
            if registration is None:
                occurrences.append(
                    DateOut(occurrence.event, registration=None, status=None, link=None, url=None)
                )
                continue
            # Return the first holder's link (holder version 1), even after a ticket transfer.
            link = self._links.signer.link(registration.id, 1)
            occurrences.append(
                DateOut(occurrence.event, registration.id, registration.status, link, self._links.page(link))
            )
            amount_minor = amount_minor + registration.total_minor()
            currency = registration.currency
        return BookingOut(record.id, record.value.stage, amount_minor, currency, occurrences)


def _date_fault(index: int, spec: EventSpec, reason: str, language: str) -> FieldFault:
    when = format_local_datetime(spec.starts_local, language)
    return FieldFault(f"/dates/{index}", "date_refused", {"date": when, "why": reason})


def _identity_of_attempt(identity: RequestIdentity, attempt: int) -> RequestIdentity:
    return identity if attempt == 1 else replace(identity, key=f"{identity.key}\n{attempt}")


def _booking_id(organizer: str, identity: RequestIdentity) -> str:
    return BOOKING + command_id((organizer, ROUTE, identity.credential, identity.key)).partition("_")[2]


def _can_continue(booking: Booking, request_hash: str) -> bool:
    """Return whether the booking is still taking holds and was created from the same request body.

    Continuing it with a different body could mix two people's data.
    """
    return booking.stage is BookingStage.TAKING and booking.request == request_hash


def _retriable_event(booking: Booking) -> str:
    """Return the id of an event whose refusal may justify another attempt, or "" if there is none."""
    # A booking without a `request` hash is never retried. `retried` and `sold_out`
    # mean that the question is already decided.
    if not booking.request or booking.retried or booking.sold_out:
        return ""
    return next(
        (occurrence.event for occurrence in booking.dates if occurrence.refusal in _RETRIED_REFUSALS), ""
    )


def _payment_method(
    spec: EventSpec, chosen: PaymentMethod | UnsetType, now_ms: int
) -> PaymentMethod | UnsetType:
    """The chosen payment method. The default is online if offered, otherwise at the door, otherwise a bank
    transfer. Unset for events without payment terms."""
    if spec.payment is None:
        return UNSET
    if chosen is not UNSET:
        return chosen
    if spec.payment.online is not None:
        return PaymentMethod.ONLINE
    if spec.payment.at_door:
        return PaymentMethod.AT_DOOR
    return PaymentMethod.TRANSFER if offers_transfer(spec, now_ms) else UNSET


def _compared_part(body: BookingBody) -> bytes:
    """What a retry must repeat. It may have come through another link."""
    return canonical_json(replace(body, referral=UNSET))
