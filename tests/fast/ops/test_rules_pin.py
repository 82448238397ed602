"""Tests what `veltrix doctor` says about the pinned rules version and the oldest version in use."""

import pytest

from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.domain.rules_versions import Fix
from veltrix.ops.findings import State
from veltrix.ops.rules_pin import judge_rules


@pytest.mark.parametrize(
    ("clustered", "remedy"),
    [(True, f"settings set processing.rules_version={NEWEST_RULES}"), (False, "and restart Veltrix")],
)
def test_a_pin_is_reported_with_what_it_holds_back(clustered, remedy):
    result = judge_rules(BASE_RULES, BASE_RULES, clustered=clustered)
    assert result.state is State.WARNING
    assert f"is pinned at {BASE_RULES}, which holds back rules {NEWEST_RULES}: " in result.said
    assert all(text in result.said for text in ("new features", *(fix.summary for fix in Fix)))
    assert result.remedy.endswith(remedy)


def test_a_partition_that_has_not_adopted_the_newest_rules_is_reported():
    result = judge_rules(NEWEST_RULES, BASE_RULES, clustered=True)
    assert result.state is State.WARNING
    assert f"still decides by rules {BASE_RULES}" in result.said


def test_a_pin_has_no_effect_after_the_newest_rules_were_adopted():
    assert judge_rules(BASE_RULES, NEWEST_RULES, clustered=False).state is State.OK
