"""Periodically updates the gauges for background work, which request metrics do not cover.

The gauges report overdue work, the lag of reactions, failed refunds, rejected webhooks, and the lag and
balance of the journal. Every process reads the same stores, so aggregate the gauges with `max`, not `sum`.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Final

from veltrix.features.journal.balance import BalanceCheck
from veltrix.features.journal.journal import Journal
from veltrix.features.payments.online.unresolved_refunds import unresolved_refunds
from veltrix.features.payments.online.webhook_monitor import organizers_with_refused_webhooks
from veltrix.foundation.jobs.reaction_lag import ReactionLag
from veltrix.foundation.jobs.stalls import Stalls
from veltrix.foundation.web.meters import Meters
from veltrix.observability.logging import get_logger
from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock

_log = get_logger("registration")

MONITOR_INTERVAL_S: Final = 15.0  # between measurements of due work, failed refunds and the journal
_REFUND_FAILURE_RECENT_MS: Final = 3_600_000
_REFUND_FAILURE_OLD_MS: Final = 3 * 86_400_000


class WorkMonitor:
    def __init__(
        self,
        documents: Documents,
        clock: Clock,
        stalls: Stalls,
        reaction_lag: ReactionLag,
        journal: Journal,
        balance: BalanceCheck,
        meters: Meters,
    ) -> None:
        self._documents = documents
        self._clock = clock
        self._stalls = stalls
        self._reaction_lag = reaction_lag
        self._journal = journal
        self._balance = balance
        self._meters = meters

    async def run(self) -> None:
        """Measure until cancelled. While a store fails, its gauges keep their last values."""
        while True:
            try:
                await self.measure()
            except PortError as error:  # storage failures are reported elsewhere
                _log.debug("not_checked", error=str(error))
            except Exception:
                _log.exception("checking_failed")
            await asyncio.sleep(MONITOR_INTERVAL_S)

    async def measure(self) -> None:
        now_ms = self._clock.now_ms()
        self._meters.gauge("journal_lag", self._journal.lag_s)
        for kind, age_s in (await self._stalls.oldest_ages_s()).items():
            self._meters.oldest_due(kind.value, age_s)
        for name, lag_s in (await self._reaction_lag.measure()).items():
            self._meters.reaction_lag(name.value, lag_s)
        refunds = await unresolved_refunds(self._documents, now_ms)
        self._meters.refunds_unresolved(Counter(_age_label(now_ms - refund.created_ms) for refund in refunds))
        organizers = await organizers_with_refused_webhooks(self._documents, now_ms)
        self._meters.gauge("webhooks_refusing", len(organizers))
        await self._balance.check_next()


def _age_label(age_ms: int) -> str:
    """Return the gauge's label for a failed refund: under an hour old, under three days old, or older."""
    if age_ms < _REFUND_FAILURE_RECENT_MS:
        return "hour"
    return "days" if age_ms < _REFUND_FAILURE_OLD_MS else "older"
