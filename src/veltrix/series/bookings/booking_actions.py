"""Does something for all dates that somebody booked together: takes one payment for them, gives them back,
or decides about their money.

Other processes may decide some of the dates, and any process may die. So it is a background job, which first
saves what each date gets, and then tells each of them. Nobody has to send the rest again.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from typing import ClassVar, Final, Literal

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.booked_occurrences import (
    DatesTogether,
    DateTogether,
    may_give_back,
    owed_together,
    paid_minor,
)
from veltrix.commands.event_cache import EventCache
from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.commands.gateway import Settled
from veltrix.commands.submitter import CommandSubmitter, Request, content_of
from veltrix.domain import limits
from veltrix.domain.commands import Actor, Cancel, Command, Envelope, RecordPayment, ReturnMoney
from veltrix.domain.identifiers import command_id
from veltrix.domain.money.course_fees import never_paid_minor
from veltrix.domain.money.refunds import back_minor, undecided_minor
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.registration import MoneySource, Registration, RegistrationStatus
from veltrix.domain.rules.version_7 import VERSION_7
from veltrix.jobs.runner import Job, JobContext, JobKind, Jobs, JobStatus
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.registration import Ports
from veltrix.records.audit_log import AuditLog
from veltrix.records.store import Record
from veltrix.schemas.registration_responses import decision_ref
from veltrix.series.bookings.mails import BookingMails
from veltrix.web.problems import Problem

_ROUTE: Final = "all dates"
_BY_REGISTRANT: Final = "registrant"


@dataclass(frozen=True, slots=True)
class SharedPayment:
    """One payment for several dates, or a refund as a negative amount. `operation` names the change in the
    audit log. `undo`: it takes back what was recorded by mistake. `day` is when the money moved, if that was
    earlier. With an `identity`, the decision for the date that it names has that id, and no job records the
    same again."""

    operation: str
    amount_minor: int
    reference: str = ""
    source: MoneySource = MoneySource.BY_HAND
    accept_less: bool = False
    undo: bool = False
    day: str = ""
    identity: str = ""


class PayParams(msgspec.Struct, tag_field="do", tag="pay"):
    """A `SharedPayment` for the booking of a registration."""

    registration: str
    operation: str
    amount_minor: int
    reference: str
    source: MoneySource
    accept_less: bool
    undo: bool
    day: str = ""
    identity: str = ""


class CancelParams(msgspec.Struct, tag_field="do", tag="give_back"):
    """Cancel the booking of a registration. Without `by`, the organizer does."""

    operation: ClassVar[str] = "cancelRegistration"
    registration: str
    by: Literal["registrant"] | UnsetType = UNSET


class DecideParams(msgspec.Struct, tag_field="do", tag="decide"):
    """Keep or refund the undecided money of the occurrences that were cancelled with a registration."""

    registration: str
    keep: bool
    operation: str = "returnMoney"


BookingParams = PayParams | CancelParams | DecideParams


class BookingProgress(msgspec.Struct, omit_defaults=True):
    """The plan that the first step saves for the second.

    `parts` has the registrations to pay or cancel, each with its share of the payment in minor units, and
    `fees` their cancellation fees. `one_refund_mail`: one mail reports the refunds of all parts.
    `undecided` has the registrations that a decision is for.
    """

    parts: list[tuple[str, int]] | UnsetType = UNSET
    fees: dict[str, int] | UnsetType = UNSET
    one_refund_mail: bool | UnsetType = msgspec.field(default=UNSET, name="told")
    undecided: list[str] | UnsetType = msgspec.field(default=UNSET, name="dates")


_Context = JobContext[BookingParams, BookingProgress]


class AllDates:
    """Starts these jobs, and does their steps."""

    def __init__(
        self,
        ports: Ports,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        series_reader: SeriesReader,
        booked_occurrences: DatesTogether,
        audit_log: AuditLog,
        jobs: Jobs,
        mails: BookingMails | None,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._submitter = submitter
        self._series_reader = series_reader
        self._audit_log = audit_log
        self._jobs = jobs
        self.dates = booked_occurrences
        self._mails = mails
        self.job_kind = JobKind[BookingParams, BookingProgress](
            "all-dates", BookingParams, BookingProgress, self.step
        )

    async def pay(self, key: ApiKey, found: Registration, payment: SharedPayment, once: str) -> None:
        """Record a payment for all dates that were booked with this one. Each gets what it owes, the earliest
        first, and this one what is left. Raises `Problem`."""
        params = PayParams(found.id, **asdict(payment))
        await self._done(key, found, params, once)

    async def is_known(self, key: ApiKey, found: Registration, once: str) -> bool:
        """Whether a payment with this key was asked for before."""
        job = self._jobs.id_of(key, self.job_kind, found.event, once)
        return await self._jobs.records.get(key.organizer, job) is not None

    async def give_back(self, key: ApiKey | None, found: Registration, once: str) -> None:
        """Give all dates back that can be given back. Without a key, their holder does. Raises `Problem` if
        none can."""
        params = CancelParams(found.id)
        if key is None:
            organizer = (await self._event_cache.find(found.event)).event.organizer
            params.by = _BY_REGISTRANT
            key = ApiKey(found.id, organizer, frozenset({Scope.WRITE}), "", 0)
        await self._done(key, found, params, once)

    async def decide(self, key: ApiKey, found: Registration, once: str, *, keep: bool) -> None:
        """Keep what is undecided of the dates that were given back with this one, or let it go back. Raises
        `Problem`."""
        params = DecideParams(found.id, keep)
        await self._done(key, found, params, once)

    async def _done(self, key: ApiKey, found: Registration, params: BookingParams, once: str) -> None:
        job = await self._jobs.start(key, self.job_kind, params, event=found.event, once=once)
        job = await self._jobs.rested(job, limits.WAIT_MAX_S)
        _check(job)

    async def step(self, context: _Context) -> int | None:
        """Decide what each date gets, or tell them."""
        params, progress = context.params, context.progress
        found = await self._ports.queries.registration(params.registration)
        if found is None:
            raise Problem("unknown_registration")
        if isinstance(params, DecideParams):
            return await self._decide(context, found, keep=params.keep)
        dates = await self.dates.of(found)
        if progress.parts is UNSET:
            if isinstance(params, PayParams):
                parts = split(dates, found.id, params.amount_minor, undo=params.undo)
                named = found.id if params.identity else ""
                progress.parts = [each for each in parts if each[1] or params.accept_less or each[0] == named]
                refunds = params.amount_minor < 0 and not params.undo
                progress.one_refund_mail = refunds and len(dates) > 1 and is_given_up(dates)
            else:
                theirs, now_ms = [each for each in dates if each.stands], self._ports.clock.now_ms()
                by_registrant = _is_by_registrant(params)
                whole = by_registrant and not await self._series_reader.is_alone(dates[0].event)
                if whole and theirs and not may_give_back(theirs[0], now_ms):  # the course has begun
                    raise Problem(Refusal.ORGANIZER_MUST_CHANGE.value)
                going = [each for each in theirs if not by_registrant or may_give_back(each, now_ms)]
                if theirs and not going:
                    raise Problem(Refusal.ORGANIZER_MUST_CHANGE.value)
                left = [each for each in going if now_ms < each.event.spec.ends_ms()]
                if going and not left:
                    raise Problem(Refusal.EVENT_ENDED.value)
                progress.parts = [(each.registration.id, 0) for each in left]
                progress.fees = await self.dates.fees(left, now_ms)
            return 0
        if isinstance(params, PayParams):
            after = await self._pay(context, params, found, progress.parts)
        else:
            after = await self._give_back(context, progress.parts)
        paid_minor = params.amount_minor if isinstance(params, PayParams) else 0
        # Dates that somebody still has get their own mails about a refund.
        refunds = isinstance(params, PayParams) and paid_minor < 0 and not params.undo
        if self._mails is not None and progress.one_refund_mail:
            await self._mails.tell_money(context.organizer, context.id, dates, -paid_minor)
        elif self._mails is not None and len(progress.parts) > 1 and not refunds:
            dates = [
                each._replace(registration=after.get(each.registration.id, each.registration))
                for each in dates
            ]
            told = [each for each in dates if each.registration.id in after]
            amounts = dict(progress.parts)  # a date that only notes the payment is not named
            told = [each for each in told if amounts[each.registration.id]] or told
            await self._mails.tell_done(context.organizer, context.id, told, paid_minor, owed_together(dates))
        return None

    async def _decide(self, context: _Context, found: Registration, *, keep: bool) -> int | None:
        """Find the dates that the decision is for, or tell them. One mail is about all."""
        progress = context.progress
        if progress.undecided is UNSET:
            dates = await self.dates.given_back_with(found)
            undecided = any(undecided_minor(each.registration) for each in dates)
            progress.undecided = [each.registration.id for each in dates if undecided]
            return 0
        after, told = list[DateTogether](), len(progress.undecided) > 1
        for registration in progress.undecided:
            each = await self._found(registration)
            command = ReturnMoney(each.id, keep=keep or UNSET, told=told or UNSET)
            await self._submitter.announcer.announce(context.organizer, each, command, told=told)
            each = _after(await self._tell(context, each, command, registration), each)
            after.append(DateTogether(each, (await self._event_cache.find(each.event)).event))
        if self._mails is not None and told:
            await self._mails.tell_money(context.organizer, context.id, after, 0)
        return None

    async def _pay(
        self, context: _Context, params: PayParams, first: Registration, parts: Sequence[tuple[str, int]]
    ) -> dict[str, Registration]:
        """Record each part; the registrations after that. What a date refuses goes to the first one: the
        money is there."""
        rest_minor, after = 0, dict[str, Registration]()
        for number, (registration, amount_minor) in enumerate(parts):
            found = await self._found(registration)
            command = self._payment(params, found, amount_minor, len(parts))
            command = replace(command, told=context.progress.one_refund_mail or UNSET)
            settled = await self._tell(context, found, command, f"{number}")
            if settled.decision.outcome is Outcome.ACCEPTED:
                after[registration] = _after(settled, found)
                continue
            if registration == parts[0][0]:
                raise Problem(Refusal.PAYMENT_REFUSED.value)
            rest_minor += amount_minor
        if rest_minor:
            await self._tell(context, first, self._payment(params, first, rest_minor, len(parts)), "rest")
        await self.dates.look_again(first)
        return after

    def _payment(
        self, params: PayParams, found: Registration, amount_minor: int, dates: int
    ) -> RecordPayment:
        body = RecordPayment(
            found.id, found.person, amount_minor, params.reference, params.source,
            params.accept_less or UNSET, day=params.day or UNSET,
        )  # fmt: skip
        if dates > 1 and (params.undo or amount_minor >= 0):
            return replace(body, moved=True)  # one mail is about all
        return replace(body, mistaken=True) if params.undo else body

    async def _give_back(
        self, context: _Context, parts: Sequence[tuple[str, int]]
    ) -> dict[str, Registration]:
        """Cancel each date that can be; the registrations after that. Raises `Problem` if none can."""
        refusal, after = Refusal.NOT_ACTIVE.value, dict[str, Registration]()
        for registration, _ in parts:
            found = await self._found(registration)
            fee_minor = (context.progress.fees or {}).get(registration, UNSET)
            command = Cancel(found.id, moved=True if len(parts) > 1 else UNSET, fee_minor=fee_minor)
            told = len(parts) > 1 and await self._tells_refund(context, found)
            await self._submitter.announcer.announce(context.organizer, found, command, told=told)
            settled = await self._tell(context, found, command, registration)
            if settled.decision.outcome is Outcome.ACCEPTED:
                after[registration] = _after(settled, found)
            else:
                refusal = (settled.decision.refusal or Refusal.NOT_ACTIVE).value
        if not after:
            raise Problem(refusal)
        return after

    async def _tells_refund(self, context: _Context, found: Registration) -> bool:
        """Whether the mail about all dates says what comes back for this one. If the organizer decides that
        later, there is a mail about it then."""
        event = (await self._event_cache.latest(found.event)).event
        now_ms, numbers = self._ports.clock.now_ms(), {each.number for each in found.active_seats()}
        gives = _is_by_registrant(context.params) and may_give_back(DateTogether(found, event), now_ms)
        return gives and back_minor(event.spec, found, numbers, now_ms) is not None

    async def _found(self, registration: str) -> Registration:
        found = await self._ports.queries.registration(registration)
        if found is None:
            raise Problem("overloaded")
        return found

    async def _tell(self, context: _Context, about: Registration, command: Command, name: str) -> Settled:
        """Send a command in the name of whoever asked. Raises `Problem` if it is not decided yet, after which
        the step is repeated."""
        job, params = context.job, context.params
        entry = await self._event_cache.latest(about.event)
        await self._submitter.rules.require(entry.partition, VERSION_7)
        by_registrant = _is_by_registrant(params)
        actor = Actor.REGISTRANT if by_registrant else Actor.ORGANIZER
        request = Request(_ROUTE, job.by, f"{context.id}/{name}", made_key=False, actor=actor)
        envelope: Envelope = self._submitter.envelope(
            request, entry, command, content_of((_ROUTE, about.id, name))
        )
        if by_registrant:
            envelope.holder = about.holder
        if isinstance(params, PayParams) and params.identity:
            envelope.id = params.identity if name == "0" else command_id((params.identity, name))
        settled = await self._submitter.gateway.append_and_wait(
            envelope, entry.partition, limits.WAIT_DEFAULT_S, ""
        )
        if not isinstance(settled, Settled):
            raise Problem("overloaded")
        if not by_registrant and settled.decision.outcome is Outcome.ACCEPTED and not settled.replayed:
            decided = msgspec.json.encode({"decision": decision_ref(settled.decision)})
            self._audit_log.add(params.operation, context.key, about.id, about.event, decided)
        return settled


def _is_by_registrant(params: BookingParams) -> bool:
    return isinstance(params, CancelParams) and params.by == _BY_REGISTRANT


def _after(settled: Settled, before: Registration) -> Registration:
    """A registration after a decision."""
    own = None if settled.own is None else settled.own.fact.registration
    return before if own is None else own


def is_given_up(dates: Sequence[DateTogether]) -> bool:
    """Whether all these dates were given back."""
    return all(each.registration.status is RegistrationStatus.CANCELLED for each in dates)


def split(
    dates: Sequence[DateTogether], first: str, amount_minor: int, *, undo: bool
) -> list[tuple[str, int]]:
    """What each date gets of a payment, that for the registration `first` at the beginning. Together it is
    the whole amount."""
    currency = next(each.registration for each in dates if each.registration.id == first).seats[0].currency
    dates = [each for each in dates if each.registration.seats[0].currency == currency]
    parts, left_minor = {first: 0}, abs(amount_minor)
    if amount_minor > 0 and is_given_up(dates):  # it is recorded late, and pays their fees first
        missing = [(each, never_paid_minor(each.registration)) for each in dates]
        rounds = [[(each, minor[turn]) for each, minor in missing] for turn in (0, 1)]
    elif amount_minor >= 0:
        rounds = [[(each, each.due_minor if each.stands else 0) for each in dates]]
    else:  # what is owed goes back first, and then what was paid last
        owed = [(each, 0 if undo else -each.due_minor) for each in dates]
        rounds = [owed, [(each, paid_minor(each, at_door=undo)) for each in reversed(dates)]]
    for some in rounds:
        for each, most_minor in some:
            registration = each.registration.id
            part_minor = min(left_minor, max(0, most_minor - parts.get(registration, 0)))
            if part_minor or (amount_minor >= 0 and most_minor > 0):
                parts[registration] = parts.get(registration, 0) + part_minor
            left_minor -= part_minor
    parts[first] += left_minor
    sign = 1 if amount_minor >= 0 else -1
    return [(registration, sign * part) for registration, part in parts.items()]


def _check(job: Record[Job]) -> None:
    """Raise `Problem` if a job did not end well, or not yet."""
    value = job.value
    if value.status in (JobStatus.FAILED, JobStatus.STOPPED):
        raise Problem(value.problem or "overloaded")
    if value.status is not JobStatus.DONE:
        raise Problem("overloaded").retry_after(5)
