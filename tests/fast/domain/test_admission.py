"""Tests that every path to a ticket (box office, waitlist, approval, late payment and so on) applies the
checkout's availability and price, except where organizers may override them.

A ticket has "lapsed" when its day or time slot is over or cancelled.

Each `by_*` function obtains tickets by one path and returns their (type, price in cents). Its `meanwhile`
callback changes the festival just before the tickets would be granted. With `prorated`, late joiners pay only
for the remaining days.

Commands go to an in-memory `Partition`, which returns a decision and its facts.
"""

from __future__ import annotations

from datetime import datetime
from random import Random

import pytest

from tests.support.domain.partition import (
    Partition,
    dummy_payload,
    event_spec,
    make_ticket_type,
    text,
)
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor, ChosenAddOn
from veltrix.domain.draws import protocol
from veltrix.domain.events.event import (
    AccessCode,
    BankTransfer,
    Day,
    Discount,
    DiscountKind,
    Draw,
    PaymentTerms,
    PoolSpec,
    Waitlist,
)
from veltrix.domain.events.programme import ProgrammeItem, SlotRow
from veltrix.domain.events.terms import QuantityDiscount
from veltrix.domain.lapses import Lapses
from veltrix.domain.orders.registration import SEATED, Arrangement
from veltrix.domain.statement import if_moved, statement_of
from veltrix.domain.values import replace
from veltrix.lab.invariants.usable_tickets import unusable_tickets

DAYS = [
    Day(f"day-{n}", f"2027-05-{day:02}T10:00", f"2027-05-{day:02}T18:00")
    for n, day in enumerate((1, 8, 15), 1)
]
SECRET = "ab" * 32
SECOND_AT_HALF_PRICE = (QuantityDiscount(min_tickets=2, percent=50),)


def noon_ms(day):
    return int(datetime.fromisoformat(f"2027-{day}T12:00Z").timestamp() * 1000)


# A ticket lottery that is seeded by `SECRET` alone, without a public randomness beacon.
DRAW = Draw(closes_ms=noon_ms("04-28"), commitment=protocol.commitment(SECRET, None), beacon=False)


class Festival:
    """A festival on 1, 8 and 15 May, with these ticket types:

    - `all` is valid on all days, `first` on 1 May, and `timed` for an entry time on 1 May.
    - `chosen` is valid on all days, and its buyers choose the price.
    - `tour` (on 1 May) and `meal` are add-ons, which `addon_to=()` allows with any ticket.
    """

    def __init__(self, capacity=9, *, slots=True, **settings):
        rows = [
            SlotRow(key, minutes=30, count=1, capacity=places, ticket_types=(key,), day="day-1")
            for key, places in (("timed", 9), ("tour", 1))
        ]
        spec = event_spec(
            time_zone="UTC",
            pools=(PoolSpec("main", capacity), PoolSpec("extras", capacity=99)),
            ticket_types=(
                make_ticket_type("all", price_minor=9000),
                make_ticket_type("first", price_minor=4000, valid_days=("day-1",)),
                make_ticket_type("timed", price_minor=4000),
                make_ticket_type("chosen", price_minor=12_000, minimum_minor=1000),
                make_ticket_type("tour", "extras", price_minor=500, addon_to=()),
                make_ticket_type("meal", "extras", price_minor=700, addon_to=()),
            ),
            programme=tuple(ProgrammeItem("10:00", text(row.key), slots=row) for row in rows if slots),
            payment=PaymentTerms(
                transfer=BankTransfer("Club", "DE89370400440532013000", days=14), at_door=True
            ),
            **{"waitlist": Waitlist(1000)} | settings,
        )
        self.partition = Partition()
        self.set_date("04-01")
        self.event = self.partition.create(spec.with_days(DAYS))
        self.state = self.partition.state_of(self.event)

    def set_date(self, day):
        self.partition.now_ms = noon_ms(day)

    def submit(self, command, actor=Actor.ORGANIZER):
        """Submit a command. A registrant acts as the order's first holder, its original buyer."""
        return self.partition.submit(
            command, self.event, actor=actor, holder=1 if actor is Actor.REGISTRANT else None
        )

    def order(self, *tickets, actor=Actor.REGISTRANT, **fields):
        return self.submit(
            commands.Register("ada", dummy_payload("cmd_ada"), tickets, form_version=1, **fields), actor
        ).decision.subject

    def expire(self, order):
        self.partition.now_ms = self.stored(order).hold_deadline_ms
        self.submit(commands.ExpireHold(order, self.stored(order).hold_number), Actor.SYSTEM)
        assert self.stored(order).status == "expired"

    def draw(self):
        for command in (commands.CloseDraw(), commands.RevealDraw(SECRET), commands.ContinuePromotions()):
            assert self.submit(command, Actor.SYSTEM).decision.refusal is None

    def stored(self, order):
        return self.state.registrations.get(order)

    def granted_tickets(self, order):
        """Return the ticket type and price of each ticket or add-on that occupies capacity."""
        stored = self.stored(order)
        tickets = stored.items if stored and stored.status in SEATED else ()
        return [(ticket.ticket_type, ticket.price_minor) for ticket in tickets if ticket.has_place]


