"""Problems in words, made from checks and errors."""

from __future__ import annotations

import pytest

from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis, by_partition, diagnosed, is_ready, of_error


@pytest.mark.parametrize(
    ("error", "problem", "remedy"),
    [
        ("refused", "No log: refused", "start it"),
        ("a: refused; b: refused; check DNS", "No log: a: refused; b: refused", "check DNS"),
        (
            "it is gone. Stop, restore it; if it is lost, run: x",
            "No log: it is gone",
            "stop, restore it; if it is lost, run: x",
        ),
        ("they differ. Restore both.", "No log: they differ", "restore both"),
    ],
)
def test_the_remedy_in_an_error_comes_before_the_usual_one(error, problem, remedy):
    """An error that knows what to do is split into problem and remedy."""
    assert of_error("log", "No log", error, "start it") == Diagnosis("log", problem, remedy)


def test_partitions_with_the_same_problem_are_one():
    """An outage of an engine is one line, not one for each of a thousand partitions."""
    found = by_partition("deciding", {0: "refused", 3: "other", 1: "refused"}, "stopped")
    assert [one.problem for one in found] == [
        "partitions 0 to 1: stopped: refused",
        "partition 3: stopped: other",
    ]


def test_every_failing_check_is_explained_once():
    """What was found explains its check; any other gets a sentence, and only optional ones leave a process
    ready. The list is bounded, and shows no addresses of people."""
    checks = {"started": True, "ledger_answers": False, "reply_slot_held": False, "new_check": False}
    found = [Diagnosis("ledger_answers", "refused for ada@example.org")] * 2
    told = diagnosed(checks, found)
    assert [one.check for one in told] == ["ledger_answers", "reply_slot_held", "new_check"]
    assert told[0].problem == "refused for [masked]"
    assert all(one.remedy for one in told[1:])
    assert not is_ready(checks)
    assert is_ready({"started": True, "reply_slot_held": False})
    many = [Diagnosis("x", str(number)) for number in range(1_000)]
    assert len(diagnosed({}, many)) == limits.DIAGNOSES_SHOWN
