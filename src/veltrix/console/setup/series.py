"""Series in the console: make one of an event, see all its dates with their numbers, and change when it takes
place."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any, Final
from zoneinfo import ZoneInfo

from veltrix.console.common.course_prices import events_of_course, prices_for
from veltrix.console.common.events import event_of, is_paid, practises
from veltrix.console.common.forms import new_key, price_of
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.setup.recurrence_form import Planned, choice_labels, fields_of, planned, position_labels
from veltrix.domain import limits
from veltrix.formatting.formats import format_month
from veltrix.formatting.number_parsing import parse_count
from veltrix.ports.access import Scope
from veltrix.series.recurrence import LOCAL_TIME_FORMAT, Recurrence, shift_local_time
from veltrix.series.recurrence_text import describe_recurrence, shift_recurrence
from veltrix.site.event.series_page import month_or_default, weeks_of
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse, Sendable
from veltrix.web.url_repair import lenient_query

_ROWS: Final = 50


class SeriesPages:
    """Handlers of these pages."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/repeat", "newSeries", Scope.WRITE)
    @signed_in
    async def ask(self, visitor: Visitor) -> HttpResponse:
        """How the event repeats: weekly, if nothing else is chosen."""
        event = await event_of(visitor)
        if event["series"]:
            return visitor.go(f"/console/series/{event['series']}")
        calendar = Recurrence(event["starts_at"][:16], "FREQ=WEEKLY")
        fields = fields_of(calendar, event["time_zone"]) | {"end": "count", "count": "10"}
        return await self._form(
            visitor, event, calendar, fields | {"open": "1" if event["status"] == "open" else ""}
        )

    @console_page("POST", "/events/{event}/repeat", "makeSeries", Scope.WRITE)
    @signed_in
    async def make(self, visitor: Visitor) -> HttpResponse:
        """Show the dates, and then make the series."""
        fields, event = await visitor.form(), await event_of(visitor)
        calendar = Recurrence(event["starts_at"][:16])
        plan = self._planned(visitor, fields, calendar, event)
        if plan.faults or not _is_sure(fields, plan):
            return await self._form(visitor, event, calendar, fields, plan)
        if plan.dates and not any(ticked for _, ticked in plan.dates):  # the event would be deleted
            refused = plan._replace(faults=[visitor.text["series"]["no_dates"]])
            return await self._form(visitor, event, calendar, fields, refused)
        codes = {each["id"]: fields.get(f"code.{each['id']}", "") for each in event["access_codes"]}
        body = plan.body | _settings(fields) | {"event": event["id"], "codes": codes}
        try:
            made = await visitor.api.post("/v1/series", body, key=fields.get("key", ""))
        except Problem as problem:
            return await self._form(visitor, event, calendar, fields, plan, problem)
        return visitor.go(f"/console/series/{made['id']}", "series_made")

    @console_page("GET", "/series/{series}/calendar", "seriesCalendar", Scope.WRITE)
    @signed_in
    async def calendar(self, visitor: Visitor) -> HttpResponse:
        """When a series takes place, to change it."""
        series = await _series_of(visitor)
        calendar = _calendar_of(series)
        fields = fields_of(calendar, series["time_zone"]) | _settings_shown(series)
        plan = self._planned(visitor, fields, calendar, series)
        return await self._form(visitor, series, calendar, fields, plan)

    @console_page("POST", "/series/{series}/calendar", "changeSeriesCalendar", Scope.WRITE)
    @signed_in
    async def change(self, visitor: Visitor) -> HttpResponse:
        """Show the dates again, or save them."""
        fields, series = await visitor.form(), await _series_of(visitor)
        calendar = _calendar_of(series)
        plan = self._planned(visitor, fields, calendar, series)
        if plan.faults or not _is_sure(fields, plan):
            return await self._form(visitor, series, calendar, fields, plan)
        try:
            await visitor.api.patch(f"/v1/series/{series['id']}", plan.body | _settings(fields))
        except Problem as problem:
            return await self._form(visitor, series, calendar, fields, plan, problem)
        return visitor.go(f"/console/series/{series['id']}", "saved")

    @console_page("GET", "/series/{series}", "series", Scope.READ)
    @signed_in
    async def overview(self, visitor: Visitor) -> HttpResponse:
        """All dates with their numbers: a month as a calendar, and a table from a day on."""
        return await self._overview(visitor, {"visits": "10", "months": "12"})

    async def _overview(
        self, visitor: Visitor, fields: Fields, problem: Problem | None = None
    ) -> HttpResponse:
        """The page, with the form to sell a card. The money of many dates is added up only on request."""
        series, given = await _series_of(visitor), lenient_query(visitor.call.scope)
        today = f"{self._now(series):%Y-%m-%d}"
        month = month_or_default(given.get("month", ""), (series["next_at"] or today)[:7])
        first = datetime.strptime(month, "%Y-%m").replace(tzinfo=UTC).date()
        after = (first + timedelta(days=31)).replace(day=1)
        path = f"/v1/series/{series['id']}/dates"
        in_month = (
            await visitor.api.get(path, **{"from": first, "to": after - timedelta(days=1)}, limit=200)
        )["items"]
        begin = given.get("from") or (today if series["coming"] else min(today, series["starts_at"][:10]))
        rows = await visitor.api.get(path, **{"from": begin}, limit=_ROWS, cursor=given.get("cursor", ""))
        by_day: dict[int, list[dict[str, Any]]] = {}
        for each in in_month:
            by_day.setdefault(int(each["starts_at"][8:10]), []).append(each)
        dated = next((each["event"] for each in [*rows["items"], *in_month] if each["event"]), None)
        event = await visitor.api.get(f"/v1/events/{dated}") if dated else {"categories": []}
        tickets = [each for each in event["categories"] if each["addon_to"] is None]
        drafts = [each for each in rows["items"] if each["status"] == "draft"]
        draft = min(drafts, key=lambda each: bool(each["by_hand"]), default=None)
        usual = shift_recurrence(
            _calendar_of(series), ((each["planned_at"], each["starts_at"]) for each in rows["items"])
        )
        adds_up = "money" in given or len((await visitor.api.get(path, limit=_ROWS + 1))["items"]) <= _ROWS
        sums = (await visitor.api.get(f"/v1/series/{series['id']}/money"))["items"] if adds_up else None
        cards = await visitor.api.get(f"/v1/series/{series['id']}/cards")
        return visitor.page(
            "series.html",
            problem,
            fields=fields,
            faults=visitor.faults(problem) if problem else {},
            cards=cards,
            card_sums=await _money_of_cards(visitor, cards),
            tickets=[] if series["only_together"] else tickets,  # a card would buy a part of a course
            series=series,
            sums=sums,
            event_costs=is_paid(event),
            practising=dated is not None and await practises(visitor, event),
            draft=draft and draft["event"],
            rule=describe_recurrence(usual, visitor.language),
            time=usual.starts[11:],
            month=format_month(first, visitor.language),
            weeks=weeks_of(first),
            by_day=by_day,
            today=today,
            this_month=month,
            before=f"{first - timedelta(days=1):%Y-%m}",
            after=f"{after:%Y-%m}",
            rows=rows["items"],
            more=rows["next_cursor"],
            begin=begin,
            key=new_key(visitor),
        )

    @console_page("GET", "/series/{series}/people", "seriesPeople", Scope.READ)
    @signed_in
    async def people(self, visitor: Visitor) -> Sendable:
        """Everybody who has booked a date, as a spreadsheet."""
        return await visitor.api.send("GET", f"/v1/series/{visitor.call.params['series']}/export")

    @console_page("POST", "/series/{series}", "seriesAction", Scope.WRITE)
    @signed_in
    async def act(self, visitor: Visitor) -> HttpResponse:
        """Dissolve a series, or sell a card for it."""
        fields, series = await visitor.form(), await _series_of(visitor)
        if fields.get("action") == "card":
            return await self._sell(visitor, fields, series["id"])
        if fields.get("action") != "dissolve":
            raise Problem("not_found")
        await visitor.api.ask("DELETE", f"/v1/series/{series['id']}")
        return visitor.go("/console", "series_dissolved")

    async def _sell(self, visitor: Visitor, fields: Fields, series: str) -> HttpResponse:
        body = {name: parse_count(fields.get(name, "")) for name in ("visits", "months")}
        price = price_of(fields | {"lang": visitor.language}, "price")
        try:
            offer = body | {"price": price, "ticket": fields.get("ticket") or None}
            cards = await visitor.api.post(f"/v1/series/{series}/cards", offer, key=fields.get("key", ""))
        except Problem as problem:
            return await self._overview(visitor, fields, problem)
        return visitor.go(f"/console/series/{series}", "card_offered" if cards["open"] else "card_saved")

    def _planned(
        self, visitor: Visitor, fields: Fields, calendar: Recurrence, what: dict[str, Any]
    ) -> Planned:
        words = visitor.text["series"]
        return planned(fields, calendar, what["time_zone"], self._now(what), words, _moved_by(what))

    def _now(self, what: dict[str, Any]) -> datetime:
        """The local time where an event or a series takes place."""
        now_s = self.console.clock.now_ms() / 1000
        return datetime.fromtimestamp(now_s, ZoneInfo(what["time_zone"])).replace(tzinfo=None)

    async def _form(
        self,
        visitor: Visitor,
        what: dict[str, Any],
        calendar: Recurrence,
        fields: Fields,
        plan: Planned | None = None,
        problem: Problem | None = None,
    ) -> HttpResponse:
        """The form about an event or a series, with its dates once they are planned."""
        new = what["id"].startswith("evt_")
        known = {} if new else await _dates_from(visitor, what, self._now(what))
        gone = {at for at, each in known.items() if each["status"] == "cancelled"}
        listed = [] if plan is None or plan.faults else plan.dates
        wanted = [at for at, on in listed if on and at not in gone]
        booked = any(each["taken"] for at, each in known.items() if at not in gone)
        dates = [what] * len(wanted) if new else await _course_of(visitor, what, wanted, self._now(what))
        return visitor.page(
            "repeat.html",
            problem,
            event=what if new else None,
            series=None if new else what,
            fields=fields,
            faults={} if plan is None or not plan.faults else {"rule": plan.faults[0]},
            plan=plan,
            begins={
                at: known[at]["starts_at"] if at in known else shift_local_time(at, _moved_by(what))
                for at, _ in listed
            },
            gone=gone,
            count=len(wanted),
            not_in_course=booked and what["only_together"] and any(at not in known for at in wanted),
            course=prices_for(visitor, dates) if len(dates) > 1 else [],
            choices=choice_labels(calendar, what["time_zone"], visitor.text["series"], visitor.language),
            positions=position_labels(visitor.language),
            key=fields.get("key") or new_key(visitor),
            hours=[2, 12, 24, 48, 72, 168],
            most=limits.SERIES_DATES_MAX,
        )


