"""Bulk actions: one change for everybody in a group, with a preview.

The preview stores who is meant and in which version. Each person is then changed by an ordinary request that
names this version, so somebody who changed since is left alone and reported. Only money that is returned
without a preview goes back in any version.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from enum import StrEnum
from typing import Annotated, Any, Final, Protocol

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.rules_versions import RulesInForce
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.event import EventStatus
from veltrix.domain.money.refunds import returnable_minor
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import ACTIVE, PaymentState, Registration, RegistrationStatus
from veltrix.domain.rules.version_7 import VERSION_7
from veltrix.events.operations import owned
from veltrix.jobs.api_requests import JobRequests
from veltrix.jobs.runner import PREVIEWED, JobContext, JobKind, Jobs, forget_search
from veltrix.messaging.message_schemas import Texts, text_faults
from veltrix.organizers.bulk import ticket_discontinuation
from veltrix.organizers.bulk.job_operations import JobOut, job_out
from veltrix.organizers.bulk.job_reports import JobReports, Result, explained
from veltrix.organizers.bulk.tags import TagChanges
from veltrix.organizers.bulk.ticket_discontinuation import (
    DiscontinuationProgress,
    TicketEndings,
    give_back_minor,
    requests_for,
)
from veltrix.ports.access import Scope
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.records.store import Records
from veltrix.registrations.note_operations import NoteBody
from veltrix.registrations.selections import people_query, selected
from veltrix.web.authentication import require_scope
from veltrix.web.operations import ORGANIZER, Operation, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer

MEANT: Final = "meant"
DONE: Final = "done"
CHANGED: Final = "changed"
REFUSED: Final = "refused"
_PART: Final = 5_000
_SINGLE_READS_MAX: Final = 1_000
_PAGE: Final = 100  # small, because other requests wait meanwhile
_SINCE_CHANGED: Final = frozenset({"precondition_failed", Refusal.VERSION_CONFLICT.value})

SendTickets = Callable[[CachedEvent, Mapping[str, str]], Awaitable[None]]
"""Sends people (keyed hashes) their tickets of an event, once for each name of their request."""


class UnsentMoney(Protocol):
    """Money that was paid online and does not go back by itself."""

    def minor(self, found: Registration, *, cancelled: bool, percent: int = 0) -> int:
        """How much of a registration's `returnable_minor` is not sent."""
        ...


ReadUnsent = Callable[[str], Awaitable[UnsentMoney]]
"""Finds that of an organizer."""


class Action(StrEnum):
    """What to do with each registration. `confirm` also records that what is due was paid. `return_money`
    gives back what was paid for tickets that are gone; of a cancelled event, for all. `return_part` gives
    back a part of the price of tickets that stay valid. The last two end one kind of ticket for
    everybody."""

    CANCEL = "cancel"
    CONFIRM = "confirm"
    SEND_TICKETS = "send_tickets"
    CHECK_IN = "check_in"
    ADD_TAG = "add_tag"
    REMOVE_TAG = "remove_tag"
    RETURN_MONEY = "return_money"
    RETURN_PART = "return_part"
    CANCEL_TICKETS = "cancel_tickets"
    MOVE_TICKETS = "move_tickets"


class ActionBody(msgspec.Struct, forbid_unknown_fields=True):
    """An action, and the people: query parameters of their list, such as `{"status": "waitlisted"}`.

    `tag` is the one that `add_tag` or `remove_tag` is about, and `percent` what `return_part` gives back.
    `cancel_tickets` and `move_tickets` are about the tickets or add-ons of one `category`, which is taken off
    sale; `to` is the category that they are moved to, and `message` is sent to these people first, by
    language. `at_once`: the action begins without waiting for `beginJob`.
    """

    action: Action
    tag: Annotated[str, Meta(max_length=limits.TAG_MAX_CHARS)] = ""
    percent: Annotated[int, Meta(ge=1, le=100)] | None = None
    people: Annotated[dict[str, str], Meta(max_length=20)] = {}
    category: Annotated[str, Meta(max_length=64)] = ""
    to: Annotated[str, Meta(max_length=64)] = ""
    message: Texts | None = None
    at_once: bool = False


class _Planned(msgspec.Struct, array_like=True):
    """What to do with a registration: requests as path and body, or the result if there is nothing to do."""

    registration: str
    version: int
    requests: list[tuple[str, Any]] = []
    result: str = ""
    problem: str = ""


class ActionParams(ActionBody):
    """The request, and the choice of `Jobs.begin`, which actions ignore."""

    quiet: bool | UnsetType = UNSET


