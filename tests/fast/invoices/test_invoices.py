"""Invoices over the API: who gets them, what they say, and how long they are kept."""

import io
import re
import zipfile
from dataclasses import replace
from datetime import datetime
from xml.etree import ElementTree
from zoneinfo import ZoneInfo

import pypdfium2
import pytest
from python_calamine import CalamineWorkbook

from tests.support.clock import wall_clock
from tests.support.house import a_house, local_today, person, strong_key
from tests.support.invoices.business import (
    ADDRESS,
    BANK,
    COMPANY,
    SELLER,
    TAXED,
    a_business,
    books,
    invoiced,
    paid,
    registered,
    sheets_of_month,
    words,
)
from tests.support.payments.shop import a_shop, begun, eventually
from tests.support.site.order_page import read
from veltrix.adapters.system import SystemClock
from veltrix.domain import limits
from veltrix.domain.commands import Actor, AdoptRules, Envelope
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.orders import order_of
from veltrix.formatting.formats import format_day
from veltrix.invoices import number_prefixes
from veltrix.invoices.content import read_wish
from veltrix.invoices.layout import sheet_of
from veltrix.notification.mail.seat_lines import balance_of


async def test_a_company_gets_its_invoice():
    """With its address and order number, as PDF with the electronic invoice inside, and as XML."""
    async with a_business() as (house, event):
        registration, link = await registered(house, event, seats=2)
        [invoice] = (await invoiced(house, link))["items"]
        assert (invoice["number"], invoice["total_minor"], invoice["electronic"]) == (
            "PARTY-0001",
            23800,
            True,
        )
        assert invoice["kept_until"] == f"{local_today().year + 8}-12-31"
        base = f"/v1/registrations/{link}/invoices/{invoice['id']}"
        pdf = await house.public.get(f"{base}/pdf")
        assert pdf.headers["content-type"] == "application/pdf"
        shown = words(pdf.content)
        for text in ("PARTY-0001", "Example Engines Ltd", "PO 7781", "€200.00", "€38.00", "€238.00", "Ada"):
            assert text in shown
        assert len(pypdfium2.PdfDocument(pdf.content)) == 1
        assert b"fx:ConformanceLevel" in pdf.content
        xml = await house.public.get(f"{base}/xml")
        root = ElementTree.fromstring(xml.content)
        assert root.findtext(".//{*}GrandTotalAmount") == "238.00"
        again = await house.organizer.get(f"/v1/registrations/{registration}/invoices/{invoice['id']}/pdf")
        assert again.content == pdf.content, "a document never changes"


async def test_asking_again_writes_nothing_and_another_buyer_cancels():
    """The same buyer has one invoice. For another there are a cancellation and a new invoice."""
    async with a_business() as (house, event):
        _, link = await registered(house, event)
        assert len((await invoiced(house, link))["items"]) == 1
        assert len((await invoiced(house, link))["items"]) == 1
        found = (await invoiced(house, link, {"name": "Ada Lovelace"}))["items"]
        assert [(each["cancels"], each["about"]) for each in found] == [
            (False, None),
            (True, "PARTY-0001"),
            (False, "PARTY-0001"),
        ]
        assert [each["buyer"]["name"] for each in found][1:] == ["Example Engines Ltd", "Ada Lovelace"]


async def test_without_the_organizers_data_there_are_no_invoices():
    """The answers say what is missing."""
    async with a_business(details=None) as (house, event):
        _, link = await registered(house, event)
        assert (await invoiced(house, link, status=409))["type"].endswith("no_invoice_details")
        refused = await house.organizer.put("/v1/invoice-details", json={"name": "Harbour", "country": "XX"})
        faults = {each["field"] for each in refused.json()["errors"]}
        assert faults == {"/street", "/city", "/country", "/vat_id"}


async def test_a_receipt_says_what_is_a_gift():
    """A nonprofit charges no tax, and says what its donors got."""
    details = {"name": "River Trust", "registration": "EIN 12-3456789", "receipts": True, "deductible": True}
    details["note"] = "Your gift is tax-deductible."
    ticket = {"key": "std", "title": "Gala", "price": {"amount_minor": 25000, "currency": "USD"}}
    async with a_business(details, categories=[ticket | {"worth_minor": 8000}]) as (house, event):
        registration, link = await registered(house, event)
        assert (await invoiced(house, link, {}, 409))["type"].endswith("receipt_unpaid")
        assert "as soon as everything is paid" in (await house.public.get(f"/r/{link}/invoice")).text
        await paid(house, registration, 25000)
        [receipt] = (await invoiced(house, link, {}))["items"]
        assert (receipt["receipt"], receipt["electronic"]) == (True, False)
        base = f"/v1/registrations/{link}/invoices/{receipt['id']}"
        shown = words((await house.public.get(f"{base}/pdf")).content)
        paid_on = format_day(local_today(), "en")
        assert f"Paid on {paid_on}".replace("\xa0", " ") in " ".join(shown.split())
        documents, *_, sums, _ = await sheets_of_month(house)
        assert (documents[0][7], sums[-1]) == (170.0, ["Gifts, less cancellations", "USD", 170.0])
        for text in ("Receipt", "EIN 12-3456789", "USD 80.00", "USD 170.00", "Thank you!", details["note"]):
            assert text in shown
        assert "VAT" not in shown
        assert (await house.public.get(f"{base}/xml")).status_code == 404
        await house.organizer.post(
            f"/v1/registrations/{registration}/cancel", json={}, headers={"idempotency-key": strong_key()}
        )
        await paid(house, registration, -25000)
        shown = words((await house.public.get(f"/v1/registrations/{link}/invoices/2/pdf")).content)
        assert "Receipt PARTY-0001 over USD 250.00 no longer counts." in " ".join(shown.split())
        assert "USD 170.00" not in shown, "nobody deducts that gift"
        assert "deductible" not in shown


