"""Tests of setting up and issuing invoices and receipts in the organizer console.

Sellers who charge no VAT can issue receipts instead of invoices. The "books" are the monthly accounting
export. The ticket of the sample event `TAXED_EVENT` costs €100 plus 19% VAT. `sign_in` returns the test
browser of a new team member; its `send` submits a form of the open page.
"""

from __future__ import annotations

import asyncio
import re

from tests.support.console.browsing import running_console
from tests.support.invoices.business import (
    BANK,
    SELLER,
    TAXED_EVENT,
    export_accounting,
    post_payment,
    register_buyer,
    request_invoice,
)
from tests.support.platform import local_today, new_idempotency_key, order_body
from veltrix.ports.members import Role

BOOKS_PAGE = "/console/finances/books"


async def test_an_organizer_sets_up_invoices_and_writes_one():
    """The form reports missing details. The invoice then appears on the person's page and in the books."""
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**TAXED_EVENT)
        registration_id = (await platform.register(event, order_body())).json()["registration"]["id"]
        owner = await sign_in()
        await owner.open("/console/invoices")
        text = await owner.send({"name": "Harbour Society", "city": "Hamburg", "action": "save"})
        assert "give the VAT ID, or the tax number" in text
        assert 'value="Hamburg"' in text, "the input must be preserved"
        text = await owner.send(SELLER | {"postal_code": "", "action": "save"})
        assert re.findall(r'id="(\w+)"[^>]*aria-invalid="true"', text) == ["postal_code"]
        await owner.send(SELLER | {"postal_code": "", "country": "AE", "tax_number": "1", "action": "save"})
        assert owner.page.url.query == b"done=saved", "the country has no postcodes"
        await owner.open("/console/invoices?part=seller")
        text = await owner.send(SELLER | {"part": ""})
        assert "Quay Street 1" in text

        await owner.open(f"/console/events/{event}/invoice-numbers")
        await owner.send({"prefix": "HC27-"})
        assert 'value="HC27-"' in await owner.open(f"/console/events/{event}/invoice-numbers")
        path = f"/console/events/{event}/people/{registration_id}"
        assert "Create invoice" in await owner.open(path)
        assert "The buyer gets an e-mail." in await owner.open(f"{path}/invoices")
        text = await owner.send({"name": "Example Engines Ltd", "country": "GB"})
        assert "HC27-0001" in text
        assert "Example Engines Ltd" in text

        assert f'href="{BOOKS_PAGE}"' in await owner.open("/console/invoices")
        await owner.open(BOOKS_PAGE)
        for month, taxes in (
            ("2026-05", ()),
            (f"{local_today():%Y-%m}", ("€100.00", "€19.00", "€119.00")),
        ):
            text = await owner.send({"action": "workbook", "month": month}, "/console/invoices")
            async with asyncio.timeout(20):
                while not re.search(r'href="(/console/invoices/books/[^"]+)"', text):
                    assert "0 of 0" not in text
                    text = await owner.open(BOOKS_PAGE)
            assert [amount for amount in ("€100.00", "€19.00", "€119.00") if amount in text] == [*taxes]


async def test_a_dialog_changes_only_its_own_details():
    """Switching from receipts to invoices needs an address, so that dialog falls back to the full form."""
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()

        async def submit_dialog(part, fields):
            await owner.open(f"/console/invoices?part={part}")
            await owner.send(fields)
            return (await platform.organizer.get("/v1/invoice-details")).json()

        before = (
            await platform.organizer.put("/v1/invoice-details", json=SELLER | {"region": "Hamburg"})
        ).json()
        assert await submit_dialog("note", {"note": "Thank you"}) == before | {"note": "Thank you"}
        assert (await submit_dialog("tax", {"vat_id": ""}))["vat_id"] == before["vat_id"]
        assert re.findall(r'<input id="(\w+)"', owner.page.text) == ["vat_id", "tax_number", "registration"]
        await platform.organizer.put(
            "/v1/invoice-details", json={"name": "Club", "receipts": True, "note": "Hi"}
        )
        assert (await submit_dialog("vat", {}))["receipts"]
        assert "street" in re.findall(r'id="(\w+)"[^>]*aria-invalid="true"', owner.page.text)
        await owner.send(
            {name: SELLER[name] for name in ("name", "street", "postal_code", "city", "country", "vat_id")}
        )
        after = (await platform.organizer.get("/v1/invoice-details")).json()
        assert (after["receipts"], after["note"]) == (False, "Hi")


