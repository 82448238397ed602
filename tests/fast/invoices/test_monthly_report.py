"""A month as a treasurer closes it: documents, spreadsheet and payments agree to the cent."""

import io
import zipfile
from collections import Counter
from datetime import timedelta
from xml.etree import ElementTree

from python_calamine import CalamineWorkbook

from tests.support.house import local_today, person, strong_key
from tests.support.invoices.business import (
    ADDRESS,
    BANK,
    SELLER,
    TAXED,
    a_business,
    books,
    invoiced,
    paid,
    words,
)
from tests.support.payments.shop import eventually

OFFER = {
    "payment": {"transfer": BANK},
    "pools": [{"key": "main", "capacity": 99}],
    "categories": [
        TAXED["categories"][0] | {"price": {"amount_minor": 9999, "currency": "EUR"}},
        {
            "key": "dinner",
            "title": "Dinner",
            "price": {"amount_minor": 4550, "currency": "EUR"},
            "tax_percent": 19,
            "tax_parts": [{"title": "food", "amount_minor": 3033, "tax_percent": 7}],
            "addon_to": ["std"],
        },
    ],
    "access_codes": [{"code": "third", "discount": {"percent": 33}}],
}


class Month:
    """What a treasurer does, with the money that moves."""

    def __init__(self, house):
        self.house = house
        self.money = []

    async def order(self, event, name, seats=1, invoice=ADDRESS, dinner=False, **rest):
        """Somebody orders; the id and what is to be paid."""
        seat = {"category": "std"} | ({"addons": ["dinner"]} if dinner else {})
        body = person(name) | {"seats": [seat] * seats} | rest
        made = await self.house.register(event, body | ({} if invoice is None else {"invoice": invoice}))
        assert made.status_code == 201, made.text
        found = made.json()["registration"]
        return found["id"], found["payment"]["due_minor"]

    async def move(self, registration, amount_minor):
        """Money comes or goes back."""
        await paid(self.house, registration, amount_minor)
        self.money.append(amount_minor)

    async def post(self, path, **body):
        """Change something."""
        answer = await self.house.organizer.post(path, json=body, headers={"idempotency-key": strong_key()})
        assert answer.status_code < 300, answer.text


async def fifteen_orders(month, event, other):
    """Two rates, a discount, add-ons, refunds, a receipt, a corrected name, and a cancelled event."""
    house = month.house
    for name in ("Ada", "Bo"):
        await month.move(*await month.order(event, name))
    await month.move(*await month.order(event, "Cleo", 2, dinner=True))
    await month.move(*await month.order(event, "Dan", access_code="third", dinner=True))
    await month.move(*await month.order(event, "Eve", invoice=None, dinner=True))
    fay, due = await month.order(event, "Fay", 3, dinner=True)
    await month.move(fay, due)
    seats = (await house.organizer.get(f"/v1/registrations/{fay}")).json()["registration"]["seats"]
    await month.post(f"/v1/registrations/{fay}/cancel", seat=seats[0]["number"])
    await month.move(fay, -7777)
    gus, due = await month.order(event, "Gus")
    await month.move(gus, due)
    await invoiced(house, gus, ADDRESS | {"name": "Example Motors Ltd"})
    await month.order(event, "Hal")  # pays next month
    ida, due = await month.order(event, "Ida", 2)
    await month.move(ida, due - 1234)
    jo, _ = await month.order(event, "Jo")
    await month.post(f"/v1/registrations/{jo}/cancel")
    await house.organizer.put("/v1/invoice-details", json=SELLER | {"receipts": True})
    kim, due = await month.order(event, "Kim", invoice=None)
    await month.move(kim, due)
    await invoiced(house, kim, {})
    await house.organizer.put("/v1/invoice-details", json=SELLER)
    orders = [await month.order(other, name, 2, dinner=True) for name in ("Lea", "Max", "Noa", "Oto")]
    (lea, lea_due), (max_, _), (noa, noa_due), _ = orders
    await month.move(lea, lea_due)
    await month.move(max_, 12345)
    await month.move(noa, noa_due)
    await house.organizer.post(f"/v1/events/{other}/cancel")

    async def documents_of_max():
        found = (await house.organizer.get(f"/v1/registrations/{max_}/invoices")).json()["items"]
        return [each["total_minor"] for each in found][2:] == [12345]

    async def oto_owes_nothing():
        found = (await house.organizer.get(f"/v1/registrations/{orders[3][0]}/invoices")).json()["items"]
        return len(found) == 2

    await eventually(documents_of_max)
    await eventually(oto_owes_nothing)
    await month.move(lea, -lea_due)
    await month.move(max_, -2345)


