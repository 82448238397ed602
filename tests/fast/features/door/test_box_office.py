"""API tests of the box office: sales, reservations, undo, refunds and the cash summary.

Two tills (box office devices) sell tickets at 2500 cents each. A sale is paid in cash ("at_door") or by card
("terminal"), and `paid_by=None` makes a reservation. `payment_of` returns an order's status, amount paid and
amount due. "Rules 12" is an older version of the business rules, which installations can still run.
"""

import asyncio
from contextlib import asynccontextmanager
from itertools import count

import pytest

from tests.support.console.door_payments import TWENTY_SEATS, payment_of
from tests.support.invoices.bookings import invoices
from tests.support.invoices.business import SELLER, request_invoice
from tests.support.platform import running_platform
from tests.support.restores import simulate_restore_and_pause
from tests.support.site.conference import ACCOUNT
from tests.support.slots import programme_item

SCAN_NUMBERS = count()
GROUP_DISCOUNT = {"min_tickets": 4, "percent": 25, "all_tickets": True}


class Till:
    """API client of one box office device."""

    def __init__(self, client, event):
        self.client = client
        self.event = event
        self.path = f"/v1/events/{event}"

    async def post(self, path, **body):
        """Post twice to check idempotency, and return the response body or its error code."""
        body["scan_id"] = f"scan-{next(SCAN_NUMBERS)}"
        first, second = [await self.client.post(f"{self.path}/{path}", json=body) for _ in range(2)]
        assert first.is_error == second.is_error
        if first.is_error:
            return first.json()["type"].rpartition("/")[2].rpartition(":")[2]
        assert first.json() == second.json()
        return first.json()

    async def sell(self, tickets=1, paid_by="at_door", **fields):
        return await self.post("door-sales", seats=[{"category": "std"}] * tickets, paid_by=paid_by, **fields)

    async def undo(self, sale, **body):
        return await self.post(f"door-sales/{sale['registration']}/undo", **body)

    async def read(self, path):
        return (await self.client.get(f"{self.path}/{path}")).json()

    async def totals(self):
        """Return the rows of the cash summary as (payment source, kind, ticket count, amount)."""
        totals = (await self.read("door-summary"))["totals"]
        return [(total["source"], total["kind"], total["tickets"], total["amount_minor"]) for total in totals]


@asynccontextmanager
async def two_tills(**settings):
    """Yield the platform and two tills for a new event with these settings."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**({"payment": {"transfer": ACCOUNT}} | TWENTY_SEATS | settings))
        yield platform, *[Till(platform.client(await platform.new_key("door")), event) for _ in range(2)]


async def test_summary_covers_only_the_calling_device():
    """A refund counts for the device that paid it out, and organizers see all devices."""
    async with two_tills() as (platform, till, other_till):
        assert (await platform.organizer.post(f"{till.path}/close")).is_success
        family = await till.sell(3)
        await till.sell(2, "terminal")
        mistake = await till.sell(check_in=True)
        await other_till.sell()
        assert mistake["tickets"][0]["checked_in_at"]
        assert await other_till.undo(mistake) == "payment_refused"
        await till.undo(mistake)
        assert await payment_of(platform, mistake["registration"]) == ("cancelled", 0, 0)
        await other_till.post("door-refunds", ticket=family["codes"][1])
        assert await till.totals() == [
            ("at_door", "payment", 4, 10000),
            ("terminal", "payment", 2, 5000),
            ("at_door", "reversal", 1, -2500),
        ]
        assert await other_till.totals() == [("at_door", "payment", 1, 2500), ("at_door", "refund", 1, -2500)]
        organizer = Till(platform.client(await platform.new_key("door", "read")), till.event)
        assert len(await organizer.totals()) == 5


async def test_sale_is_confirmed_and_paid_in_a_single_step():
    """The sale needs no hold, although the event's online checkout offers only bank transfers."""
    async with two_tills() as (platform, till, _):
        sale = await till.sell(paid_by="terminal")
        order = (await platform.organizer.get(f"/v1/registrations/{sale['registration']}")).json()[
            "registration"
        ]
        assert order["version"] == 1
        assert order["status"] == "confirmed"
        assert order["payment"]["method"] == "at_door"
        assert [money["source"] for money in order["payment"]["money"]] == ["terminal"]


