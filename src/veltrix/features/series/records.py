"""The stored form of a series (a recurring event), and its store.

A weekly class is stored as a template for its events, the recurrence "every Tuesday", and a list of the
Tuesdays planned so far. Each of these occurrences is an ordinary event with its own tickets, which
`occurrence_generator` creates from the template. If people can only book all occurrences together, the series
is called a course.

Times are local ISO strings such as "2031-03-18T19:00", which sort chronologically.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from hashlib import blake2b
from itertools import groupby
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventSpec, EventStatus, Text
from veltrix.domain.events.local_times import instant_ms, local_time
from veltrix.domain.events.times import EventTime, UnknownTime
from veltrix.domain.identifiers import SERIES, is_id
from veltrix.domain.values import replace
from veltrix.features.series.pass_records import PassSaleStore
from veltrix.features.series.slugs import SeriesSlugs
from veltrix.formats.encoding.change_webhooks import ChangeKind
from veltrix.formats.encoding.wire import encode_spec
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.records.cache import RecordCache
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.recurrence import Recurrence
from veltrix.foundation.web.problems import Problem
from veltrix.ports.errors import Unavailable
from veltrix.ports.registration import Ports

KIND: Final = "series"


class Occurrence(msgspec.Struct, array_like=True):
    """One occurrence of a series. `DateFollower` copies `moved`, `cancelled` and `undated` from its event."""

    number: int
    """A number that is never reused within the series, so that no event is created twice."""
    at: str
    """The local start time according to the recurrence."""
    event: str = ""
    """The id of the occurrence's event; empty until the event is created."""
    fingerprint: str = ""
    """The fingerprint of the event's spec as the series last wrote it. A mismatch reveals a manual edit."""
    problem: str = ""
    """The error code, if the event's creation or last update failed."""
    moved: str = ""
    """The event's actual local start time, if it differs from `at`."""
    left_out: str = ""
    """The event's former status, if it was removed from the recurrence but kept for its registrations."""
    cancelled: bool = False
    undated: bool = False
    """Whether the event was postponed and has got no new date."""

    @property
    def starts(self) -> str:
        """The local start time. An `undated` occurrence keeps its former start, for sorting."""
        return self.moved or self.at

    def starts_ms(self, zone: str) -> EventTime:
        at_ms = instant_ms(self.starts, zone)
        return UnknownTime(at_ms) if self.undated else at_ms

    def is_upcoming_at(self, local: str) -> bool:
        """Whether the start is not before this time. A postponed date is upcoming until it is cancelled."""
        return not self.cancelled if self.undated else self.starts >= local

    def with_start(self, starts_local: str) -> Occurrence:
        """A copy with this actual local start time."""
        # Cut off any seconds, so that the two times are comparable.
        starts = starts_local[: len(self.at)]
        return msgspec.structs.replace(self, moved="" if starts == self.at else starts)

    def synced_with(self, event: Event) -> Occurrence:
        """A copy with the event's current start time and cancellation state."""
        return msgspec.structs.replace(
            self.with_start(event.spec.starts_local),
            cancelled=event.status is EventStatus.CANCELLED,
            undated=not event.spec.has_date(),
        )


class Warn(msgspec.Struct, forbid_unknown_fields=True):
    """Warns you `days` before a date if fewer than `people` have a seat."""

    people: Annotated[int, Meta(ge=1, le=limits.CAPACITY_MAX)]
    days: Annotated[int, Meta(ge=1, le=limits.SERIES_WARN_DAYS_MAX)]


class PassSaleSettings(msgspec.Struct):
    """The settings that the event selling multi-visit passes inherits from the occurrences."""

    fields: dict[str, Any]
    """The inherited fields of the event's request body."""
    tickets: dict[str, dict[str, Any]]
    """The price and VAT of each ticket type, by key."""
    last: str
    """The local start time of the last occurrence; empty if that is not known."""
    on_sale: bool
    locked: list[str] = []
    """The keys of the ticket types that require an access code."""
    codes: dict[str, list[dict[str, Any]]] = {}
    """The `access_codes` and `code_batches`, each with the ticket types it unlocks."""
    memberships: dict[str, str] = {}
    """The id of the membership list that a ticket type requires, by the type's key."""
    zone: str = ""
    """The series' time zone; empty if the stored settings lack it."""

    def pass_membership(self, visit_type_key: str) -> dict[str, Any] | None:
        """Return the `membership` of a pass. A visit needs no proof, so the purchase of the pass does."""
        list_id = self.memberships.get(visit_type_key)
        return None if list_id is None else {"list": list_id, "per_member": 1}


