"""An organizer's branding for public pages and mails.

The registration service stores it, and the notification service reads it.
"""

from __future__ import annotations

from typing import Protocol

from msgspec import Struct

from veltrix.domain.values import replace


class Branding(Struct, frozen=True):
    """An organizer's name, look, addresses and legal links. Each field may be empty."""

    name: str = ""
    logo: str = ""
    """The path of the logo image. Its size, like the picture's, is in pixels."""
    logo_width: int = 0
    logo_height: int = 0
    colour: str = ""
    """A colour such as `#3b3fb6`."""
    contact: str = ""
    """The organizer's e-mail address."""
    imprint: str = ""
    """A URL, or the path of a text that the organizer typed in. The same holds for `privacy` and `terms`."""
    privacy: str = ""
    picture: str = ""
    """The path of the image on an event's page."""
    picture_width: int = 0
    picture_height: int = 0
    address: str = ""
    """The organizer's postal address."""
    terms: str = ""
    region: str = ""
    """A country code that selects the formats of dates and numbers."""
    languages: tuple[str, ...] = ()
    """The languages that the organizer has chosen to offer."""
    alias: str = ""
    """The name that replaces the organizer's stored name in links."""

    def with_absolute_links(self, base_url: str) -> Branding:
        """Return a copy whose legal links are absolute URLs, as mails need."""
        imprint, privacy, terms = (
            absolute_link(link, base_url) for link in (self.imprint, self.privacy, self.terms)
        )
        return replace(self, imprint=imprint, privacy=privacy, terms=terms)


NO_BRANDING = Branding()


def absolute_link(link: str, base_url: str) -> str:
    return base_url + link if link.startswith("/") else link


class Brandings(Protocol):
    """Finds brandings. Never raises an error: a page or a mail without branding is better than none."""

    async def find(self, organizer: str, event: str = "") -> Branding:
        """Return the branding of an event, or of its organizer. It may be `limits.BRANDING_FRESH_S` old."""
        ...
