"""Checks the log messages and metrics in the operators' manual against the code."""

from __future__ import annotations

import re

from tests.support.docs import pages
from tests.support.docs.log_messages import logged
from veltrix.adapters.postgres.roles import ROLES
from veltrix.observability.catalogue import CATALOGUE

OPERATORS = pages.DOCS / "operators"
# `logged()` maps each log message in the source to its level. These messages have no fixed level.
LEVEL_VARIES = {"clock_wrong", "notice_not_delivered"}


def test_every_warning_and_error_is_explained():
    rows = pages.rows(pages.section(pages.read(OPERATORS / "logs.md"), "Log messages"))
    listed = [message for row in rows for message in re.findall(r"`(\w+)`", row[0])]
    warnings_and_errors = {message for message, level in logged().items() if level != "info"}
    assert sorted(listed) == sorted(warnings_and_errors | LEVEL_VARIES)


def test_documented_metrics_and_labels_exist():
    known = {metric.exposed: metric for metric in CATALOGUE}
    skipped = {"configuration.md", "metrics.md"}  # generated
    text = "\n".join(pages.read(page) for page in OPERATORS.glob("*.md") if page.name not in skipped)
    named = re.findall(r"`(veltrix_[a-z_]+|process_[a-z_]+)(?:\{(\w+)=|`)", text)
    assert named
    for name, label in named:
        # Names of database roles have the same prefix as metrics.
        assert name in known or name in ROLES, name
        assert not label or label in known[name].labels, f"{name}{{{label}}}"
