"""Gives a copy of an event, or a new occurrence, what is stored beside the original's settings."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from hashlib import blake2b

import msgspec

from veltrix.commands.event_cache import EventCache
from veltrix.domain.events.event import Event
from veltrix.domain.rescheduling import time_between
from veltrix.messaging.message_schemas import Message, MessageStatus, When, message_due_ms, shifted_send
from veltrix.messaging.message_sending import MessageSender
from veltrix.messaging.messages import MESSAGE_ID_PREFIX
from veltrix.ports.access import ApiKey
from veltrix.ports.system import Clock
from veltrix.records.store import Record


@dataclass(frozen=True)
class RecordCopier:
    clock: Clock
    event_cache: EventCache
    messages: MessageSender
    copy_design: Callable[[Event, Event], Awaitable[None]]

    async def copy(self, key: ApiKey, source_id: str, target_id: str, *, with_messages: bool = True) -> None:
        """Copy the print design and the planned messages. The call is idempotent."""
        source, target = [(await self.event_cache.latest(event)).event for event in (source_id, target_id)]
        await self.copy_design(source, target)
        for record in reversed(await self.planned_messages(source_id)) if with_messages else ():
            await self._copy_message(key, record, source, target)

    async def planned_messages(self, event_id: str) -> list[Record[Message]]:
        """Return the messages with a scheduled time, also sent ones, unless somebody stopped them."""
        return [
            record
            for record in await self.messages.of_event((await self.event_cache.find(event_id)).event)
            if (send := record.value.body.send) and send.when is not When.NOW
            if record.value.status is not MessageStatus.STOPPED or record.value.reason == "cancelled"
        ]

    async def _copy_message(
        self, key: ApiKey, original: Record[Message], source: Event, target: Event
    ) -> None:
        records, now_ms = self.messages.records, self.clock.now_ms()
        message_id = (
            MESSAGE_ID_PREFIX + blake2b(f"{original.id} {target.id}".encode(), digest_size=16).hexdigest()
        )
        send = original.value.send_for(source)
        assert send is not None, "a planned message has a sending time"
        first_day = source.spec.days[0] if source.spec.days else source.spec  # a copy restores cancelled days
        send = shifted_send(
            send, time_between(first_day.planned_start, target.spec.planned_start), target.spec.time_zone
        )
        body = msgspec.structs.replace(
            original.value.body, send=send, earlier=msgspec.UNSET, dates=msgspec.UNSET
        )
        message = Message(body, now_ms, status=MessageStatus.SCHEDULED, after_cancellation=False)
        if message_due_ms(send, target) <= now_ms:
            message = message.as_missed()
        message = await self.messages.schedule(key, message_id, message, target)
        await records.add(
            records.new(target.organizer, message_id, message, now_ms, event=target.id, about=target.id)
        )
