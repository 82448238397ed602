"""Planted bugs are found: one for every fourth promise, always the same ones.

`pytest --full` plants all that are quickly found; `make mutants` all, and looks for them by seeds alone.
"""

from __future__ import annotations

import pytest

from tests.support.simulator.mutants.catalogue import MUTANTS
from tests.support.simulator.mutants.matrix import look_for

SECONDS = 10.0
SHORT = [mutant for mutant in MUTANTS.values() if not mutant.equivalent and not mutant.rare]
SAMPLE = list({mutant.breaks: mutant for mutant in reversed(SHORT)}.values())[::4]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Plants a sample, or all."""
    if "planted" in metafunc.fixturenames:
        planted = SHORT if metafunc.config.getoption("--full") else SAMPLE
        metafunc.parametrize("planted", planted, ids=lambda mutant: mutant.name)


@pytest.mark.timeout(600)  # a process of its own, and how fast it is depends on the machine
def test_a_planted_bug_is_found(planted):
    """Its saved scenario fails with it, or one of its seeds with the faults that bring it out."""
    row = look_for(planted.name, 0, planted.seeds, SECONDS, helped=True)
    assert row.found is not None, f"{planted.name} was not found in {row.runs} runs"
