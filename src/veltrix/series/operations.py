"""Operations on series: make, list, change and end them, and list their dates."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date
from typing import Any, Final, Protocol

import msgspec

from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain import limits
from veltrix.domain.commands import CloseEvent
from veltrix.domain.event import EventStatus
from veltrix.domain.identifiers import EVENT, SERIES, command_id, is_id
from veltrix.events.copies import body_of
from veltrix.jobs.system_commands import SystemCommands
from veltrix.ports.access import Scope
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports
from veltrix.records.brandings import BrandingStore
from veltrix.records.store import Record
from veltrix.schemas.events import event_out
from veltrix.series.occurrence_generator import SeriesMaker, extra
from veltrix.series.records import Series, SeriesDate
from veltrix.series.recurrence import Calendar, ends, faults_of
from veltrix.series.schemas import (
    SeriesDatePage,
    SeriesIn,
    SeriesOut,
    SeriesPage,
    SeriesSettings,
    calendar_of,
    date_out,
    series_out,
    settings_of,
)
from veltrix.web.cursors import page_size, read_cursor, write_cursor
from veltrix.web.form_merging import merge_patch
from veltrix.web.operations import CURSOR, EVENTS, LIMIT, Operation, Param, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body, invalid_query
from veltrix.web.requests import Answer, Call, fault_of, json_answer, whole_to_int

_decoder = msgspec.json.Decoder(SeriesIn)
_patch_decoder = msgspec.json.Decoder(dict[str, Any])
_SHOWN: Final = Shape(SeriesOut, meaning="The series")
_EXAMPLE: Final = {
    "event": "evt_" + "0" * 32,
    "rule": "FREQ=WEEKLY;BYDAY=TU;UNTIL=20310630",
    "without": ["2031-04-15"],
    "changeable_until": 24,
    "warn": {"people": 5, "days": 3},
}
_PATCH: Final = {"without": ["2031-04-15", "2031-04-22"]}
_FROM: Final = Param(
    "from", "Only dates from this day on, such as `2031-03-01`.", {"type": "string", "format": "date"}
)
_TO: Final = Param("to", "Only dates up to this day.", {"type": "string", "format": "date"})


class SeriesMembers(Protocol):
    """Implemented by `console.common.sessions.SignIns`."""

    async def hand_over_dates(self, organizer: str, series: str, events: Sequence[str]) -> None:
        """Give the members who may work on a series access to these events instead."""


class SeriesOperations:
    """Handlers of series."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        brandings: BrandingStore,
        maker: SeriesMaker,
        members: SeriesMembers | None,
    ) -> None:
        self._members = members
        self._ports = ports
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter
        self._system_commands = system_commands
        self._brandings = brandings
        self._store = maker.store
        self._maker = maker

    @Operation(
        "POST",
        "/v1/series",
        "createSeries",
        "Make a series of an event",
        EVENTS,
        "Each date becomes an event like yours, in the background. `listSeriesDates` shows them.",
        scope=Scope.WRITE,
        keyed=True,
        body=(Shape(SeriesIn, example=_EXAMPLE),),
        answers={201: _SHOWN},
        problems=("unknown_event",),
    )
    async def create(self, call: Call) -> Answer:
        """Store a series, whose dates are then made."""
        call.query()
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        organizer, request = call.organizer_key.organizer, self._submitter.request(call, "POST /v1/series")
        parts = (organizer, request.route, "", request.credential, request.key)
        series_id = SERIES + command_id(parts).partition("_")[2]
        if await self._store.records.get(organizer, series_id) is None:
            await self._add(organizer, series_id, body)
        record = await self._store.find(organizer, series_id)
        return self._answer(record, 201)

    async def _add(self, organizer: str, series_id: str, body: SeriesIn) -> None:
        view = await self._ports.queries.event(body.event) if is_id(EVENT, body.event) else None
        if view is None or view.event.organizer != organizer or view.event.status is EventStatus.CANCELLED:
            raise Problem("unknown_event")
        event, spec = view.event, view.event.spec
        if spec.series is not None and await self._store.records.get(organizer, spec.series.id) is not None:
            raise invalid_body(FaultAt("/event", "in_series"))
        if len(await self._store.all(organizer)) >= limits.SERIES_PER_ORGANIZER_MAX:
            raise invalid_body(FaultAt("/event", "many_series", {"most": limits.SERIES_PER_ORGANIZER_MAX}))
        calendar = self._checked(
            calendar_of(spec.starts_local[: len("2031-03-18T19:00")], body), spec.time_zone
        )
        _check_together(calendar, spec.time_zone, only_together=body.only_together)
        series = Series(
            template=body_of(msgspec.to_builtins(event_out(event, "", full=True)), body.codes),
            model=calendar.starts,
            calendar=calendar,
            dates=[SeriesDate(0, calendar.starts, event.id)],
            next_number=1,
            open=event.status is EventStatus.OPEN if body.open is None else body.open,
            changeable_until=body.changeable_until,
            warn=body.warn,
            only_together=body.only_together,
        )
        now_ms, brandings = self._ports.clock.now_ms(), self._brandings
        await brandings.save(organizer, series_id, await brandings.stored(organizer, event.id))
        record = self._store.records.new(organizer, series_id, series, now_ms, due_ms=now_ms)
        (added,) = await self._store.records.add(record)
        if added:
            await self._maker.tend(record)

    @staticmethod
    def _checked(calendar: Calendar, zone: str) -> Calendar:
        if faults := list(faults_of(calendar, zone)):
            raise invalid_body(*faults)
        return calendar

    @Operation(
        "GET",
        "/v1/series",
        "listSeries",
        "List your series",
        EVENTS,
        scope=Scope.READ,
        by_event=True,
        answers={200: Shape(SeriesPage, meaning="All series")},
    )
    async def listed(self, call: Call) -> Answer:
        """The organizer's series that the caller sees."""
        call.query()
        key = call.organizer_key
        found = [each for each in await self._store.all(key.organizer) if key.sees(each.id)]
        return json_answer(SeriesPage([self._out(each) for each in found]))

    @Operation(
        "GET",
        "/v1/series/{series}",
        "getSeries",
        "Read a series",
        EVENTS,
        scope=Scope.READ,
        by_event=True,
        answers={200: _SHOWN},
        problems=("unknown_series",),
    )
    async def read(self, call: Call) -> Answer:
        """One series."""
        call.query()
        return self._answer(await self._store.find(call.organizer_key.organizer, call.params["series"]))

    @Operation(
        "PATCH",
        "/v1/series/{series}",
        "changeSeries",
        "Change when a series takes place",
        EVENTS,
        "Send the changes as a merge patch (RFC 7396). New dates are made. Of those that are not in the "
        "calendar any more, dates without registrations are deleted; the others stay as `extra`.",
        scope=Scope.WRITE,
        by_event=True,
        body=(
            Shape(dict[str, Any], "application/merge-patch+json", "The changes", SeriesSettings, _PATCH),
            Shape(dict[str, Any], "application/json", "The changes", SeriesSettings, _PATCH),
        ),
        answers={200: _SHOWN},
        problems=("unknown_series",),
    )
    async def change(self, call: Call) -> Answer:
        """Change the settings by a merge patch."""
        call.query()
        patch = whole_to_int(await call.json(_patch_decoder, self._settings.current.body_max_bytes))
        organizer, series_id = call.organizer_key.organizer, call.params["series"]

        def changed(series: Series) -> Series:
            try:
                body = msgspec.convert(merge_patch(settings_of(series), patch), SeriesSettings)
            except msgspec.ValidationError as error:
                raise invalid_body(fault_of(str(error))) from None
            calendar = self._checked(calendar_of(series.calendar.starts, body), series.zone)
            _check_together(calendar, series.zone, only_together=body.only_together)
            return msgspec.structs.replace(
                series,
                calendar=calendar,
                open=body.open,
                changeable_until=body.changeable_until,
                warn=body.warn,
                only_together=body.only_together,
            )

        record = await self._store.change(organizer, series_id, changed)
        await self._maker.tend(record, tidy=True)
        return self._answer(await self._store.find(organizer, series_id))

    @Operation(
        "DELETE",
        "/v1/series/{series}",
        "deleteSeries",
        "Dissolve a series",
        EVENTS,
        "Its events stay, as single events. Cards for it are sold no more.",
        scope=Scope.WRITE,
        by_event=True,
        answers={204: None},
        problems=("unknown_series",),
    )
    async def delete(self, call: Call) -> Answer:
        """Forget a series."""
        call.query()
        organizer, series = call.organizer_key.organizer, call.params["series"]
        found = (await self._store.find(organizer, series)).value
        await self._stop_selling(found.card)
        if self._members is not None:
            events = [*(each.event for each in found.dates), found.card]
            await self._members.hand_over_dates(organizer, series, [each for each in events if each])
        await self._store.remove(organizer, series)
        return Answer(204)

    async def _stop_selling(self, sale: str) -> None:
        """Close the event that sells cards, if there is one. Raises `Problem`."""
        view = await self._ports.queries.event(sale) if sale else None
        if view is None or view.event.status is not EventStatus.OPEN:
            return
        entry, once = await self._event_cache.latest(sale), f"dissolve/{view.event.version}"
        if await self._system_commands.settled(entry, CloseEvent(), "series", once) is None:
            raise Problem("overloaded").retry_after(5)

    @Operation(
        "GET",
        "/v1/series/{series}/dates",
        "listSeriesDates",
        "List the dates of a series",
        EVENTS,
        "With their places. The earliest are first.",
        scope=Scope.READ,
        by_event=True,
        query=(_FROM, _TO, CURSOR, LIMIT),
        answers={200: Shape(SeriesDatePage, meaning="A page")},
        problems=("unknown_series", "bad_cursor"),
    )
    async def dates(self, call: Call) -> Answer:
        """A page of dates."""
        query = call.query("from", "to", "cursor", "limit")
        limit, organizer = page_size(query), call.organizer_key.organizer
        record = await self._store.find(organizer, call.params["series"])
        series, now_ms = record.value, self._ports.clock.now_ms()
        for name in ("from", "to"):
            if name in query and not _is_day(query[name]):
                raise invalid_query(name, "no_day")
        after = read_cursor(query, "series-dates", record.id, str) or ""
        first, last = query.get("from", ""), query.get("to", "9999") + "T99"
        found = sorted(
            (place, each)
            for each in series.dates
            if first <= each.starts < last and (place := f"{each.starts} {each.number:09}") > after
        )
        shown = found[:limit]
        following = write_cursor("series-dates", record.id, shown[-1][0]) if len(found) > limit else None
        left = {each.number for each in extra(series, now_ms)}
        items = [
            date_out(series, each, await self._view(each), now_ms, extra=each.number in left)
            for _, each in shown
        ]
        return json_answer(SeriesDatePage(items, following))

    async def _view(self, date: SeriesDate) -> EventView | None:
        return await self._ports.queries.event(date.event) if date.event else None

    def _out(self, record: Record[Series]) -> SeriesOut:
        return series_out(record, self._settings.current.base_url, self._ports.clock.now_ms())

    def _answer(self, record: Record[Series], status: int = 200) -> Answer:
        return json_answer(self._out(record), status)


def _is_day(text: str) -> bool:
    try:
        return f"{date.fromisoformat(text)}" == text
    except ValueError:
        return False


def _check_together(calendar: Calendar, zone: str, *, only_together: bool) -> None:
    """Raise `Problem` if nobody could book all dates at once."""
    if only_together and not ends(calendar, zone):
        raise invalid_body(FaultAt("/only_together", "endless_together"))
