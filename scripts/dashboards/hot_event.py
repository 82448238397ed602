"""The Grafana dashboard for the start of a popular event's sale, when many people register at once.

Each order is a command. It is "accepted" once it is stored in the log, and "decided" once the processing
service has confirmed, waitlisted or refused it. A panel's `runbook` names the alert whose instructions apply.
"""

from __future__ import annotations

from typing import Final

from scripts.dashboards.model import (
    Board,
    Kind,
    Panel,
    Query,
    Row,
    Unit,
    good_above,
    good_below,
)
from veltrix.observability.rules.alerts import OLDEST_UNDECIDED_AGE

_NOW: Final = Row(
    "Now",
    [
        Panel(
            "Commands of the busiest event",
            normal_values="as expected for the event",
            unit=Unit.REQUESTS_PER_SECOND,
            queries=[Query('max(veltrix_hot_event_commands_per_second{rank="1"})')],
            runbook="VeltrixTurnedAway",
            kind=Kind.STAT,
            description="/hot-events of a registration process names it.",
        ),
        Panel(
            "Accepted",
            normal_values="as many as requested",
            unit=Unit.REQUESTS_PER_SECOND,
            queries=[Query("sum(rate(veltrix_commands_accepted_total[1m]))")],
            runbook="VeltrixAppendsFail",
            kind=Kind.STAT,
        ),
        Panel(
            "Decided",
            normal_values="as fast as accepted, or catching up",
            unit=Unit.REQUESTS_PER_SECOND,
            queries=[Query("sum(rate(veltrix_decisions_total[1m]))")],
            runbook="VeltrixDecidingStopped",
            kind=Kind.STAT,
        ),
        Panel(
            "Undecided commands",
            normal_values="below 100,000",
            unit=Unit.NUMBER,
            queries=[
                Query("sum(max by (partition) (veltrix_undecided_commands or veltrix_undecided_estimate))")
            ],
            runbook="VeltrixLag",
            kind=Kind.STAT,
            thresholds=good_below(warning=100_000, bad=500_000),
            description="Above half a million for one event, requests are rejected.",
        ),
        Panel(
            "Longest wait",
            normal_values="below ten seconds",
            unit=Unit.SECONDS,
            queries=[Query(f"max({OLDEST_UNDECIDED_AGE})")],
            runbook="VeltrixOldestUndecided",
            kind=Kind.STAT,
            thresholds=good_below(warning=10, bad=60),
        ),
        # Encryption keys for personal data are fetched in advance. Without any, orders are rejected.
        Panel(
            "Keys in reserve",
            normal_values="above 5,000",
            unit=Unit.NUMBER,
            queries=[Query('min(veltrix_keys_reserved{service=~"registration|embedded"})')],
            runbook="VeltrixKeysRunOut",
            kind=Kind.STAT,
            thresholds=good_above(bad=5_000, warning=10_000),
        ),
    ],
)
_LOAD: Final = Row(
    "Load",
    [
        Panel(
            "Commands of the ten busiest events",
            normal_values="one far above the others after its opening",
            unit=Unit.REQUESTS_PER_SECOND,
            queries=[Query("max by (rank) (veltrix_hot_event_commands_per_second)", "rank {{rank}}")],
            runbook="VeltrixTurnedAway",
        ),
        Panel(
            "Waiting requests, and their limit",
            normal_values="below the limit",
            unit=Unit.NUMBER,
            queries=[
                Query("sum(veltrix_http_held_requests)", "held"),
                Query('sum(veltrix_bound_max{bound="held_requests"})', "bound"),
            ],
            runbook="VeltrixBoundReached",
        ),
        Panel(
            "Wait for a decision",
            normal_values="99 of 100 below a second",
            unit=Unit.SECONDS,
            queries=[
                Query(
                    f"histogram_quantile({share}, "
                    "sum by (le) (rate(veltrix_decision_wait_seconds_bucket[$__rate_interval])))",
                    name,
                )
                for share, name in ((0.5, "median"), (0.99, "99 of 100"))
            ],
            runbook="VeltrixOldestUndecided",
            thresholds=good_below(warning=1, bad=10),
        ),
        Panel(
            "Undecided commands by partition",
            normal_values="decreases after the first minutes",
            unit=Unit.NUMBER,
            queries=[
                Query(
                    "topk(3, max by (partition) (veltrix_undecided_commands))",
                    "partition {{partition}}",
                )
            ],
            runbook="VeltrixLag",
        ),
        Panel(
            "Confirmed, waitlisted, refused",
            normal_values="first confirmed, then waitlisted, then refused as full",
            unit=Unit.PER_SECOND,
            queries=[
                Query(
                    'sum by (outcome) (rate(veltrix_decisions_total{outcome="accepted"}[$__rate_interval]))',
                    "{{outcome}}",
                ),
                Query(
                    "sum by (reason) (rate(veltrix_refusals_total"
                    '{reason=~"full|waitlist_full|window_not_open_yet|already_registered"}[$__rate_interval]))',
                    "refused: {{reason}}",
                ),
            ],
            runbook="VeltrixQuarantined",
        ),
        Panel(
            "Rejected requests",
            normal_values="none",
            unit=Unit.REQUESTS_PER_SECOND,
            queries=[
                Query(
                    "sum by (reason) (rate(veltrix_http_turned_away_total[$__rate_interval]))",
                    "{{reason}}",
                )
            ],
            runbook="VeltrixTurnedAway",
        ),
        Panel(
            "CPU of the busiest process",
            normal_values="below 90 %",
            unit=Unit.RATIO,
            queries=[
                Query(
                    'max by (service) (rate(process_cpu_seconds_total{job="veltrix"}[$__rate_interval]))',
                    "{{service}}",
                )
            ],
            runbook="VeltrixEventLoopLag",
            thresholds=good_below(warning=0.8, bad=0.95),
        ),
        Panel(
            "Live updates",
            normal_values="the number of viewers",
            unit=Unit.NUMBER,
            queries=[Query("sum(veltrix_http_stream_clients)", "clients")],
            runbook="VeltrixBoundReached",
        ),
        Panel(
            "Notices",
            normal_values="accepted soon after they are planned",
            unit=Unit.PER_SECOND,
            queries=[
                Query("sum(rate(veltrix_notices_planned_total[$__rate_interval]))", "planned"),
                Query(
                    'sum(rate(veltrix_notice_attempts_total{outcome="accepted"}[$__rate_interval]))',
                    "accepted",
                ),
            ],
            runbook="VeltrixNoticesLate",
        ),
    ],
)

HOT_EVENT: Final = Board(
    "veltrix-hot-event",
    "Veltrix: opening of a popular event",
    "Load and waiting times while registration for a popular event opens.",
    [_NOW, _LOAD],
    refresh="5s",
    since="now-15m",
)
