"""Tests passes, with which a buyer pays for several visits to a series and chooses the dates later.

The API calls a pass a card. Passes are sold through a separate event, called the sale. The sample pass costs
€30 for three visits to six one-seat dates from 18 March 2031. A withdrawal is the buyer's statutory
cancellation within 14 days, and `begin=True` is the consent to use the pass during that period.
"""

import re
from datetime import UTC, datetime, timedelta
from html import unescape
from zoneinfo import ZoneInfo

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import mails
from tests.support.invoices.business import SELLER, request_invoice, text_of_pdf
from tests.support.payments.shop import eventually, start_online_payment
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import EVENT, new_idempotency_key, notices_of, order_body, running_platform
from tests.support.rescheduling import settle
from tests.support.series.passes import AT_DOOR, OFFER, book, buy_pass, create_pass_sale, post_as_holder
from tests.support.series.series import create_weekly_series, wait_for_series
from tests.support.series.series import fetch_dates as dates_of
from tests.support.site.order_page import fetch_page_text
from veltrix.domain import limits
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.formats.texts import LANGUAGES, texts


async def visits_left(platform, link):
    return (await platform.public.get(f"/v1/registrations/{link}/visits")).json()["left"]


async def test_booking_a_date_uses_one_visit_and_is_idempotent():
    async with running_platform(partitions=4) as platform:
        series, sale = await create_pass_sale(platform)
        first, second, *_ = [item["event"] for item in await dates_of(platform, series)]
        link = await buy_pass(platform, sale)
        key = new_idempotency_key()
        created = await book(platform, link, first, key)
        assert created.status_code == 200, created.text
        assert (await book(platform, link, first, key)).json() == created.json()
        view = (await platform.public.get(f"/v1/registrations/{created.json()['link']}")).json()
        assert (view["registration"]["status"], view["contact"]["name"]) == ("confirmed", "Ada")
        assert view["registration"]["payment"]["total_minor"] == 0
        assert (await book(platform, link, second)).status_code == 200
        visit_pass = (await platform.public.get(f"/v1/registrations/{link}/visits")).json()
        assert (visit_pass["visits"], visit_pass["used"], visit_pass["left"]) == (3, 2, 1)
        assert [item["event"] for item in visit_pass["items"]] == [second, first]
        statistics = (await platform.organizer.get(f"/v1/series/{series}/cards")).json()
        assert statistics["sold"] == 1
        assert statistics["visits"] == 3
        assert statistics["used"] == 2
        assert statistics["left"] == 1


async def test_a_full_date_costs_no_visit():
    async with running_platform(partitions=4) as platform:
        series, sale = await create_pass_sale(platform)
        date = (await dates_of(platform, series))[0]["event"]
        ada, bo = await buy_pass(platform, sale), await buy_pass(platform, sale, "Bo")
        assert (await book(platform, ada, date)).status_code == 200
        refused = await book(platform, bo, date)
        assert (refused.status_code, refused.json()["type"]) == (409, "urn:veltrix:problem:full")
        assert await visits_left(platform, bo) == 3


async def test_pass_without_visits_left_is_refused():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        link = await buy_pass(platform, sale)
        responses = [
            await book(platform, link, item["event"]) for item in (await dates_of(platform, series))[:4]
        ]
        assert [item.status_code for item in responses] == [200, 200, 200, 409]
        assert responses[-1].json()["type"] == "urn:veltrix:problem:card_used_up"


