"""Lets organization-wide dialogs return to the event page that opened them (the origin)."""

from __future__ import annotations

import re
from typing import Final

from veltrix.pages.console.common.pages import Visitor

_EVENT_PAGE: Final = re.compile(r"/console/events/\w+(/settings|/people/\w+)?", re.ASCII)


def origin_of(visitor: Visitor) -> str:
    """Return the `back` parameter if it is an event's overview, settings or order page, else nothing."""
    origin = visitor.query.get("back", "")
    return origin if _EVENT_PAGE.fullmatch(origin) else ""


def with_origin(path: str, origin: str) -> str:
    return f"{path}?back={origin}" if origin else path
