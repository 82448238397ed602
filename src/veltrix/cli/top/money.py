"""Computes the metrics and problems that `veltrix top` shows for payments, refunds and background jobs.

The journal is the accounting record of all money movements.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, TypedDict

from veltrix.cli.top.scraping import Scrape
from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import provider_down, stalled_work

_DOCTOR_HINT: Final = "veltrix doctor names the organizers"


class MoneyFigures(TypedDict):
    """Payment and journal metrics, combined over all processes."""

    oldest_due_s: dict[str, float]
    """How long the oldest due item has waited, for each kind of background work."""
    failing_providers: list[str]
    refunds_unresolved: float
    organizers_with_refused_webhooks: float
    journal_lag_s: float
    journal_unbalanced: float
    """The number of failed balance checks since the processes started."""


def money_figures(scrapes: Sequence[Scrape]) -> MoneyFigures:
    """Combine the processes' metrics. Gauges use the maximum, because all processes read the same stores."""

    def greatest(metric: str) -> float:
        return max((scrape.sum(metric) for scrape in scrapes), default=0.0)

    def greatest_by(metric: str, label: str) -> dict[str, float]:
        values: dict[str, float] = {}
        for scrape in scrapes:
            for name, value in scrape.sum_by(metric, label).items():
                values[name] = max(value, values.get(name, 0.0))
        return values

    providers = greatest_by("veltrix_provider_failing", "provider")
    return MoneyFigures(
        oldest_due_s=greatest_by("veltrix_oldest_due_seconds", "kind"),
        failing_providers=[provider for provider, is_failing in providers.items() if is_failing],
        refunds_unresolved=greatest("veltrix_refunds_unresolved"),
        organizers_with_refused_webhooks=greatest("veltrix_provider_webhooks_refused_organizers"),
        journal_lag_s=greatest("veltrix_journal_lag_seconds"),
        journal_unbalanced=sum(
            scrape.sum("veltrix_journal_checks_total", outcome="unbalanced") for scrape in scrapes
        ),
    )


def money_problems(figures: MoneyFigures) -> Iterator[Diagnosis]:
    yield from map(provider_down, figures["failing_providers"])
    yield from stalled_work(figures["oldest_due_s"])
    if refunds := figures["refunds_unresolved"]:
        yield Diagnosis(
            "refunds",
            f"failed refunds are unresolved: {refunds:,.0f}",
            f"{_DOCTOR_HINT}; ask them to resolve these",
        )
    if figures["organizers_with_refused_webhooks"]:
        yield Diagnosis(
            "webhooks",
            "webhooks of a payment provider were refused: paid tickets are confirmed late",
            f"{_DOCTOR_HINT}; ask them to check the signing secret",
        )
    if figures["journal_unbalanced"]:
        yield Diagnosis(
            "journal", "the journal does not balance: the books may be wrong", "run veltrix audit"
        )
    if (lag_s := figures["journal_lag_s"]) > limits.STALLED_AFTER_S:
        yield Diagnosis(
            "journal",
            f"the stored journal is behind: for {lag_s:,.0f} s",
            "read registration's log for journal_not_stored",
        )
