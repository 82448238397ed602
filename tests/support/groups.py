"""Events with donations, group tickets and private slots, which begin on 4 October 2031 at 19:00."""

from tests.support.money_stories.player import SELLER
from tests.support.rescheduling import PRICED_EVENT, settle
from tests.support.slots import programme_item

TICKET, TABLE, GIFT = {"category": "std"}, {"category": "table"}, {"category": "gift"}
GALA = PRICED_EVENT | {
    "categories": [
        {"key": "std", "title": "Regular", "price": {"amount_minor": 4000}},
        {"key": "vip", "title": "Front row", "price": {"amount_minor": 3000}},
        {"key": "table", "title": "Table", "price": {"amount_minor": 10_000}, "admits": 4},
        {"key": "gift", "title": "Gift", "price": {"amount_minor": 2500}, "admits": 0},
        {"key": "meal", "title": "Meal", "price": {"amount_minor": 1500}, "addon_to": []},
    ],
    "returning": True,
    "passing_on": True,
    "refund_steps": [{"hours": 24, "percent": 50}],
}
ROOMS = GALA | {
    "programme": [
        programme_item("vault", "19:00", "std", capacity=6, exclusive=True, min_people=3),
        programme_item("hall", "19:00", "std", capacity=9, exclusive=True, min_people=5),
    ]
}
IN_VAULT = TICKET | {"slot": "vault/1"}


async def act(event, order, action, /, **body):
    """Change an order as the organizer."""
    response = await event.platform.organizer.post(f"/v1/registrations/{order['id']}/{action}", json=body)
    assert response.is_success, response.text


async def buy(event, *tickets, name="Ada", **fields):
    order = await event.order(name, tickets, **fields)
    await act(event, order, "payments", amount_minor=order["payment"]["due_minor"], source="at_door")
    return order


async def buy_with_invoice(event, *tickets):
    admin = {"authorization": f"Bearer {await event.platform.new_key('admin', 'write')}"}
    (await event.platform.organizer.put("/v1/invoice-details", json=SELLER, headers=admin)).raise_for_status()
    return await buy(event, *tickets, invoice={name: SELLER[name] for name in SELLER.keys() - {"vat_id"}})


async def documents(event, order):
    """Return the order's invoices and credit notes, the oldest first."""
    await settle()
    return (await event.platform.ledger.registration(order["id"])).invoices
