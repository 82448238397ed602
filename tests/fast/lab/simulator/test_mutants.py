"""Tests the definitions of the fault simulator's mutants: deliberate bugs, applied as source patches, that a
specific invariant must detect.

No simulation runs here. `check` only verifies that a mutant's patches still fit the source. An `equivalent`
mutant has no detectable effect, and a `rare` one needs many runs.
"""

from __future__ import annotations

import pytest

from tests.support.simulator.mutants.catalogue import MUTANTS
from tests.support.simulator.mutants.planting import Mutant, Patch, StalePatchError, check

pytestmark = pytest.mark.extended

DETECTABLE_MUTANTS = [mutant for mutant in MUTANTS.values() if not mutant.equivalent]
QUICK_MUTANTS = [mutant for mutant in DETECTABLE_MUTANTS if not mutant.rare]
"""The mutants that short runs detect. `make mutants` covers the rare ones."""


def test_at_least_twenty_distinct_mutants_are_defined():
    assert len(QUICK_MUTANTS) >= 20
    assert sum(mutant.rare for mutant in DETECTABLE_MUTANTS) <= 16
    assert len({mutant.patches for mutant in MUTANTS.values()}) == len(MUTANTS)
    assert all(mutant.breaks and mutant.patches for mutant in MUTANTS.values())


@pytest.mark.parametrize("mutant", MUTANTS.values(), ids=lambda mutant: mutant.name)
def test_mutant_patch_applies_once_and_compiles(mutant):
    check(mutant)


@pytest.mark.parametrize("mutant", DETECTABLE_MUTANTS, ids=lambda mutant: mutant.name)
def test_a_crash_does_not_count_as_finding_a_bug(mutant):
    """`own_complaints` keeps only the violations of the invariant that the mutant is meant to break."""
    crashes = ["request_failed: KeyError: 'seat'", "stalled: not done at 1810 simulated seconds"]
    assert mutant.own_complaints(crashes) == []


def test_missing_or_ambiguous_patch_target_is_rejected():
    with pytest.raises(StalePatchError, match=r"veltrix\.domain\.decider"):
        check(Mutant("gone", "nothing", (Patch("veltrix.domain.decider", "no such text", ""),)))
    with pytest.raises(StalePatchError, match="times, not once"):
        check(Mutant("twice", "nothing", (Patch("veltrix.domain.decider", "import", ""),)))
    with pytest.raises(StalePatchError, match="there is no module"):
        check(Mutant("nowhere", "nothing", (Patch("veltrix.domain.nowhere", "import", ""),)))


def test_a_replacement_with_an_undefined_name_is_refused():
    """The resulting `NameError` could be mistaken for detecting the bug."""
    start = "from __future__ import annotations\n"
    patch = Patch("veltrix.domain.decider", start, f"{start}def stale(): return renamed_since\n")
    with pytest.raises(StalePatchError, match="does not define renamed_since"):
        check(Mutant("stale", "nothing", (patch,)))
