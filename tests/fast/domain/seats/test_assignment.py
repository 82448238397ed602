"""Tests of how reserved seats are assigned when tickets are bought, changed, transferred or cancelled.

A seat has a key such as "/B/8" (row B, seat 8). `hall` is the seating plan. Commands go to an in-memory
`Partition`, which returns a decision and its facts.
"""

from random import Random

import pytest

from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type
from tests.support.draws import PartitionDraw
from veltrix.domain import commands
from veltrix.domain.events.event import BankTransfer, PaymentTerms, Waitlist
from veltrix.domain.facts import LATE_PAYMENT
from veltrix.domain.notices import NoticeKind, addressees
from veltrix.domain.outcomes import Refusal
from veltrix.domain.seats.hall import parse_hall
from veltrix.domain.seats.validation import with_hall_capacities
from veltrix.domain.values import replace
from veltrix.lab.invariants.reserved_seats import ReservedSeatChecker

# Rows A and B are in the capacity pool `front`, and C and D in `back`. `_` is an aisle; a suffix `x` would
# block a seat.
HALL = "[front]\nA-B: 1-3 _ 4-8\n[back]\nC-D: 1-6 7"
TICKET_TYPES = (
    make_ticket_type("std", "front", price_minor=1000),
    make_ticket_type("child", "front", price_minor=500),
    make_ticket_type("back", "back"),
    make_ticket_type("press", "back", needs_approval=True),
    make_ticket_type("standing"),
)
PAYMENT_TERMS = PaymentTerms(transfer=BankTransfer("Club", "DE89370400440532013000", days=3))
SPEC = with_hall_capacities(
    event_spec(hall=HALL, ticket_types=TICKET_TYPES, waitlist=Waitlist(3), payment=PAYMENT_TERMS), None
)


class Sale:
    """An open event with a seating plan, and shortcuts for commands about it."""

    def __init__(self, spec=SPEC):
        self.partition = Partition()
        self.event = self.partition.create(spec)

    def submit(self, command, **options):
        return self.partition.submit(command, self.event, **options)

    def buy(self, *requested_seats, **options):
        """Order one `std` ticket for each requested seat, and return the unpaid registration."""
        order = self.partition.registered(
            self.event, *["std"] * len(requested_seats), seats=requested_seats, **options
        )
        return self.partition.registration(order)

    def expire(self, order):
        self.partition.now_ms = max(self.partition.now_ms, order.hold_deadline_ms or 0)
        return self.submit(commands.ExpireHold(order.id, order.hold_number), actor=commands.Actor.SYSTEM)

    def change_hall(self, text):
        event = self.partition.event(self.event)
        return self.submit(
            commands.ChangeEvent(
                with_hall_capacities(replace(event.spec, hall=text), event.spec), event.version
            )
        )

    def random_step(self, random):
        orders = list(self.partition.state_of(self.event).registrations.values())
        roll = random.random()
        keys = [random.choice(TICKET_TYPES).key for _ in range(random.randint(1, 4))]
        seats = tuple(random.choices(list(parse_hall(HALL).seats), k=4))
        if roll < 0.2 or not orders:
            return self.partition.register(self.event, *keys, seats=random.choice([seats[: len(keys)], ()]))
        if roll < 0.23:
            return self.change_hall(HALL + random.choice(["", "x", " 8"]))
        order = random.choice(orders)
        if roll < 0.35:
            return self.expire(order)
        ticket_number = random.choice(order.items).number
        candidates = [
            commands.Cancel(order.id, random.choice([ticket_number, None])),
            commands.Move(order.id, ticket_number, keys[0]),
            commands.AddTicket(order.id, keys[0]),
            commands.Approve(order.id),
            commands.ChangeSeats(order.id, (ticket_number,), seats[:1]),
            commands.Transfer(
                order.id, f"friend-{roll}", dummy_payload("cmd_t"), random.choice([ticket_number, None])
            ),
            commands.RecordPayment(order.id, order.person, random.choice([500, 4000])),
        ]
        return self.submit(random.choice(candidates))


def test_random_sales_keep_the_seat_invariants():
    """The pools and the plan also agree on what is free."""
    seen = set()
    for seed in range(30):
        sale = Sale()
        invariants = ReservedSeatChecker(SPEC)
        random = Random(seed)
        for _ in range(150):
            judgement = sale.random_step(random)
            command = None if judgement.decision.refusal else sale.partition.log[-1][0].body
            for fact in judgement.facts:
                assert list(invariants.apply_fact(fact, command)) == [], seed
                seen |= {fact.kind.partition(".")[2], fact.reason}
            state = sale.partition.state_of(sale.event)
            assert all(state.occupancy.free_in(pool) == state.pools[pool].free for pool in ("front", "back"))
    assert seen >= {"promoted", "approved", "late_payment", "received", "ticket_added", "spots_changed"}


