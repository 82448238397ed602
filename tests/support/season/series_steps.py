"""Steps at a series of classes, which people attend with a pass or book several at a time."""

from __future__ import annotations

from tests.support.season import owed
from tests.support.season.client import Refused
from tests.support.season.law import WORKING
from tests.support.season.ticket_steps import (
    ABANDONED_S,
    CONFIRMATION,
    PRICE_MINOR,
    TICKET,
    buy,
    money_back,
    new_order,
    pay_online,
)
from tests.support.season.timekeeper import time_of
from tests.support.season.world import Event, Order, Sale


def _coming_dates(sale: Sale) -> list[Event]:
    return [date for date in sale.dates if time_of(date.day - 2, 0) > sale.season.now_s()]


def _choose_booked_date(sale: Sale, orders: list[Order]) -> tuple[Order, Event]:
    return sale.choose(
        (order, date) for order in orders for date in _coming_dates(sale) if date in order.dates
    )


async def buy_pass(sale: Sale) -> None:
    await buy(sale, seats=[{"category": f"visits-{owed.PASS_VISITS}"}], answers={"begin": True})


async def book_visit(sale: Sale) -> None:
    order, date = sale.choose(
        (order, date) for order in sale.orders for date in _coming_dates(sale) if date not in order.dates
    )
    visit = await sale.season.begin_journey().post(f"{order.path}/visits", {"event": date.id})
    order.dates[date] = visit["link"]
    await sale.owes(owed.visits(sale, order), owed.mail(sale, order, CONFIRMATION))


async def cancel_visit(sale: Sale) -> None:
    order, date = _choose_booked_date(sale, sale.orders)
    await sale.season.begin_journey().post(f"/v1/registrations/{order.dates.pop(date)}/cancel", {})
    await sale.owes(owed.visits(sale, order))


async def book_dates(sale: Sale) -> None:
    """Book three dates with one payment and one invoice."""
    coming = _coming_dates(sale)
    dates = sale.choose(coming[first : first + 3] for first in range(len(coming) - 2))
    buyer, began_s = sale.season.begin_journey(), sale.season.now_s()
    order, body = new_order(buyer, wants_invoice=True)
    body["dates"] = [{"event": date.id, "seats": [TICKET]} for date in dates]
    try:
        booked = (await buyer.post("/v1/bookings", body))["dates"]
    except Refused:
        if sale.season.now_s() < began_s + ABANDONED_S:
            raise
        buyer.saw_error = True
        return
    order.id, order.link = booked[0]["registration"], booked[0]["link"]
    order.dates = {date: entry["link"] for date, entry in zip(dates, booked, strict=True)}
    if await pay_online(sale, buyer, order, began_s):
        sale.bookings.append(order)


async def return_date(sale: Sale) -> None:
    order, date = _choose_booked_date(sale, sale.bookings)
    await sale.season.begin_journey().post(f"/v1/registrations/{order.dates.pop(date)}/cancel", {})
    await sale.owes(*money_back(sale, order, PRICE_MINOR))


async def cancel_class(sale: Sale) -> None:
    """Cancel a date without waiting for the decision, and then refund those who paid for it."""
    _, date = _choose_booked_date(sale, sale.orders)
    sale.dates.remove(date)
    await sale.organizer.request("POST", f"{date.path}/cancel", waits=False)
    passes = [order for order in sale.orders if order.dates.pop(date, None)]
    bookings = [order for order in sale.bookings if order.dates.pop(date, None)]
    await sale.owes(
        *(owed.visits(sale, order) for order in passes),
        *(owed.mail(sale, order, r"Cancelled: .* \(", WORKING) for order in (*passes, *bookings)),
    )
    if bookings:
        await sale.organizer.post(f"{date.path}/actions", {"action": "return_money", "at_once": True})
        await sale.owes(*(debt for order in bookings for debt in money_back(sale, order, PRICE_MINOR)))
