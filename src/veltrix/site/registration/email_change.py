"""People change the e-mail address of their registration, on pages and through the API.

A link in a mail to the new address confirms it: whoever opens that can read what is sent there. The link
holds the new address, encrypted, so nothing is stored until then. The old address is told, without the new
one, because it may be somebody else's.
"""

from __future__ import annotations

import base64
import binascii
from dataclasses import dataclass
from typing import Final, NamedTuple, TypeVar

import msgspec

from veltrix.commands.consistent_reads import ConsistentReads
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.gateway import Settled
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, RandomBytes, Request, content_of
from veltrix.domain import limits
from veltrix.domain.commands import Actor, ChangeAnswers, Transfer
from veltrix.domain.event import Event
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.registration import ACTIVE, Registration, Seat
from veltrix.encoding.encryption import NONCE_BYTES, PayloadBroken, Person, open_secret, seal_secret
from veltrix.formatting.email_addresses import canonical_email, same_email
from veltrix.formatting.formats import language_of
from veltrix.messaging.direct_mail_rendering import DirectMail
from veltrix.messaging.direct_mails import Letters
from veltrix.ports.access import Scope
from veltrix.ports.notification.notices import FAILED, OPEN
from veltrix.ports.registration import Ports
from veltrix.records.brandings import BrandingStore
from veltrix.registrations.actions import Registrations, Subject
from veltrix.registrations.corrections import ChangeBody, ContactChange, Corrections
from veltrix.schemas.email_typos import meant
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_requests import Email, check_email
from veltrix.site.common.event_view import event_view
from veltrix.site.common.pages import FORM, REDRAW, Pages
from veltrix.web.authorization import Who
from veltrix.web.links import Links
from veltrix.web.operations import BY_REF_CHANGING, PUBLIC, Operation, Shape, html_page
from veltrix.web.problems import Problem, invalid_body
from veltrix.web.rate_limits import RateLimits
from veltrix.web.requests import Answer, Call, json_answer, require_type
from veltrix.web.url_repair import parameters

_PURPOSE: Final = "new address"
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
    """To the new address: the link that confirms it, valid for `hours`."""

    template = "address_confirmation"
    title: str
    url: str
    hours: int


@dataclass(frozen=True)
class AddressChangedMail(DirectMail):
    """To the old address. `for_all`: the change also applies to other occurrences."""

    template = "address_changed"
    title: str
    contact: str
    for_all: bool


class _Wanted(NamedTuple):
    """What a link in a mail confirms: this address for the registration, while its holder version stays; or
    for the attendee of a single ticket, whose holder version it then is."""

    registration: str
    holder: int
    email: str
    until_h: int
    seat: int = 0


class _Sent(NamedTuple):
    """The mail with that link, by its number. The form's page has this in its URL, encrypted, so that nobody
    learns what became of other people's mails."""

    email: str
    letter: int | None


_decoder: Final = msgspec.json.Decoder(AddressBody)
_wanted: Final = msgspec.msgpack.Decoder(_Wanted)
_sent: Final = msgspec.msgpack.Decoder(_Sent)


def _held(wanted: _Wanted, registration: Registration) -> Registration | Seat | None:
    """What is to get the address: the registration or one ticket. None if that ticket is gone."""
    if not wanted.seat:
        return registration
    return next((seat for seat in registration.tickets() if seat.number == wanted.seat), None)


