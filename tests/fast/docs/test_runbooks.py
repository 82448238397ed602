"""Checks that docs/runbooks.md has a section with a check and a fix for each Prometheus alert.

The metrics and log messages that the sections mention must exist in the code.
"""

from __future__ import annotations

import re

import pytest

from tests.support.docs import pages
from tests.support.docs.log_messages import logged
from tests.support.observability import promql
from veltrix.observability.rules.alerts import alerts

pytestmark = pytest.mark.extended

RUNBOOKS = pages.DOCS / "runbooks.md"
ALERT_NAMES = sorted({alert.name for alert in alerts()})
REQUIRED_PARTS = ["Check", "Fix"]


def sections() -> dict[str, str]:
    """Return the text of each third-level section by its heading."""
    parts = re.split(r"^### (.+)$", pages.read(RUNBOOKS), flags=re.MULTILINE)[1:]
    return {heading: text.split("\n## ")[0] for heading, text in zip(parts[::2], parts[1::2], strict=True)}


def test_each_alert_has_exactly_one_section():
    headings = re.findall(r"^### (.+)$", pages.read(RUNBOOKS), re.MULTILINE)
    assert sorted(headings) == ALERT_NAMES


@pytest.mark.parametrize("name", ALERT_NAMES)
def test_section_has_a_check_and_a_fix(name):
    parts = re.findall(r"^- \*\*(.+?)\*\*: (.+)", sections()[name], re.MULTILINE)
    assert [part for part, _ in parts] == REQUIRED_PARTS
    assert all(len(text) > 10 for _, text in parts)


@pytest.mark.parametrize("name", ALERT_NAMES)
def test_queries_use_existing_metrics_and_labels(name):
    queries = [text for text in re.findall(r"`([^`]+)`", sections()[name]) if "veltrix_" in text]
    assert [error for text in queries for error in promql.unknown_names(text)] == []


def test_the_log_messages_to_check_exist():
    checks = re.findall(r"\*\*Check\*\*: (.+?)\*\*Fix", pages.read(RUNBOOKS), re.DOTALL)
    in_logs = " ".join(check for check in checks if re.search(r"\blogs?\b", check))
    named = set(re.findall(r"`(?!veltrix_)([a-z]+_[a-z_]+)`", in_logs))
    # One known message proves that the extraction works.
    assert "appends_fail" in named
    assert named - logged().keys() <= {"notice_not_delivered"}  # logged at a level that varies


def test_runbook_url_of_each_alert_points_to_a_heading():
    assert {alert.anchor for alert in alerts()} <= set(pages.headings(pages.read(RUNBOOKS)))
