"""Tests that the rules charge what was quoted, including across price steps (such as early bird).

A price step is a ticket type that goes on sale `after` another. `make_ticket_type(key, *pools)` builds one
that takes a seat from each named capacity pool. The rules run in an in-memory `Partition`. Amounts (`_minor`)
are in cents.
"""

from __future__ import annotations

import random

import pytest

from tests.support.domain.partition import (
    NOW_MS,
    Partition,
    dummy_payload,
    event_spec,
    make_ticket_type,
)
from veltrix.domain.codes import times_used
from veltrix.domain.commands import Actor, ChosenAddOn, OpenEvent, Register
from veltrix.domain.events.event import (
    AccessCode,
    Discount,
    DiscountKind,
    PaymentTerms,
    PoolSpec,
    Waitlist,
    Window,
)
from veltrix.domain.money.pricing import (
    AppliedCode,
    TicketChoice,
    first_step,
    quote,
    ticket_types_across_steps,
)
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace

EARLY = make_ticket_type("early", "main", "early", price_minor=1500)
REGULAR = make_ticket_type("std", price_minor=2000, after="early")
EVENT_WITH_PRICE_STEPS = event_spec(
    pools=(PoolSpec("main", capacity=50), PoolSpec("early", capacity=1)), ticket_types=(EARLY, REGULAR)
)


def place_order(partition, event, tickets, shown_minor, code=None):
    """Register from a page that showed the total `shown_minor`, and return the judgement."""
    # `OpenEvent` is a placeholder: the real command needs the envelope's id.
    envelope = partition.envelope(OpenEvent(), event, actor=Actor.REGISTRANT)
    keys = tuple(ticket.ticket_type for ticket in tickets)
    envelope.body = body = Register(
        f"person-{partition.envelope_count}", dummy_payload(envelope.id), keys, 1, code
    )
    body.addons = tuple(
        ChosenAddOn(index, key) for index, ticket in enumerate(tickets) for key in ticket.addons
    )
    body.prices, body.max_total_minor = tuple(ticket.chosen_minor for ticket in tickets), shown_minor
    return partition.judge(envelope)


@pytest.mark.parametrize(
    ("early", "regular", "free", "expected"),
    [
        ({}, {}, {"main": 9, "early": 1}, "early std std"),
        ({}, {}, {"main": 9, "early": 0}, "std std std"),
        ({}, {}, {"main": 0, "early": 2}, "early early std"),
        ({"window": Window(opens_ms=None, closes_ms=NOW_MS)}, {}, {"main": 9, "early": 5}, "std std std"),
        ({}, {"window": Window(NOW_MS + 1, closes_ms=None)}, {"main": 9, "early": 1}, "early early early"),
        ({}, {"hidden": True}, {"main": 9, "early": 1}, "early early early"),
        ({"after": "std"}, {}, {"main": 9, "early": 1}, "early std std"),
    ],
)
def test_party_overflows_into_the_next_price_step_only_if_that_is_on_sale(early, regular, free, expected):
    """A full venue causes no overflow, and cyclic steps must terminate."""
    spec = replace(
        EVENT_WITH_PRICE_STEPS, ticket_types=(replace(EARLY, **early), replace(REGULAR, **regular))
    )
    assert ticket_types_across_steps(spec, ["early"] * 3, NOW_MS, free) == expected.split()


def test_only_the_first_successor_of_a_ticket_type_is_its_price_step():
    spec = replace(
        EVENT_WITH_PRICE_STEPS, ticket_types=(EARLY, REGULAR, make_ticket_type("student", after="early"))
    )
    assert [first_step(spec, key) for key in ("std", "student")] == ["early", "student"]


def test_sold_out_price_step_refuses_instead_of_waitlisting():
    """The slower of two buyers is refused, so that the page can ask again."""
    partition = Partition()
    event = partition.create(replace(EVENT_WITH_PRICE_STEPS, waitlist=Waitlist(5)))
    decisions = [place_order(partition, event, [TicketChoice("early")], 1500).decision for _ in range(2)]
    assert [decision.refusal for decision in decisions] == [None, Refusal.PRICE_REFUSED]


def random_spec(rng):
    """Return an event with three price steps, a buyer-chosen price, an add-on and an access code."""
    discount = rng.choice([None, *(Discount(kind, rng.randrange(1, 3000)) for kind in DiscountKind)])
    keys = tuple(rng.sample(["early", "mid", "std", "own", "eat"], rng.randrange(4)))
    sizes = {"main": 99, "early": rng.randint(1, 6), "mid": rng.randint(1, 6), "eat": rng.randint(1, 9)}
    return event_spec(
        pools=tuple(PoolSpec(*size) for size in sizes.items()),
        ticket_types=(
            replace(EARLY, window=Window(opens_ms=None, closes_ms=NOW_MS + rng.randrange(1, 9) * 1000)),
            make_ticket_type("mid", "main", "mid", price_minor=1799, after="early"),
            replace(REGULAR, after="mid", minimum_minor=rng.choice([None, 1000])),
            make_ticket_type("own", price_minor=rng.choice([0, 2500]), minimum_minor=0),
            # `addon_to=()` declares an add-on for any ticket type.
            make_ticket_type("eat", "eat", price_minor=333, addon_to=()),
        ),
        # With `locks=False`, tickets can also be bought without the code.
        access_codes=(AccessCode("code", "", rng.choice([None, 1, 3, 7]), keys, discount, locks=False),),
        payment=PaymentTerms(at_door=True),
        codes_by_ticket_type=True,
        waitlist=rng.choice([None, Waitlist(99)]),
    )


@pytest.mark.parametrize("seed", range(60))
def test_order_is_charged_as_quoted_and_refused_if_a_cent_less_was_shown(seed):
    rng = random.Random(seed)
    partition = Partition()
    spec = random_spec(rng)
    event, (code,) = partition.create(spec), spec.access_codes
    for _ in range(8):
        partition.advance_time(1)
        state = partition.state_of(event)
        uses_left = None if code.uses is None else code.uses - times_used(state.code_uses, code.hash)
        applied = AppliedCode(code, uses_left) if uses_left != 0 and rng.random() < 0.6 else None
        wanted = [
            TicketChoice(
                rng.choice(["early", "early", "own"]),
                rng.choice([(), ("eat",)]),
                rng.choice([None, rng.randrange(1000, 9000)]),
            )
            for _ in range(rng.randint(1, 4))
        ]
        quoted = quote(spec, wanted, partition.now_ms, state.free_seats(), applied)
        quoted_types = [line.ticket_type.key for line in quoted.lines if line.ticket_type.addon_to is None]
        tickets = [
            TicketChoice(
                key,
                ticket.addons,
                None if spec.ticket_type(key).minimum_minor is None else ticket.chosen_minor,
            )
            for key, ticket in zip(quoted_types, wanted, strict=True)
        ]
        code_hash = applied and code.hash
        too_low = place_order(partition, event, tickets, quoted.total_minor - 1, code_hash).decision
        assert too_low.refusal is Refusal.PRICE_REFUSED
        decision = place_order(partition, event, tickets, quoted.total_minor, code_hash).decision
        assert decision.refusal is None, decision.detail
        registration = partition.registration(decision.subject)
        assert registration.total_minor() == quoted.total_minor
        assert sorted(
            (ticket.ticket_type, ticket.price_minor) for ticket in registration.items if ticket.has_place
        ) == sorted((line.ticket_type.key, line.price_minor) for line in quoted.lines if not line.waits)