async def test_visit_within_the_withdrawal_period_needs_consent_to_begin_early():
    soon = datetime.now(UTC) + timedelta(days=3)
    times = {"starts_at": f"{soon:%Y-%m-%dT%H:%M}", "ends_at": f"{soon + timedelta(hours=2):%Y-%m-%dT%H:%M}"}
    async with running_platform() as platform:
        event = await platform.open_event(slug="yoga", **AT_DOOR, **times)
        series = await create_weekly_series(platform, event=event, rule="FREQ=WEEKLY;COUNT=4")
        sale = (await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER)).json()["event"]
        dates = [item["event"] for item in await dates_of(platform, series)]
        without_consent = await buy_pass(platform, sale)
        with_consent = await buy_pass(platform, sale, "Bo", begin=True)
        refused = await book(platform, without_consent, dates[0])
        assert (refused.status_code, refused.json()["type"]) == (409, "urn:veltrix:problem:card_too_early")
        assert (await book(platform, without_consent, dates[3])).status_code == 200
        assert (await book(platform, with_consent, dates[0])).status_code == 200


async def test_visit_is_restored_when_its_ticket_or_date_is_cancelled():
    async with running_platform(partitions=4) as platform:
        series, sale = await create_pass_sale(platform)
        first, second, *_ = [item["event"] for item in await dates_of(platform, series)]
        link = await buy_pass(platform, sale)
        created = (await book(platform, link, first)).json()
        assert (await book(platform, link, second)).status_code == 200
        assert (await post_as_holder(platform, created["link"], "cancel")).status_code == 200

        async def one_visit_is_restored():
            return await visits_left(platform, link) == 2

        await eventually(one_visit_is_restored)
        await platform.organizer.post(f"/v1/events/{second}/cancel")

        async def both_visits_are_restored():
            return await visits_left(platform, link) == 3

        await eventually(both_visits_are_restored)


async def test_cancel_page_says_whether_the_visit_will_be_restored():
    """Free cancellation ends 48 hours before a date.

    The first date is 30 hours away, the second a week later.
    """
    soon = datetime.now(UTC) + timedelta(hours=30)
    times = {"starts_at": f"{soon:%Y-%m-%dT%H:00}", "ends_at": f"{soon + timedelta(hours=2):%Y-%m-%dT%H:00}"}
    refund_terms = {"returning": True, "refund_steps": [{"hours": 48, "percent": 100}]}
    async with running_platform() as platform:
        event = await platform.open_event(
            slug="pottery", time_zone="UTC", **times, **(AT_DOOR | refund_terms)
        )
        series = await create_weekly_series(platform, event=event, rule="FREQ=WEEKLY;COUNT=2")
        sale = (await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER)).json()["event"]
        link = await buy_pass(platform, sale, begin=True)
        notices = []
        for date in await dates_of(platform, series):
            created = (await book(platform, link, date["event"])).json()
            page = await fetch_page_text(platform, f"/r/{created['link']}/cancel")
            notices.append(("To keep the visit" in page, "too late to get the visit back" in page))
            await post_as_holder(platform, created["link"], "cancel")
        assert notices == [(False, True), (True, False)]

        async def one_visit_is_restored():
            return await visits_left(platform, link) == 2

        await eventually(one_visit_is_restored)


async def test_visit_interrupted_between_deduction_and_seat_request_is_recovered():
    async with running_platform(partitions=4) as platform:
        series, sale = await create_pass_sale(platform)
        date = (await dates_of(platform, series))[0]["event"]
        link = await buy_pass(platform, sale)
        visits = platform.service.features.passes.visits

        class Killed(BaseException):
            pass

        async def die(*_):
            raise Killed

        request_seat, visits._request_seat = visits._request_seat, die
        with pytest.raises(Killed):
            await book(platform, link, date)
        visits._request_seat = request_seat
        assert await visits_left(platform, link) == 2
        (record,) = await visits.records.page("acme", limit=10)
        await visits.records.change(record, record.value, due_ms=platform.clock.now_ms())

        async def is_booked():
            return (await platform.public.get(f"/v1/events/{date}/seats")).json()["pools"][0]["taken"] == 1

        await eventually(is_booked)
        assert await visits_left(platform, link) == 2


