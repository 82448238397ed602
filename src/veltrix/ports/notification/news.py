"""Lets the notification service find the recipients of news, which is a message without an event.

A notice of news holds no address. Its `recipient` is the organizer's keyed hash of the address, and its
`key_id` is the source that has the address: the followers, a membership list or a registration. The address
is looked up just before sending, so whoever has left the source meanwhile gets no mail.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Literal, NamedTuple, Protocol

from veltrix.ports.notification.admin_actions import MessageText


class NewsReader(NamedTuple):
    """A recipient of news. `name` and `locale` are empty if the source does not know them."""

    email: str
    name: str
    locale: str
    role: Literal["follower", "member", "attendee"]
    """Why the person gets the mail."""
    origin: str = ""
    """The name of a member's list, or the title of an attendee's event."""


class NewsReaders(Protocol):
    async def find(self, organizer: str, source: str, addresses: Collection[str]) -> dict[str, NewsReader]:
        """Return the people with these address hashes who are still in the source, by hash."""
        ...

    async def with_current_events(self, text: MessageText) -> MessageText:
        """Return the text with the titles, times and venues that its events have now."""
        ...

    async def follows(self, organizer: str, address: str) -> bool:
        """Return whether the person with this address hash follows the organizer."""
        ...
