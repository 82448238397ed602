"""The twins about an event's time: the abandoned date, and the move."""

from __future__ import annotations

import re
from datetime import datetime, timedelta
from random import Random
from urllib.parse import urlsplit

from tests.support.money_stories import money_steps, ticket_steps
from tests.support.money_stories.player import SLOT_CAPACITY, Player
from tests.support.money_stories.snapshot import Event, Json
from tests.support.money_stories.steps import Chooser
from tests.support.released.stored import ExpectedChange
from tests.support.twins.comparison import MISSING
from tests.support.twins.installation import Installation
from tests.support.twins.reading import read_everything

_CYCLE_YEARS = 28
_CYCLE = timedelta(days=_CYCLE_YEARS * 365.25)
"""After this time, the calendar repeats with its weekdays."""
_POSTPONED_BEFORE_STEP = 6
_SILENTLY = {"notify": False, "full_refund": False}


def _local(moment: datetime) -> str:
    return f"{moment:%Y-%m-%dT%H:%M}"


def _shifted(period: Json, shift: timedelta) -> Json:
    return {name: _local(datetime.fromisoformat(period[name]) + shift) for name in ("starts_at", "ends_at")}


def without_cycle(text: str) -> str:
    """Turn the distant old date into the passed one. Pages name only other years, so those are dropped."""
    text = re.sub(r"(?<!\d)20(59|6\d)(?=-\d\d|\d{4}T)", lambda year: str(int(year[0]) - _CYCLE_YEARS), text)
    return re.sub(r"(?<=[a-z.]) 20[356]\d\b(?!-)", "", text)


class _DatedStory(Installation):
    """Ends its story with a new date or a cancellation."""

    def __init__(self, loop, directory, seed: int) -> None:
        super().__init__(loop, directory, seed)
        self._random = Random(f"dates {seed}")
        self._events: list[Event] = []
        """The events in whose times the installations differ."""

    async def after_story(self, player: Player) -> None:
        # All dates end alike, because lists sort a cancelled date by its old start.
        cancels = self._random.random() < 0.5 or any(event.cancelled for event in self._events)
        for number, event in enumerate(self._events):
            path = f"/v1/events/{event.id}"
            if cancels:
                player.narrate(f"The organizer cancels {event}.")
                await player.attempt(None, f"{path}/cancel")
            else:
                day = self.now().date() + timedelta(self._random.choice([5, 200]) + number)
                player.narrate(f"The organizer moves {event} to {day}.")
                await player.attempt(None, f"{path}/reschedule", {"starts_at": f"{day}T19:00"})
        await player.settle()


class PassedOldDate(_DatedStory):
    """Postpones the event, or the later dates of a series, and goes on with the story after the old date."""

    distance = timedelta()

    async def before_step(self, player: Player, number: int) -> None:
        if number != _POSTPONED_BEFORE_STEP or self._events:
            return
        self.outputs.stage = "postponement"
        self._events = player.occurrences[-2:]
        await money_steps.answer_all_questions(player)  # an open question would expire during the wait
        if player.setup.has_days and self._random.random() < 0.5:
            await self._wait_until(player, player.occurrence_start(self._events[0]) + timedelta(days=8))
        shift = timedelta(weeks=6)
        await self._overbook_slot(player, self._events[-1])
        await self._add_helper(player, "Tom")
        for event in self._events:
            await self._postpone(player, event, shift + self.distance)
        # After three weeks, a course has old dates on both sides. After nine months, invoices have expired.
        delay = timedelta(days=self._random.choice([22, 22, 270]))
        await self._wait_until(player, player.occurrence_start(self._events[-1]) + shift + delay)
        await self._add_helper(player, "Uma")

    async def _overbook_slot(self, player: Player, event: Event) -> None:
        """Let a party wait for a time slot, which must not lapse on the old date."""
        if "slots" not in player.setup.venue:
            return
        path = f"/v1/events/{event.id}"
        player.narrate(f"The organizer opens a waitlist at {event}.")
        await player.attempt(None, path, {"waitlist": {"size": 9}}, "PATCH")
        for name in player.world.unused_names()[:2]:
            buyer, tickets = player.world.add_person(name), [{"category": "std", "slot": "entry/2"}]
            player.narrate(f"{buyer} orders most of entry/2.")
            body = {"contact": buyer.contact, "seats": tickets * (SLOT_CAPACITY - 1), "payment": "at_door"}
            await player.attempt(buyer, f"{path}/registrations", body)

    async def _add_helper(self, player: Player, name: str) -> None:
        """Create a helper link, which is opened again whenever everything is read."""
        player.narrate(f"The organizer makes a helper link for {name}.")
        link = await player.attempt(None, f"/v1/events/{self._events[-1].id}/doors", {"label": name})
        if link.ok:
            self.remote.read_later("", urlsplit(link.json["url"]).path)

    async def _postpone(self, player: Player, event: Event, shift: timedelta) -> None:
        """Set the old date only now, so that the buyers of both installations have had the same terms."""
        path = f"/v1/events/{event.id}"
        shown = await player.read(path)
        held = [day for day in shown["days"] if day["ends_at"] < _local(self.now())]
        days = [day if day in held else day | _shifted(day, shift) for day in shown["days"]]
        patch = {"days": days} if days else _shifted(shown, shift)
        patch |= {"notify": False, "full_refund_until": shown["full_refund_until"]}
        patch |= {"waitlist": {"promote_after_close": True}} if shown["waitlist"] else {}
        player.narrate(f"The organizer postpones {event}, of which {len(held)} days are over.")
        await player.attempt(None, path, patch, "PATCH")
        keys = [day["key"] for day in held if not day["cancelled"]]
        await player.attempt(None, f"{path}/postpone", {"held_days": keys} if keys else {})

    async def _wait_until(self, player: Player, moment: datetime) -> None:
        await player.settle()
        player.narrate(f"The time passes until {moment.date()}.")
        self.skip(max(timedelta(), moment - self.now()))
        await player.refresh_snapshot()
        await player.open_links()

    async def after_story(self, player: Player) -> None:
        kind = "event" if player.setup.kind == "event" else "series"
        self.outputs.stage = f"postponed {kind}"
        await read_everything(self, player)
        self.outputs.stage = f"end of the {kind}"
        await super().after_story(player)


