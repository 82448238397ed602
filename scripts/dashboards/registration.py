"""The Grafana dashboard for the registration (HTTP) service: requests, errors, durations and rejections.

The positional arguments of `Panel` are its title, a description of normal values, the unit, the queries, and
the name of the alert whose runbook applies.
"""

from __future__ import annotations

from typing import Final

from scripts.dashboards.model import (
    INSTANCE,
    Board,
    Kind,
    Panel,
    Query,
    Row,
    Unit,
    good_above,
    good_below,
)

_INSTANCE: Final = 'instance=~"$instance"'
_WRITES: Final = 'method=~"POST|PUT|PATCH|DELETE"'


def _quantiles(metric: str, selectors: str = _INSTANCE) -> list[Query]:
    return [
        Query(
            f"histogram_quantile({quantile}, "
            f"sum by (le) (rate({metric}_bucket{{{selectors}}}[$__rate_interval])))",
            name,
        )
        for quantile, name in ((0.5, "median"), (0.99, "99 of 100"))
    ]


_REQUESTS: Final = Row(
    "Requests",
    [
        Panel(
            "Requests by status class",
            "2xx, and some 4xx; no 5xx",
            Unit.REQUESTS_PER_SECOND,
            [
                Query(
                    f"sum by (status) (rate(veltrix_http_requests_total{{{_INSTANCE}}}[$__rate_interval]))",
                    "{{status}}",
                )
            ],
            "VeltrixAcceptedBudgetBurns",
            stacked=True,
        ),
        Panel(
            "Share of server errors",
            "below 0.01 %",
            Unit.RATIO,
            [
                Query(
                    "veltrix:objective_errors:rate5m{objective="
                    '"accepted"} / (veltrix:objective_events:rate5m{objective="accepted"} > 0)'
                )
            ],
            "VeltrixAcceptedBudgetBurns",
            # Red at 14.4 times the allowed error rate, where the critical alert fires.
            thresholds=good_below(warning=0.0001, bad=0.00144),
            description="Of requests that write, over five minutes.",
        ),
        Panel(
            "Duration of requests",
            "99 of 100 below 250 ms",
            Unit.SECONDS,
            _quantiles("veltrix_http_request_seconds", f"{_INSTANCE}, {_WRITES}"),
            "VeltrixDecidedBudgetBurns",
            thresholds=good_below(warning=0.25, bad=1),
            description="Includes the wait for the decision.",
        ),
        Panel(
            "Busiest routes",
            "registrations on top while people come",
            Unit.REQUESTS_PER_SECOND,
            [
                Query(
                    "topk(8, sum by (route, method) "
                    f"(rate(veltrix_http_requests_total{{{_INSTANCE}}}[$__rate_interval])))",
                    "{{method}} {{route}}",
                )
            ],
            "VeltrixRateLimited",
            width=12,
        ),
        Panel(
            "Slowest routes, 99 of 100 requests",
            "below a second",
            Unit.SECONDS,
            [
                Query(
                    "topk(8, histogram_quantile(0.99, sum by (route, method, le) "
                    f"(rate(veltrix_http_request_seconds_bucket{{{_INSTANCE}}}[$__rate_interval]))))",
                    "{{method}} {{route}}",
                )
            ],
            "VeltrixEventLoopLag",
            thresholds=good_below(warning=0.5, bad=1),
            width=12,
        ),
    ],
)
_WAITING: Final = Row(
    "Commands and decisions",
    [
        Panel(
            "Commands accepted by kind",
            "as many as people send",
            Unit.REQUESTS_PER_SECOND,
            [
                Query(
                    "sum by (kind) "
                    f"(rate(veltrix_commands_accepted_total{{{_INSTANCE}}}[$__rate_interval])) > 0",
                    "{{kind}}",
                )
            ],
            "VeltrixAppendsFail",
            stacked=True,
        ),
        Panel(
            "Duration of appends to the log",
            "99 of 100 below 50 ms",
            Unit.SECONDS,
            _quantiles("veltrix_log_append_seconds"),
            "VeltrixAppendsSlow",
            thresholds=good_below(warning=0.05, bad=0.5),
        ),
        Panel(
            "Wait for a decision",
            "99 of 100 below 100 ms",
            Unit.SECONDS,
            _quantiles("veltrix_decision_wait_seconds"),
            "VeltrixOldestUndecided",
            thresholds=good_below(warning=0.1, bad=1),
        ),
        Panel(
            "Waits by outcome",
            "decided; few read back, none timed out",
            Unit.REQUESTS_PER_SECOND,
            [
                Query(
                    "sum by (outcome) "
                    f"(rate(veltrix_decision_wait_seconds_count{{{_INSTANCE}}}[$__rate_interval]))",
                    "{{outcome}}",
                )
            ],
            "VeltrixOldestUndecided",
        ),
        Panel(
            "Waiting requests",
            "far below the limit",
            Unit.NUMBER,
            [Query(f"veltrix_http_held_requests{{{_INSTANCE}}}", "{{instance}}")],
            "VeltrixBoundReached",
        ),
        Panel(
            "Clients of live updates",
            "below 20,000 a process",
            Unit.NUMBER,
            [Query(f"veltrix_http_stream_clients{{{_INSTANCE}}}", "{{instance}}")],
            "VeltrixTurnedAway",
            thresholds=good_below(warning=16_000, bad=20_000),
        ),
    ],
)
_REFUSED: Final = Row(
    "Rejections",
    [
        Panel(
            "Rejected requests by reason",
            "nothing",
            Unit.REQUESTS_PER_SECOND,
            [
                Query(
                    "sum by (reason) "
                    f"(rate(veltrix_http_turned_away_total{{{_INSTANCE}}}[$__rate_interval]))",
                    "{{reason}}",
                )
            ],
            "VeltrixTurnedAway",
        ),
        Panel(
            "Connections refused or closed early",
            "nothing",
            Unit.REQUESTS_PER_SECOND,
            [
                Query(
                    "sum by (reason) "
                    f"(rate(veltrix_http_connections_closed_total{{{_INSTANCE}}}[$__rate_interval]))",
                    "{{reason}}",
                )
            ],
            "VeltrixConnectionsLimited",
        ),
        Panel(
            "Commands that could not be appended",
            "0",
            Unit.REQUESTS_PER_SECOND,
            [
                Query(
                    f"sum by (why) (rate(veltrix_log_appends_failed_total{{{_INSTANCE}}}[$__rate_interval]))",
                    "{{why}}",
                )
            ],
            "VeltrixAppendsFail",
            thresholds=good_below(warning=0.01, bad=1),
        ),
        Panel(
            "Keys in reserve for personal data",
            "above 20,000",
            Unit.NUMBER,
            [Query(f"veltrix_keys_reserved{{{_INSTANCE}}}", "{{instance}}")],
            "VeltrixKeysRunOut",
            Kind.STAT,
            good_above(5_000, 10_000),
            width=8,
        ),
    ],
)

REGISTRATION: Final = Board(
    "veltrix-registration",
    "Veltrix: registration",
    "Requests, errors, durations and rejections.",
    [_REQUESTS, _WAITING, _REFUSED],
    [INSTANCE],
)