@pytest.mark.parametrize(
    ("meanwhile", "seat", "wished"),
    [("nothing", "/B/8", None), ("resold", "/B/7", "/B/8"), ("no plan", None, None)],
)
def test_late_payment_regains_its_old_seat_or_the_nearest_one(meanwhile, seat, wished):
    sale = Sale()
    order = sale.buy("/B/8")
    sale.expire(order)
    if meanwhile == "resold":
        sale.buy("/B/8")
    elif meanwhile == "no plan":
        sale.change_hall(None)
    (fact,) = sale.submit(commands.RecordPayment(order.id, order.person, amount_minor=1000)).facts
    (ticket,) = fact.registration.items
    assert fact.reason == LATE_PAYMENT
    assert (ticket.seat or None) == seat
    assert (ticket.wished_seat or None) == wished


def test_ticket_type_change_that_confirms_a_hold_assigns_one_seat():
    """Changing to the free `back` type also confirms the order. Both facts must name the same seat."""
    sale = Sale()
    moved, confirmed = sale.submit(
        commands.Move(sale.buy("/A/1").id, ticket_number=1, ticket_type="back")
    ).facts
    assert moved.registration.reserved_seats() == confirmed.registration.reserved_seats() == {1: "/C/4"}


def test_added_ticket_is_seated_beside_its_party_even_if_that_isolates_a_seat():
    sale = Sale()
    (fact,) = sale.submit(commands.AddTicket(sale.buy("/B/6", "/B/7", "/B/8").id, "child")).facts
    assert fact.registration.reserved_seats()[4] == "/B/5"


def test_draw_winners_get_the_best_seats_in_drawn_order_regardless_of_requests():
    draw = PartitionDraw(3, hall="[main]\nA-C: 1")
    entries = [draw.enter(seats=("/C/1",)) for _ in range(4)]
    draw.finish()
    orders = sorted(map(draw.partition.registration, entries), key=lambda order: order.entry.place)
    assert [list(order.reserved_seats().values()) for order in orders] == [["/A/1"], ["/B/1"], ["/C/1"], []]


def test_a_swap_notifies_each_guest_who_moves_and_keeps_the_deadline():
    """The guest who stays gets no mail."""
    sale = Sale()
    order = sale.buy("/A/1", "/A/2", "/A/3", guests=("ann", "bo", "cy"))
    (fact,) = sale.submit(commands.ChangeSeats(order.id, (2, 3), ("/A/3", "/A/2"))).facts
    assert fact.registration.reserved_seats() == {1: "/A/1", 2: "/A/3", 3: "/A/2"}
    assert fact.registration.hold_deadline_ms == order.hold_deadline_ms
    notified = [addressee.key_id for addressee in addressees(fact) if addressee.kind is NoticeKind.TICKET]
    assert notified == [ticket.payload.key_id for ticket in order.items[1:]]


@pytest.mark.parametrize(("may_choose", "refusal"), [(False, Refusal.ORGANIZER_MUST_CHANGE), (True, None)])
def test_buyers_can_change_seats_only_if_seat_choice_is_enabled(may_choose, refusal):
    sale = Sale(replace(SPEC, choose_seats=may_choose))
    change = commands.ChangeSeats(sale.buy("/A/1").id, (1,), ("/A/2",))
    assert sale.submit(change, actor=commands.Actor.REGISTRANT, holder=1).decision.refusal is refusal


@pytest.mark.parametrize(
    "text", [None, "[front]\nA: 2", "[front]\nA: 1x 2", "[back]\nA: 1", "= New\n" + HALL]
)
def test_taken_seat_cannot_be_removed_blocked_repriced_or_renamed(text):
    sale = Sale()
    sale.buy("/A/1")
    assert sale.change_hall(text).decision.detail == "hall hall_seat_taken"


def test_a_pool_with_tickets_cannot_become_numbered():
    """The tickets already sold would have no seats."""
    sale = Sale()
    sale.partition.registered(sale.event, "standing")
    assert sale.change_hall(HALL + "\n[main]\nZ: 1-9").decision.detail == "hall hall_after_sale"


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"hall": HALL + " 8"}, "hall_capacity"),
        ({"ticket_types": (make_ticket_type("std", "front", "back"),)}, "hall_pools"),
        (
            {"ticket_types": (make_ticket_type("std"), make_ticket_type("meal", "back", addon_to=()))},
            "hall_pools",
        ),
    ],
)
def test_pools_must_agree_with_the_plan(changes, code):
    """Otherwise a ticket could be sold without a seat."""
    assert code in Partition().submit(commands.CreateEvent(replace(SPEC, **changes), "key")).decision.detail
