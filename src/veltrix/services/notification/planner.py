"""The planner: reads facts in order and stores the notices (mails and webhooks) that they cause.

The database (ledger) numbers the facts of each partition. For fact 41, the planner stores a mail to Ada and a
webhook for each subscriber, which the dispatcher sends later. A fact that concerns everybody at an event
becomes a fan-out job instead.

The same transaction moves the partition's "inbox position" from 40 to 41. It fails with `Fenced` if another
process got there first, so every fact is planned exactly once. Facts usually arrive through a live feed,
which may lose or repeat them: if 43 comes next, the planner reads from 42 on in the ledger.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.domain.commands import KIND_OF, AttributeKey
from veltrix.domain.facts import RESCHEDULED, FactKind, NumberedFact
from veltrix.domain.identifiers import REGISTRATION, is_id, notice_id, received_id
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.orders import order_of
from veltrix.domain.notices import (
    Addressee,
    addressees,
    delays_payment_request,
    expires_ms,
    fan_out,
    has_days_to_pay,
    payment_reminder_ms,
    payment_request_ms,
    person_erased_by,
    thread_of,
)
from veltrix.domain.orders.registration import Registration
from veltrix.observability.logging import get_logger
from veltrix.observability.tracing import OFF, Tracer
from veltrix.ports.errors import Fenced, PortError, Unavailable
from veltrix.ports.feed import FactBatch, Feed
from veltrix.ports.notification.notice_partitions import change_partition, follow_up_partition
from veltrix.ports.notification.notices import WEBHOOK, FanOut, Notice, Notices, NoticeStatus, PlannedNotices
from veltrix.ports.paging import history_of
from veltrix.ports.queries import Queries
from veltrix.ports.simulated import buggify, sometimes
from veltrix.ports.spans import SpanKind
from veltrix.ports.system import Clock
from veltrix.services.notification.caches import NoticeEvents, RecentFacts
from veltrix.services.notification.mail.direct_mails import ids_of_erased_mails
from veltrix.services.notification.mail_routing import MailRouter
from veltrix.services.notification.metrics import NotificationMetrics
from veltrix.services.notification.previous_holders import previous_holder_addressees
from veltrix.services.notification.wait import wait_for_wakeup
from veltrix.services.notification.webhook_sender import Subscription, WebhookEndpoints

_log = get_logger("notification")

_PLAN_LINGER_S: Final = 0.1
"""How long the planner waits for more facts, so that it can plan them in one batch."""
_ATTRIBUTE_KEY_KIND: Final = KIND_OF[AttributeKey]


@dataclass(slots=True)
class NoticeMaker:
    """Creates the notices for a fact, and caches the fact for the dispatcher.

    A recipient can have only one notice per fact, channel and partition. Further notices about the same fact
    therefore get an artificial partition number, from `follow_up_partition` or `change_partition`. A notice's
    `key_id` names the key that encrypts the recipient's personal data (`registration.payload` for the buyer).
    """

    notices: Notices
    recent: RecentFacts
    channels: tuple[str, ...]
    """The names of the channels that reach people, as opposed to webhooks."""
    clock: Clock
    router: MailRouter | None = None

    async def route(self, notices: Sequence[Notice]) -> None:
        """Assign the notices to their organizer's own mail account, if there is one."""
        if self.router is not None:
            await self.router.assign(notices)

    async def for_people(
        self, numbered: NumberedFact, people: Sequence[Addressee], planned: Sequence[Notice]
    ) -> list[Notice]:
        """Create a notice for each person and channel. `planned` holds the batch's notices not yet stored."""
        notices: list[Notice] = []
        for addressee in people:
            recipient = addressee.recipient
            if recipient is None:
                recipient = await self._holder_recipient_id(addressee, planned)
            notices += [self._notice(numbered, addressee, recipient, channel) for channel in self.channels]
        return notices

    def _notice(self, numbered: NumberedFact, addressee: Addressee, recipient: str, channel: str) -> Notice:
        fact = numbered.fact
        registration = addressee.registration
        notice = Notice(
            id=notice_id(numbered.partition, numbered.seq, recipient, channel, numbered.log_time_ms),
            organizer=fact.organizer,
            event=registration.event,
            partition=numbered.partition,
            seq=numbered.seq,
            kind=addressee.kind.value,
            registration=registration.id,
            recipient=recipient,
            channel=channel,
            key_id=addressee.key_id,
            created_ms=self._created_ms(numbered),
            trace=numbered.trace,
            expires_ms=expires_ms(fact),
            thread=_thread(registration, addressee.key_id),
        )
        self.recent.put(notice.id, numbered)
        return notice

    def delay(self, notice: Notice, due_ms: int) -> None:
        """Postpone a notice that is not stored yet until `due_ms`."""
        self.recent.take(notice.id)  # drops the cached fact
        notice.partition = follow_up_partition(notice.partition)
        notice.created_ms = due_ms  # a new notice is due at its creation time

    def payment_reminders(self, numbered: NumberedFact, due_ms: int) -> Iterator[Notice]:
        """Yield a payment reminder to the buyer for each channel, due at `due_ms`.

        The notice id contains the number of the hold (the unpaid reservation) instead of the fact's number,
        so several facts about one hold cause only one reminder.
        """
        fact = numbered.fact
        registration = numbered.fact.registration
        assert registration is not None, "a payment reminder needs a registration"
        partition = follow_up_partition(numbered.partition)
        person = registration.person
        for channel in self.channels:
            yield Notice(
                id=notice_id(
                    partition, registration.hold_number, f"{registration.id}/{person}", channel, due_ms
                ),
                organizer=fact.organizer,
                event=fact.event,
                partition=partition,
                seq=numbered.seq,
                kind=NoticeKind.PAYMENT_DUE.value,
                registration=registration.id,
                recipient=person,
                channel=channel,
                key_id=registration.payload.key_id,
                created_ms=due_ms,
                trace=numbered.trace,
                expires_ms=registration.hold_deadline_ms,
                thread=_thread(registration, registration.payload.key_id),
            )

    def for_endpoints(
        self, numbered: NumberedFact, subscriptions: Sequence[Subscription]
    ) -> Iterator[Notice]:
        """Yield a webhook notice for each subscription.

        Webhooks contain no personal data, and need no key.

        A subscription is to the fact itself (change number 0), or to one of the changes derived from the
        fact, such as an issued invoice.
        """
        fact = numbered.fact
        for endpoint, kind, change_number in subscriptions:
            partition = change_partition(numbered.partition, change_number)
            notice = Notice(
                id=notice_id(partition, numbered.seq, endpoint.id, WEBHOOK, numbered.log_time_ms),
                organizer=fact.organizer,
                event=fact.event,
                partition=partition,
                seq=numbered.seq,
                kind=kind,
                registration="" if fact.registration is None else fact.registration.id,
                recipient=endpoint.id,
                channel=WEBHOOK,
                key_id="",
                created_ms=self._created_ms(numbered),
                trace=numbered.trace,
                ordered=endpoint.ordered,
            )
            self.recent.put(notice.id, numbered)
            yield notice

    def _created_ms(self, numbered: NumberedFact) -> int:
        """Return the fact's log time, capped at the current time in case it came from a wrong clock."""
        return min(numbered.log_time_ms, self.clock.now_ms())

    async def _holder_recipient_id(self, addressee: Addressee, planned: Sequence[Notice]) -> str:
        """Return the recipient id of a single ticket's holder, from an earlier notice with the same key.

        If there is no such notice, for example because it was deleted, the key id identifies the person.
        """
        notices = [
            *planned,
            *(notice for notice, *_ in await self.notices.of_registration(addressee.registration.id)),
        ]
        recipients = (notice.recipient for notice in notices if notice.key_id == addressee.key_id)
        return next(recipients, addressee.key_id)


