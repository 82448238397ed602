"""Tests of the limits on unpaid seats per network and per mailbox, and of releasing suspicious orders.

By default `order` takes four €25 seats from the IP address `DEFAULT_CLIENT_IP`. A network may hold 30% of the
seats unpaid, or 50% with orders that await confirmation by e-mail, which `NO_MAIL` disables. A mailbox
includes all `+` variants of an address. The last tests cover the limit on payment provider polls that buyers
trigger.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from dataclasses import replace

import pytest
from msgspec import UNSET

from tests.support.console.browsing import running_console
from tests.support.console.jobs import wait_for_job_page
from tests.support.payments.shop import create_held_order, online_shop, start_online_payment, wait_for_status
from tests.support.payments.unpaid import DEFAULT_CLIENT_IP, NO_MAIL, UNPAID_LIMIT_EVENT, order, post, result
from tests.support.platform import order_body, running_platform
from tests.support.series.date_changes import create_rebookable_series
from tests.support.site.ticket_form import blank_form
from veltrix.features.payments.online.requested_polls import RequestedPolls

pytestmark = pytest.mark.extended

TWELVE_SEATS = UNPAID_LIMIT_EVENT | {"pools": [{"key": "main", "capacity": 12}]}


async def pay(platform, response):
    path = f"/v1/registrations/{response.json()['registration']['id']}/payments"
    assert (await platform.organizer.post(path, json={"amount_minor": 10_000})).is_success


@pytest.mark.parametrize(
    ("method", "addresses", "accepted", "refusal"),
    [
        ("transfer", "192.0.2.{}", 25, "network_unpaid"),
        ("at_door", "2001:db8:1:{}::1", 25, "network_unpaid"),
        ("online", DEFAULT_CLIENT_IP, 25, "network_unpaid"),
    ],
)
async def test_one_network_cannot_hold_most_seats(method, addresses, accepted, refusal):
    """Fifty concurrent orders from one network get only half of the 200 seats."""
    async with online_shop(
        **UNPAID_LIMIT_EVENT | {"payment": UNPAID_LIMIT_EVENT["payment"] | {"online": {}}}
    ) as (platform, _, event):
        orders = [order(platform, event, f"G{n}", addresses.format(n + 1), payment=method) for n in range(50)]
        results = Counter(map(result, await asyncio.gather(*orders)))
        assert results == {"accepted": accepted, refusal: 50 - accepted}
        assert (await order(platform, event, "Ada", "198.51.100.1", payment=method)).is_success


async def test_mailbox_limit_spans_plus_addresses_networks_and_restarts():
    async with running_platform() as platform:
        event = await platform.open_event(**UNPAID_LIMIT_EVENT)
        first = await order(platform, event, "g+1")
        await order(platform, event, "g+2", "198.51.100.1")
        await platform.stop_processing()
        await platform.start_processing()
        assert result(await order(platform, event, "g+3", "203.0.113.1")) == "mailbox_unpaid"
        await pay(platform, first)
        assert (await order(platform, event, "g+4", "203.0.113.1")).is_success


async def test_paid_free_and_organizer_orders_do_not_count_towards_the_limit():
    async with running_platform(NO_MAIL) as platform:
        event = await platform.open_event(**TWELVE_SEATS)
        await pay(platform, await order(platform, event, "Ada"))
        assert (await order(platform, event, "Bo")).is_success
        assert result(await order(platform, event, "Cy", tickets=1)) == "network_unpaid"
        free = await order(platform, event, "Cy", tickets=1, ticket_type="free", payment="at_door")
        assert (await platform.ledger.registration(free.json()["registration"]["id"])).origin is UNSET
        move = {"seat": free.json()["registration"]["seats"][0]["number"], "category": "std"}
        assert (
            result(await post(platform, f"/v1/registrations/{free.json()['link']}/move", move))
            == "network_unpaid"
        )
        assert (
            await platform.organizer.post(f"/v1/events/{event}/registrations", json=order_body("Di", 3))
        ).is_success


async def test_network_hash_differs_by_event_and_honours_only_trusted_proxies():
    async with running_platform(replace(NO_MAIL, trusted_proxies=("10.0.0.1",))) as platform:
        events = [await platform.open_event(slug=slug, **TWELVE_SEATS) for slug in ("one", "two")]
        ids = [(await order(platform, event, "Ada")).json()["registration"]["id"] for event in events]
        origins = [(await platform.ledger.registration(registration_id)).origin for registration_id in ids]
        assert origins[0].network != origins[1].network
        assert origins[0].mailbox != origins[1].mailbox
        path = f"/v1/events/{events[0]}/registrations"
        header = {"x-forwarded-for": "198.51.100.1"}
        assert result(await post(platform, path, order_body("Bo", 4), **header)) == "network_unpaid"
        assert result(await post(platform, path, order_body("Bo", 4), "10.0.0.1", **header)) == "accepted"


async def test_refused_form_keeps_its_input_and_gives_advice():
    async with running_platform(NO_MAIL) as platform:
        event = await platform.open_event(**TWELVE_SEATS)
        await platform.register(event, order_body("Bo", 4))
        form = await blank_form(platform, event) | {"name": "Cy Young", "email": "cy@example.org"}
        page = await platform.public.post(f"/e/{event}", data=form | {"payment": "transfer"})
        assert page.status_code == 409
        assert all(words in page.text for words in ("mobile data", "Cy Young", "cy@example.org"))


async def test_mailbox_refusal_links_to_the_existing_orders():
    """Someone else may have placed those orders with a `+` variant of the address."""
    async with running_platform() as platform:
        event = await platform.open_event(**UNPAID_LIMIT_EVENT | {"unpaid_limit": {"mailbox_seats": 4}})
        await order(platform, event, "cy")
        form = await blank_form(platform, event) | {"name": "Cy Young", "email": "cy@example.org"}
        page = await platform.public.post(f"/e/{event}", data=form | {"payment": "transfer"})
        assert page.status_code == 409
        assert "Find my tickets" in page.text
        assert "per e-mail address is 4." in page.text
        summary = await platform.organizer.get(f"/v1/events/{event}/summary?consistency=strong")
        assert summary.json()["turned_away"] == 1


async def test_refused_bookings_and_rebookings_name_the_limit():
    """These endpoints build their errors separately from those of plain registrations."""
    async with running_platform() as platform:
        _, events = await create_rebookable_series(
            platform, **UNPAID_LIMIT_EVENT | {"unpaid_limit": {"mailbox_seats": 4}}
        )
        orders = [await order(platform, events[n], f"Cy+{n}", payment="at_door") for n in range(2)]
        dates = [{"event": event, "seats": [{"category": "std"}]} for event in events[1:3]]
        body = {"contact": order_body("Cy")["contact"], "dates": dates, "payment": "at_door"}
        rebooking = f"/v1/registrations/{orders[0].json()['link']}/other-dates"
        for path, sent in (("/v1/bookings", body), (rebooking, {"event": events[1]})):
            assert "per e-mail address is 4." in (await post(platform, path, sent)).text


@pytest.mark.parametrize(("seats", "percent"), [("20", 100), ("60", 67), ("500", 30)])
async def test_default_limits_of_a_pay_at_door_event_fit_a_school_class(seats, percent):
    """A class of up to 40 orders with one e-mail address from one network, so the network's share is
    raised from 30% until 40 seats fit.
    """
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        await member.open("/console/events/new")
        fields = {"title": "Play", "begins": "2031-06-10T09:00", "time_zone": "UTC", "kind": "other"}
        await member.send(fields | {"price": "9", "at_door": "1", "seats": seats})
        stored = await platform.organizer.get(f"/v1/events/{member.page.url.path.rpartition('/')[2]}")
        assert stored.json()["unpaid_limit"] == {"network_percent": percent, "mailbox_seats": 40}


async def test_bookings_and_rebooking_count_at_each_date():
    """Otherwise rebooking could move any number of unpaid tickets to one date."""
    async with running_platform(NO_MAIL) as platform:
        _, events = await create_rebookable_series(platform, **TWELVE_SEATS)
        dates = [{"event": event, "seats": [{"category": "std"}] * 4} for event in events[:2]]
        for name, expected in (("Ada", "accepted"), ("Bo", "network_unpaid")):
            body = {"contact": order_body(name)["contact"], "dates": dates, "payment": "at_door"}
            assert result(await post(platform, "/v1/bookings", body)) == expected
        link = (await order(platform, events[2], "Cy", payment="at_door")).json()["link"]
        path = f"/v1/registrations/{link}/other-dates"
        assert result(await post(platform, path, {"event": events[0]})) == "network_unpaid"
        assert result(await post(platform, path, {"event": events[3]})) == "accepted"
        assert result(await order(platform, events[3], "Di")) == "network_unpaid"


@pytest.mark.parametrize(("limit", "names", "orders"), [({}, "G{}", 12), (None, "g+{}", 4)])
async def test_suspicious_holds_are_released_unless_paid_meanwhile(limit, names, orders):
    """Orders are grouped by network, or by mailbox if the event has no limit."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**UNPAID_LIMIT_EVENT | {"unpaid_limit": limit})
        member = await sign_in()
        honest = await order(platform, event, "Ada", "198.51.100.1")
        assert "suspicious" not in await member.open(f"/console/events/{event}")
        held = [await order(platform, event, names.format(n)) for n in range(orders)]
        assert f"{orders * 4} unpaid tickets look suspicious" in await member.open(f"/console/events/{event}")
        people = f"/console/events/{event}/people?suspicious=true"
        assert "ada@example.org" not in await member.open(people)
        (group,) = (await platform.organizer.get(f"/v1/events/{event}/summary")).json()["suspicious_groups"]
        people = people.replace("true", group["id"])
        assert f"{orders * 4} tickets are cancelled" in await member.send({"action": "release"}, people)
        await pay(platform, held[0])
        await member.send({"action": "begin"})
        await wait_for_job_page(member)
        stored = [
            await platform.ledger.registration(response.json()["registration"]["id"])
            for response in (honest, *held)
        ]
        assert [registration.status for registration in stored] == [
            "held",
            "confirmed",
            *["cancelled"] * (orders - 1),
        ]
        await platform.public.post(f"/v1/registrations/{honest.json()['link']}/cancel")
        withdrawn, released = [
            await platform.public.get(f"/r/{response.json()['link']}") for response in (honest, held[1])
        ]
        for words in ("many unpaid orders", "Order again"):
            assert words in released.text and words not in withdrawn.text