async def test_the_next_holder_does_not_see_the_invoice():
    """It has the address of whoever bought the ticket. The organizer sees it."""
    async with a_business() as (house, event):
        registration, link = await registered(house, event)
        await invoiced(house, link)
        contact = {"contact": {"name": "Bo", "email": "bo@example.org"}}
        given = await house.public.post(
            f"/v1/registrations/{link}/transfer", json=contact, headers={"idempotency-key": strong_key()}
        )
        assert given.status_code == 200, given.text
        link = house.signer.link(registration, 2)
        assert (await house.public.get(f"/v1/registrations/{link}/invoices")).json()["items"] == []
        assert (await house.public.get(f"/v1/registrations/{link}/invoices/1/pdf")).status_code == 404
        seen = await house.organizer.get(f"/v1/registrations/{registration}/invoices")
        assert len(seen.json()["items"]) == 1


async def test_a_wrong_prefix_is_explained():
    """In words, not as a regular expression."""
    async with a_business() as (house, event):
        refused = await house.organizer.put(f"/v1/events/{event}/invoice-prefix", json={"prefix": "HC 27/"})
        [fault] = refused.json()["errors"]
        assert "A-Z, 0-9" in fault["remedy"]
        refused = await house.organizer.post("/v1/invoice-books", json={"month": "May"})
        assert [each["fault"] for each in refused.json()["errors"]] == ["has the wrong format"]


async def test_no_two_events_share_a_prefix():
    """It can be chosen until the first invoice is written."""
    async with a_business() as (house, event):
        other = await house.open_event(**(TAXED | {"slug": "other"}))

        async def chosen(of, prefix):
            answer = await house.organizer.put(f"/v1/events/{of}/invoice-prefix", json={"prefix": prefix})
            return answer.json().get("prefix") or answer.json()["errors"][0]["fault"]

        assert await chosen(event, "HC27-") == "HC27-"
        assert await chosen(other, "hc27-") == "belongs to another event of yours"
        _, link = await registered(house, event)
        assert (await invoiced(house, link))["items"][0]["number"] == "HC27-0001"
        assert await chosen(event, "X-") == "can no longer be changed"
        assert await chosen(other, "OTHER/") != "OTHER/"


async def test_an_erased_person_keeps_invoices_until_the_law_allows(monkeypatch):
    """The answer says so. Afterwards they are deleted without anybody's help."""
    async with a_business() as (house, event):
        registration, link = await registered(house, event)
        [invoice] = (await invoiced(house, link))["items"]
        await paid(house, registration, 12000)
        erased = await house.organizer.post(
            f"/v1/events/{event}/erasures",
            json={"email": "ada@example.org"},
            headers={"idempotency-key": strong_key()},
        )
        assert erased.json()["kept_invoices"] == [{"number": "PARTY-0001", "until": invoice["kept_until"]}]
        owed = {"registration": registration, "amount_minor": 100, "currency": "EUR"}
        assert erased.json()["not_returned"] == [owed]
        path = f"/v1/registrations/{registration}/invoices"
        assert (await house.organizer.get(f"{path}/1/pdf")).status_code == 200
        _, [payment], *_ = await sheets_of_month(house)
        assert payment[2] == "Erased person"
        now_ms = SystemClock().now_ms()
        wall_clock.freeze(now_ms + 9 * 366 * 86_400_000)
        assert await house.service.features.invoices.keys.work.run_round() == 1

        async def is_gone():
            return (await house.organizer.get(f"{path}/1/pdf")).status_code == 404

        await eventually(is_gone)
        [left] = (await house.organizer.get(path)).json()["items"]
        assert (left["number"], left["buyer"], left["unreadable"]) == ("PARTY-0001", None, False)
        assert (await house.organizer.get(f"{path}/1/pdf")).status_code == 404


async def test_an_invoice_is_kept_as_long_as_its_corrections():
    """They share names and addresses, so one of the next year keeps it a year longer."""
    async with a_business() as (house, event):
        registration, link = await registered(house, event)
        await invoiced(house, link)
        await invoiced(house, link, ADDRESS)
        found = await house.service.base.ports.queries.registration(registration)
        first, cancellation, other = found.invoices
        found.invoices = (
            replace(first, date="2030-12-30"),
            replace(cancellation, date="2031-01-02"),
            replace(other, date="2032-01-02"),
        )
        ends = [found.kept_until(each, 8) for each in found.invoices]
        assert ends == ["2039-12-31", "2039-12-31", "2040-12-31"]


async def test_nobody_is_sent_to_the_door_of_an_event_that_is_over(monkeypatch):
    """An invoice that is written afterwards has the account instead."""
    async with a_business(payment={"at_door": True, "transfer": BANK}) as (house, event):
        made = (await house.register(event, person("Ada") | {"payment": "at_door"})).json()
        assert "to pay at the door" in (await house.public.get(f"/r/{made['link']}")).text
        entry = await house.service.base.event_cache.latest(event)
        later_ms = entry.event.spec.ends_ms() + 86_400_000
        wall_clock.freeze(later_ms)
        assert "to pay at the door" not in (await house.public.get(f"/r/{made['link']}")).text
        await invoiced(house, made["link"])
        found = await house.service.base.ports.queries.registration(made["registration"]["id"])
        ((invoice, said),) = await house.service.features.invoices.read(found)
        sheet = str(sheet_of(invoice, said).data)
        assert ("Please pay €119.00." in sheet, "DE02 1203" in sheet) == (True, True)
        assert not balance_of(found, entry.event, later_ms).at_door


async def test_people_get_their_invoice_on_their_page():
    """The form needs no JavaScript. Without the organizer's data there is none."""
    async with a_business(details=None) as (house, event):
        _, link = await registered(house, event)
        assert 'id="invoice"' not in (await house.public.get(f"/r/{link}")).text
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        assert "Create invoice" in (await house.public.get(f"/r/{link}/invoice")).text
        form = {"key": strong_key(), "name": "Example Engines Ltd", "country": "GB"}
        sent = await house.public.post(f"/r/{link}/invoice", data=form)
        assert sent.status_code == 303
        page = (await house.public.get(sent.headers["location"])).text
        assert "The invoice is ready." in page
        page = (await house.public.get(f"/r/{link}/invoice")).text
        assert f"/v1/registrations/{link}/invoices/1/pdf" in page
        assert "Change name or address" in page