@pytest.mark.parametrize("step", ["_deduct_visit", "_request_seat"])
async def test_a_repeated_request_finishes_a_visit(step, monkeypatch):
    """The process died before this step, and the client repeats its request with the same key."""
    async with running_platform(partitions=4) as platform:
        series, sale = await create_pass_sale(platform)
        occurrence = (await dates_of(platform, series))[0]["event"]
        link = await buy_pass(platform, sale)
        key = new_idempotency_key()

        class Killed(BaseException):
            pass

        async def die(*_):
            raise Killed

        monkeypatch.setattr(platform.service.features.passes.visits, step, die)
        with pytest.raises(Killed):
            await book(platform, link, occurrence, key)
        monkeypatch.undo()
        repeated = await book(platform, link, occurrence, key)
        assert repeated.status_code == 200, repeated.text
        assert await visits_left(platform, link) == 2
        assert (await platform.public.get(f"/v1/events/{occurrence}/seats")).json()["pools"][0]["taken"] == 1


async def test_withdrawal_cancels_future_visits_and_refunds_the_pass():
    async with running_platform(partitions=4) as platform:
        series, sale = await create_pass_sale(platform)
        date = (await dates_of(platform, series))[0]["event"]
        link = await buy_pass(platform, sale)
        assert (await book(platform, link, date)).status_code == 200
        notices_before = await notices_of(platform)
        withdrawn = await post_as_holder(platform, link, "withdraw")
        assert withdrawn.status_code == 200, withdrawn.text
        view = withdrawn.json()["registration"]
        assert (view["status"], view["payment"]["due_minor"]) == ("cancelled", -3000)

        async def is_seat_free():
            return (await platform.public.get(f"/v1/events/{date}/seats")).json()["pools"][0]["taken"] == 0

        await eventually(is_seat_free)
        assert await notices_of(platform) - notices_before == {NoticeKind.WITHDRAWN: 1}
        assert (await book(platform, link, date)).json()["type"].endswith("not_active")


async def test_withdrawal_charges_for_a_checked_in_visit_and_cancels_the_rest():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        events = [item["event"] for item in await dates_of(platform, series)][:2]
        link = await buy_pass(platform, sale)
        for event in events:
            assert (await book(platform, link, event)).status_code == 200
        (first, _) = re.findall(
            r'"row-link" href="/r/(r1\w+)', (await platform.public.get(f"/r/{link}")).text
        )
        ticket = (await platform.public.get(f"/v1/registrations/{first}")).json()["registration"]["seats"][0][
            "ticket"
        ]
        checked_in = await platform.organizer.post(
            f"/v1/events/{events[0]}/check-ins", json={"ticket": ticket, "scan_id": "one"}
        )
        assert checked_in.is_success, checked_in.text
        assert "You get €20 back." in (await platform.public.get(f"/r/{link}/withdraw")).text
        assert (await post_as_holder(platform, link, "withdraw")).json()["registration"]["payment"][
            "due_minor"
        ] == -2000

        async def only_first_seat_is_taken():
            seats = [(await platform.public.get(f"/v1/events/{item}/seats")).json() for item in events]
            return [item["pools"][0]["taken"] for item in seats] == [1, 0]

        await eventually(only_first_seat_is_taken)


async def test_only_the_organizer_can_add_visits_or_extend_a_pass():
    async with running_platform() as platform:
        _, sale = await create_pass_sale(platform)
        link = await buy_pass(platform, sale)
        assert (await post_as_holder(platform, link, "card", more=2)).status_code == 403
        view = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]
        path = f"/v1/registrations/{view['id']}/card"
        body = {"more": 2, "valid_until": "2032-01-01T00:00:00Z"}
        assert (await platform.organizer.post(path, json=body)).status_code == 200
        visit_pass = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]["card"]
        assert visit_pass == {"visits": 5, "left": 5, "valid_until": "2032-01-01T00:00:00.000Z"}


