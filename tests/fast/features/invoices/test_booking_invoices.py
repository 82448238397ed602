"""API tests of the single invoice that covers a booking of several dates, and of its corrections.

A booking has one registration for each date (occurrence) of a repeating event, usually three here. After a
change, a background check waits for a quiet period (`INVOICE_DEBOUNCE_S`), then cancels and reissues the
invoice. `invoices()` returns an (is cancellation, total) pair for each document. The "money-returns" route
grants a refund, and a negative payment records one.
"""

import pytest

from tests.support.clock import wall_clock
from tests.support.invoices.bookings import book_dates_payable_at_door, book_paid_dates, invoices
from tests.support.invoices.business import COMPANY, SELLER, sheets_of_month
from tests.support.payments.shop import eventually, online_shop, send_payment_webhook, start_online_payment
from tests.support.platform import new_idempotency_key, running_platform
from tests.support.series.bookings import book, booking_body, open_dates
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import create_weekly_series
from tests.support.series.series import fetch_dates as dates_of
from veltrix.domain import limits
from veltrix.domain.identifiers import received_id
from veltrix.domain.values import replace
from veltrix.features.invoices.layout import render_input_of

pytestmark = pytest.mark.extended

PRICE_MINOR = 2500
FAR_FUTURE_MS = 2**52


@pytest.fixture(autouse=True)
def _correct_invoices_immediately(monkeypatch):
    monkeypatch.setattr(limits, "INVOICE_DEBOUNCE_S", 0.0)


async def differences(platform):
    """Return the amounts by which this month's invoices and payments differ, one for each cause."""
    _, _, sums, _ = await sheets_of_month(platform)
    return [amount for *_, amount in sums[4:]]  # the first four rows are totals


async def test_paid_booking_gets_one_invoice_that_is_reissued_after_a_refund():
    async with online_shop(partitions=3) as (platform, provider, _):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        links = await book_paid_dates(platform, provider, invoice=COMPANY)

        async def issued_invoices():
            return await invoices(platform, links[0])

        assert await eventually(issued_invoices) == [(False, 3 * PRICE_MINOR)]
        assert await differences(platform) == [0, 0, 0, 0], "all payments count towards the invoice"
        assert await invoices(platform, links[2]) == [(False, 3 * PRICE_MINOR)], "all dates share the invoice"
        second_id = (await platform.public.get(f"/v1/registrations/{links[1]}")).json()["registration"]["id"]
        await platform.organizer.post(f"/v1/registrations/{second_id}/cancel", json={})
        await platform.organizer.post(f"/v1/registrations/{second_id}/money-returns", json={})

        async def corrected():
            return len(await invoices(platform, links[0])) == 3

        await eventually(corrected)
        assert await invoices(platform, links[0]) == [
            (False, 3 * PRICE_MINOR),
            (True, 3 * PRICE_MINOR),
            (False, 2 * PRICE_MINOR),
        ]


async def test_booking_invoice_can_be_requested_later_from_any_date():
    async with online_shop() as (platform, provider, _):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        links = await book_paid_dates(platform, provider)
        headers = {"idempotency-key": "k" * 40}
        path = f"/v1/registrations/{links[1]}/invoices"
        response = await platform.public.post(path, json={"buyer": COMPANY}, headers=headers)
        assert response.status_code == 200, response.text
        (invoice,) = response.json()["items"]
        assert invoice["total_minor"] == 3 * PRICE_MINOR
        xml = (await platform.public.get(f"{path}/{invoice['id']}/xml")).text
        assert xml.count("<ram:IncludedSupplyChainTradeLineItem>") == 3
        assert (await platform.public.get(f"{path}/{invoice['id']}/pdf")).content.startswith(b"%PDF")


