"""Tests bookings, which register for several dates atomically: all of them or none.

Each date is a separate event, possibly in another log partition, so a booking first holds a seat at every
date and then confirms the holds. `open_dates` (free) and `paid_dates` (€25, paid online) open one event per
listed capacity. In the booking form, `d.<event>` selects a date and `s0.q.<key>` is an answer for the first
ticket.
"""

import asyncio
import re

import pytest

from tests.support.console.browsing import mails
from tests.support.payments.shop import (
    eventually,
    fetch_status,
    online_shop,
    send_payment_webhook,
    start_online_payment,
    wait_for_status,
)
from tests.support.payments.transfers import TRANSFER_PAYMENT as BY_TRANSFER
from tests.support.platform import EVENT, new_idempotency_key, order_body, running_platform
from tests.support.series.bookings import FREE, book, booking_body, open_dates, paid_dates
from tests.support.series.priced_dates import PRICED
from tests.support.series.processes import simulate
from tests.support.series.series import create_weekly_series
from tests.support.series.series import fetch_dates as dates_of
from tests.support.site.order_page import fetch_page_text


async def free_seats(platform, event):
    (pool,) = (await platform.public.get(f"/v1/events/{event}/seats")).json()["pools"]
    return pool["capacity"] - pool["taken"]


async def test_booking_confirms_all_dates_across_partitions_and_is_idempotent():
    async with running_platform(partitions=4) as platform:
        events = await open_dates(platform, [3, 3, 3])
        key = new_idempotency_key()
        created = await book(platform, booking_body(events), key)
        assert created.status_code == 200, created.text
        assert (created.json()["state"], created.json()["amount_minor"]) == ("confirmed", 0)
        assert [item["status"] for item in created.json()["dates"]] == ["confirmed"] * 3
        assert (await book(platform, booking_body(events), key)).json() == created.json()
        assert [await free_seats(platform, event) for event in events] == [2, 2, 2]


@pytest.mark.parametrize("pays_after_s", [60, 600])
def test_payment_request_is_mailed_once_if_unpaid_after_five_minutes(pays_after_s):

    async def scenario(simulation):
        platform = simulation.platform
        account = {"provider": "stripe", "secret": "rk_live_1"}
        assert (await platform.organizer.put("/v1/payment-account", json=account)).is_success
        events = await open_dates(platform, [1] * 3, **(PRICED | {"payment": {"online": {"minutes": 30}}}))
        first = (await book(platform, booking_body(events, payment="online"))).json()["dates"][0]
        await asyncio.sleep(pays_after_s)
        requests = [mail.get_body(("plain",)).get_content() for _, mail in mails(platform)]
        assert len(requests) == (pays_after_s > 300)
        for text in requests:
            assert all(part in text for part in ("To pay: €75", "Please pay online by then.", first["url"]))
        payment = await start_online_payment(platform, first["link"])
        assert simulation.provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])
        await asyncio.sleep(600)
        subjects = [mail["subject"].partition(":")[0] for _, mail in mails(platform)]
        assert subjects == ["Please pay"] * len(requests) + ["You are registered for 3 dates"]

    simulate(scenario)


async def test_one_confirmation_mail_links_to_all_dates():
    async with online_shop() as (platform, provider, _):
        created = (await book(platform, booking_body(await paid_dates(platform, [3, 3, 3])))).json()
        payment = await start_online_payment(platform, created["dates"][0]["link"])
        assert provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])

        async def sent_mails():
            return mails(platform)

        ((recipient, mail),) = await eventually(sent_mails)
        text = mail.get_body(("plain",)).get_content()
        assert recipient == "ada@example.org"
        assert "3 dates" in mail["subject"]
        html = mail.get_body(("html",)).get_content()
        assert all(item["url"] in html for item in created["dates"])
        assert text.count("/r/") == 1
        assert html.count('<a class="fill"') == 1, "the mail has one main button"
        assert "Paid: €75" in text
        # A booking of a single date adds no combined mail.
        single = (
            await book(platform, booking_body(await open_dates(platform, [3], slug="single"), "Bo"))
        ).json()
        assert (single["state"], len(mails(platform))) == ("confirmed", 1)


