"""Tests the iCalendar attachments of mails about several dates (occurrences) of a series.

A calendar application replaces an entry when it receives the same UID with a higher SEQUENCE.
"""

from __future__ import annotations

import icalendar
import pytest

from tests.support.console.browsing import mails
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.date_changes import submit_date_change
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from veltrix.domain import limits

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


def files_for(platform, name):
    """Return the calendar files in the last mail to a person."""
    mail = [mail for recipient, mail in mails(platform) if recipient == f"{name}@example.org"][-1]
    files = []
    for part in mail.iter_attachments():
        files.append(icalendar.Calendar.from_ical(part.get_content()))
        assert (part.get_content_type(), part.get_param("method")) == ("text/calendar", files[-1]["method"])
    assert ("calendar file" in mail.get_body(("plain",)).get_content()) == bool(files)
    return files


def invitations(platform, name, method):
    """Return the single entry of each calendar file in the last mail to a person."""
    files = files_for(platform, name)
    assert all((file["method"], len(file.events)) == (method, 1) for file in files)
    entries = [file.events[0] for file in files]
    assert all(entry["attendee"] == f"mailto:{name}@example.org" and entry["organizer"] for entry in entries)
    return entries


async def download_entry(platform, link):
    return icalendar.Calendar.from_ical((await platform.public.get(f"/r/{link}/calendar.ics")).text).events[0]


async def update_later_dates(platform, series, **body):
    response = await platform.organizer.post(f"/v1/series/{series}/changes", json=body)
    assert response.is_success, response.text
    await wait_for_series(platform, series)


def assert_replaces(newer, older):
    assert [entry["uid"] for entry in newer] == [entry["uid"] for entry in older]
    assert all(new["sequence"] > old["sequence"] for new, old in zip(newer, older, strict=True))


async def test_changing_and_cancelling_later_occurrences_replaces_each_entry():
    """Rebooked registrations are included.

    Ada's guest Cy has a separate entry. Di takes the last of three seats, so Bo is waitlisted and has no
    entry.
    """
    async with running_platform(partitions=3) as platform:
        series = await create_weekly_series(platform, changeable_until=24)
        events = [occurrence["event"] for occurrence in await fetch_dates(platform, series)]
        guest = {"category": "std", "attendee": {"name": "Cy", "email": "cy@example.org"}}
        first = (
            await platform.register(events[1], order_body("Ada") | {"seats": [{"category": "std"}, guest]})
        ).json()
        second = (await platform.register(events[0], order_body("Ada"))).json()
        original = await download_entry(platform, second["link"])
        rebooked = (
            (await submit_date_change(platform, second["link"], events[2]))
            .headers["location"]
            .split("/r/")[1]
        )
        before = [
            await download_entry(platform, link) for link in (first["link"], rebooked.partition("?")[0])
        ]
        assert_replaces(before[1:], [original])
        for name in ("Di", "Bo"):
            assert (await platform.register(events[1], order_body(name))).status_code == 201
        await update_later_dates(platform, series, event=events[1], patch={"venue": "Quay 12"})
        changed = invitations(platform, "ada", "REQUEST")
        assert_replaces(changed, before)
        assert {entry["location"] for entry in changed} == {"Quay 12"}
        (guest_entry,) = invitations(platform, "cy", "REQUEST")
        assert guest_entry["uid"].startswith(f"{first['registration']['id']}-")
        assert files_for(platform, "bo") == []
        await update_later_dates(platform, series, event=events[1], what="cancel")
        cancelled = invitations(platform, "ada", "CANCEL")
        assert_replaces(cancelled, changed)
        assert {entry["status"] for entry in cancelled} == {"CANCELLED"}


async def test_a_booking_adds_its_entries_and_its_cancellation_removes_them():
    async with running_platform() as platform:
        events = [
            occurrence["event"]
            for occurrence in await fetch_dates(platform, await create_weekly_series(platform))
        ]
        links = [date["link"] for date in (await book(platform, booking_body(events[:3]))).json()["dates"]]
        (file,) = files_for(platform, "ada")
        added = file.events
        assert file["method"] == "PUBLISH"
        assert [entry["uid"] for entry in added] == [
            (await download_entry(platform, link))["uid"] for link in links
        ]
        await platform.public.post(
            f"/v1/registrations/{links[0]}/dates/cancel", headers={"idempotency-key": new_idempotency_key()}
        )
        assert_replaces(invitations(platform, "ada", "CANCEL"), added)


async def test_many_entries_share_one_file(monkeypatch):
    """An invitation can have only one UID, so the file uses METHOD:PUBLISH and names no attendee."""
    monkeypatch.setattr(limits, "MAIL_INVITATIONS_MAX", 2)
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        events = [occurrence["event"] for occurrence in await fetch_dates(platform, series)]
        await book(platform, booking_body(events[:3]))
        (added,) = files_for(platform, "ada")
        await update_later_dates(platform, series, event=events[0], what="cancel")
        (removed,) = files_for(platform, "ada")
        assert (added["method"], removed["method"]) == ("PUBLISH", "PUBLISH")
        assert_replaces(removed.events, added.events)
        assert [(entry["status"], "attendee" in entry) for entry in removed.events] == [
            ("CANCELLED", False)
        ] * 3
