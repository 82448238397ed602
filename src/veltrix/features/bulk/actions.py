"""Bulk actions: a background job applies one change to all registrations that match a filter.

Say an organizer wants to cancel everybody on the waitlist. `BulkActionOperations.preview` starts a job, which
stores the matching registrations with their version numbers, and adds up the amounts involved. Once the
organizer confirms (`beginJob`), `BulkActions.step` works through this selection in chunks. It sends an
ordinary API request for each registration, conditional on the stored version, so somebody who has got a seat
since the preview is skipped and reported. Only refunds without a preview ignore the version.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from enum import StrEnum
from typing import Annotated, Any, Final, Protocol

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Day, Event, EventStatus
from veltrix.domain.money.unpaid import can_be_asked_to_confirm, is_releasable
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import granted_refund_minor, remainder_refund_minor, statement_of
from veltrix.features.bulk import ticket_discontinuation
from veltrix.features.bulk.job_operations import JobOut, job_created
from veltrix.features.bulk.job_reports import ItemResult, JobReports, explain_problem
from veltrix.features.bulk.keeping import keeping_of
from veltrix.features.bulk.tags import TagChanges
from veltrix.features.bulk.ticket_discontinuation import (
    DiscontinuationProgress,
    TicketDiscontinuation,
    discontinuation_refund_minor,
    discontinuation_request,
)
from veltrix.features.messaging.message_schemas import Texts, validate_message_texts
from veltrix.features.registrations.applications import DeclineNote
from veltrix.features.registrations.note_operations import NoteBody
from veltrix.features.registrations.order_rows.figures import labels_of, order_row
from veltrix.features.registrations.scan import scan_registrations
from veltrix.features.registrations.selections import (
    people_query,
    select_registration_ids,
)
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.jobs.api_requests import JobApiClient
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import At, NextStep, Step
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.authentication import require_scope
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import Created, HttpRequest
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.people_search import Pending, PeopleSearch
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.registration import NotificationPorts, Ports

SELECTED: Final = "meant"
"""The report's result for a registration that a preview has selected."""
DONE: Final = "done"
WAITLISTED: Final = RegistrationStatus.WAITLISTED.value
CHANGED: Final = "changed"
"""The report's result for a registration that was skipped because it changed after the preview."""
REFUSED: Final = "refused"
_SELECTION_PART_SIZE: Final = 5_000
_SINGLE_READS_MAX: Final = 1_000
"""Up to this many registrations are loaded by id. For more, the whole event is scanned."""
_PAGE_SIZE: Final = 25  # small, because loading a page delays the queries of other requests
_VERSION_CONFLICTS: Final = frozenset({"precondition_failed", Refusal.VERSION_CONFLICT.value})

SendTickets = Callable[[CachedEvent, Mapping[str, str]], Awaitable[None]]
"""Mails an event's tickets to their holders. The mapping has an idempotency key for each person's hash."""


class UnsentRefundAmounts(Protocol):
    """Online payments that cannot be refunded automatically."""

    def unsendable_minor(self, registration: Registration, *, cancelled: bool, percent: int = 0) -> int:
        """The part of a registration's refundable amount that will not be sent."""
        ...


class OnlineRefundProblems(Protocol):
    """Looks up online refunds that have failed or cannot be sent."""

    async def find_unsendable(self, organizer: str) -> UnsentRefundAmounts: ...

    async def repeatable_refunds(self, event: Event, registration: Registration) -> Mapping[str, int]:
        """The amounts whose refund failed for lack of balance, by payment id."""
        ...


