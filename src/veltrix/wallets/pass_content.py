"""What a pass shows."""

from __future__ import annotations

from typing import Any, NamedTuple, Protocol


class PassContent(NamedTuple):
    """A ticket in the reader's language.

    `starts_at` and `ends_at` are in RFC 3339. `code` is the text of the QR code, `ticket` the ticket code
    below it; both are empty once the ticket is not valid. `holder` rises when the ticket changes hands.
    """

    registration: str
    seat: int
    holder: int
    event: str
    title: str
    organizer: str
    venue: str
    starts_at: str
    ends_at: str
    name: str
    category: str
    code: str
    ticket: str
    colour: str
    language: str

    @property
    def serial(self) -> str:
        """Identifies the pass. The same ticket replaces its older pass in the wallet."""
        return f"{self.registration}-{self.seat}-{self.holder}"


class Unusable(Exception):
    """The certificate, key or account cannot be used. The message says why, and what to do."""


class PassService(NamedTuple):
    """Where a phone asks for a newer pass, and its token for that."""

    url: str
    token: str


class PassFiles(Protocol):
    """Makes files that a phone adds to its wallet. `type` names them for their maker."""

    type: str

    def write(self, content: PassContent, service: PassService | None = None) -> bytes:
        """The file of a ticket. With `service` it changes later."""
        ...


class PassLinks(Protocol):
    """Makes links that add a ticket to a wallet."""

    def link(self, content: PassContent, now_s: int) -> str:
        """The address for a ticket. It has the whole ticket."""
        ...

    def short_link(self, content: PassContent, now_s: int) -> str:
        """The address for a ticket whose `objects` are stored."""
        ...

    def objects(self, content: PassContent) -> dict[str, dict[str, Any]]:
        """What the wallet's provider has to know of a ticket, by kind: first the event, then the ticket."""
        ...