class Series(msgspec.Struct):
    """A stored series. The branding stored under the series' id applies to all its occurrences."""

    template: dict[str, Any]
    """The request body that creates an occurrence's event, once its times are shifted."""
    model: str
    """The scheduled local start time of the occurrence that `template` describes."""
    calendar: Recurrence
    """The rule that says when the series takes place, with its additional and excluded dates."""
    dates: list[Occurrence] = []
    """The occurrences planned so far, including past ones, except those in the archive (`all_dates`)."""
    next_number: int = 1
    open: bool = False
    """Whether new occurrences open for registration immediately."""
    changeable_until: int | None = None
    """How many hours before the start rebooking ends; None if rebooking is not allowed."""
    warn: Warn | None = None
    warned: list[int] = []
    """The numbers of the occurrences whose low-occupancy warning was sent."""
    pass_event: str = msgspec.field(default="", name="card")
    """The id of the event that sells multi-visit passes; empty if there is none."""
    only_together: bool = False
    """Whether the series is a course, which the public can book only as a whole."""
    pass_settings: PassSaleSettings | None = msgspec.field(default=None, name="card_model")
    """The settings with which the event that sells passes was last synced."""
    pass_sync_count: int = msgspec.field(default=0, name="card_changes")
    """How often the event that sells passes has been synced."""
    unannounced: list[tuple[ChangeKind, str]] = []
    """The changes whose webhooks are not queued yet, each with a deduplication key."""
    slug: str = ""
    first_records: list[str] = []
    """The fingerprints of the first event's messages and design, as they were when the series was created."""

    @property
    def zone(self) -> str:
        return str(self.template["time_zone"])

    @property
    def lacks_events(self) -> bool:
        """Whether only the first occurrence is scheduled so far, or some occurrence has no event yet."""
        return len(self.dates) == 1 or not all(occurrence.event for occurrence in self.dates)

    @property
    def moved_by(self) -> timedelta:
        """The offset of new occurrences from their planned time, after the organizer has moved all later
        ones.
        """
        return datetime.fromisoformat(self.template["starts_at"]) - datetime.fromisoformat(self.model)

    @property
    def events(self) -> list[str]:
        """The ids of the occurrences' events, and of the event that sells passes."""
        return [event for event in (*(date.event for date in self.dates), self.pass_event) if event]

    def membership_lists(self) -> dict[str, str]:
        """Return the id of the membership list that each ticket type of new dates requires, by its key."""
        return {
            ticket_type["key"]: ticket_type["membership"]["list"]
            for ticket_type in self.template["categories"]
            if ticket_type.get("membership")
        }

    def ticket_name(self, key: str) -> Text | None:
        """Return a ticket type's title, or None if the type is unknown, or is the only one and needs no
        name.
        """
        title_by_key = {
            ticket_type["key"]: ticket_type["title"]
            for ticket_type in self.template["categories"]
            if ticket_type.get("addon_to") is None
        }
        title = title_by_key.get(key)
        return None if title is None or len(title_by_key) == 1 else Text(title["default"], title["values"])

    def next_start_ms(self, after_ms: int) -> int | None:
        """Return the first known start after this time, without cancelled and excluded occurrences."""
        after = local_time(after_ms, self.zone)
        starts = [
            date.starts
            for date in self.dates
            if date.starts > after and not (date.undated or date.cancelled or date.left_out)
        ]
        return instant_ms(min(starts), self.zone) if starts else None

    def occurrence_of(self, event_id: str) -> Occurrence | None:
        return next((occurrence for occurrence in self.dates if occurrence.event == event_id), None)


class ArchivedYear(msgspec.Struct):
    """The occurrences of one year for which `Series.dates` has no room any more."""

    dates: list[Occurrence]


_NO_SERIES: Final = Series(template={"time_zone": "UTC"}, model="", calendar=Recurrence(""))
"""The cache's sentinel for a series that does not exist, recognizable by its empty `model`."""
_READ_FAILED: Final = Series(template={"time_zone": "UTC"}, model="", calendar=Recurrence(""))
"""The cache's sentinel for a failed read."""


def spec_fingerprint(spec: EventSpec) -> str:
    """A hash of an event's spec, for detecting manual edits. It is stable across releases, like the encoded
    spec."""
    return blake2b(encode_spec(replace(spec, series=None, metadata=())), digest_size=6).hexdigest()