async def test_one_full_date_refuses_the_booking_and_releases_the_others():
    async with running_platform(partitions=4) as platform:
        events = await open_dates(platform, [3, 1, 3])
        assert (await book(platform, booking_body(events[1:2], "Bo"))).status_code == 200
        created = await book(platform, booking_body(events))
        assert (created.status_code, created.json()["type"]) == (409, "urn:veltrix:problem:dates_refused")
        (fault,) = created.json()["errors"]
        assert fault["field"] == "/dates/1"
        assert fault["fault"] == "Thursday, 1\xa0May 2031, 10:00 cannot be booked: Sold out"

        async def all_free():
            return [await free_seats(platform, event) for event in events] == [3, 0, 3]

        await eventually(all_free)


async def test_retry_finishes_a_booking_interrupted_after_its_first_hold():
    async with running_platform() as platform:
        events = await open_dates(platform, [3, 3])
        await platform.stop_processing()
        appended = await platform.log_length()
        request = asyncio.create_task(book(platform, booking_body(events), key := new_idempotency_key()))
        await platform.until_appended(appended + 1)
        request.cancel()
        await asyncio.gather(request, return_exceptions=True)
        await platform.start_processing()

        async def confirmed():
            created = await book(platform, booking_body(events), key)
            return created.status_code == 200 and created.json()["state"] == "confirmed"

        await eventually(confirmed)
        assert [await free_seats(platform, event) for event in events] == [2, 2]


async def test_booking_with_a_duplicate_or_unknown_event_is_refused():
    async with running_platform() as platform:
        (event,) = await open_dates(platform, [3])
        twice = await book(platform, booking_body([event, event]))
        assert (twice.status_code, twice.json()["errors"][0]["field"]) == (422, "/dates/1/event")
        assert (await book(platform, booking_body([event, "evt_" + "0" * 32]))).status_code == 404


async def date_statuses(platform, created):
    responses = [await platform.public.get(f"/v1/registrations/{date['link']}") for date in created["dates"]]
    return [response.json()["registration"]["status"] for response in responses]


async def test_one_payment_confirms_all_dates():
    """All dates share one payment, and cancelling a date refunds its share."""
    async with online_shop() as (platform, provider, _):
        events = await paid_dates(platform, [3, 3, 3])
        created = (await book(platform, booking_body(events))).json()
        assert (created["state"], created["amount_minor"]) == ("held", 7500)
        payment = await start_online_payment(platform, created["dates"][1]["link"])
        assert (payment["state"], payment["amount_minor"]) == ("open", 7500)
        assert (await start_online_payment(platform, created["dates"][2]["link"]))["id"] == payment["id"]
        assert provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])

        async def confirmed():
            return await date_statuses(platform, created) == ["confirmed"] * 3

        await eventually(confirmed)
        link = created["dates"][2]["link"]
        await platform.public.post(f"/v1/registrations/{link}/cancel", json={})
        registration = (await platform.organizer.get(f"/v1/registrations/{link}")).json()["registration"][
            "id"
        ]
        key = {"idempotency-key": new_idempotency_key()}
        await platform.organizer.post(f"/v1/registrations/{registration}/money-returns", json={}, headers=key)

        async def is_refunded():
            return [page.refunded_minor for page in provider.pages.values()] == [2500]

        await eventually(is_refunded)


@pytest.mark.parametrize("page_is_open", [False, True])
async def test_a_date_that_is_transferred_unpaid_is_paid_separately(page_is_open):
    """The buyer's payment covers only the remaining dates, and the new holder gets a separate payment."""
    async with online_shop() as (platform, provider, _):
        created = (await book(platform, booking_body(await paid_dates(platform, [3, 3, 3])))).json()
        links = [date["link"] for date in created["dates"]]
        if page_is_open:
            await start_online_payment(platform, links[0])
        transferred = platform.signer.read_link(links[1]).registration
        body = {"contact": order_body("Bo")["contact"]}
        assert (
            await platform.organizer.post(f"/v1/registrations/{transferred}/transfer", json=body)
        ).is_success
        bo_payment = await start_online_payment(platform, platform.signer.link(transferred, 2))
        ada_payment = await start_online_payment(platform, links[0])
        assert (bo_payment["amount_minor"], ada_payment["amount_minor"]) == (2500, 5000)
        assert provider.pay(ada_payment["id"])
        await send_payment_webhook(platform, ada_payment["id"])

        async def confirmation():
            return [to for to, mail in mails(platform) if "2 dates" in mail["subject"]]

        assert await eventually(confirmation) == ["ada@example.org"]
        assert await fetch_status(platform, transferred) == "held"
        assert provider.pay(bo_payment["id"])
        await send_payment_webhook(platform, bo_payment["id"])
        await wait_for_status(platform, transferred, "confirmed")