class Action(StrEnum):
    """What to do with each registration. `approve` and `decline` answer applications, the oldest first.
    `confirm` also records the amount due as paid. `return_money` refunds cancelled tickets; of a cancelled
    event, all tickets. `return_part` refunds a part of the price of tickets that stay valid. `release_unpaid`
    cancels only orders for which no money has arrived or may be on its way. `ask_to_confirm` lets such orders
    expire unless their buyers confirm them by mail within a day. `cancel_tickets` and `move_tickets`
    discontinue one category for everybody. `release_overdue` ends the grace period of bank transfers.
    `mark_refunded` notes that you have refunded tickets that were paid elsewhere. `keep_money` retains all
    undecided money and the prices at a cancelled event, except for guaranteed refunds."""

    APPROVE = "approve"
    DECLINE = "decline"
    CANCEL = "cancel"
    CONFIRM = "confirm"
    SEND_TICKETS = "send_tickets"
    CHECK_IN = "check_in"
    ADD_TAG = "add_tag"
    REMOVE_TAG = "remove_tag"
    RETURN_MONEY = "return_money"
    RETURN_PART = "return_part"
    RELEASE_UNPAID = "release_unpaid"
    ASK_TO_CONFIRM = "ask_to_confirm"
    CANCEL_TICKETS = "cancel_tickets"
    MOVE_TICKETS = "move_tickets"
    RELEASE_OVERDUE = "release_overdue"
    MARK_REFUNDED = "mark_refunded"
    KEEP_MONEY = "keep_money"


class ActionBody(msgspec.Struct, forbid_unknown_fields=True):
    """A bulk action, and its selection as filters of `listRegistrations`, such as `{"status": "waitlisted"}`.

    `tag` is for `add_tag` and `remove_tag`, and `percent` is the share that `return_part` refunds.
    `cancel_tickets` and `move_tickets` apply to the tickets or add-ons of one `category`, which is taken off
    sale; `to` is the category that they are moved to, and `message` is sent to these people first, by
    language. `at_once`: the action begins without waiting for `beginJob`. `note` is sent to the applicants
    with `decline`.
    """

    action: Action
    tag: Annotated[str, Meta(max_length=limits.TAG_MAX_CHARS)] = ""
    percent: Annotated[int, Meta(ge=1, le=100)] | None = None
    # The filters that select the registrations.
    people: Annotated[dict[str, str], Meta(max_length=20)] = {}
    ticket_type: Annotated[str, Meta(max_length=64)] = msgspec.field(default="", name="category")
    to: Annotated[str, Meta(max_length=64)] = ""
    message: Texts | None = None
    at_once: bool = False
    note: DeclineNote | UnsetType = UNSET
    # For `return_money` at a cancelled multi-day event: the key of the first day to refund.
    from_day: Annotated[str, Meta(max_length=64)] | UnsetType = UNSET
    # For `return_money` at a cancelled event: whether to refund only unused tickets.
    unused: bool | UnsetType = UNSET


class _RegistrationPlan(msgspec.Struct, array_like=True):
    """The requests (path and body) to send for one registration, or its `result` if there are none."""

    registration: str
    version: int
    requests: list[tuple[str, Any]] = []
    result: str = ""
    problem: str = ""


class ActionParams(ActionBody):
    """A bulk action's job parameters. `quiet` is unused, but `JobRunner.begin` may store it for any job."""

    quiet: bool | UnsetType = UNSET


class ActionProgress(DiscontinuationProgress):
    """The stored progress of a bulk action.

    The amounts are the preview's totals, as described in `JobOut`.
    """

    selection: str = msgspec.field(default="", name="chosen")
    """Identifies the stored list of selected registrations."""
    refund_minor: int | UnsetType = msgspec.field(default=UNSET, name="give_back")
    unsent_minor: int | UnsetType = msgspec.field(default=UNSET, name="unsent")
    payments_minor: int | UnsetType = msgspec.field(default=UNSET, name="record")
    ticket_count: int | UnsetType = msgspec.field(default=UNSET, name="seats")
    """The number of tickets that `release_unpaid` would release."""
    started: bool = msgspec.field(default=False, name="planned")
    """Whether execution has begun and the preview's report has been cleared."""
    plan: list[_RegistrationPlan] | UnsetType = UNSET
    """The requests that the next step sends."""
    kept_minor: int | UnsetType = msgspec.field(default=UNSET, name="kept")

    def add_refund(self, refund_minor: int, unsent_minor: int) -> None:
        """Add a refund to the preview's totals, counting the part that cannot be sent separately."""
        self.unsent_minor = (self.unsent_minor or 0) + unsent_minor
        self.refund_minor = (self.refund_minor or 0) + refund_minor - unsent_minor


