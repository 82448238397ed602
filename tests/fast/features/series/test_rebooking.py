"""Tests rebooking, which moves a registration and its payments to another date of the series.

The old registration is cancelled, and a new one with a new secret link replaces it. The sample series has six
Tuesdays from 18 March 2031 and allows rebooking until 24 hours before a date (`changeable_until`).
`TRANSFER_PAYMENT` holds the payment settings, and `notice_kinds` lists (event, kind) for each mail that is
due.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.clock import wall_clock
from tests.support.invoices.business import SELLER
from tests.support.payments.shop import ONLINE_PAYMENT as ONLINE
from tests.support.payments.shop import create_held_order, eventually, online_shop, start_online_payment
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import EVENT, order_body, running_platform
from tests.support.series.date_changes import (
    create_rebookable_series,
    fetch_registration,
    notice_kinds,
    submit_date_change,
)
from tests.support.series.legacy_rebooking import rebook_with_legacy_job
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from veltrix.domain import limits
from veltrix.features.series.rebooking import offers

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


async def test_rebooking_moves_all_tickets_to_a_date_with_enough_capacity():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform, pools=[{"key": "main", "capacity": 3}])
        for _ in range(2):
            assert (await platform.register(events[1], order_body("Bo"))).status_code == 201
        friend = {"name": "Cy", "email": "cy@example.org"}
        body = order_body("Ada") | {"seats": [{"category": "std"}, {"category": "std", "attendee": friend}]}
        link = (await platform.register(events[0], body)).json()["link"]
        page = (await platform.public.get(f"/r/{link}/date")).text
        assert re.findall(r"date=(evt_\w+)", page) == events[2:]
        moved = await submit_date_change(platform, link, events[3])
        assert moved.status_code == 303, moved.text
        new_link = moved.headers["location"].split("/r/")[1].partition("?")[0]
        assert "Your date has been changed." in (await platform.public.get(moved.headers["location"])).text
        rebooked = await fetch_registration(platform, new_link)
        assert rebooked["event"] == events[3]
        assert rebooked["status"] == "confirmed"
        assert len(rebooked["seats"]) == 2
        assert (await fetch_registration(platform, link))["status"] == "cancelled"
        people = (await platform.organizer.get(f"/v1/events/{events[3]}/registrations")).json()["items"]
        assert people[0]["seats"][1]["attendee"] == friend
        again = await submit_date_change(platform, link, events[4])
        assert again.status_code == 409


async def test_rebooking_through_the_api_works_by_link_or_id_and_is_idempotent():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform)
        created = (await platform.register(events[0], order_body("Ada"))).json()
        path = f"/v1/registrations/{created['link']}/other-dates"
        offered = (await platform.public.get(path)).json()
        assert [item["event"] for item in offered["items"]] == events[1:]
        assert (await platform.public.post(path, json={"event": events[0]})).status_code == 409
        first_rebooking = (await platform.public.post(path, json={"event": events[2]})).json()
        assert (await platform.public.post(path, json={"event": events[2]})).json() == first_rebooking
        assert (await platform.public.post(path, json={"event": events[3]})).status_code == 409
        assert (await platform.public.get(path)).json() == {
            "items": [],
            "instead": first_rebooking,
            "next_cursor": None,
        }
        assert (await fetch_registration(platform, created["link"]))["status"] == "cancelled"
        path = f"/v1/registrations/{first_rebooking['registration']}/other-dates"
        assert (await platform.public.post(path, json={"event": events[1]})).status_code == 401
        second_rebooking = (await platform.organizer.post(path, json={"event": events[1]})).json()
        rebooked = await fetch_registration(platform, second_rebooking["link"])
        assert (rebooked["event"], rebooked["status"]) == (events[1], "confirmed")


async def test_rebooking_moves_the_payment():
    async with running_platform() as platform:
        ticket_types = [{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}]
        _, events = await create_rebookable_series(platform, categories=ticket_types, **TRANSFER_PAYMENT)
        created = (await platform.register(events[0], order_body("Ada", payment="transfer"))).json()
        path = f"/v1/registrations/{created['registration']['id']}/payments"
        assert (await platform.organizer.post(path, json={"amount_minor": 3500})).status_code == 200
        moved = await submit_date_change(platform, created["link"], events[1])
        assert moved.status_code == 303, moved.text
        new_link = moved.headers["location"].split("/r/")[1].partition("?")[0]
        rebooked = await fetch_registration(platform, new_link)
        original = await fetch_registration(platform, created["link"])
        assert rebooked["status"] == "confirmed"
        assert rebooked["payment"]["paid_minor"] == 3500
        assert rebooked["payment"]["due_minor"] == 0
        assert original["status"] == "cancelled"
        assert original["payment"]["paid_minor"] == 0
        assert original["payment"]["due_minor"] == 0


async def test_rebooking_sends_only_a_confirmation_mail():
    async with running_platform() as platform:
        ticket_types = [{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}]
        _, events = await create_rebookable_series(platform, categories=ticket_types, **TRANSFER_PAYMENT)
        created = (await platform.register(events[0], order_body("Ada", payment="transfer"))).json()
        path = f"/v1/registrations/{created['registration']['id']}/payments"
        assert (await platform.organizer.post(path, json={"amount_minor": 3500})).status_code == 200
        before = await notice_kinds(platform)
        assert (await submit_date_change(platform, created["link"], events[1])).status_code == 303
        assert (await notice_kinds(platform))[len(before) :] == [(events[1], "confirmed")]


async def test_rebooking_keeps_the_calendar_uid_and_raises_the_sequence():
    async with running_platform(partitions=3) as platform:
        _, events = await create_rebookable_series(platform)
        link = (await platform.register(events[0], order_body("Ada"))).json()["link"]
        uids, sequences = [], []
        for event in (*events[1:4], None):
            file = (await platform.public.get(f"/r/{link}/calendar.ics")).text
            uids.append(re.search(r"UID:(\w+)", file)[1])
            sequences.append(int(re.search(r"SEQUENCE:(\d+)", file)[1]))
            if event is not None:
                moved = await submit_date_change(platform, link, event)
                link = moved.headers["location"].split("/r/")[1].partition("?")[0]
        assert len(set(uids)) == 1
        assert sequences == sorted(set(sequences))


async def test_rebooking_an_unpaid_order_holds_the_new_date():
    async with running_platform() as platform:
        ticket_types = [{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}]
        _, events = await create_rebookable_series(platform, categories=ticket_types, **TRANSFER_PAYMENT)
        link = (await platform.register(events[0], order_body("Ada", payment="transfer"))).json()["link"]
        before = await notice_kinds(platform)
        moved = await submit_date_change(platform, link, events[1])
        new_link = moved.headers["location"].split("/r/")[1].partition("?")[0]
        assert (await fetch_registration(platform, new_link))["status"] == "held"
        assert (await notice_kinds(platform))[len(before) :] == [(events[1], "held")]


async def test_card_payment_moves_with_a_rebooking_and_stays_refundable():
    async with online_shop() as (platform, provider, _):
        _, events = await create_rebookable_series(platform, categories=EVENT["categories"], **ONLINE)
        _, link = await create_held_order(platform, events[0])
        payment = await start_online_payment(platform, link)
        provider.pay(payment["id"])
        assert (await platform.public.get(f"/r/{link}/paid")).headers["location"].endswith("done=paid")
        moved = await submit_date_change(platform, link, events[1])
        assert moved.status_code == 303, moved.text
        new_link = moved.headers["location"].split("/r/")[1].partition("?")[0]
        rebooked = await fetch_registration(platform, new_link)
        assert (rebooked["status"], rebooked["payment"]["due_minor"]) == ("confirmed", 0)
        (page,) = provider.pages.values()
        assert page.refunded_minor == 0
        await platform.organizer.post(f"/v1/registrations/{rebooked['id']}/cancel")
        await platform.organizer.post(f"/v1/registrations/{rebooked['id']}/money-returns", json={})

        async def is_refunded():
            return page.refunded_minor == 2500

        await eventually(is_refunded)


async def test_cancelled_date_can_be_rebooked_even_if_rebooking_is_disabled():
    async with running_platform() as platform:
        series, events = await create_rebookable_series(platform)
        await platform.organizer.patch(f"/v1/series/{series}", json={"changeable_until": None})
        await wait_for_series(platform, series)
        link = (await platform.register(events[0], order_body("Ada"))).json()["link"]
        assert (await submit_date_change(platform, link, events[1])).status_code == 409
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/cancel")).status_code == 200
        assert "Choose another date" in (await platform.public.get(f"/r/{link}")).text
        moved = await submit_date_change(platform, link, events[1])
        assert moved.status_code == 303, moved.text


async def test_hold_at_a_cancelled_date_does_not_delay_the_invoice_of_the_new_date():
    async with online_shop() as (platform, _, _):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        _, events = await create_rebookable_series(platform, categories=EVENT["categories"], **ONLINE)
        created = (await platform.register(events[0], order_body("Ada", invoice={}))).json()
        path = f"/v1/registrations/{created['registration']['id']}"
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/cancel")).is_success
        assert (await platform.organizer.post(f"{path}/payments", json={"amount_minor": 2500})).is_success
        assert (await submit_date_change(platform, created["link"], events[1])).status_code == 303
        assert (await fetch_registration(platform, created["link"]))["status"] == "held"

        async def invoices():
            return (await platform.organizer.get(f"{path}/invoices")).json()["items"]

        assert [invoice["total_minor"] for invoice in await eventually(invoices)] == [2500]


async def test_rebooking_after_a_refund_requires_a_new_payment():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(
            platform, categories=EVENT["categories"], **TRANSFER_PAYMENT
        )
        created = (await platform.register(events[0], order_body("Ada", payment="transfer"))).json()
        path = f"/v1/registrations/{created['registration']['id']}"
        assert (await platform.organizer.post(f"{path}/payments", json={"amount_minor": 2500})).is_success
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/cancel")).is_success
        assert "moves to the new date" in (await platform.public.get(f"/r/{created['link']}/date")).text
        assert (await platform.organizer.post(f"{path}/payments", json={"amount_minor": -2500})).is_success
        page = (await platform.public.get(f"/r/{created['link']}/date")).text
        assert "another one costs €25" in page
        assert "moves to the new date" not in page
        moved = await submit_date_change(platform, created["link"], events[1])
        new = await fetch_registration(platform, moved.headers["location"].split("/r/")[1].partition("?")[0])
        assert (new["status"], new["payment"]["due_minor"]) == ("held", 2500)


@pytest.mark.parametrize(("days", "fee_minor"), [(3, 1750), (10, 0)])
async def test_rebooking_to_later_dates_does_not_renew_a_passed_refund_deadline(days, fee_minor):
    """The full refund ends seven days (168 hours) before the original date, which is `days` away."""
    async with running_platform() as platform:
        soon = datetime.now(UTC) + timedelta(days=days)
        event = await platform.open_event(
            starts_at=f"{soon:%Y-%m-%dT19:00}",
            ends_at=f"{soon:%Y-%m-%dT21:00}",
            categories=[{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}],
            refund_steps=[{"hours": 168, "percent": 100}, {"hours": 24, "percent": 50}],
            **TRANSFER_PAYMENT,
        )
        series = await create_weekly_series(
            platform, event=event, rule="FREQ=WEEKLY;COUNT=3", changeable_until=24
        )
        created = (await platform.register(event, order_body("Ada", payment="transfer"))).json()
        path = f"/v1/registrations/{created['registration']['id']}"
        link = created["link"]
        await platform.organizer.post(f"{path}/payments", json={"amount_minor": 3500})
        for item in (await fetch_dates(platform, series))[1:]:
            page = (await platform.public.get(f"/r/{link}/date")).text
            assert ("Refund deadlines stay the same" in page) == bool(fee_minor)
            link = (
                (await submit_date_change(platform, link, item["event"]))
                .headers["location"]
                .split("/r/")[1]
                .partition("?")[0]
            )
        assert (await platform.public.post(f"/v1/registrations/{link}/cancel")).is_success
        assert (await fetch_registration(platform, link))["payment"]["total_minor"] == fee_minor


@pytest.mark.parametrize("reason", ["too_late", "disabled"])
async def test_rebooking_is_refused_when_too_late_or_disabled(reason):
    async with running_platform() as platform:
        series, events = await create_rebookable_series(platform)
        if reason == "disabled":
            await platform.organizer.patch(f"/v1/series/{series}", json={"changeable_until": None})
        link = (await platform.register(events[0], order_body("Ada"))).json()["link"]
        if reason == "too_late":
            wall_clock.move_to(1_931_594_400_000)  # some hours before the first date
        assert not re.search(
            "Change date|Choose another date", (await platform.public.get(f"/r/{link}")).text
        )
        refused = await submit_date_change(platform, link, events[1])
        assert refused.status_code == 409
        assert (await fetch_registration(platform, link))["status"] == "confirmed"


async def test_the_legacy_job_cancels_and_reissues_the_invoice(monkeypatch):
    """The new invoice names the same buyer, even if the buyer's address is incomplete."""
    rebook_with_legacy_job(monkeypatch)
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        ticket_types = [{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}]
        _, events = await create_rebookable_series(platform, categories=ticket_types, **TRANSFER_PAYMENT)
        body = order_body(
            "Ada", payment="transfer", invoice={"name": "Example Engines Ltd", "city": "London"}
        )
        created = (await platform.register(events[0], body)).json()
        path = f"/v1/registrations/{created['registration']['id']}"
        await platform.organizer.post(f"{path}/payments", json={"amount_minor": 3500})
        monkeypatch.setattr(limits, "INVOICE_ADDRESS_ABOVE_MINOR", {"EUR": 3000})  # now requires an address
        moved = await submit_date_change(platform, created["link"], events[1])
        new_id = (
            await fetch_registration(platform, moved.headers["location"].split("/r/")[1].partition("?")[0])
        )["id"]
        original_invoices = (await platform.organizer.get(f"{path}/invoices")).json()["items"]
        assert [item["about"] for item in original_invoices] == [None, original_invoices[0]["number"]]
        (new_invoice,) = (await platform.organizer.get(f"/v1/registrations/{new_id}/invoices")).json()[
            "items"
        ]
        assert new_invoice["number"].endswith("-310325-0001")
        assert new_invoice["buyer"]["name"] == "Example Engines Ltd"
        assert (await notice_kinds(platform))[-1] == (events[0], "invoice"), "the buyer gets the credit note"


