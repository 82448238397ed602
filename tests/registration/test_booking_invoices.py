"""One invoice for dates that were booked together, also when one of them is given up."""

import pytest

from tests.registration.house import strong_key
from tests.registration.test_all_dates import PRICED
from tests.registration.test_bookings import book, booking, open_dates, paid_dates
from tests.registration.test_invoices import COMPANY, SELLER, sheets_of_month
from tests.registration.test_online_payment import a_shop, begun, eventually, noticed
from tests.registration.test_series import a_series
from tests.registration.test_series import dates as dates_of

CARD = 2500


async def invoices(house, ref):
    """The invoices of a registration, as whoever has this link or id sees them."""
    client = house.organizer if ref.startswith("reg_") else house.public
    answer = await client.get(f"/v1/registrations/{ref}/invoices")
    assert answer.status_code == 200, answer.text
    return [(each["cancels"], each["total_minor"]) for each in answer.json()["items"]]


async def differences(house):
    """By what the documents of this month and its money differ, for whatever reason."""
    sums = (await sheets_of_month(house))[2]
    return [row[-1] for row in sums[4:]]


async def a_course(house, provider, **more):
    """Three dates that were booked and paid together."""
    made = (await book(house, booking(await paid_dates(house, [3, 3, 3]), **more))).json()
    payment = await begun(house, made["dates"][0]["link"])
    assert provider.pay(payment["id"])
    await noticed(house, payment["id"])

    async def confirmed():
        found = [await house.public.get(f"/v1/registrations/{each['link']}") for each in made["dates"]]
        return all(each.json()["registration"]["status"] == "confirmed" for each in found)

    await eventually(confirmed)
    return [each["link"] for each in made["dates"]]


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


async def test_another_date_leaves_the_invoice_for_all():
    """It has one of its own, for the same buyer."""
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
        assert await invoices(house, new) == [(False, CARD)]

        async def corrected():
            return len(await invoices(house, first)) == 3

        await eventually(corrected)
        assert (await invoices(house, first))[-1] == (False, CARD)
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


async def at_the_door(house):
    """Three dates with an invoice that asks for their price: the ids of events and registrations."""
    await house.organizer.put("/v1/invoice-details", json=SELLER)
    events = await open_dates(house, [3, 3, 3], **PRICED)
    made = (await book(house, booking(events, payment="at_door", invoice=COMPANY))).json()
    found = [await house.public.get(f"/v1/registrations/{each['link']}") for each in made["dates"]]
    ids = [each.json()["registration"]["id"] for each in found]
    await eventually(lambda: invoices(house, ids[0]))
    return events, ids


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
