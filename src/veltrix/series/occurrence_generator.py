"""Makes the events of a series' dates, in a background job.

A date is first planned, with a number of its own, and its event is made by a request whose Idempotency-Key
has that number. So whoever repeats the work after a crash gets the same event. A series that needs something
is due: every registration process looks for such series.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final, Protocol
from zoneinfo import ZoneInfo

import msgspec

from veltrix.domain import limits
from veltrix.domain.event import Event, EventStatus, OfSeries, Text, instant_ms
from veltrix.events.copies import moved_event, mover, planned_messages
from veltrix.jobs.api_requests import JobRequests
from veltrix.jobs.runner import JobContext, JobKind, Jobs
from veltrix.observability.logging import get_logger
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import PortError
from veltrix.ports.queries import EventView, Filter
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.records.brandings import BrandingStore, StoredBranding
from veltrix.records.store import Record
from veltrix.series.occupancy import too_few
from veltrix.series.records import KIND, Series, SeriesDate, SeriesStore, mark_of
from veltrix.series.recurrence import LOCAL, dates_of, ends, later
from veltrix.web.problems import Problem

_log = get_logger("registration")
_READ: Final = 20
_SLUGS_TRIED: Final = 20
_TAKEN: Final = ("slug_taken", "key_reused")


class GenerationParams(msgspec.Struct):
    """The series whose occurrences to create. `prune`: also remove those that left its calendar."""

    series: str
    prune: bool = msgspec.field(default=False, name="tidy")


class GenerationProgress(msgspec.Struct, omit_defaults=True):
    """The numbers of the occurrences that were created or refused."""

    tried: list[int] = []


_Context = JobContext[GenerationParams, GenerationProgress]


def key_of(organizer: str, series: str) -> ApiKey:
    """The key with which a series calls operations. It is always the same, whoever made the series."""
    return ApiKey(series, organizer, frozenset({Scope.WRITE}), "", 0)


def now_there(series: Series, now_ms: int) -> datetime:
    """The local time where a series takes place."""
    return datetime.fromtimestamp(now_ms / 1000, ZoneInfo(series.zone)).replace(tzinfo=None)


def planned(series: Series, now_ms: int) -> Series:
    """The series with all dates that it must have by now."""
    known = {each.at for each in series.dates}
    wanted = dates_of(series.calendar, series.zone, now_there(series, now_ms), limits.SERIES_AHEAD_DAYS)
    new = [at for each in wanted[: limits.SERIES_DATES_MAX] if (at := f"{each:{LOCAL}}") not in known]
    if not new:
        return series
    added = [
        SeriesDate(number, at).beginning(later(at, series.moved_by))
        for number, at in enumerate(new, series.next_number)
    ]
    # Those that are long over are forgotten here, and their events stay.
    dates = sorted([*series.dates, *added], key=lambda each: each.at)[-2 * limits.SERIES_DATES_MAX :]
    return msgspec.structs.replace(series, dates=dates, next_number=series.next_number + len(new))


def body_at(series: Series, at: str) -> dict[str, Any]:
    """The request for the event at a time of the calendar."""
    by = datetime.fromisoformat(at) - datetime.fromisoformat(series.model)
    slug, day = series.template["slug"], at[:10]
    if sum(each.at[:10] == day for each in series.dates) > 1:
        day = f"{day}-{at[11:].replace(':', '')}"
    begin = slug[: limits.SLUG_MAX_CHARS - len(day) - len("-00-")]
    return moved_event(series.template, by) | {"slug": f"{begin}-{day}"}


class PassSync(Protocol):
    """Implemented by `series.passes.sync`."""

    async def follow(self, record: Record[Series]) -> None:
        """Update the event that sells a series' passes, if its occurrences have changed."""


class LowBookingAlerts(Protocol):
    """Implemented by `console.access.low_booking_alerts`."""

    async def warn(self, organizer: str, series: str, title: Text, dates: Sequence[EventView]) -> None:
        """Warn the organizer that too few people have booked these occurrences. Idempotent."""