class AddressProofs:
    """Encrypts and checks the links with which somebody proves that they receive mail at a new address."""

    def __init__(
        self,
        ports: Ports,
        event_cache: EventCache,
        random_bytes: RandomBytes,
        reads: ConsistentReads,
        secret_key: bytes,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._random_bytes = random_bytes
        self._reads = reads
        self._secret_key = secret_key

    def sealed(self, value: _Wanted | _Sent, owner: str, purpose: str) -> str:
        """The value, encrypted, as a part of a URL."""
        nonce = self._random_bytes.token(NONCE_BYTES)
        sealed = seal_secret(msgspec.msgpack.encode(value), self._secret_key, nonce, owner, purpose)
        return base64.urlsafe_b64encode(sealed).decode().rstrip("=")

    def opened(self, text: str, decoder: msgspec.msgpack.Decoder[_T], owner: str, purpose: str) -> _T | None:
        """What `sealed` made this text of; None if it did not."""
        try:
            sealed = base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
            return decoder.decode(open_secret(sealed, self._secret_key, owner, purpose))
        except (PayloadBroken, msgspec.DecodeError, binascii.Error, ValueError):
            return None

    async def found(self, call: Call) -> tuple[_Wanted, Registration, CachedEvent]:
        """What the link in the path confirms. Raises `Problem` address_link_over."""
        wanted = self.opened(call.params["proof"], _wanted, _PURPOSE, _PURPOSE)
        if wanted is None:
            raise Problem("address_link_over")
        found = await self._reads.find(lambda: self._ports.queries.registration(wanted.registration))
        over = self._ports.clock.now_ms() >= wanted.until_h * _HOUR_MS
        if found is None or over:
            raise Problem("address_link_over")
        entry = await self._event_cache.find(found.event)
        held = _held(wanted, found)
        confirmed = (wanted.holder + 1, entry.hashes.person(canonical_email(wanted.email) or ""))
        if held is None or (held.holder != wanted.holder and (held.holder, held.person) != confirmed):
            raise Problem("address_link_over")
        return wanted, found, entry


class AddressChanges:
    """Handlers for the pages and the API."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        submitter: CommandSubmitter,
        brandings: BrandingStore,
        pages: Pages,
        registrations: Registrations,
        corrections: Corrections,
        letters: Letters,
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
        self._letters = letters
        self._proofs = proofs
        self._asked = RateLimits(
            ports.clock,
            1 / limits.ADDRESS_ASKED_S,
            limits.ADDRESS_ASKED_MAX,
            settings.current.trusted_proxies,
            settings.current.rate_times,
            "address ",
        )

    @html_page("GET", "/r/{link}/address", "addressPage", Who.HOLDER)
    async def page(self, call: Call) -> Answer:
        """A form for the new address, and what became of the mail to it."""
        subject, given = await self._registrations.of_page(call), parameters(call.scope)
        sent = self._proofs.opened(given.get("sent", ""), _sent, subject.registration.id, _SENT_PURPOSE)
        if sent is None:
            person = await self._person(subject.registration, subject.seat)
            return await self._page(call, subject, {"email": meant(person.email) or ""})
        fields = {"email": meant(sent.email) or sent.email}
        return await self._page(call, subject, fields, sent=sent)

    @html_page("POST", "/r/{link}/address", "addressForm", Who.HOLDER)
    async def ask_from_page(self, call: Call) -> Answer:
        """Mail a link to the address in the form."""
        values, subject = await self._pages.submitted(call)
        if REDRAW in values:
            return await self._page(call, subject, values)
        try:
            sent = await self._send(call, subject, values.get("email", "")[: limits.EMAIL_MAX_CHARS + 1])
        except Problem as problem:
            return await self._page(call, subject, values, problem)
        sealed = self._proofs.sealed(sent, subject.registration.id, _SENT_PURPOSE)
        return self._pages.redirect(call, f"/r/{subject.link}/address", f"&sent={sealed}")

    @Operation(
        "POST",
        "/v1/registrations/{ref}/address",
        "askForAddress",
        "Change the e-mail address",
        PUBLIC,
        "Sends a link to the new address. The old one stays until somebody confirms with that link.",
        scope=Scope.WRITE,
        open_to=Who.CONTACT,
        body=(Shape(AddressBody, example={"email": "ada@example.org"}),),
        answers={204: None},
        problems=(*BY_REF_CHANGING, "person_erased", "too_many_requests"),
    )
    async def ask(self, call: Call) -> Answer:
        """Mail a link to the new address."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        await self._send(call, await self._registrations.subject(call), body.email)
        return Answer(204)

    @html_page("GET", "/a/{proof}", "newAddressPage", Who.ADDRESSEE, "address_link_over")
    async def show(self, call: Call) -> Answer:
        """What the link confirms, with a button."""
        wanted, registration, entry = await self._proofs.found(call)
        done = self._done(wanted, registration)
        if done is not None:
            return self._pages.redirect(call, f"/r/{done}")
        return await self._confirm_page(call, wanted, registration, entry)

    @html_page("POST", "/a/{proof}", "newAddressForm", Who.ADDRESSEE, "address_link_over")
    async def confirm_from_page(self, call: Call) -> Answer:
        """Use the new address, and lead to the registration."""
        require_type(call.headers.get(b"content-type"), FORM)
        await call.body(self._settings.current.body_max_bytes)
        wanted, registration, entry = await self._proofs.found(call)
        try:
            link = await self._confirm(call, wanted, registration, entry)
        except Problem as problem:
            return await self._confirm_page(call, wanted, registration, entry, problem)
        return self._pages.redirect(call, f"/r/{link}", "&done=address")

    @Operation(
        "POST",
        "/v1/addresses/{proof}/confirm",
        "confirmAddress",
        "Confirm a new e-mail address",
        PUBLIC,
        "With the last part of the link that was mailed to it. The registration gets a new link and tickets.",
        open_to=Who.ADDRESSEE,
        answers={200: Shape(AddressConfirmed, meaning="Confirmed")},
        problems=(
            "address_link_over",
            Refusal.EVENT_CANCELLED,
            Refusal.NOT_ACTIVE,
            Refusal.ALREADY_REGISTERED,
            Refusal.SEATS_PER_PERSON,
            "upgrade_in_progress",
        ),
    )
    async def confirm(self, call: Call) -> Answer:
        """Use the new address."""
        await call.no_body(self._settings.current.body_max_bytes)
        link = await self._confirm(call, *await self._proofs.found(call))
        return json_answer(AddressConfirmed(link, self._links.page(link)))

    async def _send(self, call: Call, subject: Subject, email: str) -> _Sent:
        """Mail a link to the new address. Raises `Problem`."""
        registration, event = subject.registration, subject.entry.event
        faults = [*check_email("/email", email, self._settings.current.private_domains)]
        if faults:
            raise invalid_body(*faults)
        if registration.status not in ACTIVE:
            raise Problem(Refusal.NOT_ACTIVE.value)
        person = await self._person(registration, subject.seat)
        wait_s = self._asked.take(self._asked.address(call.scope, call.headers), registration.id)
        if wait_s:
            raise Problem("too_many_requests").retry_after(wait_s)
        until_h = self._ports.clock.now_ms() // _HOUR_MS + limits.ADDRESS_LINK_H + 1
        holder = subject.holder or registration.holder
        wanted = _Wanted(registration.id, holder, email, until_h, subject.seat or 0)
        language = language_of(person.locale)
        url = self._links.file(f"/a/{self._proofs.sealed(wanted, _PURPOSE, _PURPOSE)}?lang={language}")
        mail = AddressConfirmationMail(
            language, event.spec.title.best(person.locale), url, limits.ADDRESS_LINK_H
        )
        return _Sent(email, await self._letters.send(event.organizer, email, person.name, mail))

    def _done(self, wanted: _Wanted, registration: Registration) -> str | None:
        """The new link, if the address was confirmed before."""
        held = _held(wanted, registration)
        return None if held is None or held.holder == wanted.holder else self._link(wanted, held.holder)

    def _link(self, wanted: _Wanted, holder: int) -> str:
        """The link to the registration or the single ticket, for this holder version."""
        if wanted.seat:
            return self._links.signer.seat_link(wanted.registration, wanted.seat, holder)
        return self._links.signer.link(wanted.registration, holder)

    async def _confirm(
        self, call: Call, wanted: _Wanted, registration: Registration, entry: CachedEvent
    ) -> str:
        """Change the address, and tell the old one. Returns the new link. Raises `Problem`."""
        done = self._done(wanted, registration)
        if done is not None:
            return done
        before = await self._person(registration, wanted.seat)
        if same_email(before.email, wanted.email):
            return self._link(wanted, wanted.holder)
        request = Request(
            "POST /a/{proof}", wanted.registration, call.params["proof"][:256], False, Actor.REGISTRANT
        )
        subject = Subject(registration, entry, wanted.holder)
        body = ChangeBody(contact=ContactChange(email=wanted.email))
        command: Transfer | ChangeAnswers
        if wanted.seat:
            subject, command = await self._corrections.of_friend(subject, wanted.seat, wanted.email, request)
        else:
            command = await self._corrections.command(body, subject, request)
        envelope = self._submitter.envelope(
            request, entry, command, content_of((request.route, registration.id), body)
        )
        subject.prove(envelope)
        async with self._corrections.following.after(None, registration, command):
            outcome = await self._submitter.gateway.append_and_wait(
                envelope, entry.partition, self._submitter.gateway.wait_default_s, call.trace
            )
        if isinstance(outcome, Settled) and outcome.decision.outcome is not Outcome.ACCEPTED:
            raise self._submitter.refused(call, outcome)
        await self._tell(entry.event, before, for_all=await self._is_for_all(registration, wanted.seat))
        return self._link(wanted, wanted.holder + 1)

    async def _is_for_all(self, registration: Registration, seat: int | None) -> bool:
        """Whether the new address is for other dates, too."""
        return not seat and await self._corrections.following.has_others(registration)

    async def _tell(self, event: Event, before: Person, *, for_all: bool) -> None:
        """Tell the old address, which may be a stranger's."""
        branding = await self._brandings.find(event.organizer, event.id)
        mail = AddressChangedMail(
            language_of(before.locale),
            title=event.spec.title.best(before.locale),
            contact=branding.contact or branding.name or event.organizer,
            for_all=for_all,
        )
        await self._letters.send(event.organizer, before.email, "", mail)

    async def _person(self, registration: Registration, seat: int | None) -> Person:
        """The contact, or the attendee of a single ticket."""
        (opened,) = await decrypt_registrations(self._ports.vault, [registration])
        person = opened.seats.get(seat) if seat else opened.person
        if person is None:
            raise Problem("person_erased")
        return person

    async def _page(
        self, call: Call, subject: Subject, values: dict[str, str], problem: Problem | None = None, *,
        sent: _Sent | None = None,
    ) -> Answer:  # fmt: skip
        pages, event = self._pages, subject.entry.event
        await pages.brand(call, event.organizer, event.id)
        language, person = pages.language(call), await self._person(subject.registration, subject.seat)
        status = None if sent is None else await self._letters.status(sent.letter)
        return pages.refilled(
            call,
            "address.html",
            values,
            problem,
            event=event_view(pages.translated(call, event), language, self._ports.clock.now_ms()),
            link=subject.link,
            redraws=f"/r/{subject.link}/address",
            present=person.email,
            for_all=await self._is_for_all(subject.registration, subject.seat),
            sent=sent,
            under_way=status in OPEN,
            failed=status in FAILED,
        )

    async def _confirm_page(
        self, call: Call, wanted: _Wanted, registration: Registration, entry: CachedEvent,
        problem: Problem | None = None,
    ) -> Answer:  # fmt: skip
        pages, event = self._pages, entry.event
        await pages.brand(call, event.organizer, event.id)
        language = pages.language(call)
        answer = pages.page(
            call,
            "new_address.html",
            event=event_view(pages.translated(call, event), language, self._ports.clock.now_ms()),
            path=f"/a/{call.params['proof']}?lang={language}",
            email=wanted.email,
            for_all=await self._is_for_all(registration, wanted.seat),
            friends=not wanted.seat and any(seat.box for seat in registration.mailed_tickets()),
            problem=None if problem is None else problem.body(language, call.trace_id),
        )
        if problem is not None:
            answer.status = problem.status
        return answer
