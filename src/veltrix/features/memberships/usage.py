"""Finds what still requires a membership list, so that deleting it leaves no ticket that nobody can buy."""

from __future__ import annotations

from veltrix.domain.events.event import Text
from veltrix.features.series.records import SeriesStore, template_title
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.ports.event_query import UNFINISHED, EventQuery
from veltrix.ports.paging import find_events
from veltrix.ports.queries import Queries


class ListUsage:
    def __init__(self, queries: Queries, series: SeriesStore) -> None:
        self._queries = queries
        self._series = series

    async def require_unused(self, organizer: str, list_id: str, language: str) -> None:
        """Raise `Problem` if an unfinished event, or a series that may get new dates, requires the list."""
        title = await self._first_title(organizer, list_id)
        if title is not None:
            raise invalid_body(FieldFault("", "membership_list_in_use", {"title": title.best(language)}))

    async def _first_title(self, organizer: str, list_id: str) -> Text | None:
        async for view in find_events(self._queries, EventQuery(organizer, statuses=UNFINISHED)):
            if list_id in view.event.spec.membership_lists:
                return view.event.spec.title
        for series in await self._series.list_recent(organizer):
            if list_id in series.value.membership_lists().values():
                return Text(**template_title(series.value.template))
        return None
