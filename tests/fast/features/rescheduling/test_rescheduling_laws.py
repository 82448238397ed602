"""Property tests of rescheduling, on random events that span midnight, several days or a clock change.

A rescheduled event must behave like one created at the new time, and pages, mails and files must all show
that time. Some events have half-hour entry slots, of which the ticket books the second ("entry/2").
"""

import base64
import io
import json
import re
import zipfile
from dataclasses import dataclass
from datetime import datetime, timedelta
from random import Random
from zoneinfo import ZoneInfo

import pytest

from tests.support.clock import wall_clock
from tests.support.platform import fast_settings, running_platform
from tests.support.printing import pages_of, text_of
from tests.support.rescheduling import (
    TRANSFER,
    EventClient,
    event_with_mail,
    mail_text,
    open_event_client,
    settle,
)
from tests.support.site.wallet_settings import settings_with_wallets, wallet_files
from tests.support.slots import EVENING, programme_item
from veltrix.pages.console.door.slot_settings import slot_settings

pytestmark = pytest.mark.extended

ZONE = ZoneInfo("Europe/Berlin")
HOUR, DAY = timedelta(hours=1), timedelta(days=1)
SLOT_LENGTH_S = 30 * 60
NOW, EARLIEST = "2031-10-01T10:00", datetime.fromisoformat("2031-10-20T00:00")
"""Events start within twelve days of `EARLIEST`, which includes the clock change on 26 October."""


def format_local(moment):
    return f"{moment:%Y-%m-%dT%H:%M}"


def format_with_offset(moment):
    return moment.replace(tzinfo=ZONE).isoformat()


@dataclass
class RescheduleScenario:
    """An event of eight hours a day, described relative to its start. The ticket is for the last day."""

    days: int
    slot_delay: timedelta | None
    """The time from the start of the last day to its first slot, or None for an event without slots."""
    starts: list[datetime]
    """The start at which the event is created, and those to which it moves."""

    @classmethod
    def seeded(cls, seed):
        random = Random(seed)
        starts = [EARLIEST + half_hours * HOUR / 2 for half_hours in random.sample(range(12 * 48), 3)]
        # Every second event has two days, and two out of three have slots.
        return cls(
            days=1 + seed % 2, slot_delay=random.randrange(6) * HOUR if seed % 3 else None, starts=starts
        )

    def last_day(self, start):
        return start + (self.days - 1) * DAY

    def event(self, start):
        """Return the request body that creates the event at this start."""
        last = self.last_day(start)
        ticket = {"key": "std", "closes_at": format_with_offset(start - HOUR)}
        body = EVENING | {
            "starts_at": format_local(start),
            "ends_at": format_local(last + 8 * HOUR),
            "categories": [ticket],
        }
        body["windows"] = [{"closes_at": format_with_offset(start)}]
        if self.days > 1:
            body["days"] = [
                {"starts_at": format_local(day), "ends_at": format_local(day + 8 * HOUR)}
                for day in (start, last)
            ]
            ticket["days"] = ["day-2"]
        if self.slot_delay is not None:
            first = last + self.slot_delay
            row = programme_item(
                "entry", f"{first:%H:%M}", "std", capacity=9, day="day-2" if self.days > 1 else None
            )
            body["programme"] = [row | {"next_date": first.date() > last.date()}]
        return body

    @property
    def items(self):
        return [{"category": "std"} | ({} if self.slot_delay is None else {"slot": "entry/2"})]

    def ticket_start(self, start):
        """Return the start that the ticket should show: that of its slot, or else of its day."""
        first = (self.last_day(start) + (self.slot_delay or timedelta())).replace(tzinfo=ZONE)
        return datetime.fromtimestamp(
            first.timestamp() + (0 if self.slot_delay is None else SLOT_LENGTH_S), ZONE
        )


async def observable_state(event_client, order):
    event = await event_client.call("GET")
    return {
        "event": [
            event[name] for name in ("status", "start_time", "end_time", "days", "windows", "categories")
        ],
        "slots": await event_client.call("GET", "/slots"),
        "links": [link["expires_at"] for link in (await event_client.call("GET", "/doors"))["links"]],
        "reminder": (await event_client.platform.ledger.event(event_client.id)).event.remind_ms(),
        "order": [(await event_client.read(order)).get(name) for name in ("status", "hold_deadline")],
    }


