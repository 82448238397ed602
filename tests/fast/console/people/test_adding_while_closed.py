"""Adding people to an event whose sale is closed or paused."""

from tests.support.console.browsing import running_console
from tests.support.platform import person, strong_key


async def test_only_console_adds_person_while_sale_is_closed():
    """An ordinary API request is refused even with an organizer's key, and the public cannot use
    `while_closed`.
    """
    async with running_console() as (platform, _, browser):
        await platform.adopted()
        event = await platform.open_event()
        assert (await platform.organizer.post(f"/v1/events/{event}/close")).is_success
        path = f"/v1/events/{event}/registrations"
        for refused in (
            await platform.organizer.post(path, json=person("Bo")),
            await platform.register(event, person("Cy") | {"while_closed": True}),
        ):
            assert refused.json()["type"].endswith(":not_open")
        owner = await browser()
        await owner.open(page := f"/console/events/{event}/add")
        await owner.send(
            {"name": "Di", "email": "di@example.org", "category": "std", "key": strong_key()}, page
        )
        listed = (await platform.organizer.get(path)).json()["items"]
        assert [order["contact"]["name"] for order in listed] == ["Di"]