async def test_pass_page_books_a_date_and_shows_the_remaining_visits():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        assert re.search(
            r"(?s)>3 visits<.*>€30<", (await platform.public.get(f"/e/acme/{series}?lang=en")).text
        )
        link = await buy_pass(platform, sale)
        page = (await platform.public.get(f"/r/{link}?lang=en")).text.replace("\xa0", " ")
        assert "3 of 3 visits left" in page
        assert "18 March 2031" in page
        date = re.search(r'name="event" value="(evt_\w+)"', page)[1]
        form = {"key": new_idempotency_key(), "event": date}
        booked = await platform.public.post(f"/r/{link}/visits?lang=en", data=form)
        assert booked.status_code == 303, booked.text
        page = (await platform.public.get(booked.headers["location"])).text
        assert "2 of 3 visits left" in page
        assert "Booked" in page
        assert f'value="{date}"' not in page
        ticket = re.search(r'"row-link" href="/r/(r1\w+)', page)[1]
        text = (await platform.public.get(f"/r/{ticket}?lang=en")).text
        assert "You’re going" in text
        assert "Paid with a pass" in text
        refused = await platform.public.post(
            f"/r/{link}/visits?lang=en", data=form | {"key": new_idempotency_key()}
        )
        assert refused.status_code == 409
        assert "Sold out" in refused.text


async def test_pass_title_is_localized_even_if_the_series_title_is_not():
    async with running_platform() as platform:
        _, sale = await create_pass_sale(platform, title="Hamlet")
        assert "Hamlet: Mehrfachkarte" in (await platform.public.get(f"/e/{sale}?lang=de")).text


async def test_pages_warn_when_fewer_dates_remain_than_visits():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        link = await buy_pass(platform, sale)
        page = f"/e/acme/{series}"
        assert "fewer than a pass has visits" not in (await platform.public.get(page)).text
        visit = (await book(platform, link, (await dates_of(platform, series))[0]["event"])).json()["link"]
        wall_clock.move_to("2031-04-10T12:00", "UTC")
        assert "Only 2 more dates are planned" in (await platform.public.get(page)).text
        wall_clock.advance(20 * limits.DAY_MS)
        text = (await platform.public.get(f"/r/{link}")).text
        assert "No further dates are planned" in text
        assert 'name="event"' not in text
        assert "This event is over" in (await platform.public.get(f"/r/{visit}")).text
        wall_clock.advance(60 * 31 * limits.DAY_MS)
        assert (await platform.organizer.get(f"/v1/series/{series}/cards")).json()["left"] == 0


async def test_pass_offer_rejects_a_second_currency_and_allows_one_month_validity():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        path = f"/v1/series/{series}/cards"
        francs = {"amount_minor": 3000, "currency": "CHF"}
        refused = await platform.organizer.post(path, json=OFFER | {"price": francs})
        assert [item["field"] for item in refused.json()["errors"]] == ["/price/currency"]
        await platform.organizer.post(path, json=OFFER | {"months": 1})
        assert "within one month" in (await platform.public.get(f"/e/{sale}")).text


async def test_cancelling_all_dates_notifies_holders_and_stops_pass_sales():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        dates = [item["event"] for item in await dates_of(platform, series)]
        link = await buy_pass(platform, sale, begin=True)
        assert (await book(platform, link, dates[2])).is_success

        async def mail_after_change(**change):
            assert (await platform.organizer.post(f"/v1/series/{series}/changes", json=change)).is_success
            await wait_for_series(platform, series)
            return mails(platform)[-1][1].get_body(("plain",)).get_content()

        moved = await mail_after_change(event=dates[2], patch={"venue": "Quay 12"})
        assert "Quay 12" in moved
        assert "full price" not in moved
        assert "The visit returns to your pass." in await mail_after_change(event=dates[2], what="cancel")
        for page in (f"/e/acme/{series}", f"/e/{sale}"):
            assert "Only 2 more dates are planned" in (await platform.public.get(page)).text
        await mail_after_change(event=dates[0], what="cancel")
        assert sale not in (await platform.public.get(f"/e/acme/{series}")).text
        for page in (f"/r/{link}", f"/e/{sale}"):
            assert "No further dates are planned" in (await platform.public.get(page)).text
        form = {"key": new_idempotency_key(), "name": "Bo", "email": "bo@example.org"}
        assert (await platform.public.post(f"/e/{sale}", data=form)).status_code == 409
        refused = await platform.register(sale, order_body("Bo", ticket_type="visits-3"))
        assert refused.status_code == 409, refused.text


