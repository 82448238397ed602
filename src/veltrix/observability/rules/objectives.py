"""Service level objectives, and alerts on their burn rates.

An objective allows a share of failures over 30 days, the error budget. At a burn rate of 1 the budget lasts
30 days, at 14.4 two days. An alert fires when both a long and a short window exceed a burn rate: the long one
shows that it matters, the short one that it continues (Google's Site Reliability Workbook, chapter 5).

The objectives cannot count requests that reach no process, commands that still wait, or waiting and dead
notices. Separate alerts cover those.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, NamedTuple

from veltrix.observability.rules.model import Alert, Group, Recording, Severity

PERIOD: Final = "30d"
# Minimum number of failures in the long window, so that single failures at low traffic cause no alert.
MIN_FAILURES: Final = 5
INTERVAL_S: Final = 30


class Burn(NamedTuple):
    """A pair of windows, the burn rate that both must exceed, and the severity."""

    long: str
    short: str
    rate: float
    hold: str
    """How long the condition must last before the alert fires (Prometheus's `for`)."""
    severity: Severity


BURNS: Final = (
    Burn("1h", "5m", 14.4, "2m", Severity.CRITICAL),  # 2 % of the budget within the hour
    Burn("6h", "30m", 6.0, "5m", Severity.CRITICAL),  # 5 % within six hours
    Burn("1d", "2h", 3.0, "15m", Severity.WARNING),  # 10 % within the day
    Burn("3d", "6h", 1.0, "1h", Severity.WARNING),  # 10 % within three days
)
# The longer windows, which are computed from the recorded five-minute rates.
WINDOWS: Final = ("30m", "1h", "2h", "6h", "1d", "3d")


@dataclass(frozen=True, slots=True)
class Objective:
    """A target share of successful operations over 30 days."""

    name: str
    target: float
    alert: str
    """The name of the alert."""
    promise: str
    """The objective as a sentence, for the alert's summary."""
    failed: str
    """A phrase that describes the failures, for the alert's description."""
    events: str
    """PromQL for the rate of all operations per second, over five minutes."""
    errors: str
    """PromQL for the rate of failed operations per second, over five minutes."""

    @property
    def budget(self) -> float:
        """The share of events that may fail."""
        return round(1 - self.target, 9)


# Only requests that write count for this objective.
_WRITES: Final = 'method=~"POST|PUT|PATCH|DELETE"'

ACCEPTED: Final = Objective(
    name="accepted",
    target=0.9999,
    alert="VeltrixAcceptedBudgetBurns",
    promise="99.99 % of requests that ask for something are answered without an error of ours",
    failed="requests were answered with 5xx",
    events=f"sum(rate(veltrix_http_requests_total{{{_WRITES}}}[5m]))",
    errors=(
        f'sum(rate(veltrix_http_requests_total{{{_WRITES}, status="5xx"}}[5m]))\n'
        # Without any 5xx series, the result would be empty instead of 0.
        f"or 0 * sum(rate(veltrix_http_requests_total{{{_WRITES}}}[5m]))"
    ),
)
DECIDED: Final = Objective(
    name="decided",
    target=0.999,
    alert="VeltrixDecidedBudgetBurns",
    promise="99.9 % of commands are decided, and their facts published, within 1 s",
    failed="commands took longer than 1 s",
    events="sum(rate(veltrix_decision_seconds_count[5m]))",
    errors=(
        "clamp_min(sum(rate(veltrix_decision_seconds_count[5m]))\n"
        '- sum(rate(veltrix_decision_seconds_bucket{le="1.0"}[5m])), 0)'
    ),
)
NOTICES: Final = Objective(
    name="notices",
    target=0.999,
    alert="VeltrixNoticesBudgetBurns",
    promise="99.9 % of notices are accepted by their channel within 60 s of the command",
    failed="notices took longer than 60 s",
    events="sum(rate(veltrix_notice_delivery_seconds_count[5m]))",
    errors=(
        "clamp_min(sum(rate(veltrix_notice_delivery_seconds_count[5m]))\n"
        '- sum(rate(veltrix_notice_delivery_seconds_bucket{le="60.0"}[5m])), 0)'
    ),
)
PAGES: Final = Objective(
    name="pages",
    target=0.9999,
    alert="VeltrixPagesBudgetBurns",
    promise="99.99 % of pages and forms get no error page",
    failed="visitors got error pages",
    events="sum(rate(veltrix_pages_total[5m]))",
    errors='sum(rate(veltrix_pages_total{outcome="failed"}[5m]))',
)
# A waiting page is no error, but an outage must not hide behind waiting pages.
WAITING: Final = Objective(
    name="waiting",
    target=0.999,
    alert="VeltrixWaitingBudgetBurns",
    promise="99.9 % of pages and forms get no waiting page",
    failed="visitors got waiting pages",
    events=PAGES.events,
    errors='sum(rate(veltrix_pages_total{outcome="waiting"}[5m]))',
)
OBJECTIVES: Final = (ACCEPTED, DECIDED, NOTICES, PAGES, WAITING)


def recordings(objective: Objective) -> list[Recording]:
    """Record events, errors, the burn rate over each window, and the remaining budget."""
    labels = {"objective": objective.name}
    selector = f'{{objective="{objective.name}"}}'

    def ratio(window: str) -> str:
        return (
            f"avg_over_time(veltrix:objective_errors:rate5m{selector}[{window}])\n"
            f"/ (avg_over_time(veltrix:objective_events:rate5m{selector}[{window}]) > 0)\n"
            f"/ {objective.budget:g}"
        )

    rules = [
        Recording("veltrix:objective_events:rate5m", objective.events, labels),
        Recording("veltrix:objective_errors:rate5m", objective.errors, labels),
        Recording(
            "veltrix:objective_burn:rate5m",
            f"veltrix:objective_errors:rate5m{selector}\n"
            f"/ (veltrix:objective_events:rate5m{selector} > 0)\n"
            f"/ {objective.budget:g}",
            labels,
        ),
    ]
    # Longer windows use the recorded five-minute rates, which are only a few series.
    rules += [Recording(f"veltrix:objective_burn:rate{window}", ratio(window), labels) for window in WINDOWS]
    rules.append(Recording("veltrix:objective_budget_left:ratio30d", f"1 - (\n{ratio(PERIOD)}\n)", labels))
    return rules


def alerts(objective: Objective) -> list[Alert]:
    """One alert for each pair of windows, with the same name and runbook."""
    selector = f'{{objective="{objective.name}"}}'
    return [
        Alert(
            name=objective.alert,
            severity=burn.severity,
            expr=(
                f"veltrix:objective_burn:rate{burn.long}{selector} > {burn.rate:g}\n"
                f"and veltrix:objective_burn:rate{burn.short}{selector} > {burn.rate:g}\n"
                f"and sum_over_time(veltrix:objective_errors:rate5m{selector}[{burn.long}]) * {INTERVAL_S}"
                f" >= {MIN_FAILURES}"
            ),
            hold=burn.hold,
            summary=f"The error budget of “{objective.name}” is used up too fast: {objective.promise}.",
            description=(
                f"Over the last {burn.long} and the last {burn.short}, {objective.failed} so often that the "
                'budget of 30 days goes {{ printf "%.1f" $value }} times too fast.'
            ),
            labels={"window": burn.long},
        )
        for burn in BURNS
    ]


OBJECTIVE_RECORDINGS: Final = Group(
    "veltrix-objectives",
    f"{INTERVAL_S}s",
    [rule for objective in OBJECTIVES for rule in recordings(objective)],
)
OBJECTIVE_ALERTS: Final = Group(
    "veltrix-objectives-alerts",
    f"{INTERVAL_S}s",
    [rule for objective in OBJECTIVES for rule in alerts(objective)],
)
