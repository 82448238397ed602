"""Tests of the organizer's exceptions to the order of arrival, and of prices that fall while people wait."""

import pytest

from tests.support.domain.partition import (
    Partition,
    dummy_payload,
    event_spec,
    fact_kinds,
    make_ticket_type,
    with_capacity,
)
from tests.support.draws import PartitionDraw
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import AccessCode, Discount, DiscountKind, PaymentTerms, PoolSpec, Waitlist
from veltrix.domain.events.programme import ProgrammeItem, SlotRow
from veltrix.domain.events.terms import QuantityDiscount
from veltrix.domain.facts import ADMITTED_AHEAD, FactKind
from veltrix.domain.orders.registration import Arrangement
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace

PAYLOAD = dummy_payload("cmd_guest")


class FullEvent:
    """An event whose seats `first` has taken, and whose waitlist is still empty."""

    def __init__(self, seats=1, **changes):
        self.partition = Partition()
        self.id = self.partition.create(event_spec(seats, **{"waitlist": Waitlist(size=5)} | changes))
        self.first = self.order(*["std"] * seats)

    def order(self, *ticket_types, **options):
        return self.partition.registered(self.id, *ticket_types, **options)

    def submit(self, body, **options):
        return self.partition.submit(body, self.id, **options)

    def add_guest(self, *ticket_types, actor=Actor.ORGANIZER, **fields):
        return self.submit(
            commands.Register("guest", PAYLOAD, ticket_types or ("std",), 1, **fields), actor=actor
        )

    def admit(self, registration):
        return self.submit(commands.Approve(registration, ahead_of_waitlist=True))

    def change(self, spec):
        change = commands.ChangeEvent(spec, self.partition.event(self.id).version)
        assert self.submit(change).decision.refusal is None

    def set_prices(self, **prices):
        ticket_types = (
            replace(each, price_minor=prices.get(each.key, each.price_minor))
            for each in self.spec.ticket_types
        )
        self.change(replace(self.spec, ticket_types=tuple(ticket_types)))

    def prices_of(self, registration):
        return [item.price_minor for item in self.partition.registration(registration).items]

    @property
    def spec(self):
        return self.partition.event(self.id).spec

    @property
    def statuses(self):
        return self.partition.statuses(self.id)


def closed_with_a_returned_seat(**options):
    event = FullEvent(**options)
    event.order()
    event.submit(commands.CloseEvent())
    event.submit(commands.Cancel(event.first))
    return event


@pytest.mark.parametrize("fields", [{}, {"device": "dev_1"}], ids=["organizer", "box office"])
def test_staff_give_out_a_seat_that_the_closed_sale_leaves_empty(fields):
    event = closed_with_a_returned_seat()
    event.add_guest(while_closed=True, **fields)
    assert event.statuses == ["cancelled", "waitlisted", "confirmed"]
    assert event.add_guest(while_closed=True, device="dev_1").decision.refusal is Refusal.FULL


def test_rebooked_order_still_queues_while_the_sale_is_closed():
    event = closed_with_a_returned_seat()
    event.add_guest(order="ord_1")
    assert "confirmed" not in event.statuses


def test_only_staff_move_a_ticket_into_an_idle_seat():
    event = FullEvent(
        pools=(PoolSpec("main", 1), PoolSpec("side", 1)),
        ticket_types=(make_ticket_type("std"), make_ticket_type("side", "side")),
    )
    event.order()
    other = event.order("side")
    event.submit(commands.CloseEvent())
    event.submit(commands.Cancel(event.first))
    move = commands.Move(other, 3, "std")
    assert event.submit(move, actor=Actor.REGISTRANT, holder=1).decision.refusal is not None
    assert event.submit(move).decision.refusal is None


@pytest.mark.parametrize("has_begun", [False, True])
def test_paused_waitlist_keeps_its_claim_until_the_slot_begins(has_begun):
    row = ProgrammeItem("11:00", event_spec().title, slots=SlotRow("tour", 60, 4, 1, ("std",)))
    partition = Partition()
    event = partition.create(event_spec(2, programme=(row,), waitlist=Waitlist(size=5)))

    def order(person, slot, **fields):
        request = commands.Register(person, dummy_payload(person), ("std",), 1, slots=(slot,), **fields)
        return partition.submit(request, event).decision.subject

    first = order("ada", "tour/1")
    order("bob", "tour/1")
    partition.submit(commands.CloseEvent(), event)
    partition.submit(commands.Cancel(first), event)
    order("eve", "tour/3", while_closed=True)
    if has_begun:
        partition.now_ms = partition.event(event).spec.starts_ms() + 61 * 60_000
    order("rebooked", "tour/4", order="ord_1")
    assert partition.statuses(event).count("confirmed") == 1 + has_begun


def test_admitted_guests_get_exactly_the_missing_seats():
    event = FullEvent()
    event.order("std")
    judgement = event.add_guest("std", "std", ahead_of_waitlist=True)
    assert fact_kinds(judgement) == [FactKind.EVENT_CHANGED, FactKind.REGISTRATION_CONFIRMED]
    decision, admission = judgement.decision, judgement.facts[1]
    assert (decision.subject, decision.own_seq) == (admission.registration.id, decision.first_seq + 1)
    assert admission.reason == ADMITTED_AHEAD
    assert event.spec.pools == (PoolSpec("main", 3),)
    event.submit(commands.ContinuePromotions())
    assert event.statuses == ["confirmed", "waitlisted", "confirmed"]