async def test_invoice_requested_after_rebooking_the_first_date_covers_all_dates():
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        series = await create_weekly_series(
            platform, event=await platform.open_event(**TIMES, **PRICED), changeable_until=24
        )
        dates = [occurrence["event"] for occurrence in await dates_of(platform, series)]
        booked = (await book(platform, booking_body(dates[:3], payment="at_door"))).json()
        first_link, second_link, _ = (occurrence["link"] for occurrence in booked["dates"])
        await platform.public.post(
            f"/r/{first_link}/date", data={"key": new_idempotency_key(), "date": dates[3]}
        )
        assert "Create invoice" in (await platform.public.get(f"/r/{second_link}/invoice")).text
        await platform.public.post(f"/r/{second_link}/invoice", data={"key": new_idempotency_key()})
        assert await invoices(platform, second_link) == [(False, 3 * PRICE_MINOR)]


async def test_booking_form_requires_an_address_for_an_invoice_over_250_euros():
    async with online_shop(starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00") as (platform, _, event):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        series = await create_weekly_series(platform, event=event)
        dates = [occurrence["event"] for occurrence in await dates_of(platform, series)]
        page = f"/e/acme/{series}/dates"
        form = {"ticket": "vip", "seats": "1"} | {f"d.{occurrence}": "1" for occurrence in dates}
        assert "I need an invoice" in (await platform.public.get(page, params=form)).text
        form |= {"key": new_idempotency_key(), "name": "Ada", "email": "ada@example.org"}
        form |= {"invoice": "true", "invoice.name": "Example Engines Ltd"}
        missing = await platform.public.post(page, data=form)
        assert missing.status_code == 422
        assert "€250" in missing.text
        form |= {"invoice.street": "1 Example Road", "invoice.city": "London", "invoice.country": "GB"}
        form["invoice.postal_code"] = "N1 1AA"
        booked = await platform.public.post(page, data=form)
        assert booked.status_code == 303, booked.text


@pytest.mark.parametrize("rebooks", [False, True])
async def test_a_receipt_waits_until_all_dates_are_paid(rebooks):
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER | {"receipts": True})
        series = await create_weekly_series(
            platform, event=await platform.open_event(**TIMES, **PRICED), changeable_until=24
        )
        dates = [occurrence["event"] for occurrence in await dates_of(platform, series)]
        booked = (await book(platform, booking_body(dates[:2], invoice=COMPANY, payment="at_door"))).json()
        first_link, second_link = (occurrence["link"] for occurrence in booked["dates"])

        async def pay(link):
            registration = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]
            paid = {"amount_minor": PRICE_MINOR, "source": "at_door"}
            assert (
                await platform.organizer.post(f"/v1/registrations/{registration['id']}/payments", json=paid)
            ).is_success

        current_link = first_link
        if rebooks:
            rebooking = await platform.public.post(
                f"/r/{first_link}/date", data={"key": new_idempotency_key(), "date": dates[3]}
            )
            current_link = rebooking.headers["location"].split("/r/")[1].partition("?")[0]
        await pay(current_link)
        response = await platform.public.post(
            f"/v1/registrations/{second_link}/invoices",
            json={"buyer": COMPANY},
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert (response.status_code, await invoices(platform, second_link)) == (409, [])
        await pay(second_link)
        assert await eventually(lambda: invoices(platform, second_link)) == [(False, 2 * PRICE_MINOR)]
        assert await invoices(platform, current_link) == await invoices(platform, second_link)


async def test_rebooked_date_stays_on_the_booking_invoice():
    async with online_shop(starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00") as (
        platform,
        provider,
        event,
    ):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        series = await create_weekly_series(platform, event=event, changeable_until=24)
        dates = [occurrence["event"] for occurrence in await dates_of(platform, series)]
        booked = (await book(platform, booking_body(dates[:2], invoice=COMPANY))).json()
        payment = await start_online_payment(platform, booked["dates"][0]["link"])
        provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])
        first_link, second_link = (occurrence["link"] for occurrence in booked["dates"])

        async def issued_invoices():
            return await invoices(platform, first_link)

        assert await eventually(issued_invoices) == [(False, 2 * PRICE_MINOR)]
        rebooking = await platform.public.post(
            f"/r/{second_link}/date", data={"key": new_idempotency_key(), "date": dates[3]}
        )
        assert rebooking.status_code == 303, rebooking.text
        new_link = rebooking.headers["location"].split("/r/")[1].partition("?")[0]

        async def corrected():
            return len(await invoices(platform, first_link)) == 3

        await eventually(corrected)
        assert (await invoices(platform, first_link))[-1] == (False, 2 * PRICE_MINOR)
        assert await invoices(platform, new_link) == await invoices(platform, first_link)
        assert await differences(platform) == [0, 0, 0, 0]


