"""Reads the events, registrations and tickets of a server that has the previous release's recorded data."""

import re

import pypdfium2

from tests.support.filling.platform import Question
from tests.support.released.stored import (
    PREVIOUS_RELEASE,
    RequestKey,
    fetch_responses,
    unexplained_differences,
)

COMPARISONS_MAX = 5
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


async def take_snapshot(connect):
    """Return the response to each recorded request, by user and path."""
    requests = [
        Question(who=request.who, path=request.path)
        for request in PREVIOUS_RELEASE.answers("embedded")
        if request.path.startswith(INCLUDED_PATHS) and not VOLATILE_PATHS.search(request.path)
    ]
    responses = await fetch_responses(connect, PREVIOUS_RELEASE.users("embedded"), requests)
    for request, response in responses.items():
        if isinstance(response, dict):
            response.pop("as_of", None)  # the position in the log, which grows without any request
            if request.path.endswith("-impact"):  # a preview counts from the time of its request
                for field in ("postponed_at", "full_refund_until"):
                    response.get("event", {}).pop(field, None)
    links = [match[1] for request in requests if (match := BY_LINK.fullmatch(request.path))]
    async with connect() as public:
        for link in links:
            file = await public.get(f"/r/{link}/tickets.pdf")
            pages = pypdfium2.PdfDocument(file.content) if file.is_success else ()
            texts = [page.get_textpage().get_text_range().split() for page in pages]
            responses[RequestKey("", file.url.path)] = {"status": file.status_code, "pages": texts}
    return responses


async def stable_snapshot(connect):
    """Take snapshots until two in a row are equal, and return the last."""
    current = await take_snapshot(connect)
    for _ in range(COMPARISONS_MAX):
        before, current = current, await take_snapshot(connect)
        if current == before:
            return current
    raise AssertionError(f"Responses keep changing:\n{unexplained_differences(before, current)}")
