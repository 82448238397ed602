"""A conference with add-ons and guests, for tests of ledgers."""

from __future__ import annotations

from typing import Any

from tests.support.conformance.batches import PartitionOwner
from tests.support.domain.partition import dummy_payload, event_spec, make_ticket_type
from veltrix.domain.commands import (
    ChosenAddOn,
    Envelope,
    Guest,
)
from veltrix.domain.events.event import EventSpec, PoolSpec, Waitlist
from veltrix.domain.orders.registration import Registration
from veltrix.domain.values import replace


def conference(**changes: Any) -> EventSpec:
    """Return an event with three seats, a waitlist, and two add-ons: a workshop for one and a dinner for
    two.
    """
    addons = {"addon_to": (), "price_minor": 500}  # an empty `addon_to` allows every ticket type
    settings: dict[str, Any] = {
        "pools": (
            PoolSpec("main", capacity=3),
            PoolSpec("workshop", capacity=1),
            PoolSpec("dinner", capacity=2),
        ),
        "ticket_types": (
            make_ticket_type("std"),
            make_ticket_type("workshop", "workshop", **addons),
            make_ticket_type("dinner", "dinner", **addons),
        ),
        "waitlist": Waitlist(10),
    }
    return event_spec(**settings | changes)


def register_command(
    owner: PartitionOwner, event: str, person: str | None, *addons: str, tickets: int = 1
) -> Envelope:
    """Return a command that requests tickets, with add-ons for the first ticket."""
    envelope = owner.register(event, person, *["std"] * tickets)
    chosen = tuple(ChosenAddOn(ticket_number=0, ticket_type=key) for key in addons)
    envelope.body = replace(envelope.body, addons=chosen)  # type: ignore[arg-type]  # a Register
    return envelope


async def register_with_addons(
    owner: PartitionOwner, event: str, *addons: str, **options: Any
) -> Registration:
    """Decide and commit a registration, and return it."""
    changes = await owner.decide(
        register_command(owner, event, options.pop("person", None), *addons, **options)
    )
    (registration,) = changes.registrations
    return registration


def with_guest(owner: PartitionOwner, event: str, contact: str, guest: str, tickets: int = 2) -> Envelope:
    """Return a `Register` command whose last ticket is for a guest with their own address."""
    envelope = register_command(owner, event, contact, tickets=tickets)
    guests = (*[None] * (tickets - 1), Guest(guest, dummy_payload(f"{envelope.id}_{guest}")))
    envelope.body = replace(envelope.body, guests=guests)  # type: ignore[arg-type]  # a Register
    return envelope