async def test_booking_invoice_is_settled_by_one_payment_for_all_dates():
    async with online_shop(partitions=3) as (platform, _, _event):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        events = await open_dates(platform, capacities=[3, 3], **PRICED)
        booked = (await book(platform, booking_body(events, payment="at_door", invoice=COMPANY))).json()
        path = f"/v1/registrations/{booked['dates'][0]['link']}/invoices"

        async def settled():
            return [invoice["settled"] for invoice in (await platform.public.get(path)).json()["items"]]

        assert await eventually(settled) == [False]
        first_id = (await platform.public.get(path.removesuffix("/invoices"))).json()["registration"]["id"]
        booking_payments_path = f"/v1/registrations/{first_id}/dates/payments"
        paid = await platform.organizer.post(booking_payments_path, json={"amount_minor": 2 * PRICE_MINOR})
        assert paid.status_code == 200, paid.text
        assert await settled() == [True]


async def last_xml(platform, registration):
    """Return the XML of the registration's newest document."""
    path = f"/v1/registrations/{registration}/invoices"
    *_, last = (await platform.organizer.get(path)).json()["items"]
    return (await platform.organizer.get(f"{path}/{last['id']}/xml")).text


@pytest.mark.parametrize("requests_reissue", [True, False])
async def test_reissued_invoice_shows_the_new_day_of_a_rescheduled_date(requests_reissue):
    async with online_shop() as (platform, _, _event):
        events, (first_id, *_) = await book_dates_payable_at_door(platform)
        new_times = {"starts_at": "2032-02-03T19:00", "ends_at": "2032-02-03T21:00"}
        assert (await platform.organizer.patch(f"/v1/events/{events[2]}", json=new_times)).status_code == 200
        if requests_reissue:
            await platform.organizer.post(f"/v1/registrations/{first_id}/invoices", json={"buyer": COMPANY})
        else:
            await platform.organizer.post(f"/v1/registrations/{first_id}/cancel", json={})

        async def moved():
            return "20320203" in await last_xml(platform, first_id)

        await eventually(moved)


async def test_a_corrected_invoice_does_not_ask_for_what_was_paid():
    async with online_shop() as (platform, _, _event):
        _, (first_id, *_) = await book_dates_payable_at_door(platform)
        path = f"/v1/registrations/{first_id}"
        await platform.organizer.post(f"{path}/dates/payments", json={"amount_minor": 3 * PRICE_MINOR})
        await platform.organizer.post(f"{path}/cancel", json={})
        await platform.organizer.post(f"{path}/money-returns", json={})

        async def paid():
            is_corrected = (await invoices(platform, first_id))[-1] == (False, 2 * PRICE_MINOR)
            return is_corrected and "<ram:DuePayableAmount>0.00<" in await last_xml(platform, first_id)

        await eventually(paid)


async def wait_for_correction(platform, first_id):
    """Advance the clock until the outdated invoice is corrected, and return the documents."""
    path = f"/v1/registrations/{first_id}/invoices"

    async def outdated():
        return any(invoice["outdated"] for invoice in (await platform.organizer.get(path)).json()["items"])

    async def corrected():
        wall_clock.advance(60_000)
        return not await outdated()

    assert await outdated()
    await eventually(corrected)
    return await invoices(platform, first_id)


