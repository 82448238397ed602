"""Registers somebody for several dates at once: POST /v1/bookings."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.commands.code_lookup import TypedCodes
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, Request, canonical
from veltrix.domain import limits
from veltrix.domain.commands import Envelope, Register
from veltrix.domain.event import EventSpec
from veltrix.domain.identifiers import command_id
from veltrix.domain.registration import PaymentMethod, RegistrationStatus, Source
from veltrix.domain.rules.bookings import BOOKINGS, COURSE_BY_TRANSFER
from veltrix.domain.rules.version_8 import VERSION_8
from veltrix.formatting.formats import day_and_time
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.records.bookings import BOOKING, Booking, BookingStage
from veltrix.records.store import Record
from veltrix.registrations.register import RegisterHandler
from veltrix.schemas.registration_requests import (
    Answers,
    Buyer,
    Contact,
    FormVersion,
    RegisterBody,
    SeatIn,
)
from veltrix.series.bookings.coordinator import Bookings
from veltrix.web.authentication import require_scope
from veltrix.web.authorization import Who
from veltrix.web.headers import preferred_locale
from veltrix.web.links import Links
from veltrix.web.operations import PUBLIC, Operation, Shape
from veltrix.web.problem_codes import problem_words
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer

ROUTE: Final = "POST /v1/bookings"
_OVER: Final = frozenset({BookingStage.RELEASING, BookingStage.RELEASED})
EventId = Annotated[str, Meta(max_length=64, examples=["evt_0123456789abcdef0123456789abcdef"])]


class DateIn(msgspec.Struct, forbid_unknown_fields=True):
    """One date: an event, and what somebody registers for there."""

    event: EventId
    seats: Annotated[list[SeatIn], Meta(min_length=1, max_length=limits.SEATS_PER_REGISTRATION_MAX)]
    answers: Answers = {}
    form_version: FormVersion | None = None
    access_code: Annotated[str, Meta(min_length=1, max_length=200)] | None = None


class BookingBody(msgspec.Struct, forbid_unknown_fields=True):
    """Register for several events of one organizer: for all of them, or for none. What costs money is paid
    online, with one payment, or at the door; a course also by transfer. With `invoice`, there is one for all
    of them."""

    contact: Contact
    dates: Annotated[list[DateIn], Meta(min_length=1, max_length=limits.BOOKED_DATES_MAX)]
    payment: PaymentMethod | UnsetType = UNSET
    invoice: Buyer | UnsetType = UNSET


class DateOut(msgspec.Struct):
    """One date, with the link of its registration. Without a decision, both are null."""

    event: str
    status: RegistrationStatus | None
    link: str | None
    url: str | None


class BookingOut(msgspec.Struct):
    """A booking. While its `state` is `held`, it waits for the payment that any of its dates begins. While it
    is `taking`, repeat the request."""

    id: str
    state: BookingStage
    amount_minor: int
    currency: str | None
    dates: list[DateOut]


_decoder = msgspec.json.Decoder(BookingBody)


class BookingOperations:
    """The handler of bookings."""

    def __init__(
        self,
        queries: Queries,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        typed_codes: TypedCodes,
        series_reader: SeriesReader,
        register: RegisterHandler,
        bookings: Bookings,
    ) -> None:
        self._queries = queries
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._typed_codes = typed_codes
        self._series_reader = series_reader
        self._register = register
        self._bookings = bookings

    @Operation(
        "POST",
        "/v1/bookings",
        "bookDates",
        "Book several dates",
        PUBLIC,
        "Registers somebody for several events at once, such as the dates of a course: for all, or for none."
        " They have one payment, which the link of any date begins.",
        scope=Scope.WRITE,
        open_to=Who.EVERYBODY,
        by_event=True,
        keyed=True,
        body=(
            Shape(
                BookingBody,
                example={
                    "contact": {"name": "Ada Lovelace", "email": "ada@example.org"},
                    "dates": [
                        {"event": "evt_" + digit * 32, "seats": [{"category": "regular"}]} for digit in "12"
                    ],
                },
            ),
        ),
        answers={200: Shape(BookingOut, meaning="The dates, held or confirmed")},
        problems=(
            "unknown_event",
            "only_together",
            "dates_refused",
            "upgrade_in_progress",
            "overloaded",
            "event_busy",
        ),
    )
    async def book(self, call: Call) -> Answer:
        """Ask for every date, and answer once they are decided."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        record = await self.booked(call, body, self._submitter.request(call, ROUTE))
        return json_answer(await self._shown(record))

    async def booked(self, call: Call, body: BookingBody, request: Request) -> Record[Booking]:
        """The booking that a request asks for. Raises `Problem`."""
        entries = await self._entries(call, body)
        organizer = entries[0].event.organizer
        identity = command_id((organizer, ROUTE, request.credential, request.key)).partition("_")[2]
        booking = BOOKING + identity
        known = await self._bookings.records.get(organizer, booking)
        if known is None:
            envelopes = [
                await self._envelope(call, request, entry, body, index, booking)
                for index, entry in enumerate(entries)
            ]
            await self._count_from_first(entries, envelopes)
            record = await self._bookings.take(organizer, booking, envelopes)
        else:
            record = await self._bookings.advance(known)
        if record.value.stage in _OVER:
            raise Problem("dates_refused", errors=await self._refused(record.value, call.language))
        return record

    async def _count_from_first(self, entries: list[CachedEvent], envelopes: list[Envelope]) -> None:
        """Let the times for refunds count from the first date of each course that is sold only as a whole."""
        first_ms = dict[str, int]()
        pairs = sorted(zip(entries, envelopes, strict=True), key=lambda pair: pair[0].event.spec.starts_ms())
        for entry, envelope in pairs:
            spec = entry.event.spec
            if spec.series is None or spec.payment is None:
                continue
            if spec.series.id not in first_ms:
                if not await self._series_reader.is_alone(entry.event):
                    first_ms[spec.series.id] = spec.starts_ms()
                continue
            await self._submitter.rules.require(entry.partition, VERSION_8)
            assert isinstance(envelope.body, Register)
            envelope.body.lead_ms = spec.starts_ms() - first_ms[spec.series.id]

    async def _refused(self, booking: Booking, language: str) -> list[FaultAt]:
        """The dates that cannot be booked, and why."""
        faults = []
        for index, date in enumerate(booking.dates):
            if date.refusal:
                spec = (await self._event_cache.find(date.event)).event.spec
                when, why = day_and_time(spec.starts_local, language), problem_words(date.refusal, language)
                faults.append(FaultAt(f"/dates/{index}", "date_refused", {"date": when, "why": why.title}))
        return faults

    async def _entries(self, call: Call, body: BookingBody) -> list[CachedEvent]:
        """The events, all of one organizer. Raises `Problem`."""
        entries = [await self._event_cache.find(each.event) for each in body.dates]
        organizer = entries[0].event.organizer
        if call.key is not None:
            require_scope(call.key, Scope.WRITE)
            organizer = call.key.organizer
            if not all(call.key.sees(each.event.id) for each in entries):
                raise Problem("unknown_event")
        if any(each.event.organizer != organizer for each in entries):
            raise Problem("unknown_event")
        seen: set[str] = set()
        faults = []
        for index, date in enumerate(body.dates):
            if date.event in seen:
                faults.append(FaultAt(f"/dates/{index}/event", "twice"))
            seen.add(date.event)
        if faults:
            raise invalid_body(*faults)
        if call.key is None:
            await self._require_whole(entries)
        for entry in entries:
            self._submitter.gateway.admit(entry.partition, entry.event.id, newcomer=True)
        return entries

    async def _require_whole(self, entries: list[CachedEvent]) -> None:
        """Raise `Problem` if these events are only a part of a course."""
        whole = set[str]()
        for entry in entries:
            if entry.event.id not in whole:
                whole.update(await self._series_reader.sold_together(entry.event))
        if not whole <= {each.event.id for each in entries}:
            raise Problem("only_together")

    async def _envelope(
        self, call: Call, request: Request, entry: CachedEvent, body: BookingBody, index: int, booking: str
    ) -> Envelope:
        """The command for one date."""
        date = body.dates[index]
        if date.access_code is not None and call.key is None:
            self._typed_codes.find(call, entry, date.access_code)
        spec, is_course = entry.event.spec, not await self._series_reader.is_alone(entry.event)
        paid_by = _paid_by(spec, body.payment, is_course=is_course)
        single = RegisterBody(
            body.contact,
            date.seats,
            date.answers,
            date.form_version,
            date.access_code,
            payment=paid_by,
            invoice=UNSET if index else body.invoice,
        )
        locale = body.contact.locale or preferred_locale(call.headers.get(b"accept-language"), spec.title)
        source = Source.PUBLIC if call.key is None else Source.ORGANIZER
        of_date = replace(request, key=f"{request.key}/{entry.event.id}")
        listed = len(body.dates) > 1 and self._bookings.sends_mail
        envelope = await self._register.envelope(
            of_date, entry, single, source, locale, quiet=index > 0, listed=listed, dates=len(body.dates)
        )
        assert isinstance(envelope.body, Register)
        await self._submitter.rules.require(entry.partition, BOOKINGS)
        envelope.body.booking = booking
        if is_course and paid_by is PaymentMethod.TRANSFER and call.key is None:
            await self._submitter.rules.require(entry.partition, COURSE_BY_TRANSFER)
            envelope.body.course = True
        envelope.fingerprint = entry.hashes.request(canonical(single) + booking.encode())
        return envelope

    async def _shown(self, record: Record[Booking]) -> BookingOut:
        """A booking with the links of its registrations."""
        amount_minor, currency, dates = 0, None, []
        for date in record.value.dates:
            found = await self._queries.registration(date.registration) if date.registration else None
            if found is None:
                dates.append(DateOut(date.event, None, None, None))
                continue
            link = self._links.signer.link(
                found.id, 1
            )  # a repeated request does not get that of a later holder
            dates.append(DateOut(date.event, found.status, link, self._links.page(link)))
            amount_minor, currency = amount_minor + found.total_minor(), found.seats[0].currency
        return BookingOut(record.id, record.value.stage, amount_minor, currency, dates)


def _paid_by(
    spec: EventSpec, chosen: PaymentMethod | UnsetType, *, is_course: bool
) -> PaymentMethod | UnsetType:
    """How a date is paid: as chosen, or online if the event offers that, or at the door; a course by transfer
    if there is no other way. Events without payment terms are not paid here."""
    if spec.payment is None:
        return UNSET
    if chosen is not UNSET:
        return chosen
    if spec.payment.online is not None:
        return PaymentMethod.ONLINE
    by_transfer = is_course and not spec.payment.at_door and spec.payment.transfer is not None
    return PaymentMethod.TRANSFER if by_transfer else PaymentMethod.AT_DOOR
