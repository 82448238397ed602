"""Tests that tickets, time slots, helper links, sales windows and mails follow a rescheduled event."""

import pytest

from tests.support.clock import wall_clock
from tests.support.platform import running_platform
from tests.support.rescheduling import (
    FILM,
    VISITS,
    EventClient,
    event_with_mail,
    mail_text,
    open_event_client,
    settle,
)
from tests.support.slots import DAY_TICKETS, EVENING, EXAM, item, visit

TOMORROW = {"starts_at": "2031-10-05T19:00", "ends_at": "2031-10-05T22:00"}
SECOND_VISIT = [{"category": "std", "slot": "visit/2"}]


async def go_to(moment):
    wall_clock.move_to(moment, "UTC")
    await settle()


async def mails_after(host, change):
    """Await the change and return the text of its mails by recipient. Assert that nobody gets two."""
    await settle()
    earlier = len(host.mailbox.sent)
    assert earlier, "the orders were confirmed by mail"
    await change
    await settle()
    mails = list(host.mailbox.sent.values())[earlier:]
    texts = {mail.recipient.partition("@")[0]: mail_text(mail) for mail in mails}
    assert len(texts) == len(mails)
    return texts


async def test_a_rain_date_admits_or_refunds_checked_in_guests():
    """The event is rescheduled on the morning after it ended. The first check-in stays in the history."""
    async with event_with_mail(**FILM) as host:
        show = EventClient(host.platform, host.event)
        ada, bob = await show.buy("Ada"), await show.buy("Bob")
        await go_to("2031-10-04T17:10")
        assert (await show.scan(ada)).is_success and (await show.scan(bob)).is_success
        await go_to("2031-10-05T08:00")
        assert (await show.call("GET"))["status"] == "ended"
        impact = await show.call("GET", "/reschedule-impact?starts_at=2031-10-05T19:00")
        assert (impact["people"], impact["used_tickets"], impact["refund_minor"]) == (2, 2, 4000)
        mails = await mails_after(host, show.call("POST", "/reschedule", **TOMORROW, revalidate_tickets=True))
        assert mails.keys() == {"ada", "bob"} and "cancel for a full refund" in mails["bob"]
        assert (await show.call("GET"))["status"] == "open"
        assert not (await show.read(ada))["seats"][0].get("checked_in_at")
        assert (
            "seat.checked_in"
            in (await host.platform.organizer.get(f"/v1/registrations/{ada['id']}/history")).text
        )
        assert (await show.cancel_as_attendee(bob)).json()["registration"]["payment"]["refund_minor"] == 2000
        assert (await show.scan(ada, scanned_at="2031-10-04T17:30:00Z")).is_success  # a phone was offline
        assert [(await show.scan(ada)).is_success for _ in range(2)] == [True, False]


async def test_tickets_are_valid_again_at_once_after_each_rescheduling():
    """Check-in does not wait for the background job, and the job does not undo a later check-in."""
    async with running_platform() as platform:
        show = await open_event_client(platform)
        order = await show.buy()
        await show.scan(order)
        for day in 11, 18:
            await show.call("POST", "/reschedule", starts_at=f"2031-10-{day}T19:00", revalidate_tickets=True)
            assert (await show.scan(order)).is_success
            await settle()
            assert (await show.scan(order)).status_code == 409


@pytest.mark.parametrize(("method", "path"), [("PATCH", ""), ("POST", "/reschedule")])
async def test_used_tickets_stay_used_and_are_promised_no_refund(method, path):
    """Tickets are revalidated only on request, so the mail offers a refund only for unused ones."""
    async with event_with_mail(**FILM) as host:
        show = EventClient(host.platform, host.event)
        ada, bob = await show.buy("Ada"), await show.buy("Bob", tickets=2)
        for order in ada, bob:
            await show.scan(order)
        mails = await mails_after(host, show.call(method, path, **TOMORROW))
        assert "refund" not in mails["ada"] and "unused tickets for a full refund" in mails["bob"]
        assert (await show.scan(ada)).status_code == 409
        assert (await show.cancel_as_attendee(bob, seat=bob["seats"][1]["number"])).is_success


