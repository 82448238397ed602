"""Plays the ending of a cell: something happens to the paid order, and then a way out is taken."""

import asyncio
import re
from collections.abc import AsyncIterator
from contextlib import suppress
from datetime import datetime, timedelta
from decimal import Decimal

from tests.support.matrix.axes import PARTIAL_PERCENT, Prelude, WayOut
from tests.support.matrix.checks import active_items_of, door_admits, tickets_of
from tests.support.matrix.sales import DAYS, FIRST_DAY, LAST_DAY, Json, local_time
from tests.support.matrix.shop import BACKGROUND_WORK_S, RefusedError, Shop, expect

_BULK_ACTIONS = {
    WayOut.BULK_CANCELLATION: {"action": "cancel"},
    WayOut.PART_OF_PRICE: {"action": "return_part", "percent": PARTIAL_PERCENT},
    WayOut.PART_OF_CANCELLED_EVENT: {"action": "return_part", "percent": PARTIAL_PERCENT},
    WayOut.UNUSED_OF_CANCELLED_EVENT: {"action": "return_money", "unused": True},
    WayOut.ALL_OF_CANCELLED_EVENT: {"action": "return_money"},
}


async def play_ending(shop: Shop, order: Json, refund_minor: int) -> AsyncIterator[datetime]:
    """Check that the way out and its preview, if it has one, refund the expected amount to the buyer."""
    prelude, way_out = shop.cell.ending
    if prelude is Prelude.PASSED_ON:
        shop.contact = shop.new_contact()
        await shop.post(f"/v1/registrations/{order['id']}/transfer", {"contact": shop.contact})
    link = await shop.find_in_mails(r"/r/(r1\w+)")
    held = (await shop.get(f"/v1/registrations/{link}", public=True))["registration"]
    is_rain_date = prelude in (Prelude.RAIN_DATE, Prelude.RAIN_DATE_WITH_OFFER)
    if is_rain_date:
        yield DAYS[FIRST_DAY] + timedelta(hours=1)
    if is_rain_date or prelude is Prelude.USED:
        code = [item["ticket"] for item in active_items_of(held) if "ticket" in item][-1]
        expect("admitted", await door_admits(shop, code), True)
    if is_rain_date:
        body = {"starts_at": local_time(DAYS[LAST_DAY]), "revalidate_tickets": True}
        await shop.post(f"{shop.path}/reschedule", body | {"full_refund": prelude is not Prelude.RAIN_DATE})
    if way_out.follows_cancelled_event:
        await shop.post(f"{shop.path}/cancel")
    await asyncio.sleep(BACKGROUND_WORK_S)
    previewed_minor = await _take(shop, way_out, link, held)
    await asyncio.sleep(BACKGROUND_WORK_S)
    sums = await shop.get(f"/v1/orders/{order['order']}")
    expect("the refund", sums["owed_minor"] + sums["refunded_minor"], refund_minor)
    if previewed_minor is not None:
        expect("the preview", previewed_minor, refund_minor)


async def _take(shop: Shop, way_out: WayOut, link: str, order: Json) -> int | None:
    """Take the way out, and return the amount that its preview showed."""
    ticket = tickets_of(order)[-1]
    if way_out in _BULK_ACTIONS:
        job = await shop.post(f"{shop.path}/actions", _BULK_ACTIONS[way_out])
        await shop.post(f"/v1/jobs/{job['id']}/begin")
        return None if way_out is WayOut.BULK_CANCELLATION else job.get("give_back_minor", 0)
    if way_out is WayOut.STAFF_CANCEL_TICKET:
        await shop.post(f"/v1/registrations/{order['id']}/cancel", {"seat": ticket["number"]})
        return None
    if way_out in (WayOut.BOX_OFFICE, WayOut.BOX_OFFICE_OF_CANCELLED_EVENT):
        return await _return_at_door(shop, ticket)
    number = ticket["number"] if way_out is WayOut.HOLDER_CANCELS_TICKET else None
    return await _cancel_as_holder(shop, link, number, is_all=not number or len(tickets_of(order)) == 1)


async def _return_at_door(shop: Shop, ticket: Json) -> int:
    path, body = f"{shop.path}/door-refunds", {"ticket": ticket["ticket"], "scan_id": shop.client.new_id()}
    previewed_minor = 0
    with suppress(RefusedError):
        previewed_minor = (await shop.post(path, body | {"dry_run": True}))["cash_minor"]
    with suppress(RefusedError):
        await shop.post(path, body)
    return previewed_minor


async def _cancel_as_holder(shop: Shop, link: str, number: int | None, *, is_all: bool) -> int | None:
    """Cancel a ticket or the order. The page offers an order's only ticket as "All tickets"."""
    page = await shop.client.transport.request("GET", f"/r/{link}/cancel", {}, b"")
    options = page.content.decode().split('<div class="option">')[1:]
    wanted = [] if is_all else [str(number)]
    option = "".join(text for text in options if re.findall(r'name="seat" value="(\d+)"', text) == wanted)
    is_accepted = False
    with suppress(RefusedError):
        is_accepted = bool(await shop.post(f"/v1/registrations/{link}/cancel", {"seat": number}, public=True))
    expect("the page offers the cancellation", bool(option), is_accepted)
    if shop.cell.ending.prelude is Prelude.PASSED_ON:  # the page shows no amounts of other payers
        return None
    return sum(int(Decimal(euros) * 100) for euros in re.findall(r"You get €([\d.]+) back", option))