def nothing_happens(festival):
    festival.set_date("04-29")


def first_day_passes(festival):
    festival.set_date("05-03")


def first_day_is_cancelled(festival):
    festival.set_date("04-27")
    assert festival.submit(commands.CancelDay("day-1", refund=True)).facts


def by_checkout(tickets, meanwhile, **settings):
    meanwhile(festival := Festival(**settings))
    return festival.granted_tickets(festival.order(*tickets))


def by_box_office(tickets, meanwhile, **settings):
    meanwhile(festival := Festival(**settings))
    return festival.granted_tickets(festival.order(*tickets, actor=Actor.ORGANIZER, device="door"))


def by_organizer(tickets, meanwhile, **settings):
    meanwhile(festival := Festival(**settings))
    return festival.granted_tickets(festival.order(*tickets, actor=Actor.ORGANIZER))


def by_added_ticket(tickets, meanwhile, **settings):
    festival = Festival(**settings)
    order = festival.order("all")
    meanwhile(festival)
    festival.submit(commands.AddTicket(order, *tickets))
    return festival.granted_tickets(order)[1:]


def by_waitlist(tickets, meanwhile, **settings):
    festival = Festival(capacity=2, **settings)
    holder, order = festival.order("all", "all"), festival.order(*tickets)
    meanwhile(festival)
    festival.submit(commands.Cancel(holder))
    return festival.granted_tickets(order)


def by_approval(tickets, meanwhile, *, declined=False, **settings):
    festival = Festival(needs_approval=True, **settings)
    order = festival.order(*tickets)
    if declined:
        festival.submit(commands.Decline(order, "ada"))
    meanwhile(festival)
    festival.submit(commands.Approve(order, "ada"))
    return festival.granted_tickets(order)


def by_approval_after_declining(tickets, meanwhile, **settings):
    return by_approval(tickets, meanwhile, declined=True, **settings)


def by_late_payment(tickets, meanwhile, **settings):
    festival = Festival(**settings)
    festival.expire(order := festival.order(*tickets))
    meanwhile(festival)
    festival.submit(commands.RecordPayment(order, "ada", amount_minor=13_000))
    return festival.granted_tickets(order)


DEFERRED_PATHS = [by_waitlist, by_approval, by_approval_after_declining, by_late_payment]
ORGANIZER_PATHS = [by_organizer, by_added_ticket]


@pytest.mark.parametrize("meanwhile", [nothing_happens, first_day_passes, first_day_is_cancelled])
@pytest.mark.parametrize("ticket", ["first", "timed"])
@pytest.mark.parametrize("admit", [by_checkout, by_box_office, *ORGANIZER_PATHS, *DEFERRED_PATHS])
def test_nobody_gets_a_cancelled_day_and_only_organizers_a_past_one(admit, ticket, meanwhile):
    """Organizers may record a past visit."""
    is_granted = meanwhile is nothing_happens or (meanwhile is first_day_passes and admit in ORGANIZER_PATHS)
    assert admit([ticket], meanwhile) == [(ticket, 4000)] * is_granted


@pytest.mark.parametrize("admit", DEFERRED_PATHS)
def test_a_party_loses_only_its_lapsed_tickets(admit):
    """The ticket for all days keeps its price."""
    assert admit(["first", "all"], first_day_passes) == [("all", 9000)]


@pytest.mark.parametrize(("tickets", "refundable_minor"), [(["first"], 13_000), (["first", "all"], 4000)])
def test_a_late_payment_for_a_lapsed_ticket_can_be_refunded(tickets, refundable_minor):
    """Only what the regained tickets cost is spent."""
    festival = Festival()
    festival.expire(order := festival.order(*tickets))
    first_day_passes(festival)
    festival.submit(commands.RecordPayment(order, "ada", amount_minor=13_000))
    statement = statement_of(festival.state.event, festival.stored(order))
    assert (statement.due_minor, statement.refundable_minor) == (0, refundable_minor)


