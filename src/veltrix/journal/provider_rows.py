"""The journal's rows about the account at a payment provider: each transaction with its fee, and payouts.

No rule depends on them and most belong to no order, so they are records instead of facts. A row is stored
once, under the provider's id, and never changes.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.ports.documents import Documents
from veltrix.ports.payment_provider import Movement, MovementKind
from veltrix.ports.system import Entropy
from veltrix.records.store import RecordStore


class ProviderRow(msgspec.Struct, frozen=True):
    """`event` is empty unless the movement belongs to one of our payments. `is_adjustment`: the provider's
    balance has this amount, but its transactions do not. The first such row is the opening balance."""

    provider: str
    movement: Movement
    day: str
    recorded_ms: int
    event: str = ""
    is_adjustment: bool = False
    account: str = ""

    @property
    def account_id(self) -> str:
        """Rows of 0.9.0 know only their provider."""
        return self.account or self.provider

    @property
    def is_ours(self) -> bool:
        """False for other shops' sales, top-ups and the like."""
        return bool(self.event) or self.movement.kind in (MovementKind.FEE, MovementKind.PAYOUT)

    @property
    def fee_minor(self) -> int:
        return self.movement.fee_minor if self.is_ours else 0

    @property
    def payout_minor(self) -> int:
        return -self.movement.amount_minor if self.movement.kind is MovementKind.PAYOUT else 0


class ProviderRows:
    """Records are `about` their month, and ordered by the provider's time."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self.records = RecordStore(documents, signer, entropy, "provider_row", ProviderRow)

    async def append(self, organizer: str, rows: Iterable[ProviderRow]) -> None:
        """Rows that are stored already are ignored."""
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
