"""The context that every rule receives with its command, and helpers that build a rule's result.

A rule is a pure function that accepts a command with facts or refuses it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from msgspec import UNSET, UnsetType

from veltrix.domain.commands import Actor, Envelope, Register
from veltrix.domain.events.event import Event
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.overtaking import has_draw_priority
from veltrix.domain.policies import OVERRIDES, Policy, SalesChannel
from veltrix.domain.rules_versions import Fix
from veltrix.domain.state import EventState, PartitionState
from veltrix.domain.waitlist import PoolDemand
from veltrix.domain.waitlist_promotion import fits, is_waitlist_paused, must_queue


@dataclass(slots=True)
class Context:
    """A command's envelope, with the state and time at which the command is decided."""

    state: PartitionState
    event_state: EventState
    """The state of the command's event. It is missing for `create_event`, which does not use it."""
    envelope: Envelope
    arrival: int
    """The command's position in the log, which orders the waitlist."""
    now_ms: int
    """The log time of the command; see `decider.log_time`."""
    by_registrant: bool
    """Whether the command comes from a buyer or attendee, rather than from the organizer or Veltrix."""

    @property
    def event(self) -> Event:
        return self.event_state.event

    def has(self, fix: Fix) -> bool:
        """Return whether the active rules version includes this change of behaviour."""
        return self.state.rules_version >= fix.since

    @property
    def channel(self) -> SalesChannel:
        """The way in which this command asks for new seats."""
        body = self.envelope.body
        # `visit` is set when a pass is used, `order` when rebooking, and `device` for a sale at the door.
        if isinstance(body, Register) and (body.visit or body.order):
            if body.visit and self.by_registrant:
                return SalesChannel.PASS
            if body.order and not self.by_registrant:
                return SalesChannel.REBOOKING
        if self.by_registrant:
            return SalesChannel.CHECKOUT
        if isinstance(body, Register) and body.device is not UNSET:
            return SalesChannel.BOX_OFFICE
        return SalesChannel.ORGANIZER

    def enforces(self, policy: Policy) -> bool:
        """Return whether a sales restriction applies to this command's channel."""
        return policy not in OVERRIDES[self.channel]

    @property
    def has_draw_priority(self) -> bool:
        return has_draw_priority(self.event, self.event_state.registrations.values(), self.now_ms)

    @property
    def skips_queue(self) -> bool:
        """Whether staff give out free seats, which the paused waitlist would leave empty."""
        return (
            self.envelope.actor is Actor.ORGANIZER
            and is_waitlist_paused(self.event)
            and self.channel in (SalesChannel.ORGANIZER, SalesChannel.BOX_OFFICE)
            and not self.has_draw_priority
        )

    def must_queue(self, need: PoolDemand, free: Mapping[str, int] | None = None) -> bool:
        """Whether somebody on the waitlist comes before a newcomer who needs these seats."""
        return must_queue(self.event_state, need, free)

    def can_seat(self, need: PoolDemand, *, skips_queue: bool = False) -> bool:
        """Whether a newcomer gets these seats now: they are free, and nobody on the waitlist comes first."""
        return fits(self.event_state, need) and (skips_queue or not self.must_queue(need))

    def fact(
        self,
        kind: FactKind,
        registration: Registration,
        *,
        ticket_number: int | None = None,
        reason: str | None = None,
    ) -> Fact:
        """A fact about a registration of this event."""
        event = self.event
        # Positional arguments are faster. The None values are `event_after`, `person` and `previous`.
        return Fact(kind, event.id, event.organizer, registration, None, ticket_number, None, None, reason)

    def event_fact(self, kind: FactKind, after: Event, *, reason: str | None = None) -> Fact:
        """A fact about the event itself."""
        return Fact(kind, after.id, after.organizer, None, after, reason=reason)


def tag_with_device(device: str | UnsetType, decided: StepResult) -> StepResult:
    """Name the door device that handled the money in the decision's facts."""
    if device is not UNSET:
        for fact in decided.facts:
            fact.device = device
    return decided


def refused(refusal: Refusal, detail: str) -> StepResult:
    """A refusal with a detail for engineers. People see the text for the refusal's kind instead."""
    return StepResult([], refusal, detail)


def accepted(*facts: Fact) -> StepResult:
    """Accept the command with these facts. There are no facts if nothing had to change."""
    return StepResult(list(facts))