def test_a_lapsed_party_that_does_not_fit_blocks_no_newcomer():
    """The party lapses through time alone, without any seat becoming free."""
    festival = Festival(capacity=2, waitlist=Waitlist(1))
    festival.order("all")
    waiting = festival.order("first", "first")
    assert not festival.granted_tickets(festival.order("all"))
    first_day_passes(festival)
    assert festival.granted_tickets(festival.order("all"))
    assert festival.stored(waiting).status == "cancelled"


def test_a_long_lapsed_waitlist_ends_in_bounded_decisions():
    """One decision handles a limited number of waiting orders, and sets `more` if others remain."""
    festival = Festival(capacity=1, waitlist=Waitlist(2 * limits.PROMOTIONS_PER_DECISION))
    for _ in range(limits.PROMOTIONS_PER_DECISION + 2):
        festival.order("first")
    first_day_passes(festival)
    judgements = [festival.submit(commands.ContinuePromotions(), Actor.SYSTEM) for _ in range(2)]
    assert [(len(step.facts), step.needs_continuation) for step in judgements] == [
        (limits.PROMOTIONS_PER_DECISION, True),
        (1, False),
    ]


def test_an_approval_drops_an_addon_whose_slot_is_over():
    """The add-on without a slot stays."""
    festival = Festival(needs_approval=True)
    order = festival.order(
        "all",
        addons=(
            ChosenAddOn(ticket_number=0, ticket_type="tour"),
            ChosenAddOn(ticket_number=0, ticket_type="meal"),
        ),
    )
    first_day_passes(festival)
    festival.submit(commands.Approve(order))
    assert festival.granted_tickets(order) == [("all", 9000), ("meal", 700)]


def test_a_late_payment_regains_no_addon_whose_slot_is_over():
    """The add-on's hold has ended with its slot."""
    festival = Festival()
    order = festival.order("all")
    festival.submit(commands.RecordPayment(order, "ada", amount_minor=9000))
    festival.set_date("04-29")
    festival.submit(commands.ChooseAddOn(order, ticket_number=1, ticket_type="tour"), Actor.REGISTRANT)
    festival.set_date("05-01")
    assert festival.submit(commands.ExpireHold(order, festival.stored(order).hold_number), Actor.SYSTEM).facts
    festival.submit(commands.RecordPayment(order, "ada", amount_minor=500))
    assert festival.granted_tickets(order) == [("all", 9000)]


@pytest.mark.parametrize(
    ("ticket", "day", "refusal"),
    [
        ("first", "05-03", "category_not_on_sale"),
        ("timed", "05-03", "category_not_on_sale"),
        ("timed", "05-01", None),
    ],
)
def test_addons_are_sold_after_the_entry_time_but_not_after_the_tickets_day(ticket, day, refusal):
    """A visitor who is inside can still buy a meal."""
    festival = Festival()
    order = festival.order(ticket)
    festival.set_date(day)
    assert (
        festival.submit(
            commands.ChooseAddOn(order, ticket_number=1, ticket_type="meal"), Actor.REGISTRANT
        ).decision.refusal
        == refusal
    )


def test_only_organizers_change_a_ticket_after_the_event():
    """A buyer could otherwise lower what is due for a past visit."""
    festival = Festival(slots=False)
    change = commands.Move(festival.order("all"), ticket_number=1, ticket_type="timed")
    festival.set_date("05-16")
    assert festival.submit(change, Actor.REGISTRANT).decision.refusal == "category_not_on_sale"
    assert festival.submit(change).decision.refusal is None


def test_a_hold_ends_with_its_last_day_despite_an_extension_or_a_grace_period():
    """Nobody is asked to pay for a day that is over."""
    festival = Festival(transfer_grace_days=7)
    festival.set_date("04-29")
    order = festival.order("first")
    festival.submit(commands.ExtendHold(order, 5 * 86_400))
    assert festival.stored(order).hold_deadline_ms == DAYS[0].planned_end_ms("UTC")
    festival.expire(order)


def test_entries_that_are_verified_after_a_cancellation_do_not_pay_for_that_day():
    """The day's refund job skips unverified draw entries."""
    festival = Festival(slots=False, draw=DRAW)
    orders = [festival.order("first"), festival.order("all")]
    first_day_is_cancelled(festival)
    for order in orders:
        festival.submit(commands.VerifyEntry(order, "ada", order), Actor.REGISTRANT)
    festival.set_date("04-29")
    festival.draw()
    assert [festival.granted_tickets(order) for order in orders] == [[], [("all", 6000)]]


