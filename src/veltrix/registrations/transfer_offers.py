"""Passing a ticket on: its holder makes an offer link, and whoever opens it may accept the ticket.

An offer is signed and not stored. It ends when it was accepted, when the ticket changed hands otherwise, or
after `OFFER_DAYS`. Accepting it is a transfer in the name of the giver, whose link then no longer shows the
ticket.
"""

from __future__ import annotations

from dataclasses import replace
from http import HTTPStatus
from typing import Final

import msgspec

from veltrix.commands.consistent_reads import ConsistentReads
from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain import limits
from veltrix.domain.identifiers import received_id
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import ACTIVE, Registration, Seat
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports
from veltrix.registrations.actions import Registrations, Subject, TransferBody
from veltrix.schemas.events import EventOut, event_out
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_requests import SeatNumber
from veltrix.schemas.registration_responses import Changed, Price, time_of
from veltrix.web.authorization import Who
from veltrix.web.links import Links
from veltrix.web.operations import BY_REF_CHANGING, PUBLIC, Operation, Shape
from veltrix.web.problems import DecisionRef, Problem
from veltrix.web.requests import Answer, Call, json_answer

_HOUR_MS: Final = 3_600_000


class OfferBody(msgspec.Struct, forbid_unknown_fields=True):
    """Offer a ticket to somebody. `seat` is the ticket's number."""

    seat: SeatNumber


class OfferMade(msgspec.Struct):
    """An offer. Send `url` to the person who is to have the ticket: anybody who opens it can accept."""

    offer: str
    url: str
    expires_at: str


class OfferedSeat(msgspec.Struct):
    """A ticket or add-on that goes along."""

    category: str
    title: str
    price: Price


class Accepted(msgspec.Struct):
    """The new holder's link. Whoever has it may read and change their ticket."""

    link: str
    url: str
    decision: DecisionRef


class OfferOut(msgspec.Struct):
    """What is offered, and by whom. `giver` is null if that person was erased."""

    event: EventOut
    giver: str | None
    seats: list[OfferedSeat]
    expires_at: str


_offer = msgspec.json.Decoder(OfferBody)
_accept = msgspec.json.Decoder(TransferBody)


