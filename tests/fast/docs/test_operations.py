"""The operators' manual says what the code says: log messages and metrics."""

from __future__ import annotations

import re

from tests.support.docs import pages
from tests.support.docs.log_messages import logged
from veltrix.adapters.postgres.roles import ROLES
from veltrix.observability.catalogue import CATALOGUE

OPERATORS = pages.DOCS / "operators"
LEVEL_VARIES = {"clock_wrong", "notice_not_delivered"}


def test_every_warning_and_error_is_explained():
    """The log messages of the manual are the warnings and errors of the source, each listed once."""
    rows = pages.rows(pages.section(pages.read(OPERATORS / "logs.md"), "Log messages"))
    listed = [message for row in rows for message in re.findall(r"`(\w+)`", row[0])]
    loud = {message for message, level in logged().items() if level != "info"}
    assert sorted(listed) == sorted(loud | LEVEL_VARIES)


def test_named_metrics_exist():
    """Each metric that a page names is exposed by that name, with the label that it is asked for."""
    known = {metric.exposed: metric for metric in CATALOGUE}
    skipped = {"configuration.md", "metrics.md"}  # generated
    text = "\n".join(pages.read(page) for page in OPERATORS.glob("*.md") if page.name not in skipped)
    named = re.findall(r"`(veltrix_[a-z_]+|process_[a-z_]+)(?:\{(\w+)=|`)", text)
    assert named
    for name, label in named:
        assert name in known or name in ROLES, name
        assert not label or label in known[name].labels, f"{name}{{{label}}}"
