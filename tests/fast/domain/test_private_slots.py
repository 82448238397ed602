"""The law that no sequence of a buyer's commands splits a private group, or makes it too small."""

from collections import Counter
from functools import partial
from random import Random

from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type
from tests.support.domain.recorded import recorded_orders
from veltrix.domain.commands import Actor, Cancel, Move, Register, Transfer
from veltrix.domain.events.programme import ProgrammeItem, SlotRow, row_key_of
from veltrix.domain.orders.registration import SEATED

SMALLEST = {"vault": 2, "hall": 4}
SLOTS = [f"{room}/{number}" for room in SMALLEST for number in (1, 2)]


def booked_room(people):
    """Return a partition, and its order of the first slot."""
    partition = Partition()
    rows = [
        SlotRow(key, 30, 2, 6, ("std",), exclusive=True, min_people=least) for key, least in SMALLEST.items()
    ]
    programme = tuple(ProgrammeItem("19:00", event_spec().title, slots=row) for row in rows)
    kinds = make_ticket_type("std"), make_ticket_type("outside")
    event = partition.create(
        event_spec(capacity=20, ticket_types=kinds, programme=programme, passing_on=True)
    )
    request = Register("ada", dummy_payload("ada"), ("std",) * people, 1, slots=(SLOTS[0],) * people)
    order = partition.submit(request, event, actor=Actor.REGISTRANT).decision.subject
    return partition, partition.registration(order)


def send_as_buyer(partition, order, command, *arguments, **options):
    body = command(order.id, *arguments, **options)
    return partition.submit(body, order.event, actor=Actor.REGISTRANT, holder=1).decision


def is_ever_broken(seed):
    random = Random(seed)
    partition, booking = booked_room(people=5)
    send = partial(send_as_buyer, partition, booking)
    for step in range(12):
        number, *others = random.sample(range(1, 6), random.randint(1, 3))
        match random.randrange(4):
            case 0:
                send(Cancel, number, together=tuple(others))
            case 1:
                send(Move, number, "std", slot=random.choice(SLOTS), together=tuple(others))
            case 2:
                send(Move, number, "outside")
            case _:
                send(Transfer, f"friend{step}", dummy_payload(f"friend{step}"), number)
        orders = [
            order
            for order in partition.state_of(booking.event).registrations.values()
            if order and order.status in SEATED
        ]
        people = Counter(ticket.slot for order in orders for ticket in order.tickets())
        if len(people) > 1 or any(count < SMALLEST[row_key_of(slot)] for slot, count in people.items()):
            return True
    return False


def test_a_private_group_stays_whole():
    assert not any(is_ever_broken(seed) for seed in range(40))


def test_an_order_without_a_stored_group_size_returns_single_tickets_and_still_moves():
    """The recorded order has two tickets for the first slot."""
    partition, (order,) = recorded_orders("private-slot")
    send = partial(send_as_buyer, partition, order)
    assert send(Move, 1, "std", slot="vault/2").refusal is None
    assert send(Cancel, 2).refusal is None
    assert send(Move, 1, "std", slot="vault/1").refusal is None
    assert send(Move, 1, "std", slot="hall/1").refusal is not None
