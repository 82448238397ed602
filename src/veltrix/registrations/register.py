"""Accepts new registrations: POST /v1/events/{event}/registrations.

This is the hot path: it waits only for the log and the decision."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.commands.code_lookup import TypedCodes, named_code
from veltrix.commands.event_cache import REGISTER, CachedEvent, EventCache
from veltrix.commands.feature_interfaces import OnlineSales, SeriesReader
from veltrix.commands.intake import Demand, Standing
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, Request, canonical
from veltrix.domain.codes import ordered_minor
from veltrix.domain.commands import ChosenAddOn, Envelope, Guest, Register
from veltrix.domain.event import Event, Form
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import InvoiceWish, PaymentMethod, Source
from veltrix.domain.rules.invoices import INVOICES
from veltrix.domain.rules.prices import CHOSEN_PRICES
from veltrix.encoding.encryption import NONCE_BYTES, DateBefore, EntryBefore, Person, seal
from veltrix.formatting.email_addresses import canonical_email, cleaned_email
from veltrix.formatting.sanitizing import is_clean_json
from veltrix.ports.access import Scope
from veltrix.ports.system import Clock
from veltrix.registrations.consents import note_permissions
from veltrix.schemas.registration_requests import (
    UNANSWERED,
    RegisterBody,
    check_answers,
    check_register,
    person_of,
)
from veltrix.schemas.registration_responses import Registered
from veltrix.web.authentication import require_scope
from veltrix.web.authorization import Who
from veltrix.web.headers import preferred_locale
from veltrix.web.operations import PUBLIC, Operation, Shape
from veltrix.web.problems import FaultAt, Problem
from veltrix.web.requests import Answer, Call, cleaned

WishMaker = Callable[[CachedEvent, str, RegisterBody, Register, str, int, bool], Awaitable[InvoiceWish]]
"""Prepares the invoice that somebody asks for in this command, in the language of their mails. Raises
`Problem`."""

_decoder = msgspec.json.Decoder(RegisterBody)
_EXAMPLE: Final = {
    "contact": {"name": "Ada Lovelace", "email": "ada@example.org", "locale": "en"},
    "seats": [{"category": "regular"}, {"category": "student", "attendee": {"name": "Byron King"}}],
}


def validated(
    body: RegisterBody,
    form: Form,
    private_domains: tuple[str, ...],
    *,
    incomplete: bool = False,
    named: bool = False,
) -> tuple[str, int, tuple[str, ...]]:
    """The canonical address, the form version and the categories of a registration. Raises `Problem`.

    `incomplete`: answers may be missing, also to required questions. `named`: somebody is to be named for
    each ticket.
    """
    email, faults = check_register(body, private_domains)
    version = form.version if body.form_version is None else body.form_version
    categories, answered = [], bool(body.answers)
    for seat in body.seats:
        categories.append(seat.category)
        answered = answered or bool(seat.answers)
    # Only the present form is known here. Answers to older versions are checked only for size, and the
    # decider checks whether the version is still accepted.
    if (answered or form.questions) and version == form.version:
        chosen = [(seat.category, *(seat.addons or ())) for seat in body.seats]
        faults += check_answers(form, body.answers, [seat.answers or {} for seat in body.seats], chosen)
    if incomplete:
        faults = [fault for fault in faults if fault.code not in UNANSWERED]
    elif faults:
        later = tuple(f"/seats/{index}/" for index, seat in enumerate(body.seats) if seat.answers_later)
        faults = [each for each in faults if each.code not in UNANSWERED or not each.field.startswith(later)]
    if named:
        faults = [*faults, *_names_missing(body)]
    if faults:
        raise Problem("invalid_body", errors=faults)
    return email, version, tuple(categories)


def _names_missing(body: RegisterBody) -> list[FaultAt]:
    """The tickets of which nobody knows who comes with them. The first is the contact's."""
    return [
        FaultAt(f"/seats/{index}/attendee", "no_attendee")
        for index, seat in enumerate(body.seats)
        if index and seat.attendee is None and not seat.answers_later
    ]


