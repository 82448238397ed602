"""People take another date of a series, and what they paid goes along."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.clock import wall_clock
from tests.support.house import EVENT, a_house, person
from tests.support.invoices.business import SELLER
from tests.support.payments.shop import TERMS as ONLINE
from tests.support.payments.shop import a_shop, begun, bought, eventually
from tests.support.payments.transfers import TERMS
from tests.support.series.date_changes import a_course, registration, take, told
from tests.support.series.series import a_series, dates, settled
from veltrix.domain import limits
from veltrix.series.rebooking import offers

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


async def test_somebody_takes_another_date_with_all_tickets():
    """The page offers dates with enough room. The first one is given up, and nobody has two."""
    async with a_house() as house:
        _, events = await a_course(house, pools=[{"key": "main", "capacity": 3}])
        for _ in range(2):
            assert (await house.register(events[1], person("Bo"))).status_code == 201
        friend = {"name": "Cy", "email": "cy@example.org"}
        body = person("Ada") | {"seats": [{"category": "std"}, {"category": "std", "attendee": friend}]}
        link = (await house.register(events[0], body)).json()["link"]
        page = (await house.public.get(f"/r/{link}/date")).text
        assert re.findall(r'<option value="(evt_\w+)"', page) == events[2:]
        moved = await take(house, link, events[3])
        assert moved.status_code == 303, moved.text
        new = moved.headers["location"].split("/r/")[1].partition("?")[0]
        assert "Your date has been changed." in (await house.public.get(moved.headers["location"])).text
        there = await registration(house, new)
        assert (there["event"], there["status"], len(there["seats"])) == (events[3], "confirmed", 2)
        assert (await registration(house, link))["status"] == "cancelled"
        people = (await house.organizer.get(f"/v1/events/{events[3]}/registrations")).json()["items"]
        assert people[0]["seats"][1]["attendee"] == friend
        again = await take(house, link, events[4])
        assert again.status_code == 409


async def test_programs_take_another_date_too():
    """By link or by id, with the same rules as on the page. Repeating it gives the same registration."""
    async with a_house() as house:
        _, events = await a_course(house)
        made = (await house.register(events[0], person("Ada"))).json()
        path = f"/v1/registrations/{made['link']}/other-dates"
        offered = (await house.public.get(path)).json()
        assert [each["event"] for each in offered["items"]] == events[1:]
        assert (await house.public.post(path, json={"event": events[0]})).status_code == 409
        new = (await house.public.post(path, json={"event": events[2]})).json()
        assert (await house.public.post(path, json={"event": events[2]})).json() == new
        assert (await house.public.post(path, json={"event": events[3]})).status_code == 409
        assert (await house.public.get(path)).json() == {"items": [], "instead": new, "next_cursor": None}
        assert (await registration(house, made["link"]))["status"] == "cancelled"
        path = f"/v1/registrations/{new['registration']}/other-dates"
        assert (await house.public.post(path, json={"event": events[1]})).status_code == 401
        last = (await house.organizer.post(path, json={"event": events[1]})).json()
        there = await registration(house, last["link"])
        assert (there["event"], there["status"]) == (events[1], "confirmed")


async def test_what_was_paid_goes_along():
    """By transfer or at the door. Nothing is owed for either date afterwards."""
    async with a_house() as house:
        priced = [{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}]
        _, events = await a_course(house, categories=priced, **TERMS)
        made = (await house.register(events[0], person("Ada", payment="transfer"))).json()
        path = f"/v1/registrations/{made['registration']['id']}/payments"
        assert (await house.organizer.post(path, json={"amount_minor": 3500})).status_code == 200
        moved = await take(house, made["link"], events[1])
        assert moved.status_code == 303, moved.text
        new = moved.headers["location"].split("/r/")[1].partition("?")[0]
        there, before = await registration(house, new), await registration(house, made["link"])
        assert (there["status"], there["payment"]["paid_minor"], there["payment"]["due_minor"]) == (
            "confirmed",
            3500,
            0,
        )
        assert (before["status"], before["payment"]["paid_minor"], before["payment"]["due_minor"]) == (
            "cancelled",
            0,
            0,
        )


async def test_a_new_date_leads_to_one_mail():
    """Nobody reads that money went back, that they are to pay again, or that they do not come."""
    async with a_house() as house:
        priced = [{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}]
        _, events = await a_course(house, categories=priced, **TERMS)
        made = (await house.register(events[0], person("Ada", payment="transfer"))).json()
        path = f"/v1/registrations/{made['registration']['id']}/payments"
        assert (await house.organizer.post(path, json={"amount_minor": 3500})).status_code == 200
        before = await told(house)
        assert (await take(house, made["link"], events[1])).status_code == 303
        assert (await told(house))[len(before) :] == [(events[1], "confirmed")]


async def test_the_entry_in_the_calendar_moves():
    """It has the same UID, and is newer than the one for the date before, also after another change."""
    async with a_house(partitions=3) as house:
        _, events = await a_course(house)
        link, seen = (await house.register(events[0], person("Ada"))).json()["link"], []
        for event in (*events[1:4], None):
            file = (await house.public.get(f"/r/{link}/calendar.ics")).text
            seen.append(re.search(r"UID:(\w+)", file)[1])
            seen.append(int(re.search(r"SEQUENCE:(\d+)", file)[1]))
            if event is not None:
                moved = await take(house, link, event)
                link = moved.headers["location"].split("/r/")[1].partition("?")[0]
        assert len(set(seen[::2])) == 1
        assert seen[1::2] == sorted(set(seen[1::2]))


async def test_who_has_not_paid_learns_how_to():
    """The new date is held until the money comes."""
    async with a_house() as house:
        priced = [{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}]
        _, events = await a_course(house, categories=priced, **TERMS)
        link = (await house.register(events[0], person("Ada", payment="transfer"))).json()["link"]
        before = await told(house)
        moved = await take(house, link, events[1])
        new = moved.headers["location"].split("/r/")[1].partition("?")[0]
        assert (await registration(house, new))["status"] == "held"
        assert (await told(house))[len(before) :] == [(events[1], "held")]


async def test_a_card_payment_goes_along():
    """And back to the card, if the new date is given back."""
    async with a_shop() as (house, provider, _):
        _, events = await a_course(house, categories=EVENT["categories"], **ONLINE)
        _, link = await bought(house, events[0])
        payment = await begun(house, link)
        provider.pay(payment["id"])
        assert (await house.public.get(f"/r/{link}/paid")).headers["location"].endswith("done=paid")
        moved = await take(house, link, events[1])
        assert moved.status_code == 303, moved.text
        new = moved.headers["location"].split("/r/")[1].partition("?")[0]
        there = await registration(house, new)
        assert (there["status"], there["payment"]["due_minor"]) == ("confirmed", 0)
        (page,) = provider.pages.values()
        assert page.refunded_minor == 0
        await house.organizer.post(f"/v1/registrations/{there['id']}/cancel")
        await house.organizer.post(f"/v1/registrations/{there['id']}/money-returns", json={})

        async def returned():
            return page.refunded_minor == 2500

        await eventually(returned)


async def test_a_cancelled_date_can_be_exchanged():
    """Also if people could not change otherwise."""
    async with a_house() as house:
        series, events = await a_course(house)
        await house.organizer.patch(f"/v1/series/{series}", json={"changeable_until": None})
        await settled(house, series)
        link = (await house.register(events[0], person("Ada"))).json()["link"]
        assert (await take(house, link, events[1])).status_code == 409
        assert (await house.organizer.post(f"/v1/events/{events[0]}/cancel")).status_code == 200
        assert "Choose another date" in (await house.public.get(f"/r/{link}")).text
        moved = await take(house, link, events[1])
        assert moved.status_code == 303, moved.text


async def test_who_has_their_money_back_pays_for_another_date():
    """The page says so before, and there is no ticket until they have paid."""
    async with a_house() as house:
        _, events = await a_course(house, categories=EVENT["categories"], **TERMS)
        made = (await house.register(events[0], person("Ada", payment="transfer"))).json()
        path = f"/v1/registrations/{made['registration']['id']}"
        assert (await house.organizer.post(f"{path}/payments", json={"amount_minor": 2500})).is_success
        assert (await house.organizer.post(f"/v1/events/{events[0]}/cancel")).is_success
        assert "moves to the new date" in (await house.public.get(f"/r/{made['link']}/date")).text
        assert (await house.organizer.post(f"{path}/payments", json={"amount_minor": -2500})).is_success
        page = (await house.public.get(f"/r/{made['link']}/date")).text
        assert ("another one costs €25" in page, "moves to the new date" in page) == (True, False)
        moved = await take(house, made["link"], events[1])
        new = await registration(house, moved.headers["location"].split("/r/")[1].partition("?")[0])
        assert (new["status"], new["payment"]["due_minor"]) == ("held", 2500)


@pytest.mark.parametrize(("days", "kept_minor"), [(3, 1750), (10, 0)])
async def test_later_dates_do_not_bring_a_refund_back_that_is_over(days, kept_minor):
    """Also not in two steps. The page says so before."""
    async with a_house() as house:
        soon = datetime.now(UTC) + timedelta(days=days)
        event = await house.open_event(
            starts_at=f"{soon:%Y-%m-%dT19:00}",
            ends_at=f"{soon:%Y-%m-%dT21:00}",
            categories=[{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}],
            refund_steps=[{"hours": 168, "percent": 100}, {"hours": 24, "percent": 50}],
            **TERMS,
        )
        series = await a_series(house, event=event, rule="FREQ=WEEKLY;COUNT=3", changeable_until=24)
        made = (await house.register(event, person("Ada", payment="transfer"))).json()
        path, link = f"/v1/registrations/{made['registration']['id']}", made["link"]
        await house.organizer.post(f"{path}/payments", json={"amount_minor": 3500})
        for each in (await dates(house, series))[1:]:
            page = (await house.public.get(f"/r/{link}/date")).text
            assert ("Refund deadlines stay the same" in page) == bool(kept_minor)
            link = (
                (await take(house, link, each["event"])).headers["location"].split("/r/")[1].partition("?")[0]
            )
        assert (await house.public.post(f"/v1/registrations/{link}/cancel")).is_success
        assert (await registration(house, link))["payment"]["total_minor"] == kept_minor


@pytest.mark.parametrize("hours", [100_000, None])
async def test_it_is_too_late_or_not_allowed(hours):
    """Then the page offers nothing, and the form is refused."""
    async with a_house() as house:
        series, events = await a_course(house)
        if hours is None:
            await house.organizer.patch(f"/v1/series/{series}", json={"changeable_until": None})
        link = (await house.register(events[0], person("Ada"))).json()["link"]
        if hours is not None:
            wall_clock.move_to(1_931_594_400_000)  # some hours before the first date
        assert not re.search("Change date|Choose another date", (await house.public.get(f"/r/{link}")).text)
        refused = await take(house, link, events[1])
        assert refused.status_code == 409
        assert (await registration(house, link))["status"] == "confirmed"


async def test_the_invoice_goes_along_under_rules_10(monkeypatch):
    """The one for the first date is cancelled, and the new one names the same buyer, also if it lacks their
    address."""
    async with a_house(rules_version=10) as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        priced = [{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}]
        _, events = await a_course(house, categories=priced, **TERMS)
        ordered = person("Ada", payment="transfer", invoice={"name": "Example Engines Ltd", "city": "London"})
        made = (await house.register(events[0], ordered)).json()
        path = f"/v1/registrations/{made['registration']['id']}"
        await house.organizer.post(f"{path}/payments", json={"amount_minor": 3500})
        monkeypatch.setattr(limits, "INVOICE_ADDRESS_ABOVE_MINOR", {"EUR": 3000})  # as if it had grown
        moved = await take(house, made["link"], events[1])
        new = (await registration(house, moved.headers["location"].split("/r/")[1].partition("?")[0]))["id"]
        before = (await house.organizer.get(f"{path}/invoices")).json()["items"]
        assert [each["about"] for each in before] == [None, before[0]["number"]]
        (there,) = (await house.organizer.get(f"/v1/registrations/{new}/invoices")).json()["items"]
        assert there["number"].endswith("-310325-0001")
        assert there["buyer"]["name"] == "Example Engines Ltd"
        assert (await told(house))[-1] == (events[0], "invoice"), "their books need the cancellation"


@pytest.mark.parametrize("terms", [{}, TERMS, TERMS | {"waitlist": None}])
async def test_a_refused_date_can_be_chosen_again(monkeypatch, terms):
    """Somebody else was faster, and later gave the place back."""
    monkeypatch.setattr(offers, "_can_take", lambda *_: True)  # as their page said
    async with a_house() as house:
        _, events = await a_course(
            house, **terms | {"pools": [{"key": "main", "capacity": 1}], "returning": True}
        )
        link = (await house.register(events[0], person("Ada"))).json()["link"]
        faster = (await house.register(events[1], person("Bo"))).json()["link"]
        for _ in range(2):
            assert (await take(house, link, events[1])).status_code == 409
        await house.public.post(f"/v1/registrations/{faster}/cancel", json={})
        assert (await take(house, link, events[1])).status_code == 303


async def test_nobody_takes_two_dates_instead_of_one():
    """Also if the first one was cancelled. Its page leads to the new one, and no date is offered twice."""
    async with a_house() as house:
        _, events = await a_course(house)
        link = (await house.register(events[0], person("Ada"))).json()["link"]
        await house.register(events[1], person("Ada"))
        assert (await take(house, link, events[1])).status_code == 409, "they come already"
        assert (await house.organizer.post(f"/v1/events/{events[0]}/cancel")).status_code == 200
        assert (await take(house, link, events[2])).status_code == 303
        assert (await take(house, link, events[3])).status_code == 409
        page = (await house.public.get(f"/r/{link}")).text
        assert "Your new date" in page
        assert "Choose another date" not in page


async def test_dates_with_another_price_are_not_called_full():
    """The page names both conditions, and leads to the dates."""
    async with a_house() as house:
        series, events = await a_course(house, categories=EVENT["categories"], **TERMS)
        link = (await house.register(events[0], person("Ada", payment="transfer"))).json()["link"]
        dearer = [EVENT["categories"][0] | {"price": {"amount_minor": 2600}}, *EVENT["categories"][1:]]
        for each in events[1:]:
            assert (await house.organizer.patch(f"/v1/events/{each}", json={"categories": dearer})).is_success
        page = (await house.public.get(f"/r/{link}/date")).text
        assert "at the same price" in page
        assert f'/{series}?lang=en">Other dates' in page


async def test_the_page_of_a_cancelled_date_says_if_there_is_no_changing():
    """The mail has promised an answer there. Rules 10 cannot move the tickets that remain after a
    transfer."""
    async with a_house(rules_version=10) as house:
        series, events = await a_course(house, passing_on=True)
        made = (await house.register(events[0], person("Ada") | {"seats": [{"category": "std"}] * 2})).json()
        seat = made["registration"]["seats"][1]["number"]
        offer = await house.public.post(f"/v1/registrations/{made['link']}/offers", json={"seat": seat})
        passed = await house.public.post(
            f"/v1/offers/{offer.json()['offer']}/accept", json={"contact": person("Bo")["contact"]}
        )
        assert passed.is_success, passed.text
        assert (await house.organizer.post(f"/v1/events/{events[0]}/cancel")).is_success
        page = (await house.public.get(f"/r/{made['link']}")).text
        assert "The date of this order can’t be changed." in page
        assert f'/{series}?lang=en">Other dates' in page