async def test_cancelling_a_date_replaces_the_open_payment_with_a_smaller_one():
    async with online_shop() as (platform, provider, _):
        events = await paid_dates(platform, [3, 3])
        created = (await book(platform, booking_body(events))).json()
        payment = await start_online_payment(platform, created["dates"][0]["link"])
        await platform.public.post(f"/v1/registrations/{created['dates'][0]['link']}/cancel", json={})
        await send_payment_webhook(platform, payment["id"])

        async def requests_remaining_amount():
            """The API responds with 503 while the first payment page is being closed."""
            response = await platform.public.post(
                f"/v1/registrations/{created['dates'][1]['link']}/online-payments"
            )
            assert response.status_code in (200, 503), response.text
            return response.json().get("amount_minor") == 2500

        await eventually(requests_remaining_amount)
        assert not provider.pay(payment["id"])


@pytest.mark.parametrize("payment_started", [True, False])
async def test_a_date_that_is_cancelled_before_the_payment_is_not_confirmed(payment_started):
    async with online_shop() as (platform, provider, _):
        events = await paid_dates(platform, [3, 3])
        links = [item["link"] for item in (await book(platform, booking_body(events))).json()["dates"]]
        payment = await start_online_payment(platform, links[1]) if payment_started else None
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/cancel")).is_success
        if payment is None:
            payment = await start_online_payment(platform, links[1])
            assert (payment["state"], payment["amount_minor"]) == ("open", 2500)
        assert provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])

        async def sent_mails():
            return mails(platform)

        await eventually(sent_mails)
        mail = mails(platform)[-1][1]
        assert mail["subject"].startswith("You are registered: ")
        assert [link in mail.get_body(("plain",)).get_content() for link in links] == [False, True]


async def test_booking_page_shows_refund_terms_per_date_and_the_test_mode_notice():
    steps = [{"hours": 48, "percent": 50}]
    times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
    async with online_shop(refund_steps=steps, **times) as (platform, _, event):
        series = await create_weekly_series(platform, event=event)
        dates = [item["event"] for item in await dates_of(platform, series)]
        booking_path = f"/e/acme/{series}/dates?lang=en"
        assert "Choose at least" not in (await platform.public.get(booking_path)).text
        assert "Choose at least one date." in (await platform.public.get(f"{booking_path}&ticket=std")).text
        html = (await platform.public.get(f"{booking_path}&ticket=std&d.{dates[0]}=1&d.{dates[1]}=1")).text
        html = html.replace("\xa0", " ")
        assert "50% refund until 16 March 2031, 19:00" in html
        assert "50% refund until 23 March 2031, 19:00" in html
        assert "tickets aren’t valid" not in html
        assert (await platform.organizer.delete("/v1/payment-account")).status_code == 204
        response = await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        assert response.status_code == 200, response.text
        html = (await platform.public.get(f"{booking_path}&ticket=std&d.{dates[0]}=1")).text
        assert "tickets aren’t valid" in html


async def test_booking_page_shows_the_total_and_starts_one_payment():
    async with online_shop(starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00") as (
        platform,
        provider,
        event,
    ):
        series = await create_weekly_series(platform, event=event)
        dates = [item["event"] for item in await dates_of(platform, series)]
        booking_path = f"/e/acme/{series}/dates"
        link = re.search(
            r'href="([^"]+/dates)\?lang=en', (await platform.public.get(f"/e/acme/{series}")).text
        )[1]
        assert (await platform.public.get(link)).status_code == 200
        selection_page = await platform.public.get(
            f"{booking_path}?all=1&ticket=std&" + "&".join(f"d.{item}=1" for item in dates)
        )
        assert "€150" in selection_page.text
        assert "Buy now" in selection_page.text
        form = {"key": new_idempotency_key(), "ticket": "std", "name": "Ada", "email": "ada@example.org"}
        form |= {f"d.{item}": "1" for item in dates}
        invalid_email = await platform.public.post(booking_path, data=form | {"email": "ada"})
        assert invalid_email.status_code == 422
        assert "€150" in invalid_email.text
        booked = await platform.public.post(booking_path, data=form)
        assert booked.status_code == 303, booked.text
        assert "Continue to payment" in (await platform.public.get(booked.headers["location"])).text
        assert len(provider.pages) == 1
        page_path = booked.headers["location"].partition("/checkout")[0]
        html = await platform.public.get(page_path)
        assert "Booked together" in html.text
        assert "Pay €150 now" in html.text
        assert html.text.count("/r/r1") >= len(dates) - 1
        first_link = page_path.removeprefix("/r/")
        assert "Your other dates are not affected." in await fetch_page_text(
            platform, f"/r/{first_link}/cancel"
        )
        second_link = re.search(r'"row-link" href="/r/(r1\w+)', html.text)[1]
        assert first_link in (await platform.public.get(f"/r/{second_link}")).text
        await platform.public.post(f"/v1/registrations/{first_link}/cancel", json={})
        assert first_link not in (await platform.public.get(f"/r/{second_link}")).text, (
            "it is not booked any more"
        )


