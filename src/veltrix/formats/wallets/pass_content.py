"""The content of a wallet pass (a ticket in Apple or Google Wallet), and the interfaces of the two
providers."""

from __future__ import annotations

from typing import Any, NamedTuple, Protocol


class WalletPassContent(NamedTuple):
    """The content of one ticket's wallet pass, in the reader's language. Times are in RFC 3339."""

    registration: str
    ticket_number: int
    holder: int
    """The holder version, which rises with each transfer of the ticket."""
    event: str
    title: str
    organizer: str
    venue: str
    starts_at: str
    """Empty, like the end, while the event is postponed."""
    ends_at: str
    name: str
    ticket_type: str
    """The title of the ticket type, preceded by the reserved seat if there is one."""
    qr_url: str
    """The URL in the QR code; empty if the ticket is not valid."""
    ticket_code: str
    """The ticket code printed below the QR code; empty if the ticket is not valid."""
    colour: str
    language: str
    day_ends_at: str = ""
    """The end of the day that begins at `starts_at`, if the event has days."""
    change: str = ""
    """The message about a new time or place."""
    schedule: str = ""
    """The keys of the ticket's days and slots, if tickets of its event differ in them."""

    @property
    def serial(self) -> str:
        """Identifies the wallet pass. A newer one with the same serial replaces the older one in the
        wallet."""
        return f"{self.registration}-{self.ticket_number}-{self.holder}"


class InvalidWalletCredentials(Exception):
    """The certificate, key or account cannot be used. The message says why, and what to do."""


class WalletUpdateService(NamedTuple):
    """The URL from which a phone fetches updates of a wallet pass, and its authentication token."""

    url: str
    token: str


class WalletPassFiles(Protocol):
    """Builds files that a phone adds to its wallet (Apple). `type` is the pass type id."""

    type: str

    def write(self, content: WalletPassContent, service: WalletUpdateService | None = None) -> bytes:
        """The file of a ticket. With `service`, the phone fetches updates."""
        ...


class WalletPassLinks(Protocol):
    """Builds links that add a ticket to a wallet (Google)."""

    def link(self, content: WalletPassContent, now_s: int) -> str:
        """A URL that contains the whole ticket."""
        ...

    def short_link(self, content: WalletPassContent, now_s: int) -> str:
        """A URL for a ticket whose `objects` are stored at the provider."""
        ...

    def objects(self, content: WalletPassContent) -> dict[str, dict[str, Any]]:
        """The resources to store at the provider, by type: first the event, then the ticket."""
        ...