class Offers:
    """Handlers for passing tickets on."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        reads: ConsistentReads,
        registrations: Registrations,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._reads = reads
        self._registrations = registrations

    @Operation(
        "POST",
        "/v1/registrations/{ref}/offers",
        "offerTicket",
        "Offer a ticket to somebody else",
        PUBLIC,
        "Returns a link for the new holder. The ticket stays yours until somebody accepts it.",
        scope=Scope.WRITE,
        open_to=Who.HOLDER,
        body=(Shape(OfferBody, example={"seat": 1}),),
        answers={201: Shape(OfferMade, meaning="The offer")},
        problems=(
            *BY_REF_CHANGING,
            Refusal.UNKNOWN_SEAT,
            Refusal.SEAT_CHECKED_IN,
            Refusal.ORGANIZER_MUST_CHANGE,
            "upgrade_in_progress",
        ),
    )
    async def make(self, call: Call) -> Answer:
        """Make an offer."""
        body = await call.json(_offer, self._settings.current.body_max_bytes)
        subject = await self._registrations.subject(call)
        made = await self.offer(subject, body.seat)
        return json_answer(made, 201, [(b"location", f"/v1/offers/{made.offer}".encode())])

    async def offer(self, subject: Subject, number: int) -> OfferMade:
        """An offer of this ticket. Raises `Problem` if it cannot be passed on."""
        registration = subject.registration
        await self._submitter.rules.require_ticketing(subject.entry.partition)
        if subject.link is not None and not subject.entry.event.spec.passing_on:
            raise Problem(Refusal.ORGANIZER_MUST_CHANGE.value)
        seat = offered_seat(registration, number)
        if subject.seat not in (None, number):
            raise Problem(Refusal.UNKNOWN_SEAT.value)
        until_h = self._ports.clock.now_ms() // _HOUR_MS + limits.OFFER_DAYS * 24 + 1
        by_contact = subject.link is not None and subject.seat is None
        offer = self._links.signer.offer(
            registration.id, number, (registration.holder, seat.holder), until_h, by_contact=by_contact
        )
        return OfferMade(offer, self._links.offer_page(offer), time_of(until_h * _HOUR_MS))

    @Operation(
        "GET",
        "/v1/offers/{offer}",
        "getOffer",
        "Read what somebody offers you",
        PUBLIC,
        "The ticket, the event, and who gives it.",
        open_to=Who.RECEIVER,
        answers={200: Shape(OfferOut, meaning="The offer")},
        problems=("offer_over",),
    )
    async def read(self, call: Call) -> Answer:
        """What is offered, and by whom."""
        return json_answer(await self.view(call.params["offer"], call.language))

    @Operation(
        "POST",
        "/v1/offers/{offer}/accept",
        "acceptOffer",
        "Accept a ticket",
        PUBLIC,
        "The new holder gets a registration of their own, with a link by mail. The giver's no longer has the"
        " ticket. After 202, repeat the request with its Idempotency-Key.",
        open_to=Who.RECEIVER,
        keyed=True,
        waits=True,
        body=(
            Shape(
                TransferBody, example={"contact": {"name": "Mary Somerville", "email": "mary@example.org"}}
            ),
        ),
        answers={200: Shape(Accepted, meaning="Accepted")},
        problems=(
            "offer_over",
            Refusal.EVENT_CANCELLED,
            Refusal.NOT_ACTIVE,
            Refusal.UNKNOWN_SEAT,
            Refusal.SEAT_CHECKED_IN,
            Refusal.ALREADY_REGISTERED,
            Refusal.SEATS_PER_PERSON,
            Refusal.ORGANIZER_MUST_CHANGE,
        ),
    )
    async def accept(self, call: Call) -> Answer:
        """Take the ticket over."""
        body = await call.json(_accept, self._settings.current.body_max_bytes)
        call.key = None
        try:
            subject, seat = await self.subject(call.params["offer"])
        except Problem:
            subject, seat = await self._accepted_before(call)
        body.seat = seat.number
        answer = await self._registrations.transfer_to(call, subject, body)
        if answer.status != HTTPStatus.OK:
            return answer
        changed = msgspec.json.decode(answer.body, type=Changed)
        split = any(each.number == seat.number and each.passed_on for each in changed.registration.seats)
        link = self.new_link(subject.registration, seat, split=split)
        return json_answer(Accepted(link, self._links.page(link), changed.decision))

    def new_link(self, registration: Registration, seat: Seat, *, split: bool) -> str:
        """The new holder's link: to a registration of their own, or to the ticket while its party waits."""
        signer = self._links.signer
        if split:
            return signer.link(received_id(registration.id, seat.number), 1)
        return signer.seat_link(registration.id, seat.number, seat.holder + 1)

    async def view(self, text: str, language: str) -> OfferOut:
        """What is offered. Raises `Problem` offer_over."""
        subject, seat = await self.subject(text)
        registration, spec = subject.registration, subject.entry.event.spec
        (opened,) = await decrypt_registrations(self._ports.vault, [registration])
        theirs = seat.box is None or subject.as_contact
        giver = opened.person if theirs else opened.seats[seat.number]  # as the mail says
        going = []
        for each in registration.active_seats():
            if each is seat or (each.addon and each.addon.ticket == seat.number):
                category = spec.category(each.category)
                title = each.category if category is None else category.title.best(language)
                going.append(OfferedSeat(each.category, title, Price(each.price_minor, each.currency)))
        offer = self._links.signer.read_offer(text)
        assert offer is not None, "a subject was found for it"
        event = subject.entry.event
        return OfferOut(
            event_out(event, self._links.event_page(event.id)),
            None if giver is None else giver.name,
            going,
            time_of(offer.until_h * _HOUR_MS),
        )

    async def _accepted_before(self, call: Call) -> tuple[Subject, Seat]:
        """The same for a request that accepted the offer, and is sent once more: it gets the same answer.
        Raises `Problem` offer_over for all others."""
        subject, seat = await self.subject(call.params["offer"], taken=True)
        request = self._registrations.request(call, "POST", "transfer", subject)
        command = self._submitter.command_id(request, subject.entry)
        if await self._ports.queries.decision(command) is None:
            raise Problem("offer_over")
        return subject, seat

    async def subject(self, text: str, *, taken: bool = False) -> tuple[Subject, Seat]:
        """The registration and ticket of an offer, as its giver. Raises `Problem` offer_over. `taken`: also
        if somebody has accepted it; then the ticket is as it was before."""
        offer = self._links.signer.read_offer(text)
        if offer is None or self._ports.clock.now_ms() >= offer.until_h * _HOUR_MS:
            raise Problem("offer_over")
        found = await self._reads.find(lambda: self._ports.queries.registration(offer.registration))
        seat = (
            None if found is None else next((each for each in found.seats if each.number == offer.seat), None)
        )
        if found is None or seat is None:
            raise Problem("offer_over")
        if taken and seat.active:  # a ticket of a party that waits stays with it, under its next holder
            seat = replace(seat, holder=seat.holder - 1)
        if not self._links.signer.offer_holds(offer, (found.holder, seat.holder)):
            raise Problem("offer_over")
        if not taken and (not seat.active or found.status not in ACTIVE):
            raise Problem("offer_over")
        link = self._links.signer.link(found.id, found.holder)
        entry = await self._event_cache.find(found.event)
        location = f"/v1/offers/{text}"
        return Subject(found, entry, found.holder, link, location=location, as_contact=offer.by_contact), seat


def offered_seat(registration: Registration, number: int) -> Seat:
    """The ticket with this number. Raises `Problem` if it cannot be passed on."""
    seat = next((each for each in registration.tickets() if each.number == number), None)
    if seat is None:
        raise Problem(Refusal.UNKNOWN_SEAT.value)
    if seat.checked_in_ms is not None:
        raise Problem(Refusal.SEAT_CHECKED_IN.value)
    return seat
