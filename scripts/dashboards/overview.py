"""The Grafana overview dashboard: health, service level objectives and processes.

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
from veltrix.observability.rules.alerts import OLDEST_UNDECIDED_AGE, UNDECIDED

_HEALTH: Final = Row(
    "Health",
    [
        Panel(
            "Firing alerts",
            "0",
            Unit.NUMBER,
            [Query('count(ALERTS{alertstate="firing", alertname=~"Veltrix.*"}) or vector(0)')],
            "VeltrixServiceGone",
            Kind.STAT,
            good_below(warning=1, bad=3),
        ),
        Panel(
            "Reachable processes",
            "all of them",
            Unit.RATIO,
            [Query('sum(up{job="veltrix"}) / count(up{job="veltrix"})')],
            "VeltrixProcessDown",
            Kind.STAT,
            good_above(bad=0.5, warning=1),
        ),
        Panel(
            "Registrations and other commands accepted",
            "as many as people send",
            Unit.REQUESTS_PER_SECOND,
            [Query("sum(rate(veltrix_commands_accepted_total[1m]))")],
            "VeltrixDecidingStopped",
            Kind.STAT,
        ),
        Panel(
            "Oldest undecided command",
            "below a second",
            Unit.SECONDS,
            [Query(f"max({OLDEST_UNDECIDED_AGE})")],
            "VeltrixOldestUndecided",
            Kind.STAT,
            good_below(warning=1, bad=10),
        ),
        Panel(
            "Oldest unsent notice",
            "below a minute, except single retries",
            Unit.SECONDS,
            [Query("max(veltrix_notice_oldest_pending_seconds)")],
            "VeltrixNoticesLate",
            Kind.STAT,
            good_below(warning=60, bad=600),
        ),
        Panel(
            "Invariants violated in the last hour",
            "0",
            Unit.NUMBER,
            [Query("sum(increase(veltrix_invariant_violations_total[1h]))")],
            "VeltrixInvariantViolated",
            Kind.STAT,
            good_below(warning=0.5, bad=1),
        ),
        Panel(
            "Firing and pending alerts",
            "nothing",
            Unit.NUMBER,
            [Query('ALERTS{alertname=~"Veltrix.*"}')],
            "VeltrixServiceGone",
            Kind.TABLE,
            no_data_reason="no alert fires",
            width=24,
        ),
    ],
)

# The burn rate is how fast errors use up the 30-day error budget. At 14.4, one hour uses 2% of it.
_OBJECTIVES: Final = Row(
    "Objectives and error budgets",
    [
        Panel(
            "Remaining 30-day error budget",
            "above 50 %",
            Unit.RATIO,
            [Query("veltrix:objective_budget_left:ratio30d", "{{objective}}")],
            "VeltrixAcceptedBudgetBurns",
            Kind.STAT,
            good_above(bad=0, warning=0.5),
            description="accepted: 99.99 % without an error of ours; decided: 99.9 % within 1 s; notices: "
            "99.9 % accepted within 60 s; pages: 99.99 % without an error page; waiting: 99.9 % without a "
            "waiting page. At 0 the objective of the last 30 days is missed.",
            width=12,
        ),
        Panel(
            "Burn rate over the last hour",
            "below 1",
            Unit.UNITLESS,
            [Query("veltrix:objective_burn:rate1h", "{{objective}}")],
            "VeltrixDecidedBudgetBurns",
            Kind.STAT,
            good_below(warning=1, bad=14.4),
            description="At 1, the budget lasts 30 days.",
            width=12,
        ),
        Panel(
            "Burn rate over five minutes",
            "below 1, and never long above 14.4",
            Unit.UNITLESS,
            [Query("veltrix:objective_burn:rate5m", "{{objective}}")],
            "VeltrixNoticesBudgetBurns",
            thresholds=good_below(warning=1, bad=14.4),
            width=12,
        ),
        Panel(
            "Events that count for each objective",
            "as many as people make",
            Unit.PER_SECOND,
            [Query("veltrix:objective_events:rate5m", "{{objective}}")],
            "VeltrixDecidingStopped",
            width=12,
        ),
        Panel(
            "Pages by outcome",
            "all served",
            Unit.PER_SECOND,
            [Query("sum by (outcome) (rate(veltrix_pages_total[$__rate_interval]))", "{{outcome}}")],
            "VeltrixPagesBudgetBurns",
            width=12,
        ),
        Panel(
            "Visitors who wait for a page",
            "none",
            Unit.NUMBER,
            [Query("sum(rate(veltrix_page_wait_seconds_total[$__rate_interval]))", "visitors")],
            "VeltrixWaitingBudgetBurns",
            width=12,
        ),
    ],
)

_FLOW: Final = Row(
    "From the request to the notice",
    [
        Panel(
            "Accepted, decided, published, notified",
            "one line above the other",
            Unit.PER_SECOND,
            [
                Query("sum(rate(veltrix_commands_accepted_total[$__rate_interval]))", "commands accepted"),
                Query("sum(rate(veltrix_decisions_total[$__rate_interval]))", "commands decided"),
                Query("sum(rate(veltrix_facts_published_total[$__rate_interval]))", "facts published"),
                Query(
                    'sum(rate(veltrix_notice_attempts_total{outcome="accepted"}[$__rate_interval]))',
                    "notices accepted",
                ),
            ],
            "VeltrixDecidingStopped",
        ),
        Panel(
            "From append to decided and published",
            "99 of 100 below 50 ms",
            Unit.SECONDS,
            [
                Query(
                    f"histogram_quantile({share}, "
                    "sum by (le) (rate(veltrix_decision_seconds_bucket[$__rate_interval])))",
                    name,
                )
                for share, name in ((0.5, "median"), (0.99, "99 of 100"), (0.999, "999 of 1000"))
            ],
            "VeltrixDecidedBudgetBurns",
            thresholds=good_below(warning=0.05, bad=1),
            description="Values above 10 s are shown as 10 s.",
        ),
        Panel(
            "Undecided commands by partition",
            "below a thousand",
            Unit.NUMBER,
            [Query(f"max by (partition) ({UNDECIDED})", "partition {{partition}}")],
            "VeltrixLag",
            thresholds=good_below(1_000, 5_000),
        ),
    ],
)

_PROCESSES: Final = Row(
    "Processes",
    [
        Panel(
            "CPU used",
            "below one core each",
            Unit.RATIO,
            [
                Query(
                    'rate(process_cpu_seconds_total{job="veltrix", instance=~"$instance"}[$__rate_interval])',
                    "{{instance}}",
                )
            ],
            "VeltrixEventLoopLag",
            thresholds=good_below(warning=0.8, bad=0.95),
        ),
        Panel(
            "Delay of the event loop",
            "99 of 100 below 50 ms",
            Unit.SECONDS,
            [
                Query(
                    "histogram_quantile(0.99, sum by (instance, le) (rate("
                    'veltrix_event_loop_lag_seconds_bucket{instance=~"$instance"}[$__rate_interval])))',
                    "{{instance}}",
                )
            ],
            "VeltrixEventLoopLag",
            thresholds=good_below(warning=0.05, bad=0.25),
        ),
        Panel(
            "Clocks",
            "0: as most others have it",
            Unit.SECONDS,
            [Query('veltrix_clock_ahead_seconds{instance=~"$instance"}', "{{instance}}")],
            "VeltrixClockWrong",
        ),
        Panel(
            "Memory",
            "flat",
            Unit.BYTES,
            [
                Query(
                    'process_resident_memory_bytes{job="veltrix", instance=~"$instance"}',
                    "{{instance}}",
                )
            ],
            "VeltrixRestarts",
        ),
        Panel(
            "Use of limited resources",
            "below 80 %",
            Unit.RATIO,
            [
                Query(
                    'veltrix_bound_used{instance=~"$instance"} / veltrix_bound_max{instance=~"$instance"}',
                    "{{instance}} {{bound}}",
                )
            ],
            "VeltrixBoundReached",
            thresholds=good_below(warning=0.5, bad=0.8),
        ),
        Panel(
            "Open files in use",
            "below 80 %",
            Unit.RATIO,
            [
                Query(
                    'process_open_fds{job="veltrix", instance=~"$instance"}'
                    ' / process_max_fds{job="veltrix", instance=~"$instance"}',
                    "{{instance}}",
                )
            ],
            "VeltrixOpenFiles",
            thresholds=good_below(warning=0.5, bad=0.8),
        ),
        Panel(
            "Warnings and errors logged",
            "no errors",
            Unit.PER_SECOND,
            [
                Query(
                    "sum by (instance, level) (rate(veltrix_log_lines_total"
                    '{level=~"warning|error", instance=~"$instance"}[$__rate_interval]))',
                    "{{instance}} {{level}}",
                )
            ],
            "VeltrixErrorsLogged",
        ),
        Panel(
            "Running since",
            "the last deployment",
            Unit.TIMESTAMP,
            [
                Query(
                    'process_start_time_seconds{job="veltrix", instance=~"$instance"} * 1000', "{{instance}}"
                )
            ],
            "VeltrixRestarts",
            Kind.STAT,
            width=12,
        ),
        Panel(
            "Running versions",
            "one",
            Unit.NUMBER,
            [Query("count by (version, python) (veltrix_build_info)", "{{version}} on {{python}}")],
            "VeltrixVersionsDiffer",
            Kind.STAT,
            width=12,
        ),
    ],
)


OVERVIEW: Final = Board(
    "veltrix-overview",
    "Veltrix: overview",
    "Health, objectives with their error budgets, and processes.",
    [_HEALTH, _OBJECTIVES, _FLOW, _PROCESSES],
    [INSTANCE],
)
