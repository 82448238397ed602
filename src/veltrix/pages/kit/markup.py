"""Icons and helper functions for the Jinja macros of the UI kit that all pages share."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from markupsafe import Markup, escape

ICONS: Final = {
    "alert": "M12 5v9M12 19v.01",
    "arrow": "M4 12h15M13 6l6 6-6 6",
    "calendar": "M5 5h14a1 1 0 0 1 1 1v13a1 1 0 0 1-1 1H5a1 1 0 0 1-1-1V6a1 1 0 0 1 1-1z"
    "M4 10h16M8 3v4M16 3v4",
    "card": "M4 5h16a1 1 0 0 1 1 1v12a1 1 0 0 1-1 1H4a1 1 0 0 1-1-1V6a1 1 0 0 1 1-1zM3 10h18M7 15h3",
    "check": "M5 12.5l4.5 4.5L19 7.5",
    "clock": "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M12 7v5l3 2",
    "close": "M6 6l12 12M18 6L6 18",
    "copy": "M10 9h9a1 1 0 0 1 1 1v9a1 1 0 0 1-1 1h-9a1 1 0 0 1-1-1v-9a1 1 0 0 1 1-1z"
    "M5 15a1 1 0 0 1-1-1V5a1 1 0 0 1 1-1h9a1 1 0 0 1 1 1",
    "document": "M6 3h8l5 5v13H6zM14 3v5h5M9.5 13h6M9.5 17h6",
    "down": "M6 9.5l6 6 6-6",
    "download": "M12 4v12M7 11l5 5 5-5M4 20h16",
    "edit": "M4 20l1-4.5L16.5 4 20 7.5 8.5 19zM14 6.5l3.5 3.5",
    "external": "M14 4h6v6M20 4l-9 9M18 14v6H4V6h6",
    "key": "M8 12a4 4 0 1 0 0 8 4 4 0 0 0 0-8M11 13l9-9M16.5 7.5l3 3",
    "left": "M14.5 5.5L8 12l6.5 6.5",
    "link": "M9.5 14.5l5-5M11 7l2-2a4.2 4.2 0 0 1 6 6l-2 2M13 17l-2 2a4.2 4.2 0 0 1-6-6l2-2",
    "mail": "M4 5h16a1 1 0 0 1 1 1v12a1 1 0 0 1-1 1H4a1 1 0 0 1-1-1V6a1 1 0 0 1 1-1zM3.5 7l8.5 6.5L20.5 7",
    "minus": "M5 12h14",
    "more": "M5 11a1 1 0 1 0 0 2 1 1 0 0 0 0-2M12 11a1 1 0 1 0 0 2 1 1 0 0 0 0-2"
    "M19 11a1 1 0 1 0 0 2 1 1 0 0 0 0-2",
    "people": "M9 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M2 20c.5-3.3 3-5 7-5s6.5 1.7 7 5M16 4.5a4 4 0 0 1 0 7"
    "M19 15.5c1.7.8 2.7 2.3 3 4.5",
    "pin": "M12 21s-7-6.1-7-11a7 7 0 0 1 14 0c0 4.9-7 11-7 11zM12 7.5a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5",
    "plus": "M12 5v14M5 12h14",
    "print": "M7 9V4h10v5M7 17H4V9h16v8h-3M7 14h10v6H7z",
    "right": "M9.5 5.5L16 12l-6.5 6.5",
    "search": "M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13M15.5 15.5L20 20",
    "shield": "M12 3l8 3v6c0 4.5-3.4 7.6-8 9-4.6-1.4-8-4.5-8-9V6zM8.5 12l2.5 2.5 4.5-5",
    "ticket": "M3 6h18v4a2 2 0 0 0 0 4v4H3v-4a2 2 0 0 0 0-4zM15 6v2M15 11v2M15 16v2",
    "trash": "M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13",
    "undo": "M9 5L4 10l5 5M4 10h11a5 5 0 0 1 0 10h-4",
    "up": "M6 15l6-6 6 6",
    "upload": "M12 16V4M7 9l5-5 5 5M4 15v4a1 1 0 0 0 1 1h14a1 1 0 0 0 1-1v-4",
    "wallet": "M5 5h14a2 2 0 0 1 2 2v10a2 2 0 0 1-2 2H5a2 2 0 0 1-2-2V7a2 2 0 0 1 2-2zM3 9h18"
    "M3 13h5.5c.7 2.6 6.3 2.6 7 0H21",
}
"""The SVG path of each icon, on a 24 by 24 grid."""


def attributes(*groups: Mapping[str, object], **named: object) -> Markup:
    """Render HTML attributes, each preceded by a space.

    Later `groups` override earlier ones and the keyword arguments. `data_id` becomes `data-id`. True renders
    an attribute without a value, and False or None omits the attribute.
    """
    merged = {_attribute_name(name): value for group in (named, *groups) for name, value in group.items()}
    rendered = [
        f" {name}" if value is True else f' {name}="{escape(value)}"'
        for name, value in merged.items()
        if value is not None and value is not False
    ]
    return Markup("".join(rendered))  # noqa: S704 - names and values are escaped


@lru_cache(maxsize=1_024)
def _attribute_name(name: str) -> str:
    return str(escape(name.replace("_", "-")))


def initials(name: str) -> str:
    """The first letters of the first and the last word."""
    words = name.split()
    outer_words = [words[0], words[-1]] if len(words) > 1 else words
    return "".join(word[0] for word in outer_words).upper()