@pytest.mark.parametrize("terms", [{}, TRANSFER_PAYMENT, TRANSFER_PAYMENT | {"waitlist": None}])
async def test_date_refused_as_full_can_be_chosen_once_a_seat_is_free(monkeypatch, terms):
    monkeypatch.setattr(offers, "has_room_for", lambda *_, **__: True)  # simulate a stale page
    async with running_platform() as platform:
        _, events = await create_rebookable_series(
            platform, **terms | {"pools": [{"key": "main", "capacity": 1}], "returning": True}
        )
        link = (await platform.register(events[0], order_body("Ada"))).json()["link"]
        bo_link = (await platform.register(events[1], order_body("Bo"))).json()["link"]
        for _ in range(2):
            assert (await submit_date_change(platform, link, events[1])).status_code == 409
        await platform.public.post(f"/v1/registrations/{bo_link}/cancel", json={})
        assert (await submit_date_change(platform, link, events[1])).status_code == 303


async def test_registration_is_rebooked_only_once_and_not_to_an_already_booked_date():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform)
        link = (await platform.register(events[0], order_body("Ada"))).json()["link"]
        await platform.register(events[1], order_body("Ada"))
        assert (await submit_date_change(platform, link, events[1])).status_code == 409, (
            "Ada already has this date"
        )
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/cancel")).status_code == 200
        assert (await submit_date_change(platform, link, events[2])).status_code == 303
        assert (await submit_date_change(platform, link, events[3])).status_code == 409
        page = (await platform.public.get(f"/r/{link}")).text
        assert "Your new date" in page
        assert "Choose another date" not in page


async def test_page_explains_that_no_date_has_the_same_price():
    async with running_platform() as platform:
        series, events = await create_rebookable_series(
            platform, categories=EVENT["categories"], **TRANSFER_PAYMENT
        )
        link = (await platform.register(events[0], order_body("Ada", payment="transfer"))).json()["link"]
        pricier = [EVENT["categories"][0] | {"price": {"amount_minor": 2600}}, *EVENT["categories"][1:]]
        for event in events[1:]:
            assert (
                await platform.organizer.patch(f"/v1/events/{event}", json={"categories": pricier})
            ).is_success
        page = (await platform.public.get(f"/r/{link}/date")).text
        assert "at the same price" in page
        assert f'/{series}?lang=en">Other dates' in page
