"""Shared helpers for domain tests: value builders, and an in-memory partition that decides commands.

A partition is a shard of the command log with the state of its events. Its clock moves only when a test
advances it.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from msgspec import UNSET, UnsetType

from veltrix.domain.commands import (
    Actor,
    ChosenAddOn,
    Command,
    CreateEvent,
    Envelope,
    Guest,
    Invited,
    MemberProof,
    OpenEvent,
    Register,
)
from veltrix.domain.decider import Judgement, judge
from veltrix.domain.events.event import Event, EventSpec, PoolSpec, Text, TicketType
from veltrix.domain.facts import FactKind
from veltrix.domain.identifiers import command_id
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.orders.registration import (
    EncryptedPayload,
    InvoiceWish,
    Origin,
    PassVisit,
    PaymentMethod,
    Registration,
)
from veltrix.domain.state import EventState, PartitionState
from veltrix.domain.values import replace

NOW_MS = 1_800_000_000_000
ORGANIZER = "org_1"
SECOND_MS = 1_000


def text(words: str) -> Text:
    """Return a translatable text that has only an English version."""
    return Text("en", {"en": words})


def make_ticket_type(key: str, *pools: str, **options: Any) -> TicketType:
    """Return a ticket type that takes seats from these pools, by default `main`."""
    return TicketType(key, text(key.title()), pools or ("main",), **options)


def event_spec(capacity: int = 10, **changes: Any) -> EventSpec:
    """Return an event specification with one pool `main` and one ticket type `std`, unless overridden."""
    spec = EventSpec(
        slug="conf",
        title=text("Conference"),
        time_zone="Europe/Berlin",
        starts_local="2027-05-01T10:00",
        ends_local="2027-05-01T18:00",
        pools=(PoolSpec("main", capacity),),
        ticket_types=(make_ticket_type("std"),),
    )
    return replace(spec, **changes)


def with_capacity(spec: EventSpec, **capacities: int) -> EventSpec:
    """Return a copy of the specification with new capacities for the named pools."""
    pools = tuple(PoolSpec(pool.key, capacities.get(pool.key, pool.capacity)) for pool in spec.pools)
    return replace(spec, pools=pools)


def dummy_payload(command: str, form_version: int = 1) -> EncryptedPayload:
    """Return a dummy encrypted payload whose key id is derived from the command id."""
    return EncryptedPayload("key_" + command[4:], command, form_version, b"sealed")


def partition_with_rules(version: int = NEWEST_RULES) -> Partition:
    """Return an empty partition that uses this version of the domain rules."""
    return Partition(PartitionState(0, rules_version=version))


@dataclass
class Partition:
    """A fully loaded partition, under the newest rules unless `state` says otherwise.

    `log` records each command with its append time.
    """

    state: PartitionState = field(default_factory=lambda: PartitionState(0))
    now_ms: int = NOW_MS
    log: list[tuple[Envelope, int]] = field(default_factory=list)
    envelope_count: int = 0
    """The number of envelopes created so far, which makes default keys and person names unique."""

    def envelope(
        self,
        body: Command,
        event: str = "",
        *,
        actor: Actor = Actor.ORGANIZER,
        holder: int | None = None,
        ticket_number: int | None = None,
        key: str | None = None,
        organizer: str = ORGANIZER,
        fingerprint: str = "f",
    ) -> Envelope:
        """Wrap a command in an envelope, with a new idempotency key unless `key` is given."""
        self.envelope_count += 1
        identity = command_id([organizer, event, key or f"key-{self.envelope_count}"])
        return Envelope(
            identity,
            organizer,
            event,
            body,
            actor,
            self.now_ms,
            fingerprint,
            holder,
            version=None,
            ticket_number=ticket_number,
        )

    def judge(self, envelope: Envelope) -> Judgement:
        """Decide an envelope at the next offset."""
        self.log.append((envelope, self.now_ms))
        return judge(self.state, envelope, self.state.next_offset, self.now_ms)

    def submit(self, body: Command, event: str = "", **options: Any) -> Judgement:
        """Decide a command. `options` are passed to `envelope`."""
        return self.judge(self.envelope(body, event, **options))

    def create(self, spec: EventSpec, *, opened: bool = True, organizer: str = ORGANIZER) -> str:
        """Create an event, open it, and return its id."""
        judgement = self.submit(CreateEvent(spec, "key_hash"), organizer=organizer)
        assert judgement.decision.refusal is None, judgement.decision.detail
        event = judgement.decision.event
        if opened:
            self.submit(OpenEvent(), event, organizer=organizer)
        return event

    def register(
        self,
        event: str,
        *ticket_types: str,
        person: str | None = None,
        form_version: int = 1,
        access_code: str | None = None,
        actor: Actor = Actor.REGISTRANT,
        addons: tuple[tuple[int, str], ...] = (),
        guests: tuple[str | None, ...] = (),
        payment: PaymentMethod | UnsetType = UNSET,
        prices: tuple[int | None, ...] | UnsetType = UNSET,
        invoice: InvoiceWish | UnsetType = UNSET,
        booking: str | UnsetType = UNSET,
        visit: PassVisit | UnsetType = UNSET,
        invitation: Invited | UnsetType = UNSET,
        origin: Origin | UnsetType = UNSET,
        verifiable: bool | UnsetType = UNSET,
        seats: tuple[str | None, ...] | UnsetType = UNSET,
        memberships: dict[str, int] | None = None,
        **options: Any,
    ) -> Judgement:
        """Request one ticket of each type, by default `std`, as a new person unless one is named.

        `addons` are pairs of a ticket index and an add-on key. `guests` names the attendee of each ticket.
        """
        # `CreateEvent` is a placeholder: the real body needs the envelope's id.
        envelope = self.envelope(CreateEvent(event_spec(), ""), event, actor=actor, **options)
        person = person or f"person-{self.envelope_count}"
        payload = dummy_payload(envelope.id, form_version)
        envelope.body = body = Register(person, payload, ticket_types or ("std",), form_version, access_code)
        body.payment, body.prices, body.invoice, body.booking = payment, prices, invoice, booking
        body.visit, body.invitation, body.origin, body.verifiable = visit, invitation, origin, verifiable
        body.seats = seats
        if memberships is not None:
            body.member = MemberProof(person, memberships)
        if addons:
            body.addons = tuple(ChosenAddOn(ticket_number, key) for ticket_number, key in addons)
        if guests:
            guest_payloads = [
                dummy_payload(f"{envelope.id}-{number}", form_version) for number in range(len(guests))
            ]
            body.guests = tuple(
                None if guest is None else Guest(guest, payload)
                for guest, payload in zip(guests, guest_payloads, strict=True)
            )
        return self.judge(envelope)

    def registered(self, event: str, *ticket_types: str, **options: Any) -> str:
        """Register, and return the registration's id; it must not be refused."""
        judgement = self.register(event, *ticket_types, **options)
        assert judgement.decision.refusal is None, judgement.decision.detail
        # The subject of an accepted `Register` command is the id of the new registration.
        return judgement.decision.subject

    def advance_time(self, seconds: float) -> None:
        self.now_ms += round(seconds * SECOND_MS)

    def state_of(self, event: str) -> EventState:
        stored = self.state.events[event]
        assert stored is not None
        return stored

    def event(self, event: str) -> Event:
        return self.state_of(event).event

    def registration(self, registration: str) -> Registration:
        for event in self.state.events.values():
            stored = event.registrations.get(registration) if event is not None else None
            if stored is not None:
                return stored
        raise AssertionError(f"there is no registration {registration}")

    def statuses(self, event: str) -> list[str]:
        """Return the statuses of an event's registrations in arrival order."""
        stored = [
            registration
            for registration in self.state_of(event).registrations.values()
            if registration is not None
        ]
        return [
            str(registration.status)
            for registration in sorted(stored, key=lambda registration: registration.arrival)
        ]


def fact_kinds(judgement: Judgement) -> list[FactKind]:
    """Return the kinds of the facts that a decision produced, in order."""
    return [fact.kind for fact in judgement.facts]
