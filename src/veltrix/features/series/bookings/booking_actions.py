"""Pays, refunds or cancels a whole booking (several occurrences of a series that were bought together).

Each occurrence is a separate event with its own registration, so an action needs one command per
registration. If Ada owes €20 for each of three occurrences and pays €50, the shares are €20, €20 and €10.

To survive a crash between the commands, the action runs as a background job. The first step saves the shares,
since recomputing them after some were recorded would give other amounts. The second step submits the commands
and sends Ada one mail. The commands' flags `moved`, `told` and `announced` all serve to suppress each
registration's own mail.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import ClassVar, Final, Literal

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.accounts.account import DOOR_SOURCES
from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.commands import (
    Actor,
    Cancel,
    Command,
    Envelope,
    RecordPayment,
    RecordRefund,
    ReturnMoney,
    ReversePayment,
)
from veltrix.domain.events.event import EventStatus
from veltrix.domain.identifiers import command_id
from veltrix.domain.money.course_fees import never_paid_minor
from veltrix.domain.money.orders import order_of, payment_id
from veltrix.domain.orders.registration import MoneySource, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.features.registrations.booked_occurrences import (
    BookedOccurrence,
    BookingLookup,
    OrderOccurrences,
    has_refund_terms,
    may_cancel_occurrence,
    total_amount_due,
    total_retainable,
    total_reversible_cash,
)
from veltrix.features.series.bookings.mails import BookingMails
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.feature_interfaces import RefundMails, SeriesReader
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity, fingerprint_content
from veltrix.foundation.jobs.runner import (
    FINAL_JOB_STATUSES,
    Abandoned,
    Job,
    JobContext,
    JobKind,
    JobRunner,
    JobStatus,
)
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.records.audit_log import AuditLog
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.registration_responses import decision_ref
from veltrix.foundation.web.problems import Problem
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_ROUTE: Final = "all dates"
"""The pseudo-route from which the ids of the job's commands are derived."""
_BY_REGISTRANT: Final = "registrant"


@dataclass(frozen=True, slots=True)
class SharedPayment:
    """One payment, refund or reversal that is to be split among the registrations of a booking."""

    operation: str
    """The name of the API operation, for the audit log."""
    amount_minor: int
    """The amount in minor units; negative for a refund or reversal."""
    reference: str = ""
    source: MoneySource = MoneySource.BY_HAND
    accept_less: bool = False
    """Whether the organizer waives what remains unpaid."""
    undo: bool = False
    """Whether this reverses a payment that was recorded by mistake."""
    day: str = ""
    """The day on which the money moved; empty for today."""
    identity: str = ""
    """A fixed command id for the first share, so that no other job records the payment again."""
    payment: str | UnsetType = UNSET
    """The id of the payment to reverse. If unset, the newest cash payment is reversed."""
    payer: str | UnsetType = UNSET
    """The order id of a previous ticket holder, if the money is from that person."""
    device: str | UnsetType = UNSET
    """The id of the check-in device that took the payment at the door, if any."""


class PayParams(msgspec.Struct, tag_field="do", tag="pay"):
    """Job parameters for recording a payment: a registration id and the fields of `SharedPayment`."""

    registration: str
    operation: str
    amount_minor: int
    reference: str
    source: MoneySource
    accept_less: bool
    undo: bool
    day: str = ""
    identity: str = ""
    payment: str | UnsetType = UNSET
    payer: str | UnsetType = UNSET
    device: str | UnsetType = UNSET


class CancelParams(msgspec.Struct, tag_field="do", tag="give_back"):
    """Job parameters for cancelling a registration's booking. `by` is unset if the organizer cancels."""

    operation: ClassVar[str] = "cancelRegistration"
    registration: str
    by: Literal["registrant"] | UnsetType = UNSET


class DecideParams(msgspec.Struct, tag_field="do", tag="decide"):
    """Job parameters for retaining or refunding the money of occurrences that were cancelled together."""

    registration: str
    keep: bool
    operation: str = "returnMoney"


BookingParams = PayParams | CancelParams | DecideParams


class BookingProgress(msgspec.Struct, omit_defaults=True):
    """The plan that a job's first step saves for the second step."""

    parts: list[tuple[str, int]] | UnsetType = UNSET
    """Pairs of registration id and payment share in minor units (0 for a cancellation)."""
    fees: dict[str, int] | UnsetType = UNSET
    """The cancellation fees in minor units, by registration id."""
    one_refund_mail: bool | UnsetType = msgspec.field(default=UNSET, name="told")
    """Whether a single mail reports the refunds of all registrations."""
    undecided: list[str] | UnsetType = msgspec.field(default=UNSET, name="dates")
    """The ids of the registrations whose money is to be retained or refunded."""
    payers: dict[str, str] = {}
    """The payer's order id for each registration that somebody else now holds."""


