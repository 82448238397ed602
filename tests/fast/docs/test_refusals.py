"""docs/api/problems.md has every problem with its status and what to do."""

from __future__ import annotations

import re

import pytest

from tests.support.docs import pages
from veltrix.domain.outcomes import Refusal
from veltrix.web.problem_codes import REFUSALS, REJECTIONS

LISTS = {
    "Refusals": {refusal.value: REFUSALS[refusal] for refusal in Refusal},
    "Other problems": REJECTIONS,
}


@pytest.mark.parametrize("heading", LISTS)
def test_every_problem_is_explained(heading):
    """The table has every code in the code's order, each with its status and a remedy."""
    table = list(pages.rows(pages.section(pages.read(pages.DOCS / "api/problems.md"), heading)))
    found = [(code, int(row[1])) for row in table for code in re.findall(r"`(\w+)`", row[0])]
    assert found == list(LISTS[heading].items())
    assert all(cell.endswith(".") for row in table for cell in row[2:])