async def test_books_page_lists_unpaid_invoices_and_missing_addresses():
    """Ada's invoice for two tickets is unpaid. Bo has paid for three, an amount that requires an address."""
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        terms = {"payment": {"transfer": BANK}, "pools": [{"key": "main", "capacity": 9}]}
        event = await platform.open_event(**(TAXED_EVENT | terms))
        ids = []
        for name in ("Ada", "Bo"):
            order = (await platform.register(event, order_body(name, 2) | {"invoice": {}})).json()
            ids.append(order["registration"]["id"])
        added = await platform.organizer.post(
            f"/v1/registrations/{ids[1]}/seats",
            json={"category": "std"},
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert added.status_code == 200, added.text
        await post_payment(platform, ids[1], 35700)
        await export_accounting(platform, f"{local_today():%Y-%m}")
        treasurer = await sign_in()
        rows = [row for row in (await treasurer.open(BOOKS_PAGE)).split("<tr>") if "PARTY-" in row]
        assert [(ids[0] in row, "€238.00" in row, "address missing" in row) for row in rows] == [
            (True, True, False),
            (False, False, True),
        ]
        path = f"/console/events/{event}/people"
        assert 'value="remind"' in await treasurer.open(f"{path}/{ids[0]}")
        assert "Add the address" in await treasurer.open(f"{path}/{ids[1]}")
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        assert 'value="remind"' not in await treasurer.open(f"{path}/{ids[0]}")


async def test_vat_exemption_needs_a_reason_in_setup_and_before_opening():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        ticket = TAXED_EVENT["categories"][0] | {"tax_percent": 0}
        await platform.open_event(**(TAXED_EVENT | {"categories": [ticket]}))
        owner = await sign_in()
        await owner.open("/console/invoices")
        text = await owner.send(SELLER | {"action": "save"})
        assert "has no VAT, and invoices must say why" in text
        reason = "No VAT under § 19 UStG."
        assert reason in await owner.send(SELLER | {"action": "save", "exempt": reason})
        details = (await platform.organizer.get("/v1/invoice-details")).json()
        assert (details["exempt"], details["street"]) == (reason, SELLER["street"])


async def test_receipts_are_not_chosen_while_a_ticket_has_vat():
    """Choosing receipts declares that no VAT is charged, yet they would show it."""
    food = {"title": "Food", "amount_minor": 3000, "tax_percent": 7}
    for taxes, refused in (({"tax_percent": 19}, True), ({"tax_parts": [food]}, True), ({}, False)):
        async with running_console() as (platform, _, sign_in):
            await platform.wait_for_rules_adoption()
            ticket = TAXED_EVENT["categories"][0] | {"tax_percent": 0} | taxes
            await platform.open_event(**(TAXED_EVENT | {"categories": [ticket]}))
            owner = await sign_in()
            await owner.open("/console/invoices")
            text = await owner.send(SELLER | {"action": "save", "receipts": "1"})
            assert ("has VAT, and receipts would show it" in text) == refused
            assert (await platform.organizer.get("/v1/invoice-details")).is_success != refused


async def test_receipt_mode_uses_receipt_wording_and_warns_about_vat():
    """Receipts can still get VAT through the API or a rate that is entered later."""
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**TAXED_EVENT)
        owner = await sign_in()
        pages = [f"/console/events/{event}/vat"]
        for receipts in (False, True):
            await platform.organizer.put("/v1/invoice-details", json=SELLER | {"receipts": receipts})
            for page in pages:
                assert ("Receipts show the VAT that you enter" in await owner.open(page)) == receipts
            assert ("receipts show it" in await owner.open("/console/invoices")) == receipts
        registration_id = (await platform.register(event, order_body())).json()["registration"]["id"]
        await post_payment(platform, registration_id, 11900)
        path = f"/console/events/{event}/people/{registration_id}"
        texts = [await owner.open(path), await owner.open(f"{path}/invoices"), await owner.send({})]
        assert ["Create receipt" in html for html in texts] == [True, True, False]
        assert "Receipt created" in texts[-1]
        for text in texts:
            assert not re.search(r">[^<]*[Ii]nvoice", text[text.index("<main") :].partition("</main")[0])


async def test_viewer_sees_invoice_details_but_no_forms():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**TAXED_EVENT)
        registration_id = (await platform.register(event, order_body())).json()["registration"]["id"]
        bob = await sign_in(Role.VIEWER)
        assert "Set up invoices" not in await bob.open("/console/invoices")
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        page = await bob.open("/console/invoices?part=seller")
        assert "Quay Street 1" in page
        assert "part=" not in page
        assert "<form" not in page
        assert "Create invoice" not in await bob.open(f"/console/events/{event}/people/{registration_id}")


async def test_person_page_shows_refund_account_when_money_is_owed():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**(TAXED_EVENT | {"payment": {"transfer": BANK}}))
        registration_id = (await platform.register(event, order_body())).json()["registration"]["id"]
        await post_payment(platform, registration_id, 12000)
        treasurer = await sign_in()
        path = f"/console/events/{event}/people/{registration_id}"
        assert "They have not entered an account yet." in await treasurer.open(path)
        account = {"account_holder": "Ada Loewe", "iban": "DE89370400440532013000"}
        await platform.organizer.put(f"/v1/registrations/{registration_id}/refund-account", json=account)
        text = await treasurer.open(path)
        assert account["iban"] in text
        assert "Ada Loewe" in text


async def test_an_invoice_with_a_lost_key_is_not_called_expired():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        event = await platform.open_event(**TAXED_EVENT)
        member = await sign_in()
        registration, link = await register_buyer(platform, event)
        await request_invoice(platform, link)
        await platform.vault.destroy(
            [(await platform.ledger.registration(registration)).invoices[0].payload.key_id]
        )
        page = await member.open(f"/console/events/{event}/people/{registration}")
        assert "its encryption key is missing" in page
        assert "retention period" not in page
