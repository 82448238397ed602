"""The simulator detects mutants, which are deliberately injected bugs.

By default, four mutants show that the search works. `pytest --full` tests all mutants that are quick to
detect, and `make mutants` tests all.
"""

from __future__ import annotations

import pytest

from tests.support.simulator.mutants.catalogue import MUTANTS
from tests.support.simulator.mutants.matrix import look_for

QUICK_MUTANTS = [mutant for mutant in MUTANTS.values() if not mutant.equivalent and not mutant.rare]
"""The mutants that change behaviour (not `equivalent`) and need no long search (not `rare`)."""
SAMPLE = [
    MUTANTS["oversold by one, refused by the ledger"],
    MUTANTS["offset before effects"],
    MUTANTS["money that goes back is a sale"],
    MUTANTS["a bounce leaves its mail accepted"],
]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Parametrize over the sample, or over all quick mutants with `--full`."""
    if "mutant" in metafunc.fixturenames:
        mutants = QUICK_MUTANTS if metafunc.config.getoption("--full") else SAMPLE
        metafunc.parametrize("mutant", mutants, ids=lambda mutant: mutant.name)


def test_mutant_violates_the_expected_invariant(mutant):
    search = look_for(mutant.name)
    assert search.passed, f"not found in {search.runs} runs; other invariants violated: {search.others}"
