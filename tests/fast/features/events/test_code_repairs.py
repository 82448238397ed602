"""Single-use codes that an earlier release stored without effect are repaired, or become a task."""

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import order_body, running_platform
from tests.support.rescheduling import (
    open_event_client,
    settle,
    store_inactive_codes,
)

DISCOUNTS = {"key": "members", "count": 5, "discount": {"percent": 20}}


async def order_with_first_code(event):
    code = (await event.call("GET", "/code-batches/members"))["codes"][0]["code"]
    return await event.order("Bob", access_code=code)


async def test_codes_that_lock_nothing_are_repaired():
    async with running_platform() as platform:
        event = await open_event_client(platform)
        await store_inactive_codes(platform, event.id, code_batches=[DISCOUNTS])
        assert (await order_with_first_code(event))["payment"]["total_minor"] == 1600


@pytest.mark.parametrize(
    ("stored", "was_public"),
    [
        ({"code_batches": [DISCOUNTS | {"locks": True}]}, True),
        ({"code_batches": [DISCOUNTS], "access_codes": [{"code": "OLD-CODE"}]}, False),
    ],
)
async def test_only_the_organizer_locks_a_sale_or_changes_old_codes(stored, was_public):
    async with running_console() as (platform, _, sign_in):
        event, browser = await open_event_client(platform), await sign_in()
        await store_inactive_codes(platform, event.id, **stored)
        await event.call("PATCH", title="Renamed")
        await settle()
        assert not (await platform.ledger.event(event.id)).event.spec.codes_by_ticket_type
        assert (await platform.register(event.id)).is_success == was_public
        assert "then need a code: std" in await browser.open(f"{event.console}/activate-codes")
        await browser.send({})
        assert (await platform.ledger.event(event.id)).event.spec.codes_by_ticket_type
        assert not (await platform.register(event.id, order_body("Eve"))).is_success