async def test_the_books_have_what_is_left_of_deleted_invoices():
    """Their numbers and amounts, but no files."""
    async with a_business() as (house, event):
        for name in ("Ada", "Bo"):
            registration, link = await registered(house, event, name)
            await invoiced(house, link)
        base = house.service.base
        found = await base.ports.queries.registration(registration)
        entry = await base.event_cache.latest(event)
        await house.service.features.invoices.keys.destroy(entry, found.invoices[0].box.key_id)

        file = f"/v1/registrations/{registration}/invoices/2/pdf"

        async def is_gone():
            return (await house.organizer.get(file)).status_code == 404

        await eventually(is_gone)
        month = found.invoices[0].date[:7]
        with zipfile.ZipFile(io.BytesIO(await books(house, month))) as archive:
            assert set(archive.namelist()) == {f"{month}.xlsx", "PARTY-0001.pdf", "PARTY-0001.xml"}
            sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
        assert [row[0] for row in sheets.get_sheet_by_index(0).to_python()[1:]] == [
            "PARTY-0001",
            "PARTY-0002",
        ]


async def test_the_books_of_a_month_match_payments_and_refunds():
    """The archive has every document and a workbook, whose sums are those of the money."""
    async with a_business(payment={"transfer": BANK}) as (house, event):
        ids = [(await registered(house, event, name))[0] for name in ("Ada", "Bo")]
        for each in ids:
            await invoiced(house, each)
            await paid(house, each, 11900)
        await paid(house, ids[1], -5000)
        await house.organizer.post(
            f"/v1/registrations/{ids[1]}/cancel", json={}, headers={"idempotency-key": strong_key()}
        )
        await paid(house, ids[1], -900)
        month = local_today().strftime("%Y-%m")
        with zipfile.ZipFile(io.BytesIO(await books(house, month))) as archive:
            assert archive.testzip() is None
            names = set(archive.namelist())
            sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
        documents, money, taxes, sums = (sheets.get_sheet_by_index(at).to_python()[1:] for at in range(4))
        assert {f"{row[0]}.pdf" for row in documents} | {f"{row[0]}.xml" for row in documents} < names
        assert [row[-1] for row in sums][2:] == [238.0, -59.0, 0.0, 0.0, 0.0, 0.0]
        assert sum(row[-1] for row in money) == 179.0
        came = [row[-1] for row in money if row[-1] > 0]
        assert came == [119.0, 119.0], "as on the account, although a part went back"
        assert sum(row[-1] for row in documents) == 179.0, "what is invoiced is what was paid and kept"
        assert [row[1:] for row in taxes] == [["EUR", 19.0, 150.42, 28.58, 179.0]] * 2, "for a tax return"


async def test_addresses_and_numbers_can_be_copied_from_an_invoice():
    """No mark divides them, also in long names, and programs read VAT IDs without spaces."""
    details = SELLER | {"vat_id": "DE 123 456 788", "email": "treasurer@harbour-society.example.org"}
    async with a_business(details) as (house, event):
        _, link = await registered(house, event)
        buyer = {
            "name": "Universitätsbibliothek",
            "street": "Maximilianstraße 12",
            "vat_id": "gb 980 7806 84",
        }
        await invoiced(house, link, buyer)
        base = f"/v1/registrations/{link}/invoices/1"
        shown = words((await house.public.get(f"{base}/pdf")).content)
        for text in (details["email"], buyer["name"], buyer["street"]):
            assert text in shown
        xml = (await house.public.get(f"{base}/xml")).text
        assert 'schemeID="VA">DE123456788<' in xml
        assert 'schemeID="VA">GB980780684<' in xml


async def test_no_character_stops_an_invoice():
    """The PDF shows what the fonts have, and the XML all of it. Long names take more lines."""
    async with a_business(title="Party 🎉 日本") as (house, event):
        _, link = await registered(house, event)
        buyer = {"name": "王小明 " + "Donaudampfschifffahrtsgesellschaft" * 4, "city": "한국 \ue000"}
        [invoice] = (await invoiced(house, link, buyer))["items"]
        base = f"/v1/registrations/{link}/invoices/{invoice['id']}"
        pdf = await house.public.get(f"{base}/pdf")
        assert pdf.status_code == 200
        assert len(pypdfium2.PdfDocument(pdf.content)) == 1
        assert "🎉" not in words(pdf.content), "also where a font has it"
        assert "王小明" in (await house.public.get(f"{base}/xml")).text


async def test_a_ticket_is_on_one_invoice():
    """Whoever got it from a colleague cannot ask for another, and does not see the first."""
    async with a_business() as (house, event):
        registration, link = await registered(house, event, seats=2)
        await invoiced(house, link)
        seat = (await house.organizer.get(f"/v1/registrations/{registration}")).json()["registration"][
            "seats"
        ][1]
        contact = {"name": "Bo", "email": "bo@example.org"}
        await house.public.post(
            f"/v1/registrations/{link}/transfer",
            json={"contact": contact, "seat": seat["number"]},
            headers={"idempotency-key": strong_key()},
        )
        received = house.signer.link(received_id(registration, seat["number"]), 1)
        shown = (await house.public.get(f"/v1/registrations/{received}/invoices")).json()
        assert (shown["items"], shown["may_ask"]) == ([], False)
        assert (await invoiced(house, received, status=403))["type"].endswith("organizer_must_change")
        assert "Create invoice" not in (await house.public.get(f"/r/{received}")).text
        assert len((await house.public.get(f"/v1/registrations/{link}/invoices")).json()["items"]) == 1


