"""Calendar attachments in mails about several occurrences add, update and cancel the right entries."""

from __future__ import annotations

import icalendar
import pytest

from tests.support.console.browsing import mails
from tests.support.house import a_house, person, strong_key
from tests.support.series.bookings import book, booking
from tests.support.series.date_changes import take
from tests.support.series.series import a_series, dates, settled
from veltrix.domain import limits

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


def files_for(house, name):
    """Return the calendar files in the last mail to a person."""
    mail = [mail for recipient, mail in mails(house) if recipient == f"{name}@example.org"][-1]
    files = []
    for part in mail.iter_attachments():
        files.append(icalendar.Calendar.from_ical(part.get_content()))
        assert (part.get_content_type(), part.get_param("method")) == ("text/calendar", files[-1]["method"])
    assert ("calendar file" in mail.get_body(("plain",)).get_content()) == bool(files)
    return files


def invitations(house, name, method):
    """Return the single entry of each calendar file in the last mail to a person."""
    files = files_for(house, name)
    assert all((file["method"], len(file.events)) == (method, 1) for file in files)
    entries = [file.events[0] for file in files]
    assert all(entry["attendee"] == f"mailto:{name}@example.org" and entry["organizer"] for entry in entries)
    return entries


async def downloaded(house, link):
    return icalendar.Calendar.from_ical((await house.public.get(f"/r/{link}/calendar.ics")).text).events[0]


async def update(house, series, **body):
    response = await house.organizer.post(f"/v1/series/{series}/changes", json=body)
    assert response.is_success, response.text
    await settled(house, series)


def assert_replaces(newer, older):
    assert [entry["uid"] for entry in newer] == [entry["uid"] for entry in older]
    assert all(new["sequence"] > old["sequence"] for new, old in zip(newer, older, strict=True))


async def test_changing_and_cancelling_later_occurrences_replaces_each_entry():
    """Rebooked registrations are included. A guest has a separate entry, and a waitlisted person has none."""
    async with a_house(partitions=3) as house:
        series = await a_series(house, changeable_until=24)
        events = [occurrence["event"] for occurrence in await dates(house, series)]
        guest = {"category": "std", "attendee": {"name": "Cy", "email": "cy@example.org"}}
        first = (
            await house.register(events[1], person("Ada") | {"seats": [{"category": "std"}, guest]})
        ).json()
        second = (await house.register(events[0], person("Ada"))).json()
        original = await downloaded(house, second["link"])
        rebooked = (await take(house, second["link"], events[2])).headers["location"].split("/r/")[1]
        before = [await downloaded(house, link) for link in (first["link"], rebooked.partition("?")[0])]
        assert_replaces(before[1:], [original])
        for name in ("Di", "Bo"):
            assert (await house.register(events[1], person(name))).status_code == 201
        await update(house, series, event=events[1], patch={"venue": "Quay 12"})
        changed = invitations(house, "ada", "REQUEST")
        assert_replaces(changed, before)
        assert {entry["location"] for entry in changed} == {"Quay 12"}
        (guest_entry,) = invitations(house, "cy", "REQUEST")
        assert guest_entry["uid"].startswith(f"{first['registration']['id']}-")
        assert files_for(house, "bo") == []
        await update(house, series, event=events[1], what="cancel")
        cancelled = invitations(house, "ada", "CANCEL")
        assert_replaces(cancelled, changed)
        assert {entry["status"] for entry in cancelled} == {"CANCELLED"}


async def test_a_booking_adds_its_entries_and_its_cancellation_removes_them():
    async with a_house() as house:
        events = [occurrence["event"] for occurrence in await dates(house, await a_series(house))]
        links = [date["link"] for date in (await book(house, booking(events[:3]))).json()["dates"]]
        (file,) = files_for(house, "ada")
        added = file.events
        assert file["method"] == "PUBLISH"
        assert [entry["uid"] for entry in added] == [(await downloaded(house, link))["uid"] for link in links]
        await house.public.post(
            f"/v1/registrations/{links[0]}/dates/cancel", headers={"idempotency-key": strong_key()}
        )
        assert_replaces(invitations(house, "ada", "CANCEL"), added)


async def test_many_entries_share_one_file(monkeypatch):
    """An invitation can have only one UID, so the file uses METHOD:PUBLISH and names no attendee."""
    monkeypatch.setattr(limits, "MAIL_INVITATIONS_MAX", 2)
    async with a_house() as house:
        series = await a_series(house)
        events = [occurrence["event"] for occurrence in await dates(house, series)]
        await book(house, booking(events[:3]))
        (added,) = files_for(house, "ada")
        await update(house, series, event=events[0], what="cancel")
        (removed,) = files_for(house, "ada")
        assert (added["method"], removed["method"]) == ("PUBLISH", "PUBLISH")
        assert_replaces(removed.events, added.events)
        assert [(entry["status"], "attendee" in entry) for entry in removed.events] == [
            ("CANCELLED", False)
        ] * 3
