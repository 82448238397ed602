"""Creates registrations: POST /v1/events/{event}/registrations.

The handler validates the body, encrypts the personal data, and builds a `Register` command. It wraps the
command in an `Envelope` with its id and sender, and appends that to the log. A separate service, the decider,
reads the log in order, checks the capacity, and accepts or refuses the command. This is the hot path, so it
waits only for the log and the decision.

The API, the checkout's script and its plain form all wait in the intake queue and then call `prepare_order`.
Imports and bookings of several occurrences build their commands here too, through `build_envelope`.

The body lists the requested tickets, each with a ticket type and perhaps a reserved seat.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.domain.commands import ChosenAddOn, Envelope, Guest, Register
from veltrix.domain.events.event import Event, EventSpec, Form
from veltrix.domain.money.pricing import ordered_prices_minor
from veltrix.domain.money.transfer_calendar import offers_transfer
from veltrix.domain.orders.referrals import clean_referral
from veltrix.domain.orders.registration import Arrangement, InvoiceWish, PaymentMethod, Source
from veltrix.domain.outcomes import MEMBERSHIP_REFUSALS, UNPAID_REFUSALS, Refusal
from veltrix.domain.rules.slots.choosing import ticket_kinds
from veltrix.domain.seats.hall import hall_of
from veltrix.features.registrations.consents import record_permissions
from veltrix.features.registrations.metadata import write_metadata
from veltrix.formats.encoding.encryption import (
    Person,
)
from veltrix.formats.formatting.email_addresses import canonical_email, cleaned_email
from veltrix.formats.formatting.sanitizing import is_clean_json
from veltrix.foundation.commands.code_lookup import AccessCodeLookup, resolve_code_name
from veltrix.foundation.commands.event_cache import REGISTER_ROUTE, CachedEvent, EventCache
from veltrix.foundation.commands.feature_interfaces import (
    InvitationVerifier,
    MembershipVerifier,
    OnlineSales,
    SeriesReader,
)
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.commands.intake import DemandEstimator, QueueEntry
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity, canonical_json
from veltrix.foundation.records.answer_files import AnswerFileStore
from veltrix.foundation.schemas.group_tickets import with_whole_groups
from veltrix.foundation.schemas.registration_requests import (
    NOT_ASKED,
    UNANSWERED,
    RegisterBody,
    check_answers,
    check_limits,
    check_register,
    person_of,
)
from veltrix.foundation.schemas.registration_responses import Registered
from veltrix.foundation.web.authentication import require_scope
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.headers import preferred_locale
from veltrix.foundation.web.operations import PUBLIC, BodySchema, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, sanitize_body
from veltrix.ports.access import Scope
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock

InvoiceWishBuilder = Callable[
    [CachedEvent, str, RegisterBody, Register, str, int, bool], Awaitable[InvoiceWish]
]
"""Prepares the invoice that a buyer requests with a registration. Arguments: event, command id, body,
command, locale, number of occurrences booked, and whether it is a rebooking. Raises `Problem`."""

_decoder = msgspec.json.Decoder(RegisterBody)
_EXAMPLE: Final = {
    "contact": {"name": "Ada Lovelace", "email": "ada@example.org", "locale": "en"},
    "seats": [{"category": "regular"}, {"category": "student", "attendee": {"name": "Byron King"}}],
}


def validate_registration(
    body: RegisterBody,
    form: Form,
    spec: EventSpec,
    private_domains: tuple[str, ...],
    *,
    incomplete: bool = False,
    needs_names: bool = False,
    email_optional: bool = False,
) -> tuple[str, int]:
    """Validate a registration, and return the canonical e-mail address and the form version.

    If `incomplete` is set, required questions may be unanswered. With `needs_names`, each ticket needs an
    attendee name. Raises `Problem` for validation errors.
    """
    email, faults = check_register(body, private_domains)
    if email_optional and not body.contact.email:
        faults = [fault for fault in faults if fault.field != "/contact/email"]
    version = form.version if body.form_version is None else body.form_version
    has_answers = bool(body.answers)
    for ticket in body.tickets:
        has_answers = has_answers or bool(ticket.answers)
    # Only the current form is known here. Answers to older versions are checked only for size, and the
    # decider checks whether the version is still accepted.
    if (has_answers or form.questions) and version == form.version:
        # A question can depend on a ticket's type and add-ons. A donation has no attendee to ask.
        # `all_addons` returns (key, slot) pairs, of which `dict` yields each key once.
        ticket_types = [
            () if spec.is_donation(ticket.ticket_type) else (ticket.ticket_type, *dict(ticket.all_addons()))
            for ticket in body.tickets
        ]
        faults += check_answers(
            form, body.answers, [ticket.answers or {} for ticket in body.tickets], ticket_types
        )
    if has_answers:
        faults += check_limits(
            form, spec.planned_start, body.answers, (ticket.answers or {} for ticket in body.tickets)
        )
    if incomplete:
        faults = [fault for fault in faults if fault.code not in (*UNANSWERED, NOT_ASKED)]
    elif faults:
        # A ticket with `answers_later` may leave required questions unanswered for now.
        deferred_prefixes = tuple(
            f"/seats/{index}/" for index, ticket in enumerate(body.tickets) if ticket.answers_later
        )
        faults = [
            fault
            for fault in faults
            if fault.code not in UNANSWERED or not fault.field.startswith(deferred_prefixes)
        ]
    if needs_names:
        faults = [*faults, *_missing_attendee_faults(body, spec)]
    if faults:
        raise Problem("invalid_body", errors=faults)
    return email, version


def add_ticket_choices(body: RegisterBody, register: Register) -> None:
    """Copy the add-ons, time slots, requested seats and chosen prices to the command."""
    if any(ticket.addons or ticket.timed_addons or ticket.slot for ticket in body.tickets):
        addons = [
            (index, *addon) for index, ticket in enumerate(body.tickets) for addon in ticket.all_addons()
        ]
        register.addons = tuple(ChosenAddOn(index, key) for index, key, _ in addons) or UNSET
        # The command has one time slot for each ticket, followed by one for each add-on.
        slots = (*(ticket.slot or None for ticket in body.tickets), *(slot for _, _, slot in addons))
        register.slots = slots if any(slots) else UNSET
    if any(ticket.seat for ticket in body.tickets):
        register.seats = tuple(ticket.seat or None for ticket in body.tickets)
    if any(ticket.price_minor is not UNSET for ticket in body.tickets):
        register.prices = tuple(
            None if ticket.price_minor is UNSET else ticket.price_minor for ticket in body.tickets
        )


def _check_requested_seats(event: Event, body: RegisterBody) -> None:
    hall = hall_of(event.spec)
    unknown = [
        index
        for index, ticket in enumerate(body.tickets)
        if ticket.seat and not (hall and ticket.seat in hall.seats)
    ]
    if unknown:
        raise Problem(
            "invalid_body", errors=[FieldFault(f"/seats/{index}/spot", "no_spot") for index in unknown]
        )


def _missing_attendee_faults(body: RegisterBody, spec: EventSpec) -> list[FieldFault]:
    """Return a fault for each ticket without an attendee. The first ticket is the contact's and needs
    none."""
    return [
        FieldFault(f"/seats/{index}/attendee", "no_attendee")
        for index, ticket in enumerate(body.tickets)
        if index > 0
        and ticket.attendee is None
        and not (ticket.answers_later or spec.is_donation(ticket.ticket_type))
    ]


def _recipients(body: RegisterBody) -> list[str]:
    guests = [ticket.attendee.email for ticket in body.tickets if ticket.attendee and ticket.attendee.email]
    return [body.contact.email, *guests]


class RegisterHandler:
    """Handles new registrations, from the public and from organizers."""

    def __init__(  # noqa: PLR0913, PLR0917 - an order involves all of these
        self,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        demand: DemandEstimator,
        access_codes: AccessCodeLookup,
        series_reader: SeriesReader,
        online_sales: OnlineSales,
        invitations: InvitationVerifier,
        memberships: MembershipVerifier,
        files: AnswerFileStore,
        build_invoice_request: InvoiceWishBuilder | None,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter
        self._demand = demand
        self._access_codes = access_codes
        self._series_reader = series_reader
        self._online_sales = online_sales
        self._invitations = invitations
        self._memberships = memberships
        self._build_invoice_request = build_invoice_request
        self._files = files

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
        open_to=Audience.EVERYBODY,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        queued=True,
        if_match=True,
        body=(BodySchema(RegisterBody, example=_EXAMPLE),),
        answers={201: BodySchema(Registered, meaning="The registration; see its `status`")},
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
            Refusal.NOT_INVITED,
            Refusal.INVITATION_USED,
            "unknown_invitation",
            Refusal.FORM_VERSION_OUTDATED,
            Refusal.UNKNOWN_TICKET_TYPE,
            Refusal.TICKET_TYPE_NOT_ON_SALE,
            Refusal.PARTY_TOO_LARGE,
            Refusal.SLOT_NOT_OFFERED,
            Refusal.ADDON_NOT_ALLOWED,
            Refusal.PRICE_REFUSED,
            Refusal.PAYMENT_REFUSED,
            *MEMBERSHIP_REFUSALS,
            "no_payment_account",
            "no_invoice_details",
            "only_together",
            Refusal.ALREADY_REGISTERED,
            Refusal.TICKETS_PER_PERSON,
            Refusal.DRAW_HAS_PRIORITY,
            Refusal.FULL,
            Refusal.WAITLIST_FULL,
            *UNPAID_REFUSALS,
            "too_many_codes",
            "event_busy",
            "organizers_only",
            "unauthorized",
            "forbidden",
        ),
    )
    async def register(self, request: HttpRequest) -> HttpResponse:
        return await self.submit_registration(request, await self._parse_body(request))

    async def _parse_body(self, request: HttpRequest) -> RegisterBody:
        return await request.unsanitized_json(_decoder, self._settings.current.body_max_bytes)

    async def submit_registration(
        self,
        request: HttpRequest,
        body: RegisterBody,
        queue_entry: QueueEntry | None = None,
        shown_total_minor: int | None = None,
    ) -> HttpResponse:
        """Submit a parsed registration and respond with its decision.

        `queue_entry` is filled in for a caller that tracks the request's queue position.
        """
        event_id = request.params["event"]
        # Under load, the request waits in a queue here.
        await self._submitter.gateway.intake.wait_for_turn(event_id, queue_entry)
        identity = self._submitter.request_identity(request, REGISTER_ROUTE)
        cached_event = self._event_cache.get_cached(event_id) or await self._event_cache.find(event_id)
        if request.key is not None:  # organizers need no access code, and may register at any time
            require_scope(request.key, Scope.WRITE)
            if request.key.organizer != cached_event.event.organizer:
                raise Problem("unknown_event")
        if body.arrangement is not UNSET or body.paid is True or body.mail is False or body.ahead_of_waitlist:
            self._check_organizer_fields(request, body)
        envelope = await self.prepare_order(request, identity, cached_event, body, shown_total_minor)
        if isinstance(envelope, DecidedCommand):
            return await self._submitter.decided_response(request, envelope)
        if b"if-match" in request.headers:
            await self._check_if_match(request, cached_event, envelope)
        if queue_entry is not None:
            queue_entry.email = body.contact.email
            queue_entry.command, queue_entry.fingerprint = envelope.id, envelope.fingerprint
        return await self._submitter.submit(
            request, identity, envelope, cached_event.partition, queue_entry=queue_entry
        )

    async def queue_page_request(self, event_id: str) -> None:
        """Wait in the intake queues for orders, for a request that was admitted as an ordinary page request.

        A form is admitted that way because only its body tells whether it places an order.
        """
        await self._submitter.gateway.intake.requeue_as_order(REGISTER_ROUTE, event_id)

    async def prepare_order(
        self,
        request: HttpRequest,
        identity: RequestIdentity,
        cached_event: CachedEvent,
        body: RegisterBody,
        shown_total_minor: int | None,
    ) -> Envelope | DecidedCommand:
        """Admit an order whose turn has come, count its demand, and return its command. Raises `Problem`.

        For the retry of a request that has since become invalid, return the original decision instead.
        """
        event = cached_event.event
        # Under overload, refuse the order before any expensive work.
        self._submitter.gateway.admit(cached_event.partition, event.id, newcomer=True)
        if body.access_code is not None and request.key is None:
            self._access_codes.find(request, cached_event, body.access_code)  # throttles guessing of codes
        source = Source.PUBLIC if request.key is None else Source.ORGANIZER
        locale = body.contact.locale or preferred_locale(
            request.headers.get(b"accept-language"), event.spec.title
        )
        referral = body.referral
        if referral is not UNSET:  # a retry that came through another link is still the same request
            body = msgspec.structs.replace(body, referral=UNSET)
        try:
            envelope = await self.build_envelope(
                identity, cached_event, body, source, locale, quiet=body.mail is False
            )
        except Problem:
            decided = await self._earlier_decision(identity, cached_event, body)
            if decided is None:
                raise
            return decided
        assert isinstance(envelope.body, Register)
        if shown_total_minor is not None:
            envelope.body.max_total_minor = shown_total_minor
        if referral:
            envelope.body.referral = clean_referral(referral) or UNSET
        await self.limit_unpaid(request, cached_event, envelope, body.contact.email)
        self._demand.add(event.id, [ticket.ticket_type for ticket in body.tickets])
        return envelope

    @staticmethod
    def _check_organizer_fields(request: HttpRequest, body: RegisterBody) -> None:
        """Raise `Problem` unless the caller may use the organizer-only fields.

        `arrangement` overrides the payment terms, `paid` records the payment at once, `mail` can turn off
        the confirmation, and `ahead_of_waitlist` overtakes those who wait.
        """
        if request.key is None:
            raise Problem("organizers_only")
        if body.paid is True and body.arrangement not in (UNSET, Arrangement.PAY_LATER):
            raise invalid_body(FieldFault("/paid", "nothing_to_pay"))

    async def limit_unpaid(
        self, request: HttpRequest, cached_event: CachedEvent, envelope: Envelope, email: str
    ) -> None:
        """Subject the registration to the event's limit on unpaid tickets."""
        await self._submitter.origins.add_to(envelope, request, cached_event, email)

    async def _earlier_decision(
        self, identity: RequestIdentity, cached_event: CachedEvent, body: RegisterBody
    ) -> DecidedCommand | None:
        """Return the decision on an earlier attempt of this request, if any.

        A retry must get the original response, even if a changed form or setting has since made the body
        invalid.
        """
        # Without an idempotency key from the client, the request cannot be a retry.
        if identity.is_key_generated:
            return None
        command_id = self._submitter.command_id(identity, cached_event)
        fingerprint = cached_event.hashes.request(canonical_json(body))
        try:
            return await self._submitter.gateway.first_decision(command_id, fingerprint)
        except (PortError, Problem):  # the validation error is the better response
            return None

    async def _check_if_match(
        self, request: HttpRequest, cached_event: CachedEvent, envelope: Envelope
    ) -> None:
        """Raise `Problem` if If-Match does not match the event's version: the client may have seen other
        terms. A retry of a request that is already decided passes."""
        accepted_versions = request.if_match()
        if accepted_versions is None or cached_event.event.version in accepted_versions:
            return
        if await self._submitter.gateway.first_decision(envelope.id, envelope.fingerprint) is None:
            raise Problem("precondition_failed")

    async def _check_sold_separately(self, event: Event, *, public: bool) -> None:
        """Raise `Problem` if the public tries to book a single occurrence of a course, which is sold only as
        a whole."""
        if public and not await self._series_reader.is_sold_individually(event):
            raise Problem("only_together")

    async def build_envelope(  # noqa: PLR0913 - each way to register has an option of its own
        self,
        request: RequestIdentity,
        cached_event: CachedEvent,
        body: RegisterBody,
        source: Source,
        locale: str,
        *,
        incomplete: bool = False,
        quiet: bool = False,
        listed: bool = False,
        dates: int = 1,
        first_date: Envelope | None = None,
        command_id: str = "",
    ) -> Envelope:
        """Build the `Register` command, with encrypted personal data. Raises `Problem`.

        `incomplete` allows missing answers. `quiet` suppresses the confirmation mail; `listed` replaces it
        with one mail for a booking of `dates` occurrences, whose first command is `first_date`.
        """
        event = cached_event.event
        if not event.spec.are_donations(ticket.ticket_type for ticket in body.tickets):
            is_single_public_order = source is Source.PUBLIC and dates == 1 and not incomplete
            await self._check_sold_separately(event, public=is_single_public_order)
        canonical_body, code = canonical_json(body), body.access_code
        body = body if is_clean_json(canonical_body) else sanitize_body(body)
        form, email, form_version = self._validate(event, body, source, incomplete)
        if dates == 1:  # other dates may have other seating plans
            _check_requested_seats(event, body)
        command_id = command_id or self._submitter.command_id(request, cached_event)
        if form.questions and form.file_keys:
            body = await self._files.attach(event, command_id, body)
        body = msgspec.structs.replace(body, tickets=with_whole_groups(event.spec, body.tickets))
        hashes = cached_event.hashes
        person = person_of(body, locale)
        write_metadata(person, body.metadata, request.actor)
        person.quiet, person.listed = quiet, listed
        guests = await self._split_off_guests(cached_event, body, person, email, command_id, form_version)
        record_permissions(person, form, form_version)
        register = Register(
            hashes.person(email or command_id),  # each guest without an address is a distinct person
            await self._submitter.encrypt(person, event.id, command_id, form_version),
            tuple([ticket.ticket_type for ticket in body.tickets]),
            form_version,
            None if code is None else resolve_code_name(cached_event, code),
            source,
        )
        if guests is not None:
            register.guests = guests
        await self._add_choices(cached_event, body, register)
        if body.invoice and self._build_invoice_request is not None:
            is_rebooking = False
            register.invoice = await self._build_invoice_request(
                cached_event, command_id, body, register, locale, dates, is_rebooking
            )
        envelope = self._submitter.envelope(request, cached_event, register, canonical_body, command_id)
        await self._submitter.mail_limit.check_registration(envelope, _recipients(body), first_date)
        return envelope

    def _validate(
        self, event: Event, body: RegisterBody, source: Source, incomplete: bool
    ) -> tuple[Form, str, int]:
        """Return the form that applies to `source`, and the results of `validate_registration` for it."""
        # Organizers and imported lists may use choices that are no longer offered.
        form = (
            event.spec.form
            if source is Source.PUBLIC
            else event.spec.form.with_former_choices().with_deferrable_files()
        )
        needs_names = source is Source.PUBLIC and event.spec.attendee_names
        email, form_version = validate_registration(
            body,
            form,
            event.spec,
            self._settings.current.private_domains,
            incomplete=incomplete,
            needs_names=needs_names,
            email_optional=source is not Source.PUBLIC and body.mail is False,
        )
        return form, email, form_version

    async def _check_payable(self, event: Event, register: Register) -> None:
        """Handle an organizer without an account for online payments: refuse a buyer who chose to pay online,
        and give a buyer who chose nothing another payment method, if there is one. Raises `Problem`."""
        terms = event.spec.payment
        if terms is None or terms.online is None or register.payment not in (UNSET, PaymentMethod.ONLINE):
            return
        if not any(ordered_prices_minor(event.spec, register, self._clock.now_ms())):
            return
        if await self._online_sales.sells_online(event.organizer):
            return
        by_bank_transfer = offers_transfer(event.spec, self._clock.now_ms())
        if register.payment is not UNSET or not (by_bank_transfer or terms.at_door):
            raise Problem("no_payment_account")
        register.payment = PaymentMethod.TRANSFER if by_bank_transfer else PaymentMethod.AT_DOOR

    async def _add_choices(self, cached_event: CachedEvent, body: RegisterBody, register: Register) -> None:
        """Copy the invitation, membership, payment, add-ons and chosen prices to the command."""
        if body.invitation is not UNSET:
            register.invitation = await self._invitations.verify(
                cached_event.event, body.invitation, register.person
            )
        register.arrangement, register.while_closed = body.arrangement, body.while_closed or UNSET
        register.ahead_of_waitlist = body.ahead_of_waitlist or UNSET
        if body.paid is True and register.source is not Source.PUBLIC:
            register.arrangement, register.paid = Arrangement.PAY_LATER, True
        if body.payment:
            register.payment = body.payment
        add_ticket_choices(body, register)
        if register.source is Source.PUBLIC:
            if body.membership_proof is not UNSET:
                register.member = await self._memberships.verify(
                    cached_event.event, body.membership_proof, register.person, ticket_kinds(register)
                )
            await self._check_payable(cached_event.event, register)

    async def _split_off_guests(
        self,
        cached_event: CachedEvent,
        body: RegisterBody,
        person: Person,
        contact_email: str,
        command_id: str,
        form_version: int,
    ) -> tuple[Guest | None, ...] | None:
        """Move the data of guests (attendees with their own e-mail address) out of `person`, and encrypt each
        guest's data under its own key.

        `contact_email` is the contact's canonical address. Returns one item per ticket, or None if there are
        no guests.
        """
        event_id = cached_event.event.id
        if not any(ticket.attendee is not None and ticket.attendee.email for ticket in body.tickets):
            return None
        guests: list[Guest | None] = []
        for index, ticket in enumerate(body.tickets):
            email = None if ticket.attendee is None else canonical_email(ticket.attendee.email or "")
            if ticket.attendee is None or email is None or email == contact_email:
                guests.append(None)
                continue
            guest = Person(
                ticket.attendee.name.strip(), cleaned_email(ticket.attendee.email or ""), person.locale
            )
            guest.answers, guest.quiet = ticket.answers or {}, person.quiet
            record_permissions(guest, cached_event.event.spec.form, form_version)
            person.attendees[index] = None
            if person.ticket_answers:
                person.ticket_answers[index] = None
            payload = await self._submitter.encrypt(guest, event_id, command_id, form_version)
            guests.append(Guest(cached_event.hashes.person(email), payload))
        return tuple(guests) if any(guests) else None