class ActionProgress(DiscontinuationProgress):
    """`selection` names the stored list of the preview's registrations, and the amounts are its sums, as in
    `JobOut`. `started`: the preview's report was cleared. `plan` has the requests of the next step."""

    selection: str = msgspec.field(default="", name="chosen")
    refund_minor: int | UnsetType = msgspec.field(default=UNSET, name="give_back")
    unsent_minor: int | UnsetType = msgspec.field(default=UNSET, name="unsent")
    payments_minor: int | UnsetType = msgspec.field(default=UNSET, name="record")
    started: bool = msgspec.field(default=False, name="planned")
    plan: list[_Planned] | UnsetType = UNSET


_Context = JobContext[ActionParams, ActionProgress]
ENDINGS: Final = frozenset({Action.CANCEL_TICKETS, Action.MOVE_TICKETS})
_RETURNS: Final = frozenset({Action.RETURN_MONEY, Action.RETURN_PART})
_WITH_MONEY: Final = ENDINGS | _RETURNS
_TAGS: Final = {Action.ADD_TAG: "add_tags", Action.REMOVE_TAG: "remove_tags"}
_TOGETHER: Final = frozenset({*_TAGS, Action.SEND_TICKETS})
"""What many people get with one write. The others are decided one by one."""
_decoder = msgspec.json.Decoder(ActionBody)


async def read_registrations(
    queries: Queries, event: str, ids: Sequence[str]
) -> AsyncIterator[list[Registration]]:
    """Registrations by their ids, in pages. Both are in order of arrival."""
    if len(ids) <= _SINGLE_READS_MAX:
        for start in range(0, len(ids), _PAGE):
            found = [await queries.registration(each) for each in ids[start : start + _PAGE]]
            yield [each for each in found if each is not None]
        return
    wanted, after = set(ids), -1
    while page := await queries.registrations(Filter(event), after, _PAGE):
        if chosen := [each for each in page if each.id in wanted]:
            yield chosen
        after = page[-1].arrival


