"""The response bodies for an organization's people."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.features.privacy.export_schemas import KeptChoice, PersonRecord, start_of
from veltrix.foundation.schemas.registration_responses import Price


class EventBrief(msgspec.Struct):
    """An event's title and start."""

    id: str
    title: str
    starts_at: str | None
    time_zone: str
    cancelled: bool


def event_brief(event: Event, language: str) -> EventBrief:
    spec = event.spec
    is_cancelled = event.status is EventStatus.CANCELLED
    return EventBrief(event.id, spec.title.best(language), start_of(spec), spec.time_zone, is_cancelled)


class PersonSummary(msgspec.Struct):
    """Somebody with an e-mail address, or else a name in one order."""

    name: str
    email: str | None
    orders: int
    latest_order: str | None
    latest_event: EventBrief | None


class PersonPage(msgspec.Struct):
    """A page of people, by their latest event."""

    items: list[PersonSummary]
    total: int
    complete: bool
    next_cursor: str | None = None


class ExpiringPerson(msgspec.Struct):
    """Somebody whose erasure is announced, with one of their orders."""

    name: str
    email: str | None
    registration: str
    event: EventBrief


class ExpiringPersonPage(msgspec.Struct):
    """A page of the announced people."""

    items: list[ExpiringPerson]
    next_cursor: str | None = None


class PersonRole(StrEnum):
    """Whether the person has the order, has a ticket in somebody else's order, or has transferred it."""

    CONTACT = "contact"
    ATTENDEE = "attendee"
    FORMER_HOLDER = "former_holder"


class PersonTicket(msgspec.Struct):
    """A ticket, add-on or donation that was not cancelled on its own. A group is listed once."""

    number: int
    title: str
    checked_in: bool


class PersonOrder(msgspec.Struct):
    """A person's part in one registration. An attendee has only their own tickets, and no amounts."""

    registration: str
    event: EventBrief
    role: PersonRole
    name: str
    status: RegistrationStatus
    tickets: list[PersonTicket]
    upcoming: bool
    invoiced: bool
    total: Price
    due_minor: int
    refund_minor: int


class PersonConsent(msgspec.Struct):
    """A consent that the person gave in one registration."""

    registration: str
    key: str
    text: str
    time: str
    withdrawn_at: str | None


class PersonProfile(msgspec.Struct):
    """What your organization has under an e-mail address. Anybody can order under any address, so the orders
    may have different names."""

    email: str
    name: str
    orders: list[PersonOrder]
    consents: list[PersonConsent]
    invitations: list[EventBrief]
    records: list[PersonRecord]
    choices: list[KeptChoice] = []

    @property
    def is_known(self) -> bool:
        return bool(self.orders or self.invitations or self.records)