@pytest.mark.parametrize("batch", range(4))
async def test_a_moved_event_behaves_like_one_created_at_the_new_time(batch, full):
    """Each seed creates one event that is moved twice, and one directly at the final time.

    The pair is compared at once and on 23, 27 and 31 October. The `full` test run uses more seeds.
    """
    wall_clock.move_to(NOW)
    async with running_platform() as platform:
        event_pairs = {}
        for seed in range(100 * batch, 100 * batch + (60 if full else 6)):
            scenario, event_pairs[seed] = RescheduleScenario.seeded(seed), []
            moved_twice, never_moved = scenario.starts, scenario.starts[-1:]
            for first, *later in moved_twice, never_moved:
                body = scenario.event(first) | {
                    "payment": {"transfer": TRANSFER | {"days": 60}},
                    # Half of the batches offer bank transfer only while the money can arrive in time.
                    "transfers_in_time": batch < 2,
                }
                body["categories"][0]["price"] = {"amount_minor": 2000}
                event_client = await open_event_client(platform, body)
                await event_client.call("POST", "/doors")
                event_pairs[seed].append(
                    (event_client, await event_client.order(tickets=scenario.items, payment="transfer"))
                )
                for start in later:
                    await event_client.call("POST", "/reschedule", starts_at=format_local(start))
        for days in 0, 22, 4, 4:  # to 1, 23, 27 and 31 October
            wall_clock.advance(days * 86_400_000)
            await settle()
            for seed, (moved, created) in event_pairs.items():
                assert await observable_state(*moved) == await observable_state(*created), f"seed {seed}"


@pytest.fixture(scope="module")
def wallets(tmp_path_factory):
    settings = settings_with_wallets(wallet_files(tmp_path_factory.mktemp("wallet")))
    return {"apple_passes": settings.apple_passes, "google_passes": settings.google_passes}


async def wallet_starts(platform, link):
    with zipfile.ZipFile(
        io.BytesIO((await platform.public.get(f"{link}/apple-wallet/1")).content)
    ) as archive:
        apple = json.loads(archive.read("pass.json"))
    token = (await platform.public.get(f"{link}/google-wallet/1")).headers["location"].split(".")[-2]
    (google,) = json.loads(base64.urlsafe_b64decode(token + "=="))["payload"]["eventTicketClasses"]
    return {"Apple": apple["relevantDate"], "Google": google["dateTime"]["start"]}


def date_time_pattern(start):
    return rf"\b{start.day}\s{start:%b}[^:]*{start:%H:%M}"


@pytest.mark.parametrize("seed", range(6))
async def test_every_medium_names_the_same_time_for_a_ticket(seed, wallets):
    """The page, mail, PDF, calendar file, wallet passes, API and check-in page agree after two moves."""
    scenario = RescheduleScenario.seeded(seed)
    wall_clock.move_to(NOW)
    async with event_with_mail(fast_settings(**wallets), **scenario.event(scenario.starts[0])) as harness:
        platform = harness.platform
        event_client = EventClient(harness.platform, harness.event)
        order = await event_client.order(tickets=scenario.items)
        link = f"/r/{order['link']}"
        for start in scenario.starts[1:]:
            await settle()
            event = await event_client.call("POST", "/reschedule", starts_at=format_local(start))
        await settle()
        old, new = map(scenario.ticket_start, scenario.starts[1:])
        mail = mail_text(list(harness.mailbox.sent.values())[-1])
        page = re.sub("<[^>]+>", " ", (await platform.public.get(f"{link}/tickets")).text)
        for text in mail, page:
            assert re.search(
                rf"New time: \w+ {date_time_pattern(new)}.*Instead of \w+ {date_time_pattern(old)}",
                text,
                re.DOTALL,
            ), text
        pdf = text_of(pages_of(await platform.public.get(f"{link}/tickets.pdf"))[0])
        assert re.search(r"\d\d:\d\d", pdf)[0] == f"{new:%H:%M}" and f" {new.day} {new:%b}" in pdf, pdf
        starts = await wallet_starts(platform, link)
        (starts["calendar"],) = re.findall(
            r"DTSTART:(\w+)", (await platform.public.get(f"{link}/calendar.ics")).text
        )
        starts["API"] = format_with_offset(
            datetime.fromisoformat((event["days"] or [event])[-1]["starts_at"])
        )
        wall_clock.advance(round(new.timestamp() * 1000) - wall_clock.now_ms())
        scan = (await event_client.scan(order)).raise_for_status().json()
        if scenario.slot_delay is not None:
            starts["API"] = (await event_client.call("GET", "/slots"))["items"][1]["start_time"]
            assert scan["slots"] == ["entry/2"]
            row = slot_settings((await platform.ledger.event(event_client.id)).event.spec, "en")["rows"][
                "entry"
            ]
            assert row["starts_ms"] + row["length_ms"] == new.timestamp() * 1000, "check-in page"
        seconds = {medium: datetime.fromisoformat(text).timestamp() for medium, text in starts.items()}
        assert seconds == dict.fromkeys(starts, new.timestamp())
