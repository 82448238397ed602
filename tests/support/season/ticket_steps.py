"""Steps at one event. Each acts through the API or pages, updates its `Sale`, and states what is owed."""

from __future__ import annotations

import asyncio
from typing import Any

from tests.support.season import owed
from tests.support.season.client import Client, Refused
from tests.support.season.law import PAYING, WORKING, BrokenLaw, Debt
from tests.support.season.timekeeper import DAY_S, date_of
from tests.support.season.world import Order, Sale

PRICE_MINOR = 6000
"""The price of every ticket. The number of an event's days divides it."""
HOLD_S = 30 * 60
OFFER_S = DAY_S
ABANDONED_S = 60
"""The product may give up a checkout or a booking that an outage has interrupted for so long."""
TICKET = {"category": "std"}
BUYER_IBAN = "DE89370400440532013000"
CONFIRMATION = "You are registered|Thank you"

# Buying


def new_order(buyer: Client, *, wants_invoice: bool) -> tuple[Order, dict[str, Any]]:
    """Return an order, and the fields that describe its buyer in a request."""
    order = Order(f"{buyer.name}@example.org", wants_invoice)
    body = {"contact": {"name": "Ada Lovelace", "email": order.email}, "payment": "online"}
    return order, body | ({"invoice": {}} if wants_invoice else {})


async def register(sale: Sale, buyer: Client, **fields: Any) -> tuple[Order, dict[str, Any]]:
    """Open the event's page, and order a ticket. Return the order and the response."""
    order, body = new_order(buyer, wants_invoice=sale.random.random() < 0.4)
    await buyer.get(f"/e/{sale.organizer.name}/{sale.slug}")
    response = await buyer.post(f"{sale.event.path}/registrations", body | {"seats": [TICKET]} | fields)
    order.id, order.link = response["registration"]["id"], response["link"]
    order.ticket_numbers = [ticket["number"] for ticket in response["registration"]["seats"]]
    return order, response


async def pay_online(sale: Sale, buyer: Client, order: Order, began_s: float) -> bool:
    """Pay for an order. Return False if an outage since `began_s` has outlasted the reservation."""
    season = sale.season
    try:
        order.payment = await _check_out(sale, buyer, order)
    except Refused:
        if season.now_s() < began_s + HOLD_S:
            raise
        buyer.saw_error = True
        return False
    order.paid_minor = season.provider.page_of(order.payment).opening.amount_minor
    await _send_webhook(sale, order)
    await buyer.get(f"/r/{order.link}/paid")
    await sale.owes(owed.mail(sale, order, CONFIRMATION, PAYING), *owed.invoice(sale, order))
    await buyer.get(f"/r/{order.link}")
    return True


async def _check_out(sale: Sale, buyer: Client, order: Order) -> str:
    """Pay on the provider's page, and return the payment's id. Begin again if the checkout was given up."""
    while True:
        began_s = sale.season.now_s()
        try:
            payment = await buyer.post(f"{order.path}/online-payments", {})
            if sale.season.provider.pay_at(payment["url"] or ""):
                return payment["id"]
            raise Refused(f"{order.email} cannot pay: {payment}")
        except Refused:
            if sale.season.now_s() < began_s + ABANDONED_S:
                raise
            buyer.saw_error = True


async def _send_webhook(sale: Sale, order: Order) -> None:
    await sale.season.webhooks.post(f"/payment-notices/stripe/{sale.organizer.name}", order.payment)


async def buy(sale: Sale, **fields: Any) -> None:
    buyer, began_s = sale.season.begin_journey(), sale.season.now_s()
    order, _ = await register(sale, buyer, **fields)
    if await pay_online(sale, buyer, order, began_s):
        sale.orders.append(order)


async def buy_two(sale: Sale) -> None:
    await buy(sale, seats=[TICKET, TICKET])


async def buy_by_transfer(sale: Sale) -> None:
    order, response = await register(sale, sale.season.begin_journey(), payment="transfer")
    await sale.owes(owed.mail(sale, order, "Please pay"))
    day, reference = date_of(sale.season.now_s()).date(), response["registration"]["payment"]["reference"]
    row = f"{day},{PRICE_MINOR / 100:.2f},EUR,Ada Lovelace,{BUYER_IBAN},{reference}"
    await sale.organizer.post(
        f"/v1/bank-statements?event={sale.event.id}", f"Date,Amount,Currency,Name,IBAN,Purpose\n{row}\n"
    )
    order.paid_minor = PRICE_MINOR
    sale.orders.append(order)
    await sale.owes(owed.mail(sale, order, CONFIRMATION, WORKING), *owed.invoice(sale, order))


