"""Stores the time of the last restore from a backup, and what organizers must still review.

Changes after the backup are lost, but may have had external effects: invoices, bank transfers and refunds.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from enum import StrEnum
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.rules.restores import restore_code
from veltrix.formats.encoding.id_ranges import IdRange, IdRanges
from veltrix.ports.documents import Document, Documents, Selection
from veltrix.ports.queries import Queries

_RESTORE_PAUSES_LISTED_MAX: Final = 200  # further pauses are listed once these have been resumed

_LAST_RESTORE_KEY: Final = ("*", "restore", "last")  # (organizer, kind, id); no organizer is named "*"
_ID_RANGES_KEY: Final = ("*", "restore", "id_ranges")
_STATEMENT: Final = "restore_statement"
"""The document kind that marks a bank statement as imported since the restore."""
_SKIPPED_TICKETS: Final = "skipped_tickets"
_ANNOUNCEMENT: Final = ("restore", "announced")
ALL_EVENTS: Final = "all"


class Pause(StrEnum):
    """An activity that is paused after a restore. Each value is a document kind, keyed by event id."""

    SALES = "paused_sales"
    DRAW = "paused_draw"

    def applies_to(self, event: Event) -> bool:
        return event.status is EventStatus.CLOSED if self is Pause.SALES else event.has_pending_draw


class Restore(msgspec.Struct, frozen=True, omit_defaults=True):
    """The times of a restore. `backup_ms` is that of the last decision in the backup.

    If an earlier restore is recent, `backup_ms` is that of its backup, because its lost bank transfers may
    not have been recorded again yet.
    """

    backup_ms: int
    restored_ms: int
    privacy_requests_lost: bool = False
    """Whether later erasures, unsubscriptions or withdrawals of consent were not repeated."""
    own_backup_ms: int = 0
    """The time of this restore's backup if `backup_ms` is that of an earlier restore; otherwise 0."""
    is_complete: bool = False
    """Whether `veltrix restore` ran to its end, instead of being interrupted."""

    @property
    def lost_from_ms(self) -> int:
        """The start of the period that this restore has lost."""
        return self.own_backup_ms or self.backup_ms

    def with_lost_from(self, from_ms: int) -> Restore:
        """Return a copy whose `lost_from_ms` is `from_ms`. An earlier `backup_ms` is kept."""
        own_backup_ms = from_ms if from_ms > self.backup_ms else 0
        return msgspec.structs.replace(
            self, backup_ms=min(self.backup_ms, from_ms), own_backup_ms=own_backup_ms
        )

    @property
    def code(self) -> str:
        return restore_code(self.restored_ms)

    @property
    def holds_until_ms(self) -> int:
        """The time to which a restore extends holds, so that lost bank transfers can be recorded again."""
        return self.restored_ms + limits.HOLD_AFTER_RESTORE_DAYS * limits.DAY_MS


def end_of_minute(at_ms: int) -> int:
    """Round up, so that a period that is shown without seconds includes its end."""
    rest_of_minute_ms = (-at_ms) % 60_000
    return at_ms + rest_of_minute_ms


