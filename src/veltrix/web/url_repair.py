"""Repairs the URLs of public pages.

People type links by hand and copy them with punctuation; mail programs wrap them and add tracking parameters.
Pages accept such URLs. The API accepts exact ones only.
"""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import parse_qsl, unquote

from starlette.types import Scope

from veltrix.formatting.sanitizing import code_spellings

API: Final = "/v1/"
_PAGES: Final = frozenset({"d", "docs", "e", "embed", "o", "r", "t", "tickets", "u"})
"""The first segments of all pages but the start page."""

_QUERY_STARTS: Final = re.compile(r"[?&#]")
_AROUND: Final = re.compile(r"^[^a-z0-9]+|[^a-z0-9]+$")
"""Anything but a letter or digit at either end: ids, slugs and links have none there."""
_FIELDS_MAX: Final = 100


def repaired(scope: Scope) -> Scope:
    """The request with the exact path of the page it means. Other requests stay as they are."""
    given: str = scope["path"]
    # Some programs encode the question mark, or leave it out before `&utm_source=…`.
    path, inner = _cut(unquote(given) if "%" in given else given)
    parts = [_tidy(part) or part for part in path.split("/") if part]
    while parts and not _tidy(parts[-1]):  # a full stop after the last slash
        parts.pop()
    if not parts or parts[0] not in _PAGES:
        return scope
    exact = "/" + "/".join(parts)
    if exact == given:
        return scope
    query = scope["query_string"]
    if inner:
        query = b"&".join(filter(None, (query, inner.encode("utf-8", "replace"))))
    return {**scope, "path": exact, "query_string": query}


def parameters(scope: Scope) -> dict[str, str]:
    """The query parameters; of repeated ones, the first. Unreadable ones are left out."""
    text = scope["query_string"].decode("utf-8", "replace").replace("&amp;", "&").replace("?", "&")
    fields = "&".join(text.split("&", _FIELDS_MAX)[:_FIELDS_MAX])
    return dict(reversed(parse_qsl(fields, errors="replace")))


def _cut(path: str) -> tuple[str, str]:
    """Split off a query that is part of the path."""
    found = _QUERY_STARTS.search(path)
    return (path, "") if found is None else (path[: found.start()], path[found.end() :])


def _tidy(part: str) -> str:
    return _AROUND.sub("", "".join(code_spellings(part)[0].split()))
