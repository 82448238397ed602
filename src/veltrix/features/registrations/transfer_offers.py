"""Ticket transfer by link: the holder creates an offer link, and anyone who opens it may accept the ticket.

For example, Ada sends Bob an offer for one of her tickets. When he accepts, a transfer is submitted with
Ada's access rights. The ticket is normally split off into a new registration, and Bob gets the link to it.

An offer is a signed token and is not stored. It still works only once: a split-off ticket is no longer active
in Ada's registration, and any other transfer raises a counter that the signature covers. These counters are
the "holder versions", `registration.holder` and `ticket.holder`.
"""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import Any, Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.identifiers import received_id
from veltrix.domain.naming import ticket_title
from veltrix.domain.orders.holder_versions import version_before
from veltrix.domain.orders.registration import ACTIVE, Registration, Ticket
from veltrix.domain.outcomes import Refusal
from veltrix.domain.passes import is_gift_pass, valid_until_ms
from veltrix.domain.rules.transfers import may_transfer
from veltrix.domain.slots.timetable import find_slot
from veltrix.domain.values import replace
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.action_bodies import TransferBody
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.formats.encoding.schema_names import published_as
from veltrix.foundation.commands.consistent_reads import ConsistentReads
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.holder_versions import following_holder
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.schemas.events import EventOut, event_out
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_requests import TicketNumber
from veltrix.foundation.schemas.registration_responses import Changed, Price, format_timestamp
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.headers import REPLAYED
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import PUBLIC, REGISTRATION_CHANGE_ERRORS, Idempotency, Operation
from veltrix.foundation.web.problems import DecisionRef, Problem
from veltrix.foundation.web.requests import (
    Created,
    HttpRequest,
    JsonResponse,
    created_response,
    json_response,
)
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_HOUR_MS: Final = 3_600_000


class OfferBody(msgspec.Struct, forbid_unknown_fields=True):
    """Offer a ticket to somebody. `seat` is the ticket's number."""

    ticket_number: TicketNumber = msgspec.field(name="seat")


class OfferMade(msgspec.Struct):
    """An offer. Send `url` to the new holder: anybody who opens it can accept."""

    offer: str
    url: str
    expires_at: str


@published_as("OfferedSeat")
class OfferedTicket(msgspec.Struct):
    """A ticket or add-on that is part of the offer."""

    ticket_type: str = msgspec.field(name="category")
    title: str
    price: Price


class Accepted(msgspec.Struct):
    """The new holder's link. Whoever has it may read and change their ticket."""

    link: str
    url: str
    decision: DecisionRef
    idempotency_key: str | UnsetType = UNSET


class OfferOut(msgspec.Struct):
    """A ticket offer. `giver` is the current holder's name; null if that person was erased."""

    event: EventOut
    giver: str | None
    tickets: list[OfferedTicket] = msgspec.field(name="seats")
    expires_at: str


