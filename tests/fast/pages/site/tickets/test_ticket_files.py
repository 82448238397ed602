"""Tests for downloading tickets as PDF and calendar files from the in-memory platform.

`/r/{link}` is the buyer's order page, where `link` is the order's secret token. `order_body("Ada", 2)` orders
two tickets.
"""

from __future__ import annotations

import asyncio

import icalendar
import pytest
import zxingcpp

from tests.support.platform import order_body, running_platform, until
from tests.support.printing import pages_of, text_of
from veltrix.domain import limits
from veltrix.ports.isolation import Limit, TaskFailed

pytestmark = pytest.mark.extended


async def test_a_printed_ticket_can_be_scanned_at_the_door():
    """The PDF has every ticket with its own code, which checks it in."""
    async with running_platform() as platform:
        event = await platform.open_event(title={"default": "en", "values": {"en": "Party", "de": "Feier"}})
        created = (await platform.register(event, order_body("Ada", 2))).json()
        assert (
            f"/r/{created['link']}/tickets.pdf?lang=de"
            in (await platform.public.get(f"/r/{created['link']}?lang=de")).text
        )
        (page,) = pages_of(await platform.public.get(f"/r/{created['link']}/tickets.pdf?lang=de"))
        text = text_of(page)
        assert text.count("Feier") == 2
        assert "Ada" in text
        codes = {barcode.text for barcode in zxingcpp.read_barcodes(page.render(scale=3).to_pil())}
        assert len(codes) == 2
        for number, code in enumerate(codes):
            scan = {"ticket": code, "scan_id": f"door-{number}"}
            scanned = await platform.organizer.post(f"/v1/events/{event}/check-ins", json=scan)
            assert scanned.status_code == 200, scanned.text


async def test_calendar_entry_contains_neither_link_nor_ticket_code():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = (await platform.register(event)).json()
        response = await platform.public.get(f"/r/{created['link']}/calendar.ics")
        assert response.headers["content-type"].startswith("text/calendar")
        (entry,) = icalendar.Calendar.from_ical(response.text).walk("VEVENT")
        assert entry["uid"] == created["registration"]["id"]
        assert entry["summary"] == "Party"
        unfolded = response.text.replace("\r\n ", "")
        assert created["link"] not in unfolded
        assert created["registration"]["seats"][0]["ticket"] not in unfolded


async def test_calendar_sequence_rises_when_the_event_moves():
    """Calendars then replace the mailed entry with this one (RFC 5546, 2.1.5)."""
    async with running_platform() as platform:
        event = await platform.open_event()
        link = (await platform.register(event)).json()["link"]
        sequences = []
        for day in (5, 6):
            (entry,) = icalendar.Calendar.from_ical(
                (await platform.public.get(f"/r/{link}/calendar.ics")).text
            ).walk("VEVENT")
            sequences.append(entry["sequence"])
            times = {"starts_at": f"2031-10-0{day}T19:00", "ends_at": f"2031-10-0{day}T22:00"}
            assert (await platform.organizer.patch(f"/v1/events/{event}", json=times)).status_code == 200
        facts = await platform.ledger.facts(partition=0, after_seq=0, limit=100)
        assert sequences[0] < sequences[1]
        # `facts[-2]` is the first move, which the second download includes.
        assert sequences[1] >= facts[-2].seq


async def test_cancelled_registration_offers_no_files():
    async with running_platform() as platform:
        created = (await platform.register(await platform.open_event())).json()
        await platform.public.post(f"/v1/registrations/{created['link']}/cancel")
        assert "tickets.pdf" not in (await platform.public.get(f"/r/{created['link']}")).text
        for name in ("tickets.pdf", "calendar.ics"):
            assert (await platform.public.get(f"/r/{created['link']}/{name}")).status_code == 404


class BlockingIsolation:
    """A fake isolated task runner whose tasks block until `released` is set, and then fail."""

    def __init__(self):
        self.running = 0
        self.released = asyncio.Event()

    async def run(self, task, content, limits):
        self.running += 1
        await self.released.wait()
        raise TaskFailed(Limit.TIME)


async def test_too_many_concurrent_pdf_requests_get_503():
    isolation = BlockingIsolation()
    async with running_platform(isolation=isolation) as platform:
        created = (await platform.register(await platform.open_event())).json()
        path = f"/r/{created['link']}/tickets.pdf"
        waiting = [asyncio.create_task(platform.public.get(path)) for _ in range(limits.TICKET_FILES_AT_ONCE)]
        await until(lambda: isolation.running == len(waiting))
        refused = await platform.public.get(path)
        assert (refused.status_code, refused.headers["retry-after"]) == (503, "5")
        isolation.released.set()
        await asyncio.gather(*waiting)
        assert isolation.running == len(waiting)
        await platform.public.get(path)
        assert isolation.running == len(waiting) + 1