@pytest.mark.parametrize(("method", "path"), [("PATCH", ""), ("POST", "/reschedule")])
async def test_helper_links_move_with_the_event_only_if_they_have_the_default_expiry(method, path):
    """A link that an earlier release stored follows too, and a revoked link stays revoked."""
    async with running_platform() as platform:
        show, links = await open_event_client(platform), platform.service.features.door_access.links
        ids = {
            label: (await show.call("POST", "/doors", label=label))["id"]
            for label in ("new", "old", "revoked")
        }
        await show.call("POST", "/doors", label="fixed", expires_at="2031-10-05T02:00:00Z")
        await show.call("DELETE", f"/doors/{ids['revoked']}")
        old = await links.get("acme", ids["old"])
        old.value.follows_event = None
        await links.change(old, old.value, expires_ms=old.value.until_ms)
        await show.call(method, path, starts_at="2032-10-04T19:00", ends_at="2032-10-04T22:00")
        expiries = {
            link["label"]: link["expires_at"][:13] for link in (await show.call("GET", "/doors"))["links"]
        }
        assert expiries == {"new": "2032-10-05T02", "old": "2032-10-05T02", "fixed": "2031-10-05T02"}
        await go_to("2032-10-04T17:00")
        assert (await links.get("acme", ids["old"])).document.expires_ms > wall_clock.now_ms()


async def test_appointments_follow_a_later_start_with_one_mail():
    """The mail has the old and the new time of each of the reader's appointments."""
    async with event_with_mail(**EXAM) as host:
        show = EventClient(host.platform, host.event)
        await show.order(seats=visit("Ada", "", "oral/2", "oral/3")["seats"])
        text = (await mails_after(host, show.call("POST", "/reschedule", starts_at="2031-10-04T20:00")))[
            "ada"
        ]
        assert "Oral (20:30 to 21:00) · Instead of Sat 4 Oct 2031, 19:30" in text
        assert "Oral (21:00 to 21:30) · Instead of Sat 4 Oct 2031, 20:00" in text
        assert "19:00" not in text and "23:00" not in text


async def test_extending_the_event_moves_no_slot_and_sends_no_mail():
    async with event_with_mail(**VISITS) as host:
        show = EventClient(host.platform, host.event)
        await show.order(seats=SECOND_VISIT)
        before = await show.slot_starts()
        longer = show.call("POST", "/reschedule", starts_at="2031-10-03T18:00", ends_at="2031-10-04T22:00")
        assert await mails_after(host, longer) == {}
        assert await show.slot_starts() == before


async def test_a_patch_or_a_moved_day_leaves_no_slot_behind():
    """Slots follow if they would otherwise be outside their event or day."""
    async with running_platform() as platform:
        show = await open_event_client(platform, VISITS)
        await show.call("PATCH", starts_at="2031-10-04T20:00", ends_at="2031-10-04T23:00")
        assert (await show.slot_starts())["visit/2"] == "2031-10-04T20:30"
        show = await open_event_client(
            platform, DAY_TICKETS, programme=[item("visit", "10:00", "sat", day="day-2")]
        )
        await show.call("POST", "/days/day-2/move", starts_at="2031-04-06T11:00", ends_at="2031-04-06T23:00")
        assert (await show.slot_starts())["visit/2"] == "2031-04-06T11:30"


async def test_slots_can_be_added_before_and_after_without_moving_existing_ones():
    """The event grows to span the slots, and only moving them sends a mail."""
    async with event_with_mail(**VISITS) as host:
        show = EventClient(host.platform, host.event)
        await show.order(seats=SECOND_VISIT)
        for time, count in ("18:00", 9), ("18:00", 10), ("17:30", 11):
            before = await show.slot_starts()
            change = show.call("PATCH", programme=[item("visit", time, "std", count=count)])
            assert await mails_after(host, change) == {}
            after = await show.slot_starts()
            assert before.items() < after.items() and list(after.values()) == sorted(after.values())
        event = await show.call("GET")
        assert (event["starts_at"], event["ends_at"]) == ("2031-10-04T17:30", "2031-10-04T23:00")
        mails = await mails_after(
            host, show.call("PATCH", programme=[item("visit", "18:00", "std", count=11)])
        )
        assert "Visit (20:00 to 20:30) · Instead of Sat 4 Oct 2031, 19:30" in mails["ada"]


