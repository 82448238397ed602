"""Several dates are booked together: all of them, or none."""

import asyncio
import re

import pytest

from tests.support.console.browsing import mails
from tests.support.house import EVENT, a_house, person, strong_key
from tests.support.payments.shop import a_shop, begun, came, eventually, noticed, status
from tests.support.payments.transfers import TERMS as BY_TRANSFER
from tests.support.series.bookings import FREE, book, booking, open_dates, paid_dates
from tests.support.series.priced_dates import PRICED
from tests.support.series.processes import simulate
from tests.support.series.series import a_series
from tests.support.series.series import dates as dates_of
from tests.support.site.order_page import read


async def free_seats(house, event):
    """How many seats are free."""
    (pool,) = (await house.public.get(f"/v1/events/{event}/seats")).json()["pools"]
    return pool["capacity"] - pool["taken"]


async def test_all_dates_are_confirmed_together():
    """Also where other processes decide them. A repeated request books nothing again."""
    async with a_house(partitions=4) as house:
        events, key = await open_dates(house, [3, 3, 3]), strong_key()
        made = await book(house, booking(events), key)
        assert made.status_code == 200, made.text
        assert (made.json()["state"], made.json()["amount_minor"]) == ("confirmed", 0)
        assert [each["status"] for each in made.json()["dates"]] == ["confirmed"] * 3
        assert (await book(house, booking(events), key)).json() == made.json()
        assert [await free_seats(house, event) for event in events] == [2, 2, 2]


@pytest.mark.parametrize("pays_after_s", [60, 600])
def test_the_payment_is_requested_once_if_it_is_missing_after_some_minutes(pays_after_s):
    """Who pays at once gets only the confirmation."""

    async def scenario(platform):
        house = platform.house
        account = {"provider": "stripe", "secret": "rk_live_1"}
        assert (await house.organizer.put("/v1/payment-account", json=account)).is_success
        events = await open_dates(house, [1] * 3, **(PRICED | {"payment": {"online": {"minutes": 30}}}))
        first = (await book(house, booking(events, payment="online"))).json()["dates"][0]
        await asyncio.sleep(pays_after_s)
        requests = [mail.get_body(("plain",)).get_content() for _, mail in mails(house)]
        assert len(requests) == (pays_after_s > 300)
        for text in requests:
            assert all(part in text for part in ("To pay: €75", "Please pay online by then.", first["url"]))
        payment = await begun(house, first["link"])
        assert platform.provider.pay(payment["id"])
        await noticed(house, payment["id"])
        await asyncio.sleep(600)
        subjects = [mail["subject"].partition(":")[0] for _, mail in mails(house)]
        assert subjects == ["Please pay"] * len(requests) + ["You are registered for 3 dates"]

    simulate(scenario)


async def test_one_mail_leads_to_all_dates():
    """With one button, and a link on each date. No date has another mail."""
    async with a_shop() as (house, provider, _):
        made = (await book(house, booking(await paid_dates(house, [3, 3, 3])))).json()
        payment = await begun(house, made["dates"][0]["link"])
        assert provider.pay(payment["id"])
        await noticed(house, payment["id"])

        async def told():
            return mails(house)

        ((recipient, mail),) = await eventually(told)
        text = mail.get_body(("plain",)).get_content()
        assert (recipient, "3 dates" in mail["subject"]) == ("ada@example.org", True)
        html = mail.get_body(("html",)).get_content()
        assert all(each["url"] in html for each in made["dates"])
        assert (text.count("/r/"), html.count('<a class="fill"'), "Paid: €75" in text) == (1, 1, True)
        single = (await book(house, booking(await open_dates(house, [3], slug="single"), "Bo"))).json()
        assert (single["state"], len(mails(house))) == ("confirmed", 1)


async def test_nobody_gets_half_a_course():
    """One date is full. Its waitlist does not help, and the others are free again."""
    async with a_house(partitions=4) as house:
        events = await open_dates(house, [3, 1, 3])
        assert (await book(house, booking(events[1:2], "Bo"))).status_code == 200
        made = await book(house, booking(events))
        assert (made.status_code, made.json()["type"]) == (409, "urn:veltrix:problem:dates_refused")
        (fault,) = made.json()["errors"]
        assert (fault["field"], fault["fault"]) == (
            "/dates/1",
            "Thursday, 1\xa0May 2031, 10:00 cannot be booked: Sold out",
        )

        async def all_free():
            return [await free_seats(house, event) for event in events] == [3, 0, 3]

        await eventually(all_free)


