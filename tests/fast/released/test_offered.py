"""Backward compatibility: every public name that was released still exists, unless `removed.py` lists it.

The names are API operations, fields, pages, commands, settings, metrics and so on.
"""

from __future__ import annotations

import re

import pytest

from tests.support.released.offered import public_interface, released_interface
from tests.support.released.removed import REMOVED_LINES, REMOVED_OPERATIONS

REMOVED = re.compile("|".join(REMOVED_LINES))


@pytest.fixture(scope="module")
def current_interface() -> set[str]:
    return set(public_interface())


def test_released_interface_is_still_offered(current_interface: set[str]):
    missing = sorted(line for line in released_interface() - current_interface if not REMOVED.fullmatch(line))
    if missing:
        heading = "Released things stay. A release offered these, and the code no longer does:"
        pytest.fail("\n".join([heading, *missing]), pytrace=False)


def test_intentional_removals_were_released_and_no_longer_exist(current_interface: set[str]):
    missing = released_interface() - current_interface
    for pattern in REMOVED_LINES:
        assert any(re.fullmatch(pattern, line) for line in missing), pattern
    assert list(filter(REMOVED.fullmatch, current_interface)) == []


def test_each_removed_operation_has_its_replacement(current_interface: set[str]):
    for removed in REMOVED_OPERATIONS:
        assert f"operation {removed.method} {removed.replacement.partition('?')[0]}" in current_interface
