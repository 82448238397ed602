"""Tests that a new time or venue is announced in mails and on pages without leaking private details.

`/e/…` is an event's public page, and `/r/<link>` is a buyer's private order page. The organizer can add a
`change_note` to the announcement, or suppress the announcement with `notify=False`.
"""

import asyncio
import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.invitations import GRACE, PAID, inviting_organizer
from tests.support.notification.mails import parse_mail
from tests.support.outages import in_simulated_time
from tests.support.platform import order_body, running_platform
from tests.support.series.changes import series_mails
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series

pytestmark = pytest.mark.extended

JOIN_URL = "https://meet.example.org/secret-room"
VENUE_CHANGE = {"venue": "Fire Station, Hill Road 9", "change_note": "A pipe\n<burst>."}


async def patch_event(platform, event, **patch):
    response = await platform.organizer.patch(f"/v1/events/{event}", json=patch)
    assert response.status_code == 200, response.text
    return response.json()


async def announcement_mails(mailbox):
    """Wait 20 simulated seconds for delivery, and return each announcement's recipient, subject and text."""
    await asyncio.sleep(20)
    mails = [(mail.recipient, parse_mail(mail.content)) for mail in mailbox.sent.values()]
    rows = [(to, str(mail.message["subject"]), mail.text) for to, mail in mails]
    return [row for row in rows if row[1].startswith("New")]


async def get_page(platform, path):
    response = await platform.public.get(path)
    assert response.status_code == 200, path
    return response.text


@in_simulated_time
async def test_mail_and_pages_say_what_changed():
    """Pages keep an earlier change. Later buyers, and silent corrections, get no announcement."""
    async with inviting_organizer(
        venue="Customs House", starts_at="2031-10-04T19:00", ends_at="2031-10-04T22:00"
    ) as organizer:
        platform, event = organizer.platform, organizer.event
        link = (await platform.register(event, order_body("Ada"))).json()["link"]
        await patch_event(platform, event, **VENUE_CHANGE)
        ((_, subject, text),) = await announcement_mails(organizer.mailbox)
        assert subject.startswith("New place: Fire Station – ")
        assert "Instead of Customs House" in text and "A pipe <burst>." in text and "cancel" not in text
        await patch_event(platform, event, starts_at="2031-10-04T18:00")
        await patch_event(platform, event, venue="Fire Station, Hill Road 8", notify=False)
        _, (_, subject, text) = await announcement_mails(organizer.mailbox)
        assert re.match("New time: .*18:00", subject) and re.search("Instead of .*19:00", text)
        assert "pipe" not in text
        for path in (f"/r/{link}", f"/r/{link}/tickets", f"/e/{event}"):
            html = await get_page(platform, path)
            assert "New place: Fire Station · New time" in html and "A pipe &lt;burst&gt;." in html
            assert ("Customs House" in html) == path.startswith("/r/")
        later = (await platform.register(event, order_body("Bob"))).json()["link"]
        assert "New place" not in await get_page(platform, f"/r/{later}")
        assert [row["note"] for row in (await patch_event(platform, event, change_note=None))["changes"]] == [
            "",
            "",
        ]


@in_simulated_time
async def test_applicants_and_unanswered_invitees_are_notified_without_the_link():
    """Neither the change note nor the previous venue may reveal the link for joining online.

    Ada, the default invitee, has not answered, and Bob awaits approval. Grace has declined and Eve is invited
    after the change, so they get no mail.
    """
    async with inviting_organizer(venue=JOIN_URL, needs_approval=True) as organizer:
        await organizer.decline(await organizer.invite(GRACE))
        await organizer.invite("Bob <bob@example.org>")
        link = (await organizer.platform.register(organizer.event, order_body("Bob"))).json()["link"]
        await patch_event(organizer.platform, organizer.event, invited_only=True)
        await organizer.invite()
        await patch_event(
            organizer.platform,
            organizer.event,
            venue="Quay",
            join_url=JOIN_URL,
            change_note=f"Ring twice, or {JOIN_URL}?x",
        )
        await organizer.invite("eve@example.org")
        mails = await announcement_mails(organizer.mailbox)
        assert sorted(to for to, *_ in mails) == ["ada@example.org", "bob@example.org"]
        for text in (*(text for *_, text in mails), await get_page(organizer.platform, f"/r/{link}")):
            assert "New place: Quay" in text and "Ring twice" in text and "secret-room" not in text
        for path in (f"/e/{organizer.event}", organizer.event_path):
            assert not re.search("Ring twice|secret-room", await get_page(organizer.platform, path))
        invitations = (await organizer.platform.organizer.get(f"{organizer.event_path}/invitations")).json()[
            "items"
        ]
        assert not any(invitation["reminders"] for invitation in invitations)


async def test_a_moved_day_is_announced_with_its_own_times():
    days = [{"starts_at": f"2031-10-0{day}T19:00", "ends_at": f"2031-10-0{day}T21:00"} for day in (1, 3, 8)]
    async with running_platform() as platform:
        event = await platform.open_event(
            days=days, starts_at=days[0]["starts_at"], ends_at=days[2]["ends_at"]
        )
        link = (await platform.register(event, order_body("Ada"))).json()["link"]
        times = {"starts_at": "2031-10-04T19:00", "ends_at": "2031-10-04T21:00"}
        assert (await platform.organizer.post(f"/v1/events/{event}/days/day-2/move", json=times)).is_success
        html = await get_page(platform, f"/r/{link}")
        assert "New time: Saturday" in html and "Instead of Friday" in html


async def test_change_note_and_notify_flag_apply_to_later_occurrences():
    """A new room in the same building is named in full."""
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        events = [date["event"] for date in await fetch_dates(platform, series)]
        await platform.register(events[-1], order_body("Ada"))
        for patch in (
            {"venue": "School, Room 1", "notify": False},
            VENUE_CHANGE | {"venue": "School, Room 2"},
        ):
            await platform.organizer.post(
                f"/v1/series/{series}/changes", json={"event": events[-2], "patch": patch}
            )
            await wait_for_series(platform, series)
        ((_, subject, text),) = series_mails(platform)
        assert subject.startswith("New place: School, Room 2")
        assert "Instead of School, Room 1" in text and "A pipe" in text


async def test_the_console_preselects_refunds_only_for_a_new_start():
    """The dialog shows the previous value, and takes a note or saves silently."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**PAID, venue="Room 1")
        member = await sign_in()
        await platform.register(event, order_body("Ada"))
        path = f"/console/events/{event}/settings"
        for part, fields in (("time", {"begins": "2030-01-01T10:00"}), ("venue", {"venue": "Room 2"})):
            await member.open(f"{path}/{part}")
            html = (await member.client.post(f"{path}/{part}", data=member.hidden_fields() | fields)).text
            assert ("checked" in re.search('<input[^>]*name="full_refund"[^>]*>', html)[0]) == (
                part == "time"
            )
        assert "Instead of Room 1" in html
        for fields in ({"venue": "Rom 2", "change_note": "Upstairs"}, {"venue": "Room 2", "notify": "no"}):
            await member.open(f"{path}/venue")
            await member.send(fields)
        saved = (await platform.organizer.get(f"/v1/events/{event}")).json()
        assert (saved["venue"]["values"]["en"], saved["full_refund_until"]) == ("Room 2", None)
        assert [(row["venue"]["values"]["en"], row["note"]) for row in saved["changes"]] == [
            ("Room 1", "Upstairs")
        ]