async def leave_unpaid(sale: Sale) -> None:
    order, _ = await register(sale, sale.season.begin_journey())
    await sale.season.timekeeper.sleep_until(sale.season.now_s() + HOLD_S)
    await sale.owes(owed.mail(sale, order, "Reservation expired"))


async def rush(sale: Sale, buyers: int) -> None:
    """Let all buyers come within two seconds. Those who find the event full join its waitlist."""
    arrivals = {}

    async def visit() -> None:
        await asyncio.sleep(2 * sale.random.random())
        buyer = sale.season.begin_journey()
        order, response = await register(sale, buyer)
        if response["registration"]["status"] == "waitlisted":
            arrivals[order] = response["decision"]["offset"]
            await sale.owes(owed.mail(sale, order, "You are on the waitlist"))
        else:
            await _pay_in_time(sale, buyer, order)

    await asyncio.gather(*(visit() for _ in range(buyers)))
    sale.waitlist += sorted(arrivals, key=arrivals.get)


async def _pay_in_time(sale: Sale, buyer: Client, order: Order) -> None:
    """Pay for a reservation that is longer than any outage."""
    if not await pay_online(sale, buyer, order, sale.season.now_s()):
        raise BrokenLaw(f"the reservation of {order.email} has ended early")
    sale.orders.append(order)


async def add_to_wallet(sale: Sale) -> None:
    """Add a wallet pass. After an error the buyer may get one without updates, to which nothing is owed."""
    order = sale.choose(order for order in sale.orders if not order.in_wallet)
    season, began_s = sale.season, sale.season.now_s()
    await season.begin_journey().get(f"/r/{order.link}/google-wallet/{order.ticket_numbers[0]}")
    season.debts.note_outages()
    order.in_wallet = season.debts.available_since_s({"wallet", "documents"}) < began_s


# Returning


def money_back(sale: Sale, order: Order, amount_minor: int) -> list[Debt]:
    """Return the debts of a refund. Only the organizer can refund a bank transfer."""
    order.refunded_minor += amount_minor
    return [owed.refund(sale, order, "" if order.payment else "refunds"), *owed.invoice(sale, order)]


def _end_order(sale: Sale, order: Order) -> list[Debt]:
    sale.orders.remove(order)
    sale.returned.append(order)
    return [*money_back(sale, order, order.kept_minor), *owed.wallet_update(sale, order, ticket_code="")]


async def return_order(sale: Sale) -> None:
    order = sale.choose(sale.orders)
    await sale.season.begin_journey().post(f"{order.path}/cancel", {})
    mail = owed.mail(sale, order, "Order cancelled|Cancelled")
    await sale.owes(mail, *_end_order(sale, order), *_next_offer(sale))
    await _answer_offers(sale)


async def return_one_ticket(sale: Sale) -> None:
    order = sale.choose(order for order in sale.orders if len(order.ticket_numbers) > 1)
    amount_minor = order.kept_minor // len(order.ticket_numbers)
    await sale.season.begin_journey().post(f"{order.path}/cancel", {"seat": order.ticket_numbers.pop()})
    mails = owed.mail(sale, order, "Ticket cancelled"), owed.mail(sale, order, ".* refund:", PAYING)
    await sale.owes(*mails, *money_back(sale, order, amount_minor))


def _next_offer(sale: Sale) -> list[Debt]:
    if not sale.waitlist:
        return []
    return [owed.offer(sale, sale.waitlist[0]), owed.mail(sale, sale.waitlist[0], "Your turn")]


async def _answer_offers(sale: Sale) -> None:
    """Let people from the waitlist ignore their offer and pay for it in turn, until the ticket is sold."""
    while sale.waitlist:
        order = sale.waitlist.pop(0)
        if len(sale.waitlist) % 2 == 0:
            await _pay_in_time(sale, sale.season.begin_journey(), order)
            return
        await sale.season.timekeeper.sleep_until(sale.season.now_s() + OFFER_S)
        await sale.owes(owed.mail(sale, order, "Reservation expired"), *_next_offer(sale))


