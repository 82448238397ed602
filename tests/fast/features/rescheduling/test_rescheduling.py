"""Tests that tickets, time slots, helper links, sales windows and mails follow a rescheduled event.

The sample events take place on 4 October 2031 from 19:00 to 22:00 in Berlin (UTC+2). A slot such as "visit/2"
is the second half-hour appointment of a programme item. A helper link (`/doors`) authorizes phones for
check-in, by default until six hours after the event. `settle` waits for background work.
"""

import pytest

from tests.support.clock import wall_clock
from tests.support.platform import running_platform
from tests.support.rescheduling import (
    EVENT_WITH_SLOTS,
    PRICED_EVENT,
    EventClient,
    event_with_mail,
    mails_after,
    move_clock_to_utc,
    open_event_client,
    settle,
)
from tests.support.slots import DAY_TICKETS, EVENING, EXAM, programme_item, slot_order_body

NEXT_DAY_TIMES = {"starts_at": "2031-10-05T19:00", "ends_at": "2031-10-05T22:00"}
SECOND_VISIT = [{"category": "std", "slot": "visit/2"}]


async def test_event_repeated_after_rain_readmits_or_refunds_checked_in_guests():
    """The event is rescheduled on the morning after it ended. The first check-in stays in the history."""
    async with event_with_mail(**PRICED_EVENT) as harness:
        event_client = EventClient(harness.platform, harness.event)
        ada, bob = await event_client.buy("Ada"), await event_client.buy("Bob")
        await move_clock_to_utc("2031-10-04T17:10")
        assert (await event_client.scan(ada)).is_success and (await event_client.scan(bob)).is_success
        await move_clock_to_utc("2031-10-05T08:00")
        assert (await event_client.call("GET"))["status"] == "ended"
        impact = await event_client.call("GET", "/reschedule-impact?starts_at=2031-10-05T19:00")
        assert (impact["people"], impact["used_tickets"], impact["refund_minor"]) == (2, 2, 4000)
        mails = await mails_after(
            harness, event_client.call("POST", "/reschedule", **NEXT_DAY_TIMES, revalidate_tickets=True)
        )
        assert mails.keys() == {"ada", "bob"} and "cancel for a full refund" in mails["bob"]
        assert (await event_client.call("GET"))["status"] == "open"
        assert not (await event_client.read(ada))["seats"][0].get("checked_in_at")
        assert (
            "seat.checked_in"
            in (await harness.platform.organizer.get(f"/v1/registrations/{ada['id']}/history")).text
        )
        assert (await event_client.cancel_as_attendee(bob)).json()["registration"]["payment"][
            "refund_minor"
        ] == 2000
        assert (
            await event_client.scan(ada, scanned_at="2031-10-04T17:30:00Z")
        ).is_success  # a phone was offline
        assert [(await event_client.scan(ada)).is_success for _ in range(2)] == [True, False]


async def test_tickets_are_valid_again_at_once_after_each_rescheduling():
    """Check-in does not wait for the background job, and the job does not undo a later check-in."""
    async with running_platform() as platform:
        event_client = await open_event_client(platform)
        order = await event_client.buy()
        await event_client.scan(order)
        for day in 11, 18:
            await event_client.call(
                "POST", "/reschedule", starts_at=f"2031-10-{day}T19:00", revalidate_tickets=True
            )
            assert (await event_client.scan(order)).is_success
            await settle()
            assert (await event_client.scan(order)).status_code == 409


@pytest.mark.parametrize(("method", "path"), [("PATCH", ""), ("POST", "/reschedule")])
async def test_used_tickets_stay_used_and_are_promised_no_refund(method, path):
    """Tickets are revalidated only on request, so the mail offers a refund only for unused ones."""
    async with event_with_mail(**PRICED_EVENT) as harness:
        event_client = EventClient(harness.platform, harness.event)
        ada, bob = await event_client.buy("Ada"), await event_client.buy("Bob", tickets=2)
        for order in ada, bob:
            await event_client.scan(order)
        mails = await mails_after(harness, event_client.call(method, path, **NEXT_DAY_TIMES))
        assert "refund" not in mails["ada"] and "unused tickets for a full refund" in mails["bob"]
        assert (await event_client.scan(ada)).status_code == 409
        assert (await event_client.cancel_as_attendee(bob, seat=bob["seats"][1]["number"])).is_success