def test_admission_covers_a_capacity_that_was_lowered_below_the_taken_seats():
    event = FullEvent(seats=3)
    event.change(with_capacity(event.spec, main=1))
    event.add_guest(ahead_of_waitlist=True)
    assert event.spec.pools == (PoolSpec("main", 4),)


def test_waiting_order_is_admitted_once():
    event = FullEvent()
    _, chosen = event.order(), event.order()
    assert fact_kinds(event.admit(chosen)) == [FactKind.EVENT_CHANGED, FactKind.REGISTRATION_PROMOTED]
    again = event.admit(chosen)
    assert (again.decision.refusal, again.facts) == (None, [])
    assert event.statuses == ["confirmed", "waitlisted", "confirmed"]
    assert event.spec.pools == (PoolSpec("main", 2),)


def test_application_is_approved_ahead_of_the_waitlist():
    event = FullEvent()
    event.order()
    event.change(replace(event.spec, needs_approval=True))
    event.admit(event.order())
    assert event.statuses == ["confirmed", "waitlisted", "confirmed"]


def test_buyer_cannot_use_the_option_and_a_refused_guest_adds_no_seats():
    event = FullEvent(tickets_per_person=1)
    assert (
        event.add_guest("std", "std", ahead_of_waitlist=True).decision.refusal is Refusal.TICKETS_PER_PERSON
    )
    event.add_guest(ahead_of_waitlist=True, actor=Actor.REGISTRANT)
    assert event.statuses == ["confirmed", "waitlisted"]
    assert event.spec.pools == (PoolSpec("main", 1),)


def test_seating_plan_does_not_grow_but_gives_its_free_seats():
    event = FullEvent(seats=2, hall="[main]\nA: 1-2")
    pair = event.order("std", "std")
    assert event.admit(pair).decision.refusal is Refusal.FULL
    assert event.add_guest(ahead_of_waitlist=True).decision.refusal is Refusal.FULL
    event.submit(commands.Cancel(event.first, ticket_number=1))
    assert event.add_guest(ahead_of_waitlist=True).facts[0].registration.items[0].seat


def test_nobody_overtakes_from_the_closing_of_a_draw_until_no_entry_waits():
    draw = PartitionDraw(capacity=1, waitlist=Waitlist(size=5))
    entries = [draw.enter() for _ in range(3)]
    guest = commands.Register("guest", PAYLOAD, ("std",), 1, ahead_of_waitlist=True, while_closed=True)
    draw.close()
    assert draw.submit(guest, Actor.ORGANIZER).decision.refusal is Refusal.DRAW_HAS_PRIORITY
    draw.finish()
    winner, *waiting = sorted(entries, key=lambda entry: draw.partition.registration(entry).entry.place)
    for command in (guest, commands.Approve(waiting[1], ahead_of_waitlist=True)):
        assert draw.submit(command, Actor.ORGANIZER).decision.refusal is Refusal.DRAW_HAS_PRIORITY
    draw.submit(commands.CloseEvent())
    draw.submit(commands.Cancel(winner))
    at_door = commands.Register("guest", PAYLOAD, ("std",), 1, while_closed=True, device="dev_1")
    assert draw.submit(at_door, Actor.ORGANIZER).decision.refusal is Refusal.FULL
    for entry in waiting:
        draw.submit(commands.Cancel(entry))
    assert draw.submit(guest, Actor.ORGANIZER).decision.refusal is None


def priced_event(*other_types, **changes):
    ticket_types = (make_ticket_type("std", price_minor=40_000), *other_types)
    return FullEvent(3, ticket_types=ticket_types, payment=PaymentTerms(at_door=True), **changes)


@pytest.mark.parametrize(("new_minor", "charged_minor"), [(4_000, 4_000), (50_000, 40_000)])
def test_promoted_ticket_gets_only_a_lower_price(new_minor, charged_minor):
    event = priced_event()
    waiting = event.order()
    event.set_prices(std=new_minor)
    assert event.prices_of(event.first) == [40_000] * 3
    event.submit(commands.Cancel(event.first))
    assert event.prices_of(waiting) == [charged_minor]


def test_lowered_price_keeps_its_discounts():
    half = AccessCode("half", discount=Discount(DiscountKind.PERCENT, 5_000), locks=False)
    event = priced_event(
        access_codes=(half,),
        codes_by_ticket_type=True,
        quantity_discounts=(QuantityDiscount(min_tickets=2, percent=10),),
    )
    with_code, pair = event.order(access_code="half"), event.order("std", "std")
    event.set_prices(std=4_000)
    event.submit(commands.Cancel(event.first))
    assert (event.prices_of(with_code), event.prices_of(pair)) == ([2_000], [4_000, 3_600])


def test_chosen_waived_and_paid_prices_stay():
    event = priced_event(make_ticket_type("open", price_minor=3_000, minimum_minor=500))
    chosen, paid = event.order("open", prices=(2_500,)), event.order()
    event.submit(commands.RecordPayment(paid, event.partition.registration(paid).person, 40_000))
    free = event.add_guest(arrangement=Arrangement.FREE).decision.subject
    event.set_prices(std=4_000, open=1_000)
    event.submit(commands.Cancel(event.first))
    assert event.statuses[1:] == ["confirmed"] * 3
    assert [event.prices_of(order) for order in (chosen, paid, free)] == [[2_500], [40_000], [0]]
