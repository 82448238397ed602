"""Counts payment providers' webhooks, and records the organizers whose genuine webhooks fail verification.

Anybody can post to a webhook URL, and buyers know their payment's id. So a rejected request counts as
"refused" only if it names one of the organizer's payments for which a webhook is really missing. Any other
rejected request counts as "junk".
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from typing import Final

from veltrix.domain import limits
from veltrix.features.payments.online.records import PAYMENT_ID_PREFIX, PaymentRecord
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.meters import Meters
from veltrix.observability.logging import get_logger
from veltrix.ports.documents import Document, Documents
from veltrix.ports.system import Clock

_log = get_logger("registration")

WEBHOOK_REFUSAL_PERIOD_MS: Final = 900_000  # at most one warning per organizer is logged in each period

_KIND: Final = "refused_webhook"
"""An organizer has one empty document for each period with refusals, which limits writes and log lines."""
PAYMENT_ID: Final = re.compile(PAYMENT_ID_PREFIX.encode() + rb"[0-9a-f]{32}")


async def organizers_with_refused_webhooks(documents: Documents, now_ms: int) -> list[str]:
    """Return the organizers with a refused webhook in the current or previous period."""
    refusals = await documents.due(_KIND, now_ms, limits.MONITORED_ITEMS_MAX)
    return sorted({refusal.organizer for refusal in refusals if refusal.expires_ms > now_ms})


class WebhookMonitor:
    def __init__(
        self, documents: Documents, clock: Clock, payments: RecordStore[PaymentRecord], meters: Meters
    ) -> None:
        self._documents = documents
        self._clock = clock
        self._payments = payments
        self._meters = meters

    def count_accepted(self) -> None:
        """Count a webhook that passed verification."""
        self._meters.provider_webhook("accepted")

    def count_junk(self) -> None:
        """Count a rejected request that does not appear to come from the provider."""
        self._meters.provider_webhook("junk")

    async def forget_refusals(self, organizer: str) -> None:
        """Delete the organizer's unexpired refusals, which are those of the current and previous period."""
        period = self._clock.now_ms() // WEBHOOK_REFUSAL_PERIOD_MS
        for unexpired_period in (period - 1, period):
            await self._documents.remove(organizer, _KIND, str(unexpired_period))

    async def count_rejected(
        self,
        organizer: str,
        body: bytes,
        reason: str,
        lacks_webhook: Callable[[Record[PaymentRecord]], Awaitable[bool]],
    ) -> bool:
        """Count a rejected webhook. Return True if it counts as refused, and False if it is junk."""
        id_match = PAYMENT_ID.search(body)
        payment = None if id_match is None else await self._payments.get(organizer, id_match[0].decode())
        if payment is None or not await lacks_webhook(payment):
            self.count_junk()
            return False
        self._meters.provider_webhook("refused")
        now_ms = self._clock.now_ms()
        period = now_ms // WEBHOOK_REFUSAL_PERIOD_MS
        # Keep the document until the end of the next period.
        expires_ms = (period + 2) * WEBHOOK_REFUSAL_PERIOD_MS
        (added,) = await self._documents.add(
            [Document(organizer, _KIND, str(period), b"", now_ms, due_ms=now_ms, expires_ms=expires_ms)]
        )
        if added:
            _log.warning("provider_webhook_refused", organizer=organizer, payment=payment.id, reason=reason)
        return True
