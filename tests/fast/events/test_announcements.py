"""Tests that a new time or venue is announced in mails and on pages without leaking private details."""

import asyncio
import re

from tests.support.console.browsing import a_console
from tests.support.house import a_house, person
from tests.support.invitations import GRACE, PAID, a_host
from tests.support.notification.mails import opened
from tests.support.outages import in_simulated_time
from tests.support.payments.shop import a_shop
from tests.support.series.changes import letters
from tests.support.series.series import a_series, dates, settled

LINK = "https://meet.example.org/secret-room"
MOVE = {"venue": "Fire Station, Hill Road 9", "change_note": "A pipe\n<burst>."}


async def change(house, event, **patch):
    response = await house.organizer.patch(f"/v1/events/{event}", json=patch)
    assert response.status_code == 200, response.text
    return response.json()


async def announced(mailbox):
    """Wait for delivery, and return the recipient, subject and text of each announcement."""
    await asyncio.sleep(20)
    mails = [(mail.recipient, opened(mail.content)) for mail in mailbox.sent.values()]
    rows = [(to, str(mail.message["subject"]), mail.text) for to, mail in mails]
    return [row for row in rows if row[1].startswith("New")]


async def page(house, path):
    response = await house.public.get(path)
    assert response.status_code == 200, path
    return response.text


@in_simulated_time
async def test_mail_and_pages_say_what_changed():
    """Pages keep an earlier change. Later buyers, and silent corrections, get no announcement."""
    async with a_host(
        venue="Customs House", starts_at="2031-10-04T19:00", ends_at="2031-10-04T22:00"
    ) as host:
        house, event = host.house, host.event
        link = (await house.register(event, person("Ada"))).json()["link"]
        await change(house, event, **MOVE)
        ((_, subject, text),) = await announced(host.mailbox)
        assert subject.startswith("New place: Fire Station – ")
        assert "Instead of Customs House" in text and "A pipe <burst>." in text and "cancel" not in text
        await change(house, event, starts_at="2031-10-04T18:00")
        await change(house, event, venue="Fire Station, Hill Road 8", notify=False)
        _, (_, subject, text) = await announced(host.mailbox)
        assert re.match("New time: .*18:00", subject) and re.search("Instead of .*19:00", text)
        assert "pipe" not in text
        for path in (f"/r/{link}", f"/r/{link}/tickets", f"/e/{event}"):
            html = await page(house, path)
            assert "New place: Fire Station · New time" in html and "A pipe &lt;burst&gt;." in html
            assert ("Customs House" in html) == path.startswith("/r/")
        later = (await house.register(event, person("Bob"))).json()["link"]
        assert "New place" not in await page(house, f"/r/{later}")
        assert [row["note"] for row in (await change(house, event, change_note=None))["changes"]] == ["", ""]


@in_simulated_time
async def test_applicants_and_unanswered_invitees_are_notified_without_the_link():
    """Neither the change note nor the previous venue may reveal the join link."""
    async with a_host(venue=LINK, needs_approval=True) as host:
        await host.decline(await host.invite(GRACE))
        await host.invite("Bob <bob@example.org>")
        link = (await host.house.register(host.event, person("Bob"))).json()["link"]
        await change(host.house, host.event, invited_only=True)
        await host.invite()
        await change(
            host.house, host.event, venue="Quay", join_url=LINK, change_note=f"Ring twice, or {LINK}?x"
        )
        await host.invite("eve@example.org")
        mails = await announced(host.mailbox)
        assert sorted(to for to, *_ in mails) == ["ada@example.org", "bob@example.org"]
        for text in (*(text for *_, text in mails), await page(host.house, f"/r/{link}")):
            assert "New place: Quay" in text and "Ring twice" in text and "secret-room" not in text
        for path in (f"/e/{host.event}", host.base):
            assert not re.search("Ring twice|secret-room", await page(host.house, path))
        invitations = (await host.house.organizer.get(f"{host.base}/invitations")).json()["items"]
        assert not any(invitation["reminders"] for invitation in invitations)


async def test_a_moved_day_is_announced_with_its_own_times():
    days = [{"starts_at": f"2031-10-0{day}T19:00", "ends_at": f"2031-10-0{day}T21:00"} for day in (1, 3, 8)]
    async with a_house() as house:
        event = await house.open_event(days=days, starts_at=days[0]["starts_at"], ends_at=days[2]["ends_at"])
        link = (await house.register(event, person("Ada"))).json()["link"]
        times = {"starts_at": "2031-10-04T19:00", "ends_at": "2031-10-04T21:00"}
        assert (await house.organizer.post(f"/v1/events/{event}/days/day-2/move", json=times)).is_success
        html = await page(house, f"/r/{link}")
        assert "New time: Saturday" in html and "Instead of Friday" in html


async def test_change_note_and_notify_flag_apply_to_later_occurrences():
    """A new room in the same building is named in full."""
    async with a_house() as house:
        series = await a_series(house)
        events = [date["event"] for date in await dates(house, series)]
        await house.register(events[-1], person("Ada"))
        for patch in ({"venue": "School, Room 1", "notify": False}, MOVE | {"venue": "School, Room 2"}):
            await house.organizer.post(
                f"/v1/series/{series}/changes", json={"event": events[-2], "patch": patch}
            )
            await settled(house, series)
        ((_, subject, text),) = letters(house)
        assert subject.startswith("New place: School, Room 2")
        assert "Instead of School, Room 1" in text and "A pipe" in text


@in_simulated_time
async def test_earlier_rules_change_an_event_but_refuse_a_note():
    """Rules 11 cannot store the note."""
    async with a_shop(rules_version=11) as (house, _, event):
        assert "changes" not in await change(house, event, venue="Quay")
        refused = await house.organizer.patch(f"/v1/events/{event}", json=MOVE)
        assert refused.json()["type"].endswith("upgrade_in_progress")


async def test_the_console_preselects_refunds_only_for_a_new_start():
    """The dialog shows the previous value, and takes a note or saves silently."""
    async with a_console() as (house, _, browser):
        event, member = await house.open_event(**PAID, venue="Room 1"), await browser()
        await house.register(event, person("Ada"))
        path = f"/console/events/{event}/settings"
        for part, fields in (("time", {"begins": "2030-01-01T10:00"}), ("venue", {"venue": "Room 2"})):
            await member.open(f"{path}/{part}")
            html = (await member.client.post(f"{path}/{part}", data=member.hidden() | fields)).text
            assert ("checked" in re.search('<input[^>]*name="full_refund"[^>]*>', html)[0]) == (
                part == "time"
            )
        assert "Instead of Room 1" in html
        for fields in ({"venue": "Rom 2", "change_note": "Upstairs"}, {"venue": "Room 2", "notify": "no"}):
            await member.open(f"{path}/venue")
            await member.send(fields)
        saved = (await house.organizer.get(f"/v1/events/{event}")).json()
        assert (saved["venue"]["values"]["en"], saved["full_refund_until"]) == ("Room 2", None)
        assert [(row["venue"]["values"]["en"], row["note"]) for row in saved["changes"]] == [
            ("Room 1", "Upstairs")
        ]
