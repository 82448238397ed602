"""Facts as webhooks and `GET /v1/changes` publish them: CloudEvents 1.0 without personal data.

They have ids, states, tickets, prices, the organizer's reference and a URL for the rest. Names can only be
fetched with an API key, so that an erased person is gone everywhere. These types are part of the API: fields
may be added, but none changes its meaning.
"""

from __future__ import annotations

from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.draws.protocol import entry_id
from veltrix.domain.events.event import Event
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.identifiers import split_arrival
from veltrix.domain.notices import fan_out
from veltrix.domain.orders.registration import AddOnStatus, Registration, Ticket
from veltrix.domain.statement import recorded_amounts
from veltrix.formats.encoding.id_ranges import IdRanges, id_suffix
from veltrix.formats.encoding.schema_names import published_as
from veltrix.formats.encoding.wire import FACT_VERSION, rfc3339

MEDIA_TYPE: Final = "application/cloudevents+json"
PING: Final = "veltrix.endpoint.ping.v1"
PUBLIC_KINDS: Final = frozenset(FactKind) - {FactKind.RULES_ADOPTED, FactKind.EVENT_RESTORED}
"""The kinds that an endpoint can subscribe to. The others concern the platform, not organizers."""
SEQUENCE_DIGITS: Final = 19
"""Digits of the largest sequence number. Shorter ones get leading zeros, because CloudEvents orders them as
strings."""

_TYPES: Final = {kind: f"veltrix.{kind}.v{FACT_VERSION}" for kind in FactKind}


class PublicPrice(msgspec.Struct):
    """A price in minor units of an ISO 4217 currency."""

    amount_minor: int
    currency: str


class PublicCheckIns(msgspec.Struct):
    """How often a ticket was checked in on a check-in list, and when last."""

    list: str
    times: int
    time: str


@published_as("PublicSeat")
class PublicTicket(msgspec.Struct):
    """One seat: `active`, or `cancelled` on its own.

    An add-on names its ticket in `addon_to`; it can also be `held` until it is paid, or `waiting`. With
    `passed_on`, its new holder has a registration of their own. `check_ins` has the check-ins on the event's
    check-in lists.
    """

    number: int
    ticket_type: str = msgspec.field(name="category")
    price: PublicPrice
    status: str
    checked_in_at: str | None
    addon_to: int | UnsetType = UNSET
    passed_on: bool | UnsetType = UNSET
    check_ins: list[PublicCheckIns] | UnsetType = UNSET
    # The key of the ticket's time slot.
    slot: str | UnsetType = UNSET
    # The reserved seat, such as "Stalls/A/3".
    seat: str | UnsetType = msgspec.field(default=UNSET, name="spot")
    # For an additional member of a group ticket, the number of the group's first ticket.
    part_of: int | UnsetType = UNSET
    donation: bool | UnsetType = UNSET
    kept_days: tuple[str, ...] | UnsetType = UNSET


class PublicPayment(msgspec.Struct):
    """The registration's total and the amount paid."""

    method: str
    total_minor: int
    paid_minor: int


class PublicEntry(msgspec.Struct):
    """A registration's entry in its event's draw."""

    id: str
    # Whether the entry is on the list from which the draw picks its winners.
    listed: bool
    # The drawn rank, from 1, if the entry has one.
    place: int | None


class PublicRegistration(msgspec.Struct):
    """The registration after the fact. `version` increases with each change. `url` is its API URL.
    `booked_with` is the registration of the pass that paid for this occurrence. `practice`: it was bought in
    test mode, so no money has moved, whatever the amounts say."""

    id: str
    status: str
    # The order of arrival, as a position in the command log: "<log generation>.<offset>".
    arrival: str
    version: int
    items: list[PublicTicket] = msgspec.field(name="seats")
    # When the reserved tickets are released unless they are confirmed or paid.
    hold_deadline: str | None
    source: str
    external_ref: str | None
    decided_at: str
    changed_at: str
    url: str
    payment: PublicPayment | UnsetType = UNSET
    booked_with: str | UnsetType = UNSET
    test_mode: bool | UnsetType = msgspec.field(default=UNSET, name="practice")
    entry: PublicEntry | UnsetType = UNSET
    referral: str | UnsetType = UNSET


class PublicDay(msgspec.Struct):
    """A day of an event, in local time."""

    key: str
    starts_at: str
    ends_at: str
    cancelled: bool


class PublicEvent(msgspec.Struct):
    """The event after the fact. `version` increases with each change. `url` is its API URL."""

    id: str
    slug: str
    status: str
    version: int
    url: str
    days: list[PublicDay] | UnsetType = UNSET


class PublicDecision(msgspec.Struct):
    """The position in the log of the command that led to the fact."""

    partition: int
    offset: int


class FactData(msgspec.Struct, omit_defaults=True):
    """The subject of a fact. `seat` is the number of a single seat concerned. `reason` is a refusal, the
    changed fields of an event, or the key of the day that was moved, cancelled or reminded of."""

    organizer: str
    event: str
    decision: PublicDecision
    registration: PublicRegistration | UnsetType = UNSET
    event_after: PublicEvent | UnsetType = UNSET
    ticket_number: int | UnsetType = msgspec.field(default=UNSET, name="seat")
    reason: str | UnsetType = UNSET


