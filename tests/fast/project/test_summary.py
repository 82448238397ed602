"""Tests for the summary at the end of a test run."""

import pytest

from tests.support.engines import MISSING
from tests.support.summary import skipped_lines, too_slow_lines


def test_summary_counts_the_tests_that_lack_a_tool_and_gives_one_command():
    reasons = [f"{MISSING}strace", f"{MISSING}Chromium", "only for Linux", f"{MISSING}Chromium"]
    assert list(skipped_lines(reasons)) == [
        "Tests that do not apply here: 1",
        "     1  only for Linux",
        "Tests that did not run, because something is missing: 3",
        "     2  Chromium",
        "     1  strace",
        "To install the missing tools, run: make test-tools",
    ]


def test_summary_asks_for_no_installation_if_nothing_is_missing():
    assert "make test-tools" not in " ".join(skipped_lines(["only for Linux"]))


def passed(name, duration_s, *markers):
    keywords = dict.fromkeys(markers, 1)
    return pytest.TestReport(name, ("", 0, ""), keywords, "passed", None, "call", duration=duration_s)


def test_summary_names_the_tests_that_are_too_slow_for_their_tier():
    reports = [
        passed("short", 1),
        passed("long", 30),
        passed("chosen", 30, "quick"),
        passed("endless", 900, "quick"),
    ]
    assert list(too_slow_lines("quick", reports)) == [
        "Tests that are too slow for the quick tier (speed them up, or mark them `extended`):",
        " 900 s  endless",
        "  30 s  long",
    ]
    assert list(too_slow_lines("extended", reports))[1:] == [" 900 s  endless"]
    assert list(too_slow_lines("extended", reports[:-1])) == []
    assert list(too_slow_lines(None, reports)) == []
