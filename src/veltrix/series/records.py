"""Series as they are stored: a template, a calendar, and their dates, each with the event that was made for
it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from hashlib import blake2b
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, EventSpec, EventStatus, Text, instant_ms
from veltrix.domain.identifiers import SERIES, is_id
from veltrix.encoding.wire import encode_spec
from veltrix.ports.registration import Ports
from veltrix.records.cache import RecentRecords
from veltrix.records.store import Record, Records
from veltrix.series.recurrence import Calendar
from veltrix.web.problems import Problem

KIND: Final = "series"


class SeriesDate(msgspec.Struct, array_like=True):
    """A date of a series: `at` is its local time by the calendar. Its `number` is never used again, so that
    nothing makes its event twice.

    `made` is what the series has made of the event, see `mark_of`: if it is another one now, somebody changed
    the date by hand. `problem` is the code of the problem why there is no event yet. `moved` is the local
    time when the event begins, if that is another one.

    `left_out` is the status that its event had when the date left the calendar, and stayed for its people.
    """

    number: int
    at: str
    event: str = ""
    made: str = ""
    problem: str = ""
    moved: str = ""
    left_out: str = ""
    cancelled: bool = False

    @property
    def starts(self) -> str:
        """The local time when it begins."""
        return self.moved or self.at

    def beginning(self, starts_local: str) -> SeriesDate:
        """The same date, with the local time when its event begins."""
        starts = starts_local[: len(self.at)]
        return msgspec.structs.replace(self, moved="" if starts == self.at else starts)

    def like(self, event: Event) -> SeriesDate:
        """The same date, with when its event begins and whether it is cancelled."""
        cancelled = self.cancelled or event.status is EventStatus.CANCELLED
        return msgspec.structs.replace(self.beginning(event.spec.starts_local), cancelled=cancelled)


class Warn(msgspec.Struct, forbid_unknown_fields=True):
    """Warns you `days` before a date if fewer than `people` have a place."""

    people: Annotated[int, Meta(ge=1, le=limits.CAPACITY_MAX)]
    days: Annotated[int, Meta(ge=1, le=limits.SERIES_WARN_DAYS_MAX)]


class CardModel(msgspec.Struct):
    """What the event that sells cards takes from the dates: some `fields` of its request, the price and VAT
    of the `tickets` by their keys, when the `last` date begins, if there is one, and whether any is open."""

    fields: dict[str, Any]
    tickets: dict[str, dict[str, Any]]
    last: str
    on_sale: bool


class Series(msgspec.Struct):
    """A series. New dates are made as `template` says, the request for an event at the time `model` of the
    calendar. The branding of its id is that of all its dates.

    `open`: new dates take registrations at once. `changeable_until`: so many hours before the start, people
    can change to another date; None is never. `warned` are the numbers of dates that nobody is warned of
    again. `card` is the event that sells cards for the dates; it was made like `card_model`, which has
    changed `card_changes` times. `only_together`: the public books all dates, or none.
    """

    template: dict[str, Any]
    model: str
    calendar: Calendar
    dates: list[SeriesDate] = []
    next_number: int = 1
    open: bool = False
    changeable_until: int | None = None
    warn: Warn | None = None
    warned: list[int] = []
    card: str = ""
    only_together: bool = False
    card_model: CardModel | None = None
    card_changes: int = 0

    @property
    def zone(self) -> str:
        """The time zone of its calendar."""
        return str(self.template["time_zone"])

    @property
    def moved_by(self) -> timedelta:
        """How much later than the calendar says new dates begin, since all later ones were moved."""
        return datetime.fromisoformat(self.template["starts_at"]) - datetime.fromisoformat(self.model)

    def ticket_name(self, key: str) -> Text | None:
        """The name of a kind of ticket; None if there is only one, so that nobody needs it."""
        tickets = {
            each["key"]: each["title"] for each in self.template["categories"] if each.get("addon_to") is None
        }
        title = tickets.get(key)
        return None if title is None or len(tickets) == 1 else Text(title["default"], title["values"])

    def of_event(self, event: str) -> SeriesDate | None:
        """The date that an event is."""
        return next((each for each in self.dates if each.event == event), None)


_NONE: Final = Series({"time_zone": "UTC"}, "", Calendar(""))


def mark_of(spec: EventSpec) -> str:
    """A mark of an event's content. It stays the same over releases, as its stored bytes do."""
    return blake2b(encode_spec(replace(spec, series=None, metadata=())), digest_size=6).hexdigest()


