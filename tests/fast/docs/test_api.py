"""Checks that the API manual (docs/api) lists every operation with the API key scope that it requires.

The operations are read from the routing table of a running in-process service.
"""

from __future__ import annotations

import re

from tests.support.console.browsing import running_console
from tests.support.docs import pages
from tests.support.docs.reference import REGENERATE, kinds_page, operations_page, scope_label

METHODS = frozenset({"get", "post", "patch", "put", "delete"})


def manual() -> str:
    """Return the prose of all pages of the API manual."""
    return "\n".join(pages.prose(pages.read(page)) for page in pages.api_pages())


async def test_generated_reference_pages_are_up_to_date(request):
    """Run `pytest --regenerate` to update the pages."""
    async with running_console() as (platform, _, _browser):
        operations = [
            operation
            for endpoint in platform.service.app.paths.routes
            for operation in endpoint.operations.values()
            if operation.documented
        ]
    for name, text in (("operations.md", operations_page(operations)), ("kinds.md", kinds_page())):
        page = pages.DOCS / "api" / name
        if request.config.getoption("--regenerate"):
            page.write_text(text, encoding="utf-8")
        assert page.read_text(encoding="utf-8") == text, REGENERATE


async def test_scope_columns_match_the_declared_access():
    async with running_console() as (platform, _, _browser):
        declared = {
            (operation.method, operation.path): scope_label(operation)
            for endpoint in platform.service.app.paths.routes
            for operation in endpoint.operations.values()
            if operation.documented and not operation.always_served
        }
    documented = {}
    for methods, path, scopes in re.findall(
        r"^\| `([A-Z, ]+) (/v1/[^`]+)` \| ([^|]+) \|", manual(), re.MULTILINE
    ):
        method_names, scope_labels = methods.split(", "), scopes.strip().split("; ")
        # A table row lists one scope per method. The last scope also applies to any remaining methods.
        scope_labels += scope_labels[-1:] * (len(method_names) - len(scope_labels))
        documented |= {
            (method, path): label for method, label in zip(method_names, scope_labels, strict=True)
        }
    assert documented
    assert documented == {route: declared.get(route) for route in documented}


async def test_manual_names_exactly_the_operations_of_the_openapi_document():
    """The manual writes an operation as `GET /path` or `GET, POST /path`."""
    async with running_console() as (platform, _, _browser):
        paths = (await platform.client().get("/openapi.json")).json()["paths"]
    operations = {
        f"{method.upper()} {path}" for path, item in paths.items() for method in METHODS & item.keys()
    }
    named = {
        f"{method} {path}"
        for methods, path in re.findall(r"`([A-Z]+(?:, [A-Z]+)*) (/[^`\s]+)`", manual())
        for method in methods.split(", ")
    }
    assert named == operations
