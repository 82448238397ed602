"""Serves the API's description, as OpenAPI and as a page."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache, cached_property
from typing import Any

import msgspec

from veltrix.formats.manual.search import search, words_of
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import Operation, html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.event_view import paragraphs
from veltrix.pages.site.common.pages import Pages
from veltrix.services.registration.api_core import CORE, CORE_TOPICS
from veltrix.services.registration.openapi import OpenApiBuilder
from veltrix.services.registration.openapi_enums import with_open_enums


class ApiDocs:
    """Builds the description at the first request, because most processes never need it."""

    def __init__(self, pages: Pages, operations: Sequence[Operation], version: str, base_url: str) -> None:
        self._pages = pages
        self._operations = operations
        self._version = version
        self._base_url = base_url
        self._with_open_enums = cache(with_open_enums)

    @cached_property
    def description(self) -> dict[str, Any]:
        """The OpenAPI document."""
        return OpenApiBuilder(self._operations, self._version, self._base_url).build()

    @cached_property
    def _json(self) -> bytes:
        return msgspec.json.encode(self.description)

    @cached_property
    def _core_json(self) -> bytes:
        core = [operation for operation in self._operations if operation.name in CORE]
        return msgspec.json.encode(OpenApiBuilder(core, self._version, self._base_url).build())

    @cached_property
    def _groups(self) -> list[tuple[str, list[dict[str, Any]]]]:
        """The operations grouped for display: core topics, then other topics."""
        topics = group_operations(self.description)
        # The core groups remove their operations from this, which leaves the others.
        ungrouped = {operation["id"]: operation for _, operations in topics for operation in operations}
        core = [
            (f"Core: {topic}", [ungrouped.pop(name) for name in names.split()])
            for topic, names in CORE_TOPICS.items()
        ]
        others = [
            (topic, [operation for operation in operations if operation["id"] in ungrouped])
            for topic, operations in topics
        ]
        return [*core, *others]

    @Operation(
        "GET", "/openapi.json", "openapi", "The description", documented=False, open_to=Audience.EVERYBODY
    )
    async def openapi(self, request: HttpRequest) -> HttpResponse:
        """Return the OpenAPI description."""
        return self._description_response(request, self._json)

    @Operation(
        "GET", "/openapi-core.json", "openapiCore", "The core", documented=False, open_to=Audience.EVERYBODY
    )
    async def openapi_core(self, request: HttpRequest) -> HttpResponse:
        """Return the OpenAPI description of the core operations."""
        return self._description_response(request, self._core_json)

    def _description_response(self, request: HttpRequest, description: bytes) -> HttpResponse:
        if lenient_query(request.scope).get("enums") == "open":
            description = self._with_open_enums(description)
        return HttpResponse(200, description, [(b"cache-control", b"no-cache")], private=False)

    @html_page("GET", "/docs", "docsPage", Audience.EVERYBODY)
    async def docs(self, request: HttpRequest) -> HttpResponse:
        """The list of all operations, the results of a search, or the dialog to try one operation."""
        parameters = lenient_query(request.scope)
        operation_id, query = parameters.get("operation"), parameters.get("q", "")
        if operation_id is None:
            words = words_of(query)
            groups = [
                (tag, matches)
                for tag, operations in self._groups
                if (matches := _filter_by_words(operations, words))
            ]
            return self._pages.page(request, "docs.html", query=query, hits=search(words), groups=groups)
        for _, operations in self._groups:
            for operation in operations:
                if operation["id"] == operation_id:
                    return self._pages.page(request, "api_operation.html", operation=operation)
        raise Problem("not_found")


def _filter_by_words(operations: Sequence[dict[str, Any]], words: Sequence[str]) -> list[dict[str, Any]]:
    def matches(operation: dict[str, Any]) -> bool:
        text = " ".join(operation[key] for key in ("id", "method", "path", "summary")).lower()
        return all(word in text for word in words)

    return list(filter(matches, operations))


def _example_text(example: object) -> str:
    """Return a text example as it is, and any other example as indented JSON."""
    if isinstance(example, str):
        return example
    return msgspec.json.format(msgspec.json.encode(example), indent=2).decode()


def group_operations(description: dict[str, Any]) -> list[tuple[str, list[dict[str, Any]]]]:
    """The operations of the API by topic, from its OpenAPI description."""
    groups: dict[str, list[dict[str, Any]]] = {tag["name"]: [] for tag in description["tags"]}
    for path, methods in description["paths"].items():
        for method, operation in methods.items():
            bodies = [
                {"media_type": media_type, "example": _example_text(content["example"])}
                for media_type, content in operation.get("requestBody", {}).get("content", {}).items()
                if "example" in content  # not for files
            ]
            # `rows` is the height of the text area for the request body.
            groups[operation["tags"][-1]].append(
                {
                    "id": operation["operationId"],
                    "method": method.upper(),
                    "path": path,
                    "summary": operation["summary"],
                    "description": paragraphs(operation.get("description", "")),
                    "parameters": [
                        {
                            "name": parameter["name"],
                            "where": parameter["in"],
                            "required": parameter.get("required", False),
                            "meaning": parameter.get("description", ""),
                            "value": "",
                        }
                        for parameter in operation["parameters"]
                    ],
                    "bodies": bodies,
                    "rows": min(24, max((body["example"].count("\n") + 2 for body in bodies), default=3)),
                    "answers": [
                        {"status": status, "lines": response["description"].replace("- `", "`").split("\n")}
                        for status, response in operation["responses"].items()
                    ],
                    "streams": any(
                        parameter["name"] == "Last-Event-ID" for parameter in operation["parameters"]
                    ),
                }
            )
    return list(groups.items())
