"""Writes a JSON snapshot of a platform's events, registrations and tickets to the file in argv[1].

The platform must run on port 8080 with the previous release's recorded data from `tests/released`.
"""

from __future__ import annotations

import asyncio
import json
import re
import sys
from pathlib import Path
from typing import Any

import httpx
import pypdfium2

from tests.support.filling.platform import Question
from tests.support.released.stored import PREVIOUS_RELEASE, fetch_responses

INCLUDED_PATHS = (
    "/v1/events",
    "/v1/registrations",
    "/v1/members",
    "/v1/website",
    "/v1/branding",
    "/v1/templates",
)
VOLATILE_PATHS = re.compile(
    r"/(history|messages|doors|stream|report|answer-list)\b|/refund-files/|^/v1/registrations/[^/]+/export"
)
"""Paths whose responses change without any request, through background work or timestamps."""
BY_LINK = re.compile(r"/v1/registrations/(r1[^/?]+)")
"""Matches a request for a registration by the buyer's secret link token, which starts with "r1"."""


def connect(**headers: str) -> httpx.AsyncClient:
    """A client of the platform."""
    return httpx.AsyncClient(base_url="http://127.0.0.1:8080", trust_env=False, timeout=30, headers=headers)


async def take_snapshot() -> list[list[Any]]:
    """Return the user, path and response of each recorded request."""
    requests = [
        Question(who=request.who, path=request.path)
        for request in PREVIOUS_RELEASE.answers("embedded")
        if request.path.startswith(INCLUDED_PATHS) and not VOLATILE_PATHS.search(request.path)
    ]
    responses = await fetch_responses(connect, PREVIOUS_RELEASE.users("embedded"), requests)
    for response in responses.values():
        if isinstance(response, dict):
            response.pop("as_of", None)  # the position in the log, which grows without any request
    snapshot = [[*request, response] for request, response in responses.items()]
    links = [match[1] for request in requests if (match := BY_LINK.fullmatch(request.path))]
    async with connect() as public:
        for link in links:
            file = await public.get(f"/r/{link}/tickets.pdf")
            pages = pypdfium2.PdfDocument(file.content) if file.is_success else ()
            texts = [page.get_textpage().get_text_range().split() for page in pages]
            snapshot.append(["", f"/r/{link}/tickets.pdf", {"status": file.status_code, "pages": texts}])
    return snapshot


async def stable_snapshot() -> list[list[Any]]:
    """Take snapshots until two in a row are equal, and return the last."""
    before: list[list[Any]] = []
    while (current := await take_snapshot()) != before:
        before = current
    return current


Path(sys.argv[1]).write_text(json.dumps(asyncio.run(stable_snapshot())), encoding="utf-8")
