"""Tests that the checkout for several dates of a series offers and charges the same as for each date alone.

The samples are a €20 class, two add-ons or extras (a €3 mat and a €9 massage) and the half-price code MEMBER.
In the form, which `Outline` parses, `n.<type>` is a number of tickets, `d.<event>` selects a date, and `s0.`
prefixes the first ticket's fields. `redraw` redisplays the form without ordering, and a `spot` is a numbered
seat.
"""

import re
from random import Random

import pytest

from tests.support.platform import order_body, running_platform
from tests.support.seats import THEATRE, party
from tests.support.series.subscriptions import (
    MASSAGE,
    MAT,
    MEMBER,
    STANDARD,
    YOGA,
    details_page,
    last_orders,
    slot_row,
    submit,
    three_dates,
)
from tests.support.site.order_page import main_text
from tests.support.site.outline import Outline
from veltrix.features.series.bookings.operations import BookingOperations

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


def random_sale(random):
    """Return the settings of a series, a selection of its tickets, and the buyer's further input."""
    early = STANDARD | {"key": "early", "pools": ["main", "early"], "price": {"amount_minor": 1333}}
    donor = STANDARD | {"key": "donor", "minimum_minor": 500}
    sizes = {"main": 24, "spa": 27, "early": random.randint(1, 3), "mats": random.randint(1, 3)}
    settings = {
        "pools": [{"key": key, "capacity": size} for key, size in sizes.items()],
        "categories": [early, STANDARD | {"after": "early"}, donor, MAT],
        "access_codes": [MEMBER | {"uses": random.randint(1, 3)}],
        "programme": [],
        "waitlist": random.choice([None, {"size": 5}]),
    }
    count = random.randint(1, 3)
    typed = {}
    selection = {"n.early": count, "n.mat": random.randint(0, count), "code": random.choice(["", "MEMBER"])}
    if random.getrandbits(1):
        settings["quantity_discounts"] = [{"min_tickets": 2, "percent": random.choice([15, 60])}]
    if random.getrandbits(1):
        settings |= THEATRE
    if random.getrandbits(1):
        settings["programme"].append(slot_row("entry", "donor"))
        selection |= {"n.donor": 1, "slot": "entry/2"}
        typed[f"s{count}.price.donor"] = random.choice(["7", "31.50"])
    if random.getrandbits(1):
        settings["categories"].append(MASSAGE)
        settings["programme"].append(slot_row("massage", "massage"))
        typed["s0.t.massage.3"] = "massage/3"
    if random.getrandbits(1):
        questions = [
            {"key": scope, "kind": "text", "label": scope, "scope": scope}
            for scope in ("registration", "seat")
        ]
        settings["form"] = {"questions": questions}
        typed |= {"q.registration": "By bike", "s0.q.seat": "Beginner"}
    return settings, selection, typed


async def place_competing_orders(platform, events, random):
    """Use up a random share of the early tickets, mats and code uses on all dates but one."""
    for event in random.sample(events, len(events) - 1):
        for number in range(random.randint(0, 3)):
            ticket = {"category": random.choice(["early", "std"]), "addons": random.choice([[], ["mat"]])}
            await platform.register(
                event,
                order_body(f"Guest{number}", payment="at_door", access_code=random.choice([None, "MEMBER"]))
                | {"seats": [ticket]},
            )


async def buy(platform, path, selection, typed):
    """Complete both checkout steps. Return the names of the visible fields and the total shown, in cents."""
    first_page = (await platform.public.get(path)).text
    page = await details_page(platform, path, selection)
    if 'id="new_code-error"' in page:  # the code is used up on this date
        page = await details_page(platform, path, selection | {"code": ""})
    page = (await submit(platform, path, page, typed | {"redraw": "en"})).text
    ordered = await submit(platform, path, page)
    assert ordered.status_code == 303, main_text(ordered.text)
    fields = {name for name in Outline(first_page + page).fields if not name.startswith("d.")}
    fields |= {"seat map"} if 'value="spots"' in page else set()
    return {name.replace("n.std", "n.early") for name in fields}, int(Outline(page).hidden["total"])


async def order_summaries(platform, events):
    """Return (total in cents, answers, ticket details) for each event's latest order, omitting mats."""
    return [
        (
            order["payment"]["total_minor"],
            order["answers"],
            [
                [ticket.get(name) for name in ("category", "price", "slot", "answers")]
                for ticket in order["seats"]
                if ticket["category"] != "mat"
            ],
        )
        for order in await last_orders(platform, events)
    ]


