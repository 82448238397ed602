"""The background job that rebooks a registration, that is, moves it to another occurrence of its series.

Ada has paid for Tuesday's class and wants Friday's instead. The two are separate events, so no single command
can move her. The job takes three steps:

1. Hold seats on Friday in a `new` registration.
2. Leave Tuesday (the departure). This ends the `old` registration, and sets its prices and money aside.
3. Join Friday. This hands those prices and that money to the new registration.

Progress is saved, so a crash leaves nobody with both occurrences or neither. Before the departure, the job
may fail without effect. Afterwards it retries forever, because the money is in transit.
"""

from __future__ import annotations

from typing import NoReturn

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.codes import REBOOKED_PREFIX, find_code
from veltrix.domain.commands import (
    Actor,
    Command,
    Envelope,
    JoinOccurrence,
    LeaveOccurrence,
    MemberProof,
    Register,
    ReleaseHold,
)
from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.identifiers import command_id
from veltrix.domain.money.bookings import awaits_shared_transfer
from veltrix.domain.money.entry_delays import entry_delay_ms
from veltrix.domain.money.moved_terms import rebooked_terms, rebooked_ticket_terms
from veltrix.domain.money.orders import order_of
from veltrix.domain.money.pricing import all_steps
from veltrix.domain.money.returns import kept_donations
from veltrix.domain.orders.payment import MovedDiscount
from veltrix.domain.orders.registration import (
    SEATED,
    Registration,
    Ticket,
)
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.domain.rules.lookup import active_addons
from veltrix.domain.values import replace
from veltrix.features.series.rebooking.replacement import (
    ROUTE,
    Replacements,
    keeps_confirmation,
    rebooking_booking_id,
)
from veltrix.foundation.commands.code_lookup import resolve_code_name
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.feature_interfaces import RebookedRefundAccounts
from veltrix.foundation.commands.gateway import CommandGateway, DecidedCommand
from veltrix.foundation.jobs.runner import Abandoned, JobContext, JobKind, Postponed
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.bookings import (
    RebookingRecord,
)
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.system import Clock

_log = get_logger("registration")


class RebookingParams(msgspec.Struct):
    """The parameters of a rebooking job."""

    registration: str
    holder: int
    """The registration's holder version at the time of the request. Ticket transfers increment it."""
    to: str
    """The event id of the target occurrence."""
    network: str | msgspec.UnsetType = UNSET
    """Identifies the requester's network, if the tickets are unpaid and the target limits unpaid tickets."""
    slot: str | msgspec.UnsetType = UNSET
    """The key of a different entry time slot, for tickets with timed entry."""
    memberships: dict[str, int] | msgspec.UnsetType = UNSET
    """The holder's memberships for the target, if the change of date had to check them."""


class Departure(msgspec.Struct):
    """The plan for leaving the old registration at this `version`.

    The old and new ticket numbers correspond to each other; there are no old ones if the departure has
    already happened.
    """

    version: int
    old_ticket_numbers: tuple[int, ...] = msgspec.field(name="old_seats")
    new_ticket_numbers: tuple[int, ...] = msgspec.field(name="new_seats")
    confirm: bool
    """Whether to confirm the new registration even if it is not fully paid."""
    shared_deadline_ms: int | msgspec.UnsetType = UNSET
    """The old hold's deadline, if the new hold stays in a booking that awaits one bank transfer."""


class RebookingProgress(msgspec.Struct, omit_defaults=True):
    new_registration: str = ""
    departure: Departure | None = None
    refused_joins: int = 0
    """How often `JoinOccurrence` was refused. The count gives each retry a new command id."""
    holders: list[int] = []
    """The holder version of each old ticket when the ticket was copied."""


_Context = JobContext[RebookingParams, RebookingProgress]