@pytest.mark.parametrize("is_pinned", [False, True])
async def test_ticket_stays_usable_if_rules_12_put_its_slot_after_the_event_end(is_pinned):
    async with running_platform(rules_version=12) as platform:
        show = await open_event_client(
            platform, EVENING, programme=[item("visit", "19:00", "std") | {"day": 2}]
        )
        order = await show.order(seats=SECOND_VISIT)
        links = platform.service.features.door_access.links
        link = await links.get(
            "acme", (await show.call("POST", "/doors", expires_at="2031-10-05T02:00:00Z"))["id"]
        )
        link.value.follows_event = None  # as release 0.9.0 stored the default expiry
        await links.change(link, link.value)
        await show.call("GET", "/doors")
        if not is_pinned:
            await platform.adopt_newest_rules()
        await go_to("2031-10-05T17:30")
        assert (await show.call("GET"))["status"] == ("ended" if is_pinned else "open")
        assert "is over" not in (await platform.public.get(f"/r/{order['link']}")).text
        assert (await platform.public.get(f"/r/{order['link']}/tickets.pdf")).status_code == 200
        assert (await show.call("GET", "/doors"))["links"] and (await show.scan(order)).is_success


async def test_a_move_neither_interrupts_the_sale_nor_revives_an_early_price():
    """Only the sale's end moves."""
    wall_clock.move_to("2031-10-02T10:00")
    categories = [{"key": "early", "closes_at": "2031-10-01T00:00:00Z"}, {"key": "std", "after": "early"}]
    window = {"opens_at": "2031-09-30T00:00:00.000Z", "closes_at": "2031-10-04T17:00:00Z"}
    async with running_platform() as platform:
        show = await open_event_client(platform, EVENING, categories=categories, windows=[window])
        event = await show.call("POST", "/reschedule", starts_at="2031-10-11T19:00")
        assert event["windows"] == [window | {"closes_at": "2031-10-11T17:00:00.000Z"}]
        assert event["categories"][0]["closes_at"].startswith("2031-10-01")


async def test_moving_the_last_occurrence_extends_the_series_wide_helper_link():
    async with running_platform() as platform:
        first = await open_event_client(platform, VISITS)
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
        show = await open_event_client(platform, VISITS)

        async def responses(times):
            preview = await platform.organizer.get(f"{show.path}/reschedule-impact", params=times)
            return preview, await platform.organizer.post(f"{show.path}/reschedule", json=times)

        for start in "soon", "2020-01-01T19:00", "2031-03-30T02:30", "9999-12-31T23:00", "2031-10-05T19:00Z":
            for response in await responses({"starts_at": start}):
                assert response.is_client_error and "/starts_at" in response.text
        for response in await responses(TOMORROW | {"ends_at": "2031-10-05T18:00"}):
            assert response.is_client_error and "/ends_at" in response.text
        await go_to("2031-10-18T20:01")
        late = await responses({"starts_at": "2031-11-01T19:00"})
        for response in (*late, await platform.organizer.post(f"{show.path}/cancel")):
            assert response.status_code == 409 and "ended" in response.json()["type"]


@pytest.mark.parametrize(
    ("moment", "status"), [("2031-10-04T10:00", 200), ("2031-10-04T20:01", 200), (None, 409)]
)
async def test_rescheduling_conflicts_with_a_concurrent_edit_but_not_with_timers(moment, status, monkeypatch):
    """A reminder or the event's end may be decided while the request is under way."""
    async with running_platform() as platform:
        show, doors = await open_event_client(platform), platform.service.features.door_access
        order = await show.buy()
        await show.scan(order)

        async def interfere(*_):
            await (go_to(moment) if moment else show.call("PATCH", title="Another film"))

        monkeypatch.setattr(doors, "keep_links", interfere)
        response = await platform.organizer.post(
            f"{show.path}/reschedule", json=TOMORROW | {"revalidate_tickets": True}
        )
        await settle()
        assert response.status_code == status
        assert bool((await show.read(order))["seats"][0].get("checked_in_at")) == (status == 409)
