"""The Grafana dashboard for payments, refunds, background jobs and the journal of money movements.

The positional arguments of `Panel` are its title, a description of normal values, the unit, the queries, and
the name of the alert whose runbook applies.
"""

from __future__ import annotations

from typing import Final

from scripts.dashboards.model import Board, Kind, Panel, Query, Row, Unit, good_below
from veltrix.domain import limits

_AGE_LEVELS: Final = good_below(60, limits.STALLED_AFTER_S)

_WORK: Final = Row(
    "Due work",
    [
        *(
            Panel(
                f"Oldest due {kind}",
                "below a minute",
                Unit.SECONDS,
                [Query(f'max(veltrix_oldest_due_seconds{{kind="{kind}"}})')],
                "VeltrixWorkStalled",
                Kind.STAT,
                _AGE_LEVELS,
                width=6,
            )
            for kind in ("payment", "refund", "booking", "job")
        ),
        Panel(
            "Oldest due item, by kind",
            "below a minute",
            Unit.SECONDS,
            [Query("max by (kind) (veltrix_oldest_due_seconds)", "{{kind}}")],
            "VeltrixWorkStalled",
            thresholds=_AGE_LEVELS,
            width=12,
        ),
        Panel(
            "Lag of reactions",
            "below a minute",
            Unit.SECONDS,
            [Query("max by (reaction) (veltrix_reaction_lag_seconds)", "{{reaction}}")],
            "VeltrixReactionLag",
            thresholds=_AGE_LEVELS,
            width=12,
        ),
        Panel(
            "Failed jobs, last hour",
            "few; their organizers are told why",
            Unit.NUMBER,
            [Query("sum(increase(veltrix_jobs_failed_total[1h]))", "failed")],
            "VeltrixWorkStalled",
            width=12,
        ),
    ],
)
_PROVIDERS: Final = Row(
    "Payment providers",
    [
        Panel(
            "Requests by outcome",
            "none failed",
            Unit.REQUESTS_PER_SECOND,
            [
                Query(
                    "sum by (provider, outcome) (rate(veltrix_provider_requests_total[$__rate_interval]))",
                    "{{provider}}: {{outcome}}",
                )
            ],
            "VeltrixProviderFails",
        ),
        Panel(
            "Webhooks by outcome",
            "none refused",
            Unit.REQUESTS_PER_SECOND,
            [
                Query(
                    "sum by (outcome) (rate(veltrix_provider_webhooks_total[$__rate_interval]))",
                    "{{outcome}}",
                )
            ],
            "VeltrixProviderWebhooksRefused",
        ),
        Panel(
            "Failed refunds",
            "few, and resolved within days",
            Unit.NUMBER,
            [
                Query("sum(increase(veltrix_refunds_failed_total[1h]))", "failed in the last hour"),
                Query("max by (age) (veltrix_refunds_unresolved)", "unresolved: {{age}}"),
            ],
            "VeltrixRefundsFail",
        ),
    ],
)
_JOURNAL: Final = Row(
    "Journal",
    [
        Panel(
            "Checked registrations",
            "none unbalanced",
            Unit.PER_SECOND,
            [Query("sum by (outcome) (rate(veltrix_journal_checks_total[$__rate_interval]))", "{{outcome}}")],
            "VeltrixJournalUnbalanced",
            width=12,
        ),
        Panel(
            "Lag of the stored journal",
            "below a minute",
            Unit.SECONDS,
            [Query("max(veltrix_journal_lag_seconds)", "lag")],
            "VeltrixJournalLag",
            thresholds=_AGE_LEVELS,
            width=12,
        ),
    ],
)

MONEY: Final = Board(
    "veltrix-money",
    "Veltrix: money and jobs",
    "Due work, payment providers, failed refunds and the journal.",
    [_WORK, _PROVIDERS, _JOURNAL],
)
