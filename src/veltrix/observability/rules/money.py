"""Prometheus alerts about payments, refunds, background jobs and the journal of money movements."""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.observability.rules.model import Alert, Group, Severity

# Single failures are normal, such as a refund to a closed credit card, of which the organizer is notified.
_MIN_FAILURES: Final = 3

MONEY: Final = Group(
    "veltrix-money",
    "15s",
    [
        Alert(
            name="VeltrixProviderFails",
            severity=Severity.CRITICAL,
            expr=(
                'sum by (provider) (rate(veltrix_provider_requests_total{outcome="failed"}[2m]))\n'
                "/ sum by (provider) (rate(veltrix_provider_requests_total[2m])) > 0.1"
            ),
            hold="150s",  # longer than the window, so that a short failure does not fire
            summary="A payment provider fails: buyers cannot pay, and paid tickets are not confirmed.",
            description="{{ $value | humanizePercentage }} of the requests to {{ $labels.provider }} fail.",
        ),
        Alert(
            name="VeltrixWorkStalled",
            severity=Severity.WARNING,
            expr=f"max by (kind) (veltrix_oldest_due_seconds) > {limits.STALLED_AFTER_S}",
            hold="30s",
            summary="A payment, refund, booking, draw or job is not completed.",
            description="The oldest due {{ $labels.kind }} has waited for {{ $value | humanizeDuration }}.",
        ),
        Alert(
            name="VeltrixReactionLag",
            severity=Severity.WARNING,
            expr=f"max by (reaction) (veltrix_reaction_lag_seconds) > {limits.REACTION_LAG_MAX_S}",
            hold="2m",
            summary="Changes are not followed up: refunds, invoices or pass visits may be delayed.",
            description="The reaction {{ $labels.reaction }} is {{ $value | humanizeDuration }} behind.",
        ),
        Alert(
            name="VeltrixRefundsFail",
            severity=Severity.WARNING,
            # The gauge survives a restart, and the counter includes refunds that were retried at once.
            expr=(
                f'max(veltrix_refunds_unresolved{{age="hour"}}) >= {_MIN_FAILURES}\n'
                f"or sum(increase(veltrix_refunds_failed_total[1h])) >= {_MIN_FAILURES}"
            ),
            hold="0s",
            summary="Online refunds fail: payers do not get their money.",
            description='{{ printf "%.0f" $value }} refunds failed within the hour.',
        ),
        Alert(
            name="VeltrixRefundsUnresolved",
            severity=Severity.WARNING,
            expr='max(veltrix_refunds_unresolved{age="older"}) > 0',
            hold="0s",
            summary="Failed refunds have waited for their organizer for days.",
            description="{{ $value }} refunds failed more than three days ago, and are unresolved.",
        ),
        Alert(
            name="VeltrixProviderWebhooksRefused",
            severity=Severity.WARNING,
            expr=(
                f'sum(increase(veltrix_provider_webhooks_total{{outcome="refused"}}[30m])) >= {_MIN_FAILURES}'
            ),
            hold="0s",
            summary="Webhooks of a payment provider are refused: paid tickets are confirmed late.",
            description='{{ printf "%.0f" $value }} webhooks about payments were refused within 30 minutes.',
        ),
        Alert(
            name="VeltrixJournalUnbalanced",
            severity=Severity.CRITICAL,
            expr='sum(increase(veltrix_journal_checks_total{outcome="unbalanced"}[1h])) > 0',
            hold="0s",
            summary="The journal does not add up to the accounts: the books may be wrong.",
            description='{{ printf "%.0f" $value }} checks of a registration failed within the hour.',
        ),
        Alert(
            name="VeltrixJournalLag",
            severity=Severity.WARNING,
            expr=f"max(veltrix_journal_lag_seconds) > {limits.STALLED_AFTER_S}",
            hold="2m",
            summary="New rows are not added to the stored journal: invoices and reports are delayed.",
            description="The stored journal has been behind for {{ $value | humanizeDuration }}.",
        ),
    ],
)
