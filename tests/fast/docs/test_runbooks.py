"""docs/runbooks.md has a section for each alert, and each section says what an operator needs."""

from __future__ import annotations

import re

import pytest

from tests.support.docs import pages
from tests.support.docs.log_messages import logged
from tests.support.observability import promql
from veltrix.observability.rules.alerts import alerts

RUNBOOKS = pages.DOCS / "runbooks.md"
NAMES = sorted({alert.name for alert in alerts()})
PARTS = ["Check", "Fix"]


def sections() -> dict[str, str]:
    """Each section of the third level by its heading."""
    found = re.split(r"^### (.+)$", pages.read(RUNBOOKS), flags=re.MULTILINE)[1:]
    return {heading: text.split("\n## ")[0] for heading, text in zip(found[::2], found[1::2], strict=True)}


def test_each_alert_has_its_section_and_no_other_is_there():
    """One section an alert, none more, and none twice."""
    headings = re.findall(r"^### (.+)$", pages.read(RUNBOOKS), re.MULTILINE)
    assert sorted(headings) == NAMES


@pytest.mark.parametrize("name", NAMES)
def test_a_section_says_where_to_look_and_what_to_do(name):
    """Each section has its parts in order, and each of them says something."""
    found = re.findall(r"^- \*\*(.+?)\*\*: (.+)", sections()[name], re.MULTILINE)
    assert [part for part, _ in found] == PARTS
    assert all(len(text) > 10 for _, text in found)


@pytest.mark.parametrize("name", NAMES)
def test_what_a_section_asks_prometheus_exists(name):
    """Metrics and labels that a section names are exposed."""
    asked = [text for text in re.findall(r"`([^`]+)`", sections()[name]) if "veltrix_" in text]
    assert [it for text in asked for it in promql.wrong(text)] == []


def test_the_log_messages_to_check_exist():
    """A name that a check looks for in a log is a message of the source."""
    checks = re.findall(r"\*\*Check\*\*: (.+?)\*\*Fix", pages.read(RUNBOOKS), re.DOTALL)
    in_logs = " ".join(check for check in checks if re.search(r"\blogs?\b", check))
    named = set(re.findall(r"`(?!veltrix_)([a-z]+_[a-z_]+)`", in_logs))
    assert "appends_fail" in named
    assert named - logged().keys() <= {"notice_not_delivered"}  # logged at a level that varies


def test_the_links_of_alerts_lead_to_headings():
    """The anchor in an alert's runbook_url is that of its heading."""
    assert {alert.anchor for alert in alerts()} <= set(pages.headings(pages.read(RUNBOOKS)))
