"""Pagination cursors and page sizes.

A cursor is opaque to clients, and valid only for the list that returned it: it contains the `kind` of list
and the id of the list's `owner`.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import re
from collections import Counter
from collections.abc import Callable
from typing import Annotated, TypeVar

import msgspec

from veltrix.domain import limits
from veltrix.formats.encoding.url_tokens import decode_base64url
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest

T = TypeVar("T")

_CURSOR_MAX_CHARS = 512
_POSITION = re.compile(r"(\d{1,18})/([\w.-]{1,64})", re.ASCII)


class _Cursor(msgspec.Struct, array_like=True):
    kind: str
    owner: str
    after: Annotated[int, msgspec.Meta(ge=0, le=2**63 - 1)] | str  # the largest number in any store


_decoder = msgspec.json.Decoder(_Cursor)


def encode_cursor(kind: str, owner: str, after: int | str) -> str:
    """The cursor of the next page, which begins after `after`."""
    return base64.urlsafe_b64encode(msgspec.json.encode(_Cursor(kind, owner, after))).decode().rstrip("=")


def parse_cursor(query: dict[str, str], kind: str, owner: str, position_type: type[T]) -> T | None:
    """The position after which the page begins; None for the first page. Raises `Problem` bad_cursor."""
    text = query.get("cursor")
    if text is None:
        return None
    try:
        if len(text) > _CURSOR_MAX_CHARS or not text.isascii():
            raise ValueError(text)
        raw = decode_base64url(text, validate=True)
        cursor = _decoder.decode(raw)
    except (ValueError, binascii.Error, msgspec.DecodeError):
        raise Problem("bad_cursor") from None
    if cursor.kind != kind or cursor.owner != owner or type(cursor.after) is not position_type:
        raise Problem("bad_cursor")
    return cursor.after


def match_cursor(
    query: dict[str, str], kind: str, owner: str, pattern: re.Pattern[str]
) -> re.Match[str] | None:
    """Like `parse_cursor`, for a position of several parts, which are the groups of `pattern`."""
    text = parse_cursor(query, kind, owner, str)
    if text is None:
        return None
    match = pattern.fullmatch(text)
    if match is None:
        raise Problem("bad_cursor")
    return match


def encode_time_cursor(kind: str, owner: str, time_ms: int, record: str) -> str:
    """The cursor that continues after this record, in a list that is sorted newest first."""
    return encode_cursor(kind, owner, f"{time_ms}/{record}")


def parse_time_cursor(query: dict[str, str], kind: str, owner: str) -> tuple[int, str] | None:
    """The time and id of the record after which the page begins; None for the first page. Raises `Problem`
    bad_cursor."""
    match = match_cursor(query, kind, owner, _POSITION)
    if match is None:
        return None
    return int(match.group(1)), match.group(2)


def page_size(query: dict[str, str], default: int = limits.PAGE_DEFAULT_ROWS) -> int:
    """The `limit` query parameter, or the default page size. Raises `Problem`."""
    text = query.get("limit")
    if text is None:
        return default
    if not (text.isascii() and text.isdigit() and len(text) <= 4 and 1 <= int(text) <= limits.PAGE_MAX_ROWS):
        raise invalid_query("limit", "out_of_range", expected=f"1 to {limits.PAGE_MAX_ROWS}")
    return int(text)


def paginate(
    items: list[T],
    name_of: Callable[[T], str],
    request: HttpRequest,
    query: dict[str, str],
    default_size: int | None = None,
) -> tuple[list[T], str | None]:
    """Return the requested page of an in-memory list, and the next cursor. Raises `Problem`.

    A cursor names the first item of its page, so nothing is skipped if earlier items are removed. If the
    named item was removed, the cursor is rejected. Items with equal names are distinguished by their order.
    """
    owner = hashlib.sha256(request.scope["path"].encode()).hexdigest()[:16]  # a path may hold a secret
    seen, positions = Counter[str](), list[str]()
    for name in map(name_of, items):
        seen[name] += 1
        positions.append(f"{name}/{seen[name]}")
    first = parse_cursor(query, "items", owner, str)
    if first is not None and first not in positions:
        raise Problem("bad_cursor")
    start = 0 if first is None else positions.index(first)
    end = start + page_size(query, default_size or len(items))
    next_cursor = encode_cursor("items", owner, positions[end]) if end < len(items) else None
    return items[start:end], next_cursor
