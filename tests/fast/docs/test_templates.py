"""Checks that docs/api/templates.md lists all kinds, variables and filters of the e-mail templates.

Variables that contain personal data must be marked "(personal)".
"""

from __future__ import annotations

import re

from tests.support.docs import pages
from veltrix.domain.mail.kinds import TEMPLATED
from veltrix.services.notification.mail.custom_text_language import FILTERS
from veltrix.services.notification.mail.custom_texts import VARIABLES

PAGE = pages.DOCS / "api/templates.md"


def documented_names(heading: str) -> set[str]:
    """Return the names in the first column of a section's table."""
    table = pages.rows(pages.section(pages.read(PAGE), heading))
    return {name for row in table for name in re.findall(r"`(\w+)`", row[0])}


def test_every_kind_and_variable_is_listed():
    assert documented_names("Kinds") == {kind.value for kind in TEMPLATED}
    assert documented_names("Variables") == {variable.name for variable in VARIABLES}
    personal = {
        re.findall(r"`(\w+)`", row[0])[0]
        for row in pages.rows(pages.section(pages.read(PAGE), "Variables"))
        if "(personal)" in row[0]
    }
    assert personal == {variable.name for variable in VARIABLES if variable.personal}
    for name in FILTERS - {"e", "escape"}:
        assert f"`{name}`" in pages.read(PAGE)
