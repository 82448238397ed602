"""Tests which other orders the withdrawal of a consent reaches."""

import asyncio

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import new_idempotency_key, notices_of, order_body, running_platform
from tests.support.series.bookings import book, booking_body, open_dates
from tests.support.site.order_page import fetch_page_text

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
YES = {"sponsor": True}


def form(label="Tell Acme", key="sponsor", **fields):
    return {"questions": [{"key": key, "label": label, "kind": "permission", **fields}]}


def ticket(name=None, email=None):
    attendee = {"name": name, "email": email} if email else {"name": name}
    return {"category": "std", "answers": YES} | ({"attendee": attendee} if name else {})


async def order(platform, event, name="Ada", **fields):
    response = await platform.register(event, order_body(name) | fields)
    assert response.is_success, response.text
    return response.json()


async def choose(platform, link, *, allow=False, **fields):
    fields |= {"key": new_idempotency_key(), "question": "sponsor", "allow": "true" if allow else ""}
    await asyncio.sleep(1)
    assert (await platform.public.post(f"/r/{link}/permissions", data=fields)).status_code == 303
    await asyncio.sleep(5)


async def stored(platform, placed):
    path = f"/v1/registrations/{placed['registration']['id']}"
    return (await platform.organizer.get(path)).json()["registration"]


async def answers(platform, *orders):
    """Return the only answer of each order."""
    return [any((await stored(platform, placed))["answers"].values()) for placed in orders]


async def ticket_answers(platform, placed):
    return [item["answers"]["sponsor"] for item in (await stored(platform, placed))["seats"]]


async def test_a_withdrawal_reaches_the_persons_orders_with_that_wording_without_a_mail():
    async with running_platform() as platform:
        first, second, cancelled = await open_dates(platform, [9] * 3, form=form())
        (other_key,) = await open_dates(platform, [9], "key", form=form(key="partner"))
        (gamma,) = await open_dates(platform, [9], "gamma", form=form("Tell Gamma"))
        reached = [await order(platform, event, answers=YES) for event in (first, second, cancelled)]
        reached.append(await order(platform, other_key, answers={"partner": True}))
        spared = [await order(platform, gamma, answers=YES), await order(platform, second, "Bo", answers=YES)]
        await platform.organizer.post(f"/v1/registrations/{reached[2]['registration']['id']}/cancel")
        await asyncio.sleep(5)
        mails = len(await notices_of(platform))
        await choose(platform, reached[0]["link"])
        assert await answers(platform, *reached, *spared) == [False] * 4 + [True] * 2
        times = {(await stored(platform, placed))["consents"][0]["withdrawn_at"] for placed in reached}
        assert len(times) == 1
        assert len(await notices_of(platform)) == mails + 1  # about the order that was edited


async def test_a_link_gives_no_consent_elsewhere_and_its_page_does_not_depend_on_other_orders():
    async with running_platform() as platform:
        first, second = await open_dates(platform, [9] * 2, form=form())
        stranger = await order(platform, first, answers={"sponsor": False})
        page = await fetch_page_text(platform, f"/r/{stranger['link']}/permissions")
        own = await order(platform, second, answers={"sponsor": False})
        assert await fetch_page_text(platform, f"/r/{stranger['link']}/permissions") == page
        await choose(platform, stranger["link"], allow=True)
        assert await answers(platform, stranger, own) == [True, False]


async def test_a_later_consent_survives_an_edit_of_the_order_with_the_withdrawal():
    async with running_platform() as platform:
        first, second = await open_dates(platform, [9] * 2, form=form())
        earlier = await order(platform, first, answers=YES)
        await choose(platform, earlier["link"])
        later = await order(platform, second, answers=YES)
        path = f"/v1/registrations/{earlier['registration']['id']}"
        (await platform.organizer.patch(path, json={"contact": {"name": "Ada King"}})).raise_for_status()
        await asyncio.sleep(5)
        assert await answers(platform, earlier, later) == [False, True]


@pytest.mark.parametrize(
    ("withdrawn", "expected"),
    [(0, [True, True, False, True]), (1, [True, False, True, True]), (2, [True] * 4)],
    ids=["her own", "her son's", "an unnamed ticket's"],
)
async def test_a_contacts_withdrawal_for_one_ticket_spares_the_other_attendees(withdrawn, expected):
    async with running_platform() as platform:
        first, second = await open_dates(platform, [9] * 2, form=form(scope="seat"))
        source = await order(platform, first, seats=[ticket(), ticket("Tom"), ticket()])
        other = await order(
            platform, second, seats=[ticket("Bo", "bo@example.org"), ticket("Tom"), ticket(), ticket()]
        )
        await choose(platform, source["link"], seat=source["registration"]["seats"][withdrawn]["number"])
        assert await ticket_answers(platform, other) == expected


async def test_an_unnamed_companions_withdrawal_reaches_the_dates_of_the_booking():
    async with running_platform() as platform:
        body = booking_body(await open_dates(platform, [9] * 2, form=form(scope="seat")))
        for date in body["dates"]:
            date["seats"] = [ticket(), ticket()]
        first, second = (await book(platform, body)).json()["dates"]
        tickets = (await stored(platform, {"registration": {"id": first["registration"]}}))["seats"]
        await choose(platform, first["link"], seat=tickets[1]["number"])
        assert await ticket_answers(platform, {"registration": {"id": second["registration"]}}) == [
            True,
            False,
        ]


