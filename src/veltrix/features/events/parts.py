"""Reads an event's ticket types, access codes and questions, and changes them one at a time.

Each change becomes a merge patch with the whole list, so it is validated and decided like any other change of
the event, and has the event's ETag.
"""

from __future__ import annotations

from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Final

import msgspec

from veltrix.domain.outcomes import Refusal
from veltrix.features.events.operations import EventOperations
from veltrix.formats.encoding.schema_names import published_as
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.records.locks import Locks
from veltrix.foundation.schemas.access_codes import CODE_ID_CHARS, AccessCodeIn, AccessCodeOut
from veltrix.foundation.schemas.events import EventOut, QuestionIn, QuestionOut, TicketTypeIn, TicketTypeOut
from veltrix.foundation.web.form_merging import merge_patch
from veltrix.foundation.web.operations import EVENTS, BodySchema, Idempotency, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import (
    PATCH_TYPES,
    HttpRequest,
    HttpResponse,
    json_response,
    whole_floats_to_int,
)
from veltrix.ports.access import Scope

Json = dict[str, Any]

_VERBS: Final = {"POST": "add", "GET": "get", "PATCH": "change", "DELETE": "remove"}
_REFUSALS: Final = (Refusal.EVENT_CANCELLED, Refusal.EVENT_ENDED, Refusal.INVALID_CHANGE)


@dataclass(frozen=True, slots=True)
class _EditableList:
    """A description of one editable list of an event: its ticket types, access codes or questions."""

    field: str
    """The name of the list in the event's JSON."""
    id_field: str
    """The name of the field that identifies an entry."""
    path_parameter: str
    """The name of the URL path parameter that selects an entry."""
    noun: str
    request_type: type
    response_type: type
    example: Json

    @property
    def path(self) -> str:
        return "/v1/events/{event}/" + self.field.replace("_", "-")

    def list_operation(self, name: str) -> Operation:
        return Operation(
            "GET",
            self.path,
            name,
            f"List {self.noun}s",
            EVENTS,
            scope=Scope.READ,
            returns=f"The {self.noun}s",
            problems=("unknown_event",),
        )

    def operation(self, method: str) -> Operation:
        """Return the decorator that routes and documents one HTTP method of this list."""
        verb = _VERBS[method]
        is_change = method != "GET"
        bodies = {
            "POST": (BodySchema(self.request_type, example=self.example),),
            "PATCH": tuple(
                BodySchema(Json, type_, "", self.request_type, self.example) for type_ in PATCH_TYPES
            ),
        }
        entry = BodySchema(self.response_type, meaning=f"The {self.noun}")
        success_status = 201 if method == "POST" else 200
        description = ""
        change_problems: tuple[str, ...] = ()
        if is_change:
            description = "Everything else stays as it is. After a 202, the decision has the whole event."
            change_problems = (*_REFUSALS, "invalid_body")
        return Operation(
            method,
            self.path if method == "POST" else f"{self.path}/{{{self.path_parameter}}}",
            verb + self.request_type.__name__.removesuffix("In"),  # the operation id, such as addQuestion
            f"{verb.title()} a {self.noun}",
            EVENTS,
            description,
            scope=Scope.WRITE if is_change else Scope.READ,
            idempotency=Idempotency.COMMAND,
            awaits_decision=is_change,
            etag=True,
            if_match=is_change,
            body=bodies.get(method, ()),
            accepts=self.response_type,
            answers={204: None} if method == "DELETE" else {success_status: entry},
            problems=("unknown_event", "not_found", *change_problems),
        )

    def entries(self, event: Json) -> dict[str, Json]:
        """The entries in an event's body, by their key or id."""
        parent = event["form"] if self is _QUESTIONS else event
        return {entry[self.id_field]: entry for entry in parent[self.field]}

    def find(self, event: Json, key: str) -> Json:
        if (entry := self.entries(event).get(key)) is None:
            raise Problem("not_found")
        return entry

    def patch(self, entries: list[Json]) -> Json:
        """The merge patch that gives the event these entries."""
        return {"form": {self.field: entries}} if self is _QUESTIONS else {self.field: entries}


_TICKET_TYPES: Final = _EditableList(
    field="categories",
    id_field="key",
    path_parameter="category",
    noun="ticket type",
    request_type=TicketTypeIn,
    response_type=TicketTypeOut,
    example={"key": "reduced", "price": {"amount_minor": 1500}},
)
_CODES: Final = _EditableList(
    field="access_codes",
    id_field="id",
    path_parameter="code",
    noun="code",
    request_type=AccessCodeIn,
    response_type=AccessCodeOut,
    example={"code": "MEMBER-2031", "discount": {"percent": 10}},
)
_QUESTIONS: Final = _EditableList(
    field="questions",
    id_field="key",
    path_parameter="question",
    noun="question",
    request_type=QuestionIn,
    response_type=QuestionOut,
    example={"key": "diet", "label": "Diet"},
)
_BY_FIELD: Final = {part.field: part for part in (_TICKET_TYPES, _CODES, _QUESTIONS)}


