"""Lets the person who placed an order (its contact) or a guest change their e-mail address.

Suppose Ada mistyped her address. She enters the right one, and a confirmation link is mailed to it. The
link's token (`proof` in URLs) contains that address, encrypted, so nothing is stored until she confirms.

Confirming increments the `holder` version that order links are signed with, so Ada gets a new link and the
old one stops working. The old address may be a stranger's, so it is notified without revealing the new one.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, NamedTuple, TypeVar

import msgspec

from veltrix.domain import limits
from veltrix.domain.commands import Actor, ChangeAnswers, RemoveAttendee, Transfer
from veltrix.domain.events.event import Event
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.holder_versions import version_after
from veltrix.domain.orders.registration import ACTIVE, Registration, Ticket
from veltrix.domain.outcomes import Refusal
from veltrix.domain.rules.transfers import has_fixed_address
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.registrations.corrections import ChangeBody, ContactChange, CorrectionOperations
from veltrix.formats.encoding.encryption import NONCE_BYTES, Person
from veltrix.formats.encoding.url_tokens import decrypt_token, encrypt_token
from veltrix.formats.formatting.email_addresses import canonical_email, same_email
from veltrix.formats.formatting.email_typos import suggest_email_correction
from veltrix.foundation.commands.consistent_reads import ConsistentReads
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.commands.holder_versions import following_holder
from veltrix.foundation.commands.mail_limit import Allowance
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import (
    CommandSubmitter,
    RandomBytes,
    RequestIdentity,
    fingerprint_content,
)
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_requests import Email, check_email
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import PUBLIC, REGISTRATION_CHANGE_ERRORS, Operation, html_page
from veltrix.foundation.web.problems import Problem, invalid_body
from veltrix.foundation.web.rate_limits import RateLimiter
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, require_media_type
from veltrix.foundation.web.signatures import NoBody
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.pages import FORM_MEDIA_TYPES, RERENDER_FIELD, Pages
from veltrix.ports.access import Scope
from veltrix.ports.notification.notices import FAILED, OPEN
from veltrix.ports.registration import Ports
from veltrix.ports.system import Clock

_PURPOSE: Final = "new address"
"""Tokens are encrypted for a purpose, so that one kind of token cannot be used as another."""
_SENT_PURPOSE: Final = "mail to a new address"
_HOUR_MS: Final = 3_600_000
_T = TypeVar("_T")


class AddressBody(msgspec.Struct, forbid_unknown_fields=True):
    """The new address."""

    email: Email


class AddressConfirmed(msgspec.Struct):
    """The registration's new link. The old one does not work any more."""

    link: str
    url: str


@dataclass(frozen=True)
class AddressConfirmationMail(DirectMail):
    """The mail to the new address, with a confirmation link that is valid for `hours`."""

    kind = NoticeKind.ADDRESS_CONFIRMATION
    title: str
    url: str
    hours: int


@dataclass(frozen=True)
class AddressChangedMail(DirectMail):
    """The mail to the old address. `for_all` means that the change also applies to other occurrences."""

    kind = NoticeKind.ADDRESS_CHANGED
    title: str
    contact: str
    for_all: bool


class _ConfirmationToken(NamedTuple):
    """The content of a confirmation link."""

    registration: str
    holder: int
    """The holder version when the link was created.

    The version rises with each address change or ticket transfer, which invalidates older links.
    """
    email: str
    until_h: int
    """The expiry time, in hours since the epoch."""
    ticket_number: int = 0
    """The number of the ticket whose attendee changes address; 0 for the order's contact."""


class _SentMail(NamedTuple):
    """Identifies the confirmation mail, to show its delivery status. The page's URL carries it encrypted, so
    that nobody can look up the status of other mails."""

    email: str
    letter: int | None
    """The mail's id, as returned by `DirectMailer.send`."""


_token_decoder: Final = msgspec.msgpack.Decoder(_ConfirmationToken)
_sent_mail_decoder: Final = msgspec.msgpack.Decoder(_SentMail)


def _change_target(token: _ConfirmationToken, registration: Registration) -> Registration | Ticket | None:
    """The registration or ticket whose address changes; None if the ticket no longer exists."""
    if not token.ticket_number:
        return registration
    return next(
        (ticket for ticket in registration.tickets_and_donations() if ticket.number == token.ticket_number),
        None,
    )


