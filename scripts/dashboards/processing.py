"""The Grafana dashboard for the processing service, which decides the commands of each log partition.

The positional arguments of `Panel` are its title, a description of normal values, the unit, the queries, and
the name of the alert whose runbook applies.
"""

from __future__ import annotations

from typing import Final

from scripts.dashboards.model import PARTITION, Board, Panel, Query, Row, Unit, good_below
from veltrix.observability.rules.alerts import OLDEST_UNDECIDED_AGE

_PARTITION_FILTER: Final = 'partition=~"$partition"'
_FILTERED_OLDEST_AGE: Final = " or ".join(
    f"{metric}{{{_PARTITION_FILTER}}}" for metric in OLDEST_UNDECIDED_AGE.split(" or ")
)


def _quantiles(metric: str) -> list[Query]:
    return [
        Query(f"histogram_quantile({quantile}, sum by (le) (rate({metric}_bucket[$__rate_interval])))", name)
        for quantile, name in ((0.5, "median"), (0.99, "99 of 100"))
    ]


_LAG: Final = Row(
    "Lag",
    [
        Panel(
            "Undecided commands",
            "below a thousand",
            Unit.NUMBER,
            [
                Query(
                    f"max by (partition) (veltrix_undecided_commands{{{_PARTITION_FILTER}}})",
                    "partition {{partition}}",
                )
            ],
            "VeltrixLag",
            thresholds=good_below(1_000, 5_000),
            description="As the partition's owner counts them.",
        ),
        Panel(
            "Oldest undecided command",
            "below a second",
            Unit.SECONDS,
            [Query(f"max by (partition) ({_FILTERED_OLDEST_AGE})", "partition {{partition}}")],
            "VeltrixOldestUndecided",
            thresholds=good_below(1, 10),
            description="From the partition's owner, or estimated by registration while there is none.",
        ),
        Panel(
            "Decided",
            "as fast as accepted",
            Unit.PER_SECOND,
            [
                Query(
                    "sum by (partition) "
                    f"(rate(veltrix_next_offset{{{_PARTITION_FILTER}}}[$__rate_interval]))",
                    "partition {{partition}}",
                )
            ],
            "VeltrixDecidingStopped",
            stacked=True,
        ),
        Panel(
            "Unpublished facts",
            "below a hundred",
            Unit.NUMBER,
            [
                Query(
                    f"max by (partition) (veltrix_facts_unpublished{{{_PARTITION_FILTER}}})",
                    "partition {{partition}}",
                )
            ],
            "VeltrixFactsUnpublished",
            thresholds=good_below(100, 1_000),
        ),
        Panel(
            "From append to decided and published",
            "99 of 100 below 50 ms",
            Unit.SECONDS,
            _quantiles("veltrix_decision_seconds"),
            "VeltrixDecidedBudgetBurns",
            thresholds=good_below(0.05, 1),
            description="Values above 10 s are shown as 10 s.",
        ),
        Panel(
            "Decisions by outcome",
            "accepted and refused; none quarantined",
            Unit.PER_SECOND,
            [
                Query(
                    "sum by (outcome) (rate(veltrix_decisions_total[$__rate_interval]))",
                    "{{outcome}}",
                )
            ],
            "VeltrixQuarantined",
            stacked=True,
        ),
    ],
)
_BATCHES: Final = Row(
    "Batches",
    [
        Panel(
            "Load, decide, commit, publish, on average",
            "commit is the largest",
            Unit.SECONDS,
            [
                Query(
                    f"sum(rate(veltrix_{step}_seconds_sum[$__rate_interval]))"
                    f" / sum(rate(veltrix_{step}_seconds_count[$__rate_interval]))",
                    name,
                )
                for step, name in (
                    ("batch_load", "load"),
                    ("batch_decide", "decide"),
                    ("batch_commit", "commit"),
                    ("publish", "publish"),
                )
            ],
            "VeltrixDecidedBudgetBurns",
            stacked=True,
        ),
        Panel(
            "Commit to the ledger",
            "99 of 100 below 50 ms",
            Unit.SECONDS,
            _quantiles("veltrix_batch_commit_seconds"),
            "VeltrixPostgresLost",
            thresholds=good_below(0.05, 0.5),
        ),
        Panel(
            "Commands in a batch, on average",
            "more as more people come",
            Unit.NUMBER,
            [
                Query(
                    "sum(rate(veltrix_batch_commands_sum[$__rate_interval]))"
                    " / sum(rate(veltrix_batch_commands_count[$__rate_interval]))",
                    "commands",
                )
            ],
            "VeltrixLag",
        ),
        Panel(
            "Refused, by reason",
            "as expected from the events' rules",
            Unit.PER_SECOND,
            [
                Query(
                    "topk(10, sum by (reason) (rate(veltrix_refusals_total[$__rate_interval])) > 0)",
                    "{{reason}}",
                )
            ],
            "VeltrixQuarantined",
            no_data_reason="no command is refused",
            width=12,
        ),
        Panel(
            "Batches that were not committed",
            "0",
            Unit.PER_SECOND,
            [Query("sum by (why) (rate(veltrix_commits_failed_total[$__rate_interval]))", "{{why}}")],
            "VeltrixPostgresLost",
            thresholds=good_below(0.01, 1),
            width=12,
        ),
    ],
)
_DUE_WORK: Final = Row(
    "Due work",
    [
        Panel(
            "Due work",
            "steady rounds; commands when holds expire or events end",
            Unit.PER_SECOND,
            [
                Query("sum(rate(veltrix_ticks_total[$__rate_interval]))", "rounds"),
                Query("sum(rate(veltrix_due_commands_total[$__rate_interval]))", "commands"),
            ],
            "VeltrixTickerStands",
        ),
        Panel(
            "A round of the ticker",
            "shorter than the half second between two",
            Unit.SECONDS,
            _quantiles("veltrix_tick_seconds"),
            "VeltrixTickerStands",
            thresholds=good_below(0.5, 5),
        ),
        Panel(
            "Rounds of the ticker that failed",
            "0",
            Unit.PER_SECOND,
            [Query("sum by (why) (rate(veltrix_ticks_failed_total[$__rate_interval]))", "{{why}}")],
            "VeltrixTickerStands",
            thresholds=good_below(0.01, 1),
        ),
    ],
)
_OWNERSHIP: Final = Row(
    "Ownership",
    [
        Panel(
            "Partitions owned",
            "even, and together all of them",
            Unit.NUMBER,
            [Query('veltrix_terms_held{service=~"processing|embedded"}', "{{instance}}")],
            "VeltrixOwnersChange",
            stacked=True,
        ),
        Panel(
            "Partitions taken over",
            "0 but for restarts",
            Unit.NUMBER,
            [Query("sum by (instance) (increase(veltrix_partition_take_overs_total[5m]))", "{{instance}}")],
            "VeltrixOwnersChange",
        ),
        Panel(
            "Rejected writes of former owners",
            "0 but right after a takeover",
            Unit.NUMBER,
            [Query("sum by (instance) (increase(veltrix_fenced_total[5m]))", "{{instance}}")],
            "VeltrixFenceStorm",
        ),
        Panel(
            "Partitions that need a repair",
            "0",
            Unit.NUMBER,
            [Query("sum by (instance) (veltrix_partitions_failed)", "{{instance}}")],
            "VeltrixPartitionFailed",
            thresholds=good_below(0.5, 1),
        ),
        Panel(
            "Duration of takeovers",
            "below a second",
            Unit.SECONDS,
            [
                Query(
                    "histogram_quantile(0.99, "
                    "sum by (instance, le) (increase(veltrix_partition_take_over_seconds_bucket[1h])))",
                    "{{instance}}",
                )
            ],
            "VeltrixOwnersChange",
            thresholds=good_below(1, 5),
        ),
        Panel(
            "Invariant checks",
            "all of them, regularly",
            Unit.PER_SECOND,
            [
                Query(
                    "sum by (invariant) (rate(veltrix_invariant_checks_total[$__rate_interval]))",
                    "{{invariant}}",
                )
            ],
            "VeltrixNothingChecked",
        ),
    ],
)

PROCESSING: Final = Board(
    "veltrix-processing",
    "Veltrix: processing by partition",
    "Lag, speed, batches and owners, by partition.",
    [_LAG, _BATCHES, _DUE_WORK, _OWNERSHIP],
    [PARTITION],
)
