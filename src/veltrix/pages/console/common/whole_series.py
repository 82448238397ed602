"""Lets the admin console's pages for one event edit a whole series of recurring events.

To change the price of a weekly class, the organizer opens the usual Tickets page, but with the id of the
series in place of an event id. That page's API calls go through `SeriesAsEventApi`. Reads are answered from
one upcoming occurrence, the model. A change is applied to all upcoming occurrences.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import msgspec

from veltrix.domain import limits
from veltrix.features.registrations.summaries import EventSummary, TicketTotals
from veltrix.features.series.occurrence_settings import SERIES_TEXTS
from veltrix.features.series.recurrence_text import describe_recurrence, shift_recurrence
from veltrix.features.series.schemas import SeriesDateOut, SeriesDatePage, SeriesOut, recurrence_of
from veltrix.features.series.update_operations import LaterDates
from veltrix.features.series.update_records import SeriesUpdateParams, What
from veltrix.formats.formatting.formats import local_datetime
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.recurrence import LOCAL_TIME_FORMAT
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, Sendable
from veltrix.foundation.web.routing import InProcessRouter
from veltrix.pages.console.common.api import MemberApi
from veltrix.ports.members import Member

SERIES_WIDE_PAGES: Final = (
    "tickets",
    "vat",
    "settings",
    "programme",
    "slots",
    "seating",
    "picture",
    "branding",
)
"""The event pages that can edit a whole series."""
_EDITABLE_STATUSES: Final = ("draft", "open", "closed")
_COMPARED_OCCURRENCES_MAX: Final = 6  # each comparison with the series reads all later occurrences


@dataclass(frozen=True, slots=True)
class WholeSeries:
    """A series with the first page of its upcoming occurrences."""

    series: SeriesOut
    upcoming: Sequence[SeriesDateOut]
    model: EventOut | None
    """The occurrence whose settings are shown for the whole series; None if no occurrence is editable."""
    now: str
    """The current local time in the series' time zone."""
    is_updating: bool
    """Whether a background job is creating or changing occurrences."""
    is_model_edited: bool
    """Whether the model has edits that no running update copies to the series."""
    is_cancelling: bool
    """Whether a background job is cancelling occurrences, which may include the model."""

    @property
    def path(self) -> str:
        return f"/console/series/{self.series.id}"

    @property
    def api_path(self) -> str:
        return f"/v1/series/{self.series.id}"

    @property
    def next_event(self) -> str:
        """The event id of the first occurrence that is not over or cancelled; empty if there is none."""
        return next(
            (
                occurrence.event
                for occurrence in self.upcoming
                if occurrence.event and occurrence.status in _EDITABLE_STATUSES
            ),
            "",
        )

    def describe(self, language: str) -> str:
        """Describe the recurrence, taking moved occurrences into account."""
        moves = (
            (occurrence.planned_at, occurrence.starts_at)
            for occurrence in self.upcoming
            if not occurrence.undated
        )
        return describe_recurrence(shift_recurrence(recurrence_of(self.series), moves), language)


async def load_series(
    api: MemberApi, series_id: str, now_ms: int, updates: Sequence[SeriesUpdateParams]
) -> WholeSeries:
    """Load a series and choose its model. Raises `Problem` unknown_series.

    `updates` are the unfinished ones, the newest first.
    """
    source = updates[0].event if updates else ""
    series = await api.read(SeriesOut, f"/v1/series/{series_id}")
    now = f"{local_datetime(now_ms, series.time_zone):{LOCAL_TIME_FORMAT}}"
    query = {"from": now[:10], "limit": limits.PAGE_MAX_ROWS}
    upcoming = (await api.read(SeriesDatePage, f"/v1/series/{series_id}/dates", **query)).items
    # An `extra` occurrence is no longer part of the schedule.
    editable = [
        occurrence
        for occurrence in upcoming
        if occurrence.status in _EDITABLE_STATUSES and not occurrence.extra
    ]
    coming = [occurrence for occurrence in editable if not occurrence.undated and occurrence.starts_at >= now]
    model_occurrence = await _choose_model(api, series_id, coming or editable, source)
    model = (
        None if model_occurrence is None else await api.read(EventOut, f"/v1/events/{model_occurrence.event}")
    )
    is_edited = model_occurrence is not None and model_occurrence.by_hand and model_occurrence.event != source
    is_updating = bool(updates) or are_being_created(series, upcoming)
    is_cancelling = any(update.what is What.CANCEL for update in updates)
    return WholeSeries(series, upcoming, model, now, is_updating, is_edited, is_cancelling)


