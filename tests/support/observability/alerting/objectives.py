"""Prometheus alert test cases for the error budgets of the service level objectives.

A case lists the situation, the alert, the input series, the evaluation time and the expected alerts, if any.
Series use promtool's notation: `0+600x100` rises by 600 per minute for 100 minutes. The burn rate is the
observed share of failures divided by the share that the objective allows.
"""

from __future__ import annotations

from collections.abc import Sequence

from tests.support.observability.alerting.cases import Case, ExpectedAlert, process_labels

_REQUESTS = (
    f'veltrix_http_requests_total{{{process_labels("registration")}, route="/r", method="POST", status="%s"}}'
)
REQUESTS_2XX, REQUESTS_5XX = _REQUESTS % "2xx", _REQUESTS % "5xx"
_PAGES = f'veltrix_pages_total{{{process_labels("registration")}, outcome="%s"}}'
_DECIDED = f"veltrix_decision_seconds_%s{{{process_labels('processing')}%s}}"
_DELIVERED = f"veltrix_notice_delivery_seconds_%s{{{process_labels('notification')}%s}}"


def burn_alerts(objective: str, failed: str, windows: dict[str, tuple[str, str, str]]) -> list[ExpectedAlert]:
    """Build expected alerts. `windows` maps each long window to (short window, severity, burn rate)."""
    return [
        ExpectedAlert(
            {"objective": objective, "severity": severity, "window": long},
            f"Over the last {long} and the last {short}, {failed} so often that the budget of 30 days goes "
            f"{rate} times too fast.",
        )
        for long, (short, severity, rate) in windows.items()
    ]


_TENFOLD_BURN_WINDOWS = {"6h": ("30m", "critical", "10.0"), "1d": ("2h", "warning", "10.0")}
_5XX = "requests were answered with 5xx"


def case(
    claim: str, alert: str, series: dict[str, str], at: str, fires: Sequence[ExpectedAlert] = ()
) -> Case:
    """Build a case with one-minute steps, because these alerts need hours of data."""
    return Case(claim, alert, series, at, fires, healthy=False, step_s=60)


CASES = [
    case(
        "one error page in a thousand is critical in the 6 h window",
        "VeltrixPagesBudgetBurns",
        {_PAGES % "served": "0+999x100", _PAGES % "failed": "0+1x100"},
        "40m",
        burn_alerts("pages", "visitors got error pages", _TENFOLD_BURN_WINDOWS),
    ),
    case(
        "a waiting page is no error page",
        "VeltrixPagesBudgetBurns",
        {_PAGES % "waiting": "0+600x100", _PAGES % "failed": "0x100"},
        "40m",
    ),
    case(
        "one waiting page in a hundred is critical in the 6 h window",
        "VeltrixWaitingBudgetBurns",
        {_PAGES % "served": "0+990x100", _PAGES % "waiting": "0+10x100"},
        "40m",
        burn_alerts("waiting", "visitors got waiting pages", _TENFOLD_BURN_WINDOWS),
    ),
    case(
        "one page in two thousand may wait",
        "VeltrixWaitingBudgetBurns",
        {_PAGES % "served": "0+1999x100", _PAGES % "waiting": "0+1x100"},
        "40m",
    ),
    case(
        "more than one failure in a hundred for minutes, after quiet hours, is critical in the 1 h window",
        "VeltrixAcceptedBudgetBurns",
        {REQUESTS_2XX: "0+600x300", REQUESTS_5XX: "0x239 0+8x60"},
        "4h13m",
        burn_alerts("accepted", _5XX, {"1h": ("5m", "critical", "24.0")}),
    ),
    case(
        "a sustained moderate failure rate is critical in the 6 h window",
        "VeltrixAcceptedBudgetBurns",
        {REQUESTS_2XX: "0+600x100", REQUESTS_5XX: "0+0.6x100"},
        "40m",
        burn_alerts("accepted", _5XX, {"6h": ("30m", "critical", "10.0"), "1d": ("2h", "warning", "10.0")}),
    ),
    case(
        "a slow burn is only a warning",
        "VeltrixAcceptedBudgetBurns",
        {REQUESTS_2XX: "0+600x200", REQUESTS_5XX: "0+0.12x200"},
        "3h",
        burn_alerts("accepted", _5XX, {"3d": ("6h", "warning", "2.0")}),
    ),
    case(
        "one failure in a quiet night fires no alert",
        "VeltrixAcceptedBudgetBurns",
        {REQUESTS_2XX: "0x30 1x30 2x30 3x60", REQUESTS_5XX: "0x60 1x90"},
        "1h10m",
    ),
    case(
        "the critical alert clears when failures stop, and a warning remains",
        "VeltrixAcceptedBudgetBurns",
        {REQUESTS_2XX: "0+600x320", REQUESTS_5XX: "0x239 0+30x10 300x80"},
        "4h55m",
        burn_alerts("accepted", _5XX, {"1d": ("2h", "warning", "17.0")}),
    ),
    case(
        "one decision in sixty is late",
        "VeltrixDecidedBudgetBurns",
        {
            _DECIDED % ("count", ""): "0+600x200",
            _DECIDED % ("bucket", ', le="1.0"'): "0+590x200",
        },
        "1h",
        burn_alerts(
            "decided",
            "commands took longer than 1 s",
            {
                "1h": ("5m", "critical", "16.7"),
                "6h": ("30m", "critical", "16.7"),
                "1d": ("2h", "warning", "16.7"),
            },
        ),
    ),
    case(
        "one decision in two thousand may be late",
        "VeltrixDecidedBudgetBurns",
        {
            _DECIDED % ("count", ""): "0+2000x200",
            _DECIDED % ("bucket", ', le="1.0"'): "0+1999x200",
        },
        "3h",
    ),
    case(
        "every twentieth notice is late",
        "VeltrixNoticesBudgetBurns",
        {
            _DELIVERED % ("count", ""): "0+60x200",
            _DELIVERED % ("bucket", ', le="60.0"'): "0+57x200",
        },
        "40m",
        burn_alerts(
            "notices",
            "notices took longer than 60 s",
            {
                "1h": ("5m", "critical", "50.0"),
                "6h": ("30m", "critical", "50.0"),
                "1d": ("2h", "warning", "50.0"),
            },
        ),
    ),
    case(
        "no notice at all is no failure",
        "VeltrixNoticesBudgetBurns",
        {
            _DELIVERED % ("count", ""): "7x200",
            _DELIVERED % ("bucket", ', le="60.0"'): "7x200",
        },
        "1h",
    ),
]