class CloudEvent(msgspec.Struct, omit_defaults=True):
    """A fact as a CloudEvent. `source` and `id` together are unique. `partitionkey` is the id of the event
    that people register for, and `sequence` increases within it: a number with leading zeros, which can also
    be compared as a string."""

    specversion: str
    id: str
    source: str
    type: str
    time: str
    subject: str
    partitionkey: str
    sequence: str
    datacontenttype: str
    data: FactData
    traceparent: str | UnsetType = UNSET


class PingData(msgspec.Struct):
    """The endpoint under test."""

    organizer: str
    endpoint: str


class Ping(msgspec.Struct):
    """A test message that an organizer requested."""

    specversion: str
    id: str
    source: str
    type: str
    time: str
    subject: str
    datacontenttype: str
    data: PingData


_encoder = msgspec.json.Encoder()


def is_public(fact: Fact) -> bool:
    """Whether the fact is published to organizers. Reminders that notified nobody are not."""
    return fact.kind in PUBLIC_KINDS and (fact.kind is not FactKind.EVENT_REMINDED or bool(fan_out(fact)))


def public_fact(numbered: NumberedFact, base_url: str, id_ranges: IdRanges) -> CloudEvent:
    """A fact as published; `base_url` is the URL of the API, without a trailing slash."""
    fact = numbered.fact
    registration = fact.registration
    cloud_event = CloudEvent(
        specversion="1.0",
        id=f"{numbered.partition}-{numbered.seq}{id_suffix(id_ranges, numbered.partition, numbered.seq)}",
        source=base_url,
        type=_TYPES[fact.kind],
        time=rfc3339(numbered.log_time_ms),
        subject=fact.event if registration is None else registration.id,
        partitionkey=fact.event,
        sequence=str(numbered.seq).zfill(SEQUENCE_DIGITS),
        datacontenttype="application/json",
        data=FactData(fact.organizer, fact.event, PublicDecision(numbered.partition, numbered.offset)),
    )
    if numbered.trace:
        cloud_event.traceparent = numbered.trace
    if registration is not None:
        cloud_event.data.registration = public_registration(registration, base_url)
    if fact.event_after is not None:
        cloud_event.data.event_after = _public_event(fact.event_after, base_url)
    if fact.ticket_number is not None:
        cloud_event.data.ticket_number = fact.ticket_number
    if fact.reason:
        cloud_event.data.reason = str(fact.reason)
    return cloud_event


def encode_public_fact(numbered: NumberedFact, base_url: str, id_ranges: IdRanges) -> bytes:
    """`public_fact` as JSON. One fact always yields the same bytes."""
    return _encoder.encode(public_fact(numbered, base_url, id_ranges))


def encode_ping(ping: str, organizer: str, endpoint: str, at_ms: int, base_url: str) -> bytes:
    """The body of a test message; `ping` is its id."""
    return _encoder.encode(
        Ping(
            specversion="1.0",
            id=ping,
            source=base_url,
            type=PING,
            time=rfc3339(at_ms),
            subject=endpoint,
            datacontenttype="application/json",
            data=PingData(organizer, endpoint),
        )
    )


def public_registration(registration: Registration, base_url: str) -> PublicRegistration:
    generation, offset = split_arrival(registration.arrival)
    deadline_ms, entry = registration.hold_deadline_ms, registration.entry
    return PublicRegistration(
        registration.id,
        registration.status.value,
        f"{generation}.{offset}",
        registration.version,
        [_public_ticket(ticket, registration.seat_of(ticket)) for ticket in registration.items],
        None if deadline_ms is None else rfc3339(deadline_ms),
        registration.source.value,
        registration.external_ref,
        rfc3339(registration.decided_ms),
        rfc3339(registration.changed_ms),
        f"{base_url}/v1/registrations/{registration.id}",
        UNSET
        if registration.payment is UNSET
        else PublicPayment(registration.payment.method, *recorded_amounts(registration)),
        UNSET if registration.visit is UNSET else registration.visit.pass_id,
        registration.is_test_mode or UNSET,
        UNSET if entry is UNSET else PublicEntry(entry_id(registration.id), entry.listed, entry.place),
        registration.referral,
    )


def _public_ticket(ticket: Ticket, seat: str | None) -> PublicTicket:
    status = "active" if ticket.active else "cancelled"
    if ticket.active and ticket.addon is not UNSET:
        status = {AddOnStatus.HELD: "held", AddOnStatus.WAITING: "waiting"}.get(ticket.addon.status, status)
    return PublicTicket(
        ticket.number,
        ticket.ticket_type,
        PublicPrice(ticket.price_minor, ticket.currency),
        status,
        None if ticket.checked_in_ms is None else rfc3339(ticket.checked_in_ms),
        UNSET if ticket.addon is UNSET else ticket.addon.ticket,
        ticket.passed_on,
        [
            PublicCheckIns(check_in.list_key, check_in.times, rfc3339(check_in.at_ms))
            for check_in in ticket.visits or ()
            if check_in.list_key
        ]
        or UNSET,
        ticket.slot,
        seat or UNSET,
        ticket.part_of,
        ticket.donation,
        ticket.kept_days,
    )


def _public_event(event: Event, base_url: str) -> PublicEvent:
    days = [PublicDay(day.key, day.starts_local, day.ends_local, day.cancelled) for day in event.spec.days]
    return PublicEvent(
        event.id,
        event.spec.slug,
        event.status.value,
        event.version,
        f"{base_url}/v1/events/{event.id}",
        days or UNSET,
    )