async def test_what_a_process_left_undone_is_finished():
    """It died after it had requested the first hold. The repeated request goes on from there."""
    async with a_house() as house:
        events = await open_dates(house, [3, 3])
        await house.pause()
        appended = await house.appended()
        asked = asyncio.create_task(book(house, booking(events), key := strong_key()))
        await house.until_appended(appended + 1)
        asked.cancel()
        await asyncio.gather(asked, return_exceptions=True)
        await house.decide()

        async def confirmed():
            made = await book(house, booking(events), key)
            return made.status_code == 200 and made.json()["state"] == "confirmed"

        await eventually(confirmed)
        assert [await free_seats(house, event) for event in events] == [2, 2]


async def test_wrong_bookings_are_refused():
    """An event that is named twice, and one of another organizer."""
    async with a_house() as house:
        (event,) = await open_dates(house, [3])
        twice = await book(house, booking([event, event]))
        assert (twice.status_code, twice.json()["errors"][0]["field"]) == (422, "/dates/1/event")
        assert (await book(house, booking([event, "evt_" + "0" * 32]))).status_code == 404


async def states(house, made):
    """The status of each date."""
    found = [await house.public.get(f"/v1/registrations/{each['link']}") for each in made["dates"]]
    return [each.json()["registration"]["status"] for each in found]


async def test_one_payment_confirms_all_dates():
    """Whichever date's button is pressed, it is the same payment, and each date knows its part."""
    async with a_shop() as (house, provider, _):
        events = await paid_dates(house, [3, 3, 3])
        made = (await book(house, booking(events))).json()
        assert (made["state"], made["amount_minor"]) == ("held", 7500)
        payment = await begun(house, made["dates"][1]["link"])
        assert (payment["state"], payment["amount_minor"]) == ("open", 7500)
        assert (await begun(house, made["dates"][2]["link"]))["id"] == payment["id"]
        assert provider.pay(payment["id"])
        await noticed(house, payment["id"])

        async def confirmed():
            return await states(house, made) == ["confirmed"] * 3

        await eventually(confirmed)
        link = made["dates"][2]["link"]
        await house.public.post(f"/v1/registrations/{link}/cancel", json={})
        registration = (await house.organizer.get(f"/v1/registrations/{link}")).json()["registration"]["id"]
        key = {"idempotency-key": strong_key()}
        await house.organizer.post(f"/v1/registrations/{registration}/money-returns", json={}, headers=key)

        async def returned():
            return [page.refunded_minor for page in provider.pages.values()] == [2500]

        await eventually(returned)


@pytest.mark.parametrize("page_is_open", [False, True])
async def test_a_date_that_is_transferred_unpaid_is_paid_separately(page_is_open):
    """The buyer's dates are confirmed without it, and its new holder never gets the buyer's checkout."""
    async with a_shop() as (house, provider, _):
        made = (await book(house, booking(await paid_dates(house, [3, 3, 3])))).json()
        links = [date["link"] for date in made["dates"]]
        if page_is_open:
            await begun(house, links[0])
        transferred = house.signer.read_link(links[1]).registration
        body = {"contact": person("Bo")["contact"]}
        assert (await house.organizer.post(f"/v1/registrations/{transferred}/transfer", json=body)).is_success
        bos, adas = await begun(house, house.signer.link(transferred, 2)), await begun(house, links[0])
        assert (bos["amount_minor"], adas["amount_minor"]) == (2500, 5000)
        assert provider.pay(adas["id"])
        await noticed(house, adas["id"])

        async def confirmation():
            return [to for to, mail in mails(house) if "2 dates" in mail["subject"]]

        assert await eventually(confirmation) == ["ada@example.org"]
        assert await status(house, transferred) == "held"
        assert provider.pay(bos["id"])
        await noticed(house, bos["id"])
        await came(house, transferred, "confirmed")


