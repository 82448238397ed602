"""Tests the single confirmation mail for a booking, which is an order for several dates of a series."""

import icalendar
import pytest

from tests.support.console.browsing import mails
from tests.support.platform import running_platform
from tests.support.series.bookings import book, booking_body, open_dates
from tests.support.series.subscriptions import MASSAGE, STANDARD, YOGA, slot_row, three_dates

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


def bodies(mail):
    """Return the mail's plain-text and HTML bodies."""
    return [mail.get_body((kind,)).get_content() for kind in ("plain", "html")]


def calendar_entries(calendar):
    return [(entry["uid"], entry.start, entry.end) for entry in icalendar.Calendar.from_ical(calendar).events]


async def test_the_mail_and_its_one_calendar_file_have_the_times_of_the_tickets():
    """The events begin at 19:00 and have 20-minute time slots, so "entry/2" is 19:20 and "massage/3" is
    19:40.
    """
    async with running_platform() as platform:
        programme = [slot_row("entry", "std"), slot_row("massage", "massage")]
        _, events = await three_dates(
            platform, pools=YOGA["pools"], categories=[STANDARD, MASSAGE], programme=programme
        )
        ticket = {
            "category": "std",
            "slot": "entry/2",
            "timed_addons": [{"category": "massage", "slot": "massage/3"}],
        }
        body = booking_body([], dates=[{"event": event, "seats": [ticket]} for event in events])
        links = [date["link"] for date in (await book(platform, body)).json()["dates"]]
        ((_, mail),) = mails(platform)
        for text in bodies(mail):
            assert [text.count(time) for time in ("19:00", "19:20", "19:40")] == [0, 3, 3]
        assert "19:00" not in (await platform.public.get(f"/r/{links[0]}")).text
        (file,) = mail.iter_attachments()
        downloads = [(await platform.public.get(f"/r/{link}/calendar.ics")).text for link in links]
        assert calendar_entries(file.get_content()) == [
            entry for download in downloads for entry in calendar_entries(download)
        ]
        assert [start.minute for _, start, _ in calendar_entries(file.get_content())] == [20, 40] * 3


@pytest.mark.parametrize(("kind", "payment"), [("confirmed", "at_door"), ("held", "transfer")])
async def test_custom_template_lists_all_dates_and_applies_only_to_its_language(kind, payment):
    async with running_platform() as platform:
        text = "Hello {{ name }}, the door code is 4711.\n{{ seats }}\n{{ link }} {{ deadline }}"
        saved = await platform.organizer.put(
            f"/v1/templates/{kind}/en", json={"subject": "Welcome: {{ title }}", "text": text}
        )
        assert saved.is_success, saved.text
        _, events = await three_dates(platform, title="Yoga")
        for locale in "en", "de":
            contact = {"name": "Ada & Bo", "email": f"{locale}@example.org", "locale": locale}
            assert (await book(platform, booking_body(events, contact=contact, payment=payment))).is_success
        (_, english), (_, german) = mails(platform)
        assert english["subject"] == "Welcome: Yoga"
        for body, name in zip(bodies(english), ("Ada & Bo", "Ada &amp; Bo"), strict=True):
            assert all(
                part in body for part in (f"Hello {name}, the door code is 4711.", "3 dates", "€75", "/r/r1")
            ), body
            assert ("IBAN" in body) == (payment == "transfer")
        assert len(list(english.iter_attachments())) == (kind == "confirmed")
        assert "4711" not in bodies(german)[0]


async def test_a_booking_with_an_event_that_needs_approval_is_refused():
    """Bookings made by the organizer need no approval."""
    async with running_platform() as platform:
        events = await open_dates(platform, [3]) + await open_dates(
            platform, [3], "jury", needs_approval=True
        )
        refused = await book(platform, booking_body(events))
        assert refused.json()["type"].endswith("dates_refused")
        assert [error["field"] for error in refused.json()["errors"]] == ["/dates/1"]
        assert (mails(platform), (await platform.ledger.event(events[0])).pools[0].taken) == ([], 0)
        added = await platform.organizer.post("/v1/bookings", json=booking_body(events))
        assert [date["status"] for date in added.json()["dates"]] == ["confirmed"] * 2
