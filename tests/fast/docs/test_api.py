"""The API manual names every operation, and says correctly who may call it."""

from __future__ import annotations

import re

from tests.support.console.browsing import a_console
from tests.support.docs import pages
from tests.support.docs.reference import REGENERATE, kinds_page, operations_page, who

METHODS = frozenset({"get", "post", "patch", "put", "delete"})


def manual() -> str:
    """The prose of all its pages."""
    return "\n".join(pages.prose(pages.read(page)) for page in pages.api_pages())


async def test_the_reference_pages_are_what_the_code_says(request):
    """The lists of operations, statuses and kinds are generated; `pytest --regenerate` writes them anew."""
    async with a_console() as (house, _, _browser):
        operations = [
            operation
            for endpoint in house.service.app.paths.endpoints
            for operation in endpoint.operations.values()
            if operation.documented
        ]
    for name, text in (("operations.md", operations_page(operations)), ("kinds.md", kinds_page())):
        page = pages.DOCS / "api" / name
        if request.config.getoption("--regenerate"):
            page.write_text(text, encoding="utf-8")
        assert page.read_text(encoding="utf-8") == text, REGENERATE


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