class SeriesStore:
    """The series of all organizers."""

    def __init__(self, ports: Ports, signer: Signer) -> None:
        self.records: Records[Series] = Records(ports.documents, signer, ports.entropy, KIND, Series)
        self._recent = RecentRecords(self.records, ports.clock, _NONE)
        self._ports = ports

    async def find(self, organizer: str, series: str) -> Record[Series]:
        """An organizer's series. Raises `Problem` unknown_series."""
        found = await self.records.get(organizer, series) if is_id(SERIES, series) else None
        if found is None:
            raise Problem("unknown_series")
        return found

    async def recent(self, organizer: str, series: str) -> Series | None:
        """The same for pages that many people open, some seconds old at most; None if there is none."""
        found = await self._recent.get(organizer, series)
        return found if found.model else None

    async def has(self, organizer: str, series: str) -> bool:
        """Whether there is such a series, as of some seconds ago at most."""
        return await self.recent(organizer, series) is not None

    async def remove(self, organizer: str, series: str) -> None:
        """Forget a series."""
        await self.records.remove(organizer, series)
        self._recent.forget(organizer, series)

    async def all(self, organizer: str) -> Sequence[Record[Series]]:
        """All series of an organizer, the newest first."""
        return await self.records.page(organizer, limits.SERIES_PER_ORGANIZER_MAX)

    async def dates(self, organizer: str) -> dict[str, str]:
        """The series of all events that are dates of one."""
        found = await self.all(organizer)
        dates = {each.event: record.id for record in found for each in record.value.dates if each.event}
        return dates | {record.value.card: record.id for record in found if record.value.card}

    async def sold_together(self, event: Event, *, most: int = 0) -> Mapping[str, Event]:
        """The events of all dates that the public books only together with this one, by id; none if it is
        sold alone. Those to come that are drafts count too, so that nobody gets half a course, and one that
        is not made yet stands for itself under no id. With `most`, only the earliest are read."""
        of_series = event.spec.series
        series = None if of_series is None else await self.recent(event.organizer, of_series.id)
        if series is None or not series.only_together or series.of_event(event.id) is None:
            return {}
        now_ms, found = self._ports.clock.now_ms(), dict[str, Event]()
        for each in sorted(series.dates, key=lambda date: date.starts):
            if most and len(found) == most:
                break
            if each.left_out:
                continue
            if not each.event:
                if instant_ms(each.at, series.zone) > now_ms:
                    found[""] = event
                continue
            view = await self._ports.queries.event(each.event)
            if view is None or view.event.status is EventStatus.CANCELLED:
                continue
            if view.event.status is not EventStatus.DRAFT or view.event.spec.starts_ms() > now_ms:
                found[view.event.id] = view.event
        return found

    async def first_of_course(self, event: Event) -> Event | None:
        """The first occurrence of a course that is sold only as a whole; None if this event is sold alone."""
        if event.spec.series is None:
            return None
        earliest = await self.sold_together(event, most=2)
        if not earliest.keys() - {event.id}:
            return None
        return min(earliest.values(), key=lambda occurrence: occurrence.spec.starts_ms())

    async def is_alone(self, event: Event) -> bool:
        """Whether the public can book or cancel the event alone."""
        return event.spec.series is None or await self.first_of_course(event) is None

    async def change(
        self, organizer: str, series: str, change: Callable[[Series], Series], due_ms: int | None = None
    ) -> Record[Series]:
        """Change a series, also if others change it at the same time. `due_ms`: when somebody looks at it
        next. Raises `Problem` unknown_series.
        """
        while True:
            record = await self.find(organizer, series)
            fields = {} if due_ms is None else {"due_ms": due_ms}
            changed = await self.records.change(record, change(record.value), **fields)
            if changed is not None:
                self._recent.forget(organizer, series)
                return changed