class RegisterHandler:
    """Handles new registrations, from the public and from organizers."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        demand: Demand,
        typed_codes: TypedCodes,
        series_reader: SeriesReader,
        online_sales: OnlineSales,
        wish: WishMaker | None,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter
        self._demand = demand
        self._typed_codes = typed_codes
        self._series_reader = series_reader
        self._online_sales = online_sales
        self._wish = wish

    @Operation(
        "POST",
        "/v1/events/{event}/registrations",
        "register",
        "Register",
        PUBLIC,
        "For one or more seats, all or nothing. Keep the link in the response: it is the only access "
        "to the registration. With `If-Match` and the event's `ETag`, the request fails if the event "
        "has changed.",
        scope=Scope.WRITE,
        open_to=Who.EVERYBODY,
        keyed=True,
        waits=True,
        if_match=True,
        body=(Shape(RegisterBody, example=_EXAMPLE),),
        answers={201: Shape(Registered, meaning="Confirmed, held or waitlisted")},
        problems=(
            "unknown_event",
            Refusal.EVENT_CANCELLED,
            Refusal.EVENT_ENDED,
            Refusal.NOT_OPEN,
            Refusal.WINDOW_NOT_OPEN_YET,
            Refusal.WINDOW_OVER,
            Refusal.ACCESS_CODE_REQUIRED,
            Refusal.ACCESS_CODE_INVALID,
            Refusal.ACCESS_CODE_USED_UP,
            Refusal.FORM_VERSION_OUTDATED,
            Refusal.UNKNOWN_CATEGORY,
            Refusal.CATEGORY_NOT_ON_SALE,
            Refusal.PARTY_TOO_LARGE,
            Refusal.ADDON_NOT_ALLOWED,
            Refusal.PRICE_REFUSED,
            Refusal.PAYMENT_REFUSED,
            "upgrade_in_progress",
            "no_payment_account",
            "no_invoice_details",
            "only_together",
            Refusal.ALREADY_REGISTERED,
            Refusal.SEATS_PER_PERSON,
            Refusal.FULL,
            Refusal.WAITLIST_FULL,
            "too_many_codes",
            "event_busy",
            "unauthorized",
            "forbidden",
        ),
    )
    async def register(self, call: Call) -> Answer:
        """Validate a registration, append it, and answer with the decision."""
        return await self.decided(call, await self.read(call))

    async def read(self, call: Call) -> RegisterBody:
        """The body of a registration. Raises `Problem`."""
        return await call.json_as_sent(_decoder, self._settings.current.body_max_bytes)

    async def decided(self, call: Call, body: RegisterBody, standing: Standing | None = None) -> Answer:
        """The answer to a registration that was read. `standing` is for whoever watches where it stands."""
        await self._submitter.gateway.intake.turn(standing)
        event = call.params["event"]
        request = self._submitter.request(call, REGISTER)
        entry = self._event_cache.known(event) or await self._event_cache.find(event)
        if call.key is not None:  # organizers need no access code, and may register at any time
            require_scope(call.key, Scope.WRITE)
            if call.key.organizer != entry.event.organizer:
                raise Problem("unknown_event")
        self._submitter.gateway.admit(entry.partition, event, newcomer=True)  # before any expensive work
        if body.access_code is not None and call.key is None:
            self._typed_codes.find(call, entry, body.access_code)  # refuses too many wrong ones
        source = Source.PUBLIC if call.key is None else Source.ORGANIZER
        locale = body.contact.locale or preferred_locale(
            call.headers.get(b"accept-language"), entry.event.spec.title
        )
        envelope = await self.envelope(request, entry, body, source, locale)
        if b"if-match" in call.headers:
            await self._match(call, entry, envelope)
        self._demand.add(event, [seat.category for seat in body.seats])
        if standing is not None:
            standing.email = body.contact.email
            standing.command, standing.fingerprint = envelope.id, envelope.fingerprint
        return await self._submitter.submit(call, request, envelope, entry.partition, standing=standing)

    async def _match(self, call: Call, entry: CachedEvent, envelope: Envelope) -> None:
        """Raise `Problem` if If-Match does not match the event's version, unless this request was already
        decided. The client may have seen other terms."""
        accepted = call.if_match()
        if accepted is None or entry.event.version in accepted:
            return
        if await self._submitter.gateway.first_decision(envelope.id, envelope.fingerprint) is None:
            raise Problem("precondition_failed")

    async def _check_alone(self, event: Event, *, public: bool) -> None:
        """Raise `Problem` if the public books an event only with others."""
        if public and not await self._series_reader.is_alone(event):
            raise Problem("only_together")

    async def envelope(  # noqa: PLR0913 - each way to register has an option of its own
        self,
        request: Request,
        entry: CachedEvent,
        body: RegisterBody,
        source: Source,
        locale: str,
        *,
        incomplete: bool = False,
        quiet: bool = False,
        listed: bool = False,
        dates: int = 1,
        instead_of: DateBefore | None = None,
        entry_before: EntryBefore | None = None,
    ) -> Envelope:
        """The command for a registration, with encrypted personal data. Raises `Problem`.

        `incomplete`: see `validated`. `quiet`, `listed`, `instead_of` and `entry_before`: see `Person`.
        `dates`: how many are booked together, all of which are on the invoice.
        """
        event = entry.event
        await self._check_alone(event, public=source is Source.PUBLIC and dates == 1 and not incomplete)
        sent, code = canonical(body), body.access_code
        body = body if is_clean_json(sent) else cleaned(body)
        # Lists have choices that are not offered any more.
        form = event.spec.form if source is Source.PUBLIC else event.spec.form.with_choices()
        named = source is Source.PUBLIC and event.spec.attendee_names
        email, version, categories = validated(
            body, form, self._settings.current.private_domains, incomplete=incomplete, named=named
        )
        command = self._submitter.command_id(request, entry)
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        hashes = entry.hashes
        person, nonce = person_of(body, locale), self._submitter.random_bytes.token(NONCE_BYTES)
        person.quiet, person.listed, person.entry, person.instead_of = quiet, listed, entry_before, instead_of
        note_permissions(person, form, version)
        guests = await self._guests(entry, body, person, email, (command, version))
        made = Register(
            hashes.person(email),
            seal(person, key, nonce, event.id, command, key_id, version),
            categories,
            version,
            None if code is None else named_code(entry, code),
            source,
        )
        if guests is not None:
            made.guests = guests
        await self._add_choices(entry, body, made)
        if body.invoice and self._wish is not None:
            await self._submitter.rules.require(entry.partition, INVOICES)
            made.invoice = await self._wish(entry, command, body, made, locale, dates, instead_of is not None)
        return Envelope(
            command,
            event.organizer,
            event.id,
            made,
            request.actor,
            self._clock.now_ms(),
            hashes.request(sent),
        )

    async def _check_payable(self, event: Event, made: Register) -> None:
        """Let nobody order what they cannot pay, because the organizer has no account for online payments.
        Whoever has not chosen how to pay pays in another way. Raises `Problem`."""
        terms = event.spec.payment
        if terms is None or terms.online is None or made.payment not in (UNSET, PaymentMethod.ONLINE):
            return
        if not any(ordered_minor(event.spec, made)):
            return
        if await self._online_sales.sells_online(event.organizer):
            return
        now_ms, transfer = self._clock.now_ms(), terms.transfer
        by_transfer = transfer is not None and transfer.offered(now_ms, event.spec.starts_ms())
        if made.payment is not UNSET or not (by_transfer or terms.at_door):
            raise Problem("no_payment_account")
        made.payment = PaymentMethod.TRANSFER if by_transfer else PaymentMethod.AT_DOOR

    async def _add_choices(self, entry: CachedEvent, body: RegisterBody, made: Register) -> None:
        """Add what people chose with their tickets: how to pay, add-ons and prices."""
        rules = self._submitter.rules
        if body.payment:
            made.payment = body.payment
        addons = tuple(
            ChosenAddOn(index, key) for index, seat in enumerate(body.seats) for key in seat.addons or ()
        )
        if addons:
            await rules.require_ticketing(entry.partition)
            made.addons = addons
        if any(seat.price_minor is not UNSET for seat in body.seats):
            await rules.require(entry.partition, CHOSEN_PRICES)
            made.prices = tuple(
                None if seat.price_minor is UNSET else seat.price_minor for seat in body.seats
            )
        if made.source is Source.PUBLIC:
            await self._check_payable(entry.event, made)

    async def _guests(
        self,
        entry: CachedEvent,
        body: RegisterBody,
        person: Person,
        contact: str,
        bound_to: tuple[str, int],
    ) -> tuple[Guest | None, ...] | None:
        """Move the data of attendees with an own address out of the contact's data, under keys of their own.

        `contact` is the contact's canonical address, `bound_to` the command and the form version. None if the
        partition's rules do not have guests yet.
        """
        event = entry.event.id
        if not any(seat.attendee is not None and seat.attendee.email for seat in body.seats):
            return None
        if not await self._submitter.rules.ticketing(entry.partition):
            return None
        guests: list[Guest | None] = []
        for index, seat in enumerate(body.seats):
            email = None if seat.attendee is None else canonical_email(seat.attendee.email or "")
            if seat.attendee is None or email is None or email == contact:
                guests.append(None)
                continue
            theirs = Person(
                seat.attendee.name.strip(), cleaned_email(seat.attendee.email or ""), person.locale
            )
            theirs.answers, theirs.quiet = seat.answers or {}, person.quiet
            note_permissions(theirs, entry.event.spec.form, bound_to[1])
            person.attendees[index] = None
            if person.seat_answers:
                person.seat_answers[index] = None
            key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
            nonce = self._submitter.random_bytes.token(NONCE_BYTES)
            box = seal(theirs, key, nonce, event, bound_to[0], key_id, bound_to[1])
            guests.append(Guest(entry.hashes.person(email), box))
        return tuple(guests) if any(guests) else None
