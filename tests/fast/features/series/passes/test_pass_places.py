"""Tests booking a visit with a multi-visit pass: ticket types, access codes, entry times, seats and
questions.

The sample pass costs €30 for three visits to a series, and is sold through a separate event, `sale`. Price
steps are ticket types that follow each other; `EARLY_BIRD` has two early tickets before the standard price.
"""

import asyncio

import pytest

from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.seats import THEATRE
from tests.support.series.changes import change_later_dates
from tests.support.series.date_changes import fetch_registration
from tests.support.series.passes import OFFER, book, post_as_holder
from tests.support.series.priced_series import (
    EARLY_BIRD,
    accepted,
    change_event,
    paid_order,
    priced_series,
    ticket_type,
)
from tests.support.site.order_page import main_text
from tests.support.slots import MUSEUM, programme_item

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
PASS_TICKET_TYPE = "visits-3"
TIMED_ENTRY = {
    "categories": [ticket_type("std", 4000), {"key": "tour", "addon_to": []}],
    "programme": MUSEUM["programme"],
}


async def create_pass_sale(platform, **changes):
    """Create a series with passes. Return its id, the event that sells the passes, and the occurrences."""
    series, events = await priced_series(platform, **changes)
    sale = accepted(await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER))["event"]
    return series, sale, events


async def book_visit(platform, link, event, **choices):
    """Book a date with the pass, and return the new registration."""
    return await fetch_registration(
        platform, accepted(await post_as_holder(platform, link, "visits", event=event, **choices))["link"]
    )


async def test_passes_that_race_for_the_last_early_bird_place_all_get_a_place():
    """The pass's page still offers the date afterwards."""
    async with running_platform() as platform:
        _, sale, events = await create_pass_sale(platform, **EARLY_BIRD)
        *links, unused_pass_link = [
            await paid_order(platform, sale, f"P{number}", 1, PASS_TICKET_TYPE) for number in range(4)
        ]
        orders = await asyncio.gather(*(book_visit(platform, link, events[1]) for link in links))
        tickets = [order["seats"][0] for order in orders]
        assert sorted(ticket["category"] for ticket in tickets) == ["early", "early", "std"]
        assert {ticket["price"]["amount_minor"] for ticket in tickets} == {0}
        assert events[1] in (await platform.public.get(f"/r/{unused_pass_link}")).text


async def test_pass_falls_back_to_the_next_price_step_but_not_to_another_ticket_type():
    """The second booking is refused although box seats are free, and uses up no visit."""
    async with running_platform() as platform:
        _, sale, events = await create_pass_sale(
            platform,
            pools=[{"key": "main", "capacity": 1}, {"key": "box", "capacity": 5}],
            categories=[
                ticket_type("early", 3000, closes_at="2020-01-01T00:00:00Z"),
                ticket_type("std", 4000, after="early"),
                ticket_type("box", 9000, ["box"]),
            ],
        )
        link = await paid_order(platform, sale, "Ada", 1, PASS_TICKET_TYPE)
        await book_visit(platform, link, events[1])
        assert (await book(platform, link, events[1])).json()["type"].endswith("full")
        assert accepted(await platform.public.get(f"/v1/registrations/{link}/visits"))["left"] == 2


async def test_buying_a_pass_needs_the_code_of_its_ticket_and_a_visit_needs_none():
    """A pass needs a code only if its ticket type does (`locks`).

    The code's discount does not apply to the pass.
    """
    async with running_platform() as platform:
        code = {"code": "MEMBER", "categories": ["member"], "locks": True, "discount": {"percent": 100}}
        ticket_types = [ticket_type("member", 2000), ticket_type("std", 4000)]
        series, sale, events = await create_pass_sale(platform, categories=ticket_types, access_codes=[code])
        for covered_type in "member", "std":
            offered = await platform.organizer.post(
                f"/v1/series/{series}/cards", json=OFFER | {"ticket": covered_type}
            )
        *locked_pass_types, unlocked_pass_type = [offer["category"] for offer in accepted(offered)["offers"]]
        await paid_order(platform, sale, "Bo", 1, unlocked_pass_type)
        for pass_type in locked_pass_types:
            assert (
                "access_code_required"
                in (await platform.register(sale, order_body(ticket_type=pass_type))).text
            )
            link = await paid_order(platform, sale, "Ada", 1, pass_type, access_code="member")
            assert (await fetch_registration(platform, link))["payment"]["total_minor"] == 3000
            assert (await book_visit(platform, link, events[1]))["status"] == "confirmed"