def test_winners_of_a_delayed_draw_get_no_past_day():
    """An order without another ticket ends."""
    festival = Festival(slots=False, draw=DRAW)
    orders = [festival.order("first"), festival.order("first", "all")]
    for order in orders:
        festival.submit(commands.VerifyEntry(order, "ada", order), Actor.REGISTRANT)
    first_day_passes(festival)
    festival.draw()
    assert [festival.granted_tickets(order) for order in orders] == [[], [("all", 9000)]]
    assert festival.stored(orders[0]).status == "cancelled"


@pytest.mark.parametrize("admit", [by_checkout, by_box_office, by_waitlist, *ORGANIZER_PATHS])
def test_late_joiners_pay_for_the_remaining_days(admit):
    """Two of three days remain."""
    assert admit(["all"], first_day_passes, prorated=True) == [("all", 6000)]


@pytest.mark.parametrize("admit", [by_checkout, by_waitlist])
def test_late_joiners_get_their_quantity_discount(admit):
    """The discount applies to the price of the remaining days."""
    places = admit(["all", "all"], first_day_passes, prorated=True, quantity_discounts=SECOND_AT_HALF_PRICE)
    assert places == [("all", 6000), ("all", 3000)]


def test_a_promoted_late_joiner_keeps_list_price_and_code_and_is_refunded_only_own_days():
    """The price rises while the order waits. Later, a missed day and a bought day are cancelled."""
    code = AccessCode("friend", discount=Discount(DiscountKind.AMOUNT, value=1000), locks=False)
    festival = Festival(capacity=1, prorated=True, access_codes=(code,), codes_by_ticket_type=True)
    holder, order = festival.order("all"), festival.order("all", access_code="friend")
    event = festival.state.event
    raised = (replace(event.spec.ticket_types[0], price_minor=12_000), *event.spec.ticket_types[1:])
    assert festival.submit(
        commands.ChangeEvent(replace(event.spec, ticket_types=raised), event.version)
    ).facts
    first_day_passes(festival)
    festival.submit(commands.Cancel(holder))
    # Two thirds of the original 9,000, less the code's 1,000. Cancelling one of the two days halves that.
    for day, price_minor in (("day-1", 5000), ("day-2", 2500)):
        festival.submit(commands.CancelDay(day, refund=True))
        festival.submit(commands.RefundDay(order, day))
        assert festival.granted_tickets(order) == [("all", price_minor)]


@pytest.mark.parametrize(("percent", "price_minor", "status"), [(25, 3000, "held"), (50, 2000, "confirmed")])
def test_an_added_ticket_earns_the_discount_for_the_whole_order(percent, price_minor, status):
    """A hold is confirmed if its part payment covers the lower total."""
    festival = Festival(
        quantity_discounts=(QuantityDiscount(min_tickets=3, percent=percent, all_tickets=True),)
    )
    order = festival.order("first", "first")
    festival.submit(commands.RecordPayment(order, "ada", amount_minor=6000))
    festival.submit(commands.AddTicket(order, "first"))
    assert festival.granted_tickets(order) == [("first", price_minor)] * 3
    assert festival.stored(order).status == status


def test_an_upgrade_costs_the_checkouts_total_as_its_preview_says():
    """The discount passes to the cheaper ticket."""
    festival = Festival(quantity_discounts=SECOND_AT_HALF_PRICE)
    order = festival.stored(festival.order("first", "first"))
    event = festival.state.event
    preview = if_moved(event, order, order.items[1], event.spec.ticket_type("all"), festival.partition.now_ms)
    festival.submit(commands.Move(order.id, ticket_number=2, ticket_type="all"))
    assert festival.granted_tickets(order.id) == festival.granted_tickets(festival.order("first", "all"))
    # 9,000 for `all`, plus half of 4,000 for `first`.
    assert preview.total_minor() == 11_000


@pytest.mark.parametrize("price_minor", [1000, 8900, 9000])
def test_amounts_entered_by_the_organizer_override_proration_and_discounts(price_minor):
    """This includes an amount that equals the list price."""
    festival = Festival(prorated=True, quantity_discounts=SECOND_AT_HALF_PRICE)
    first_day_passes(festival)
    prices = (price_minor, price_minor)
    paid = festival.order("all", "all", actor=Actor.ORGANIZER, paid=True, prices=prices)
    assert festival.stored(paid).payment.paid_minor == sum(prices)
    for amounts in ({"prices": prices}, {"covered_minor": sum(prices)}):
        order = festival.order(
            "all", "all", actor=Actor.ORGANIZER, arrangement=Arrangement.PAID_ELSEWHERE, **amounts
        )
        assert sum(ticket.covered_minor for ticket in festival.stored(order).items) == sum(prices)
        assert festival.stored(order).total_minor() == 0


