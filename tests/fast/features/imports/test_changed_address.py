"""Tests the warning about a guest whose e-mail address differs between two versions of a list."""

import pytest

from tests.support.imports.files import CAPACITY_100, import_file
from tests.support.platform import running_platform

HEADINGS = "Name,Email\n"
OLD_ROW = "Luc Petit,luc@example.org\n"
NEW_ROW = "Luc Petit,luc.petit@example.org\n"


@pytest.mark.parametrize("query", ["", "?dry_run=true"])
@pytest.mark.parametrize(
    ("rows", "warns"),
    [(NEW_ROW, True), (NEW_ROW + OLD_ROW, False), ("Luc Grand,grand@example.org\n", False)],
    ids=["changed address", "namesake of a guest who is still listed", "another name"],
)
async def test_row_warns_if_its_guest_was_imported_with_an_address_that_the_list_lacks(query, rows, warns):
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100, categories=[{"key": "std"}])
        await import_file(platform, event, (HEADINGS + OLD_ROW).encode())
        (report, *_), _ = await import_file(platform, event, (HEADINGS + rows).encode(), query=query)
        assert report["result"] == "accepted"
        assert ("with another e-mail address" in str(report.get("warnings"))) is warns