async def _choose_model(
    api: MemberApi, series_id: str, candidates: Sequence[SeriesDateOut], source: str
) -> SeriesDateOut | None:
    """Prefer an occurrence without individual edits (`by_hand`), and then one that differs only in texts.

    The edits of `source` do not count, because they are about to become the settings of the series.
    """
    for occurrence in candidates:
        if not occurrence.by_hand or occurrence.event == source:
            return occurrence
    for occurrence in candidates[:_COMPARED_OCCURRENCES_MAX]:
        edits = await api.read(LaterDates, f"/v1/series/{series_id}/changes", event=occurrence.event)
        if set(edits.fields) <= set(SERIES_TEXTS):
            return occurrence
    return next(iter(candidates), None)


def are_being_created(series: SeriesOut, dates: Sequence[SeriesDateOut]) -> bool:
    """Return whether planned occurrences still await their events, which `series.unmade` counts."""
    return series.unmade > 0 and any(
        occurrence.status == "planned" and not occurrence.problem for occurrence in dates
    )


class SeriesAsEventApi(MemberApi):
    """An API client that presents a series as an event at `/v1/events/{series id}`."""

    def __init__(
        self,
        router: InProcessRouter,
        member: Member,
        request: HttpRequest,
        whole_series: WholeSeries,
        model: EventOut,
    ) -> None:
        super().__init__(router, member, request)
        self.whole_series = whole_series
        self.model = model
        self._alias_path = f"/v1/events/{whole_series.series.id}"

    async def _json(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        key: str = "",
        query: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Any:
        """Send a request, and adapt the requests and responses that must cover the whole series."""
        if (method, path) == ("PATCH", self._alias_path) and isinstance(body, dict):
            await self._change_all(body, key, (headers or {}).get("if-match"))
            return await self._json("GET", path)
        response = await super()._json(method, path, body, key=key, query=query, headers=headers)
        if path == self._alias_path:
            return response | await self._series_texts() | {"id": self.whole_series.series.id, "series": None}
        if path == f"{self._alias_path}/summary":
            return response | await self._totals()
        return response

    async def send(
        self,
        method: str,
        path: str,
        body: bytes = b"",
        *,
        key: str = "",
        query: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Sendable:
        """Send a request, redirecting those about the series to the model's event."""
        series_path = self.whole_series.api_path
        if path == f"{self._alias_path}/branding":
            path = f"{series_path}/branding"
        if method != "GET" and path.startswith(self._alias_path):
            raise Problem("not_found")  # it would change only one occurrence
        if (method, path) == ("POST", f"{series_path}/changes") and self.whole_series.is_cancelling:
            raise Problem("dates_updating")  # the change would start from a model that may be cancelled
        path = path.replace(self._alias_path, f"/v1/events/{self.model.id}")
        return await super().send(method, path, body, key=key, query=query, headers=headers)

    async def _change_all(self, patch: dict[str, Any], key: str, version: str | None) -> None:
        """Patch all occurrences. Values that were edited individually stay."""
        current = await self.read(EventOut, self._alias_path)
        if version is not None and version != f'"{current.version}"':  # `version` is an If-Match header
            raise Problem("precondition_failed")
        body = {
            "event": self.model.id,
            "patch": patch,
            "merge": True,
            "all_upcoming": True,
            "keep_own_texts": True,
        }
        await self.post(f"{self.whole_series.api_path}/changes", body, key=key)

    async def _series_texts(self) -> dict[str, Any]:
        """Return the series' title and description, where the model has others."""
        if not self.whole_series.is_model_edited:
            return {}
        edits = await self.read(LaterDates, f"{self.whole_series.api_path}/changes", event=self.model.id)
        return {name: edits.before[name] for name in SERIES_TEXTS if name in edits.before}

    async def _totals(self) -> dict[str, Any]:
        """Return the summary fields for the whole series.

        Registrations are summed over the upcoming occurrences. A ticket type's totals come from the
        occurrence where it sold best, because that number limits how the ticket type can be changed.
        """
        registrations, ticket_totals = Counter[str](), list[TicketTotals]()
        for occurrence in self.whole_series.upcoming:
            if occurrence.status in _EDITABLE_STATUSES and (occurrence.taken or occurrence.waiting):
                summary = await self.read(EventSummary, f"/v1/events/{occurrence.event}/summary")
                registrations.update(summary.registrations)
                ticket_totals += summary.tickets
        # In ascending order, each ticket type's highest totals overwrite its lower ones in the dict.
        ticket_totals.sort(key=lambda totals: (totals.taken, totals.waiting))
        highest_by_type = {totals.ticket_type: totals for totals in ticket_totals}
        return {
            "registrations": dict(registrations),
            "tickets": msgspec.to_builtins([*highest_by_type.values()]),
        }