@dataclass(slots=True)
class Planner:
    """Plans the notices of every partition."""

    feed: Feed
    queries: Queries
    notices: Notices
    maker: NoticeMaker
    events: NoticeEvents
    metrics: NotificationMetrics
    partitions: int
    delete_stored_mails: Callable[[list[str], list[str]], Awaitable[None]]
    """Deletes stored mails after an erasure, given the ids of the notices to the person and of the notices
    that name the person.
    """
    wake_dispatcher: Callable[[], None]
    wake_fan_out: Callable[[], None]
    throttle: Callable[[], Awaitable[None]]
    clock: Clock
    tracer: Tracer = OFF
    endpoints: WebhookEndpoints | None = None
    """The organizers' webhook endpoints; None disables webhooks."""
    should_yield_to_requests: Callable[[], bool] = lambda: False
    """Returns True while planning should pause in favour of incoming requests."""
    positions: dict[int, int] = field(default_factory=dict)
    """The cached inbox position of each partition."""
    _received: dict[int, deque[NumberedFact]] = field(default_factory=dict)
    """Facts from the feed that are not planned yet, by partition."""
    _to_read_from_ledger: set[int] = field(default_factory=set)
    """Partitions whose facts must be read from the ledger."""
    _planned_elsewhere: dict[int, int | None] = field(default_factory=dict)
    """Partitions that another process plans, with the inbox position last seen."""
    _swept_s: float = 0.0
    """The monotonic time of the last call of `sweep`."""
    _wake: asyncio.Event = field(default_factory=asyncio.Event)
    _stopping: bool = False

    def stop(self) -> None:
        """Make `run` return after the current batch."""
        self._stopping = True
        self._wake.set()

    async def run(self) -> None:
        """Plan until stopped. After an error, retry from the ledger."""
        published = self.feed.subscribe()  # before the first read of the ledger, so that no fact is missed
        self.sweep()
        listening = asyncio.create_task(self._listen(published), name="notification/feed")
        backoff = _log.backoff("planning_interrupted", limits.BACKOFF_MIN_S, limits.BACKOFF_MAX_S)
        try:
            while not self._stopping:
                try:
                    caught_up: set[int] = set()
                    while await self._plan_next(caught_up):
                        await self.throttle()
                    backoff.record_success()
                    await self._wait()
                except PortError as error:
                    await self._back_off(backoff.record_failure(error))
                except Exception:
                    _log.exception("planning_failed")
                    await self._back_off(limits.BACKOFF_MAX_S)
        finally:
            listening.cancel()
            await asyncio.gather(listening, return_exceptions=True)

    async def step(self) -> bool:
        """Plan one batch of facts of some partition. Return False if there is nothing to do."""
        return await self._plan_next(set())

    async def _plan_next(self, caught_up: set[int]) -> bool:
        """Plan one batch, and return whether there was one.

        Partitions that have caught up are added to `caught_up`, and skipped until a full batch is waiting.
        """
        for partition in [*self._received, *self._to_read_from_ledger]:
            if self._stopping:
                return False
            if partition in caught_up and len(self._received.get(partition, ())) < limits.NOTICE_BATCH_MAX:
                continue  # wait for more facts, to store them in one transaction
            if partition in self._planned_elsewhere and await self._still_planned_elsewhere(partition):
                self._to_read_from_ledger.discard(partition)
                continue
            after_seq = self.positions.get(partition)
            if after_seq is None:
                after_seq = self.positions[partition] = await self.notices.position(partition)
            batch = self._pop_received_facts(partition, after_seq)
            is_drained = partition not in self._received and partition not in self._to_read_from_ledger
            if not batch and partition in self._to_read_from_ledger:
                batch = await self._read_published_facts(partition, after_seq) or await self._facts_to_replan(
                    partition, after_seq
                )
                if not batch:
                    self._to_read_from_ledger.discard(partition)
            if batch:
                try:
                    await self._record(partition, batch)
                except Fenced as error:
                    self._yield_partition(partition, error)
                    continue
                if is_drained:  # any queued facts arrived during the write
                    caught_up.add(partition)
                if partition in self._received:  # move it last, so that it does not starve the others
                    self._received[partition] = self._received.pop(partition)
                return True
        return False

    async def _facts_to_replan(self, partition: int, after_seq: int) -> list[NumberedFact]:
        """Return the facts to plan again if a failover has set the stored position back."""
        stored = await self.notices.position(partition)
        if stored >= after_seq:
            return []
        _log.warning("inbox_went_back", partition=partition, after_seq=stored)
        self.positions[partition] = stored
        return await self._read_published_facts(partition, stored)

    def _yield_partition(self, partition: int, error: Fenced) -> None:
        """Leave a partition to the other process that plans it, for as long as its position moves.

        Otherwise both processes would plan everything, and discard half of it.
        """
        # `sometimes` marks a path that simulations must reach, and `buggify` injects faults in them.
        sometimes("planner.fenced")
        _log.debug("inbox_moved", partition=partition, error=str(error))
        self._planned_elsewhere[partition] = None
        self._received.pop(partition, None)
        self._to_read_from_ledger.discard(partition)

    async def _still_planned_elsewhere(self, partition: int) -> bool:
        """Whether the position moved since the last check, or there is nothing to plan."""
        after_seq = await self.notices.position(partition)
        if self._planned_elsewhere[partition] != after_seq:
            self._planned_elsewhere[partition] = after_seq
            return True
        head = await self.queries.head(partition)
        if head is None or head.relayed_seq <= after_seq:
            return True
        sometimes("planner.takes_up")
        _log.info("planning_taken_up", partition=partition, after_seq=after_seq)
        del self._planned_elsewhere[partition]
        return False

    async def _read_published_facts(self, partition: int, after_seq: int) -> list[NumberedFact]:
        """Read the next published facts, up to the partition's `relayed_seq`.

        Unpublished facts must wait, because an erased person's keys may still exist.
        """
        head = await self.queries.head(partition)
        if head is None or head.relayed_seq <= after_seq:
            return []
        limit = (
            1 if buggify("planner.short_run") else min(limits.NOTICE_BATCH_MAX, head.relayed_seq - after_seq)
        )
        return await self.queries.facts(partition, after_seq, limit)

    def receive(self, published: FactBatch) -> None:
        """Take facts from the feed, or mark their partition to be read from the ledger if there are too
        many."""
        if published.partition in self._planned_elsewhere or buggify("planner.drop_hint"):
            return
        received = self._received.setdefault(published.partition, deque())
        if len(received) + len(published.facts) > limits.NOTICE_HINTS_MAX:
            received.clear()
            self._to_read_from_ledger.add(published.partition)
        else:
            received.extend(published.facts)
        self._wake.set()

    def _pop_received_facts(self, partition: int, after_seq: int) -> list[NumberedFact]:
        """Return the received facts that follow `after_seq` without a gap.

        On a gap, mark the partition to be read from the ledger.
        """
        received = self._received.get(partition)
        batch: list[NumberedFact] = []
        while received and len(batch) < limits.NOTICE_BATCH_MAX:
            seq = received[0].seq
            if seq > after_seq + len(batch) + 1:
                if not batch:
                    sometimes("planner.gap")
                    self._to_read_from_ledger.add(partition)
                break
            fact = received.popleft()
            # A lower number is a repeated fact, which is dropped.
            if seq == after_seq + len(batch) + 1:
                batch.append(fact)
        if received is not None and not received:
            del self._received[partition]
        return batch

    async def _record(self, partition: int, batch: Sequence[NumberedFact]) -> None:
        try:
            await self._require_in_ledger(batch[-1])
            for part in _split_at_erasures(batch):
                await self._record_part(partition, part)
        except (Fenced, PortError):
            # Another process moved the position, or the answer was lost: read it again.
            self.positions.pop(partition, None)
            self._to_read_from_ledger.add(partition)
            raise

    async def _require_in_ledger(self, fact: NumberedFact) -> None:
        """Raise `Unavailable` while reads lag behind the feed, because planning looks up earlier state."""
        head = await self.queries.head(fact.partition)
        if head is None or head.next_seq <= fact.seq:
            raise Unavailable(f"fact {fact.partition}/{fact.seq} cannot be read yet")

    async def _record_part(self, partition: int, part: Sequence[NumberedFact]) -> None:
        after_seq = part[0].seq - 1
        person = person_erased_by(part[0].fact)
        if person is not None:
            sometimes("planner.erased")
            # The position stays before the erasure until all mails are deleted, so a crash repeats this step.
            erased_notices = await self.notices.record(
                partition, after_seq, after_seq, PlannedNotices(erased=[person])
            )
            if self.endpoints is not None:  # test mails are not linked to the person by a notice
                organizer = part[0].fact.organizer
                channels = self.maker.channels
                erased_notices += await ids_of_erased_mails(
                    self.endpoints.notification_settings, organizer, channels
                )
            await self.delete_stored_mails(
                erased_notices, await _notices_naming(self.queries, self.notices, *person)
            )
        planned = PlannedNotices()
        began_s = self.clock.monotonic_s()
        if self.endpoints is not None:
            # Reload the endpoints, so that a new one gets every fact that was decided after its creation.
            await self.endpoints.refresh()
        for numbered in part:
            await self._plan(numbered, planned)
        await self.maker.route(planned.notices)
        await self.notices.record(partition, after_seq, part[-1].seq, planned)
        if self.tracer.enabled:
            self._trace(part, began_s)
        self.positions[partition] = part[-1].seq
        self._announce(planned)

    def _trace(self, part: Sequence[NumberedFact], began_s: float) -> None:
        ended_s = self.clock.monotonic_s()
        for numbered in part:
            if (span_context := self.tracer.sampled_context(numbered.trace)) is not None:
                attributes = {"veltrix.fact": numbered.fact.kind.value, "veltrix.seq": numbered.seq}
                self.tracer.span(
                    "plan notices", SpanKind.CONSUMER, span_context, began_s, ended_s, attributes
                )

    async def _plan(self, numbered: NumberedFact, planned: PlannedNotices) -> None:
        fact = numbered.fact
        if fact.event_after is not None:
            self.events.put(fact.event_after)
        if self.endpoints is not None:
            planned.notices += self.maker.for_endpoints(numbered, self.endpoints.subscribed_to(numbered))
            if changes := self.endpoints.subscribed_to_changes(numbered):
                planned.notices += self.maker.for_endpoints(numbered, changes)
        people = addressees(fact)
        if previous_holders := await previous_holder_addressees(self.queries, fact, people):
            planned.notices += await self.maker.for_people(numbered, previous_holders, planned.notices)
        if people:
            notices = await self.maker.for_people(numbered, people, planned.notices)
            if delays_payment_request(fact):
                for notice in notices:
                    if notice.kind == NoticeKind.HELD:
                        self.maker.delay(
                            notice, payment_request_ms(people[0].registration, notice.created_ms)
                        )
            planned.notices += notices
        registration = fact.registration
        # A booking of several dates sends one payment request for all. Its reservations therefore have no
        # addressee here, but still need a reminder.
        is_booking_hold = (
            fact.kind is FactKind.REGISTRATION_HELD and registration is not None and registration.booking
        )
        if (
            registration is not None
            and (people or is_booking_hold or fact.reason == RESCHEDULED)
            and has_days_to_pay(registration)
        ):
            await self._plan_payment_reminder(numbered, registration, planned)
        if people:
            return
        # A fact without individual addressees may concern everybody at the event.
        kind = fan_out(fact)
        if kind is not None:
            planned.jobs.append(
                FanOut(
                    numbered.partition,
                    numbered.seq,
                    fact.organizer,
                    fact.event,
                    kind.value,
                    trace=numbered.trace,
                )
            )

    async def _plan_payment_reminder(
        self, numbered: NumberedFact, registration: Registration, planned: PlannedNotices
    ) -> None:
        event = await self.events.get(registration.event)
        due_ms = None if event is None else payment_reminder_ms(registration, event.spec)
        if due_ms is not None and due_ms > numbered.log_time_ms:
            planned.notices += self.maker.payment_reminders(numbered, due_ms)

    def _announce(self, planned: PlannedNotices) -> None:
        """Update the metrics, and wake the dispatcher and the fan-out if they have new work."""
        kinds: dict[str, int] = {}
        for notice in planned.notices:
            kinds[notice.kind] = kinds.get(notice.kind, 0) + 1
        for kind, count in kinds.items():
            self.metrics.planned(kind, count)
        if planned.notices:
            self.wake_dispatcher()
        if planned.jobs:
            self.wake_fan_out()

    async def _listen(self, feed: AsyncIterator[FactBatch]) -> None:
        while True:
            try:
                async for published in feed:
                    self.receive(published)
            except Exception:
                _log.exception("feed_failed")
            await asyncio.sleep(limits.BACKOFF_MAX_S)
            feed = self.feed.subscribe()

    async def _wait(self) -> None:
        """Wait for published facts. The timeout reads the ledger, in case the feed lost some."""
        await wait_for_wakeup(self._wake, limits.FACTS_POLL_S, self._wake.set)
        if self._received and not self._stopping:
            await asyncio.sleep(_PLAN_LINGER_S)  # facts that arrive meanwhile share the transaction
        while self.should_yield_to_requests() and not self._stopping and self._has_room():  # noqa: ASYNC110 - nothing signals it
            await asyncio.sleep(_PLAN_LINGER_S)
        self._wake.clear()
        if self.clock.monotonic_s() - self._swept_s >= limits.FACTS_POLL_S:
            await self._sweep_unplanned()

    def _has_room(self) -> bool:
        """Return whether the buffers have room for more facts, so that planning can be postponed."""
        return all(len(facts) < limits.NOTICE_RECENT_MAX for facts in self._received.values())

    def sweep(self) -> None:
        """Mark every partition to be read from the ledger."""
        self._to_read_from_ledger.update(range(self.partitions))
        self._swept_s = self.clock.monotonic_s()

    async def _sweep_unplanned(self) -> None:
        """Like `sweep`, but leave out the partitions that are planned to their end."""
        self._swept_s = self.clock.monotonic_s()
        stored = await self.notices.positions()
        for head in await self.queries.heads():
            partition = head.partition
            position = stored.get(partition, 0)
            is_planned_to_end = position == head.relayed_seq
            if is_planned_to_end and partition in self._planned_elsewhere:
                self._planned_elsewhere[partition] = position
            elif not is_planned_to_end or self.positions.get(partition) != position:
                self._to_read_from_ledger.add(partition)

    async def _back_off(self, delay_s: float) -> None:
        if not self._stopping:
            await asyncio.sleep(delay_s)
        self.sweep()