async def fail_refund(sale: Sale) -> None:
    """Let the buyer's bank send a refund back, days after it was made."""
    order = sale.choose(order for order in sale.returned if order.payment)
    sale.returned.remove(order)
    sale.season.provider.fail_refund([*sale.season.provider.page_of(order.payment).refunds][-1])
    await _send_webhook(sale, order)
    await sale.owes(
        owed.refund(sale, order, "failed_refunds"), owed.mail(sale, order, "Refund failed", PAYING)
    )


# The organizer


async def change_venue(sale: Sale) -> None:
    sale.choose(order for order in sale.orders if order.in_wallet)
    venue = sale.event.venue = sale.choose(name for name in ("Barn", "Quay") if name != sale.event.venue)
    await sale.organizer.request("PATCH", sale.event.path, {"venue": venue})
    await sale.owes(
        *(owed.mail(sale, order, "New place") for order in sale.orders),
        *(debt for order in sale.orders for debt in owed.wallet_update(sale, order, venue=venue)),
    )


async def change_vat(sale: Sale) -> None:
    """Lower the rate for later sales."""
    ticket_types = (await sale.organizer.get(sale.event.path))["categories"]
    body = {
        "categories": [ticket_type | {"tax_percent": 7} for ticket_type in ticket_types],
        "keep_sold_vat": True,
    }
    await sale.organizer.request("PATCH", sale.event.path, body)


async def send_message(sale: Sale) -> None:
    sale.choose(sale.orders)
    texts = {"en": {"subject": "How to find us", "text": "Take the ferry."}}
    await sale.organizer.post(f"{sale.event.path}/messages", {"texts": texts, "send": {"when": "now"}})
    await sale.owes(*(owed.mail(sale, order, "How to find us", WORKING) for order in sale.orders))


async def sell_with_added_codes(sale: Sale) -> None:
    """Give the event single-use codes unless it has them, and buy with the first."""
    batch = {"key": "members", "count": 5, "discount": {"percent": 50}}
    await sale.organizer.request("PATCH", sale.event.path, {"code_batches": [batch]})
    codes = (await sale.organizer.get(f"{sale.event.path}/code-batches/members"))["codes"]
    earlier_orders = len(sale.orders)
    await buy(sale, access_code=codes[0]["code"])
    if any(order.paid_minor != PRICE_MINOR // 2 for order in sale.orders[earlier_orders:]):
        raise BrokenLaw("a single-use code gave no discount")


async def postpone(sale: Sale) -> None:
    await sale.organizer.post(f"{sale.event.path}/postpone", {})
    await sale.owes(
        *(owed.mail(sale, order, "Postponed") for order in sale.orders),
        *(debt for order in sale.orders for debt in owed.wallet_update(sale, order, starts_at="")),
    )


async def cancel_day(sale: Sale) -> None:
    days = sale.event.days
    day = sale.choose(days[1:])
    await sale.organizer.post(f"{sale.event.path}/days/{day}/cancel", {"refund": True})
    debts = [debt for order in sale.orders for debt in money_back(sale, order, order.kept_minor // len(days))]
    days.remove(day)
    await sale.owes(*debts, *(owed.mail(sale, order, ".* is cancelled", WORKING) for order in sale.orders))


async def cancel_event(sale: Sale) -> None:
    await sale.organizer.post(f"{sale.event.path}/cancel")
    await sale.organizer.post(f"{sale.event.path}/actions", {"action": "return_money", "at_once": True})
    mails = [owed.mail(sale, order, "Cancelled") for order in sale.orders]
    await sale.owes(*mails, *(debt for order in sale.orders[:] for debt in _end_order(sale, order)))


async def await_reminders(sale: Sale) -> None:
    await sale.owes(*(owed.mail(sale, order, "Reminder") for order in sale.orders))


async def admit(sale: Sale) -> None:
    for order in sale.orders:
        shown = await sale.season.begin_journey().get(order.path)
        scan = {"ticket": shown["registration"]["seats"][0]["ticket"], "scan_id": order.id}
        await sale.organizer.post(f"{sale.event.path}/check-ins", scan)


async def erase_buyer(sale: Sale) -> None:
    """Erase a buyer after the event, preferably one whose name is also in a wallet."""
    orders = [*sale.orders, *sale.returned]
    order = sale.choose([order for order in orders if order.in_wallet] or orders)
    await sale.organizer.post(f"{sale.event.path}/erasures", {"email": order.email})
    await sale.owes(owed.erasure(sale, order), *owed.wallet_update(sale, order, name=""))