def _is_sure(fields: Fields, plan: Planned) -> bool:
    """Whether somebody has seen these dates and wants them."""
    return fields.get("step") == "save" and fields.get("for") == plan.body["rule"] and not fields.get("add")


async def _series_of(visitor: Visitor) -> dict[str, Any]:
    series: dict[str, Any] = await visitor.api.get(f"/v1/series/{visitor.call.params['series']}")
    return series


async def _money_of_cards(visitor: Visitor, cards: dict[str, Any]) -> dict[str, Any] | None:
    """What the event that sells the cards has received. None while it is still being counted."""
    if not cards["event"]:
        return None
    summary = await visitor.api.get(f"/v1/events/{cards['event']}/summary")
    return summary["payments"] if summary["complete"] else None


async def _course_of(
    visitor: Visitor, series: dict[str, Any], wanted: list[str], now: datetime
) -> list[dict[str, Any]]:
    """The events of a series as a whole, with the `wanted` dates to come. The last stands for new ones."""
    events = await events_of_course(visitor, series["id"])
    if not events:
        return []
    over = [each for at, each in events.items() if at <= f"{now:{LOCAL_TIME_FORMAT}}"]
    return over + [events.get(at) or events[max(events)] for at in wanted]


async def _dates_from(visitor: Visitor, series: dict[str, Any], now: datetime) -> dict[str, dict[str, Any]]:
    """The dates from today on, by their time in the calendar."""
    path = f"/v1/series/{series['id']}/dates"
    found = await visitor.api.get(path, **{"from": now.date()}, limit=limits.PAGE_MAX_ROWS)
    return {each["planned_at"]: each for each in found["items"]}


