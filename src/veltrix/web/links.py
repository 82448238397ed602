"""Links, ticket codes and receipts as URLs, and the checks of those that come back. None is stored."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from veltrix.domain.credentials import Link, Receipt, Signer, read_short_event, ticket_url
from veltrix.domain.event import Event
from veltrix.domain.registration import Registration
from veltrix.encoding.encryption import KeyedHashes
from veltrix.formatting.qr_codes import QrCode, ticket_qr_code

OFFSET_UNKNOWN: Final = (1 << 63) - 1
"""The offset in the receipt of a command whose append had an unknown outcome."""

HOLDERS_TRIED: Final = 256
_TICKET_URL: Final = re.compile(r"/t/([a-z2-7]{26})/(t1[a-z2-7]{23})", re.ASCII | re.IGNORECASE)
_FINGERPRINT_CHARS: Final = 16


class LinkClaim(NamedTuple):
    """The registration and holder version that a link proves."""

    registration: str
    holder: int


class TicketClaim(NamedTuple):
    """The seat and holder version that a ticket code proves."""

    seat: int
    holder: int


class Scanned(NamedTuple):
    """The text of a scanned QR code: a ticket code, and the id of its event if the code is a link."""

    ticket: str
    event: str = ""


def read_scan(text: str) -> Scanned:
    """The ticket code in a text that was scanned or typed, with spaces or in small letters."""
    found = _TICKET_URL.search(text)
    event = None if found is None else read_short_event(found.group(1))
    if found is None or event is None:
        return Scanned("".join(text.split()).upper())
    return Scanned(found.group(2).upper(), event)


class Links:
    """Makes URLs and receipts, and finds the holder version that a link or ticket code proves.

    The `Signer` alone makes and reads plain links and ticket codes.
    """

    __slots__ = ("_base_url", "_hashes", "signer")

    def __init__(self, signer: Signer, base_url: str) -> None:
        self.signer = signer
        self._base_url = base_url
        self._hashes = KeyedHashes(signer.secret)

    def page(self, link: str) -> str:
        """The URL of a registration's page."""
        return f"{self._base_url}/r/{link}"

    def payer_page(self, registration: Registration) -> str:
        """The URL where somebody at the door pays for a registration."""
        return f"{self._base_url}/pay/{self.signer.payer(registration.id, registration.holder)}"

    def offer_page(self, offer: str) -> str:
        """The URL where somebody accepts a ticket."""
        return f"{self._base_url}/o/{offer}"

    def event_page(self, event: str) -> str:
        """The URL of an event's public page."""
        return f"{self._base_url}/e/{event}"

    def named_page(self, event: Event) -> str:
        """The URL of an event's public page with its names, which people can read."""
        return f"{self._base_url}/e/{event.organizer}/{event.spec.slug}"

    def file(self, path: str) -> str:
        """The URL of something on our pages."""
        return self._base_url + path

    def preview_page(self, preview: str) -> str:
        """The URL that shows a draft."""
        return f"{self._base_url}/preview/{preview}"

    def ticket_page(self, event: str, ticket: str) -> str:
        """The URL in a ticket's QR code. It shows only the event and the ticket."""
        return ticket_url(self._base_url, event, ticket)

    def ticket_qr_code(self, event: str, ticket: str) -> QrCode:
        """The QR code of `ticket_page`."""
        return ticket_qr_code(self._base_url, event, ticket)

    def prove(self, link: Link, newest: int = HOLDERS_TRIED) -> LinkClaim | None:
        """The holder version of a link, tried from `newest` down; None if the link is forged."""
        for holder in range(newest, 0, -1):
            if self.signer.link_holds(link, holder):
                return LinkClaim(link.registration, holder)
        return None

    def prove_ticket(self, event: str, text: str) -> TicketClaim | None:
        """The seat and holder version of a ticket code; None if it is not a ticket of the event."""
        ticket = self.signer.read_ticket(text)
        if ticket is None:
            return None
        for holder in range(1, HOLDERS_TRIED + 1):
            if self.signer.ticket_holds(ticket, event, holder):
                return TicketClaim(ticket.seat, holder)
        return None

    def fingerprint(self, content: bytes) -> str:
        """The fingerprint of a request that is not about an event."""
        return self._hashes.request(content)

    def receipt(self, command: str, partition: int, offset: int, fingerprint: str) -> str:
        """The receipt of an appended command. It has the beginning of the request's fingerprint, because
        another request with the same Idempotency-Key has another decision."""
        return self.signer.receipt(command, partition, offset) + "." + fingerprint[:_FINGERPRINT_CHARS]

    def read_receipt(self, text: str) -> tuple[Receipt, str] | None:
        """A receipt and the beginning of its fingerprint; None if it is forged."""
        token, _, beginning = text.partition(".")
        receipt = self.signer.read_receipt(token)
        if receipt is None or len(beginning) != _FINGERPRINT_CHARS:
            return None
        return receipt, beginning

    def decision_path(self, command: str, partition: int, offset: int, fingerprint: str) -> str:
        """The path to read the decision of an appended command."""
        return f"/v1/decisions/{self.receipt(command, partition, offset, fingerprint)}"
