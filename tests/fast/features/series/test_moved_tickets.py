"""Tests that a ticket moved to another date keeps its price, access code, discount, refund terms and answers.

`priced_series` creates six weekly dates with €40 tickets, fully refundable until 24 hours before the start.
To return a ticket is to cancel it as its holder. `rules` is the version of the decision rules, and `accepted`
asserts success and returns the JSON body.
"""

import asyncio
from random import Random
from unittest.mock import patch

import pytest

from tests.support.clock import wall_clock
from tests.support.payments.shop import start_online_payment
from tests.support.platform import order_body, running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.date_changes import fetch_registration
from tests.support.series.passes import post_as_holder
from tests.support.series.priced_series import (
    EARLY_BIRD,
    accepted,
    as_staff,
    change_event,
    paid_order,
    priced_series,
    ticket_type,
)
from tests.support.series.processes import IN_REQUEST, Process, simulate
from tests.support.site.order_page import main_text
from veltrix.domain import limits

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
HALF_PRICE_CODE = {"code": "HALF", "discount": {"percent": 50}}
DIET = {"key": "diet", "label": "Diet", "required": True, "scope": "seat"}


def seeds(quick, full):
    """Return `full` seeds as test parameters, all but the first `quick` marked as slow."""
    return [pytest.param(seed, marks=[pytest.mark.slow] * (seed >= quick)) for seed in range(full)]


async def move(platform, link, event):
    """Move an order to another date, and return its new link."""
    return accepted(await post_as_holder(platform, link, "other-dates", event=event))["link"]


async def cancel_tickets_in_turn(platform, link, indexes):
    """Cancel the tickets at `indexes` in turn. Return (refund, remaining total) in cents after each."""
    tickets = (await fetch_registration(platform, link))["seats"]
    amounts = []
    for index in indexes:
        returned = accepted(await post_as_holder(platform, link, "cancel", seat=tickets[index]["number"]))
        payment = returned["registration"]["payment"]
        amounts.append((payment.get("refund_minor", 0), payment["total_minor"]))
    return amounts


def random_terms(random):
    count = random.randint(0, 3)
    hours = sorted(random.sample([24, 120, 240, 480, 720], count), reverse=True)
    percents = sorted(random.sample([100, 80, 50, 20], count), reverse=True)
    discount = {
        "min_tickets": 2,
        "percent": random.choice([25, 50]),
        "all_tickets": random.random() < 0.5,
    }
    return {
        "refund_steps": [
            {"hours": hour, "percent": percent} for hour, percent in zip(hours, percents, strict=True)
        ],
        "quantity_discounts": [discount] * random.randint(0, 1),
    }


@pytest.mark.parametrize("seed", seeds(quick=12, full=100))
async def test_moved_and_unmoved_orders_get_the_same_refunds(seed):
    """Of two equal orders, one moves to earlier or later dates, whose terms and prices may differ."""
    random = Random(seed)
    async with running_platform() as platform:
        _, events = await priced_series(platform, access_codes=[HALF_PRICE_CODE], **random_terms(random))
        origin, *targets = random.sample(events, random.randint(2, 3))
        count = random.randint(1, 3)
        code = random.choice([None, "HALF"])
        unmoved_link, moved_link = [
            await paid_order(platform, origin, name, count, access_code=code) for name in ("Ada", "Bo")
        ]
        for event in (origin, *targets):
            if random.random() < 0.5:
                ticket_types = [ticket_type("std", random.choice([3000, 4000, 5000]))]
                await change_event(platform, event, categories=ticket_types, **random_terms(random))
        first_start_ms = (await platform.ledger.event(events[0])).event.spec.starts_ms()
        wall_clock.move_to(first_start_ms - random.choice([3, 50, 200, 900]) * 3_600_000)
        for target in targets:
            moved_link = accepted(await as_staff(platform, moved_link, "other-dates", event=target))["link"]
        indexes = random.sample(range(count), count)
        assert await cancel_tickets_in_turn(platform, moved_link, indexes) == await cancel_tickets_in_turn(
            platform, unmoved_link, indexes
        )