async def test_pass_page_paginates_the_dates():
    async with running_platform() as platform:
        event = await platform.open_event(
            slug="pottery", starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00", **AT_DOOR
        )
        series = await create_weekly_series(platform, event=event, rule="FREQ=WEEKLY;COUNT=11")
        sale = (await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER)).json()["event"]
        path = f"/r/{await buy_pass(platform, sale)}?lang=en"
        pages = []
        for _ in range(2):
            page = (await platform.public.get(path)).text
            pages.append(re.findall(r'name="event" value="(evt_\w+)"', page))
            next_page_link = re.search(r'href="([^"]+)">Later dates<', page)
            path = unescape(next_page_link[1]) if next_page_link else ""
        dates = [item["event"] for item in await dates_of(platform, series)]
        assert (pages, path) == ([dates[:8], dates[8:]], "")


async def test_pass_shows_availability_only_for_its_ticket_type():
    pools = [{"key": "few", "capacity": 1}, {"key": "many", "capacity": 14}]
    ticket_types = [
        {"key": "reduced", "title": "Reduced", "pools": ["few"]},
        {"key": "regular", "title": "Regular", "pools": ["many"]},
    ]
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform, pools=pools, categories=ticket_types)
        for path in (f"acme/{series}", sale):
            assert "Reduced: any dates" in (await platform.public.get(f"/e/{path}?lang=en")).text, path
        link = await buy_pass(platform, sale)
        first = (await dates_of(platform, series))[0]["event"]
        page = (await platform.public.get(f"/r/{link}?lang=en")).text
        assert first in page
        assert " · Reduced" in page
        assert "1 left" in page
        assert "15 left" not in page
        assert (await platform.register(first, order_body("Bo", ticket_type="reduced"))).status_code == 201
        assert first not in (await platform.public.get(f"/r/{link}?lang=en")).text


async def test_pass_invoice_shows_the_validity_period():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        assert (await platform.organizer.put("/v1/invoice-details", json=SELLER)).status_code == 200
        _, sale = await create_pass_sale(platform)
        link = await buy_pass(platform, sale)
        [invoice] = (await request_invoice(platform, link))["items"]
        until = (await platform.public.get(f"/v1/registrations/{link}/visits")).json()["valid_until"]
        pdf = await platform.public.get(f"/v1/registrations/{link}/invoices/{invoice['id']}/pdf")
        last_valid_minute = datetime.fromisoformat(until) - timedelta(minutes=1)
        text = " ".join(text_of_pdf(pdf.content).split())
        assert f"– {last_valid_minute.astimezone(ZoneInfo('Europe/Berlin')):%-d %B %Y}" in text, text
        assert len((await request_invoice(platform, link))["items"]) == 1, "the invoice needs no correction"


async def test_pay_at_door_invoice_for_a_pass_names_no_day():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        assert (await platform.organizer.put("/v1/invoice-details", json=SELLER)).status_code == 200
        _, sale = await create_pass_sale(platform)
        for invoice_fields in ({"invoice": {}}, {}):
            link = (
                await platform.register(sale, order_body("Ada", ticket_type="visits-3") | invoice_fields)
            ).json()["link"]
            invoices_path = f"/v1/registrations/{link}/invoices"
            view = (
                (await platform.public.get(invoices_path)).json()
                if invoice_fields
                else await request_invoice(platform, link)
            )
            pdf = await platform.public.get(f"{invoices_path}/{view['items'][0]['id']}/pdf")
            assert "Please pay €30.00 at the entrance." in " ".join(text_of_pdf(pdf.content).split())


