"""Builds the public URLs of registrations, events and tickets, and verifies the signed tokens in them.

No token is stored. Links and ticket codes are signed with a holder version, a counter that rises with each
ticket transfer, so that the previous holder's become invalid. A receipt is a token that gives access to the
decision of a command.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final, NamedTuple
from urllib.parse import quote

from veltrix.domain.credentials import Link, Receipt, Signer, read_short_event, ticket_url
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Registration
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.formats.formatting.codes import find_ticket_code
from veltrix.formats.formatting.pasted_text import plain_text
from veltrix.formats.formatting.qr_codes import QrCode, ticket_qr_code

OFFSET_UNKNOWN: Final = (1 << 63) - 1
"""The offset in the receipt of a command whose append had an unknown outcome."""

HOLDER_VERSIONS_TRIED: Final = 256
"""How many consecutive holder versions are tried when a signature is verified."""
_TICKET_URL: Final = re.compile(r"/t/([a-z2-7]{26})/(t1[a-z2-7]{23})", re.ASCII | re.IGNORECASE)
_FINGERPRINT_CHARS: Final = 16


class LinkClaim(NamedTuple):
    """The registration and holder version that a link proves."""

    registration: str
    holder: int


class TicketClaim(NamedTuple):
    """The ticket number and holder version that a ticket code proves."""

    ticket_number: int
    holder: int


class ScannedTicket(NamedTuple):
    """The content of a scanned QR code: a ticket code, and the id of its event if the QR code is a URL."""

    ticket_code: str
    event: str = ""


def parse_scan(text: str) -> ScannedTicket:
    """Extract the ticket code from scanned or typed text. Labels, separators and letter case are ignored."""
    match = _TICKET_URL.search(plain_text(text))
    event = None if match is None else read_short_event(match.group(1))
    if match is None or event is None:
        return ScannedTicket(find_ticket_code(text) or "".join(text.split()).upper())
    return ScannedTicket(match.group(2).upper(), event)


class Links:
    """Builds URLs and receipts, and finds the holder version that a link or ticket code was signed with.

    The tokens themselves are created and parsed by `Signer`.
    """

    __slots__ = ("_hashes", "base_url", "signer")

    def __init__(self, signer: Signer, base_url: str) -> None:
        self.signer = signer
        self.base_url = base_url
        self._hashes = KeyedHashes(signer.secret)

    def page(self, link: str) -> str:
        """The URL of a registration's page."""
        return f"{self.base_url}/r/{link}"

    def payer_page(self, registration: Registration) -> str:
        """The URL of the page on which a registration is paid at the door."""
        return f"{self.base_url}/pay/{self.signer.payer_token(registration.id, registration.holder)}"

    def provider_webhook(self, provider: str, organizer: str) -> str:
        return f"{self.base_url}/payment-notices/{provider}/{organizer}"

    def offer_page(self, offer: str) -> str:
        """The URL of the page on which the new holder accepts a ticket transfer."""
        return f"{self.base_url}/o/{offer}"

    def invitation_page(self, event: str, number: int, person: str) -> str:
        return f"{self.base_url}/i/{self.signer.invitation(event, number, person)}"

    def unsubscribe_page(self, organizer: str, address: str, category: str) -> str:
        """Return the unsubscribe URL. `address` is the hash of the recipient's e-mail address."""
        token = self.signer.unsubscribe_token(organizer, address, category)
        return f"{self.base_url}/u/{quote(organizer, safe='')}/{category}/{token}"

    def event_page(self, event: str) -> str:
        return f"{self.base_url}/e/{event}"

    def named_page(self, event: Event, alias: str) -> str:
        """The readable URL of an event's public page, with the organizer or its alias, and the slug."""
        return f"{self.base_url}/e/{alias or event.organizer}/{event.spec.slug}"

    def file(self, path: str) -> str:
        """The absolute URL of a path on this site."""
        return self.base_url + path

    def preview_page(self, preview: str) -> str:
        """The URL of a draft event's preview."""
        return f"{self.base_url}/preview/{preview}"

    def ticket_page(self, event: str, ticket_code: str) -> str:
        """The URL in a ticket's QR code. It shows only the event and the ticket."""
        return ticket_url(self.base_url, event, ticket_code)

    def ticket_qr_code(self, event: str, ticket_code: str) -> QrCode:
        return ticket_qr_code(self.base_url, event, ticket_code)

    def verify_link(
        self, link: Link, holders: Iterable[int] = range(1, HOLDER_VERSIONS_TRIED + 1)
    ) -> LinkClaim | None:
        """Which of these holder versions a link was signed with, if any."""
        for holder in holders:
            if self.signer.verify_link(link, holder):
                return LinkClaim(link.registration, holder)
        return None

    def verify_ticket(
        self, event: str, text: str, first_versions: Iterable[int] = (1,)
    ) -> TicketClaim | None:
        """Verify a ticket code, trying holder versions upwards from each of `first_versions`."""
        ticket = self.signer.read_ticket(text)
        if ticket is None:
            return None
        for first_version in first_versions:
            for holder in range(first_version, first_version + HOLDER_VERSIONS_TRIED):
                if self.signer.verify_ticket(ticket, event, holder):
                    return TicketClaim(ticket.ticket_number, holder)
        return None

    def fingerprint(self, content: bytes) -> str:
        """Return the keyed hash of a request that concerns no event, to detect a reused Idempotency-Key."""
        return self._hashes.request(content)

    def receipt(self, command: str, partition: int, offset: int, fingerprint: str) -> str:
        """The receipt of an appended command. It includes a prefix of the request's fingerprint, because a
        different request with the same Idempotency-Key has a different decision."""
        return self.signer.receipt(command, partition, offset) + "." + fingerprint[:_FINGERPRINT_CHARS]

    def read_receipt(self, text: str) -> tuple[Receipt, str] | None:
        """A receipt and its fingerprint prefix; None if it is forged."""
        token, _, prefix = text.partition(".")
        receipt = self.signer.read_receipt(token)
        if receipt is None or len(prefix) != _FINGERPRINT_CHARS:
            return None
        return receipt, prefix

    def decision_path(self, command: str, partition: int, offset: int, fingerprint: str) -> str:
        return f"/v1/decisions/{self.receipt(command, partition, offset, fingerprint)}"