async def test_refund_deadlines_of_the_purchase_count_from_the_new_date():
    """The organizer has lowered the terms since, and the original date is over."""
    async with running_platform() as platform:
        _, events = await priced_series(platform)
        link = await paid_order(platform, events[0])
        for event in events[0], events[2]:
            await change_event(platform, event, refund_steps=[{"hours": 24, "percent": 50}])
        link = await move(platform, link, events[2])
        wall_clock.move_to((await platform.ledger.event(events[1])).event.spec.starts_ms())
        assert await cancel_tickets_in_turn(platform, link, [0]) == [(4000, 0)]


@pytest.mark.parametrize("seed", seeds(quick=3, full=20))
async def test_a_moved_ticket_keeps_its_codes_use_on_the_original_date(seed):
    """A code's use counts on the date of purchase, and only cancelling an unmoved order frees it."""
    random = Random(seed)
    async with running_platform() as platform:
        _, events = await priced_series(platform, access_codes=[HALF_PRICE_CODE | {"uses": 2}])
        uses = dict.fromkeys(events[:3], 0)
        orders = []
        for step in range(16):
            event = random.choice(list(uses))
            if not orders or random.random() < 0.4:
                response = await platform.register(
                    event, order_body(f"P{step}", access_code="HALF", payment="at_door")
                )
                assert response.is_success == (uses[event] < 2)
                if response.is_success:
                    uses[event] += 1
                    orders.append((response.json()["link"], event, False))
                continue
            link, current_event, has_moved = orders.pop(random.randrange(len(orders)))
            if event == current_event:
                accepted(await post_as_holder(platform, link, "cancel"))
                if not has_moved:
                    uses[event] -= 1
            else:
                orders.append((await move(platform, link, event), event, True))
            for date, expected in uses.items():
                view = accepted(await platform.organizer.get(f"/v1/events/{date}"))
                assert view["access_codes"][0]["used"] == expected


async def test_a_single_use_code_gives_one_ticket():
    """The new date's own code with the same number stays unused."""
    async with running_platform() as platform:
        batch = {"key": "gifts", "count": 1, "discount": {"percent": 100}}
        _, events = await priced_series(platform, code_batches=[batch])
        first, second = [
            accepted(await platform.organizer.get(f"/v1/events/{event}/code-batches/gifts"))["codes"][0][
                "code"
            ]
            for event in events[:2]
        ]
        await move(platform, await paid_order(platform, events[0], access_code=first), events[1])
        again = await platform.register(events[0], order_body("Bo", access_code=first))
        assert "access_code_used_up" in again.text
        accepted(await platform.register(events[1], order_body("Bo", access_code=second)))


async def test_a_moved_code_still_lowers_the_price_of_an_upgrade():
    async with running_platform() as platform:
        ticket_types = [ticket_type("std", 4000), ticket_type("vip", 9000)]
        _, events = await priced_series(platform, categories=ticket_types, access_codes=[HALF_PRICE_CODE])
        link = await paid_order(platform, events[0], access_code="HALF", payment="at_door")
        link = await move(platform, await move(platform, link, events[1]), events[2])
        upgraded = accepted(await as_staff(platform, link, "move", seat=1, category="vip"))
        assert upgraded["registration"]["payment"]["total_minor"] == 4500