_Context = JobContext[BookingParams, BookingProgress]


class BookingActions:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        series_reader: SeriesReader,
        booked_occurrences: BookingLookup,
        audit_log: AuditLog,
        jobs: JobRunner,
        mails: BookingMails,
        refund_mails: RefundMails,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._event_cache = event_cache
        self._submitter = submitter
        self._series_reader = series_reader
        self._audit_log = audit_log
        self._jobs = jobs
        self.booking_lookup = booked_occurrences
        self._mails = mails
        self._refund_mails = refund_mails
        self.job_kind = JobKind[BookingParams, BookingProgress](
            "all-dates", BookingParams, BookingProgress, self.step, indivisible=True
        )

    async def pay(
        self, key: ApiKey, registration: Registration, payment: SharedPayment, idempotency_key: str
    ) -> None:
        """Record a payment for the booking that `registration` belongs to. Raises `Problem`.

        The payment covers the buyer's occurrences, earliest first, and then transferred tickets that are
        still on the buyer's invoice. Any remainder is credited to `registration`.
        """
        params = PayParams(registration.id, **asdict(payment))
        await self._run_job(key, registration, params, idempotency_key)

    async def is_being_recorded(self, organizer: str, registration: Registration, amount_minor: int) -> bool:
        """Whether an unfinished job records this amount for the registration's order."""
        jobs = await self._jobs.records.page(
            organizer, limits.PAYMENTS_MAX, about=_jobs_subject(registration)
        )
        return any(
            job.value.status not in FINAL_JOB_STATUSES
            and job.value.params.get("amount_minor") == amount_minor
            for job in jobs
        )

    async def was_requested(self, key: ApiKey, registration: Registration, idempotency_key: str) -> bool:
        """Whether a job with this idempotency key exists."""
        job = self._jobs.id_of(key, self.job_kind, registration.event, idempotency_key)
        return await self._jobs.records.get(key.organizer, job) is not None

    async def cancel(self, key: ApiKey | None, registration: Registration, idempotency_key: str) -> None:
        """Cancel all occurrences of the booking that can be cancelled. `key` is None if the holder makes the
        request. Raises `Problem` if none can."""
        params = CancelParams(registration.id)
        if key is None:
            organizer = (await self._event_cache.find(registration.event)).event.organizer
            params.by = _BY_REGISTRANT
            # Jobs run under an API key, so build an unstored one for the holder.
            key = ApiKey(registration.id, organizer, frozenset({Scope.WRITE}), secret_hash="", created_ms=0)
        await self._run_job(key, registration, params, idempotency_key)

    async def decide_refund(
        self, key: ApiKey, registration: Registration, idempotency_key: str, *, keep: bool
    ) -> None:
        """Retain (`keep`) or refund the money of the occurrences that were cancelled with this one.

        Until the organizer makes this choice, the money is "undecided". Raises `Problem`.
        """
        params = DecideParams(registration.id, keep)
        await self._run_job(key, registration, params, idempotency_key)

    async def _run_job(
        self, key: ApiKey, registration: Registration, params: BookingParams, idempotency_key: str
    ) -> None:
        job = await self._jobs.start(
            key,
            self.job_kind,
            params,
            event=registration.event,
            about=_jobs_subject(registration),
            dedup_key=idempotency_key,
        )
        job = await self._jobs.wait_for(job, limits.WAIT_MAX_S)
        _require_success(job)

    async def step(self, context: _Context) -> NextStep:
        """Run one job step.

        The first step computes each registration's share; the second submits the commands and sends one mail.
        """
        params, progress = context.params, context.progress
        registration = await self._queries.registration(params.registration)
        if registration is None:
            raise Problem("unknown_registration")
        if isinstance(params, DecideParams):
            return await self._decide_refund(context, registration, keep=params.keep)
        payer = params.payer if isinstance(params, PayParams) else UNSET
        order = await self.booking_lookup.order_occurrences(registration, payer or "")
        # `held` are the occurrences that the buyer has not transferred to somebody else.
        occurrences = order.held
        if progress.parts is UNSET:
            if isinstance(params, PayParams):
                _plan_payment(progress, params, order, registration)
            else:
                await self._plan_cancellation(context, occurrences)
            return Step.CONTINUE
        if isinstance(params, PayParams):
            updated = await self._record_shares(context, params, registration, progress.parts)
        else:
            updated = await self._cancel_all(context, progress.parts)
        paid_minor = params.amount_minor if isinstance(params, PayParams) else 0
        # Active occurrences get their own mails about a refund.
        is_refund = isinstance(params, PayParams) and paid_minor < 0 and not params.undo
        if progress.one_refund_mail:
            await self._mails.notify_refund(context.organizer, context.id, occurrences, -paid_minor)
        elif len(progress.parts) > 1 and not is_refund:
            order = order.with_updated_registrations(updated)
            mentioned = [booked for booked in order.held if booked.registration.id in updated]
            amounts = dict(progress.parts)  # the mail omits occurrences with a share of zero
            mentioned = [booked for booked in mentioned if amounts[booked.registration.id]] or mentioned
            if mentioned:
                await self._mails.notify_paid_or_cancelled(
                    context.organizer, context.id, mentioned, paid_minor, order.due_minor
                )
        return Step.DONE

    async def _plan_cancellation(self, context: _Context, occurrences: Sequence[BookedOccurrence]) -> None:
        """Store in the job's progress which registrations to cancel, and their fees. Raises `Problem`."""
        active = [booked for booked in occurrences if booked.is_active]
        now_ms = self._clock.now_ms()
        by_registrant = _is_by_registrant(context.params)
        # A holder can cancel a course (a series sold only as a whole) only while its first active occurrence
        # can be cancelled.
        is_course = by_registrant and not await self._series_reader.is_sold_individually(occurrences[0].event)
        if is_course and active and not may_cancel_occurrence(active[0], now_ms):
            raise Problem(Refusal.ORGANIZER_MUST_CHANGE.value)
        cancellable = [
            booked for booked in active if not by_registrant or may_cancel_occurrence(booked, now_ms)
        ]
        if active and not cancellable:
            raise Problem(Refusal.ORGANIZER_MUST_CHANGE.value)
        not_ended = [booked for booked in cancellable if not booked.event.spec.has_ended(now_ms)]
        if cancellable and not not_ended:
            raise Problem(Refusal.EVENT_ENDED.value)
        context.progress.parts = [(booked.registration.id, 0) for booked in not_ended]
        context.progress.fees = await self.booking_lookup.cancellation_fees(not_ended, now_ms)

    async def _decide_refund(self, context: _Context, registration: Registration, *, keep: bool) -> NextStep:
        """Run one step of a refund decision.

        The first finds the registrations; the second submits the decision and sends one mail.
        """
        progress = context.progress
        if progress.undecided is UNSET:
            occurrences = await self.booking_lookup.refund_group(registration)
            undecided_minor = total_retainable(occurrences)
            if keep:  # only what the organizer was shown, and not the prices of a cancelled date
                occurrences = [
                    booked
                    for booked in occurrences
                    if booked.statement.undecided_minor or booked.event.status is not EventStatus.CANCELLED
                ]
            progress.undecided = [booked.registration.id for booked in occurrences] if undecided_minor else []
            return Step.CONTINUE
        updated = list[BookedOccurrence]()
        combined_mail = len(progress.undecided) > 1
        for registration_id in progress.undecided:
            current = await self._load_registration(registration_id)
            command = ReturnMoney(current.id, keep=keep or UNSET, told=combined_mail or UNSET)
            if combined_mail:
                await self._refund_mails.suppress_refund_mail(context.organizer, current)
            current = _registration_after(
                await self._submit(context, current, command, registration_id), current
            )
            updated.append(BookedOccurrence(current, (await self._event_cache.find(current.event)).event))
        if combined_mail:
            await self._mails.notify_refund(context.organizer, context.id, updated, sent_minor=0)
        return Step.DONE

    async def _record_shares(
        self, context: _Context, params: PayParams, first: Registration, shares: Sequence[tuple[str, int]]
    ) -> dict[str, Registration]:
        """Record each share, and return the updated registrations. A refused share goes to the first
        registration, because the money has arrived."""
        refused_minor = 0
        updated = dict[str, Registration]()
        results = list[DecidedCommand]()
        for number, (registration_id, amount_minor) in enumerate(shares):
            registration = await self._load_registration(registration_id)
            command = _share_command(context, params, registration, amount_minor)
            result = await self._submit(context, registration, command, f"{number}")
            results.append(result)
            if result.is_accepted:
                updated[registration_id] = _registration_after(result, registration)
                continue
            first_share_id, _ = shares[0]
            if registration_id == first_share_id:  # nothing is recorded yet, so the job can give up
                is_sending = result.decision.refusal is Refusal.REFUND_IN_PROGRESS
                raise Abandoned((Refusal.REFUND_IN_PROGRESS if is_sending else Refusal.PAYMENT_REFUSED).value)
            refused_minor += amount_minor
        if refused_minor:
            command = _share_command(context, params, first, refused_minor)
            results.append(await self._submit(context, first, command, "rest"))
        await self.booking_lookup.settle_after_payment(first, results)
        return updated

    async def _cancel_all(
        self, context: _Context, shares: Sequence[tuple[str, int]]
    ) -> dict[str, Registration]:
        """Cancel the registrations and return the cancelled ones by id.

        Raises `Problem` if all were refused.

        The commands are submitted concurrently, because deadlines and fees depend on when a command reaches
        the log.
        """
        registrations = [await self._load_registration(registration_id) for registration_id, _ in shares]
        results = await asyncio.gather(
            *(self._cancel(context, registration) for registration in registrations), return_exceptions=True
        )
        decisions = []
        for result in results:
            if isinstance(result, BaseException):
                raise result
            decisions.append(result)
        any_cancelled = any(outcome.is_accepted for outcome in decisions)
        refusal = Refusal.NOT_ACTIVE
        updated = dict[str, Registration]()
        for registration, decided in zip(registrations, decisions, strict=True):
            # The holder asked in time, but the log was unavailable until after the deadline.
            is_late = any_cancelled and decided.decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
            outcome = await self._cancel(context, registration, late=True) if is_late else decided
            if outcome.is_accepted:
                updated[registration.id] = _registration_after(outcome, registration)
            else:
                refusal = outcome.decision.refusal or Refusal.NOT_ACTIVE
        if not updated:
            raise Abandoned(refusal.value)
        return updated

    async def _cancel(
        self, context: _Context, registration: Registration, *, late: bool = False
    ) -> DecidedCommand:
        is_shared = len(context.progress.parts or ()) > 1
        fee_minor = (context.progress.fees or {}).get(registration.id, UNSET)
        command = Cancel(registration.id, moved=is_shared or UNSET, fee_minor=fee_minor)
        if is_shared and await self._mail_covers_refund(context, registration):
            await self._refund_mails.suppress_refund_mail(context.organizer, registration)
        if late:
            return await self._submit(context, registration, command, f"{registration.id}/late", Actor.SYSTEM)
        return await self._submit(context, registration, command, registration.id)

    async def _mail_covers_refund(self, context: _Context, registration: Registration) -> bool:
        """Whether the combined mail states this registration's refund. If the organizer decides on it later,
        a separate mail follows then."""
        event = (await self._event_cache.latest(registration.event)).event
        booked = BookedOccurrence(registration, event)
        now_ms = self._clock.now_ms()
        is_cancelled_by_holder = _is_by_registrant(context.params) and may_cancel_occurrence(booked, now_ms)
        return is_cancelled_by_holder and has_refund_terms(booked, now_ms)

    async def _load_registration(self, registration_id: str) -> Registration:
        registration = await self._queries.registration(registration_id)
        if registration is None:
            raise Problem("overloaded")
        return registration

    async def _submit(
        self,
        context: _Context,
        registration: Registration,
        command: Command,
        name: str,
        actor: Actor | None = None,
    ) -> DecidedCommand:
        """Submit a command, by default on behalf of the requester.

        `name` distinguishes the job's commands, and gives each the same id on a retry. Shares are named "0",
        "1" and so on. Raises `Problem` if the command has no result yet, so that the step is retried.
        """
        job, params = context.job, context.params
        cached_event = await self._event_cache.latest(registration.event)
        by_registrant = _is_by_registrant(params)
        actor = actor or (Actor.REGISTRANT if by_registrant else Actor.ORGANIZER)
        request = RequestIdentity(_ROUTE, job.by, f"{context.id}/{name}", is_key_generated=False, actor=actor)
        envelope: Envelope = self._submitter.envelope(
            request, cached_event, command, fingerprint_content((_ROUTE, registration.id, name))
        )
        if by_registrant:
            envelope.holder = registration.holder
        if isinstance(params, PayParams) and params.identity:
            envelope.id = params.identity if name == "0" else command_id((params.identity, name))
        result = await self._submitter.gateway.append_and_wait(
            envelope, cached_event.partition, limits.WAIT_DEFAULT_S, ""
        )
        if not isinstance(result, DecidedCommand):
            raise Problem("overloaded")
        if not by_registrant and result.is_accepted and not result.replayed:
            decision = decision_ref(result.decision)
            self._audit_log.add(params.operation, context.key, registration.id, registration.event, decision)
        return result