class RestoreStore:
    """Stores restores and pauses unencrypted: they hold no names, and must survive a lost master key."""

    def __init__(self, documents: Documents) -> None:
        self._documents = documents
        self._id_ranges: IdRanges | None = None

    async def last(self) -> Restore | None:
        document = await self._documents.document(*_LAST_RESTORE_KEY)
        return None if document is None else msgspec.json.decode(document.content, type=Restore)

    async def save(self, restore: Restore) -> None:
        """Record a restore. Not safe for concurrent use; only `veltrix restore` calls it."""
        await self._put(_LAST_RESTORE_KEY, restore, restore.restored_ms)

    async def id_ranges(self) -> IdRanges:
        """Return the id ranges of all restores. They are read once: no service runs during a restore."""
        if self._id_ranges is None:
            document = await self._documents.document(*_ID_RANGES_KEY)
            self._id_ranges = msgspec.json.decode(document.content, type=list[IdRange]) if document else []
        return self._id_ranges

    async def begin_id_range(self, last_seqs: list[int], now_ms: int) -> None:
        ranges = [*await self.id_ranges(), IdRange(restore_code(now_ms), last_seqs)]
        await self._put(_ID_RANGES_KEY, ranges, now_ms)
        self._id_ranges = ranges

    async def note_skipped_tickets(self, event: Event, numbers: range, now_ms: int) -> None:
        """Store the ticket numbers that a restore has skipped, because lost orders may have them."""
        ranges = [*await self._skipped_tickets(event), (numbers.start, numbers.stop)]
        await self._put((event.organizer, _SKIPPED_TICKETS, event.id), ranges, now_ms)

    async def is_skipped_ticket(self, event: Event, number: int) -> bool:
        return any(start <= number < stop for start, stop in await self._skipped_tickets(event))

    async def _skipped_tickets(self, event: Event) -> list[tuple[int, int]]:
        document = await self._documents.document(event.organizer, _SKIPPED_TICKETS, event.id)
        return msgspec.json.decode(document.content, type=list[tuple[int, int]]) if document else []

    async def _put(self, key: tuple[str, str, str], value: object, now_ms: int) -> None:
        content = msgspec.json.encode(value)
        stored = await self._documents.document(*key)
        if stored is None:
            await self._documents.add([Document(*key, content, now_ms)])
        else:
            await self._documents.change(replace(stored, content=content))

    async def note_statement(self, organizer: str, events: Sequence[str], now_ms: int) -> None:
        """Store that a bank statement was imported after the restore, for these events or `ALL_EVENTS`."""
        if (restore := await self.last()) is not None:
            ids = [f"{event}/{restore.restored_ms}" for event in events]
            await self._documents.add([Document(organizer, _STATEMENT, name, b"", now_ms) for name in ids])

    async def has_statement(self, event: Event, restore: Restore) -> bool:
        for scope in (ALL_EVENTS, event.id):
            if await self._documents.document(event.organizer, _STATEMENT, f"{scope}/{restore.restored_ms}"):
                return True
        return False

    async def announce(self, organizer: str, restore: Restore) -> None:
        """Mark the restore as awaiting the organizer's acknowledgement."""
        await self._documents.add([Document(organizer, *_ANNOUNCEMENT, b"", restore.restored_ms)])

    async def is_announced(self, organizer: str) -> bool:
        """Return whether the organizer has yet to acknowledge the restore."""
        return await self._documents.document(organizer, *_ANNOUNCEMENT) is not None

    async def lost_from_ms(self, organizer: str, restore: Restore) -> int:
        """Return the start of the lost period, including that of an earlier, unacknowledged restore."""
        announcement = await self._documents.document(organizer, *_ANNOUNCEMENT)
        is_earlier = announcement is not None and announcement.created_ms < restore.restored_ms
        return restore.backup_ms if is_earlier else restore.lost_from_ms

    async def acknowledge(self, organizer: str) -> None:
        await self._documents.remove(organizer, *_ANNOUNCEMENT)

    async def pause(self, event: Event, pause: Pause, restore: Restore) -> None:
        await self._documents.add(
            [Document(event.organizer, pause.value, event.id, b"", restore.restored_ms)]
        )

    async def is_paused(self, event: Event, pause: Pause) -> bool:
        return await self._documents.document(event.organizer, pause.value, event.id) is not None

    async def resume(self, event: Event, pause: Pause) -> None:
        await self._documents.remove(event.organizer, pause.value, event.id)

    async def paused(
        self, queries: Queries, organizer: str, *, prune: bool = False
    ) -> list[tuple[Event, Pause]]:
        """Return an organizer's active pauses.

        With `prune`, delete obsolete ones, such as those of reopened events.
        """
        paused = []
        for pause in Pause:
            selection = Selection(organizer, pause.value)
            for document in await self._documents.documents(selection, _RESTORE_PAUSES_LISTED_MAX):
                view = await queries.event(document.id)
                if view is not None and pause.applies_to(view.event):
                    paused.append((view.event, pause))
                elif prune:
                    await self._documents.remove(organizer, pause.value, document.id)
        return paused
