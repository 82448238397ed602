"""Repeats erasures of personal data that a restore to an earlier time has undone.

An erasure command in the log identifies the person only by a hash, but a full erasure needs the e-mail
address. The address is found by comparing that hash with the addresses in the restored data.
"""

from __future__ import annotations

import sqlite3
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from veltrix.adapters.sqlite import log
from veltrix.adapters.sqlite.database import query_file
from veltrix.domain import limits
from veltrix.domain.commands import KIND_OF, Envelope, ErasePerson
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import partition_of
from veltrix.domain.orders.payloads import payloads_of
from veltrix.formats.encoding.wire import WireError, decode_command
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.ports.errors import Mismatch
from veltrix.ports.paging import registration_pages
from veltrix.ports.queries import Filter

if TYPE_CHECKING:
    from veltrix.features.privacy.data_subject import DataSubject
    from veltrix.ops.restoring.session import RestoreSession

_MAX_ROW_ID: Final = 2**63 - 1
"""SQLite's largest row id."""


def later_erasures(restored_log: Path, latest_log: Path) -> tuple[bytes, ...]:
    """Return the erasure records that are in the latest log but not in the restored one."""
    restored_erasures = _read_erasures(restored_log)
    try:
        latest = _read_erasures(latest_log)
    except sqlite3.DatabaseError:
        latest = _appended_erasures(restored_log, latest_log)
    return tuple(record for command_id, record in latest.items() if command_id not in restored_erasures)


def _appended_erasures(restored_log: Path, damaged_log: Path) -> dict[str, bytes]:
    """Read only the erasures whose row ids the restored log lacks, to avoid damaged older database pages."""
    id_ranges_query = "SELECT min(id), max(id) FROM records GROUP BY partition ORDER BY 1"
    records = dict[str, bytes]()
    previous_id = -1
    try:
        restored_ranges = query_file(restored_log, log.KIND, "records", id_ranges_query)
        # Read the gap before each range. The added last range covers everything after the restored rows.
        for first_id, last_id in [*restored_ranges, (_MAX_ROW_ID, _MAX_ROW_ID)]:
            if first_id > previous_id + 1:
                records |= _read_erasures(damaged_log, previous_id, first_id)
            previous_id = last_id
    except sqlite3.DatabaseError:
        raise Mismatch("the later log is damaged, so its erasures cannot be read") from None
    return records


def _read_erasures(path: Path, after: int = -1, before: int = _MAX_ROW_ID) -> dict[str, bytes]:
    # Preselect the records that contain the command's name. Decoding then removes accidental matches.
    query = f"SELECT value FROM records WHERE instr(value, CAST('{KIND_OF[ErasePerson]}' AS BLOB))"  # noqa: S608 - a constant
    records = {}
    for (record,) in query_file(path, log.KIND, "records", f"{query} AND id > {after} AND id < {before}"):
        with suppress(WireError):
            envelope = decode_command(record)
            if isinstance(envelope.body, ErasePerson):
                records[envelope.id] = record
    return records


class LaterErasures:
    """Applies erasures again. Each event's addresses are read once."""

    def __init__(self, session: RestoreSession) -> None:
        from veltrix.services.registration.wiring.personal_data import (
            erasure_operations,  # loads all features
        )

        self._session = session
        self._operations = erasure_operations(session.foundation, session.features)
        self._addresses: dict[str, set[str]] = {}

    async def repeat(self, erasure: Envelope) -> None:
        """Erase the person. The erasure enters the log even if its event was lost, for future restores."""
        foundation, event_id = self._session.foundation, erasure.event
        if event_id not in self._addresses and (view := await foundation.ports.queries.event(event_id)):
            self._addresses[event_id] = {address async for address in _addresses(self._session, view.event)}
        if addresses := self._addresses.get(event_id):
            await self._operations.repeat(await foundation.event_cache.latest(event_id), erasure, addresses)
        await foundation.submitter.gateway.append_and_wait(
            erasure, partition_of(event_id), limits.WAIT_MAX_S, trace=""
        )


async def repeat_later_erasures(records: Sequence[bytes], session: RestoreSession) -> None:
    erasures = LaterErasures(session)
    for record in records:
        await erasures.repeat(decode_command(record))


async def find_people_to_erase(erasures: Sequence[Envelope], session: RestoreSession) -> list[DataSubject]:
    """Identify the people whose erasures are about to be replayed, while their addresses are readable."""
    from veltrix.services.registration.wiring.personal_data import erasure_operations

    operations = erasure_operations(session.foundation, session.features)
    subjects = list["DataSubject"]()
    for event_id in {erasure.event for erasure in erasures}:
        view = await session.foundation.ports.queries.event(event_id)
        # `hash_key` is the key with which the event hashes addresses.
        if view is None or not await session.foundation.ports.vault.existing([view.event.hash_key]):
            continue  # the event is newer than the backup
        cached_event = await session.foundation.event_cache.latest(event_id)
        addresses = {address async for address in _addresses(session, cached_event.event)}
        for erasure in erasures:
            if erasure.event == event_id:
                subjects += (await operations.subjects_of(cached_event, erasure, addresses)).values()
    return subjects


async def erase_records(subjects: Sequence[DataSubject], session: RestoreSession) -> None:
    """Delete the personal data that destroying encryption keys does not erase, such as invitations."""
    from veltrix.services.registration.wiring.personal_data import erasure_operations

    operations = erasure_operations(session.foundation, session.features)
    for subject in subjects:
        await operations.erase_in_stores(subject)


async def _addresses(session: RestoreSession, event: Event) -> AsyncIterator[str]:
    """Yield the e-mail addresses of an event's contacts, attendees and invitees."""
    ports = session.foundation.ports
    async for page in registration_pages(ports.queries, Filter(event.id), limits.PAGE_MAX_ROWS):
        # A payload without an owner holds invoice data.
        payloads = [payload for registration in page for payload, owner in payloads_of(registration) if owner]
        for person in filter(None, await decrypt_payloads(ports.vault, event.id, payloads)):
            for individual in (person, *person.attendees):
                if individual is not None and individual.email:
                    yield individual.email
    async for block in session.foundation.stores.invitations.blocks(event.organizer, event.id):
        for invitation in block.invitations:
            yield invitation.email
