"""The Grafana dashboard for notices (mails and webhooks): delivery times, queues and failures.

The positional arguments of `Panel` are its title, a description of normal values, the unit, the queries, and
the name of the alert whose runbook applies.
"""

from __future__ import annotations

from typing import Final

from scripts.dashboards.model import Board, Kind, Panel, Query, Row, Unit, good_below

_DELIVERY: Final = Row(
    "Delivery",
    [
        Panel(
            "Oldest unsent notice",
            "below a minute, except single retries",
            Unit.SECONDS,
            [Query("max(veltrix_notice_oldest_pending_seconds)")],
            "VeltrixNoticesLate",
            Kind.STAT,
            good_below(60, 600),
            width=6,
        ),
        Panel(
            "Failed notices",
            "0",
            Unit.NUMBER,
            [Query('max(veltrix_notices{status="dead"})')],
            "VeltrixDeadLetters",
            Kind.STAT,
            good_below(1, 100),
            width=6,
        ),
        Panel(
            "Attempts with unknown outcome, last day",
            "0",
            Unit.NUMBER,
            [
                Query(
                    "max(veltrix_notice_attempts_unknown)"
                    " - min_over_time(max(veltrix_notice_attempts_unknown)[1d:1m])"
                )
            ],
            "VeltrixNoticesUnknown",
            Kind.STAT,
            good_below(1, 100),
            width=6,
        ),
        Panel(
            "Facts without notices",
            "below a hundred",
            Unit.NUMBER,
            [Query("sum(veltrix_facts_unplanned)")],
            "VeltrixNoticesUnplanned",
            Kind.STAT,
            good_below(100, 1_000),
            width=6,
        ),
        Panel(
            "From the command until a channel accepts the notice",
            "999 of 1000 below 60 s",
            Unit.SECONDS,
            [
                Query(
                    f"histogram_quantile({share}, "
                    "sum by (le) (rate(veltrix_notice_delivery_seconds_bucket[$__rate_interval])))",
                    name,
                )
                for share, name in ((0.5, "median"), (0.99, "99 of 100"), (0.999, "999 of 1000"))
            ],
            "VeltrixNoticesBudgetBurns",
            thresholds=good_below(30, 60),
            width=12,
        ),
        Panel(
            "Created notices, and attempts by outcome",
            "as many accepted as planned",
            Unit.PER_SECOND,
            [
                Query("sum(rate(veltrix_notices_planned_total[$__rate_interval]))", "planned"),
                Query(
                    "sum by (channel, outcome) (rate(veltrix_notice_attempts_total[$__rate_interval]))",
                    "{{channel}}: {{outcome}}",
                ),
            ],
            "VeltrixNoticesRefused",
            width=12,
        ),
    ],
)
_QUEUES: Final = Row(
    "Queues",
    [
        Panel(
            "Notices by status",
            "all accepted; pending comes and goes",
            Unit.NUMBER,
            [Query("max by (status) (veltrix_notices)", "{{status}}")],
            "VeltrixNoticesLate",
            stacked=True,
        ),
        Panel(
            "Created notices by kind of fact",
            "as many as registrations change",
            Unit.PER_SECOND,
            [
                Query(
                    "sum by (kind) (rate(veltrix_notices_planned_total[$__rate_interval]))",
                    "{{kind}}",
                )
            ],
            "VeltrixNoticesUnplanned",
            stacked=True,
        ),
        Panel(
            "Duration of attempts",
            "99 of 100 below 5 s",
            Unit.SECONDS,
            [
                Query(
                    f"histogram_quantile({share}, "
                    "sum by (le) (rate(veltrix_notice_attempt_seconds_bucket[$__rate_interval])))",
                    name,
                )
                for share, name in ((0.5, "median"), (0.99, "99 of 100"))
            ],
            "VeltrixNoticesLate",
            thresholds=good_below(5, 30),
        ),
        Panel(
            "Waiting to be sent, by channel",
            "comes and goes",
            Unit.NUMBER,
            [Query("max by (channel) (veltrix_notices_waiting)", "{{channel}}")],
            "VeltrixNoticesLate",
            no_data_reason="no notice had to wait since the start",
        ),
        Panel(
            "Held for an operator",
            "0",
            Unit.NUMBER,
            [Query("max(veltrix_notices_held)", "held")],
            "VeltrixNoticesHeld",
            thresholds=good_below(0.5, 1),
        ),
        Panel(
            "Circuit breakers by state",
            "closed; none open or disabled",
            Unit.NUMBER,
            [Query("max by (state) (veltrix_notice_targets)", "{{state}}")],
            "VeltrixBreakerOpen",
        ),
    ],
)

NOTIFICATION: Final = Board(
    "veltrix-notification",
    "Veltrix: notification",
    "Delivery times, queues and failures of notifications.",
    [_DELIVERY, _QUEUES],
)