def _jobs_subject(registration: Registration) -> str:
    """Return the index key (`about`) under which the jobs of the registration's order are stored."""
    return f"{order_of(registration)}.jobs"


def _plan_payment(
    progress: BookingProgress, params: PayParams, order: OrderOccurrences, addressed: Registration
) -> None:
    """Store each registration's share in `progress`. `addressed` is the registration named in the request."""
    transferred = _transferred_shares(params, order, addressed)
    rest_minor = params.amount_minor - sum(transferred.values())
    occurrences = [*order.held, *order.transferred] if params.payment else order.held
    shares = dict(split_payment(occurrences, addressed, rest_minor, undo=params.undo, payment=params.payment))
    for registration_id, share_minor in transferred.items():
        shares[registration_id] = shares.get(registration_id, 0) + share_minor
    # The share that gets the fixed command id (`identity`) is recorded even if it is zero.
    required_id = addressed.id if params.identity else ""
    progress.parts = [
        (registration_id, share_minor)
        for registration_id, share_minor in shares.items()
        if share_minor or params.accept_less or registration_id == required_id
    ]
    own_ids = {booked.registration.id for booked in order.held}
    progress.payers = {
        registration_id: order.order for registration_id in shares if registration_id not in own_ids
    }
    is_refund = params.amount_minor < 0 and not params.undo
    progress.one_refund_mail = is_refund and len(order.held) > 1 and all_cancelled(order.held)