async def post_and_wait_for_deferred_check(platform, path):
    """Request a change, and wait until the invoice check is rescheduled for after the quiet period."""

    async def scheduled_check():
        (check,) = await platform.documents.due("invoice_check", FAR_FUTURE_MS, limit=1) or [None]
        return check

    previous_check = await scheduled_check()
    quiet_until_ms = platform.clock.now_ms() + 60_000
    assert (await platform.organizer.post(path, json={})).status_code == 200

    async def is_deferred():
        check = await scheduled_check()
        return check is not None and check != previous_check and check.due_ms >= quiet_until_ms

    await eventually(is_deferred)


@pytest.mark.parametrize("cancelled", ["booking", "events"])
async def test_cancelling_all_dates_issues_one_cancellation_and_no_interim_invoices(monkeypatch, cancelled):
    async with online_shop(partitions=3) as (platform, _, _event):
        events, (first_id, *_) = await book_dates_payable_at_door(platform)
        monkeypatch.setattr(limits, "INVOICE_DEBOUNCE_S", 60.0)
        paths = [f"/v1/events/{event}/cancel" for event in events]
        for path in paths if cancelled == "events" else [f"/v1/registrations/{first_id}/dates/cancel"]:
            await post_and_wait_for_deferred_check(platform, path)
        assert await wait_for_correction(platform, first_id) == [
            (False, 3 * PRICE_MINOR),
            (True, 3 * PRICE_MINOR),
        ]


async def test_cancelled_paid_date_stays_on_the_invoice_until_refunded(monkeypatch):
    async with online_shop() as (platform, _, _event):
        _, (first_id, second_id, _) = await book_dates_payable_at_door(platform)
        monkeypatch.setattr(limits, "INVOICE_DEBOUNCE_S", 60.0)
        path = f"/v1/registrations/{first_id}"
        await platform.organizer.post(f"{path}/dates/payments", json={"amount_minor": 3 * PRICE_MINOR})
        await platform.organizer.post(f"/v1/registrations/{second_id}/cancel", json={})
        (current_invoice,) = (await platform.organizer.get(f"{path}/invoices")).json()["items"]
        assert (current_invoice["outdated"], current_invoice["settled"]) == (False, True)
        await platform.organizer.post(f"/v1/registrations/{second_id}/payments", json={"amount_minor": -1000})
        assert (await wait_for_correction(platform, first_id))[1:] == [
            (True, 3 * PRICE_MINOR),
            (False, 3 * PRICE_MINOR - 1000),
        ]
        xml = await last_xml(platform, first_id)
        assert "not refunded so far" in xml
        assert "<ram:DuePayableAmount>0.00<" in xml


async def test_invoice_issued_mid_course_shows_no_due_date_in_the_past():
    async with online_shop() as (platform, _, _event):
        _, (first_id, *_) = await book_dates_payable_at_door(platform)
        registration = await platform.service.foundation.ports.queries.registration(first_id)
        ((invoice, texts),) = await platform.service.features.invoices.read(registration)
        assert "at the entrance of the event on" in str(render_input_of(invoice, texts).data)
        late = replace(invoice, date="2040-01-01")
        assert "at the entrance." in str(render_input_of(replace(late, ends="2040-01-08"), texts).data)
        assert "entrance" not in str(render_input_of(late, texts).data), "all dates are over"


async def test_refund_corrects_the_invoice_after_scheduled_checks_have_ended():
    async with online_shop() as (platform, _, _event):
        _, (first_id, second_id, _) = await book_dates_payable_at_door(platform)
        await platform.organizer.post(
            f"/v1/registrations/{first_id}/dates/payments", json={"amount_minor": 3 * PRICE_MINOR}
        )
        wall_clock.advance(20 * 365 * limits.DAY_MS)

        async def has_no_scheduled_check():
            return not await platform.documents.due("invoice_check", FAR_FUTURE_MS, limit=1)

        await eventually(has_no_scheduled_check)
        wall_clock.advance(-20 * 365 * limits.DAY_MS)
        await platform.organizer.post(f"/v1/registrations/{second_id}/money-returns", json={"percent": 20})

        async def corrected():
            return (await invoices(platform, first_id))[-1] == (False, 3 * PRICE_MINOR - 500)

        await eventually(corrected)