async def test_whoever_gives_up_a_date_pays_less():
    """The payment for both is closed, and another one begins for the other date."""
    async with a_shop() as (house, provider, _):
        events = await paid_dates(house, [3, 3])
        made = (await book(house, booking(events))).json()
        payment = await begun(house, made["dates"][0]["link"])
        await house.public.post(f"/v1/registrations/{made['dates'][0]['link']}/cancel", json={})
        await noticed(house, payment["id"])

        async def asked_for_the_rest():
            """It is 503 while the first page is being closed."""
            answer = await house.public.post(f"/v1/registrations/{made['dates'][1]['link']}/online-payments")
            assert answer.status_code in (200, 503), answer.text
            return answer.json().get("amount_minor") == 2500

        await eventually(asked_for_the_rest)
        assert not provider.pay(payment["id"])


@pytest.mark.parametrize("paying", [True, False])
async def test_a_date_that_is_cancelled_before_the_payment_is_not_confirmed(paying):
    """Neither while somebody is on the provider's page, nor before. The others are theirs."""
    async with a_shop() as (house, provider, _):
        events = await paid_dates(house, [3, 3])
        links = [each["link"] for each in (await book(house, booking(events))).json()["dates"]]
        payment = await begun(house, links[1]) if paying else None
        assert (await house.organizer.post(f"/v1/events/{events[0]}/cancel")).is_success
        if payment is None:
            payment = await begun(house, links[1])
            assert (payment["state"], payment["amount_minor"]) == ("open", 2500)
        assert provider.pay(payment["id"])
        await noticed(house, payment["id"])

        async def told():
            return mails(house)

        await eventually(told)
        mail = mails(house)[-1][1]
        assert mail["subject"].startswith("You are registered: ")
        assert [link in mail.get_body(("plain",)).get_content() for link in links] == [False, True]


async def test_people_know_the_terms_before_they_book_several_dates():
    """What comes back depends on the date. Whoever chose none reads what is missing."""
    steps = [{"hours": 48, "percent": 50}]
    times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
    async with a_shop(refund_steps=steps, **times) as (house, _, event):
        series = await a_series(house, event=event)
        dates = [each["event"] for each in await dates_of(house, series)]
        page = f"/e/acme/{series}/dates?lang=en"
        assert "Choose at least" not in (await house.public.get(page)).text
        assert "Choose at least one date." in (await house.public.get(f"{page}&ticket=std")).text
        shown = (await house.public.get(f"{page}&ticket=std&d.{dates[0]}=1&d.{dates[1]}=1")).text
        shown = shown.replace("\xa0", " ")
        assert "50% refund until 16 March 2031, 19:00" in shown
        assert "50% refund until 23 March 2031, 19:00" in shown
        assert "tickets aren’t valid" not in shown
        assert (await house.organizer.delete("/v1/payment-account")).status_code == 204
        answer = await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        assert answer.status_code == 200, answer.text
        shown = (await house.public.get(f"{page}&ticket=std&d.{dates[0]}=1")).text
        assert "tickets aren’t valid" in shown


