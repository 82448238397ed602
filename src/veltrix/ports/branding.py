"""An organizer's branding for public pages and mails.

The registration service stores it, and the notification service reads it.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Protocol


@dataclass(frozen=True, slots=True)
class Branding:
    """An organizer's name, logo and colour (`#3b3fb6`), and where people find them. Each may be empty.

    `logo` is the path of an image of this size in pixels, and `picture` that of the image on an event's page;
    `contact` is an e-mail address, and `address` a postal one; `imprint`, `privacy` and `terms` are URLs,
    or the paths of texts that were typed in. `region` is a country code for the formats of dates and
    numbers, and `languages` are those that the organizer has chosen to offer. `alias` replaces the
    organizer's stored name in links.
    """

    name: str = ""
    logo: str = ""
    logo_width: int = 0
    logo_height: int = 0
    colour: str = ""
    contact: str = ""
    imprint: str = ""
    privacy: str = ""
    picture: str = ""
    picture_width: int = 0
    picture_height: int = 0
    address: str = ""
    terms: str = ""
    region: str = ""
    languages: tuple[str, ...] = ()
    alias: str = ""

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
        """Return the branding of an event, or of its organizer. A change is seen after
        `limits.BRANDING_FRESH_S`."""
        ...
