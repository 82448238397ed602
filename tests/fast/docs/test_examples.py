"""The examples in the documents do what the documents say, on a real platform.

Blocks of a page that are marked `sh example` are run in order by one shell; `retry` repeats a block until
it succeeds. A block marked `json answer` (or `json lines`) has the shape of what the block before it printed:
every name in it must be there with the same type, and the words in `SAME` must be the same.
"""

from __future__ import annotations

import re
import shlex

from tests.support.docs import curl, pages
from tests.support.docs.examples import examples
from tests.support.paths import ROOT

README, API = ROOT / "README.md", pages.DOCS / "api/index.md"
TICKETING, PAYMENTS, INVOICES = [
    pages.DOCS / "organizers" / f"{name}.md" for name in ("ticketing", "payments", "invoices")
]


def test_the_stand_in_knows_every_option():
    """Each curl command of the documents can be read by our own curl, where there is no other."""
    for page in (README, API, TICKETING):
        for block in examples(page):
            joined = block.text.replace("\\\n", " ")
            for command in re.findall(r"\bcurl ((?:[^|\n'\"]|'[^']*'|\"(?:[^\"\\]|\\.)*\")*)", joined):
                words = shlex.split(re.sub(r"<<'END'.*| \|\| true.*|\)$|; }$", "", command.strip()))
                curl.parser().parse_args(words)
