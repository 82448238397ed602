"""The background job that mails an organizer's message, such as "The entrance has moved", to attendees.

The job sends no mail itself, but queues numbered actions (`AdminAction`) for the notification service. For
example, action 7 stores the encrypted text, and `Message.number` becomes 7. Action 8 then says "send text 7
to these 20 people", action 9 names the next 40, and so on. Each batch waits until the previous one has left.

The event's later announcements and messages wait for the message's barrier
(`features/messaging/message_barriers.py`). Once the event has changed, the job therefore queues the remaining
batches without waiting for the mails.

A step may be repeated after a crash. Nobody gets a second mail, because the notification service keeps only
one delivery record per message and recipient.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.events.times import known_or
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.mail.spec import MESSAGES, NEWS
from veltrix.domain.notices import Addressee, all_addressees
from veltrix.features.messaging.mail_account_store import MailAccountStore
from veltrix.features.messaging.mail_backlog import MailBacklog
from veltrix.features.messaging.message_barriers import Barrier, MessageBarrierStore
from veltrix.features.messaging.message_schemas import (
    Message,
    MessageStatus,
    When,
    message_drafts,
    message_due_ms,
    recipient_filter,
)
from veltrix.features.messaging.past_attendees import OptedInContact, PastAttendees, draft_for_past_attendees
from veltrix.features.messaging.pinned_messages import PinnedMessages
from veltrix.features.messaging.series_recipients import SeriesRecipients
from veltrix.features.registrations.selections import select_registration_ids
from veltrix.formats.encoding.encryption import NONCE_BYTES, decrypt_secret, encrypt_secret
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.submitter import RandomBytes
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner, JobStatus
from veltrix.foundation.jobs.steps import At, NextStep, Step
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.problems import Problem
from veltrix.ports.access import ApiKey
from veltrix.ports.documents import Documents
from veltrix.ports.notification.admin_actions import (
    AdminAction,
    AdminActionKind,
    MessageContent,
    MessageText,
)
from veltrix.ports.notification.notice_partitions import MESSAGE_PARTITION
from veltrix.ports.notification.notices import NoticeFilter
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.ports.system import Entropy

MESSAGE_BACKDATING_MS: Final = 60_000  # longer than a change of an event takes to reach a message's job
MESSAGE_RECHECK_S: Final = 600.0  # how often a scheduled message checks whether its event has moved

KIND: Final = "message"
"""The name under which messages and their jobs are stored."""
PAUSE_MS: Final = 1_000
"""The time between two batches, and between two checks whether the message has been saved."""
_READS_BETWEEN_YIELDS: Final = 20
_SAVE_POLLS_MAX: Final = 60


class MessageParams(msgspec.Struct):
    """The parameters of a sending job."""

    message: str
    """The id of the message."""
    turn: int
    """The revision of the message to send. Each edit increments the revision, which ends older jobs."""


class MessageProgress(msgspec.Struct, omit_defaults=True):
    """The stored progress of a sending job."""

    polls: int = msgspec.field(default=0, name="looks")
    """How often the job has waited for the message to be saved."""
    portion: int = 0
    """The size of the next batch; 0 before the first batch."""
    last_arrival: int | UnsetType = msgspec.field(default=UNSET, name="after")
    """The cursor: the position, in order of arrival, of the last registration handled.

    UNSET and -1 both mean that no registration of the current event has been handled.
    """
    last_action: int = msgspec.field(default=0, name="action")
    """The number of the admin action that queued the last batch."""
    event_index: int = msgspec.field(default=0, name="place")
    """For a message to the attendees of past events, the index of the event that is being handled."""
    dates: list[str] = []
    """For a message to several dates of a recurring event, the remaining dates, the current one first.

    Each date is an event of its own, so these are event ids.
    """
    last_recipient: str = ""
    """For news, the position of the last recipient handled."""


_Context = JobContext[MessageParams, MessageProgress]


class MessageSender:
    """Schedules, sends and stops messages, which are stored in `records`."""

    def __init__(
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        random_bytes: RandomBytes,
        notification: NotificationPorts,
        people: PeopleSearch,
        jobs: JobRunner,
        past_attendees: PastAttendees,
        series: SeriesRecipients,
    ) -> None:
        self._ports = ports
        self._links = links
        self._event_cache = event_cache
        self._random_bytes = random_bytes
        self._notification = notification
        self._people = people
        self._jobs = jobs
        self.past_attendees = past_attendees
        self.records = RecordStore(ports.documents, links.signer, ports.entropy, KIND, Message)
        self.series = series
        # Pinned messages are also shown on their recipients' order pages.
        self.pins = PinnedMessages(ports, links.signer, self.records)
        accounts = MailAccountStore(ports.documents, links.signer, ports.entropy, ports.clock)
        self.backlog = MailBacklog(ports.clock, notification, accounts)
        self._barriers = MessageBarrierStore(ports.documents, links.signer, ports.entropy, ports.clock)
        self.job_kind = JobKind(KIND, MessageParams, MessageProgress, self.step)

    async def schedule(self, key: ApiKey, message_id: str, message: Message, event: Event) -> Message:
        """Start the sending job, and return the message with the job's id. A draft is returned unchanged.

        The job waits until the caller has saved the returned message.
        """
        if message.body.send is None:  # a draft has no sending time
            return message
        params = MessageParams(message_id, message.turn)
        due_ms = self._next_check_ms(message_due_ms(message.body.send, event))
        job = await self._jobs.start(
            key,
            self.job_kind,
            params,
            event=event.id,
            dedup_key=f"{message_id} {message.turn}",
            due_ms=due_ms,
        )
        scheduled = msgspec.structs.replace(message, job=job.id)
        if message.body.send.when is When.NOW:  # the organizer's next request may come before the first step
            await self._add_barrier(key, scheduled, event.id)
        return scheduled

    async def of_event(self, event: Event) -> list[Record[Message]]:
        return await self.records.page(event.organizer, limits.MESSAGES_PER_EVENT_MAX, event=event.id)

    async def set_aside_missed(self, event: Event) -> None:
        """Turn missed messages into drafts now, instead of at their jobs' next check."""
        for record in await self.of_event(event):
            if record.value.is_missed(event):
                await self.records.change(record, record.value.as_missed())

    async def _add_barrier(self, key: ApiKey, message: Message, event_id: str) -> None:
        if not message.body.earlier:  # past attendees get no announcements about this event
            event = (await self._event_cache.latest(event_id)).event
            await self._barriers.add(event.organizer, message.job, await self._dates(key, event, message))

    async def _dates(self, key: ApiKey, event: Event, message: Message) -> list[Event]:
        """Return the events whose attendees get the message."""
        body = message.body
        if not body.dates:
            return [event]
        return [event, *await self.series.other_dates(key, event, body.dates, body.to)]

    async def stop(self, record: Record[Message]) -> None:
        """Stop the job and delete the queued text of a message that was stopped or rescheduled."""
        message = record.value
        if message.job:
            with suppress(Problem):  # the job ended long ago
                await self._jobs.stop(record.document.organizer, message.job)
            await self._barriers.remove(record.document.organizer, message.job)
        if message.number:  # the admin action with the text, which exists once sending has begun
            await self._notification.notification_settings.forget_payload(message.number)

    async def sync_with_job(self, record: Record[Message]) -> Record[Message]:
        """Return the message, after marking it as stopped if its job was stopped directly or has failed."""
        message = record.value
        organizer = record.document.organizer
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
        await self._barriers.remove(organizer, message.job)
        changed = await self.records.change(record, ended)
        return changed or await self.records.get(organizer, record.id) or record

    async def count_unqueued(self, record: Record[Message]) -> int:
        """Return how many registrations the sending job has not handled yet."""
        is_sending = record.value.status is MessageStatus.SENDING
        job = (
            await self._jobs.records.get(record.document.organizer, record.value.job) if is_sending else None
        )
        return 0 if job is None else max(0, job.value.total - job.value.done)

    async def step(self, context: _Context) -> NextStep:
        """Run one step of the job: wait until the message is due, begin sending, or send the next batch."""
        next_step = await self._step(context, await self._barriers.get(context.organizer, context.id))
        if next_step is Step.DONE:
            await self._barriers.remove(context.organizer, context.id)
        else:
            await self._barriers.renew(context.organizer, context.id)
        return next_step

    async def _step(self, context: _Context, barrier: Barrier | None) -> NextStep:
        params = context.params
        record = await self.records.get(context.organizer, params.message)
        if record is None or record.value.turn < params.turn:
            return self.wait_until_saved(context)
        if record.value.turn > params.turn:  # the message was edited after this job was started
            return Step.DONE
        event = (await self._event_cache.find(context.event)).event
        if record.value.status is MessageStatus.SCHEDULED:
            return await self._begin(context, record, event, barrier)
        if record.value.status is not MessageStatus.SENDING:
            return Step.DONE
        if record.value.body.earlier and _is_cancelled_since(record.value, event):
            return await self.finish(record, "cancelled")
        waits_for_earlier_message, held_back_change_ms = False, 0
        if barrier:
            waits_for_earlier_message, held_back_change_ms = await self._check_barriers(
                context.organizer, barrier
            )
        if waits_for_earlier_message:
            wait_ms = PAUSE_MS
        else:
            wait_ms = await self.backlog_wait_ms(context, is_awaited=held_back_change_ms > 0)
        if wait_ms:
            # Count the registrations early, so that the API can report them as waiting.
            if not (context.job.total or record.value.body.earlier):
                context.job.total = len(await self._registration_ids(event, record.value))
            return At(self._ports.clock.now_ms() + wait_ms)
        # `body.earlier` lists past events whose attendees get the message, instead of this event's attendees.
        if record.value.body.earlier:
            return await self._send_past_attendee_batch(context, record, event)
        # A person's mails leave in the order of their creation times. These must precede the event's change,
        # even one that is not visible yet, but be recent enough not to count as overdue.
        backdated_ms = (held_back_change_ms or self._ports.clock.now_ms()) - MESSAGE_BACKDATING_MS
        sent_ms = barrier.sent_ms if barrier else record.value.began_ms
        return await self._send_batch(context, record, event, max(sent_ms, backdated_ms))

    async def _check_barriers(self, organizer: str, own: Barrier) -> tuple[bool, int]:
        """Return whether an earlier message must be queued first, and when a waiting event change was made.

        The time is that of the oldest change that a barrier holds back, or 0 if there is none. Changes held
        back by a later message count too, because that message may be waiting for this one.
        """
        waits_for_earlier_message, changes_ms = False, []
        for barrier in (own, *await self._barriers.active(organizer)):  # its own lease may have ended
            if barrier.sent_ms < own.sent_ms:
                waits_for_earlier_message |= not barrier.versions.keys().isdisjoint(own.versions)
                continue
            for event_id, version in barrier.versions.items():
                with suppress(Problem):  # the event was deleted
                    event = (await self._event_cache.find(event_id)).event
                    if event.version > version:
                        changes_ms.append(min(event.changed_ms, self._ports.clock.now_ms()))
        return waits_for_earlier_message, min(changes_ms, default=0)

    def wait_until_saved(self, context: _Context) -> NextStep:
        """Poll for a message that is still being saved. Give up eventually, in case that process died."""
        context.progress.polls += 1
        if context.progress.polls >= _SAVE_POLLS_MAX:
            return Step.DONE
        return At(self._ports.clock.now_ms() + PAUSE_MS)

    async def _begin(
        self, context: _Context, record: Record[Message], event: Event, barrier: Barrier | None
    ) -> NextStep:
        """Hand the text to the notification service once the message is due, unless it is obsolete."""
        message = record.value
        now_ms = self._ports.clock.now_ms()
        send = message.body.send
        assert send is not None, "a scheduled message has a sending time"
        event = (await self._event_cache.latest(event.id)).event
        if (due_ms := message.due_ms(event)) is None:  # the event is postponed, and has no new date yet
            due_ms = limits.CLOCK_MAX_MS
        if barrier is None and due_ms <= now_ms:
            await self._add_barrier(context.key, message, event.id)
            event = (await self._event_cache.latest(event.id)).event  # the barrier holds back later changes
        # An immediate message got its barrier when it was saved, so a later cancellation waits for it.
        precedes_cancellation = barrier is not None and send.when is When.NOW
        if not precedes_cancellation and _is_cancelled_since(message, event):
            return await self.finish(record, "cancelled")
        if send.when is When.BEFORE_START and event.spec.has_begun(now_ms):
            return await self.finish(record, "late")
        if message.is_missed(event):
            return Step.DONE if await self.records.change(record, message.as_missed()) else At(now_ms)
        if due_ms > now_ms:
            if barrier is not None:  # the event was moved after an interrupted step
                await self._barriers.remove(context.organizer, context.id)
            return At(self._next_check_ms(due_ms))
        return await self.start_sending(record, self._content(record, event))

    async def start_sending(self, record: Record[Message], content: MessageContent) -> NextStep:
        """Store the encrypted text in an admin action, and mark the message as being sent."""
        organizer, now_ms = record.document.organizer, self._ports.clock.now_ms()
        payload = encrypt_secret(
            msgspec.msgpack.encode(content),
            self._notification.secret_key,
            self._random_bytes.token(NONCE_BYTES),
            organizer,
            AdminActionKind.MESSAGE,
        )
        # A repeated step has the same key, and therefore gets the same action.
        idempotency_key = f"{record.id} {record.document.version}"
        text_action_number = await self.queue_action(
            organizer, NoticeFilter(event=record.document.event), payload=payload, request=idempotency_key
        )
        sending = msgspec.structs.replace(
            record.value, status=MessageStatus.SENDING, number=text_action_number, began_ms=now_ms
        )
        if await self.records.change(record, sending) is None:  # somebody changed or stopped it meanwhile
            current = await self.records.get(organizer, record.id)
            if current is None or current.value.number != text_action_number:
                await self._notification.notification_settings.forget_payload(text_action_number)
        return At(now_ms)

    def _content(self, record: Record[Message], event: Event) -> MessageContent:
        body = record.value.body
        drafts = message_drafts(body.texts)
        if body.earlier:
            drafts = [
                draft_for_past_attendees(event, self._links.event_page(event.id), draft) for draft in drafts
            ]
        texts = tuple(MessageText(draft.locale, draft.subject, draft.text) for draft in drafts)
        before_start = body.send is not None and body.send.when is When.BEFORE_START
        expires_ms = known_or(event.spec.starts_ms(), 0) if before_start else 0
        return MessageContent(texts, expires_ms, NEWS if record.value.counts_as_news else MESSAGES)

    async def _registration_ids(self, event: Event, message: Message) -> Sequence[str]:
        return await select_registration_ids(
            self._people, self._links.signer, event, recipient_filter(message.body, event)
        )

    async def _send_batch(
        self, context: _Context, record: Record[Message], event: Event, created_ms: int
    ) -> NextStep:
        """Send the message to the next batch of registrations, and double the batch size up to a limit."""
        progress = context.progress
        message = record.value
        if message.body.dates:
            if not progress.dates:
                progress.dates = [date.id for date in await self._dates(context.key, event, message)]
            current_date = await self._ports.queries.event(progress.dates[0])
            if current_date is None:
                return await self._next_date(context, record)
            event = current_date.event
        matching_ids = await self._registration_ids(event, message)
        batch_size = progress.portion or limits.MESSAGE_PORTION_MIN
        start = await self._first_after(matching_ids, progress.last_arrival)
        context.job.total = context.job.done + len(matching_ids) - start
        if start == len(matching_ids):
            return await self._next_date(context, record)
        registration_ids, recipients, pin_recipients = list[str](), list[str](), dict[str, list[str]]()
        for index, registration_id in enumerate(matching_ids[start : start + batch_size]):
            if index % _READS_BETWEEN_YIELDS == 0:
                await context.throttle()
            registration = await self._ports.queries.registration(registration_id)
            if registration is None:
                continue
            # The person who registered comes first, followed by their guests.
            addressees = all_addressees(registration, NoticeKind.MESSAGE)
            if not message.body.guests:
                addressees = addressees[:1]
            if len(recipients) + len(addressees) > limits.ACTION_IDS_MAX:
                break
            pin_recipients[registration_id] = _recipients_of(addressees)
            if message.body.dates:
                # A person who attends several dates gets only one mail.
                addressees = await self.series.claim_recipients(
                    event.organizer, record.id, registration, addressees
                )
            recipients += _recipients_of(addressees)
            registration_ids += [registration_id] * len(addressees)
            # `undrawn_arrival` is the position in request order, which a draw does not change.
            progress.last_arrival = registration.undrawn_arrival
            context.count("sent")
        if message.body.pinned:
            await self.pins.pin(record.id, event, pin_recipients)
        notice_filter = NoticeFilter(event=event.id, ids=tuple(registration_ids))
        progress.last_action = await self.queue_action(
            event.organizer,
            notice_filter,
            target=str(message.number),
            addresses=tuple(recipients),
            created_ms=created_ms,
        )
        progress.portion = min(2 * batch_size, limits.MESSAGE_PORTION_MAX)
        return At(self._ports.clock.now_ms() + PAUSE_MS)

    async def _next_date(self, context: _Context, record: Record[Message]) -> NextStep:
        """Continue with the next date of a recurring event, or finish if none is left."""
        progress = context.progress
        if len(progress.dates) <= 1:
            return await self.finish(record)
        progress.dates, progress.last_arrival = progress.dates[1:], UNSET
        return Step.CONTINUE

    async def _send_past_attendee_batch(
        self, context: _Context, record: Record[Message], event: Event
    ) -> NextStep:
        """Send the message to the next batch of past attendees, one event after the other."""
        progress = context.progress
        message = record.value
        queries = self._ports.queries
        past_events = await self.past_attendees.load_events(context.key, event, message.body.earlier or ())
        event_index = progress.event_index
        if event_index == len(past_events):
            return await self.finish(record)
        opted_in_ids = await self.past_attendees.opted_in_ids(past_events[event_index])
        start = await self._first_after(opted_in_ids, progress.last_arrival)
        batch = opted_in_ids[start : start + (progress.portion or limits.MESSAGE_PORTION_MIN)]
        if not batch:
            progress.event_index, progress.last_arrival = event_index + 1, -1
            return Step.CONTINUE
        cached_event = await self._event_cache.find(event.id)
        attendees = list[OptedInContact]()
        for offset in range(0, len(batch), limits.PAST_ATTENDEES_BATCH_SIZE):
            await context.throttle()
            part = batch[offset : offset + limits.PAST_ATTENDEES_BATCH_SIZE]
            attendees += await self.past_attendees.recipients(cached_event, past_events, event_index, part)
        last_registration = await queries.registration(batch[-1])
        if last_registration is not None:
            progress.last_arrival = last_registration.undrawn_arrival
        context.count("sent", len(attendees))
        if attendees:
            registrations = [attendee.registration for attendee in attendees]
            notice_filter = NoticeFilter(
                event=past_events[event_index].event.id,
                ids=tuple(registration.id for registration in registrations),
            )
            recipients = tuple(registration.person for registration in registrations)
            progress.last_action = await self.queue_action(
                event.organizer, notice_filter, target=str(message.number), addresses=recipients
            )
        progress.portion = min(2 * len(batch), limits.MESSAGE_PORTION_MAX)
        return At(self._ports.clock.now_ms() + PAUSE_MS)

    async def finish(self, record: Record[Message], stop_reason: str = "") -> NextStep:
        """Mark the message as sent or stopped, with the number of its recipients."""
        message = record.value
        now_ms = self._ports.clock.now_ms()
        status_counts = await self._notification.deliveries.statuses(MESSAGE_PARTITION, message.number)
        ended = msgspec.structs.replace(
            message,
            status=MessageStatus.STOPPED if stop_reason else MessageStatus.SENT,
            reason=stop_reason,
            ended_ms=now_ms,
            people=sum(status_counts.values()),
        )
        # `change` returns None after a concurrent write. The step is then repeated.
        return Step.DONE if await self.records.change(record, ended) else At(now_ms)

    async def backlog_wait_ms(self, context: _Context, *, is_awaited: bool) -> int:
        """Return how long to wait before the next batch, and adjust the batch size.

        `is_awaited` means that an event change is waiting for this message. The job then uses the largest
        batches, and waits only until the previous batch is queued.
        """
        progress = context.progress
        if is_awaited:
            progress.portion = limits.MESSAGE_PORTION_MAX
            return 0 if await self.backlog.is_executed(progress.last_action) else PAUSE_MS
        wait_ms = await self.backlog.wait_ms(context.organizer, NoticeKind.MESSAGE, progress.last_action)
        if wait_ms and progress.portion:  # a slow mail server gets smaller batches
            progress.portion = max(progress.portion // 2, limits.MESSAGE_PORTION_MIN)
        return wait_ms

    async def _first_after(self, ids: Sequence[str], arrival: int | UnsetType) -> int:
        """Return the index of the first registration after `arrival`. `ids` are in order of arrival."""
        if arrival is UNSET or arrival < 0:
            return 0
        low = 0
        high = len(ids)
        while low < high:
            middle = (low + high) // 2
            registration = await self._ports.queries.registration(ids[middle])
            if registration is not None and registration.undrawn_arrival > arrival:
                high = middle
            else:
                low = middle + 1
        return low

    async def queue_action(
        self,
        organizer: str,
        notice_filter: NoticeFilter,
        target: str = "",
        addresses: tuple[str, ...] = (),
        *,
        payload: bytes = b"",
        request: str = "",
        created_ms: int = 0,
    ) -> int:
        """Queue an admin action for a message, and return its number.

        For a batch, `target` is the number of the action that stores the text, and `addresses` identifies one
        recipient for each id in `notice_filter`.
        """
        action = AdminAction(
            AdminActionKind.MESSAGE, organizer, created_ms or self._ports.clock.now_ms(),
            notice_filter, target, addresses, payload, KIND, request=request,
        )  # fmt: skip
        return await self._notification.notification_settings.add_action(action)

    def _next_check_ms(self, due_ms: int) -> int:
        """Return when to check a scheduled message next. Checks are periodic, because its event may move."""
        return min(due_ms, self._ports.clock.now_ms() + round(MESSAGE_RECHECK_S * 1000))


async def read_message(ports: NotificationPorts, organizer: str, number: int) -> MessageContent | None:
    """Return the message text stored in admin action `number`, or None if the text was deleted."""
    actions = await ports.notification_settings.actions(after_seq=number - 1, limit=1)
    if not actions or actions[0].kind is not AdminActionKind.MESSAGE or not actions[0].payload:
        return None
    decrypted = decrypt_secret(actions[0].payload, ports.secret_key, organizer, AdminActionKind.MESSAGE)
    return msgspec.msgpack.decode(decrypted, type=MessageContent)


async def delete_messages_mentioning(
    documents: Documents,
    entropy: Entropy,
    signer: Signer,
    notification: NotificationPorts,
    event: Event,
    email: str,
) -> None:
    """Delete an event's messages whose text or recipient filter contains this address, for an erasure."""
    records = RecordStore(documents, signer, entropy, KIND, Message)
    pattern = rf"(?<![\w.+-]){re.escape(email)}(?![\w-]|\.\w)"  # not as a part of another address
    mention = re.compile(pattern, re.IGNORECASE)
    for record in await records.page(event.organizer, limits.MESSAGES_PER_EVENT_MAX, event=event.id):
        if any(map(mention.search, _texts_in(msgspec.to_builtins(record.value.body)))):
            await records.remove(event.organizer, record.id)
            if record.value.number:
                await notification.notification_settings.forget_payload(record.value.number)


def _texts_in(content: Any) -> Iterator[str]:
    """All strings in nested lists and dictionaries."""
    if isinstance(content, str):
        yield content
    elif isinstance(content, dict):
        yield from _texts_in(list(content.values()))
    elif isinstance(content, list):
        for item in content:
            yield from _texts_in(item)


def _is_cancelled_since(message: Message, event: Event) -> bool:
    """Return whether the event was cancelled after the message was saved, so that its author did not know."""
    saved_after_cancellation = message.after_cancellation
    if saved_after_cancellation is None:  # the stored message lacks the flag
        saved_after_cancellation = message.changed_ms >= event.changed_ms
    return event.status is EventStatus.CANCELLED and not saved_after_cancellation


def _recipients_of(addressees: Sequence[Addressee]) -> list[str]:
    """Return an id for each addressee: the hash of their address, or else their encryption key's id."""
    return [addressee.recipient or addressee.key_id for addressee in addressees]
