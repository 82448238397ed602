"""Reports what a restore could not recover: data whose encryption keys are missing from the vault, and the
period between the backup and the restore.
"""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Final

from veltrix.config import Config
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ops.open_items import OpenItem
from veltrix.ops.restoring.later_changes import ERASURES
from veltrix.ops.restoring.repair import LostPeriod, RestoreReport
from veltrix.ops.vault_recovery import audit_vault

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession

_DATA_REMEDY: Final = (
    "Restore a later backup of the vault if there is one. Otherwise tickets and payments stay valid, but "
    "names, addresses and answers are lost, and these buyers get no mail."
)
_EVENT_REMEDY: Final = (
    "A cluster's restore gives each event a new key. The organizer then enters its access codes again, "
    "and cancels it if it has a pending draw. Limits per person do not count earlier orders."
)


async def unreadable_data(config: Config) -> list[OpenItem]:
    """Try to decrypt all stored data, and return an item for each part that is unreadable but was not
    erased.
    """
    return [
        OpenItem(
            "unreadable_data",
            loss.organizer,
            str(loss),
            _EVENT_REMEDY if loss.owner == "event" else _DATA_REMEDY,
            asdict(loss),
        )
        for loss in (await audit_vault(config)).losses
    ]


async def report_lost_period(report: RestoreReport, session: RestoreSession) -> None:
    """Add the period since the backup to `report`, with the actions that organizers must redo."""
    returned = set(report.may_have_returned)
    repeat = []
    if ERASURES in returned:
        repeat.append("erasures")
    if returned - {ERASURES}:
        repeat.append("revocations")
    if restore := await session.foundation.stores.restores.last():
        since, until = format_timestamp(restore.lost_from_ms), format_timestamp(restore.restored_ms)
        earlier_since = format_timestamp(restore.backup_ms) if restore.own_backup_ms else None
        report.lost_period = LostPeriod(since, until, tuple(repeat), earlier_since)
