"""Reviews an event's invitations in the background.

A review sends a webhook for each changed answer. If the event has changed or was cancelled, it also notifies
the invitees who have not answered. Each event with invitations has a stored `Review`, which becomes due after
any fact about the event, and when invitations are added or declined. Answers are derived with `answer_of`, as
for the invitation counts, so webhooks and counts agree.

Changes between two reviews merge into one webhook. An organizer's first endpoint also receives the existing
answers.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.features.invitations.answers import InvitationAnswers, answer_of, registration_of
from veltrix.features.invitations.schemas import InvitationAnswer
from veltrix.features.invitations.sending import SendingParams, SendingProgress
from veltrix.features.invitations.store import Block, InvitationStore, Review
from veltrix.formats.encoding.change_webhooks import ChangeData, ChangeKind, invitation_subject
from veltrix.formats.encoding.public_facts import public_registration
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore
from veltrix.foundation.jobs.runner import JobKind, JobRunner
from veltrix.foundation.jobs.stalls import DOCUMENT_KINDS, WorkKind
from veltrix.foundation.records.record_webhooks import RecordWebhooks
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.links import Links
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.people_search import GuestList
from veltrix.ports.registration import Ports

_KIND: Final = DOCUMENT_KINDS[WorkKind.INVITATION]
_WEBHOOKS: Final = {
    InvitationAnswer.YES: ChangeKind.INVITATION_ACCEPTED,
    InvitationAnswer.NO: ChangeKind.INVITATION_DECLINED,
    InvitationAnswer.NONE: ChangeKind.INVITATION_REOPENED,
}


class InvitationReviews:
    def __init__(
        self,
        ports: Ports,
        links: Links,
        retries: Retries,
        reactions: ReactionStore,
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
        self._records = store.reviews
        self.work = DueWork(WorkKind.INVITATION, self._records, self._review, retries, concurrency=1)
        self.reaction = Reaction(
            ReactionName.INVITATIONS,
            reactions,
            lambda numbered: numbered.fact.event,
            self._review_now,
            limits.INVITATION_REVIEW_DELAY_S,
        )

    async def start_reviewing(self, event: Event) -> None:
        """Start reviewing an event. Must be called before its invitations are stored."""
        now_ms = self._ports.clock.now_ms()
        await self._records.add(
            self._records.new(event.organizer, event.id, Review(), now_ms, event=event.id)
        )
        await self._store.request_review(event.organizer, event.id, now_ms + limits.INVITATION_JOB_DELAY_MS)

    async def _review_now(self, organizer: str, event: str) -> None:
        await self._store.request_review(organizer, event, self._ports.clock.now_ms())

    async def _review(self, record: Record[Review]) -> None:
        """Start the mailing for a change or cancellation, queue webhooks, and schedule the next review."""
        organizer = record.document.organizer
        now_ms = self._ports.clock.now_ms()
        await self._ports.queries.sync_reads()  # avoid a stale read: the next review may be weeks away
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
        if event is None or event.spec.effective_end_ms() <= now_ms:
            await self._records.remove(organizer, record.id)
        else:
            await self._records.change(
                record, Review(is_cancelled, changed_version), due_ms=event.spec.effective_end_ms()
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
