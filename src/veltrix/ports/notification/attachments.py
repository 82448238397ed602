"""Files that go with a mail: the invoices of a registration. Registration makes them, notification sends
them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Invoice, Registration


@dataclass(frozen=True, slots=True)
class Attachment:
    """A PDF. `title` says what it is, in the mail's language: “Invoice HC27-0001”. `number` is its place
    among the event's invoices, and `cancels` says that it cancels one. `notes` are what the mail says about
    it. Without `content` it could not be made, and the mail only has its link."""

    title: str
    name: str
    number: int
    content: bytes = b""
    cancels: bool = False
    notes: Sequence[str] = ()


class Attachments(Protocol):
    """Makes the files of mails, in the background: mails without files do not wait."""

    def find(
        self,
        notice: str,
        event: Event,
        registration: Registration,
        invoices: Sequence[Invoice],
        language: str,
    ) -> Sequence[Attachment] | float:
        """The files of a mail in this language, once; or in how many seconds to ask again. Never raises."""
        ...

    async def close(self) -> None:
        """Stop making files; safe to call twice."""
        ...