class TransferOfferOperations:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        reads: ConsistentReads,
        registrations: RegistrationOperations,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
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
        replay="create",
        open_to=Audience.HOLDER,
        example={"seat": 1},
        returns="The offer",
        problems=(
            *REGISTRATION_CHANGE_ERRORS,
            Refusal.UNKNOWN_TICKET,
            Refusal.TICKET_CHECKED_IN,
            Refusal.ORGANIZER_MUST_CHANGE,
        ),
    )
    async def create(self, body: OfferBody, access: RegistrationAccess) -> Created[OfferMade]:
        offer = await self.build_offer(access, body.ticket_number)
        return created_response(offer, f"/v1/offers/{offer.offer}")

    def valid_days(self, access: RegistrationAccess) -> int:
        """Return for how many days a new offer can be accepted.

        A gift pass may be meant for a later birthday, so its offer lasts until the pass expires.
        """
        spec, registration = access.cached_event.event.spec, access.registration
        until_ms = valid_until_ms(spec, registration) if is_gift_pass(spec, registration) else 0
        return max(limits.OFFER_DAYS, (until_ms - self._clock.now_ms()) // limits.DAY_MS)

    async def build_offer(self, access: RegistrationAccess, number: int) -> OfferMade:
        """Sign an offer for the ticket with this number. Raises `Problem` if it cannot be transferred."""
        registration = access.registration
        # Restrictions on transfers do not bind the organizer, who has no link.
        if access.link is not None and not may_transfer(access.cached_event.event.spec, registration, number):
            raise Problem(Refusal.ORGANIZER_MUST_CHANGE.value)
        ticket = transferable_ticket(registration, number)
        if access.ticket_number not in (None, number):  # the caller's link is for another single ticket
            raise Problem(Refusal.UNKNOWN_TICKET.value)
        # The link to the whole registration belongs to the contact, the person who registered.
        by_contact = access.link is not None and access.ticket_number is None
        if by_contact and ticket.is_transferred:
            raise Problem(Refusal.UNKNOWN_TICKET.value)
        # The expiry is in hours since the epoch, rounded up.
        expires_h = self._clock.now_ms() // _HOUR_MS + self.valid_days(access) * 24 + 1
        token = self._links.signer.offer(
            registration.id, number, (registration.holder, ticket.holder), expires_h, by_contact=by_contact
        )
        return OfferMade(token, self._links.offer_page(token), format_timestamp(expires_h * _HOUR_MS))

    @Operation(
        "GET",
        "/v1/offers/{offer}",
        "getOffer",
        "Read a ticket offer",
        PUBLIC,
        "Returns the ticket, the event, and the current holder.",
        open_to=Audience.OFFER_LINK,
        returns="The offer",
        problems=("offer_over",),
    )
    async def read(self, request: HttpRequest, offer: str) -> OfferOut:
        return await self.describe_offer(offer, request.language)

    @Operation(
        "POST",
        "/v1/offers/{offer}/accept",
        "acceptOffer",
        "Accept a ticket",
        PUBLIC,
        "The new holder gets a registration of their own, with a link by mail. The ticket is removed from "
        "the previous holder's registration. After 202, repeat the request with its Idempotency-Key.",
        open_to=Audience.OFFER_LINK,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        example={"contact": {"name": "Mary Somerville", "email": "mary@example.org"}},
        returns="Accepted",
        problems=(
            "offer_over",
            Refusal.EVENT_CANCELLED,
            Refusal.NOT_ACTIVE,
            Refusal.UNKNOWN_TICKET,
            Refusal.TICKET_CHECKED_IN,
            Refusal.ALREADY_REGISTERED,
            Refusal.TICKETS_PER_PERSON,
            Refusal.ORGANIZER_MUST_CHANGE,
        ),
    )
    async def accept(self, request: HttpRequest, offer: str, body: TransferBody) -> JsonResponse[Accepted]:
        # The offer alone authorizes the request, so ignore any API key.
        request.key = None
        try:
            access, ticket = await self.resolve_offer(offer)
        except Problem:
            access, ticket = await self._resolve_for_retry(request)
        body.ticket_number = ticket.number
        response: JsonResponse[Any] = await self._registrations.transfer_to(request, access, body)
        if response.status != HTTPStatus.OK:
            return response
        changed = msgspec.json.decode(response.body, type=Changed)
        is_split_off = any(
            ticket_out.number == ticket.number and ticket_out.passed_on
            for ticket_out in changed.registration.items
        )
        link = await self.new_holder_link(access.registration, ticket, split=is_split_off)
        accepted = Accepted(link, self._links.page(link), changed.decision, changed.idempotency_key)
        return json_response(accepted, headers=[REPLAYED] if REPLAYED in response.headers else [])

    async def new_holder_link(self, registration: Registration, ticket: Ticket, *, split: bool) -> str:
        """Return the new holder's link: to their own registration if the ticket was split off, otherwise to
        the single ticket, which stays in the original registration (a waitlisted one, for example)."""
        signer = self._links.signer
        next_holder_version = partial(following_holder, self._queries, registration.event)
        if split:
            new_registration_id = received_id(registration.id, ticket.number)
            # The link covers the whole new registration (None), which had no holder before (0).
            return signer.link(new_registration_id, await next_holder_version(new_registration_id, None, 0))
        holder_version = await next_holder_version(registration.id, ticket.number, ticket.holder)
        return signer.ticket_link(registration.id, ticket.number, holder_version)

    async def describe_offer(self, token: str, language: str) -> OfferOut:
        """Return the offer as its recipient sees it. Raises `Problem` offer_over."""
        access, ticket = await self.resolve_offer(token)
        registration = access.registration
        spec = access.cached_event.event.spec
        (decrypted,) = await decrypt_registrations(self._vault, [registration])
        # A ticket without personal data of its own is held by the contact.
        offered_by_contact = ticket.payload is None or access.as_contact
        giver = decrypted.person if offered_by_contact else decrypted.tickets[ticket.number]
        offered_tickets = []
        for candidate in registration.with_addons(ticket.number):
            if candidate.active:
                ticket_type = spec.ticket_type(candidate.ticket_type)
                slot = find_slot(spec, candidate.slot)
                title = (
                    ticket_title(spec, ticket_type, slot, language) if ticket_type else candidate.ticket_type
                )
                offered_tickets.append(
                    OfferedTicket(
                        candidate.ticket_type, title, Price(candidate.price_minor, candidate.currency)
                    )
                )
        offer = self._links.signer.read_offer(token)
        assert offer is not None, "resolve_offer accepted the token"
        event = access.cached_event.event
        return OfferOut(
            event_out(event, self._links.event_page(event.id)),
            None if giver is None else giver.name,
            offered_tickets,
            format_timestamp(offer.until_h * _HOUR_MS),
        )

    async def _resolve_for_retry(self, request: HttpRequest) -> tuple[RegistrationAccess, Ticket]:
        """Resolve an already accepted offer for a retry of the accepting request, which must get the same
        response. Raises `Problem` offer_over for any other request."""
        access, ticket = await self.resolve_offer(request.params["offer"], allow_accepted=True)
        request_identity = self._registrations.build_request(request, "POST", "transfer", access)
        command_id = self._submitter.command_id(request_identity, access.cached_event)
        if await self._queries.decision(command_id) is None:
            raise Problem("offer_over")
        return access, ticket

    async def resolve_offer(
        self, token: str, *, allow_accepted: bool = False
    ) -> tuple[RegistrationAccess, Ticket]:
        """Return the registration and ticket of an offer, with the access rights of the holder who made it.

        Raises `Problem("offer_over")` for an invalid, expired or accepted offer. With `allow_accepted`, an
        accepted offer is resolved too, and the ticket has its holder version from before the transfer.
        """
        offer = self._links.signer.read_offer(token)
        if offer is None or self._clock.now_ms() >= offer.until_h * _HOUR_MS:
            raise Problem("offer_over")
        registration = await self._reads.registration(offer.registration)
        ticket = None if registration is None else registration.find_item(offer.ticket_number)
        if registration is None or ticket is None:
            raise Problem("offer_over")
        if allow_accepted and ticket.active:  # not split off: the ticket stayed and has its next holder
            ticket = replace(ticket, holder=version_before(ticket.holder, ticket.holder_skips))
        if not self._links.signer.verify_offer(offer, (registration.holder, ticket.holder)):
            raise Problem("offer_over")
        if not allow_accepted and (not ticket.active or registration.status not in ACTIVE):
            raise Problem("offer_over")
        # A transferred ticket is out of the contact's reach, so the offer needs the rights of its holder.
        as_holder = ticket.is_transferred and not offer.by_contact
        link = self._links.signer.link(registration.id, registration.holder)
        cached_event = await self._event_cache.find(registration.event)
        location = f"/v1/offers/{token}"
        return RegistrationAccess(
            registration,
            cached_event,
            ticket.holder if as_holder else registration.holder,
            link,
            ticket.number if as_holder else None,
            location=location,
            as_contact=offer.by_contact,
        ), ticket


def transferable_ticket(registration: Registration, number: int) -> Ticket:
    """Return the ticket with this number. Raises `Problem` if it is unknown or checked in."""
    ticket = next((ticket for ticket in registration.tickets() if ticket.number == number), None)
    if ticket is None:
        raise Problem(Refusal.UNKNOWN_TICKET.value)
    if ticket.checked_in_ms is not None:
        raise Problem(Refusal.TICKET_CHECKED_IN.value)
    return ticket