class BulkActionOperations:
    """The handler that starts an action."""

    def __init__(
        self,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        rules: RulesInForce,
        notification: NotificationPorts | None,
        jobs: Jobs,
        job_kind: JobKind[ActionParams, ActionProgress],
    ) -> None:
        self._settings = settings
        self._signer = signer
        self._event_cache = event_cache
        self._rules = rules
        self._notification = notification
        self._jobs = jobs
        self._job_kind = job_kind

    @Operation(
        "POST",
        "/v1/events/{event}/actions",
        "previewAction",
        "Preview a bulk action",
        ORGANIZER,
        "Finds out who is meant, but changes nobody. `total` is their number. `beginJob` then changes exactly"
        " these people, and leaves out those who changed since.",
        scope=Scope.WRITE,
        keyed=True,
        body=(Shape(ActionBody, example={"action": "cancel", "people": {"status": "waitlisted"}}),),
        answers={201: Shape(JobOut, meaning="The job, with the status `preview` when it is ready")},
        problems=("unknown_event",),
    )
    async def preview(self, call: Call) -> Answer:
        """Start a job that finds the people and waits for its beginning."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        entry, key = await owned(self._event_cache, call), call.organizer_key
        people_query(self._signer, entry.event, body.people)  # refuses wrong parameters
        if body.action in _TAGS and (not body.tag.strip() or "," in body.tag):
            raise invalid_body(FaultAt("/tag", "comma" if body.tag.strip() else "blank"))
        if body.action in ENDINGS:
            moves = body.action is Action.MOVE_TICKETS
            ticket_discontinuation.check(entry.event.spec, body.category, body.to if moves else None)
            self._check_message(body)
            body.people = {"category": body.category, "status": ",".join(sorted(ACTIVE))}
        if body.action is Action.CHECK_IN:
            require_scope(key, Scope.CHECK_IN)
        if body.action is Action.RETURN_PART and body.percent is None:
            raise invalid_body(FaultAt("/percent", "missing"))
        if body.action in _RETURNS:
            await self._rules.require(entry.partition, VERSION_7)
        if body.action is Action.SEND_TICKETS:
            await self._rules.require_ticketing(entry.partition)
        started = await self._jobs.start(
            key, self._job_kind, ActionParams(**msgspec.structs.asdict(body)),
            event=entry.event.id, once=call.idempotency_key() or "", language=call.language,
        )  # fmt: skip
        job = await self._jobs.rested(started, limits.JOB_PREVIEW_WAIT_S)
        return json_answer(job_out(job, call.language), 201, [(b"location", f"/v1/jobs/{job.id}".encode())])

    def _check_message(self, body: ActionBody) -> None:
        """Raise `Problem` if the message cannot be sent."""
        if body.message is None:
            return
        notification = self._notification
        if notification is None or notification.previews is None:
            raise Problem("unavailable")
        if faults := list(text_faults(notification.previews, body.message)):
            raise invalid_body(
                *(each._replace(field=each.field.replace("/texts", "/message", 1)) for each in faults)
            )


class BulkActions:
    """The job that chooses the people of an action, and changes them."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        reports: JobReports,
        requests: JobRequests,
        people: PeopleSearch,
        send_tickets: SendTickets | None,
        read_unsent: ReadUnsent,
        endings: TicketEndings,
        tags: TagChanges,
    ) -> None:
        self._ports = ports
        self._signer = signer
        self._event_cache = event_cache
        self._tags = tags
        self._reports = reports
        self._requests = requests
        self._people = people
        self._send_tickets = send_tickets
        self._read_unsent = read_unsent
        self._chosen = Records(ports.documents, signer, ports.entropy, "job-people", list[tuple[str, int]])
        self._endings = endings
        self.job_kind = JobKind("action", ActionParams, ActionProgress, self.step)

    async def step(self, context: _Context) -> int | None:
        """Choose the people, then change them in chunks. Each is planned and saved before it is sent."""
        params, progress = context.params, context.progress
        if not context.job.begun:
            chosen = await self._choose(context)
            context.job.begun = params.at_once
            return 0 if context.job.begun else chosen
        if not progress.started:
            progress.started = True
            self._reports.begin_again(context)
        if params.action in ENDINGS:
            later_ms = await self._endings.prepare(context, params.category, params.people, params.message)
            if later_ms is not None:
                return later_ms
        at_once = params.action in _TOGETHER
        planned, progress.plan = progress.plan, UNSET
        if at_once:
            await self._reports.add(context, await self._change_together(context))
        elif planned:
            gate = asyncio.Semaphore(self._requests.at_once)

            async def one(each: _Planned) -> Result:
                async with gate:
                    return await self._carry_out(context, each)

            await self._reports.add(context, await asyncio.gather(*map(one, planned)))
        if context.job.done >= context.job.total:
            forget_search(context)
            return None
        if not at_once:
            progress.plan = await self._plan(context)
        return 0

    async def _change_together(self, context: _Context) -> list[Result]:
        """Tag the next people, or send them their tickets, with one write for all. Repeating it is safe."""
        people, params, problems = await self._next(context), context.params, dict[str, Problem]()
        there = [found for _, _, found in people if found is not None]
        if params.action is Action.SEND_TICKETS:
            if self._send_tickets is None:
                raise Problem("unavailable")
            entry = await self._event_cache.find(context.event)
            requests = {each.person: f"tickets {context.id} {each.person}" for each in there}
            await self._send_tickets(entry, requests)
        else:
            body = msgspec.convert({_TAGS[params.action]: [params.tag]}, NoteBody)
            problems = await self._tags.change_tags(context.organizer, context.job.by, there, body)
        return [
            Result(REFUSED, registration, explanation=explained(problems[registration], context.job.language))
            if registration in problems
            else Result(CHANGED if found is None else DONE, registration)
            for registration, _, found in people
        ]

    async def _choose(self, context: _Context) -> int:
        """Store who is meant, and in which version."""
        entry = await self._event_cache.latest(context.event)  # it may just have been cancelled
        params = context.params
        ids = await selected(self._people, self._signer, entry.event, params.people)
        found: list[tuple[bool, str, int]] = []
        progress, unsent = context.progress, await self._read_unsent(context.organizer)
        async for page in read_registrations(self._ports.queries, context.event, ids):
            for each in page:
                percent = params.percent or 0 if params.action is Action.RETURN_PART else 0
                cancelled = entry.event.status is EventStatus.CANCELLED
                back_minor = returnable_minor(each, cancelled=cancelled, percent=percent)
                if bool(back_minor) if params.action in _RETURNS else _applies(params, each):
                    last = params.action in ENDINGS and not each.waits()
                    found.append((last, each.id, each.version))
                    if params.action in ENDINGS:
                        back_minor = give_back_minor(entry.event.spec, each, params.category, params.to)
                    elif params.action in _RETURNS:
                        unsent_minor = unsent.minor(each, cancelled=cancelled, percent=percent)
                        progress.unsent_minor = (progress.unsent_minor or 0) + unsent_minor
                        back_minor -= unsent_minor
                    if params.action in _WITH_MONEY:
                        progress.refund_minor = (progress.refund_minor or 0) + back_minor
                    if params.action is Action.CONFIRM:
                        progress.payments_minor = (progress.payments_minor or 0) + _due_minor(each)
            await context.give_way()
        chosen = [(each, version) for _, each, version in sorted(found, key=lambda one: one[0])]
        now_ms, claim = self._ports.clock.now_ms(), context.job.claim
        expires_ms = now_ms + limits.JOB_KEPT_DAYS * limits.DAY_MS
        for start in range(0, len(chosen), _PART):
            part = self._chosen.new(
                context.organizer, f"{context.id}.{claim}.{start // _PART}", chosen[start : start + _PART],
                now_ms, event=context.event, about=context.id, expires_ms=expires_ms,
            )  # fmt: skip
            await self._chosen.add(part)
        progress.selection = claim
        self._reports.begin_again(context)
        for start in range(0, len(chosen), limits.JOB_REPORT_ROWS):
            part_of = chosen[start : start + limits.JOB_REPORT_ROWS]
            await self._reports.add(context, [Result(MEANT, registration) for registration, _ in part_of])
        context.job.done, context.job.total = 0, len(chosen)
        return PREVIEWED

    async def _next(self, context: _Context) -> list[tuple[str, int, Registration | None]]:
        """The next people of the preview, with their versions. Those who changed since are None."""
        done = context.job.done
        part_of = f"{context.id}.{context.progress.selection}.{done // _PART}"
        part = await self._chosen.get(context.organizer, part_of)
        if part is None:
            if done < context.job.total:
                raise Problem("unknown_job")  # its list was deleted
            return []
        found: list[tuple[str, int, Registration | None]] = []
        for registration, version in part.value[done % _PART :][: limits.JOB_CHUNK]:
            if len(found) % _PAGE == _PAGE - 1:
                await context.give_way()
            now = await self._ports.queries.registration(registration)
            meant = now is not None and (now.version == version or _in_any_version(context.params))
            found.append((registration, version, now if meant else None))
        return found

    async def _plan(self, context: _Context) -> list[_Planned]:
        """What to do with the next people."""
        return [
            _Planned(registration, version, result=CHANGED)
            if found is None
            else self._planned(context.params, found)
            for registration, version, found in await self._next(context)
        ]

    def _planned(self, params: ActionParams, found: Registration) -> _Planned:
        """The requests for an action on a registration."""
        path, made = f"/v1/registrations/{found.id}", _Planned(found.id, found.version)
        action = params.action
        if action in ENDINGS:
            made.requests = requests_for(found, params.category, params.to)
        elif action is Action.RETURN_MONEY:
            made.requests = [(f"{path}/money-returns", {})]
        elif action is Action.RETURN_PART:
            made.requests = [(f"{path}/money-returns", {"percent": params.percent})]
        elif action is Action.CANCEL:
            made.requests = [(f"{path}/cancel", {})]
        elif action is Action.CONFIRM and found.payment_state() is PaymentState.DUE:
            made.requests = [(f"{path}/payments", {"amount_minor": _due_minor(found)})]
        elif action is Action.CONFIRM:
            made.requests = [(f"{path}/confirm", {})]
        else:
            ticket = self._signer.ticket
            made.requests = [
                (
                    f"/v1/events/{found.event}/check-ins",
                    {"ticket": ticket(found.event, seat.number, seat.holder)},
                )
                for seat in found.tickets()
                if seat.checked_in_ms is None and seat.passed_on is UNSET
            ]
        return made

    async def _carry_out(self, context: _Context, planned: _Planned) -> Result:
        """Send the requests for one registration; repeating them changes nothing."""
        result = Result(planned.result or DONE, planned.registration)
        try:
            for number, (path, body) in enumerate(planned.requests):
                if context.params.action is Action.CHECK_IN:
                    scan = {**body, "scan_id": f"{context.id}-{planned.registration}-{number}"}
                    await self._requests.ask(context, "POST", path, scan)
                else:
                    first = not number  # which then changes the version
                    key = planned.registration if first else f"{planned.registration}-{number}"
                    version = planned.version if first and not _in_any_version(context.params) else None
                    await self._requests.ask(context, "POST", path, body, key=key, version=version)
        except Problem as problem:
            if problem.may_pass:
                raise  # the chunk is repeated
            result.result = CHANGED if problem.code in _SINCE_CHANGED else REFUSED
            if result.result == REFUSED:
                result.explanation = explained(problem, context.job.language)
        return result


def _in_any_version(params: ActionParams) -> bool:
    """Whether it is also for those who change meanwhile. Money is returned at once when an event is
    cancelled, which is just when invoices are corrected and reservations end."""
    return params.action is Action.RETURN_MONEY and params.at_once


def _due_minor(found: Registration) -> int:
    """What is still to be paid for a registration."""
    if found.payment is UNSET or found.payment_state() is not PaymentState.DUE:
        return 0
    return found.total_minor() - found.payment.paid_minor


def _applies(body: ActionBody, found: Registration) -> bool:
    """Whether an action can do something for a registration."""
    action = body.action
    if action in ENDINGS:
        return ticket_discontinuation.concerns(found, body.category)
    if action is Action.CANCEL:
        return found.status in ACTIVE
    if action is Action.CONFIRM:
        return found.status is RegistrationStatus.HELD or found.payment_state() is PaymentState.DUE
    if action in _TAGS:
        return True
    if found.status is not RegistrationStatus.CONFIRMED:
        return False
    return action is Action.SEND_TICKETS or any(seat.checked_in_ms is None for seat in found.tickets())
