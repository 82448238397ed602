"""Helpers for an adult who changes to a child's ticket, which requires a date of birth."""

from tests.support.platform import order_body
from tests.support.series.passes import post_as_holder

BORN = {
    "key": "born",
    "label": "Born",
    "kind": "date",
    "scope": "seat",
    "required": True,
    "categories": ["child"],
}
ZOO = {
    "categories": [{"key": "std", "title": "Adult"}, {"key": "child", "title": "Child"}],
    "form": {"version": 1, "questions": [BORN]},
}


async def change_to_childs_ticket(platform):
    """Return the event, the order's link and the changed ticket."""
    event = await platform.open_event(slug="zoo", **ZOO)
    order = (await platform.register(event, order_body())).json()
    (ticket,) = order["registration"]["seats"]
    moved = await post_as_holder(platform, order["link"], "move", seat=ticket["number"], category="child")
    moved.raise_for_status()
    return event, order["link"], ticket


async def give_date_of_birth(platform, link, ticket):
    item = {"number": ticket["number"], "answers": {"born": "2020-05-01"}}
    (await platform.public.patch(f"/v1/registrations/{link}", json={"seats": [item]})).raise_for_status()
