"""Reads files that are uploaded through console forms, and forwards them to the API."""

from __future__ import annotations

from typing import NamedTuple, TypeVar

import msgspec

from veltrix.foundation.web.multipart import read_multipart
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.pages import Visitor

T = TypeVar("T")


class Upload(NamedTuple):
    """A submitted form with a file."""

    fields: dict[str, str]
    name: str
    content: bytes


async def read_upload(visitor: Visitor, max_bytes: int = 0) -> Upload:
    """Parse a multipart form with one file, and check its CSRF token. Raises `Problem`.

    `max_bytes` defaults to the size limit of imports.
    """
    max_bytes = max_bytes or visitor.console.settings.current.import_max_bytes
    fields, files = await read_multipart(visitor.request, max_bytes)
    name, content = next(reversed(files.values()), ("", b""))
    if not visitor.visit.is_valid_csrf(fields.get("csrf", "")):
        raise Problem("form_expired")
    return Upload(fields, name, content)


def chosen_encoding(fields: dict[str, str]) -> dict[str, str]:
    """Return the API's parameter for the encoding that a preview's form has, if it has one."""
    return {"encoding": fields["encoding"]} if fields.get("encoding") else {}


async def post_file(
    visitor: Visitor, response_type: type[T], path: str, upload: Upload, query: dict[str, str] | None = None
) -> T:
    """Send a form's file to the API, and return the response. Raises `Problem`."""
    query = (query or {}) | chosen_encoding(upload.fields)
    headers = {"content-type": "application/octet-stream"}
    response = await visitor.api.send("POST", path, upload.content, query=query, headers=headers)
    assert isinstance(response, HttpResponse), "this operation does not stream"
    return msgspec.json.decode(response.body, type=response_type)


async def upload_image(visitor: Visitor, content: bytes, use: str) -> str:
    """Upload an image and return its id.

    `use` is "logo" or "picture". Raises `Problem`, with the errors attached to the form field named `use`.
    """
    headers = {"content-type": "application/octet-stream"}
    try:
        response = await visitor.api.send("POST", "/v1/images", content, query={"use": use}, headers=headers)
    except Problem as problem:
        raise attach_errors_to_field(problem, use) from None
    assert isinstance(response, HttpResponse), "this operation does not stream"
    location = dict(response.headers)[b"location"].decode("ascii")
    return location.rpartition("/")[2]


def attach_errors_to_field(problem: Problem, name: str) -> Problem:
    """Attach all errors of an upload problem to the form field `name`."""
    problem.errors = [fault._replace(field=f"/{name}") for fault in problem.errors]
    return problem