async def test_withdrawal_has_two_steps_and_is_confirmed_to_the_chosen_address():
    """The button labels are prescribed by law."""
    async with running_platform() as platform:
        _, sale = await create_pass_sale(platform)
        link = await buy_pass(platform, sale)
        assert "Withdraw from contract here" in (await platform.public.get(f"/r/{link}?lang=en")).text
        assert "Vertrag widerrufen" in (await platform.public.get(f"/r/{link}?lang=de")).text
        assert "Se rétracter du contrat ici" in (await platform.public.get(f"/r/{link}?lang=fr")).text
        page = await platform.public.get(f"/r/{link}/withdraw?lang=en")
        assert "Confirm withdrawal" in page.text
        assert "You get €30 back." in page.text
        key = re.search(r'name="key" value="(\w+)"', page.text)[1]
        form = {"key": key, "name": "Ada", "email": "ada"}
        assert (await platform.public.post(f"/r/{link}/withdraw?lang=en", data=form)).status_code == 422
        form["email"] = "other@example.org"
        response = await platform.public.post(f"/r/{link}/withdraw?lang=en", data=form)
        assert response.status_code == 303, response.text
        page = (await platform.public.get(response.headers["location"])).text
        assert "You have withdrawn from the contract" in page
        again = await platform.public.post(f"/r/{link}/withdraw?lang=en", data=form)
        for path in (again.headers["location"], unescape(re.findall(r'data-page="([^"]+)', page)[0])):
            assert "You have withdrawn" in (await platform.public.get(path)).text, "resubmitted or reloaded"
        assert "Withdraw from contract here" not in page
        ((recipient, mail),) = mails(platform)
        text = mail.get_body(("plain",)).get_content()
        assert recipient == "other@example.org"
        assert re.search(
            r"arrived on \w+, \d+ \w+ \d{4}, \d\d:\d\d", " ".join(text.replace("\xa0", " ").split())
        )


async def test_test_mode_pass_says_that_it_cannot_book_dates():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        account = {"provider": "practice"}
        assert (await platform.organizer.put("/v1/payment-account", json=account)).is_success
        _, sale = await create_pass_sale(platform, payment={"online": {}})
        assert "pass can’t book dates." in (await platform.public.get(f"/e/{sale}?lang=en")).text
        (offer,) = (await platform.organizer.get(f"/v1/events/{sale}")).json()["categories"]
        link = (await platform.register(sale, order_body(ticket_type=offer["key"]))).json()["link"]
        payment = (await start_online_payment(platform, link))["id"]
        assert (await platform.public.post(f"/practice-payments/{payment}", data={"do": "pay"})).is_redirect
        await platform.public.get(f"/r/{link}/paid")
        page = (await platform.public.get(f"/r/{link}?lang=en&all=1")).text
        assert "3 of 3 visits left" in page
        assert "pass can’t book dates." in page
        assert 'name="event"' not in page


async def change_later_dates(platform, series, **change):
    """Change all later dates and return the updated sale event."""
    response = await platform.organizer.post(f"/v1/series/{series}/changes", json=change)
    assert response.is_success, response.text
    return await sale_of(platform, series)


async def sale_of(platform, series):
    """Wait for pending series updates and return the event that sells the passes."""
    await settle()
    await wait_for_series(platform, series)
    sale = (await platform.organizer.get(f"/v1/series/{series}/cards")).json()["event"]
    return (await platform.organizer.get(f"/v1/events/{sale}")).json()


def evening_ticket_types(percent, *parts):
    """Return one €20 ticket type with this VAT rate and the given (amount, rate) parts."""
    parts = [{"title": "Clay", "amount_minor": amount, "tax_percent": rate} for amount, rate in parts]
    price = {"amount_minor": 2000, "currency": "EUR"}
    return [
        {"key": "evening", "title": "Evening", "price": price, "tax_percent": percent, "tax_parts": parts}
    ]