async def test_people_book_a_course_on_its_page():
    """They choose all dates, see the total above the button, and go to one payment for them all."""
    async with a_shop(starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00") as (house, provider, event):
        series = await a_series(house, event=event)
        dates = [each["event"] for each in await dates_of(house, series)]
        page = f"/e/acme/{series}/dates"
        link = re.search(r'href="([^"]+/dates)\?lang=en', (await house.public.get(f"/e/acme/{series}")).text)[
            1
        ]
        assert (await house.public.get(link)).status_code == 200
        chosen = await house.public.get(
            f"{page}?all=1&ticket=std&" + "&".join(f"d.{each}=1" for each in dates)
        )
        assert "€150" in chosen.text
        assert "Buy now" in chosen.text
        form = {"key": strong_key(), "ticket": "std", "name": "Ada", "email": "ada@example.org"}
        form |= {f"d.{each}": "1" for each in dates}
        wrong = await house.public.post(page, data=form | {"email": "ada"})
        assert (wrong.status_code, "€150" in wrong.text) == (422, True)
        booked = await house.public.post(page, data=form)
        assert booked.status_code == 303, booked.text
        assert "Continue to payment" in (await house.public.get(booked.headers["location"])).text
        assert len(provider.pages) == 1
        own = booked.headers["location"].partition("/checkout")[0]
        shown = await house.public.get(own)
        assert "Booked together" in shown.text
        assert "Pay €150 now" in shown.text
        assert shown.text.count("/r/r1") >= len(dates) - 1
        first = own.removeprefix("/r/")
        assert "Your other dates are not affected." in await read(house, f"/r/{first}/cancel")
        second = re.search(r'"row-link" href="/r/(r1\w+)', shown.text)[1]
        assert first in (await house.public.get(f"/r/{second}")).text
        await house.public.post(f"/v1/registrations/{first}/cancel", json={})
        assert first not in (await house.public.get(f"/r/{second}")).text, "it is not booked any more"


async def test_two_friends_book_a_course_with_questions():
    """What the event asks is on the page: once for both, and for each of them."""
    questions = [
        {"key": "terms", "kind": "consent", "label": "I accept the terms", "required": True},
        {"key": "size", "kind": "text", "label": "Size of the apron", "required": True, "scope": "seat"},
    ]
    async with a_house() as house:
        event = await house.open_event(
            starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00", form={"questions": questions}, **FREE
        )
        series = await a_series(house, event=event)
        dates = [each["event"] for each in await dates_of(house, series)][:2]
        page, chosen = f"/e/acme/{series}/dates", {f"d.{each}": "1" for each in dates}
        chosen |= {"ticket": "std", "seats": "2"}
        shown = (await house.public.get(page, params=chosen)).text
        assert "I accept the terms" in shown
        assert shown.count("Size of the apron") == 2
        assert "2 × <bdi>Course, 2 dates<" in shown
        form = chosen | {"key": strong_key(), "name": "Ada", "email": "ada@example.org", "s0.q.size": "M"}
        missing = await house.public.post(page, data=form)
        assert missing.status_code == 422
        assert re.search(r'id="q.terms-error">[^<]', missing.text)
        copied = await house.public.post(page, data=form | {"redraw": "s1.same"})
        assert re.search(r'name="s1.q.size"[^>]*value="M"', copied.text)
        form |= {"key": strong_key(), "q.terms": "true", "s1.q.size": "L", "s1.attendee": "Bo"}
        booked = await house.public.post(page, data=form)
        assert booked.status_code == 303, booked.text
        for date in dates:
            (found,) = (await house.organizer.get(f"/v1/events/{date}/registrations")).json()["items"]
            assert [each["answers"] for each in found["seats"]] == [{"size": "M"}, {"size": "L"}]
            assert found["seats"][1]["attendee"]["name"] == "Bo"


async def test_people_choose_how_to_pay_for_a_course():
    """Where the event offers several ways that can be shared by all dates, and read it where there is one."""
    times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
    both = {"online": {}, "at_door": True}
    async with a_shop(payment=both, **times) as (house, _, event):
        series = await a_series(house, event=event)
        dates = [each["event"] for each in await dates_of(house, series)][:2]
        page = f"/e/acme/{series}/dates"
        chosen = {"ticket": "std"} | {f"d.{each}": "1" for each in dates}
        shown = (await house.public.get(page, params=chosen)).text
        assert re.findall(r'name="payment" value="(\w+)"', shown) == ["online", "at_door"]
        form = chosen | {"key": strong_key(), "name": "Ada", "email": "ada@example.org", "payment": "at_door"}
        booked = await house.public.post(page, data=form)
        assert "to pay at the door" in (await house.public.get(booked.headers["location"])).text


async def test_nobody_has_a_transferred_course_before_it_is_paid():
    """Its dates are held, unlike those that are paid at the door."""
    async with a_house() as house:
        events = await open_dates(house, [3, 3], **(BY_TRANSFER | {"categories": EVENT["categories"]}))
        await house.adopted()
        made = await book(house, booking(events, payment="transfer"))
        assert [date["status"] for date in made.json()["dates"]] == ["held", "held"]
        at_the_door = await book(house, booking(events, "Bo"))
        assert at_the_door.json()["state"] == "confirmed"
