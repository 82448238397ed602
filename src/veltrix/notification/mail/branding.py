"""How organizers look in mails: their name, logo, colour and links."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.domain.colours import shades_of
from veltrix.notification.mail.mime import clean
from veltrix.ports.branding import NO_BRANDING, Branding, Brandings
from veltrix.ports.notification.notices import Notice

_ACCENT: Final = "#3346b8"
_LOGO_WIDTH: Final = 220
_LOGO_HEIGHT: Final = 56


@dataclass(slots=True)
class MailBrandings:
    """The brandings of the mails that are being written."""

    source: Brandings | None = None
    _known: dict[tuple[str, str], Branding] = field(default_factory=dict)

    @classmethod
    def of(cls, organizer: str, event: str, branding: Branding) -> MailBrandings:
        """The branding of one event."""
        made = cls()
        made._known[organizer, event] = branding
        return made

    async def prepare(self, notices: Iterable[Notice]) -> None:
        """Read the brandings for these notices."""
        if self.source is None:
            return
        for pair in {(notice.organizer, notice.event) for notice in notices}:
            found = await self.source.find(*pair)
            self._known.pop(pair, None)
            self._known[pair] = found
            if len(self._known) > limits.BRANDINGS_CACHED:
                del self._known[next(iter(self._known))]

    def find(self, organizer: str, event: str) -> Branding:
        """The branding of an event."""
        return self._known.get((organizer, event), NO_BRANDING)


def branding_values(branding: Branding, base_url: str) -> dict[str, object]:
    """The values for the built-in templates. Mail programs want the size of the logo in its tag."""
    branding = branding.with_absolute_links(base_url)
    width, height = branding.logo_width, branding.logo_height
    share = min(1.0, _LOGO_WIDTH / max(width, 1), _LOGO_HEIGHT / max(height, 1))
    return {
        "accent": shades_of(branding.colour).light if branding.colour else _ACCENT,
        "brand": clean(branding.name),
        "logo": base_url + branding.logo if branding.logo else "",
        "logo_width": str(max(1, round(width * share))),
        "logo_height": str(max(1, round(height * share))),
        "contact": branding.contact,
        "imprint": branding.imprint,
        "privacy": branding.privacy,
        "all_tickets": f"{base_url}/tickets",
    }
