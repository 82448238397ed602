"""The steps of `veltrix restore` that handle external effects since the backup, such as payments.

`STEPS` run once the ledger has caught up with the command log, and again whenever the restore is repeated. A
step must store unfinished work for the services to complete. Problems that need a person are called open
items: while any exist, the restore's verdict is not PASS and `veltrix doctor` warns.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Final

from veltrix.formats.encoding.encryption import DecryptionError
from veltrix.ops.open_items import OpenItem, ReadOnlyStores
from veltrix.ops.restoring import precautions
from veltrix.ops.restoring.bookings import recover_bookings
from veltrix.ops.restoring.name_expiry import restart_name_expiry
from veltrix.ops.restoring.pauses import paused_events
from veltrix.ops.restoring.payments import take_over_payments, unaccounted_payments

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession

RestoreStep = Callable[["RestoreSession"], Awaitable[None]]
STEPS: Final[Sequence[RestoreStep]] = (
    precautions.run,
    restart_name_expiry,
    recover_bookings,
    take_over_payments,
)
"""The steps in order.

The precautions start new invoice numbers, so they precede any command that may issue an invoice. Bookings
must exist before their payments are recovered.
"""
OPEN_ITEM_SOURCES: Final[Sequence[Callable[[ReadOnlyStores], Awaitable[list[OpenItem]]]]] = (
    precautions.open_items,
    precautions.suspended_access,
    unaccounted_payments,
    paused_events,
)


async def open_items(stores: ReadOnlyStores) -> list[OpenItem]:
    """Return the open items of all sources, sorted by organizer."""
    try:
        items = [item for source in OPEN_ITEM_SOURCES for item in await source(stores)]
    except DecryptionError:
        message = "Payments cannot be compared, because they were stored under another master key"
        return [
            OpenItem("unreadable", "all organizers", message, "put back the original master key if you can")
        ]
    return sorted(items, key=lambda item: (item.organizer, item.remedy))