@published_as("CategoryList")
class TicketTypeList(msgspec.Struct):
    """An event's ticket types, including the hidden ones."""

    items: list[TicketTypeOut]
    next_cursor: str | None = None


class AccessCodeList(msgspec.Struct):
    """An event's access codes, without the single-use codes of batches."""

    items: list[AccessCodeOut]
    next_cursor: str | None = None


class EventPartOperations:
    def __init__(self, events: EventOperations, locks: Locks) -> None:
        self._events = events
        self._locks = locks

    @_TICKET_TYPES.operation("POST")
    @_CODES.operation("POST")
    @_QUESTIONS.operation("POST")
    async def add(self, request: HttpRequest, body: Json, cached_event: CachedEvent) -> HttpResponse:
        response = await self._submit(request, cached_event, body)
        if response.status != HTTPStatus.OK:
            return response
        part, _ = _target(request)
        # The new entry is the last of its list.
        key, entry = part.entries(msgspec.json.decode(response.body)).popitem()
        location = f"{request.scope['path']}/{key}".encode()
        return json_response(entry, 201, [*response.headers, (b"location", location)])

    @_TICKET_TYPES.list_operation("listCategories")
    async def list_ticket_types(self, request: HttpRequest, _cached_event: CachedEvent) -> TicketTypeList:
        return TicketTypeList((await self._read_event(request)).ticket_types)

    @_CODES.list_operation("listAccessCodes")
    async def list_codes(self, request: HttpRequest, _cached_event: CachedEvent) -> AccessCodeList:
        return AccessCodeList((await self._read_event(request)).access_codes or [])

    @_TICKET_TYPES.operation("GET")
    @_CODES.operation("GET")
    @_QUESTIONS.operation("GET")
    async def read(self, request: HttpRequest, _cached_event: CachedEvent) -> HttpResponse:
        return _entry_response(await self._events.read(request), *_target(request))

    @_TICKET_TYPES.operation("PATCH")
    @_CODES.operation("PATCH")
    @_QUESTIONS.operation("PATCH")
    async def change(self, request: HttpRequest, body: Json, cached_event: CachedEvent) -> HttpResponse:
        response = await self._submit(request, cached_event, body)
        part, key = _target(request)
        if text := body.get("code"):  # an access code's id is derived from its text
            return _entry_response(response, part, cached_event.hashes.access_code(text)[:CODE_ID_CHARS])
        return _entry_response(response, part, body.get("key", key))

    @_TICKET_TYPES.operation("DELETE")
    @_CODES.operation("DELETE")
    @_QUESTIONS.operation("DELETE")
    async def remove(self, request: HttpRequest, cached_event: CachedEvent) -> HttpResponse:
        response = await self._submit(request, cached_event, None)
        return HttpResponse(204, headers=response.headers) if response.status == HTTPStatus.OK else response

    async def _read_event(self, request: HttpRequest) -> EventOut:
        return await self._events.event_out(await self._events.load_view(request), full=True)

    async def _submit(
        self, request: HttpRequest, cached_event: CachedEvent, body: Json | None
    ) -> HttpResponse:
        """Add or patch the entry addressed by the URL, or remove it if `body` is None.

        The response contains the whole event. A lock keeps concurrent changes of different entries from
        conflicting.
        """
        part, key = _target(request)
        body = whole_floats_to_int(body)
        pointer = ""  # the entry's JSON pointer within the event, once `build_patch` has run

        def build_patch(event: Json) -> Json:
            nonlocal pointer
            entries = part.entries(event)
            entries[key] = merge_patch(part.find(event, key) if key else {}, body)
            if body is None:
                del entries[key]
            else:
                pointer = f"{'/form' if part is _QUESTIONS else ''}/{part.field}/{list(entries).index(key)}"
            return part.patch(list(entries.values()))

        route = f"{request.method} {part.field}"
        try:
            async with self._locks.hold(cached_event.event.organizer, f"edit-{cached_event.event.id}"):
                return await self._events.submit_patch(request, cached_event, route, [key, body], build_patch)
        except Problem as problem:
            # Make the errors' JSON pointers relative to the entry instead of the event.
            problem.errors = [
                fault._replace(field=fault.field.removeprefix(pointer))
                if f"{fault.field}/".startswith(f"{pointer}/")
                else fault
                for fault in problem.errors
            ]
            raise


def _target(request: HttpRequest) -> tuple[_EditableList, str]:
    """Return the list that the URL addresses, and the entry's key ("" when an entry is being added)."""
    # The path is /v1/events/{event}/{list}, so segment 4 names the list.
    part = _BY_FIELD[request.scope["path"].split("/")[4].replace("-", "_")]
    return part, request.params.get(part.path_parameter, "")


def _entry_response(event_response: HttpResponse, part: _EditableList, key: str) -> HttpResponse:
    if event_response.status != HTTPStatus.OK:
        return event_response
    return json_response(
        part.find(msgspec.json.decode(event_response.body), key), headers=event_response.headers
    )
