"""The query parameter `?metadata=crm:4711`, which filters lists of events or registrations by the metadata
that API clients store with them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from veltrix.domain import limits
from veltrix.foundation.web.operations import QueryParam
from veltrix.foundation.web.problems import invalid_query

_MAX_CHARS: Final = limits.METADATA_KEY_MAX_CHARS + 1 + limits.METADATA_VALUE_MAX_CHARS
METADATA_PARAM: Final = QueryParam(
    "metadata",
    "Filter by metadata, as `key:value`. `crm:` matches items without the key `crm`.",
    {"type": "string", "maxLength": _MAX_CHARS, "pattern": "^[^:]+:"},
)


def parse_metadata_filter(query: Mapping[str, str]) -> tuple[str, str] | None:
    """The key and value to filter by; None without a filter. An empty value selects items without the key.
    Raises `Problem`."""
    if METADATA_PARAM.name not in query:
        return None
    if len(query[METADATA_PARAM.name]) > _MAX_CHARS:
        raise invalid_query(METADATA_PARAM.name, "too_long", most=_MAX_CHARS)
    key, colon, text = query[METADATA_PARAM.name].partition(":")
    if not key or not colon:
        raise invalid_query(METADATA_PARAM.name, "wrong_value", expected="KEY:…")
    return key, text.strip()
