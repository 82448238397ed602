"""Whatever buyers and organizers do, the documents add up to the money once nobody owes anything."""

from random import Random

import pytest

from tests.support.house import a_house, person, strong_key
from tests.support.invoices.business import ADDRESS, SELLER, TAXED, sheets_of_month
from tests.support.payments.shop import eventually
from tests.support.series.bookings import book, booking
from veltrix.domain import limits
from veltrix.domain.event import EventStatus
from veltrix.domain.money.orders import order_of
from veltrix.domain.rules.billing import open_invoice
from veltrix.invoices.content import owed_minor
from veltrix.ports.queries import Filter

SEEDS = 5
STEPS = 14


class Office:
    """Does things with one order and all that became of it. What is refused does not happen."""

    def __init__(self, house, events, random):
        self.house, self.events, self.random = house, events, random

    async def registrations(self):
        """Those of all events."""
        queries = self.house.service.base.ports.queries
        return [each for event in self.events for each in await queries.registrations(Filter(event), -1, 100)]

    async def post(self, found, what, **body):
        """Ask for something about a registration."""
        path, key = f"/v1/registrations/{found.id}/{what}", {"idempotency-key": strong_key()}
        answer = await self.house.organizer.post(path, json=body, headers=key)
        assert answer.status_code < 500, answer.text

    async def due_minor(self, found):
        """What it owes, or is owed. Nobody pays for an event that is cancelled."""
        due_minor = found.total_minor() - found.payment.paid_minor
        event = (await self.house.service.base.event_cache.latest(found.event)).event
        return min(0, due_minor) if event.status is EventStatus.CANCELLED else due_minor

    async def step(self, number):
        """Do anything."""
        random = self.random
        found = random.choice(await self.registrations())
        seat, due_minor = random.choice(found.seats).number, await self.due_minor(found)
        colleague = {"name": "Bo", "email": f"bo{number}@example.org"}
        what, body = random.choice(
            [
                *[("payments", {"amount_minor": due_minor})] * 3,
                ("payments", {"amount_minor": due_minor // 3}),
                ("invoices", {"buyer": ADDRESS | {"order": f"PO {number}"}}),
                *[("transfer", {"contact": colleague, "seat": seat})] * 2,
                ("transfer", {"contact": colleague}),
                ("cancel", {"seat": seat}),
                ("money-returns", random.choice([{}, {"keep": True}, {"percent": 10}])),
            ]
        )
        await self.post(found, what, **body)
        if random.random() < 0.03:
            await self.house.organizer.post(f"/v1/events/{found.event}/cancel", json={})

    async def settle(self):
        """Decide what is undecided, and move all money that is owed."""
        for found in await self.registrations():
            await self.post(found, "money-returns", keep=self.random.random() < 0.3)
        for found in await self.registrations():
            await self.post(found, "money-returns")
        for each in await self.registrations():
            found = await self.house.service.base.ports.queries.registration(each.id)
            await self.post(found, "payments", amount_minor=await self.due_minor(found))

    async def difference_minor(self):
        """By how much the documents exceed the money."""
        found = await self.registrations()
        written = [invoice for each in found for invoice in each.invoices or () if not invoice.received]
        charged_minor = sum(-each.total_minor() if each.cancels else each.total_minor() for each in written)
        return charged_minor - sum(each.payment.paid_minor for each in found)


@pytest.mark.parametrize("dates", [1, 3])
@pytest.mark.parametrize("seed", range(SEEDS))
async def test_the_documents_add_up_to_the_money(monkeypatch, seed, dates):
    """For an order of three tickets, and for as many on several dates."""
    monkeypatch.setattr(limits, "INVOICE_QUIET_S", 0.0)
    async with a_house() as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        events = [await house.open_event(**(TAXED | {"slug": f"party-{each}"})) for each in range(dates)]
        if dates == 1:
            await house.register(events[0], person("Ada", 3) | {"invoice": ADDRESS})
        else:
            body = booking(events, payment="at_door", invoice=ADDRESS)
            await book(
                house, body | {"dates": [each | {"seats": each["seats"] * 3} for each in body["dates"]]}
            )
        office = Office(house, events, Random(seed))
        assert await office.difference_minor() == dates * 3 * 11900
        for number in range(STEPS):
            await office.step(number)
        await office.settle()

        async def adds_up():
            return await office.difference_minor() == 0

        await eventually(adds_up)
        _, _, sums, open_invoices = await sheets_of_month(house)
        assert open_invoices == []
        assert [row[-1] for row in sums[4:]] == [0] * 4, "nothing is uninvoiced, unpaid, overpaid or open"
        first = (await office.registrations())[0]
        await office.post(first, "invoices", buyer=ADDRESS | {"order": "last"})
        assert await office.difference_minor() == 0
        order = order_of(first)
        holds = open_invoice((await office.registrations())[0], order)
        assert holds in (None, open_invoice(first, order)) or owed_minor(holds) == 0, (
            "a new one asks for no money"
        )
