"""Stores the transactions of an organizer's payment provider accounts, including fees and payouts.

The finance API and the accounting export read these rows. No business rule depends on them and most belong to
no order, so they are kept in the document store, apart from the other journal rows. Each row is stored once,
under the provider's transaction id, and never changes.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.payment_provider import Movement, MovementKind
from veltrix.ports.system import Entropy


class ProviderRow(msgspec.Struct, frozen=True):
    """A transaction at a payment provider. `event` is empty unless it belongs to a Veltrix payment.

    `is_adjustment` marks an amount that is in the provider's balance but not in its transactions. The first
    such row is the opening balance.
    """

    provider: str
    movement: Movement
    day: str
    recorded_ms: int
    event: str = ""
    is_adjustment: bool = False
    account: str = ""

    @property
    def account_id(self) -> str:
        """The provider account's id, or the provider's name for a row without one."""
        return self.account or self.provider

    @property
    def is_ours(self) -> bool:
        """Whether the row is a Veltrix payment, a fee or a payout, unlike top-ups or other shops' sales."""
        return bool(self.event) or self.movement.kind in (MovementKind.FEE, MovementKind.PAYOUT)

    @property
    def fee_minor(self) -> int:
        return self.movement.fee_minor if self.is_ours else 0

    @property
    def payout_minor(self) -> int:
        return -self.movement.amount_minor if self.movement.kind is MovementKind.PAYOUT else 0


class ProviderRows:
    """Stores provider rows, indexed by month (`about`) and ordered by the provider's timestamp."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self.records = RecordStore(documents, signer, entropy, "provider_row", ProviderRow)

    async def append(self, organizer: str, rows: Iterable[ProviderRow]) -> None:
        """Store the rows, ignoring those that already exist."""
        records = [
            self.records.new(
                organizer,
                f"{row.provider}-{row.movement.id}",
                row,
                row.movement.at_ms,
                about=row.day[: len("YYYY-MM")],
            )
            for row in rows
        ]
        if records:
            await self.records.add(*records)