_Context = JobContext[ActionParams, ActionProgress]
DISCONTINUATIONS: Final = frozenset({Action.CANCEL_TICKETS, Action.MOVE_TICKETS})
APPLICATION_DECISIONS: Final = frozenset({Action.APPROVE, Action.DECLINE})
FULL_PERCENT: Final = 100
_REFUND_ACTIONS: Final = frozenset({Action.RETURN_MONEY, Action.RETURN_PART})
TASK_ACTIONS: Final = {
    Action.RELEASE_OVERDUE: Pending.TRANSFER,
    Action.MARK_REFUNDED: Pending.REFUND_ELSEWHERE,
}
"""The actions that resolve a pending task of the organizer, each with its kind of task."""
_CONSTANT_REQUESTS: Final[Mapping[Action, tuple[str, Mapping[str, bool]]]] = {
    Action.APPROVE: ("approve", {}),
    Action.ASK_TO_CONFIRM: ("cancel", {"unless_confirmed": True}),
    Action.RELEASE_OVERDUE: ("release", {}),
    Action.MARK_REFUNDED: ("money-returns", {"elsewhere": True}),
}
"""The last path segment and the body for actions that send the same request for every registration."""
_TAG_FIELDS: Final = {Action.ADD_TAG: "add_tags", Action.REMOVE_TAG: "remove_tags"}
_BATCHED_ACTIONS: Final = frozenset({*_TAG_FIELDS, Action.SEND_TICKETS})
"""Actions that handle a whole chunk with one write. The others need a command for each registration."""


async def read_registrations(
    queries: Queries, event: str, ids: Sequence[str]
) -> AsyncIterator[list[Registration]]:
    """Load registrations in pages. `ids` and the result are in order of arrival."""
    if len(ids) <= _SINGLE_READS_MAX:
        for start in range(0, len(ids), _PAGE_SIZE):
            loaded = [
                await queries.registration(registration_id)
                for registration_id in ids[start : start + _PAGE_SIZE]
            ]
            yield [registration for registration in loaded if registration is not None]
        return
    id_set = set(ids)
    async for page in scan_registrations(queries, Filter(event), _PAGE_SIZE):
        if matching := [registration for registration in page if registration.id in id_set]:
            yield matching


class BulkActionOperations:
    def __init__(
        self,
        signer: Signer,
        notification: NotificationPorts,
        jobs: JobRunner,
        job_kind: JobKind[ActionParams, ActionProgress],
    ) -> None:
        self._signer = signer
        self._notification = notification
        self._jobs = jobs
        self._job_kind = job_kind

    @Operation(
        "POST",
        "/v1/events/{event}/actions",
        "previewAction",
        "Preview a bulk action",
        ORGANIZER,
        "Selects the registrations without changing them. `total` is their number. `beginJob` then applies "
        "the action to this selection, and skips registrations that have changed since.",
        scope=Scope.WRITE,
        example={"action": "cancel", "people": {"status": "waitlisted"}},
        returns="The job, with the status `preview` when it is ready",
        problems=("unknown_event",),
    )
    async def preview(
        self, request: HttpRequest, key: ApiKey, body: ActionBody, cached_event: CachedEvent
    ) -> Created[JobOut]:
        """Start a job that selects the registrations and, unless `at_once` is set, waits for `beginJob`."""
        people_query(self._signer, cached_event.event, body.people)  # validates the filter
        if body.action in _TAG_FIELDS and (not body.tag.strip() or "," in body.tag):
            raise invalid_body(FieldFault("/tag", "comma" if body.tag.strip() else "blank"))
        if body.action in DISCONTINUATIONS:
            is_move = body.action is Action.MOVE_TICKETS
            ticket_discontinuation.validate_discontinuation(
                cached_event.event.spec, body.ticket_type, body.to if is_move else None
            )
            body.to = body.to if is_move else ""
            self._check_message(body)
            body.people = {"category": body.ticket_type, "status": ",".join(sorted(ACTIVE))}
        if body.action is Action.CHECK_IN:
            require_scope(key, Scope.CHECK_IN)
        if body.action is Action.RETURN_PART and body.percent is None:
            raise invalid_body(FieldFault("/percent", "missing"))
        if body.from_day is not UNSET and not (
            body.action is Action.RETURN_MONEY and cached_event.event.spec.day(body.from_day)
        ):
            raise invalid_body(FieldFault("/from_day", "refund_from_day"))
        if body.unused and (body.from_day or body.action is not Action.RETURN_MONEY):
            raise invalid_body(
                FieldFault("/unused", "one_decision", {"other": "from_day" if body.from_day else body.action})
            )
        started_job = await self._jobs.start(
            key, self._job_kind, ActionParams(**msgspec.structs.asdict(body)),
            event=cached_event.event.id, dedup_key=request.recorded_key, language=request.language,
        )  # fmt: skip
        job = await self._jobs.wait_for(started_job, limits.JOB_PREVIEW_WAIT_S)
        return job_created(job, request.language)

    def _check_message(self, body: ActionBody) -> None:
        """Raise `Problem` if the message cannot be sent."""
        if body.message is None:
            return
        if faults := list(validate_message_texts(self._notification.previews.message_faults, body.message)):
            raise invalid_body(
                *(fault._replace(field=fault.field.replace("/texts", "/message", 1)) for fault in faults)
            )