async def test_the_buyer_has_the_corrections_of_a_ticket_that_was_passed_on_under_old_rules():
    """They name its part of the invoice. The new holder cannot replace them, another address for the buyer
    demands no money that is paid, and the books have nothing open."""
    async with a_business(rules_version=10) as (house, event):
        registration, link = await registered(house, event, seats=3)
        await paid(house, registration, 35700)
        await invoiced(house, link, ADDRESS)
        takers = []
        for seat in (2, 3):
            body = {"contact": {"name": "Bo", "email": f"bo{seat}@example.org"}, "seat": seat}
            headers = {"idempotency-key": strong_key()}
            await house.public.post(f"/v1/registrations/{link}/transfer", json=body, headers=headers)
            takers.append(received_id(registration, seat))
        await house.organizer.post(
            f"/v1/registrations/{takers[0]}/cancel", json={}, headers={"idempotency-key": strong_key()}
        )
        await paid(house, takers[0], -10000)
        await invoiced(house, house.signer.link(takers[0], 1), status=403)
        assert (await house.public.get(f"/v1/registrations/{link}/invoices")).json()["total_minor"] == 23800
        found = (await invoiced(house, link, ADDRESS | {"order": "PO 2"}))["items"]
        assert [each["total_minor"] for each in found] == [35700, 11900, 1900, 23800, 23800]
        base = f"/v1/registrations/{link}/invoices"
        assert "cancels the lines below on PARTY-0001" in words(
            (await house.public.get(f"{base}/2/pdf")).content
        )
        assert "Paid. Thank you" in words((await house.public.get(f"{base}/5/pdf")).content)
        assert "cancels lines of PARTY-0001" in (await house.public.get(f"/r/{link}/invoice")).text
        _, _, sums, still_open = await sheets_of_month(house)
        assert ([row[-1] for row in sums][4:], still_open) == ([0.0] * 4, [])


async def test_a_ticket_that_older_rules_charged_twice_is_corrected_after_the_update(monkeypatch):
    """Although nothing happens to its registration."""
    monkeypatch.setattr("veltrix.domain.rules.legacy.steps.invoices.OTHER_DATES_BEFORE_9", 1)
    async with a_house(rules_version=8) as house:
        await house.adopted()
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        registration, _ = await registered(house, await house.open_event(**TAXED))
        assert (await invoiced(house, registration))["items"][-1]["total_minor"] == 2 * 11900
        base, now_ms = house.service.base, house.clock.now_ms
        adopt = Envelope("cmd_" + "9" * 32, "", "", AdoptRules(9), Actor.SYSTEM, now_ms(), "")
        await base.submitter.gateway.append_and_wait(adopt, 0, limits.WAIT_MAX_S, "")
        await base.submitter.gateway.require_rules(0, 9)

        async def totals():
            found = (await house.organizer.get(f"/v1/registrations/{registration}/invoices")).json()["items"]
            return [each["total_minor"] for each in found[-2:]] == [2 * 11900, 11900]

        order = order_of(await house.ledger.registration(registration))
        await base.billing.charges_changed("acme", [order])  # as the journal does when it converts old facts
        await eventually(totals)


async def test_nobody_owes_for_a_cancelled_event():
    """The invoice of somebody who was to pay at the door is cancelled without anybody's help. What was paid
    stays until it goes back, and the books agree."""
    async with a_business() as (house, event):
        owes, has_paid, in_part = [
            (await registered(house, event, name))[0] for name in ("Ada", "Bo", "Cleo")
        ]
        for each in (owes, has_paid, in_part):
            await invoiced(house, each)
        await paid(house, has_paid, 11900)
        await paid(house, in_part, 5000)
        await house.organizer.post(f"/v1/events/{event}/cancel")

        async def documents_of(registration):
            found = (await house.organizer.get(f"/v1/registrations/{registration}/invoices")).json()["items"]
            return [(each["cancels"], each["about"]) for each in found]

        async def is_cancelled():
            return await documents_of(owes) == [(False, None), (True, "PARTY-0001")]

        await eventually(is_cancelled)
        assert await documents_of(has_paid) == [(False, None)]

        async def has_rest():
            found = (await house.organizer.get(f"/v1/registrations/{in_part}/invoices")).json()["items"]
            return [each["total_minor"] for each in found] == [11900, 11900, 5000]

        await eventually(has_rest)
        sums = {row[0]: row[-1] for row in (await sheets_of_month(house))[2]}
        assert sums["Invoices"] + sums["Cancellations"] == sums["Payments"] == 169.0
        assert not any(value for name, value in sums.items() if "paid" in name.lower())


async def test_a_person_s_own_data_has_their_invoices():
    """Also those from before the registration was passed on, and one that is only wished for. Others do not
    see them."""
    async with a_business() as (house, event):
        _, link = await registered(house, event)
        await invoiced(house, link)
        free = await house.open_event(slug="free", categories=[{"key": "std", "title": "Standard"}])
        wished = person("Ada") | {"invoice": {"name": "Example Engines Ltd"}}
        assert (await house.register(free, wished)).status_code == 201

        async def invoices_of(name):
            query = {"email": f"{name}@example.org"}
            kept = (await house.organizer.get("/v1/people/export", params=query)).json()["events"]
            return [(each["number"], each["buyer"]["name"]) for one in kept for each in one["invoices"]]

        theirs = [(None, COMPANY["name"]), ("PARTY-0001", COMPANY["name"])]
        assert sorted(await invoices_of("ada"), key=str) == sorted(theirs, key=str)
        by_link = (await house.public.get(f"/v1/registrations/{link}/export")).json()["events"][0]
        assert [each["attendees"] for each in by_link["invoices"]] == [["Ada"]]
        contact = {"contact": {"name": "Bo", "email": "bo@example.org"}}
        await house.public.post(
            f"/v1/registrations/{link}/transfer", json=contact, headers={"idempotency-key": strong_key()}
        )
        assert sorted(await invoices_of("ada"), key=str) == sorted(theirs, key=str)
        assert await invoices_of("bo") == []