class RebookingJob:
    def __init__(
        self,
        clock: Clock,
        event_cache: EventCache,
        gateway: CommandGateway,
        system_commands: SystemCommands,
        refund_accounts: RebookedRefundAccounts,
        replacements: Replacements,
    ) -> None:
        self._clock = clock
        self._event_cache = event_cache
        self._gateway = gateway
        self._commands = system_commands
        self._refund_accounts = refund_accounts
        self._replacements = replacements
        # The job is `indivisible` because a partial run would leave an inconsistent state.
        self.job_kind = JobKind(
            "series-rebooking", RebookingParams, RebookingProgress, self.step, indivisible=True
        )

    async def step(self, context: _Context) -> NextStep:
        """Run the next idempotent step: hold the new seats, plan the departure, or leave and join."""
        progress = context.progress
        old = await self._replacements.load(context.params.registration)
        if progress.departure is None and await self._catch_up(context, old):
            return Step.CONTINUE
        old = await self._without_kept_donations(old)
        if not progress.new_registration:
            progress.new_registration = (await self._hold_seats(context, old)).id
            progress.holders = _holder_versions(old)
            return Step.CONTINUE
        new = await self._replacements.load(progress.new_registration)
        if progress.departure is None:
            progress.departure = await self._plan_departure(context, old, new)
            return Step.CONTINUE
        if progress.departure.old_ticket_numbers:
            leave_result = await self._leave(context, old, progress.departure)
            # The old registration has changed since the departure was planned, so plan it again.
            if leave_result.decision.refusal is Refusal.VERSION_CONFLICT:
                progress.departure = None
                return Step.CONTINUE
            if not leave_result.is_accepted:
                await self._abort(context, new)
        return await self._join(context, progress.departure, new)

    async def _without_kept_donations(self, old: Registration) -> Registration:
        """Return the part of the order that moves: donations that the organizer keeps become inactive."""
        source = await self._event_cache.latest(old.event)
        kept = kept_donations(source.event, old)
        if not kept:
            return old
        return old.with_items(lambda item: replace(item, active=False) if item.number in kept else item)

    async def _catch_up(self, context: _Context, old: Registration) -> bool:
        """Skip to the last step if `old` has already left for the target event, and return whether it has.

        The job's saved progress can lag behind the registrations after a backup was restored.
        """
        if old.account is UNSET or (handover := old.account.rebooked) is None:
            return False
        new = await self._replacements.load(handover.to)
        if new.event != context.params.to:
            return False
        is_paid = handover.paid_minor >= sum(handover.prices_minor)
        new_ticket_numbers = tuple(ticket.number for ticket in _tickets_with_addons(new))
        context.progress.new_registration = new.id
        context.progress.departure = Departure(
            version=old.version,
            old_ticket_numbers=(),
            new_ticket_numbers=new_ticket_numbers,
            confirm=is_paid,
            shared_deadline_ms=(new.hold_deadline_ms or UNSET) if new.booking == old.booking else UNSET,
        )
        return True

    async def _hold_seats(self, context: _Context, old: Registration) -> Registration:
        """Claim `old`, so that no other job rebooks it, and create the new registration on hold."""
        target_id = context.params.to
        booking_id = old.booking if awaits_shared_transfer(old) else rebooking_booking_id(context.id)
        await self._replacements.claim(context.organizer, old, RebookingRecord(target_id, job=context.id))

        def amend(command: Register) -> Register:
            member = _member_proof(command.person, old, context.params)
            return replace(command, booking=booking_id, order=order_of(old), member=member)

        try:
            return await self._replacements.register(
                context,
                old,
                target_id,
                amend,
                buyer=None,
                network=context.params.network,
                slot=context.params.slot,
            )
        except Problem as problem:
            if not problem.is_retryable:
                await self._release_claim(context)
            raise

    async def _plan_departure(self, context: _Context, old: Registration, new: Registration) -> Departure:
        """Pair the old tickets with the new ones, or abort the job if they do not match."""
        old_tickets, new_tickets = _tickets_with_addons(old), _tickets_with_addons(new)
        target = (await self._event_cache.latest(new.event)).event
        # A registration stays in its booking only while that booking awaits one bank transfer for all dates.
        stays_in_booking = new.booking == old.booking
        has_new_seats = (
            new.status in SEATED
            and target.status is not EventStatus.CANCELLED
            and all(ticket.has_place for ticket in new_tickets)
        )
        # Since the new seats were held, the old tickets may have been transferred or paid.
        copied_holders = context.progress.holders
        has_same_holders = not copied_holders or copied_holders == _holder_versions(old)
        if not (
            has_new_seats
            and has_same_holders
            and stays_in_booking == awaits_shared_transfer(old)
            and _have_same_types(target.spec, old_tickets, new_tickets)
        ):
            await self._abort(context, new)
        event = (await self._event_cache.latest(old.event)).event
        return Departure(
            version=old.version,
            old_ticket_numbers=tuple(ticket.number for ticket in old_tickets),
            new_ticket_numbers=tuple(ticket.number for ticket in new_tickets),
            confirm=keeps_confirmation(event, old),
            shared_deadline_ms=(old.hold_deadline_ms or UNSET) if stays_in_booking else UNSET,
        )

    async def _leave(self, context: _Context, old: Registration, departure: Departure) -> DecidedCommand:
        cached_event = await self._event_cache.latest(old.event)
        name = f"{context.id}/leave-{departure.version}"
        envelope = Envelope(
            command_id((context.organizer, ROUTE, old.event, name)),
            context.organizer,
            old.event,
            LeaveOccurrence(
                old.id, old.person, context.progress.new_registration, departure.old_ticket_numbers
            ),
            Actor.SYSTEM,
            self._clock.now_ms(),
            cached_event.hashes.request(name.encode()),
            holder=context.params.holder,
            version=departure.version,
        )
        outcome = await self._gateway.append_and_wait(
            envelope, cached_event.partition, limits.WAIT_DEFAULT_S, ""
        )
        if not isinstance(outcome, DecidedCommand):
            raise Problem("overloaded")
        return outcome

    async def _join(self, context: _Context, departure: Departure, new: Registration) -> NextStep:
        """Record `new` as the replacement, and hand it what the departure set aside (`account.rebooked`)."""
        organizer = context.organizer
        progress = context.progress
        replacements = self._replacements
        old = await replacements.load(context.params.registration)
        assert old.account is not UNSET and old.account.rebooked is not None, "the departure was accepted"
        claim = await replacements.claim(organizer, old, RebookingRecord(new.event, job=context.id))
        await replacements.claims.change(claim, RebookingRecord(new.event, new.id, context.id))
        await replacements.add_to_booking(organizer, old, new)
        await self._refund_accounts.copy_to_rebooking(organizer, old, new, self._clock.now_ms())
        if has_joined(old, new):
            return Step.DONE
        payment_arrangements = tuple(ticket.arranged or None for ticket in _tickets_with_addons(old))
        source, target = await self._event_cache.latest(old.event), await self._event_cache.latest(new.event)
        old_event, new_spec = source.event, target.event.spec
        ticket_terms = tuple(
            rebooked_ticket_terms(
                old_event.spec,
                old,
                ticket,
                new_spec,
                new.decided_ms,
                entry_delay_ms(new_spec, new, new.find_item(number)),
            )
            for ticket, number in zip(_tickets_with_addons(old), departure.new_ticket_numbers, strict=False)
        )
        command = JoinOccurrence(
            new.id, new.person, departure.new_ticket_numbers, old.account.rebooked, departure.confirm,
            payment_arrangements if any(payment_arrangements) else UNSET,
            discounts=tuple(_moved_discount(ticket, source, target) for ticket in _tickets_with_addons(old)),
            terms=rebooked_terms(old_event, old, new_spec, new) if old.payment else UNSET,
            test_payments=old.account.test_payments or UNSET,
            shared_deadline_ms=departure.shared_deadline_ms,
            ticket_terms=ticket_terms if any(ticket_terms) else UNSET,
            others_reversed_minor=old.account.others_reversed_minor or UNSET,
        )  # fmt: skip
        decision = await self._submit(context, new, command, f"join-{progress.refused_joins}")
        if decision.outcome is Outcome.ACCEPTED:
            await replacements.review_booking(organizer, old, new)
            return Step.DONE
        _log.warning("job_interrupted", job=context.id, kind=self.job_kind.name, error=decision.detail)
        progress.refused_joins += 1
        raise Postponed("internal")

    async def _abort(self, context: _Context, new: Registration) -> NoReturn:
        """Release the new seats, and end the job with a problem."""
        await self._submit(context, new, ReleaseHold(new.id), "release")
        await self._release_claim(context)
        raise Abandoned("date_taken")

    async def _release_claim(self, context: _Context) -> None:
        """Delete this job's claim, the record that prevents rebooking the registration twice."""
        claims = self._replacements.claims
        claim = await claims.get(context.organizer, context.params.registration)
        if claim is not None and claim.value.job == context.id:
            await claims.remove(context.organizer, claim.id)

    async def _submit(self, context: _Context, new: Registration, command: Command, name: str) -> Decision:
        """Submit a command and return its decision.

        Raises `Problem` while it is undecided, so that the step is retried.
        """
        cached_event = await self._event_cache.latest(new.event)
        decided = await self._commands.submit_named(cached_event, command, ROUTE, f"{context.id}/{name}")
        if decided is None:
            raise Problem("overloaded")
        return decided.decision


