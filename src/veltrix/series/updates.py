"""Changes of many dates: this one and all later ones, or all that are drafts.

Somebody changes one date like any event. How it then differs from the series' template is what the later
dates are to get too. Dates that were changed by hand stay as they are, unless they are named. Each person
gets one mail about all their dates.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import fields as fields_of
from dataclasses import replace
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, Final, NamedTuple, Protocol

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.event_cache import EventCache
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain import limits
from veltrix.domain.commands import ReturnMoney
from veltrix.domain.event import EventSpec, EventStatus, OfSeries, Told
from veltrix.domain.registration import ACTIVE, Registration
from veltrix.domain.rules.version_9 import VERSION_9
from veltrix.events.copies import moved_event
from veltrix.jobs.runner import Job, JobContext, JobKind, Jobs
from veltrix.ports.access import ApiKey
from veltrix.ports.queries import EventView, Filter
from veltrix.ports.registration import Ports
from veltrix.schemas.events import EventIn, editable, spec_of
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_responses import time_of
from veltrix.series.occurrence_generator import SeriesMaker, body_at, coming, key_of
from veltrix.series.records import Series, SeriesDate, mark_of
from veltrix.series.recurrence import Calendar
from veltrix.series.schemas import is_by_hand
from veltrix.web.links import Links
from veltrix.web.problems import FaultAt, Problem, invalid_body

_NAMES: Final = {"starts_local": "starts_at", "ends_local": "ends_at"}
_OWN: Final = ("slug", "series", "full_refund", "archived", "codes_by_category", "metadata")
"""What each date has for itself."""
TOLD: Final = frozenset({"starts_at", "ends_at", "time_zone", "venue"})
"""The fields whose changes people are told, as for single events."""
_CHANGES: Final = (EventStatus.DRAFT, EventStatus.OPEN, EventStatus.CLOSED)
_ANSWERED: Final = ("categories", "returning", "returning_until", "refund_steps")
"""What somebody decides when they open an event."""


class What(StrEnum):
    """What is done to the dates."""

    CHANGE = "change"
    CANCEL = "cancel"
    OPEN = "open"


class SeriesUpdateParams(msgspec.Struct):
    """What to do with the `occurrences` (their numbers), and which `fields` of `event` they get.

    The last four are set if the same request changed `event` itself: when it began before, whether to notify
    its attendees, whether it also differs in other fields, and whether a move offers a full refund.
    """

    series: str
    event: str
    what: What
    fields: list[str]
    occurrences: list[int] = msgspec.field(name="dates")
    refund: bool
    previous_starts: dict[str, str] | UnsetType = msgspec.field(default=UNSET, name="before")
    notify: bool | UnsetType = msgspec.field(default=UNSET, name="tells")
    by_hand: bool | UnsetType = UNSET
    full_refund: bool | UnsetType = UNSET


class SeriesUpdateProgress(msgspec.Struct, omit_defaults=True):
    """The first step saves the fields of the event that the others follow, and its time in the calendar.
    `previous_starts` has, by event, when each changed occurrence began before."""

    begun: bool = False
    source_fields: dict[str, Any] = msgspec.field(default_factory=dict, name="body")
    source_at: str = msgspec.field(default="", name="at")
    previous_starts: dict[str, str] | UnsetType = msgspec.field(default=UNSET, name="before")


_Context = JobContext[SeriesUpdateParams, SeriesUpdateProgress]


class Concerned(NamedTuple):
    """A date that changes, or that stays because somebody changed it `by_hand`."""

    date: SeriesDate
    view: EventView
    by_hand: bool


class FirstDate(NamedTuple):
    """What was new about the date that somebody changed with the later ones, and when it began before.
    `refunds`: whoever cannot come now may have the full price back."""

    fields: frozenset[str]
    began: str
    refunds: bool


class BookedDate(NamedTuple):
    """A date that somebody has booked, the link of their registration, and when it was before. `guest`: they
    have a ticket of somebody else's `registration`. `refunds`: what was paid for it goes back."""

    view: EventView
    link: str
    before: str
    registration: Registration
    guest: bool = False
    refunds: bool = False


class SeriesChangeNotifier(Protocol):
    """Implemented by `series.update_mails`."""

    async def tell(
        self,
        organizer: str,
        email: str,
        name: str,
        locale: str,
        what: What,
        dates: Sequence[BookedDate],
        once: str,
    ) -> None:
        """Mail a person what happened to their occurrences. Nobody gets two mails with the same `once`."""


