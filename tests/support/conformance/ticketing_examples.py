"""A conference with add-ons and guests, for tests of ledgers."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from tests.support.conformance.adapters import WholeLedger
from tests.support.conformance.batches import CommandGateway, gateway
from tests.support.domain.partition import category, event_spec, sealed
from tests.support.rules_versions import TICKETING
from veltrix.domain.commands import (
    AdoptRules,
    ChosenAddOn,
    Envelope,
    Guest,
)
from veltrix.domain.event import EventSpec, PoolSpec, Waitlist
from veltrix.domain.registration import Registration


def conference(**changes: Any) -> EventSpec:
    """Three seats, a workshop for one, a dinner for two, and a waitlist."""
    addons = {"addon_to": (), "price_minor": 500}
    settings: dict[str, Any] = {
        "pools": (PoolSpec("main", 3), PoolSpec("workshop", 1), PoolSpec("dinner", 2)),
        "categories": (
            category("std"),
            category("workshop", "workshop", **addons),
            category("dinner", "dinner", **addons),
        ),
        "waitlist": Waitlist(10),
    }
    return event_spec(**settings | changes)


async def ticketing(ledger: WholeLedger) -> CommandGateway:
    """The owner of a partition that has adopted version 4."""
    at = await gateway(ledger)
    await at.decide(at.ask(AdoptRules(TICKETING)))
    return at


def asking(at: CommandGateway, event: str, person: str | None, *addons: str, tickets: int = 1) -> Envelope:
    """Somebody asks for tickets, and for add-ons to the first one."""
    envelope = at.register(event, person, *["std"] * tickets)
    chosen = tuple(ChosenAddOn(0, key) for key in addons)
    envelope.body = replace(envelope.body, addons=chosen)  # type: ignore[arg-type]  # a Register
    return envelope


async def registered(at: CommandGateway, event: str, *addons: str, **rest: Any) -> Registration:
    """A new registration as decided."""
    changes = await at.decide(asking(at, event, rest.pop("person", None), *addons, **rest))
    (registration,) = changes.registrations
    return registration


def with_guest(at: CommandGateway, event: str, contact: str, guest: str, tickets: int = 2) -> Envelope:
    """Somebody asks for tickets; the last one is for a guest with an own address."""
    envelope = asking(at, event, contact, tickets=tickets)
    guests = (*[None] * (tickets - 1), Guest(guest, sealed(f"{envelope.id}_{guest}")))
    envelope.body = replace(envelope.body, guests=guests)  # type: ignore[arg-type]  # a Register
    return envelope