def _thread(registration: Registration, key_id: str) -> str:
    """Return the notice's thread: the key under which mails about one order are sent in sequence.

    The thread is empty for guests, and if it would equal the registration id, so most notices need no index
    entry.
    """
    thread = thread_of(order_of(registration))
    return thread if thread != registration.id and key_id == registration.payload.key_id else ""


def _split_at_erasures(batch: Sequence[NumberedFact]) -> Iterator[Sequence[NumberedFact]]:
    """Split a batch so that each erasure is recorded alone: it must find the notices planned before it."""
    start = 0
    for index, numbered in enumerate(batch):
        if numbered.fact.kind is FactKind.PERSON_ERASED:
            if start < index:
                yield batch[start:index]
            yield batch[index : index + 1]
            start = index + 1
    if start < len(batch):
        yield batch[start:]


async def _notices_naming(queries: Queries, notices: Notices, event: str, person: str) -> list[str]:
    """Return the ids of other people's notices, sent or being sent, whose mails may name this person.

    Mails name the contact to attendees, attendees to the contact, and a previous holder to the new holder. An
    attendee's registrations are found through the `AttributeKey` commands that precede the erasure.
    """
    is_attendee_in: dict[str, bool] = {}
    async for decision, _ in history_of(queries, event, person):
        if is_id(REGISTRATION, decision.subject):
            is_attendee_in[decision.subject] = (
                is_attendee_in.get(decision.subject, False) or decision.kind == _ATTRIBUTE_KEY_KIND
            )
    notice_ids: list[str] = []
    for registration_id, as_attendee in is_attendee_in.items():
        registration = await queries.registration(registration_id)
        if registration is None:
            continue
        guests = {ticket.person for ticket in registration.guests(with_ended=True)}
        former_holders = {former.person for former in registration.former_holders or ()}
        # Mails to former holders never name a later holder.
        exempt_recipients = () if as_attendee or person in former_holders else former_holders
        transferred_ids = [
            received_id(registration_id, ticket.number)
            for ticket in registration.priced_units(with_ended=True)
            if ticket.passed_on is True
        ]
        for related_id in (registration_id, *transferred_ids):
            for notice, status, *_ in await notices.of_registration(related_id):
                # A mail about a received ticket names its previous holder. The registration's own mails all
                # name its contact, and those that do not go to an attendee name the attendees.
                names_person = notice.kind == NoticeKind.RECEIVED or (
                    related_id == registration_id
                    and (registration.person == person or (as_attendee and notice.recipient not in guests))
                )
                is_sent = status is not NoticeStatus.PENDING and not notice.to_endpoint
                if names_person and is_sent and notice.recipient not in exempt_recipients:
                    notice_ids.append(notice.id)
    return notice_ids
