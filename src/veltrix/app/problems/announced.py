"""Stores which problems have been alerted, so that a restart does not repeat alerts."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from pathlib import Path
from typing import Final, TypeAlias

import msgspec

from veltrix.adapters.sqlite.durable_files import write_durably
from veltrix.foundation.records.store import RecordStore
from veltrix.observability.diagnosis import Diagnosis
from veltrix.ports.system import Clock

KIND: Final = "announced_problems"
_OWNER: Final = "veltrix-operator"
"""A placeholder for the organizer id under which every record must be stored."""

Announced: TypeAlias = dict[str, list[Diagnosis]]
"""The open problems that each destination has received."""


@dataclass(frozen=True, slots=True)
class AnnouncedFile:
    """Stores sent alerts in a file on a single machine, where they survive database damage and restores."""

    path: Path

    async def load(self) -> Announced:
        try:
            return msgspec.json.decode(self.path.read_bytes(), type=Announced)
        except (FileNotFoundError, msgspec.DecodeError):
            return {}

    async def save(self, announced: Announced) -> None:
        await asyncio.to_thread(write_durably, self.path, msgspec.json.encode(announced))


@dataclass(frozen=True, slots=True)
class AnnouncedRecord:
    """Stores sent alerts in a cluster's database, so that another process can take over."""

    records: RecordStore[Announced]
    clock: Clock

    async def load(self) -> Announced:
        record = await self.records.get(_OWNER, KIND)
        return {} if record is None else record.value

    async def save(self, announced: Announced) -> None:
        await self.records.update(_OWNER, KIND, lambda _: announced, self.clock.now_ms())


AnnouncedStore: TypeAlias = AnnouncedFile | AnnouncedRecord
