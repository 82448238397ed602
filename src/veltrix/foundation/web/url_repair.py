"""Repairs damaged URLs of public pages before routing.

Visitors type links by hand and copy them with punctuation; mail programs wrap them and add tracking
parameters. Pages accept such URLs. The API accepts exact ones only.

For example, `/E/Summer-Party).` becomes `/e/summer-party`.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final
from urllib.parse import parse_qsl, unquote

from starlette.types import Scope

from veltrix.domain.languages import TAG_MAX_CHARS, tag_of
from veltrix.formats.formatting.sanitizing import code_spellings

API: Final = "/v1/"
_PAGE_PREFIXES: Final = frozenset({"d", "docs", "e", "embed", "i", "o", "r", "t", "tickets", "u"})
"""The first segments of all pages but the start page."""

_QUERY_STARTS: Final = re.compile(r"[?&#]")
_SURROUNDING_PUNCTUATION: Final = re.compile(r"^[^a-z0-9]+|[^a-z0-9]+$")
"""Anything but a letter or digit at either end: ids, slugs and links have none there."""
_EXACT_SEGMENT: Final = re.compile(r"[a-z0-9]+(?:[_.-][a-z0-9]+)*")
_EXACT_PATH: Final = re.compile(f"(?:/{_EXACT_SEGMENT.pattern})+")
_CACHED_QUERY_BYTES: Final = 64
"""Only queries up to this length, such as `lang=de`, are cached after parsing."""
_FIELDS_MAX: Final = 100


def repair_url(scope: Scope) -> Scope:
    """The ASGI scope with the exact path of the intended page. Other requests are unchanged."""
    request_path: str = scope["path"]
    if _EXACT_PATH.fullmatch(request_path):
        return scope
    # Some programs encode the question mark, or leave it out before `&utm_source=…`.
    path, embedded_query = _split_query(unquote(request_path) if "%" in request_path else request_path)
    parts = [_clean_segment(part) or part for part in path.split("/") if part]
    while parts and not _clean_segment(parts[-1]):  # a full stop after the last slash
        parts.pop()
    if not parts or parts[0] not in _PAGE_PREFIXES:
        return scope
    exact = "/" + "/".join(parts)
    if exact == request_path:
        return scope
    query = scope["query_string"]
    if embedded_query:
        query = b"&".join(filter(None, (query, embedded_query.encode("utf-8", "replace"))))
    return {**scope, "path": exact, "query_string": query}


def lenient_query(scope: Scope) -> dict[str, str]:
    """The query parameters; of repeated ones, the first. Unreadable ones are left out."""
    query: bytes = scope["query_string"]
    return dict(_parse_query_cached(query)) if len(query) <= _CACHED_QUERY_BYTES else _parse_query(query)


def _parse_query(query: bytes) -> dict[str, str]:
    text = query.decode("utf-8", "replace").replace("&amp;", "&").replace("?", "&")
    fields = "&".join(text.split("&", _FIELDS_MAX)[:_FIELDS_MAX])
    return dict(reversed(parse_qsl(fields, errors="replace")))


_parse_query_cached = lru_cache(maxsize=256)(_parse_query)


def url_language(scope: Scope) -> str:
    """The language tag in the URL (`lang`); empty if it is missing or invalid."""
    return _repaired_tag(lenient_query(scope).get("lang", "")[:TAG_MAX_CHARS])


@lru_cache(maxsize=64)
def _repaired_tag(raw_tag: str) -> str:
    return raw_tag and (tag_of(re.sub("[^A-Za-z0-9]+$", "", raw_tag)) or "")


def _split_query(path: str) -> tuple[str, str]:
    """Split off a query that is part of the path."""
    match = _QUERY_STARTS.search(path)
    return (path, "") if match is None else (path[: match.start()], path[match.end() :])


def _clean_segment(part: str) -> str:
    if _EXACT_SEGMENT.fullmatch(part):
        return part
    # The first of the `code_spellings` has lower case and plain hyphens. Whitespace comes from line wrapping.
    return _SURROUNDING_PUNCTUATION.sub("", "".join(code_spellings(part)[0].split()))
