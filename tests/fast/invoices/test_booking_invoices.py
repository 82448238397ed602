"""One invoice for dates that were booked together, also when one of them is given up."""

from dataclasses import replace

import pytest

from tests.support.clock import wall_clock
from tests.support.house import a_house, strong_key
from tests.support.invoices.bookings import a_course, at_the_door, invoices
from tests.support.invoices.business import COMPANY, SELLER, sheets_of_month
from tests.support.payments.shop import a_shop, begun, eventually, noticed
from tests.support.series.bookings import book, booking, open_dates
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import a_series
from tests.support.series.series import dates as dates_of
from veltrix.domain import limits
from veltrix.domain.identifiers import received_id
from veltrix.invoices.layout import sheet_of

CARD = 2500


@pytest.fixture(autouse=True)
def _corrected_at_once(monkeypatch):
    monkeypatch.setattr(limits, "INVOICE_QUIET_S", 0.0)


async def differences(house):
    """By what the documents of this month and its money differ, for whatever reason."""
    sums = (await sheets_of_month(house))[2]
    return [row[-1] for row in sums[4:]]


async def test_one_invoice_has_all_dates():
    """It comes once they are paid. If somebody gives a date back, there is a new one for the others."""
    async with a_shop(partitions=3) as (house, provider, _):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        links = await a_course(house, provider, invoice=COMPANY)

        async def written():
            return await invoices(house, links[0])

        assert await eventually(written) == [(False, 3 * CARD)]
        assert await differences(house) == [0, 0, 0, 0], "the money of each date is for this invoice"
        assert await invoices(house, links[2]) == [(False, 3 * CARD)], "all dates show the same one"
        second = (await house.public.get(f"/v1/registrations/{links[1]}")).json()["registration"]["id"]
        await house.organizer.post(f"/v1/registrations/{second}/cancel", json={})
        await house.organizer.post(f"/v1/registrations/{second}/money-returns", json={})

        async def corrected():
            return len(await invoices(house, links[0])) == 3

        await eventually(corrected)
        assert await invoices(house, links[0]) == [(False, 3 * CARD), (True, 3 * CARD), (False, 2 * CARD)]


async def test_somebody_asks_for_it_later():
    """On the page of any date. The XML names the day of each line."""
    async with a_shop() as (house, provider, _):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        links = await a_course(house, provider)
        headers = {"idempotency-key": "k" * 40}
        path = f"/v1/registrations/{links[1]}/invoices"
        answer = await house.public.post(path, json={"buyer": COMPANY}, headers=headers)
        assert answer.status_code == 200, answer.text
        (made,) = answer.json()["items"]
        assert made["total_minor"] == 3 * CARD
        xml = (await house.public.get(f"{path}/{made['id']}/xml")).text
        assert xml.count("<ram:IncludedSupplyChainTradeLineItem>") == 3
        assert (await house.public.get(f"{path}/{made['id']}/pdf")).content.startswith(b"%PDF")


async def test_somebody_asks_for_it_after_changing_the_first_date():
    """The invoice has the new date, and the others."""
    async with a_house() as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        series = await a_series(house, event=await house.open_event(**TIMES, **PRICED), changeable_until=24)
        dates = [each["event"] for each in await dates_of(house, series)]
        made = (await book(house, booking(dates[:3], payment="at_door"))).json()
        first, second, _ = (each["link"] for each in made["dates"])
        await house.public.post(f"/r/{first}/date", data={"key": strong_key(), "date": dates[3]})
        assert "Create invoice" in (await house.public.get(f"/r/{second}/invoice")).text
        await house.public.post(f"/r/{second}/invoice", data={"key": strong_key()})
        assert await invoices(house, second) == [(False, 3 * CARD)]


