"""A pytest plugin that ends a run with a summary: recorded values, slow tests, and what did not run."""

from collections import Counter
from collections.abc import Iterable, Iterator

import pytest

from tests.support.engines import MISSING
from tests.support.tiers import Tier

QUICK_MAX_S = 10
MARKED_QUICK_MAX_S = 60
"""A test that is marked `quick` was chosen although it is expensive."""
EXTENDED_MAX_S = 180


def too_slow_lines(tier: str | None, reports: Iterable[pytest.TestReport]) -> Iterator[str]:
    """Name the tests that took too long for their tier. A busy machine also causes that, so none fails."""
    if tier not in (Tier.QUICK, Tier.EXTENDED):
        return
    too_slow = [report for report in reports if report.duration > _max_s(tier, report)]
    if too_slow:
        marker = "extended" if tier == Tier.QUICK else "slow"
        yield f"Tests that are too slow for the {tier} tier (speed them up, or mark them `{marker}`):"
    for report in sorted(too_slow, key=lambda report: -report.duration):
        yield f"{report.duration:>4.0f} s  {report.nodeid}"


def _max_s(tier: str, report: pytest.TestReport) -> int:
    if tier == Tier.EXTENDED:
        return EXTENDED_MAX_S
    return MARKED_QUICK_MAX_S if Tier.QUICK in report.keywords else QUICK_MAX_S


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
    lines += too_slow_lines(terminalreporter.config.getoption("--tier"), stats.get("passed", ()))
    lines += skipped_lines(
        report.longrepr[2].removeprefix("Skipped: ") for report in stats.get("skipped", ())
    )
    if lines:
        terminalreporter.section("summary")
        terminalreporter.write_line("\n".join(lines))