async def test_a_guests_withdrawal_reaches_their_own_order_and_not_the_buyers_consent():
    async with running_platform() as platform:
        first, second, third = await open_dates(platform, [9] * 3, form=form(scope="seat"))
        party = [ticket(), ticket("Bo", "bo@example.org")]
        source, other = [await order(platform, event, seats=party) for event in (first, second)]
        own = await order(platform, third, "Bo", seats=[ticket(), ticket("Tom")])
        registration = source["registration"]
        link = platform.signer.ticket_link(registration["id"], registration["seats"][1]["number"], 1)
        await choose(platform, link)
        assert await ticket_answers(platform, source) == [True, False]
        assert await ticket_answers(platform, other) == [True, False]
        assert await ticket_answers(platform, own) == [False, True]


async def cancel(platform, placed):
    path = f"/v1/registrations/{placed['registration']['id']}/cancel"
    (await platform.organizer.post(path)).raise_for_status()


async def test_a_cancelled_orders_link_withdraws_a_consent_but_gives_none():
    async with running_platform() as platform:
        first, second = await open_dates(platform, [9] * 2, form=form())
        cancelled, other = [await order(platform, event, answers=YES) for event in (first, second)]
        await cancel(platform, cancelled)
        link = cancelled["link"]
        assert f"/r/{link}/permissions" in (await platform.public.get(f"/r/{link}")).text
        assert "Tell Acme" in await fetch_page_text(platform, f"/r/{link}/permissions")
        await choose(platform, link)
        assert await answers(platform, cancelled, other) == [False, False]
        assert f"/r/{link}/permissions" not in (await platform.public.get(f"/r/{link}")).text
        for change in {"answers": YES}, {"answers": {"sponsor": False}, "contact": {"name": "Eve"}}:
            response = await platform.public.patch(f"/v1/registrations/{link}", json=change)
            assert response.json()["type"].endswith("not_active")


async def test_a_consent_can_be_withdrawn_for_a_cancelled_ticket_and_a_cancelled_event():
    async with running_platform() as platform:
        (event,) = await open_dates(platform, [9], form=form(scope="seat"))
        placed = await order(platform, event, seats=[ticket(), ticket("Tom")])
        link, (own, toms) = placed["link"], (item["number"] for item in placed["registration"]["seats"])
        (
            await platform.public.post(f"/v1/registrations/{link}/cancel", json={"seat": toms})
        ).raise_for_status()
        assert (await fetch_page_text(platform, f"/r/{link}/permissions")).count("Tell Acme") == 2
        await choose(platform, link, seat=toms)
        assert await ticket_answers(platform, placed) == [True, False]
        (await platform.organizer.post(f"/v1/events/{event}/cancel")).raise_for_status()
        assert (await fetch_page_text(platform, f"/r/{link}/permissions")).count("Tell Acme") == 1
        await choose(platform, link, seat=own)
        assert await ticket_answers(platform, placed) == [False, False]


async def test_a_link_from_before_an_address_was_corrected_withdraws_nothing():
    async with running_platform() as platform:
        (event,) = await open_dates(platform, [9], form=form())
        placed = await order(platform, event, answers=YES)
        path = f"/v1/registrations/{placed['registration']['id']}"
        (
            await platform.organizer.patch(path, json={"contact": {"email": "new@example.org"}})
        ).raise_for_status()
        await cancel(platform, placed)
        change = {"answers": {"sponsor": False}}
        response = await platform.public.patch(f"/v1/registrations/{placed['link']}", json=change)
        assert response.json()["type"].endswith("link_replaced")
        (await platform.organizer.patch(path, json=change)).raise_for_status()
        assert await answers(platform, placed) == [False]


async def test_in_a_cancelled_order_each_link_withdraws_only_its_own_consent():
    async with running_platform() as platform:
        (event,) = await open_dates(platform, [9], form=form(scope="seat"))
        placed = await order(platform, event, seats=[ticket(), ticket("Bo", "bo@example.org")])
        await cancel(platform, placed)
        own, guests = (item["number"] for item in placed["registration"]["seats"])
        change = {"seats": [{"number": guests, "answers": {"sponsor": False}}]}
        assert (await platform.public.patch(f"/v1/registrations/{placed['link']}", json=change)).is_error
        await choose(platform, platform.signer.ticket_link(placed["registration"]["id"], guests, 1))
        assert await ticket_answers(platform, placed) == [True, False]
        assert "Tell Acme" in await fetch_page_text(platform, f"/r/{placed['link']}/permissions")
        await choose(platform, placed["link"], seat=own)
        assert await ticket_answers(platform, placed) == [False, False]


async def test_a_consent_keeps_its_wording_when_the_question_is_reworded():
    async with running_console() as (platform, _, sign_in):
        reworded, acme = await open_dates(platform, [9] * 2, form=form())
        (gamma,) = await open_dates(platform, [9], "gamma", form=form("Tell Gamma"))
        source, same, other = [await order(platform, event, answers=YES) for event in (reworded, acme, gamma)]
        change = {"form": form("Tell Gamma") | {"version": 2}}
        (await platform.organizer.patch(f"/v1/events/{reworded}", json=change)).raise_for_status()
        order_id = source["registration"]["id"]
        person = (await platform.organizer.get("/v1/people/profile?email=ada@example.org")).json()
        assert {each["registration"]: each["text"] for each in person["consents"]}[order_id] == "Tell Acme"
        assert "Tell Acme" in await fetch_page_text(platform, f"/r/{source['link']}/permissions")
        assert "Tell Acme" in await (await sign_in()).open(f"/console/events/{reworded}/people/{order_id}")
        await choose(platform, source["link"])
        assert await answers(platform, source, same, other) == [False, False, True]
        assert "Tell Gamma" in await fetch_page_text(platform, f"/r/{source['link']}/permissions")