async def test_the_console_creates_events_with_the_limit():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        member = await sign_in()
        await member.open("/console/events/new")
        fields = {
            "title": "Talk",
            "begins": "2031-06-10T09:00",
            "time_zone": "UTC",
            "price": "9",
            "at_door": "1",
        }
        await member.send(fields | {"kind": "other"})
        event = member.page.url.path.rpartition("/")[2]
        advanced = await member.open(f"/console/events/{event}/settings/advanced")
        assert "At most 40 per e-mail address, and" in advanced
        await member.open(f"/console/events/{event}/settings/unpaid")
        await member.send({"limits_unpaid": "1", "network_percent": "80", "mailbox_seats": "20"})
        stored = (await platform.organizer.get(f"/v1/events/{event}")).json()
        assert stored["unpaid_limit"] == {"network_percent": 80, "mailbox_seats": 20}
        settings = f"/console/events/{event}/settings"
        assert "always allowed" not in await member.open(f"{settings}/unpaid")
        await member.send({"limits_unpaid": "1", "network_percent": "80", "mailbox_seats": "1"})
        order_size = stored["seats_per_registration"]
        assert f"At most {order_size} per e-mail" in await member.open(f"{settings}/advanced")
        assert f"{order_size} are always allowed" in await member.open(f"{settings}/unpaid")


