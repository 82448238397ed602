"""The examples in the documents do what the documents say, on a real platform.

Blocks of a page that are marked `sh example` are run in order by one shell; `retry` repeats a block until
it succeeds. A block marked `json answer` (or `json lines`) has the shape of what the block before it printed:
every name in it must be there with the same type, and the words in `SAME` must be the same.
"""

from __future__ import annotations

import json
import re
import shutil

from tests.support.docs import pages
from tests.support.docs.examples import compare, printed_by, run, unexpected, with_stand_in
from tests.support.invoices.business import words
from tests.support.paths import ROOT

METHODS = frozenset({"get", "post", "patch", "put", "delete"})
README, API = ROOT / "README.md", pages.DOCS / "api/index.md"
TICKETING, PAYMENTS, INVOICES = [
    pages.DOCS / "organizers" / f"{name}.md" for name in ("ticketing", "payments", "invoices")
]


async def test_the_readme_and_then_the_tour_of_the_api_do_what_they_say(platform, tmp_path):
    """The minute in the README works from the start to the mail, with a curl of our own. From there,
    every example of docs/api/index.md works and answers as documented. Together with the pages about tickets,
    payments and invoices it leaves no operation out."""
    first = tmp_path / "readme"
    first.mkdir()
    outputs = await run(README, platform, first, with_stand_in(first))
    assert unexpected(README, outputs) == []
    printed = "".join(printed_by(outputs).values())
    assert '"confirmed"' in printed
    assert re.search(r"^To: .*ada@example\.org", printed, re.MULTILINE)
    assert "PASS" in printed

    variables = {"URL": platform.url, "KEY": await platform.key("acme")}
    if shutil.which("curl") is None:
        variables |= with_stand_in(tmp_path)
    outputs = await run(API, platform, tmp_path, variables)
    assert unexpected(API, outputs) == []
    compare(API, outputs)
    invoice = words((tmp_path / "invoice.pdf").read_bytes())
    assert "Only for practice" in invoice
    assert "€15.00" in invoice
    described = json.loads((tmp_path / "openapi.json").read_text(encoding="utf-8"))["paths"]
    operations = {
        f"{method.upper()} {path}" for path, each in described.items() for method in METHODS & each.keys()
    }
    named = [named_operations(pages.prose(pages.read(page))) for page in (API, TICKETING, PAYMENTS, INVOICES)]
    about_mail = named_operations(pages.prose(pages.read(pages.DOCS / "operators/mail.md"))) & operations
    assert about_mail.union(*named) == operations


async def test_the_tour_of_ticketing_does_what_it_says(shared_platform, tmp_path):
    """Every example of docs/organizers/ticketing.md works in order and answers as documented."""
    variables = {"URL": shared_platform.url, "KEY": await shared_platform.key()}
    if shutil.which("curl") is None:
        variables |= with_stand_in(tmp_path)
    outputs = await run(TICKETING, shared_platform, tmp_path, variables)
    assert unexpected(TICKETING, outputs) == []
    compare(TICKETING, outputs)


def named_operations(text: str) -> set[str]:
    """The operations that a text names, written as `GET /path` or `GET, POST /path`."""
    found = re.findall(r"`([A-Z]+(?:, [A-Z]+)*) (/[^`\s]+)`", text)
    return {f"{method} {path}" for methods, path in found for method in methods.split(", ")}