class DistantOldDate(PassedOldDate):
    """Never reaches the old date. Both installations have one clock, so all other deadlines pass in both."""

    distance = _CYCLE


class NeverMoved(_DatedStory):
    """Approves an application before the story, with as many changes of the event as `Moved` makes."""

    async def after_set_up(self, player: Player) -> None:
        self._events = player.events[:1]
        path = f"/v1/events/{self._events[0].id}"
        event = await player.read(path)
        takes_application = player.setup.kind == "event" and not event["draw"]
        zone = self._random.choice(["UTC", "UTC", "Atlantic/Cape_Verde"])
        # All refund deadlines of this start have passed, unless a draw has to come first.
        start = self.now() + timedelta(days=3 if event["draw"] else 0)
        sale = {"windows": [{"closes_at": event["end_time"]}], "metadata": {"stage": "set-up"}}
        # The near start must neither send a reminder nor rule out a bank transfer.
        meanwhile = {"needs_approval": takes_application, "reminders": [], "transfers_in_time": False}
        await player.request_ok("PATCH", path, sale | meanwhile)
        await self._move(player, path, f"{start.date()}T19:00", zone)
        if takes_application:
            # A donation alone needs no approval, so the move would extend its payment deadline.
            baskets = [basket for basket in ticket_steps.baskets_of(player) if basket != "gift"]
            await ticket_steps.order(player, Chooser(self._random), baskets)
        await self._move(player, path, event["starts_at"], "UTC")
        await player.request_ok("PATCH", path, {name: event[name] for name in meanwhile} | {"metadata": None})
        await player.settle()
        self.outputs.clear()
        for application in (await player.refresh_snapshot()).registrations:
            player.narrate("The organizer approves the application.")
            await player.attempt(None, f"/v1/registrations/{application.id}/approve", {})
        await player.refresh_snapshot()
        await player.open_links()

    async def _move(self, player: Player, path: str, starts_at: str, zone: str) -> None:
        await player.request_ok("PATCH", path, {"metadata": {"not_moved_to": starts_at}})
        await player.settle()


class Moved(NeverMoved):
    """Takes the application while the event has another time, and perhaps another time zone."""

    async def _move(self, player: Player, path: str, starts_at: str, zone: str) -> None:
        body = {"starts_at": starts_at} | _SILENTLY
        if zone != (await player.read(path))["time_zone"]:
            body["time_zone"] = zone
        await player.request_ok("POST", f"{path}/reschedule", body)
        await player.settle()


ABANDONED_DATE_MAY_DIFFER = (
    ExpectedChange(
        "Without a start, this request proposes the old date, which is possible only until that is over.",
        r"postponed \w+: GET \S+/reschedule-impact\b.*",
    ),
    ExpectedChange(
        "The form has hashes of the old times, to merge concurrent edits.",
        r".*/settings/time\b.*",
        before=lambda line: " begins=" in line,
    ),
)
MOVED_MAY_DIFFER = (
    ExpectedChange("The audit log has the moves.", r"end: GET /(v1/audit-log|console/changes)\b.*"),
    ExpectedChange(
        "The facts name what has moved.", field=r"body\.items\[\]\.data\.reason", before="metadata"
    ),
    ExpectedChange("Each move has a job.", r"end: GET /v1/jobs\b.*", r"(body\.items\[\])?", before=MISSING),
    ExpectedChange("Those jobs shift the numbers of earlier ones.", r"end: GET /v1/jobs/job_… #\d+"),
    ExpectedChange(
        "The fact of a move has its days.",
        r"end: GET /v1/(changes|facts)\b.*",
        r".*\.event_after\.days\[\]\.\w+_at",
    ),
    ExpectedChange("The job of a move names the previous move.", field=r".*\.order\.previous_ms"),
)
