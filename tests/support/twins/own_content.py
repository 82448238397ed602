"""The twin in which one date of a series has its own title and speaker."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from unittest.mock import patch

from tests.support.money_stories.player import Player, Setup
from tests.support.money_stories.snapshot import Json
from tests.support.released.stored import ExpectedChange
from tests.support.twins.comparison import MISSING
from tests.support.twins.installation import Installation

_TITLE, _SPEAKER = "Evening", "Our Host"
_NEW_VENUE = "The old mill"
_OWN = "Grace"
"""The word that the date adds to the series' title and speaker."""


def _section(key: str, *names: str) -> Json:
    return {
        "key": key,
        "title": key,
        "cards": [{"key": f"card-{n}", "name": name} for n, name in enumerate(names)],
    }


class LikeItsSeries(Installation):
    """Saves the last date as it is, and follows its story with every kind of change to the series."""

    addition = ""

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Let mails list dates one by one, as they do under different titles, so that the lists compare."""
        with patch("veltrix.formats.formatting.mail_cards._weekday_and_hours", lambda _: None):
            async with super().running():
                yield

    def adapted(self, setup: Setup) -> Setup:
        if setup.kind != "event":
            return setup
        return replace(setup, kind="pass", has_days=False, admission="", is_gala=False)

    async def after_set_up(self, player: Player) -> None:
        self._series = f"/v1/series/{(await player.read(f'/v1/events/{player.events[0].id}'))['series']}"
        sponsors, date = _section("sponsors", "Acme"), f"/v1/events/{player.occurrences[-1].id}"
        shared = {"sections": [_section("speakers", _SPEAKER), sponsors], "instructions": "Code 1111"}
        await player.request_ok("PUT", f"{self._series}/presentation", shared)
        own = shared | {"sections": [_section("speakers", f"Our{self.addition} Host"), sponsors]}
        await player.request_ok("PUT", f"{date}/presentation", own)
        # The metadata gives both installations a new version of the event, and is no edit.
        await player.request_ok("PATCH", date, {"title": _TITLE + self.addition, "metadata": {"step": "1"}})
        await player.settle()

    async def after_story(self, player: Player) -> None:
        player.narrate("The series gets a sponsor, partners and other instructions.")
        sections = [
            _section("partners", "Port"),
            _section("speakers", _SPEAKER),
            _section("sponsors", "Acme", "Beta"),
        ]
        await player.request_ok(
            "PUT", f"{self._series}/presentation", {"sections": sections, "instructions": "Code 2222"}
        )
        source = await player.read(f"/v1/events/{player.occurrences[1].id}")
        dearer = [
            kind | {"price": {"amount_minor": kind["price"]["amount_minor"] + 100}}
            for kind in source["categories"]
        ]
        for change in (
            {"patch": {"description": "With music", "venue": _NEW_VENUE}},
            {"patch": {"categories": dearer, "reminders": [3]}},
            {"reschedule": {"starts_at": f"{source['starts_at'][:10]}T20:00", "time_zone": "Europe/Lisbon"}},
        ):
            player.narrate(f"The organizer changes all dates: {', '.join(*change.values())}.")
            body = change | {"event": source["id"], "merge": True, "all_upcoming": True}
            await player.attempt(None, f"{self._series}/changes", body)
            await player.settle()
        for date in player.occurrences:
            await player.read(f"/v1/events/{date.id}/presentation")
            await player.transport.request("GET", f"/e/{date.id}", {}, b"")
        await player.refresh_snapshot()
        await player.open_links()


class WithOwnContent(LikeItsSeries):
    addition = f" {_OWN}"


def without_own_content(text: str) -> str:
    """Remove the date's own word. A mail about several dates lists each distinct title once."""
    text = text.replace(f"{_TITLE}, {_TITLE} {_OWN}", _TITLE)
    return re.sub(rf"(\s|%20|\+|-){_OWN}", "", text, flags=re.IGNORECASE)


_MAIL = r".*: mail to .*"
MAY_DIFFER = (
    ExpectedChange(
        "These logs name the changed field.",
        field=r"body\.(items\[\]\.)?data\.reason",
        before="metadata",
        today="title,metadata",
    ),
    ExpectedChange(
        "A job lists only the unedited dates here, although it merges its change into the others too.",
        field=r"body\.(items\[\]\.)?order\.dates\[\]",
        today=MISSING,
    ),
    ExpectedChange("The date counts as edited.", field=r"body\.items\[\]\.by_hand", today=True),
    ExpectedChange(
        "The preview of a change lists edits.",
        r"end: GET /(v1/series/[^/]+/changes|console/series/[^/]+/later)\?.*",
    ),
    ExpectedChange(
        "The console marks the date, and offers to apply its edit to later dates.",
        r"end: GET /console/series/[^/?]+(\?when=upcoming)? #\d+",
        before=MISSING,
    ),
    ExpectedChange(
        "The console marks the date's own speakers, and offers to follow the series again.",
        r"end: GET /console/events/evt_\d+/settings/cards #\d+",
        r"body\.speakers\[\]",
        MISSING,
        re.compile(
            r"edited|<form method=post action=\S+/settings/cards>|<input type=hidden name=(csrf|section) \S+>"
            r"|<button name=action value=inherit>|Follow the series again"
        ).fullmatch,
    ),
    ExpectedChange(
        "Public lists of dates add the date's own title, which the mask shortens to that of the series.",
        today=_TITLE,
        before=MISSING,
    ),
    ExpectedChange(
        "The chart names the other dates by their titles once those differ.",
        field=r"body\.Places taken over time\[\]",
        today=lambda text: text.startswith(_TITLE),
    ),
    ExpectedChange(
        "The choice of several dates names a date's own title before its prices.",
        r"end: GET /series/[^/]+/[^/]+/dates\?.*",
        r"body\.Dates\[\]",
        inserted=f"{_TITLE} · ",
    ),
    ExpectedChange("That title follows a separator.", field=r"body\.Next dates\[\]", inserted=" ·"),
    ExpectedChange(
        "The page of a course lists its dates once their titles differ.",
        r"end: GET /(series/[^/]+/[^/]+|e/[^/]+/srs_[^/]+) #\d+",
        rf"body\.{_TITLE}\[\]",
        MISSING,
        re.compile(rf"\w{{3}} \d+ \w{{3}}, \d\d:\d\d( to \d\d:\d\d)? · {_NEW_VENUE}( ·)?").fullmatch,
    ),
    ExpectedChange(
        "A mail's text names each date's title once the titles differ.",
        _MAIL,
        r"body\.parts\[\]\.body\[\]",
        before=lambda line: line.startswith("- "),
        inserted=f" · {_TITLE}",
    ),
    ExpectedChange(
        "A mail's HTML names that title before the date's seats and add-ons.",
        _MAIL,
        r"body\.parts\[\]\.body\..+",
        inserted=f"{_TITLE} · ",
    ),
    ExpectedChange(
        "Without seats and add-ons, that title needs an element of its own.",
        _MAIL,
        before=MISSING,
        today="<span style=color:#5d5f70>",
    ),
)
