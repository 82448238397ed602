"""The step of `veltrix restore` that withdraws the announced batches of expiring names.

The organizer may have turned the expiry off after the backup. Each restored setting therefore starts again
with a survey, whose task gives the organizer the full notice.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from veltrix.domain import limits
from veltrix.features.people.expiry_records import ExpiryStore
from veltrix.formats.encoding.encryption import DecryptionError

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession


async def restart_name_expiry(session: RestoreSession) -> None:
    ports = session.foundation.ports
    store = ExpiryStore(ports, session.foundation.signer)
    for organizer in await ports.queries.organizers(limits.ORGANIZERS_SCANNED_MAX):
        with suppress(DecryptionError):  # a setting under a lost master key erases nobody
            if record := await store.find(organizer):
                await store.start_over(organizer, record.value.months)
                await store.remove_entries(organizer, record.value.batch)