async def test_people_order_it_with_their_dates():
    """The page asks for the company. An invoice over more than 250 euros for all dates needs its address."""
    async with a_shop(starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00") as (house, _, event):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        series = await a_series(house, event=event)
        dates = [each["event"] for each in await dates_of(house, series)]
        page = f"/e/acme/{series}/dates"
        form = {"ticket": "vip", "seats": "1"} | {f"d.{each}": "1" for each in dates}
        assert "I need an invoice" in (await house.public.get(page, params=form)).text
        form |= {"key": strong_key(), "name": "Ada", "email": "ada@example.org"}
        form |= {"invoice": "true", "invoice.name": "Example Engines Ltd"}
        missing = await house.public.post(page, data=form)
        assert (missing.status_code, "€250" in missing.text) == (422, True)
        form |= {"invoice.street": "1 Example Road", "invoice.city": "London", "invoice.country": "GB"}
        form["invoice.postal_code"] = "N1 1AA"
        booked = await house.public.post(page, data=form)
        assert booked.status_code == 303, booked.text


@pytest.mark.parametrize("changes", [False, True])
async def test_a_receipt_waits_until_all_dates_are_paid(changes):
    """Also if nothing is due for the first one: it is paid, or was changed."""
    async with a_house() as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER | {"receipts": True})
        series = await a_series(house, event=await house.open_event(**TIMES, **PRICED), changeable_until=24)
        dates = [each["event"] for each in await dates_of(house, series)]
        made = (await book(house, booking(dates[:2], invoice=COMPANY, payment="at_door"))).json()
        first, second = (each["link"] for each in made["dates"])

        async def pay(link):
            found = (await house.public.get(f"/v1/registrations/{link}")).json()["registration"]
            paid = {"amount_minor": CARD, "source": "at_door"}
            assert (
                await house.organizer.post(f"/v1/registrations/{found['id']}/payments", json=paid)
            ).is_success

        own = first
        if changes:
            moved = await house.public.post(f"/r/{first}/date", data={"key": strong_key(), "date": dates[3]})
            own = moved.headers["location"].split("/r/")[1].partition("?")[0]
        await pay(own)
        asked = await house.public.post(
            f"/v1/registrations/{second}/invoices",
            json={"buyer": COMPANY},
            headers={"idempotency-key": strong_key()},
        )
        assert (asked.status_code, await invoices(house, second)) == (409, [])
        await pay(second)
        assert await eventually(lambda: invoices(house, second)) == [(False, 2 * CARD)]
        assert await invoices(house, own) == await invoices(house, second)