def template_title(template: Mapping[str, Any]) -> Any:
    """The title of a template, in the API's format for translated texts."""
    title = template["title"]
    return title if isinstance(title, dict) else {"default": "en", "values": {"en": title}}


def _with_dates(dates: Sequence[Occurrence], year: ArchivedYear | None) -> ArchivedYear:
    by_number = {occurrence.number: occurrence for occurrence in (*(year.dates if year else ()), *dates)}
    return ArchivedYear(list(by_number.values()))


class SeriesStore:
    def __init__(self, ports: Ports, signer: Signer) -> None:
        self.records: RecordStore[Series] = RecordStore(ports.documents, signer, ports.entropy, KIND, Series)
        self._cache = RecordCache(self.records, ports.clock, _NO_SERIES, on_error=_READ_FAILED)
        self._archive: RecordStore[ArchivedYear] = RecordStore(
            ports.documents, signer, ports.entropy, "series_archive", ArchivedYear
        )
        self._ports = ports
        self.slugs = SeriesSlugs(ports, signer)
        self.pass_sales = PassSaleStore(ports, signer)

    async def find(self, organizer: str, series_id: str) -> Record[Series]:
        """An organizer's series. Raises `Problem` unknown_series."""
        record = await self.records.get(organizer, series_id) if is_id(SERIES, series_id) else None
        if record is None:
            raise Problem("unknown_series")
        return record

    async def get_cached(self, organizer: str, series_id: str) -> Series | None:
        """Return a series from a cache that is at most a few seconds old, or None if it does not exist.

        Raises `Unavailable` if the store cannot be read, so that a course is never mistaken for separate
        events.
        """
        cached = await self._cache.get(organizer, series_id)
        if cached is _READ_FAILED:
            raise Unavailable("the series cannot be read")
        if cached.only_together and cached.lacks_events:
            # Another process may have completed the course, and each booking must include all its events.
            cached = await self._cache.latest(organizer, series_id)
        return cached if cached.model else None

    async def exists(self, organizer: str, series_id: str) -> bool:
        """Whether the series exists, according to the cache."""
        return await self.get_cached(organizer, series_id) is not None

    async def title_of(self, organizer: str, series_id: str) -> Text | None:
        series = await self.get_cached(organizer, series_id)
        return None if series is None else Text(**template_title(series.template))

    async def delete(self, organizer: str, series_id: str) -> None:
        await self.slugs.release(organizer, series_id)
        for year in await self._archived_years(organizer, series_id):
            await self._archive.remove(organizer, year.id)
        await self.records.remove(organizer, series_id)
        self._cache.invalidate(organizer, series_id)

    async def list_all(self, organizer: str) -> Sequence[Record[Series]]:
        """All series of an organizer, the newest first."""
        return await self.records.page(organizer, limits.SERIES_PER_ORGANIZER_MAX)

    async def list_recent(self, organizer: str) -> Sequence[Record[Series]]:
        """The series with an occurrence that is upcoming or still in calendar feeds, the newest first."""
        oldest_day = local_day(
            self._ports.clock.now_ms() - limits.LISTED_PAST_DAYS * limits.DAY_MS, "UTC"
        ).isoformat()
        return await self.records.load_current(
            organizer, lambda series: any(date.is_upcoming_at(oldest_day) for date in series.value.dates)
        )

    async def events_of(self, organizer: str, series_id: str) -> list[str]:
        record = await self.records.get(organizer, series_id) if is_id(SERIES, series_id) else None
        return await self.all_events(record) if record else []

    async def series_ids_by_event(self, organizer: str) -> dict[str, str]:
        return {
            event: record.id
            for record in await self.list_all(organizer)
            for event in await self.all_events(record)
        }

    async def all_events(self, record: Record[Series]) -> list[str]:
        """Return `Series.events`, including those of the archived occurrences."""
        return msgspec.structs.replace(record.value, dates=await self.all_dates(record)).events

    async def all_dates(self, record: Record[Series]) -> list[Occurrence]:
        """Return every occurrence that the series has had, including the archived ones."""
        series = record.value
        if series.next_number <= limits.SERIES_KEPT_DATES_MAX:
            return series.dates
        years = await self._archived_years(record.document.organizer, record.id)
        archived = (occurrence for year in years for occurrence in year.value.dates)
        # An occurrence is archived before it leaves the series, so both may have it.
        by_number = {occurrence.number: occurrence for occurrence in (*archived, *series.dates)}
        return sorted(by_number.values(), key=lambda occurrence: occurrence.at)

    async def archive_oldest(self, organizer: str, series_id: str, series: Series) -> Series:
        """Archive the occurrences that exceed the series' room, and return the series without them."""
        oldest = series.dates[: -limits.SERIES_KEPT_DATES_MAX]
        for year, dates in groupby(oldest, lambda occurrence: occurrence.at[:4]):
            await self._archive.update(
                organizer,
                f"{series_id}-{year}",
                partial(_with_dates, list(dates)),
                self._ports.clock.now_ms(),
                about=series_id,
            )
        return msgspec.structs.replace(series, dates=series.dates[len(oldest) :])

    async def _archived_years(self, organizer: str, series_id: str) -> list[Record[ArchivedYear]]:
        return await self._archive.page(organizer, limits.PAGE_MAX_ROWS, about=series_id)

    async def course_events(self, event: Event, *, limit: int = 0) -> Mapping[str, Event]:
        """Return the events of this event's course by id, at most the earliest `limit` (0 for all).

        The result is empty if the event is sold on its own. So that nobody books half a course, it includes
        upcoming drafts, and has the key "" (with `event` as a placeholder) if an upcoming occurrence has no
        event yet.
        """
        membership = event.spec.series
        series = None if membership is None else await self.get_cached(event.organizer, membership.id)
        if series is None or not series.only_together or series.occurrence_of(event.id) is None:
            return {}
        now_ms = self._ports.clock.now_ms()
        events = dict[str, Event]()
        for occurrence in sorted(series.dates, key=lambda occurrence: occurrence.starts):
            if limit and len(events) == limit:
                break
            if occurrence.left_out:
                continue
            if not occurrence.event:
                if instant_ms(occurrence.at, series.zone) > now_ms:
                    events[""] = event
                continue
            view = await self._ports.queries.event(occurrence.event)
            if view is None or view.event.status is EventStatus.CANCELLED:
                continue
            if view.event.status is not EventStatus.DRAFT or not view.event.spec.has_begun(now_ms):
                events[view.event.id] = view.event
        return events

    async def first_of_course(self, event: Event) -> Event | None:
        """The first occurrence of a course that is sold only as a whole; None if this event is sold alone."""
        if event.spec.series is None:
            return None
        # Two events suffice to tell whether the course has any besides this one. If not, the event is sold
        # alone.
        earliest = await self.course_events(event, limit=2)
        if not earliest.keys() - {event.id}:
            return None
        return min(earliest.values(), key=lambda occurrence: occurrence.spec.planned_start_ms())

    async def is_sold_individually(self, event: Event) -> bool:
        """Whether the public can book or cancel the event alone."""
        return event.spec.series is None or await self.first_of_course(event) is None

    async def with_current_dates(self, series: Series, *event_ids: str) -> Series:
        """Return the series with the current state of these events, which the reaction may not have seen."""
        views = {event_id: await self._ports.queries.event(event_id) for event_id in event_ids if event_id}
        dates = [
            date.synced_with(view.event) if (view := views.get(date.event)) else date for date in series.dates
        ]
        return msgspec.structs.replace(series, dates=dates)

    async def refresh_dates(self, organizer: str, series_id: str, *event_ids: str) -> Record[Series] | None:
        """Copy the current state of these events to their occurrences, and return the series if it exists.

        The events are read again after each write, in case they have changed meanwhile.
        """
        while record := await self.records.get(organizer, series_id):
            refreshed = await self.with_current_dates(record.value, *event_ids)
            if refreshed == record.value:
                break
            await self.records.change(record, refreshed, due_ms=self._ports.clock.now_ms())
            self._cache.invalidate(organizer, series_id)
        return record

    async def update(
        self, organizer: str, series_id: str, change: Callable[[Series], Series], due_ms: int | None = None
    ) -> Record[Series]:
        """Apply `change` to a series, and retry on concurrent updates. `due_ms` is when the occurrence
        generator should next process it. Raises `Problem` unknown_series."""
        while True:
            record = await self.find(organizer, series_id)
            fields = {} if due_ms is None else {"due_ms": due_ms}
            changed = await self.records.change(record, change(record.value), **fields)
            if changed is not None:
                self._cache.invalidate(organizer, series_id)
                return changed