class SeriesMaker:
    """Plans and makes dates."""

    def __init__(
        self,
        ports: Ports,
        brandings: BrandingStore,
        notification: NotificationPorts | None,
        jobs: Jobs,
        store: SeriesStore,
        requests: JobRequests,
        pass_sync: PassSync,
        alerts: LowBookingAlerts | None,
    ) -> None:
        self.store = self._store = store
        self._ports = ports
        self._brandings = brandings
        self._notification = notification
        self._jobs = jobs
        self.requests = self._requests = requests
        self._pass_sync = pass_sync
        self._alerts = alerts
        self.job_kind = JobKind(KIND, GenerationParams, GenerationProgress, self.step)

    async def run(self) -> None:
        """Look for series that need something, until cancelled."""
        while True:
            try:
                await self.look()
            except PortError as error:
                _log.warning("series_not_read", error=str(error))
            await asyncio.sleep(limits.SERIES_LOOK_S)

    async def look(self) -> None:
        """Plan the dates of all series that are due."""
        while found := await self._store.records.due(self._ports.clock.now_ms(), _READ):
            for record in found:
                await self.tend(record)

    async def tend(self, record: Record[Series], *, tidy: bool = False) -> None:
        """Plan a series' dates, and have those made that have no event yet. `tidy`: its calendar has changed,
        so events that it does not have any more are removed, if nobody has registered.
        """
        now_ms, organizer = self._ports.clock.now_ms(), record.document.organizer
        series = planned(record.value, now_ms)
        left = unmade(series, now_ms)
        waits = any(not each.problem for each in left)
        if not waits:  # one mail is for all
            series = await self._warned(organizer, record.id, series, now_ms)
        due_ms = now_ms + limits.SERIES_AGAIN_MS if waits else self._next_ms(series, now_ms)
        changed = await self._store.records.change(record, series, due_ms=due_ms)
        if changed is None and tidy:  # whoever was faster does not tidy
            await self.tend(await self._store.find(organizer, record.id), tidy=True)
        elif changed is not None and (left or tidy):
            params = GenerationParams(record.id, prune=tidy)
            once = f"{record.id} {changed.document.version}"
            await self._jobs.start(key_of(organizer, record.id), self.job_kind, params, once=once)
        if changed is not None:
            await self.dates_changed(changed)

    async def dates_changed(self, record: Record[Series]) -> None:
        """Let the cards of a series have what is new about its dates."""
        await self._pass_sync.follow(record)

    async def _warned(self, organizer: str, series_id: str, series: Series, now_ms: int) -> Series:
        """Warn the organizer of dates that too few have booked, once of each."""
        few = dict[int, EventView]()
        if series.warn is None or self._alerts is None:
            return series
        last = f"{now_there(series, now_ms) + timedelta(days=series.warn.days + 1):{LOCAL}}"
        for each in coming(series, now_ms):
            if each.event and each.starts <= last and each.number not in series.warned:
                view = await self._ports.queries.event(each.event)
                if view is not None and too_few(series, view, now_ms):
                    few[each.number] = view
        if not few:
            return series
        await self._alerts.warn(organizer, series_id, Text(**title_of(series.template)), list(few.values()))
        return msgspec.structs.replace(series, warned=[*series.warned, *few][-limits.SERIES_DATES_MAX :])

    async def date_changed(self, event: Event) -> None:
        """Remember when a date begins that somebody moved, or that it is cancelled. Cards follow, also when
        it was opened."""
        series = event.spec.series
        found = None if series is None else await self._store.records.get(event.organizer, series.id)
        date = None if found is None else found.value.of_event(event.id)
        if found is None or date is None:
            return
        if date.like(event) != date:
            await self.change_date(event.organizer, found.id, date.number, lambda each: each.like(event))
            found = await self._store.find(event.organizer, found.id)
        await self.dates_changed(found)

    async def change_date(
        self, organizer: str, series_id: str, number: int, change: Callable[[SeriesDate], SeriesDate]
    ) -> None:
        """Change what a series knows of a date. It is looked at soon, because a warning may be due now."""

        def changed(now: Series) -> Series:
            dates = [change(each) if each.number == number else each for each in now.dates]
            return msgspec.structs.replace(now, dates=dates)

        await self._store.change(organizer, series_id, changed, self._ports.clock.now_ms())

    async def step(self, context: _Context) -> int | None:
        """Make the next dates, and save them."""
        series_id, job = context.params.series, context.job
        try:
            series = (await self._store.find(context.organizer, series_id)).value
        except Problem:  # it was deleted
            return None
        tried = set(context.progress.tried)
        now_ms = self._ports.clock.now_ms()
        left = [each for each in unmade(series, now_ms) if each.number not in tried]
        job.total = job.done + len(left)
        await context.give_way()
        some = left[: min(limits.SERIES_CHUNK, self._jobs.requests_at_once)]
        made = await asyncio.gather(*(self._make(context, series_id, series, each) for each in some))
        for each in made:
            context.count("refused" if each.problem else "done")
        if made:
            await self._save(context.organizer, series_id, made, last=len(made) == len(left))
            context.progress.tried = sorted(tried | {each.number for each in made})
            return 0
        if context.params.prune:
            await self._tidy(context, series_id, series)
        return None

    async def _tidy(self, context: _Context, series_id: str, series: Series) -> None:
        """Remove the dates that are in the calendar no more. Those that somebody has registered for are only
        closed, until they are in it again."""
        now_ms, gone = self._ports.clock.now_ms(), set[int]()
        left_out = {each.number for each in extra(series, now_ms)}
        for each in coming(series, now_ms):
            if each.number in left_out:
                await context.give_way()
                if not each.event or await self._removed(context, each.event):
                    gone.add(each.number)
                else:
                    await self._leave_out(context, series_id, each)
            elif each.left_out:
                await self._take_back(context, series_id, each)

        def change(now: Series) -> Series:
            return msgspec.structs.replace(now, dates=[each for each in now.dates if each.number not in gone])

        if gone:
            await self._store.change(context.organizer, series_id, change)

    async def _leave_out(self, context: _Context, series_id: str, date: SeriesDate) -> None:
        """Stop selling a date. Its status is saved first, so that a crash does not lose it."""
        view = await self._ports.queries.event(date.event)
        if view is None:
            return
        if not date.left_out:
            marked = partial(msgspec.structs.replace, left_out=view.event.status.value)
            await self.change_date(context.organizer, series_id, date.number, marked)
        if view.event.status is EventStatus.OPEN:
            await self._done(context, "close", date.event)

    async def _take_back(self, context: _Context, series_id: str, date: SeriesDate) -> None:
        """Sell a date again, if it was sold before."""
        if date.left_out == EventStatus.OPEN:
            await self._done(context, "open", date.event)
        unmarked = partial(msgspec.structs.replace, left_out="")
        await self.change_date(context.organizer, series_id, date.number, unmarked)

    async def _done(self, context: _Context, action: str, event: str) -> None:
        """Open or close an event, unless that is refused, as when it was cancelled meanwhile."""
        try:
            await self._requests.ask(context, "POST", f"/v1/events/{event}/{action}", key=f"{action}-{event}")
        except Problem as problem:
            if problem.may_pass:
                raise

    async def _removed(self, context: _Context, event: str) -> bool:
        """Whether an event is gone. One that somebody has registered for stays."""
        queries, path = self._ports.queries, f"/v1/events/{event}"
        view = await queries.event(event)
        if view is None:
            return True
        if await queries.registrations(Filter(event), -1, 1):
            return False
        try:
            if view.event.status in (EventStatus.OPEN, EventStatus.CLOSED):
                await self._requests.ask(context, "POST", f"{path}/cancel", key=f"cancel-{event}")
            await self._requests.ask(context, "DELETE", path, key=f"delete-{event}")
        except Problem as problem:
            if problem.may_pass:
                raise
            return False  # somebody registered just now
        return True

    async def _save(self, organizer: str, series: str, made: Sequence[SeriesDate], *, last: bool) -> None:
        """Store what was made. If a series was left without its date meanwhile, the event stays. After the
        `last` ones it is looked at soon, because warnings have waited for them."""
        by_number = {each.number: each for each in made}

        def change(now: Series) -> Series:
            dates = [by_number.get(each.number, each) for each in now.dates]
            return msgspec.structs.replace(now, dates=dates)

        is_whole = last and not any(each.problem for each in made)
        due_ms = self._ports.clock.now_ms() if is_whole else None
        await self._store.change(organizer, series, change, due_ms)

    async def _make(self, context: _Context, series_id: str, series: Series, date: SeriesDate) -> SeriesDate:
        """The date with its event."""
        try:
            event = date.event or await self._created(context, series_id, series, date)
            if date.event:
                await self._join(context, series_id, date)
            view = await self._ports.queries.event(event)
            if view is None:
                return SeriesDate(date.number, date.at, event, "-", moved=date.moved)
            spec = view.event.spec
            return SeriesDate(date.number, date.at, event, mark_of(spec)).beginning(spec.starts_local)
        except Problem as problem:
            if problem.may_pass:
                raise  # the step is repeated
            return msgspec.structs.replace(date, problem=problem.code)

    async def _join(self, context: _Context, series_id: str, date: SeriesDate) -> None:
        """Let an event that was there before belong to the series."""
        path, once = f"/v1/events/{date.event}", f"{series_id}-{date.number}-join"
        await self._requests.ask(context, "PATCH", path, {}, once=once, series=OfSeries(series_id))

    async def _created(self, context: _Context, series_id: str, series: Series, date: SeriesDate) -> str:
        """A new event. Its address has the day, and a number if that is taken."""
        body, name = body_at(series, date.at), f"{series_id}-{date.number}"
        slug = body["slug"]
        for turn in range(_SLUGS_TRIED):
            wanted = slug if not turn else f"{slug}-{turn + 1}"
            try:
                made = await self._requests.ask(
                    context, "POST", "/v1/events", body | {"slug": wanted}, once=f"{name}-{turn}",
                    series=OfSeries(series_id),
                )  # fmt: skip
                event: str = made["id"]
            except Problem as problem:
                if problem.code not in _TAKEN:
                    raise
                found = await self._made_before(context.organizer, wanted, series_id, series)
                if found is None:
                    continue
                event = found
            look = StoredBranding(same_as=series_id)
            await self._brandings.save(context.organizer, event, look)
            await self._copy_messages(context, series, date, event)
            if series.open:
                await self._requests.ask(context, "POST", f"/v1/events/{event}/open", once=f"{name}-open")
            return event
        raise Problem("slug_taken")

    async def _copy_messages(self, context: _Context, series: Series, date: SeriesDate, event: str) -> None:
        """Plan the messages of the date before for this one too."""
        earlier = [each for each in series.dates if each.event and each.at != date.at]
        if self._notification is None or not earlier:
            return
        like = max(earlier, key=lambda each: (each.at < date.at, each.at))
        listed = await self._requests.ask(context, "GET", f"/v1/events/{like.event}/messages")
        move = mover(series.zone, datetime.fromisoformat(date.at) - datetime.fromisoformat(like.at))
        for number, message in enumerate(planned_messages(listed["items"], move)):
            path, once = f"/v1/events/{event}/messages", f"{event}-message-{number}"
            await self._requests.ask(context, "POST", path, message, once=once)

    async def _made_before(self, organizer: str, slug: str, series_id: str, series: Series) -> str | None:
        """The event with this address, if a process made it for this date, and died before it was saved."""
        view = await self._ports.queries.event_by_slug(organizer, slug)
        if view is None or view.event.spec.series is None or view.event.spec.series.id != series_id:
            return None
        return None if series.of_event(view.event.id) else view.event.id

    def _next_ms(self, series: Series, now_ms: int) -> int:
        """When to look at the series next: some times a day, until its last date is over. Also when a
        warning is due, and often from then on, because people may cancel."""
        last = max((each.starts for each in series.dates), default="")
        over = ends(series.calendar, series.zone) and last < f"{now_there(series, now_ms) - _DAY:{LOCAL}}"
        if over:
            return 0
        usual_ms = now_ms + limits.SERIES_TEND_MS
        watched = next((each for each in going_on(series, now_ms) if each.number not in series.warned), None)
        if series.warn is None or watched is None:
            return usual_ms
        warn_ms = instant_ms(watched.starts, series.zone) - series.warn.days * limits.DAY_MS
        return min(usual_ms, warn_ms) if warn_ms > now_ms else now_ms + limits.SERIES_AGAIN_MS


