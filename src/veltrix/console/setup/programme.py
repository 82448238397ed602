"""The page for an event's programme: a row for each item."""

from __future__ import annotations

from datetime import date
from typing import Any, Final

from veltrix.console.common.events import event_of
from veltrix.console.common.forms import new_key
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.setup.question_rows import plain, worded
from veltrix.domain import limits
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

_EMPTY_ROWS: Final = 6
_NAMES: Final = ("time", "title", "details")
_MORNING: Final = "05:00"
"""What begins before belongs to the night of the day before."""


class ProgrammePages:
    """Handlers of the page and its form."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/programme", "programme", Scope.READ)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """The programme as it is."""
        event = await event_of(visitor)
        return self._page(visitor, event, fields_of(event), len(event["programme"]) + _EMPTY_ROWS)

    @console_page("POST", "/events/{event}/programme", "saveProgramme", Scope.WRITE)
    @signed_in
    async def save(self, visitor: Visitor) -> HttpResponse:
        """Save it, or show more rows. Rows without any text are left out."""
        fields, event = await visitor.form(), await event_of(visitor)
        rows = min(limits.PROGRAMME_MAX, sum(name.endswith(".title") for name in fields))
        if "more" in fields:
            return self._page(visitor, event, fields, min(limits.PROGRAMME_MAX, rows + _EMPTY_ROWS))
        items, places = items_of(fields, event, rows)
        version = fields.get("version", "")
        try:
            await visitor.api.patch(
                f"/v1/events/{event['id']}",
                {"programme": items},
                key=fields.get("key", ""),
                version=int(version) if version.isdecimal() else None,
            )
        except Problem as problem:
            return self._page(visitor, event, fields, rows, problem, places)
        return visitor.go(f"/console/events/{event['id']}/programme", "saved")

    @staticmethod
    def _page(
        visitor: Visitor,
        event: dict[str, Any],
        fields: Fields,
        rows: int,
        problem: Problem | None = None,
        places: list[int] | None = None,
    ) -> HttpResponse:
        faults: dict[str, str] = {}
        for pointer, text in ({} if problem is None else visitor.faults(problem)).items():
            _, _, index, name, *_ = [*pointer.split("/"), "", ""]
            if index.isdecimal() and places:
                faults[f"r{places[int(index)]}.{name}"] = text
        first, last = (date.fromisoformat(event[name][:10]) for name in ("starts_at", "ends_at"))
        days = (last - first).days + 1
        latest = max((each["day"] for each in event["programme"]), default=1)
        return visitor.page(
            "programme.html", problem, event=event, fields=fields, rows=range(rows), faults=faults,
            days=range(1, min(max(days, latest), limits.PROGRAMME_DAYS_MAX) + 1), key=new_key(visitor),
        )  # fmt: skip


def fields_of(event: dict[str, Any]) -> Fields:
    """The form's fields as the event has them."""
    fields: Fields = {}
    for row, each in enumerate(event["programme"]):
        fields |= {f"r{row}.day": str(each["day"]), f"r{row}.time": each["time"], f"r{row}.was": str(row)}
        fields |= {f"r{row}.{name}": plain(each[name]) for name in ("title", "details")}
    return fields


def items_of(fields: Fields, event: dict[str, Any], rows: int) -> tuple[list[dict[str, Any]], list[int]]:
    """The items in the form by their time, and the row of each. Translations stay."""
    found: list[tuple[str, int, dict[str, Any]]] = []
    for row in range(rows):
        given = {name: fields.get(f"r{row}.{name}", "").strip() for name in _NAMES}
        if not any(given.values()):
            continue
        was = fields.get(f"r{row}.was", "")
        known = event["programme"][int(was)] if was.isdecimal() and int(was) < len(event["programme"]) else {}
        day = fields.get(f"r{row}.day", "1")
        item = {
            "time": given["time"],
            "title": worded(known.get("title"), given["title"], event) or "",
            "details": worded(known.get("details"), given["details"], event),
            "day": int(day) if day.isdecimal() else 1,
        }
        night = "1" if given["time"] < _MORNING else "0"
        found.append((f"{item['day']:03}{night}{given['time']}", row, item))
    found.sort(key=lambda each: each[0])
    return [item for _, _, item in found], [row for _, row, _ in found]
