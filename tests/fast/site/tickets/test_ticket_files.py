"""Tickets to keep: as PDF and for the calendar."""

from __future__ import annotations

import asyncio

import icalendar
import zxingcpp

from tests.support.house import a_house, person, until
from tests.support.printing import pages_of, text_of
from veltrix.domain import limits
from veltrix.ports.isolation import Limit, TaskFailed


async def test_a_printed_ticket_can_be_scanned_at_the_door():
    """The PDF has every ticket with its own code, which checks it in."""
    async with a_house() as house:
        event = await house.open_event(title={"default": "en", "values": {"en": "Party", "de": "Feier"}})
        made = (await house.register(event, person("Ada", 2))).json()
        assert (
            f"/r/{made['link']}/tickets.pdf?lang=de"
            in (await house.public.get(f"/r/{made['link']}?lang=de")).text
        )
        (page,) = pages_of(await house.public.get(f"/r/{made['link']}/tickets.pdf?lang=de"))
        text = text_of(page)
        assert text.count("Feier") == 2
        assert "Ada" in text
        codes = {each.text for each in zxingcpp.read_barcodes(page.render(scale=3).to_pil())}
        assert len(codes) == 2
        for number, code in enumerate(codes):
            scan = {"ticket": code, "scan_id": f"door-{number}"}
            scanned = await house.organizer.post(f"/v1/events/{event}/check-ins", json=scan)
            assert scanned.status_code == 200, scanned.text


async def test_the_calendar_entry_has_no_secrets():
    """It replaces the one from the mail, and neither link nor ticket code is in it."""
    async with a_house() as house:
        event = await house.open_event()
        made = (await house.register(event)).json()
        answer = await house.public.get(f"/r/{made['link']}/calendar.ics")
        assert answer.headers["content-type"].startswith("text/calendar")
        (entry,) = icalendar.Calendar.from_ical(answer.text).walk("VEVENT")
        assert entry["uid"] == made["registration"]["id"]
        assert entry["summary"] == "Party"
        plain = answer.text.replace("\r\n ", "")
        assert made["link"] not in plain
        assert made["registration"]["seats"][0]["ticket"] not in plain


async def test_the_calendar_entry_is_newer_than_mails_before_it():
    """After a move, calendars replace the mail's entry by this one (RFC 5546, 2.1.5)."""
    async with a_house() as house:
        event = await house.open_event()
        link = (await house.register(event)).json()["link"]
        found = []
        for day in (5, 6):
            (entry,) = icalendar.Calendar.from_ical(
                (await house.public.get(f"/r/{link}/calendar.ics")).text
            ).walk("VEVENT")
            found.append(entry["sequence"])
            times = {"starts_at": f"2031-10-0{day}T19:00", "ends_at": f"2031-10-0{day}T22:00"}
            assert (await house.organizer.patch(f"/v1/events/{event}", json=times)).status_code == 200
        facts = await house.ledger.facts(0, 0, 100)
        assert found[0] < found[1]
        assert found[1] >= facts[-2].seq


async def test_without_a_valid_ticket_there_is_nothing_to_keep():
    """A cancelled registration offers no files."""
    async with a_house() as house:
        made = (await house.register(await house.open_event())).json()
        await house.public.post(f"/v1/registrations/{made['link']}/cancel")
        assert "tickets.pdf" not in (await house.public.get(f"/r/{made['link']}")).text
        for name in ("tickets.pdf", "calendar.ics"):
            assert (await house.public.get(f"/r/{made['link']}/{name}")).status_code == 404


class Busy:
    """An isolation whose tasks take until `free` is set."""

    def __init__(self):
        self.running, self.free = 0, asyncio.Event()

    async def run(self, task, content, limits):
        """Wait, and fail."""
        self.running += 1
        await self.free.wait()
        raise TaskFailed(Limit.TIME)


async def test_a_rush_for_files_is_sent_away():
    """Beyond a number at once people are asked to come back, and later there is room again."""
    busy = Busy()
    async with a_house(isolation=busy) as house:
        made = (await house.register(await house.open_event())).json()
        path = f"/r/{made['link']}/tickets.pdf"
        waiting = [asyncio.create_task(house.public.get(path)) for _ in range(limits.TICKET_FILES_AT_ONCE)]
        await until(lambda: busy.running == len(waiting))
        refused = await house.public.get(path)
        assert (refused.status_code, refused.headers["retry-after"]) == (503, "5")
        busy.free.set()
        await asyncio.gather(*waiting)
        assert busy.running == len(waiting)
        await house.public.get(path)
        assert busy.running == len(waiting) + 1
