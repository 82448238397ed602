"""Tests for turning failed health checks and errors into the diagnoses that `/readyz` shows to operators.

A `Diagnosis` consists of a check's name, a problem and a remedy.
"""

from __future__ import annotations

import pytest

from veltrix.observability.diagnosis import (
    DIAGNOSES_SHOWN,
    Diagnosis,
    by_partition,
    collect_diagnoses,
    diagnosis_from_error,
    is_ready,
)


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
def test_remedy_in_an_error_message_overrides_the_default(error, problem, remedy):
    """The default remedy is "start it".

    An error's own remedy is its second sentence, or follows its last semicolon.
    """
    assert diagnosis_from_error("log", "No log", error, "start it") == Diagnosis("log", problem, remedy)


def test_partitions_with_the_same_problem_share_one_diagnosis():
    diagnoses = by_partition("deciding", {0: "refused", 3: "other", 1: "refused"}, "stopped")
    assert [diagnosis.problem for diagnosis in diagnoses] == [
        "partitions 0 to 1: stopped: refused",
        "partition 3: stopped: other",
    ]


def test_every_failing_check_is_explained_once():
    """Addresses are also masked, the list is bounded, and the optional `reply_slot_held` does not affect
    readiness.
    """
    checks = {"started": True, "ledger_answers": False, "reply_slot_held": False, "new_check": False}
    diagnoses = [Diagnosis("ledger_answers", "refused for ada@example.org")] * 2
    reported = collect_diagnoses(checks, diagnoses)
    assert [diagnosis.check for diagnosis in reported] == ["ledger_answers", "reply_slot_held", "new_check"]
    assert reported[0].problem == "refused for [masked]"
    assert all(diagnosis.remedy for diagnosis in reported[1:])
    assert not is_ready(checks)
    assert is_ready({"started": True, "reply_slot_held": False})
    many = [Diagnosis("x", str(number)) for number in range(1_000)]
    assert len(collect_diagnoses({}, many)) == DIAGNOSES_SHOWN
