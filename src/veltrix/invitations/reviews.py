"""Reviews an event's invitations in the background: sends a webhook for each changed answer, and notifies
invitees who have not answered when the event changes or is cancelled.

Each event with invitations has a stored `Review`. It becomes due after any fact (a published state change)
about the event, and also every hour, because facts can be lost. Answers are derived with `answer_of`, as for
the invitation counts, so webhooks and counts agree.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.encoding.change_webhooks import ChangeData, ChangeKind, invitation_subject
from veltrix.encoding.public_facts import public_registration
from veltrix.invitations.answers import InvitationAnswers, answer_of, registration_of
from veltrix.invitations.schemas import InvitationAnswer
from veltrix.invitations.sending import SendingParams, SendingProgress
from veltrix.jobs.due_work import DueWork, Retries
from veltrix.jobs.runner import JobKind, JobRunner
from veltrix.jobs.stalls import DOCUMENT_KINDS, WorkKind
from veltrix.messaging.record_webhooks import RecordWebhooks
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import PortError
from veltrix.ports.people_search import GuestList
from veltrix.ports.registration import Ports
from veltrix.records.invitations import Block, InvitationStore
from veltrix.records.store import Record, RecordStore
from veltrix.web.links import Links

_KIND: Final = DOCUMENT_KINDS[WorkKind.INVITATION]
_WEBHOOKS: Final = {
    InvitationAnswer.YES: ChangeKind.INVITATION_ACCEPTED,
    InvitationAnswer.NO: ChangeKind.INVITATION_DECLINED,
    InvitationAnswer.NONE: ChangeKind.INVITATION_REOPENED,
}


class Review(msgspec.Struct):
    """The stored review state of one event: which mailings to invitees were already started."""

    has_sent_cancellation: bool = False
    changed_version: int = 0
    """The event's version after the last change that invitees were notified of."""


class InvitationReviews:
    def __init__(
        self,
        ports: Ports,
        links: Links,
        retries: Retries,
        jobs: JobRunner,
        store: InvitationStore,
        answers: InvitationAnswers,
        webhooks: RecordWebhooks,
        sending: JobKind[SendingParams, SendingProgress],
    ) -> None:
        self._ports = ports
        self._links = links
        self._jobs = jobs
        self._store = store
        self._answers = answers
        self._webhooks = webhooks
        self._sending_job_kind = sending
        self._records = RecordStore(ports.documents, links.signer, ports.entropy, _KIND, Review)
        self._work = DueWork(WorkKind.INVITATION, self._records, self._review, retries, concurrency=1)
        self._next_marking_s = 0.0

    async def start_reviewing(self, event: Event) -> None:
        """Start reviewing an event. Must be called before its invitations are stored."""
        now_ms = self._ports.clock.now_ms()
        due_ms = now_ms + limits.INVITATION_REVIEW_MS
        await self._records.add(
            self._records.new(event.organizer, event.id, Review(), now_ms, event=event.id, due_ms=due_ms)
        )

    def apply_fact(self, numbered: NumberedFact) -> None:
        self._answers.changed_events[numbered.fact.event] = numbered.fact.organizer

    async def run(self) -> None:
        """Run due reviews until cancelled."""
        await self._work.run(self._mark_changed_due, limits.INVITATION_REVIEW_POLL_S)

    async def _mark_changed_due(self) -> None:
        """Mark the reviews of changed events as due, about once per poll interval however busy they are."""
        now_s = self._ports.clock.monotonic_s()
        changed = self._answers.changed_events
        if now_s < self._next_marking_s:
            return
        self._next_marking_s = now_s + limits.INVITATION_REVIEW_POLL_S / 2
        for event in list(changed):
            organizer = changed.pop(event)
            try:
                record = await self._records.get(organizer, event)
                await self._records.make_due(record, self._ports.clock.now_ms())
            except PortError:
                changed[event] = organizer
                raise

    async def _review(self, record: Record[Review]) -> None:
        """Start the mailing for a change or cancellation, queue webhooks, and schedule the next review."""
        organizer = record.document.organizer
        now_ms = self._ports.clock.now_ms()
        view = await self._ports.queries.event(record.id)
        event = None if view is None else view.event
        is_cancelled = event is not None and event.status is EventStatus.CANCELLED
        changed_version = event.changes[-1].version if event and event.changes else 0
        is_change = not is_cancelled and changed_version > record.value.changed_version
        if is_change or (is_cancelled and not record.value.has_sent_cancellation):
            # Starting a job requires a caller, so build an internal key for the organizer.
            key = ApiKey(_KIND, organizer, frozenset({Scope.WRITE}), secret_hash="", created_ms=now_ms)
            params = SendingParams(
                first=1,  # invitations are numbered, and this range covers all of them
                last=await self._store.last_number(organizer, record.id),
                is_cancellation=is_cancelled,
                is_change=is_change,
            )
            idempotency_key = f"change {changed_version}" if is_change else str(params.last)
            await self._jobs.start(
                key, self._sending_job_kind, params, event=record.id, dedup_key=idempotency_key
            )
        if event is not None and await self._webhooks.endpoints_for(organizer, *_WEBHOOKS.values()):
            guests = await self._answers.guest_list(event.id)
            throttle = self._jobs.create_throttle()
            async for block in self._store.blocks(organizer, event.id):
                await throttle()
                await self._queue_answer_webhooks(event, block, guests)
        if event is None or now_ms >= event.spec.ends_ms():
            await self._records.remove(organizer, record.id)
        else:
            await self._records.change(
                record, Review(is_cancelled, changed_version), due_ms=now_ms + limits.INVITATION_REVIEW_MS
            )

    async def _queue_answer_webhooks(self, event: Event, block: Block, guests: GuestList) -> None:
        """Queue webhooks for changed answers, then record them. Queuing is idempotent, so a retry is safe."""
        announced: dict[int, tuple[str, int]] = {}
        batches = defaultdict[tuple[ChangeKind, int], dict[str, ChangeData]](dict)
        for invitation in block.invitations:
            answer = answer_of(invitation, guests)
            number = invitation.number
            # `announced` is the last answer sent by webhook, and `announcements` counts those webhooks.
            if answer == invitation.announced:
                continue
            data = ChangeData(event.organizer, event.id)
            registration_id = registration_of(invitation, guests)
            data.invitation = number
            if registration_id and (registration := await self._ports.queries.registration(registration_id)):
                data.registration = public_registration(registration, self._links.base_url)
            batches[_WEBHOOKS[answer], invitation.announcements][invitation_subject(event.id, number)] = data
            announced[number] = answer.value, invitation.announcements + 1
        for (kind, count), changes in batches.items():
            await self._webhooks.queue_all(event.organizer, kind, changes, str(count))

        def mark(stored: Block) -> None:
            for number, (answer, count) in announced.items():
                if (invitation := stored.get(number)) and invitation.announcements < count:
                    invitation.announced, invitation.announcements = answer, count

        if announced:
            await self._store.update(event.organizer, event.id, min(announced), mark)