async def test_new_holder_of_a_date_cannot_see_the_booking_invoice():
    """A transfer raises the registration's holder version to 2, for which the new holder's link is signed."""
    async with online_shop() as (platform, _, _event):
        _, ids = await book_dates_payable_at_door(platform)
        for registration_id in ids[:2]:
            transfer = {"contact": {"name": "Grace", "email": "grace@example.org"}}
            response = await platform.organizer.post(
                f"/v1/registrations/{registration_id}/transfer", json=transfer
            )
            assert response.status_code == 200, response.text
            link = platform.service.foundation.signer.link(registration_id, holder=2)
            listing = (await platform.public.get(f"/v1/registrations/{link}/invoices")).json()
            assert (listing["items"], listing["may_ask"]) == ([], False)


async def test_transferred_ticket_of_a_later_date_stays_on_the_buyers_invoice():
    async with online_shop() as (platform, _, _event):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        body = booking_body(
            await open_dates(platform, capacities=[3, 3], **PRICED), payment="at_door", invoice=COMPANY
        )
        body["dates"][1]["seats"] *= 2
        first_link, second_link = (
            occurrence["link"] for occurrence in (await book(platform, body)).json()["dates"]
        )
        registration_id = (await platform.public.get(f"/v1/registrations/{second_link}")).json()[
            "registration"
        ]["id"]
        transfer = {"contact": {"name": "Grace", "email": "grace@example.org"}, "seat": 2}
        assert (
            await platform.organizer.post(f"/v1/registrations/{registration_id}/transfer", json=transfer)
        ).status_code == 200
        link = platform.service.foundation.signer.link(received_id(registration_id, 2), holder=1)
        assert not (await platform.public.get(f"/v1/registrations/{link}/invoices")).json()["may_ask"]
        (current_invoice,) = (await platform.public.get(f"/v1/registrations/{first_link}/invoices")).json()[
            "items"
        ]
        assert (current_invoice["total_minor"], current_invoice["outdated"]) == (3 * PRICE_MINOR, False)


async def test_rescheduling_a_date_the_buyer_cancelled_issues_no_new_invoice():
    async with online_shop() as (platform, _, _event):
        events, (first_id, second_id, _) = await book_dates_payable_at_door(platform)
        await platform.organizer.post(
            f"/v1/registrations/{first_id}/dates/payments", json={"amount_minor": 3 * PRICE_MINOR}
        )
        await platform.organizer.post(f"/v1/registrations/{second_id}/cancel", json={})
        await platform.organizer.post(f"/v1/registrations/{second_id}/payments", json={"amount_minor": -1000})

        async def corrected():
            return len(await invoices(platform, first_id)) == 3

        await eventually(corrected)
        new_times = {"starts_at": "2032-02-03T19:00", "ends_at": "2032-02-03T21:00"}
        assert (await platform.organizer.patch(f"/v1/events/{events[1]}", json=new_times)).status_code == 200
        await platform.organizer.post(f"/v1/registrations/{first_id}/invoices", json={"buyer": COMPANY})
        assert await corrected()


async def test_books_include_a_pending_credit_note(monkeypatch):
    """Otherwise the books (the monthly accounting export) would count the cancelled booking as a sale."""
    async with online_shop() as (platform, _, _event):
        _, (first_id, *_) = await book_dates_payable_at_door(platform)
        monkeypatch.setattr(limits, "INVOICE_DEBOUNCE_S", 3_600.0)
        await post_and_wait_for_deferred_check(platform, f"/v1/registrations/{first_id}/dates/cancel")
        documents, *_ = await sheets_of_month(platform)
        assert [euros for *_, euros in documents] == [75, -75]
