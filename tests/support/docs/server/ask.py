"""Writes what a released version's platform shows of events, people and documents into the file $1.

It runs on port 8080 with the data of the previous release, as `tests/released` keeps them.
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
from tests.support.released.stored import PREVIOUS_RELEASE, answers_to

SHOWN = ("/v1/events", "/v1/registrations", "/v1/members", "/v1/website", "/v1/branding", "/v1/templates")
CHANGES_BY_ITSELF = re.compile(
    r"/(history|messages|doors|stream|report|answer-list)\b|/refund-files/|^/v1/registrations/[^/]+/export"
)
"""Mails go out, links end, the log grows; reports, refund files and a person's export state the time."""
BY_LINK = re.compile(r"/v1/registrations/(r1[^/?]+)")


def connect(**headers: str) -> httpx.AsyncClient:
    """A client of the platform."""
    return httpx.AsyncClient(base_url="http://127.0.0.1:8080", trust_env=False, timeout=30, headers=headers)


async def shown() -> list[list[Any]]:
    """Who saw what where."""
    questions = [
        Question(*asked, [])
        for asked in PREVIOUS_RELEASE.answers("embedded")
        if asked.path.startswith(SHOWN) and not CHANGES_BY_ITSELF.search(asked.path)
    ]
    answers = await answers_to(connect, PREVIOUS_RELEASE.users("embedded"), questions)
    for answer in answers.values():
        if isinstance(answer, dict):
            answer.pop("as_of", None)  # the position in the log, which grows without any request
    found = [[*asked, answer] for asked, answer in answers.items()]
    links = [match[1] for question in questions if (match := BY_LINK.fullmatch(question.path))]
    async with connect() as public:
        for link in links:
            file = await public.get(f"/r/{link}/tickets.pdf")
            pages = pypdfium2.PdfDocument(file.content) if file.is_success else ()
            texts = [page.get_textpage().get_text_range().split() for page in pages]
            found.append(["", f"/r/{link}/tickets.pdf", {"status": file.status_code, "pages": texts}])
    return found


async def settled() -> list[list[Any]]:
    """What is shown once all that was due has happened."""
    before: list[list[Any]] = []
    while (now := await shown()) != before:
        before = now
    return now


Path(sys.argv[1]).write_text(json.dumps(asyncio.run(settled())), encoding="utf-8")
