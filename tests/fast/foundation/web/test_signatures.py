"""Tests that a handler's signature determines its injected arguments, its response and its OpenAPI
description.

`OperationBinder` is tested with a toy library API, in which every handler is the operation "shelve".
"""

from __future__ import annotations

import msgspec
import pytest

from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import CURSOR, BodySchema, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import Created, HttpRequest, created_response
from veltrix.foundation.web.signatures import OperationBinder, Query

BODY_MAX_BYTES = 40


class Book(msgspec.Struct):
    name: str = "untitled"


class Shelf:
    pass


async def load_shelf(request):
    if request.params["shelf"] != "top":
        raise Problem("not_found")
    return Shelf()


def operation(**fields):
    return Operation("POST", "/v1/shelves/{shelf}", "shelve", "", open_to=Audience.EVERYBODY, **fields)


class Library:
    """Sample handlers. The first three are valid, and each of the others has a faulty signature."""

    @operation(example={"name": "Emma"}, returns="The book")
    async def add(self, shelf_id: str, body: Book, _shelf: Shelf) -> Created[Book]:
        return created_response(body, f"/{shelf_id}")

    @operation(query=(CURSOR,), body_required=False)
    async def search(self, _shelf: Shelf, body: Book, query: Query) -> Book:
        return Book(f"{body.name} {query['cursor']}")

    @operation()
    async def clear(self) -> None:
        pass

    @operation()
    async def misspelled(self, shelve_id: str) -> None:
        pass

    @operation()
    async def without_key(self, organizer: str) -> None:
        pass

    @operation()
    async def untyped(self, request, shelf: str) -> None:
        pass

    @operation()
    async def without_result(self):
        pass

    @operation()
    def synchronous(self) -> None:
        pass

    @operation()
    async def optional(self) -> Book | None:
        pass

    @operation()
    async def listed(self) -> list[Book]:
        pass


def bind_operation(method):
    return OperationBinder({Shelf: load_shelf}, BODY_MAX_BYTES).bind(method)[0]


async def call(method, body=b"", query=b"", shelf="top"):
    async def receive():
        return {"type": "http.request", "body": body}

    scope = {"method": "POST", "headers": [], "query_string": query}
    return await bind_operation(method).handler(HttpRequest(scope, receive, {"shelf": shelf}))


def test_the_description_follows_from_the_signature():
    add, clear = bind_operation(Library().add), bind_operation(Library().clear)
    assert add.body == (BodySchema(Book, example={"name": "Emma"}),)
    assert add.answers == {201: BodySchema(Book, meaning="The book")}
    assert (clear.body, clear.answers) == ((), {204: None})


async def test_results_become_responses():
    """A struct is sent as JSON, and None as 204. A missing optional body has its defaults."""
    added = await call(Library().add, b'{"name": "Emma"}')
    assert (added.status, added.body, added.headers) == (201, b'{"name":"Emma"}', [(b"location", b"/top")])
    searched = await call(Library().search, query=b"cursor=7")
    assert (searched.status, searched.body) == (200, b'{"name":"untitled 7"}')
    assert (await call(Library().clear)).status == 204


@pytest.mark.parametrize(
    ("method", "body", "query", "shelf", "code"),
    [
        ("add", b"{", b"x=1", "other", "invalid_query"),
        ("add", b"{", b"", "other", "malformed_json"),
        ("add", b" " * (BODY_MAX_BYTES + 1), b"", "other", "body_too_large"),
        ("add", b"{}", b"", "other", "not_found"),
        ("search", b"{", b"x=1", "other", "not_found"),
        ("search", b"{", b"x=1", "top", "malformed_json"),
        ("search", b"{}", b"x=1", "top", "invalid_query"),
    ],
)
async def test_the_first_invalid_argument_is_reported(method, body, query, shelf, code):
    """Arguments are validated in signature order. An unexpected query is rejected before any argument."""
    with pytest.raises(Problem, match=code):
        await call(getattr(Library(), method), body, query, shelf)


@pytest.mark.parametrize(("method", "name"), [("misspelled", "shelve_id"), ("without_key", "organizer")])
def test_an_argument_without_a_source_fails_at_start(method, name):
    """The error names the operation and the argument."""
    with pytest.raises(AssertionError, match=f"shelve: nothing provides the argument `{name}`"):
        bind_operation(getattr(Library(), method))


@pytest.mark.parametrize(
    ("method", "error"),
    [
        ("untyped", "Library.untyped: annotate the type of `request`"),
        ("without_result", "Library.without_result: annotate the type of `return`"),
        ("synchronous", "Library.synchronous: declare it with `async def`"),
        ("optional", "shelve: return a struct"),
        ("listed", "shelve: return a struct"),
    ],
)
def test_an_unusable_signature_fails_at_start(method, error):
    with pytest.raises(AssertionError, match=error):
        bind_operation(getattr(Library(), method))