def taxes(sale):
    """Return the first pass's VAT rate, followed by the (amount, rate) of each part."""
    visit_pass = sale["categories"][0]
    return visit_pass["tax_percent"], *(
        (item["amount_minor"], item["tax_percent"]) for item in visit_pass["tax_parts"]
    )


@pytest.mark.parametrize("all_drafts", [True, False])
async def test_pass_sale_opens_with_the_draft_dates_and_uses_their_final_vat(all_drafts):
    """A quarter of the €20 ticket is taxed at 7%, so €7.50 of the €30 pass is too."""
    async with running_platform() as platform:
        times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
        body = EVENT | AT_DOOR | times | {"categories": evening_ticket_types(0)}
        first = (await platform.organizer.post("/v1/events", json=body)).json()["id"]
        series = await create_weekly_series(platform, event=first)
        created = await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER)
        assert (created.json()["open"], (await sale_of(platform, series))["status"]) == (False, "draft")
        await platform.organizer.patch(
            f"/v1/events/{first}", json={"categories": evening_ticket_types(19, (500, 7))}
        )
        await platform.organizer.post(f"/v1/events/{first}/open")
        if all_drafts:
            await change_later_dates(platform, series, event=first, what="open")
        sale = await sale_of(platform, series)
        assert (sale["status"], taxes(sale)) == ("open", (19, (750, 7)))


async def test_new_wording_alone_does_not_change_the_sale(monkeypatch):
    """New wording applies only when the title changes, so two releases do not overwrite each other's
    texts.
    """
    async with running_platform() as platform:
        series, _ = await create_pass_sale(platform)
        first = (await dates_of(platform, series))[0]["event"]
        before = await sale_of(platform, series)
        for language in LANGUAGES:
            monkeypatch.setitem(texts(language, "series")["card"], "title", "{title}: reworded")
            monkeypatch.setitem(texts(language, "series")["card"], "begin", "Reworded.")
        updated = await change_later_dates(platform, series, event=first, patch={"venue": "Quay 12"})
        assert (updated["title"], updated["form"]) == (before["title"], before["form"])
        updated = await change_later_dates(platform, series, event=first, patch={"title": "Clay: basics"})
        assert updated["title"]["values"]["en"] == "Clay: basics: reworded"


@pytest.mark.parametrize("event_languages", [[], ["fr"]])
async def test_generated_texts_have_only_the_offered_languages(event_languages):
    """Otherwise each installed language would appear on the pages and in the mails of every organizer."""
    async with running_platform() as platform:
        (await platform.organizer.put("/v1/branding", json={"languages": ["en"]})).raise_for_status()
        series, _ = await create_pass_sale(platform, title="Clay", languages=event_languages)
        await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER | {"visits": 5})
        sale = await sale_of(platform, series)
        first, second = sale["categories"]
        label = sale["form"]["questions"][-1]["label"]
        for text in (sale["title"], sale["description"], label, first["title"], second["summary"]):
            assert set(text["values"]) == {"en", *event_languages}


async def test_the_sale_is_renamed_wherever_a_translation_puts_the_title(monkeypatch):
    """Translators may reorder placeholders."""
    for language in LANGUAGES:
        monkeypatch.setitem(texts(language, "series")["card"], "title", "Karnet: {title}")
    async with running_platform() as platform:
        series, _ = await create_pass_sale(platform)
        first = (await dates_of(platform, series))[0]["event"]
        sale = await change_later_dates(platform, series, event=first, patch={"title": "Clay"})
        assert sale["title"]["values"]["en"] == "Karnet: Clay"


