"""Nothing that a release offered disappears."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.paths import RELEASED
from tests.support.released.offered import offered

RELEASES = sorted(RELEASED.glob("*/offered.txt"))
# Lines of those files that are gone on purpose, with the reason: only what nobody can have relied on.
GONE: dict[str, str] = {
    'setting imports.body_max is "16 MiB" by default': "raised, so that the lists of large events fit",
    "setting imports.rows_max is 10000 by default": "raised likewise",
}


@pytest.fixture(scope="module")
def today() -> set[str]:
    """What is offered now."""
    return set(offered())


@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.parent.name)
def test_what_was_offered_stays(release: Path, today: set[str]):
    """Every operation, parameter, field, value, problem, page, command, setting with its default, variable,
    metric, label, mail variable and webhook field that a release offered first is still there."""
    before = set(release.read_text(encoding="utf-8").splitlines())
    gone = sorted(before - today - GONE.keys())
    if gone:
        said = f"Released things stay. {release.parent.name} offered these, and the code no longer does:"
        pytest.fail("\n".join([said, *gone]), pytrace=False)


def test_what_is_gone_was_released(today: set[str]):
    """An entry of `GONE` names something that a release offered, and that nobody offers any more."""
    assert RELEASES
    released = {line for path in RELEASES for line in path.read_text(encoding="utf-8").splitlines()}
    assert GONE.keys() <= released
    assert not GONE.keys() & today