async def test_an_address_for_an_invoice_that_was_never_written_is_erased():
    """No law wants it."""
    async with a_business() as (house, _):
        free = await house.open_event(slug="free", categories=[{"key": "std", "title": "Standard"}])
        made = (await house.register(free, person("Ada") | {"invoice": COMPANY})).json()
        registration = await house.service.base.ports.queries.registration(made["registration"]["id"])
        assert (await read_wish(house.service.base.ports.vault, registration)).buyer.name == COMPANY["name"]
        erased = await house.organizer.post(
            f"/v1/events/{free}/erasures",
            json={"email": "ada@example.org"},
            headers={"idempotency-key": strong_key()},
        )
        assert erased.status_code == 200, erased.text

        async def is_gone():
            return await read_wish(house.service.base.ports.vault, registration) is None

        await eventually(is_gone)


async def test_the_form_has_the_company_of_the_order():
    """Whoever wants the invoice before they pay online would else get one in their own name."""
    async with a_shop() as (house, _, event):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        link = (await house.register(event, person("Ada") | {"invoice": COMPANY})).json()["link"]
        page = (await house.public.get(f"/r/{link}/invoice")).text
        assert f'value="{COMPANY["name"]}"' in page
        assert "comes with the confirmation" in page and "Create invoice" in page


async def test_practice_makes_no_invoice_and_no_money_for_the_books():
    """Nobody has paid. The page says so instead of promising an invoice, and the books do not know it."""
    async with a_business(payment={"online": {}}) as (house, event):
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        wished = person("Ada") | {"invoice": COMPANY}
        made = (await house.register(event, wished)).json()
        link = made["link"]
        assert 'id="invoice"' not in (await house.public.get(f"/r/{link}")).text
        assert (await invoiced(house, link, status=409))["type"].endswith("practice_invoice")
        path = f"/practice-payments/{(await begun(house, link))['id']}"
        assert (await house.public.post(path, data={"do": "pay"})).status_code == 303
        page = (await house.public.get(f"/r/{link}/paid", follow_redirects=True)).text
        assert "You’re going" in page
        dialog = await read(house, f"/r/{link}/invoice")
        assert ("comes with the confirmation" in dialog, "Create invoice" in dialog) == (False, False)
        assert (await house.public.get(f"/v1/registrations/{link}/invoices")).json()["may_ask"] is False
        assert (await invoiced(house, link, status=409))["type"].endswith("practice_invoice")
        _, money, sums, _ = await sheets_of_month(house)
        assert (money, sums) == ([], [])


@pytest.mark.parametrize("with_order", [True, False])
async def test_a_practice_invoice_is_a_marked_sample_that_takes_no_number(with_order):
    """It follows a refund, is in no books, and the first real invoice is still number 1."""
    async with a_business(payment={"online": {}, "transfer": BANK}) as (house, event):
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        body = person("Ada") | {"payment": "online"} | ({"invoice": COMPANY} if with_order else {})
        made = (await house.register(event, body)).json()
        registration, link = made["registration"]["id"], made["link"]
        path, payment = f"/v1/registrations/{registration}", (await begun(house, link))["id"]
        assert (await house.organizer.get(f"{path}/invoices")).json()["items"] == []
        await house.public.post(f"/practice-payments/{payment}", data={"do": "pay"}, follow_redirects=True)
        (sample,) = (await invoiced(house, registration))["items"]
        assert (sample["number"], sample["practice"], sample["electronic"]) == ("PRACTICE-0000", True, False)
        assert (await invoiced(house, registration, {"name": "Other"}, 409))["type"].endswith(
            "practice_invoice"
        )
        refund = {"payment": payment, "amount_minor": 1900, "accept_less": True}
        assert (await house.organizer.post(f"{path}/refunds", json=refund)).status_code == 200
        text = words((await house.organizer.get(f"{path}/invoices/{sample['id']}/pdf")).content)
        assert all(part in text for part in ("Only for practice", COMPANY["name"], "€100.00"))
        assert "PRACTICE-0000 (PDF)" in (await house.public.get(f"/r/{link}/invoice")).text
        assert (await house.organizer.get(f"{path}/history")).status_code == 200
        assert not any((await sheets_of_month(house))[:3])
        real = (await house.register(event, person("Bo") | {"payment": "transfer"})).json()["link"]
        (invoice,) = (await invoiced(house, real))["items"]
        assert (invoice["id"], invoice["practice"]) == (1, False)


async def test_an_order_with_an_invoice_is_not_paid_in_practice():
    """Its page offers only the bank transfer."""
    async with a_business(payment={"online": {}, "transfer": BANK}) as (house, event):
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        made = (await house.register(event, person("Ada") | {"payment": "transfer"})).json()
        assert "Pay online" in (await house.public.get(f"/r/{made['link']}")).text
        await invoiced(house, made["link"])
        page = (await house.public.get(f"/r/{made['link']}")).text
        assert "Please transfer" in page
        assert "Pay online" not in page


