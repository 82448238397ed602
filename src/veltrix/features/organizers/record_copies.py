"""Copies an event's scheduled messages and print design to a copy of the event, or to a new occurrence.

Both are stored as records outside the event's settings, so copying the settings does not include them.
"""

from __future__ import annotations

from dataclasses import dataclass
from hashlib import blake2b
from typing import Any, Final, NamedTuple, Protocol

import msgspec

from veltrix.domain.events.event import Event
from veltrix.domain.rescheduling import time_between
from veltrix.features.messaging.message_editor import MESSAGE_ID_PREFIX
from veltrix.features.messaging.message_schemas import (
    Message,
    MessageIn,
    MessageStatus,
    Send,
    When,
    message_due_ms,
    shifted_send,
)
from veltrix.features.messaging.message_sending import MessageSender
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.store import Record
from veltrix.ports.access import ApiKey
from veltrix.ports.system import Clock

_REFERENCE_START: Final = "2000-01-01T00:00"


class PlannedMessage(NamedTuple):
    """A scheduled message that is independent of any event.

    A fixed sending time is shifted as if the event started at `_REFERENCE_START`, so that the same message
    compares equal on events with different dates.
    """

    body: MessageIn
    send: Send


EventRecords = dict[str, PlannedMessage | msgspec.Struct]
"""An event's messages and print design, keyed by a hash of their content that is equal for all copies."""


class DesignStore(Protocol):
    """Implemented by `printing.designs`."""

    async def own_design(self, event: Event) -> msgspec.Struct | None:
        """Return the event's design, unless the event uses the organizer's."""

    async def add(self, event: Event, design: Any) -> None:
        """Store a result of `own_design` for an event that has no design yet."""


@dataclass(frozen=True)
class RecordCopier:
    clock: Clock
    event_cache: EventCache
    messages: MessageSender
    designs: DesignStore

    async def copy(self, key: ApiKey, source_id: str, target_id: str, *, with_messages: bool = True) -> None:
        """Copy the print design and the planned messages. The call is idempotent."""
        source = (await self.event_cache.latest(source_id)).event
        await self.add(key, await self.records_of(source, with_messages=with_messages), target_id)

    async def records_of(self, event: Event, *, with_messages: bool = True) -> EventRecords:
        messages = await self.planned_messages(event.id) if with_messages else []
        records: list[PlannedMessage | msgspec.Struct] = [
            _planned(message.value, event) for message in reversed(messages)
        ]
        if design := await self.designs.own_design(event):
            records.append(design)
        return {_fingerprint(record): record for record in records}

    async def add(self, key: ApiKey, records: EventRecords, target_id: str) -> None:
        """Give the records to a new event. The call is idempotent."""
        target = (await self.event_cache.latest(target_id)).event
        for record in records.values():
            if isinstance(record, PlannedMessage):
                await self._schedule(key, record, target)
            else:
                await self.designs.add(target, record)

    async def planned_messages(self, event_id: str) -> list[Record[Message]]:
        """Return the event's messages that have a sending time and are not for past attendees (`earlier`).

        A stopped message is included only if it stopped because of a cancellation, or because it was late.
        """
        event = (await self.event_cache.find(event_id)).event
        return [record for record in await self.messages.of_event(event) if _is_planned(record.value)]

    async def _schedule(self, key: ApiKey, planned: PlannedMessage, target: Event) -> None:
        """Store the message for `target`, with a fixed sending time shifted to that event's start."""
        records, now_ms = self.messages.records, self.clock.now_ms()
        message_id = MESSAGE_ID_PREFIX + _fingerprint((planned, target.id))
        send = shifted_send(
            planned.send, time_between(_REFERENCE_START, target.spec.planned_start), target.spec.time_zone
        )
        body = msgspec.structs.replace(planned.body, send=send)
        message = Message(body, now_ms, status=MessageStatus.SCHEDULED, after_cancellation=False)
        if message_due_ms(send, target) <= now_ms:
            message = message.as_missed()
        message = await self.messages.schedule(key, message_id, message, target)
        await records.add(
            records.new(target.organizer, message_id, message, now_ms, event=target.id, about=target.id)
        )


def _is_planned(message: Message) -> bool:
    send = message.body.send
    if not send or send.when is When.NOW or message.body.earlier:
        return False
    return message.status is not MessageStatus.STOPPED or message.reason in ("cancelled", "late")


def _planned(message: Message, event: Event) -> PlannedMessage:
    send, spec = message.send_for(event), event.spec
    assert send is not None, "a planned message has a sending time"
    first_day = spec.days[0] if spec.days else spec  # a copy restores cancelled days
    return PlannedMessage(
        msgspec.structs.replace(message.body, send=None, earlier=msgspec.UNSET, dates=msgspec.UNSET),
        shifted_send(send, time_between(first_day.planned_start, _REFERENCE_START), spec.time_zone),
    )


def _fingerprint(value: object) -> str:
    return blake2b(msgspec.json.encode(value, order="sorted"), digest_size=16).hexdigest()
