"""Tests for the summary at the end of a test run."""

from tests.support.engines import MISSING
from tests.support.summary import skipped_lines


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