async def test_a_reservation_is_collected_or_released_by_any_device():
    """Only a device that sold the order or took its payment gets the ticket codes for printing."""
    async with two_tills() as (_, till, other_till):
        ada, bo = [await till.sell(paid_by=None, name=name) for name in ("Ada", "Bo")]
        assert [ticket["name"] for ticket in (await other_till.read("door-summary"))["reserved"]] == [
            "Ada",
            "Bo",
        ]
        assert (await other_till.read(f"door-sales/{ada['registration']}"))["codes"] == []
        await other_till.post(
            "door-payments", registration=ada["registration"], amount_minor=2500, terminal=True
        )
        assert (await other_till.read(f"door-sales/{ada['registration']}"))["codes"] == ada["codes"]
        assert await till.undo(ada) == "payment_refused"
        assert (await other_till.undo(bo))["status"] == "cancelled"
        assert (await other_till.read("door-summary"))["reserved"] == []
        assert await other_till.totals() == [("terminal", "payment", 1, 2500)]


async def test_box_office_cannot_print_undo_or_refund_an_online_order():
    async with two_tills(payment={"at_door": True}) as (platform, till, _):
        order = (await platform.register(till.event)).json()["registration"]
        sale = await till.read(f"door-sales/{order['id']}")
        assert sale["codes"] == []
        assert await till.undo(sale) == "payment_refused"
        await platform.organizer.post(
            f"/v1/registrations/{order['id']}/payments", json={"amount_minor": 2500}
        )
        assert await till.post("door-refunds", ticket=order["seats"][0]["ticket"]) == "payment_refused"
        assert await payment_of(platform, order["id"]) == ("confirmed", 2500, 0)


@pytest.mark.parametrize("percent", [0, 30, 100])
@pytest.mark.parametrize("cancelled", ["nothing", "order", "event"])
async def test_each_ticket_is_refunded_once(cancelled, percent):
    """The refund follows the event's terms (30% is 750).

    It is the full price if the event has no terms, or if the organizer has cancelled the order or event.
    """
    async with two_tills(refund_steps=[{"hours": 1, "percent": percent}] if percent else []) as (
        platform,
        till,
        other_till,
    ):
        sale = await till.sell(3, "terminal")
        if cancelled != "nothing":
            path = till.path if cancelled == "event" else f"/v1/registrations/{sale['registration']}"
            assert (await platform.organizer.post(f"{path}/cancel")).is_success
        refund_minor = 750 if (cancelled, percent) == ("nothing", 30) else 2500
        for code in (sale["codes"][index] for index in (1, 0, 2)):
            preview = await till.post("door-refunds", ticket=code, dry_run=True)
            assert (preview["cash_minor"], preview["terminal_minor"]) == (0, refund_minor)
            results = await asyncio.gather(
                *(device.post("door-refunds", ticket=code) for device in (till, other_till))
            )
            assert results.count(preview) == 1
            assert await till.post("door-refunds", ticket=code) == "payment_refused"
        assert (await payment_of(platform, sale["registration"]))[1:] == (3 * (2500 - refund_minor), 0)


@pytest.mark.parametrize("percent", [None, 30, 100])
@pytest.mark.parametrize("discount", [{"min_tickets": 2, "percent": 50}, GROUP_DISCOUNT])
async def test_box_office_refund_matches_its_preview_and_an_online_cancellation(discount, percent):
    steps = [{"hours": 1, "percent": percent}] if percent else []
    settings = {"quantity_discounts": [discount], "refund_steps": steps, "returning": True}
    async with two_tills(payment={"at_door": True}, **settings) as (platform, till, _):
        sale = await till.sell(4)
        refunded_minor = 0
        body = {"contact": {"name": "Ada", "email": "ada@example.org"}, "seats": [{"category": "std"}] * 4}
        online = (await platform.register(till.event, body)).json()
        order = online["registration"]
        await till.post("door-payments", registration=order["id"], amount_minor=sale["paid_minor"])
        for code, ticket in zip(sale["codes"], order["seats"], strict=True):
            preview = await till.post("door-refunds", ticket=code, dry_run=True)
            assert await till.post("door-refunds", ticket=code) == preview
            refunded_minor += preview["cash_minor"]
            path = f"/v1/registrations/{online['link']}"
            (await platform.public.post(f"{path}/cancel", json={"seat": ticket["number"]})).raise_for_status()
            payment = (await platform.public.get(path)).json()["registration"]["payment"]
            assert refunded_minor == payment.get("refund_minor", 0)