async def test_booking_form_asks_per_registration_and_per_ticket_questions():
    questions = [
        {"key": "terms", "kind": "consent", "label": "I accept the terms", "required": True},
        {"key": "size", "kind": "text", "label": "Size of the apron", "required": True, "scope": "seat"},
    ]
    async with running_platform() as platform:
        event = await platform.open_event(
            starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00", form={"questions": questions}, **FREE
        )
        series = await create_weekly_series(platform, event=event)
        dates = [item["event"] for item in await dates_of(platform, series)][:2]
        booking_path = f"/e/acme/{series}/dates"
        selection = {f"d.{item}": "1" for item in dates}
        selection |= {"ticket": "std", "seats": "2"}
        html = (await platform.public.get(booking_path, params=selection)).text
        assert "I accept the terms" in html
        assert html.count("Size of the apron") == 2
        assert "2 × <bdi>Course, 2 dates<" in html
        form = selection | {
            "key": new_idempotency_key(),
            "name": "Ada",
            "email": "ada@example.org",
            "s0.q.size": "M",
        }
        missing = await platform.public.post(booking_path, data=form)
        assert missing.status_code == 422
        assert re.search(r'id="q.terms-error">[^<]', missing.text)
        copied = await platform.public.post(booking_path, data=form | {"redraw": "s1.same"})
        assert re.search(r'name="s1.q.size"[^>]*value="M"', copied.text)
        form |= {"key": new_idempotency_key(), "q.terms": "true", "s1.q.size": "L", "s1.attendee": "Bo"}
        booked = await platform.public.post(booking_path, data=form)
        assert booked.status_code == 303, booked.text
        for date in dates:
            (registration,) = (await platform.organizer.get(f"/v1/events/{date}/registrations")).json()[
                "items"
            ]
            assert [item["answers"] for item in registration["seats"]] == [{"size": "M"}, {"size": "L"}]
            assert registration["seats"][1]["attendee"]["name"] == "Bo"


async def test_booking_form_offers_a_choice_of_payment_methods():
    times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
    payment_methods = {"online": {}, "at_door": True}
    async with online_shop(payment=payment_methods, **times) as (platform, _, event):
        series = await create_weekly_series(platform, event=event)
        dates = [item["event"] for item in await dates_of(platform, series)][:2]
        booking_path = f"/e/acme/{series}/dates"
        selection = {"ticket": "std"} | {f"d.{item}": "1" for item in dates}
        html = (await platform.public.get(booking_path, params=selection)).text
        assert re.findall(r'name="payment" value="(\w+)"', html) == ["online", "at_door"]
        form = selection | {
            "key": new_idempotency_key(),
            "name": "Ada",
            "email": "ada@example.org",
            "payment": "at_door",
        }
        booked = await platform.public.post(booking_path, data=form)
        assert "to pay at the door" in (await platform.public.get(booked.headers["location"])).text


async def test_booking_is_held_for_bank_transfer_but_confirmed_for_door_payment():
    async with running_platform() as platform:
        events = await open_dates(platform, [3, 3], **(BY_TRANSFER | {"categories": EVENT["categories"]}))
        await platform.wait_for_rules_adoption()
        created = await book(platform, booking_body(events, payment="transfer"))
        assert [date["status"] for date in created.json()["dates"]] == ["held", "held"]
        at_the_door = await book(platform, booking_body(events, "Bo"))
        assert at_the_door.json()["state"] == "confirmed"
