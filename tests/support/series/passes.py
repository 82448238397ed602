"""Helpers for passes, which grant several visits to dates of a series. The API calls them cards."""

from tests.support.platform import new_idempotency_key, order_body
from tests.support.series.series import create_weekly_series

AT_DOOR = {"payment": {"at_door": True}, "pools": [{"key": "main", "capacity": 1}], "waitlist": None}
OFFER = {"visits": 3, "months": 60, "price": {"amount_minor": 3000, "currency": "EUR"}}


async def create_pass_sale(platform, changeable_until=None, offer=OFFER, **changes):
    """Create six dates with one seat each.

    Return the ids of the series and of the event that sells passes.
    """
    event = await platform.open_event(
        slug="pottery", starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00", **(AT_DOOR | changes)
    )
    series = await create_weekly_series(platform, event=event, changeable_until=changeable_until)
    response = await platform.organizer.post(f"/v1/series/{series}/cards", json=offer)
    assert response.status_code == 201, response.text
    return series, response.json()["event"]


async def buy_pass(platform, sale, name="Ada", **answers):
    """Order and pay for a pass, and return its link."""
    (offer,) = (await platform.organizer.get(f"/v1/events/{sale}")).json()["categories"]
    body = order_body(name, ticket_type=offer["key"], answers=answers)
    order = (await platform.register(sale, body)).json()
    registration = order["registration"]
    payment = {"amount_minor": 3000, "source": "by_hand"}
    response = await platform.organizer.post(f"/v1/registrations/{registration['id']}/payments", json=payment)
    assert response.status_code == 200, response.text
    return order["link"]


async def book(platform, link, event, key=""):
    """Use one of the pass's visits to book a date."""
    headers = {"idempotency-key": key or new_idempotency_key()}
    return await platform.public.post(
        f"/v1/registrations/{link}/visits", json={"event": event}, headers=headers
    )


async def post_as_holder(platform, link, action, **body):
    """Post a registration action through the holder's link."""
    headers = {"idempotency-key": new_idempotency_key()}
    return await platform.public.post(f"/v1/registrations/{link}/{action}", json=body, headers=headers)
