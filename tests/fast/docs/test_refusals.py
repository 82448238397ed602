"""Checks that docs/api/problems.md lists every API error code with its HTTP status and a remedy.

Refusals come from the business rules, and `REJECTIONS` are all other errors.
"""

from __future__ import annotations

import re

import pytest

from tests.support.docs import pages
from veltrix.domain.outcomes import Refusal
from veltrix.foundation.web.problem_codes import REFUSALS, REJECTIONS

STATUSES_BY_HEADING = {
    "Refusals": {refusal.value: REFUSALS[refusal] for refusal in Refusal},
    "Other problems": REJECTIONS,
}


@pytest.mark.parametrize("heading", STATUSES_BY_HEADING)
def test_table_lists_every_error_code_in_source_order(heading):
    table = list(pages.rows(pages.section(pages.read(pages.DOCS / "api/problems.md"), heading)))
    documented = [(code, int(row[1])) for row in table for code in re.findall(r"`(\w+)`", row[0])]
    assert documented == list(STATUSES_BY_HEADING[heading].items())
    # The explanatory columns must be filled in with whole sentences.
    assert all(cell.endswith(".") for row in table for cell in row[2:])