class AddressProofs:
    """Encrypts and validates the tokens in the links that confirm a new email address."""

    def __init__(
        self,
        clock: Clock,
        event_cache: EventCache,
        random_bytes: RandomBytes,
        reads: ConsistentReads,
        secret_key: bytes,
    ) -> None:
        self._clock = clock
        self._event_cache = event_cache
        self._random_bytes = random_bytes
        self._reads = reads
        self._secret_key = secret_key

    def encrypt(self, value: _ConfirmationToken | _SentMail, owner: str, purpose: str) -> str:
        """Encrypt the value for use in a URL. Decrypting requires the same `owner` and `purpose`."""
        nonce = self._random_bytes.token(NONCE_BYTES)
        return encrypt_token(value, self._secret_key, nonce, owner, purpose)

    def decrypt(self, text: str, decoder: msgspec.msgpack.Decoder[_T], owner: str, purpose: str) -> _T | None:
        """Reverse `encrypt`; None if the text is invalid."""
        return decrypt_token(text, decoder, self._secret_key, owner, purpose)

    async def resolve(self, request: HttpRequest) -> tuple[_ConfirmationToken, Registration, CachedEvent]:
        """Resolve the confirmation link in the path. Raises `Problem` address_link_over."""
        token = self.decrypt(request.params["proof"], _token_decoder, owner=_PURPOSE, purpose=_PURPOSE)
        if token is None:
            raise Problem("address_link_over")
        registration = await self._reads.registration(token.registration)
        expired = self._clock.now_ms() >= token.until_h * _HOUR_MS
        if registration is None or expired:
            raise Problem("address_link_over")
        cached_event = await self._event_cache.find(registration.event)
        target = _change_target(token, registration)
        if target is None:
            raise Problem("address_link_over")
        # The link stays valid after its own confirmation, so that a second click works. That state has the
        # next holder version and the new address's hash (`person`). Any other holder version invalidates the
        # link.
        # The next version is usually one higher. `holder_skips` records the exceptions.
        next_version = version_after(token.holder, target.holder_skips)
        state_after_confirmation = (
            next_version,
            cached_event.hashes.person(canonical_email(token.email) or ""),
        )
        if target.holder != token.holder and (target.holder, target.person) != state_after_confirmation:
            raise Problem("address_link_over")
        return token, registration, cached_event


