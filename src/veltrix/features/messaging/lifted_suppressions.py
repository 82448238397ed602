"""Remembers the unsubscriptions and complaints that were lifted.

A stolen API key can lift them. Without this record, a restore could not reapply the person's refusal.
"""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.notification.settings import Reason, Suppression
from veltrix.ports.system import Entropy


class LiftedSuppressions:
    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self.records = RecordStore(documents, signer, entropy, "lifted_suppression", Suppression)

    async def add(self, suppression: Suppression, now_ms: int) -> None:
        if suppression.reason in (Reason.UNSUBSCRIBE, Reason.COMPLAINT):
            record_id = f"{suppression.address}/{suppression.category}/{suppression.created_ms}"
            expires_ms = now_ms + limits.AUDIT_LOG_DAYS * limits.DAY_MS
            await self.records.add(
                self.records.new(suppression.organizer, record_id, suppression, now_ms, expires_ms=expires_ms)
            )
