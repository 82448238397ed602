"""Endpoints that download the files uploaded as form answers, and list the missing files.

A file's `answer` is the token of its upload, and is empty if nothing was uploaded. Its `ticket_number` is
None if the question is about the whole registration.
"""

from __future__ import annotations

import zipfile
from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Final
from urllib.parse import quote

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import ACTIVE, RegistrationStatus
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.formats.encoding.file_answers import file_name, safe_name
from veltrix.formats.encoding.requested_files import RequestedFile, requested_files
from veltrix.foundation.jobs.files import ArchiveBuffer
from veltrix.foundation.records.answer_files import AnswerFileStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import (
    ORGANIZER,
    PUBLIC,
    REGISTRATION_READ_ERRORS,
    BodySchema,
    Operation,
    QueryParam,
)
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import Headers, HttpResponse, StreamingResponse
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.paging import registration_pages
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports

_BINARY: Final = "application/octet-stream"
_ZIP: Final = "application/zip"


class MissingFile(msgspec.Struct):
    """A file that somebody was asked for, and has not sent."""

    registration: str
    ticket_number: int | None = msgspec.field(name="seat")
    name: str
    question: str


class AnswerFileSummary(msgspec.Struct):
    """The files that an event's questions ask for."""

    requested: int
    received: int
    missing: list[MissingFile]


class AnswerDownloads:
    def __init__(self, ports: Ports, files: AnswerFileStore) -> None:
        self._ports = ports
        self._files = files

    @Operation(
        "GET",
        "/v1/registrations/{ref}/answer-file",
        "downloadAnswerFile",
        "Download the file that answers a question",
        PUBLIC,
        scope=Scope.READ,
        open_to=Audience.HOLDER,
        query=(
            QueryParam("question", "The question's key.", {"type": "string"}, required=True),
            QueryParam("seat", "The seat's number, for a question about each seat.", {"type": "string"}),
        ),
        answers={200: BodySchema(None, _BINARY, "The file")},
        problems=(*REGISTRATION_READ_ERRORS, "not_found"),
    )
    async def download(self, access: RegistrationAccess, query: Query) -> HttpResponse:
        if "question" not in query:
            raise invalid_query("question", "missing")
        event = access.cached_event.event
        question_and_ticket = (query["question"], query.get("seat", ""))
        (personal_data,) = await decrypt_registrations(self._ports.vault, [access.registration])
        for file in filter(
            access.may_read, requested_files(event.spec.form, access.registration, personal_data)
        ):
            matches = (file.question.key, str(file.ticket_number or "")) == question_and_ticket
            if matches and (content := await self._files.read(event.organizer, file.answer)):
                return HttpResponse(200, content, download_headers(file_name(file.answer)), _BINARY.encode())
        raise Problem("not_found")

    @Operation(
        "GET",
        "/v1/events/{event}/answer-files",
        "getAnswerFileSummary",
        "See whose files are missing",
        ORGANIZER,
        "Only active registrations and tickets count.",
        scope=Scope.READ,
        returns="The summary",
        problems=("unknown_event",),
    )
    async def summary(self, event: Event) -> AnswerFileSummary:
        summary = AnswerFileSummary(requested=0, received=0, missing=[])
        async for registration, file in active_files(self._ports, event):
            summary.requested += 1
            if file.answer and await self._files.exists(event.organizer, file.answer):
                summary.received += 1
            elif len(summary.missing) < limits.MISSING_FILES_LISTED_MAX:
                summary.missing.append(
                    MissingFile(registration, file.ticket_number, file.person, file.question.key)
                )
        return summary

    @Operation(
        "GET",
        "/v1/events/{event}/answer-archive",
        "downloadAnswerFiles",
        "Download all files that answer questions",
        ORGANIZER,
        "Those of active registrations and tickets, named after their people, in a folder for each question.",
        scope=Scope.READ,
        answers={200: BodySchema(None, _ZIP, "The files")},
        problems=("unknown_event",),
    )
    async def download_all(self, event: Event) -> StreamingResponse:
        headers = download_headers(f"{event.spec.slug}-files.zip")
        return StreamingResponse(lambda: self._archive(event), _ZIP.encode(), headers)

    async def _archive(self, event: Event) -> AsyncGenerator[bytes, None]:
        buffer = ArchiveBuffer()
        name_counts = Counter[str]()
        with zipfile.ZipFile(buffer, "w") as archive:
            async for _, file in active_files(self._ports, event):
                if file.answer and (content := await self._files.read(event.organizer, file.answer)):
                    name = f"{file.question.key}/{safe_name(file.person)}"
                    name_counts[name.casefold()] += 1
                    extension = file.answer.rpartition(".")[2]
                    archive.writestr(f"{name} {name_counts[name.casefold()]}.{extension}", content)
                    yield buffer.drain()
        yield buffer.drain()


async def active_files(
    ports: Ports, event: Event, statuses: frozenset[RegistrationStatus] = ACTIVE
) -> AsyncIterator[tuple[str, RequestedFile]]:
    """Yield (registration id, file) for each file that the form asks for, whether uploaded or not."""
    async for page in registration_pages(ports.queries, Filter(event.id, statuses)):
        for registration, personal_data in zip(
            page, await decrypt_registrations(ports.vault, page), strict=True
        ):
            ticket_numbers = {None, *(ticket.number for ticket in registration.tickets())}
            for file in requested_files(event.spec.form, registration, personal_data):
                if file.ticket_number in ticket_numbers:
                    yield registration.id, file


def download_headers(name: str) -> Headers:
    """Return headers that force a download (RFC 6266), so that no upload is rendered on our origin."""
    return [
        (b"content-disposition", f"attachment; filename*=UTF-8''{quote(name)}".encode()),
        (b"x-content-type-options", b"nosniff"),
    ]