@pytest.mark.parametrize(("method", "path"), [("PATCH", ""), ("POST", "/reschedule")])
async def test_helper_links_move_with_the_event_only_if_they_have_the_default_expiry(method, path):
    """The "old" link lacks `follows_event`, as in earlier releases, but moves too.

    A revoked link stays revoked.
    """
    async with running_platform() as platform:
        event_client = await open_event_client(platform)
        links = platform.service.features.door_access.links
        ids = {
            label: (await event_client.call("POST", "/doors", label=label))["id"]
            for label in ("new", "old", "revoked")
        }
        await event_client.call("POST", "/doors", label="fixed", expires_at="2031-10-05T02:00:00Z")
        await event_client.call("DELETE", f"/doors/{ids['revoked']}")
        old = await links.get("acme", ids["old"])
        old.value.follows_event = None
        await links.change(old, old.value, expires_ms=old.value.until_ms)
        await event_client.call(method, path, starts_at="2032-10-04T19:00", ends_at="2032-10-04T22:00")
        expiries = {
            link["label"]: link["expires_at"][:13]
            for link in (await event_client.call("GET", "/doors"))["links"]
        }
        assert expiries == {"new": "2032-10-05T02", "old": "2032-10-05T02", "fixed": "2031-10-05T02"}
        await move_clock_to_utc("2032-10-04T17:00")
        assert (await links.get("acme", ids["old"])).document.expires_ms > wall_clock.now_ms()


async def test_appointments_follow_a_later_start_with_one_mail():
    """The mail has the old and the new time of each of the reader's appointments."""
    async with event_with_mail(**EXAM) as harness:
        event_client = EventClient(harness.platform, harness.event)
        await event_client.order(tickets=slot_order_body("Ada", "", "oral/2", "oral/3")["seats"])
        text = (
            await mails_after(harness, event_client.call("POST", "/reschedule", starts_at="2031-10-04T20:00"))
        )["ada"]
        assert "Oral (20:30 to 21:00) · Instead of Sat 4 Oct 2031, 19:30" in text
        assert "Oral (21:00 to 21:30) · Instead of Sat 4 Oct 2031, 20:00" in text
        assert "19:00" not in text and "23:00" not in text


async def test_extending_the_event_moves_no_slot_and_sends_no_mail():
    async with event_with_mail(**EVENT_WITH_SLOTS) as harness:
        event_client = EventClient(harness.platform, harness.event)
        await event_client.order(tickets=SECOND_VISIT)
        before = await event_client.slot_starts()
        longer = event_client.call(
            "POST", "/reschedule", starts_at="2031-10-03T18:00", ends_at="2031-10-04T22:00"
        )
        assert await mails_after(harness, longer) == {}
        assert await event_client.slot_starts() == before


async def test_slots_move_if_a_patch_or_moved_day_would_leave_them_outside_the_event():
    async with running_platform() as platform:
        event_client = await open_event_client(platform, EVENT_WITH_SLOTS)
        await event_client.call("PATCH", starts_at="2031-10-04T20:00", ends_at="2031-10-04T23:00")
        assert (await event_client.slot_starts())["visit/2"] == "2031-10-04T20:30"
        event_client = await open_event_client(
            platform, DAY_TICKETS, programme=[programme_item("visit", "10:00", "sat", day="day-2")]
        )
        await event_client.call(
            "POST", "/days/day-2/move", starts_at="2031-04-06T11:00", ends_at="2031-04-06T23:00"
        )
        assert (await event_client.slot_starts())["visit/2"] == "2031-04-06T11:30"


async def test_slots_can_be_added_before_and_after_without_moving_existing_ones():
    """The event grows to span the slots, and only moving them sends a mail."""
    async with event_with_mail(**EVENT_WITH_SLOTS) as harness:
        event_client = EventClient(harness.platform, harness.event)
        await event_client.order(tickets=SECOND_VISIT)
        for time, count in ("18:00", 9), ("18:00", 10), ("17:30", 11):
            before = await event_client.slot_starts()
            change = event_client.call("PATCH", programme=[programme_item("visit", time, "std", count=count)])
            assert await mails_after(harness, change) == {}
            after = await event_client.slot_starts()
            assert before.items() < after.items() and list(after.values()) == sorted(after.values())
        event = await event_client.call("GET")
        assert (event["starts_at"], event["ends_at"]) == ("2031-10-04T17:30", "2031-10-04T23:00")
        mails = await mails_after(
            harness, event_client.call("PATCH", programme=[programme_item("visit", "18:00", "std", count=11)])
        )
        assert "Visit (20:00 to 20:30) · Instead of Sat 4 Oct 2031, 19:30" in mails["ada"]


@pytest.mark.parametrize(
    ("snapshot", "status"), [("slot-after-end", "open"), ("slot-after-end-ended", "ended")]
)
async def test_ticket_stays_usable_if_rules_12_put_its_slot_after_the_event_end(snapshot, status):
    """The order's slot is on the next evening, and a helper link has the default expiry of release 0.9.0.

    In the second snapshot, rules 12 have already ended the event.
    """
    async with running_platform(snapshot=f"rescheduling/{snapshot}") as platform:
        await platform.wait_for_rules_adoption()
        event_client, order = EventClient(platform, platform.recorded["event"]), platform.recorded["order"]
        await move_clock_to_utc("2031-10-05T17:45")
        assert (await event_client.call("GET"))["status"] == status
        assert "is over" not in (await platform.public.get(f"/r/{order['link']}")).text
        assert (await platform.public.get(f"/r/{order['link']}/tickets.pdf")).status_code == 200
        assert (await event_client.call("GET", "/doors"))["links"] and (
            await event_client.scan(order)
        ).is_success


