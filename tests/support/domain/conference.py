"""A sample conference with add-ons and payments, for tests of the business rules.

`Partition` is the in-memory test harness that runs commands. A `Judgement` is a command's outcome with the
facts that it caused.
"""

from __future__ import annotations

from typing import Any

from msgspec import UNSET

from tests.support.domain.partition import (
    Partition,
    event_spec,
    make_ticket_type,
)
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.decider import Judgement
from veltrix.domain.events.event import (
    BankTransfer,
    EventSpec,
    PoolSpec,
    Waitlist,
)
from veltrix.domain.orders.registration import (
    AddOnStatus,
    Registration,
    Ticket,
)

DAY_S = 24 * 3600
TRANSFER = BankTransfer("Conference Ltd", "DE02120300000000202051", days=14)


def conference(seats: int = 10, places: int = 1, **changes: Any) -> EventSpec:
    """Return an event with `seats` tickets, a waitlist, and three add-ons for `places` people each.

    The two workshops are in one group, so they exclude each other, and `addon_to=()` offers them with every
    ticket type. The dinner requires a "std" ticket.
    """
    settings: dict[str, Any] = {
        "pools": tuple(
            PoolSpec(key, size)
            for key, size in {"main": seats, "rust": places, "cook": places, "dinner": places}.items()
        ),
        "ticket_types": (
            make_ticket_type("std", price_minor=30_000),
            make_ticket_type("student", price_minor=10_000),
            make_ticket_type("rust", "rust", price_minor=5_000, addon_to=(), group="morning"),
            make_ticket_type("cook", "cook", price_minor=5_000, addon_to=(), group="morning"),
            make_ticket_type("dinner", "dinner", price_minor=4_000, addon_to=("std",)),
        ),
        "waitlist": Waitlist(50),
    }
    return event_spec(**settings | changes)


def registration_after(judgement: Judgement) -> Registration:
    """Return the registration in a decision's last fact."""
    registration = judgement.facts[-1].registration
    assert registration is not None, judgement.decision.detail
    return registration


def addons(registration: Registration) -> dict[str, AddOnStatus]:
    """Return the status of each add-on by its key."""
    return {
        ticket.ticket_type: ticket.addon.status for ticket in registration.items if ticket.addon is not UNSET
    }


def with_workshop(partition: Partition, event: str, *keys: str, **options: Any) -> Registration:
    """Register with the given add-ons, by default the Rust workshop."""
    # All add-ons belong to the first ticket (index 0).
    chosen = tuple((0, key) for key in keys or ("rust",))
    return registration_after(partition.register(event, "std", addons=chosen, **options))


def submit_as_buyer(partition: Partition, registration: Registration, body: commands.Command) -> Judgement:
    """Decide a command that the contact sends with the registration's link."""
    # A link carries the holder version, a counter that rises with each ticket transfer.
    holder = partition.registration(registration.id).holder
    return partition.submit(body, registration.event, actor=Actor.REGISTRANT, holder=holder)


def submit_as_attendee(
    partition: Partition, registration: Registration, ticket: Ticket, body: commands.Command
) -> Judgement:
    """Decide a command that an attendee sends with their ticket's link."""
    return partition.submit(
        body, registration.event, actor=Actor.REGISTRANT, holder=ticket.holder, ticket_number=ticket.number
    )