def _moved_by(what: dict[str, Any]) -> timedelta:
    """How much later than planned the new dates of a series begin; not at all for an event."""
    return timedelta(minutes=what.get("moved_minutes", 0))


def _calendar_of(series: dict[str, Any]) -> Recurrence:
    return Recurrence(series["starts_at"], series["rule"], tuple(series["dates"]), tuple(series["without"]))


def _settings(fields: Fields) -> dict[str, Any]:
    """What holds for all dates, as the API has it."""
    people, until = fields.get("people", "").strip(), fields.get("changeable_until", "")
    days = fields.get("days", "").strip() or "3"
    return {
        "open": bool(fields.get("open")),
        "only_together": bool(fields.get("only_together")),
        "changeable_until": int(until) if until.isascii() and until.isdigit() else None,
        "warn": {"people": parse_count(people), "days": parse_count(days)} if people else None,
    }


def _settings_shown(series: dict[str, Any]) -> Fields:
    """The same as the form has it."""
    warn, until = series["warn"] or {}, series["changeable_until"]
    return {
        "open": "1" if series["open"] else "",
        "only_together": "1" if series["only_together"] else "",
        "changeable_until": "" if until is None else str(until),
        "people": str(warn.get("people", "")),
        "days": str(warn.get("days", "")),
    }
