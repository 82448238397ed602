"""Backward compatibility: every public name in a release's `offered.txt` still exists.

The files list API operations, fields, pages, commands, settings, metrics and so on.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.paths import RELEASED
from tests.support.released.offered import public_interface

RELEASES = sorted(RELEASED.glob("*/offered.txt"))
# Lines removed on purpose, with the reason. Only list what no user can have relied on.
REMOVED_ON_PURPOSE: dict[str, str] = {
    'setting imports.body_max is "16 MiB" by default': "raised, so that the lists of large events fit",
    "setting imports.rows_max is 10000 by default": "raised likewise",
}


@pytest.fixture(scope="module")
def current_interface() -> set[str]:
    return set(public_interface())


@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.parent.name)
def test_released_interface_is_still_offered(release: Path, current_interface: set[str]):
    before = set(release.read_text(encoding="utf-8").splitlines())
    missing = sorted(before - current_interface - REMOVED_ON_PURPOSE.keys())
    if missing:
        heading = f"Released things stay. {release.parent.name} offered these, and the code no longer does:"
        pytest.fail("\n".join([heading, *missing]), pytrace=False)


def test_intentional_removals_were_released_and_no_longer_exist(current_interface: set[str]):
    assert RELEASES
    released = {line for path in RELEASES for line in path.read_text(encoding="utf-8").splitlines()}
    assert REMOVED_ON_PURPOSE.keys() <= released
    assert not REMOVED_ON_PURPOSE.keys() & current_interface