class EmailChangeOperations:
    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        submitter: CommandSubmitter,
        brandings: BrandingStore,
        pages: Pages,
        registrations: RegistrationOperations,
        corrections: CorrectionOperations,
        mailer: DirectMailer,
        proofs: AddressProofs,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._submitter = submitter
        self._brandings = brandings
        self._pages = pages
        self._registrations = registrations
        self._corrections = corrections
        self._mailer = mailer
        self._proofs = proofs
        self._rate_limits = RateLimiter(
            ports.clock,
            1 / limits.ADDRESS_CHANGE_INTERVAL_S,
            limits.ADDRESS_CHANGE_BURST,
            settings.current.trusted_proxies,
            settings.current.rate_buckets,
            "address ",
        )

    @html_page("GET", "/r/{link}/address", "addressPage", Audience.HOLDER)
    async def page(self, request: HttpRequest) -> HttpResponse:
        """Show the form for the new address, and the delivery status of the confirmation mail."""
        access = await self._registrations.resolve_for_page(request)
        query = lenient_query(request.scope)
        sent = self._proofs.decrypt(
            query.get("sent", ""), _sent_mail_decoder, access.registration.id, _SENT_PURPOSE
        )
        if sent is None:
            person = await self._person(access.registration, access.ticket_number)
            return await self._render_form(
                request, access, {"email": suggest_email_correction(person.email) or ""}
            )
        fields = {"email": suggest_email_correction(sent.email) or sent.email}
        return await self._render_form(request, access, fields, sent=sent)

    @html_page("POST", "/r/{link}/address", "addressForm", Audience.HOLDER)
    async def request_change_from_page(self, request: HttpRequest) -> HttpResponse:
        """Mail a confirmation link to the address in the form."""
        values, access = await self._pages.read_registration_form(request)
        if RERENDER_FIELD in values:
            return await self._render_form(request, access, values)
        try:
            sent = await self._send_confirmation_link(
                request, access, values.get("email", "")[: limits.EMAIL_MAX_CHARS + 1]
            )
        except Problem as problem:
            return await self._render_form(request, access, values, problem)
        token = self._proofs.encrypt(sent, access.registration.id, _SENT_PURPOSE)
        return self._pages.redirect(request, f"/r/{access.link}/address", f"&sent={token}")

    @Operation(
        "POST",
        "/v1/registrations/{ref}/address",
        "askForAddress",
        "Change the e-mail address",
        PUBLIC,
        "Sends a link to the new address. The old one stays until somebody confirms with that link.",
        scope=Scope.WRITE,
        open_to=Audience.CONTACT,
        example={"email": "ada@example.org"},
        problems=(
            *REGISTRATION_CHANGE_ERRORS,
            Refusal.ORGANIZER_MUST_CHANGE,
            "person_erased",
            "too_many_requests",
            "too_many_mails",
        ),
    )
    async def ask(self, request: HttpRequest, body: AddressBody, access: RegistrationAccess) -> None:
        await self._send_confirmation_link(request, access, body.email, request.derive_bytes("mail", 8).hex())

    @html_page("GET", "/a/{proof}", "newAddressPage", Audience.ADDRESSEE, "address_link_over")
    async def show(self, request: HttpRequest) -> HttpResponse:
        """Show the page behind the confirmation link, with a button to confirm."""
        token, registration, cached_event = await self._proofs.resolve(request)
        new_link = self._link_if_confirmed(token, registration)
        if new_link is not None:
            return self._pages.redirect(request, f"/r/{new_link}")
        return await self._render_confirmation(request, token, registration, cached_event)

    @html_page("POST", "/a/{proof}", "newAddressForm", Audience.ADDRESSEE, "address_link_over")
    async def confirm_from_page(self, request: HttpRequest) -> HttpResponse:
        """Change the address, and redirect to the registration's new link."""
        require_media_type(request.headers.get(b"content-type"), FORM_MEDIA_TYPES)
        await request.body(self._settings.current.body_max_bytes)
        token, registration, cached_event = await self._proofs.resolve(request)
        try:
            link = await self._confirm(request, token, registration, cached_event)
        except Problem as problem:
            return await self._render_confirmation(request, token, registration, cached_event, problem)
        return self._pages.redirect(request, f"/r/{link}", "&done=address")

    @Operation(
        "POST",
        "/v1/addresses/{proof}/confirm",
        "confirmAddress",
        "Confirm a new e-mail address",
        PUBLIC,
        "Takes the token from the link that was mailed to the new address. The registration gets a new link"
        " and tickets.",
        open_to=Audience.ADDRESSEE,
        replay="confirm",
        returns="Confirmed",
        problems=(
            "address_link_over",
            Refusal.EVENT_CANCELLED,
            Refusal.NOT_ACTIVE,
            Refusal.ORGANIZER_MUST_CHANGE,
            Refusal.ALREADY_REGISTERED,
            Refusal.TICKETS_PER_PERSON,
        ),
    )
    async def confirm(self, request: HttpRequest, _body: NoBody) -> AddressConfirmed:
        link = await self._confirm(request, *await self._proofs.resolve(request))
        return AddressConfirmed(link, self._links.page(link))

    async def _send_confirmation_link(
        self, request: HttpRequest, access: RegistrationAccess, email: str, deduplication_key: str = ""
    ) -> _SentMail:
        """Validate the new address, and mail a confirmation link to it. Raises `Problem`."""
        registration = access.registration
        event = access.cached_event.event
        faults = [*check_email("/email", email, self._settings.current.private_domains)]
        if faults:
            raise invalid_body(*faults)
        if registration.status not in ACTIVE:
            raise Problem(Refusal.NOT_ACTIVE.value)
        if has_fixed_address(event.spec, registration, access.ticket_number):
            raise Problem(Refusal.ORGANIZER_MUST_CHANGE.value)
        person = await self._person(registration, access.ticket_number)
        wait_s = self._rate_limits.take(
            self._rate_limits.address(request.scope, request.headers), registration.id
        )
        if wait_s:
            raise Problem("too_many_requests").retry_after(wait_s)
        # Without an API key, mails per address are limited, so that nobody can flood a stranger's inbox.
        if request.key is None and not await self._submitter.mail_limit.admit(
            Allowance.ADDRESSES, email, deduplication_key or self._ports.entropy.token(8).hex()
        ):
            raise Problem("too_many_mails")
        # Add an hour, because the current time is rounded down.
        until_h = self._ports.clock.now_ms() // _HOUR_MS + limits.ADDRESS_LINK_H + 1
        # An organizer's request has no link, and therefore no `access.holder`.
        holder_version = access.holder or registration.holder
        token = _ConfirmationToken(registration.id, holder_version, email, until_h, access.ticket_number or 0)
        language = await self._mailer.language(person.locale, event.spec, event.organizer, event.id)
        url = self._links.file(f"/a/{self._proofs.encrypt(token, _PURPOSE, _PURPOSE)}?lang={language}")
        mail = AddressConfirmationMail(
            language, event.spec.title.best(person.locale), url, limits.ADDRESS_LINK_H
        )
        return _SentMail(
            email,
            await self._mailer.send(
                event.organizer, email, "", mail, deduplication_key, requested_by=person.email
            ),
        )

    def _link_if_confirmed(self, token: _ConfirmationToken, registration: Registration) -> str | None:
        """The new link, if the address was confirmed before."""
        target = _change_target(token, registration)
        return None if target is None or target.holder == token.holder else self._link(token, target.holder)

    def _link(self, token: _ConfirmationToken, holder_version: int) -> str:
        """The link to the registration or the single ticket, for this holder version."""
        if token.ticket_number:
            return self._links.signer.ticket_link(token.registration, token.ticket_number, holder_version)
        return self._links.signer.link(token.registration, holder_version)

    async def _confirm(
        self,
        request: HttpRequest,
        token: _ConfirmationToken,
        registration: Registration,
        cached_event: CachedEvent,
    ) -> str:
        """Change the address, and notify the old one. Returns the new link. Raises `Problem`."""
        new_link = self._link_if_confirmed(token, registration)
        if new_link is not None:
            return new_link
        person_before = await self._person(registration, token.ticket_number)
        if same_email(person_before.email, token.email):
            return self._link(token, token.holder)
        request_identity = RequestIdentity(
            "POST /a/{proof}", token.registration, request.params["proof"][:256], False, Actor.REGISTRANT
        )
        access = RegistrationAccess(registration, cached_event, token.holder)
        body = ChangeBody(contact=ContactChange(email=token.email))
        command: ChangeAnswers | RemoveAttendee | Transfer
        if token.ticket_number:
            access, command = await self._corrections.build_guest_email_command(
                access, token.ticket_number, token.email, request_identity
            )
        else:
            command = await self._corrections.build_command(body, access, request_identity)
        envelope = self._submitter.envelope(
            request_identity,
            cached_event,
            command,
            fingerprint_content((request_identity.route, registration.id), body),
        )
        access.add_preconditions(envelope)
        # Apply the new address to the booking's other registrations too.
        async with self._corrections.address_propagation.propagating(None, registration, command):
            outcome = await self._submitter.submit_form(request, envelope, cached_event.partition)
        if isinstance(outcome, DecidedCommand) and not outcome.is_accepted:
            raise self._submitter.refusal_problem(request, outcome)
        await self._notify_old_address(
            cached_event.event,
            person_before,
            for_all=await self._applies_to_booking(registration, token.ticket_number),
        )
        # The new link needs the holder version that follows the token's.
        new_holder_version = await following_holder(
            self._ports.queries, registration.event, registration.id, token.ticket_number, token.holder
        )
        return self._link(token, new_holder_version)

    async def _applies_to_booking(self, registration: Registration, ticket_number: int | None) -> bool:
        """Whether the change also applies to other occurrences of the same booking."""
        return not ticket_number and await self._corrections.address_propagation.has_related(registration)

    async def _notify_old_address(self, event: Event, old_contact: Person, *, for_all: bool) -> None:
        """Notify the old address, which may be a stranger's."""
        branding = await self._brandings.find(event.organizer, event.id)
        mail = AddressChangedMail(
            await self._mailer.language(old_contact.locale, event.spec, event.organizer, event.id),
            title=event.spec.title.best(old_contact.locale),
            contact=branding.contact or branding.name or event.organizer,
            for_all=for_all,
        )
        await self._mailer.send(event.organizer, old_contact.email, "", mail)

    async def _person(self, registration: Registration, ticket_number: int | None) -> Person:
        """The contact, or the attendee of a single ticket."""
        (personal_data,) = await decrypt_registrations(self._ports.vault, [registration])
        person = personal_data.tickets.get(ticket_number) if ticket_number else personal_data.person
        if person is None:
            raise Problem("person_erased")
        return person

    async def _render_form(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        values: dict[str, str],
        problem: Problem | None = None,
        *,
        sent: _SentMail | None = None,
    ) -> HttpResponse:
        pages = self._pages
        event = access.cached_event.event
        await pages.load_event_branding(request, event)
        language = pages.language(request)
        person = await self._person(access.registration, access.ticket_number)
        status = None if sent is None else await self._mailer.status(sent.letter)
        return pages.render_form(
            request,
            "address.html",
            values,
            problem,
            event=event_view(pages.translated(request, event), language, self._ports.clock.now_ms()),
            link=access.link,
            redraws=f"/r/{access.link}/address",
            present=person.email,
            for_all=await self._applies_to_booking(access.registration, access.ticket_number),
            sent=sent,
            under_way=status in OPEN,
            failed=status in FAILED,
        )

    async def _render_confirmation(
        self,
        request: HttpRequest,
        token: _ConfirmationToken,
        registration: Registration,
        cached_event: CachedEvent,
        problem: Problem | None = None,
    ) -> HttpResponse:
        pages = self._pages
        event = cached_event.event
        await pages.load_event_branding(request, event)
        language = pages.language(request)
        return pages.page_with_problem(
            request,
            "new_address.html",
            problem,
            event=event_view(pages.translated(request, event), language, self._ports.clock.now_ms()),
            path=f"/a/{request.params['proof']}?lang={language}",
            email=token.email,
            for_all=await self._applies_to_booking(registration, token.ticket_number),
            # Whether the order has guests who get their own mails.
            friends=not token.ticket_number
            and any(ticket.payload for ticket in registration.mailed_tickets()),
        )
