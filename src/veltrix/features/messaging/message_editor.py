"""Saves, lists, stops and counts messages, for the API of an event's messages and for that of news.

When sending begins, the job sets `Message.number`. The notification service tracks the mails under the key
(`MESSAGE_PARTITION`, that number), which is how deliveries are counted here.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Awaitable, Callable
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.mail.spec import NEWS
from veltrix.features.messaging.message_schemas import (
    Message,
    MessageDeliveries,
    MessageIn,
    MessageStatus,
    deliveries_out,
)
from veltrix.features.messaging.message_sending import MessageSender
from veltrix.features.messaging.webhook_operations import request_id
from veltrix.foundation.commands.submitter import CommandSubmitter, canonical_json
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.cursors import encode_cursor, match_cursor, page_size
from veltrix.foundation.web.headers import etag
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.notification.notice_partitions import MESSAGE_PARTITION
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock

MESSAGE_ID_PREFIX: Final = "msg_"
_CURSOR_POSITION: Final = re.compile(r"(\d{1,18})\.(msg_[0-9a-f]{32})")
"""The creation time in ms and the id of the last message on the previous page."""
_EDITABLE_STATUSES: Final = frozenset({MessageStatus.DRAFT, MessageStatus.SCHEDULED})

Prepare = Callable[[str, Message], Awaitable[Message]]
"""Gets a message with its id, validates and schedules it, and returns it ready to be stored."""


class MessageEditor:
    """A request without the path parameter `event` is about news, as is an empty `event_id`."""

    def __init__(
        self,
        clock: Clock,
        submitter: CommandSubmitter,
        notification: NotificationPorts,
        sender: MessageSender,
    ) -> None:
        self._clock = clock
        self._submitter = submitter
        self._notification = notification
        self._sender = sender
        self._records = sender.records

    async def create(
        self,
        request: HttpRequest,
        route: str,
        request_body: msgspec.Struct,
        body: MessageIn,
        prepare: Prepare,
    ) -> Record[Message]:
        body_hash = hashlib.blake2b(canonical_json(request_body), digest_size=16).hexdigest()
        organizer, event_id = request.organizer_key.organizer, request.params.get("event", "")
        request_identity = self._submitter.request_identity(request, route)
        # The id derives from the Idempotency-Key, so a repeated request finds the message that it created.
        message_id = MESSAGE_ID_PREFIX + request_id(organizer, request_identity).partition("_")[2]
        if await self._records.get(organizer, message_id) is None:
            message = await prepare(message_id, Message(body, changed_ms=0, request=body_hash))
            limit = limits.MESSAGES_PER_EVENT_MAX
            if len(await self._newest(organizer, event_id, limit)) == limit:
                raise Problem("too_many_messages", params={"most": limit})
            await self._records.add(
                self._records.new(
                    organizer, message_id, message, message.changed_ms, event=event_id, about=event_id or NEWS
                )
            )
        record = await self._load(request, message_id)
        if record.value.request != body_hash:  # the same Idempotency-Key with another body
            raise Problem("key_reused")
        return record

    async def page(
        self, organizer: str, event_id: str, query: Query
    ) -> tuple[list[Record[Message]], str | None]:
        """Return a page of messages, the newest first, and the cursor of the next page."""
        limit, scope = page_size(query), event_id or organizer
        position = match_cursor(query, "messages", scope, _CURSOR_POSITION)
        before = None if position is None else (int(position[1]), position[2])
        records = await self._newest(organizer, event_id, limit + 1, before)
        last = records[limit - 1].document if len(records) > limit else None
        cursor = None if last is None else encode_cursor("messages", scope, f"{last.created_ms}.{last.id}")
        return [await self._sender.sync_with_job(record) for record in records[:limit]], cursor

    async def read(self, request: HttpRequest) -> Record[Message]:
        return await self._sender.sync_with_job(await self._load(request))

    async def change(self, request: HttpRequest, body: MessageIn, prepare: Prepare) -> Record[Message]:
        """Replace a draft or a scheduled message."""
        record = await self._load_if_match(request)
        if record.value.status not in _EDITABLE_STATUSES:
            raise Problem("message_sent")
        # `turn` is the message's revision. The job of an older revision sends nothing.
        changed = msgspec.structs.replace(record.value, body=body, turn=record.value.turn + 1, job="")
        saved = await self._records.change(record, await prepare(record.id, changed))
        if saved is None:
            raise Problem("overloaded").retry_after(1)  # it was just changed, or is being sent
        await self._sender.stop(record)  # the job of the previous revision
        return saved

    async def stop(self, request: HttpRequest) -> None:
        """Stop a message that is being sent; delete a message in any other state."""
        record = await self._load_if_match(request)
        status_counts = await self._notification.deliveries.statuses(MESSAGE_PARTITION, record.value.number)
        waiting_mails = deliveries_out(status_counts).waiting
        status = record.value.status
        # SENT only means that all mails are queued. Those that still wait can be stopped.
        is_sending = status is MessageStatus.SENDING or (status is MessageStatus.SENT and waiting_mails > 0)
        if not is_sending:
            # Mark the message as stopped before deleting it, so that its job cannot begin sending.
            stopped = msgspec.structs.replace(record.value, status=MessageStatus.STOPPED)
            if await self._records.change(record, stopped) is None:
                raise Problem("overloaded").retry_after(1)
            await self._sender.stop(record)
            await self._records.remove(record.document.organizer, record.id)
            return
        now_ms = self._clock.now_ms()
        recipient_count = sum(status_counts.values())
        stopped = msgspec.structs.replace(
            record.value, status=MessageStatus.STOPPED, ended_ms=now_ms, people=recipient_count
        )
        if await self._records.change(record, stopped) is None:
            raise Problem("overloaded").retry_after(1)
        await self._sender.stop(record)

    async def unsent(self, record: Record[Message]) -> int:
        """Return how many of the message's mails were only written to files."""
        number = record.value.number
        return await self._notification.deliveries.unsent_count(MESSAGE_PARTITION, number) if number else 0

    async def deliveries(self, record: Record[Message], unsent: int) -> tuple[int, MessageDeliveries]:
        """Return the number of recipients so far, and the state of their mails."""
        number = record.value.number
        counts = await self._notification.deliveries.statuses(MESSAGE_PARTITION, number) if number else {}
        deliveries = deliveries_out(counts, unsent)
        deliveries.waiting += await self._sender.count_unqueued(record)
        # The stored recipient count is 0 until sending ends, so count the mails that are queued so far.
        return max(record.value.people, sum(counts.values())), deliveries

    async def _newest(
        self, organizer: str, event_id: str, limit: int, before: tuple[int, str] | None = None
    ) -> list[Record[Message]]:
        about = "" if event_id else NEWS
        return await self._records.page(organizer, limit, event=event_id, about=about, before=before)

    async def _load_if_match(self, request: HttpRequest) -> Record[Message]:
        """Load the message and check the If-Match header. Raises `Problem`."""
        record = await self._load(request)
        accepted_versions = request.if_match()
        if accepted_versions is not None and record.document.version not in accepted_versions:
            raise Problem("precondition_failed")
        return record

    async def _load(self, request: HttpRequest, message_id: str = "") -> Record[Message]:
        record = await self._records.get(
            request.organizer_key.organizer, message_id or request.params["message"]
        )
        if record is None or record.document.event != request.params.get("event", ""):
            raise Problem("unknown_message")
        return record


def message_headers(record: Record[Message], list_path: str, status: int) -> list[tuple[bytes, bytes]]:
    headers = [(b"etag", etag(record.document.version))]
    if status == 201:
        headers.append((b"location", f"{list_path}/{record.id}".encode()))
    return headers
