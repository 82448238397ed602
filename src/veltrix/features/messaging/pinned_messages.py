"""Pinned messages: organizers' messages that are also shown on their recipients' ticket pages.

A pin is stored per message and registration, and lists the recipients' ids. It has no copy of the text, so
deleting or stopping the message removes it from all pages.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.events.times import known_or
from veltrix.domain.orders.registration import Registration
from veltrix.features.messaging.message_schemas import Message, MessageStatus
from veltrix.foundation.records.cache import RecordCache
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.registration import Ports

_PINNED_MESSAGES_SHOWN_MAX: Final = 3


class PinnedMessages:
    def __init__(self, ports: Ports, signer: Signer, messages: RecordStore[Message]) -> None:
        self._clock = ports.clock
        self._messages = messages
        self._pins = RecordStore(ports.documents, signer, ports.entropy, "message-pin", list[str])
        self._events = RecordStore(ports.documents, signer, ports.entropy, "event-with-pins", bool)
        self._has_pins = RecordCache(self._events, ports.clock, False)
        """Whether an event has pins. The cache saves a query on the pages of events without any."""

    async def pin(self, message_id: str, event: Event, recipients: Mapping[str, list[str]]) -> None:
        """Pin a message. `recipients` maps registration ids to recipient ids. The call is idempotent."""
        organizer = event.organizer
        now_ms = self._clock.now_ms()
        expires_ms = (
            max(now_ms, known_or(event.spec.ends_ms(), now_ms)) + limits.PINNED_MESSAGE_DAYS * limits.DAY_MS
        )
        expires_ms += limits.POSTPONED_RETENTION_MS if event.spec.postponed_ms else 0
        pins = [
            self._pins.new(
                organizer,
                f"{message_id}/{registration_id}",
                recipient_ids,
                now_ms,
                event=event.id,
                about=registration_id,
                expires_ms=expires_ms,
            )
            for registration_id, recipient_ids in recipients.items()
        ]
        await self._pins.add(*pins)
        await self._events.add(self._events.new(organizer, event.id, True, now_ms, event=event.id))
        self._has_pins.invalidate(organizer, event.id)

    async def find(
        self, event: Event, registration: Registration, ticket_number: int | None
    ) -> list[Message]:
        """Return the newest pinned messages for the holder of a ticket, or for the contact if no ticket is
        given.
        """
        if not await self._has_pins.get(event.organizer, event.id):
            return []
        reader_ids = _reader_ids(registration, ticket_number)
        messages = list[Message]()
        for pin in await self._pins.page(
            event.organizer, limits.MESSAGES_PER_EVENT_MAX, about=registration.id
        ):
            if reader_ids.intersection(pin.value) and len(messages) < _PINNED_MESSAGES_SHOWN_MAX:
                record = await self._messages.get(event.organizer, pin.id.partition("/")[0])
                if record is not None and record.value.status is not MessageStatus.STOPPED:
                    messages.append(record.value)
        return messages


def _reader_ids(registration: Registration, ticket_number: int | None) -> set[str]:
    """Return the recipient id of a ticket's holder, or of the contact if `ticket_number` is None.

    The id is the hash of the person's address (`person`), or else the key id of their encrypted personal
    data.
    """
    if ticket_number is None:
        return {registration.person or registration.payload.key_id}
    return {
        ticket.person or ticket.payload.key_id
        for ticket in registration.guests(with_ended=True)
        if ticket.number == ticket_number and ticket.payload
    }
