"""Randomized test that invoices, less their cancellations, equal the money received once an order is settled.

The order has three tickets at 11,900 cents for each of one or three events. The organizer randomly records
payments, reissues invoices, transfers and cancels tickets, and decides to refund or keep money
("money-returns"). The monthly accounting export must then show no differences either.
"""

from random import Random

import pytest

from tests.support.invoices.business import ADDRESS, SELLER, TAXED_EVENT, sheets_of_month
from tests.support.payments.shop import eventually
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.series.bookings import book, booking_body
from veltrix.domain import limits
from veltrix.domain.events.event import EventStatus
from veltrix.domain.money.orders import order_of
from veltrix.domain.rules.billing import open_invoice
from veltrix.features.invoices.content import owed_minor
from veltrix.ports.queries import Filter

pytestmark = pytest.mark.extended

SEED_COUNT = 5
ACTIONS_PER_RUN = 14


class RandomOrganizer:
    """An organizer who applies random actions to an order's registrations and ignores rejections."""

    def __init__(self, platform, events, random):
        self.platform, self.events, self.random = platform, events, random

    async def registrations(self):
        """Return the registrations of all events."""
        queries = self.platform.service.foundation.ports.queries
        return [
            registration
            for event in self.events
            for registration in await queries.registrations(Filter(event), after=-1, limit=100)
        ]

    async def post(self, registration, action, **body):
        """Request an action on a registration, which may be rejected but must not cause a server error."""
        path = f"/v1/registrations/{registration.id}/{action}"
        headers = {"idempotency-key": new_idempotency_key()}
        response = await self.platform.organizer.post(path, json=body, headers=headers)
        assert response.status_code < 500, response.text

    async def due_minor(self, registration):
        """Return the amount due, which is negative for a refund and never positive for a cancelled event."""
        due_minor = registration.total_minor() - registration.payment.paid_minor
        event = (await self.platform.service.foundation.event_cache.latest(registration.event)).event
        return min(0, due_minor) if event.status is EventStatus.CANCELLED else due_minor

    async def step(self, number):
        """Apply a random action to a random registration."""
        random = self.random
        registration = random.choice(await self.registrations())
        ticket_number = random.choice(registration.items).number
        due_minor = await self.due_minor(registration)
        colleague = {"name": "Bo", "email": f"bo{number}@example.org"}
        action, body = random.choice(
            [
                *[("payments", {"amount_minor": due_minor})] * 3,
                ("payments", {"amount_minor": due_minor // 3}),
                ("invoices", {"buyer": ADDRESS | {"order": f"PO {number}"}}),
                *[("transfer", {"contact": colleague, "seat": ticket_number})] * 2,
                ("transfer", {"contact": colleague}),
                ("cancel", {"seat": ticket_number}),
                ("money-returns", random.choice([{}, {"keep": True}, {"percent": 10}])),
            ]
        )
        await self.post(registration, action, **body)
        if random.random() < 0.03:
            await self.platform.organizer.post(f"/v1/events/{registration.event}/cancel", json={})

    async def settle(self):
        """Make all pending refund decisions, then record all outstanding payments and refunds."""
        for registration in await self.registrations():
            await self.post(registration, "money-returns", keep=self.random.random() < 0.3)
        for registration in await self.registrations():
            await self.post(registration, "money-returns")
        for listed in await self.registrations():
            registration = await self.platform.service.foundation.ports.queries.registration(listed.id)
            await self.post(registration, "payments", amount_minor=await self.due_minor(registration))

    async def difference_minor(self):
        """Return the invoiced total minus the paid total."""
        registrations = await self.registrations()
        invoices = [
            invoice
            for registration in registrations
            for invoice in registration.invoices or ()
            if not invoice.received  # skip the copy that came with a transferred ticket
        ]
        charged_minor = sum(
            -invoice.total_minor() if invoice.cancels else invoice.total_minor() for invoice in invoices
        )
        return charged_minor - sum(registration.payment.paid_minor for registration in registrations)


@pytest.mark.parametrize("dates", [1, 3])
@pytest.mark.parametrize("seed", range(SEED_COUNT))
async def test_invoices_equal_payments_after_random_actions_are_settled(monkeypatch, seed, dates):
    """`INVOICE_DEBOUNCE_S` is the delay before an outdated invoice is corrected."""
    monkeypatch.setattr(limits, "INVOICE_DEBOUNCE_S", 0.0)
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        events = [
            await platform.open_event(**(TAXED_EVENT | {"slug": f"party-{number}"}))
            for number in range(dates)
        ]
        if dates == 1:
            await platform.register(events[0], order_body("Ada", tickets=3) | {"invoice": ADDRESS})
        else:
            body = booking_body(events, payment="at_door", invoice=ADDRESS)
            await book(
                platform,
                body
                | {
                    "dates": [occurrence | {"seats": occurrence["seats"] * 3} for occurrence in body["dates"]]
                },
            )
        organizer = RandomOrganizer(platform, events, Random(seed))
        assert await organizer.difference_minor() == dates * 3 * 11900
        for number in range(ACTIONS_PER_RUN):
            await organizer.step(number)
        await organizer.settle()

        async def adds_up():
            return await organizer.difference_minor() == 0

        await eventually(adds_up)
        _, _, sums, open_invoices = await sheets_of_month(platform)
        assert open_invoices == []
        differences = [amount for *_, amount in sums[4:]]  # the first four rows are totals
        assert differences == [0] * 4, "nothing is uninvoiced, unpaid, overpaid or open"
        first_registration = (await organizer.registrations())[0]
        await organizer.post(first_registration, "invoices", buyer=ADDRESS | {"order": "last"})
        assert await organizer.difference_minor() == 0
        order = order_of(first_registration)
        current_invoice = open_invoice((await organizer.registrations())[0], order)
        assert (
            current_invoice in (None, open_invoice(first_registration, order))
            or owed_minor(current_invoice) == 0
        ), "a reissued invoice has nothing due"
