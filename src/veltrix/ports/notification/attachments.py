"""Invoice attachments of mails.

The registration service renders them, and the notification service sends them.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Invoice, Registration


@dataclass(frozen=True, slots=True)
class Attachment:
    """An invoice PDF. `title` is in the mail's language (“Invoice HC27-0001”), `number` is its position among
    the event's invoices, `cancels` marks a cancellation, and `notes` are shown in the mail.

    `content` is empty if rendering failed; the mail then has only a link.
    """

    title: str
    name: str
    number: int
    content: bytes = b""
    cancels: bool = False
    notes: Sequence[str] = ()


class Attachments(Protocol):
    """Renders attachments in the background, so that other mails are not delayed."""

    def find(
        self,
        notice: str,
        event: Event,
        registration: Registration,
        invoices: Sequence[Invoice],
        language: str,
    ) -> Sequence[Attachment] | float:
        """Return a mail's attachments if they are ready, or else the seconds to wait before asking again.

        Never raises.
        """
        ...

    async def close(self) -> None:
        """Stop making files; safe to call twice."""
        ...
