"""Tests required questions that start to apply when an order is changed, for example by adding an add-on
(extra).

At the sample tasting, the "wine" add-on and the "bar" ticket require an adult's date of birth (form field
`s0.q.born`). The order page's `addons` dialog adds an add-on, and `slots?seat=2` swaps the existing one.
Tickets and add-ons are numbered from 1.
"""

import pytest

from tests.support.console.browsing import Browser, running_console

pytestmark = pytest.mark.extended

BORN = {"key": "born", "label": "Born", "kind": "date", "scope": "seat", "required": True, "min_age": 18}
ADULT = {"s0.q.born": "1990-01-01"}
TASTING = {
    "pools": [{"key": "main", "capacity": 9}, {"key": "drinks", "capacity": 9}],
    "categories": [
        *({"key": key, "pools": ["main"]} for key in ("std", "bar")),
        *({"key": key, "pools": ["drinks"], "addon_to": [], "group": "drink"} for key in ("wine", "juice")),
    ],
    "form": {"version": 1, "questions": [BORN | {"categories": ["wine", "bar"]}]},
}


async def create_order(platform, *tickets, **settings):
    """Open the tasting and register Ada.

    Return the event id, the order id and the path of the order's page.
    """
    await platform.wait_for_rules_adoption()
    event = await platform.open_event(**(TASTING | settings))
    body = {"contact": {"name": "Ada", "email": "ada@example.org"}, "seats": tickets or [{"category": "std"}]}
    order = (await platform.register(event, body)).raise_for_status().json()
    return event, order["registration"]["id"], f"/r/{order['link']}"


async def fetch_order(platform, order):
    return (await platform.organizer.get(f"/v1/registrations/{order}")).json()


async def ticket_types_and_answers(platform, order):
    tickets = (await fetch_order(platform, order))["registration"]["seats"]
    return [(ticket["category"], ticket["answers"]) for ticket in tickets]


@pytest.mark.parametrize("dialog", ["addons", "slots?seat=2"])
async def test_an_added_or_swapped_extra_needs_valid_answers(dialog):
    """The order is unchanged until the answers are valid, and a double submit counts once."""
    async with running_console() as (platform, _, _):
        _, order, page = await create_order(
            platform, {"category": "std", "addons": [] if dialog == "addons" else ["juice"]}
        )
        buyer = Browser(platform.client())
        before = await ticket_types_and_answers(platform, order)
        await buyer.open(f"{page}/{dialog}")
        assert 'name="s0.q.born"' in await buyer.send({"category": "wine"})
        for born in "", "soon", "2025-01-01":
            assert 'aria-invalid="true"' in await buyer.send({"s0.q.born": born})
            assert await ticket_types_and_answers(platform, order) == before
        form = buyer.hidden_fields() | ADULT
        path = buyer.page.url.path
        for _ in range(2):
            assert (await buyer.client.post(path, data=form)).status_code == 303
        assert await ticket_types_and_answers(platform, order) == [
            ("std", {"born": "1990-01-01"}),
            ("wine", {}),
        ]


async def test_an_extra_for_a_guest_stores_the_answer_with_the_guest():
    """The personal data of a guest with an e-mail address is stored separately from the buyer's."""
    guest = {"category": "std", "attendee": {"name": "Bo", "email": "bo@example.org"}}
    async with running_console() as (platform, _, _):
        _, order, page = await create_order(platform, {"category": "std"}, guest)
        buyer = Browser(platform.client())
        await buyer.open(f"{page}/addons")
        await buyer.send({"category": "wine", "seat": "2"})
        await buyer.send(ADULT)
        assert await ticket_types_and_answers(platform, order) == [
            ("std", {}),
            ("std", {"born": "1990-01-01"}),
            ("wine", {}),
        ]


@pytest.mark.parametrize(
    ("action", "body", "ticket_number"),
    [
        ("addons", {"seat": 1, "category": "wine"}, 1),
        ("move", {"seat": 1, "category": "bar"}, 1),
        ("seats", {"category": "bar"}, 2),
    ],
)
async def test_an_answer_that_staff_skip_is_missing_until_it_is_given(action, body, ticket_number):
    async with running_console() as (platform, _, sign_in):
        event, order, page = await create_order(platform)
        path = f"/v1/registrations/{order}"
        staff = await sign_in()
        (await platform.organizer.post(f"{path}/{action}", json=body)).raise_for_status()
        assert (await fetch_order(platform, order))["missing_answers"] == [
            {"question": "born", "seat": ticket_number}
        ]
        assert "Born: Answer missing" in await staff.open(f"/console/events/{event}/people/{order}")
        assert "Still to answer: Born" in await staff.open(page)
        await platform.organizer.patch(
            path, json={"seats": [{"number": ticket_number, "answers": {"born": "1990-01-01"}}]}
        )
        assert "missing_answers" not in await fetch_order(platform, order)
        assert "Still to answer" not in await staff.open(page)


async def test_a_transfer_and_a_box_office_sale_show_their_missing_answers():
    """The previous holder's answer does not count for the new one."""
    async with running_console() as (platform, _, _):
        event, order, _ = await create_order(platform, {"category": "bar", "answers": {"born": "1990-01-01"}})
        contact = {"name": "Bo", "email": "bo@example.org"}
        await platform.organizer.post(f"/v1/registrations/{order}/transfer", json={"contact": contact})
        door = platform.client(await platform.new_key("door"))
        sale = await door.post(
            f"/v1/events/{event}/door-sales", json={"scan_id": "1", "seats": [{"category": "bar"}]}
        )
        for ticket_number, registration in enumerate((order, sale.json()["registration"]), 1):
            assert (await fetch_order(platform, registration))["missing_answers"] == [
                {"question": "born", "seat": ticket_number}
            ]


async def test_the_answer_for_a_former_extra_blocks_no_other_answer():
    """The wine is swapped for juice, which has a question of its own."""
    fruit = {"key": "fruit", "label": "Fruit", "scope": "seat", "required": True, "categories": ["juice"]}
    form = {"version": 1, "questions": [*TASTING["form"]["questions"], fruit]}
    async with running_console() as (platform, _, _):
        ticket = {"category": "std", "addons": ["wine"], "answers": {"born": "1990-01-01"}}
        _, order, page = await create_order(platform, ticket, form=form)
        buyer = Browser(platform.client())
        await buyer.open(f"{page}/slots?seat=2")
        await buyer.send({"category": "juice"})
        await buyer.send({"s0.q.fruit": "Pear"})
        assert (await ticket_types_and_answers(platform, order))[0][1]["fruit"] == "Pear"
