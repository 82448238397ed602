"""Adding people to an event whose sale is closed or paused."""

from tests.support.console.browsing import running_console
from tests.support.platform import new_idempotency_key, order_body


async def test_only_console_adds_person_while_sale_is_closed():
    """The console sets the request field `while_closed`, which only organizers may use.

    Without that field, even a request with an organizer's API key is refused.
    """
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event()
        assert (await platform.organizer.post(f"/v1/events/{event}/close")).is_success
        path = f"/v1/events/{event}/registrations"
        for refused in (
            await platform.organizer.post(path, json=order_body("Bo")),
            await platform.register(event, order_body("Cy") | {"while_closed": True}),
        ):
            assert refused.json()["type"].endswith(":not_open")
        owner = await sign_in()
        await owner.open(page := f"/console/events/{event}/add")
        await owner.send(
            {"name": "Di", "email": "di@example.org", "category": "std", "key": new_idempotency_key()}, page
        )
        listed = (await platform.organizer.get(path)).json()["items"]
        assert [order["contact"]["name"] for order in listed] == ["Di"]