def test_a_ticket_whose_stated_amount_is_the_usual_price_counts_for_a_later_discount():
    """The console submits the displayed price as an explicit amount."""
    festival = Festival(quantity_discounts=SECOND_AT_HALF_PRICE)
    order = festival.order("first", actor=Actor.ORGANIZER, paid=True, prices=(4000,))
    festival.submit(commands.AddTicket(order, "first"))
    assert festival.granted_tickets(order) == [("first", 4000), ("first", 2000)]


@pytest.mark.parametrize("prorated", [False, True])
def test_an_added_ticket_with_a_chosen_price_does_not_pay_for_a_refunded_day(prorated):
    """Such a type has no price for late joiners that would leave the day out."""
    assert by_added_ticket(["chosen"], first_day_is_cancelled, prorated=prorated) == [("chosen", 8000)]


def test_an_upgrade_to_a_type_that_does_not_count_forfeits_the_quantity_discount():
    festival = Festival(quantity_discounts=SECOND_AT_HALF_PRICE)
    order = festival.order("all", "all")
    festival.submit(commands.Move(order, ticket_number=1, ticket_type="chosen"), Actor.REGISTRANT)
    assert festival.granted_tickets(order) == [("chosen", 12_000), ("all", 9000)]


def random_command(random, festival):
    tickets = tuple(random.choices(["all", "first", "timed"], k=random.randint(1, 2)))
    orders = list(festival.state.registrations.values())
    if not orders or random.random() < 0.4:
        addons = (ChosenAddOn(ticket_number=0, ticket_type=random.choice(["tour", "meal"])),)
        return commands.Register("ada", dummy_payload("cmd_ada"), tickets, form_version=1, addons=addons)
    if random.random() < 0.02:
        return commands.CancelDay("day-1", refund=True)
    order = random.choice(orders)
    return random.choice(
        [
            commands.Cancel(order.id),
            commands.Approve(order.id, "ada"),
            commands.Decline(order.id, "ada"),
            commands.ExpireHold(order.id, order.hold_number),
            commands.RecordPayment(order.id, "ada", amount_minor=19_000),
            commands.AddTicket(order.id, tickets[0]),
            commands.Move(order.id, order.items[0].number, tickets[0]),
            commands.ChooseAddOn(order.id, order.items[0].number, "tour"),
        ]
    )


def run_random_commands(seed, *, clear_caches=False):
    """Run 100 random commands, and return their facts and any invariant violations."""
    random = Random(seed)
    facts = []
    violations = []
    orders = {}
    festival = Festival(capacity=5, needs_approval=seed % 2 == 0, prorated=True)
    festival.set_date("04-19")
    for _ in range(100):
        festival.partition.advance_time(6 * 3600)
        if clear_caches:
            festival.state.lapses, festival.state.is_waitlist_checked = (
                Lapses(festival.state.event.spec),
                False,
            )
        command = random_command(random, festival)
        spec = festival.state.event.spec
        is_buyer = isinstance(command, commands.Register) and random.random() < 0.8
        for fact in festival.submit(command, Actor.REGISTRANT if is_buyer else Actor.ORGANIZER).facts:
            facts.append(fact)
            if after := fact.registration:
                violations += unusable_tickets(spec, orders.get(after.id), after, festival.partition.now_ms)
                orders[after.id] = after
    return facts, violations


def test_random_commands_admit_no_lapsed_ticket_with_warm_or_empty_caches(full):
    """The `full` fixture is true when pytest runs with `--full`."""
    for seed in range(200 if full else 12):
        assert run_random_commands(seed) == (run_random_commands(seed, clear_caches=True)[0], []), seed


@pytest.mark.parametrize("ending", ["is over", "is cancelled"])
def test_invariant_check_detects_rules_that_let_nothing_lapse(ending, monkeypatch):
    """This proves that the random commands reach past and cancelled days."""
    monkeypatch.setattr(Lapses, "offered_until_ms", lambda *_, **__: limits.CLOCK_MAX_MS)
    assert any(violation.endswith(ending) for seed in range(30) for violation in run_random_commands(seed)[1])