def _transferred_shares(
    params: PayParams, order: OrderOccurrences, addressed: Registration
) -> dict[str, int]:
    """Return the payment's shares for tickets that the buyer has transferred, by registration id.

    Transferred tickets for the event of `addressed` are paid first, because its page asks for that amount.
    The buyer's own tickets come next, and other transferred tickets last. Payments at the door cover only the
    buyer's own tickets.
    """
    if params.amount_minor < 0 or params.source in DOOR_SOURCES:
        return {}
    due = order.transferred_due()
    same_event_ids = {
        booked.registration.id for booked in order.transferred if booked.event.id == addressed.event
    }
    # The empty id stands for the buyer's own tickets.
    own_claim = ("", total_amount_due(order.held))
    same_event_claims = [(due_id, minor) for due_id, minor in due.items() if due_id in same_event_ids]
    other_claims = [(due_id, minor) for due_id, minor in due.items() if due_id not in same_event_ids]
    claims = [*same_event_claims, own_claim, *other_claims]
    shares = dict(take_in_order(params.amount_minor, claims))
    return {registration_id: shares.get(registration_id, 0) for registration_id in due}


def _share_command(
    context: _Context, params: PayParams, registration: Registration, amount_minor: int
) -> RecordPayment | RecordRefund | ReversePayment:
    """Build the command that records one registration's share. All shares have the same payment id.

    If the registration now belongs to somebody other than the payer, that holder is mailed about a non-zero
    share, and the holder's own charges are never waived.
    """
    target = (registration.id, registration.person)
    is_shared = len(context.progress.parts or ()) > 1
    if amount_minor >= 0:
        # `payer` is set only for a registration that somebody else now holds. For any other registration,
        # `charges` is empty, so `accept_less` alone decides.
        payer = context.progress.payers.get(registration.id, UNSET)
        charges = registration.account.charges if payer and registration.account else ()
        waives = params.accept_less and all(charge.order == payer for charge in charges)
        mails_new_holder = bool(payer and amount_minor)
        return RecordPayment(
            *target, amount_minor, params.reference, params.source, waives or UNSET,
            moved=(is_shared and not mails_new_holder) or UNSET, day=params.day or UNSET,
            payment=payment_id(params.identity or context.id), payer=payer, device=params.device,
        )  # fmt: skip
    if params.undo:
        return ReversePayment(
            *target,
            -amount_minor,
            params.source,
            params.reference,
            announced=is_shared,
            payment=params.payment,
            device=params.device,
        )
    return RecordRefund(
        *target, -amount_minor, params.source, params.reference,
        accept_less=params.accept_less, day=params.day, announced=bool(context.progress.one_refund_mail),
    )  # fmt: skip


