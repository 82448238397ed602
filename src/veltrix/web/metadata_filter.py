"""Choosing events or registrations by what programs keep with them: `?metadata=crm:4711`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from veltrix.domain import limits
from veltrix.web.operations import Param
from veltrix.web.problems import invalid_query

_MAX_CHARS: Final = limits.METADATA_KEY_MAX_CHARS + 1 + limits.METADATA_VALUE_MAX_CHARS
METADATA: Final = Param(
    "metadata",
    "Only those with this entry: its key, a colon, and its text. `crm:` finds those without the key.",
    {"type": "string", "maxLength": _MAX_CHARS, "pattern": "^[^:]+:"},
)


def wanted_entry(query: Mapping[str, str]) -> tuple[str, str] | None:
    """The key and the text that are looked for; "" means that there is no such key. Raises `Problem`."""
    if METADATA.name not in query:
        return None
    if len(query[METADATA.name]) > _MAX_CHARS:
        raise invalid_query(METADATA.name, "too_long", most=_MAX_CHARS)
    key, colon, text = query[METADATA.name].partition(":")
    if not key or not colon:
        raise invalid_query(METADATA.name, "wrong_value", expected="KEY:…")
    return key, text.strip()
