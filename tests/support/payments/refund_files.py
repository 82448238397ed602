"""Helpers for testing refunds through SEPA files."""

from __future__ import annotations

import re
from contextlib import asynccontextmanager

from tests.support.payments.questions import EventPaymentsClient
from tests.support.payments.transfers import order_by_transfer
from tests.support.platform import running_platform

IBAN, OTHER_IBAN = "DE89370400440532013000", "FR1420041010050500013M02606"
STATEMENT = """Date,Amount,Payer,Payer IBAN,Purpose
2031-01-02,25.00,Ada Löwe,{iban},{reference}
"""


class RefundFileClient:
    """Sends the organizer's payment and refund requests for one event."""

    def __init__(self, platform, event):
        self.platform = platform
        self.event = event
        self.path = f"/v1/events/{event}"
        self.statements_path = f"/v1/bank-statements?event={event}"

    async def create_paid_order(self, name, iban="", amount=2500):
        """Create a paid registration: through a bank statement if `iban` is given, otherwise manually."""
        registration = await order_by_transfer(self.platform, self.event, name)
        if iban:
            text = STATEMENT.format(iban=iban, reference=registration["payment"]["reference"])
            response = await self.platform.organizer.post(
                self.statements_path, content=text.encode(), headers={"content-type": "text/csv"}
            )
            assert response.json()["summary"]["recorded"] == 1, response.text
        else:
            await self.pay(registration, amount)
        return registration

    async def pay(self, registration, amount):
        """Record a payment by hand."""
        path = f"/v1/registrations/{registration['id']}/payments"
        assert (await self.platform.organizer.post(path, json={"amount_minor": amount})).is_success

    async def cancel(self, *registrations):
        """Cancel registrations without deciding how much to refund."""
        for registration in registrations:
            assert (
                await self.platform.organizer.post(f"/v1/registrations/{registration['id']}/cancel")
            ).is_success

    async def refund(self, *registrations):
        """Cancel registrations without a fee, so that their money is owed."""
        await self.cancel(*registrations)
        for registration in registrations:
            await self.waive_fee(registration)

    async def waive_fee(self, registration):
        path = f"/v1/registrations/{registration['id']}/money-returns"
        assert (await self.platform.organizer.post(path, json={})).is_success

    async def import_transfer(self, registration, iban, euros, payer="Ada Löwe"):
        """Import a bank statement with one payment."""
        row = f"2031-01-02,{euros}.00,{payer},{iban},{registration['payment']['reference']}"
        statement = f"{STATEMENT.splitlines()[0]}\n{row}\n".encode()
        response = await self.platform.organizer.post(
            self.statements_path, content=statement, headers={"content-type": "text/csv"}
        )
        if not response.json()["summary"]["recorded"]:
            payments = EventPaymentsClient(self.platform, self.event)
            (question,) = await payments.questions()
            parts = [{"registration": registration["id"], "amount_minor": euros * 100}]
            response = await payments.answer(question, parts=parts)
        assert response.is_success, response.text

    async def refunds(self):
        return (await self.platform.organizer.get(f"{self.path}/transfer-refunds")).json()["items"]

    async def transfers(self, file):
        """Return IBAN and amount of each bank transfer in a file."""
        response = await self.platform.organizer.get(f"{self.path}/refund-files/{file['id']}")
        assert response.status_code == 200, response.text
        return [
            (iban, amount)
            for amount, iban in re.findall(r'Ccy="EUR">([\d.]+)<.*?<IBAN>(\w+)<', response.text)
        ]

    async def pending_refunds(self):
        """Return name, amount, IBAN and refund file of each pending refund."""
        items = (await self.platform.organizer.get(f"{self.path}/transfer-refunds")).json()["items"]
        return [
            (refund["name"], refund["amount_minor"], (refund["account"] or {}).get("iban"), refund["file"])
            for refund in items
        ]

    async def create_file(self):
        """Create a refund file."""
        return (await self.platform.organizer.post(f"{self.path}/refund-files")).json()

    async def amount_due(self, registration):
        """Return the amount due."""
        body = (await self.platform.organizer.get(f"/v1/registrations/{registration['id']}")).json()
        return body["registration"]["payment"]["due_minor"]


@asynccontextmanager
async def recorded_refunds(snapshot):
    """Run a platform on a snapshot. Yield the client of the recorded event, and the recorded values."""
    async with running_platform(snapshot=snapshot) as platform:
        await platform.wait_for_rules_adoption()
        yield RefundFileClient(platform, platform.recorded["event"]), platform.recorded