async def test_pass_sale_requires_an_access_code_only_while_the_dates_do():
    """A pass that was bought before keeps working."""
    async with running_platform() as platform:
        series, sale, events = await create_pass_sale(platform)
        link = await paid_order(platform, sale, "Ada", 1, PASS_TICKET_TYPE)

        async def set_codes(*codes):
            await change_later_dates(platform, series, index=0, access_codes=codes)

        await set_codes({"code": "MEMBER"})
        assert (
            "access_code_required"
            in (await platform.register(sale, order_body("Bo", 1, PASS_TICKET_TYPE))).text
        )
        await paid_order(platform, sale, "Bo", 1, PASS_TICKET_TYPE, access_code="MEMBER")
        await book_visit(platform, link, events[1])
        await set_codes()
        await paid_order(platform, sale, "Cy", 1, PASS_TICKET_TYPE)


async def test_a_visit_gets_the_chosen_entry_time_and_appointment():
    """An unknown time costs no visit."""
    async with running_platform() as platform:
        _, sale, events = await create_pass_sale(platform, **TIMED_ENTRY)
        link = await paid_order(platform, sale, "Ada", 1, PASS_TICKET_TYPE)
        assert (
            "slot_not_offered"
            in (await post_as_holder(platform, link, "visits", event=events[1], slot="entry/9")).text
        )
        order = await book_visit(
            platform, link, events[1], slot="entry/2", timed_addons=[{"category": "tour", "slot": "tour/3"}]
        )
        assert [ticket["slot"] for ticket in order["seats"]] == ["entry/2", "tour/3"]
        assert "19:30" in (await platform.public.get(f"/r/{link}")).text
        assert accepted(await platform.public.get(f"/v1/registrations/{link}/visits"))["left"] == 2


async def test_a_visit_gets_the_chosen_seat_and_pays_for_its_extra():
    """An unknown seat is reported by its field."""
    async with running_platform() as platform:
        ticket_types = [
            ticket_type("std", 4000),
            ticket_type("wine", 500, ["bar"], addon_to=[]),
        ]
        pools = [{"key": "main", "capacity": 24}, {"key": "bar", "capacity": 9}]
        _, sale, events = await create_pass_sale(platform, pools=pools, categories=ticket_types, **THEATRE)
        link = await paid_order(platform, sale, "Ada", 1, PASS_TICKET_TYPE)
        refused = await post_as_holder(platform, link, "visits", event=events[1], spot="Stalls/Z/1")
        assert [error["field"] for error in refused.json()["errors"]] == ["/spot"]
        order = await book_visit(
            platform, link, events[1], spot="Stalls/C/1", addons=["wine"], payment="at_door"
        )
        assert (order["seats"][0]["spot"], order["payment"]["total_minor"]) == ("Stalls/C/1", 500)


@pytest.mark.parametrize(
    ("changes", "choices"),
    [
        (TIMED_ENTRY, {"slot": "entry/2", "s0.t.roof": "roof/3"}),
        (THEATRE, {"s0.spot": "Stalls/C/1"}),
        ({}, {}),
    ],
)
async def test_the_page_asks_for_time_and_seat_only_if_the_date_has_a_choice(changes, choices):
    """One visit is booked, with those choices."""
    async with running_platform() as platform:
        _, sale, events = await create_pass_sale(platform, **changes)
        link = await paid_order(platform, sale, "Ada", 1, PASS_TICKET_TYPE)
        path = f"/r/{link}/visits"
        form = {"key": new_idempotency_key(), "event": events[1]}
        assert 'name="redraw"' in (await platform.public.get(f"/r/{link}")).text
        response = await platform.public.post(path, data=form | {"redraw": "1"})
        if choices:
            assert all(
                f'name="{name}"' in response.text and key in response.text for name, key in choices.items()
            )
            response = await platform.public.post(path, data=form | {"s0.category": "std"} | choices)
        assert response.status_code == 303
        (booked,) = accepted(await platform.public.get(f"/v1/registrations/{link}/visits"))["items"]
        tickets = (await fetch_registration(platform, booked["link"]))["seats"]
        assert [ticket[name] for ticket in tickets for name in ("slot", "spot") if ticket.get(name)] == [
            *choices.values()
        ]


