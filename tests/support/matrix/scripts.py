"""The request scripts of the combinatorial sales tests, one for each way to get tickets.

At a script's `yield`, the runner changes the event, for example by raising a price or cancelling a day. An
order's `path` is its API path for the organizer, and `own_path` the one for the buyer.

Some ways lack fields that the checkout has. `shop.post_supported` checks that each such field is refused, and
then sends the request without them.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from functools import partial

from tests.support.matrix.axes import Way
from tests.support.matrix.checks import tickets_of
from tests.support.matrix.sales import (
    DONATION,
    ORDINARY_TYPE,
    PARTY_SIZE,
    TESTED_TYPE,
    Json,
    extras_of,
    select,
    without,
)
from tests.support.matrix.shop import BACKGROUND_WORK_S, RefusedError, Shop, expect

Script = AsyncIterator[None]


async def checkout(shop: Shop) -> Script:
    yield
    shown = await shop.checkout_total(f"/e/{shop.events[0]}", {})
    expect("the total on the page", shown, (await shop.order())["payment"]["total_minor"])


async def _invite(shop: Shop) -> str:
    """Invite the buyer with the rest of the party as companions, and return the invitation's token."""
    people = PARTY_SIZE * shop.sale.admits  # a group ticket admits several people
    await shop.post(
        f"{shop.path}/invitations",
        {"addresses": shop.contact["email"], "companions": people - 1},
    )
    return await shop.find_in_mails(r"/i/(\w+)")


async def invitation(shop: Shop) -> Script:
    link = await _invite(shop)
    yield
    await shop.order(invitation=link)


async def organizer_adds(shop: Shop) -> Script:
    yield
    await shop.post_supported(f"{shop.path}/registrations", await shop.order_body())


async def _import(shop: Shop, content: bytes, media_type: str) -> None:
    async with shop.client.import_lock:
        report = await shop.client.request("POST", f"{shop.path}/imports", content, media_type=media_type)
    row = json.loads(report.content.splitlines()[0])
    if row["result"] != "accepted":
        raise RefusedError(select(row, "refusal", "errors"))


async def import_line(shop: Shop) -> Script:
    yield
    await _import(shop, json.dumps(await shop.order_body()).encode(), "application/x-ndjson")


async def imported_export(shop: Shop) -> Script:
    original = await shop.open_event()
    await shop.order(original)
    await asyncio.sleep(BACKGROUND_WORK_S)
    export = await shop.client.request("GET", f"/v1/events/{original}/export?format=csv&by=seat")
    yield
    await _import(shop, export.content, "text/csv")


async def box_office(shop: Shop) -> Script:
    yield
    body = without(await shop.order_body(), "contact") | shop.contact
    tickets = [without(ticket, "timed_addons") | {"addons": extras_of(ticket)} for ticket in body["seats"]]
    body |= {"seats": tickets, "paid_by": "at_door", "scan_id": shop.client.new_id()}
    sale = await shop.post_supported(f"{shop.path}/door-sales", body)
    expect(
        "the cash taken",
        [sale["paid_minor"]],
        [order["payment"]["total_minor"] for order in await shop.orders()],
    )


async def approval(shop: Shop, *, declined: bool = False) -> Script:
    order = await shop.order()
    expect("the status", order["status"], "applied")
    if declined:
        await shop.post(f"{order['path']}/decline", {})
    yield
    await shop.post(f"{order['path']}/approve", {})


async def waitlist(shop: Shop) -> Script:
    earlier = await shop.buy(tickets=[{"category": ORDINARY_TYPE}] * PARTY_SIZE, contact=shop.new_contact())
    expect("the status", (await shop.order())["status"], "waitlisted")
    yield
    await shop.post(f"{earlier['path']}/cancel", {})


async def draw(shop: Shop, *, confirmed_late: bool = False) -> Script:
    order = await shop.order()
    code = await shop.find_in_mails(r"code=([\w-]+)")
    if confirmed_late:
        yield
    await shop.post(f"{order['own_path']}/confirm", {"mail_code": code}, public=True)
    if not confirmed_late:
        yield


async def late_payment(shop: Shop) -> Script:
    order = await shop.order()
    yield
    expect("the status", (await shop.get(order["path"]))["registration"]["status"], "expired")
    await shop.record_payment(order)


async def added_guest(shop: Shop) -> Script:
    first, second = shop.sale.party
    order = await shop.buy(tickets=[first])
    yield
    await shop.post_supported(f"{order['path']}/seats", second)


