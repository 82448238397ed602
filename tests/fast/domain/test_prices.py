"""Tests of pay-what-you-want prices and of ticket types that require an access code.

The rules run in an in-memory `Partition`. `prices` has the buyer's chosen price in cents for each ticket, or
None for the default.
"""

from __future__ import annotations

import pytest

from tests.support.domain.conference import registration_after
from tests.support.domain.partition import Partition, event_spec, make_ticket_type
from veltrix.domain import limits
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import AccessCode, Discount, DiscountKind, EventSpec, PaymentTerms
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace

# The discount is in hundredths of a percent. `locks=False` means that a code does not itself restrict sales.
HALF_PRICE_CODE = AccessCode("half", discount=Discount(DiscountKind.PERCENT, value=5_000), locks=False)
STAFF_CODE = AccessCode("staff", ticket_types=("crew",), locks=False)


def flexible_price_spec(**changes: object) -> EventSpec:
    """Return an event whose standard ticket costs 25 euros, or a chosen price of at least 10."""
    tickets = (
        make_ticket_type("std", price_minor=2_500, minimum_minor=1_000),
        make_ticket_type("fix", price_minor=3_000),
        make_ticket_type("crew", needs_code=True),
    )
    return event_spec(
        ticket_types=tickets,
        payment=PaymentTerms(at_door=True),
        access_codes=(HALF_PRICE_CODE, STAFF_CODE),
        codes_by_ticket_type=True,
        **changes,
    )


@pytest.fixture
def partition() -> Partition:
    return Partition()


def test_chosen_price_replaces_the_default_and_can_be_discounted(partition: Partition):
    event = partition.create(flexible_price_spec())
    order = registration_after(partition.register(event, "std", "std", "fix", prices=(1_000, None, None)))
    assert [ticket.price_minor for ticket in order.items] == [1_000, 2_500, 3_000]
    order = registration_after(partition.register(event, "std", prices=(4_000,), access_code="half"))
    assert [ticket.price_minor for ticket in order.items] == [2_000]


@pytest.mark.parametrize(
    ("key", "price_minor"), [("std", 999), ("std", limits.PRICE_MAX_MINOR + 1), ("fix", 3_000)]
)
def test_chosen_price_is_refused_out_of_range_or_for_a_fixed_price_ticket(
    partition: Partition, key: str, price_minor: int
):
    event = partition.create(flexible_price_spec())
    refused = partition.register(event, key, prices=(price_minor,))
    assert refused.decision.refusal is Refusal.PRICE_REFUSED


def test_organizers_may_go_below_the_minimum(partition: Partition):
    event = partition.create(flexible_price_spec())
    order = registration_after(partition.register(event, "std", prices=(0,), actor=Actor.ORGANIZER))
    assert order.total_minor() == 0


def test_ticket_type_that_needs_a_code_is_sold_only_with_a_matching_code(partition: Partition):
    event = partition.create(flexible_price_spec())
    assert partition.register(event, "crew").decision.refusal is Refusal.ACCESS_CODE_REQUIRED
    refused = partition.register(event, "crew", access_code="half")
    assert refused.decision.refusal is Refusal.ACCESS_CODE_INVALID
    partition.registered(event, "crew", access_code="staff")
    partition.registered(event, "fix")
    spec = replace(flexible_price_spec(), slug="none", access_codes=())
    assert partition.register(partition.create(spec), "crew").decision.refusal is Refusal.ACCESS_CODE_REQUIRED
