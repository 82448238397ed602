"""An index of the failed online refunds that no organizer has dealt with yet, for monitoring."""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.features.payments.online.test_mode_provider import TEST_MODE_PROVIDER
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.meters import Meters
from veltrix.observability.logging import get_logger
from veltrix.ports.documents import Document, Documents
from veltrix.ports.payment_provider import RefundState
from veltrix.ports.system import Clock

_log = get_logger("registration")

_KIND: Final = "unresolved_refund"
"""Documents of this kind are empty, have the refund's id, and are due from the time of the failure."""


async def unresolved_refunds(documents: Documents, now_ms: int) -> list[Document]:
    """Return up to `MONITORED_ITEMS_MAX` unresolved refunds of all organizers, oldest first."""
    return await documents.due(_KIND, now_ms, limits.MONITORED_ITEMS_MAX)


class UnresolvedRefundIndex:
    def __init__(self, documents: Documents, clock: Clock, meters: Meters) -> None:
        self._documents = documents
        self._clock = clock
        self._meters = meters

    async def update(self, payment: Record[PaymentRecord]) -> None:
        """Update the index with a payment's failed refunds.

        Only the process that adds a failure counts and logs it.
        """
        value = payment.value
        organizer = payment.document.organizer
        event = payment.document.event
        for refund in value.refunds:
            if refund.state is not RefundState.FAILED or value.provider == TEST_MODE_PROVIDER:
                continue
            if not refund.is_unsettled or refund.id in value.dismissed:
                await self._documents.remove(organizer, _KIND, refund.id)
                continue
            now_ms = self._clock.now_ms()
            (added,) = await self._documents.add(
                [Document(organizer, _KIND, refund.id, b"", now_ms, event, due_ms=now_ms)]
            )
            if added:
                self._meters.refund_failed()
                _log.warning(
                    "refund_failed", organizer=organizer, event=event, refund=refund.id, reason=refund.detail
                )
