"""Remembers which problems the operator has heard of, so that a restart repeats no alert."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from pathlib import Path
from typing import Final, TypeAlias

import msgspec

from veltrix.adapters.sqlite.durable_files import write_durably
from veltrix.observability.diagnosis import Diagnosis
from veltrix.ports.system import Clock
from veltrix.records.store import RecordStore

KIND: Final = "announced_problems"
_OWNER: Final = "veltrix-operator"

Announced: TypeAlias = dict[str, list[Diagnosis]]
"""The open problems that each destination has received."""


@dataclass(frozen=True, slots=True)
class AnnouncedFile:
    """For one machine. A file outlasts a damaged database and its restore."""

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
    """For a cluster, where another process may take over."""

    records: RecordStore[Announced]
    clock: Clock

    async def load(self) -> Announced:
        record = await self.records.get(_OWNER, KIND)
        return {} if record is None else record.value

    async def save(self, announced: Announced) -> None:
        await self.records.update(_OWNER, KIND, lambda _: announced, self.clock.now_ms())


AnnouncedStore: TypeAlias = AnnouncedFile | AnnouncedRecord