async def test_a_month_closes_to_the_cent():
    """Every PDF and XML says what the spreadsheet says, and that adds up to the money that moved."""
    async with a_business(**OFFER) as (house, event):
        month, name = Month(house), local_today().strftime("%Y-%m")
        other = await house.open_event(**(TAXED | OFFER | {"slug": "ball"}))
        await fifteen_orders(month, event, other)
        with zipfile.ZipFile(io.BytesIO(await books(house, name))) as archive:
            files = {each: archive.read(each) for each in archive.namelist()}
        book = CalamineWorkbook.from_filelike(io.BytesIO(files.pop(f"{name}.xlsx")))
        documents, money, taxes, sums, unpaid = (
            book.get_sheet_by_index(at).to_python()[1:] for at in range(5)
        )
        gross, tax = Counter(), Counter()
        for row in documents:
            gross[row[0]] += round(row[-1] * 100)
            tax[row[0]] += round(row[-2] * 100)
        assert {f"{each}.pdf" for each in gross} == {each for each in files if each.endswith(".pdf")}
        for each, minor in gross.items():
            total = f"€{abs(minor) / 100:,.2f}"
            assert total in words(files[f"{each}.pdf"]), each
            if f"{each}.xml" in files:
                root = ElementTree.fromstring(files[f"{each}.xml"])
                said = [root.findtext(f".//{{*}}{part}") for part in ("GrandTotalAmount", "TaxTotalAmount")]
                assert said == [f"{abs(of) / 100:.2f}" for of in (minor, tax[each])], each
        assert sorted(round(row[-1] * 100) for row in money) == sorted(month.money)

        said = {row[0]: round(row[-1] * 100) for row in sums}
        invoices, cancelled, came, went, uninvoiced, open_, beyond, still = said.values()
        assert (came, went) == tuple(
            sum(each for each in month.money if (each > 0) == sign) for sign in (True, False)
        )
        assert invoices + cancelled + uninvoiced == came + went + open_ - beyond
        assert invoices + cancelled == sum(gross.values())
        assert still == open_ == 9999 + 1234 == round(sum(row[-1] for row in unpaid) * 100)
        assert beyond == 0
        together = [row for row in taxes if row[0] == "Together"]
        assert [row[2] for row in together] == [7, 19]
        assert round(sum(row[-1] for row in together) * 100) == invoices + cancelled + uninvoiced
        assert all(round(row[3] + row[4] - row[5], 2) == 0 for row in taxes)


async def test_an_invoice_that_is_written_later_changes_no_closed_month():
    """The sale stays in the month of its money. That of the invoice takes it back, so it is taxed once."""
    async with a_business(**OFFER) as (house, event):
        month, today = Month(house), local_today()
        before = today.replace(day=1) - timedelta(days=1)

        async def taxes_and_sums(day):
            name = day.strftime("%Y-%m")
            with zipfile.ZipFile(io.BytesIO(await books(house, name))) as archive:
                book = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{name}.xlsx")))
            return [[row[-1] for row in book.get_sheet_by_index(at).to_python()[1:]] for at in (2, 3)]

        ada, due = await month.order(event, "Ada", invoice=None)
        await month.post(f"/v1/registrations/{ada}/payments", amount_minor=due, day=before.isoformat())
        closed = await taxes_and_sums(before)
        await invoiced(house, ada, ADDRESS)
        assert await taxes_and_sums(before) == closed
        assert await taxes_and_sums(today) == [[99.99, -99.99, 0], [99.99, 0, 0, 0, -99.99, 0, 0, 0]]