async def test_pass_sale_inherits_series_changes_unless_edited_manually():
    """Existing holders are not notified, and only the two corrections of VAT replace their invoices."""
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        series, sale = await create_pass_sale(platform, categories=evening_ticket_types(19, (500, 7)))
        first = (await dates_of(platform, series))[0]["event"]
        assert taxes(await sale_of(platform, series)) == (19, (750, 7))
        buyer = order_body("Ada", ticket_type="visits-3")
        ada = (await platform.register(sale, buyer)).json()["registration"]["id"]
        await platform.organizer.post(
            f"/v1/registrations/{ada}/payments", json={"amount_minor": 3000, "source": "by_hand"}
        )
        await request_invoice(platform, ada)
        account = {"account_holder": "Clay Club", "iban": "DE02120300000000202051"}
        form = {"version": 2, "questions": [{"key": "level", "kind": "text", "label": "Your level"}]}
        patch = {
            "title": "Clay",
            "categories": evening_ticket_types(7),
            "payment": {"transfer": account},
            "form": form,
        }
        updated = await change_later_dates(platform, series, event=first, patch=patch)
        assert (taxes(updated), updated["title"]["values"]["en"][:5]) == ((7,), "Clay:")
        assert updated["payment"]["at_door"] is False
        assert updated["payment"]["transfer"]["account_holder"] == "Clay Club"
        assert [item["key"] for item in updated["form"]["questions"]] == ["level", "begin"]
        await platform.organizer.patch(f"/v1/series/{series}", json={"rule": "FREQ=WEEKLY;COUNT=8"})
        assert (await sale_of(platform, series))["ends_at"] == "2031-05-06T19:00"
        manual_changes = {
            "title": "Ten evenings",
            "categories": [updated["categories"][0] | {"tax_percent": 10}],
        }
        assert (await platform.organizer.patch(f"/v1/events/{sale}", json=manual_changes)).is_success
        updated = await change_later_dates(
            platform, series, event=first, patch={"title": "Wheel", "categories": evening_ticket_types(19)}
        )
        assert (taxes(updated), updated["title"]["values"]["en"]) == ((10,), "Ten evenings")
        documents = (await platform.organizer.get(f"/v1/registrations/{ada}/invoices")).json()["items"]
        assert [document["cancels"] for document in documents] == [False, True, False, True, False]
        assert NoticeKind.EVENT_CHANGED not in await notices_of(platform)
        assert (await platform.organizer.delete(f"/v1/series/{series}")).is_success
        assert (await platform.organizer.get(f"/v1/events/{sale}")).json()["status"] == "closed"


async def test_bank_transfer_cutoff_does_not_apply_to_passes():
    async with running_platform() as platform:
        payment = {"transfer": TRANSFER_PAYMENT["payment"]["transfer"] | {"ends_days": 5}}
        _, sale = await create_pass_sale(platform, payment=payment)
        assert await buy_pass(platform, sale)
        page = (await platform.public.get(f"/e/{sale}?step=details")).text
        assert "bank transfer" in page
        assert "before the event" not in page


@pytest.mark.parametrize(
    ("today", "last_day", "dates"),
    [("02-17", "17 March", 0), ("02-18", "18 March", 1), ("02-28", "28 March", 2), ("03-01", "", 3)],
)
async def test_pages_warn_of_a_pass_that_expires_too_early_and_still_sell_it(today, last_day, dates):
    wall_clock.move_to(f"2031-{today}T12:00", "UTC")
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform, offer=OFFER | {"months": 1})
        longer = await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER | {"visits": 5})
        assert longer.is_success
        for page in (f"/e/acme/{series}", f"/e/{sale}"):
            text = " ".join((await platform.public.get(page)).text.split())
            warnings = re.findall(r"expire as early as (.*?)\. Dates planned until then: (\d+)", text)
            assert set(warnings) == ({(last_day, str(dates))} if last_day else set())
            assert "No further dates" not in text
        form = {"key": new_idempotency_key(), "name": "Bo", "email": "bo@example.org"}
        response = await platform.public.post(f"/e/{sale}", data=form | {"s0.category": "visits-3"})
        assert response.status_code == 303