async def companion(shop: Shop) -> Script:
    first, second = shop.sale.party
    order = await shop.buy(tickets=[first], invitation=await _invite(shop))
    yield
    await shop.post_supported(f"{order['own_path']}/seats", second, public=True)


async def change_of_type(shop: Shop) -> Script:
    """Change a ticket's type. The order is unpaid, so that the cheaper type causes no cancellation fee."""
    order = await shop.order(
        tickets=[select(shop.sale.party[0], "category"), {"category": ORDINARY_TYPE}], payment="at_door"
    )
    yield
    body = shop.sale.party[-1] | {"seat": order["seats"][-1]["number"]}
    await shop.post_supported(f"{order['own_path']}/move", body, public=True)


async def added_extra(shop: Shop) -> Script:
    order = await shop.buy(tickets=without(shop.sale.party, "addons", "timed_addons"))
    yield
    for ticket, item in zip(tickets_of(order), shop.sale.party, strict=True):
        for extra in extras_of(item):
            with suppress(RefusedError):
                await shop.post(
                    f"{order['own_path']}/addons", extra | {"seat": ticket["number"]}, public=True
                )


async def ticket_transfer(shop: Shop) -> Script:
    order = shop.givers_order = await shop.buy(contact=shop.new_contact())
    yield
    await shop.post(f"{order['own_path']}/transfer", {"contact": shop.contact}, public=True)


async def several_dates(shop: Shop) -> Script:
    yield
    page = f"/e/{shop.client.transport.organizer}/{shop.series}/dates"
    shown = await shop.checkout_total(page, {f"d.{event}": 1 for event in shop.events})
    dates = [
        select(await shop.order_body(event), "seats", "access_code") | {"event": event}
        for event in shop.events
    ]
    body = {"contact": shop.contact, "dates": dates} | without(shop.sale.order, "access_code")
    booking = await shop.post("/v1/bookings", body, public=True)
    # The page orders a donation once, whereas this request names one for each of the two dates.
    donation = shop.sale.ticket_types.get(DONATION)
    repeated_minor = donation["price"]["amount_minor"] if donation else 0
    expect("the total on the page", shown, booking["amount_minor"] - repeated_minor)


async def visit_with_pass(shop: Shop) -> Script:
    offer = {"visits": 3, "price": {"amount_minor": 9000}, "ticket": TESTED_TYPE}
    sale = await shop.post(f"/v1/series/{shop.series}/cards", offer)
    await asyncio.sleep(BACKGROUND_WORK_S)
    fields: Json = {"payment": "transfer", "answers": {"begin": True}}
    if "required code" not in shop.cell.features:
        fields["access_code"] = None
    order = await shop.buy(sale["event"], [select(sale["offers"][0], "category")], **fields)
    yield
    ticket = {name: value for name, value in shop.sale.party[-1].items() if name != "category"}
    await shop.post_supported(
        f"{order['own_path']}/visits", ticket | shop.sale.order | {"event": shop.events[0]}, public=True
    )


async def change_of_date(shop: Shop, *, by_buyer: bool = True) -> Script:
    order = await shop.buy(shop.events[1])
    yield
    path = order["own_path" if by_buyer else "path"]
    await shop.post(f"{path}/other-dates", {"event": shop.events[0]}, public=by_buyer)


SCRIPTS: dict[Way, Callable[[Shop], Script]] = {
    Way.CHECKOUT: checkout,
    Way.INVITATION: invitation,
    Way.ORGANIZER_ADDS: organizer_adds,
    Way.ALREADY_PAID: organizer_adds,
    Way.IMPORT: import_line,
    Way.IMPORTED_EXPORT: imported_export,
    Way.BOX_OFFICE: box_office,
    Way.APPROVAL: approval,
    Way.APPROVAL_AFTER_DECLINING: partial(approval, declined=True),
    Way.WAITLIST: waitlist,
    Way.DRAW: draw,
    Way.DRAW_CONFIRMED_LATE: partial(draw, confirmed_late=True),
    Way.LATE_PAYMENT: late_payment,
    Way.ADDED_GUEST: added_guest,
    Way.COMPANION: companion,
    Way.CHANGE_OF_TYPE: change_of_type,
    Way.ADDED_EXTRA: added_extra,
    Way.TICKET_TRANSFER: ticket_transfer,
    Way.SEVERAL_DATES: several_dates,
    Way.PASS: visit_with_pass,
    Way.CHANGE_OF_DATE: change_of_date,
    Way.CHANGE_OF_DATE_BY_STAFF: partial(change_of_date, by_buyer=False),
}
