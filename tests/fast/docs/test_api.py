"""The API manual names every operation, and says correctly who may call it."""

from __future__ import annotations

import re

from tests.support.console.browsing import a_console
from tests.support.docs import pages
from veltrix.web.authorization import Audience
from veltrix.web.operations import Operation

METHODS = frozenset({"get", "post", "patch", "put", "delete"})


def manual() -> str:
    """The prose of all its pages."""
    return "\n".join(pages.prose(pages.read(page)) for page in pages.api_pages())


def who(operation: Operation) -> str:
    """The words of the page's column `scope`."""
    open_to = operation.open_to or Audience.NOBODY
    if operation.scope is None or Audience.EVERYBODY in open_to:
        return "public"
    if "{ref}" not in operation.path or Audience.GUEST in open_to:
        return operation.scope.value
    return operation.scope.value + (", no guest" if Audience.CONTACT in open_to else ", no link")


async def test_the_tables_say_who_may_call_an_operation():
    """In the words of the column `scope`."""
    async with a_console() as (house, _, _browser):
        declared = {
            (each.method, each.path): who(each)
            for endpoint in house.service.app.paths.endpoints
            for each in endpoint.operations.values()
            if each.documented and not each.always
        }
    found = {}
    for methods, path, scopes in re.findall(
        r"^\| `([A-Z, ]+) (/v1/[^`]+)` \| ([^|]+) \|", manual(), re.MULTILINE
    ):
        names, words = methods.split(", "), scopes.strip().split("; ")
        words += words[-1:] * (len(names) - len(words))
        found |= {(method, path): word for method, word in zip(names, words, strict=True)}
    assert found
    assert found == {each: declared.get(each) for each in found}


async def test_every_operation_is_named_and_no_other():
    """The manual writes an operation as `GET /path` or `GET, POST /path`."""
    async with a_console() as (house, _, _browser):
        paths = (await house.client().get("/openapi.json")).json()["paths"]
    operations = {
        f"{method.upper()} {path}" for path, item in paths.items() for method in METHODS & item.keys()
    }
    named = {
        f"{method} {path}"
        for methods, path in re.findall(r"`([A-Z]+(?:, [A-Z]+)*) (/[^`\s]+)`", manual())
        for method in methods.split(", ")
    }
    assert named == operations