@pytest.mark.parametrize(
    "target_settings",
    [
        {"form": {"version": 2, "questions": [DIET, DIET | {"key": "size"}]}},
        {"form": {"version": 2, "questions": []}},
        {"seats_per_registration": 1},
        {"seats_per_registration": 1, "seats_per_person": 1},
        {"access_codes": [{"code": "MEMBER"}]},
        {"payment": {"at_door": True, "transfer": None}},
        {"windows": [{"closes_at": "2020-01-01T00:00:00Z"}]},
        {"categories": [ticket_type("std", 3000)]},
        {"categories": [ticket_type("std", 0)], "payment": None, "refund_steps": []},
    ],
)
async def test_the_conditions_of_a_new_purchase_do_not_refuse_a_move(target_settings):
    """The order keeps its answers, its price and its refund, although a guest has yet to answer."""
    async with running_platform() as platform:
        _, events = await priced_series(platform, form={"questions": [DIET]})
        tickets = [
            {"category": "std", "answers": {"diet": "vegan"}},
            {"category": "std", "answers_later": True},
        ]
        link = accepted(
            await platform.register(events[0], order_body(payment="transfer") | {"seats": tickets})
        )["link"]
        accepted(await as_staff(platform, link, "payments", amount_minor=8000))
        await change_event(platform, events[1], **target_settings)
        link = await move(platform, link, events[1])
        moved = await fetch_registration(platform, link)
        assert (moved["status"], moved["seats"][0]["answers"]) == ("confirmed", {"diet": "vegan"})
        assert await cancel_tickets_in_turn(platform, link, [0]) == [(4000, 4000)]


async def test_only_staff_can_move_to_a_pricier_unopened_closed_or_already_booked_date():
    async with running_platform() as platform:
        _, events = await priced_series(platform)
        await change_event(platform, events[1], windows=[{"opens_at": "2031-03-01T00:00:00Z"}])
        accepted(await platform.organizer.post(f"/v1/events/{events[2]}/close"))
        await paid_order(platform, events[3])
        await change_event(platform, events[4], categories=[ticket_type("std", 5000)])
        link = await paid_order(platform, events[0])
        for event in events[1:5]:
            assert (await post_as_holder(platform, link, "other-dates", event=event)).status_code == 409
            link = accepted(await as_staff(platform, link, "other-dates", event=event))["link"]
        assert (await fetch_registration(platform, link))["payment"]["total_minor"] == 4000


async def test_early_bird_tickets_move_to_the_next_price_step():
    """The tickets keep their price and quantity discount."""
    async with running_platform() as platform:
        discount = {"min_tickets": 2, "percent": 50, "categories": ["early"]}
        _, events = await priced_series(platform, quantity_discounts=[discount], **EARLY_BIRD)
        await paid_order(platform, events[1], "Bo", 1, "early")
        link = await paid_order(platform, events[0], "Ada", 2, "early")
        offers = accepted(await platform.public.get(f"/v1/registrations/{link}/other-dates"))["items"]
        assert offers[0]["event"] == events[1]
        link = await move(platform, link, offers[0]["event"])
        assert (await fetch_registration(platform, link))["payment"]["total_minor"] == 4500
        assert await cancel_tickets_in_turn(platform, link, [0]) == [(1500, 3000)]


@pytest.mark.parametrize("step", ["hold-seats", "plan-departure", "leave", "join"])
async def test_a_change_that_began_under_rules_12_finishes_after_the_update(step):
    """The job stopped just before this step. The order keeps its terms, although the target refunds half."""
    async with running_platform(snapshot=f"rebooking/before-{step}") as platform:
        link, target = platform.recorded["link"], platform.recorded["target"]
        await asyncio.sleep(limits.JOB_LEASE_S)
        assert await cancel_tickets_in_turn(platform, await move(platform, link, target), [0]) == [(4000, 0)]
        assert (await fetch_registration(platform, link))["status"] == "cancelled"


