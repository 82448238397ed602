"""Sends messages in the background: a job chooses the people and hands them to notification in portions.

Other mails go first: the next portion follows when no mail has waited for long. A step may be repeated,
because notification keeps one notice of a message for each person.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.event_cache import EventCache
from veltrix.commands.submitter import RandomBytes
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.notices import NoticeKind, everyone
from veltrix.domain.registration import Registration
from veltrix.encoding.encryption import NONCE_BYTES, open_secret, seal_secret
from veltrix.jobs.runner import JobContext, JobKind, Jobs, JobStatus
from veltrix.messaging.message_schemas import (
    Message,
    MessageStatus,
    When,
    drafts_of,
    due_of,
    group_of,
)
from veltrix.messaging.past_attendees import Agreed, EarlierPeople, about
from veltrix.ports.access import ApiKey
from veltrix.ports.notification.admin_actions import (
    AdminAction,
    AdminActionKind,
    MessageContent,
    MessageText,
)
from veltrix.ports.notification.notice_partitions import MESSAGE_PARTITION
from veltrix.ports.notification.notices import WEBHOOK, Wanted
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.records.store import Record, Records
from veltrix.registrations.selections import selected
from veltrix.web.links import Links
from veltrix.web.problems import Problem

KIND: Final = "message"
_PAUSE_MS: Final = 1_000
_PATIENCE_MS: Final = 1_000
"""A mail server is busy if a mail waits for so long."""
_READ_AT_ONCE: Final = 20
_LOOKS: Final = 60


class MessageParams(msgspec.Struct):
    """The id of the message, and the `Message.turn` that this job sends."""

    message: str
    turn: int


class MessageProgress(msgspec.Struct, omit_defaults=True):
    """`polls` counts the waits for the message to be saved. `portion` is the size of the next portion,
    `last_arrival` the arrival number of the last recipient, and `last_action` the number under which
    notification got the last portion. `event_index` counts the earlier events that are finished."""

    polls: int = msgspec.field(default=0, name="looks")
    portion: int = 0
    last_arrival: int | UnsetType = msgspec.field(default=UNSET, name="after")
    last_action: int = msgspec.field(default=0, name="action")
    event_index: int = msgspec.field(default=0, name="place")


_Context = JobContext[MessageParams, MessageProgress]


class MessageSender:
    """Begins, sends and stops messages. `records` has them."""

    def __init__(
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        random_bytes: RandomBytes,
        notification: NotificationPorts,
        people: PeopleSearch,
        jobs: Jobs,
        earlier: EarlierPeople,
    ) -> None:
        self._ports = ports
        self._links = links
        self._event_cache = event_cache
        self._random_bytes = random_bytes
        self._notification = notification
        self._people = people
        self._jobs = jobs
        self.earlier = earlier
        self.records = Records(ports.documents, links.signer, ports.entropy, KIND, Message)
        self.job_kind = JobKind(KIND, MessageParams, MessageProgress, self.step)

    async def scheduled(self, key: ApiKey, message_id: str, message: Message, event: Event) -> Message:
        """The message with the job that will send it, if it has a time. The job waits until it is saved."""
        if message.body.send is None:
            return message
        params = MessageParams(message_id, message.turn)
        due_ms = self._look_ms(due_of(message.body.send, event))
        started = await self._jobs.start(
            key, self.job_kind, params, event=event.id, once=f"{message_id} {message.turn}", due_ms=due_ms
        )
        return msgspec.structs.replace(message, job=started.id)

    async def stop(self, record: Record[Message]) -> None:
        """Send nothing more of a message that was stopped, or has another time."""
        message = record.value
        if message.job:
            with suppress(Problem):  # it ended long ago
                await self._jobs.stop(record.document.organizer, message.job)
        if message.number:
            await self._notification.notification_settings.forget_payload(message.number)

    async def current(self, record: Record[Message]) -> Record[Message]:
        """The message, stopped if its job was: somebody stopped the job itself, or it failed."""
        message, organizer = record.value, record.document.organizer
        if message.status not in (MessageStatus.SCHEDULED, MessageStatus.SENDING):
            return record
        job = await self._jobs.records.get(organizer, message.job)
        if job is None or job.value.status not in (JobStatus.STOPPED, JobStatus.FAILED):
            return record
        ended = msgspec.structs.replace(
            message,
            status=MessageStatus.STOPPED,
            ended_ms=job.value.ended_ms,
            reason="failed" if job.value.status is JobStatus.FAILED else "",
        )
        changed = await self.records.change(record, ended)
        return changed or await self.records.get(organizer, record.id) or record

    async def step(self, context: _Context) -> int | None:
        """One step of a message's job: wait for its time, begin, or send it to the next people."""
        params = context.params
        record = await self.records.get(context.organizer, params.message)
        if record is None or record.value.turn < params.turn:
            return self._until_saved(context)
        if record.value.turn > params.turn:
            return None
        event = (await self._event_cache.find(context.event)).event
        if record.value.status is MessageStatus.SCHEDULED:
            return await self._begin(record, event)
        if record.value.status is not MessageStatus.SENDING:
            return None
        if await self._others_wait(context):
            return self._ports.clock.now_ms() + _PAUSE_MS
        send = self._earlier_portion if record.value.body.earlier else self._portion
        return await send(context, record, event)

    def _until_saved(self, context: _Context) -> int | None:
        """Wait for a message that is just being saved. If its process died, there never will be one."""
        context.progress.polls += 1
        return self._ports.clock.now_ms() + _PAUSE_MS if context.progress.polls < _LOOKS else None

    async def _begin(self, record: Record[Message], event: Event) -> int | None:
        """Give the text to notification when the message is due, unless it is not wanted any more."""
        message, now_ms = record.value, self._ports.clock.now_ms()
        send = message.body.send
        assert send is not None, "it has a time"
        reason = _why_not(message, event, now_ms)
        if reason:
            stopped = msgspec.structs.replace(
                message, status=MessageStatus.STOPPED, reason=reason, ended_ms=now_ms
            )
            return None if await self.records.change(record, stopped) else now_ms
        due_ms = due_of(send, event)
        if due_ms > now_ms:
            return self._look_ms(due_ms)
        number = await self._give_text(record, event)
        begun = msgspec.structs.replace(message, status=MessageStatus.SENDING, number=number, began_ms=now_ms)
        if await self.records.change(record, begun) is None:  # somebody changed or stopped it meanwhile
            found = await self.records.get(event.organizer, record.id)
            if found is None or found.value.number != number:
                await self._notification.notification_settings.forget_payload(number)
        return now_ms

    async def _give_text(self, record: Record[Message], event: Event) -> int:
        body = record.value.body
        drafts = drafts_of(body.texts)
        if body.earlier:
            drafts = [about(event, self._links.event_page(event.id), each) for each in drafts]
        texts = tuple(MessageText(each.locale, each.subject, each.text) for each in drafts)
        before_start = body.send is not None and body.send.when is When.BEFORE_START
        content = MessageContent(texts, event.spec.starts_ms() if before_start else 0)
        payload = seal_secret(
            msgspec.msgpack.encode(content),
            self._notification.secret_key,
            self._random_bytes.token(NONCE_BYTES),
            event.organizer,
            AdminActionKind.MESSAGE,
        )
        # A repeated step gets the same number.
        request = f"{record.id} {record.document.version}"
        return await self._give(event, Wanted(event=event.id), payload=payload, request=request)

    async def _portion(self, context: _Context, record: Record[Message], event: Event) -> int | None:
        """Send the message to the next people, in order of arrival."""
        progress, message = context.progress, record.value
        ids = await selected(self._people, self._links.signer, event, group_of(message.body))
        most = progress.portion or limits.MESSAGE_PORTION_MIN
        start = await self._first_after(ids, progress.last_arrival)
        context.job.total = context.job.done + len(ids) - start
        if start == len(ids):
            return await self._end(context, record)
        registrations, people = list[str](), list[str]()
        for place, each in enumerate(ids[start : start + most]):
            if place % _READ_AT_ONCE == 0:
                await context.give_way()
            registration = await self._ports.queries.registration(each)
            if registration is None:
                continue
            theirs = _people_of(registration, guests=message.body.guests)
            if len(people) + len(theirs) > limits.ACTION_IDS_MAX:
                break
            people += theirs
            registrations += [each] * len(theirs)
            progress.last_arrival = registration.arrival
            context.count("sent")
        wanted = Wanted(event=event.id, ids=tuple(registrations))
        progress.last_action = await self._give(event, wanted, str(message.number), tuple(people))
        progress.portion = min(2 * most, limits.MESSAGE_PORTION_MAX)
        return self._ports.clock.now_ms() + _PAUSE_MS

    async def _earlier_portion(self, context: _Context, record: Record[Message], event: Event) -> int | None:
        """Send the message to the next people of earlier events, one event after the other."""
        progress, message, queries = context.progress, record.value, self._ports.queries
        earlier = await self.earlier.events(context.key, event, message.body.earlier or ())
        place = progress.event_index
        if place == len(earlier):
            return await self._end(context, record)
        ids = await self.earlier.ids(earlier[place])
        start = await self._first_after(ids, progress.last_arrival)
        some = ids[start : start + (progress.portion or limits.MESSAGE_PORTION_MIN)]
        if not some:
            progress.event_index, progress.last_arrival = place + 1, -1
            return 0
        entry = await self._event_cache.find(event.id)
        found = list[Agreed]()
        for begin in range(0, len(some), limits.EARLIER_READ_AT_ONCE):
            await context.give_way()
            part = some[begin : begin + limits.EARLIER_READ_AT_ONCE]
            found += await self.earlier.agreed(entry, earlier, place, part)
        last = await queries.registration(some[-1])
        if last is not None:
            progress.last_arrival = last.arrival
        context.count("sent", len(found))
        if found:
            registrations = [each.registration for each in found]
            wanted = Wanted(event=earlier[place].event.id, ids=tuple(each.id for each in registrations))
            people = tuple(each.person for each in registrations)
            progress.last_action = await self._give(event, wanted, str(message.number), people)
        progress.portion = min(2 * len(some), limits.MESSAGE_PORTION_MAX)
        return self._ports.clock.now_ms() + _PAUSE_MS

    async def _end(self, context: _Context, record: Record[Message]) -> int | None:
        """Everybody was handed to notification: count them."""
        message, now_ms = record.value, self._ports.clock.now_ms()
        counted = await self._notification.deliveries.statuses(MESSAGE_PARTITION, message.number)
        sent = msgspec.structs.replace(
            message, status=MessageStatus.SENT, ended_ms=now_ms, people=sum(counted.values())
        )
        return None if await self.records.change(record, sent) else now_ms

    async def _others_wait(self, context: _Context) -> bool:
        """Whether the last portion is not planned yet, or any mail has waited for long."""
        progress, carried_out = context.progress, self._notification.carried_out
        assert carried_out is not None, "messages are only offered with it"
        waits = (await carried_out.progress()).seq < progress.last_action
        if not waits:
            since_ms = self._ports.clock.now_ms() - _PATIENCE_MS
            waits = any(
                each.channel != WEBHOOK and each.oldest_due_ms is not None and each.oldest_due_ms < since_ms
                for each in await self._notification.deliveries.backlog()
            )
        if waits and progress.portion:  # a slow mail server gets fewer at once
            progress.portion = max(progress.portion // 2, limits.MESSAGE_PORTION_MIN)
        return waits

    async def _first_after(self, ids: Sequence[str], arrival: int | UnsetType) -> int:
        """The place of the first registration that arrived later. They are in order of arrival."""
        if arrival is UNSET or arrival < 0:
            return 0
        low, high = 0, len(ids)
        while low < high:
            middle = (low + high) // 2
            registration = await self._ports.queries.registration(ids[middle])
            if registration is not None and registration.arrival > arrival:
                high = middle
            else:
                low = middle + 1
        return low

    async def _give(
        self,
        event: Event,
        wanted: Wanted,
        target: str = "",
        addresses: tuple[str, ...] = (),
        *,
        payload: bytes = b"",
        request: str = "",
    ) -> int:
        action = AdminAction(
            AdminActionKind.MESSAGE, event.organizer, self._ports.clock.now_ms(), wanted, target,
            addresses, payload, KIND, request=request,
        )  # fmt: skip
        return await self._notification.notification_settings.add_action(action)

    def _look_ms(self, due_ms: int) -> int:
        """When to look at a message that is due then. Its event may be moved meanwhile."""
        return min(due_ms, self._ports.clock.now_ms() + round(limits.MESSAGE_LOOK_S * 1000))


async def read_message(ports: NotificationPorts, organizer: str, number: int) -> MessageContent | None:
    """The text of a message that was begun; None if it was stopped or deleted."""
    actions = await ports.notification_settings.actions(number - 1, 1)
    if not actions or actions[0].kind is not AdminActionKind.MESSAGE or not actions[0].payload:
        return None
    opened = open_secret(actions[0].payload, ports.secret_key, organizer, AdminActionKind.MESSAGE)
    return msgspec.msgpack.decode(opened, type=MessageContent)


async def forget_address(
    ports: Ports, signer: Signer, notification: NotificationPorts, event: Event, email: str
) -> None:
    """Delete the messages about an event that name this address, in the text or in the choice of people."""
    records = Records(ports.documents, signer, ports.entropy, KIND, Message)
    whole = rf"(?<![\w.+-]){re.escape(email)}(?![\w-]|\.\w)"  # not as a part of another address
    named = re.compile(whole, re.IGNORECASE)
    for record in await records.page(event.organizer, limits.MESSAGES_PER_EVENT_MAX, event=event.id):
        if any(map(named.search, _texts_in(msgspec.to_builtins(record.value.body)))):
            await records.remove(event.organizer, record.id)
            if record.value.number:
                await notification.notification_settings.forget_payload(record.value.number)


def _texts_in(content: Any) -> Iterator[str]:
    """All texts in lists and dictionaries."""
    if isinstance(content, str):
        yield content
    elif isinstance(content, dict | list):
        for each in content.values() if isinstance(content, dict) else content:
            yield from _texts_in(each)


def _why_not(message: Message, event: Event, now_ms: int) -> str:
    """Why a message that was scheduled is not sent; empty if it is."""
    after_cancellation = message.after_cancellation
    if after_cancellation is None:
        after_cancellation = message.changed_ms >= event.changed_ms
    if event.status is EventStatus.CANCELLED and not after_cancellation:
        return "cancelled"
    send = message.body.send
    too_late = send is not None and send.when is When.BEFORE_START and event.spec.starts_ms() <= now_ms
    return "late" if too_late else ""


def _people_of(registration: Registration, *, guests: bool) -> list[str]:
    """The people to write to: their keyed hashes, or the keys of holders that have none."""
    found = everyone(registration, NoticeKind.MESSAGE)
    return [each.recipient or each.key_id for each in (found if guests else found[:1])]
