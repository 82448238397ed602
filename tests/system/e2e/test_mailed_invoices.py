"""Tests that a real server attaches invoices to order mails, without delaying mails that have no invoice.

A ticket of the `TAXED_EVENT` event costs €119. The tests share one server, so each uses its own person
numbers, such as 4712 for person4712@example.org.
"""

import email
import email.policy

from tests.support.e2e.running import ServerProcess, key_of, person, until
from tests.support.invoices.business import BANK, SELLER, TAXED_EVENT, post_payment, text_of_pdf
from veltrix.formats.texts import as_message_template, texts

CUSTOM_TEMPLATE = {"subject": "Your place", "text": "Hello {{ name }}, your place: {{ link }}"}


class PlatformStub:
    """A stand-in for the in-process platform, because the payment helper only needs an `organizer` client."""

    def __init__(self, organizer):
        self.organizer = organizer


async def mails_to(platform: ServerProcess, address: str, count: int) -> list[email.message.EmailMessage]:
    """Wait for `count` mails to an address, and return them oldest first."""
    await until(lambda: len(platform.mails(address)) >= count, f"{count} mails to {address}")
    files = sorted(platform.mails(address), key=lambda file: file.stat().st_mtime_ns)
    return [email.message_from_bytes(file.read_bytes(), policy=email.policy.default) for file in files]


def pdf_attachments(mail):
    """Return a mail's PDF attachments by file name."""
    return {
        part.get_filename(): part.get_content()
        for part in mail.walk()
        if part.get_content_type() == "application/pdf"
    }