def has_joined(old: Registration, new: Registration) -> bool:
    return new.account is not UNSET and new.account.origin == old.id


def _have_same_types(target: EventSpec, old_tickets: list[Ticket], new_tickets: list[Ticket]) -> bool:
    """Whether each new ticket has the old one's type, at any price step (regular instead of early bird)."""
    return len(old_tickets) == len(new_tickets) and all(
        target.ticket_type(new.ticket_type) in all_steps(target, old.ticket_type)
        for old, new in zip(old_tickets, new_tickets, strict=True)
    )


def _member_proof(person: str, old: Registration, params: RebookingParams) -> MemberProof | msgspec.UnsetType:
    if params.memberships is not UNSET:
        return MemberProof(person, params.memberships)
    if old.memberships is not UNSET:
        return MemberProof(person, old.memberships, carried=True)
    return UNSET


def _holder_versions(registration: Registration) -> list[int]:
    return [ticket.holder for ticket in _tickets_with_addons(registration)]


def _moved_discount(ticket: Ticket, source: CachedEvent, target: CachedEvent) -> MovedDiscount:
    """Return a ticket's discount for the target event, where the same access code has a different hash."""
    code_name = ticket.code
    if code_name and (code := find_code(source.event.spec, code_name)) and code.encrypted:
        code_name = resolve_code_name(target, source.hashes.decrypt_code(code.encrypted))
    # The `REBOOKED_PREFIX` prefix marks a code whose use stays counted at the original occurrence.
    return MovedDiscount(
        code_name and REBOOKED_PREFIX + code_name.lstrip(REBOOKED_PREFIX),
        ticket.group_price,
        ticket.refunded_minor,
    )


def _tickets_with_addons(registration: Registration) -> list[Ticket]:
    """Each active ticket, followed by its add-ons."""
    return [
        item
        for ticket in registration.rebooked_items()
        for item in (ticket, *active_addons(registration, ticket.number))
    ]