@pytest.mark.parametrize("seed", seeds(quick=1, full=4))
def test_a_crash_at_any_step_leaves_exactly_one_valid_ticket(seed):
    """The process is killed after each of its writes in turn. Two tickets are never valid together."""
    intermediate_states = {("confirmed", "held"), ("cancelled", "held")}

    async def start_counting_writes(process):
        IN_REQUEST.set(True)
        await process.service.start()

    async def scenario(simulation):
        platform = simulation.platform
        interrupted_states = set()
        _, (origin, target, *_) = await priced_series(platform, access_codes=[HALF_PRICE_CODE])
        writes = 1
        for order_count in range(1, 40):
            link = await paid_order(platform, origin, f"P{order_count}", access_code="HALF")
            process = Process(simulation)
            await process.run(start_counting_writes(process))
            await asyncio.sleep(5)  # the writes of its start would shift the count, and so skip a step
            process.writes_left = writes
            with patch.dict(platform.service.jobs.kinds, clear=True):  # or the main process may claim the job
                response = await process.post(f"/v1/registrations/{link}/other-dates", json={"event": target})
            if response:
                assert interrupted_states >= intermediate_states
                return
            writes += 1
            await asyncio.sleep(0.2)
            statuses = [
                status
                for event in (origin, target)
                for status in (await simulation.statuses(event))[order_count - 1 :]
            ]
            assert statuses.count("confirmed") <= 1
            interrupted_states.add(tuple(statuses))
            await asyncio.sleep(120)
            statuses = await simulation.statuses(origin) + await simulation.statuses(target)
            assert statuses.count("confirmed") == sum(await simulation.taken([origin, target])) == order_count
            payment = (await fetch_registration(platform, await move(platform, link, target)))["payment"]
            assert (payment["total_minor"], payment["paid_minor"]) == (2000, 2000)
        pytest.fail("the request never ends")

    simulate(scenario, seed)


def test_an_online_booking_with_two_orders_on_one_date_is_refunded_in_full():
    """The buyer moves one date twice and returns a ticket, and staff move another date onto the same one.

    Three tickets cost €36 each. Returning one ends the quantity discount, so the other two cost €40 each.
    """

    async def scenario(simulation):
        platform, provider = simulation.platform, simulation.provider
        accepted(
            await platform.organizer.put(
                "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
            )
        )
        discount = {"min_tickets": 3, "percent": 10, "all_tickets": True}
        _, events = await priced_series(
            platform, payment={"online": {"minutes": 30}}, quantity_discounts=[discount]
        )
        dates = [{"event": event, "seats": [{"category": "std"}] * 3} for event in events[:3]]
        booked = accepted(await book(platform, booking_body([], dates=dates, payment="online")))
        first, second, third = (date["link"] for date in booked["dates"])
        assert provider.pay((await start_online_payment(platform, first))["id"])
        await simulation.wait_hours(1)
        assert await simulation.statuses(events[1]) == ["confirmed"]
        moved = await move(platform, await move(platform, second, events[3]), events[4])
        await cancel_tickets_in_turn(platform, moved, [0])
        accepted(await as_staff(platform, third, "other-dates", event=events[4]))
        await asyncio.sleep(120)
        assert [page.refunded_minor for page in provider.pages.values()] == [3 * 3600 - 2 * 4000]
        assert await simulation.taken(events) == [3, 0, 0, 0, 5, 0]
        accepted(await platform.public.post(f"/v1/registrations/{first}/dates/cancel"))
        await asyncio.sleep(120)
        assert [page.refunded_minor for page in provider.pages.values()] == [9 * 3600]
        assert await simulation.taken(events) == [0] * 6

    simulate(scenario)


async def test_option_to_cancel_all_dates_does_not_show_a_single_dates_refund_terms():
    """The first date refunds only half, and the page is that of the second."""
    async with running_platform() as platform:
        _, events = await priced_series(platform)
        await change_event(platform, events[0], refund_steps=[{"hours": 24, "percent": 50}])
        link = accepted(await book(platform, booking_body(events[:2], payment="transfer")))["dates"][1][
            "link"
        ]
        accepted(await as_staff(platform, link, "dates/payments", amount_minor=8000))
        this_date, all_dates = main_text((await platform.public.get(f"/r/{link}/cancel")).text).split(
            "All dates"
        )[:2]
        assert "Full refund until" in this_date
        assert "You get €60 back" in all_dates
        assert "Full refund until" not in all_dates
