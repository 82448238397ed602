"""The twin in which a series gets a further date either before its break or after it."""

from __future__ import annotations

import re
from dataclasses import replace
from datetime import timedelta
from random import Random
from typing import Any

import httpx

from tests.support.money_stories.money_steps import answer_question
from tests.support.money_stories.player import Player, Setup
from tests.support.money_stories.snapshot import Event, Json
from tests.support.money_stories.steps import Chooser
from tests.support.money_stories.transport import Response
from tests.support.released.stored import ExpectedChange
from tests.support.twins.installation import Installation
from tests.support.twins.outputs import Outputs


def _message(subject: str) -> Json:
    return {
        "texts": {"en": {"subject": subject, "text": "See you soon."}},
        "to": {"status": "waitlisted"},
        "send": {"when": "before_start", "hours": 2},
    }


class _StudioPlayer(Player):
    """Gives the event a message and a design before repeating it, so that both belong to the series."""

    async def request_ok(self, method: str, path: str, body: Any = None) -> Response:
        if (method, path) == ("POST", "/v1/series"):
            first = f"/v1/events/{body['event']}"
            await super().request_ok("POST", f"{first}/messages", _message("Bring a towel"))
            await super().request_ok("PUT", f"{first}/print-design", {"badges": {"logo": True}})
        return await super().request_ok(method, path, body)


class _StudioOutputs(Outputs):
    async def add_response(self, response: httpx.Response) -> None:
        """Hide the audit log's links to events from the crawler, whose sample depends on their order."""
        await super().add_response(response)
        if response.url.path == "/console/changes":
            response._content = re.sub(rb'href="/console/(events|series)/[^"]*"', b"", response.content)


class AddedBeforeBreak(Installation):
    """Follows its story with a farewell at the last date, a break, and sales for the added date."""

    player_type = _StudioPlayer
    adds_after_break = False

    def __init__(self, loop, directory, seed: int) -> None:
        super().__init__(loop, directory, seed)
        self._random = Random(f"break {seed}")
        self.outputs = _StudioOutputs()
        self._client = self._connect()

    def adapted(self, setup: Setup) -> Setup:
        if setup.kind != "event":
            return setup
        return replace(setup, kind="pass", has_days=False, admission="", is_gala=False)

    async def after_story(self, player: Player) -> None:
        await self._answer_questions(player)
        last = player.occurrences[-1]
        series = f"/v1/series/{(await player.read(f'/v1/events/{last.id}'))['series']}"
        # An ordinary event can be revived for at most 90 days.
        reopening = max(self.now(), player.occurrence_start(last)) + timedelta(self._random.choice([20, 120]))
        added = {"dates": [f"{reopening.date() + timedelta(30)}T19:00"]}
        await player.request_ok("PATCH", series, {} if self.adds_after_break else added)
        await player.settle()
        await self._end_term(player, last)
        player.narrate(f"The series has a break until {reopening.date()}.")
        self.skip(reopening - self.now())
        await player.settle()
        await player.request_ok("PATCH", series, added)
        await player.settle()
        self.skip(timedelta(days=1))
        await player.settle()  # ends with a review of the new date's tasks
        await player.settle()  # delivers that review's mails
        self.outputs.clear()  # until now, only one installation had the date
        await self._begin_term(player, (await player.read(f"{series}/dates"))["items"][-1]["event"])

    async def _answer_questions(self, player: Player) -> None:
        """An unclear transfer holds a pass until its sale ends, which happens in only one installation."""
        for _ in range(len(player.snapshot.unmatched_transfers)):
            if player.snapshot.unmatched_transfers:  # one answer can settle several
                await answer_question(player, Chooser(self._random))
                await player.refresh_snapshot()

    async def _end_term(self, player: Player, last: Event) -> None:
        path = f"/v1/events/{last.id}"
        player.narrate(f"The organizer prepares a farewell at {last}.")
        await player.attempt(None, f"{path}/messages", _message("Last class: bring cake"))
        await player.attempt(None, f"{path}/print-design", {"lists": {"signature": True}}, "PUT")
        await player.attempt(None, path, {"description": "With a party"}, "PATCH")
        if player.setup.kind == "pass" and self._random.random() < 0.25:
            player.narrate("The organizer closes the sale of passes.")
            await player.attempt(None, f"/v1/events/{player.events[-1].id}/close")
        await player.settle()

    async def _begin_term(self, player: Player, added: str) -> None:
        player.events.append(Event(added, "the added date"))
        for part in ("", "/messages", "/print-design", "/slots"):
            await player.read(f"/v1/events/{added}{part}")
        for holder in player.holder_actors():
            if holder.registration.event not in player.occurrences:
                player.narrate(f"{holder} books the added date.")
                await player.attempt(holder.person, f"{holder.path}/visits", {"event": added})
        for person in player.world.people[:2]:
            player.narrate(f"{person} asks for all links.")
            await player.attempt(person, "/v1/tickets", {"email": person.addresses[-1]})
        await player.refresh_snapshot()
        await player.open_links()


class AddedAfterBreak(AddedBeforeBreak):
    adds_after_break = True


def without_versions(text: str) -> str:
    """Mask the versions, log positions and times of change in pages and calendar files.

    The added date's id also has a time, and the codes of its tickets follow from that id.
    """
    text = re.sub(r"\bT1[A-Z2-7]{3}( [A-Z2-7]{5}){4}|^<path stroke=#000 d=.*", "TICKET CODE", text)
    text = re.sub(r"(&v=|\\u0026v=|\bversion=|name=version value=|data-counted=)\d+", r"\1…", text)
    return re.sub(r"(data-shows=|^DTSTAMP:|^LAST-MODIFIED:)\S+", r"\1…", text)


MAY_DIFFER = (
    ExpectedChange(
        "These logs say when the date was added, and that the sale of passes has paused.",
        r"end: GET /(v1/(audit-log|changes|facts|jobs|notices)|console/(changes|webhooks))\b.*",
    ),
    ExpectedChange(
        "The date and its message are created later, and the sale's pause gives it more versions.",
        r"end: GET /v1/(events|series)\b.*",
        r"body\.(items\[\]\.|event\.|message\.)?(created_at|changed_at|version)",
    ),
)