class BulkActions:
    """The job that selects the registrations for a bulk action, and changes them."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        reports: JobReports,
        requests: JobApiClient,
        people: PeopleSearch,
        send_tickets: SendTickets,
        refund_problems: OnlineRefundProblems,
        discontinuation: TicketDiscontinuation,
        tags: TagChanges,
    ) -> None:
        self._ports = ports
        self._signer = signer
        self._event_cache = event_cache
        self._tags = tags
        self._reports = reports
        self._api_client = requests
        self._people_search = people
        self._send_tickets = send_tickets
        self._refund_problems = refund_problems
        self._selections = RecordStore(
            ports.documents, signer, ports.entropy, "job-people", list[tuple[str, int]]
        )
        self._discontinuation = discontinuation
        self.job_kind = JobKind("action", ActionParams, ActionProgress, self.step)

    async def step(self, context: _Context) -> NextStep:
        """Run one step of the job: select the registrations first, then process one chunk per step.

        A chunk's requests are saved one step before they are sent, so that a retry sends the same requests.
        """
        params, progress = context.params, context.progress
        if not context.job.begun:
            outcome = await self._select(context)
            context.job.begun = params.at_once
            return Step.CONTINUE if context.job.begun else outcome
        if not progress.started:
            progress.started = True
            self._reports.reset(context)
        if params.action in DISCONTINUATIONS:
            resume_ms = await self._discontinuation.prepare(
                context, params.ticket_type, params.people, params.message
            )
            if resume_ms is not None:
                return At(resume_ms)
        batched = params.action in _BATCHED_ACTIONS
        plans, progress.plan = progress.plan, UNSET
        if batched:
            await self._reports.add(context, await self._apply_batched(context))
        elif plans:
            semaphore = asyncio.Semaphore(self._api_client.max_concurrent_requests)

            async def execute_limited(plan: _RegistrationPlan) -> ItemResult:
                async with semaphore:
                    return await self._execute(context, plan)

            await self._reports.add(context, await asyncio.gather(*map(execute_limited, plans)))
        if context.job.done >= context.job.total:
            return Step.DONE
        if not batched:
            progress.plan = await self._plan_chunk(context)
        return Step.CONTINUE

    async def _apply_batched(self, context: _Context) -> list[ItemResult]:
        """Tag the next chunk, or send its tickets, with one write. Idempotent."""
        chunk = await self._next_chunk(context)
        params = context.params
        problems = dict[str, Problem]()
        unchanged_since_preview = [registration for _, _, registration in chunk if registration is not None]
        if params.action is Action.SEND_TICKETS:
            cached_event = await self._event_cache.find(context.event)
            idempotency_keys = {
                registration.person: f"tickets {context.id} {registration.person}"
                for registration in unchanged_since_preview
            }
            await self._send_tickets(cached_event, idempotency_keys)
        else:
            body = msgspec.convert({_TAG_FIELDS[params.action]: [params.tag]}, NoteBody)
            problems = await self._tags.change_tags(
                context.organizer, context.job.by, unchanged_since_preview, body
            )
        results = []
        for registration_id, _, registration in chunk:
            if registration_id in problems:
                explanation = explain_problem(problems[registration_id], context.job.language)
                results.append(ItemResult(REFUSED, registration_id, explanation=explanation))
            else:
                results.append(ItemResult(CHANGED if registration is None else DONE, registration_id))
        return results

    async def _select(self, context: _Context) -> NextStep:
        """Store the selected registrations with their versions, and the amounts for the preview."""
        cached_event = await self._event_cache.latest(context.event)  # it may just have been cancelled
        params = context.params
        ids = await select_registration_ids(
            self._people_search, self._signer, cached_event.event, params.people
        )
        candidates: list[tuple[bool, str, int]] = []  # (goes last, registration id, version)
        progress = context.progress
        unsent_refunds = await self._refund_problems.find_unsendable(context.organizer)
        day = cached_event.event.spec.current_day(self._ports.clock.now_ms())
        async for page in read_registrations(self._ports.queries, context.event, ids):
            for registration in page:
                if retried_refunds := await self._refunds_to_retry(params, cached_event.event, registration):
                    progress.refund_minor = (progress.refund_minor or 0) + sum(retried_refunds.values())
                if retried_refunds or _add_to_preview(
                    params, progress, cached_event.event, registration, unsent_refunds, day
                ):
                    # Waitlisted orders go first, so that none is promoted to a freed seat.
                    goes_last = params.action in DISCONTINUATIONS and not registration.waits()
                    candidates.append((goes_last, registration.id, registration.version))
            await context.throttle()  # let waiting requests run
        selection = [
            (registration_id, version)
            for _, registration_id, version in sorted(candidates, key=lambda candidate: candidate[0])
        ]
        # The id of the job's lease separates this selection from that of an interrupted run.
        now_ms = self._ports.clock.now_ms()
        lease_id = context.job.claim
        expires_ms = now_ms + limits.JOB_KEPT_DAYS * limits.DAY_MS
        for start in range(0, len(selection), _SELECTION_PART_SIZE):
            part_id = f"{context.id}.{lease_id}.{start // _SELECTION_PART_SIZE}"
            part = self._selections.new(
                context.organizer, part_id, selection[start : start + _SELECTION_PART_SIZE],
                now_ms, event=context.event, about=context.id, expires_ms=expires_ms,
            )  # fmt: skip
            await self._selections.add(part)
        progress.selection = lease_id
        self._reports.reset(context)
        for start in range(0, len(selection), limits.JOB_REPORT_ROWS):
            rows = selection[start : start + limits.JOB_REPORT_ROWS]
            await self._reports.add(
                context, [ItemResult(SELECTED, registration_id) for registration_id, _ in rows]
            )
        context.job.done, context.job.total = 0, len(selection)
        return Step.PREVIEWED

    async def _refunds_to_retry(
        self, params: ActionParams, event: Event, registration: Registration
    ) -> Mapping[str, int]:
        """Return the failed refunds to retry, as amounts by payment id.

        They are retried only after a preview, whose registration version fixes the amounts, and only if no
        new refund would be granted.
        """
        if params.action is not Action.RETURN_MONEY or params.at_once or params.from_day or params.unused:
            return {}
        amounts = await self._refund_problems.repeatable_refunds(event, registration)
        return amounts if amounts and not granted_refund_minor(event, registration) else {}

    async def _next_chunk(self, context: _Context) -> list[tuple[str, int, Registration | None]]:
        """Return the next chunk of the selection as (id, version, registration).

        The registration is None if it has changed since it was selected.
        """
        done = context.job.done
        part_id = f"{context.id}.{context.progress.selection}.{done // _SELECTION_PART_SIZE}"
        part = await self._selections.get(context.organizer, part_id)
        if part is None:
            if done < context.job.total:
                raise Problem("unknown_job")  # the stored selection was deleted
            return []
        chunk: list[tuple[str, int, Registration | None]] = []
        for registration_id, version in part.value[done % _SELECTION_PART_SIZE :][: limits.JOB_CHUNK]:
            if len(chunk) % _PAGE_SIZE == _PAGE_SIZE - 1:
                await context.throttle()  # let waiting requests run
            current = await self._ports.queries.registration(registration_id)
            unchanged = current is not None and (
                current.version == version or _ignores_version(context.params)
            )
            chunk.append((registration_id, version, current if unchanged else None))
        return chunk

    async def _plan_chunk(self, context: _Context) -> list[_RegistrationPlan]:
        event = (await self._event_cache.find(context.event)).event
        plans = []
        for registration_id, version, registration in await self._next_chunk(context):
            if registration is None:
                plans.append(_RegistrationPlan(registration_id, version, result=CHANGED))
            else:
                plans.append(await self._plan_registration(context.params, event, registration))
        return plans

    async def _plan_registration(
        self, params: ActionParams, event: Event, registration: Registration
    ) -> _RegistrationPlan:
        path = f"/v1/registrations/{registration.id}"
        plan = _RegistrationPlan(registration.id, registration.version)
        action = params.action
        if action in DISCONTINUATIONS:
            if request := discontinuation_request(registration, params.ticket_type, params.to):
                plan.requests = [request]
        elif action is Action.RETURN_MONEY:
            refund_options = {
                name: value for name in ("from_day", "unused") if (value := getattr(params, name))
            }
            plan.requests = [(f"{path}/money-returns", refund_options)]
            for payment, amount_minor in (await self._refunds_to_retry(params, event, registration)).items():
                plan.requests.append((f"{path}/refunds", {"payment": payment, "amount_minor": amount_minor}))
        elif action is Action.RETURN_PART:
            plan.requests = [(f"{path}/money-returns", {"percent": params.percent})]
        elif action is Action.KEEP_MONEY:
            decisions = keeping_of(event, registration).decisions
            plan.requests = [(f"{path}/money-returns", {"keep": True})] * decisions
        elif action in (Action.CANCEL, Action.RELEASE_UNPAID):
            is_suspicious = action is Action.RELEASE_UNPAID and "suspicious" in params.people
            plan.requests = [(f"{path}/cancel", {"suspicious": True} if is_suspicious else {})]
        elif action in _CONSTANT_REQUESTS:
            operation, body = _CONSTANT_REQUESTS[action]
            plan.requests = [(f"{path}/{operation}", body)]
        elif action is Action.DECLINE:
            plan.requests = [(f"{path}/decline", {"note": params.note or ""})]
        elif action is Action.CONFIRM and (due_minor := _due_minor(event, registration)):
            plan.requests = [(f"{path}/payments", {"amount_minor": due_minor})]
        elif action is Action.CONFIRM:
            plan.requests = [(f"{path}/confirm", {})]
        else:
            plan.requests = self._check_in_requests(event, registration)  # the only action that is left
        return plan

    def _check_in_requests(self, event: Event, registration: Registration) -> list[tuple[str, Any]]:
        """Return a scan of the code of each ticket that is not checked in yet."""
        sign_ticket = self._signer.ticket_code
        day = event.spec.current_day(self._ports.clock.now_ms())
        return [
            (
                f"/v1/events/{registration.event}/check-ins",
                {"ticket": sign_ticket(registration.event, ticket.number, ticket.holder)},
            )
            for ticket in registration.tickets()
            if not ticket.is_checked_in(day) and ticket.passed_on is UNSET
        ]

    async def _execute(self, context: _Context, plan: _RegistrationPlan) -> ItemResult:
        """Send the requests for one registration. Idempotent."""
        result = ItemResult(plan.result or DONE, plan.registration)
        try:
            for request_index, (path, body) in enumerate(plan.requests):
                if context.params.action is Action.CHECK_IN:
                    scan = {**body, "scan_id": f"{context.id}-{plan.registration}-{request_index}"}
                    await self._api_client.send(context, "POST", path, scan)
                else:
                    is_first = request_index == 0  # the first request changes the version
                    idempotency_key = (
                        plan.registration if is_first else f"{plan.registration}-{request_index}"
                    )
                    version = plan.version if is_first and not _ignores_version(context.params) else None
                    response = await self._api_client.send(
                        context, "POST", path, body, item_key=idempotency_key, version=version
                    )
                    if (
                        context.params.action is Action.APPROVE
                        and response["registration"]["status"] == WAITLISTED
                    ):
                        result.result = WAITLISTED
        except Problem as problem:
            if problem.is_retryable:
                raise  # the chunk is retried
            result.result = CHANGED if problem.code in _VERSION_CONFLICTS else REFUSED
            if result.result == REFUSED:
                result.explanation = explain_problem(problem, context.job.language)
        return result


def _add_to_preview(
    params: ActionParams,
    progress: ActionProgress,
    event: Event,
    registration: Registration,
    unsent_refunds: UnsentRefundAmounts,
    day: Day | None,
) -> bool:
    """Return whether the action applies to the registration, and if so add its amounts to `progress`."""
    if params.from_day or params.unused:  # also selects orders whose partial refund is 0
        if event.status is not EventStatus.CANCELLED or not granted_refund_minor(event, registration):
            return False
        refund_minor = remainder_refund_minor(event, registration, params.from_day or "")
        progress.add_refund(
            refund_minor, min(refund_minor, unsent_refunds.unsendable_minor(registration, cancelled=True))
        )
    elif params.action in _REFUND_ACTIONS:
        percent = (params.percent or 0) if params.action is Action.RETURN_PART else 0
        if not (refund_minor := granted_refund_minor(event, registration, percent)):
            return False
        unsent_minor = unsent_refunds.unsendable_minor(
            registration, cancelled=event.status is EventStatus.CANCELLED, percent=percent
        )
        progress.add_refund(refund_minor, unsent_minor)
    elif params.action is Action.KEEP_MONEY:
        keeping = keeping_of(event, registration)
        if not keeping.decisions:
            return False
        progress.kept_minor = (progress.kept_minor or 0) + keeping.kept_minor
        unsent_minor = unsent_refunds.unsendable_minor(
            registration, cancelled=event.status is EventStatus.CANCELLED
        )
        progress.add_refund(keeping.refund_minor, min(keeping.refund_minor, unsent_minor))
    elif not _applies(params, event, registration, day):
        return False
    elif params.action in DISCONTINUATIONS:
        refund_minor = discontinuation_refund_minor(event, registration, params.ticket_type, params.to)
        progress.refund_minor = (progress.refund_minor or 0) + refund_minor
    elif params.action is Action.CONFIRM:
        progress.payments_minor = (progress.payments_minor or 0) + _due_minor(event, registration)
    elif params.action is Action.RELEASE_UNPAID:
        progress.ticket_count = (progress.ticket_count or 0) + len(registration.tickets())
    return True


def _ignores_version(params: ActionParams) -> bool:
    """Whether the action also applies to registrations that change meanwhile.

    Cancelling an event starts refunds without a preview. It also corrects invoices and ends reservations,
    which raises versions, so a version check would skip people who are due a refund.
    """
    refunds_all_tickets = params.action is Action.RETURN_PART and params.percent == FULL_PERCENT
    return params.at_once and (params.action is Action.RETURN_MONEY or refunds_all_tickets)


def _due_minor(event: Event, registration: Registration) -> int:
    """Return the amount due. It is 0 without payment terms, where prices are only informational."""
    return 0 if registration.payment is UNSET else statement_of(event, registration).due_minor


def _applies(body: ActionBody, event: Event, registration: Registration, day: Day | None) -> bool:
    """Return whether the action would affect the registration. Check-ins are evaluated for `day`."""
    action = body.action
    if action in DISCONTINUATIONS:
        return ticket_discontinuation.has_ticket_type(registration, body.ticket_type)
    if action in APPLICATION_DECISIONS:
        return registration.status is RegistrationStatus.APPLIED
    if action in (Action.CANCEL, Action.RELEASE_UNPAID):
        return registration.status in ACTIVE if action is Action.CANCEL else is_releasable(registration)
    if action in TASK_ACTIONS:
        return labels_of([TASK_ACTIONS[action]]) in order_row(event, registration).labels
    if action is Action.ASK_TO_CONFIRM:
        return can_be_asked_to_confirm(registration)
    if action is Action.CONFIRM:
        return registration.status is RegistrationStatus.HELD or _due_minor(event, registration) > 0
    if action in _TAG_FIELDS:
        return True
    if registration.status is not RegistrationStatus.CONFIRMED:
        return False
    return action is Action.SEND_TICKETS or not all(
        ticket.is_checked_in(day) for ticket in registration.tickets()
    )