async def test_undoing_an_invoiced_sale_issues_only_a_credit_note():
    async with two_tills() as (platform, till, _):
        (await platform.organizer.put("/v1/invoice-details", json=SELLER)).raise_for_status()
        sale = await till.sell(2, check_in=True)
        await request_invoice(platform, sale["registration"])
        await till.undo(sale)
        totals = [abs(total) for _, total in await invoices(platform, sale["registration"])]
        assert totals == [5000, 5000]


async def test_an_undo_reverses_only_the_amount_that_is_handed_back():
    """Another device has refunded a ticket since the cashier saw the sale."""
    async with two_tills() as (platform, till, other_till):
        sale = await till.sell(3)
        await other_till.post("door-refunds", ticket=sale["codes"][0])
        for wrong_minor in 0, 2500, 7500:
            assert await till.undo(sale, paid_minor=wrong_minor) == "payment_refused"
        assert await payment_of(platform, sale["registration"]) == ("confirmed", 5000, 0)
        assert (await till.undo(sale, paid_minor=5000))["status"] == "cancelled"
        assert await till.undo(sale, paid_minor=5000) == "payment_refused"


async def test_only_one_of_a_concurrent_undo_and_refund_succeeds():
    async with two_tills() as (_, till, other_till):
        sale = await till.sell(2)
        results = await asyncio.gather(
            till.undo(sale, paid_minor=5000), other_till.post("door-refunds", ticket=sale["codes"][0])
        )
        assert sum(isinstance(result, dict) for result in results) == 1


@pytest.mark.usefixtures("nothing_is_cached")
async def test_a_restore_pauses_the_box_office_too():
    """After a restore from backup, the box office could resell the seats of lost orders."""
    async with two_tills() as (platform, till, _):
        await simulate_restore_and_pause(platform, all_sales=True)
        assert await till.sell() == "not_open"
        await platform.organizer.post("/v1/restore/resolve", json={"keep_closed": [till.event]})
        assert (await till.sell())["status"] == "confirmed"


async def test_refused_requests_do_not_appear_in_the_totals():
    terms = {"transfer": ACCOUNT, "cash_at_door": False}
    async with two_tills(payment=terms, pools=[{"key": "main", "capacity": 1}]) as (_, till, _):
        assert await till.sell() == "payment_refused"
        assert await till.sell(paid_by="terminal", max_total_minor=2499) == "price_refused"
        assert await till.post("door-sales", seats=[{"category": "other"}]) == "invalid_body"
        sale = await till.sell(paid_by="terminal", check_in=True)
        assert await till.sell(paid_by=None) == "full"
        assert await till.post("door-refunds", ticket=sale["codes"][0]) == "already_checked_in"
        assert await till.totals() == [("terminal", "payment", 1, 2500)]


async def test_sale_is_refused_if_its_addon_slot_is_full():
    """An empty `addon_to` means an add-on to any ticket."""
    ticket_types = [
        {"key": "std", "pools": ["main"], "price": {"amount_minor": 2500}},
        {"key": "meal", "pools": ["meals"], "addon_to": []},
    ]
    pools = [{"key": key, "capacity": 9} for key in ("main", "meals")]
    programme = [programme_item("meal", "12:00", "meal", capacity=1)]
    async with two_tills(pools=pools, categories=ticket_types, programme=programme) as (_, till, _):
        tickets = [{"category": "std", "addons": [{"category": "meal", "slot": "meal/1"}]}]
        first, second = [await till.post("door-sales", seats=tickets, paid_by="at_door") for _ in range(2)]
        assert first["paid_minor"] == 2500
        assert second == "full"


async def test_a_sale_whose_payment_names_no_device_is_undone_by_its_seller():
    """Rules 11, which recorded no devices, decided a cash sale of two tickets."""
    async with running_platform(snapshot="door/sale-without-device") as platform:
        sale = platform.recorded["sale"]
        await Till(platform.client(platform.recorded["key"]), platform.recorded["event"]).undo(sale)
        assert (await platform.ledger.registration(sale["registration"])).status == "cancelled"


async def test_summary_does_not_count_a_donation_as_a_ticket():
    price = {"amount_minor": 500, "currency": "EUR"}
    ticket_types = [{"key": "std", "price": price}, {"key": "gift", "price": price, "admits": 0}]
    async with two_tills(categories=ticket_types) as (_, till, _):
        await till.post("door-sales", seats=[{"category": "std"}, {"category": "gift"}], paid_by="at_door")
        assert await till.totals() == [("at_door", "payment", 1, 1000)]
