"""An organizer's branding as the values of the mail layout, for notices and direct mails."""

from __future__ import annotations

from typing import Final

from veltrix.domain.colours import shades_of
from veltrix.ports.branding import Branding

_ACCENT: Final = "#3346b8"
_LOGO_WIDTH: Final = 220
_LOGO_HEIGHT: Final = 56


def branding_values(branding: Branding, base_url: str, event: str, *, with_cover: bool) -> dict[str, object]:
    """Return the layout's branding variables, including the event's picture if `with_cover`.

    `event` is the id of a published event, or empty. If no picture was uploaded, the event's generated cover
    is used. The logo's size is included, because mail clients need it in the `<img>` tag.
    """
    branding = branding.with_absolute_links(base_url)
    width, height = branding.logo_width, branding.logo_height
    scale = min(1.0, _LOGO_WIDTH / max(width, 1), _LOGO_HEIGHT / max(height, 1))
    shades = shades_of(branding.colour or _ACCENT)
    cover = branding.picture or (f"/e/{event}/cover.png" if event else "")
    return {
        "accent": shades.light,
        "accent_dark": shades.dark,
        "brand": branding.name,
        "logo": base_url + branding.logo if branding.logo else "",
        "logo_width": str(max(1, round(width * scale))),
        "logo_height": str(max(1, round(height * scale))),
        "cover": base_url + cover if cover and with_cover else "",
        "has_contact": bool(branding.contact),
        "imprint": branding.imprint,
        "privacy": branding.privacy,
    }