async def test_a_rebooked_date_stays_on_the_invoice_for_all():
    """With its new day."""
    async with a_shop(starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00") as (house, provider, event):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        series = await a_series(house, event=event, changeable_until=24)
        dates = [each["event"] for each in await dates_of(house, series)]
        made = (await book(house, booking(dates[:2], invoice=COMPANY))).json()
        payment = await begun(house, made["dates"][0]["link"])
        provider.pay(payment["id"])
        await noticed(house, payment["id"])
        first, second = (each["link"] for each in made["dates"])

        async def written():
            return await invoices(house, first)

        assert await eventually(written) == [(False, 2 * CARD)]
        moved = await house.public.post(f"/r/{second}/date", data={"key": strong_key(), "date": dates[3]})
        assert moved.status_code == 303, moved.text
        new = moved.headers["location"].split("/r/")[1].partition("?")[0]

        async def corrected():
            return len(await invoices(house, first)) == 3

        await eventually(corrected)
        assert (await invoices(house, first))[-1] == (False, 2 * CARD)
        assert await invoices(house, new) == await invoices(house, first)
        assert await differences(house) == [0, 0, 0, 0]


async def test_an_invoice_that_asks_for_money_is_paid_once_that_came_for_all_dates():
    """At the door, in one sum."""
    async with a_shop(partitions=3) as (house, _, _event):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        events = await open_dates(house, [3, 3], **PRICED)
        made = (await book(house, booking(events, payment="at_door", invoice=COMPANY))).json()
        path = f"/v1/registrations/{made['dates'][0]['link']}/invoices"

        async def settled():
            return [each["settled"] for each in (await house.public.get(path)).json()["items"]]

        assert await eventually(settled) == [False]
        first = (await house.public.get(path.removesuffix("/invoices"))).json()["registration"]["id"]
        together = f"/v1/registrations/{first}/dates/payments"
        paid = await house.organizer.post(together, json={"amount_minor": 2 * CARD})
        assert paid.status_code == 200, paid.text
        assert await settled() == [True]


async def last_xml(house, registration):
    """The XML of the newest document."""
    path = f"/v1/registrations/{registration}/invoices"
    *_, last = (await house.organizer.get(path)).json()["items"]
    return (await house.organizer.get(f"{path}/{last['id']}/xml")).text


@pytest.mark.parametrize("asked", [True, False])
async def test_a_new_invoice_has_the_day_to_which_a_date_was_moved(asked):
    """If the organizer writes it again, and if it is corrected because the first date is given back."""
    async with a_shop() as (house, _, _event):
        events, (first, *_) = await at_the_door(house)
        later = {"starts_at": "2032-02-03T19:00", "ends_at": "2032-02-03T21:00"}
        assert (await house.organizer.patch(f"/v1/events/{events[2]}", json=later)).status_code == 200
        if asked:
            await house.organizer.post(f"/v1/registrations/{first}/invoices", json={"buyer": COMPANY})
        else:
            await house.organizer.post(f"/v1/registrations/{first}/cancel", json={})

        async def moved():
            return "20320203" in await last_xml(house, first)

        await eventually(moved)


async def test_a_corrected_invoice_does_not_ask_for_what_was_paid():
    """All dates were paid at the door after the invoice was written, and then the first one is given back."""
    async with a_shop() as (house, _, _event):
        _, (first, *_) = await at_the_door(house)
        path = f"/v1/registrations/{first}"
        await house.organizer.post(f"{path}/dates/payments", json={"amount_minor": 3 * CARD})
        await house.organizer.post(f"{path}/cancel", json={})
        await house.organizer.post(f"{path}/money-returns", json={})

        async def paid():
            is_corrected = (await invoices(house, first))[-1] == (False, 2 * CARD)
            return is_corrected and "<ram:DuePayableAmount>0.00<" in await last_xml(house, first)

        await eventually(paid)


async def corrected_later(house, first):
    """The documents after their correction, for which the clock is turned forward."""
    path = f"/v1/registrations/{first}/invoices"

    async def outdated():
        return any(each["outdated"] for each in (await house.organizer.get(path)).json()["items"])

    async def corrected():
        wall_clock.advance(60_000)
        return not await outdated()

    assert await outdated()
    await eventually(corrected)
    return await invoices(house, first)


async def looked_at(house, path):
    """Ask for a change, and wait until the platform has seen it and leaves the booking alone for a while."""

    async def document():
        (found,) = await house.documents.due("invoice_check", 2**52, 1) or [None]
        return found

    before, quiet_ms = await document(), house.clock.now_ms() + 60_000
    assert (await house.organizer.post(path, json={})).status_code == 200

    async def rests():
        found = await document()
        return found is not None and found != before and found.due_ms >= quiet_ms

    await eventually(rests)


@pytest.mark.parametrize("what", ["given back", "called off"])
async def test_a_course_that_ends_has_one_cancellation(monkeypatch, what):
    """Its dates end one after the other, and there are no invoices for what is left in between."""
    async with a_shop(partitions=3) as (house, _, _event):
        events, (first, *_) = await at_the_door(house)
        monkeypatch.setattr(limits, "INVOICE_QUIET_S", 60.0)
        paths = [f"/v1/events/{each}/cancel" for each in events]
        for path in paths if what == "called off" else [f"/v1/registrations/{first}/dates/cancel"]:
            await looked_at(house, path)
        assert await corrected_later(house, first) == [(False, 3 * CARD), (True, 3 * CARD)]


async def test_a_paid_date_stays_on_the_invoice_until_its_money_goes_back(monkeypatch):
    """Like a single ticket. After a part has gone back, the rest is neither called kept nor asked for."""
    async with a_shop() as (house, _, _event):
        _, (first, second, _) = await at_the_door(house)
        monkeypatch.setattr(limits, "INVOICE_QUIET_S", 60.0)
        path = f"/v1/registrations/{first}"
        await house.organizer.post(f"{path}/dates/payments", json={"amount_minor": 3 * CARD})
        await house.organizer.post(f"/v1/registrations/{second}/cancel", json={})
        (holds,) = (await house.organizer.get(f"{path}/invoices")).json()["items"]
        assert (holds["outdated"], holds["settled"]) == (False, True)
        await house.organizer.post(f"/v1/registrations/{second}/payments", json={"amount_minor": -1000})
        assert (await corrected_later(house, first))[1:] == [(True, 3 * CARD), (False, 3 * CARD - 1000)]
        xml = await last_xml(house, first)
        assert ("not refunded so far" in xml, "<ram:DuePayableAmount>0.00<" in xml) == (True, True)


async def test_an_invoice_in_the_middle_of_a_course_names_no_past_day_to_pay():
    """The one before the course names its first day."""
    async with a_shop() as (house, _, _event):
        _, (first, *_) = await at_the_door(house)
        found = await house.service.base.ports.queries.registration(first)
        ((invoice, said),) = await house.service.features.invoices.read(found)
        assert "at the entrance of the event on" in str(sheet_of(invoice, said).data)
        late = replace(invoice, date="2040-01-01")
        assert "at the entrance." in str(sheet_of(replace(late, ends="2040-01-08"), said).data)
        assert "entrance" not in str(sheet_of(late, said).data), "all dates are over"


async def test_a_date_is_corrected_long_after_the_last_one():
    """Nobody looks at the booking by then, unless something changes."""
    async with a_shop() as (house, _, _event):
        _, (first, second, _) = await at_the_door(house)
        await house.organizer.post(
            f"/v1/registrations/{first}/dates/payments", json={"amount_minor": 3 * CARD}
        )
        wall_clock.advance(20 * 365 * limits.DAY_MS)

        async def rests():
            return not await house.documents.due("invoice_check", 2**52, 1)

        await eventually(rests)
        wall_clock.advance(-20 * 365 * limits.DAY_MS)
        await house.organizer.post(f"/v1/registrations/{second}/money-returns", json={"percent": 20})

        async def corrected():
            return (await invoices(house, first))[-1] == (False, 3 * CARD - 500)

        await eventually(corrected)


async def test_whoever_gets_a_date_does_not_get_the_invoice_for_all():
    """It stays that of the buyer."""
    async with a_shop() as (house, _, _event):
        _, ids = await at_the_door(house)
        for each in ids[:2]:
            to = {"contact": {"name": "Grace", "email": "grace@example.org"}}
            given = await house.organizer.post(f"/v1/registrations/{each}/transfer", json=to)
            assert given.status_code == 200, given.text
            link = house.service.base.signer.link(each, 2)
            theirs = (await house.public.get(f"/v1/registrations/{link}/invoices")).json()
            assert (theirs["items"], theirs["may_ask"]) == ([], False)


async def test_whoever_gets_a_single_ticket_of_a_later_date_gets_no_invoice_for_it():
    """It stays on that of the buyer, which is not written again for that."""
    async with a_shop() as (house, _, _event):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        body = booking(await open_dates(house, [3, 3], **PRICED), payment="at_door", invoice=COMPANY)
        body["dates"][1]["seats"] *= 2
        first, second = (each["link"] for each in (await book(house, body)).json()["dates"])
        given = (await house.public.get(f"/v1/registrations/{second}")).json()["registration"]["id"]
        to = {"contact": {"name": "Grace", "email": "grace@example.org"}, "seat": 2}
        assert (await house.organizer.post(f"/v1/registrations/{given}/transfer", json=to)).status_code == 200
        link = house.service.base.signer.link(received_id(given, 2), 1)
        assert not (await house.public.get(f"/v1/registrations/{link}/invoices")).json()["may_ask"]
        (holds,) = (await house.public.get(f"/v1/registrations/{first}/invoices")).json()["items"]
        assert (holds["total_minor"], holds["outdated"]) == (3 * CARD, False)


async def test_a_date_that_somebody_does_not_have_any_more_moves_without_a_new_invoice():
    """What is left of its price is on the invoice, with the day that it had."""
    async with a_shop() as (house, _, _event):
        events, (first, second, _) = await at_the_door(house)
        await house.organizer.post(
            f"/v1/registrations/{first}/dates/payments", json={"amount_minor": 3 * CARD}
        )
        await house.organizer.post(f"/v1/registrations/{second}/cancel", json={})
        await house.organizer.post(f"/v1/registrations/{second}/payments", json={"amount_minor": -1000})

        async def corrected():
            return len(await invoices(house, first)) == 3

        await eventually(corrected)
        later = {"starts_at": "2032-02-03T19:00", "ends_at": "2032-02-03T21:00"}
        assert (await house.organizer.patch(f"/v1/events/{events[1]}", json=later)).status_code == 200
        await house.organizer.post(f"/v1/registrations/{first}/invoices", json={"buyer": COMPANY})
        assert await corrected()


async def test_the_books_have_a_credit_note_that_was_still_waiting(monkeypatch):
    """Otherwise they would count the cancelled course as a sale."""
    async with a_shop() as (house, _, _event):
        _, (first, *_) = await at_the_door(house)
        monkeypatch.setattr(limits, "INVOICE_QUIET_S", 3_600.0)
        await looked_at(house, f"/v1/registrations/{first}/dates/cancel")
        documents, *_ = await sheets_of_month(house)
        assert [row[-1] for row in documents] == [75, -75]