async def test_reloading_the_return_page_asks_the_provider_once(monkeypatch):
    """The requests share one poll, and a payment after it is still seen on return."""
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        polls = []
        look = provider.look
        may_respond = asyncio.Event()

        async def slow_look(*arguments):
            polls.append(arguments)
            await may_respond.wait()
            return await look(*arguments)

        arrived = asyncio.Queue()
        poll = RequestedPolls.poll

        async def counted_poll(*arguments):
            arrived.put_nowait(None)
            return await poll(*arguments)

        monkeypatch.setattr(provider, "look", slow_look)
        monkeypatch.setattr(RequestedPolls, "poll", counted_poll)
        reloads = asyncio.gather(*(platform.public.get(f"/r/{link}/paid") for _ in range(50)))
        for _ in range(50):
            await arrived.get()
        assert (await start_online_payment(platform, (await create_held_order(platform, event, "Bo"))[1]))[
            "url"
        ]
        may_respond.set()
        await reloads
        assert len(polls) == 1
        provider.pay(payment)
        assert "done=paid" in (await platform.public.get(f"/r/{link}/paid")).headers["location"]


async def test_a_payer_who_returns_while_the_provider_is_busy_needs_no_webhook(monkeypatch):
    """The next regular poll would come after three minutes."""
    monkeypatch.setattr("veltrix.features.payments.online.requested_polls.REQUESTED_POLLS_QUEUE_S", -1.0)
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        provider.pay((await start_online_payment(platform, link))["id"])
        assert "done=paying" in (await platform.public.get(f"/r/{link}/paid")).headers["location"]
        await wait_for_status(platform, registration, "confirmed")