async def test_visit_copies_only_the_answers_that_are_valid_for_its_date():
    diet = {"key": "diet", "label": "Diet"}
    size = {"key": "size", "label": "Size", "kind": "choice", "choices": {"s": "S", "m": "M"}}
    async with running_platform() as platform:
        _, sale, events = await create_pass_sale(platform, form={"questions": [diet, size]})
        link = await paid_order(
            platform, sale, "Ada", 1, PASS_TICKET_TYPE, answers={"diet": "vegan", "size": "s", "begin": True}
        )
        await change_event(
            platform,
            events[1],
            form={"version": 2, "questions": [diet, size | {"choices": {"l": "L", "m": "M"}}]},
        )
        visit_link = accepted(await book(platform, link, events[1]))["link"]
        assert accepted(await platform.public.get(f"/v1/registrations/{visit_link}"))["answers"] == {
            "diet": "vegan"
        }


async def test_a_visit_asks_the_questions_of_its_ticket_type():
    """These questions were not asked when the pass was bought."""
    level = {"key": "level", "label": "Level", "required": True, "scope": "seat", "categories": ["std"]}
    async with running_platform() as platform:
        _, sale, events = await create_pass_sale(platform, form={"questions": [level]})
        link = await paid_order(platform, sale, "Ada", 1, PASS_TICKET_TYPE)
        visit_link = accepted(await book(platform, link, events[1]))["link"]
        view = accepted(await platform.public.get(f"/v1/registrations/{visit_link}"))
        assert view["missing_answers"] == [{"question": "level", "seat": 1}]


async def test_a_pass_books_a_price_step_that_was_taken_off_sale():
    """Ordinary buyers can no longer choose that price step."""
    async with running_platform() as platform:
        _, sale, events = await create_pass_sale(platform, **EARLY_BIRD)
        link = await paid_order(platform, sale, "Ada", 1, PASS_TICKET_TYPE)
        early, regular = EARLY_BIRD["categories"]
        await change_event(
            platform, events[1], categories=[early | {"closes_at": "2020-01-01T00:00:00Z"}, regular]
        )
        assert (await platform.ledger.event(events[1])).event.spec.ticket_type("early").withdrawn
        assert (
            "category_not_on_sale" in (await platform.register(events[1], order_body("Bo", 1, "early"))).text
        )
        order = await book_visit(platform, link, events[1])
        assert (order["status"], order["seats"][0]["category"]) == ("confirmed", "early")


@pytest.mark.parametrize("has_untimed_ticket", [False, True])
async def test_entry_times_limit_the_places_left_on_a_date(has_untimed_ticket):
    """Each date has 50 seats and three entry times for one person. A full date is not offered."""
    async with running_platform() as platform:
        ticket_types = [ticket_type("std", 4000), *[ticket_type("flex", 5000)] * has_untimed_ticket]
        series, sale, events = await create_pass_sale(
            platform, categories=ticket_types, programme=[programme_item("entry", "19:00", "std")]
        )
        ada_link, bo_link = [
            await paid_order(platform, sale, name, 1, PASS_TICKET_TYPE) for name in ("Ada", "Bo")
        ]
        for number in 1, 2, 3:
            await book_visit(platform, bo_link, events[1], slot=f"entry/{number}")
        page = (await platform.public.get(f"/r/{ada_link}")).text
        assert main_text(page).count("2031 3 left") == 5
        assert events[1] not in page
        dates = accepted(await platform.public.get(f"/v1/organizers/acme/series/{series}/dates"))["items"]
        assert [date["free"] for date in dates[:2]] == ([50, 47] if has_untimed_ticket else [3, 0])