async def test_the_invoice_comes_with_the_order_and_with_the_confirmation(shared_platform: ServerProcess):
    """The confirmation carries the invoice even if the organizer has a custom template for it."""
    key = await shared_platform.key()
    async with shared_platform.organizer(key) as organizer, shared_platform.public() as http:
        await organizer.put("/v1/invoice-details", json=SELLER)
        assert (await organizer.put("/v1/templates/confirmed/en", json=CUSTOM_TEMPLATE)).status_code == 200
        event = await shared_platform.open_event(key, **(TAXED_EVENT | {"payment": {"transfer": BANK}}))
        page = (await http.get(f"/e/{event}?lang=en&step=details")).text
        assert "I need an invoice" in page
        form = {
            "key": key_of(4711), "name": "Ada Lovelace", "email": "billed@example.org", "s0.category": "std",
            "invoice": "true", "invoice.name": "Example Engines Ltd", "invoice.order": "PO 7781",
        }  # fmt: skip
        response = await http.post(f"/e/{event}?lang=en", data=form)
        assert response.status_code == 303, response.text
        [order_mail] = await mails_to(shared_platform, "billed@example.org", count=1)
        files = pdf_attachments(order_mail)
        assert list(files) == ["PARTY-0001.pdf"]
        pdf_text = text_of_pdf(files["PARTY-0001.pdf"])
        for text in ("Example Engines Ltd", "PO 7781", "Ada", "DE02 1203", "€119.00 before", "Reference"):
            assert text in pdf_text
        assert "Invoice PARTY-0001" in order_mail.get_body(("plain",)).get_content()
        [registration] = (await organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        await post_payment(PlatformStub(organizer), registration["id"], 11900)
        _, confirmation_mail = await mails_to(shared_platform, "billed@example.org", count=2)
        assert pdf_attachments(confirmation_mail) == files, "a document never changes"
        assert confirmation_mail["subject"] == "Your place"


async def test_mails_without_an_invoice_do_not_wait(shared_platform: ServerProcess):
    """Persons 900 to 909 request invoices. Person 910 orders last without one, and overtakes person 909."""
    key = await shared_platform.key()
    async with shared_platform.organizer(key) as organizer, shared_platform.public() as http:
        await organizer.put("/v1/invoice-details", json=SELLER)
        event = await shared_platform.open_event(key, **TAXED_EVENT)
        for number in range(900, 911):
            body = person(number) | ({} if number == 910 else {"invoice": {}})
            response = await http.post(
                f"/v1/events/{event}/registrations", json=body, headers={"idempotency-key": key_of(number)}
            )
            assert response.status_code == 201, response.text
        await mails_to(shared_platform, "person910@", count=1)
        assert not shared_platform.mails("person909@")
        [last] = await mails_to(shared_platform, "person909@", count=1)
        assert list(pdf_attachments(last)) == ["PARTY-0010.pdf"]


async def test_mails_after_an_invoice_correction_attach_cancellation_and_replacement(
    shared_platform: ServerProcess,
):
    key = await shared_platform.key()
    async with shared_platform.organizer(key) as organizer:
        await organizer.put("/v1/invoice-details", json=SELLER)
        event = await shared_platform.open_event(key, **TAXED_EVENT)
        body = person(4712) | {"invoice": {}}
        created = await organizer.post(
            f"/v1/events/{event}/registrations", json=body, headers={"idempotency-key": key_of(4712)}
        )
        registration = created.json()["registration"]["id"]
        buyer = {"name": "Example Engines Ltd", "street": "1 Example Road", "city": "London", "country": "GB"}
        buyer["postal_code"] = "N1 1AA"
        [first] = await mails_to(shared_platform, "person4712@", count=1)
        assert list(pdf_attachments(first)) == ["PARTY-0001.pdf"]
        for resource, content in (("invoices", {"buyer": buyer}), ("tickets", {})):
            path = f"/v1/registrations/{registration}/{resource}"
            response = await organizer.post(path, json=content, headers={"idempotency-key": key_of(4713)})
            assert response.status_code < 300, response.text
        _, *others = await mails_to(shared_platform, "person4712@", count=3)
        for mail in others:
            assert list(pdf_attachments(mail)) == ["PARTY-0002.pdf", "PARTY-0003.pdf"]
            assert "Your bookkeeping needs both." in " ".join(mail.get_body(("plain",)).get_content().split())


async def test_mails_ask_for_a_missing_address_and_confirm_that_the_invoice_is_paid(
    shared_platform: ServerProcess,
):
    """The third ticket raises the total above the amount from which the law requires the buyer's address."""
    key = await shared_platform.key()
    async with shared_platform.organizer(key) as organizer:
        await organizer.put("/v1/invoice-details", json=SELLER)
        event = await shared_platform.open_event(key, **(TAXED_EVENT | {"payment": {"transfer": BANK}}))
        body = person(4714) | {"invoice": {}, "seats": [{"category": "std"}] * 2}
        created = await organizer.post(
            f"/v1/events/{event}/registrations", json=body, headers={"idempotency-key": key_of(4714)}
        )
        registration = created.json()["registration"]["id"]
        await mails_to(shared_platform, "person4714@", count=1)  # else the next one may overtake it
        path = f"/v1/registrations/{registration}/seats"
        added = await organizer.post(
            path, json={"category": "std"}, headers={"idempotency-key": key_of(4715)}
        )
        assert added.status_code == 200, added.text
        await mails_to(shared_platform, "person4714@", count=2)
        await post_payment(PlatformStub(organizer), registration, 35700)
        mails = await mails_to(shared_platform, "person4714@", count=3)
        bodies = [" ".join(mail.get_body(("plain",)).get_content().split()) for mail in mails]
        assert ["needs your full address" in text for text in bodies] == [False, True, True]
        paid_note = "Invoice PARTY-0003 is paid: we have received €357.00."
        assert [paid_note in text for text in bodies] == [False, False, True]


async def test_invoice_and_reminder_explain_how_to_pay_at_the_door_or_by_transfer(
    shared_platform: ServerProcess,
):
    key = await shared_platform.key()
    async with shared_platform.organizer(key) as organizer:
        await organizer.put("/v1/invoice-details", json=SELLER)
        payment_methods = {"at_door": True, "transfer": BANK}
        event = await shared_platform.open_event(key, **(TAXED_EVENT | {"payment": payment_methods}))
        ids = []
        for number, method in ((4716, "at_door"), (4717, "transfer")):
            created = await organizer.post(
                f"/v1/events/{event}/registrations",
                json=person(number) | {"invoice": {}, "payment": method},
                headers={"idempotency-key": key_of(number)},
            )
            ids.append(created.json()["registration"]["id"])
        [order_mail] = await mails_to(shared_platform, "person4716@", count=1)
        [pdf_text] = [text_of_pdf(pdf) for pdf in pdf_attachments(order_mail).values()]
        assert "Please pay €119.00 at the entrance of the event on " in " ".join(pdf_text.split())
        await post_payment(PlatformStub(organizer), ids[0], 11900)
        _, confirmation_mail = await mails_to(shared_platform, "person4716@", count=2)
        body = " ".join(confirmation_mail.get_body(("plain",)).get_content().split())
        assert "Invoice PARTY-0001 is paid: we have received €119.00." in body
        reminder = texts("en", "console")["payment_reminder"]
        message = {
            "to": {"registrations": ids[1]},
            "texts": {
                "en": {
                    "subject": "Your payment",
                    "text": as_message_template(reminder["text"], amount="€119"),
                }
            },
            "send": {"when": "now"},
        }
        response = await organizer.post(f"/v1/events/{event}/messages", json=message)
        assert response.status_code == 201, response.text
        _, reminder_mail = await mails_to(shared_platform, "person4717@", count=2)
        assert list(pdf_attachments(reminder_mail)) == ["PARTY-0002.pdf"]
        assert "Please transfer €119 " in reminder_mail.get_body(("plain",)).get_content()