def changed_fields(series: Series, date: SeriesDate, view: EventView, hashes: Any) -> dict[str, Any]:
    """The fields of the API in which a date differs from the template, with what the template has."""
    body = msgspec.convert(body_at(series, date.at) | {"full_refund_until": None}, EventIn, strict=False)
    wanted, _ = spec_of(body, hashes)
    now, before = view.event.spec, editable(replace(view.event, spec=wanted))
    names = [each.name for each in fields_of(EventSpec) if each.name not in _OWN]
    changed = [_NAMES.get(name, name) for name in names if getattr(wanted, name) != getattr(now, name)]
    return {name: before.get(name) for name in changed}


def with_changes(body: Mapping[str, Any], names: Sequence[str], by: timedelta) -> dict[str, Any]:
    """These fields of an event, for a date so much later."""
    later = moved_event(body, by)
    return {name: later[name] for name in names}


class SeriesChanges:
    """Finds out what a change means, and carries it out in a job."""

    def __init__(
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        jobs: Jobs,
        maker: SeriesMaker,
        mails: SeriesChangeNotifier | None,
    ) -> None:
        self._ports = ports
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._jobs = jobs
        self._maker = maker
        self._store = maker.store
        self._requests = maker.requests
        self._mails = mails
        self.job_kind = JobKind("series-change", SeriesUpdateParams, SeriesUpdateProgress, self.step)

    async def concerned(
        self, organizer: str, series_id: str, event: str, what: What
    ) -> tuple[dict[str, Any], list[Concerned]]:
        """The fields that change, with what they were, and the dates from this one on. Raises `Problem`."""
        series = (await self._store.find(organizer, series_id)).value
        date, view = series.of_event(event), await self._ports.queries.event(event)
        if date is None or view is None:
            raise invalid_body(FaultAt("/event", "no_date"))
        names: dict[str, Any] = {}
        if what is What.CHANGE or (what is What.OPEN and view.event.status is not EventStatus.DRAFT):
            entry = await self._event_cache.latest(event)
            names = changed_fields(series, date, view, entry.hashes)
            if what is What.OPEN:
                names = {name: old for name, old in names.items() if name in _ANSWERED}
            names.pop("access_codes", None)  # their texts are not stored, so other dates cannot have them
        now_ms, opens = self._ports.clock.now_ms(), what is What.OPEN
        found = []
        for each in coming(series, now_ms) if opens else series.dates:
            wanted = opens or each.at > date.at or (what is What.CANCEL and each.at == date.at)
            there = await self._ports.queries.event(each.event) if wanted and each.event else None
            if there is not None and there.event.status in (_CHANGES[:1] if opens else _CHANGES):
                found.append(Concerned(each, there, each.event != event and is_by_hand(each, there)))
        return names, found

    async def known(self, organizer: str, series_id: str, once: str) -> str:
        """The id of the job that was begun with this; empty if there is none."""
        job = self._jobs.id_of(key_of(organizer, series_id), self.job_kind, "", once)
        return job if await self._jobs.records.get(organizer, job) is not None else ""

    async def change_first(
        self, key: ApiKey, series_id: str, event: str, patch: dict[str, Any], once: str, language: str
    ) -> FirstDate:
        """Change a date as its own operation does, and tell nobody yet. Raises `Problem`."""
        series = (await self._store.find(key.organizer, series_id)).value
        view = await self._ports.queries.event(event)
        if view is None or series.of_event(event) is None:
            raise invalid_body(FaultAt("/event", "no_date"))
        job = Job(
            self.job_kind.name, {}, key.id, sorted(key.scopes), key.label, language, events=sorted(key.events)
        )
        context = JobContext(key.organizer, once, event, job, None, None, self._jobs.courtesy())
        told = OfSeries(series_id, Told.CHANGE)
        await self._requests.ask(context, "PATCH", f"/v1/events/{event}", patch, once=once, series=told)
        after = (await self._event_cache.latest(event)).event
        await self._maker.date_changed(after)
        before, now = editable(view.event), editable(after)
        new = frozenset(name for name in now if now[name] != before.get(name))
        return FirstDate(new, view.event.spec.starts_local, "full_refund_until" not in patch)

    async def start(
        self,
        organizer: str,
        series_id: str,
        event: str,
        what: What,
        also: Sequence[str],
        once: str,
        *,
        refund: bool,
        first: FirstDate | None = None,
    ) -> str:
        """Begin the job; its id. With `first`, it also tells people what was new about that date."""
        names, found = await self.concerned(organizer, series_id, event, what)
        others = set(names) - (frozenset() if first is None else first.fields)
        if first is not None:
            names = {name: old for name, old in names.items() if name in first.fields}
        elif what is What.CHANGE and not names:
            raise invalid_body(FaultAt("/event", "like_others"))
        keeps = what is not What.CANCEL
        dates = [
            each.date.number for each in found if not (keeps and each.by_hand) or each.date.event in also
        ]
        params = SeriesUpdateParams(series_id, event, what, list(names), dates, refund)
        if first is not None:
            params.previous_starts = {event: first.began}
            params.notify = bool(TOLD & first.fields)
            params.by_hand = bool(others)
            params.full_refund = first.refunds
        job = await self._jobs.start(
            key_of(organizer, series_id), self.job_kind, params, total=len(dates), once=once
        )
        return job.id

    async def step(self, context: _Context) -> int | None:
        """Change the next dates; at last tell people."""
        params, progress, job = context.params, context.progress, context.job
        series = (await self._store.find(context.organizer, params.series)).value
        if not progress.begun:
            await self._begin(context, series)
            progress.begun, progress.previous_starts = True, dict(params.previous_starts or {})
            return 0
        left = params.occurrences[job.done :]
        for number in left[: limits.SERIES_CHUNK]:
            await context.give_way()
            date = next((each for each in series.dates if each.number == number), None)
            context.count(
                "done" if date is not None and await self._one(context, series, date) else "changed"
            )
        if left:
            return 0
        tells = params.what is What.CANCEL or params.notify or TOLD & set(params.fields)
        if self._mails is not None and tells:
            await self._tell(context, series, self._mails)
        return None

    async def _begin(self, context: _Context, series: Series) -> None:
        """Let new dates be as the changed one, and open, or let the series end before it."""
        params, progress = context.params, context.progress
        date, view = series.of_event(params.event), await self._ports.queries.event(params.event)
        if date is None or view is None:
            raise Problem("unknown_event")
        progress.source_fields = editable(view.event)
        progress.source_at = date.at

        def change(now: Series) -> Series:
            if params.what is What.CANCEL:
                return msgspec.structs.replace(now, calendar=_ended(now.calendar, date.at))
            by = datetime.fromisoformat(now.model) - datetime.fromisoformat(date.at)
            template = now.template | with_changes(editable(view.event), params.fields, by)
            dates = [
                msgspec.structs.replace(each, made=mark_of(view.event.spec))
                if each.number == date.number and not params.by_hand
                else each
                for each in now.dates
            ]
            opens = now.open or params.what is What.OPEN
            return msgspec.structs.replace(now, template=template, dates=dates, open=opens)

        await self._maker.dates_changed(await self._store.change(context.organizer, params.series, change))

    async def _one(self, context: _Context, series: Series, date: SeriesDate) -> bool:
        """Change, open or cancel one date; False if that is not possible any more."""
        params, progress, path = context.params, context.progress, f"/v1/events/{date.event}"
        cancels = params.what is What.CANCEL
        view = await self._ports.queries.event(date.event)
        if view is None:
            return False
        # An earlier attempt may have cancelled it, and not have returned the money.
        cancelled = cancels and _cancelled_by_series(view)
        if view.event.status not in _CHANGES and not cancelled:
            return False
        progress.previous_starts = progress.previous_starts or {}
        progress.previous_starts.setdefault(date.event, view.event.spec.starts_local)
        told = OfSeries(params.series, await self._told(date.event, params) if cancels else Told.CHANGE)
        by = datetime.fromisoformat(date.at) - datetime.fromisoformat(progress.source_at)
        patch = {} if cancels else with_changes(progress.source_fields, params.fields, by)
        if params.full_refund is False:  # else the API offers it where a date moves
            offer = view.event.spec.full_refund
            patch["full_refund_until"] = None if offer is None else time_of(offer.until_ms)
        try:
            if not cancelled:
                key = f"change-{date.number}"
                await self._requests.ask(context, "PATCH", path, patch, key=key, series=told)
            if params.what is What.OPEN:
                await self._requests.ask(context, "POST", f"{path}/open", key=f"open-{date.number}")
            if cancels:
                await self._cancel(context, date, cancelled=cancelled)
        except Problem as problem:
            if problem.may_pass:
                raise
            return False
        after = await self._ports.queries.event(date.event)
        if after is not None:
            made = date.made if is_by_hand(date, view) else mark_of(after.event.spec)

            def changed(now: SeriesDate) -> SeriesDate:
                return msgspec.structs.replace(now.like(after.event), made=made)

            await self._maker.change_date(context.organizer, params.series, date.number, changed)
        return True

    async def _told(self, event: str, params: SeriesUpdateParams) -> Told:
        """What the one mail about cancelled dates says, as far as their rules know of that."""
        partition = (await self._event_cache.find(event)).partition
        refunds = params.refund and await self._submitter.rules.adopted(partition, VERSION_9)
        return Told.REFUNDS if refunds else Told.CANCELLATION

    async def _cancel(self, context: _Context, date: SeriesDate, *, cancelled: bool) -> None:
        """Cancel a date unless it is, and give the money back if that was ordered. Raises `Problem`."""
        path, refunds = f"/v1/events/{date.event}", context.params.refund
        if refunds:
            await self._announce_refunds(context, date.event)
        if not cancelled:
            await self._requests.ask(context, "POST", f"{path}/cancel", key=f"cancel-{date.number}")
        if refunds:
            body = {"action": "return_money", "at_once": True}
            await self._requests.ask(context, "POST", f"{path}/actions", body, key=f"refund-{date.number}")

    async def _announce_refunds(self, context: _Context, event: str) -> None:
        """Let no refund of an online payment for this date have a mail: the one about all dates says it."""
        after = -1
        while page := await self._page(event, after):
            after = page[-1].arrival
            await context.give_way()
            for found in page:
                await self._submitter.announcer.announce(
                    context.organizer, found, ReturnMoney(found.id), told=True
                )

    async def _tell(self, context: _Context, series: Series, mails: SeriesChangeNotifier) -> None:
        """Send each person one mail about all their dates. Whoever repeats it sends none twice."""
        people: dict[str, tuple[str, str, list[BookedDate]]] = {}
        before, what = context.progress.previous_starts or {}, context.params.what
        refunds = what is What.CANCEL and context.params.refund
        for date in series.dates:
            if date.event not in before:
                continue
            view, after = await self._ports.queries.event(date.event), -1
            while view is not None and (page := await self._page(date.event, after)):
                after = page[-1].arrival
                await context.give_way()
                for found, data in zip(
                    page, await decrypt_registrations(self._ports.vault, page), strict=True
                ):
                    signer, links = self._links.signer, self._links
                    if data.person is not None and data.person.email:
                        link = links.page(signer.link(found.id, found.holder))
                        mine = people.setdefault(
                            data.person.email.lower(), (data.person.name, data.person.locale, [])
                        )
                        mine[2].append(BookedDate(view, link, before[date.event], found, refunds=refunds))
                    for seat in found.seats:
                        guest = data.seats.get(seat.number)
                        if seat.active and guest is not None and guest.email:
                            link = links.page(signer.seat_link(found.id, seat.number, seat.holder))
                            mine = people.setdefault(guest.email.lower(), (guest.name, guest.locale, []))
                            mine[2].append(BookedDate(view, link, before[date.event], found, guest=True))
        for email, (name, locale, dates) in people.items():
            await context.give_way()
            await mails.tell(context.organizer, email, name, locale, what, dates, context.id)

    async def _page(self, event: str, after: int) -> list[Any]:
        wanted = Filter(event, ACTIVE)
        return await self._ports.queries.registrations(wanted, after, limits.PAGE_MAX_ROWS)


def _cancelled_by_series(view: EventView) -> bool:
    """Whether a date was cancelled with the later ones."""
    series = view.event.spec.series
    told = series is not None and series.told in (Told.CANCELLATION, Told.REFUNDS)
    return told and view.event.status is EventStatus.CANCELLED


def _ended(calendar: Calendar, at: str) -> Calendar:
    """The calendar without this time and all later ones."""
    last = datetime.fromisoformat(at) - timedelta(minutes=1)
    rule = re.sub(r";(?:COUNT|UNTIL)=\w+", "", calendar.rule)
    until = f";UNTIL={last:%Y%m%dT%H%M%S}" if rule else ""
    return calendar._replace(rule=rule + until, further=tuple(each for each in calendar.further if each < at))
