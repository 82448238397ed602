"""docs/api/index.md says who may call an operation, as the operation does."""

from __future__ import annotations

import re

from tests.support.console.browsing import a_console
from tests.support.docs import pages
from veltrix.web.authorization import Audience
from veltrix.web.operations import Operation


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
        r"^\| `([A-Z, ]+) (/v1/[^`]+)` \| ([^|]+) \|", pages.read(pages.DOCS / "api/index.md"), re.MULTILINE
    ):
        names, words = methods.split(", "), scopes.strip().split("; ")
        words += words[-1:] * (len(names) - len(words))
        found |= {(method, path): word for method, word in zip(names, words, strict=True)}
    assert found
    assert found == {each: declared.get(each) for each in found}