@pytest.mark.alike(every=3)
@pytest.mark.parametrize(
    "seed", [*range(10), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(10, 100))]
)
async def test_dates_have_the_same_fields_and_prices_together_as_one_by_one(seed):
    """Two equal series are sold in both ways. Each charges the total that it showed."""
    settings, selection, typed = random_sale(Random(seed))
    async with running_platform() as platform:
        path, together = await three_dates(platform, slug="together", **settings)
        _, alone = await three_dates(platform, slug="alone", **settings)
        for events in together, alone:
            await place_competing_orders(platform, events, Random(seed))
        fields, total_minor = await buy(platform, path, selection, typed)
        singles = [await buy(platform, f"/e/{event}", selection, typed) for event in alone]
        assert fields == set().union(*(own_fields for own_fields, _ in singles))
        orders = await order_summaries(platform, together)
        assert orders == await order_summaries(platform, alone)
        assert total_minor == sum(minor for _, minor in singles) == sum(total for total, *_ in orders)


@pytest.mark.parametrize("waitlist", [None, {"size": 5}])
async def test_summary_names_the_date_on_which_code_and_add_on_are_unavailable(waitlist):
    """Bo takes the second date's only mat and code use. Ada pays €20 there and €11.50 on the other dates.

    Resubmitting the form returns the same order.
    """
    async with running_platform() as platform:
        path, events = await three_dates(platform, **YOGA, waitlist=waitlist)
        await platform.register(
            events[1],
            order_body("Bo", access_code="MEMBER") | {"seats": [{"category": "std", "addons": ["mat"]}]},
        )
        page = await details_page(platform, path, {"n.std": 1, "n.mat": 1, "code": "MEMBER"})
        assert "19:00 · €20 · without Rental mat, MEMBER" in main_text(page)
        assert "1 × Rental mat, 2 dates €6.00 €3.00" in main_text(page)
        assert "Total €43.00" in main_text(page)
        first, second = [await submit(platform, path, page) for _ in range(2)]
        assert first.headers["location"] == second.headers["location"]
        assert [total for total, *_ in await order_summaries(platform, events)] == [1150, 2000, 1150]


async def test_dates_that_need_a_code_are_booked_once_it_is_entered():
    """A wrong code keeps the chosen dates."""
    async with running_platform() as platform:
        path, events = await three_dates(platform, access_codes=[{"code": "MEMBER"}])
        page = await details_page(platform, path, {"n.std": 1, "new_code": "WRONG"})
        assert 'id="new_code-error"' in page
        page = (await platform.public.get(path, params=Outline(page).values | {"new_code": "MEMBER"})).text
        page = (await platform.public.get(path, params=Outline(page).values | {"step": "details"})).text
        assert (await submit(platform, path, page)).status_code == 303
        assert [order["status"] for order in await last_orders(platform, events)] == ["confirmed"] * 3


async def test_a_price_that_rises_after_the_page_checked_it_books_nothing(monkeypatch):
    """Only the processor that decides the command can detect this race."""
    async with running_platform() as platform:
        path, events = await three_dates(platform, **YOGA)
        page = await details_page(platform, path, {"n.std": 1})
        create_booking = BookingOperations.create_booking

        async def raise_price_then_book(*arguments):
            ticket_types = [STANDARD | {"price": {"amount_minor": 2100}}, MAT]
            await platform.organizer.patch(f"/v1/events/{events[2]}", json={"categories": ticket_types})
            return await create_booking(*arguments)

        monkeypatch.setattr(BookingOperations, "create_booking", raise_price_then_book)
        refused = await submit(platform, path, page)
        assert refused.status_code == 409
        assert "Total €61.00" in main_text(refused.text)
        assert [(await platform.ledger.event(event)).pools[0].taken for event in events] == [0] * 3
        assert (await submit(platform, path, refused.text)).status_code == 303


async def test_a_buyer_who_just_misses_the_early_price_sees_the_new_total(monkeypatch):
    """The cached dates still have the last early ticket."""
    monkeypatch.setattr("veltrix.domain.limits.SERIES_PAGE_FRESH_S", 60)
    early = STANDARD | {"key": "early", "pools": ["main", "early"], "price": {"amount_minor": 1500}}
    pools = [{"key": "main", "capacity": 9}, {"key": "early", "capacity": 1}]
    async with running_platform() as platform:
        path, _ = await three_dates(platform, pools=pools, categories=[early, STANDARD | {"after": "early"}])
        faster, slower = [await details_page(platform, path, {"n.early": 1}) for _ in range(2)]
        await submit(platform, path, faster, {"email": "bo@example.org"})
        refused = await submit(platform, path, slower)
        assert "Total €60.00" in main_text(refused.text)
        assert "prices have changed" in main_text(refused.text)
        assert (await submit(platform, path, refused.text)).status_code == 303


@pytest.mark.parametrize("opens_map", [False, True])
async def test_booking_gets_the_same_seat_on_every_date(opens_map):
    """Row A is taken on one date, and row B on another."""
    async with running_platform() as platform:
        path, events = await three_dates(platform, **THEATRE)
        for event, row in zip(events[1:], "AB", strict=True):
            await platform.register(event, party("Bo", *(f"{row}/{seat}" for seat in range(1, 9))))
        page = await details_page(platform, path, {"n.std": 1})
        seat_choice = {}
        if opens_map:
            page = (await submit(platform, path, page, {"redraw": "spots"})).text
            seat_choice = {"s0.spot": "Stalls/C/8"}
            assert [f'value="Stalls/{row}/8"' in page for row in "ABC"] == [False, False, True]
        assert (await submit(platform, path, page, seat_choice)).status_code == 303
        seats = [order["seats"][0]["spot"] for order in await last_orders(platform, events)]
        assert seats == [seat_choice.get("s0.spot", "Stalls/C/4")] * 3


