"""The API operations that invite people to an event, and remind those who have not answered."""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.domain.outcomes import Refusal
from veltrix.features.bulk.job_operations import JobOut, job_created
from veltrix.features.events.operations import load_own_event
from veltrix.features.invitations.answers import InvitationAnswers
from veltrix.features.invitations.lists import count_invitations
from veltrix.features.invitations.quota import InvitationQuota
from veltrix.features.invitations.recipients import RecipientSelector
from veltrix.features.invitations.reviews import InvitationReviews
from veltrix.features.invitations.schemas import InvitationPreview, InvitationsIn
from veltrix.features.invitations.sending import InvitationSender, SendingParams, closed_reason
from veltrix.features.invitations.store import InvitationStore
from veltrix.formats.formatting.sanitizing import has_encoding_error, sanitize_line, sanitize_multiline
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.jobs.runner import Job, JobRunner
from veltrix.foundation.records.locks import Locks
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.operations import INVITATIONS, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import Created, HttpRequest
from veltrix.foundation.web.signatures import NoBody, UnreadBody
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.notification.notices import Deliveries
from veltrix.ports.system import Clock

_INVITATION_PREVIEW_ROWS: Final = 20  # how many invitees are shown in addition to the doubtful ones

_EXAMPLE: Final = {"addresses": "Ada Lovelace <ada@example.org>, grace@example.org", "companions": 1}
_INVITE_PROBLEMS: Final = (
    "unknown_event", Refusal.EVENT_CANCELLED, Refusal.EVENT_ENDED, Refusal.NOT_OPEN, Refusal.WINDOW_OVER,
    "only_together",
)  # fmt: skip


