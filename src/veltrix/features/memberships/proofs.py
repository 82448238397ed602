"""Lets a member prove their address: mails a link and a code, and exchanges the code for a proof.

The checkout's pages and the public API both use this. Only members get the mail, and the response is the same
for every address.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Final
from urllib.parse import urlencode

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.memberships.checks import MembershipChecks
from veltrix.features.memberships.tokens import ProofTokens, ProvenAddress
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.messaging.requested_mails import RequestedMail, RequestedMails
from veltrix.formats.formatting.email_addresses import mailbox_of
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.schemas.registration_requests import Email, email_spellings
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.headers import preferred_locale
from veltrix.foundation.web.operations import PUBLIC, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.rate_limits import RateLimiter
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.system import Clock

TOKEN_FIELD: Final = "member"  # noqa: S105 - the name of a field
"""The field of the checkout's forms and URLs that carries a proof."""


class MembershipCodeBody(msgspec.Struct, forbid_unknown_fields=True):
    """The address that a member wants to prove."""

    email: Email


class MembershipProofBody(msgspec.Struct, forbid_unknown_fields=True):
    """An address, and the code that was mailed to it."""

    email: Email
    code: Annotated[str, Meta(min_length=1, max_length=40)]


class MembershipProofOut(msgspec.Struct):
    """The proof of an address. It works for at least a day, for all events of the organizer."""

    membership_proof: str
    email: str


@dataclass(frozen=True)
class MembershipLinkMail(DirectMail):
    kind = NoticeKind.MEMBERSHIP_LINK
    title: str
    url: str
    code: str


@dataclass(frozen=True)
class Destination:
    """The page to which the mailed link leads, with the choice that the visitor had made."""

    path: str
    query: Mapping[str, str]
    locale: str


class MembershipProofs:
    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        checks: MembershipChecks,
        tokens: ProofTokens,
        mailer: DirectMailer,
        mails: RequestedMails,
        guesses_by_network: RateLimiter,
    ) -> None:
        self._settings = settings
        self._event_cache = event_cache
        self._checks = checks
        self._tokens = tokens
        self._mailer = mailer
        self._mails = mails
        self._guesses_by_network = guesses_by_network
        self._guesses_by_mailbox = RateLimiter(
            clock,
            rate_per_s=1 / limits.MEMBER_CODE_INTERVAL_S,
            burst=limits.MEMBER_CODE_BURST,
            trusted_proxies=(),
            buckets=settings.current.rate_buckets,
            name="member codes ",
        )

    @Operation(
        "POST",
        "/v1/events/{event}/membership-codes",
        "sendMembershipCode",
        "Mail a code to a member",
        PUBLIC,
        "Mails a code and a link if the address is on a membership list that the event requires. The "
        "response does not reveal whether it is. An address gets a few such mails a day.",
        open_to=Audience.EVERYBODY,
        example={"email": "ada@example.org"},
        problems=("unknown_event", "too_many_requests"),
    )
    async def send_code(self, request: HttpRequest, body: MembershipCodeBody) -> None:
        event = await self._public_event(request)
        locale = preferred_locale(request.headers.get(b"accept-language"), event.spec.title)
        destination = Destination(f"/e/{event.id}", {}, locale)
        self.send(request, event, sorted(event.spec.membership_lists), body.email, destination)

    @Operation(
        "POST",
        "/v1/events/{event}/membership-proofs",
        "proveMembership",
        "Exchange a member's code for a proof",
        PUBLIC,
        "Send the proof with an order whose contact has the returned address.",
        open_to=Audience.EVERYBODY,
        idempotency=Idempotency.READ_ONLY,
        example={"email": "ada@example.org", "code": "48151623"},
        returns="The proof",
        problems=("unknown_event", "too_many_codes"),
    )
    async def exchange_code(self, request: HttpRequest, body: MembershipProofBody) -> MembershipProofOut:
        organizer = (await self._public_event(request)).organizer
        proof = self.redeem(request, organizer, body.email, body.code)
        return MembershipProofOut(self._tokens.token(organizer, proof), proof.email)

    def send(
        self,
        request: HttpRequest,
        event: Event,
        list_ids: Sequence[str],
        email: str,
        destination: Destination,
    ) -> None:
        """Mail the link and the code if one of the lists has the address. Raises `Problem`."""
        address = email_spellings("/email", email)[0]

        async def compose() -> RequestedMail | None:
            for list_id in list_ids:
                match = await self._checks.match_today(event, list_id, address)
                if match.memberships:
                    return await self._compose(event, match.mailbox, destination)
            return None

        self._mails.start(request, event.organizer, compose)

    def redeem(self, request: HttpRequest, organizer: str, email: str, code: str) -> ProvenAddress:
        """Return the proof for a mailed code. Raises `Problem` for a wrong code, or after too many."""
        address = email_spellings("/email", email)[0]
        mailbox = mailbox_of(address)
        client = self._guesses_by_network.address(request.scope, request.headers)
        by_network, by_mailbox = self._guesses_by_network, self._guesses_by_mailbox
        if wait_s := max(by_network.wait_s(client, organizer), by_mailbox.wait_s("", mailbox)):
            raise Problem("too_many_codes").retry_after(wait_s)
        # At an admitted domain, the mail went to the address without its `+` part.
        for recipient in (address, mailbox):
            if self._tokens.is_code(organizer, recipient, code):
                return self._tokens.prove(recipient)
        by_network.take(client, organizer)
        by_mailbox.take("", mailbox)
        raise invalid_body(FieldFault("/code", "wrong_member_code"))

    async def _compose(self, event: Event, email: str, destination: Destination) -> RequestedMail:
        organizer = event.organizer
        token = self._tokens.token(organizer, self._tokens.prove(email))
        query = urlencode({**destination.query, TOKEN_FIELD: token})
        url = f"{self._settings.current.base_url}{destination.path}?{query}"
        mail = MembershipLinkMail(
            await self._mailer.language(destination.locale, event.spec, organizer, event.id),
            event.spec.title.best(destination.locale),
            url,
            self._tokens.code(organizer, email),
            event=event.id,
        )
        return RequestedMail(email, mail, topic=hashlib.sha256(url.encode()).hexdigest()[:16])

    async def _public_event(self, request: HttpRequest) -> Event:
        event = (await self._event_cache.find(request.params["event"])).event
        if event.status is EventStatus.DRAFT:
            raise Problem("unknown_event")
        return event
