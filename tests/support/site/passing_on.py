"""A harness for ticket transfers from Ada to Bo, which records the pages and mails that each of them sees.

It runs an in-memory platform with the notification service. A "link" is the secret token of a person's order
page.
"""

import html
import re
from contextlib import asynccontextmanager

from tests.support.invoices.business import ADDRESS, BANK, SELLER
from tests.support.notification.harness import settings, stores_of
from tests.support.notification.mails import parse_mail
from tests.support.payments.shop import eventually
from tests.support.platform import new_idempotency_key, running_platform
from veltrix.adapters.memory.mailbox import MemoryMailbox
from veltrix.ports.notification.attachments import Attachment
from veltrix.services.notification.service import NotificationService

ADA = {"name": "Ada Lovelace", "email": "ada@example.org"}
BO = {"name": "Bo Newman", "email": "bo@example.org"}
TRANSFER_CASES = [(way, by) for way in ("offer", "seat", "all") for by in ("holder", "organizer")]
"""Pairs of transfer method and initiator: an offer that Bo accepts, or a direct transfer of one or all
tickets.
"""
EVENT = {
    "payment": {"transfer": BANK | {"remind_days": 0}},
    "pools": [{"key": "main", "capacity": 20}],
    "refund_steps": [{"hours": 24, "percent": 50}],
    "categories": [
        {"key": "std", "title": "Standard", "price": {"amount_minor": 4000, "currency": "EUR"}},
        {"key": "box", "title": "Royal box", "price": {"amount_minor": 7400, "currency": "EUR"}},
        {"key": "meal", "title": "Supper", "addon_to": [], "price": {"amount_minor": 1300}},
    ],
}


class InvoiceLinks:
    """A fake `Attachments` port that renders no PDFs, so mails contain only invoice links."""

    def find(self, notice, event, registration, invoices, language):
        return [Attachment(invoice.name, f"{invoice.name}.pdf", invoice.number) for invoice in invoices]


class TransferHarness:
    """An event with a mailbox. `seen` holds each person's pages and mails, keyed by "ada" or "bo"."""

    def __init__(self, platform, event, service, mailbox):
        self.platform, self.event, self.mailbox = platform, event, mailbox
        self.seen = {"ada": [], "bo": []}
        self.has_sent_all = service.settled
        self._read = set()

    async def mails(self):
        """Return the text of each new mail by recipient, asserting at most one per person.

        Invoice mails are only added to `seen`, because a background job sends them for orders with several
        registrations.
        """
        await eventually(self.has_sent_all)
        texts = {}
        for notice, mail in list(self.mailbox.sent.items()):
            if notice not in self._read:
                self._read.add(notice)
                name = mail.recipient.partition("@")[0]
                parsed = parse_mail(mail.content)
                self.seen.setdefault(name, []).append(" ".join(parsed.text.split()))
                if not parsed.message["subject"].startswith(("Your invoice", "Your credit note")):
                    assert name not in texts, parsed.message["subject"]
                    texts[name] = self.seen[name][-1]
        return texts

    async def wait_for_document_mail(self, link, number):
        """Wait until Ada receives a mail that links to the invoice document with this number."""

        async def is_mailed():
            await self.mails()
            sent = [
                parse_mail(mail.content).text
                for mail in self.mailbox.sent.values()
                if mail.recipient == ADA["email"]
            ]
            return any(f"/{link}/invoices/{number}/pdf" in text for text in sent)

        await eventually(is_mailed)

    async def post(self, ref, action, body=None):
        """Post an action as the holder if `ref` is a link, or as the organizer if it is an id."""
        client = self.platform.organizer if ref.startswith("reg_") else self.platform.public
        path = f"/v1/registrations/{ref}/{action}"
        headers = {"idempotency-key": new_idempotency_key()}
        response = await client.post(path, json=body or {}, headers=headers)
        assert response.is_success, response.text
        return response.json()

    async def page(self, name, link, language="en", dialog=""):
        """Return the text of an order page or dialog. Add the page and its dialogs to `seen[name]`."""
        for other in ("cancel", "details", "invoice"):
            self.seen[name].append(html.unescape((await self.platform.public.get(f"/r/{link}/{other}")).text))
        response = await self.platform.public.get(
            f"/r/{link}/{dialog}".rstrip("/"), params={"lang": language}
        )
        assert response.status_code == 200
        self.seen[name].append(html.unescape(response.text))
        return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", response.text)).split())

    async def register(self, *ticket_types, invoice=True, **fields):
        """Register Ada, and return her registration id and link."""
        body = {"contact": ADA, "seats": [{"category": ticket_type} for ticket_type in ticket_types]} | fields
        response = await self.platform.register(self.event, body | ({"invoice": ADDRESS} if invoice else {}))
        assert response.is_success, response.text
        await self.mails()
        return response.json()["registration"]["id"], response.json()["link"]

    async def pay(self, registration, amount_minor):
        """Record a payment or refund, and return the resulting mails."""
        await self.post(registration, "payments", {"amount_minor": amount_minor})
        return await self.mails()

    async def pass_on(self, way, ref):
        """Transfer ticket 1, or all tickets, to Bo. Return Bo's registration id, Ada's link and Bo's link."""
        if way == "offer":
            path = f"/v1/offers/{(await self.post(ref, 'offers', {'seat': 1}))['offer']}/accept"
            headers = {"idempotency-key": new_idempotency_key()}
            assert (await self.platform.public.post(path, json={"contact": BO}, headers=headers)).is_success
        else:
            await self.post(ref, "transfer", {"contact": BO} | ({"seat": 1} if way == "seat" else {}))
        mails = await self.mails()
        assert mails.keys() == {"ada", "bo"}
        ada_link, bo_link = link_in(mails["ada"]), link_in(mails["bo"])
        return self.platform.signer.read_link(bo_link).registration, ada_link, bo_link


def link_in(mail):
    (link,) = set(re.findall(r"/r/(\w+)", mail))
    return link


@asynccontextmanager
async def transfer_harness(**changes):
    # Command processing is started below, after the notification service.
    async with running_platform(deciding=False) as platform:
        mailbox = MemoryMailbox()
        service = NotificationService(
            notices=platform.notices,
            queries=platform.ledger,
            feed=platform.feed,
            vault=platform.vault,
            stores=stores_of(platform.notices),
            mail=[mailbox],
            clock=platform.clock,
            entropy=platform.entropy,
            settings=settings(),
            attachments=InvoiceLinks(),
        )
        await service.start()
        try:
            await platform.start_processing()
            await platform.wait_for_rules_adoption()
            assert (await platform.organizer.put("/v1/invoice-details", json=SELLER)).is_success
            yield TransferHarness(platform, await platform.open_event(**(EVENT | changes)), service, mailbox)
        finally:
            await service.stop()