async def test_rescheduling_moves_the_end_of_sales_but_not_past_opening_or_closing_times():
    wall_clock.move_to("2031-10-02T10:00")
    ticket_types = [{"key": "early", "closes_at": "2031-10-01T00:00:00Z"}, {"key": "std", "after": "early"}]
    window = {"opens_at": "2031-09-30T00:00:00.000Z", "closes_at": "2031-10-04T17:00:00Z"}
    async with running_platform() as platform:
        event_client = await open_event_client(platform, EVENING, categories=ticket_types, windows=[window])
        event = await event_client.call("POST", "/reschedule", starts_at="2031-10-11T19:00")
        assert event["windows"] == [window | {"closes_at": "2031-10-11T17:00:00.000Z"}]
        assert event["categories"][0]["closes_at"].startswith("2031-10-01")


async def test_moving_the_last_occurrence_extends_the_series_wide_helper_link():
    async with running_platform() as platform:
        first = await open_event_client(platform, EVENT_WITH_SLOTS)
        body = {"event": first.id, "rule": "FREQ=WEEKLY;COUNT=2", "open": True}
        path = f"/v1/series/{(await platform.organizer.post('/v1/series', json=body)).json()['id']}/dates"
        await settle()
        await first.call("POST", "/doors", all_dates=True)
        last = EventClient(platform, (await platform.organizer.get(path)).json()["items"][1]["event"])
        await last.call("POST", "/reschedule", starts_at="2031-10-13T20:00")
        await settle()
        starts = [date["starts_at"] for date in (await platform.organizer.get(path)).json()["items"]]
        assert starts == ["2031-10-04T19:00", "2031-10-13T20:00"]
        assert (await first.call("GET", "/doors"))["links"][0]["expires_at"].startswith("2031-10-14T03:00")


async def test_preview_and_rescheduling_reject_the_same_requests():
    """Both name the field of a bad time, and both refuse two weeks after the end."""
    async with running_platform() as platform:
        event_client = await open_event_client(platform, EVENT_WITH_SLOTS)

        async def responses(times):
            preview = await platform.organizer.get(f"{event_client.path}/reschedule-impact", params=times)
            return preview, await platform.organizer.post(f"{event_client.path}/reschedule", json=times)

        for start in "soon", "2020-01-01T19:00", "2031-03-30T02:30", "9999-12-31T23:00", "2031-10-05T19:00Z":
            for response in await responses({"starts_at": start}):
                assert response.is_client_error and "/starts_at" in response.text
        for response in await responses(NEXT_DAY_TIMES | {"ends_at": "2031-10-05T18:00"}):
            assert response.is_client_error and "/ends_at" in response.text
        await move_clock_to_utc("2032-01-02T20:01")
        late = await responses({"starts_at": "2032-02-01T19:00"})
        for response in (*late, await platform.organizer.post(f"{event_client.path}/cancel")):
            assert response.status_code == 409 and "ended" in response.json()["type"]


@pytest.mark.parametrize(
    ("moment", "status"), [("2031-10-04T10:00", 200), ("2031-10-04T20:01", 200), (None, 409)]
)
async def test_rescheduling_conflicts_with_a_concurrent_edit_but_not_with_timers(moment, status, monkeypatch):
    """During the request, the reminder becomes due, the event ends, or (with None) the title is edited."""
    async with running_platform() as platform:
        event_client = await open_event_client(platform)
        doors = platform.service.features.door_access
        order = await event_client.buy()
        await event_client.scan(order)

        async def interfere(*_):
            await (move_clock_to_utc(moment) if moment else event_client.call("PATCH", title="Another film"))

        monkeypatch.setattr(doors, "extend_link_retention", interfere)
        response = await platform.organizer.post(
            f"{event_client.path}/reschedule", json=NEXT_DAY_TIMES | {"revalidate_tickets": True}
        )
        await settle()
        assert response.status_code == status
        assert bool((await event_client.read(order))["seats"][0].get("checked_in_at")) == (status == 409)


async def test_preview_fills_in_the_title_of_a_scheduled_message():
    async with running_platform() as platform:
        path = f"/v1/events/{await platform.open_event(title='Gala')}"
        texts = {"en": {"subject": "Soon: {{ title }}", "text": "Bring a coat."}}
        message = {"texts": texts, "send": {"when": "before_start", "hours": 24}}
        assert (await platform.organizer.post(f"{path}/messages", json=message)).is_success
        impact = (await platform.organizer.get(f"{path}/reschedule-impact", params=NEXT_DAY_TIMES)).json()
        assert [time["name"] for time in impact["times"] if time["kind"] == "message"] == ["Soon: Gala"]
