"""Generates the GET requests whose responses are recorded for a release.

An `Example` is a user with a set of parameter values. Every OpenAPI operation is combined with every matching
example, which gives a request (`Question`).
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping
from itertools import product
from typing import Any
from urllib.parse import quote, urlencode

import jsonschema_rs

from tests.support.filling.platform import Example, Question, RemotePlatform

Json = dict[str, Any]
REPRESENTATIONS = ("format", "by")
"""Optional parameters that select the response format. Every value is requested."""
TEXT_FORMATS = ("json", "ndjson", "csv")
TEXT_TYPES = {"application/json", "application/x-ndjson", "text/csv", "text/plain", "text/event-stream"}
EVENTS_WITH_DOCUMENTS = ("devdays", "concert")
"""The events whose binary files are recorded too.

They have the most data, and need no machine-specific fonts.
"""
LISTS = {
    "series": "/v1/series",
    "draft": "/v1/drafts",
    "endpoint": "/v1/endpoints",
    "job": "/v1/jobs",
    "member": "/v1/members",
    "membership_list": "/v1/membership-lists",
    "message": "/v1/news",
    "notice": "/v1/notices?limit=10",
}
"""For each path parameter, the list endpoint that provides its values."""
EVENT_LISTS = {"message": "messages", "file": "refund-files"}
"""Path parameters, and the lists of an event that provide their values."""


def get_operations(description: Json) -> dict[str, Json]:
    """Return the GET operations of an OpenAPI description, by path."""
    return {path: methods["get"] for path, methods in description["paths"].items() if "get" in methods}


def unanswered(paths: Iterable[str], responses: Mapping[tuple[str, str], Any]) -> list[str]:
    """Return the operation paths, such as `/v1/events/{event}`, that have no successful response."""
    answered = {
        path.partition("?")[0] for (_, path), response in responses.items() if not is_refusal(response)
    }
    return [path for path in paths if not any(map(_pattern_of(path).fullmatch, answered))]


def schema_violations(description: Json, responses: Mapping[tuple[str, str], Any]) -> set[str]:
    """Return where successful JSON responses contradict the description, as a strict client would notice."""
    operations = get_operations(description)
    # A fixed path takes precedence over one with a parameter in its place.
    patterns = {path: _pattern_of(path) for path in sorted(operations, key=lambda path: path.count("{"))}
    schemas, bodies = {}, defaultdict(list)
    for (_, address), response in responses.items():
        requested = address.partition("?")[0]
        path = next((path for path, pattern in patterns.items() if pattern.fullmatch(requested)), None)
        is_json = isinstance(response, dict) and "format=xlsx" not in address  # a workbook becomes a dict
        if path and is_json and not is_refusal(response):
            content = operations[path]["responses"]["200"]["content"]
            if "application/json" in content:
                schemas[path] = {"items": content["application/json"]["schema"]}
                bodies[path].append(response)
    validator = jsonschema_rs.Draft202012Validator(
        {"properties": schemas, "components": description["components"]}, validate_formats=True
    )
    return {
        f"{error.instance_path[0]}: {error.message[:200]}" for error in validator.iter_errors(dict(bodies))
    }


def _pattern_of(path: str) -> re.Pattern[str]:
    return re.compile(re.sub(r"\{\w+\}", "[^/]+", path))


def is_refusal(response: Any) -> bool:
    """Return whether a recorded response consists of only an error status."""
    return (
        isinstance(response, dict) and response.keys() == {"status"} and isinstance(response["status"], int)
    )


def questions_for(operations: Mapping[str, Json], examples: Iterable[Example]) -> Iterator[Question]:
    """Yield requests for each operation and each example that has exactly its required parameters."""
    for example, (path, operation) in product(examples, operations.items()):
        parameters = [item for item in operation.get("parameters", []) if item["in"] in ("path", "query")]
        required = {item["name"] for item in parameters if item.get("required")}
        if required != example.values.keys() or not _fits(example, operation):
            continue
        address = path.format_map({name: quote(value, safe="") for name, value in example.values.items()})
        choices = {
            item["name"]: values
            for item in parameters
            if item["in"] == "query" and (values := _query_values(item, example))
        }
        for chosen in product(*choices.values()):
            query = urlencode(dict(zip(choices, chosen, strict=True)))
            yield Question(example.who, f"{address}?{query}" if query else address)


def _fits(example: Example, operation: Json) -> bool:
    """Return whether the example may call the operation and accepts its response format."""
    is_public = not operation.get("security") or {} in operation["security"]
    has_text = not TEXT_TYPES.isdisjoint(operation["responses"]["200"]["content"])
    return (is_public or bool(example.who)) and (has_text or example.with_documents)


def _query_values(parameter: Json, example: Example) -> list[Any]:
    name, schema = parameter["name"], parameter["schema"]
    if name in example.values:
        return [example.values[name]]
    if name == "limit":
        return [schema["maximum"]]
    if name == "format" and not example.with_documents:
        return [value for value in schema["enum"] if value in TEXT_FORMATS]
    return schema.get("enum", []) if name in REPRESENTATIONS else []


def _first_parts(event: Json) -> Iterator[dict[str, str]]:
    """Yield parameters for the event's first ticket type, access code and form question."""
    yield {"category": event["categories"][0]["key"]}
    yield from ({"code": code["id"]} for code in event["access_codes"][:1])
    yield from ({"question": question["key"]} for question in event["form"]["questions"][:1])


async def listed_examples(platform: RemotePlatform, organizer: str) -> AsyncIterator[Example]:
    """Yield example parameters for every object that the API lists for an organizer."""

    async def items(path: str) -> list[Json]:
        return (await platform.api(organizer, "GET", path))["items"]

    yield Example(organizer, {})
    for name, path in LISTS.items():
        for item in await items(path):
            yield Example(organizer, {name: item["id"]})
    journal = await items("/v1/journal?limit=500")
    for order in dict.fromkeys(row["order"] for row in journal):
        yield Example(organizer, {"order": order})
    for row in journal:
        for name in ("payment", "refund"):
            if row["entry"] and row["entry"]["kind"] == name and row["entry"][name]:
                yield Example(organizer, {"ref": row["registration"], name: row["entry"][name]})
    for template in await items("/v1/templates"):
        yield Example(organizer, {"kind": template["kind"], "locale": template["locale"]})
    for event in await items("/v1/events?limit=100"):
        event_params = {"event": event["id"]}
        path = f"/v1/events/{event['id']}"
        yield Example(organizer, event_params, with_documents=event["slug"] in EVENTS_WITH_DOCUMENTS)
        yield Example("", event_params, with_documents=False)
        if event.get("series"):
            yield Example(organizer, event_params | {"series": event["series"]})
        for part in _first_parts(event):
            yield Example(organizer, event_params | part)
        for name, part in EVENT_LISTS.items():
            for item in await items(f"{path}/{part}"):
                yield Example(organizer, event_params | {name: item["id"]})
        for registration in await items(f"{path}/registrations?limit=500"):
            yield Example(organizer, {"ref": registration["id"]})
            if registration.get("source") == "organizer":
                yield Example(organizer, event_params | {"sale": registration["id"]}, with_documents=False)
            for invoice in await items(f"/v1/registrations/{registration['id']}/invoices"):
                yield Example(organizer, {"ref": registration["id"], "invoice": str(invoice["id"])})