async def test_the_sums_say_what_was_paid_without_an_invoice():
    """Not everybody asks for one, and the treasurer has to know why both sides differ."""
    async with a_business(payment={"transfer": BANK}, pools=[{"key": "main", "capacity": 9}]) as (
        house,
        event,
    ):
        for name in ("Ada", "Bo"):
            registration, _ = await registered(house, event, name)
            await paid(house, registration, 11900)
        await invoiced(house, registration)
        _, money, *_ = await sheets_of_month(house)
        view = (await house.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
        assert money[-1][5] == view["payment"]["reference"], "as on the invoice and the bank statement"
        await paid(house, registration, 2000)  # too much
        giver, link = await registered(house, event, "Cleo", 2)
        await paid(house, giver, 23800)
        await invoiced(house, giver)
        seat = (await house.organizer.get(f"/v1/registrations/{giver}")).json()["registration"]["seats"][1]
        contact = {"name": "Dan", "email": "dan@example.org"}
        await house.public.post(
            f"/v1/registrations/{link}/transfer",
            json={"contact": contact, "seat": seat["number"]},
            headers={"idempotency-key": strong_key()},
        )
        eve, _ = await registered(house, event, "Eve")
        await invoiced(house, eve)
        [*_, sums, unpaid] = await sheets_of_month(house)
        assert [(row[0], row[4], row[-1]) for row in unpaid] == [("PARTY-0003", COMPANY["name"], 119.0)]
        assert [(row[0], row[-1]) for row in sums] == [
            ("Invoices", 476.0),
            ("Cancellations", 0.0),
            ("Payments", 496.0),
            ("Refunds", 0.0),
            ("Paid without an invoice, refunds deducted", 119.0),
            ("Invoiced this month but not paid in it, or refunded for an earlier month", 119.0),
            ("Paid beyond the invoices of this month", 20.0),
            ("Open invoices", 119.0),
        ]


async def test_a_month_has_the_vat_of_all_sales():
    """Also of those without an invoice: by what each ticket costs, less what went back for it."""
    dinner = {
        "key": "dinner",
        "title": "Dinner",
        "price": {"amount_minor": 10700, "currency": "EUR"},
        "tax_percent": 7,
    }
    categories = [*TAXED["categories"], dinner]
    async with a_business(payment={"transfer": BANK}, categories=categories) as (house, event):
        seats = [{"category": "std"}, {"category": "dinner"}]
        made = (await house.register(event, person("Ada") | {"seats": seats})).json()["registration"]
        await paid(house, made["id"], 22600)
        await invoiced(house, (await registered(house, event, "Bo"))[0])
        month = local_today().strftime("%Y-%m")

        async def taxes():
            with zipfile.ZipFile(io.BytesIO(await books(house, month))) as archive:
                sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
            return [(row[0].split()[0], *row[2:]) for row in sheets.get_sheet_by_index(2).to_python()[1:]]

        with_invoice, taxed = ("With", 19.0, 100.0, 19.0, 119.0), (19.0, 200.0, 38.0, 238.0)
        assert await taxes() == [
            with_invoice,
            ("Without", 7.0, 100.0, 7.0, 107.0),
            ("Without", 19.0, 100.0, 19.0, 119.0),
            ("Together", 7.0, 100.0, 7.0, 107.0),
            ("Together", *taxed),
        ]
        await house.organizer.post(
            f"/v1/registrations/{made['id']}/cancel",
            json={"seat": made["seats"][1]["number"]},
            headers={"idempotency-key": strong_key()},
        )
        await paid(house, made["id"], -10700)
        assert [row for row in await taxes() if row[-1]] == [
            with_invoice,
            ("Without", 19.0, 100.0, 19.0, 119.0),
            ("Together", *taxed),
        ]


async def test_what_is_owed_back_is_not_a_sale():
    """With and without an invoice, before and after it goes back. A lower price is less of a sale."""
    async with a_business(payment={"transfer": BANK}, pools=[{"key": "main", "capacity": 9}]) as (
        house,
        event,
    ):
        ids = [(await registered(house, event, name))[0] for name in ("Ada", "Bo", "Cleo", "Dan")]
        await invoiced(house, ids[0])

        async def sold():
            month = local_today().strftime("%Y-%m")
            with zipfile.ZipFile(io.BytesIO(await books(house, month))) as archive:
                sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
            taxes, sums = (sheets.get_sheet_by_index(at).to_python()[1:] for at in (2, 3))
            invoices, cancelled, came, went, uninvoiced, unpaid, beyond, _ = (row[-1] for row in sums)
            assert round(invoices + cancelled + uninvoiced - came - went - unpaid + beyond, 2) == 0
            return [row[-1] for row in taxes[:2]]

        for each in ids[:2]:
            await paid(house, each, 21900)
        assert await sold() == [119.0, 119.0]
        for each in ids[:2]:
            await paid(house, each, -10000)
        assert await sold() == [119.0, 119.0]
        await house.organizer.post(
            f"/v1/registrations/{ids[2]}/cancel", json={}, headers={"idempotency-key": strong_key()}
        )
        await paid(house, ids[2], 11900)  # nobody has a ticket for it
        assert await sold() == [119.0, 119.0]
        await paid(house, ids[3], 11900)
        for path, body in (
            ("money-returns", {"percent": 10}),
            ("payments", {"amount_minor": -1190}),
        ):
            answer = await house.organizer.post(
                f"/v1/registrations/{ids[3]}/{path}", json=body, headers={"idempotency-key": strong_key()}
            )
            assert answer.status_code == 200, answer.text
        assert await sold() == [119.0, 226.1]


async def test_money_after_a_ticket_was_given_back_is_a_sale_only_if_it_is_kept():
    """Whether the rest of the order stays or not, and at the rate of what it is for."""
    price = {"amount_minor": 10700, "currency": "EUR"}
    dinner = {"key": "dinner", "title": "Dinner", "price": price, "tax_percent": 7, "addon_to": ["std"]}
    offer = {"payment": {"transfer": BANK}, "categories": [*TAXED["categories"], dinner]}
    async with a_business(**offer, pools=[{"key": "main", "capacity": 9}]) as (house, event):

        async def post(path, **body):
            answer = await house.organizer.post(path, json=body, headers={"idempotency-key": strong_key()})
            assert answer.status_code == 200, answer.text
            return answer.json()

        async def sold():
            month = local_today().strftime("%Y-%m")
            with zipfile.ZipFile(io.BytesIO(await books(house, month))) as archive:
                sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
            rows = sheets.get_sheet_by_index(2).to_python()[1:]
            return {row[2]: row[-1] for row in rows if row[0].startswith("Without") and row[-1]}

        order = person("Ada") | {"seats": [{"category": "std", "addons": ["dinner"]}]}
        ada = (await house.register(event, order)).json()["registration"]
        await post(f"/v1/registrations/{ada['id']}/cancel", seat=ada["seats"][1]["number"])
        await paid(house, ada["id"], 22600)
        assert await sold() == {19: 119.0}
        await paid(house, ada["id"], -10700)
        bo, _ = await registered(house, event, "Bo")
        await paid(house, bo, 11900)
        await post(f"/v1/registrations/{bo}/cancel")
        await paid(house, bo, -11900)
        await paid(house, bo, 11900)  # once more
        assert await sold() == {19: 119.0}
        cleo, _ = await registered(house, event, "Cleo")
        await paid(house, cleo, 11900)
        ticket = (await house.ledger.registration(cleo)).seats[0].number
        chosen = await post(f"/v1/registrations/{cleo}/addons", seat=ticket, category="dinner")
        await post(f"/v1/registrations/{cleo}/cancel", seat=chosen["registration"]["seats"][1]["number"])
        await paid(house, cleo, 10700)
        await post(f"/v1/registrations/{cleo}/money-returns", keep=True)
        assert await sold() == {7: 107.0, 19: 238.0}
        dan, _ = await registered(house, event, "Dan")
        await post(f"/v1/events/{event}/cancel")
        await paid(house, dan, 11900)
        assert await sold() == {7: 107.0, 19: 238.0}


async def test_people_correct_a_part_of_an_address():
    """The form has what the invoice says, so that nothing is lost."""
    async with a_business() as (house, event):
        _, link = await registered(house, event)
        assert re.search('name="city"[^>]* value=""', (await house.public.get(f"/r/{link}/invoice")).text)
        await invoiced(house, link)
        page = (await house.public.get(f"/r/{link}/invoice?edit=1")).text
        for text in ('value="Example Engines Ltd"', 'value="London"', 'value="PO 7781"'):
            assert text in page
        assert '<option value="GB" selected>' in page
        assert "cancelled" not in await read(house, f"/r/{link}/invoice")
        await invoiced(house, link, COMPANY | {"city": "Leeds"})
        page = (await house.public.get(f"/r/{link}/invoice")).text
        assert page.count(">cancelled<") == 1, "people see which invoice holds"


async def test_an_invoice_over_a_large_sum_needs_the_buyers_address():
    """Wherever somebody asks for it: with the order, on their page, and the organizer. Others need none."""
    wanted = "is missing, and an invoice over €250.00 needs it"
    async with a_business() as (house, event):
        registration, link = await registered(house, event, seats=3)
        for ref in (registration, link):
            refused = await invoiced(house, ref, {"name": "Example Engines Ltd"}, 422)
            assert [(each["field"], each["fault"]) for each in refused["errors"]] == [
                ("/buyer/street", wanted),
                ("/buyer/postal_code", wanted),
                ("/buyer/city", wanted),
            ]
        shown = (await house.public.get(f"/v1/registrations/{link}/invoices")).json()
        assert (shown["total_minor"], shown["needs_address"]) == (35700, True)
        form = {"key": strong_key(), "name": "Example Engines Ltd", "city": "London", "country": "GB"}
        page = await house.public.post(f"/r/{link}/invoice?lang=en", data=form)
        assert page.status_code == 422
        assert wanted in page.text
        assert 'value="Example Engines Ltd"' in page.text, "nobody types it again"
        order = person("Bob", 3) | {"invoice": {"city": "London"}}
        refused = await house.register(event, order)
        assert [each["field"] for each in refused.json()["errors"]] == [
            "/invoice/street",
            "/invoice/postal_code",
        ]
        order = person("Bob") | {"invoice": {"vat_id": "none"}}
        refused = await house.register(event, order)
        assert [each["field"] for each in refused.json()["errors"]] == ["/invoice/vat_id"]
        assert (await house.register(event, person("Cleo", 2) | {"invoice": {}})).status_code == 201
        without = {"street": "1 Example Road", "city": "Dubai", "country": "AE"}
        (made,) = (await invoiced(house, link, without))["items"]
        assert not made["lacks_address"], "there are no postcodes"


async def test_an_invoice_that_grows_asks_for_the_address():
    """Another ticket makes it larger than the law allows without one. Everybody reads what is missing,
    and the form for it is open."""
    async with a_business() as (house, event):
        registration, link = await registered(house, event, seats=2)
        await invoiced(house, link, ADDRESS | {"postal_code": ""})
        wanted = "needs your full address"
        assert wanted not in (await house.public.get(f"/r/{link}?lang=en")).text
        added = await house.organizer.post(
            f"/v1/registrations/{registration}/seats",
            json={"category": "std"},
            headers={"idempotency-key": strong_key()},
        )
        assert added.status_code == 200, added.text
        shown = (await house.public.get(f"/v1/registrations/{link}/invoices")).json()["items"]
        assert [each["lacks_address"] for each in shown] == [False, False, True]
        page = (await house.public.get(f"/r/{link}?lang=en")).text
        assert f"Your invoice {wanted}" in page
        assert f"/r/{link}/invoice?lang=en&amp;edit=1" in page
        shown = (await invoiced(house, link, ADDRESS))["items"]
        assert not any(each["lacks_address"] for each in shown)
        await paid(house, registration, 35700)
        page = (await house.public.get(f"/r/{link}?lang=en")).text
        assert wanted not in page
        page = (await house.public.get(f"/r/{link}/invoice")).text
        assert ">paid<" in page, "although the document still asks for money"


async def test_an_invoice_has_no_tax_on_nothing():
    """A free ticket needs no line among the sums."""
    free = {"key": "child", "title": "Child"}
    async with a_business(categories=[*TAXED["categories"], free]) as (house, event):
        body = person("Ada") | {"seats": [{"category": "std"}, {"category": "child"}]}
        link = (await house.register(event, body)).json()["link"]
        await invoiced(house, link)
        shown = words((await house.public.get(f"/v1/registrations/{link}/invoices/1/pdf")).content)
        assert "19% VAT on €100.00" in shown
        assert "0% VAT on" not in shown.replace("19%", "")


async def test_after_a_move_an_invoice_has_the_new_date():
    """Whoever asks again gets one with the right date of service, for the same buyer."""
    async with a_business() as (house, event):
        _, link = await registered(house, event)
        await invoiced(house, link)
        spec = (await house.organizer.get(f"/v1/events/{event}")).json()
        later = {name: f"{int(spec[name][:4]) + 1}{spec[name][4:]}" for name in ("starts_at", "ends_at")}
        changed = await house.organizer.patch(f"/v1/events/{event}", json=later)
        assert changed.status_code == 200, changed.text
        shown = (await invoiced(house, link))["items"]
        assert [each["cancels"] for each in shown] == [False, True, False]
        assert len((await invoiced(house, link))["items"]) == 3


async def test_an_organizer_writes_in_the_language_of_the_buyer():
    """Whatever language the organizer reads."""
    async with a_business() as (house, event):
        ada = person("Ada") | {"contact": {"name": "Ada", "email": "ada@example.org", "locale": "de"}}
        registration = (await house.register(event, ada)).json()["registration"]["id"]
        for buyer in ({}, COMPANY):
            [*_, invoice] = (await invoiced(house, registration, buyer))["items"]
            path = f"/v1/registrations/{registration}/invoices/{invoice['id']}/pdf"
            assert f"Rechnung {invoice['number']}" in words((await house.organizer.get(path)).content)


async def test_no_invoice_is_issued_in_a_language_that_may_be_unfinished(monkeypatch):
    """The invoice would change when its labels are translated."""
    monkeypatch.setattr("veltrix.invoices.issuing.written_languages", lambda *_: ("de", "pl"))
    async with a_business() as (house, event):
        ada = person("Ada") | {"contact": {"name": "Ada", "email": "ada@example.org", "locale": "pl"}}
        registration = (await house.register(event, ada)).json()["registration"]["id"]
        [invoice] = (await invoiced(house, registration))["items"]
        path = f"/v1/registrations/{registration}/invoices/{invoice['id']}/pdf"
        assert f"Rechnung {invoice['number']}" in words((await house.organizer.get(path)).content)


async def test_nobody_pays_a_cancellation():
    """It says at a glance that nothing is to be paid, and how much it takes back."""
    async with a_business(payment={"transfer": BANK}) as (house, event):
        registration, link = await registered(house, event)
        await invoiced(house, link)
        await house.organizer.post(
            f"/v1/registrations/{registration}/cancel", json={}, headers={"idempotency-key": strong_key()}
        )
        shown = words((await house.public.get(f"/v1/registrations/{link}/invoices/2/pdf")).content)
        assert "Nothing is to be paid on this document. It cancels an invoice over €119.00." in shown
        assert "IBAN" not in shown


async def test_a_cancelled_order_gets_no_other_invoice():
    """Its page does not offer one, and neither does the organizer's."""
    async with a_business() as (house, event):
        registration, link = await registered(house, event)
        await invoiced(house, link)
        assert "Change name or address" in (await house.public.get(f"/r/{link}/invoice?lang=en")).text
        await house.organizer.post(
            f"/v1/registrations/{registration}/cancel", json={}, headers={"idempotency-key": strong_key()}
        )
        assert "Change name or address" not in (await house.public.get(f"/r/{link}/invoice?lang=en")).text
        shown = (await house.organizer.get(f"/v1/registrations/{registration}/invoices")).json()
        assert (len(shown["items"]), shown["total_minor"], shown["may_ask"]) == (2, 0, False)


async def test_every_date_of_a_long_series_has_numbers_of_its_own(monkeypatch):
    """Their addresses differ only at the end. After many tries, the event's id is taken."""
    async with a_business() as (house, _):
        prefixes = set()
        for number in range(1, 5):
            event = await house.open_event(**(TAXED | {"slug": f"pottery-for-beginners-2031-03-0{number}"}))
            answer = await house.organizer.get(f"/v1/events/{event}/invoice-prefix")
            prefixes.add(answer.json()["prefix"])
        assert prefixes == {f"PFB-31030{number}-" for number in range(1, 5)}
        monkeypatch.setattr(number_prefixes, "_TRIES", 2)
        for slug in ("a-very-long-address-here", "a-very-long-address-there"):
            event = await house.open_event(**(TAXED | {"slug": slug}))
            prefix = (await house.organizer.get(f"/v1/events/{event}/invoice-prefix")).json()["prefix"]
        assert prefix == f"{event[-19:].upper()}-"


async def test_the_organizer_corrects_a_wrong_tax_rate():
    """By writing the invoice again. People who ask again get the one that they have."""
    async with a_business() as (house, event):
        made = (await house.register(event, person("Ada"))).json()
        link, registration = made["link"], made["registration"]["id"]
        await invoiced(house, link)
        category = TAXED["categories"][0] | {"tax_percent": 7}
        changed = await house.organizer.patch(f"/v1/events/{event}", json={"categories": [category]})
        assert changed.status_code == 200, changed.text
        assert len((await invoiced(house, link))["items"]) == 1
        assert [each["cancels"] for each in (await invoiced(house, registration))["items"]] == [
            False,
            True,
            False,
        ]
        assert len((await invoiced(house, registration))["items"]) == 3


async def test_people_ask_until_six_months_after_the_event(monkeypatch):
    """To the end of that day where it took place. Then the page says whom to ask."""
    async with a_business() as (house, event):
        _, link = await registered(house, event)
        ends = datetime(2031, 11, 2, tzinfo=ZoneInfo("Europe/Berlin"))
        for seconds, is_over in ((-1, False), (1, True)):
            now_ms = round(ends.timestamp() + seconds) * 1000
            wall_clock.freeze(now_ms)
            page = (await house.public.get(f"/r/{link}/invoice")).text
            assert ("Create invoice" not in page, "please ask the organizer" in page) == (is_over, is_over)


async def test_money_of_one_millisecond_is_booked_in_its_order():
    """A payment that follows a refund is no second sale, even if both have the same timestamp."""
    async with a_business(payment={"transfer": BANK}) as (house, event):
        registration, _ = await registered(house, event, "Bo")
        wall_clock.freeze()
        await paid(house, registration, 11900)
        await house.organizer.post(f"/v1/registrations/{registration}/cancel")
        await paid(house, registration, -11900)
        await paid(house, registration, 11900)
        wall_clock.resume()
        month = local_today().strftime("%Y-%m")
        with zipfile.ZipFile(io.BytesIO(await books(house, month))) as archive:
            sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
        rows = sheets.get_sheet_by_index(2).to_python()[1:]
        assert [row for row in rows if row[0].startswith("Without") and row[-1]] == []