_DAY: Final = timedelta(days=1)


def unmade(series: Series, now_ms: int) -> list[SeriesDate]:
    """The dates to come for which something is still to be done."""
    return [each for each in coming(series, now_ms) if not each.made]


def extra(series: Series, now_ms: int) -> list[SeriesDate]:
    """The dates to come that the calendar does not have any more."""
    # `coming` has those of this minute, too.
    there = now_there(series, now_ms).replace(second=0, microsecond=0) - timedelta(seconds=1)
    wanted = {
        f"{at:{LOCAL}}" for at in dates_of(series.calendar, series.zone, there, limits.SERIES_AHEAD_DAYS)
    }
    now = f"{now_there(series, now_ms):{LOCAL}}"
    return [each for each in coming(series, now_ms) if each.at not in wanted and each.at >= now]


def title_of(template: Mapping[str, Any]) -> Any:
    """The title of a template, as the API shows texts."""
    title = template["title"]
    return title if isinstance(title, dict) else {"default": "en", "values": {"en": title}}


def coming(series: Series, now_ms: int) -> list[SeriesDate]:
    """The dates that have not begun yet, the earliest first. One that was moved counts where it is now."""
    now = f"{now_there(series, now_ms):{LOCAL}}"
    return sorted((each for each in series.dates if each.starts >= now), key=lambda each: each.starts)


def going_on(series: Series, now_ms: int) -> list[SeriesDate]:
    """The dates to come that are not cancelled."""
    return [each for each in coming(series, now_ms) if not each.cancelled]


def public_dates(series: Series, now_ms: int) -> list[SeriesDate]:
    """The dates to come that visitors may be shown: they have an event, and are in the calendar."""
    return [each for each in coming(series, now_ms) if each.event and not each.left_out]
