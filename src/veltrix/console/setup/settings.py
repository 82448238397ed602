"""The page that changes an event, but for its tickets: one form with one button."""

from __future__ import annotations

from typing import Any, Final

from veltrix.console.common.confirmation import ask, settings_question
from veltrix.console.common.edit_conflicts import CHANGED, OUTDATED, faults_of
from veltrix.console.common.events import event_of, is_paid
from veltrix.console.common.forms import new_key
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.setup import question_rows
from veltrix.console.setup.event_patches import Patch, fields_of, patch_of
from veltrix.console.setup.occurrence_diff import changes_in
from veltrix.domain.event import QuestionKind
from veltrix.ports.access import Scope
from veltrix.web.form_merging import SEEN, VERSION, MergeResult, field_hashes, merge_form
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

_ROUNDS: Final = 5
_EDIT: Final = "edit"
"""The name of the buttons that add, move and remove questions."""


class SettingsPages:
    """Handlers of the settings of an event."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/settings", "settings", Scope.READ)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """The settings as they are."""
        event = await event_of(visitor)
        return self._page(visitor, event, fields_of(event))

    @console_page("POST", "/events/{event}/settings", "saveSettings", Scope.WRITE)
    @signed_in
    async def save(self, visitor: Visitor) -> HttpResponse:
        """Save the form. What others changed since the page was opened stays, or is shown."""
        fields = await visitor.form()
        if not fields.get(VERSION, "").isdecimal():
            raise Problem("not_found")
        if _EDIT in fields:
            return self._edited(visitor, await event_of(visitor), fields)
        for attempt in range(_ROUNDS):
            event = await event_of(visitor)
            both = _together(fields, event)
            if not both.is_conflict_free:
                return self._page(visitor, event, both.fields, CHANGED, faults_of(visitor, both))
            patch = patch_of(both.fields, event)
            if question := await settings_question(visitor, event, patch.body, fields.get("sure", "")):
                choice = "full_refund" if question[0] == "move_event" and is_paid(event) else ""
                later = question[0] == "move_event" and bool(event["series"])
                return ask(visitor, event, fields, *question, choice=choice, later=later)
            if fields.get("later_dates") and event["series"] and "later_dates" not in fields.get("sure", ""):
                return await _ask_later(visitor, event, fields, patch)
            if "move_event" in fields.get("sure", "") and "full_refund" not in fields:
                patch.body["full_refund_until"] = event["full_refund_until"]  # else the API offers it
            key = f"{fields.get('key', '')}{'+' * attempt}"
            try:
                if fields.get("later_dates") and event["series"]:
                    with_later = {"event": event["id"], "patch": patch.body}
                    await visitor.api.post(f"/v1/series/{event['series']}/changes", with_later, key=key)
                    return visitor.go(f"/console/series/{event['series']}", "later_change")
                path = f"/v1/events/{event['id']}"
                await visitor.api.patch(path, patch.body, key=key, version=event["version"])
            except Problem as problem:
                if problem.code in OUTDATED:
                    continue  # somebody was faster
                return self._page(
                    visitor, event, both.fields, problem, _placed(visitor.faults(problem), patch)
                )
            done = "saved" if fields[VERSION] == str(event["version"]) else "merged"
            return visitor.go(f"/console/events/{event['id']}/settings", done)
        raise Problem("event_busy")

    def _edited(self, visitor: Visitor, event: dict[str, Any], fields: Fields) -> HttpResponse:
        """The form with everything that was typed, after a question was added, moved or removed."""
        seen = {SEEN: fields.get(SEEN, ""), VERSION: fields[VERSION]}
        return self._page(visitor, event, question_rows.edited(fields, fields[_EDIT]), seen=seen)

    @staticmethod
    def _page(
        visitor: Visitor,
        event: dict[str, Any],
        fields: Fields,
        problem: Problem | None = None,
        faults: dict[str, str] | None = None,
        seen: Fields | None = None,
    ) -> HttpResponse:
        marks = field_hashes(fields_of(event), event["version"])
        return visitor.page(
            "settings.html", problem, event=event, fields=fields, faults=faults or {}, key=new_key(visitor),
            seen=seen or {SEEN: marks, VERSION: str(event["version"])},
            rows=question_rows.rows_of(fields), choices_of=question_rows.choices_of,
            kinds=[kind.value for kind in QuestionKind],
        )  # fmt: skip


async def _ask_later(visitor: Visitor, event: dict[str, Any], fields: Fields, patch: Patch) -> HttpResponse:
    """Show what changes about a date and all later ones, and how many have booked them."""
    path = f"/v1/series/{event['series']}/changes"
    found = await visitor.api.get(path, event=event["id"], what="cancel")  # this date, and all later ones
    dates = [each for each in found["dates"] if each["event"] == event["id"] or not each["by_hand"]]
    preview = {
        "new": changes_in(visitor, event, patch.body),
        "dates": dates,
        "by_hand": [each for each in found["dates"] if each not in dates],
    }
    booked = sum(each["taken"] + each["waiting"] for each in dates)
    return ask(visitor, event, fields, "later_dates", 0, who=str(booked), preview=preview)


def _together(fields: Fields, event: dict[str, Any]) -> MergeResult:
    """The form with what others changed meanwhile. Where a question stands is nothing to ask about."""
    present = fields_of(event)
    if fields[VERSION] == str(event["version"]):
        return MergeResult(present | fields)
    both = merge_form(fields, present)
    both.theirs = {name: text for name, text in both.theirs.items() if not name.endswith(".place")}
    return both


def _placed(faults: dict[str, str], patch: Patch) -> dict[str, str]:
    """Faults by the inputs where they are shown: that of the longest pointer that matches, or of the same
    name."""
    return {_place(pointer, patch): text for pointer, text in faults.items()}


def _place(pointer: str, patch: Patch) -> str:
    at = pointer
    while at:
        if at in patch.places:
            return str(patch.places[at])
        at = at.rpartition("/")[0]
    return pointer.split("/")[1] if "/" in pointer else ""