def _is_by_registrant(params: BookingParams) -> bool:
    return isinstance(params, CancelParams) and params.by == _BY_REGISTRANT


def _registration_after(result: DecidedCommand, previous: Registration) -> Registration:
    """The registration as a decision left it."""
    return result.registration or previous


def all_cancelled(occurrences: Sequence[BookedOccurrence]) -> bool:
    return all(booked.registration.status is RegistrationStatus.CANCELLED for booked in occurrences)


def split_payment(
    occurrences: Sequence[BookedOccurrence],
    first: Registration,
    amount_minor: int,
    *,
    undo: bool,
    payment: str | UnsetType = UNSET,
) -> list[tuple[str, int]]:
    """Split a payment or refund into (registration id, amount) pairs that add up to the whole amount.

    The amount is distributed in one or two rounds, each of which fills the registrations in order up to a
    cap. The registration `first` is listed first and gets any remainder.
    """
    currency = first.currency
    occurrences = [booked for booked in occurrences if booked.registration.currency == currency]
    shares = {first.id: 0}
    remaining_minor = abs(amount_minor)
    if amount_minor > 0 and all_cancelled(occurrences):  # a late payment covers the cancellation fees first
        unpaid = [(booked, _never_paid_minor(booked)) for booked in occurrences]
        cap_rounds = [
            [(booked, fee_minor) for booked, (fee_minor, _) in unpaid],
            [(booked, price_minor) for booked, (_, price_minor) in unpaid],
        ]
    elif amount_minor >= 0:  # an ordinary payment
        cap_rounds = [[(booked, booked.payable_minor) for booked in occurrences]]
    elif payment:  # the reversal of the payment with this id
        ordered = sorted(occurrences, key=lambda booked: booked.registration.id != first.id)
        cap_rounds = [[(booked, _reversible_minor(booked, payment)) for booked in ordered]]
    elif undo:  # the reversal of cash, from the latest occurrence backwards
        cap_rounds = [[(booked, total_reversible_cash([booked])) for booked in reversed(occurrences)]]
    else:  # a refund: first what is owed to the buyer, then from the latest occurrence backwards
        limits_minor = [(booked, _refund_limits_minor(booked)) for booked in occurrences]
        cap_rounds = [
            [(booked, owed_minor) for booked, (owed_minor, _) in limits_minor],
            [(booked, max_minor) for booked, (_, max_minor) in reversed(limits_minor)],
        ]
    for caps in cap_rounds:
        for booked, cap_minor in caps:
            registration_id = booked.registration.id
            share_minor = min(remaining_minor, max(0, cap_minor - shares.get(registration_id, 0)))
            # An unpaid registration is listed even with a share of 0, so that its debt can be waived.
            if share_minor or (amount_minor >= 0 and cap_minor > 0):
                shares[registration_id] = shares.get(registration_id, 0) + share_minor
            remaining_minor -= share_minor
    shares[first.id] += remaining_minor
    sign = 1 if amount_minor >= 0 else -1
    return [(registration_id, sign * share_minor) for registration_id, share_minor in shares.items()]


def _reversible_minor(booked: BookedOccurrence, payment: str) -> int:
    return sum(line.reversible_minor for line in booked.statement.payments if line.payment.id == payment)


def _never_paid_minor(booked: BookedOccurrence) -> tuple[int, int]:
    """Return the unpaid parts of a cancelled occurrence's fee and of its price."""
    statement = booked.statement
    return never_paid_minor(booked.registration, statement.paid_minor + statement.refunded_minor)


def _refund_limits_minor(booked: BookedOccurrence) -> tuple[int, int]:
    """Return the money that pays for no ticket or fee, and the maximum refund.

    While another refund is being sent, only that unallocated money can be refunded.
    """
    statement = booked.statement
    unallocated_minor = statement.owed_minor + statement.undecided_minor
    return unallocated_minor, unallocated_minor if statement.sending_minor else statement.paid_minor


def _require_success(job: Record[Job]) -> None:
    """Raise `Problem` if the job failed, was stopped or has not finished."""
    value = job.value
    if value.status in (JobStatus.FAILED, JobStatus.STOPPED):
        raise Problem(value.problem or "overloaded")
    if value.status is not JobStatus.DONE:
        raise Problem("overloaded").retry_after(5)
