"""The operators' manual says what the code says: exit codes, log messages, metrics."""

from __future__ import annotations

import re

from tests.support.docs import pages
from tests.support.docs.log_messages import logged
from veltrix.cli.common.exit_codes import MEANINGS
from veltrix.observability.catalogue import CATALOGUE

OPERATORS = pages.DOCS / "operators"


def test_every_warning_and_error_is_explained():
    """The table of log messages has every warning and error of the source, and each message's level."""
    table = {
        pages.code(row[0]): row[1]
        for row in pages.rows(pages.section(pages.read(OPERATORS / "logs.md"), "Log messages"))
    }
    source = logged()
    loud = {message for message, level in source.items() if level != "info"}
    assert loud - table.keys() == set()
    quiet_or_loud = {message for message, level in table.items() if "," in level}
    assert {message: source.get(message) for message in table.keys() - quiet_or_loud} == {
        message: level for message, level in table.items() if message not in quiet_or_loud
    }


def test_exit_codes_are_those_of_the_command_line():
    """The table of exit codes has each code."""
    section = pages.section(pages.read(OPERATORS / "troubleshooting.md"), "Exit codes")
    assert [int(row[0]) for row in pages.rows(section)] == [int(code) for code in MEANINGS]


def test_named_metrics_exist():
    """Each metric that a page names is exposed by that name, with the label that it is asked for."""
    known = {metric.exposed: metric for metric in CATALOGUE}
    skipped = {"configuration.md", "metrics.md", "planning.md"}  # generated; or `process_s` is a JSON field
    text = "\n".join(pages.read(page) for page in OPERATORS.glob("*.md") if page.name not in skipped)
    named = re.findall(r"`(veltrix_[a-z_]+|process_[a-z_]+)(?:\{(\w+)=|`)", text)
    assert named
    for name, label in named:
        assert name in known, name
        assert not label or label in known[name].labels, f"{name}{{{label}}}"
