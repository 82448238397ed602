"""A pytest plugin that divides the tests into tiers, and runs one of them with `--tier`.

A test's folder decides, unless it is marked `quick` or `extended`.

The innermost marker wins. Write markers in full in the test file, because files are chosen by their text.
"""

import re
from enum import StrEnum
from functools import cache
from pathlib import Path

import pytest

_MODULE_IS_EXTENDED = re.compile(r"^pytestmark = (\[[^]]*)?pytest\.mark\.extended\b", re.MULTILINE)


class Tier(StrEnum):
    """A part of the tests. Continuous integration runs all, and each test is in exactly one."""

    RULES = "rules"  # make check
    QUICK = "quick"  # make test
    EXTENDED = "extended"  # make test-extended


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=[tier.value for tier in Tier], help="run only the tests of this tier")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import the files of other tiers. None leaves the decision to pytest."""
    tier = config.getoption("--tier")
    if not tier or not collection_path.match("test_*.py"):
        return None
    return None if may_contain(collection_path, Tier(tier), config.rootpath) else True


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect other tiers. This follows the sampling of `alike` cases, so the tiers divide one sample."""
    if tier := config.getoption("--tier"):
        config.hook.pytest_deselected(items=[item for item in items if _tier_of(item) != tier])
        items[:] = [item for item in items if _tier_of(item) == tier]


def _tier_of(item: pytest.Item) -> Tier:
    """Return a test's tier. A case's marker overrides its function's, which overrides its module's."""
    root = item.config.rootpath
    markers = [marker.name for node in item.listchain() for marker in node.own_markers]
    marked = [Tier(name) for name in markers if name in (Tier.QUICK, Tier.EXTENDED)]
    tier = marked[-1] if marked else _tier_of_folder(item.path, root)
    return tier if may_contain(item.path, tier, root) else Tier.EXTENDED


@cache
def may_contain(file: Path, tier: Tier, root: Path) -> bool:
    """Return whether a test file can have tests of a tier, judging by its text, because importing is slow.

    The extended tier imports every file and takes whatever the others leave, so no test can get lost.
    """
    if tier == Tier.EXTENDED:
        return True
    source = file.read_text(encoding="utf-8")
    if f"pytest.mark.{tier}" in source:
        return True
    return tier == _tier_of_folder(file, root) and not _MODULE_IS_EXTENDED.search(source)


def _tier_of_folder(file: Path, root: Path) -> Tier:
    if file.is_relative_to(root / "tests/fast/project"):
        return Tier.RULES
    return Tier.QUICK if file.is_relative_to(root / "tests/fast") else Tier.EXTENDED
