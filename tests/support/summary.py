"""A pytest plugin that ends a run with a short summary: recorded values, and what did not run."""

from collections import Counter
from collections.abc import Iterable, Iterator

import pytest

from tests.support.engines import MISSING


def skipped_lines(reasons: Iterable[str]) -> Iterator[str]:
    """Describe the skipped tests, given the reason of each."""
    missing, other = Counter(), Counter()
    for reason in reasons:
        (missing if reason.startswith(MISSING) else other)[reason.removeprefix(MISSING)] += 1
    if other:
        yield f"Tests that do not apply here: {other.total()}"
        yield from _by_reason(other)
    if missing:
        yield f"Tests that did not run, because something is missing: {missing.total()}"
        yield from _by_reason(missing)
        yield "To install the missing tools, run: make test-tools"


def _by_reason(counts: Counter[str]) -> Iterator[str]:
    for reason, count in counts.most_common():
        yield f"{count:>6}  {reason}"


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter):
    """Print the summary after the list of failures, so that it stays in view."""
    yield
    stats = terminalreporter.stats
    lines = [
        f"{name}: {value}" for report in stats.get("passed", ()) for name, value in report.user_properties
    ]
    lines += skipped_lines(
        report.longrepr[2].removeprefix("Skipped: ") for report in stats.get("skipped", ())
    )
    if lines:
        terminalreporter.section("summary")
        terminalreporter.write_line("\n".join(lines))