async def test_a_donation_is_charged_once_for_several_dates():
    async with running_platform() as platform:
        gift = STANDARD | {"key": "gift", "pools": [], "admits": 0}
        path, events = await three_dates(platform, **YOGA | {"categories": [gift, STANDARD]})
        _, total = await buy(platform, path, {"n.gift": 1, "n.std": 1}, {})
        assert total == 8_000
        assert [order["payment"]["total_minor"] for order in await last_orders(platform, events)] == [
            4_000,
            2_000,
            2_000,
        ]


@pytest.mark.parametrize("is_course", [False, True])
async def test_a_donation_without_tickets_is_ordered_for_the_first_date(is_course):
    async with running_platform() as platform:
        gift = STANDARD | {"key": "gift", "pools": [], "admits": 0}
        path, events = await three_dates(
            platform, **YOGA | {"categories": [gift, STANDARD], "returning": False}
        )
        series = f"/v1/series/{path.split('/')[3]}"
        assert (await platform.organizer.patch(series, json={"only_together": is_course})).is_success
        page = await details_page(platform, path, {"n.gift": 1})
        for _ in range(2):
            response = await submit(platform, path, page)
            assert response.status_code == 303, main_text(response.text)
        assert "ticket" not in main_text(page).lower()
        assert "Thank you" in (await platform.public.get(response.headers["location"])).text
        lists = [
            (await platform.organizer.get(f"/v1/events/{event}/registrations")).json() for event in events
        ]
        assert [[order["payment"]["total_minor"] for order in orders["items"]] for orders in lists] == [
            [2_000],
            [],
            [],
        ]


async def test_a_ticket_that_one_date_lacks_is_not_replaced_by_another():
    async with running_platform() as platform:
        box = STANDARD | {"key": "box", "pools": ["mats"]}
        path, events = await three_dates(platform, **YOGA | {"categories": [STANDARD, box]})
        await platform.register(events[0], order_body("Bo", ticket_type="box"))
        page = await details_page(platform, path, {"n.box": 1})
        assert "19:00: only 0 left." in main_text(page)
        assert 'name="email"' not in page


async def test_a_question_of_only_one_date_is_asked_for_that_date():
    """Otherwise the buyer could never give the required answer."""
    async with running_platform() as platform:
        path, events = await three_dates(platform)
        form = {
            "version": 2,
            "questions": [{"key": "meal", "kind": "text", "label": "Meal", "required": True}],
        }
        assert (await platform.organizer.patch(f"/v1/events/{events[2]}", json={"form": form})).is_success
        page = await details_page(platform, path, {"n.std": 1})
        assert 'id="q.meal-error"' in (await submit(platform, path, page)).text
        assert (await submit(platform, path, page, {"q.meal": "Soup"})).status_code == 303
        assert [order["answers"] for order in await last_orders(platform, events)] == [
            {},
            {},
            {"meal": "Soup"},
        ]


@pytest.mark.parametrize("nonsense", ["", "x|y|z", "-1", "9" * 30])
async def test_nonsense_in_any_field_causes_no_server_error(nonsense):
    """Hidden fields come from the browser too."""
    async with running_platform() as platform:
        path, _ = await three_dates(platform, **YOGA | THEATRE | {"access_codes": [MEMBER]})
        page = await details_page(platform, path, {"n.std": 1, "code": "MEMBER"})
        for number, name in enumerate([*Outline(page).hidden, "d.unknown", "ticket", "registered"]):
            fields = {"key": f"{Outline(page).hidden['key']}{number}", "again": "yes", name: nonsense}
            assert (await submit(platform, path, page, fields)).status_code < 500, name


@pytest.mark.parametrize(("uses", "prices"), [(1, ["1.50", "4.50", "3", "9"]), (2, ["1.50", "4.50"] * 2)])
async def test_extras_show_the_full_price_for_tickets_beyond_the_uses_of_a_code(uses, prices):
    """Each of two tickets is offered a mat and a massage, on one date and on several."""
    async with running_platform() as platform:
        massage = slot_row("massage", "massage")
        massage["slots"]["count"] = 1
        path, events = await three_dates(
            platform,
            pools=YOGA["pools"],
            categories=[STANDARD, MAT, MASSAGE],
            programme=[massage],
            access_codes=[MEMBER | {"uses": uses}],
        )
        for checkout in path, f"/e/{events[0]}":
            page = await details_page(platform, checkout, {"n.std": 2, "n.mat": 1, "code": "MEMBER"})
            assert re.findall(r"€([0-9.]+)", main_text(page).partition("Ticket 1 of 2")[2])[:4] == prices