class InvitationOperations:
    def __init__(  # noqa: PLR0913, PLR0917 - it connects all parts of inviting
        self,
        clock: Clock,
        event_cache: EventCache,
        series: SeriesReader,
        locks: Locks,
        jobs: JobRunner,
        store: InvitationStore,
        answers: InvitationAnswers,
        selector: RecipientSelector,
        quota: InvitationQuota,
        notices: Deliveries,
        sender: InvitationSender,
        reviews: InvitationReviews,
    ) -> None:
        self._clock = clock
        self._event_cache = event_cache
        self._series = series
        self._locks = locks
        self._jobs = jobs
        self._store = store
        self._answers = answers
        self._selector = selector
        self._quota = quota
        self._reviews = reviews
        self._notices = notices
        self._job_kind = sender.job_kind

    @Operation(
        "POST",
        "/v1/events/{event}/invitation-preview",
        "previewInvitations",
        "Preview who would be invited",
        INVITATIONS,
        "Also lists the skipped addresses, with reasons.",
        scope=Scope.WRITE,
        idempotency=Idempotency.READ_ONLY,
        upload_max_bytes=limits.INVITATION_LIST_MAX_BYTES,
        example=_EXAMPLE,
        returns="The numbers, and the first people",
        problems=_INVITE_PROBLEMS,
    )
    async def preview(
        self, request: HttpRequest, key: ApiKey, body: UnreadBody[InvitationsIn]
    ) -> InvitationPreview:
        selection = await _read_body(body)
        cached_event = await self._load_invitable_event(request)
        recipients = await self._selector.select(key, cached_event, selection)
        return InvitationPreview(
            len(recipients.invitations),
            recipients.doubtful + recipients.unambiguous[:_INVITATION_PREVIEW_ROWS],
            list(recipients.skipped.values()),
            await self._quota.remaining_today(cached_event.event.organizer),
        )

    @Operation(
        "POST",
        "/v1/events/{event}/invitations",
        "invite",
        "Invite people",
        INVITATIONS,
        f"Up to {limits.INVITATIONS_AT_ONCE_MAX:,} at once, and each mailbox once. Each gets a mail with a"
        " personal link. Mails beyond your daily limit wait for the next day.",
        scope=Scope.WRITE,
        upload_max_bytes=limits.INVITATION_LIST_MAX_BYTES,
        example=_EXAMPLE,
        returns="The job that sends the mails. Its `total` is their number",
        problems=(*_INVITE_PROBLEMS, "too_many_invitations"),
    )
    async def invite(
        self, request: HttpRequest, key: ApiKey, body: UnreadBody[InvitationsIn]
    ) -> Created[JobOut]:
        """Create invitations. The sending job is stored first, so that they are sent even after a crash."""
        selection = await _read_body(body)
        cached_event = await self._load_invitable_event(request)
        event = cached_event.event
        async with self._locks.hold(event.organizer, f"invite-{event.id}") as lock:
            invitations = (await self._selector.select(key, cached_event, selection)).invitations
            first_number = await self._store.next_number(event, len(invitations))
            now_ms = self._clock.now_ms()
            params = SendingParams(first_number, first_number + len(invitations) - 1)
            if params.last > limits.INVITATIONS_PER_EVENT_MAX:
                raise Problem("too_many_invitations", params={"most": limits.INVITATIONS_PER_EVENT_MAX})
            # If the lock has expired, another request may be using the same invitation numbers.
            if lock.lost:
                raise Problem("unavailable").retry_after(1)
            job = await self._earlier_job(request, event.id)
            if job is None or invitations:  # an earlier attempt may have died before it stored them
                job = await self._jobs.start(
                    key,
                    self._job_kind,
                    params,
                    event=event.id,
                    total=len(invitations),
                    dedup_key=request.seed.hex() if job is None else "",
                    due_ms=now_ms + limits.INVITATION_JOB_DELAY_MS,
                )
            for invitation in invitations:
                invitation.invited_ms, invitation.companions = now_ms, selection.companions
                invitation.host, invitation.answer_by = selection.host, selection.answer_by
            if invitations:
                # Start the background check that sends webhooks for answers and mails about event changes.
                await self._reviews.start_reviewing(event)
                await self._store.add(event, first_number, invitations, selection.message)
        # The invitations are stored, so start the delayed job now, without waiting for it to finish.
        return job_created(await self._jobs.run_now(job, wait_s=0), request.language)

    @Operation(
        "POST",
        "/v1/events/{event}/invitation-reminders",
        "remindInvitees",
        "Remind those who have not answered",
        INVITATIONS,
        f"Each is reminded at most {limits.INVITATION_REMINDERS_MAX} times, and once in 24 hours. Invitations"
        " that a stopped job has left unsent are sent.",
        scope=Scope.WRITE,
        returns="The job that sends the mails. Its `total` is their number",
        problems=_INVITE_PROBLEMS,
    )
    async def remind(self, request: HttpRequest, key: ApiKey, _body: NoBody) -> Created[JobOut]:
        event = (await self._load_invitable_event(request)).event
        guests = await self._answers.guest_list(event.id)
        now_ms = self._clock.now_ms()
        params = SendingParams(1, await self._store.last_number(event.organizer, event.id), now_ms)
        counts = await count_invitations(self._store, self._notices, event, guests, now_ms)
        job = await self._earlier_job(request, event.id) or await self._jobs.start(
            key,
            self._job_kind,
            params,
            event=event.id,
            total=counts.to_remind,
            dedup_key=request.seed.hex(),
        )
        return job_created(job, request.language)

    async def _earlier_job(self, request: HttpRequest, event: str) -> Record[Job] | None:
        """The job of an interrupted attempt at the same request."""
        key = request.organizer_key
        return await self._jobs.records.get(
            key.organizer, self._jobs.id_of(key, self._job_kind, event, request.seed.hex())
        )

    async def _load_invitable_event(self, request: HttpRequest) -> CachedEvent:
        """Load the request's event. Raises `Problem` if nobody could accept an invitation to it."""
        cached_event = await self._event_cache.latest(
            (await load_own_event(self._event_cache, request)).event.id
        )
        if reason := closed_reason(cached_event.event, self._clock.now_ms()):
            raise Problem(reason.value)
        if not await self._series.is_sold_individually(cached_event.event):
            raise Problem("only_together")
        return cached_event


async def _read_body(unread: UnreadBody[InvitationsIn]) -> InvitationsIn:
    """Read and sanitize the body, except for the addresses, whose tabs and line breaks matter."""
    body = await unread.read_unsanitized()
    for field, text in (("/message", body.message), ("/host", body.host)):
        if has_encoding_error(text):
            raise invalid_body(FieldFault(field, "broken_text"))
    body.host = sanitize_line(body.host).strip()
    body.message = sanitize_multiline(body.message).strip()
    return body
